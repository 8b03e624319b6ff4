//! Applies `local.retention.*`: deletes (*evicts*) uploaded segments from the disk, on leaders and
//! followers alike.
//!
//! It also checks the bucket before a follower drops tiered records in order to rejoin its leader,
//! and before a stray log with tiered records is deleted.
//!
//! **Invariant:** a replica evicts by its own local retention, and only after this broker has just
//! read from each object that replaces the segments, and from the manifest that lists them.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use futures_util::{StreamExt, stream};
use odradek_metadata::tier_records::Pointer;
use odradek_protocol::LeaderEpoch;
use odradek_replication::{ReplicaState, state::tiered_copy::Objects};
use odradek_tier::{
    bucket::folder_of,
    names::Kind,
    plan::eviction::{self, Replica},
    store::StoreError,
};
use tokio::time::{Instant, sleep};

use super::{
    Tier,
    problems::{TierError, Work},
};
use crate::replica::{Partition, tiered_strays};

/// The most partitions that evict at the same time.
const EVICTIONS_MAX: usize = 4;

/// A partition waits this many ticks after a failure.
const TICKS_AFTER_FAILURE: u32 = 5;

pub(super) async fn run(tier: &Tier) {
    let mut failed = BTreeMap::<_, (Instant, TierError)>::new();
    loop {
        sleep(tier.tick()).await;
        failed.retain(|_, (at, _)| at.elapsed() < TICKS_AFTER_FAILURE * tier.tick());
        let mut due = find_due(tier).await;
        due.retain(|(_, pointer, _)| !failed.contains_key(&folder_of(pointer)));
        let evictions: Vec<_> = due
            .into_iter()
            .map(
                |(
                    partition,
                    pointer,
                    Range {
                        start: mut seen_end,
                        end,
                    },
                )| async move {
                    let seen = verify_objects(tier, &pointer, &mut seen_end, end).await;
                    if matches!(&seen, Err(TierError::Store(it)) if it.is_loss()) {
                        tier.losses.lock().suspect(folder_of(&pointer), seen_end);
                    }
                    tier.replicas.evict(partition, seen_end).await;
                    (folder_of(&pointer), seen)
                },
            )
            .collect();
        let mut results = stream::iter(evictions).buffered(EVICTIONS_MAX);
        while let Some((folder, seen)) = results.next().await {
            failed.extend(seen.err().map(|it| (folder, (Instant::now(), it))));
        }
        let first = failed.values().next();
        tier.note(
            Work::Eviction,
            &first.map_or(Ok(()), |it| Err(it.1.clone())),
        );
    }
}

/// A follower that is behind its leader's local log start offset must drop its tiered records. This
/// checks first that the bucket has them. The audit uploads lost ones again.
pub(super) async fn release_followers(tier: &Tier) {
    loop {
        sleep(tier.tick()).await;
        let mut waiting = tier.replicas.online();
        waiting.retain(|it| it.state(ReplicaState::awaits_objects));
        let checks: Vec<_> = waiting
            .iter()
            .map(|it| release_follower(tier, it))
            .collect();
        let released: Vec<_> = stream::iter(checks).buffered(EVICTIONS_MAX).collect().await;
        if !(release_strays(tier).await && released.iter().all(Option::is_some)) {
            sleep(TICKS_AFTER_FAILURE * tier.tick()).await;
        }
    }
}

/// Deletes stray logs, if the bucket has their tiered records. Returns whether none is left.
async fn release_strays(tier: &Tier) -> bool {
    let mut are_gone = true;
    for stray in tiered_strays(&tier.replicas, tier.metadata.image()).await {
        let mut seen_end = stray.offsets.start;
        let end = stray.offsets.end;
        let is_seen = stray.is_spare
            && tier.is_owner()
            && verify_objects(tier, &stray.pointer, &mut seen_end, end)
                .await
                .is_ok();
        are_gone &= is_seen;
        if is_seen {
            stray.delete(&tier.replicas).await;
        }
    }
    are_gone
}

/// Checks the objects for one follower, and tells it the result. `None` unless they all exist.
async fn release_follower(tier: &Tier, partition: &Arc<Partition>) -> Option<()> {
    let offsets = partition.state(|it| it.tiered_offsets(partition.view()));
    let pointer = partition
        .tier()
        .pointer()
        .filter(|it| offsets.end <= it.end)?;
    let mut seen_end = offsets.start;
    let check = async {
        let bucket = tier.bucket()?;
        let mut next = partition.high_watermark().max(offsets.start);
        while next < offsets.end
            && let Some(object) = bucket.find(&pointer, next, i64::MIN).await?
        {
            let epoch = LeaderEpoch(object.last_epoch);
            partition.update(|it| it.found_uploaded(object.end, epoch, partition.view()));
            next = object.end;
        }
        verify_objects(
            tier,
            &pointer,
            &mut seen_end,
            offsets.end.min(partition.last_stable()),
        )
        .await
    };
    let checked = check.await;
    let objects = match checked {
        Ok(()) => Objects::Seen,
        Err(TierError::Store(error)) if error.is_loss() => {
            tier.losses.lock().suspect(folder_of(&pointer), seen_end);
            return None;
        }
        Err(_) => Objects::Unreachable,
    };
    partition.update(|it| it.checked_objects(objects));
    if partition.state(ReplicaState::is_in_the_way) {
        tier.replicas.look_for_unusable_logs();
    }
    (objects == Objects::Seen).then_some(())
}

/// The replicas with segments to delete, and the offsets whose objects must be verified first.
async fn find_due(tier: &Tier) -> Vec<(Arc<Partition>, Arc<Pointer>, Range<i64>)> {
    let online = tier.replicas.online().into_iter();
    let mut tiered: Vec<_> = online
        .filter_map(|it| Some((it.tier().pointer()?, it)))
        .collect();
    tiered.retain(|(pointer, it)| eviction::may_be_due(pointer, it.local_start().0));
    if tiered.is_empty() {
        return Vec::new();
    }
    let is_owner = tier.is_owner();
    let find = move || {
        let each = tiered.into_iter().filter_map(|(pointer, partition)| {
            let replica = Replica {
                // The regular check of retention reports a log that cannot be read.
                evictable_end: partition.tier().evictable_end().unwrap_or(0),
                local_start: partition.local_start().0,
                committed: partition.high_watermark(),
            };
            let offsets = eviction::due(&pointer, replica, is_owner)?;
            Some((partition, pointer, offsets))
        });
        each.collect()
    };
    tier.disk.upkeep(find).await.unwrap_or_default()
}

/// Reads the manifest and the footer of each object, and advances `seen_end` over the intact ones
/// until it reaches `end`.
async fn verify_objects(
    tier: &Tier,
    pointer: &Pointer,
    seen_end: &mut i64,
    end: i64,
) -> Result<(), TierError> {
    let Some(manifest) = pointer.manifest.as_ref().filter(|_| *seen_end < end) else {
        return Ok(());
    };
    let bucket = tier.bucket()?;
    let folder = folder_of(pointer);
    let key = folder.key(manifest, Kind::Manifest);
    bucket.check_page(folder, manifest).await?;
    while *seen_end < end {
        let object = bucket.find(pointer, *seen_end, i64::MIN).await?;
        let object = object
            .filter(|it| it.start <= *seen_end)
            .ok_or_else(|| StoreError::Damaged(key.clone()))?;
        bucket.check_footer(folder, &object).await?;
        *seen_end = object.end;
    }
    Ok(())
}
