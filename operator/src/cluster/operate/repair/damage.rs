//! The kinds of damage that keep a broker from serving.

use crate::cluster::{
    model::{discard, names::Names, obstacle::Obstacle},
    observe::objects::Claim,
};

/// A proven damage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Damage {
    /// The Node of the pod is deleted, or not ready and out of service.
    DeadNode,
    /// The volume or its PVC is deleted, or the volume is local to a deleted Node.
    MissingVolume,
    /// The broker cannot write to its volume.
    FailedDisk,
    /// The records are intact, and only a person can decide how the broker gets to them.
    NeedsPerson(Obstacle),
}

/// The commands with which a person gives a broker an empty volume.
pub(super) fn renewal(names: &Names, claim: &Claim) -> String {
    let namespace = names.namespace();
    let Claim { name, pod, .. } = claim;
    format!(
        "{} && kubectl -n {namespace} delete pvc {name} --wait=false && kubectl -n {namespace} \
         delete pod {pod}",
        discard::command(names, claim.volume.as_deref().unwrap_or_default())
    )
}
