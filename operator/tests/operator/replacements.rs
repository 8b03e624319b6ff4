//! New zones and new storage classes. `Replicated` checks each step for lost records.

use http::StatusCode;
use odradek_operator::brokers::Order;
use proptest::{collection::vec, option, prelude::*, sample::select};
use serde_json::{Value, json};

use super::replication::{Replicated, SETS};

const CLUSTER: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";
const READY: &str = "AllBrokersReady";

/// Partitions with three replicas in three zones, and these other ones.
async fn begin(mut spec: Value, others: &[&[i32]]) -> Replicated {
    let mut assignments = vec![vec![0, 1, 2], vec![1, 2, 0]];
    if spec["replicas"] == 5 {
        assignments.push(vec![3, 4, 2]);
    }
    assignments.extend(others.iter().map(|it| it.to_vec()));
    if spec["zones"].is_null() {
        spec["zones"] = json!(["x", "y", "z"]);
    }
    Replicated::new(spec, assignments).await
}

fn set_class(cluster: &Replicated, class: &str) {
    cluster
        .world
        .change(json!({ "storage": { "class": class } }));
}

fn has_class(cluster: &Replicated, brokers: i32, class: &str) -> bool {
    (0..brokers).all(|id| cluster.claim(id)["spec"]["storageClassName"] == class)
}

fn is_held(cluster: &Replicated, id: i32) -> bool {
    cluster.pod(id)["spec"]["schedulingGates"].is_array()
}

/// Each broker has its volume in this zone, and names it as its rack.
fn assert_zones(cluster: &Replicated, zones: &str) {
    let path = "/api/v1/namespaces/default/configmaps/demo-brokers";
    let files = cluster.world.server.get(path).expect("the mock has it");
    for (id, zone) in (0..).zip(zones.chars()) {
        assert_eq!(*cluster.zone(id), zone.to_string(), "broker {id}");
        let name = format!("{}.properties", cluster.pods[id as usize]);
        let file = files["data"][name].as_str().expect("the mock has it");
        assert!(file.contains(&format!("broker.rack={zone}\n")), "{file}");
    }
}

/// No drain, throttle, task or gate is left.
fn assert_tidy(cluster: &Replicated) {
    let brokers = &cluster.world.brokers;
    assert!(brokers.orders.lock().values().all(|it| *it != Order::Drain));
    assert_eq!(*brokers.throttle.lock(), None);
    let objects = json!(cluster.world.server.contents()).to_string();
    for trace in ["kafka.odradek.io/task", "schedulingGates", "/recreation"] {
        assert!(!objects.contains(trace), "{trace} is left");
    }
}

#[tokio::test]
async fn only_the_brokers_of_a_replaced_or_removed_zone_move() {
    let mut cluster = begin(json!({ "replicas": 5 }), &[]).await;
    let staying = cluster.pod(0);
    for (zones, released, expected) in [
        (json!(["z", "y", "x"]), vec![], "xyzxy"),
        (json!(["w", "x", "z"]), vec![4, 1], "xwzxw"),
        (json!(["w", "x"]), vec![2], "xwwxw"),
        (json!(["w", "x", "y"]), vec![2], "xwyxw"),
    ] {
        cluster.world.change(json!({ "zones": zones }));
        assert_eq!(cluster.settle().await, READY);
        assert_eq!(std::mem::take(&mut cluster.released), released);
        assert_zones(&cluster, expected);
        assert_tidy(&cluster);
    }
    assert_eq!(cluster.pod(0), staying);
}

#[tokio::test]
async fn a_broker_can_restart_while_its_zone_is_half_moved_and_the_change_can_be_reverted() {
    let mut cluster = begin(json!({ "replicas": 5 }), &[]).await;
    cluster.world.change(json!({ "zones": ["w", "y", "z"] }));
    cluster.until(|it| it.released == [3]).await;
    cluster
        .world
        .change(json!({ "rollout": { "paused": true } }));
    assert_eq!(cluster.settle().await, "ChangingVolumes");
    for id in [0, 3] {
        cluster.world.server.delete(&cluster.pod_path(id));
        cluster.settle().await;
        assert_eq!(cluster.serving().len(), 5);
    }
    assert_zones(&cluster, "xyzwy");
    let reverted = json!({ "zones": ["x", "y", "z"], "rollout": null });
    cluster.world.change(reverted);
    assert_eq!(cluster.settle().await, READY);
    assert_eq!(cluster.released, [3, 3]);
    assert_zones(&cluster, "xyzxy");
}

#[tokio::test]
async fn a_lost_zone_with_two_brokers_is_left_although_a_roll_waits_for_them() {
    let mut cluster = begin(json!({ "replicas": 5 }), &[&[0, 3, 1], &[0, 2]]).await;
    cluster.lose_zone("x");
    cluster.world.change(json!({ "image": "odradek:2" }));
    cluster.settle().await;
    assert!(cluster.released.is_empty());
    cluster.world.change(json!({ "zones": ["w", "y", "z"] }));
    assert_eq!(cluster.settle().await, READY);
    assert_eq!(cluster.released, [3, 0]);
    assert_zones(&cluster, "wyzwy");
    assert_tidy(&cluster);
}

#[tokio::test]
async fn a_broker_that_only_kubernetes_cannot_reach_keeps_its_pod() {
    let mut cluster = begin(json!({}), &[]).await;
    cluster.lose_zone("x");
    cluster
        .world
        .brokers
        .existing
        .lock()
        .brokers
        .insert(0, None);
    cluster.world.change(json!({ "zones": ["w", "y", "z"] }));
    let pod = cluster.pod(0);
    for _ in 0..10 {
        cluster.reconcile().await;
        cluster.world.server.run_pods();
    }
    assert_eq!(cluster.pod(0), pod);
    assert_eq!(cluster.settle().await, READY);
}

#[tokio::test]
async fn the_only_copy_in_a_lost_zone_is_kept_and_named() {
    let mut cluster = begin(json!({}), &[&[0]]).await;
    cluster.lose_zone("x");
    cluster.world.change(json!({ "zones": ["w", "y", "z"] }));
    assert_eq!(cluster.settle().await, "CannotReplaceVolume");
    assert!(cluster.status().contains("all records of orders-2"));
    assert!(cluster.released.is_empty());
}

#[tokio::test]
async fn a_new_class_replaces_each_volume_after_the_partitions_that_depend_on_it_have_moved() {
    let spec = json!({ "deletionPolicy": "Delete" });
    let mut cluster = Replicated::new(spec, vec![vec![0, 1, 2], vec![2], vec![0, 1]]).await;
    let set = format!("{SETS}/demo-broker");
    let server = cluster.world.server.clone();
    let old = server.get(&set).unwrap();
    let owner = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "demo-broker",
        "uid": old["metadata"]["uid"],
    });
    let owned = json!({ "metadata": { "ownerReferences": [owner] } });
    server.patch(&cluster.claim_path(0), owned);
    let pod = cluster.pod(0);
    set_class(&cluster, "fast");
    cluster.until(|_| server.get(&set).is_none()).await;
    let owners = cluster.claim(0)["metadata"]["ownerReferences"].take();
    assert_eq!(owners, json!([]));
    cluster.until(|it| it.released == [2]).await;
    let new = server.get(&set).unwrap();
    let policy = "persistentVolumeClaimRetentionPolicy";
    assert_eq!(new["spec"][policy], old["spec"][policy]);
    assert_eq!(new["spec"]["template"], old["spec"]["template"]);
    assert_eq!(cluster.pod(0), pod);
    assert_eq!(cluster.settle().await, READY);
    assert_eq!(cluster.released, [2, 1, 0]);
    assert!(has_class(&cluster, 3, "fast"));
    assert_tidy(&cluster);
    server.take_writes();
    cluster.reconcile().await;
    assert_eq!(server.take_writes(), [""; 0]);
}

#[tokio::test]
async fn each_obstacle_alone_keeps_all_volumes_and_pods() {
    type Case = (&'static str, fn(&mut Replicated));
    let cases: [Case; 8] = [
        ("NoStorageClass", |it| set_class(it, "fats")),
        ("ZoneWithoutNodes", |it| {
            it.world.change(json!({ "zones": ["x", "y", "v"] }));
        }),
        ("ZoneWithoutNodes", |it| {
            it.world.change(json!({ "zones": ["v", "x", "y", "z"] }));
        }),
        ("CannotReplaceVolume", |it| {
            let repair = json!({ "repair": { "replaceVolumes": false } });
            it.world.change(repair);
        }),
        ("CannotReplaceVolume", |it| {
            *it.world.brokers.min_in_sync.lock() = Some(3);
        }),
        ("CannotReplaceVolume", |it| {
            let server = &it.world.server;
            server.refuse("/persistentvolumeclaims/", StatusCode::FORBIDDEN);
        }),
        ("ChangingVolumes", |it| it.lagging = Some(0)),
        ("ChangingVolumes", |it| {
            *it.world.brokers.silent_address.lock() = Some(format!("10.0.{}.0:9644", b'a'));
        }),
    ];
    for (number, (reason, cause)) in cases.into_iter().enumerate() {
        let mut cluster = begin(json!({}), &[]).await;
        let pods = |it: &Replicated| [0, 1, 2].map(|id| it.pod(id));
        let before = pods(&cluster);
        set_class(&cluster, "fast");
        cause(&mut cluster);
        assert_eq!(cluster.settle().await, reason, "case {number}");
        assert!(cluster.released.is_empty(), "case {number}");
        assert_eq!(pods(&cluster), before, "case {number}");
        assert_tidy(&cluster);
    }
}

#[tokio::test]
async fn one_or_two_brokers_must_become_three_first() {
    for replicas in [1, 2] {
        let spec = json!({ "replicas": replicas });
        let mut cluster = Replicated::new(spec, vec![vec![0]]).await;
        set_class(&cluster, "fast");
        assert_eq!(cluster.settle().await, "CannotReplaceVolume");
        assert!(cluster.status().contains("set spec.replicas to 3"));
        assert!(cluster.released.is_empty());
        cluster.world.change(json!({ "replicas": 3 }));
        assert_eq!(cluster.settle().await, READY);
        assert!(has_class(&cluster, 3, "fast"));
    }
}

#[tokio::test]
async fn a_stopped_broker_starts_again_with_its_volume_if_anything_needs_it() {
    let causes: [fn(&mut Replicated); 5] = [
        |it| it.lagging = Some(0),
        |it| it.world.change(json!({ "paused": true })),
        |it| it.world.change(json!({ "config": { "no.such.key": 1 } })),
        |it| it.world.change(json!({ "zones": ["x", "y", "z"] })),
        // A partition was assigned to it at the last moment.
        |it| {
            let assignments = vec![vec![0, 1, 2], vec![1, 2, 0], vec![2]];
            it.world.brokers.put_orders(assignments);
        },
    ];
    for (number, cause) in causes.into_iter().enumerate() {
        let mut cluster = begin(json!({}), &[]).await;
        let uid = cluster.claim(2)["metadata"]["uid"].clone();
        cluster.world.change(json!({ "zones": ["x", "y", "w"] }));
        cluster.until(|it| is_held(it, 2)).await;
        cause(&mut cluster);
        cluster.replicate();
        cluster.until(|it| it.serving().contains(&2)).await;
        assert_eq!(cluster.claim(2)["metadata"]["uid"], uid, "cause {number}");
    }
}

#[tokio::test]
async fn a_cluster_that_is_applied_over_other_volumes_replaces_them_only_on_request() {
    for (other, reason) in [
        (json!({ "zones": ["x", "y", "z"] }), "ZonesDiffer"),
        (
            json!({ "storage": { "class": "slow" } }),
            "StorageClassDiffers",
        ),
    ] {
        let mut cluster = begin(json!({}), &[]).await;
        cluster.world.change(json!({ "zones": ["x", "y", "w"] }));
        cluster.settle().await;
        cluster.world.server.delete_cluster();
        cluster.world.server.put_cluster(json!({}));
        cluster.world.change(other);
        assert_eq!(cluster.settle().await, reason);
        assert_eq!((cluster.serving().len(), cluster.released.len()), (3, 1));
        assert_zones(&cluster, "xyw");
        let consent = json!({ "kafka.odradek.io/replace-volumes": "true" });
        let patch = json!({ "metadata": { "annotations": consent } });
        cluster.world.server.patch(CLUSTER, patch);
        assert_eq!(cluster.settle().await, READY);
        assert!(1 < cluster.released.len());
    }
}

#[tokio::test]
async fn a_claim_without_a_volume_gets_the_new_class_at_once() {
    let mut cluster = begin(json!({ "rollout": { "paused": true } }), &[]).await;
    let server = &cluster.world.server;
    let path = cluster.claim_path(1);
    server.patch(&path, json!({ "spec": { "volumeName": null } }));
    set_class(&cluster, "fast");
    cluster.world.settle().await;
    cluster.run_pods();
    let has_class = [0, 1, 2].map(|id| cluster.claim(id)["spec"]["storageClassName"] == "fast");
    assert_eq!(has_class, [false, true, false]);
}

#[tokio::test]
async fn an_unbound_claim_of_an_earlier_stateful_set_gets_the_default_class() {
    for (claim_created, stays) in [
        ("2025-12-31T23:00:00Z", false),
        ("2026-01-01T00:00:09Z", true),
    ] {
        let cluster = begin(json!({}), &[]).await;
        let server = &cluster.world.server;
        let path = cluster.claim_path(0);
        let created = |time: &str| json!({ "metadata": { "creationTimestamp": time } });
        let set = format!("{SETS}/demo-broker-a");
        server.patch(&set, created("2026-01-01T00:00:00Z"));
        let mut unbound = created(claim_created);
        unbound["spec"] = json!({ "volumeName": null, "storageClassName": "nope" });
        server.patch(&path, unbound);
        cluster.world.make_pod_unschedulable(&cluster.pod_path(0));
        cluster.world.settle().await;
        let class = server.get(&path).unwrap_or_default()["spec"]["storageClassName"].take();
        assert_eq!(class == "nope", stays, "{}", cluster.status());
    }
}

#[tokio::test]
async fn a_claim_that_waits_for_the_restore_of_a_snapshot_keeps_its_class() {
    let cluster = begin(json!({ "rollout": { "paused": true } }), &[]).await;
    let source = json!({ "kind": "VolumeSnapshot", "name": "yesterday" });
    let restoring = json!({ "spec": { "volumeName": null, "dataSource": source } });
    let path = cluster.claim_path(1);
    cluster.world.server.patch(&path, restoring);
    set_class(&cluster, "fast");
    cluster.world.settle().await;
    assert_eq!(cluster.claim(1)["spec"]["dataSource"], source);
}

#[tokio::test]
async fn a_class_that_something_else_changes_is_not_replaced_for_ever() {
    let mut cluster = begin(json!({}), &[]).await;
    set_class(&cluster, "fast");
    cluster.settle().await;
    let created = |time: &str| json!({ "metadata": { "creationTimestamp": time } });
    let server = &cluster.world.server;
    let set = format!("{SETS}/demo-broker-a");
    server.patch(&set, created("2026-01-01T00:00:00Z"));
    let mut altered = created("2026-01-01T00:00:09Z");
    altered["spec"] = json!({ "storageClassName": "slow" });
    server.patch(&cluster.claim_path(0), altered);
    assert_eq!(cluster.settle().await, "CannotReplaceVolume");
    assert_eq!(cluster.released.len(), 3);
}

#[tokio::test]
async fn an_operator_killed_after_any_write_leaves_a_replacement_that_its_successor_ends() {
    let spec = json!({ "zones": ["x"], "deletionPolicy": "Delete" });
    let mut cluster = begin(spec, &[&[2]]).await;
    let changed = json!({ "zones": ["w"], "storage": { "class": "fast" } });
    cluster.world.change(changed);
    // Each operator gets one write. The next one then starts from that state.
    for _ in 0..400 {
        cluster.world.server.die_after(Some(1));
        cluster.turn().await;
        if cluster.released.len() == 3 {
            break;
        }
    }
    assert_eq!(cluster.released, [2, 1, 0], "{}", cluster.status());
    cluster.world.server.die_after(None);
    assert_eq!(cluster.settle().await, READY);
    assert!(has_class(&cluster, 3, "fast"));
    assert_zones(&cluster, "www");
    assert_tidy(&cluster);
}

/// An event while volumes are replaced.
#[derive(Debug, Clone)]
enum Event {
    Change(Value),
    Lag(Option<i32>),
    NewPod(i32),
    Silence(bool),
    Kill(usize),
}

fn event() -> impl Strategy<Value = Event> {
    let changes = vec![
        json!({ "zones": ["x", "y", "z"] }),
        json!({ "zones": ["w", "y", "z"] }),
        json!({ "zones": ["y", "z"] }),
        json!({ "storage": { "class": "fast" } }),
        json!({ "storage": { "class": "slow" } }),
        json!({ "image": "odradek:2" }),
        json!({ "replicas": 5 }),
    ];
    prop_oneof![
        4 => select(changes).prop_map(Event::Change),
        2 => option::of(0..4).prop_map(Event::Lag),
        1 => (0..4).prop_map(Event::NewPod),
        1 => prop::bool::weighted(0.3).prop_map(Event::Silence),
        1 => (0..4_usize).prop_map(Event::Kill),
    ]
}

/// Each event is followed by this number of turns.
async fn play(events: Vec<(Event, usize)>) {
    let mut cluster = begin(json!({ "replicas": 4 }), &[&[3], &[0, 1], &[3, 1, 2]]).await;
    cluster.world.change(json!({ "zones": ["w", "y", "z"] }));
    let server = cluster.world.server.clone();
    for (event, turns) in events {
        match event {
            Event::Change(spec) => cluster.world.change(spec),
            Event::Lag(id) => cluster.lagging = id,
            Event::NewPod(id) if cluster.pod(id).is_null() => {}
            Event::NewPod(id) => server.delete(&cluster.pod_path(id)),
            Event::Silence(is_silent) => *cluster.world.brokers.silent.lock() = is_silent,
            Event::Kill(writes) => server.die_after(Some(writes)),
        }
        cluster.replicate();
        for _ in 0..turns {
            if !cluster.turn().await {
                server.die_after(None);
            }
        }
        server.die_after(None);
    }
    // Without further faults the change ends.
    cluster.lagging = None;
    *cluster.world.brokers.silent.lock() = false;
    assert_eq!(cluster.settle().await, READY, "{}", cluster.status());
    assert_tidy(&cluster);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_is_deleted_while_its_neighbour_changes_zones_finds_its_volume_again() {
    let class = Event::Change(json!({ "storage": { "class": "slow" } }));
    let events = vec![(Event::NewPod(3), 1), (class, 12), (Event::NewPod(0), 6)];
    play(events).await;
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 8, ..ProptestConfig::with_cases(8) })]

    #[test]
    fn no_event_makes_a_replacement_lose_records(events in vec((event(), 1..7_usize), 1..12)) {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build();
        runtime.expect("it needs no resources").block_on(play(events));
    }
}
