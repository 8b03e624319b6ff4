//! Shows whether this node still follows the metadata log, and if not, why. The part that fails
//! first sets the reason.

use std::sync::{Arc, OnceLock};

/// Whether this node still follows the log. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct QuorumHealth {
    failure: Arc<OnceLock<String>>,
}

impl QuorumHealth {
    /// The reason why this node has stopped following the log; `None` while it follows. A restart
    /// may help.
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Notes that this node has stopped following the log. Only the first reason is kept.
    pub fn fail(&self, reason: impl Into<String>) {
        // A second reason is a consequence of the first.
        let _ = self.failure.set(reason.into());
    }
}
