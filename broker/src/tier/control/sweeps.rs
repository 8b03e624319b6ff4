//! Schedules garbage collection of the bucket, on the active controller.
//!
//! A [sweep](odradek_tier::sweep) deletes expired restore points (metadata snapshots), and the
//! objects that only they needed. [Thinning](odradek_tier::thinning) then deletes some of the
//! remaining restore points, so that older ones are further apart.

use std::{sync::Arc, time::Duration};

use odradek_metadata::{
    MetadataImage,
    decide::tier::{claim::ClaimStep, holds},
};
use odradek_tier::{
    bucket::Bucket,
    sweep::{Sweeper, choose_base, is_overtaken},
    thinning::Thinner,
};
use tokio::time::{Instant, sleep};

use super::{commit, now_for_expiry};
use crate::tier::{
    Tier,
    problems::{TierError, Work},
};

/// A sweep runs four times within the retention of restore points, and at least this often.
const INTERVAL_MAX: Duration = Duration::from_hours(1);

/// A sweep also runs after this many backup intervals.
const BACKUP_INTERVALS_MAX: u32 = 360;

pub(super) async fn run(tier: &Tier) {
    let mut sweeper = Sweeper::default();
    let mut thinner = Thinner::default();
    let mut images = tier.metadata.watch();
    let mut last = Instant::now();
    let longest = INTERVAL_MAX.min(BACKUP_INTERVALS_MAX * tier.config.tier.interval);
    let rules_of = |it: &MetadataImage| (tier.config.deletion(it), holds::of(it).to_vec());
    loop {
        sleep(tier.tick()).await;
        let rules = rules_of(&tier.metadata.image());
        if last.elapsed() < longest.min(rules.0.delay / 4) {
            continue;
        }
        let changed = async { drop(images.wait_for(|it| rules_of(it) != rules).await) };
        tokio::select! {
            biased; // A pause, a longer retention or a new hold also stops a running sweep.
            () = changed => {}
            swept = sweep(tier, &mut sweeper, &mut thinner) => {
                tier.note(Work::Sweep, &swept);
                last = Instant::now();
            }
        }
    }
}

/// May be cancelled.
async fn sweep(tier: &Tier, sweeper: &mut Sweeper, thinner: &mut Thinner) -> Result<(), TierError> {
    let deletion = tier.config.deletion(&tier.metadata.image());
    // With a `file:` store, the modification times of objects may come from this broker's clock.
    let may_delete = !deletion.is_paused && now_for_expiry(tier).is_some();
    let claim = || {
        let claim = tier.metadata.image().tier.bucket().cloned();
        claim.filter(|it| may_delete && tier.may_write(it) && tier.metadata.is_active_controller())
    };
    if claim().is_none() {
        return Ok(());
    }
    // In the shared cache, old manifests would only displace those that readers need.
    let uncached = Bucket::new(Arc::clone(tier.bucket()?.store()), 0);
    let mut checkpoints = uncached.checkpoints().await?;
    // This claim is newer than the listing, so it knows all its own checkpoints there.
    let Some(claim) = claim().filter(|it| !is_overtaken(&checkpoints, it)) else {
        return Ok(());
    };
    let image = tier.metadata.image();
    if let Some(base) = choose_base(&checkpoints, &claim, deletion.delay.as_millis() as i64) {
        if claim.swept_to < base.sequence {
            commit(tier, &claim, ClaimStep::Sweep(base.sequence)).await?;
        }
        let swept = sweeper
            .sweep(&uncached, &claim, &checkpoints, base, &image)
            .await?;
        tier.counters.deleted_objects.inc_by(swept.deleted);
        // This ends when that checkpoint expires. The audit reports the losses of the current
        // backup.
        if let Some(error) = swept.losses.first() {
            tracing::warn!(%error, "the sweep has skipped the objects that a lost one may name");
        }
        checkpoints.retain(|(name, _)| base <= *name);
    }
    let deleted = thinner.thin(&uncached, &claim, &checkpoints).await?;
    tier.counters.deleted_objects.inc_by(deleted);
    Ok(())
}
