//! The StatefulSets of all pools, with their zones and node ids. Pure.
//!
//! The nodes of a pool go to its zones round-robin. Each entry of its list has its own StatefulSet,
//! so that a volume and its pod stay in one zone. The zone of an entry can change, and several
//! entries can have the same zone. More entries get a new id range, so no pod ever changes its id.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    id_range::{ID_RANGE, IDS},
    names::Names,
    pools::{MAIN, Pool, Pools},
};
use crate::crd::{cluster::KafkaClusterStatus, pool::IdRange};

/// The annotation that allows the operator to replace volumes that differ from the specification.
/// A person sets it on a KafkaCluster. The operator sets it on the StatefulSets once the volumes
/// have matched the specification, because each later difference comes from an edit.
pub const REPLACE_VOLUMES: &str = "kafka.odradek.io/replace-volumes";

/// The treatment of volumes that have differed from a KafkaCluster since its creation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetainedVolumes {
    /// The brokers continue to use them.
    Keep,
    /// They are replaced, one at a time.
    Replace,
}

impl RetainedVolumes {
    /// The choice in the annotations of a KafkaCluster.
    pub fn of(annotations: &BTreeMap<String, String>) -> Self {
        match annotations.get(REPLACE_VOLUMES).map(String::as_str) {
            Some("true") => Self::Replace,
            _ => Self::Keep,
        }
    }
}

/// The id ranges of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// By ascending id, without overlaps.
    ranges: Vec<IdRange>,
    /// The nodes that still have to move, with the zones of their volumes.
    elsewhere: BTreeMap<usize, String>,
}

impl Default for Layout {
    fn default() -> Self {
        Self::new(Vec::new())
    }
}

impl Layout {
    const EMPTY: Self = Self {
        ranges: Vec::new(),
        elsewhere: BTreeMap::new(),
    };

    /// Only the main pool, in these zones.
    pub fn new(zones: Vec<String>) -> Self {
        let mut layout = Self::EMPTY;
        layout.insert(IdRange::main(zones));
        layout
    }

    /// The layout of a new cluster. Pools without specified zones get `zones`.
    pub fn of_new(pools: &Pools, zones: &[String]) -> Self {
        Self::EMPTY.with_pools_in(pools, zones)
    }

    /// The layout of stored ranges, if there are any. Of two that overlap, the first counts.
    pub fn of_ranges(ranges: impl IntoIterator<Item = IdRange>) -> Option<Self> {
        let mut layout = Self::EMPTY;
        for range in ranges {
            layout.insert(range);
        }
        (!layout.ranges.is_empty()).then_some(layout)
    }

    /// The layout that a status shows.
    pub fn of_status(status: &KafkaClusterStatus) -> Self {
        Self::of_ranges(status.id_ranges.clone()).unwrap_or_else(|| Self::new(status.zones.clone()))
    }

    fn insert(&mut self, range: IdRange) {
        if range.is_valid() && !self.ranges.iter().any(|it| it.overlaps(&range)) {
            self.ranges.push(range);
            self.ranges.sort_by_key(|it| it.first_id);
        }
    }

    /// Gives a pool StatefulSets in these zones, with the lowest free ids.
    fn allocate(&mut self, pool: &Pool, zones: Vec<String>) {
        let is_first_of_main = pool.name == MAIN && !self.has(MAIN);
        let mut first_id = if is_first_of_main { 0 } else { IDS };
        while self.range_of(first_id).is_some() {
            first_id += IDS;
        }
        self.insert(IdRange {
            pool: pool.name.clone(),
            first_id,
            first_set: self.zones_of(&pool.name).len(),
            zones,
            controller_only: !pool.roles.is_broker(),
        });
    }

    /// The same layout with a range for each new pool.
    #[must_use]
    pub fn with_pools(self, pools: &Pools) -> Self {
        let zones = self.default_zones(pools);
        self.with_pools_in(pools, &zones)
    }

    fn with_pools_in(mut self, pools: &Pools, zones: &[String]) -> Self {
        for pool in pools.used() {
            if !self.has(&pool.name) {
                self.allocate(pool, pool.zones.as_deref().unwrap_or(zones).to_vec());
            }
        }
        self
    }

    /// The same layout, in which these nodes are still in other zones.
    #[must_use]
    pub fn with_brokers_in(self, elsewhere: BTreeMap<usize, String>) -> Self {
        Self { elsewhere, ..self }
    }

    /// The same layout with another zone for the StatefulSet of this node.
    #[must_use]
    pub fn with_zone(mut self, id: usize, zone: &str) -> Self {
        if let Some(range) = self.ranges.iter_mut().find(|it| it.ids().contains(&id)) {
            let (set, _) = range.place(id);
            if let Some(entry) = range.zones.get_mut(set) {
                zone.clone_into(entry);
            }
        }
        self
    }

    /// The layout that [fits](Self::fits) all pools, and changes the zone of the fewest
    /// StatefulSets. A pool with too few StatefulSets gets more.
    #[must_use]
    pub fn moved_to(mut self, pools: &Pools) -> Self {
        for pool in pools.used() {
            let Some(wanted) = pool.zones.as_ref().filter(|_| !self.fits(pool)) else {
                continue;
            };
            let mut next = assign(self.zones_of(&pool.name), wanted, pool.replicas);
            let sets = self.zonal_sets(&pool.name);
            let added = next.split_off(sets.len().min(next.len()));
            for (id, zone) in sets.into_iter().zip(next) {
                self = self.with_zone(id, &zone);
            }
            if !added.is_empty() {
                self.allocate(pool, added);
            }
        }
        self
    }

    /// Whether a pool has each of its specified zones, in any order, and no other zone.
    pub fn fits(&self, pool: &Pool) -> bool {
        let count = |zones: &[String], zone: &String| zones.iter().filter(|it| *it == zone).count();
        let present = self.zones_of(&pool.name);
        pool.zones.as_ref().is_none_or(|wanted| {
            present.iter().all(|zone| wanted.contains(zone))
                && wanted
                    .iter()
                    .all(|it| count(wanted, it) <= count(&present, it))
        })
    }

    /// All ranges, by ascending id.
    pub fn ranges(&self) -> &[IdRange] {
        &self.ranges
    }

    /// Whether the zones of the main pool say everything about it.
    pub fn is_plain(&self) -> bool {
        self.ranges.iter().all(|it| it.first_id == 0)
    }

    /// The range of a node.
    pub fn range_of(&self, id: usize) -> Option<&IdRange> {
        self.ranges.iter().find(|it| it.ids().contains(&id))
    }

    /// The range of a pod's node.
    pub fn range_of_pod(&self, names: &Names, pod: &str) -> Option<&IdRange> {
        self.range_of(self.broker_of(names, pod)?)
    }

    fn has(&self, pool: &str) -> bool {
        self.ranges.iter().any(|it| it.pool == pool)
    }

    /// The first id of each StatefulSet that has a zone, in the order of their names.
    fn zonal_sets(&self, pool: &str) -> Vec<usize> {
        let mut ranges = Vec::from_iter(&self.ranges);
        ranges.retain(|it| it.pool == pool && !it.zones.is_empty());
        ranges.sort_by_key(|it| it.first_set);
        ranges.into_iter().flat_map(IdRange::first_ids).collect()
    }

    /// The zones of a pool, in the order of its nodes.
    pub fn zones_of(&self, pool: &str) -> Vec<String> {
        let sets = self.zonal_sets(pool).into_iter();
        sets.filter_map(|id| self.target_of(id).map(str::to_owned))
            .collect()
    }

    /// The zones of the pools that have none of their own.
    pub fn default_zones(&self, pools: &Pools) -> Vec<String> {
        let inheriting = pools.used().filter(|it| it.inherits("zones"));
        let others = self.ranges.iter().map(|it| &it.pool);
        let pool = inheriting
            .map(|it| &it.name)
            .chain(others)
            .find(|it| self.has(it));
        pool.map_or_default(|it| self.zones_of(it))
    }

    /// The smallest `replicas` of its pool that includes a node. `None` for a node without a zone
    /// in a pool that has got zones: one template cannot pin its pods apart, so they are replaced.
    pub fn rank(&self, id: usize) -> Option<usize> {
        let range = self.range_of(id)?;
        let (set, ordinal) = range.place(id);
        match self.zonal_sets(&range.pool).len() {
            0 => Some(ordinal + 1),
            _ if range.zones.is_empty() => None,
            sets => Some(ordinal * sets + range.first_set + set + 1),
        }
    }

    /// Whether the specification asks for this node.
    pub fn stays(&self, pools: &Pools, id: usize) -> bool {
        let pool = self.range_of(id).and_then(|it| pools.get(&it.pool));
        pool.zip(self.rank(id))
            .is_some_and(|(pool, rank)| rank <= pool.replicas)
    }

    /// The zone in which a node should be.
    pub fn target_of(&self, id: usize) -> Option<&str> {
        self.range_of(id)?.zone(id)
    }

    /// The zone in which a node is: its `broker.rack`.
    pub fn zone_of(&self, id: usize) -> Option<&str> {
        let elsewhere = self.elsewhere.get(&id).map(String::as_str);
        elsewhere.or_else(|| self.target_of(id))
    }

    /// The node whose pod has this name, if it is one of this cluster.
    pub fn broker_of(&self, names: &Names, pod: &str) -> Option<usize> {
        self.ranges.iter().find_map(|it| it.id_of(names, pod))
    }

    /// The merge patch for the annotations of a pod's PVC that stores its range.
    pub fn claim_annotations(&self, names: &Names, pod: &str) -> Value {
        let Some(range) = self.range_of_pod(names, pod) else {
            return json!({});
        };
        let mut patch = json!({ ID_RANGE: null });
        for (key, text) in range.annotations() {
            patch[key] = text.into();
        }
        patch
    }
}

/// The next zone of each StatefulSet, and then the zones that need new StatefulSets.
fn assign(mut present: Vec<String>, wanted: &[String], replicas: usize) -> Vec<String> {
    let sets = present.len().max(wanted.len());
    present.resize(sets, String::new());
    let mut free: Vec<&String> = wanted.iter().collect();
    let mut next: Vec<Option<&String>> = vec![None; sets];
    // Of two StatefulSets in one zone, the one stays that has this place in `wanted`.
    let mut staying: Vec<usize> = (0..sets).collect();
    staying.sort_by_key(|at| wanted.get(*at) != Some(&present[*at]));
    for at in staying {
        let place = free.iter().position(|zone| **zone == present[at]);
        next[at] = place.map(|place| free.remove(place));
    }
    // New zones go first to the StatefulSets that must leave their zones anyway.
    let mut open: Vec<usize> = (0..sets).filter(|at| next[*at].is_none()).collect();
    open.sort_by_key(|at| wanted.contains(&present[*at]));
    let mut free = free.into_iter();
    for at in open {
        let brokers_in = |zone: &&String| {
            let brokers = (0..replicas).filter(|id| next[id % sets] == Some(*zone));
            brokers.count()
        };
        let present = wanted.iter().find(|zone| **zone == present[at]);
        let emptiest = wanted.iter().min_by_key(brokers_in);
        next[at] = free.next().or(present).or(emptiest);
    }
    next.into_iter().flatten().cloned().collect()
}
