//! Compares the zone and the class of each volume with the specification, and chooses the zones in
//! which the pods of each StatefulSet may run. Pure.
//!
//! Invariant: a broker that restarts can reach its volume, also while its StatefulSet moves to
//! another zone. The only exception is the time in which another broker of that StatefulSet waits
//! for a new volume: the template then names only the new zone.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    cluster::{
        model::{
            pools::Pool,
            roster::Roster,
            scheduling::ZONE,
            task::Task,
            validate::ValidCluster,
            zones::{Layout, REPLACE_VOLUMES, RetainedVolumes},
        },
        observe::objects::{Claim, Observed, annotation},
    },
    kubernetes::manifest::{Kind, Manifest},
};

/// A broker with its volume.
#[derive(Debug, Clone)]
pub(crate) struct Volume<'a> {
    pub(crate) broker: usize,
    pub(crate) claim: &'a Claim,
    /// The zone of the volume, if the broker should be in another one.
    pub(crate) wrong_zone: Option<String>,
    /// Whether the specification names another class.
    pub(crate) has_wrong_class: bool,
}

impl Volume<'_> {
    pub(crate) const fn is_outdated(&self) -> bool {
        self.wrong_zone.is_some() || self.has_wrong_class
    }
}

/// The zone of a broker's volume. A PVC without the quorum is new, and its annotation is only a
/// copy from the template.
pub(crate) fn recorded_zone(claim: &Claim, broker: usize) -> Option<String> {
    claim.quorum.as_ref()?;
    claim.range()?.zone(broker).map(str::to_owned)
}

/// The pool of a node, unless it was removed.
pub(crate) fn pool_of<'a>(
    cluster: &'a ValidCluster,
    layout: &Layout,
    id: usize,
) -> Option<&'a Pool> {
    cluster.pools.get(&layout.range_of(id)?.pool)
}

/// All volumes, also those of brokers that have left, compared with `layout`.
pub(crate) fn volumes<'a>(
    cluster: &ValidCluster,
    observed: &'a Observed,
    layout: &Layout,
) -> Vec<Volume<'a>> {
    let persistent = observed.volumes().filter(|it| !it.is_ephemeral());
    let volumes = persistent.filter_map(|claim| {
        let broker = layout.broker_of(&cluster.names, &claim.pod)?;
        let class = pool_of(cluster, layout, broker).and_then(|it| it.storage.class.as_ref());
        let is_wrong = |zone: &String| layout.target_of(broker).is_some_and(|it| it != zone);
        Some(Volume {
            broker,
            claim,
            wrong_zone: recorded_zone(claim, broker).filter(is_wrong),
            has_wrong_class: class.is_some() && claim.class.as_ref() != class,
        })
    });
    volumes.collect()
}

/// The zones in which the volumes of the chosen nodes are. A StatefulSet without any keeps its
/// entry of `layout`. One with volumes in two zones gets a specified zone, if it has one.
pub(crate) fn actual(
    cluster: &ValidCluster,
    observed: &Observed,
    layout: &Layout,
    is_chosen: impl Fn(usize) -> bool,
) -> Layout {
    let volumes = volumes(cluster, observed, layout).into_iter();
    let used = volumes.filter(|it| it.claim.task != Some(Task::Left) && is_chosen(it.broker));
    let zones = used.filter_map(|it| Some((it.broker, recorded_zone(it.claim, it.broker)?)));
    let mut zones: Vec<_> = zones.collect();
    zones.sort_by_key(|(id, zone)| {
        let specified = pool_of(cluster, layout, *id).and_then(|it| it.zones.as_ref());
        specified.is_some_and(|it| it.contains(zone))
    });
    let zones = zones.iter();
    zones.fold(layout.clone(), |it, (id, zone)| it.with_zone(*id, zone))
}

/// The zones that the brokers are moving to, or have. `None` for a new cluster.
pub(crate) fn target(cluster: &ValidCluster, observed: &Observed) -> Option<Layout> {
    let layout = observed.layout()?;
    // A PVC knows only its own zone: other brokers may have moved since it was created.
    let has_only_claims = |id| {
        layout.range_of(id).is_some_and(|range| {
            let mut sets = range.first_ids().map(|id| range.set(&cluster.names, id));
            !sets.any(|it| observed.sets.contains_key(&it))
        })
    };
    Some(actual(cluster, observed, &layout, has_only_claims).with_pools(&cluster.pools))
}

/// The same layout, which also knows the volumes that are still in other zones.
pub(crate) fn with_volumes(cluster: &ValidCluster, observed: &Observed, layout: Layout) -> Layout {
    let volumes = volumes(cluster, observed, &layout).into_iter();
    let elsewhere = volumes.filter_map(|it| Some((it.broker, it.wrong_zone?)));
    layout.with_brokers_in(elsewhere.collect())
}

/// Whether volumes may be replaced. They may not if a KafkaCluster has differed from its retained
/// volumes since it was created: that may be an old file, and no wish to copy all records.
pub(crate) fn may_replace(cluster: &ValidCluster, observed: &Observed) -> bool {
    let mut sets = observed.sets.values();
    if cluster.retained_volumes == RetainedVolumes::Replace
        || sets.any(|set| annotation(set, REPLACE_VOLUMES).is_some())
    {
        return true;
    }
    let Some(layout) = target(cluster, observed) else {
        return true;
    };
    let mut used = volumes(cluster, observed, &layout);
    used.retain(|it| layout.stays(&cluster.pools, it.broker));
    let has_zones = cluster.pools.used().all(|it| layout.fits(it));
    used.is_empty() || has_zones && !used.iter().any(Volume::is_outdated)
}

/// The zones in which the pods of this StatefulSet must be able to run. Empty without zones.
pub(crate) fn zones_of_set(roster: &Roster, observed: &Observed, set: &str) -> BTreeSet<String> {
    let mut zones = BTreeSet::new();
    for node in roster.nodes().iter().filter(|it| it.set == set) {
        let zone = node.zone.as_deref();
        if zone == roster.layout().target_of(node.id) && awaits_volume(observed, &node.pod) {
            return zone.map(str::to_owned).into_iter().collect();
        }
        zones.extend(zone.map(str::to_owned));
    }
    zones
}

/// Whether the node of this pod will decide the zone of a new volume. With `Immediate` binding, a
/// new PVC has its volume before its pod has a node.
fn awaits_volume(observed: &Observed, pod: &str) -> bool {
    let mut pods = observed.pods.iter();
    let has_node = pods.any(|it| it.name == pod && it.node.is_some());
    observed.claim(pod).is_none_or(|claim| {
        let is_new = claim.quorum.is_none() || claim.task == Some(Task::Fill);
        !claim.has_volume || is_new && !has_node
    })
}

/// Adapts a newly built StatefulSet to the volumes that exist. Other objects stay as they are.
pub(crate) fn adjust(
    cluster: &ValidCluster,
    observed: &Observed,
    mut manifest: Manifest,
) -> Manifest {
    if manifest.kind == Kind::StatefulSet {
        let set = &mut manifest.document;
        let zones = zones_of_set(&cluster.roster, observed, &manifest.name);
        confine(set, &zones);
        if may_replace(cluster, observed) {
            set["metadata"]["annotations"][REPLACE_VOLUMES] = "true".into();
        }
    }
    manifest
}

/// Lets the pods of a newly built StatefulSet run in these zones, in place of its own zone.
fn confine(set: &mut Value, zones: &BTreeSet<String>) {
    let pod = &mut set["spec"]["template"]["spec"];
    match Vec::from_iter(zones)[..] {
        [] => return,
        [zone] => {
            pod["nodeSelector"][ZONE] = json!(zone);
            return;
        }
        _ => {}
    }
    if let Some(selector) = pod["nodeSelector"].as_object_mut() {
        selector.remove(ZONE);
    }
    let required = "requiredDuringSchedulingIgnoredDuringExecution";
    let terms = &mut pod["affinity"]["nodeAffinity"][required]["nodeSelectorTerms"];
    let mut each = terms.as_array().cloned().unwrap_or_default();
    if each.is_empty() {
        each.push(json!({}));
    }
    // A node needs to match only one term, so each term gets the rule.
    for term in &mut each {
        let rules = term["matchExpressions"].as_array().cloned();
        let mut rules = rules.unwrap_or_default();
        rules.push(json!({ "key": ZONE, "operator": "In", "values": zones }));
        term["matchExpressions"] = rules.into();
    }
    *terms = each.into();
}

/// Whether [`adjust`] with these zones has made the template of this StatefulSet.
pub(crate) fn is_confined(set: &Value, zones: &BTreeSet<String>) -> bool {
    let selected = set["spec"]["template"]["spec"]["nodeSelector"][ZONE].as_str();
    match Vec::from_iter(zones)[..] {
        [] => true,
        [zone] => selected == Some(zone),
        _ => selected.is_none(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_zones_narrow_each_term_of_the_specified_affinity() {
        let pool = json!({ "key": "pool", "operator": "Exists" });
        let name = json!([{ "key": "metadata.name", "operator": "In", "values": ["n"] }]);
        let with_terms = |selector: Value, terms: Value| {
            json!({ "spec": { "template": { "spec": {
                "nodeSelector": selector,
                "affinity": { "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": {
                    "nodeSelectorTerms": terms,
                }}},
            }}}})
        };
        let mut set = with_terms(
            json!({ ZONE: "y", "disk": "fast" }),
            json!([{ "matchExpressions": [pool] }, { "matchFields": name }]),
        );
        let zones = BTreeSet::from(["x".to_owned(), "y".to_owned()]);
        assert!(!is_confined(&set, &zones));
        confine(&mut set, &zones);
        let zone = json!({ "key": ZONE, "operator": "In", "values": ["x", "y"] });
        let terms = json!([
            { "matchExpressions": [pool, zone] },
            { "matchFields": name, "matchExpressions": [zone] },
        ]);
        assert_eq!(set, with_terms(json!({ "disk": "fast" }), terms));
        assert!(is_confined(&set, &zones));
    }
}
