//! The places where a StorageClass creates volumes. Pure.

use std::collections::BTreeSet;

use k8s_openapi::api::{
    core::v1::{NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, TopologySelectorTerm},
    storage::v1 as storage,
};

use super::{
    obstacle::Obstacle,
    scheduling::{Node, listed_zones, selects},
};

/// Provisioners whose volumes can be used only in one zone, or on one node.
const PINNING: [&str; 10] = [
    "disk.csi.azure.com",
    "ebs.csi.aws.com",
    "ebs.csi.eks.amazonaws.com",
    "kubernetes.io/aws-ebs",
    "kubernetes.io/azure-disk",
    "kubernetes.io/gce-pd",
    "local.csi.openebs.io",
    "pd.csi.storage.gke.io",
    "topolvm.io",
    "zfs.csi.openebs.io",
];

/// A StorageClass.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct StorageClass {
    /// Its name.
    pub name: String,
    /// Whether a PVC gets its volume before its pod has a node.
    pub binds_immediately: bool,
    /// Whether its volumes may grow.
    pub can_expand: bool,
    /// The zones of its `allowedTopologies`, if these list zones.
    pub zones: Option<BTreeSet<String>>,
    /// Whether each volume is known to be tied to one zone.
    is_zonal: bool,
    /// Its `allowedTopologies`.
    topologies: Option<NodeSelector>,
}

impl From<storage::StorageClass> for StorageClass {
    fn from(class: storage::StorageClass) -> Self {
        let terms = class.allowed_topologies.into_iter().flatten();
        let node_selector_terms: Vec<_> = terms.map(term).collect();
        let topologies = (!node_selector_terms.is_empty()).then_some(NodeSelector {
            node_selector_terms,
        });
        // Azure's disks of the kinds `Premium_ZRS` and `StandardSSD_ZRS` serve all zones.
        let mut parameters = class.parameters.iter().flatten();
        let is_redundant = parameters.any(|(_, value)| value.to_uppercase().ends_with("_ZRS"));
        Self {
            name: class.metadata.name.unwrap_or_default(),
            binds_immediately: class.volume_binding_mode.as_deref() != Some("WaitForFirstConsumer"),
            can_expand: class.allow_volume_expansion == Some(true),
            zones: topologies.as_ref().and_then(listed_zones),
            is_zonal: PINNING.contains(&class.provisioner.as_str()) && !is_redundant,
            topologies,
        }
    }
}

fn term(topology: TopologySelectorTerm) -> NodeSelectorTerm {
    let rules = topology.match_label_expressions.into_iter().flatten();
    let rules = rules.map(|rule| NodeSelectorRequirement {
        key: rule.key,
        operator: "In".to_owned(),
        values: Some(rule.values),
    });
    NodeSelectorTerm {
        match_expressions: Some(rules.collect()),
        match_fields: None,
    }
}

impl StorageClass {
    /// Whether a pod on this node can get a volume.
    pub fn serves(&self, node: &Node) -> bool {
        self.topologies.as_ref().is_none_or(|it| selects(it, node))
    }

    /// Whether it may create a volume in this zone.
    pub fn allows_zone(&self, zone: &str) -> bool {
        self.zones.as_ref().is_none_or(|zones| zones.contains(zone))
    }

    /// Whether it chooses the place of a volume without regard to the pod's zone. That is harmless
    /// if all zones can use the volume.
    pub fn ignores(&self, zones: &[String]) -> bool {
        let has_no_choice = self.zones.as_ref().is_some_and(|it| it.len() == 1);
        self.binds_immediately && !zones.is_empty() && !has_no_choice
    }

    /// Why pods in these zones could not use new volumes of this class, if that is certain.
    pub fn objection(&self, zones: &[String]) -> Option<Obstacle> {
        let name = &self.name;
        if let Some(zone) = zones.iter().find(|zone| !self.allows_zone(zone)) {
            let message = format!(
                "the allowedTopologies of the StorageClass {name} lack the zone {zone}, so its \
                 brokers would get no volumes: change spec.zones or spec.storage.class"
            );
            return Some(Obstacle::permanent("ZoneNotInStorageClass", message));
        }
        (self.is_zonal && self.ignores(zones)).then(|| {
            let message = format!(
                "the StorageClass {name} binds immediately, so it may put a volume into another \
                 zone than its broker: set spec.storage.class to a class with volumeBindingMode \
                 WaitForFirstConsumer"
            );
            Obstacle::permanent("ImmediateBinding", message)
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn objection(class: &Value, zones: &[&str]) -> Option<&'static str> {
        let class: storage::StorageClass = from_value(class.clone()).unwrap();
        let zones: Vec<String> = zones.iter().map(|zone| (*zone).to_owned()).collect();
        Some(StorageClass::from(class).objection(&zones)?.reason)
    }

    #[test]
    fn immediate_binding_is_refused_only_for_volumes_that_stay_in_one_zone() {
        let mut disk = json!({ "provisioner": "disk.csi.azure.com" });
        assert_eq!(objection(&disk, &["a", "b"]), Some("ImmediateBinding"));
        assert_eq!(objection(&disk, &["a"]), Some("ImmediateBinding"));
        assert_eq!(objection(&disk, &[]), None);
        disk["parameters"] = json!({ "skuName": "Premium_ZRS" });
        assert_eq!(objection(&disk, &["a", "b"]), None);
        let ceph = json!({ "provisioner": "rbd.csi.ceph.com", "volumeBindingMode": "Immediate" });
        assert_eq!(objection(&ceph, &["a", "b"]), None);
        let late = json!({
            "provisioner": "ebs.csi.aws.com", "volumeBindingMode": "WaitForFirstConsumer",
        });
        assert_eq!(objection(&late, &["a", "b"]), None);
    }

    #[test]
    fn a_class_for_one_zone_serves_only_that_zone() {
        let rule = json!({ "key": "topology.ebs.csi.aws.com/zone", "values": ["a"] });
        let class = json!({
            "provisioner": "ebs.csi.aws.com",
            "allowedTopologies": [{ "matchLabelExpressions": [rule] }],
        });
        assert_eq!(objection(&class, &["a"]), None);
        let both = objection(&class, &["a", "b"]);
        assert_eq!(both, Some("ZoneNotInStorageClass"));
    }
}
