//! Restores a cluster's metadata from a *checkpoint*, a metadata snapshot in the bucket. The
//! partition leaders then download the records, in `catch_up`.
//!
//! The restore waits until the original cluster has stopped writing, and then takes its prefix
//! over. A test restore (`rehearsal`) is a read-only restore, which does neither.
//!
//! **Invariant:** a cluster that takes a prefix over creates its owner object first, and chooses
//! the checkpoint afterwards. So the old cluster either sees the new owner, or has deleted only
//! objects that this checkpoint does not need.

use std::{sync::Arc, time::Duration};

use odradek_config::tier::RestoreConfig;
use odradek_metadata::{
    MetadataImage, Phase,
    decide::tier::{
        claim::ClaimStep,
        restore::{Backup, keeps_old_default, notes, take_deletion_keys},
    },
    tier_records::{BucketRecord, Restore},
};
use odradek_tier::{
    names::CheckpointName,
    owners,
    restore_points::{self, RestorePoint, format_time},
    store::StoreError,
};
use tokio::time::{Instant, sleep};

use super::{claim, commit};
use crate::{
    metadata::initial_users,
    tier::{
        Tier,
        access::REREAD_PAUSE,
        problems::{Reason, TierError},
    },
};

/// The clocks of this broker and of the store may differ by this much. S3 allows no more.
const SKEW_MS_MAX: i64 = 15 * 60 * 1000;

/// Detects that the original cluster has stopped writing.
#[derive(Debug, Default)]
pub(super) struct OwnerWatch {
    /// The newest owner generation and checkpoint of the prefix, and since when this controller
    /// has seen them at every look.
    seen: Option<((i32, CheckpointName), Instant)>,
    /// Whether the store has failed. It may have failed for the original too, so the age of its
    /// last checkpoint proves nothing.
    has_seen_outage: bool,
}

impl OwnerWatch {
    /// Only time in which the store was seen to work counts as silence.
    pub(super) fn note(&mut self, stepped: &Result<(), TierError>) {
        if !matches!(stepped, Err(TierError::Refused(Reason::OwnerActive, _))) {
            self.seen = None;
        }
        self.has_seen_outage |= matches!(stepped, Err(TierError::Store(_)));
    }

    /// Fails while the owner with this generation may still run.
    async fn check(&mut self, tier: &Tier, owner: i32) -> Result<(), TierError> {
        let checkpoints = tier.bucket()?.checkpoints().await?;
        let (name, newest) = checkpoints.last().ok_or(TierError::Outdated)?;
        self.seen.take_if(|(known, _)| *known != (owner, *name));
        let watched = self
            .seen
            .get_or_insert_with(|| ((owner, *name), Instant::now()))
            .1
            .elapsed();
        let age_ms =
            u64::try_from(tier.clock.now_ms() - newest.modified_ms - SKEW_MS_MAX).unwrap_or(0);
        // An owner without a checkpoint is another restore, which may have just begun.
        let is_age_known = owner <= name.generation && !self.has_seen_outage;
        let age_ms = if is_age_known { age_ms } else { 0 };
        let times: Vec<_> = checkpoints.iter().map(|it| it.1.modified_ms).collect();
        let interval = reported_interval(tier, *name).await?;
        let needed = owners::silence_needed(&times, interval.max(tier.config.tier.interval));
        if needed <= watched.max(Duration::from_millis(age_ms)) {
            return Ok(());
        }
        let message = format!(
            "the restore waits until the original cluster has written nothing for {} s. Stop that \
             cluster. For a test beside it, set tier.restore.rehearsal=true. \
             tier.restore.force=true ends its backup at once",
            needed.as_secs().max(1)
        );
        Err(TierError::Refused(Reason::OwnerActive, message))
    }
}

/// The longest backup interval of the brokers in a checkpoint; zero if it does not say.
async fn reported_interval(tier: &Tier, name: CheckpointName) -> Result<Duration, TierError> {
    let point = restore_points::read(tier.bucket()?, name).await?;
    let claims = point.iter().filter_map(|it| it.image.tier.bucket());
    let intervals = claims.flat_map(|it| &it.reports).map(|it| it.interval_ms);
    let longest = intervals.max().unwrap_or(0).max(0);
    Ok(Duration::from_millis(longest.cast_unsigned()))
}

/// Chooses the checkpoint, and takes the prefix over unless this is a test restore.
pub(super) async fn begin(
    tier: &Tier,
    image: &MetadataImage,
    claim: &BucketRecord,
    owner_watch: &mut OwnerWatch,
) -> Result<(), TierError> {
    let wanted = tier
        .config
        .tier
        .restore
        .as_ref()
        .ok_or(TierError::Outdated)?;
    let members = tier.metadata.quorum().status().members;
    let needed = wanted
        .brokers
        .unwrap_or_else(|| members.iter().filter(|it| it.is_voter).count());
    // The initial users from formatting are added only to a cluster without users.
    let dir = tier.replicas.log_dir();
    let has_own_users = !initial_users::are_pending(&**dir.disk(), dir.path());
    let running = image.brokers.values().filter(|it| it.is_active()).count();
    if running < needed {
        let message = format!(
            "the restore waits for {needed} brokers, and {running} run. Start the others, or \
             lower tier.restore.brokers"
        );
        return Err(TierError::Refused(Reason::WaitingForBrokers, message));
    }
    if !has_own_users {
        return Ok(());
    }
    let mut report = choose(tier, wanted).await?;
    let mut generation = report.generation;
    if !wanted.is_rehearsal {
        generation = match owners::newest(&**tier.bucket()?.store()).await? {
            Some((newest, owner)) if owner.claim == claim.claim => newest,
            newest => {
                let written = tier.bucket()?.checkpoints().await?.pop();
                let written = written.map_or(generation, |(name, _)| name.generation);
                let highest = newest.map_or(0, |(newest, _)| newest).max(written);
                if !wanted.is_forced {
                    owner_watch.check(tier, highest).await?;
                }
                claim::create(tier, image, claim, highest + 1).await?
            }
        };
        report = choose(tier, wanted).await?;
    }
    let cluster_id = &wanted.cluster_id;
    let checkpoint = report.checkpoint;
    commit(tier, claim, ClaimStep::Restore(generation, report)).await?;
    tracing::info!(
        cluster_id,
        checkpoint,
        rehearsal = wanted.is_rehearsal,
        "restoring a backup"
    );
    Ok(())
}

/// Chooses the newest readable checkpoint that `wanted` allows, and begins the restore report.
async fn choose(tier: &Tier, wanted: &RestoreConfig) -> Result<Restore, TierError> {
    let bucket = tier.bucket()?;
    let mut notes = Vec::new();
    let mut names = bucket.checkpoints().await?;
    let newest_checkpoint = names.iter().map(|it| it.0.sequence).max().unwrap_or(0);
    if let Some(time_ms) = wanted.time_ms {
        let chosen = point_at(tier, time_ms).await?;
        names.retain(|(name, _)| *name <= chosen);
    }
    names.retain(|(name, _)| wanted.checkpoint.is_none_or(|it| it == name.sequence));
    while let Some((name, _)) = names.pop() {
        let mut read = bucket.checkpoint(name).await;
        if read.as_ref().is_err_and(StoreError::is_loss) {
            sleep(REREAD_PAUSE).await;
            read = bucket.checkpoint(name).await;
        }
        let (checkpoint, image) = match read {
            Err(error) if error.is_loss() => {
                notes.push(format!("An older checkpoint was used, because {error}."));
                continue;
            }
            read => read?,
        };
        // The prefix of a restored cluster also has the checkpoints of the clusters before it.
        let is_wanted = |it: RestorePoint| it.checkpoint.cluster_id == wanted.cluster_id;
        if checkpoint.cluster_id != wanted.cluster_id
            && !newest_point(tier).await?.is_some_and(is_wanted)
        {
            let found = &checkpoint.cluster_id;
            let asked = &wanted.cluster_id;
            let message = format!(
                "the backup in tier.url is from the cluster {found}, but tier.restore.cluster.id \
                 is {asked}. Correct one of them"
            );
            return Err(TierError::Refused(Reason::OtherCluster, message));
        }
        if !wanted.is_rehearsal {
            check_not_repeated(tier, wanted, name).await?;
        }
        let earlier = image.tier.bucket().and_then(|it| it.restore.as_ref());
        notes.truncate(1);
        return Ok(Restore {
            number: earlier.map_or(0, |it| it.number) + 1,
            is_rehearsal: wanted.is_rehearsal,
            cluster_id: checkpoint.cluster_id,
            generation: name.generation,
            checkpoint: name.sequence,
            created_ms: checkpoint.created_ms,
            notes,
            newest_checkpoint,
            ..Restore::default()
        });
    }
    let lacking = wanted.checkpoint.map_or_else(
        || "no checkpoint that can be read".to_owned(),
        |it| format!("no sound checkpoint {it}"),
    );
    let message =
        format!("tier.url has {lacking}. `odradek backup list` shows the backups of a prefix");
    Err(TierError::Refused(Reason::NoBackup, message))
}

/// The keys of a restore may stay in a config file. If the restored cluster later starts without
/// its volume, they must not take it back to the `chosen` checkpoint once more.
async fn check_not_repeated(
    tier: &Tier,
    wanted: &RestoreConfig,
    chosen: CheckpointName,
) -> Result<(), TierError> {
    let Some(newest) = newest_point(tier).await? else {
        return Ok(());
    };
    let id = &newest.checkpoint.cluster_id;
    let done = newest
        .image
        .tier
        .bucket()
        .and_then(|it| it.restore.as_ref());
    if *id == wanted.cluster_id
        || done
            .is_none_or(|it| (it.generation, it.checkpoint) != (chosen.generation, chosen.sequence))
    {
        return Ok(());
    }
    let message = format!(
        "this restore has already run, and has created the cluster {id}. Check that the volume of \
         this node is mounted. To replace that cluster, set tier.restore.cluster.id to {id}, and \
         remove tier.restore.time and tier.restore.checkpoint unless it should go back again"
    );
    Err(TierError::Refused(Reason::OtherCluster, message))
}

async fn newest_point(tier: &Tier) -> Result<Option<RestorePoint>, TierError> {
    Ok(restore_points::at(tier.bucket()?, i64::MAX).await?)
}

async fn point_at(tier: &Tier, time_ms: i64) -> Result<CheckpointName, TierError> {
    let cause = if tier.clock.now_ms() < time_ms {
        "in the future. Check its time zone"
    } else if let Some(point) = restore_points::at(tier.bucket()?, time_ms).await? {
        return Ok(point.name);
    } else {
        "before all restore points in tier.url. `odradek backup list --all` shows them"
    };
    let message = format!(
        "tier.restore.time is {}, which is {cause}",
        format_time(time_ms)
    );
    Err(TierError::Refused(Reason::NoBackup, message))
}

/// Commits the remaining entries of the restore.
pub(super) async fn finish(tier: &Tier, claim: &BucketRecord) -> Result<(), TierError> {
    let report = claim.restore.as_ref().ok_or(TierError::Outdated)?;
    let generation = report.generation;
    let sequence = report.checkpoint;
    let (checkpoint, mut image) = tier
        .bucket()?
        .checkpoint(CheckpointName {
            generation,
            sequence,
        })
        .await?;
    let newest = newest_point(tier).await?.ok_or(TierError::Outdated)?;
    take_deletion_keys(&mut image, &newest.image);
    let cut = Box::pin(super::cut::find(tier, &checkpoint, &image)).await?;
    let new_defaults = tier.config.overlaid(&image.configs).topic_defaults;
    let old_defaults = checkpoint.defaults.into_iter().map(|it| (it.key, it.value));
    let has_controllers = !image.controllers.is_empty();
    let old_defaults = old_defaults.filter(|(key, old)| {
        let new = new_defaults.get(key).unwrap_or_default();
        keeps_old_default(key, old, new, has_controllers)
    });
    let backup = Arc::new(Backup {
        old_defaults: old_defaults.collect(),
        is_complete: checkpoint.is_complete,
        cut,
        image,
    });
    while tier.metadata.image().tier.phase() == Some(Phase::Restoring) {
        tier.metadata.restore_next(Arc::clone(&backup)).await?;
    }
    let image = tier.metadata.image();
    tracing::info!(
        topics = image.topics.len(),
        "restored the metadata; leaders get the records now"
    );
    tracing::warn!(
        "restore: retention and compaction of the restored topics are on hold for {} s \
         (tier.restore.hold.ms). Check their configs, and watch the disks",
        tier.config.deletion(&image).hold_ms / 1000
    );
    for note in report
        .notes
        .iter()
        .chain(&backup.cut.notes)
        .chain(&notes(&image, &backup))
    {
        tracing::warn!("restore: {note}");
    }
    Ok(())
}
