//! Decides the [`Change`]s of mirrors.
//!
//! - `lifecycle`: creates, alters, pauses and deletes a mirror
//! - `topics`: creates mirror topics, and follows their partitions and configs
//! - `partitions`: leader epochs, failures, and the marks of compacted partitions
//! - `promotion`: makes mirror topics writable
//! - `standby`: fences a source, and turns it into a copy
//! - [`access`]: merges the source's ACLs and quotas into ours
//! - [`ledger`]: remembers where each ACL and quota came from
//! - [`ownership`]: which of two clusters owns a topic, and the rules that name no topic
//! - `lookup`: finds the objects of a change, or refuses it
//!
//! **Invariants:**
//! - Only Promote and Unfence make a topic writable. Only CopyAgain and DropBlank delete one.
//! - A change that has been made already has no records.

pub mod access;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod access_tests;
pub mod ledger;
mod lifecycle;
mod lookup;
pub mod ownership;
mod partitions;
mod promotion;
pub mod recopy;
mod standby;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;
mod topics;

pub use self::topics::check_client_configs;
use uuid::Uuid;

use super::{
    Refusal,
    alter_configs::ConfigSchema,
    placement::{PARTITIONS_PER_REQUEST_MAX, too_many_partitions},
};
use crate::{
    image::{MetadataImage, Phase},
    mirror::{Change, PromotionMode::Forced},
    records::Record,
};

type Decision = Result<Vec<Record>, Refusal>;

/// Decides the changes in order, each on the result of the earlier ones. The records of all
/// successes belong in one batch. `random` returns random ids.
pub fn change_mirrors(
    image: &MetadataImage,
    changes: &[Change],
    schema: &dyn ConfigSchema,
    mut random: impl FnMut() -> Uuid,
) -> Vec<Result<Vec<Record>, Refusal>> {
    let mut image = image.clone();
    let mut room = PARTITIONS_PER_REQUEST_MAX;
    let next = |change: &Change| {
        check_cluster(&image)?;
        let records = decide(&image, change, schema, &mut random)?;
        if matches!(
            change,
            Change::AddTopic { .. } | Change::AddPartitions { .. }
        ) {
            let added = records
                .iter()
                .filter(|it| matches!(it, Record::Partition(_)));
            room = room
                .checked_sub(added.count())
                .ok_or_else(too_many_partitions)?;
        }
        for record in &records {
            image
                .apply(record.clone(), image.applied_index)
                .expect("decisions fit the image they were made on");
        }
        Ok(records)
    };
    changes.iter().map(next).collect()
}

fn check_cluster(image: &MetadataImage) -> Result<(), Refusal> {
    if image.tier.phase() == Some(Phase::Restoring) {
        return Err(lookup::invalid(
            "The cluster is being restored. Try again afterwards.",
        ));
    }
    Ok(())
}

/// The one match on the change.
#[rustfmt::skip]
fn decide(
    image: &MetadataImage,
    change: &Change,
    schema: &dyn ConfigSchema,
    mut random: impl FnMut() -> Uuid,
) -> Decision {
    match change {
        Change::Create { mirror, settings } => lifecycle::create(image, mirror, settings, random()),
        Change::Alter { mirror, settings } => lifecycle::alter(image, mirror, settings),
        Change::Pause { mirror } => lifecycle::pause(image, mirror),
        Change::Resume { mirror } => lifecycle::resume(image, mirror),
        Change::Delete { mirror } => lifecycle::delete(image, mirror),
        Change::Identify { mirror, source_cluster_id } =>
            lifecycle::identify(image, mirror, source_cluster_id),
        Change::AddTopic { mirror, topic } => topics::add(image, mirror, topic, schema, random),
        Change::AddPartitions { topic_id, source_epochs } =>
            topics::add_partitions(image, *topic_id, source_epochs),
        Change::SetConfigs { topic_id, configs } =>
            topics::set_configs(image, *topic_id, configs, schema),
        Change::SetGroupConfigs { mirror, group, configs } =>
            topics::set_group_configs(image, mirror, group, configs, schema),
        Change::CopyAgain { mirror, topic_id } => recopy::copy_again(image, mirror, *topic_id),
        Change::RaiseEpoch { topic_id, partition, source_epoch } =>
            partitions::raise_epoch(image, (*topic_id, *partition), *source_epoch),
        Change::Fail { topic_id, partition, leader_epoch, cause } =>
            partitions::fail(image, (*topic_id, *partition), *leader_epoch, cause),
        Change::CaughtUp { topic_id, partition, leader_epoch, time_ms } =>
            partitions::caught_up(image, (*topic_id, *partition), *leader_epoch, *time_ms),
        Change::Empty { topic_id, partition, leader_epoch, offset } =>
            partitions::empty(image, (*topic_id, *partition), *leader_epoch, *offset),
        Change::Diverge { topic_id, partition, leader_epoch, offsets } =>
            partitions::diverge(image, (*topic_id, *partition), *leader_epoch, offsets.clone()),
        Change::Skip { topic_id, partition, leader_epoch, offsets } =>
            partitions::skip(image, (*topic_id, *partition), *leader_epoch, offsets.clone()),
        Change::Verify { topic_id, partition, leader_epoch } =>
            partitions::verify(image, (*topic_id, *partition), *leader_epoch),
        Change::Complete { topic_id, partition, leader_epoch } =>
            partitions::complete(image, (*topic_id, *partition), *leader_epoch),
        Change::PassGap { topic_id, partition, leader_epoch } =>
            partitions::pass_gap(image, (*topic_id, *partition), *leader_epoch),
        Change::ClaimFence { topic_id } => promotion::claim_fence(image, *topic_id),
        Change::DropBlank { topic_id, leader_epochs } =>
            topics::drop_blank(image, *topic_id, leader_epochs),
        Change::Unretire { mirror, topic } => recopy::unretire(image, mirror, topic),
        Change::ShareAccess { mirror, takeover } => ledger::share(image, mirror, takeover),
        Change::SetOwnership { topic_id, seen, next } =>
            ownership::replace(image, *topic_id, seen, next),
        Change::RaisePairTerm { mirror, term } => ownership::raise_pair_term(image, mirror, *term),
        Change::NoteClaim { mirror, topic_id, claimant, end } =>
            ownership::note_claim(image, mirror, *topic_id, *claimant, *end),
        Change::StartPromotion { mirror, topic_ids, mode, now_ms } =>
            promotion::start(image, mirror, topic_ids, *mode, false, *now_ms, random()),
        Change::StartDrill { mirror, topic_ids, now_ms } =>
            promotion::start(image, mirror, topic_ids, Forced, true, *now_ms, random()),
        Change::CancelPromotion { mirror, topic_ids } =>
            promotion::cancel(image, mirror, topic_ids),
        Change::FenceRemoved { topic_id } => promotion::fence_removed(image, *topic_id),
        Change::Stop { promotion_id, is_stopped } =>
            promotion::stop(image, *promotion_id, *is_stopped),
        Change::Promote { promotion_id, topics, now_ms } =>
            promotion::finish(image, *promotion_id, topics, *now_ms),
        Change::Fence { topic_ids, cluster_id } => standby::fence(image, topic_ids, cluster_id),
        Change::Unfence { topic_ids, cluster_id } => standby::unfence(image, topic_ids, cluster_id),
        Change::Reverse { mirror, topic_id, source_topic_id } =>
            standby::reverse(image, mirror, *topic_id, *source_topic_id),
        Change::CopyAccess { mirror, acls, quotas } => {
            lookup::running_mirror(image, mirror)?;
            Ok(access::copy_access(image, mirror, acls.as_deref(), quotas.as_deref()).records)
        }
        Change::CopyLastAccess { mirror, topic_ids, acls, quotas } => {
            lookup::running_mirror(image, mirror)?;
            let acls = acls.as_deref();
            Ok(access::copy_access_with(image, mirror, topic_ids, acls, quotas.as_deref()).records)
        }
    }
}
