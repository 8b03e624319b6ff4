//! Writes checkpoints, one after the other and create-only.
//!
//! Copies of the data folders make a *twin*: a second cluster with the same claim. Only one of the
//! two can write the next checkpoint. The other finds an id that it has not committed, and stops
//! for ever.
//!
//! **Invariant:** the metadata in a checkpoint is older than the commit of its id, and newer than
//! the commit of the last checkpoint. So it is in the past of every cluster that knows this id.

use std::time::Duration;

use odradek_metadata::{
    MetadataImage, Phase, decide::tier::claim::Step, tier_records::BucketRecord,
};
use odradek_tier::{
    formats::{
        checkpoint::{Checkpoint, TopicDefault},
        seal,
    },
    names::CheckpointName,
    owners::{self, Standing},
    store::StoreError,
};
use tokio::time::Instant;

use super::{commit, standing};
use crate::tier::{Tier, problems::TierError};

/// An idle cluster writes a checkpoint after this many intervals. It shows that the cluster lives,
/// and lets the sweeper go on.
const IDLE_INTERVALS: u32 = 3;

/// A restored cluster with other defaults for these keys could delete records.
const DELETING_KEYS: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// The times of this controller's checkpoints.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// When the last one began, and when the next one may begin.
    last: Option<(Instant, Instant)>,
}

impl Checkpoints {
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
        let (config, now) = (&tier.config.tier, Instant::now());
        let has_changed = claim.checkpoint_revision != image.tier.revision();
        let idle_max = config.delete_delay.min(IDLE_INTERVALS * config.interval);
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
        write(tier, image, claim).await?;
        self.last = Some((now, now + config.interval));
        Ok(())
    }
}

/// Writes an expired owner object again, if the prefix has no owner and its newest checkpoint is
/// ours. The look at the owners reports any other prefix.
async fn renew_owner(
    tier: &Tier,
    image: &MetadataImage,
    claim: &BucketRecord,
) -> Result<(), TierError> {
    let bucket = tier.bucket()?;
    let newest = bucket.checkpoints().await?.pop().map(|it| it.0);
    let Some(name) =
        newest.filter(|it| it.generation == claim.generation && claim.checkpoint <= it.sequence)
    else {
        return Ok(());
    };
    let (_, written) = bucket.checkpoint(name).await?;
    let owner = owners::newest(&**bucket.store()).await?;
    if written
        .tier
        .bucket()
        .is_some_and(|it| it.claim == claim.claim)
        && owner.is_none_or(|it| it.0 < claim.generation)
    {
        super::claim::create(tier, image, claim, claim.generation).await?;
        tracing::warn!(
            "the bucket had lost this cluster's object in owners/: check its lifecycle rules"
        );
    }
    Ok(())
}

async fn write(tier: &Tier, image: &MetadataImage, claim: &BucketRecord) -> Result<(), TierError> {
    let (bucket, generation) = (tier.bucket()?, claim.generation);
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
            Err(error) => return Err(error.into()),
        }
    }
    let defaults = &tier.replicas.live_config().now().topic_defaults;
    let defaults = DELETING_KEYS.map(|key| TopicDefault {
        key: key.to_owned(),
        value: defaults.get(key).unwrap_or_default().to_owned(),
    });
    let checkpoint = Checkpoint {
        id: tier.random.uuid(),
        created_ms: tier.clock.now_ms(),
        is_complete: tier.config.tier.is_backup_enabled,
        defaults: defaults.into(),
        ..Checkpoint::of(image)
    };
    commit(tier, claim, Step::Attempt(checkpoint.id)).await?;
    match bucket.store().create(&name.key(), seal(&checkpoint)).await {
        Ok(()) => confirm(tier, claim, &checkpoint).await,
        // The next attempt reads it.
        Err(StoreError::Exists(_)) => Err(TierError::Outdated),
        Err(error) => Err(error.into()),
    }
}

/// Commits that the next checkpoint is ours. A twin that is far ahead has swept this name free, but
/// it sweeps in order, so then the checkpoint before it is gone too.
async fn confirm(tier: &Tier, claim: &BucketRecord, written: &Checkpoint) -> Result<(), TierError> {
    let (bucket, generation, sequence) = (tier.bucket()?, claim.generation, claim.checkpoint);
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
            let mut all = bucket.checkpoints().await?.into_iter();
            if all.any(|(it, _)| it.generation == generation && sequence + 1 < it.sequence) {
                return fence(tier, claim, Phase::Twin).await;
            }
        }
        Err(error) => return Err(error.into()),
    }
    let (revision, created_ms) = (written.revision, written.created_ms);
    commit(
        tier,
        claim,
        Step::Written {
            revision,
            created_ms,
        },
    )
    .await
    .map(drop)
}

async fn fence(tier: &Tier, claim: &BucketRecord, phase: Phase) -> Result<(), TierError> {
    commit(tier, claim, Step::Fence(phase)).await?;
    tracing::error!(
        ?phase,
        "another cluster writes to the bucket: this cluster no longer uploads or deletes objects"
    );
    Ok(())
}
