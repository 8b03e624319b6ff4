//! Listeners for clients, and the migration of a running cluster to TLS between brokers and back.
#![allow(clippy::unwrap_used)]

use odradek_operator::cluster::model::{
    network::{Network, TlsStage},
    pod_revision::{STARTUP, Startup},
};
use odradek_operator::pki::authority::Identity;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::{Value, json};

use super::world::World;

const CORE: &str = "/api/v1/namespaces/default";

fn object(world: &World, path: &str) -> Option<Value> {
    world.server.get(&format!("{CORE}/{path}"))
}

/// The settings with which the three pods were started.
fn networks(world: &World) -> [Network; 3] {
    [0, 1, 2].map(|id| {
        let pod = world.server.get(&World::pod(id)).unwrap();
        let text = pod["metadata"]["annotations"][STARTUP].as_str().unwrap();
        serde_json::from_str::<Startup>(text)
            .unwrap()
            .network()
            .clone()
    })
}

/// Reconciles until the cluster is ready, or `restarts_max` pods were restarted. Returns the number
/// of restarts. Checks after each step that the brokers can work together.
async fn migrate(world: &World, restarts_max: usize) -> usize {
    let mut restarts = 0;
    for _ in 0..200 {
        restarts += world.reconcile().await.len();
        world.server.run_pods();
        let networks = networks(world);
        let mut stages = networks.each_ref().map(|it| it.stage);
        stages.sort();
        assert!(stages[2] as u8 - stages[0] as u8 <= 1, "{stages:?}");
        let refuses_anonymous = networks.iter().any(|it| it.authorization.enabled);
        assert!(!refuses_anonymous || TlsStage::Used <= stages[0]);
        if restarts == restarts_max || world.reason("Ready") == "AllBrokersReady" {
            return restarts;
        }
    }
    panic!("the migration does not end");
}

#[tokio::test]
async fn a_cluster_moves_to_plaintext_stays_there_and_returns_to_tls_for_authorization() {
    let world = World::new(json!({})).await;
    for (change, restarts, has_tls) in [
        (json!({}), 0, true),
        (json!({ "interBrokerTls": false }), 9, false),
        (json!({ "interBrokerTls": null }), 0, false),
        (json!({ "authorization": { "enabled": true } }), 9, true),
    ] {
        world.change(change);
        assert_eq!(migrate(&world, usize::MAX).await, restarts);
        assert_eq!(world.server.cluster()["status"]["interBrokerTls"], has_tls);
    }
    assert!(networks(&world).iter().all(|it| it.authorization.enabled));
}

#[tokio::test]
async fn a_migration_can_turn_back_in_each_of_its_rolls() {
    let world = World::new(json!({ "interBrokerTls": false })).await;
    for restarts in [1, 5, 9] {
        world.change(json!({ "interBrokerTls": true }));
        assert_eq!(migrate(&world, restarts).await, restarts);
        world.change(json!({ "interBrokerTls": false }));
        assert_eq!(migrate(&world, usize::MAX).await, restarts);
        assert_eq!(networks(&world).map(|it| it.stage), [TlsStage::Off; 3]);
    }
}

#[tokio::test]
async fn brokers_wait_for_their_load_balancers_and_restart_only_for_a_changed_address() {
    let world = World::new(json!({})).await;
    let assign = |suffix: &str, host: &str| {
        let path = format!("{CORE}/services/demo-kafka-out{suffix}");
        let status = json!({ "loadBalancer": { "ingress": [{ "hostname": host }] } });
        world.server.patch(&path, json!({ "status": status }));
    };
    let mut listener = json!({ "name": "out", "port": 9094, "type": "loadBalancer", "tls": true });
    world.change(json!({ "listeners": [listener] }));
    for suffix in ["", "-0", "-1", "-2"] {
        assert!(world.settle().await.is_empty());
        assert_eq!(world.reason("Ready"), "WaitingForLoadBalancer");
        let bootstrap = object(&world, "services/demo-kafka").unwrap();
        let ports = bootstrap["spec"]["ports"].as_array().unwrap();
        assert!(ports.iter().any(|it| it["port"] == 9092));
        assign(suffix, &format!("lb{suffix}.example"));
    }
    assert_eq!(world.settle().await.len(), 3);
    let files = &object(&world, "configmaps/demo-brokers").unwrap()["data"];
    assert!(
        files["demo-broker-1.properties"]
            .to_string()
            .contains("OUT://lb-1.example:9094")
    );
    assert_eq!(
        world.server.cluster()["status"]["bootstrapServers"],
        "lb.example:9094"
    );

    listener["sourceRanges"] = json!(["10.0.0.0/8"]);
    world.change(json!({ "listeners": [listener] }));
    assert!(world.settle().await.is_empty());
    assign("-1", "moved.example");
    assert_eq!(world.settle().await.len(), 3);

    world.change(json!({ "replicas": 4 }));
    world.settle().await;
    assert!(world.server.get(&World::pod(3)).is_none());
    assign("-3", "lb-3.example");
    assert!(world.settle().await.is_empty());
    assert!(world.server.get(&World::pod(3)).is_some());

    world.change(json!({ "listeners": null }));
    world.settle().await;
    assert!(
        world
            .server
            .contents()
            .keys()
            .all(|path| !path.contains("kafka-out"))
    );
}

#[tokio::test]
async fn no_broker_restarts_before_the_secret_of_its_certificate_exists() {
    let world = World::new(json!({})).await;
    let listener = json!({ "name": "tls", "port": 9094, "tls": true, "certificateSecret": "mine" });
    world.change(json!({ "listeners": [listener] }));
    assert!(world.settle().await.is_empty());
    assert_eq!(world.reason("Ready"), "WaitingForCertificate");
    let data = json!({ "tls.crt": "YQ==", "tls.key": "Yg==" });
    let secret = json!({ "metadata": { "name": "mine" }, "data": data });
    world.put_certificate(secret);
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidCertificate", "mine");
    let identity = super::handshakes::Company::new().issue(None, "kafka", &["kafka.test"]);
    world.put_certificate(super::handshakes::secret("mine", &identity));
    assert_eq!(world.settle().await.len(), 3);
    let hosts = "*.demo-brokers.default.svc";
    world.assert_says("Warning", "CertificateRefusedByClients", hosts);
    let identity = super::handshakes::Company::new().issue(None, "kafka", &[hosts]);
    world.put_certificate(super::handshakes::secret("mine", &identity));
    assert!(world.settle().await.is_empty());
    assert_ne!(world.reason("Warning"), "CertificateRefusedByClients");
}

#[tokio::test]
async fn no_broker_switches_to_a_certificate_that_is_not_valid_now() {
    let hosts = ["*.demo-brokers.default.svc"];
    let valid = super::handshakes::Company::new().issue(None, "kafka", &hosts);
    let key = KeyPair::generate().unwrap();
    let mut parameters = CertificateParams::new(hosts.map(str::to_owned)).unwrap();
    parameters.not_after = date_time_ymd(2020, 1, 1);
    let expired = Identity {
        chain: parameters.self_signed(&key).unwrap().pem(),
        key: key.serialize_pem().into(),
        bundle: String::new(),
    };
    let world = World::new(json!({})).await;
    let put = |identity| world.put_certificate(super::handshakes::secret("mine", identity));
    put(&expired);
    let listener = json!({ "name": "tls", "port": 9094, "tls": true, "certificateSecret": "mine" });
    world.change(json!({ "listeners": [listener] }));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "InvalidCertificate", "has expired");
    let mut parameters = CertificateParams::new(hosts.map(str::to_owned)).unwrap();
    parameters.not_before = date_time_ymd(2999, 1, 1);
    let early = Identity {
        chain: parameters.self_signed(&key).unwrap().pem(),
        key: key.serialize_pem().into(),
        bundle: String::new(),
    };
    put(&early);
    assert!(world.settle().await.is_empty());
    put(&valid);
    assert_eq!(world.settle().await.len(), 3);
    put(&expired);
    world.change(json!({ "image": "odradek:2" }));
    assert_eq!(world.settle().await.len(), 3);
    world.assert_says("Warning", "CertificateRefusedByClients", "has expired");
}

#[tokio::test]
async fn a_service_of_somebody_else_is_not_taken_for_a_listener() {
    let world = World::new(json!({})).await;
    let service = json!({ "metadata": { "name": "demo-kafka-out-1" } });
    world.server.put(&format!("{CORE}/services"), service);
    world.change(json!({ "listeners": [{ "name": "out", "port": 9094, "type": "loadBalancer" }] }));
    world.settle().await;
    assert_eq!(world.reason("Stalled"), "NameTaken");
    assert!(object(&world, "services/demo-kafka-out-1").unwrap()["spec"].is_null());
}
