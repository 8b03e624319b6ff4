//! Controller pools. After every step, each voter must have a pod with the role `controller`.

use odradek_operator::cluster::reconcile;
use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator, world::World};

const CORE: &str = "/api/v1/namespaces/default";
const COMPONENT: &str = "app.kubernetes.io/component";
const BUDGET: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/demo-brokers";

fn with_pool(name: &str, replicas: usize) -> Value {
    let pool = json!({ "name": name, "roles": ["controller"], "replicas": replicas });
    json!({ "replicas": 3, "pools": [pool] })
}

fn controller(ordinal: usize) -> String {
    format!("{CORE}/pods/demo-pool-q-{ordinal}")
}

fn count_pods(world: &World) -> usize {
    world.server.select(|path| path.contains("/pods/")).len()
}

fn voters(world: &World) -> Vec<usize> {
    let mut ids: Vec<_> = world
        .brokers
        .voters
        .lock()
        .iter()
        .map(|it| it.id as usize)
        .collect();
    ids.sort_unstable();
    ids
}

/// One reconciliation, which may be killed. No node becomes ready before it knows its cluster.
async fn step(world: &World) {
    let server = &world.server;
    let brokers = &world.brokers;
    let _ = reconcile("demo", "default", &operator(server, brokers)).await;
    server.run_pods();
    let nodes = server.configured_nodes();
    for (id, node) in &nodes {
        if let Some(name) = node.pod["metadata"]["name"].as_str()
            && !brokers.nodes.lock().is_formatted(*id)
        {
            server.patch(
                &format!("{CORE}/pods/{name}"),
                json!({ "status": { "conditions": null } }),
            );
        }
    }
    brokers.follow_pods(server);
    for id in voters(world).into_iter().filter(|_| !nodes.is_empty()) {
        assert!(
            nodes[&id].config["process.roles"].contains("controller"),
            "{id}"
        );
        assert!(
            brokers.nodes.lock().roles(id).contains("controller"),
            "{id}"
        );
    }
}

/// Takes steps until nothing changes. Returns the pods that the operator has stopped.
async fn settle(world: &World) -> Vec<String> {
    for _ in 0..60 {
        let before = (world.server.contents(), voters(world));
        step(world).await;
        if before == (world.server.contents(), voters(world)) {
            let writes = world.server.take_writes();
            let stops = writes.iter().filter_map(|it| {
                it.strip_suffix("/eviction")
                    .or_else(|| it.strip_prefix("DELETE"))
            });
            return stops
                .filter_map(|it| Some(it.split_once("/pods/demo-")?.1.to_owned()))
                .collect();
        }
    }
    panic!("the operator goes on: {}", world.progress());
}

#[track_caller]
fn assert_ready_with(world: &World, ids: &[usize]) {
    world.assert_progress("Ready AllBrokersReady", "");
    assert_eq!(voters(world), ids);
}

/// Three brokers, whose specification has just got the pool `q`.
async fn about_to_move() -> World {
    let world = World::new(json!({ "replicas": 3 })).await;
    world.change(with_pool("q", 3));
    world.brokers.follow_pods(&world.server);
    world
}

async fn moved() -> World {
    let world = about_to_move().await;
    assert!(settle(&world).await.is_empty());
    assert_ready_with(&world, &[100, 101, 102]);
    world
}

fn unborn() -> World {
    let server = ApiServer::default();
    let brokers = MemoryBrokers::new(3);
    server.put_cluster(with_pool("q", 3));
    World { server, brokers }
}

fn lose_volume(world: &World, ordinal: usize) {
    world.server.delete(&format!(
        "{CORE}/persistentvolumeclaims/data-demo-pool-q-{ordinal}"
    ));
    world.server.delete(&controller(ordinal));
    *world.brokers.have_new_disks.lock() = true;
}

#[tokio::test]
async fn a_new_cluster_begins_with_controllers_that_clients_do_not_reach() {
    let world = unborn();
    assert!(settle(&world).await.is_empty());
    assert_ready_with(&world, &[100, 101, 102]);
    assert_eq!(world.server.cluster()["status"]["readyReplicas"], 3);
    let nodes = world.server.configured_nodes();
    let broker = &nodes[&0];
    let voter = &nodes[&100];
    assert_eq!(broker.config["process.roles"], "broker");
    assert_eq!(voter.config["process.roles"], "controller");
    assert_eq!(voter.config["listeners"], "CONTROLLER://:9093");
    assert_eq!(voter.pod["metadata"]["labels"][COMPONENT], "controller");
    assert_eq!(
        broker.config["controller.quorum.bootstrap.servers"]
            .matches("demo-pool-q-")
            .count(),
        3
    );
    let selects = |path: &str, selector: &str| {
        let object = world.server.get(path).unwrap();
        let labels = object.pointer(selector).unwrap().as_object().unwrap();
        [broker, voter].map(|node| {
            labels
                .iter()
                .all(|(key, it)| node.pod["metadata"]["labels"][key] == *it)
        })
    };
    let service = |name: &str| selects(&format!("{CORE}/services/{name}"), "/spec/selector");
    assert_eq!(service("demo-kafka"), [true, false]);
    assert_eq!(service("demo-brokers"), [true, true]);
    assert_eq!(selects(BUDGET, "/spec/selector/matchLabels"), [true, true]);
    step(&world).await;
    assert!(world.server.take_writes().is_empty());
}

#[tokio::test]
async fn a_pool_that_is_removed_before_it_has_started_leaves_the_quorum_to_the_brokers() {
    let world = unborn();
    step(&world).await;
    world.change(json!({ "pools": [] }));
    settle(&world).await;
    assert_ready_with(&world, &[0, 1, 2]);
    assert_eq!(count_pods(&world), 3);
}

#[tokio::test]
async fn all_new_voters_are_added_first_and_the_active_controller_goes_last() {
    let world = about_to_move().await;
    *world.brokers.controller.lock() = Some(0);
    let mut history = Vec::new();
    for _ in 0..20 {
        step(&world).await;
        history.push(voters(&world));
        assert!(voters(&world)[0] == 100 || !world.progress().starts_with("Ready"));
    }
    history.dedup();
    assert_eq!(
        history.iter().map(Vec::len).collect::<Vec<_>>(),
        [3, 4, 5, 6, 5, 4, 3]
    );
    assert_eq!(history[5], [0, 100, 101, 102]);
}

#[tokio::test]
async fn the_quorum_moves_on_and_back_although_each_operator_is_killed_after_one_write() {
    let world = about_to_move().await;
    for (spec, ids, pods) in [
        (with_pool("q", 3), [100, 101, 102], 6),
        (with_pool("r", 3), [200, 201, 202], 6),
        (json!({ "pools": [] }), [0, 1, 2], 3),
    ] {
        world.change(spec);
        for steps in 0.. {
            assert!(steps < 150, "{:?}: {}", voters(&world), world.progress());
            world.server.die_after(Some(1));
            step(&world).await;
            if voters(&world) == ids && count_pods(&world) == pods {
                break;
            }
        }
        world.server.die_after(None);
        assert!(settle(&world).await.is_empty());
        assert_ready_with(&world, &ids);
    }
    assert!(world.brokers.history.lock().is_empty());
}

#[tokio::test]
async fn no_vote_is_removed_while_a_new_voter_is_down_and_a_revert_ends_the_move() {
    let world = about_to_move().await;
    step(&world).await;
    world
        .server
        .patch(&controller(2), json!({ "status": { "conditions": [] } }));
    settle(&world).await;
    assert_eq!(voters(&world), [0, 1, 2, 100, 101]);
    world.assert_progress("Reconciling MovingQuorum", "demo-pool-q-2");
    world.change(json!({ "pools": [] }));
    assert!(settle(&world).await.is_empty());
    assert_ready_with(&world, &[0, 1, 2]);
}

#[tokio::test]
async fn only_a_broker_that_has_lost_the_role_restarts_when_the_quorum_returns() {
    let world = moved().await;
    world.server.delete(&World::pod(2));
    settle(&world).await;
    assert_eq!(world.brokers.nodes.lock().roles(2), "broker");
    world.change(json!({ "pools": [] }));
    assert_eq!(settle(&world).await, ["broker-2"]);
    assert_ready_with(&world, &[0, 1, 2]);

    world.change(with_pool("q", 5));
    assert!(settle(&world).await.is_empty());
    assert_ready_with(&world, &[100, 101, 102, 103, 104]);
    world.change(with_pool("q", 1));
    assert!(settle(&world).await.is_empty());
    assert_ready_with(&world, &[100]);
}

#[tokio::test]
async fn a_cluster_that_is_applied_again_during_a_move_starts_all_voters_as_controllers() {
    for steps in [5, 9, 20] {
        let world = about_to_move().await;
        for _ in 0..steps {
            step(&world).await;
        }
        world.server.delete_cluster();
        world.server.put_cluster(json!({ "replicas": 3 }));
        step(&world).await;
        world.assert_progress("Stalled TooFewReplicas", "");
        world.server.put_cluster(with_pool("q", 3));
        assert!(settle(&world).await.is_empty());
        assert_ready_with(&world, &[100, 101, 102]);
    }
}

#[tokio::test]
async fn controllers_restart_after_the_brokers_without_a_drain_and_the_active_one_last() {
    let world = moved().await;
    *world.brokers.controller.lock() = Some(100);
    world.change(json!({ "restartAt": "2026-01-01T00:00:00Z" }));
    assert_eq!(
        settle(&world).await,
        [
            "broker-0", "broker-1", "broker-2", "pool-q-1", "pool-q-2", "pool-q-0"
        ]
    );
    assert!(world.brokers.history.lock().iter().all(|it| it.0 < 100));
    assert_ready_with(&world, &[100, 101, 102]);
}

#[tokio::test]
async fn a_controller_that_the_majority_needs_is_neither_restarted_nor_evicted() {
    let world = moved().await;
    world.brokers.in_sync.lock().push(vec![100, 101]);
    let mut spec = with_pool("q", 3);
    spec["pools"][0]["resources"] = json!({ "requests": { "cpu": "1" } });
    world.change(spec);
    assert!(settle(&world).await.is_empty());
    assert_eq!(
        world.server.get(BUDGET).unwrap()["spec"]["maxUnavailable"],
        0
    );
    world.brokers.in_sync.lock().clear();
    assert_eq!(settle(&world).await, ["pool-q-0", "pool-q-1", "pool-q-2"]);
}

#[tokio::test]
async fn one_controller_with_an_empty_volume_votes_again_as_a_new_member_but_two_do_not() {
    let world = unborn();
    settle(&world).await;
    let old = world.brokers.voters.lock()[1];
    lose_volume(&world, 1);
    settle(&world).await;
    assert_ready_with(&world, &[100, 101, 102]);
    assert!(!world.brokers.voters.lock().contains(&old));

    let before = world.brokers.voters.lock().clone();
    world.brokers.told.lock().clear();
    lose_volume(&world, 0);
    lose_volume(&world, 2);
    settle(&world).await;
    world.assert_progress("Stalled VolumeLost", "too few other voters");
    assert_eq!(*world.brokers.voters.lock(), before);
    assert!(world.brokers.told.lock().is_empty());
    world.assert_progress("Stalled VolumeLost", "kubectl odradek recover-quorum demo");

    world.brokers.voters.lock().retain(|it| it.id == 101);
    settle(&world).await;
    assert_ready_with(&world, &[100, 101, 102]);
}

#[tokio::test]
async fn new_controllers_have_lost_no_volume_while_no_broker_reports_the_voters() {
    let world = about_to_move().await;
    step(&world).await;
    *world.brokers.controller.lock() = Some(0);
    // The first controller is ready, and knows the leader.
    let ready = json!([{ "type": "Ready", "status": "True" }]);
    world
        .server
        .patch(&controller(0), json!({ "status": { "conditions": ready } }));
    for id in 0..3 {
        world.make_unready(id);
    }
    step(&world).await;
    world.assert_progress("Reconciling", "");
}

#[tokio::test]
async fn a_pool_that_cannot_be_scheduled_shows_the_reason_of_the_scheduler() {
    let zonal = json!({ "zones": ["a"], "pod": { "nodeSelector": { "disk": "fast" } } });
    for role in ["controller", "broker"] {
        for (mut pool, pod, cause) in [
            (json!({}), "demo-pool-q-0", "cannot be scheduled"),
            (zonal.clone(), "demo-pool-q-a-0", "fits spec.pools[q].pod"),
        ] {
            let world = about_to_move().await;
            pool["name"] = json!("q");
            pool["roles"] = json!([role]);
            pool["replicas"] = json!(1);
            world.change(json!({ "pools": [pool] }));
            step(&world).await;
            world.make_pod_unschedulable(&format!("{CORE}/pods/{pod}"));
            for state in ["Reconciling", "Stalled"] {
                world.settle().await;
                world.assert_progress(state, &format!("{cause}: 3 Insufficient cpu"));
                world.age_waits(3600);
            }
        }
    }
}
