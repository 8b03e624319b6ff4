//! Tries changed node ports out, with a Service that is deleted at once. A dry run would not check
//! their range.
//!
//! A broker's Service keeps its port until the broker has restarted. A refusal at that time would
//! leave the broker with an address that leads nowhere.

use std::collections::BTreeSet;

use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::{Value, json};

use super::Failure;
use crate::{
    cluster::{
        input::StageInput,
        model::network::Network,
        observe::objects::api,
        resources::{apply::FIELD_MANAGER, build},
    },
    kubernetes::manifest::Kind,
};

pub(super) async fn check<B>(input: &StageInput<'_, B>, target: &Network) -> Result<(), Failure> {
    let node_port = |service: &Value| service["spec"]["ports"][0]["nodePort"].as_i64();
    let objects = &input.observed.objects;
    let held: BTreeSet<_> = objects.values().filter_map(node_port).collect();
    // A new Service gets its port at once.
    let mut wanted = build::entrances(input.cluster, target);
    wanted.retain(|it| objects.contains_key(&(it.kind, it.name.clone())));
    let wanted = wanted.iter().filter_map(|it| node_port(&it.document));
    let ports = wanted.filter(|it| !held.contains(it));
    let ports = ports.map(|it| json!({ "name": format!("p{it}"), "port": it, "nodePort": it }));
    let ports: Vec<_> = ports.collect();
    if ports.is_empty() {
        return Ok(());
    }
    // No listener has a hyphen in its name.
    let name = format!("{}-port-check", input.cluster.names.bootstrap());
    let probe = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": { "name": name },
        "spec": { "type": "NodePort", "ports": ports },
    });
    let api = api(&input.context.client, &input.cluster.names, Kind::Service);
    let params = PatchParams::apply(FIELD_MANAGER).force();
    match api.patch(&name, &params, &Patch::Apply(&probe)).await {
        Err(kube::Error::Api(status)) if status.code == 422 => {
            let said = &status.message;
            Err(Failure::Refused(format!("{said}. Choose another nodePort")))
        }
        // A quota or a policy that forbids one more Service says nothing about the ports.
        Err(kube::Error::Api(status)) if [400, 403].contains(&status.code) => Ok(()),
        created => {
            created?;
            api.delete(&name, &DeleteParams::default()).await?;
            Ok(())
        }
    }
}
