//! Expires committed offsets that were not used for a long time, and then their groups (KIP-211).
//!
//! The offsets of an empty group age from when it lost its last member. The offsets of a consumer
//! with manual assignment age from when they were committed. In a group with members, only the
//! offsets of topics without a subscriber age. A client from before KIP-211 may have set its own
//! expiry time. An empty group without offsets is deleted too. Share groups and the progress of a
//! redrive never expire.

use std::{sync::Arc, time::Duration};

use odradek_coordinator::{consumer_group::Kind, group::OffsetsAge, kind::AnyGroup};
use odradek_metadata::{MetadataImage, decide::tier::holds};
use odradek_protocol::{TopicPartition, dead_letter::REDRIVE_PREFIX, group_records::StateKey};
use tokio_util::sync::CancellationToken;

use super::{
    CommittedOffset,
    delete::{GROUPS_AT_ONCE, TOMBSTONES_MAX, select, tombstones},
};
use crate::coordinator::{
    Coordinator,
    shard::{Entry, Shard, ShardState},
    state_log::StateRecord,
};

/// The current time and the retention, which together decide which offsets have expired.
#[derive(Debug, Clone, Copy)]
struct Expiry {
    now_ms: i64,
    retention_ms: i64,
}

impl Coordinator {
    /// Looks for expired offsets every `offsets.retention.check.interval.ms` until `stop` is
    /// cancelled.
    pub(crate) async fn expire_offsets(&self, stop: &CancellationToken) {
        let config = &self.config.offsets;
        loop {
            tokio::select! {
                biased; // Stop first.
                () = stop.cancelled() => return,
                () = tokio::time::sleep(config.retention_check_interval) => {}
            }
            let Some(now_ms) = self.clock.now_for_expiry() else {
                continue;
            };
            let expiry = Expiry::new(now_ms, config.retention);
            for shard in self.shards() {
                expire(&shard, expiry, &self.metadata.image());
                // Other tasks of this thread get their turn.
                tokio::task::yield_now().await;
            }
        }
    }
}

impl Expiry {
    fn new(now_ms: i64, retention: Duration) -> Self {
        Self {
            now_ms,
            retention_ms: i64::try_from(retention.as_millis()).unwrap_or(i64::MAX),
        }
    }

    /// Whether the group's committed offset in this topic has expired.
    fn has_expired(self, group: &AnyGroup, topic: &str, committed: &CommittedOffset) -> bool {
        if committed.metadata.starts_with(REDRIVE_PREFIX) {
            return false;
        }
        let since_ms = match group.offsets_age() {
            OffsetsAge::Never => return false,
            OffsetsAge::SinceEmpty(since_ms) => since_ms.max(committed.commit_timestamp_ms),
            OffsetsAge::SinceCommit if group.is_subscribed_to(topic) => return false,
            OffsetsAge::SinceCommit => committed.commit_timestamp_ms,
        };
        match committed.expire_timestamp_ms {
            Some(expire_ms) => expire_ms <= self.now_ms,
            None => self.retention_ms <= self.now_ms.saturating_sub(since_ms),
        }
    }
}

/// Starts to delete a shard's expired offsets and groups. If an append fails, the next check finds
/// them again.
fn expire(shard: &Arc<Shard>, expiry: Expiry, image: &MetadataImage) {
    let groups: Vec<_> = match shard.active() {
        Ok(state) => state.groups.keys().cloned().collect(),
        Err(_) => return,
    };
    let mut forgotten = Vec::new();
    for groups in groups.chunks(GROUPS_AT_ONCE) {
        let Ok(mut state) = shard.active() else {
            return;
        };
        for group in groups {
            if state
                .groups
                .get(group)
                .is_some_and(is_unused_consumer_group)
            {
                drop(shard.delete_consumer_group(&mut state, group));
            }
            forgotten.extend(Forgotten::find(&state, group, expiry, image));
            if TOMBSTONES_MAX <= forgotten.iter().map(Forgotten::len).sum() {
                append(shard, std::mem::take(&mut forgotten));
            }
        }
        // Append while the lock is still held. It is released before the next chunk of groups.
        append(shard, std::mem::take(&mut forgotten));
    }
}

fn is_unused_consumer_group(Entry { group, offsets }: &Entry) -> bool {
    group.is(Kind::Consumer) && group.is_empty() && offsets.is_empty()
}

/// The expired offsets of one group.
#[derive(Debug)]
struct Forgotten {
    group: Arc<str>,
    positions: Vec<TopicPartition>,
    /// Whether the group itself is deleted too.
    whole: bool,
}

impl Forgotten {
    fn find(
        state: &ShardState,
        name: &Arc<str>,
        expiry: Expiry,
        image: &MetadataImage,
    ) -> Option<Self> {
        let Entry { group, offsets } = state.groups.get(name)?;
        let mut positions = select(state, name, |topic, committed| {
            expiry.has_expired(group, topic, committed)
                && !holds::covers_offsets(image, topic)
                && !committed
                    .was_mirrored_after(image, expiry.now_ms.saturating_sub(expiry.retention_ms))
        });
        let is_deserted = matches!(group, AnyGroup::Classic(it) if it.is_deserted());
        let whole = is_deserted && positions.len() == offsets.entries();
        positions.truncate(TOMBSTONES_MAX);
        (whole || !positions.is_empty()).then(|| Self {
            group: Arc::clone(name),
            whole: whole && positions.len() == offsets.entries(),
            positions,
        })
    }

    fn len(&self) -> usize {
        self.positions.len() + usize::from(self.whole)
    }

    fn records(&self) -> Option<Vec<StateRecord>> {
        // A key that cannot be encoded was never written.
        let mut records = tombstones(&self.group, &self.positions).ok()?;
        if self.whole {
            let key = StateKey::group(&self.group).encode().ok()?;
            records.push(StateRecord { key, value: None });
        }
        Some(records)
    }

    /// Removes the expired state from memory after the log has the tombstones. A client may have
    /// used the group again meanwhile.
    fn forget(&self, shard: &Shard) {
        if self.whole {
            return shard.forget(&self.group, &self.positions);
        }
        if let Some(entry) = shard.state().groups.get_mut(&self.group) {
            for TopicPartition { topic, partition } in &self.positions {
                entry.offsets.remove(topic, *partition);
            }
        }
    }
}

/// Appends the tombstones of some groups. Called under the lock.
fn append(shard: &Arc<Shard>, forgotten: Vec<Forgotten>) {
    let records: Vec<_> = forgotten
        .iter()
        .filter_map(Forgotten::records)
        .flatten()
        .collect();
    if records.is_empty() {
        return;
    }
    let positions: usize = forgotten.iter().map(|group| group.positions.len()).sum();
    let groups = forgotten.iter().filter(|group| group.whole).count();
    let forgetting = Arc::clone(shard);
    let appended = shard.log().append_then(records, move |appended| {
        let partition = forgetting.partition();
        match appended {
            Ok(_) => {
                for group in &forgotten {
                    group.forget(&forgetting);
                }
                match (positions, groups) {
                    (0, _) => tracing::info!(partition, groups, "empty groups deleted"),
                    (_, 0) => tracing::info!(partition, positions, "offsets expired"),
                    _ => tracing::info!(
                        partition,
                        positions,
                        groups,
                        "offsets expired, and empty groups deleted"
                    ),
                }
            }
            Err(error) => tracing::warn!(partition, %error, "cannot delete expired offsets"),
        }
    });
    // No caller waits for the append.
    drop(appended);
}

#[cfg(test)]
#[path = "expiration_tests.rs"]
mod tests;
