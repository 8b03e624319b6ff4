//! Checks whether the next pod fits the node of the present one.
//!
//! If it does not, a local volume makes that final. With any other volume the scheduler decides.

use serde::Deserialize;
use serde_json::Value;

use super::{
    Pods, PreflightFailure,
    amounts::{amount, resources},
    items, text,
};
use crate::{
    cluster::model::scheduling::{Demands, Fit, Node},
    crd::cluster::PodSettings,
    kubernetes::difference::thousandths,
};

/// Where the next pod can run.
#[derive(Debug)]
pub(super) enum NodeChoice {
    Same,
    /// On another node that meets these terms of the volume's node affinity.
    Elsewhere(Value),
}

pub(super) async fn check(
    pods: &Pods<'_>,
    new: &Value,
    settings: &PodSettings,
    volume: Option<&str>,
) -> Result<NodeChoice, PreflightFailure> {
    let name = text(&pods.old["spec"]["nodeName"]);
    let Some(document) = pods.get("/api/v1/nodes", name).await? else {
        return Ok(NodeChoice::Same);
    };
    let node = Node::deserialize(&document).map_err(kube::Error::SerdeError)?;
    let fit = Demands::new(settings).fit(&node);
    let lack = match fit {
        Fit::Never => {
            "does not match the nodeSelector, affinity or tolerations of spec.pod".to_owned()
        }
        Fit::Later => "is cordoned or not ready".to_owned(),
        Fit::Now => match shortage(pods, new, &document).await? {
            Some(resource) => format!("has too little free {resource} for spec.resources"),
            None => return Ok(NodeChoice::Same),
        },
    };
    let volume = pods
        .get("/api/v1/persistentvolumes", volume.unwrap_or_default())
        .await?;
    let volume = volume.unwrap_or_default();
    let terms = &volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"];
    if !is_local(terms, &node) {
        return Ok(NodeChoice::Elsewhere(terms.clone()));
    }
    let cause = format!("its volume is on the node {name}, which {lack}");
    Err(match fit {
        Fit::Later => PreflightFailure::Unschedulable(cause),
        Fit::Never | Fit::Now => {
            PreflightFailure::Refused(format!("{cause}. Change the spec or the node"))
        }
    })
}

/// Whether each term allows only this node.
fn is_local(terms: &Value, node: &Node) -> bool {
    let names = [Some(node.name()), node.label("kubernetes.io/hostname")];
    let pins = |rule: &Value| {
        rule["operator"] == "In" && items(&rule["values"]).all(|it| names.contains(&it.as_str()))
    };
    let has_pin = |it: &Value| {
        items(&it["matchExpressions"])
            .chain(items(&it["matchFields"]))
            .any(pins)
    };
    terms.is_array() && items(terms).all(has_pin)
}

/// A resource of which the node has too little. Pods of a lower priority would be preempted.
async fn shortage<'a>(
    pods: &Pods<'_>,
    new: &'a Value,
    node: &Value,
) -> Result<Option<&'a str>, PreflightFailure> {
    let mut grown = resources(new);
    grown.retain(|it| amount(&pods.old, "requests", it) < amount(new, "requests", it));
    let lacking = |others: &[Value]| {
        grown.iter().copied().find(|resource| {
            let all = others
                .iter()
                .chain([new])
                .map(|it| amount(it, "requests", resource));
            let allocatable = thousandths(&node["status"]["allocatable"][resource]).unwrap_or(0);
            allocatable < all.fold(0, i128::saturating_add)
        })
    };
    if grown.is_empty() || lacking(&[]).is_some() {
        return Ok(lacking(&[]));
    }
    let name = text(&node["metadata"]["name"]);
    let fields = format!("spec.nodeName={name},status.phase!=Succeeded,status.phase!=Failed");
    let mut others = pods.list("/api/v1/pods", &fields).await?;
    let priority = |pod: &Value| pod["spec"]["priority"].as_i64();
    let own = priority(new).or_else(|| priority(&pods.old));
    others.retain(|it| it["metadata"]["uid"] != pods.old["metadata"]["uid"] && own <= priority(it));
    Ok(lacking(&others))
}
