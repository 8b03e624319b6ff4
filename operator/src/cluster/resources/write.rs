//! The requests with which the operator changes objects.

use serde_json::Value;

use crate::kubernetes::manifest::{Kind, Manifest};

/// One request that changes something.
#[derive(Debug, Clone, PartialEq)]
pub enum Write {
    /// Creates an object, or updates it to match the manifest.
    Apply(Manifest),
    /// Creates a Service with the node ports that it had, unless Kubernetes refuses them.
    Reclaim {
        /// The Service with these ports.
        wished: Manifest,
        /// The Service with only the specified ones.
        otherwise: Manifest,
    },
    /// Writes the cluster id to the cluster's Secret, and keeps the other entries.
    CopyClusterId {
        /// The uid of the Secret: no other Secret of that name is written.
        uid: String,
        /// The id on the PVCs.
        cluster_id: String,
    },
    /// Changes the size that a PVC requests.
    Resize {
        /// The name of its PVC.
        claim: String,
        /// The new size.
        size: String,
    },
    /// Changes labels and annotations of a PVC.
    LabelClaim {
        /// Its name.
        claim: String,
        /// The merge patch.
        patch: Value,
    },
    /// Changes labels and annotations of a broker's pod.
    LabelPod {
        /// Its name.
        name: String,
        /// The merge patch.
        patch: Value,
    },
    /// Changes single fields: those that an apply would keep, or the ports of a held object.
    Revert {
        /// The kind of the object.
        kind: Kind,
        /// Its name.
        name: String,
        /// The merge patch.
        patch: Value,
    },
    /// Deletes an object of ours that is not wanted any more.
    Delete {
        /// Its kind.
        kind: Kind,
        /// Its name.
        name: String,
        /// Its uid: no other object of that name is deleted.
        uid: String,
    },
    /// Deletes a pod that cannot start or join, so that it is recreated from the current template.
    ReplacePod {
        /// Its name.
        name: String,
        /// Its uid.
        uid: String,
    },
}

impl Write {
    /// The object that this write makes agree with its manifest, if it does that.
    pub(crate) fn updated(&self) -> Option<(Kind, &String)> {
        match self {
            Self::Apply(Manifest { kind, name, .. })
            | Self::Reclaim {
                wished: Manifest { kind, name, .. },
                ..
            }
            | Self::Revert { kind, name, .. } => Some((*kind, name)),
            _ => None,
        }
    }
}
