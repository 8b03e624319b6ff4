//! Elects a leader when no replica is in sync, and notes what the election means for the other
//! replicas.
//!
//! The first rule that applies decides:
//! 1. An eligible replica (ELR) leads at once, if no replica has reported its log.
//! 2. The most complete of the reported logs leads, if that choice is safe
//!    ([`log_comparison`](super::log_comparison)).
//! 3. If an unclean election is allowed, the most complete active replica leads.
//!
//! An election that may cost committed records adds a [`Loss`] to the partition.
//!
//! A partition with one replica has nothing to compare. Its last leader takes the place of the
//! most complete log.

use odradek_protocol::{BrokerId, TopicPartition};

use super::log_comparison::{LogComparison, Obstacle};
use crate::{
    image::{MetadataImage, PartitionImage, Recovery},
    loss::{self, Cause, Loss},
    records::Record,
};

/// The permission for an election that may lose committed records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unclean {
    Forbidden,
    /// `unclean.leader.election.enable`.
    BySetting,
    /// A person asks for the election, and expects a result now.
    ByPerson,
}

/// The controller's knowledge of the log of a new leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Certainty {
    /// The log has every committed record.
    Complete,
    /// No replica has a better log, but all of them may have lost their last records.
    MostComplete,
    /// The log may lack committed records that another replica has.
    Unclean,
}

/// Whether the replicas of a partition report their logs while it has no leader.
pub(super) fn compares_logs(partition: &PartitionImage) -> bool {
    1 < partition.replicas.len()
}

/// Gives `partition`, which has neither a leader nor a replica in sync, a leader if possible. The
/// leader is then the only in-sync replica. A commit needs `enough` replicas.
pub(super) fn elect(
    partition: &mut PartitionImage,
    image: &MetadataImage,
    unclean: Unclean,
    enough: usize,
) -> Option<Certainty> {
    let comparison = LogComparison::of(image, partition);
    let (leader, certainty) = choose(partition, image, &comparison, unclean, enough)?;
    let loss = loss(partition, &comparison, leader, certainty);
    let others = || partition.replicas.iter().filter(|id| **id != leader);
    let mut recovery = Recovery::default();
    let mut elr = partition.elr.clone();
    elr.retain(|id| certainty == Certainty::Complete && !comparison.is_incomplete(*id));
    if certainty == Certainty::Unclean {
        recovery.overruled = others().copied().collect();
    } else {
        let before = partition.recovery();
        recovery.overruled.clone_from(&before.overruled);
        recovery.last_known_elr = [&before.last_known_elr[..], &partition.elr].concat();
        let unverified = others().filter(|id| !comparison.verifies(**id, leader));
        recovery.unverified = unverified.copied().collect();
    }
    partition.recovery = recovery.boxed().filter(|_| compares_logs(partition));
    partition.leader = Some(leader);
    partition.isr = vec![leader];
    partition.elr = elr;
    partition.losses.extend(loss);
    loss::keep_few(&mut partition.losses);
    Some(certainty)
}

/// The loss that the election of `leader` may cause. The leader adds the offsets.
fn loss(
    partition: &PartitionImage,
    comparison: &LogComparison<'_>,
    leader: BrokerId,
    certainty: Certainty,
) -> Option<Loss> {
    let committed_end = comparison.committed_end_beyond(leader);
    let cause = match certainty {
        Certainty::Unclean => Cause::UncleanElection,
        Certainty::MostComplete if !comparison.covers_synced(leader) => Cause::PowerLoss,
        Certainty::MostComplete | Certainty::Complete => committed_end.map(|_| Cause::PowerLoss)?,
    };
    Some(Loss {
        cause,
        leader_epoch: partition.leader_epoch.next().0,
        committed_end: committed_end.unwrap_or(-1),
        ..Loss::default()
    })
}

fn choose(
    partition: &PartitionImage,
    image: &MetadataImage,
    comparison: &LogComparison<'_>,
    unclean: Unclean,
    enough: usize,
) -> Option<(BrokerId, Certainty)> {
    let is_active = |id: &BrokerId| image.is_active(*id);
    let compares = compares_logs(partition);
    if (!compares || partition.recovery().logs.is_empty())
        && let Some(eligible) = partition.elr.iter().copied().find(is_active)
    {
        return Some((eligible, Certainty::Complete));
    }
    if !compares {
        let last = partition.last_known_leader;
        if let Some(last) = last.filter(|id| partition.elr.is_empty() && is_active(id)) {
            return Some((last, Certainty::MostComplete));
        }
    } else if let Ok(best) = comparison.safe_choice() {
        let certainty = if comparison.complete().is_some() || comparison.covers_eligible(best) {
            Certainty::Complete
        } else {
            Certainty::MostComplete
        };
        return Some((best, certainty));
    } else if let Some(best) = comparison.synced_choice(enough) {
        return Some((best, Certainty::Complete));
    }
    match unclean {
        Unclean::Forbidden => return None,
        Unclean::BySetting if compares && comparison.expects_report() => return None,
        Unclean::BySetting | Unclean::ByPerson => {}
    }
    // A person chooses the leader with a reassignment that only changes the order. Such a
    // reassignment cannot complete without a leader. Other reassignments, and cancelled ones,
    // choose nobody.
    let moving = partition.moving.as_deref();
    let settled = moving.map_or(&partition.replicas, |moving| &moving.from);
    let reordered = moving.filter(|moving| {
        unclean == Unclean::ByPerson
            && moving.to != moving.from
            && moving.to.len() == moving.from.len()
            && moving.to.iter().all(|id| settled.contains(id))
    });
    let chosen = reordered.and_then(|moving| moving.to.iter().copied().find(is_active));
    // Without a report, skip the replicas that a reassignment is adding: they may be almost empty.
    let anyone = || {
        let targets = moving.iter().flat_map(|moving| &moving.to);
        let mut in_order = targets.chain(settled).copied();
        in_order.find(|id| settled.contains(id) && is_active(id))
    };
    let leader = chosen.or_else(|| comparison.best_active()).or_else(anyone);
    leader.map(|leader| (leader, Certainty::Unclean))
}

/// Removes the entries that no longer hold from the state of recovery. `has_enough` says that
/// enough replicas are in sync to commit records.
pub(super) fn prune(partition: &mut PartitionImage, has_enough: bool) {
    let Some(recovery) = partition.recovery.take() else {
        return;
    };
    let outside = |listed: &dyn Fn(&BrokerId) -> bool| -> Vec<_> {
        let replicas = partition.replicas.iter().copied();
        let outside = replicas.filter(|id| !partition.isr.contains(id));
        outside.filter(listed).collect()
    };
    let Recovery {
        last_known_elr,
        unverified,
        overruled,
        logs,
    } = *recovery;
    let pruned = Recovery {
        last_known_elr: outside(&|id| {
            last_known_elr.contains(id) && !partition.elr.contains(id) && !has_enough
        }),
        unverified: outside(&|id| unverified.contains(id) && !overruled.contains(id)),
        overruled: outside(&|id| overruled.contains(id)),
        logs,
    };
    partition.recovery = pruned.boxed();
}

/// Whether the election waits for the log of the replica on `broker`. An eligible replica needs no
/// report to lead, unless another replica has reported.
pub fn asks_for_log(partition: &PartitionImage, broker: BrokerId) -> bool {
    partition.leader.is_none()
        && compares_logs(partition)
        && !(partition.elr.contains(&broker) && partition.recovery().logs.is_empty())
}

/// Why a partition has no leader; `None` if it has one.
pub fn obstacle(image: &MetadataImage, partition: &PartitionImage) -> Option<Obstacle> {
    if partition.leader.is_some() {
        return None;
    }
    if compares_logs(partition) {
        return LogComparison::of(image, partition).safe_choice().err();
    }
    Some(match (&partition.elr[..], partition.last_known_leader) {
        ([], None) => Obstacle::LogsLost,
        ([], Some(last)) => Obstacle::WaitsFor(vec![last]),
        (eligible, _) => Obstacle::WaitsFor(eligible.to_vec()),
    })
}

/// Whether a replicated partition can serve again only with the log of the replica on `broker`.
pub fn is_irreplaceable(
    image: &MetadataImage,
    partition: &PartitionImage,
    broker: BrokerId,
) -> bool {
    if partition.isr.is_empty() && partition.elr.is_empty() {
        // After a power loss, another log may turn out to have all committed records.
        return compares_logs(partition)
            && LogComparison::of(image, partition).was_complete(broker)
            && matches!(
                obstacle(image, partition),
                Some(Obstacle::LogsLost | Obstacle::Diverged)
            );
    }
    1 < partition.replicas.len()
        && partition
            .isr
            .iter()
            .chain(&partition.elr)
            .all(|id| *id == broker)
}

/// An election that may lose committed records of other replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UncleanElection {
    /// The partition.
    pub partition: TopicPartition,
    /// Its new leader.
    pub leader: BrokerId,
    /// The first offset that the leader lacks, if the metadata has its report.
    pub log_end: Option<i64>,
}

/// The unclean elections in `records`, which change `image`.
pub fn unclean_elections(image: &MetadataImage, records: &[Record]) -> Vec<UncleanElection> {
    let elections = records.iter().filter_map(|record| {
        let Record::Partition(next) = record else {
            return None;
        };
        let leader = BrokerId::from_wire(next.leader).filter(|_| next.is_recovering)?;
        let topic = image.topic_by_id(next.topic_id)?;
        let present = topic.partition(next.partition)?;
        let before = present.recovery();
        let is_new = |id: &i32| !before.overruled.contains(&BrokerId(*id));
        let log = before.logs.iter().find(|it| it.broker_id == leader.0);
        next.overruled.iter().any(is_new).then(|| UncleanElection {
            partition: TopicPartition::new(&*topic.name, next.partition),
            leader,
            log_end: log.map(|it| it.log.log_end),
        })
    });
    elections.collect()
}
