//! Puts the state of a cluster into words and tables. Pure. Each function returns the lines of one
//! section.

use std::cmp::Reverse;

use odradek_admin_api::Figure;

use super::listings::{Group, Partition, Snapshot};
use crate::{
    brokers::Broker,
    output::{counted, size, table},
    resource::{Cluster, Condition, Pool, Reference, Resource, State},
};

/// The most groups, and the most topics and users, that get a line.
const ROWS_MAX: usize = 10;

/// The most partitions that a sentence names.
const NAMES_MAX: usize = 3;

/// The operator's view: the state, its cause, and every condition that needs attention.
pub(super) fn cluster(cluster: &Cluster) -> Vec<String> {
    let state = cluster.state();
    let status = &cluster.status;
    let verdict = match state {
        State::Unseen => "waits for the operator",
        _ if cluster.spec.paused => "is paused",
        State::Stalled(_) => "needs a person",
        State::Changing(_) => "is not ready yet",
        State::Ready(_) => "is ready",
    };
    let name = cluster.name();
    let namespace = &cluster.metadata.namespace;
    let mut lines = vec![format!(
        "KafkaCluster {namespace}/{name} {verdict}: {}",
        state.explained()
    )];
    if matches!(state, State::Unseen) {
        lines.push("If this lasts, check that an operator runs and watches the namespace.".into());
    }
    let needs_attention = |it: &&Condition| match it.type_.as_str() {
        "Ready" | "Reconciling" | "Stalled" => false,
        "Warning" => it.holds(),
        _ => it.status == "False",
    };
    let notes = status.conditions.iter().filter(needs_attention);
    lines.extend(notes.map(|it| format!("Note: {}", it.explained())));
    if cluster.spec.rollout.paused {
        lines.push("Note: no broker is restarted while spec.rollout.paused is true".to_owned());
    }
    lines.extend(status.moves.iter().map(|it| {
        let done = it.done;
        let total = it.total;
        let left = size(it.bytes_left);
        format!("Moves: {done} of {total} partitions are done, and {left} are left")
    }));
    let failover = status.last_failover.iter();
    lines.extend(failover.map(|it| {
        let pod = &it.pod;
        let time = &it.time;
        let reason = &it.reason;
        format!("Last failover: {pod} at {time} ({reason})")
    }));
    let servers = status.bootstrap_servers.iter();
    lines.extend(servers.map(|it| format!("Bootstrap servers: {it}")));
    if 1 < status.pools.len() {
        lines.extend(status.pools.iter().map(pool));
    }
    lines
}

fn pool(pool: &Pool) -> String {
    let kind = if pool.nodes.iter().any(|it| it.controller_only) {
        "controller"
    } else {
        "broker"
    };
    let leaving = match pool.nodes.iter().filter(|it| it.leaving).count() {
        0 => String::new(),
        count => format!(", {count} leaving"),
    };
    let name = &pool.name;
    let ready = pool.ready_replicas;
    let all = counted(pool.nodes.len(), kind);
    format!("Pool {name}: {ready} of {all} ready{leaving}")
}

/// A table of the brokers. A dash stands for a value that is not known, or that a controller lacks.
pub(super) fn brokers(brokers: &[Broker], snapshot: Option<&Snapshot>) -> Vec<String> {
    if brokers.is_empty() {
        return vec!["The cluster has no brokers yet.".to_owned()];
    }
    let row = |broker: &Broker| {
        let pod = broker.pod.as_ref();
        let known = snapshot.zip(broker.id);
        let known = known.filter(|_| !broker.is_controller_only);
        let count = |test: fn(&Partition, i32) -> bool| {
            let (snapshot, id) = known?;
            let partitions = snapshot.partitions.iter();
            Some(partitions.filter(|it| test(it, id)).count().to_string())
        };
        let cells = [
            broker.id.map(|id| id.to_string()),
            Some(broker.name.clone()),
            broker.zone.clone(),
            pod.and_then(|pod| pod.node.clone()),
            Some(pod.map_or("no pod", |pod| &pod.state).to_owned()),
            pod.map(|pod| pod.restarts.to_string()),
            count(|it, id| it.leader == Some(id)),
            count(|it, id| it.replicas.contains(&id)),
            known.map(|(snapshot, id)| replica_lag(snapshot, id)),
        ];
        cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
    };
    let titles = [
        "BROKER", "POD", "ZONE", "NODE", "STATE", "RESTARTS", "LEADERS", "REPLICAS", "LAG",
    ];
    table(titles, brokers.iter().map(row).collect())
}

/// The replicas of a broker that are not in sync, and by how much they are smaller than on their
/// leaders.
fn replica_lag(snapshot: &Snapshot, broker: i32) -> String {
    let partitions = snapshot.partitions.iter();
    let behind = partitions.filter(|it| it.behind().any(|id| id == broker));
    let missing = behind.clone().map(|it| {
        let of_leader = snapshot.sizes.get(&it.leader?)?.get(&it.name)?;
        let own = snapshot.sizes.get(&broker)?.get(&it.name);
        Some(of_leader.saturating_sub(own.copied().unwrap_or(0)))
    });
    match (behind.count(), missing.sum::<Option<u64>>()) {
        (0, _) if snapshot.controller.is_none() => "in sync (stale)".to_owned(),
        (0, _) => "in sync".to_owned(),
        (count, None) => format!("{} behind", counted(count, "replica")),
        (count, Some(bytes)) => format!("{} behind by {}", counted(count, "replica"), size(bytes)),
    }
}

/// The controller, and a sentence for each kind of trouble that partitions have.
pub(super) fn partitions(snapshot: &Snapshot, brokers: &[Broker]) -> Vec<String> {
    let is_controller_only = |id| {
        brokers
            .iter()
            .any(|it| it.is_controller_only && it.id == Some(id))
    };
    let mut lines = vec![match snapshot.controller {
        Some(id) if is_controller_only(id) => format!("Node {id} is the active controller."),
        Some(id) => format!("Broker {id} is the active controller."),
        None => "No active controller answers, so the leaders may be out of date.".to_owned(),
    }];
    let all = counted(snapshot.partitions.len(), "partition");
    let troubles = [
        Trouble::Offline,
        Trouble::UnderMinIsr,
        Trouble::UnderReplicated,
        Trouble::OtherLeader,
    ];
    for trouble in troubles {
        let affected = snapshot.partitions.iter();
        let affected = affected.filter(|it| Trouble::of(it) == Some(trouble));
        let mut names: Vec<_> = affected.map(|it| it.name.as_str()).collect();
        let count = names.len();
        if NAMES_MAX < count {
            names.truncate(NAMES_MAX);
            names.push("...");
        }
        if 0 < count {
            let trouble = trouble.text();
            let names = names.join(", ");
            lines.push(format!("{trouble}: {count} of {all} ({names})"));
        }
    }
    if snapshot.partitions.is_empty() {
        lines.push("There are no topics.".to_owned());
    } else if snapshot.controller.is_none() {
        lines.push(format!("The present state of {all} is unknown."));
    } else if lines.len() == 1 && snapshot.partitions.iter().any(|it| it.is_pinned) {
        // The listing has no racks, so it does not tell the preferred leaders of pinned topics.
        lines.push(format!("{all}, all in sync."));
    } else if lines.len() == 1 {
        lines.push(format!("{all}, all in sync and with the preferred leader."));
    }
    lines
}

/// The worst thing that can be said about a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    Offline,
    UnderMinIsr,
    UnderReplicated,
    OtherLeader,
}

impl Trouble {
    fn of(partition: &Partition) -> Option<Self> {
        if partition.leader.is_none() {
            Some(Self::Offline)
        } else if partition.behind().next().is_none() {
            let is_preferred = partition.leader == partition.replicas.first().copied();
            (!is_preferred && !partition.is_pinned).then_some(Self::OtherLeader)
        } else if partition.isr.len() < partition.min_isr {
            Some(Self::UnderMinIsr)
        } else {
            Some(Self::UnderReplicated)
        }
    }

    fn text(self) -> &'static str {
        match self {
            Self::Offline => "Without a leader",
            Self::UnderMinIsr => {
                "Below min.insync.replicas, so acks=all fails, and by default acks=1"
            }
            Self::UnderReplicated => "With a replica that is not in sync",
            Self::OtherLeader => "In sync, but not with the preferred leader",
        }
    }
}

/// A table of the consumer groups with the most lag, in records.
pub(super) fn groups(snapshot: &Snapshot) -> Vec<String> {
    let mut groups: Vec<_> = match &snapshot.groups {
        Ok(groups) if groups.is_empty() && lacks_coordinators(snapshot) => {
            return vec!["The consumer groups are unknown: coordinators are missing.".to_owned()];
        }
        Ok(groups) if groups.is_empty() => return vec!["There are no consumer groups.".to_owned()],
        Ok(groups) => groups.iter().collect(),
        Err(error) => return vec![format!("The lag of consumer groups is unknown: {error:#}")],
    };
    groups.sort_by_key(|(_, group)| Reverse(group.lag));
    let row = |(id, group): &(&String, &Group)| {
        let lag = Figure::Known(group.lag).at_least_if(0 < group.unknown);
        let lag = lag.shown(|it| it.to_string());
        let lag = match group.unknown {
            0 => lag,
            count => format!("{lag}, without {}", counted(count, "partition")),
        };
        let worst = group.worst.as_ref();
        let worst = worst.map_or_else(|| "-".into(), |(lag, name)| format!("{name} ({lag})"));
        let active = if group.is_active { "yes" } else { "no" };
        [(*id).clone(), active.to_owned(), lag, worst]
    };
    let rows = groups.iter().take(ROWS_MAX).map(row).collect();
    let mut lines = table(["GROUP", "ACTIVE", "LAG", "MOST LAG IN"], rows);
    lines.extend(more(groups.len()));
    if lacks_coordinators(snapshot) {
        lines.push("There may be more groups: coordinators are missing.".to_owned());
    }
    lines
}

fn lacks_coordinators(snapshot: &Snapshot) -> bool {
    let mut offline = snapshot.partitions.iter().filter(|it| it.leader.is_none());
    snapshot.controller.is_none() || offline.any(|it| it.name.starts_with("__consumer_offsets-"))
}

/// The KafkaTopics and KafkaUsers that are not ready. Stalled ones come first.
pub(super) fn members(members: &[Resource<Reference>]) -> Vec<String> {
    let is_unready = |it: &&Resource<Reference>| !matches!(it.state(), State::Ready(_));
    let mut unready: Vec<_> = members.iter().filter(is_unready).collect();
    unready.sort_by_key(|it| !matches!(it.state(), State::Stalled(_)));
    let lines = unready.iter().take(ROWS_MAX).map(|it| {
        let verdict = match it.state() {
            State::Stalled(_) => "needs a person",
            _ => "is not ready",
        };
        let kind = &it.kind;
        let name = it.name();
        let why = it.state().explained();
        format!("{kind} {name} {verdict}: {why}")
    });
    lines.chain(more(unready.len())).collect()
}

/// A KafkaMirror, with the time of its lag: a stopped operator leaves an old one.
pub(super) fn mirror(mirror: &Resource<Reference>) -> String {
    let line = format!(
        "KafkaMirror {}: {}",
        mirror.name(),
        mirror.state().explained()
    );
    match (mirror.status.lag, &mirror.status.checked_at) {
        (Some(lag), Some(time)) => format!("{line}; lag {lag} at {time}"),
        _ => line,
    }
}

fn more(rows: usize) -> Option<String> {
    (ROWS_MAX < rows).then(|| format!("... and {} more", rows - ROWS_MAX))
}
