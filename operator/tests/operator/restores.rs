//! New clusters from a backup. Their brokers run, but are not ready until the restore has ended.
#![allow(clippy::unwrap_used)]

use std::time::Duration;

use kube::runtime::controller::Action;
use odradek_operator::brokers::{Quorum, accounts::Change};
use serde_json::{Value, json};

use super::{
    api_server::ApiServer,
    brokers::MemoryBrokers,
    buckets::bucket,
    topic_world,
    users::{protected, writer},
    world::World,
};

/// The fields of a broker's report after the restore has begun.
fn begun(state: &str, partitions_restoring: usize) -> Value {
    json!({ "state": state, "partitions_restoring": partitions_restoring, "restore": {
        "cluster_id": "old", "checkpoint": 41, "created_ms": 1_767_225_540_000_u64,
        "topics": 5, "partitions": 200, "notes": ["2 open transactions were aborted"],
    }})
}

fn denied() -> Value {
    let problem = json!({ "reason": "AccessDenied", "message": "the store refuses the keys" });
    json!({ "state": "restoring", "backup_age_ms": null, "problem": problem })
}

impl World {
    /// A cluster with this specification and a restore, before the first reconciliation.
    fn for_restore(mut spec: Value) -> Self {
        let replicas = spec["replicas"].as_u64().unwrap() as usize;
        let world = Self {
            server: ApiServer::default(),
            brokers: MemoryBrokers::new(replicas as i32),
        };
        spec["bucket"] = bucket();
        spec["restore"] = json!({ "clusterId": "old" });
        world.put_keys("right");
        world.server.put_cluster(spec);
        *world.brokers.second_is_broker_only.lock() = replicas == 2;
        "starting: restoring the backup".clone_into(&mut world.brokers.readiness.lock());
        world.report(
            0..replicas,
            &json!({ "state": "restoring", "backup_age_ms": null }),
        );
        world
    }

    /// A cluster whose brokers wait for the restore.
    async fn restoring(replicas: usize) -> Self {
        let world = Self::for_restore(json!({ "replicas": replicas }));
        assert!(world.settle_unready().await.is_empty());
        world
    }

    fn pods(&self) -> impl Iterator<Item = usize> {
        (0..9).filter(|id| self.server.get(&Self::pod(*id)).is_some())
    }

    /// Kubernetes creates the missing pods, and no pod becomes ready.
    fn run_unready_pods(&self) {
        self.server.run_pods();
        self.pods().for_each(|id| self.make_unready(id));
    }

    /// Like [`Self::settle`], while no broker becomes ready.
    async fn settle_unready(&self) -> Vec<String> {
        let mut removed = Vec::new();
        for _ in 0..50 {
            let before = self.server.contents();
            removed.extend(self.reconcile().await);
            self.run_unready_pods();
            if self.server.contents() == before {
                return removed;
            }
        }
        panic!("the operator goes on after {removed:?}");
    }

    /// The restore ends, and the brokers serve. Returns the pods that the operator then restarts.
    async fn end_restore(&self) -> Vec<String> {
        "ready".clone_into(&mut self.brokers.readiness.lock());
        self.report(0..9, &begun("active", 0));
        for id in self.pods() {
            self.server
                .patch(&Self::pod(id), json!({ "status": { "conditions": null } }));
        }
        self.server.run_pods();
        self.settle().await
    }

    fn awaited_brokers(&self) -> String {
        self.broker_property("tier.restore.brokers").unwrap()
    }
}

#[tokio::test]
async fn all_brokers_learn_their_cluster_although_none_is_ready() {
    for replicas in [2, 3, 5] {
        let world = World::restoring(replicas).await;
        assert_eq!(world.awaited_brokers(), replicas.to_string());
        world.brokers.told.lock().clear();
        world.reconcile().await;
        assert_eq!(world.brokers.told.lock().len(), replicas);
        world.assert_shown("Restored", "False WaitingForBrokers");
    }
}

#[tokio::test]
async fn a_restore_shows_its_progress_in_tenths_and_may_take_any_time() {
    let world = World::restoring(3).await;
    world.report(0..3, &begun("restoring", 38));
    assert!(world.settle_unready().await.is_empty());
    let source = "checkpoint 41 of the cluster old, written at 2025-12-31T23:59:00Z";
    let expected =
        format!("False Restoring restoring {source}: at least 40 % of 200 partitions are done");
    assert_eq!(world.shown("Restored"), expected);
    world.report(0..3, &begun("restoring", 34));
    assert_eq!(world.look().await.1, [""; 0]);
    world.assert_progress("Reconciling Restoring", "0 of 3 brokers are ready");
    assert_eq!(world.server.cluster()["status"]["waits"], Value::Null);

    assert!(world.end_restore().await.is_empty());
    world.assert_progress("Ready AllBrokersReady", "");
    let expected = format!(
        "True RestoreComplete restored 5 topics with 200 partitions from {source}\
         \n2 open transactions were aborted"
    );
    assert_eq!(world.shown("Restored"), expected);
    let status = json!({
        "clusterId": "old", "checkpoint": 41, "checkpointTime": "2025-12-31T23:59:00Z",
        "complete": true,
    });
    assert_eq!(world.server.cluster()["status"]["restore"], status);
    assert_eq!(
        world.look().await,
        (Action::requeue(Duration::from_mins(10)), vec![])
    );
}

#[tokio::test]
async fn a_broker_that_does_not_take_part_in_the_restore_still_has_its_limit() {
    let world = World::restoring(3).await;
    world.make_unschedulable(2);
    world.reconcile().await;
    world.age_waits(15 * 60);
    world.reconcile().await;
    world.assert_progress("Stalled PodUnschedulable", "demo-broker-2");
}

#[tokio::test]
async fn wrong_keys_stall_a_restore_until_the_secret_is_corrected() {
    let world = World::restoring(3).await;
    world.report([1], &denied());
    assert!(world.settle_unready().await.is_empty());
    world.assert_shown(
        "Restored",
        "False AccessDenied demo-broker-1: the store refuses",
    );
    world.assert_progress("Reconciling Restoring", "the store refuses the keys");
    world.age_waits(120);
    assert!(world.settle_unready().await.is_empty());
    world.assert_progress("Stalled RestoreBlocked", "Correct spec.bucket");

    world.put_keys("corrected");
    assert!(world.end_restore().await.is_empty());
    world.assert_progress("Ready AllBrokersReady", "");
}

#[tokio::test]
async fn a_restore_beside_a_live_owner_names_the_field_that_forces_it() {
    let world = World::restoring(3).await;
    let mut waiting = denied();
    waiting["problem"] = json!({ "reason": "OwnerActive", "message": "set tier.restore.force" });
    world.report([1], &waiting);
    assert!(world.settle_unready().await.is_empty());
    world.assert_shown(
        "Restored",
        "False OwnerActive demo-broker-1: set spec.restore.force",
    );
}

#[tokio::test]
async fn a_checkpoint_after_the_specified_time_is_not_the_restore() {
    for (time, expected) in [("58", "False NotRestored"), ("59", "True RestoreComplete")] {
        let world = World::restoring(3).await;
        world.change(json!({ "restore": { "time": format!("2025-12-31T23:{time}:00Z") } }));
        world.settle_unready().await;
        world.end_restore().await;
        world.assert_shown("Restored", expected);
    }
}

#[tokio::test]
async fn each_correction_reaches_the_brokers_that_are_not_ready() {
    let world = World::restoring(3).await;
    world.report(0..3, &denied());
    for (change, key, value) in [
        (
            json!({ "bucket": { "region": "north" } }),
            "tier.region",
            Some("north"),
        ),
        (
            json!({ "restore": { "clusterId": "older" } }),
            "tier.restore.cluster.id",
            Some("older"),
        ),
        (
            json!({ "restore": { "rehearsal": true } }),
            "tier.restore.rehearsal",
            Some("true"),
        ),
        (
            json!({ "restore": { "time": "2025-12-31T23:00:00Z" } }),
            "tier.restore.time",
            Some("2025-12-31T23:00:00Z"),
        ),
        (
            json!({ "restore": { "force": true } }),
            "tier.restore.force",
            Some("true"),
        ),
        (json!({ "restore": null }), "tier.restore.cluster.id", None),
    ] {
        world.change(change);
        assert_eq!(world.settle_unready().await.len(), 3, "{key}");
        assert_eq!(world.broker_property(key).as_deref(), value);
    }
    assert_eq!(world.shown("Restored"), "");
}

#[tokio::test]
async fn a_broker_with_the_settings_before_a_correction_gets_no_cluster_id() {
    let world = World::for_restore(json!({ "replicas": 3 }));
    world.reconcile().await;
    world.run_unready_pods();
    world.change(json!({ "restore": { "rehearsal": true } }));
    let mut restarted = Vec::new();
    for _ in 0..10 {
        let is_corrected = restarted.len() == 3;
        restarted.extend(world.reconcile().await);
        assert_eq!(!world.brokers.told.lock().is_empty(), is_corrected);
        world.run_unready_pods();
    }
    assert_eq!(restarted.len(), 3);
}

#[tokio::test]
async fn a_restore_waits_for_no_broker_that_is_added_later_or_is_given_up() {
    let world = World::restoring(3).await;
    world.change(json!({ "replicas": 4 }));
    assert!(world.settle_unready().await.is_empty());
    assert_eq!(world.awaited_brokers(), "3");

    // The fourth broker finds no node, and so gets no volume.
    let world = World::restoring(4).await;
    world.make_unschedulable(3);
    world
        .server
        .patch(&World::claim(3), json!({ "spec": { "volumeName": null } }));
    world.change(json!({ "replicas": 3 }));
    assert_eq!(world.settle_unready().await.len(), 3);
    assert_eq!(
        (world.server.wanted_pods(), &*world.awaited_brokers()),
        (3, "3")
    );
}

#[tokio::test]
async fn the_removal_of_the_field_does_not_interrupt_a_restore() {
    let world = World::restoring(3).await;
    world.report(0..3, &begun("restoring", 10));
    world.settle_unready().await;
    world.change(json!({ "restore": null }));
    assert!(world.settle_unready().await.is_empty());
    assert!(world.end_restore().await.is_empty());
    world.assert_shown("Restored", "True RestoreComplete");
}

#[tokio::test]
async fn after_a_restore_neither_scaling_nor_the_removal_of_the_field_restarts_a_broker() {
    let world = World::restoring(4).await;
    world.end_restore().await;
    let report = world.shown("Restored");
    for change in [json!({ "replicas": 3 }), json!({ "restore": null })] {
        world.change(change);
        assert!(world.settle().await.is_empty());
        world.assert_progress("Ready AllBrokersReady", "3 of 3");
    }
    assert_eq!(world.broker_property("tier.restore.cluster.id"), None);
    // Also not a broker that is fenced for a moment.
    "fenced".clone_into(&mut world.brokers.readiness.lock());
    world.make_unready(0);
    *world.brokers.silent.lock() = true;
    assert!(world.settle().await.is_empty());
    assert_eq!(world.shown("Restored"), report);
}

#[tokio::test]
async fn the_report_goes_when_all_volumes_are_lost() {
    let world = World::restoring(3).await;
    world.end_restore().await;
    world.change(json!({ "restore": null }));
    world.settle().await;
    for id in 0..3 {
        world.server.delete(&World::claim(id));
        world.server.delete(&World::pod(id));
    }
    let cluster_id = "next".to_owned();
    let voters = String::new();
    let known = (0..3).map(|id| {
        let quorum = Quorum {
            cluster_id: cluster_id.clone(),
            voters: voters.clone(),
        };
        (World::admin_address(id), quorum)
    });
    world.brokers.known.lock().extend(known);
    world.report(0..3, &json!({ "state": "claiming" }));
    world.settle().await;
    assert_eq!(world.shown("Restored"), "");
    assert_eq!(world.server.cluster()["status"]["restore"], Value::Null);
}

#[tokio::test]
async fn a_cluster_that_has_started_refuses_a_restore() {
    let world = World::new(json!({})).await;
    world.put_keys("right");
    world.change(json!({ "bucket": bucket(), "restore": { "clusterId": "old" } }));
    assert!(world.settle().await.is_empty());
    world.assert_progress(
        "Ready Stalled InvalidSpecification",
        "spec.restore cannot be added",
    );
    assert_eq!(world.broker_property("tier.url"), None);
}

#[tokio::test]
async fn retained_volumes_with_data_are_not_taken_for_a_restore() {
    let world = World::restoring(3).await;
    world.end_restore().await;
    for (cluster_id, progress, restored) in [
        ("old", "Ready AllBrokersReady", "True RestoreComplete"),
        ("another", "Ready Stalled NotRestored", "False NotRestored"),
    ] {
        world.server.delete_cluster();
        let restore = json!({ "clusterId": cluster_id });
        world
            .server
            .put_cluster(json!({ "bucket": bucket(), "restore": restore }));
        world.settle().await;
        world.assert_progress(progress, "");
        world.assert_shown("Restored", restored);
    }
    world.change(json!({ "restore": null }));
    assert!(world.settle().await.is_empty());
    world.assert_progress("Ready AllBrokersReady", "");
}

#[tokio::test(start_paused = true)]
async fn topics_and_users_wait_for_the_restore_and_then_adopt_what_it_has_brought() {
    let original = World::new(protected()).await;
    original.put_user("alice", &writer("scram"));
    original.put_account("made-with-tools");
    original.run_operator().await;
    original.brokers.put_orders(vec![vec![0]; 3]);

    let world = World::for_restore(protected());
    world.put_user("alice", &writer("scram"));
    topic_world::put(&world.server, "orders", json!({ "partitions": 3 }));
    world.settle_unready().await;
    world.run_operator().await;
    assert!(world.brokers.existing.lock().topics.is_empty() && world.take_changes().is_empty());

    let topics = original.brokers.existing.lock().topics.clone();
    let accounts = original.brokers.accounts.lock().clone();
    world.brokers.existing.lock().topics = topics.clone();
    *world.brokers.accounts.lock() = accounts.clone();
    world.end_restore().await;
    world.run_operator().await;
    let topic = world.server.get(&topic_world::path("orders")).unwrap();
    assert_eq!(topic_world::reason(&topic["status"]), "TopicReady");
    assert_eq!(world.user_reason("alice", "Ready"), "UserReady");
    assert_eq!(world.brokers.existing.lock().topics, topics);
    assert_eq!(*world.brokers.accounts.lock(), accounts);
    // The old Secret is lost, so the brokers get the password of the new one.
    assert!(matches!(
        &world.take_changes()[..],
        [Change::Password(Some(_))]
    ));
}
