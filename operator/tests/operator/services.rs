//! The Services of listeners, and the addresses of single brokers.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use odradek_text::providers::Providers;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    handshakes::{BEGIN, CORE, Dial},
    world::World,
};

impl World {
    /// Null if there is no such Service.
    pub(crate) fn service(&self, name: &str) -> Value {
        self.server
            .get(&format!("{CORE}/services/{name}"))
            .unwrap_or_default()
    }

    /// `advertised.listeners` of broker 1.
    pub(crate) fn advertised(&self) -> String {
        self.broker_property("advertised.listeners").unwrap()
    }

    /// Asserts that clients of the listener `out` can verify these hosts.
    pub(crate) fn assert_certified(&self, hosts: &[&str]) {
        let server = &self.presented("out");
        let trusted = &self.client_bundle();
        for host in hosts {
            let dial = Dial {
                server,
                host,
                trusted,
                client: None,
                at: BEGIN,
            };
            dial.run().expect(host);
        }
    }
}

/// A specification with the listener `out`, which has these fields in YAML.
fn out(fields: &str) -> Value {
    let spec = format!("listeners: [{{name: out, port: 9094, tls: true, {fields}}}]");
    serde_yaml::from_str(&spec).unwrap()
}

fn balanced(fields: &str) -> Value {
    let hosts = "bootstrapHost: k.example, advertisedHost: 'k{broker}.example'";
    out(&format!("type: loadBalancer, {hosts}, {fields}"))
}

fn patch_spec(world: &World, suffix: &str, spec: &Value) {
    let path = format!("{CORE}/services/demo-kafka-out{suffix}");
    world.server.patch(&path, json!({ "spec": spec }));
}

#[tokio::test]
async fn the_settings_of_services_come_and_go_without_a_restart() {
    let world = World::new(balanced("")).await;
    let mut spec = balanced(
        "externalTrafficPolicy: Local, allocateLoadBalancerNodePorts: false, ipFamilies: [IPv6],
         labels: {team: a}, serviceAnnotations: {pool: common},
         bootstrap: {loadBalancerIP: 192.0.2.9, alternativeNames: [old.example, '2001:db8::1']},
         brokers: [{broker: 1, loadBalancerIP: 192.0.2.1, annotations: {pool: own}}]",
    );
    spec["services"] = json!({ "ipFamilyPolicy": "PreferDualStack" });
    world.change(spec);
    assert!(world.settle().await.is_empty());
    for (service, field, expected) in [
        ("kafka-out", "/spec/loadBalancerIP", json!("192.0.2.9")),
        ("kafka-out-1", "/spec/loadBalancerIP", json!("192.0.2.1")),
        ("kafka-out-1", "/metadata/annotations/pool", json!("own")),
        ("kafka-out-2", "/metadata/annotations/pool", json!("common")),
        ("kafka-out-2", "/metadata/labels/team", json!("a")),
        ("kafka-out-2", "/spec/externalTrafficPolicy", json!("Local")),
        (
            "kafka-out-2",
            "/spec/allocateLoadBalancerNodePorts",
            json!(false),
        ),
        ("kafka-out-2", "/spec/ipFamilies", json!(["IPv6"])),
        ("brokers", "/spec/ipFamilyPolicy", json!("PreferDualStack")),
    ] {
        let service = world.service(&format!("demo-{service}"));
        assert_eq!(service.pointer(field), Some(&expected), "{field}");
    }
    world.assert_certified(&["old.example", "2001:db8::1"]);

    for (fields, policy) in [("externalTrafficPolicy: Local", Some("Local")), ("", None)] {
        world.change(balanced(fields));
        assert!(world.settle().await.is_empty());
        let service = world.service("demo-kafka-out-1");
        assert_eq!(service["spec"]["externalTrafficPolicy"].as_str(), policy);
        assert!(!service.to_string().contains("192.0.2.1"), "{service}");
    }
}

#[tokio::test]
async fn an_immutable_field_changes_only_when_a_person_deletes_the_service() {
    for (field, old, new) in [
        ("loadBalancerClass", "a", "b"),
        ("ipFamilies", "[IPv4]", "[IPv6]"),
    ] {
        let [old, new] = [old, new].map(|it| balanced(&format!("{field}: {it}")));
        let world = World::new(old.clone()).await;
        let present = || world.service("demo-kafka-out-1")["spec"][field].take();
        world.change(new.clone());
        assert!(world.settle().await.is_empty());
        world.assert_says("Stalled", "ServiceImmutable", "delete the Service");
        assert_eq!(present(), old["listeners"][0][field]);
        world
            .server
            .delete(&format!("{CORE}/services/demo-kafka-out-1"));
        world.settle().await;
        assert_eq!(present(), new["listeners"][0][field]);
    }
}

#[tokio::test]
async fn the_second_family_that_kubernetes_adds_stays() {
    let world = World::new(balanced(
        "ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv6]",
    ))
    .await;
    patch_spec(&world, "", &json!({ "ipFamilies": ["IPv6", "IPv4"] }));
    world.settle().await;
    assert_eq!(
        world.service("demo-kafka-out")["spec"]["ipFamilies"][1],
        "IPv4"
    );
}

#[tokio::test]
async fn an_entry_comes_and_goes_with_its_broker_and_only_a_new_address_restarts() {
    let spec = |brokers: usize, port: u16| {
        let mut spec = out("type: ingress, bootstrapHost: k.example");
        let entry = |id| {
            let host = format!("h{id}.example");
            json!({ "broker": id, "advertisedHost": host, "advertisedPort": port })
        };
        spec["listeners"][0]["brokers"] = (0..brokers).map(entry).collect();
        spec["replicas"] = brokers.into();
        spec
    };
    let world = World::new(spec(4, 443)).await;
    world.change(spec(3, 443));
    assert_eq!(world.settle().await, ["demo-kafka-out-3"; 2]);
    world.change(spec(3, 8443));
    assert_eq!(world.settle().await.len(), 3);
    assert!(world.advertised().starts_with("OUT://h1.example:8443,"));

    let world = World::new(spec(3, 443)).await;
    world.change(spec(4, 443));
    assert!(world.settle().await.is_empty());
    assert!(world.server.get(&World::pod(3)).is_some());
    world.assert_certified(&["h3.example"]);
}

#[tokio::test]
async fn a_broker_advertises_its_node_and_the_port_that_kubernetes_chose() {
    let world = World::new(json!({})).await;
    world.change(out(
        "type: nodePort, brokers: [{broker: 2, nodePort: 30002}]",
    ));
    for (suffix, port) in [("", 31_000), ("-0", 31_500), ("-1", 31_200)] {
        assert!(world.settle().await.is_empty());
        let mut spec = world.service(&format!("demo-kafka-out{suffix}"))["spec"].take();
        spec["ports"][0]["nodePort"] = port.into();
        patch_spec(&world, suffix, &spec);
    }
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(
        world.service("demo-kafka-out-2")["spec"]["ports"][0]["nodePort"],
        30_002
    );

    let files = world
        .server
        .get(&format!("{CORE}/configmaps/demo-brokers"))
        .unwrap();
    let lines = files["data"]["demo-broker-1.properties"]
        .as_str()
        .unwrap()
        .lines();
    let providers = Providers::declared(lines.filter_map(|it| it.split_once('=')));
    let pod = world.server.get(&World::pod(1)).unwrap();
    let resolved = providers.resolve(&world.advertised(), |name| {
        let mut variables = pod["spec"]["containers"][0]["env"].as_array()?.iter();
        let source = &variables.find(|it| it["name"] == name)?["valueFrom"];
        Some(source["fieldRef"]["fieldPath"].as_str()?.to_owned())
    });
    assert!(
        resolved
            .unwrap()
            .unwrap()
            .starts_with("OUT://[status.hostIP]:31200,")
    );
    world.server.patch(
        &World::pod(1),
        json!({ "status": { "hostIP": "2001:db8::7" } }),
    );
    world.settle().await;
    assert_eq!(
        world.server.cluster()["status"]["bootstrapServers"],
        "[2001:db8::7]:31000"
    );
}

#[tokio::test]
async fn the_brokers_of_pools_get_services_and_controllers_get_none() {
    let world = World::new(out("type: clusterIP")).await;
    assert!(
        world
            .advertised()
            .starts_with("OUT://demo-kafka-out-1.default.svc:9094,")
    );
    world.change(json!({ "pools": [
        { "name": "big", "roles": ["broker"], "replicas": 1 },
        { "name": "votes", "roles": ["controller"], "replicas": 1 },
    ] }));
    world.reconcile().await;
    let selector = &world.service("demo-kafka-out-100")["spec"]["selector"];
    assert_eq!(
        selector["statefulset.kubernetes.io/pod-name"],
        "demo-pool-big-0"
    );
    assert!(world.service("demo-kafka-out-200").is_null());
    world.assert_certified(&["demo-kafka-out-100.default.svc"]);

    world.change(json!({ "listeners": [
        { "name": "a", "port": 9094, "type": "nodePort", "nodePort": 30_000 },
        { "name": "b", "port": 9095, "type": "nodePort", "nodePort": 30_100 },
    ] }));
    world.reconcile().await;
    let overlap = "broker 100 of the listener a and broker 0 of the listener b";
    world.assert_says("Stalled", "InvalidSpecification", overlap);
}

/// Each row has fields of a listener, and a part of the message.
const MISTAKES: &str = "\
bootstrap: {nodePort: 30000} | bootstrap.nodePort needs the type nodePort
bootstrap: {loadBalancerIP: 192.0.2.1} | needs the type loadBalancer
type: loadBalancer, bootstrap: {loadBalancerIP: k.example} | must be an IP address
bootstrap: {labels: {a: b}} | no Service of its own
type: clusterIP, labels: {app.kubernetes.io/name: b} | must not set app.kubernetes.io/name
type: clusterIP, ipFamilies: [IPv4, IPv6] | set ipFamilyPolicy
brokers: [{broker: 0, advertisedHost: 'k:9092'}] | without a port
brokers: [{broker: 0, advertisedHost: k}, {broker: 1, advertisedHost: k}] | the port 9094 of k
type: ingress, bootstrapHost: k, brokers: [{broker: 0, advertisedHost: a}] | broker 1 of the
type: nodePort, nodePort: 30000, brokers: [{broker: 0, nodePort: 30002}] | the node port 30002
networkPolicyPeers: [{podSelector: {}}] | set spec.networkPolicy
networkPolicyPeers: [{podSelector: {matchLabel: {a: b}}}] | matchLabel
networkPolicyPeers: [{}] | needs podSelector
}, {name: a, port: 9093}, {name: b, port: 19093 | the port 19093 in the pods";

#[tokio::test]
async fn a_mistake_is_named_and_restarts_nothing() {
    let world = World::new(json!({ "networkPolicy": false })).await;
    for (fields, expected) in MISTAKES.lines().map(|it| it.split_once(" | ").unwrap()) {
        world.change(out(fields));
        assert!(world.settle().await.is_empty(), "{fields}");
        world.assert_says("Stalled", "InvalidSpecification", expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_repair_of_a_service_does_not_wait_for_the_requests_that_need_it() {
    let edit = json!({ "spec": { "selector": { "app": "other" } } });
    let accidents = ["demo-kafka", "demo-brokers"].map(|it| [(it, None), (it, Some(&edit))]);
    for &(name, edit) in accidents.as_flattened() {
        let world = World::new(json!({})).await;
        let selector = world.service(name)["spec"]["selector"].take();
        let began = Instant::now();
        *world.brokers.delay.lock() = Duration::from_secs(30);
        let accident = async {
            sleep(Duration::from_secs(1)).await;
            let path = format!("{CORE}/services/{name}");
            match edit {
                Some(edit) => world.server.patch(&path, edit.clone()),
                None => world.server.delete(&path),
            }
        };
        tokio::join!(world.reconcile(), accident);
        assert!((1..5).contains(&began.elapsed().as_secs()), "{name}");
        world.reconcile().await;
        assert_eq!(world.service(name)["spec"]["selector"], selector);
    }
}

#[tokio::test]
async fn a_broker_keeps_the_port_of_its_service_until_it_restarts() {
    let spec = |port: i32, is_paused: bool| {
        let outside =
            json!({ "name": "out", "port": port, "type": "nodePort", "nodePort": 30_000 });
        let inside = json!({ "name": "in", "port": port + 100 });
        json!({ "listeners": [outside, inside], "rollout": { "paused": is_paused } })
    };
    let world = World::new(spec(9094, false)).await;
    let targets = || {
        let target = |it| world.service(&format!("demo-kafka-out{it}"))["spec"]["ports"][0].take();
        ["", "-0", "-1", "-2"].map(|it| target(it)["targetPort"].take())
    };
    let has_old_port = || {
        let ports = world.service("demo-kafka")["spec"]["ports"].take();
        let mut ports = ports.as_array().unwrap().iter();
        ports.any(|it| it["port"] == 9194)
    };
    world.change(spec(9095, true));
    assert!(world.reconcile().await.is_empty());
    assert_eq!(targets(), ["plain-9094"; 4]);
    assert!(has_old_port());
    world.change(spec(9095, false));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(targets(), ["plain-9095"; 4]);
    assert!(!has_old_port());
}
