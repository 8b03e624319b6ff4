//! Elections: computes the leader and the in-sync set of a partition after an event.
//!
//! Every change of a partition goes through [`next_state`], which keeps these rules:
//! - Only replicas on active brokers are in sync, and the leader is in sync.
//! - A replica that leaves the in-sync set stays eligible (ELR, KIP-966) while fewer replicas are
//!   in sync than `min.insync.replicas`. Nothing is committed during this time, so it has every
//!   committed record.
//! - If there is no leader, the next leader is an eligible replica. If there is none, it is the
//!   last known leader. If unclean elections are allowed, it is any replica. The partition waits
//!   until such a replica is active.
//! - The leader epoch grows with each change of the leader, also when the partition loses its
//!   leader, and when a replica is removed. The partition epoch grows with each change.
//!   [`alter_partition`](super::alter_partition) raises the epochs in two more cases.
//! - A drained broker leads a partition only if no other in-sync replica can.
//! - A move to other brokers ends when all new replicas are in sync, and at least
//!   `min.insync.replicas` of the target replicas are in sync.
//!
//! The callers choose which partitions to check, and when.

use std::str::FromStr;

use odradek_protocol::BrokerId;
use uuid::Uuid;

use crate::{
    duty::{DRAINED, Duty, LEAVING},
    image::{ConfigMap, ConfigResource, MetadataImage, PartitionImage},
};

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
const UNCLEAN_LEADER_ELECTION: &str = "unclean.leader.election.enable";

/// The brokers as elections see them.
#[derive(Debug)]
pub(super) struct Brokers<'a> {
    image: &'a MetadataImage,
    drained: Vec<BrokerId>,
}

impl<'a> Brokers<'a> {
    pub(super) fn of(image: &'a MetadataImage) -> Self {
        Self {
            image,
            drained: image.brokers_with(Duty::Drained).collect(),
        }
    }

    fn is_active(&self, id: BrokerId) -> bool {
        self.image.is_active(id)
    }

    fn is_drained(&self, id: BrokerId) -> bool {
        self.drained.contains(&id)
    }
}

/// The configuration of elections. The caller gives the defaults for values that neither the topic
/// nor the cluster sets. The defaults must be the same on every broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ElectionRules {
    /// `min.insync.replicas`, at least 1.
    pub min_insync_replicas: usize,
    /// `unclean.leader.election.enable`: whether a replica that lacks committed records may lead
    /// if no other one can.
    pub allow_unclean: bool,
}

impl ElectionRules {
    /// The rules for the partitions of one topic.
    pub(super) fn of_topic(self, image: &MetadataImage, topic: &str) -> Self {
        let of_topic = image.configs.of_topic(topic);
        let of_cluster = image.configs.of(&ConfigResource::all_brokers());
        let min_insync_replicas = value(&of_topic, MIN_INSYNC_REPLICAS).unwrap_or_else(|| {
            let everywhere = value(&of_cluster, MIN_INSYNC_REPLICAS);
            let everywhere = everywhere.unwrap_or(self.min_insync_replicas);
            // A broker may have a lower minimum of its own, and use it as a leader.
            let of_brokers = image.configs.of_brokers();
            let lowest = of_brokers.filter_map(|configs| value(configs, MIN_INSYNC_REPLICAS));
            lowest.fold(everywhere, usize::min)
        });
        let allow_unclean = value(&of_topic, UNCLEAN_LEADER_ELECTION)
            .or_else(|| value(&of_cluster, UNCLEAN_LEADER_ELECTION))
            .unwrap_or(self.allow_unclean);
        Self {
            min_insync_replicas,
            allow_unclean,
        }
    }

    /// Whether elections depend on this config.
    pub(super) fn depend_on(key: &str) -> bool {
        [
            MIN_INSYNC_REPLICAS,
            UNCLEAN_LEADER_ELECTION,
            DRAINED,
            LEAVING,
        ]
        .contains(&key)
    }
}

fn value<T: FromStr>(configs: &ConfigMap, key: &str) -> Option<T> {
    configs.get(key)?.parse().ok()
}

/// An event that may change the state of a partition.
#[derive(Debug, Clone, Copy)]
pub(super) enum Event<'a> {
    /// The state of brokers or the configuration has changed.
    Review,
    /// Elect the first replica, if it is active and in sync.
    PreferFirst,
    /// The leader reports its in-sync set, and whether it may still lack committed records.
    InSync {
        isr: &'a [BrokerId],
        is_recovering: bool,
    },
    /// This replica has lost records: either its unflushed records, or all of them.
    Lost { broker: BrokerId, everything: bool },
}

/// The state of `partition` after `event`, or `None` if it stays as it is.
pub(super) fn next_state(
    partition: &PartitionImage,
    event: Event<'_>,
    brokers: &Brokers<'_>,
    rules: ElectionRules,
) -> Option<PartitionImage> {
    follow_up(partition, partition, event, brokers, rules)
}

/// The state of `partition` after its replicas were changed to those in `assigned`, or `None` if it
/// stays as it is.
pub(super) fn assign(
    partition: &PartitionImage,
    assigned: &PartitionImage,
    brokers: &Brokers<'_>,
    rules: ElectionRules,
) -> Option<PartitionImage> {
    follow_up(partition, assigned, Event::Review, brokers, rules)
}

fn follow_up(
    present: &PartitionImage,
    partition: &PartitionImage,
    event: Event<'_>,
    brokers: &Brokers<'_>,
    rules: ElectionRules,
) -> Option<PartitionImage> {
    let (reported, is_recovering) = match event {
        Event::InSync { isr, is_recovering } => (isr, is_recovering),
        _ => (partition.isr.as_slice(), partition.is_recovering),
    };
    let has_lost = |id: BrokerId| matches!(event, Event::Lost { broker, .. } if broker == id);
    let replicas = partition.replicas.iter().copied();
    let isr: Vec<_> = replicas
        .clone()
        .filter(|id| reported.contains(id) && brokers.is_active(*id) && !has_lost(*id))
        .collect();
    let complete: Vec<_> = replicas
        .filter(|id| partition.isr.contains(id) || partition.elr.contains(id))
        .filter(|id| !has_lost(*id))
        .collect();

    let last_leader = partition.leader.or(partition.last_known_leader);
    let last_leader = last_leader
        .filter(|id| !matches!(event, Event::Lost { broker, everything: true } if broker == *id));
    let Elected {
        leader,
        isr,
        is_clean,
    } = match in_sync_leader(partition, event, &isr, brokers) {
        Some(leader) => Elected::from_isr(leader, isr),
        None => elect(partition, &complete, last_leader, brokers, rules),
    };

    let enough = rules
        .min_insync_replicas
        .clamp(1, partition.replication_factor().max(1));
    let elr = if isr.len() < enough && is_clean {
        complete
            .into_iter()
            .filter(|id| !isr.contains(id))
            .collect()
    } else {
        Vec::new()
    };
    let mut next = PartitionImage {
        isr,
        elr,
        leader,
        last_known_leader: if leader.is_none() { last_leader } else { None },
        is_recovering: is_recovering || !is_clean,
        ..partition.clone()
    };
    arrive(&mut next, brokers, rules);
    if next == *present {
        return None;
    }
    // A removed replica deletes its log. If it is added again, its older fetches must not count, or
    // it would join the in-sync set with an empty log.
    let is_removed = |id| !next.replicas.contains(id);
    if next.leader != present.leader || present.replicas.iter().any(is_removed) {
        next.leader_epoch = present.leader_epoch.next();
    }
    next.partition_epoch = present.partition_epoch.next();
    Some(next)
}

/// Completes the move of a partition, if possible. Only the target replicas remain.
fn arrive(partition: &mut PartitionImage, brokers: &Brokers<'_>, rules: ElectionRules) {
    let Some(moving) = &partition.moving else {
        return;
    };
    let is_in_sync = |id: &BrokerId| partition.isr.contains(id);
    let have_all_come = moving
        .to
        .iter()
        .all(|id| moving.from.contains(id) || is_in_sync(id));
    let isr: Vec<_> = moving.to.iter().copied().filter(is_in_sync).collect();
    let enough = rules.min_insync_replicas.clamp(1, moving.to.len());
    if !have_all_come || isr.len() < enough {
        return;
    }
    let replicas = moving.to.clone();
    partition.directories = directories(partition, &replicas);
    if !partition.leader.is_some_and(|leader| isr.contains(&leader)) {
        let mut others = isr.iter().filter(|id| !brokers.is_drained(**id));
        partition.leader = others.next().or_else(|| isr.first()).copied();
    }
    partition.replicas = replicas;
    partition.isr = isr;
    partition.elr = Vec::new();
    partition.moving = None;
}

/// The log directory of each of these replicas. New replicas have none yet.
pub(super) fn directories(partition: &PartitionImage, replicas: &[BrokerId]) -> Vec<Uuid> {
    let known = || partition.replicas.iter().zip(&partition.directories);
    let directory = |id| {
        let found = known().find(|(replica, _)| *replica == id);
        found.map_or_else(Uuid::nil, |(_, directory)| *directory)
    };
    replicas.iter().map(directory).collect()
}

/// The result of an election.
struct Elected {
    leader: Option<BrokerId>,
    isr: Vec<BrokerId>,
    /// Whether the leader has every committed record.
    is_clean: bool,
}

impl Elected {
    const fn from_isr(leader: BrokerId, isr: Vec<BrokerId>) -> Self {
        Self {
            leader: Some(leader),
            isr,
            is_clean: true,
        }
    }
}

/// Keeps the leader if possible. Otherwise the first in-sync replica leads. A drained broker leads
/// only if all in-sync replicas are on drained brokers.
fn in_sync_leader(
    partition: &PartitionImage,
    event: Event<'_>,
    isr: &[BrokerId],
    brokers: &Brokers<'_>,
) -> Option<BrokerId> {
    let first = partition.replicas.first().copied();
    let preferred = first.filter(|_| matches!(event, Event::PreferFirst));
    let wanted = [preferred, partition.leader].into_iter().flatten();
    let in_order = wanted
        .filter(|id| isr.contains(id))
        .chain(isr.iter().copied());
    let mut leaders = in_order.clone().filter(|id| !brokers.is_drained(*id));
    leaders.next().or_else(|| in_order.clone().next())
}

/// Elects a leader when no replica is in sync. The leader is then the only in-sync replica. An
/// unclean election skips replicas that a move is adding, because the move would end with their
/// incomplete log.
fn elect(
    partition: &PartitionImage,
    complete: &[BrokerId],
    last_leader: Option<BrokerId>,
    brokers: &Brokers<'_>,
    rules: ElectionRules,
) -> Elected {
    let eligible = complete.iter().copied().find(|id| brokers.is_active(*id));
    let unclean = || {
        let last_leader = last_leader.filter(|id| complete.is_empty() && brokers.is_active(*id));
        // Replicas that a move is adding may be almost empty.
        let moving = partition.moving.as_deref();
        let settled = moving.map_or(&partition.replicas, |moving| &moving.from);
        // Prefer the move's targets: an operator can choose the leader with a reassignment, which
        // cannot complete without a leader.
        let wanted = moving.iter().flat_map(|moving| &moving.to);
        let mut in_order = wanted.chain(settled).copied();
        let anyone = in_order.find(|id| settled.contains(id) && brokers.is_active(*id));
        last_leader.or_else(|| anyone.filter(|_| rules.allow_unclean))
    };
    let leader = eligible.or_else(unclean);
    Elected {
        leader,
        isr: leader.into_iter().collect(),
        is_clean: leader == eligible,
    }
}

#[cfg(test)]
#[path = "election_tests.rs"]
mod tests;
