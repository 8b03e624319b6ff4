//! The Ingresses and TLSRoutes that the listeners need, and what the Gateways say about them.
//! No I/O.
//!
//! Invariant: a running cluster advertises a new host only after its Gateways accept the route.

use std::time::Duration;

use serde_json::Value;

use super::{
    findings::{Findings, RETRY},
    input::TlsInput,
};
use crate::{
    cluster::{
        model::{
            activity::Activity,
            network::{Endpoint, Network},
            obstacle::Obstacle,
        },
        resources::optional::{OptionalApi, OptionalObjects},
    },
    crd::{listener_options::GatewayReference, security::ListenerType},
};

/// Routes are not watched, because their kinds may not exist.
const POLL: Duration = Duration::from_secs(30);

/// The endpoints that need a route, each with the API of that route.
pub(super) fn routed(
    network: &Network,
    brokers: usize,
) -> impl Iterator<Item = (OptionalApi, Endpoint<'_>)> {
    let endpoints = network.endpoints(brokers);
    endpoints.filter_map(|endpoint| match endpoint.listener.type_ {
        ListenerType::Ingress => Some((OptionalApi::Ingress, endpoint)),
        ListenerType::TlsRoute => Some((OptionalApi::TlsRoute, endpoint)),
        _ => None,
    })
}

/// Reports the routes that a Gateway has not accepted. An Ingress has no such status.
pub(super) fn check(input: &TlsInput<'_>, existing: &OptionalObjects, findings: &mut Findings) {
    for (api, endpoint) in routed(input.wanted, input.specified_brokers()) {
        findings.schedule(POLL);
        let (Some(kind), Some(name)) = (existing.kind(api), endpoint.service(input.names)) else {
            continue;
        };
        let host = endpoint.specified_host();
        let route = existing.get(kind, &name);
        let route = route.filter(|it| it["spec"]["hostnames"][0].as_str() == host.as_deref());
        for gateway in &endpoint.listener.gateways {
            let own = input.names.namespace();
            let answer = route.and_then(|it| accepted(it, gateway, own));
            let namespace = gateway.namespace.as_deref().unwrap_or(own);
            let gateway = format!("the Gateway {namespace}/{}", gateway.name);
            match answer {
                Some(answer) if answer["status"] == "True" => continue,
                Some(answer) => {
                    let cause = answer["message"].as_str().unwrap_or_default();
                    let message = format!(
                        "{gateway} refuses the TLSRoute {name}: {cause}. It needs a listener with \
                         TLS passthrough that allows this host and this namespace"
                    );
                    findings.report(Obstacle::permanent("RouteNotAccepted", message));
                }
                // No controller writes a status for a Gateway that does not exist.
                None => {
                    findings.unanswered_route.get_or_insert_with(|| Activity {
                        reason: "WaitingForGateway",
                        message: format!(
                            "{gateway} has not accepted the TLSRoute {name}: check that it exists"
                        ),
                        is_silent: false,
                        backlog: None,
                    });
                    findings.schedule(RETRY);
                }
            }
            findings.lacks_route |= is_new(input, endpoint);
        }
    }
}

/// Whether brokers run, and do not have this endpoint yet.
fn is_new(input: &TlsInput<'_>, endpoint: Endpoint<'_>) -> bool {
    let brokers = input.observed.replicas().max(input.observed.pods.len());
    let mut running = input.running.iter().flat_map(|it| it.endpoints(brokers));
    let address = |it: Endpoint<'_>| (it.listener.type_, it.specified_host());
    !input.running.is_empty() && !running.any(|it| address(it) == address(endpoint))
}

/// The condition `Accepted` that a Gateway has given to the present specification of a route in
/// the namespace `own`.
fn accepted<'a>(route: &'a Value, gateway: &GatewayReference, own: &str) -> Option<&'a Value> {
    let parents = route["status"]["parents"].as_array()?.iter();
    let parents = parents.filter(|parent| {
        let field = |name: &str| parent["parentRef"][name].as_str();
        field("name") == Some(&gateway.name)
            && field("namespace").unwrap_or(own) == gateway.namespace.as_deref().unwrap_or(own)
            && field("sectionName")
                .zip(gateway.section_name.as_deref())
                .is_none_or(|(a, b)| a == b)
    });
    let mut conditions = parents
        .filter_map(|it| it["conditions"].as_array())
        .flatten();
    conditions.find(|it| {
        let generation = it.get("observedGeneration");
        it["type"] == "Accepted"
            && it["status"] != "Unknown"
            && it["reason"] != "Pending"
            && generation.is_none_or(|it| *it == route["metadata"]["generation"])
    })
}
