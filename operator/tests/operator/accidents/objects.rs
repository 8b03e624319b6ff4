//! A cluster with one object of every kind, and a harmful edit for each row of the table.

use std::collections::BTreeMap;

use odradek_operator::{kubernetes::secret::encode, run::Scope};
use serde_json::{Value, json};

use crate::{
    api_server::ApiServer,
    brokers::MemoryBrokers,
    buckets::bucket,
    cert_manager::issue,
    connect_world, definitions,
    handshakes::{Company, secret},
    routes::listener,
    topic_world,
    users::{SECRETS, writer},
    world::World,
};

/// Objects by their paths.
pub(super) type Objects = BTreeMap<String, Value>;

/// For each row: the end of its object's path, and the edit as a merge patch. `eA==` is `x`.
const ROWS: &str = r#"
KafkaCluster: [kafkaclusters/demo, {spec: {config: {listeners: x}}}]
KafkaTopic: [kafkatopics/orders, {spec: {partitions: 1}}]
KafkaUser: [kafkausers/alice, {spec: {authentication: tls}}]
KafkaMirror: [kafkamirrors/move, {spec: {paused: true}}]
KafkaConnect: [kafkaconnects/pipes, {spec: {config: {group.id: x}}}]
KafkaConnector: [kafkaconnectors/copy, {spec: {connect: other}}]
CRD of topics: [customresourcedefinitions/kafkatopics.kafka.odradek.io, {spec: {names: {}}}]
StatefulSet: [statefulsets/demo-broker, {spec: {updateStrategy: {type: RollingUpdate}}}]
Pod: [pods/demo-broker-1, {metadata: {labels: {kafka.odradek.io/cluster: null}}}]
Pod -brokers-preflight: [pods/demo-brokers-preflight, {metadata: {annotations: null}}]
PVC: [persistentvolumeclaims/data-demo-broker-1, {metadata: {labels: null}}]
PV: [persistentvolumes/pv-data-demo-broker-1, {metadata: {labels: null}}]
Service -kafka: [services/demo-kafka, {spec: {selector: {app: x}}}]
Service -brokers: [services/demo-brokers, {spec: {publishNotReadyAddresses: null}}]
Service of a listener: [services/demo-kafka-out-1, {spec: {ports: [{port: 1}]}}]
PodDisruptionBudget: [poddisruptionbudgets/demo-brokers,
  {spec: {minAvailable: null, maxUnavailable: 3}}]
ServiceAccount: [serviceaccounts/demo-brokers, {metadata: {labels: null}}]
NetworkPolicy: [networkpolicies/demo-brokers, {spec: {podSelector: {matchLabels: {app: x}}}}]
PodMonitor: [podmonitors/demo-brokers, {spec: {selector: {matchLabels: {app: x}}}}]
Ingress: [ingresses/demo-kafka-in-1, {spec: {ingressClassName: x}}]
TLSRoute: [tlsroutes/demo-kafka-out-1, {spec: {parentRefs: [{name: x}]}}]
OpenShift Route: [routes/demo-kafka-shift-1, {spec: {tls: {termination: edge}}}]
Certificate: [certificates/demo-kafka-out-tls, {spec: {dnsNames: [x]}}]
ConfigMap -brokers: [configmaps/demo-brokers, {data: null}]
ConfigMap -kafka-ca: [configmaps/demo-kafka-ca, {data: {ca.crt: x}}]
ConfigMap -kafka-users: [configmaps/demo-kafka-users, {data: null}]
ConfigMap -kafka-topic-owners: [configmaps/demo-kafka-topic-owners, {data: null}]
ConfigMap -kafka-topic-deletions: [configmaps/demo-kafka-topic-deletions, {data: null}]
Secret -brokers: [secrets/demo-brokers, {data: null}]
Secret -kafka-ca: [secrets/demo-kafka-ca, {data: {tls.key: "eA=="}}]
Secret -kafka-ca-previous: [secrets/demo-kafka-ca-previous, {data: null}]
Secret -brokers-certificate: [secrets/demo-brokers-certificate, {data: {tls.key: "eA=="}}]
Secret -kafka-certificate: [secrets/demo-kafka-certificate, {data: {tls.key: "eA=="}}]
Secret -kafka-passwords: [secrets/demo-kafka-passwords, {data: null}]
Backup of a Secret: [secrets/default., {data: null}]
Backup of a ConfigMap: [configmaps/default., {data: null}]
Secret of a KafkaUser: [secrets/alice, {data: {password: null}}]
Secret with your password: [secrets/password, {data: null}]
Secret with your CA: [secrets/company, {data: {tls.key: "eA=="}}]
Secret with your certificate: [secrets/demo-kafka-out-tls, {data: {tls.crt: "eA=="}}]
Secret with bucket keys: [secrets/keys, {data: null}]
Lease: [leases/odradek-operator, {spec: {holderIdentity: x}}]
Event: [events/old, {message: x}]
ResourceQuota: [resourcequotas/team, {spec: {hard: {pods: "0"}}}]
Namespace: [namespaces/default, {metadata: {annotations: {openshift.io/sa.scc.uid-range: 5/5}}}]
Node: [nodes/node-demo-broker-1, {metadata: {labels: {topology.kubernetes.io/zone: x}}}]
StorageClass: [storageclasses/standard, {allowVolumeExpansion: false}]
"#;

pub(super) fn rows() -> BTreeMap<String, (String, Value)> {
    serde_yaml::from_str(ROWS).unwrap()
}

/// The rows whose objects hold or own the nodes of a pool, with the objects of that pool.
pub(super) fn rows_of_pool(pool: &str) -> BTreeMap<String, (String, Value)> {
    let shared = [
        "KafkaCluster",
        "Namespace",
        "ConfigMap -brokers",
        "PodDisruptionBudget",
    ];
    let mut rows = rows();
    rows.retain(|name, (object, _)| {
        let is_of_pool = object.trim_end_matches("-1").ends_with("demo-broker");
        if is_of_pool {
            *object = object.replace("demo-broker", &format!("demo-pool-{pool}"));
        }
        is_of_pool || shared.contains(&name.as_str())
    });
    rows
}

/// Causes an object that exists only for a while. Returns whether this is one.
pub(super) fn provoke(world: &World, object: &str) -> bool {
    match object {
        "kafkamirrors/move" => crate::mirrors::put(&world.server, "move", &json!({})),
        // It has no workers: `transitions::connect` has their accidents.
        "kafkaconnects/pipes" | "kafkaconnectors/copy" => {
            let kafka = json!({ "bootstrapServers": "other:9092" });
            let connect = json!({ "externalKafka": kafka, "image": "kafka:1", "replicas": 0 });
            connect_world::put(&world.server, "pipes", &connect);
            let connector = json!({ "connect": "pipes", "class": "Source" });
            connect_world::put(&world.server, "copy", &connector);
        }
        "secrets/demo-kafka-ca-previous" => {
            world.server.delete(&format!("{SECRETS}/demo-kafka-ca"));
        }
        "configmaps/demo-kafka-topic-deletions" => world.server.delete(&topic_world::path("later")),
        "pods/demo-brokers-preflight" => {
            put(&world.server, "/admission/pods", json!({}));
            world.change(json!({ "image": "odradek:2" }));
        }
        _ => return false,
    }
    true
}

/// The Event that [`cluster`] begins with.
const EVENT: &str = "/api/v1/namespaces/default/events/old";

pub(super) fn all(server: &ApiServer) -> Objects {
    server.select(|path| path == EVENT || !path.contains("/events/"))
}

pub(super) fn put(server: &ApiServer, path: &str, mut object: Value) {
    let (collection, name) = path.rsplit_once('/').unwrap();
    object["metadata"]["name"] = json!(name);
    server.put(collection, object);
}

fn listeners(port: u16) -> Value {
    let mut gateway = listener("tlsRoute");
    let mut ingress = listener("ingress");
    gateway["port"] = json!(port);
    gateway["certificateIssuer"] = json!({ "name": format!("issuer-{port}") });
    ingress["name"] = json!("in");
    ingress["port"] = json!(port + 1);
    ingress["authentication"] = json!("scram");
    ingress["bootstrapHost"] = json!(format!("in{port}.example.com"));
    ingress["advertisedHost"] = json!("in{broker}.example.com");
    let route = json!({
        "name": "shift", "port": port + 10, "type": "route", "tls": true, "authentication": "scram",
    });
    json!([gateway, ingress, route])
}

/// The cluster, and a backup from before its ports, topics and users changed.
pub(super) async fn cluster() -> (World, Objects) {
    cluster_with(&Value::Null).await
}

/// The same with these `spec.pools`.
pub(super) async fn cluster_with(pools: &Value) -> (World, Objects) {
    let server = ApiServer::default();
    let brokers = MemoryBrokers::new(3);
    let world = World { server, brokers };
    let company = Company::new();
    let server = &world.server;
    for path in [
        EVENT,
        "/api/v1/namespaces/default",
        "/api/v1/namespaces/default/resourcequotas/team",
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/kafkatopics.kafka.odradek.io",
    ] {
        put(
            server,
            path,
            definitions::installed(path).unwrap_or_default(),
        );
    }
    let class = json!({ "provisioner": "disks", "volumeBindingMode": "WaitForFirstConsumer" });
    put(
        server,
        "/apis/storage.k8s.io/v1/storageclasses/standard",
        class,
    );
    let password = json!({ "data": { "password": encode("a long password") } });
    put(server, &format!("{SECRETS}/password"), password);
    world.put_certificate(secret("company", &company.authority()));
    world.put_keys("a key");
    world.report(0..3, &json!({}));
    server.put_cluster(json!({
        "listeners": listeners(9094), "networkPolicy": true, "podMonitor": true, "bucket": bucket(),
        "certificates": { "authoritySecret": "company" },
        "allowedNamespaces": { "topics": ["team"] },
        "topicDeletion": { "gracePeriodSeconds": 3600 },
    }));
    world.change(json!({ "storage": { "class": "standard" }, "pools": pools }));
    world.settle().await;
    issue(&world, &company);
    world.settle().await;
    world.settle_storage().await;
    topic_world::put(server, "orders", json!({ "partitions": 2 }));
    world.put_user("alice", &writer("scram"));
    world.run_operator_in(&Scope::Cluster, 5).await;
    let backup = all(server);

    world.change(json!({ "listeners": listeners(9096), "metrics": { "interval": "5s" } }));
    world.settle().await;
    topic_world::put(server, "orders", json!({ "partitions": 3 }));
    topic_world::put(server, "later", json!({}));
    topic_world::put(server, "team/theirs", json!({}));
    world.change_user("alice", json!({ "quotas": null }));
    for user in ["bob", "carol"] {
        world.put_user(user, &writer("scram"));
    }
    world.change_user(
        "bob",
        json!({ "passwordSecret": { "name": "password", "key": "password" } }),
    );
    world.run_operator_in(&Scope::Cluster, 5).await;
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
    (world, backup)
}

/// The same cluster with a future of its own, which is cheaper than a new one.
pub(super) fn fork(world: &World) -> World {
    let old = &world.brokers;
    let brokers = MemoryBrokers::new(3);
    brokers.existing.lock().clone_from(&old.existing.lock());
    brokers.accounts.lock().clone_from(&old.accounts.lock());
    brokers.voters.lock().clone_from(&old.voters.lock());
    brokers.nodes.lock().clone_from(&old.nodes.lock());
    brokers.known.lock().clone_from(&old.known.lock());
    brokers.tiers.lock().clone_from(&old.tiers.lock());
    let server = world.server.fork();
    for event in server.select(|it| it.contains("events.k8s.io")).keys() {
        server.delete(event);
    }
    World { server, brokers }
}
