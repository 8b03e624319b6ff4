//! Detects missing and corrupt objects, by comparing the bucket with the metadata. A partition is
//! audited soon after a broker start or a leader election, after a failed read, and every
//! `tier.backup.fold.ms`. Each audit costs a listing and a read.
//!
//! A leader reports each loss, and schedules a [`repair`]. A follower audits only while its disk
//! has tiered records, which the leader may have deleted. If the loss persists, it uploads them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_metadata::tier_records::Pointer;
use odradek_tier::{
    audit::{self, Audit},
    bucket::folder_of,
    names::{Folder, Kind},
};
use tokio::time::{Instant, sleep};

use super::{
    Tier,
    problems::{Reason, TierError, Work},
    upload::repair,
};
use crate::replica::Partition;

/// The pause between two passes over the partitions, in units of `tier.backup.interval.ms`.
const PAUSE_INTERVALS: u32 = 3;

/// Tails (backup objects with the newest records of many partitions) and persistent losses are
/// checked this many times per `tier.backup.fold.ms`.
const CHECKS_PER_FOLD: u32 = 12;

/// A follower leaves a loss to its leader for this many passes.
const FOLLOWER_PASSES: u32 = 2;

/// The problem message names at most this many objects.
const NAMES_MAX: usize = 3;

/// The results of the audits.
#[derive(Debug, Default)]
pub(super) struct Losses {
    partitions: BTreeMap<Folder, LastAudit>,
    /// The number and the key of the newest lost tail.
    tail: Option<(i64, String)>,
}

/// The last audit of one partition.
#[derive(Debug, Default)]
struct LastAudit {
    /// When the next one is due; `None` for at once.
    next: Option<Instant>,
    as_leader: bool,
    /// An offset whose object could not be read.
    suspect: Option<i64>,
    /// How many audits in a row have found a loss.
    repeats: u32,
    /// The first lost objects, for the problem message. Empty on a follower.
    names: Vec<String>,
    wants_repair: bool,
}

impl Losses {
    /// Asks for an audit, because the object with `offset` could not be read.
    pub(super) fn suspect(&mut self, folder: Folder, offset: i64) {
        let audited = self.partitions.entry(folder).or_default();
        if audited.suspect.is_none_or(|_| audited.repeats == 0) {
            audited.next = None;
        }
        audited.suspect = Some(offset);
    }

    /// Whether an audit has found a loss since the last repair began.
    pub(super) fn wants_repair(&self, folder: Folder) -> bool {
        self.partitions
            .get(&folder)
            .is_some_and(|it| it.wants_repair)
    }

    /// Returns the suspect offset. A repair is tried once for each audit, so it starves no upload.
    pub(super) fn begin_repair(&mut self, folder: Folder) -> Option<i64> {
        let audited = self.partitions.get_mut(&folder)?;
        audited.wants_repair = false;
        audited.suspect
    }

    /// Asks for an audit in the next pass.
    pub(super) fn end_repair(&mut self, folder: Folder) {
        self.partitions.entry(folder).or_default().next = None;
    }

    /// The key of a lost tail that may have records of `pointer`.
    pub(super) fn tail_of(&self, pointer: &Pointer) -> Option<&str> {
        let (number, key) = self.tail.as_ref()?;
        (pointer.first_tail()? <= *number).then_some(key)
    }
}

pub(super) async fn run(tier: &Tier) {
    let mut tails_at = None;
    loop {
        sleep(PAUSE_INTERVALS * tier.config.tier.interval).await;
        if tier.is_owner() {
            let of_tails = audit_tails(tier, &mut tails_at).await;
            let of_partitions = audit_partitions(tier).await;
            tier.note(Work::Audit, &report(tier).and(of_tails).and(of_partitions));
        }
    }
}

async fn audit_tails(tier: &Tier, last: &mut Option<Instant>) -> Result<(), TierError> {
    let period = tier.config.tier.fold_after / CHECKS_PER_FOLD;
    if last.is_some_and(|it| it.elapsed() < period)
        || tier.all_led().iter().all(|it| it.pointer.tails.is_empty())
    {
        return Ok(());
    }
    let lost = audit::lost_tail(tier.bucket()?, &tier.metadata.image()).await?;
    if lost.is_some() {
        // A wrong prefix lacks every object.
        tier.check_prefix().await?;
    }
    let losses = &mut *tier.losses.lock();
    if losses.tail < lost {
        // A rollback of the bucket has taken other objects too.
        for audited in losses.partitions.values_mut() {
            audited.next = None;
        }
    }
    losses.tail = lost;
    *last = Some(Instant::now());
    Ok(())
}

async fn audit_partitions(tier: &Tier) -> Result<(), TierError> {
    let replicas = tier.replicas.online().into_iter().filter_map(|partition| {
        let pointer = partition
            .tier()
            .pointer()
            .filter(|it| it.manifest.is_some())?;
        let leads = tier.led(&partition).is_some_and(|it| !it.is_catching_up);
        let has_tiered = pointer
            .history()
            .is_some_and(|it| partition.local_start().0 < it.end);
        (leads || has_tiered).then(|| (folder_of(&pointer), (partition, leads)))
    });
    let replicas = replicas.collect::<BTreeMap<_, _>>();
    let mut result = Ok(());
    // A follower's tiered records come and go, and must not cost an audit each time.
    tier.losses
        .lock()
        .partitions
        .retain(|folder, it| match replicas.get(folder) {
            Some((_, leads)) => it.as_leader == *leads || it.next.is_none(),
            None => !it.as_leader && Some(Instant::now()) < it.next,
        });
    for (folder, (partition, leads)) in replicas {
        match audit_if_due(tier, folder, &partition, leads).await {
            Err(error) if error.stops_all() => return Err(error),
            Err(TierError::Outdated) => {}
            audited => result = result.and(audited),
        }
    }
    result
}

async fn audit_if_due(
    tier: &Tier,
    folder: Folder,
    partition: &Arc<Partition>,
    leads: bool,
) -> Result<(), TierError> {
    let bucket = tier.bucket()?;
    let began = Instant::now();
    let (suspect, repeats) = match tier.losses.lock().partitions.entry(folder).or_default() {
        last if Some(began) < last.next => return Ok(()),
        last => (last.suspect, last.repeats),
    };
    let pointer = || partition.tier().pointer().ok_or(TierError::Outdated);
    let mut audit = Audit::of(bucket, &*pointer()?, suspect).await?;
    if !audit.is_clean() && repeats == 0 {
        // One response can be corrupt, and the sweep may have deleted the objects of an old
        // pointer.
        audit = Audit::of(bucket, &*pointer()?, suspect).await?;
        tier.check_prefix().await?;
    }
    let config = &tier.config.tier;
    let has_loss = !audit.is_clean();
    let repeats = if has_loss { repeats + 1 } else { 0 };
    let audited = LastAudit {
        next: Some(began + pause(repeats, config.interval, config.fold_after)),
        as_leader: leads,
        suspect: suspect.filter(|_| has_loss),
        repeats,
        names: if leads {
            names(partition, folder, &audit)
        } else {
            Vec::new()
        },
        wants_repair: leads && has_loss,
    };
    tier.losses.lock().partitions.insert(folder, audited);
    if !leads && FOLLOWER_PASSES < repeats {
        Box::pin(repair::upload_spares(tier, partition, &audit)).await?;
    }
    Ok(())
}

/// The time until the next audit. A loss that lasts must not cost requests in every pass.
fn pause(repeats: u32, interval: Duration, fold_after: Duration) -> Duration {
    match repeats {
        0 => fold_after,
        _ => (interval.saturating_mul(repeats) / 2).min(fold_after / CHECKS_PER_FOLD),
    }
}

fn names(partition: &Partition, folder: Folder, audit: &Audit) -> Vec<String> {
    let name = partition.identity();
    let objects = audit.lost_objects().into_iter().map(|it| {
        let key = if it.is_hole() {
            format!("objects in {folder}")
        } else {
            folder.key(&it.id, Kind::Segment)
        };
        format!("{key} (offsets {} to {} of {name})", it.start, it.end - 1)
    });
    let manifests = audit
        .lost_manifests
        .iter()
        .map(|key| format!("{key} (a manifest of {name})"));
    objects.chain(manifests).take(NAMES_MAX).collect()
}

/// Fails with a message that names the lost objects of the partitions that this broker leads.
fn report(tier: &Tier) -> Result<(), TierError> {
    let led = tier.all_led();
    let mut names = Vec::new();
    let mut count = 0;
    let losses = tier.losses.lock();
    for led in led {
        let before = names.len();
        let pointer = &led.pointer;
        if let Some(audited) = losses.partitions.get(&led.folder()) {
            names.extend_from_slice(&audited.names);
        }
        names.extend(losses.tail_of(pointer).map(|key| {
            format!(
                "{key} (offsets from {} of {})",
                pointer.end,
                led.partition.identity()
            )
        }));
        count += usize::from(before < names.len());
    }
    if names.is_empty() {
        return Ok(());
    }
    names.truncate(NAMES_MAX);
    let message = format!(
        "{count} partition(s) of this leader have missing or corrupt objects: {}. The replicas \
         upload again what they still have. `odradek backup verify` lists all losses",
        names.join(", ")
    );
    Err(TierError::Refused(Reason::ObjectLost, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_loss_is_audited_in_each_pass_and_an_old_one_every_five_minutes() {
        let seconds = |it| pause(it, Duration::from_secs(10), Duration::from_hours(1)).as_secs();
        assert_eq!([0, 1, 6, 20, 9999].map(seconds), [3600, 5, 30, 100, 300]);
    }
}
