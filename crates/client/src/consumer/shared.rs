//! The state through which the poll and the fetcher task exchange records and wake each other.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::assignment::Assignment;

/// The state that the poll and the fetcher share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) assignment: Mutex<Assignment>,
    /// Wakes the poll: there may be records to return.
    pub(crate) arrived: Arc<Notify>,
    /// Wakes the fetcher: there may be a partition to fetch.
    pub(crate) wanted: Notify,
}
