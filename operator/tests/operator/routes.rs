//! Listeners behind an ingress controller or a Gateway.
#![allow(clippy::unwrap_used)]

use http::StatusCode;
use serde_json::{Value, json};

use super::{
    handshakes::{BEGIN, CORE, Dial},
    world::World,
};

const INGRESSES: &str = "/apis/networking.k8s.io/v1/namespaces/default/ingresses";
const ROUTES: &str = "/apis/gateway.networking.k8s.io/v1/namespaces/default/tlsroutes";

pub(crate) fn listener(type_: &str) -> Value {
    let mut listener = json!({
        "name": "out", "port": 9094, "type": type_, "tls": true,
        "bootstrapHost": "kafka.example.com", "advertisedHost": "k{broker}.example.com",
        "routeAnnotations": { "example.com/dns": "to-{broker}" },
    });
    if type_ == "ingress" {
        listener["ingressClass"] = json!("nginx");
    } else if type_ == "tlsRoute" {
        listener["gateways"] =
            json!([{ "name": "edge", "namespace": "net", "sectionName": "tls" }]);
    }
    listener
}

impl World {
    /// Plays the controller of the Gateways named `edge`, which accept each changed route, and
    /// OpenShift's router.
    pub(crate) fn run_gateway(&self) {
        self.run_router();
        let is_route = |path: &str| path.contains("/tlsroutes/demo-kafka-out");
        for (path, route) in &self.server.select(is_route) {
            let gateway = &route["spec"]["parentRefs"][0];
            let now = &route["metadata"]["generation"];
            let seen = &route["status"]["parents"][0]["conditions"][0]["observedGeneration"];
            if gateway["name"] == "edge" && seen != now {
                let yes =
                    json!({ "type": "Accepted", "status": "True", "observedGeneration": now });
                let parents = json!([{ "parentRef": gateway, "conditions": [yes] }]);
                self.server
                    .patch(path, json!({ "status": { "parents": parents } }));
            }
        }
    }
}

/// The paths of all Ingresses and TLSRoutes.
fn routes(world: &World) -> Vec<String> {
    let paths = world.server.contents().into_keys();
    paths.filter(|it| is_optional(it)).collect()
}

fn is_optional(path: &str) -> bool {
    let kinds = ["/ingresses", "/tlsroutes", "/routes", "/certificates"];
    kinds.iter().any(|it| path.contains(it))
}

#[tokio::test]
async fn an_ingress_leads_to_each_broker_which_advertises_it_and_has_its_certificate() {
    let world = World::new(json!({ "listeners": [listener("ingress")] })).await;
    assert_eq!(routes(&world).len(), 4);
    let ingress = world.server.get(&format!("{INGRESSES}/demo-kafka-out-1"));
    let ingress = ingress.unwrap();
    let backend = json!({ "service": { "name": "demo-kafka-out-1", "port": { "number": 9094 } } });
    let path = json!({ "path": "/", "pathType": "Prefix", "backend": backend });
    let expected = json!({
        "ingressClassName": "nginx",
        "tls": [{ "hosts": ["k1.example.com"] }],
        "rules": [{ "host": "k1.example.com", "http": { "paths": [path] } }],
    });
    assert_eq!(ingress["spec"], expected);
    let annotations = &ingress["metadata"]["annotations"];
    assert_eq!(annotations["example.com/dns"], "to-1");
    assert_eq!(
        annotations["nginx.ingress.kubernetes.io/ssl-passthrough"],
        "true"
    );
    let service = world
        .server
        .get(&format!("{CORE}/services/demo-kafka-out-1"));
    assert_eq!(service.unwrap()["spec"]["type"], "ClusterIP");

    let advertised = world.broker_property("advertised.listeners").unwrap();
    assert!(
        advertised.contains("OUT://k1.example.com:443"),
        "{advertised}"
    );
    let status = &world.server.cluster()["status"];
    assert_eq!(status["bootstrapServers"], "kafka.example.com:443");
    for host in ["kafka.example.com", "k2.example.com"] {
        let dial = Dial {
            server: &world.presented("out"),
            host,
            trusted: &world.client_bundle(),
            client: None,
            at: BEGIN,
        };
        dial.run().unwrap();
    }
}

#[tokio::test]
async fn only_a_change_of_the_address_restarts_brokers() {
    let mut listener = listener("tlsRoute");
    let world = World::new(json!({ "listeners": [listener] })).await;
    let route = || {
        world
            .server
            .get(&format!("{ROUTES}/demo-kafka-out"))
            .unwrap()
    };
    let expected = json!({
        "parentRefs": [{ "name": "edge", "namespace": "net", "sectionName": "tls" }],
        "hostnames": ["kafka.example.com"],
        "rules": [{ "backendRefs": [{ "name": "demo-kafka-out", "port": 9094 }] }],
    });
    assert_eq!(route()["spec"], expected);

    listener["gateways"] = json!([{ "name": "edge" }]);
    listener["routeAnnotations"] = json!({});
    world.change(json!({ "listeners": [listener] }));
    assert!(world.settle().await.is_empty());
    assert_eq!(route()["spec"]["parentRefs"], listener["gateways"]);
    assert!(route()["metadata"]["annotations"]["example.com/dns"].is_null());

    listener["advertisedPort"] = json!(9443);
    world.change(json!({ "listeners": [listener] }));
    assert_eq!(world.settle().await.len(), 3);
    let advertised = world.broker_property("advertised.listeners").unwrap();
    assert!(advertised.contains("k1.example.com:9443"), "{advertised}");
}

#[tokio::test]
async fn routes_go_with_their_broker_their_type_and_their_listener() {
    let spec = json!({ "replicas": 4, "listeners": [listener("ingress")] });
    let world = World::new(spec).await;
    assert_eq!(routes(&world).len(), 5);
    world.change(json!({ "replicas": 3 }));
    world.settle().await;
    assert_eq!(routes(&world).len(), 4);

    world.change(json!({ "listeners": [listener("tlsRoute")] }));
    world.settle().await;
    let left = routes(&world);
    assert!(left.len() == 4 && left.iter().all(|it| it.starts_with(ROUTES)));

    world.change(json!({ "listeners": null }));
    world.settle().await;
    assert_eq!(routes(&world), [""; 0]);
    world.server.take_requests();
    world.reconcile().await;
    assert!(
        !world
            .server
            .take_requests()
            .iter()
            .any(|it| is_optional(it))
    );
}

#[tokio::test]
async fn no_route_is_left_behind_after_the_operator_was_killed_at_any_write() {
    for writes in 0..10 {
        let world = World::new(json!({ "replicas": 1 })).await;
        world.change(json!({ "listeners": [listener("ingress")] }));
        world.server.die_after(Some(writes));
        let context = super::operator(&world.server, &world.brokers);
        drop(odradek_operator::cluster::reconcile("demo", "default", &context).await);
        world.server.die_after(None);
        world.change(json!({ "listeners": null }));
        world.settle().await;
        assert_eq!(routes(&world), [""; 0], "{writes}");
    }
}

#[tokio::test]
async fn an_older_gateway_api_gets_its_version_and_a_missing_one_is_stalled() {
    let world = World::new(json!({})).await;
    let refuse = |path| world.server.refuse(path, StatusCode::NOT_FOUND);
    refuse("gateway.networking.k8s.io/v1/");
    world.change(json!({ "listeners": [listener("tlsRoute")] }));
    world.settle().await;
    let made = routes(&world);
    assert!(made.len() == 4 && made.iter().all(|it| it.contains("/v1alpha2/")));

    refuse("gateway.networking.k8s.io");
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "KindNotInstalled", "install the Gateway API");
}

#[tokio::test]
async fn no_broker_restarts_for_a_route_that_cannot_be_written() {
    let world = World::new(json!({})).await;
    let foreign = json!({ "metadata": { "name": "demo-kafka-out-1" } });
    world.server.put(INGRESSES, foreign);
    world.change(json!({ "listeners": [listener("ingress")] }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "NameTaken", "Ingress demo-kafka-out-1");
    world.server.refuse("/ingresses", StatusCode::FORBIDDEN);
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "KindNotPermitted", "listeners.ingress");

    let mut twin = listener("ingress");
    twin["name"] = json!("twin");
    twin["port"] = json!(9095);
    world.change(json!({ "listeners": [listener("ingress"), twin] }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidSpecification", "kafka.example.com");
}

#[tokio::test]
async fn a_route_that_the_gateway_refuses_is_stalled() {
    let world = World::new(json!({ "listeners": [listener("tlsRoute")] })).await;
    let refusal = json!({
        "type": "Accepted", "status": "False", "reason": "NotAllowedByListeners",
        "message": "this namespace is not allowed", "observedGeneration": 1,
    });
    let gateway = &listener("tlsRoute")["gateways"][0];
    let parent = json!({ "parentRef": gateway, "conditions": [refusal] });
    let path = format!("{ROUTES}/demo-kafka-out-2");
    let status = json!({ "parents": [parent] });
    world.server.patch(&path, json!({ "status": status }));
    world.settle().await;
    world.assert_says("Stalled", "RouteNotAccepted", "namespace is not allowed");
}

#[tokio::test]
async fn no_broker_advertises_the_hosts_of_a_mistyped_gateway() {
    let world = World::new(json!({})).await;
    let mut mistyped = listener("tlsRoute");
    mistyped["gateways"][0]["name"] = json!("hedge");
    world.change(json!({ "listeners": [mistyped] }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Reconciling", "WaitingForGateway", "net/hedge");
    let headless = format!("{CORE}/services/demo-brokers");
    world.server.delete(&headless);
    world.age_waits(300);
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "WaitingForGateway", "Correct the name");
    assert!(world.server.get(&headless).is_some());
    let advertised = world.broker_property("advertised.listeners").unwrap();
    assert!(!advertised.contains("example.com"), "{advertised}");

    world.change(json!({ "listeners": [listener("tlsRoute")] }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(world.reason("Ready"), "AllBrokersReady");

    // Hosts that are advertised already hold up no other change.
    world.change(json!({ "listeners": [mistyped], "restartAt": BEGIN }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(world.reason("Ready"), "WaitingForGateway");
}
