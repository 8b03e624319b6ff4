//! The obstacles for deleted PVCs and PVs, with commands to paste. Pure.

use super::volume::Volume;
use crate::cluster::model::{discard, names::Names, obstacle::Obstacle};

const KEEP: &str = concat!(
    r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain","#,
    r#""claimRef":{"uid":null,"resourceVersion":null}}}"#
);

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

/// For the PVs of terminating PVCs. `next` is a pod that can be deleted safely now.
pub(super) fn terminating(names: &Names, volumes: &[&Volume], next: Option<&str>) -> Obstacle {
    let outlook = if volumes.iter().any(|it| it.is_terminating) {
        format!(
            "The PVs are deleted too, so each broker gets an empty volume and replicates its \
             partitions. First save the way to the old disks: kubectl get pv {} -o yaml",
            list(volumes, |it| &it.name, " ")
        )
    } else if volumes.iter().any(|it| !it.is_retained) {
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

/// For terminating PVs whose PVCs are intact.
pub(super) fn deleted_volumes(names: &Names, volumes: &[&Volume]) -> Option<Obstacle> {
    let (pod, namespace) = (&volumes.first()?.pod, names.namespace());
    let message = format!(
        "the PVs of {} are deleted, and last only as long as their PVCs. Save the way to the \
         disks: kubectl get pv {} -o yaml\nThen replace one volume at a time, each when its \
         partitions are in sync on other brokers: kubectl -n {namespace} delete pvc data-{pod} \
         --wait=false && kubectl -n {namespace} delete pod {pod}",
        list(volumes, |it| &it.pod, ", "),
        list(volumes, |it| &it.name, " "),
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

/// For a PV that the operator may not retain in advance.
pub(super) fn cannot_retain(volume: &Volume) -> Obstacle {
    let message = format!(
        "cannot retain PersistentVolume {}. Set the chart's values nodes.read and volumes.replace \
         to true, or remove spec.storage.retainPersistentVolumes",
        volume.name
    );
    Obstacle::permanent("WriteRefused", message)
}
