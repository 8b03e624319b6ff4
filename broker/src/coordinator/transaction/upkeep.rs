//! Periodic tasks: abort timed-out transactions, and expire unused transactional ids.

use std::sync::Arc;

use odradek_coordinator::transaction::{Decision, Refusal};
use tokio::time::sleep;

use super::{Transactions, shard::TransactionError};
use crate::diagnostics::error_chain::ErrorChain;

impl Transactions {
    /// Looks for overdue transactions every
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
    pub(super) async fn abort_overdue(&self) {
        loop {
            sleep(self.config.transactions.timeout_check_interval).await;
            let now_ms = self.clock.monotonic_ms();
            let overdue = |id: &Arc<str>, transaction: &super::Transaction| {
                transaction.is_overdue(now_ms).then(|| Arc::clone(id))
            };
            for id in self.list_loaded(overdue) {
                match self.abort_if_overdue(&id).await {
                    Ok(()) => {
                        let transactional_id = &*id;
                        tracing::info!(
                            transactional_id,
                            "aborted a transaction that took too long"
                        );
                    }
                    // The transaction has ended, or has another coordinator now. If the write
                    // failed, the next check retries it.
                    Err(error) => {
                        let transactional_id = &*id;
                        let error = ErrorChain(&error);
                        tracing::debug!(transactional_id, %error, "did not abort a transaction");
                    }
                }
            }
        }
    }

    async fn abort_if_overdue(&self, id: &str) -> Result<(), TransactionError> {
        let now = tokio::time::Instant::now();
        let aborted = self.change(id, None, now, |known, fresh_id, now_ms| {
            let known = known.filter(|known| known.is_overdue(self.clock.monotonic_ms()));
            let aborted = known
                .ok_or(Refusal::InvalidState)?
                .abandon(fresh_id, now_ms)?;
            Ok(Decision::Write(aborted, ()))
        });
        aborted.await
    }

    /// Looks for expired transactional ids every
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub(super) async fn forget_expired(&self) {
        let config = &self.config.transactions;
        loop {
            sleep(config.expiration_check_interval).await;
            let Some(now_ms) = self.clock.now_for_expiry() else {
                continue;
            };
            let expired = |id: &Arc<str>, transaction: &super::Transaction| {
                let has_expired = transaction.has_expired(config.expiration, now_ms);
                has_expired.then(|| Arc::clone(id))
            };
            for id in self.list_loaded(expired) {
                let Ok(shard) = self.shard_of(&id) else {
                    continue;
                };
                // If the write fails, the next check retries it.
                let _ = shard.forget(&id, |it| it.has_expired(config.expiration, now_ms));
                // Let other tasks of this thread run.
                tokio::task::yield_now().await;
            }
        }
    }

    /// As [`list`](Self::list), but leaves out the shards that are still loading.
    pub(crate) fn list_loaded<T>(
        &self,
        condition: impl Fn(&Arc<str>, &super::Transaction) -> Option<T>,
    ) -> Vec<T> {
        let shards = self.shards.all().into_iter();
        shards
            .flat_map(|shard| shard.select(&condition).unwrap_or_default())
            .collect()
    }
}
