//! The Ingresses, TLSRoutes and Routes that the listeners need, and what Gateways and routers say
//! about them. No I/O.
//!
//! Invariant: a running cluster advertises a new host only after its route is accepted.

use std::time::Duration;

use serde_json::Value;

use super::{
    findings::{Findings, RETRY},
    input::TlsInput,
};
use crate::{
    cluster::{
        model::{
            activity::Activity, endpoint::Endpoint, network::Network, obstacle::Obstacle,
            transition::route::Route,
        },
        resources::optional::{OptionalApi, OptionalObjects},
    },
    crd::{listener_options::GatewayReference, security::ListenerType},
};

/// Routes are not watched, because their kinds may not exist.
const POLL: Duration = Duration::from_secs(30);

/// The endpoints that need a route, each with the API of that route.
pub(super) fn routed<'a>(
    network: &'a Network,
    brokers: &'a [usize],
) -> impl Iterator<Item = (OptionalApi, Endpoint<'a>)> {
    let endpoints = network.endpoints(brokers);
    endpoints.filter_map(|endpoint| Some((api_of(endpoint.listener.type_)?, endpoint)))
}

/// The API of the routes for a type of listener.
pub(super) const fn api_of(type_: ListenerType) -> Option<OptionalApi> {
    match type_ {
        ListenerType::Ingress => Some(OptionalApi::Ingress),
        ListenerType::TlsRoute => Some(OptionalApi::TlsRoute),
        ListenerType::Route => Some(OptionalApi::Route),
        _ => None,
    }
}

/// The route with the host of an endpoint.
fn route_of<'a>(input: &TlsInput<'a>, endpoint: Endpoint<'_>) -> Option<&'a Route> {
    let service = endpoint.service(input.names)?;
    let mut entrances = input.transition.entrances.iter();
    let routes = entrances.find(|it| it.name == service)?.routes.iter();
    let host = endpoint.specified_host();
    let has_host = |it: &&Route| {
        host.as_ref()
            .is_some_and(|host| it.hosts.contains_key(host))
    };
    let routes = routes.filter(|it| it.listener.type_ == endpoint.listener.type_);
    routes.max_by_key(|it| (has_host(it), it.name == service))
}

/// Reports the routes that a Gateway or a router has not accepted. An Ingress has no such status.
pub(super) fn check(input: &TlsInput<'_>, existing: &OptionalObjects, findings: &mut Findings) {
    for (api, endpoint) in routed(input.wanted, &input.brokers.specified) {
        findings.schedule(POLL);
        let (Some(kind), Some(planned)) = (existing.kind(api), route_of(input, endpoint)) else {
            continue;
        };
        let name = &planned.name;
        let host = input.wanted.host(input.names, endpoint);
        let route = existing.get(kind, name);
        if api == OptionalApi::Route && !check_admission(name, route, host.as_deref(), findings) {
            findings.lacks_route |= is_new(input, endpoint);
        }
        let route = route.filter(|it| it["spec"]["hostnames"][0].as_str() == host.as_deref());
        let held = route.filter(|_| planned.is_held);
        let held =
            held.and_then(|it| serde_json::from_value(it["spec"]["parentRefs"].clone()).ok());
        for gateway in held.as_ref().unwrap_or(&planned.listener.gateways) {
            let own = input.names.namespace();
            let answer = route.and_then(|it| accepted(it, gateway, own));
            let namespace = gateway.namespace.as_deref().unwrap_or(own);
            let gateway = format!("the Gateway {namespace}/{}", gateway.name);
            match answer {
                Some(answer) if answer["status"] == "True" => continue,
                Some(answer) => {
                    let cause = cause(answer);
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
                        pending_moves: None,
                    });
                    findings.schedule(RETRY);
                }
            }
            findings.lacks_route |= is_new(input, endpoint);
        }
    }
}

/// Returns whether any router of OpenShift serves this host of a Route. Otherwise reports why not.
fn check_admission(
    name: &str,
    route: Option<&Value>,
    host: Option<&str>,
    findings: &mut Findings,
) -> bool {
    let routers = route.and_then(|it| it["status"]["ingress"].as_array());
    let routers = routers
        .into_iter()
        .flatten()
        .filter(|it| it["host"].as_str() == host);
    let conditions = routers
        .filter_map(|it| it["conditions"].as_array())
        .flatten();
    let answers = conditions.filter(|it| it["type"] == "Admitted" && it["status"] != "Unknown");
    match answers.max_by_key(|it| it["status"] == "True") {
        Some(answer) if answer["status"] == "True" => return true,
        Some(answer) => {
            let cause = cause(answer);
            let message = format!(
                "the router refuses the Route {name}: {cause}. Set another bootstrapHost or \
                 advertisedHost, or delete the Route that has this host"
            );
            findings.report(Obstacle::permanent("RouteNotAccepted", message));
        }
        None => {
            findings
                .unanswered_route
                .get_or_insert_with(|| waiting_for_router(name));
            findings.schedule(RETRY);
        }
    }
    false
}

/// Why a condition refuses a route. Traefik sets only the reason, and leaves the message empty.
fn cause(condition: &Value) -> &str {
    match condition["message"].as_str() {
        None | Some("") => condition["reason"].as_str().unwrap_or_default(),
        Some(message) => message,
    }
}

pub(super) fn waiting_for_router(route: &str) -> Activity {
    Activity {
        reason: "WaitingForRouter",
        message: format!("no router has admitted the Route {route} yet"),
        is_silent: false,
        pending_moves: None,
    }
}

/// Whether brokers run, and do not have this endpoint yet.
fn is_new(input: &TlsInput<'_>, endpoint: Endpoint<'_>) -> bool {
    let address =
        |network: &Network, it: Endpoint<'_>| (it.listener.type_, network.host(input.names, it));
    let wanted = address(input.wanted, endpoint);
    let has_it = |network: &Network| {
        let mut endpoints = network.endpoints(&input.brokers.started);
        endpoints.any(|it| address(network, it) == wanted)
    };
    !input.running.is_empty() && !input.running.iter().any(has_it)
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_refusal_without_a_message_is_explained_by_its_reason() {
        let mut refusal = json!({ "reason": "NoMatchingListenerHostname", "message": "" });
        assert_eq!(cause(&refusal), "NoMatchingListenerHostname");
        refusal["message"] = json!("no such host");
        assert_eq!(cause(&refusal), "no such host");
    }
}
