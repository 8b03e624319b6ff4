//! The names, labels and annotations of the new resources.

use anyhow::ensure;
use serde_json::{Map, Value, json};

use super::{
    bounds,
    source::{Field, Source, put},
};

/// The label that ties a resource to a Kafka.
pub(super) const CLUSTER_LABEL: &str = "strimzi.io/cluster";

/// The fields of `metadata` that describe a stored object, and no wish of its author.
const STORED: [&str; 7] = [
    "creationTimestamp",
    "finalizers",
    "generation",
    "managedFields",
    "resourceVersion",
    "selfLink",
    "uid",
];

/// The labels and annotations that the result expresses in other ways.
const EXPRESSED: [&str; 7] = [
    CLUSTER_LABEL,
    "strimzi.io/kraft",
    "strimzi.io/managed",
    "strimzi.io/next-node-ids",
    "strimzi.io/node-pools",
    "strimzi.io/use-connector-resources",
    "kubectl.kubernetes.io/last-applied-configuration",
];

/// The beginnings of keys by which a deployment tool would claim a resource, and then prune it.
const CLAIMS: [&str; 9] = [
    "app.kubernetes.io/instance",
    "app.kubernetes.io/managed-by",
    "applyset.kubernetes.io/",
    "argocd.argoproj.io/instance",
    "argocd.argoproj.io/tracking-id",
    "helm.sh/chart",
    "helm.toolkit.fluxcd.io/name",
    "kustomize.toolkit.fluxcd.io/name",
    "meta.helm.sh/",
];

/// The new KafkaCluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) name: &'a str,
    pub(super) namespace: Option<&'a str>,
}

impl Target<'_> {
    pub(super) fn check(self) -> anyhow::Result<()> {
        let name = self.name;
        ensure!(
            is_name(name)
                && name.len() <= 40
                && !name.contains('.')
                && name.starts_with(char::is_alphabetic),
            "a KafkaCluster cannot have the name {name:?}: set --name to at most 40 lower case \
             letters, digits and hyphens, with a letter first"
        );
        Ok(())
    }

    /// The resource that replaces `source`.
    pub(super) fn resource(self, source: &Source, kind: &str, name: &str, spec: Value) -> Value {
        let mut metadata = of_resource(source);
        metadata["name"] = name.into();
        put(
            &mut metadata,
            "namespace",
            self.namespace.or_else(|| source.namespace()),
        );
        if source
            .namespace()
            .is_some_and(|it| metadata["namespace"] != it)
        {
            source.root().at("metadata.namespace").note(
                "the result is in the cluster's namespace. Others need spec.allowedNamespaces",
            );
        }
        let api = "kafka.odradek.io/v1alpha1";
        let mut resource = json!({ "apiVersion": api, "kind": kind, "metadata": metadata });
        resource["spec"] = spec;
        if !source.is_refused()
            && let Err(mistake) = bounds::check(&resource)
        {
            source.root().refuse(&mistake);
        }
        resource
    }
}

/// Whether Kubernetes accepts a name for a Secret or a custom resource.
pub(crate) fn is_name(text: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    let is_label =
        |it: &str| !it.is_empty() && it.trim_matches('-') == it && it.chars().all(is_allowed);
    text.len() <= 253 && text.split('.').all(is_label)
}

/// Reads all but `spec`, and returns the labels and annotations that stay.
pub(super) fn of_resource(source: &Source) -> Value {
    let root = source.root();
    let mut kept = json!({});
    let metadata = root.get("metadata");
    for field in ["apiVersion", "kind", "status"]
        .map(|it| root.get(it))
        .into_iter()
        .chain(STORED.map(|it| metadata.get(it)))
    {
        field.settle();
    }
    metadata
        .get("ownerReferences")
        .discard("the owner would delete the new resource");
    for field in ["name", "namespace"].map(|it| metadata.get(it)) {
        if field
            .text()
            .is_some_and(|it| !it.is_empty() && !is_name(&it))
        {
            field.refuse("use lower case letters, digits, hyphens and dots");
        }
    }
    for map in ["labels", "annotations"] {
        for (key, field) in metadata.get(map).entries() {
            if EXPRESSED.contains(&key) {
                field.settle();
            } else if key == "strimzi.io/pause-reconciliation" && field.flag() == Some(true) {
                field.refuse("Strimzi may not have applied this spec: check it, and end the pause");
            } else if key.starts_with("strimzi.io/") {
                field.discard("only Strimzi reads it");
            } else if CLAIMS.iter().any(|it| key.starts_with(it)) {
                field.discard("your deployment tool sets it, and may prune a resource that has it");
            } else {
                kept[map][key] = field.text().into();
            }
        }
    }
    kept
}

/// The labels and annotations for objects that the operator creates.
pub(super) fn of_objects(metadata: &Field<'_>) -> Value {
    let mut kept = json!({});
    for map in ["labels", "annotations"] {
        for (key, field) in metadata.get(map).entries() {
            let word = key.strip_prefix("app.kubernetes.io/");
            if matches!(word, Some("name" | "instance" | "component" | "managed-by")) {
                field.discard("the operator sets it");
            } else {
                kept[map][key] = field.text().into();
            }
        }
    }
    kept
}

/// Adds the entries of a map to the map `object[key]`. Existing entries win.
pub(super) fn extend(object: &mut Value, key: &str, more: &Value) {
    let maps = [more, &object[key]]
        .into_iter()
        .filter_map(Value::as_object);
    let merged: Map<_, _> = maps.flat_map(Map::clone).collect();
    put(object, key, merged);
}

/// Adds labels and annotations to those of an object.
pub(super) fn merge(object: &mut Value, more: &Value) {
    for map in ["labels", "annotations"] {
        extend(object, map, &more[map]);
    }
}
