//! Writes *checkpoints* to the bucket: snapshots of the cluster metadata, from which a restore
//! starts. They are numbered consecutively, and written with conditional (create-only) puts.
//!
//! This also detects a clone of the cluster (`Twin`), started from copies of its log directories,
//! that writes to the same prefix. Only one of the two can create the next checkpoint. The other
//! finds an id there that it has not committed, and stops writing to the bucket permanently.
//!
//! **Invariant:** the metadata in a checkpoint is older than the commit of its id, and newer than
//! the commit of the last checkpoint. So it is in the past of every cluster that knows this id.

use std::time::Duration;

use odradek_metadata::{
    ConfigResource, MetadataImage, Phase, decide::tier::claim::ClaimStep,
    tier_records::BucketRecord,
};
use odradek_tier::{
    formats::{
        checkpoint::{Checkpoint, TopicDefault},
        seal,
    },
    names::{self, CheckpointName},
    owners::{self, Standing},
    store::StoreError,
};
use tokio::time::Instant;

use super::{commit, standing};
use crate::tier::{Tier, problems::TierError};

/// An idle cluster writes a checkpoint after this many backup intervals. That shows a restore that
/// the cluster is alive, and lets garbage collection advance.
const IDLE_INTERVALS: u32 = 3;

/// A restored cluster with other defaults for these keys could delete records.
const DELETING_KEYS: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// The times of this controller's checkpoints.
#[derive(Debug, Default)]
pub(super) struct CheckpointWriter {
    /// When the last one began, and when the next one may begin.
    last: Option<(Instant, Instant)>,
}

impl CheckpointWriter {
    /// The time until the next checkpoint may begin, if that is in the future.
    pub(super) fn pause(&self) -> Duration {
        let left = self
            .last
            .and_then(|(_, next)| next.checked_duration_since(Instant::now()));
        left.filter(|it| !it.is_zero()).unwrap_or(Duration::MAX)
    }

    pub(super) async fn write_if_due(
        &mut self,
        tier: &Tier,
        image: &MetadataImage,
        claim: &BucketRecord,
    ) -> Result<(), TierError> {
        let config = &tier.config.tier;
        let now = Instant::now();
        let has_changed = claim.checkpoint_revision != image.tier.revision();
        let idle_max = tier
            .config
            .deletion(image)
            .delay
            .min(IDLE_INTERVALS * config.interval);
        if self
            .last
            .is_some_and(|(last, next)| now < next || (!has_changed && now < last + idle_max))
        {
            return Ok(());
        }
        if !tier.may_write(claim) {
            match standing(tier, claim).await? {
                Standing::Owner => {}
                Standing::Superseded(_) => return fence(tier, claim, Phase::Superseded).await,
                Standing::Stranger => return renew_owner(tier, image, claim).await,
            }
        }
        let recent = 2 * IDLE_INTERVALS * config.interval;
        let is_continuous = self.last.is_some_and(|(last, _)| now < last + recent)
            && tier.clock.now_ms() - claim.checkpoint_ms < recent.as_millis() as i64;
        // After a pause, a clone may be so far ahead that it has deleted our next checkpoint's
        // name.
        if !is_continuous && has_twin_ahead(tier, claim).await? {
            return fence(tier, claim, Phase::Twin).await;
        }
        write(tier, image, claim).await?;
        self.last = Some((now, now + config.interval));
        Ok(())
    }
}

/// Writes an expired or corrupt owner object again, if the prefix has no other owner and its newest
/// checkpoint is ours. The ownership check in `access` reports any other prefix.
async fn renew_owner(
    tier: &Tier,
    image: &MetadataImage,
    claim: &BucketRecord,
) -> Result<(), TierError> {
    let bucket = tier.bucket()?;
    // A rollback of the bucket may have taken the newer checkpoints too.
    let mut checkpoints = bucket.checkpoints().await?;
    let written = loop {
        let Some((name, _)) = checkpoints
            .pop()
            .filter(|it| it.0.generation == claim.generation)
        else {
            return Ok(());
        };
        match bucket.checkpoint(name).await {
            Err(error) if error.is_loss() => {}
            read => break read?.1,
        }
    };
    let owner = owners::newest(&**bucket.store()).await?;
    let is_corrupt = owner
        .as_ref()
        .is_some_and(|it| it.0 == claim.generation && it.1.claim.is_nil());
    if written
        .tier
        .bucket()
        .is_some_and(|it| it.claim == claim.claim)
        && (is_corrupt || owner.is_none_or(|it| it.0 < claim.generation))
    {
        if is_corrupt {
            bucket
                .store()
                .delete(&names::owner(claim.generation))
                .await?;
        }
        super::claim::create(tier, image, claim, claim.generation).await?;
        tracing::warn!(
            "the bucket had lost this cluster's object in owners/: check its lifecycle rules"
        );
    }
    Ok(())
}

async fn write(tier: &Tier, image: &MetadataImage, claim: &BucketRecord) -> Result<(), TierError> {
    let bucket = tier.bucket()?;
    let generation = claim.generation;
    let name = CheckpointName {
        generation,
        sequence: claim.checkpoint + 1,
    };
    if !claim.attempts.is_empty() {
        match bucket.checkpoint(name).await {
            Ok((found, _)) if claim.attempts.contains(&found.id) => {
                return confirm(tier, claim, &found).await;
            }
            Ok(_) => return fence(tier, claim, Phase::Twin).await,
            Err(StoreError::Missing(_)) => {}
            // A corrupt checkpoint restores nothing, and would block its name forever.
            Err(StoreError::Damaged(key)) => {
                if tier
                    .unless_lost(|| bucket.checkpoint(name))
                    .await?
                    .is_none()
                {
                    bucket.store().delete(&key).await?;
                }
                return Err(TierError::Outdated);
            }
            Err(error) => return Err(error.into()),
        }
    }
    let checkpoint = Checkpoint {
        id: tier.random.uuid(),
        created_ms: tier.clock.now_ms(),
        clock_ms: if claim.reports.is_empty() {
            0
        } else {
            tier.tell_time_ms()
        },
        is_complete: tier.config.tier.is_backup_enabled,
        defaults: topic_defaults(tier, image),
        ..Checkpoint::of(image)
    };
    commit(tier, claim, ClaimStep::Attempt(checkpoint.id)).await?;
    match bucket.store().create(&name.key(), seal(&checkpoint)).await {
        Ok(()) => confirm(tier, claim, &checkpoint).await,
        // The next attempt reads it.
        Err(StoreError::Exists(_)) => Err(TierError::Outdated),
        Err(error) => Err(error.into()),
    }
}

/// A restore takes the longer of two retentions, but no cleanup policy is the safer one. So a
/// policy that was set for this broker alone must not stand for the cluster.
fn topic_defaults(tier: &Tier, image: &MetadataImage) -> Vec<TopicDefault> {
    let live = tier.replicas.live_config().now();
    let of_cluster = image.configs.of(&ConfigResource::all_brokers());
    let defaults = DELETING_KEYS.map(|key| {
        let value = if key == "cleanup.policy" {
            let policy = of_cluster.get("log.cleanup.policy").map(|it| &**it);
            policy.or_else(|| tier.config.topic_defaults.get(key))
        } else {
            live.topic_defaults.get(key)
        };
        let (key, value) = (key.to_owned(), value.unwrap_or_default().to_owned());
        TopicDefault { key, value }
    });
    defaults.into()
}

/// Commits that the next checkpoint is ours. Its name may have been free only because a clone that
/// is far ahead has deleted it. A sweep deletes in order, so then the previous checkpoint is gone
/// too.
async fn confirm(tier: &Tier, claim: &BucketRecord, written: &Checkpoint) -> Result<(), TierError> {
    let bucket = tier.bucket()?;
    let generation = claim.generation;
    let sequence = claim.checkpoint;
    match bucket
        .store()
        .read(
            &CheckpointName {
                generation,
                sequence,
            }
            .key(),
            Some(0..1),
        )
        .await
    {
        Ok(_) => {}
        Err(error) if error.is_loss() => {
            if has_twin_ahead(tier, claim).await? {
                return fence(tier, claim, Phase::Twin).await;
            }
        }
        Err(error) => return Err(error.into()),
    }
    let revision = written.revision;
    let created_ms = written.created_ms;
    commit(
        tier,
        claim,
        ClaimStep::Written {
            revision,
            created_ms,
            complete_ms: written.complete_ms,
        },
    )
    .await
    .map(drop)
}

async fn has_twin_ahead(tier: &Tier, claim: &BucketRecord) -> Result<bool, TierError> {
    let mut all = tier.bucket()?.checkpoints().await?.into_iter();
    Ok(all.any(|(it, _)| it.generation == claim.generation && claim.checkpoint + 1 < it.sequence))
}

async fn fence(tier: &Tier, claim: &BucketRecord, phase: Phase) -> Result<(), TierError> {
    commit(tier, claim, ClaimStep::Fence(phase)).await?;
    tracing::error!(
        ?phase,
        "another cluster writes to the bucket: this cluster no longer uploads or deletes objects"
    );
    Ok(())
}
