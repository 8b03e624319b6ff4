//! The steps of the cluster's claim on its bucket, and of each checkpoint.
//!
//! The controller commits a random id before it writes an object with that id. So it can tell its
//! own objects from those of another cluster, also after a lost answer or a failover.

use odradek_protocol::ErrorCode;
use uuid::Uuid;

use super::{holds, pointers::forget};
use crate::{
    decide::Refusal,
    image::{MetadataImage, Phase},
    records::Record,
    tier_records::{BucketRecord, FileConfig, Hold, Pointer, Restore},
};

/// The claim remembers this many attempts to write one checkpoint. Each attempt first looks
/// whether an earlier one has arrived.
const ATTEMPTS_MAX: usize = 64;

/// A new claim keeps restore points for a day, unless the configuration has a time.
const DEFAULT_DELAY_MS: i64 = 24 * 60 * 60 * 1000;

/// One step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimStep {
    /// The cluster has a bucket now.
    Begin,
    /// The owner object with this generation is ours.
    Own(i32),
    /// The cluster begins to restore a checkpoint, as this generation.
    Restore(i32, Restore),
    /// The controller is about to write the next checkpoint with this id.
    Attempt(Uuid),
    /// The next checkpoint is written.
    Written {
        /// The revision of its metadata.
        revision: i64,
        /// When it was made, in milliseconds since 1970.
        created_ms: i64,
        /// Up to when it is complete, on the cluster clock; 0 if that is not known.
        complete_ms: i64,
    },
    /// The controller is about to delete the checkpoints before this one, and their objects.
    Sweep(i64),
    /// Starts the time of the holds whose restore has ended, and drops the expired holds.
    AgeHolds {
        /// The controller's time.
        now_ms: i64,
        /// `tier.restore.hold.ms`.
        hold_ms: i64,
    },
    /// The active controller shows the configs by which it works.
    Configure(Vec<FileConfig>),
    /// Another cluster writes to the bucket.
    Fence(Phase),
    /// The cluster gives up all its objects, and begins the claim with this id.
    Abandon(Uuid),
}

/// A step, and the state on which it is based.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimChange {
    /// The id of the claim.
    pub claim: Uuid,
    /// The newest checkpoint that is known to be written.
    pub checkpoint: i64,
    /// The step.
    pub step: ClaimStep,
}

/// Refuses a step that is based on an earlier state.
pub fn change_claim(image: &MetadataImage, change: ClaimChange) -> Result<Vec<Record>, Refusal> {
    let outdated = || Refusal::new(ErrorCode::InvalidUpdateVersion, "The claim has changed.");
    let Some(mut bucket) = image.tier.bucket_record() else {
        if change.step != ClaimStep::Begin {
            return Err(outdated());
        }
        return Ok(vec![begin(change.claim).into()]);
    };
    // These steps run beside the checkpoints, and hold whichever is the newest.
    let is_current = matches!(
        change.step,
        ClaimStep::Sweep(_) | ClaimStep::AgeHolds { .. } | ClaimStep::Configure(_)
    ) || bucket.checkpoint == change.checkpoint;
    if bucket.claim != change.claim || !is_current {
        return Err(outdated());
    }
    match (change.step, bucket.phase()) {
        (ClaimStep::Own(generation), Phase::Claiming) => {
            bucket.phase = Phase::Owner as i8;
            bucket.generation = generation;
        }
        (ClaimStep::Restore(generation, restore), Phase::Claiming) if image.topics.is_empty() => {
            bucket.phase = Phase::Restoring as i8;
            bucket.generation = generation;
            bucket.checkpoint = restore.checkpoint.max(restore.newest_checkpoint);
            bucket.holds.push(Hold {
                generation: restore.generation,
                checkpoint: restore.checkpoint,
                ..Hold::default()
            });
            bucket.restore = Some(restore);
        }
        (ClaimStep::Attempt(id), Phase::Owner) => {
            if bucket.attempts.len() == ATTEMPTS_MAX {
                bucket.attempts.remove(0);
            }
            bucket.attempts.push(id);
        }
        (
            ClaimStep::Written {
                revision,
                created_ms,
                complete_ms,
            },
            Phase::Owner,
        ) => {
            bucket.checkpoint_revision = revision;
            bucket.checkpoint_ms = created_ms;
            count_checkpoint(image, &mut bucket, complete_ms);
        }
        (ClaimStep::Sweep(base), Phase::Owner)
            if !bucket.holds.iter().any(|it| it.is_below(&bucket, base)) =>
        {
            bucket.swept_to = bucket.swept_to.max(base);
        }
        (ClaimStep::AgeHolds { now_ms, hold_ms }, _) => {
            bucket.holds = holds::at(image, now_ms, hold_ms);
        }
        (ClaimStep::Configure(configs), _) => {
            bucket.controller_configs = configs;
        }
        (ClaimStep::Fence(phase @ (Phase::Superseded | Phase::Twin)), Phase::Owner) => {
            bucket.phase = phase as i8;
        }
        (ClaimStep::Abandon(claim), _) => return Ok(abandon(image, bucket, claim)),
        _ => return Err(outdated()),
    }
    Ok(vec![bucket.into()])
}

fn begin(claim: Uuid) -> BucketRecord {
    BucketRecord {
        claim,
        default_delay_ms: DEFAULT_DELAY_MS,
        ..Default::default()
    }
}

fn count_checkpoint(image: &MetadataImage, bucket: &mut BucketRecord, complete_ms: i64) {
    bucket.checkpoint += 1;
    bucket.attempts.clear();
    let needed = image.tier.pointers().filter_map(|it| it.first_tail());
    bucket.first_tail = needed.min().unwrap_or_else(|| image.tier.next_tail());
    bucket.next_tail = image.tier.next_tail();
    if 0 < complete_ms {
        bucket.complete_ms = complete_ms;
    }
}

fn abandon(image: &MetadataImage, old: BucketRecord, claim: Uuid) -> Vec<Record> {
    let pointers = image.tier.pointers();
    let pointers = pointers.map(|pointer| forget(Pointer::clone(pointer)).into());
    let bucket = BucketRecord {
        claim,
        revision: old.revision + 1,
        first_tail: image.tier.next_tail(),
        restore: old.restore,
        default_delay_ms: old.default_delay_ms,
        holds: old.holds,
        ..Default::default()
    };
    pointers.chain([bucket.into()]).collect()
}
