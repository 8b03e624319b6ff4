//! The trait of the state machine that applies committed entries.

use bytes::Bytes;

use crate::entry::LogId;

/// Why a state machine refuses an entry or a snapshot, for example because a later version has
/// written it.
pub type StateMachineError = Box<dyn std::error::Error + Send + Sync>;

/// Applies committed entries in the order of the log. Each entry is applied once in the life of a
/// process.
///
/// Called on the quorum's threads for blocking work, one call at a time. It must not block on
/// anything that waits for a commit.
pub trait StateMachine: Send + 'static {
    /// Applies the payload of a normal entry. A refusal is final: this voter stops.
    fn apply(&mut self, id: LogId, payload: &Bytes) -> Result<(), StateMachineError>;

    /// The current state, as bytes for [`Self::restore`].
    fn snapshot(&self) -> Bytes;

    /// Replaces the state by that of a snapshot. `last` is the last entry in it.
    fn restore(&mut self, last: LogId, data: &Bytes) -> Result<(), StateMachineError>;
}
