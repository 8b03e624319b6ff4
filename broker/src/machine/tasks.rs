//! A group of tasks that end together.

use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// See the module's documentation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tasks {
    pub(crate) tracker: TaskTracker,
    /// Cancelled to end the tasks.
    pub(crate) stop: CancellationToken,
}

impl Tasks {
    /// Ends the tasks, and waits until they have ended.
    pub(crate) async fn stop(self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}
