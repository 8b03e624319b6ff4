//! The budgets of namespaces, and what a team's KafkaUser gets.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use odradek_client::{TopicPartition, admin::quotas::QuotaKind};
use odradek_operator::run::Scope;
use odradek_protocol::acl::{DENY, Operation};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{
    topic_world::{self, CLUSTER, assert_stalled, condition, message, reason},
    user_namespaces::{put_tenant, put_topic, shared},
    users::{USERS, protected, writer},
    world::World,
};

const MIB: u64 = 1 << 20;

fn allow(world: &topic_world::World, field: &str, value: Value) {
    let allowed = Value::from_iter([(field, value)]);
    (world.server).patch(CLUSTER, json!({ "spec": { "allowedNamespaces": allowed } }));
}

/// Each replica reserves so many MiB.
fn bounded(partitions: u64, mebibytes: u64) -> Value {
    let config = json!({ "retention.bytes": (mebibytes - 1) * MIB, "segment.bytes": MIB });
    json!({ "partitions": partitions, "config": config })
}

#[tokio::test]
async fn a_topic_beyond_the_budget_is_refused_with_the_numbers_and_others_are_not() {
    let mut world = topic_world::World::new();
    let budget = json!({ "namespace": "*", "topics": 2, "partitions": 5, "storage": "100Mi" });
    allow(&world, "budgets", json!([budget, { "namespace": "bank" }]));
    assert_eq!(
        reason(&world.apply("shop/a", bounded(2, 10)).await),
        "TopicReady"
    );
    for (spec, numbers) in [
        (bounded(4, 2), "6 of 5 partitions"),
        (bounded(1, 20), "120Mi of 100Mi storage"),
        (json!({}), "set retention.bytes"),
    ] {
        let status = world.apply("shop/b", spec).await;
        assert_stalled(&status, "OverBudget");
        assert!(message(&status).contains(numbers), "{status}");
    }
    let compacted = json!({ "config": { "cleanup.policy": "compact" } });
    assert_eq!(
        reason(&world.apply("shop/b", compacted).await),
        "TopicReady"
    );
    assert!(message(&world.apply("shop/c", bounded(1, 2)).await).contains("3 of 2 topics"));
    for other in ["bank/d", "e"] {
        let status = world.apply(other, json!({ "partitions": 9 })).await;
        assert_eq!(reason(&status), "TopicReady");
    }
    let expected = json!([
        { "namespace": "bank", "topics": 1, "partitions": 9 },
        { "namespace": "shop", "topics": 2, "partitions": 3, "storage": "60Mi" },
    ]);
    assert_eq!(world.server.cluster()["status"]["budgets"], expected);

    (world.brokers.sizes.lock()).insert(TopicPartition::new("b", 0), 20 * MIB);
    world.settle().await;
    let within = condition(&world.server.cluster()["status"], "WithinBudgets");
    let said = within["message"].as_str().unwrap();
    assert!(
        said.starts_with("shop uses 120Mi of 100Mi storage"),
        "{within}"
    );
}

#[tokio::test]
async fn a_lower_budget_deletes_nothing_and_lets_topics_change_but_not_grow() {
    let mut world = topic_world::World::new();
    world.apply("shop/a", json!({ "partitions": 4 })).await;
    let none = json!({ "namespace": "shop", "topics": 0, "partitions": 0, "storage": "1Mi" });
    allow(&world, "budgets", json!([none]));
    let shorter = json!({ "partitions": 4, "config": { "retention.ms": 5 } });
    assert_eq!(reason(&world.apply("shop/a", shorter).await), "TopicReady");
    let status = world.apply("shop/a", json!({ "partitions": 5 })).await;
    assert_eq!(
        (reason(&status), &status["partitions"]),
        ("OverBudget", &json!(4))
    );
    assert_eq!(condition(&status, "Ready")["status"], "True");
    let limited = world.apply("shop/a", bounded(4, 10)).await;
    assert_eq!(reason(&limited), "TopicReady");
    assert_eq!(
        reason(&world.apply("shop/a", bounded(4, 11)).await),
        "OverBudget"
    );
}

#[tokio::test]
async fn a_retained_topic_keeps_its_reservation_for_a_new_operator() {
    let mut world = topic_world::World::new();
    allow(
        &world,
        "budgets",
        json!([{ "namespace": "*", "storage": "100Mi" }]),
    );
    let mut retained = bounded(1, 27);
    retained["deletionPolicy"] = "Retain".into();
    world.apply("shop/a", retained).await;
    world.delete("shop/a");
    world.settle().await;
    world.restart();
    assert_stalled(&world.apply("shop/b", bounded(1, 27)).await, "OverBudget");
}

#[tokio::test]
async fn the_topics_that_a_teams_clients_create_count() {
    let mut world = topic_world::World::new();
    let acl = json!({ "resource": "topic", "prefix": "{namespace}_", "operations": ["All"] });
    allow(&world, "users", json!(["shop"]));
    allow(
        &world,
        "grants",
        json!([{ "namespace": "*", "acls": [acl] }]),
    );
    allow(
        &world,
        "budgets",
        json!([{ "namespace": "*", "topics": 1 }]),
    );
    world.create_by_client("shop_changelog", &[]).await;
    assert_stalled(&world.apply("shop/a", json!({})).await, "OverBudget");
}

#[tokio::test]
async fn a_grant_to_read_a_topic_lets_its_owner_create_it_and_not_the_reader() {
    let mut world = topic_world::World::new();
    let acl = json!({ "resource": "topic", "name": "orders", "operations": ["Read"] });
    allow(
        &world,
        "grants",
        json!([{ "namespace": "bank", "acls": [acl] }]),
    );
    assert_stalled(&world.apply("bank/orders", json!({})).await, "Conflict");
    assert_eq!(
        reason(&world.apply("shop/orders", json!({})).await),
        "TopicReady"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Each batch of edits is applied at once.
    #[test]
    fn no_order_of_edits_takes_a_namespace_beyond_its_budget(
        batches in prop::collection::vec(
            prop::collection::vec((0..5_u8, 1..5_u64, 2..20_u64, 1..4_u8), 1..4),
            4,
        ),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut world = topic_world::World::new();
            let budget =
                json!({ "namespace": "shop", "topics": 3, "partitions": 8, "storage": "200Mi" });
            allow(&world, "budgets", json!([budget]));
            for batch in batches {
                for (topic, partitions, size, replicas) in batch {
                    let mut spec = bounded(partitions, size);
                    spec["replicationFactor"] = replicas.into();
                    world.put(&format!("shop/t{topic}"), spec);
                }
                world.settle().await;
                let existing = world.brokers.existing.lock();
                let reserved = existing.partitions().map(|(at, it)| {
                    let kept = &existing.configs[&*at.topic]["retention.bytes"];
                    let kept: u64 = kept.parse().unwrap();
                    (kept + MIB) * it.replicas.len() as u64
                });
                assert!(reserved.sum::<u64>() <= 200 * MIB);
                assert!(existing.topics.len() <= 3 && existing.partitions().count() <= 8);
            }
        });
    }
}

#[tokio::test(start_paused = true)]
async fn users_get_the_quotas_of_the_budget_and_cannot_enlarge_its_topics() {
    let prefix = json!({ "resource": "topic", "prefix": "shop_", "operations": ["All"] });
    let world = shared(json!([{ "namespace": "shop", "acls": [prefix] }])).await;
    world.change(json!({ "allowedNamespaces": { "budgets": [{
        "namespace": "shop",
        "partitions": 9,
        "defaultQuotas": { "consumerByteRate": 20 },
        "maxQuotas": { "producerByteRate": 500, "consumerByteRate": 30, "requestPercentage": 40 },
    }]}}));
    put_topic(&world, "shop/carts");
    let acl = json!({ "resource": "topic", "name": "carts", "operations": ["All"] });
    put_tenant(&world, "shop/app", json!({ "acls": [acl, prefix] }));
    world.run_operator_in(&Scope::Cluster, 15).await;
    world.assert_user_stalled(
        "shop/app",
        "OverBudget",
        "producerByteRate is 1000, but at most 500",
    );
    let account = world.brokers.accounts.lock()["shop_app"].clone();
    let quotas = [
        (QuotaKind::Produce, 500.0),
        (QuotaKind::Fetch, 20.0),
        (QuotaKind::Request, 40.0),
    ];
    assert_eq!(account.quotas, quotas.into());
    let denied = account.acls.iter().filter(|it| it.permission == DENY);
    let denied: BTreeSet<_> = denied
        .map(|it| (&*it.resource.name, it.operation))
        .collect();
    let expected = [
        ("carts", Operation::Create),
        ("carts", Operation::Alter),
        ("carts", Operation::AlterConfigs),
        ("shop_", Operation::Alter),
        ("shop_", Operation::AlterConfigs),
    ];
    assert_eq!(
        denied,
        expected.map(|(name, it)| (name, it.number())).into()
    );
}

#[tokio::test(start_paused = true)]
async fn a_user_names_its_listener_and_its_secret_is_a_service_binding() {
    let mut spec = protected();
    let second = json!({ "name": "second", "port": 9096, "authentication": "scram" });
    spec["listeners"].as_array_mut().unwrap().push(second);
    let world = World::new(spec).await;
    world.put_user("app", &writer("scram"));
    let address = "demo-kafka.default.svc:9096";
    for listener in ["second", "typo", "mutual"] {
        world.change_user("app", json!({ "listener": listener }));
        world.run_operator().await;
        let entry = |key| world.secret_entry("app", key).unwrap();
        let entries = [
            "type",
            "bootstrap-servers",
            "securityProtocol",
            "saslMechanism",
            "user",
        ];
        assert_eq!(
            entries.map(entry),
            ["kafka", address, "SASL_PLAINTEXT", "SCRAM-SHA-512", "app"]
        );
        assert!(entry("client.properties").contains(&format!("bootstrap.servers={address}\n")));
        if listener != "second" {
            world.assert_user_stalled("app", "NoListener", listener);
        }
    }
    let status = world.server.get(&format!("{USERS}/app")).unwrap()["status"].take();
    assert_eq!(status["binding"], json!({ "name": "app" }));
}
