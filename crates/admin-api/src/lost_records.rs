//! The document of `/v1/lost-records`.

use serde::{Deserialize, Serialize};

/// The reports that nobody has dismissed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRecords {
    /// The committed records that are certainly lost.
    pub records: u64,
    /// The number of reports, also if the list is shortened.
    pub total: usize,
    /// Certain losses come first, and internal topics last.
    pub reports: Vec<LossReport>,
}

/// One loss in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LossReport {
    /// Its topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: i32,
    /// The cause in one word.
    pub cause: String,
    /// The first offset that is lost, or may be. `None` until the leader has reported it.
    pub first_offset: Option<i64>,
    /// The number of offsets from there on that are certainly lost.
    pub records: u64,
    /// The first offset of the transactions that were open at the loss.
    pub open_transactions_from: Option<i64>,
    /// When the loss was found, in milliseconds since 1970.
    pub time_ms: Option<i64>,
    /// A sentence for people.
    pub message: String,
}
