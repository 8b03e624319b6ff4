//! Chooses the zones of a new cluster whose specification lists none. Pure.
//!
//! A broker that is pinned to a zone without nodes never starts. So a zone needs evidence: a node
//! that takes the pods. Only if there is no such node at all, as with an autoscaler that starts
//! from zero, is it enough that the affinity or the StorageClass lists the zone.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::{
    scheduling::{Demands, Fit, Node},
    storage_class::StorageClass,
};

/// The same limit as for `spec.zones`.
const ZONES_MAX: usize = 9;
/// With this many zones, a cluster survives the loss of any one.
const ZONES_ENOUGH: usize = 3;
/// A node that is not ready for longer than a reboot takes is not expected back.
const REBOOT_MAX: SignedDuration = SignedDuration::from_mins(15);

/// The zones for a new cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// The zones, in the order of the brokers; empty if the brokers may run anywhere.
    pub zones: Vec<String>,
    /// Why another choice may be better.
    pub doubt: Option<String>,
}

/// A summary of the nodes. Its size depends only on the number of zones.
#[derive(Debug)]
pub struct Survey<'a> {
    demands: Demands<'a>,
    class: &'a StorageClass,
    now: Timestamp,
    /// The best fit of a node in each zone.
    zones: BTreeMap<String, Fit>,
    /// Whether any node takes the pods, in a zone or not.
    has_node: bool,
}

impl<'a> Survey<'a> {
    /// A survey that has seen no node yet.
    pub fn new(demands: Demands<'a>, class: &'a StorageClass, now: Timestamp) -> Self {
        Self {
            demands,
            class,
            now,
            zones: BTreeMap::new(),
            has_node: false,
        }
    }

    /// Counts a node.
    pub fn add(&mut self, node: &Node) {
        let is_dead = |since| REBOOT_MAX < self.now.duration_since(since);
        let fit = if !self.class.serves(node) || node.down_since().is_some_and(is_dead) {
            Fit::Never
        } else {
            self.demands.fit(node)
        };
        self.has_node |= fit != Fit::Never;
        if let Some(zone) = node.zone() {
            let best = self.zones.entry(zone.to_owned()).or_insert(fit);
            *best = fit.max(*best);
        }
    }

    /// The choice after the last node.
    pub fn choose(&self) -> Choice {
        let mut zones = self.with(Fit::Now);
        let later = self.with(Fit::Later);
        if ZONES_ENOUGH <= zones.len() {
            return Choice::new(zones, None);
        }
        let listed = [self.demands.zones(), self.class.zones.clone()];
        let listed = self.allowed(listed.into_iter().flatten().flatten());
        if !self.has_node && 2 <= listed.len() {
            let doubt = "no node takes the pods yet".to_owned();
            return Choice::new(listed, Some(doubt));
        }
        zones.extend_from_slice(&later);
        let mut left_out = self.allowed(self.with(Fit::Never).into_iter().chain(listed));
        left_out.retain(|zone| !zones.contains(zone));
        let doubt = if zones.len() < ZONES_ENOUGH && !left_out.is_empty() {
            Some(format!("no node in {} takes the pods", names(&left_out)))
        } else if 2 <= zones.len() && !later.is_empty() {
            let later = names(&later);
            Some(format!("the nodes in {later} are cordoned or not ready"))
        } else {
            (zones.len() == 2).then(|| "only two zones have nodes, and three are safer".to_owned())
        };
        Choice::new(zones, doubt)
    }

    fn with(&self, fit: Fit) -> Vec<String> {
        let zones = self.zones.iter().filter(|(_, best)| **best == fit);
        zones.map(|(zone, _)| zone.clone()).collect()
    }

    /// The zones that neither the pods nor the class exclude, sorted.
    fn allowed(&self, zones: impl Iterator<Item = String>) -> Vec<String> {
        let zones = zones.filter(|it| self.demands.allow_zone(it) && self.class.allows_zone(it));
        zones.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

impl Choice {
    /// One zone is no better than none, and would tie the brokers to it.
    pub fn new(mut zones: Vec<String>, doubt: Option<String>) -> Self {
        zones.truncate(if zones.len() < 2 { 0 } else { ZONES_MAX });
        Self { zones, doubt }
    }
}

fn names(zones: &[String]) -> String {
    zones[..zones.len().min(ZONES_MAX)].join(", ")
}

#[cfg(test)]
#[path = "zone_choice_tests.rs"]
mod tests;
