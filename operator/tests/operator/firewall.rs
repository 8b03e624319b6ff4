//! The NetworkPolicy of a new cluster, judged as a network plugin would judge it.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::{
    api_server::ApiServer, brokers::MemoryBrokers, topic_namespaces::OWNERS, world::World,
};

pub(crate) const POLICIES: &str = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies";

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

impl World {
    pub(crate) fn policy(&self) -> Option<Value> {
        self.server.get(&format!("{POLICIES}/demo-brokers"))
    }

    /// The ports among these that the cluster's policy opens to a pod without labels.
    pub(crate) fn reached_from(&self, namespace: &str, ports: &[i64]) -> Vec<i64> {
        let policy = self.policy().unwrap();
        let is_source = |peer: &Value| {
            let name = &peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"];
            peer["podSelector"].is_null() && (name.is_null() || name == namespace)
        };
        let has = |range: &Value, port: i64| {
            let first = range["port"].as_i64().unwrap_or(0);
            let last = range["endPort"].as_i64().unwrap_or(first);
            range["protocol"] == "TCP" && (first..=last).contains(&port)
        };
        let is_open = |port: &i64| {
            items(&policy["spec"]["ingress"]).any(|rule| {
                (rule["from"].is_null() || items(&rule["from"]).any(is_source))
                    && (rule["ports"].is_null() || items(&rule["ports"]).any(|it| has(it, *port)))
            })
        };
        ports.iter().copied().filter(is_open).collect()
    }
}

/// Creates a policy of somebody else, without any rule.
pub(crate) fn deny(server: &ApiServer, selector: &Value, type_: &str) {
    let spec = json!({ "podSelector": selector, "policyTypes": [type_] });
    server.put(
        POLICIES,
        json!({ "metadata": { "name": "deny" }, "spec": spec }),
    );
}

#[tokio::test]
async fn a_listener_without_a_login_admits_only_its_own_and_the_allowed_namespaces() {
    let world = World::new(json!({
        "allowedNamespaces": { "topics": ["shop", "team-*"], "users": ["bank"] },
        "metrics": { "namespaces": ["monitoring"] },
        "listeners": [
            { "name": "open", "port": 9092 },
            { "name": "login", "port": 9094, "tls": true, "authentication": "scram" },
            { "name": "all", "port": 9095, "networkPolicyPeers": [{ "namespaceSelector": {} }] },
        ],
    }))
    .await;
    let (maps, name) = OWNERS.rsplit_once('/').unwrap();
    let data = json!({ "a": "team-a id=1", "b": "stranger" });
    world
        .server
        .put(maps, json!({ "metadata": { "name": name }, "data": data }));
    assert!(world.settle().await.is_empty());
    let ports = [9091, 9092, 9093, 9094, 9095, 9644];
    for namespace in ["default", "shop", "bank", "team-a"] {
        assert_eq!(world.reached_from(namespace, &ports), [9092, 9094, 9095]);
    }
    assert_eq!(world.reached_from("stranger", &ports), [9094, 9095]);
    assert_eq!(world.reached_from("monitoring", &ports), [9094, 9095, 9644]);
    assert_eq!(world.reason("Warning"), "NoWarnings");
}

#[tokio::test]
async fn only_false_removes_the_policy_and_no_deleted_object_opens_it() {
    let world = World::new(json!({})).await;
    let marked = world
        .server
        .select(|it| it.ends_with("/demo-brokers") && !it.contains("secrets"));
    for path in marked.keys() {
        world.server.delete(path);
    }
    world.settle().await;
    assert!(
        world
            .reached_from("stranger", &[9091, 9092, 9093, 9644])
            .is_empty()
    );
    world.change(json!({ "networkPolicy": false }));
    assert_eq!(world.settle().await, ["demo-brokers"]);
    assert_eq!(world.policy(), None);
    assert_eq!(world.reason("Warning"), "NoWarnings");
}

#[tokio::test]
async fn the_default_opens_nothing_that_another_policy_has_closed() {
    let of = |key: &str, value: &str| json!({ "matchLabels": { key: value } });
    for (selector, type_, has_own) in [
        (json!({}), "Ingress", false),
        (of("kafka.odradek.io/cluster", "demo"), "Ingress", false),
        (
            of("statefulset.kubernetes.io/pod-name", "demo-broker-0"),
            "Ingress",
            false,
        ),
        (of("app", "shop"), "Ingress", true),
        (json!({}), "Egress", true),
    ] {
        let world = World {
            server: ApiServer::default(),
            brokers: MemoryBrokers::new(3),
        };
        deny(&world.server, &selector, type_);
        world.server.put_cluster(json!({}));
        world.settle().await;
        assert_eq!(world.policy().is_some(), has_own, "{selector} {type_}");
        assert_eq!(world.reason("Warning") == "OtherNetworkPolicy", !has_own);
        world.change(json!({ "networkPolicy": true }));
        assert!(world.settle().await.is_empty());
        assert_eq!(world.reached_from("default", &[9091, 9092]), [9092]);
    }
}

#[tokio::test]
async fn a_later_policy_does_not_take_the_rules_that_the_brokers_need() {
    let world = World::new(json!({})).await;
    let rules = world.policy().unwrap()["spec"].take();
    deny(&world.server, &json!({}), "Ingress");
    world.settle().await;
    world.server.delete(&format!("{POLICIES}/demo-brokers"));
    world.settle().await;
    assert_eq!(world.policy().unwrap()["spec"], rules);
}

#[tokio::test]
async fn a_pod_monitor_that_the_default_blocks_is_named() {
    let world = World::new(json!({ "podMonitor": true })).await;
    assert_eq!(world.reason("Warning"), "MetricsBlocked");
    world.change(json!({ "metrics": { "namespaces": ["monitoring"] } }));
    world.settle().await;
    assert_eq!(world.reason("Warning"), "NoWarnings");
}
