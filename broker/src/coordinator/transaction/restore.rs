//! Loads the transactional ids from the records of `__transaction_state`.
//!
//! **Invariants:**
//! - The last record of an id wins, no matter which earlier records compaction has kept.
//! - A shard is loaded only when its whole log is committed.
//! - A record from before a loss of the log's end may be outdated. Its transactional id is
//!   forgotten, as if it had expired, so its producer id never begins anything again.
//!   [`orphans`](super::orphans) ends what that producer has left open.

use std::sync::Arc;

use bytes::Bytes;
use odradek_coordinator::transaction::Transaction;
use odradek_metadata::loss::Loss;
use odradek_protocol::{
    records::{BatchRecords, Record, control::TransactionOutcome},
    transaction_records::{self, TransactionValue},
};

use super::shard::TransactionShard;
use crate::coordinator::{load::Load, replay::Replay, shards::StateShard};

/// Puts records into a shard.
pub(crate) struct Loading {
    shard: Arc<TransactionShard>,
    loss: Option<Loss>,
    broken_records: u64,
}

impl Load for TransactionShard {
    const WHAT: &'static str = "transactions";
    type Loading = Loading;

    fn partition(&self) -> i32 {
        Self::partition(self)
    }

    /// The log of a new leader may end with a commit that no other replica has. If this broker sent
    /// some markers for it and died, the next coordinator would abort the rest of the transaction.
    fn may_begin(&self) -> bool {
        !self.log().has_uncommitted_past() && self.last_loss().is_none_or(|it| it.is_settled())
    }

    fn begin(self: &Arc<Self>) -> Loading {
        self.forget_all();
        Loading {
            shard: Arc::clone(self),
            loss: self.last_loss(),
            broken_records: 0,
        }
    }

    fn end(self: &Arc<Self>, loading: Loading) -> u64 {
        self.loaded();
        loading.broken_records
    }
}

/// The transactional id of a record, unless its type is unknown, and its state, unless it is a
/// tombstone. `None` if the record is invalid.
pub(super) fn decode(record: &Record<'_>) -> Option<(Option<String>, Option<Transaction>)> {
    let key = Bytes::copy_from_slice(record.key?);
    let id = transaction_records::decode_key(&key).ok()?;
    let Some(value) = record.value else {
        return Some((id, None));
    };
    let value = TransactionValue::decode(&Bytes::copy_from_slice(value)).ok()?;
    Some((id, Some(Transaction::from_value(value)?)))
}

impl Replay for Loading {
    fn take(&mut self, batch: &BatchRecords, _producer: Option<i64>) -> bool {
        for record in batch {
            let offset = record.as_ref().map_or(0, |it| it.offset);
            let precedes_loss = self.loss.as_ref().is_some_and(|it| it.follows(offset));
            match record.ok().and_then(|it| decode(&it)) {
                Some((Some(id), transaction)) => {
                    if !self.shard.restore(&id, transaction, precedes_loss) {
                        return false;
                    }
                }
                // An unknown record type. It stays in the log.
                Some((None, _)) => {}
                None => self.broken_records += 1,
            }
        }
        true
    }

    /// No transaction writes to this topic.
    fn end_transaction(&mut self, _producer: i64, _outcome: TransactionOutcome) {}
}

#[cfg(test)]
#[path = "restore_tests.rs"]
mod tests;
