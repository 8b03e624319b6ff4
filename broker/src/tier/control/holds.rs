//! Expires *holds*: the time after a restore (`tier.restore.hold.ms`) in which retention and
//! compaction skip the restored partitions.
//!
//! It also logs when deletion in the bucket is paused or resumed, reports both states for the
//! status, and checks that each node's bucket configs agree with the active controller's.

use odradek_admin_api::bucket::DeletionStatus;
use odradek_admin_api::bucket::HoldStatus;
use odradek_metadata::MetadataImage;
use odradek_metadata::decide::tier::{claim::ClaimStep, holds};
use tokio::time::sleep;

use super::{commit, now_for_expiry};
use crate::tier::Tier;
use crate::tier::problems::{Reason, TierError, Work};

/// Needs no store, so a hold ends also in a cluster that has lost its bucket.
pub(super) async fn run(tier: &Tier) {
    let mut was_paused = false;
    loop {
        sleep(tier.tick()).await;
        let image = tier.metadata.image();
        let deletion = tier.config.deletion(&image);
        match (
            std::mem::replace(&mut was_paused, deletion.is_paused),
            deletion.is_paused,
        ) {
            (false, true) => tracing::warn!(
                "deletion in the bucket is paused until `odradek backup resume-deletion`"
            ),
            (true, false) => tracing::info!("deletion in the bucket has resumed"),
            _ => {}
        }
        compare_configs(tier, &image).await;
        let hold_ms = deletion.hold_ms;
        if tier.metadata.is_active_controller()
            && let Some(claim) = image.tier.bucket()
            && let Some(now_ms) = now_for_expiry(tier)
            && holds::at(&image, now_ms, hold_ms) != claim.holds
            // The next tick repeats a step that fails.
            && let Ok(after) = commit(tier, claim, ClaimStep::AgeHolds { now_ms, hold_ms }).await
            && holds::of(&after).len() < claim.holds.len()
        {
            tracing::info!("the hold after a restore has ended: retention applies again");
        }
    }
}

/// The active controller publishes its configs, and every other node compares its own with them.
async fn compare_configs(tier: &Tier, image: &MetadataImage) {
    let mut mismatch = None;
    if !tier.metadata.is_active_controller() {
        mismatch = tier.config.controller_mismatch(image);
    } else if let Some(claim) = image.tier.bucket()
        && let configs = tier.config.controller_configs()
        && claim.controller_configs != configs
    {
        // The next tick repeats a step that fails.
        let _ = commit(tier, claim, ClaimStep::Configure(configs)).await;
    }
    let mismatch = mismatch.map(|it| TierError::Refused(Reason::ConfigMismatch, it));
    tier.note(Work::Config, &mismatch.map_or(Ok(()), Err));
}

impl Tier {
    pub(in crate::tier) fn deletion_status(&self) -> DeletionStatus {
        let image = self.metadata.image();
        let deletion = self.config.deletion_in_force(&image);
        let holds = holds::of(&image).iter().map(|hold| HoldStatus {
            topic: (!hold.is_of_cluster()).then(|| {
                let topic = image.topic_by_id(hold.topic_id);
                topic.map_or_else(|| "(deleted)".to_owned(), |it| it.name.to_string())
            }),
            checkpoint: hold.checkpoint,
            until_ms: (hold.since_ms != 0).then(|| hold.since_ms + deletion.hold_ms),
        });
        DeletionStatus {
            paused: deletion.is_paused,
            delay_ms: deletion.delay.as_millis() as u64,
            holds: holds.collect(),
        }
    }
}
