//! Listeners behind the router of OpenShift.
#![allow(clippy::unwrap_used)]

use http::StatusCode;
use serde_json::{Value, json};

use super::{routes::listener, world::World};

const ROUTES: &str = "/apis/route.openshift.io/v1/namespaces/default/routes";

impl World {
    /// Generates missing hosts. The router ignores Routes with the label `shard`, and refuses hosts
    /// that begin with `taken`.
    pub(crate) fn run_router(&self) {
        for (path, route) in self.server.select(|it| it.starts_with(ROUTES)) {
            let generated = format!("{}.apps.example", path.rsplit('/').next().unwrap());
            let host = route["spec"]["host"].as_str().unwrap_or(&generated);
            let answer = if host.starts_with("taken") {
                "False"
            } else {
                "True"
            };
            let condition = json!({ "type": "Admitted", "status": answer, "message": "claimed" });
            let ingress = match route["metadata"]["labels"].get("shard") {
                None => json!([{ "host": host, "conditions": [condition] }]),
                Some(_) => json!([]),
            };
            if route["spec"]["host"] != host || route["status"]["ingress"] != ingress {
                let patch = json!({ "spec": { "host": host }, "status": { "ingress": ingress } });
                self.server.patch(&path, patch);
            }
        }
    }
}

fn without_hosts() -> Value {
    json!({ "listeners": [{ "name": "out", "port": 9094, "type": "route", "tls": true }] })
}

#[tokio::test]
async fn brokers_advertise_the_hosts_that_openshift_generates() {
    let world = World::new(without_hosts()).await;
    let route = world
        .server
        .get(&format!("{ROUTES}/demo-kafka-out-1"))
        .unwrap();
    assert_eq!(
        route["spec"]["to"],
        json!({ "kind": "Service", "name": "demo-kafka-out-1" })
    );
    assert_eq!(route["spec"]["tls"]["termination"], "passthrough");
    assert!(
        world
            .advertised()
            .starts_with("OUT://demo-kafka-out-1.apps.example:443,")
    );
    let status = &world.server.cluster()["status"];
    assert_eq!(
        status["bootstrapServers"],
        "demo-kafka-out.apps.example:443"
    );

    world.change(json!({ "replicas": 4 }));
    assert!(world.settle().await.is_empty());
    assert!(world.server.get(&World::pod(3)).is_some());
    world.assert_certified(&[
        "demo-kafka-out.apps.example",
        "demo-kafka-out-3.apps.example",
    ]);
    world.change(json!({ "listeners": null }));
    world.settle().await;
    assert!(world.server.select(|it| it.starts_with(ROUTES)).is_empty());
}

#[tokio::test]
async fn no_broker_restarts_before_a_router_admits_every_host() {
    let world = World::new(json!({})).await;
    let mut listener = listener("route");
    listener["labels"] = json!({ "shard": "none" });
    world.change(json!({ "listeners": [listener] }));
    assert!(world.settle().await.is_empty());
    world.age_waits(300);
    world.settle().await;
    world.assert_says("Stalled", "WaitingForRouter", "IngressControllers");

    listener["labels"] = json!({});
    listener["brokers"] = json!([{ "broker": 1, "advertisedHost": "taken.example" }]);
    world.change(json!({ "listeners": [listener] }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "RouteNotAccepted", "demo-kafka-out-1: claimed");

    listener["brokers"][0]["advertisedHost"] = json!("free.example");
    world.change(json!({ "listeners": [listener] }));
    assert_eq!(world.settle().await.len(), 3);
    assert!(world.advertised().starts_with("OUT://free.example:443,"));
    world.assert_certified(&["free.example", "k2.example.com"]);
}

#[tokio::test]
async fn a_missing_api_or_permission_is_stalled() {
    for (status, reason, remedy) in [
        (StatusCode::NOT_FOUND, "KindNotInstalled", "only OpenShift"),
        (StatusCode::FORBIDDEN, "KindNotPermitted", "listeners.route"),
    ] {
        let world = World::new(json!({})).await;
        world.server.refuse(ROUTES, status);
        world.change(without_hosts());
        assert!(world.settle().await.is_empty());
        world.assert_says("Stalled", reason, remedy);
    }
}
