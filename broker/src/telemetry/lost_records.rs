//! The document of `/v1/lost-records`. Fields are never removed.

use serde::Serialize;

/// The reports that nobody has dismissed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct LostRecords {
    /// The committed records that are certainly lost.
    pub(crate) records: u64,
    /// The number of reports, also if the list is shortened.
    pub(crate) total: usize,
    /// Certain losses come first, and internal topics last.
    pub(crate) reports: Vec<LossReport>,
}

/// One loss in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct LossReport {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) cause: &'static str,
    /// The first offset that is lost, or may be. `None` until the leader has reported it.
    pub(crate) first_offset: Option<i64>,
    /// The number of offsets from there on that are certainly lost.
    pub(crate) records: u64,
    /// The first offset of the transactions that were open at the loss.
    pub(crate) open_transactions_from: Option<i64>,
    pub(crate) time_ms: Option<i64>,
    /// A sentence for people.
    pub(crate) message: String,
}
