//! The obstacles for deleted PVCs and PVs, with commands to paste. Pure.

use super::volume::Volume;
use crate::{
    cluster::model::{discard, names::Names, obstacle::Obstacle},
    crd::warnings::Warning,
};

const KEEP: &str = concat!(
    r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain","#,
    r#""claimRef":{"uid":null,"resourceVersion":null}}}"#
);

const RETAIN: &str = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
const RELEASE: &str = r#"{"metadata":{"finalizers":null}}"#;

fn list(volumes: &[&Volume], part: fn(&Volume) -> &str, separator: &str) -> String {
    let parts: Vec<_> = volumes.iter().map(|it| part(it)).collect();
    parts.join(separator)
}

fn keep(volumes: &[&Volume]) -> String {
    format!(
        "kubectl patch pv {} -p '{KEEP}'",
        list(volumes, |it| &it.name, " ")
    )
}

/// A deletion cannot be cancelled, but a PVC binds to a new PV with the old name and `claimRef`.
/// The disk stays mounted meanwhile.
fn recreate(volumes: &[&Volume]) -> String {
    let names = list(volumes, |it| &it.name, " ");
    format!(
        "kubectl patch pv {names} -p '{RETAIN}' && kubectl get pv {names} -o yaml >pv.yaml && \
         kubectl patch -f pv.yaml --type merge -p '{RELEASE}' && kubectl create -f pv.yaml"
    )
}

/// For the PVs of terminating PVCs, which are not deleted themselves. `next` is a pod that can be
/// deleted safely now.
pub(super) fn terminating(names: &Names, volumes: &[&Volume], next: Option<&str>) -> Obstacle {
    let outlook = if volumes.iter().any(|it| !it.is_retained) {
        format!(
            "The operator may not retain PVs, so the records go too, unless you first run: {}",
            keep(volumes)
        )
    } else if volumes.iter().all(|it| it.is_reserved()) {
        format!(
            "The PVs are retained, and each broker gets its own back. To give them up instead: {}",
            discard::command(names, &list(volumes, |it| &it.name, ","))
        )
    } else {
        format!(
            "The PV is retained, but the broker gets an empty one, unless you first run: {}",
            keep(volumes)
        )
    };
    let step = next.map_or_else(
        || "wait until all other brokers are ready and in sync".to_owned(),
        |pod| format!("kubectl -n {} delete pod {pod}", names.namespace()),
    );
    let message = format!(
        "the PVCs of {} are deleted and go with their pods; restarts and evictions are \
         suspended.\n{outlook}\nDelete these pods one at a time. Next: {step}",
        list(volumes, |it| &it.pod, ", ")
    );
    Obstacle::permanent("PvcTerminating", message)
}

/// For terminating PVs. The command names a few, so that it fits into a condition.
pub(super) fn deleted_volumes(volumes: &[&Volume]) -> Option<Obstacle> {
    let first = volumes.chunks(3).next()?;
    let message = format!(
        "the PVs of {} are deleted, and last only as long as their PVCs. Delete no PVC and no pod. \
         Create the PVs again while the brokers run: {}",
        list(first, |it| &it.pod, ", "),
        recreate(first),
    );
    Some(Obstacle::permanent("PvTerminating", message))
}

/// For a PV that waits for its next PVC.
pub(super) fn rebinding(volume: &Volume) -> Obstacle {
    let Volume { name, pod, .. } = volume;
    let message = format!("{pod} waits for a new PVC; its records are on the PV {name}");
    Obstacle::temporary("RebindingVolumes", message)
}

/// For a PV that the next PVC does not get without help.
pub(super) fn cannot_rebind(names: &Names, volume: &Volume, remedy: &str) -> Obstacle {
    let Volume { name, pod, .. } = volume;
    let message = format!(
        "the PV {name} has the records of {pod}, whose new PVC has another volume. {remedy}, then \
         delete that PVC and the pod. To give up the old PV instead: {}",
        discard::command(names, name)
    );
    Obstacle::permanent("CannotRebindVolume", message)
}

/// For the saved PVs of an earlier cluster, if the PVCs of a new one have got other volumes.
pub(super) fn passed_over(names: &Names, volumes: &[&Volume]) -> Option<Obstacle> {
    let first = volumes.first()?;
    let message = format!(
        "{} PVs have the records of an earlier cluster of this name, such as {} ({}) for {}, but \
         the new PVCs have other volumes. Delete this KafkaCluster and its empty PVCs, and apply \
         it with the earlier storage and zones. To start empty instead: {}",
        volumes.len(),
        first.name,
        first.spec["capacity"]["storage"].as_str().unwrap_or("?"),
        first.pod,
        discard::command(names, &first.quorum.as_ref()?.cluster_id)
    );
    Some(Obstacle::permanent("CannotRebindVolume", message))
}

/// For a PV that the operator may not retain in advance.
pub(super) fn cannot_retain(volume: &Volume) -> Obstacle {
    let message = format!(
        "cannot retain PersistentVolume {}. Set the chart's values nodes.read and volumes.replace \
         to true, or remove spec.storage.retainPersistentVolumes",
        volume.name
    );
    Obstacle::permanent("WriteRefused", message)
}

/// The same if only the default asks for that.
pub(super) fn not_retained() -> Warning {
    let message = "the operator may not retain PVs, so a deleted PVC can take its records with it. \
                   Set the chart's values nodes.read and volumes.replace to true. If the \
                   StorageClass retains them, set spec.storage.retainPersistentVolumes to false";
    Warning::new("VolumesNotRetained", message)
}
