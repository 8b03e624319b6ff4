//! Explains why a partition has no leader, and what each choice of a leader would lose. Pure.

use odradek_admin_api::cluster::LeaderChoice;
use odradek_admin_api::cluster::LostOffsets;
use odradek_admin_api::cluster::PendingElection;
use odradek_metadata::{
    MetadataImage, PartitionImage,
    decide::{
        leaderless::obstacle,
        log_comparison::{Choice, LogComparison, Obstacle},
    },
};
use odradek_protocol::BrokerId;

/// `None` if the partition has a leader.
pub(super) fn pending(
    image: &MetadataImage,
    partition: &PartitionImage,
) -> Option<PendingElection> {
    let obstacle = obstacle(image, partition)?;
    let choices = LogComparison::of(image, partition).choices();
    let (waits_for, cause) = match &obstacle {
        Obstacle::WaitsFor(brokers) => (&brokers[..], waiting(partition, brokers)),
        Obstacle::LogsLost => (
            &[][..],
            "every replica with all acknowledged records has lost its log: restore its volume if \
             you can, and then ask for an unclean election"
                .to_owned(),
        ),
        Obstacle::Diverged => (
            &[][..],
            "each replica lacks committed records that another replica has".to_owned(),
        ),
    };
    // An active broker reports its log in a moment, unless it has reported an unreadable one.
    let may_report = |id: &BrokerId| {
        let broker = image.brokers.get(id).filter(|broker| broker.is_active());
        broker.is_none_or(|it| partition.recovery().log_of(*id, it.broker_epoch).is_none())
    };
    Some(PendingElection {
        waits_for: BrokerId::list_to_wire(waits_for),
        needs_person: !waits_for.iter().any(may_report),
        cause,
        choices: choices.iter().map(|it| choice(it, waits_for)).collect(),
    })
}

fn waiting(partition: &PartitionImage, brokers: &[BrokerId]) -> String {
    let eligible = brokers.iter().filter(|id| partition.elr.contains(id));
    let eligible: Vec<_> = eligible.copied().collect();
    if eligible.is_empty() {
        let brokers = named(brokers, " and ");
        format!("it waits for {brokers}, which could have more records than the other replicas")
    } else {
        let brokers = named(&eligible, " or ");
        format!("it waits for {brokers}, which has every acknowledged record")
    }
}

fn named(brokers: &[BrokerId], separator: &str) -> String {
    let each: Vec<_> = brokers.iter().map(|id| format!("broker {id}")).collect();
    each.join(separator)
}

fn choice(choice: &Choice, missing: &[BrokerId]) -> LeaderChoice {
    let loses = choice.losses.iter().map(|loss| LostOffsets {
        broker: loss.broker.0,
        first_offset: loss.offsets.start,
        last_offset: loss.offsets.end - 1,
        committed: (loss.high_watermark.min(loss.offsets.end) - loss.offsets.start).max(0),
    });
    let loses: Vec<_> = loses.collect();
    let known = loses.iter().map(|it| {
        format!(
            "offsets {} to {} of broker {} (at least {} committed)",
            it.first_offset, it.last_offset, it.broker, it.committed
        )
    });
    let others = missing.iter().filter(|id| **id != choice.broker);
    let unknown = others.map(|id| format!("any records that only broker {id} has"));
    let mut parts: Vec<_> = known.chain(unknown).collect();
    if parts.is_empty() {
        parts.push("no record of another replica".to_owned());
    }
    LeaderChoice {
        broker: choice.broker.0,
        last_leader_epoch: choice.last_epoch,
        log_end: choice.log_end,
        loses,
        summary: format!("loses {}", parts.join(", and ")),
    }
}
