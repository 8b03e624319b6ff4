//! The metadata of objects that outlive a KafkaCluster if its PVCs do.

use serde_json::Value;

use crate::kubernetes::manifest::{Manifest, Origin};

/// Names the cluster of an object that has no owner and has lost its labels.
pub(crate) const GENERATED_FOR: &str = "kafka.odradek.io/generated-for";

/// Takes the owner from the object of a manifest.
pub(crate) fn retained(mut manifest: Manifest, origin: &Origin) -> Manifest {
    let metadata = &mut manifest.document["metadata"];
    mark_retained(metadata, origin);
    if let Some(metadata) = metadata.as_object_mut() {
        metadata.remove("ownerReferences");
    }
    manifest
}

/// Adds the annotations of an object that may have no owner.
pub(crate) fn mark_retained(metadata: &mut Value, origin: &Origin) {
    let annotations = &mut metadata["annotations"];
    annotations[GENERATED_FOR] = origin.owner["name"].clone();
    // Argo CD may take an object with the `instance` label and without an owner for its own.
    annotations["argocd.argoproj.io/sync-options"] = "Prune=false,Delete=false".into();
    annotations["argocd.argoproj.io/compare-options"] = "IgnoreExtraneous".into();
}
