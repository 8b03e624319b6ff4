//! The replicas of the brokers' own topics, which grow and shrink with a small cluster. Pure.
//!
//! Invariant: a value in `spec.config` is the user's choice, and so is a topic with more replicas
//! or a higher min ISR than brokers give it by default. The operator changes neither.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::TopicPartition;

use crate::{
    brokers::topics::{Existing, MIN_IN_SYNC, TopicStep},
    cluster::model::pod_revision::Startup,
    crd::scalar::Scalar,
};

type Config = BTreeMap<String, Scalar>;

pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The brokers' defaults for these topics.
const REPLICAS: usize = 3;
const IN_SYNC: usize = 2;

/// Each topic, with the prefix of the keys for its `replication.factor` and its `min.isr`.
const TOPICS: [(&str, &str); 3] = [
    (OFFSETS_TOPIC, "offsets.topic"),
    ("__share_group_state", "share.coordinator.state.topic"),
    ("__transaction_state", "transaction.state.log"),
];

/// The names of all these topics.
pub(super) fn names() -> [String; 3] {
    TOPICS.map(|it| it.0.to_owned())
}

/// Whether a topic is internal, and `spec.config` leaves this setting of it to the operator.
fn is_managed(config: &Config, topic: &str, setting: &str) -> bool {
    let found = TOPICS.iter().find(|it| it.0 == topic);
    found.is_some_and(|it| !config.contains_key(&format!("{}.{setting}", it.1)))
}

/// The fewest replicas that a topic should have on this number of brokers.
pub(crate) fn least_replicas(config: &Config, topic: &str, brokers: usize) -> usize {
    if is_managed(config, topic, "replication.factor") {
        return brokers.min(REPLICAS);
    }
    1
}

/// The min ISR that brokers have given to a topic. They give none to `__consumer_offsets`.
fn given_min_in_sync(existing: &Existing, config: &Config, topic: &str) -> Option<usize> {
    let own = existing
        .configs
        .get(topic)?
        .get(MIN_IN_SYNC)?
        .parse()
        .ok()?;
    (topic != OFFSETS_TOPIC && is_managed(config, topic, "min.isr") && own <= IN_SYNC)
        .then_some(own)
}

/// The change of that min ISR for a number of replicas, so that one broker may stop.
fn fit_min_in_sync(
    existing: &Existing,
    config: &Config,
    topic: &str,
    replicas: usize,
) -> Option<(String, TopicStep)> {
    let fitting = replicas.saturating_sub(1).clamp(1, IN_SYNC);
    given_min_in_sync(existing, config, topic).filter(|it| *it != fitting)?;
    let changes = [(MIN_IN_SYNC.to_owned(), Some(fitting.to_string()))].into();
    Some((topic.to_owned(), TopicStep::Configure { changes }))
}

/// Gives topics that have all their replicas again the min ISR that a scale-down has taken.
pub(super) fn raised_min_in_sync(
    existing: &Existing,
    config: &Config,
) -> BTreeMap<String, TopicStep> {
    let is_whole = |topic: &&str| {
        let mut partitions = existing.partitions().filter(|it| *it.0.topic == **topic);
        partitions.all(|it| REPLICAS <= it.1.replicas.len())
    };
    let whole = TOPICS.iter().map(|it| it.0).filter(is_whole);
    whole
        .filter_map(|it| fit_min_in_sync(existing, config, it, REPLICAS))
        .collect()
}

/// How internal topics give up replicas. The brokers accept the reassignments after the `steps`.
#[derive(Debug, Default)]
pub(super) struct Shrinking {
    pub(super) steps: BTreeMap<String, TopicStep>,
    pub(super) moves: BTreeMap<TopicPartition, Vec<i32>>,
}

/// Takes back what a scale-up has added, where the `staying` brokers are too few for it. No topic
/// goes below the cluster's default factor, and none shrinks while another prevents the scale-down.
pub(super) fn shrink(existing: &Existing, staying: &BTreeSet<i32>, startup: &Startup) -> Shrinking {
    let config = startup.config();
    let factor = usize::try_from(startup.replication_factor()).unwrap_or(usize::MAX);
    let too_wide = existing.partitions();
    let too_wide: Vec<_> = too_wide
        .filter(|it| staying.len() < it.1.replicas.len())
        .collect();
    let may_shrink = |topic: &str| {
        let least = existing.min_in_sync.get(topic);
        is_managed(config, topic, "replication.factor")
            && (least.is_some_and(|it| *it <= staying.len())
                || given_min_in_sync(existing, config, topic).is_some())
    };
    let mut each = too_wide.iter();
    if staying.len() < factor
        || !each.all(|it| it.1.replicas.len() <= REPLICAS && may_shrink(&it.0.topic))
    {
        return Shrinking::default();
    }
    let topics = too_wide.iter().map(|it| &*it.0.topic);
    let steps = topics.filter_map(|it| fit_min_in_sync(existing, config, it, staying.len()));
    let steps = steps.collect();
    let moves = too_wide.into_iter().map(|(at, partition)| {
        let kept = partition.replicas.iter().filter(|id| staying.contains(id));
        let added = staying.iter().filter(|id| !partition.replicas.contains(id));
        (at, kept.chain(added).copied().collect())
    });
    Shrinking {
        steps,
        moves: moves.collect(),
    }
}
