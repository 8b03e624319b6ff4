//! Reads the nodes. A Kubernetes may have thousands, so no function keeps a list of them.

use std::ops::ControlFlow;

use kube::{
    Client,
    api::{GetParams, ListParams},
    core::Request,
};

use crate::{
    cluster::model::{
        scheduling::{Demands, Fit, Node, ZONE},
        zone_choice::{Choice, Survey},
    },
    crd::cluster::PodSettings,
    kubernetes::pages,
};

const NODES: &str = "/api/v1/nodes";

/// Whether a zone has a node for the brokers' pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZoneNodes {
    /// A node takes the pods.
    Usable,
    /// Some nodes would take the pods, but all of these are cordoned or not ready.
    Unavailable,
    /// No node takes the pods. An autoscaler may still add one.
    None,
    /// The operator may not read nodes, or the request has failed.
    Unknown,
}

/// Whether this zone has a node that takes pods with these settings.
pub async fn zone_nodes(client: &Client, pod: &PodSettings, zone: &str) -> ZoneNodes {
    let demands = Demands::new(pod);
    let mut best = Fit::Never;
    let is_usable = |node: &Node| {
        best = best.max(demands.fit(node));
        best == Fit::Now
    };
    match find(client, ZONE, zone, is_usable).await {
        Ok(Some(_)) => ZoneNodes::Usable,
        Ok(None) if best == Fit::Later => ZoneNodes::Unavailable,
        Ok(None) => ZoneNodes::None,
        Err(_) => ZoneNodes::Unknown,
    }
}

/// The first node that has this label and is wanted.
pub async fn find(
    client: &Client,
    key: &str,
    value: &str,
    mut is_wanted: impl FnMut(&Node) -> bool,
) -> kube::Result<Option<Node>> {
    // No label is longer or has other characters, and these have a meaning in a selector.
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    if 63 < value.len() || !value.chars().all(is_plain) {
        return Ok(None);
    }
    let labelled = ListParams::default().labels(&format!("{key}={value}"));
    let mut found = None;
    pages::visit(client, NODES, labelled, |node: Node| {
        if node.label(key) == Some(value) && is_wanted(&node) {
            found = Some(node);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    })
    .await?;
    Ok(found)
}

/// The node of this name.
pub async fn get(client: &Client, name: &str) -> kube::Result<Option<Node>> {
    let request = Request::new(NODES).get(name, &GetParams::default());
    let request = request.map_err(kube::Error::BuildRequest)?;
    match client.request(request).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(None),
        answer => answer.map(Some),
    }
}

/// Shows all nodes to the survey, and returns its choice.
pub async fn choose_zones(client: &Client, mut survey: Survey<'_>) -> kube::Result<Choice> {
    let listed = pages::visit(client, NODES, ListParams::default(), |node: Node| {
        survey.add(&node);
        ControlFlow::Continue(())
    });
    match listed.await {
        Ok(_) => Ok(survey.choose()),
        Err(kube::Error::Api(status)) if status.is_forbidden() => {
            let doubt = "the operator may not read nodes".to_owned();
            Ok(Choice::new(Vec::new(), Some(doubt)))
        }
        Err(error) => Err(error),
    }
}
