//! Tells a retried batch from a new one that has the same sequence numbers.
//!
//! Some clients begin their sequence again without a new epoch. To answer such a batch as a
//! duplicate would lose its records. Timestamps do not count, because some clients renew them.

use odradek_protocol::records::{BatchRecords, RecordBatch};

use crate::read::LogView;

impl LogView {
    /// The batch that begins at `offset`, unless it is deleted or unreadable. Blocks.
    pub(crate) fn batch_at(&self, offset: i64) -> Option<RecordBatch> {
        let chunk = self.read_verified(&(offset..offset + 1), 1).ok()?;
        let mut batches = chunk.batches.into_iter();
        batches.find(|it| it.header().base_offset == offset)
    }
}

/// Whether `sent` surely has other records than `stored`. A batch that compaction has thinned out,
/// or that expands to more than `bytes_max`, proves nothing.
pub(crate) fn differs(sent: &RecordBatch, stored: &RecordBatch, bytes_max: u64) -> bool {
    if sent.header().record_count != stored.header().record_count || sent.body() == stored.body() {
        return false;
    }
    let [Ok(sent), Ok(stored)] = [sent, stored].map(|it| BatchRecords::read_within(it, bytes_max))
    else {
        return false;
    };
    let mut pairs = sent.iter().flatten().zip(stored.iter().flatten());
    pairs.any(|(sent, stored)| {
        sent.key != stored.key || sent.value != stored.value || sent.headers.ne(stored.headers)
    })
}
