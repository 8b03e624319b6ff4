//! Loads the transactional ids from the records of `__transaction_state`.
//!
//! **Invariants:**
//! - The last record of an id wins, no matter which earlier records compaction has kept.
//! - A shard is loaded only when its whole log is committed.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_protocol::{
    records::{BatchRecords, control::Outcome},
    transaction_records::{self, TransactionValue},
};
use tokio::time::sleep;

use super::{shard::TransactionShard, state::Transaction};
use crate::{
    coordinator::{
        load::{Load, load},
        replay::Replay,
        shards::StateShard,
    },
    disk::DiskPool,
};

/// How often a new coordinator checks whether its log is committed.
const COMMIT_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Loads each shard as soon as all in-sync replicas have its log.
///
/// The log of a new leader may end with a commit that no other replica has. If this broker sent
/// some markers for it and died, the next coordinator would abort the rest of the transaction.
pub(super) async fn load_committed(
    mut waiting: Vec<Arc<TransactionShard>>,
    pool: Arc<DiskPool>,
    chunk_bytes: u32,
) {
    loop {
        waiting.retain(|shard| !shard.is_gone());
        let committed = waiting.extract_if(.., |shard| !shard.log().has_uncommitted_past());
        let committed: Vec<_> = committed.collect();
        load(committed, Arc::clone(&pool), chunk_bytes).await;
        if waiting.is_empty() {
            return;
        }
        sleep(COMMIT_CHECK_INTERVAL).await;
    }
}

/// Puts records into a shard.
pub(crate) struct Loading {
    shard: Arc<TransactionShard>,
    broken_records: u64,
}

impl Load for TransactionShard {
    const WHAT: &'static str = "transactions";
    type Loading = Loading;

    fn partition(&self) -> i32 {
        Self::partition(self)
    }

    fn begin(self: &Arc<Self>) -> Loading {
        Loading {
            shard: Arc::clone(self),
            broken_records: 0,
        }
    }

    fn end(self: &Arc<Self>, loading: Loading) -> u64 {
        self.loaded();
        loading.broken_records
    }
}

impl Replay for Loading {
    fn take(&mut self, batch: &BatchRecords, _producer: Option<i64>) -> bool {
        for record in batch {
            let read = record.ok().and_then(|record| {
                let key = Bytes::copy_from_slice(record.key?);
                let id = transaction_records::decode_key(&key).ok()?;
                let Some(value) = record.value else {
                    return Some((id, None));
                };
                let value = TransactionValue::decode(&Bytes::copy_from_slice(value)).ok()?;
                Some((id, Some(Transaction::from_value(value)?)))
            });
            match read {
                Some((Some(id), transaction)) => {
                    if !self.shard.restore(&id, transaction) {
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
    fn end_transaction(&mut self, _producer: i64, _outcome: Outcome) {}
}

#[cfg(test)]
#[path = "restore_tests.rs"]
mod tests;
