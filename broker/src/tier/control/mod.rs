//! The active controller's work on the bucket: ownership of the prefix, cluster restore, metadata
//! backup and garbage collection.
//!
//! - [`claim`]: takes ownership of an empty prefix
//! - [`restore`]: takes over the prefix of another cluster, and restores its metadata
//! - [`cut`]: finds the transactions and offset commits that a restore must undo
//! - [`checkpoints`]: writes metadata snapshots to the bucket, and detects a clone of the cluster
//! - [`holds`]: ends the time in which restored records are exempt from retention
//! - [`sweeps`]: deletes the objects that no checkpoint needs
//!
//! The state is the *claim*, a [`BucketRecord`] in the metadata. Each step is committed as a
//! compare-and-set on it. So a deposed controller changes nothing, and the next one continues.

mod checkpoints;
mod claim;
pub(super) mod cut;
mod holds;
mod restore;
mod sweeps;

use std::{sync::Arc, time::Duration};

use odradek_metadata::{
    MetadataImage, Phase,
    decide::tier::claim::{ClaimChange, ClaimStep},
    tier_records::BucketRecord,
};
use odradek_tier::owners::{self, Standing};
use tokio::time::{Instant, sleep};

use self::{checkpoints::CheckpointWriter, restore::OwnerWatch};
use super::{
    Tier,
    problems::{Reason, TierError, Work},
};

/// The pause between steps while the cluster claims or restores, because broker starts wait for
/// that.
const START_PAUSE: Duration = Duration::from_millis(20);

/// The test of conditional writes costs many requests, so it pauses for this many backup intervals
/// after a failure.
const UNFIT_STORE_INTERVALS: u32 = 30;

/// A controller with `tier.url` has begun its claim after this time.
const CLAIM_EXPECTED_WITHIN: Duration = Duration::from_secs(5);

/// After this time, a restore that still waits for brokers is a problem.
const BROKERS_EXPECTED_WITHIN: Duration = Duration::from_secs(30);

pub(super) async fn run(tier: &Tier) {
    if tier.bucket.is_none() {
        return holds::run(tier).await;
    }
    let stepping = async {
        let mut checkpoints = CheckpointWriter::default();
        let mut owner_watch = OwnerWatch::default();
        let began = Instant::now();
        loop {
            let stepped = if tier.metadata.is_active_controller() {
                step(tier, &mut checkpoints, &mut owner_watch).await
            } else {
                check_claimed(&tier.metadata.image(), began)
            };
            owner_watch.note(&stepped);
            let is_early = began.elapsed() < BROKERS_EXPECTED_WITHIN;
            let stepped = match stepped {
                Err(TierError::Refused(Reason::WaitingForBrokers, _)) if is_early => Ok(()),
                stepped => stepped,
            };
            tier.note(Work::Control, &stepped);
            let phase = tier.metadata.image().tier.phase();
            let is_starting = matches!(phase, None | Some(Phase::Claiming | Phase::Restoring));
            let is_awaited = is_starting && stepped.is_ok() && tier.metadata.is_active_controller();
            sleep(if is_awaited {
                START_PAUSE
            } else if matches!(stepped, Err(TierError::Refused(Reason::NoCreateOnly, _))) {
                UNFIT_STORE_INTERVALS * tier.config.tier.interval
            } else {
                tier.tick().min(checkpoints.pause())
            })
            .await;
        }
    };
    // The simulation must be repeatable.
    tokio::join!(biased; stepping, sweeps::run(tier), holds::run(tier));
}

/// Fails if the active controller seems to lack `tier.url`. Kafka's controllers need no configs for
/// tiered storage, so operators tend to leave them out.
fn check_claimed(image: &MetadataImage, began: Instant) -> Result<(), TierError> {
    if image.tier.bucket().is_some()
        || image.controllers.is_empty()
        || began.elapsed() < CLAIM_EXPECTED_WITHIN
    {
        return Ok(());
    }
    let message = "the active controller has no tier.url. Set the tier.* keys on all controllers";
    Err(TierError::Refused(
        Reason::NotConfigured,
        message.to_owned(),
    ))
}

/// The time for deletions; `None` while the clock is in doubt. A controller-only node can compare
/// its clock only after brokers have sent it their heartbeats.
fn now_for_expiry(tier: &Tier) -> Option<i64> {
    let is_compared = !tier.config.is_controller_only() || !tier.clock.times_of_others().is_empty();
    tier.clock.now_for_expiry().filter(|_| is_compared)
}

async fn step(
    tier: &Tier,
    checkpoints: &mut CheckpointWriter,
    owner_watch: &mut OwnerWatch,
) -> Result<(), TierError> {
    let image = tier.metadata.image();
    let Some(claim) = image.tier.bucket() else {
        let claim = BucketRecord {
            claim: tier.random.uuid(),
            ..Default::default()
        };
        return commit(tier, &claim, ClaimStep::Begin).await.map(drop);
    };
    if tier.config.tier.abandoned_claim == Some(claim.abandon_id())
        && !is_usable(tier, claim).await?
    {
        tracing::warn!(
            "tier.abandon.claim: the cluster forgets its objects and its tiered records"
        );
        return commit(tier, claim, ClaimStep::Abandon(tier.random.uuid()))
            .await
            .map(drop);
    }
    match claim.phase() {
        Phase::Claiming if tier.wants_restore() => {
            restore::begin(tier, &image, claim, owner_watch).await
        }
        Phase::Claiming => claim::take_empty(tier, &image, claim).await,
        Phase::Restoring => restore::finish(tier, claim).await,
        Phase::Owner => checkpoints.write_if_due(tier, &image, claim).await,
        Phase::Rehearsal | Phase::Superseded | Phase::Twin => Ok(()),
    }
}

/// Whether the claim still gives the cluster a bucket. Such a claim is never abandoned.
async fn is_usable(tier: &Tier, claim: &BucketRecord) -> Result<bool, TierError> {
    Ok(claim.phase() == Phase::Owner && standing(tier, claim).await? == Standing::Owner)
}

async fn standing(tier: &Tier, claim: &BucketRecord) -> Result<Standing, TierError> {
    Ok(owners::standing(&**tier.bucket()?.store(), claim.generation, claim.claim).await?)
}

/// Commits a step that is based on `claim`. Returns the image after it.
async fn commit(
    tier: &Tier,
    claim: &BucketRecord,
    step: ClaimStep,
) -> Result<Arc<MetadataImage>, TierError> {
    let checkpoint = claim.checkpoint;
    let claim = claim.claim;
    Ok(tier
        .metadata
        .change_claim(ClaimChange {
            claim,
            checkpoint,
            step,
        })
        .await?)
}
