//! Asks the API server for changed node ports, in a dry run.
//!
//! A Service keeps its port until its broker has restarted. A refusal at that time would leave the
//! broker with an address that leads nowhere.

use kube::api::{Patch, PatchParams};
use serde_json::Value;

use super::Failure;
use crate::cluster::{
    input::StageInput,
    model::network::Network,
    observe::objects::api,
    resources::{apply::FIELD_MANAGER, build},
};

pub(super) async fn check<B>(input: &StageInput<'_, B>, target: &Network) -> Result<(), Failure> {
    let node_port = |service: &Value| service["spec"]["ports"][0]["nodePort"].as_i64();
    for wanted in build::entrances(input.cluster, target) {
        let present = input
            .observed
            .objects
            .get(&(wanted.kind, wanted.name.clone()));
        let Some((port, present)) = node_port(&wanted.document).zip(present) else {
            continue;
        };
        if node_port(present) == Some(port) {
            continue;
        }
        let api = api(&input.context.client, &input.cluster.names, wanted.kind);
        let trial = PatchParams::apply(FIELD_MANAGER).force().dry_run();
        match api
            .patch(&wanted.name, &trial, &Patch::Apply(&wanted.document))
            .await
        {
            Err(kube::Error::Api(status)) if status.code == 422 => {
                let said = &status.message;
                return Err(Failure::Refused(format!("{said}. Choose another nodePort")));
            }
            answer => drop(answer?),
        }
    }
    Ok(())
}
