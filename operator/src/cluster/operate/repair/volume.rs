//! Finds out whether its volume is the reason why a pod has no node. Only reads.
//!
//! Invariant: a volume is missing only if it is local to one node, and no Node has that node's
//! label, name or host name. A Node that registers again gets a driver's label only later.

use kube::Client;

use super::{
    damage::{Damage, renewal},
    pin::{self, Pin},
};
use crate::{
    cluster::{
        input::StageInput,
        model::{
            obstacle::Obstacle,
            scheduling::{Demands, Fit, Node, ZONE},
        },
        observe::{
            nodes,
            objects::{Claim, persistent_volumes},
            pods::BrokerPod,
        },
        resources::relocation::recorded_zone,
    },
    crd::cluster::PodSettings,
};

const HOSTNAME: &str = "kubernetes.io/hostname";

/// The damage of the volume of an unschedulable pod, if one is proven.
pub(super) async fn diagnose<B>(
    input: &StageInput<'_, B>,
    pod: &BrokerPod,
    claim: &Claim,
) -> Option<Damage> {
    let client = &input.context.client;
    let name = claim.volume.as_ref()?;
    let volume = persistent_volumes(client).get(name).await.ok()?;
    let zone = pod
        .zone
        .as_deref()
        .filter(|it| !is_moving(input, claim, it));
    let misplaced = |present: &str| {
        let message = format!(
            "{} must run in the zone {}, but its volume {name} is in {present}. If the volume has \
             records, retain all PersistentVolumes, and create the cluster and its PVCs again, \
             with their zones in spec.zones in the order of the brokers. If the volume is new, \
             use a StorageClass with volumeBindingMode WaitForFirstConsumer, and ask for another \
             volume: {}",
            claim.pod,
            zone?,
            renewal(&input.cluster.names, claim),
        );
        Some(Obstacle::permanent("VolumeInOtherZone", message))
    };
    let obstacle = match pin::of(&volume.data["spec"], claim.first_node.as_deref())? {
        Pin::Zones(zones) if zones.contains(zone?) => None,
        Pin::Zones(zones) => misplaced(&Vec::from_iter(zones).join(", ")),
        Pin::Node { key, value } => {
            let Some(node) = node_of(client, claim, &key, &value).await.ok()? else {
                return Some(Damage::MissingVolume);
            };
            match node.label(ZONE) {
                Some(present) if zone.is_some_and(|it| it != present) => misplaced(present),
                _ => repelled(&input.cluster.pool_of(&pod.name).pod, &node, claim),
            }
        }
    };
    obstacle.map(Damage::NeedsPerson)
}

/// Whether a pod has this zone only because its StatefulSet moves there. The next pod is in the
/// zone of the volume again.
fn is_moving<B>(input: &StageInput<'_, B>, claim: &Claim, zone: &str) -> bool {
    let layout = input.observed.layout().unwrap_or_default();
    let broker = layout.broker_of(&input.cluster.names, &claim.pod);
    let recorded = broker.and_then(|broker| recorded_zone(claim, broker));
    recorded.is_some_and(|it| it != zone)
}

/// The Node that may have a local volume.
async fn node_of(
    client: &Client,
    claim: &Claim,
    key: &str,
    value: &str,
) -> kube::Result<Option<Node>> {
    for key in [key, HOSTNAME] {
        if let Some(node) = nodes::find(client, key, value, |_| true).await? {
            return Ok(Some(node));
        }
    }
    for name in claim.first_node.as_deref().into_iter().chain([value]) {
        if let Some(node) = nodes::get(client, name).await? {
            return Ok(Some(node));
        }
    }
    Ok(None)
}

/// The obstacle if the only node that has the volume does not take the pod.
fn repelled(pod: &PodSettings, node: &Node, claim: &Claim) -> Option<Obstacle> {
    if Demands::new(pod).fit(node) != Fit::Never {
        return None;
    }
    let name = node.name();
    let remedy = if node.is_out_of_service() {
        format!(
            "is out of service. If the machine comes back, remove that taint. Otherwise delete \
             the Node, and the volume counts as lost: kubectl delete node {name}"
        )
    } else {
        "has labels or taints that keep the pod away: change the node, or spec.pod".to_owned()
    };
    let message = format!(
        "the volume of {} is local to the node {name}, which {remedy}",
        claim.pod
    );
    Some(Obstacle::permanent("VolumeOnUnusableNode", message))
}
