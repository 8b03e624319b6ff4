//! KafkaMirrors, in virtual time. Each step has a new operator, so none relies on its memory.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeMap, time::Duration};

use http::StatusCode;
use odradek_client::admin::mirrors::{
    MirrorPartition, MirrorProblem, MirrorSpec, MirrorState, MirrorStatus, MirrorTopic, Promotion,
};
use odradek_operator::{
    brokers::mirrors::{MirrorChange, Mirrors},
    kubernetes::secret::{encode, entry},
    run::Scope,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    api_server::ApiServer,
    topic_world::{self, assert_stalled, condition, message, reason},
    users::writer,
    world::World,
};

const MIRRORS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkamirrors";
const MOVE: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkamirrors/move";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";

/// Creates a KafkaMirror of `orders` and `pay.*`, with these fields merged in.
pub(crate) fn put(server: &ApiServer, name: &str, fields: &Value) {
    let document = json!({
        "apiVersion": "kafka.odradek.io/v1alpha1",
        "kind": "KafkaMirror",
        "metadata": { "name": name },
        "spec": {
            "cluster": "demo",
            "source": { "bootstrapServers": "old:9092" },
            "topics": ["orders", "pay.*"],
        },
    });
    server.put(MIRRORS, document);
    server.patch(&format!("{MIRRORS}/{name}"), json!({ "spec": fields }));
}

/// A cluster with the KafkaMirror `move`.
struct Target(World);

impl Target {
    async fn declare(fields: Value) -> Self {
        let target = Self(World::new(json!({})).await);
        put(&target.0.server, "move", &fields);
        target
    }

    /// The mirror exists, and `orders` and `payments` are in sync.
    async fn in_sync(fields: Value) -> Self {
        let target = Self::declare(fields).await;
        target.run().await;
        target.set_state(MirrorState::InSync);
        target
    }

    /// Runs an operator, and returns the status.
    async fn run(&self) -> Value {
        self.0.run_operator_in(&Scope::Cluster, 3).await;
        self.status(MOVE)
    }

    fn status(&self, path: &str) -> Value {
        self.0.server.get(path).unwrap_or_default()["status"].clone()
    }

    async fn change(&self, fields: Value) -> Value {
        self.0.server.patch(MOVE, json!({ "spec": fields }));
        self.run().await
    }

    fn mirror<T>(&self, access: impl FnOnce(&mut MirrorStatus) -> T) -> T {
        access(self.0.brokers.mirrors.lock().all.get_mut("move").unwrap())
    }

    fn set_state(&self, state: MirrorState) {
        let topics = ["orders", "payments"].map(|name| {
            let mut topic = MirrorTopic::default();
            name.clone_into(&mut topic.name);
            topic.state = state;
            topic
        });
        self.mirror(|it| (it.topics, it.state, it.lag) = (topics.into(), state, Some(0)));
    }

    /// The promotions and cancellations since the last call.
    fn promotions(&self) -> Vec<MirrorChange> {
        let mut changes = std::mem::take(&mut self.0.brokers.mirrors.lock().changes);
        changes.retain(|it| matches!(it, MirrorChange::Promote(..) | MirrorChange::Cancel(_)));
        changes
    }

    fn put_secret(&self, entries: &[(&str, &str)]) {
        let data: Value = entries
            .iter()
            .map(|(key, text)| (*key, encode(text)))
            .collect();
        self.0.server.put(
            SECRETS,
            json!({ "metadata": { "name": "old" }, "data": data }),
        );
    }

    /// The properties that the brokers read.
    fn file(&self) -> BTreeMap<String, String> {
        let secret = self
            .0
            .server
            .get(&format!("{SECRETS}/demo-brokers"))
            .unwrap();
        let text = entry(&secret, "move.properties").unwrap_or_default();
        let entries = odradek_text::properties::parse(&text).unwrap();
        entries.into_iter().map(|it| (it.key, it.value)).collect()
    }

    fn topics(&self) -> Vec<String> {
        self.0
            .brokers
            .existing
            .lock()
            .topics
            .keys()
            .cloned()
            .collect()
    }
}

fn problem(reason: &str, message: &str) -> MirrorProblem {
    let mut problem = MirrorProblem::default();
    reason.clone_into(&mut problem.reason);
    message.clone_into(&mut problem.message);
    problem
}

fn promote(topics: &[&str], mode: &str) -> Value {
    json!({ "promote": { "topics": topics, "mode": mode } })
}

fn promotion_of_orders(how: Promotion) -> MirrorChange {
    MirrorChange::Promote(vec!["orders".to_owned()], how)
}

fn with_config() -> Value {
    json!({ "source": { "configSecret": { "name": "old" } } })
}

#[tokio::test(start_paused = true)]
async fn the_settings_follow_the_spec_and_leave_out_kafka_users() {
    let target = Target::in_sync(json!({ "excludePrincipals": ["User:me"] })).await;
    target.0.put_user("alice", &writer("tls"));
    target.run().await;
    target
        .change(json!({ "acls": true, "throttleMiBps": 2, "excludeTopics": ["a"] }))
        .await;
    let mut expected = MirrorSpec::new("old:9092", ["orders", "pay.*"]);
    expected.acls = true;
    expected.bytes_per_second = 2 << 20;
    expected.excluded_topics = vec!["a".into()];
    expected.excluded_principals = vec!["User:CN=alice".into(), "User:me".into()];
    expected.owner = "KafkaMirror".into();
    assert_eq!(target.mirror(|it| it.spec.clone()), expected);
    target.promotions();
    target.run().await;
    assert_eq!(target.0.brokers.mirrors.lock().changes, []);
    assert_eq!(
        reason(&target.change(json!({ "paused": true })).await),
        "Paused"
    );
    assert_eq!(
        reason(&target.change(json!({ "paused": false })).await),
        "Mirroring"
    );
}

#[tokio::test(start_paused = true)]
async fn credentials_and_their_changes_reach_the_brokers_without_a_restart() {
    let target = Target::declare(json!({ "source": {
        "tls": { "authority": { "secret": "old" }, "certificateSecret": "old" },
        "sasl": { "mechanism": "PLAIN", "userName": "me", "passwordSecret": { "name": "old" } },
    }}))
    .await;
    let server = &target.0.server;
    target.0.settle_storage().await;
    let sets = || server.select(|it| it.contains("/statefulsets/") || it.contains("/configmaps/"));
    let pod = || server.get(&World::pod(0)).unwrap()["metadata"].take();
    let before = (sets(), pod()["uid"].take());
    let put = |password| {
        let pem = "one\ntwo\n";
        target.put_secret(&[
            ("ca.crt", pem),
            ("user.crt", "c"),
            ("user.key", "k"),
            ("password", password),
        ]);
    };
    put("first");
    let rotate = async {
        sleep(Duration::from_secs(3)).await;
        assert!(target.file()["sasl.jaas.config"].contains("first"));
        put("sec\"ond\r\n");
    };
    tokio::join!(target.0.run_operator_in(&Scope::Cluster, 15), rotate);
    let file = target.file();
    let login = r#"PlainLoginModule required username="me" password="sec\"ond";"#;
    assert!(file["sasl.jaas.config"].ends_with(login), "{file:?}");
    assert_eq!(file["security.protocol"], "SASL_SSL");
    assert_eq!(file["ssl.truststore.certificates"], "one\ntwo");
    assert_eq!(file["ssl.keystore.key"], "k");
    assert_eq!((sets(), pod()["uid"].take()), before);
    assert!(pod()["annotations"]["kafka.odradek.io/secrets-changed-at"].is_string());
    let backups = json!(server.select(|it| it.contains("/odradek-system/secrets/"))).to_string();
    assert!(backups.contains("admin-token") && !backups.contains("move.properties"));
}

#[tokio::test(start_paused = true)]
async fn a_mirror_waits_for_its_secret_and_takes_a_file_from_windows() {
    let target = Target::declare(with_config()).await;
    assert!(message(&target.run().await).contains("has no Secret old"));
    for (key, text, fault) in [
        ("other", "hunter2".to_owned(), "is missing"),
        ("client.properties", String::new(), "is empty"),
        (
            "client.properties",
            "hunter2".repeat(10_000),
            "more than 64 KiB",
        ),
    ] {
        target.put_secret(&[(key, &text)]);
        let status = target.run().await;
        assert_eq!(reason(&status), "NoCredentials");
        assert!(message(&status).contains(fault) && !status.to_string().contains("hunter2"));
    }
    assert!(target.0.brokers.mirrors.lock().all.is_empty());
    let text = "\u{feff}security.protocol=SSL\r\nbootstrap.servers=other:1\r\nlast=a\\";
    target.put_secret(&[("client.properties", text)]);
    assert!(target.run().await["problems"].is_null());
    assert_eq!(target.file()["security.protocol"], "SSL");
    assert_eq!(target.file()["bootstrap.servers"], "old:9092");
}

#[tokio::test(start_paused = true)]
async fn a_deleted_resource_only_pauses_its_own_mirror() {
    let target = Target::in_sync(json!({})).await;
    let brokers = &target.0.brokers;
    let by_tool = MirrorChange::Create(MirrorSpec::new("other:9092", ["logs"]));
    brokers.change_mirror("", "by-tool", by_tool).await.unwrap();
    brokers.put_orders(vec![vec![0]]);
    target.put_secret(&[("client.properties", "a=b")]);
    target.change(with_config()).await;
    target.0.server.delete(MOVE);
    target.run().await;
    assert!(target.mirror(|it| it.is_paused) && target.file().is_empty());
    assert!(!brokers.mirrors.lock().all["by-tool"].is_paused);
    assert_eq!(target.topics(), ["orders"]);
    assert_eq!(target.promotions(), []);

    target.mirror(|it| it.is_paused = false);
    target.run().await;
    assert!(
        !target.mirror(|it| it.is_paused),
        "a person has taken it over"
    );
    target.mirror(|it| it.is_paused = true);
    put(&target.0.server, "move", &with_config());
    assert_eq!(reason(&target.run().await), "Mirroring");
    assert_eq!(target.file()["a"], "b");
}

#[tokio::test(start_paused = true)]
async fn a_request_promotes_once_even_if_its_resource_is_created_again() {
    let target = Target::in_sync(json!({})).await;
    let request = promote(&["ord.*"], "FenceSource");
    target.mirror(|it| it.topics[0].blockers = vec![problem("Open", "a transaction is open")]);
    let status = target.change(request.clone()).await;
    assert_eq!(
        target.promotions(),
        [promotion_of_orders(Promotion::Fenced)]
    );
    assert_eq!(status["blockers"], json!(["orders: a transaction is open"]));
    assert_eq!(condition(&status, "Promoted")["reason"], "Promoting");
    target.set_state(MirrorState::Promoted);
    assert_eq!(condition(&target.run().await, "Promoted")["status"], "True");

    // The other cluster takes the topics back.
    target.set_state(MirrorState::Outgoing);
    assert_eq!(
        condition(&target.run().await, "Promoted")["status"],
        "False"
    );
    target.set_state(MirrorState::InSync);
    target.change(json!({ "quotas": true })).await;
    target.0.server.delete(MOVE);
    target.run().await;
    put(&target.0.server, "move", &request);
    assert_eq!(
        condition(&target.run().await, "Promoted")["reason"],
        "RequestOutdated"
    );
    assert_eq!(target.promotions(), []);
    target.change(json!({ "promote": { "attempt": 2 } })).await;
    assert_eq!(
        target.promotions(),
        [promotion_of_orders(Promotion::Fenced)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_mirror_and_a_mistyped_pattern_promote_nothing() {
    let target = Target::in_sync(promote(&[".*"], "Force")).await;
    assert_eq!(
        condition(&target.run().await, "Promoted")["reason"],
        "RequestOutdated"
    );
    for pattern in ["*", "payment"] {
        let status = target.change(promote(&["orders", pattern], "Force")).await;
        assert_stalled(&status, "InvalidSpecification");
        assert!(message(&status).contains(&format!("'{pattern}'")));
    }
    target.mirror(|it| it.topics[1].name = "payment".into());
    target.run().await;
    assert_eq!(target.promotions(), []);
}

#[tokio::test(start_paused = true)]
async fn a_removed_request_is_cancelled() {
    let target = Target::in_sync(json!({})).await;
    target
        .change(promote(&["orders"], "ProducersStopped"))
        .await;
    assert_eq!(
        reason(&target.change(json!({ "promote": null })).await),
        "Mirroring"
    );
    let cancel = MirrorChange::Cancel(vec!["orders".into()]);
    assert_eq!(
        target.promotions(),
        [promotion_of_orders(Promotion::Confirmed), cancel]
    );
}

#[tokio::test(start_paused = true)]
async fn a_forced_promotion_needs_no_secret_and_names_its_losses() {
    let target = Target::in_sync(json!({})).await;
    target.put_secret(&[("client.properties", "a=b")]);
    target.change(with_config()).await;
    target.0.server.delete(&format!("{SECRETS}/old"));
    target.change(promote(&["orders"], "Force")).await;
    assert_eq!(
        target.promotions(),
        [promotion_of_orders(Promotion::Forced)]
    );
    assert_eq!(target.file()["a"], "b");
    let mut partition = MirrorPartition::default();
    partition.promoted_offset = Some(5);
    partition.source_end_offset = Some(9);
    target.mirror(|it| it.topics[0].partitions = vec![partition; 60]);
    let losses = target.run().await["losses"].take();
    assert_eq!(losses[0], "orders-0 lacks the source's offsets 5 to 8");
    assert_eq!(losses[49], "and 11 more");
    assert!(losses[50].is_null());
}

#[tokio::test(start_paused = true)]
async fn a_mirror_is_ready_only_while_the_brokers_say_that_it_keeps_up() {
    let target = Target::in_sync(json!({})).await;
    for (state, lag_ms, expected) in [
        (MirrorState::Unknown, 9_000, "NotObserved"),
        (MirrorState::Copying, 9_000, "Mirroring"),
        (MirrorState::Copying, 61_000, "Copying"),
        (MirrorState::InSync, 0, "Mirroring"),
    ] {
        target.set_state(state);
        target.mirror(|it| it.lag_ms = Some(lag_ms));
        let status = target.run().await;
        assert_eq!(reason(&status), expected);
        assert_eq!(status["lagSeconds"], lag_ms / 1000);
        assert_eq!(status["topics"][state.name()], 2);
    }
    target.0.brokers.mirrors.lock().is_silent = true;
    target.0.run_operator_in(&Scope::Cluster, 20).await;
    let status = target.status(MOVE);
    assert_eq!(reason(&status), "BrokersUnreachable");
    assert!(
        status["state"] == "Unknown" && status["lag"].is_null(),
        "{status}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_outage_is_stalled_when_it_lasts_and_a_failed_partition_at_once() {
    let target = Target::in_sync(json!({})).await;
    target.mirror(|it| it.problems = vec![problem("SourceUnreachable", "no route")]);
    assert_eq!(
        condition(&target.run().await, "Reconciling")["status"],
        "True"
    );
    let age = async {
        sleep(Duration::from_secs(3)).await;
        let earlier = json!({ "status": { "failingSince": "2025-12-31T23:57:00Z" } });
        target.0.server.patch(MOVE, earlier);
    };
    tokio::join!(target.0.run_operator_in(&Scope::Cluster, 15), age);
    assert_stalled(&target.status(MOVE), "SourceUnreachable");
    target.mirror(|it| it.problems.clear());
    assert!(target.run().await["failingSince"].is_null());
    target.set_state(MirrorState::Failed);
    target.mirror(|it| it.topics[1].problems = vec![problem("Diverged", "copy it again")]);
    let status = target.run().await;
    assert_stalled(&status, "Diverged");
    assert_eq!(status["problems"], json!(["payments: copy it again"]));
}

#[tokio::test(start_paused = true)]
async fn a_mistake_holds_up_no_other_mirror() {
    let target = Target::in_sync(json!({})).await;
    let cases = [
        ("glob", json!({ "topics": ["*"] }), "Refused"),
        (
            "stray",
            json!({ "cluster": "mistyped" }),
            "WaitingForCluster",
        ),
        ("unreadable", json!({ "topics": 1 }), "InvalidSpecification"),
    ];
    for (name, fields, _) in &cases {
        put(&target.0.server, name, fields);
    }
    assert_eq!(reason(&target.run().await), "Mirroring");
    for (name, _, expected) in cases {
        assert_eq!(
            reason(&target.status(&format!("{MIRRORS}/{name}"))),
            expected
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_kafka_topic_waits_for_the_promotion_and_cannot_shorten_the_history() {
    // Without its Secret, the brokers do not know the mirror yet.
    let target = Target::declare(with_config()).await;
    let of = |topic| target.status(&topic_world::path(topic));
    for topic in ["orders", "payouts", "unrelated"] {
        topic_world::put(
            &target.0.server,
            topic,
            json!({ "config": { "retention.ms": 1 } }),
        );
    }
    target.run().await;
    assert_eq!(target.topics(), ["unrelated"]);
    assert_eq!(reason(&of("orders")), "WaitingForMirror");

    target
        .change(json!({ "source": { "configSecret": null } }))
        .await;
    target.set_state(MirrorState::InSync);
    target.0.brokers.put_orders(vec![vec![0, 1, 2]]);
    target.run().await;
    assert!(message(&of("orders")).contains("read-only copy of the mirror move"));
    assert!(
        of("orders")["topicId"].is_null(),
        "its deletion would delete the copy"
    );
    assert_eq!(reason(&of("payouts")), "WaitingForMirror");

    target.set_state(MirrorState::Promoted);
    target.run().await;
    assert_stalled(&of("orders"), "TopicDiffers");
    assert_eq!(reason(&of("payouts")), "TopicReady");
}

#[tokio::test(start_paused = true)]
async fn the_operator_works_without_the_crd_and_without_the_permission_for_it() {
    for (code, pauses) in [
        (StatusCode::NOT_FOUND, true),
        (StatusCode::FORBIDDEN, false),
    ] {
        let target = Target::in_sync(json!({})).await;
        target.0.server.refuse("/kafkamirrors", code);
        topic_world::put(&target.0.server, "unrelated", json!({}));
        target.0.put_user("alice", &writer("scram"));
        target.run().await;
        assert_eq!(target.topics(), ["unrelated"]);
        assert_eq!(target.0.account_names(), ["alice"]);
        assert_eq!(target.0.reason("Ready"), "AllBrokersReady");
        assert_eq!(target.mirror(|it| it.is_paused), pauses);
    }
}

#[tokio::test(start_paused = true)]
async fn a_topic_without_a_copy_keeps_all_from_being_promoted() {
    let target = Target::in_sync(json!({})).await;
    target.mirror(|it| it.topics[1].state = MirrorState::Skipped);
    let status = target
        .change(json!({ "promote": { "topics": [".*"], "mode": "Force" } }))
        .await;
    assert_eq!(target.promotions(), []);
    assert!(
        status.to_string().contains("has no copy of payments"),
        "{status}"
    );
    assert_eq!(condition(&status, "Promoted")["status"], "False");
}
