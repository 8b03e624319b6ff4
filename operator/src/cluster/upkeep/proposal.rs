//! Decides whether the load of a cluster is worth a rebalance. Pure.

use std::cmp::Reverse;

use odradek_placement::{
    load::{self, Broker, Cluster, Options, Usage},
    moves::Move,
};

use crate::crd::auto_rebalance::{AutoRebalance, PLANNED_MOVES_MAX, PlannedMove};

/// A broker with less data is never relieved for its disk.
const BYTES_MIN: u64 = 1 << 30;

#[derive(Debug)]
pub(super) enum RebalanceAdvice {
    /// Partitions must not move now.
    Wait(String),
    /// A part of the load is unknown.
    Unmeasured(String),
    /// No plan is worthwhile, although this broker may be above its share.
    Balanced(Option<i32>),
    Worthwhile(Proposal),
}

#[derive(Debug)]
pub(super) struct Proposal {
    pub(super) plan: Vec<PlannedMove>,
    /// The expected gain, as the end of a sentence about the reassignments.
    pub(super) effect: String,
}

pub(super) fn judge(mut cluster: Cluster, settings: &AutoRebalance) -> RebalanceAdvice {
    if let Some(reason) = objection(&cluster) {
        return RebalanceAdvice::Wait(reason);
    }
    for partition in &mut cluster.partitions {
        partition.is_movable &= !settings.excludes(&partition.topic);
    }
    let gain_min = settings.min_gain_percent.unsigned_abs();
    let defaults = Options::default();
    let options = Options {
        tolerance_percent: defaults.tolerance_percent.min(gain_min),
        traffic_min: u64::from(settings.min_traffic_kibps.unsigned_abs()) << 10,
        bytes_min: BYTES_MIN,
        ..defaults
    };
    let mut moves = match load::plan(&cluster, options) {
        Ok(moves) => moves,
        Err(unmeasured) => return RebalanceAdvice::Unmeasured(unmeasured.to_string()),
    };
    // A few new, unmeasured partitions must not make their brokers' traffic unknown.
    let mut cluster = cluster.clone();
    for partition in &mut cluster.partitions {
        partition.traffic.get_or_insert_default();
    }
    let gains = [Resource::Traffic, Resource::Disk].map(|it| it.gain(&cluster, &moves, options));
    let best = gains.into_iter().flatten().max_by_key(|it| it.percent);
    let Some(best) = best.filter(|it| u128::from(gain_min) <= it.percent) else {
        let above = load::overloaded(&cluster, &[], options).unwrap_or_default();
        return RebalanceAdvice::Balanced(above.first().copied());
    };
    moves.sort_by_key(|it| (!it.from.contains(&best.broker), Reverse(it.bytes)));
    moves.truncate(PLANNED_MOVES_MAX);
    // Only a whole plan is sure to be an improvement.
    let Some(gain) = best.resource.gain(&cluster, &moves, options) else {
        return RebalanceAdvice::Wait(format!(
            "over {PLANNED_MOVES_MAX} partitions must move together: run kubectl odradek \
             rebalance --by load"
        ));
    };
    RebalanceAdvice::Worthwhile(Proposal {
        plan: moves.into_iter().map(planned).collect(),
        effect: format!(
            "lower the highest {}, now on broker {}, by {} %",
            gain.resource.name(),
            gain.broker,
            gain.percent
        ),
    })
}

/// The signs that a person is at work, or that the load is not the usual one.
fn objection(cluster: &Cluster) -> Option<String> {
    if cluster.partitions.iter().any(|it| it.moving_from.is_some()) {
        return Some("other reassignments are running".to_owned());
    }
    // A broker without a disk is down. It matters only if it has replicas.
    if let Some(closed) = cluster
        .brokers
        .iter()
        .find(|it| !it.is_open && it.disk.is_some())
    {
        return Some(format!("broker {} is cordoned or drained", closed.id));
    }
    let is_healthy = cluster.partitions.iter().all(|it| it.is_movable);
    (!is_healthy).then(|| "partitions are under-replicated".to_owned())
}

fn planned(planned: Move<'_>) -> PlannedMove {
    PlannedMove {
        topic: planned.topic.to_owned(),
        partition: planned.index,
        from: planned.from,
        to: planned.to,
        started: false,
    }
}

#[derive(Debug, Clone, Copy)]
enum Resource {
    Traffic,
    Disk,
}

/// How far moves lower the highest utilization of a resource.
#[derive(Debug, Clone, Copy)]
struct Gain {
    resource: Resource,
    /// The broker that has the highest utilization now.
    broker: i32,
    percent: u128,
}

impl Resource {
    fn name(self) -> &'static str {
        match self {
            Self::Traffic => "traffic",
            Self::Disk => "disk use",
        }
    }

    /// `None` if no broker is busy, or the reassignments raise the highest utilization.
    fn gain(self, cluster: &Cluster, moves: &[Move<'_>], options: Options) -> Option<Gain> {
        let mut busiest = None;
        let mut after = 0;
        for change in cluster.preview(moves) {
            let broker = cluster.brokers.iter().find(|it| it.id == change.id)?;
            if !broker.is_open {
                continue;
            }
            let is_busy = match self {
                Self::Traffic => options.traffic_min <= change.before.traffic?,
                Self::Disk => options.bytes_min <= change.before.bytes?,
            };
            if is_busy {
                busiest = busiest.max(Some((self.utilization(broker, &change.before)?, broker.id)));
            }
            after = self.utilization(broker, &change.after)?.max(after);
        }
        let (before, broker) = busiest?;
        Some(Gain {
            resource: self,
            broker,
            percent: (before.checked_sub(after)? * 100).checked_div(before)?,
        })
    }

    /// The usage in proportion to the size of the broker, as a fixed-point number.
    fn utilization(self, broker: &Broker, usage: &Usage) -> Option<u128> {
        let (used, size) = match self {
            Self::Traffic => (usage.traffic?, u64::from(broker.weight)),
            Self::Disk => (
                usage.bytes?,
                broker.disk.map(|it| it.used.saturating_add(it.free))?,
            ),
        };
        Some((u128::from(used) << 40) / u128::from(size.max(1)))
    }
}
