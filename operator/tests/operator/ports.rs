//! Listeners on ports that brokers usually take for themselves, and who may reach a port.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::world::World;

const POLICY: &str = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies/demo-brokers";

fn tls_on(port: u16) -> Value {
    json!({ "listeners": [{ "name": "tls", "port": port, "tls": true }], "networkPolicy": true })
}

fn rules(world: &World) -> Value {
    world.server.get(POLICY).unwrap()["spec"]["ingress"].take()
}

#[track_caller]
fn assert_ports(world: &World, client: u16, controller: u16) {
    let bound = format!("TLS://:{client},REPLICATION://:9091,CONTROLLER://:{controller}");
    assert_eq!(world.broker_property("listeners").unwrap(), bound);
    let advertised = bound.replace("//", "//demo-broker-1.demo-brokers.default.svc");
    assert_eq!(world.advertised(), advertised);
    let servers = world.broker_property("controller.quorum.bootstrap.servers");
    assert!(servers.unwrap().ends_with(&format!(":{controller}")));
    let claim = world.server.get(&World::claim(0)).unwrap().to_string();
    assert!(claim.contains(&format!(".svc:{controller}:")), "{claim}");
    let headless = &world.service("demo-brokers")["spec"]["ports"];
    assert_eq!(
        [&headless[0]["port"], &headless[3]["port"]],
        [client, controller]
    );
    let ports = [client, controller].map(i64::from);
    assert_eq!(world.reached_from("default", &ports), ports[..1]);
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
}

#[tokio::test]
async fn a_new_cluster_leaves_9093_to_its_listener_for_all_its_life() {
    let world = World::new(tls_on(9093)).await;
    assert_ports(&world, 9093, 9090);
    world.change(tls_on(9090));
    assert_eq!(world.settle().await.len(), 3);
    assert_ports(&world, 19_090, 9090);
}

#[tokio::test]
async fn retained_volumes_keep_the_port_of_their_quorum() {
    for (first, second, client, controller) in
        [(9093, 9092, 9092, 9090), (9092, 9093, 19_093, 9093)]
    {
        let world = World::new(tls_on(first)).await;
        world.server.delete_cluster();
        world.server.put_cluster(tls_on(second));
        world.settle().await;
        assert_ports(&world, client, controller);
    }
}

#[tokio::test]
async fn a_running_cluster_serves_a_taken_port_through_its_services() {
    for (port, in_pods) in [(9093, 19_093), (9644, 19_644)] {
        let world = World::new(json!({})).await;
        let bootstrap = || world.service("demo-kafka")["spec"]["ports"][0].take();
        world.change(tls_on(port));
        let restarts = world.reconcile().await.len();
        assert_eq!(
            [&bootstrap()["port"], &bootstrap()["targetPort"]],
            [port, in_pods]
        );
        assert_eq!(restarts + world.settle().await.len(), 3);
        assert_ports(&world, in_pods, 9093);
        assert_eq!(bootstrap()["targetPort"], format!("tls-{in_pods}"));
        let servers = &world.server.cluster()["status"]["bootstrapServers"];
        assert_eq!(*servers, format!("demo-kafka.default.svc:{port}"));
    }
}

#[tokio::test]
async fn only_its_peers_reach_a_listener() {
    let mut spec = tls_on(9093);
    let world = World::new(spec.clone()).await;
    spec["listeners"][0]["networkPolicyPeers"] = json!([{ "podSelector": { "matchLabels": {} } }]);
    world.change(spec);
    assert!(world.settle().await.is_empty());
    let rules = rules(&world);
    assert!(
        rules
            .as_array()
            .unwrap()
            .iter()
            .all(|it| it["from"][0].is_object())
    );
    let ports = json!([{ "port": 9093, "protocol": "TCP" }]);
    assert_eq!(
        rules[1],
        json!({ "from": [{ "podSelector": {} }], "ports": ports })
    );
}
