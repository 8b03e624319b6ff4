//! Elections: computes the leader and the in-sync set of a partition after an event.
//!
//! Every change of a partition goes through [`next_state`], which keeps these rules:
//! - Only replicas on active brokers are in sync, and the leader is in sync.
//! - A replica that leaves the in-sync set stays eligible (ELR, KIP-966) while fewer replicas are
//!   in sync than `min.insync.replicas`. Nothing is committed during this time, so it has every
//!   committed record.
//! - If no replica is in sync, [`leaderless`] chooses the next leader, or the partition waits.
//! - The leader epoch grows with each change of the leader, also when the partition loses its
//!   leader, and when a replica is removed. The partition epoch grows with each change.
//!   [`alter_partition`](super::alter_partition) raises the epochs in two more cases.
//! - A drained broker leads a partition only if no other in-sync replica can.
//! - `leader.racks` chooses among the other in-sync replicas when a new leader is needed.
//! - A reassignment to other brokers ends when all new replicas are in sync, and at least
//!   `min.insync.replicas` of the target replicas are in sync.
//!
//! The callers choose which partitions to check, and when.

use std::str::FromStr;

use odradek_placement::LeaderRacks;
use odradek_protocol::BrokerId;
use uuid::Uuid;

use super::leaderless::{self, Certainty, Unclean};
use crate::{
    duty::{DRAINED, Duty, LEAVING},
    image::{ConfigMap, ConfigResource, MetadataImage, PartitionImage},
    preferred_leaders::racks_in,
    records::ReplicaLog,
    redundancy::MinInSync,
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

    /// Treats these brokers as drained, too.
    pub(super) fn avoiding(mut self, brokers: impl Iterator<Item = BrokerId>) -> Self {
        self.drained.extend(brokers);
        self
    }

    fn is_active(&self, id: BrokerId) -> bool {
        self.image.is_active(id)
    }

    fn is_drained(&self, id: BrokerId) -> bool {
        self.drained.contains(&id)
    }

    /// The in-sync replica that takes over a partition, unless all are on drained brokers.
    fn successor(&self, isr: &[BrokerId], racks: LeaderRacks<'_>) -> Option<BrokerId> {
        let mut usable = isr.iter().copied().filter(|id| !self.is_drained(*id));
        let pinned = self.image.pinned_leader(racks, usable.clone());
        pinned.or_else(|| usable.next())
    }
}

/// The configuration of elections. The caller gives the defaults for values that neither the topic
/// nor the cluster sets. The defaults must be the same on every broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ElectionRules {
    /// `min.insync.replicas`.
    pub min_insync_replicas: MinInSync,
    /// `unclean.leader.election.enable`: whether a replica that lacks committed records may lead
    /// if no other one can.
    pub allow_unclean: bool,
}

/// The [`ElectionRules`] in force for one topic, and its `leader.racks`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TopicElections<'a> {
    pub(super) min_insync_replicas: MinInSync,
    pub(super) allow_unclean: bool,
    pub(super) leader_racks: LeaderRacks<'a>,
}

impl ElectionRules {
    /// The rules for the partitions of one topic.
    pub(super) fn of_topic<'a>(self, image: &'a MetadataImage, topic: &str) -> TopicElections<'a> {
        let of_topic = image.configs.get(&ConfigResource::topic(topic));
        let of_cluster = image.configs.of(&ConfigResource::all_brokers());
        let set = |configs| value(configs, MIN_INSYNC_REPLICAS).map(MinInSync::Set);
        let min_insync_replicas = of_topic.and_then(set).unwrap_or_else(|| {
            let everywhere = set(&of_cluster).unwrap_or(self.min_insync_replicas);
            // A broker may have a lower minimum of its own, and use it as a leader.
            let of_brokers = image.configs.of_brokers();
            let lowest = of_brokers.filter_map(|configs| value(configs, MIN_INSYNC_REPLICAS));
            lowest.fold(everywhere, MinInSync::at_most)
        });
        let allow_unclean = of_topic
            .and_then(|it| value(it, UNCLEAN_LEADER_ELECTION))
            .or_else(|| value(&of_cluster, UNCLEAN_LEADER_ELECTION))
            .unwrap_or(self.allow_unclean);
        TopicElections {
            min_insync_replicas,
            allow_unclean,
            leader_racks: of_topic.map_or_default(racks_in),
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
    /// Elect this replica, if it is active and in sync.
    Prefer(BrokerId),
    /// The leader reports its in-sync set, and whether it may still lack committed records.
    InSync {
        isr: &'a [BrokerId],
        is_recovering: bool,
    },
    /// This replica has lost records: either its unflushed records, or all of them.
    Lost { broker: BrokerId, everything: bool },
    /// A replica reports its log. If there is a leader, the replica refuses to follow it, and the
    /// leader loses the partition until the logs are compared. A leader that reports its own log
    /// lacks records, and asks whether another replica has them.
    Reported(&'a ReplicaLog),
    /// A person accepts the loss of records, if the partition has no leader.
    UncleanElection,
}

/// The state of `partition` after `event`, or `None` if it stays as it is.
pub(super) fn next_state(
    partition: &PartitionImage,
    event: Event<'_>,
    brokers: &Brokers<'_>,
    rules: TopicElections<'_>,
) -> Option<PartitionImage> {
    follow_up(partition, partition, event, brokers, rules)
}

/// The state of `partition` after its replicas were changed to those in `assigned`, or `None` if it
/// stays as it is.
pub(super) fn assign(
    partition: &PartitionImage,
    assigned: &PartitionImage,
    brokers: &Brokers<'_>,
    rules: TopicElections<'_>,
) -> Option<PartitionImage> {
    follow_up(partition, assigned, Event::Review, brokers, rules)
}

fn follow_up(
    present: &PartitionImage,
    partition: &PartitionImage,
    event: Event<'_>,
    brokers: &Brokers<'_>,
    rules: TopicElections<'_>,
) -> Option<PartitionImage> {
    let mut next = after_event(partition, event, brokers, rules.leader_racks);
    let enough = rules
        .min_insync_replicas
        .needed_of(partition.replication_factor());
    if next.leader.is_none() {
        let unclean = match event {
            Event::UncleanElection => Unclean::ByPerson,
            _ if rules.allow_unclean => Unclean::BySetting,
            _ => Unclean::Forbidden,
        };
        let elected = leaderless::elect(&mut next, brokers.image, unclean, enough);
        next.is_recovering |= elected.is_some_and(|it| it != Certainty::Complete);
    }
    if next.leader.is_some() {
        next.last_known_leader = None;
    }
    let has_enough = enough <= next.isr.len();
    next.elr.retain(|id| !has_enough && !next.isr.contains(id));
    let has_arrived = arrive(&mut next, brokers, rules);
    leaderless::prune(&mut next, has_enough || has_arrived);
    // A replica that disputes its leader waits for a new epoch, also if that leader wins at once.
    let is_disputed = matches!(event, Event::Reported(_)) && present.leader.is_some();
    if next == *present && !is_disputed {
        return None;
    }
    // A removed replica deletes its log. If it is added again, its older fetches must not count, or
    // it would join the in-sync set with an empty log.
    let is_removed = |id| !next.replicas.contains(id);
    if is_disputed || next.leader != present.leader || present.replicas.iter().any(is_removed) {
        next.leader_epoch = present.leader_epoch.next();
    }
    next.partition_epoch = present.partition_epoch.next();
    Some(next)
}

/// The partition with the in-sync replicas that remain after `event`, and one of them as its
/// leader. `elr` lists every replica with all committed records, also those in sync.
fn after_event(
    partition: &PartitionImage,
    event: Event<'_>,
    brokers: &Brokers<'_>,
    racks: LeaderRacks<'_>,
) -> PartitionImage {
    let (reported, is_recovering) = match event {
        Event::InSync { isr, is_recovering } => (isr, is_recovering),
        Event::Reported(_) => (&[][..], partition.is_recovering),
        _ => (partition.isr.as_slice(), partition.is_recovering),
    };
    let (lost, wiped) = match event {
        Event::Lost { broker, everything } => (Some(broker), everything.then_some(broker)),
        _ => (None, None),
    };
    let was_complete = |id: &BrokerId| partition.isr.contains(id) || partition.elr.contains(id);
    let replicas = partition.replicas.iter().copied();
    let intact = replicas.filter(|id| Some(*id) != lost);
    let isr: Vec<_> = intact
        .clone()
        .filter(|id| reported.contains(id) && brokers.is_active(*id))
        .collect();
    let mut recovery = partition.recovery().clone();
    if leaderless::compares_logs(partition) {
        recovery.last_known_elr.extend(lost.filter(was_complete));
        recovery.last_known_elr.retain(|id| Some(*id) != wiped);
    }
    let is_replica = |it: &ReplicaLog| partition.replicas.contains(&BrokerId(it.broker_id));
    recovery.logs.retain(is_replica);
    if let Event::Reported(report) = event {
        recovery.logs.retain(|it| it.broker_id != report.broker_id);
        recovery.logs.push(report.clone());
        recovery.logs.sort_by_key(|it| it.broker_id);
        if partition.leader == Some(BrokerId(report.broker_id)) {
            let others = intact.clone().filter(|id| Some(*id) != partition.leader);
            recovery.unverified = others
                .filter(|id| !recovery.overruled.contains(id))
                .collect();
        }
    }
    let last_leader = partition.leader.or(partition.last_known_leader);
    PartitionImage {
        leader: in_sync_leader(partition, event, &isr, brokers, racks),
        isr,
        elr: intact.filter(was_complete).collect(),
        last_known_leader: last_leader.filter(|id| Some(*id) != wiped),
        is_recovering,
        recovery: recovery.boxed(),
        ..partition.clone()
    }
}

/// Completes the reassignment of a partition, if possible. Only the target replicas remain. Returns
/// whether a reassignment has ended.
fn arrive(
    partition: &mut PartitionImage,
    brokers: &Brokers<'_>,
    rules: TopicElections<'_>,
) -> bool {
    let Some(moving) = &partition.moving else {
        return false;
    };
    let is_in_sync = |id: &BrokerId| partition.isr.contains(id);
    let have_all_come = moving
        .to
        .iter()
        .all(|id| moving.from.contains(id) || is_in_sync(id));
    let isr: Vec<_> = moving.to.iter().copied().filter(is_in_sync).collect();
    let enough = rules.min_insync_replicas.needed_of(moving.to.len());
    if !have_all_come || isr.len() < enough {
        return false;
    }
    let replicas = moving.to.clone();
    partition.directories = directories(partition, &replicas);
    if !partition.leader.is_some_and(|leader| isr.contains(&leader)) {
        let successor = brokers.successor(&isr, rules.leader_racks);
        partition.leader = successor.or_else(|| isr.first().copied());
    }
    partition.replicas = replicas;
    partition.isr = isr;
    partition.elr = Vec::new();
    partition.moving = None;
    true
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

/// Keeps the leader if possible. Otherwise its successor leads. A drained broker leads only if
/// all in-sync replicas are on drained brokers.
fn in_sync_leader(
    partition: &PartitionImage,
    event: Event<'_>,
    isr: &[BrokerId],
    brokers: &Brokers<'_>,
    racks: LeaderRacks<'_>,
) -> Option<BrokerId> {
    let preferred = match event {
        Event::Prefer(id) => Some(id),
        _ => None,
    };
    let wanted = [preferred, partition.leader].into_iter().flatten();
    let mut wanted = wanted.filter(|id| isr.contains(id));
    let usable = wanted.clone().find(|id| !brokers.is_drained(*id));
    usable
        .or_else(|| brokers.successor(isr, racks))
        .or_else(|| wanted.next())
        .or_else(|| isr.first().copied())
}

#[cfg(test)]
#[path = "election_tests.rs"]
mod tests;
