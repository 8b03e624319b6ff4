//! Automatic rebalancing by load. Each reconciliation uses a new operator.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use odradek_client::TopicPartition;
use odradek_operator::{
    brokers::loads::{FileSystem, Loads},
    cluster::reconcile,
};
use serde_json::{Value, json};

use super::{brokers::RATES, operator, storage::CLUSTER, world::World};

const NOTHING: [&str; 0] = [];

/// Broker 0 leads twelve busy partitions with these replicas.
async fn hot(replicas: &[i32], auto: Value) -> World {
    let world = World::new(json!({})).await;
    world.brokers.put_orders(vec![replicas.to_vec(); 12]);
    world.brokers.load.lock().rate = 1 << 20;
    world.change(json!({ "rebalance": { "auto": auto } }));
    world
}

/// Four of eight planned copies are running.
async fn copying() -> World {
    let world = hot(&[0], json!({ "afterSeconds": 0 })).await;
    world.brokers.load.lock().copies_slowly = true;
    assert_eq!(phase(&world).await, "Moving");
    assert_eq!(world.brokers.existing.lock().moving.len(), 4);
    world
}

fn status(world: &World) -> Value {
    world.server.cluster()["status"]["rebalance"].take()
}

/// The phase in which the operator comes to rest.
async fn phase(world: &World) -> Value {
    assert_eq!(world.settle().await, NOTHING);
    status(world)["phase"].take()
}

/// The present phase began so many seconds ago.
fn age(world: &World, seconds: u64) {
    let since = (operator(&world.server, &world.brokers).now)() - Duration::from_secs(seconds);
    world.server.patch(
        CLUSTER,
        json!({ "status": { "rebalance": { "since": since } } }),
    );
}

/// How many partitions prefer each broker as their leader.
fn preferred(world: &World) -> [usize; 3] {
    let existing = world.brokers.existing.lock();
    [0, 1, 2].map(|id| {
        existing
            .partitions()
            .filter(|it| it.1.replicas[0] == id)
            .count()
    })
}

fn has_event(world: &World, reason: &str) -> bool {
    world
        .server
        .events()
        .iter()
        .any(|it| it["reason"] == reason)
}

#[tokio::test]
async fn only_a_lasting_imbalance_moves_leaders_and_a_cooldown_follows() {
    let world = hot(&[0, 1, 2], json!({})).await;
    assert_eq!(phase(&world).await, "Imbalanced");
    age(&world, 899);
    assert_eq!(phase(&world).await, "Imbalanced");
    age(&world, 900);
    world.brokers.load.lock().rate = 0;
    assert_eq!(phase(&world).await, "Balanced");
    world.brokers.load.lock().rate = 1 << 20;
    assert_eq!(phase(&world).await, "Imbalanced");
    assert_eq!(preferred(&world), [12, 0, 0]);

    age(&world, 900);
    assert_eq!(phase(&world).await, "CoolingDown");
    assert_eq!(preferred(&world), [4, 4, 4]);
    assert!(has_event(&world, "RebalanceStarted") && has_event(&world, "Rebalanced"));
    age(&world, 3599);
    assert_eq!(phase(&world).await, "CoolingDown");
    age(&world, 3600);
    assert_eq!(phase(&world).await, "Balanced");
    assert_eq!(world.look().await.1, NOTHING);
}

#[tokio::test]
async fn unknown_traffic_never_passes_for_a_balance() {
    let world = hot(&[0], json!({})).await;
    world.brokers.put_orders(vec![vec![0]; 100]);
    for (unmeasured, expected) in [(100, "Waiting"), (1, "Imbalanced"), (100, "Imbalanced")] {
        world.brokers.load.lock().unmeasured = unmeasured;
        assert_eq!(phase(&world).await, expected);
    }
}

#[tokio::test]
async fn nothing_moves_without_the_field_or_against_its_limits() {
    for auto in [
        Value::Null,
        json!({ "afterSeconds": 0, "minGainPercent": 80 }),
        json!({ "afterSeconds": 0, "minTrafficKiBps": 100_000 }),
        json!({ "afterSeconds": 0, "excludeTopics": ["ord*"] }),
    ] {
        let world = hot(&[0], auto.clone()).await;
        assert_eq!(
            phase(&world).await,
            json!(auto.is_object().then_some("Balanced"))
        );
        assert_eq!(preferred(&world), [12, 0, 0], "{auto}");
    }
}

#[tokio::test]
async fn a_reassignment_a_cordon_and_a_missing_broker_go_first() {
    let causes: [fn(&World); 3] = [
        |it| it.brokers.existing.lock().moving = [TopicPartition::new("orders", 0)].into(),
        |it| *it.brokers.cordoned.lock() = [2].into(),
        |it| it.make_unready(2),
    ];
    for cause in causes {
        let world = hot(&[0], json!({ "afterSeconds": 0 })).await;
        cause(&world);
        assert_eq!(phase(&world).await, "Waiting");
        assert_eq!(preferred(&world), [12, 0, 0]);
    }
}

#[tokio::test]
async fn an_operator_that_is_killed_after_any_write_finishes_the_plan() {
    for writes in 0.. {
        let world = hot(&[0], json!({ "afterSeconds": 0 })).await;
        world.server.die_after(Some(writes));
        let context = operator(&world.server, &world.brokers);
        for _ in 0..5 {
            let _killed = reconcile("demo", "default", &context).await;
        }
        let has_survived = status(&world)["phase"] == "CoolingDown";
        world.server.die_after(None);
        assert_eq!(phase(&world).await, "CoolingDown");
        assert_eq!(preferred(&world), [4, 4, 4], "after {writes} writes");
        assert_eq!(*world.brokers.throttle.lock(), None);
        let existing = world.brokers.existing.lock();
        assert!(
            existing
                .partitions()
                .all(|(_, it)| it.leader == Some(it.replicas[0]))
        );
        if has_survived {
            return assert!(5 < writes);
        }
        assert!(writes < 30, "the rebalance takes too many steps");
    }
}

#[tokio::test]
async fn a_slow_rebalance_keeps_its_throttle_and_the_cluster_ready() {
    let world = copying().await;
    world.change(json!({ "config": { RATES[0]: 7 }, "rebalance": { "throttleMiBps": 1 } }));
    age(&world, 6 * 3600);
    assert_eq!(phase(&world).await, "Moving");
    assert_eq!(world.brokers.defaults.lock()[RATES[0]], "1048575");
    assert!(!has_event(&world, "ConfigChanged"));
    world.assert_progress("Ready AllBrokersReady", "");
    world.assert_shown("Warning", "True RebalanceSlow");
    for expected in ["Moving", "CoolingDown"] {
        world.brokers.existing.lock().moving.clear();
        assert_eq!(phase(&world).await, expected);
    }
    assert_eq!(world.brokers.defaults.lock()[RATES[0]], "7");
}

#[tokio::test]
async fn a_roll_a_full_disk_or_the_removal_of_the_field_cancels_the_copies() {
    let causes: [fn(&World); 4] = [
        |it| it.change(json!({ "restartAt": "2026-01-01T00:00:00Z" })),
        |it| it.change(json!({ "rebalance": { "auto": null } })),
        |it| it.change(json!({ "rebalance": { "auto": { "excludeTopics": ["orders"] } } })),
        |it| {
            let full = FileSystem {
                total_bytes: 100,
                free_bytes: 9,
            };
            it.brokers.load.lock().file_systems.insert(1, full);
        },
    ];
    for cause in causes {
        let world = copying().await;
        cause(&world);
        world.settle().await;
        assert_eq!(preferred(&world), [12, 0, 0]);
        assert_eq!(*world.brokers.throttle.lock(), None);
        assert!(has_event(&world, "RebalanceInterrupted") && !has_event(&world, "Rebalanced"));
        world.assert_progress("Ready AllBrokersReady", "");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_broker_is_filled_in_the_middle_of_a_rebalance() {
    let world = copying().await;
    world.brokers.load.lock().copies_slowly = false;
    world.brokers.existing.lock().brokers.insert(3, None);
    world.change(json!({ "replicas": 4 }));
    assert_eq!(phase(&world).await, "CoolingDown");
    assert_eq!(preferred(&world), [3, 3, 3]);
    assert_eq!(*world.brokers.throttle.lock(), None);
}

#[tokio::test(start_paused = true)]
async fn moves_that_a_person_cancels_do_not_begin_again() {
    let world = copying().await;
    let moving = world.brokers.existing.lock().moving.clone();
    world.brokers.cancel_moves("", moving).await.unwrap();
    assert_eq!(phase(&world).await, "CoolingDown");
    assert_eq!(preferred(&world), [12, 0, 0]);
    assert!(
        status(&world)["interruption"]
            .to_string()
            .contains("somebody else")
    );
}

#[tokio::test]
async fn another_reassignment_ends_the_plan_and_keeps_the_throttle() {
    let world = copying().await;
    world.brokers.existing.lock().moving = [TopicPartition::new("other", 0)].into();
    assert_eq!(phase(&world).await, "Moving");
    assert!(world.brokers.throttle.lock().is_some());
    world.brokers.existing.lock().moving.clear();
    assert_eq!(phase(&world).await, "CoolingDown");
    assert_eq!(preferred(&world), [8, 2, 2]);
    assert_eq!(*world.brokers.throttle.lock(), None);
}
