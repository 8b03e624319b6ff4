//! Finds the damage of a broker that is not ready. Only reads.
//!
//! Invariant: a request that fails or is forbidden proves nothing. A node that is only silent is
//! not dead: its broker may still write to the volume.

use kube::Client;
use serde_json::Value;

use super::{damage::Damage, volume};
use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        model::{obstacle::Obstacle, scheduling::OUT_OF_SERVICE},
        observe::{
            addresses::admin_address,
            objects::{Claim, nodes},
            pods::BrokerPod,
        },
    },
};

/// The damage of this pod, if one is proven.
pub(super) async fn diagnose<B: Brokers>(
    input: &StageInput<'_, B>,
    pod: &BrokerPod,
    claim: Option<&Claim>,
) -> Option<Damage> {
    let context = input.context;
    if pod.ready {
        return None;
    }
    if let Some(node) = &pod.node
        && is_dead(&context.client, node).await
    {
        return Some(Damage::DeadNode);
    }
    if pod.terminating || pod.is_on_silent_node() {
        return None;
    }
    // A pod that already has a node waits for the mount of a deleted volume for ever.
    if pod.running_since.is_none() && claim.is_some_and(|claim| claim.is_lost) {
        return Some(Damage::MissingVolume);
    }
    if pod.is_unschedulable() {
        return match claim {
            Some(claim) => volume::diagnose(input, pod, claim).await,
            None => Some(Damage::MissingVolume),
        };
    }
    let (said, has_failed) = if let Some(stuck) = &pod.stuck {
        let line = stuck.message.lines().last()?;
        let errors = ["Input/output error", "Read-only file system", NO_SPACE];
        let is_disk_error = errors.iter().any(|error| line.contains(error));
        let blames_volume = is_disk_error && line.contains("/var/lib/odradek");
        (line.to_owned(), blames_volume)
    } else {
        let address = pod.running_since.and_then(|_| admin_address(pod))?;
        let said = context.brokers.readiness(&address).await.ok()?;
        let has_failed = said.contains(" has failed: ");
        (said, has_failed)
    };
    has_failed.then(|| disk_damage(pod, &said))
}

const NO_SPACE: &str = "No space left";

/// A full disk needs a larger volume, not an empty one.
fn disk_damage(pod: &BrokerPod, said: &str) -> Damage {
    if !said.contains(NO_SPACE) {
        return Damage::FailedDisk;
    }
    let name = &pod.name;
    let message = format!(
        "the volume of {name} is full: raise spec.storage.size, and delete the pod {name} when \
         its volume has grown"
    );
    Damage::NeedsPerson(Obstacle::permanent("VolumeFull", message))
}

async fn is_dead(client: &Client, node: &str) -> bool {
    match nodes(client).get_opt(node).await {
        Ok(Some(node)) => {
            let is_ready = |it: &Value| it["type"] == "Ready" && it["status"] == "True";
            items(&node.data["spec"]["taints"])
                .iter()
                .any(|it| it["key"] == OUT_OF_SERVICE)
                && !items(&node.data["status"]["conditions"])
                    .iter()
                    .any(is_ready)
        }
        Ok(None) => true,
        Err(_) => false,
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or_default(Vec::as_slice)
}
