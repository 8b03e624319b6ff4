//! Expires committed offsets that were not used for a long time, and then their groups (KIP-211).
//!
//! The offsets of an empty group age from when it lost its last member. The offsets of a consumer
//! with manual assignment age from when they were committed. In a group with members, only the
//! offsets of topics without a subscriber age. A client from before KIP-211 may have set its own
//! expiry time. An empty group without offsets is deleted too. Share groups and the progress of a
//! redrive never expire.
//!
//! **Invariant:** an offset that is overdue by these rules stays until the metadata shows that its
//! record is deleted. Otherwise a consumer with the default `auto.offset.reset` would skip records.
//! Only a client's own expiry time and `offsets.retention.groups.max` end it earlier. The leaders
//! are not asked, so one that is down changes nothing.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use odradek_coordinator::{consumer_group::Kind, group::OffsetsAge, kind::AnyGroup};
use odradek_metadata::{MetadataImage, decide::tier::holds};
use odradek_protocol::{TopicPartition, dead_letter::REDRIVE_PREFIX, group_records::StateKey};
use tokio_util::sync::CancellationToken;

use super::{
    CommittedOffset,
    delete::{GROUPS_AT_ONCE, TOMBSTONES_MAX, is_orphan, select, tombstones},
};
use crate::coordinator::{
    Coordinator,
    internal_topic::OFFSETS_TOPIC,
    shard::{Entry, Shard, ShardState},
    state_log::StateRecord,
};

/// The current time and the retention, which together decide which offsets have expired.
#[derive(Debug, Clone, Copy)]
struct Expiry {
    now_ms: i64,
    retention_ms: i64,
}

/// The result of a check for one committed offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    InUse,
    /// Its time is over, but its record may still be there.
    Idle {
        since_ms: i64,
    },
    Expired,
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
                let image = self.metadata.image();
                let shards = image
                    .topic(OFFSETS_TOPIC)
                    .map_or(0, |it| it.partitions.len());
                let groups_max = config.idle_groups_max.div_ceil(shards.max(1));
                expire(&shard, expiry, groups_max, &image);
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

    /// Since when the group's offset in this topic is unused, if its time is over.
    fn overdue_since(
        self,
        group: &AnyGroup,
        topic: &str,
        committed: &CommittedOffset,
    ) -> Option<i64> {
        if committed.metadata.starts_with(REDRIVE_PREFIX) {
            return None;
        }
        let since_ms = match group.offsets_age() {
            OffsetsAge::Never => return None,
            OffsetsAge::SinceEmpty(since_ms) => since_ms.max(committed.commit_timestamp_ms),
            OffsetsAge::SinceCommit if group.is_subscribed_to(topic) => return None,
            OffsetsAge::SinceCommit => committed.commit_timestamp_ms,
        };
        let is_over = match committed.expire_timestamp_ms {
            Some(expire_ms) => expire_ms <= self.now_ms,
            None => self.retention_ms <= self.now_ms.saturating_sub(since_ms),
        };
        is_over.then_some(since_ms)
    }

    fn judge(
        self,
        group: &AnyGroup,
        (topic, partition, committed): (&str, i32, &CommittedOffset),
        image: &MetadataImage,
    ) -> Verdict {
        let since_ms = self.overdue_since(group, topic, committed).filter(|_| {
            !holds::covers_offsets(image, topic)
                && !committed
                    .was_mirrored_after(image, self.now_ms.saturating_sub(self.retention_ms))
        });
        match since_ms {
            None => Verdict::InUse,
            Some(_) if committed.expire_timestamp_ms.is_some() => Verdict::Expired,
            Some(_) if is_record_deleted(image, topic, partition, committed) => Verdict::Expired,
            Some(since_ms) => Verdict::Idle { since_ms },
        }
    }
}

/// Whether a consumer could not resume at this offset. At the log end it can, because the record is
/// still to come.
fn is_record_deleted(
    image: &MetadataImage,
    topic: &str,
    index: i32,
    committed: &CommittedOffset,
) -> bool {
    let known = image
        .topic(topic)
        .filter(|_| !is_orphan(image, topic, committed));
    let Some((topic, partition)) = known.and_then(|it| Some((it, it.partition(index)?))) else {
        return true;
    };
    let start = &partition.log_start;
    // After a loss, a later leader may have given the deleted offsets to new records.
    let reused = partition.first_reused_after(start.leader_epoch);
    let of_log = start.offset.min(reused.unwrap_or(i64::MAX));
    let pointer = image.tier.pointer(topic.id, index);
    let of_bucket = pointer
        .filter(|it| it.owns_log_start())
        .map_or(0, |it| it.start);
    committed.position(image, index).0 < of_log.max(of_bucket)
}

/// The groups beyond the `groups_max` that were used last. `idle` has the time of that use.
fn idle_longest(mut idle: Vec<(i64, Arc<str>)>, groups_max: usize) -> BTreeSet<Arc<str>> {
    idle.sort_unstable();
    idle.truncate(idle.len().saturating_sub(groups_max));
    idle.into_iter().map(|(_, group)| group).collect()
}

/// The groups whose idle offsets expire, because the shard has too many such groups.
fn excess(
    shard: &Shard,
    groups: &[Arc<str>],
    (expiry, groups_max): (Expiry, usize),
    image: &MetadataImage,
) -> BTreeSet<Arc<str>> {
    let mut idle = Vec::new();
    for groups in groups.chunks(GROUPS_AT_ONCE) {
        let Ok(state) = shard.active() else {
            break;
        };
        idle.extend(groups.iter().filter_map(|name| {
            let Entry { group, offsets } = state.groups.get(name)?;
            let times = offsets.iter().filter_map(|(topic, partition, committed)| {
                match expiry.judge(group, (topic, partition, committed), image) {
                    Verdict::Idle { since_ms } => Some(since_ms),
                    Verdict::InUse | Verdict::Expired => None,
                }
            });
            Some((times.max()?, Arc::clone(name)))
        }));
    }
    let excess = idle_longest(idle, groups_max);
    if let Some(first) = excess.first().filter(|_| 0 < groups_max) {
        tracing::warn!(
            partition = shard.partition(),
            groups = excess.len(),
            first = format!("{first:.255}"),
            "the offsets of idle groups expire before their records: delete unused groups, or \
             raise offsets.retention.groups.max"
        );
    }
    excess
}

/// Starts to delete a shard's expired offsets and groups. If an append fails, the next check finds
/// them again.
fn expire(shard: &Arc<Shard>, expiry: Expiry, groups_max: usize, image: &MetadataImage) {
    let groups: Vec<_> = match shard.active() {
        Ok(state) => state.groups.keys().cloned().collect(),
        Err(_) => return,
    };
    let excess = excess(shard, &groups, (expiry, groups_max), image);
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
            let is_excess = excess.contains(group);
            forgotten.extend(Forgotten::find(&state, group, expiry, is_excess, image));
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
        is_excess: bool,
        image: &MetadataImage,
    ) -> Option<Self> {
        let Entry { group, offsets } = state.groups.get(name)?;
        let mut positions = select(state, name, |topic, partition, committed| {
            match expiry.judge(group, (topic, partition, committed), image) {
                Verdict::InUse => false,
                Verdict::Idle { .. } => is_excess,
                Verdict::Expired => true,
            }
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
