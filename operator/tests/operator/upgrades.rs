//! Features after an upgrade, dynamic configuration, and rolls that meet other trouble.

use odradek_operator::cluster::model::pod_revision::STARTUP;
use serde_json::{Value, json};

use super::{brokers::RATES, world::World};

#[tokio::test]
async fn features_are_finalized_only_after_the_roll_and_the_wait() {
    let world = World::new(json!({})).await;
    let newer = &world.brokers.newer_features;
    newer.lock().insert("metadata.version".to_owned(), 26);
    *world.brokers.behind.lock() = Some("orders-0".to_owned());
    world.change(json!({ "image": "odradek:2", "upgrade": { "finalizeAfterSeconds": 0 } }));
    world.settle().await;
    *world.brokers.behind.lock() = None;
    for (finalize, seconds, expected) in [
        (true, 60, "RollbackPossible"),
        (false, 0, "FinalizeHeld"),
        (true, 0, "FeaturesCurrent"),
    ] {
        assert_eq!(newer.lock().len(), 1);
        let upgrade = json!({ "finalize": finalize, "finalizeAfterSeconds": seconds });
        world.change(json!({ "upgrade": upgrade }));
        world.settle().await;
        assert_eq!(world.reason("Finalized"), expected);
    }
    assert!(newer.lock().is_empty());
}

#[tokio::test]
async fn a_dynamic_key_is_set_and_removed_without_a_roll() {
    let world = World::new(json!({})).await;
    let defaults = &world.brokers.defaults;
    defaults
        .lock()
        .insert("log.retention.bytes".to_owned(), "7".to_owned());
    let set_by_hand = defaults.lock().clone();
    world.change(json!({ "config": { "log.retention.ms": -1 } }));
    assert!(world.settle().await.is_empty());
    assert_eq!(defaults.lock()["log.retention.ms"], "-1");

    world.change(json!({ "config": { "log.retention.ms": null } }));
    assert!(world.settle().await.is_empty());
    assert_eq!(defaults.lock()["log.retention.ms"], "604800000");
    world.change(json!({ "image": "odradek:2" }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(*defaults.lock(), set_by_hand);

    // A container that restarts in between reads a file with the key.
    for value in [json!(1000), json!(null)] {
        world.change(json!({ "config": { "log.retention.ms": value } }));
        assert!(world.settle().await.is_empty());
    }
    assert_eq!(defaults.lock()["log.retention.ms"], "604800000");
}

#[tokio::test]
async fn a_key_of_a_listener_is_set_on_each_broker_and_removed_without_a_roll() {
    let listeners = json!([{ "name": "out", "port": 9094, "tls": true }]);
    let world = World::new(json!({ "listeners": listeners })).await;
    let change = async |key: &str, value: serde_json::Value, expected: Option<&str>| {
        let key = format!("listener.name.out.{key}");
        world.change(json!({ "config": { &key: value } }));
        assert!(world.settle().await.is_empty(), "{key}");
        for broker in 0..3 {
            let configs = world.brokers.own_configs.lock();
            let present = configs.get(&(broker, key.clone()));
            assert_eq!(present.map(String::as_str), expected, "{key}");
        }
    };
    let protocols = "ssl.enabled.protocols";
    change(protocols, json!("TLSv1.3"), Some("TLSv1.3")).await;
    change(protocols, json!(null), Some("TLSv1.2,TLSv1.3")).await;
    change("ssl.key.password", json!("old"), Some("old")).await;
    change("ssl.key.password", json!("new"), Some("new")).await;
    change("ssl.key.password", json!(null), Some("")).await;
    change("ssl.keystore.location", json!("/reserved"), None).await;
    change("max.connections", json!(5), None).await;
    let rules = "ssl.principal.mapping.rules";
    for text in ["RULE:^a$/b/,DEFAULT", "DEFAULT,RULE:^a$/b/"] {
        change(rules, json!(text), Some(text)).await;
    }
    change(rules, json!(null), Some("DEFAULT")).await;

    // The listener between brokers reads its keys only at a start.
    let key = "listener.name.replication.ssl.enabled.protocols";
    world.change(json!({ "config": { key: "TLSv1.3" } }));
    assert_eq!(world.settle().await.len(), 3);
    assert!(world.brokers.own_configs.lock().is_empty());
}

#[tokio::test]
async fn a_listener_keeps_its_keys_until_the_roll_that_changes_its_authentication() {
    let mut listener = json!({ "name": "out", "port": 9094, "tls": true });
    let key = "listener.name.out.ssl.client.auth";
    let spec = json!({ "listeners": [listener], "config": { key: "required" } });
    let world = World::new(spec).await;
    world.settle().await;
    let stored = || -> Vec<_> { world.brokers.own_configs.lock().values().cloned().collect() };
    assert_eq!(stored(), ["required"; 3]);

    listener["authentication"] = json!("tls");
    let paused = json!({ "paused": true });
    world.change(json!({ "listeners": [listener], "config": null, "rollout": paused }));
    assert!(world.settle().await.is_empty());
    assert_eq!(stored(), ["required"; 3]);
    world.change(json!({ "rollout": null }));
    assert_eq!(world.settle().await.len(), 3);
    assert!(stored().is_empty());
}

#[tokio::test]
async fn no_broker_starts_with_a_dynamic_value_that_weakens_its_new_authentication() {
    let mut listener = json!({ "name": "out", "port": 9094, "tls": true });
    let key = "listener.name.out.ssl.client.auth";
    let world =
        World::new(json!({ "listeners": [listener], "config": { key: "requested" } })).await;
    world.settle().await;
    let stored = || world.brokers.own_configs.lock().len();
    assert_eq!(stored(), 3);

    listener["authentication"] = json!("tls");
    world.change(json!({ "listeners": [listener], "config": null }));
    let mut restarts = 0;
    for _ in 0..50 {
        restarts += world.reconcile().await.len();
        assert_eq!(stored(), 3 - restarts);
        world.server.run_pods();
    }
    assert_eq!(restarts, 3);
}

#[tokio::test]
async fn brokers_that_are_down_together_get_corrected_settings() {
    let world = World::new(json!({})).await;
    world.make_unready(1);
    world.make_unready(2);
    world.change(json!({ "image": "odradek:2" }));
    assert!(world.settle().await.is_empty(), "both say that they serve");
    "starting: no controller".clone_into(&mut world.brokers.readiness.lock());
    assert_eq!(
        world.settle().await,
        ["demo-broker-1", "demo-broker-2", "demo-broker-0"]
    );
}

#[tokio::test]
async fn a_blocked_roll_drains_no_broker() {
    let world = World::new(json!({})).await;
    *world.brokers.behind.lock() = Some("orders-0".to_owned());
    world.change(json!({ "image": "odradek:2" }));
    world.settle().await;
    assert!(world.brokers.history.lock().is_empty());
}

#[tokio::test]
async fn leaders_return_in_batches_until_the_skew_is_small_enough() {
    for (skew, batches) in [(10, &[200, 200][..]), (0, &[200, 200, 20])] {
        let world = World::new(json!({ "rebalance": { "skewPercent": skew } })).await;
        world.brokers.put_orders(vec![vec![0, 1, 2]; 420]);
        for topic in world.brokers.existing.lock().topics.values_mut() {
            topic
                .partitions
                .values_mut()
                .for_each(|it| it.leader = Some(1));
        }
        world.change(json!({ "image": "odradek:2" }));
        world.settle().await;
        assert_eq!(*world.brokers.elections.lock(), batches);
    }
}

#[tokio::test]
async fn the_disruption_budget_follows_the_replicas_also_with_a_mistyped_key() {
    let world = World::new(json!({})).await;
    world.change(json!({ "config": { "no.such.key": 1 } }));
    for (behind, expected) in [(Some("orders-0".to_owned()), 0), (None, 1)] {
        *world.brokers.behind.lock() = behind;
        world.settle().await;
        assert_eq!(world.evictions(), expected);
    }
}

#[tokio::test]
async fn other_brokers_decide_about_the_disruption_budget_for_a_silent_one() {
    let world = World::new(json!({})).await;
    *world.brokers.silent_address.lock() = Some(World::admin_address(1));
    // In the second case only the silent broker is needed.
    for (in_sync, expected) in [(vec![0, 1, 2], 1), (vec![1], 0), (vec![0, 1, 2], 1)] {
        *world.brokers.in_sync.lock() = vec![in_sync];
        world.settle().await;
        assert_eq!(world.evictions(), expected);
    }
}

#[tokio::test]
async fn no_voter_is_evicted_while_the_quorum_needs_it() {
    let world = World::new(json!({})).await;
    for (lags, expected) in [(true, 0), (false, 1)] {
        *world.brokers.voter_lags.lock() = lags;
        world.settle().await;
        assert_eq!(world.evictions(), expected);
    }
}

#[tokio::test]
async fn throttle_rates_roll_nothing_and_give_way_to_a_move() {
    let world = World::new(json!({ "replicas": 4 })).await;
    let rates = || RATES.map(|key| world.brokers.defaults.lock()[key].clone());
    let [leader, follower] = RATES;
    world.change(json!({ "config": { leader: 104_857_600, follower: 7 } }));
    assert!(world.settle().await.is_empty());
    assert_eq!(rates(), ["104857600", "7"]);

    world.brokers.put_orders(vec![vec![3]]);
    *world.brokers.moves_hang.lock() = true;
    world.change(json!({ "replicas": 3 }));
    world.settle().await;
    assert_eq!(rates(), ["104857599"; 2]);
    world.server.take_requests();
    world.reconcile().await;
    let requests = world.server.take_requests();
    assert!(
        requests.iter().all(|it| it.starts_with("GET")),
        "{requests:?}"
    );
    *world.brokers.moves_hang.lock() = false;
    world.settle().await;
    assert_eq!(rates(), ["104857600", "7"]);

    world.change(json!({ "config": { leader: null, follower: null } }));
    assert!(world.settle().await.is_empty());
    assert_eq!(rates(), ["9223372036854775807"; 2]);
}

#[tokio::test]
async fn min_in_sync_replicas_changes_without_a_roll() {
    let world = World::new(json!({})).await;
    let defaults = &world.brokers.defaults;
    assert!(defaults.lock().is_empty());
    for (specified, expected) in [(Some(1), "1"), (None, "2")] {
        world.change(json!({ "topicDefaults": { "minInSyncReplicas": specified } }));
        assert!(world.settle().await.is_empty());
        assert_eq!(defaults.lock()["min.insync.replicas"], expected);
    }
    // The replication factor is not dynamic, and the default follows it.
    world.change(json!({ "topicDefaults": { "replicationFactor": 2 } }));
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(defaults.lock()["min.insync.replicas"], "1");
}

#[tokio::test]
async fn more_brokers_do_not_change_min_in_sync_replicas() {
    let world = World::new(json!({ "replicas": 1 })).await;
    world.change(json!({ "replicas": 3, "config": { "log.retention.ms": 1 } }));
    assert!(world.settle().await.is_empty());
    assert_eq!(
        world.brokers.defaults.lock().get("min.insync.replicas"),
        None
    );
}

#[tokio::test]
async fn the_image_of_the_first_operator_is_refused_and_a_later_one_restarts_no_broker() {
    for (first, reason) in [
        ("odradek:0", "AllBrokersReady"),
        ("odradek:1", "ImageTooOld"),
    ] {
        let world = World::new(json!({ "replicas": 1, "image": "odradek:1" })).await;
        let pod = world.server.get(&World::pod(0)).expect("the pod exists");
        let text = pod["metadata"]["annotations"][STARTUP].as_str();
        let mut startup: Value = serde_json::from_str(text.expect("it is noted")).expect("JSON");
        startup["chosen"]["standaloneImage"] = first.into();
        let noted = json!({ "metadata": { "annotations": { STARTUP: startup.to_string() } } });
        let set = "/apis/apps/v1/namespaces/default/statefulsets/demo-broker";
        world
            .server
            .patch(set, json!({ "spec": { "template": noted } }));
        world.server.patch(&World::pod(0), noted);
        assert!(world.settle().await.is_empty());
        assert_eq!(world.reason("Ready"), reason);
    }
}
