//! Pools and zones that come and go. After each step, every replica must be on a broker with a pod.
#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};

use odradek_operator::{cluster::reconcile, topic::defaults::Defaults};
use serde_json::{Value, json};

use super::{
    operator,
    replication::{CLAIMS, PODS, SETS},
    storage::VOLUMES,
    world::World,
};

const READY: &str = "Ready AllBrokersReady";

fn pool(name: &str) -> Value {
    json!({ "name": name, "replicas": 3 })
}

/// Only this pool has brokers.
fn only(pool: &Value) -> Value {
    json!({ "replicas": 0, "pools": [pool] })
}

/// A cluster with six partitions on its first three brokers.
async fn begin(spec: Value) -> World {
    let world = World::new(spec).await;
    world.offer_zones_and_classes();
    let ids: Vec<_> = world.server.configured_nodes().into_keys().collect();
    let replicas = |index: usize| (0..3).map(|nth| ids[(index + nth) % 3] as i32).collect();
    world.brokers.put_orders((0..6).map(replicas).collect());
    world
}

fn holders(world: &World) -> Vec<i32> {
    let existing = world.brokers.existing.lock();
    let ids = existing
        .partitions()
        .flat_map(|(_, it)| it.replicas.clone());
    ids.collect::<BTreeSet<_>>().into_iter().collect()
}

fn voters(world: &World) -> BTreeSet<i32> {
    world.brokers.voters.lock().iter().map(|it| it.id).collect()
}

/// The UID of each object in a collection, by its name.
fn uids(world: &World, collection: &str) -> BTreeMap<String, Value> {
    let objects = world.server.select(|it| it.starts_with(collection));
    let uid = |(path, it): (String, Value)| {
        (
            path[collection.len() + 1..].to_owned(),
            it["metadata"]["uid"].clone(),
        )
    };
    objects.into_iter().map(uid).collect()
}

fn names(world: &World, collection: &str) -> Vec<String> {
    uids(world, collection).into_keys().collect()
}

fn pod_ids(world: &World) -> Vec<(usize, Value)> {
    let nodes = world.server.configured_nodes().into_iter();
    let pods = nodes.map(|(id, it)| (id, it.pod["metadata"]["name"].clone()));
    pods.filter(|(_, name)| name.is_string()).collect()
}

/// Works until nothing changes, with operators that die after each write.
async fn settle_with_kills(world: &World) {
    for _ in 0..300 {
        let before = world.server.version();
        world.server.die_after(Some(1));
        let _killed = reconcile("demo", "default", &operator(&world.server, &world.brokers)).await;
        let is_idle = world.server.count_other_write();
        world.server.die_after(None);
        // A new broker is ready only after an operator has let it join.
        let nodes = world.server.configured_nodes();
        let is_starting = |pod: &Value| pod.is_object() && pod["status"]["conditions"].is_null();
        if nodes.values().any(|it| is_starting(&it.pod)) {
            world.reconcile().await;
            world.reconcile().await;
        }
        world.server.run_pods();
        let nodes = world.server.configured_nodes();
        for id in holders(world).into_iter().chain(voters(world)) {
            assert!(
                nodes
                    .get(&(id as usize))
                    .is_some_and(|it| it.pod.is_object()),
                "{id} has no pod"
            );
        }
        if is_idle && world.server.version() == before {
            world.assert_progress(READY, "");
            assert_eq!(*world.brokers.throttle.lock(), None);
            return;
        }
    }
    panic!("the operator goes on: {}", world.progress());
}

#[tokio::test]
async fn a_new_pool_has_its_own_settings_gets_its_share_and_changes_no_other_template() {
    let world = begin(json!({ "pod": { "labels": { "team": "data" } } })).await;
    let main = || world.server.get(&format!("{SETS}/demo-broker")).unwrap()["spec"].take();
    let before = main();
    world.change(json!({ "pools": [{
        "name": "big", "replicas": 3, "storage": { "size": "4Ti", "class": "fast" },
        "resources": { "limits": { "memory": "8Gi" } }, "pod": { "nodeSelector": { "disk": "nvme" } },
        "volumeClaims": { "labels": { "backup": "daily" } },
    }]}));
    assert_eq!(world.settle().await, [""; 0]);
    world.assert_progress(READY, "6 of 6");
    assert_eq!(main(), before);
    assert_eq!(holders(&world), [0, 1, 2, 100, 101, 102]);
    let pod = &world.server.configured_nodes()[&101].pod;
    assert_eq!(pod["spec"]["nodeSelector"], json!({ "disk": "nvme" }));
    assert_eq!(
        pod["spec"]["containers"][0]["resources"]["limits"]["memory"],
        "8Gi"
    );
    assert_eq!(pod["metadata"]["labels"]["kafka.odradek.io/pool"], "big");
    assert_eq!(pod["metadata"]["labels"].get("team"), None);
    let claim = world
        .server
        .get(&format!("{CLAIMS}/data-demo-pool-big-1"))
        .unwrap();
    assert_eq!(claim["spec"]["storageClassName"], "fast");
    assert_eq!(claim["metadata"]["labels"]["backup"], "daily");
    let status = &world.server.cluster()["status"];
    assert_eq!(status["storageSize"], "1Gi");
    assert_eq!(status["pools"][0]["storageSize"], "4Ti");
    assert_eq!(status["pools"][0]["readyReplicas"], 3);
    assert_eq!(status["pools"][0]["nodes"][2]["id"], 102);
}

#[tokio::test]
async fn a_pool_replaces_the_main_pool_is_renamed_and_returns_with_its_ids() {
    let world = begin(json!({})).await;
    for (name, first) in [("old", 100), ("new", 200), ("old", 100)] {
        let claims = uids(&world, CLAIMS);
        world.change(only(&pool(name)));
        settle_with_kills(&world).await;
        assert_eq!(holders(&world), [first, first + 1, first + 2]);
        assert_eq!(voters(&world), (first..first + 3).collect());
        assert_eq!(
            names(&world, SETS),
            ["demo-broker", &format!("demo-pool-{name}")]
        );
        assert_eq!(names(&world, PODS).len(), 3);
        assert_eq!(world.brokers.existing.lock().brokers.len(), 3);
        let kept = uids(&world, CLAIMS);
        assert!(claims.iter().all(|(name, uid)| kept[name] == *uid));
    }
}

#[tokio::test]
async fn no_broker_leaves_for_a_pool_that_does_not_run_and_a_revert_restarts_none() {
    let mut old = pool("old");
    old["resources"] = json!({ "limits": { "memory": "8Gi" } });
    let world = begin(only(&old)).await;
    let pods = uids(&world, PODS);
    world.change(only(&pool("new")));
    world.reconcile().await;
    world.server.run_pods();
    let unready = json!({ "status": { "conditions": [], "containerStatuses": [] } });
    world
        .server
        .patch(&format!("{PODS}/demo-pool-new-2"), unready);
    assert_eq!(world.settle().await, [""; 0]);
    assert_eq!(*world.brokers.history.lock(), []);
    let cluster = serde_json::from_value(world.server.cluster()).unwrap();
    let topics = Defaults::new(&cluster, &world.brokers.existing.lock());
    assert_eq!(topics.leaving, [100, 101, 102].into());
    world.change(only(&old));
    world.settle().await;
    world.assert_progress(READY, "");
    assert_eq!(uids(&world, PODS), pods);
}

#[tokio::test]
async fn a_third_zone_replaces_only_the_surplus_broker() {
    let world = begin(json!({ "zones": ["x", "y"] })).await;
    let before = uids(&world, PODS);
    world.change(json!({ "zones": ["x", "y", "z"] }));
    settle_with_kills(&world).await;
    assert_eq!(holders(&world), [0, 1, 100]);
    assert_eq!(voters(&world), [0, 1, 100].into());
    assert_eq!(
        world.server.configured_nodes()[&100].config["broker.rack"],
        "z"
    );
    for pod in ["demo-broker-a-0", "demo-broker-b-0"] {
        assert_eq!(uids(&world, PODS)[pod], before[pod]);
    }
    world.change(json!({ "replicas": 6 }));
    assert_eq!(world.settle().await, [""; 0]);
    assert_eq!(holders(&world), [0, 1, 2, 3, 100, 101]);
}

#[tokio::test]
async fn first_zones_replace_all_brokers_and_a_spare_zone_replaces_none() {
    let world = begin(json!({})).await;
    world.change(json!({ "zones": ["x", "y", "z"] }));
    settle_with_kills(&world).await;
    assert_eq!(holders(&world), [100, 101, 102]);
    assert_eq!(
        names(&world, SETS),
        ["demo-broker-a", "demo-broker-b", "demo-broker-c"]
    );
    let pods = uids(&world, PODS);
    world.change(json!({ "zones": ["w", "x", "y", "z"] }));
    settle_with_kills(&world).await;
    assert_eq!(
        world.server.cluster()["status"]["zones"],
        json!(["x", "y", "z", "w"])
    );
    assert_eq!(uids(&world, PODS), pods);
}

#[tokio::test]
async fn a_change_restarts_only_the_pools_that_it_reaches_and_a_canary_goes_first() {
    let with = |memory: &str| {
        let resources = json!({ "limits": { "memory": memory } });
        let own = json!({ "name": "own", "replicas": 2, "resources": resources });
        json!({ "pools": [own, { "name": "heir", "replicas": 1 }] })
    };
    let world = begin(with("1Gi")).await;
    world.change(json!({ "resources": { "limits": { "memory": "3Gi" } } }));
    assert_eq!(
        world.settle().await,
        [
            "demo-broker-0",
            "demo-broker-1",
            "demo-broker-2",
            "demo-pool-heir-0"
        ]
    );
    world.change(with("2Gi"));
    assert_eq!(world.settle().await, ["demo-pool-own-0", "demo-pool-own-1"]);

    world.change(with("100Mi"));
    for round in 0.. {
        let evicted = world.reconcile().await;
        world.server.run_pods();
        if !evicted.is_empty() {
            break;
        }
        assert!(round < 10, "{}", world.progress());
    }
    let end =
        json!({ "exitCode": 137, "reason": "OOMKilled", "finishedAt": "2026-01-01T00:00:00Z" });
    let status = json!({
        "conditions": [{ "type": "Ready", "status": "False" }],
        "containerStatuses": [{ "state": { "terminated": end } }],
    });
    world.server.patch(
        &format!("{PODS}/demo-pool-own-0"),
        json!({ "status": status }),
    );
    assert_eq!(world.settle().await, [""; 0]);
    world.assert_progress("Stalled RolloutFailed", "the pool own");
    let set = world.server.get(&format!("{SETS}/demo-pool-own")).unwrap();
    assert_eq!(
        set["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["memory"],
        "2Gi"
    );
    world.change(with("2Gi"));
    assert_eq!(world.settle().await, ["demo-pool-own-0"]);
    world.assert_progress(READY, "");
}

/// A cluster whose ids differ from those of a new one, and its specification.
async fn with_history() -> (World, Value) {
    let world = begin(json!({ "zones": ["x", "y"], "pools": [pool("big")] })).await;
    world.change(json!({ "zones": ["x", "y", "z"] }));
    world.settle().await;
    assert_eq!(holders(&world), [0, 1, 100, 101, 200, 300]);
    let spec = world.server.cluster()["spec"].take();
    (world, spec)
}

#[tokio::test]
async fn retained_claims_keep_their_ids_and_a_manifest_without_their_pool_starts_nothing() {
    let (world, spec) = with_history().await;
    let before = pod_ids(&world);
    world.server.delete_cluster();
    world.server.put_cluster(json!({}));
    world.settle().await;
    world.assert_progress("Stalled TooFewReplicas", "3 of the pool big");
    assert_eq!(names(&world, PODS), [""; 0]);
    world.server.put_cluster(spec);
    world.settle().await;
    world.assert_progress(READY, "");
    assert_eq!(pod_ids(&world), before);
}

/// Gives each PVC a PV. Returns their paths.
fn provision(world: &World) -> Vec<String> {
    let claims = world.server.select(|it| it.starts_with(CLAIMS));
    let volumes = claims.values().map(|claim| {
        let name = claim["spec"]["volumeName"].as_str().unwrap();
        let of = &claim["metadata"];
        let reference = json!({ "namespace": "default", "name": of["name"], "uid": of["uid"] });
        let spec = json!({ "claimRef": reference, "persistentVolumeReclaimPolicy": "Retain" });
        world.server.put(
            VOLUMES,
            json!({ "metadata": { "name": name }, "spec": spec }),
        );
        format!("{VOLUMES}/{name}")
    });
    volumes.collect()
}

#[tokio::test]
async fn the_status_or_the_pvs_alone_keep_the_ids() {
    for loses_namespace in [false, true] {
        let (world, spec) = with_history().await;
        let before = pod_ids(&world);
        if loses_namespace {
            let volumes = provision(&world);
            world.settle().await;
            world.server.delete_cluster();
            world.server.put_cluster(spec);
            for path in volumes {
                world
                    .server
                    .patch(&path, json!({ "spec": { "claimRef": { "uid": null } } }));
            }
        }
        let is_lost = |path: &str| [SETS, PODS, CLAIMS].iter().any(|it| path.starts_with(it));
        for path in world.server.select(is_lost).keys() {
            world.server.delete(path);
        }
        world.reconcile().await;
        world.server.run_pods();
        assert_eq!(pod_ids(&world), before);
    }
}

#[tokio::test]
async fn only_the_volumes_of_a_pool_grow_with_it_or_are_repaired() {
    let world = begin(json!({ "pools": [pool("big")], "repair": { "afterSeconds": 0 } })).await;
    let claim = |pod: &str| format!("{CLAIMS}/data-demo-{pod}");
    let size = |pod| {
        world.server.get(&claim(pod)).unwrap()["spec"]["resources"]["requests"]["storage"].take()
    };
    world.change(
        json!({ "pools": [{ "name": "big", "replicas": 3, "storage": { "size": "9Gi" } }] }),
    );
    assert_eq!(world.settle().await, [""; 0]);
    assert_eq!(["broker-0", "pool-big-1"].map(size), ["1Gi", "9Gi"]);
    world.server.patch(
        &claim("pool-big-1"),
        json!({ "status": { "phase": "Lost" } }),
    );
    let down = json!({ "status": { "conditions": [], "containerStatuses": [] } });
    world.server.patch(&format!("{PODS}/demo-pool-big-1"), down);
    assert_eq!(
        world.settle().await,
        ["data-demo-pool-big-1", "demo-pool-big-1"]
    );
    world.assert_progress(READY, "");
}

#[tokio::test]
async fn a_new_class_replaces_only_the_volumes_of_its_pool() {
    let world = begin(json!({ "pools": [{ "name": "big", "replicas": 1 }] })).await;
    let volume = json!({ "metadata": { "name": "volume-demo-pool-big-0" }, "spec": {} });
    world.server.put(VOLUMES, volume);
    let storage = json!({ "size": "1Gi", "class": "fast" });
    world.change(json!({ "pools": [{ "name": "big", "replicas": 1, "storage": storage }] }));
    let mut removed = world.settle().await;
    world.assert_progress("Reconciling ChangingVolumes", "has stopped");
    world.brokers.existing.lock().brokers.remove(&100);
    removed.extend(world.settle().await);
    world.assert_progress(READY, "");
    assert!(
        removed.iter().all(|it| it.contains("pool-big")),
        "{removed:?}"
    );
    let claim = world
        .server
        .get(&format!("{CLAIMS}/data-demo-pool-big-0"))
        .unwrap();
    assert_eq!(claim["spec"]["storageClassName"], "fast");
}

#[tokio::test]
async fn a_mistake_names_its_field_and_changes_nothing() {
    let with = |field: &str, value: Value| {
        let mut pool = pool("big");
        pool[field] = value;
        json!({ "replicas": 3, "pools": [pool] })
    };
    for (spec, expected) in [
        (json!({ "pools": null }), "has no broker"),
        (
            json!({ "config": { "default.replication.factor": 4 } }),
            "lower it to 3",
        ),
        (with("name", json!("broker")), "is taken"),
        (with("name", json!("big-a")), "same StatefulSet"),
        (with("name", json!("x".repeat(42))), "remove 2 characters"),
        (with("roles", json!(["controller"])), "role broker"),
        (
            with("storage", json!({ "size": "2GB" })),
            "spec.pools[big].storage.size is",
        ),
        (with("storage", json!({ "size": "0" })), "above zero"),
        (
            with("pod", json!({ "env": [{ "name": "POD_NAME" }] })),
            "spec.pools[big].pod.env",
        ),
    ] {
        let world = begin(only(&pool("big"))).await;
        let sets = || world.server.select(|it| it.starts_with(SETS));
        let before = sets();
        world.change(spec);
        assert_eq!(world.settle().await, [""; 0]);
        world.assert_progress("Ready Stalled InvalidSpecification", expected);
        assert_eq!(sets(), before);
    }
}

#[tokio::test]
async fn an_application_that_is_named_like_a_pool_is_left_alone() {
    let world = begin(json!({})).await;
    let labels = json!({ "kafka.odradek.io/cluster": "demo" });
    let objects = [
        (SETS, "demo-pool-ui"),
        (PODS, "demo-pool-ui-0"),
        (CLAIMS, "data-demo-pool-ui-0"),
    ];
    for (collection, name) in objects {
        let spec = json!({ "replicas": 1, "volumeName": "ui" });
        world.server.put(
            collection,
            json!({ "metadata": { "name": name, "labels": labels }, "spec": spec }),
        );
    }
    let before = world.server.contents();
    world.reconcile().await;
    assert_eq!(world.server.contents(), before);
}
