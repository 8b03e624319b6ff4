//! The requests that a query sends to the partitions of a topic.

use bytes::Bytes;
use odradek_protocol::messages::fetch::AbortedTransaction;

use crate::web::problem::Problem;

/// The partitions of a topic.
pub(crate) trait Source {
    /// Some batches, from the batch with this offset on.
    async fn fetch(&self, partition: i32, offset: i64) -> Result<Fetched, Problem>;

    /// Some batches above the last stable offset, and the high watermark.
    async fn fetch_uncommitted(&self, partition: i32, offset: i64)
    -> Result<(Bytes, i64), Problem>;

    /// The first offset of the producer's open transaction.
    async fn open_transaction(&self, partition: i32, producer: i64)
    -> Result<Option<i64>, Problem>;
}

#[derive(Debug, Default)]
pub(crate) struct Fetched {
    pub(crate) batches: Bytes,
    /// `None` after the last stable offset, where the broker does not report outcomes.
    pub(crate) aborted: Option<Vec<AbortedTransaction>>,
}
