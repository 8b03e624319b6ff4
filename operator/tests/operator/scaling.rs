//! Brokers that are added and removed. Each reconciliation uses a newly started operator, which
//! shows that the operator needs no state in memory.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{Uuid, cluster::image::Topic};
use odradek_operator::{
    brokers::{Brokers, Order, Quorum, Voter, topics::Existing},
    cluster::reconcile,
};
use serde_json::{Value, json};

use super::{
    api_server::ApiServer,
    brokers::{MemoryBrokers, partitions},
    operator,
    world::World,
};

/// Three brokers that serve a topic.
async fn begin() -> (ApiServer, MemoryBrokers) {
    let server = ApiServer::default();
    let brokers = MemoryBrokers::new(3);
    server.put_cluster(json!({ "replicas": 3 }));
    settle(&server, &brokers).await;
    let replicas = |index| (0..3).map(|nth| (index + nth) % 3).collect();
    brokers.put_orders((0..30).map(replicas).collect());
    (server, brokers)
}

/// Sets `spec.replicas`.
fn scale(server: &ApiServer, brokers: &MemoryBrokers, replicas: i32) {
    server.put_cluster(json!({ "replicas": replicas }));
    let known = (0..5).map(|id| (id, None)).collect();
    brokers.existing.lock().brokers = known;
}

/// Lets the operator and Kubernetes work in turns until nothing changes any more.
async fn settle(server: &ApiServer, brokers: &MemoryBrokers) {
    for _ in 0..40 {
        let version = server.contents();
        let replicas = replicas(brokers);
        let context = operator(server, brokers);
        let looked = reconcile("demo", "default", &context).await;
        looked.expect("nothing fails now");
        assert_nobody_goes_with_replicas(server, brokers);
        let has_changed = server.run_pods();
        if !has_changed && server.contents() == version && self::replicas(brokers) == replicas {
            assert!(ready(server).0 == "False" || brokers.throttle.lock().is_none());
            return;
        }
    }
    panic!("the operator goes on: {}", server.cluster()["status"]);
}

/// How many replicas each broker has.
fn replicas(brokers: &MemoryBrokers) -> BTreeMap<i32, usize> {
    let existing = brokers.existing.lock();
    let partitions = existing
        .topics
        .values()
        .flat_map(|it| it.partitions.values());
    let mut replicas = BTreeMap::new();
    for id in partitions.flat_map(|partition| &partition.replicas) {
        *replicas.entry(*id).or_default() += 1;
    }
    replicas
}

fn assert_nobody_goes_with_replicas(server: &ApiServer, brokers: &MemoryBrokers) {
    let replicas = replicas(brokers);
    let last = replicas.keys().next_back().copied().unwrap_or(0);
    assert!(
        (last as u64) < server.wanted_pods(),
        "the pod of a broker ends that has {replicas:?}"
    );
}

fn ready(server: &ApiServer) -> (Value, Value) {
    let condition = &server.cluster()["status"]["conditions"][0];
    (condition["status"].clone(), condition["reason"].clone())
}

#[tokio::test]
async fn new_brokers_get_their_share_and_removed_ones_leave_nothing_behind() {
    let (server, brokers) = begin().await;
    scale(&server, &brokers, 5);
    settle(&server, &brokers).await;
    assert_eq!(ready(&server), (json!("True"), json!("AllBrokersReady")));
    assert_eq!(replicas(&brokers), (0..5).map(|id| (id, 18)).collect());

    scale(&server, &brokers, 3);
    settle(&server, &brokers).await;
    assert_eq!(ready(&server), (json!("True"), json!("AllBrokersReady")));
    assert_eq!(replicas(&brokers), (0..3).map(|id| (id, 30)).collect());
    assert_eq!(server.wanted_pods(), 3);
    let claims = server.contents().into_keys();
    let claims = claims.filter(|path| path.contains("/persistentvolumeclaims/"));
    assert_eq!(claims.count(), 5, "volumes stay");
    let reasons: Vec<_> = server
        .events()
        .iter()
        .map(|it| it["reason"].clone())
        .collect();
    for expected in ["PartitionsMoved", "RemovingBroker", "BrokerRemoved"] {
        assert!(reasons.contains(&json!(expected)), "{reasons:?}");
    }
}

#[tokio::test]
async fn a_broker_that_is_to_stay_after_all_is_told_so() {
    let (server, brokers) = begin().await;
    scale(&server, &brokers, 5);
    settle(&server, &brokers).await;
    scale(&server, &brokers, 3);
    let context = operator(&server, &brokers);
    reconcile("demo", "default", &context)
        .await
        .expect("nothing fails now");
    assert_eq!(
        *brokers.history.lock(),
        [(3, Order::Remove), (4, Order::Remove)]
    );
    scale(&server, &brokers, 5);
    settle(&server, &brokers).await;
    let told = brokers.history.lock().split_off(2);
    assert_eq!(told, [(3, Order::Undrain), (4, Order::Undrain)]);
    assert_eq!(replicas(&brokers), (0..5).map(|id| (id, 18)).collect());
    assert_eq!(server.wanted_pods(), 5);
}

#[tokio::test]
async fn brokers_that_say_nothing_stay() {
    let (server, brokers) = begin().await;
    scale(&server, &brokers, 5);
    settle(&server, &brokers).await;
    scale(&server, &brokers, 3);
    *brokers.silent.lock() = true;
    settle(&server, &brokers).await;
    assert_eq!(server.wanted_pods(), 5);
    *brokers.silent.lock() = false;
    settle(&server, &brokers).await;
    assert_eq!(server.wanted_pods(), 3);
}

#[tokio::test]
async fn an_operator_killed_after_any_write_leaves_what_its_successor_completes() {
    let (undisturbed, brokers) = begin().await;
    for replicas in [5, 3] {
        scale(&undisturbed, &brokers, replicas);
        settle(&undisturbed, &brokers).await;
    }
    let (server, brokers) = begin().await;
    for writes in 0.. {
        let server = server.fork();
        let brokers = brokers.fork();
        let mut killed = false;
        for replicas in [5, 3] {
            scale(&server, &brokers, replicas);
            server.die_after(Some(writes));
            for _ in 0..20 {
                let before = server.version();
                let context = operator(&server, &brokers);
                let looked = reconcile("demo", "default", &context).await;
                assert_nobody_goes_with_replicas(&server, &brokers);
                if looked.is_err() {
                    killed = true;
                    break;
                }
                server.run_pods();
                if before == server.version() && ready(&server).1 == "AllBrokersReady" {
                    break;
                }
            }
            server.die_after(None);
            settle(&server, &brokers).await;
            let even = (0..replicas).map(|id| (id, 90 / replicas as usize));
            let shares = self::replicas(&brokers);
            assert_eq!(shares, even.collect(), "killed after {writes} writes");
        }
        assert_eq!(
            server.contents(),
            undisturbed.contents(),
            "killed after {writes} writes"
        );
        assert!(brokers.is_unregistered(3) && brokers.is_unregistered(4));
        if !killed {
            assert!(15 < writes, "the sweep ended after {writes} writes");
            return;
        }
    }
}

#[tokio::test]
async fn the_last_broker_of_a_zone_stops_and_later_rolls_end() {
    let world = World::new(json!({ "replicas": 3, "zones": ["a", "b", "c"] })).await;
    world.change(json!({ "replicas": 1 }));
    world.settle().await;
    assert_eq!(world.server.cluster()["status"]["replicas"], 1);
    world.change(json!({ "image": "odradek:2" }));
    assert_eq!(world.settle().await, ["demo-broker-a-0"]);
}

#[tokio::test]
async fn a_dead_broker_can_be_removed_while_a_roll_waits_for_it() {
    let world = World::new(json!({ "replicas": 4 })).await;
    world.change(json!({ "image": "odradek:2", "replicas": 3 }));
    world.server.patch(
        &World::pod(3),
        json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" } }),
    );
    assert_eq!(world.settle().await.len(), 3);
    assert_eq!(world.server.wanted_pods(), 3);
}

#[tokio::test]
async fn a_broker_with_replicas_stays_whatever_its_claim_says() {
    for metadata in [
        json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" }),
        json!({ "annotations": { "kafka.odradek.io/task": "Left" } }),
    ] {
        let world = World::new(json!({ "replicas": 4 })).await;
        world.brokers.put_orders(vec![vec![3]]);
        world
            .server
            .patch(&World::claim(3), json!({ "metadata": metadata }));
        world.change(json!({ "replicas": 3 }));
        if metadata["deletionTimestamp"].is_string() {
            // The scale-down waits until the PVC is gone.
            settle(&world.server, &world.brokers).await;
            assert_eq!(world.reason("Stalled"), "PvcTerminating");
            assert_eq!(world.server.wanted_pods(), 4);
            world.server.delete(&World::claim(3));
        }
        for (moves_hang, pods) in [(true, 4), (false, 3)] {
            *world.brokers.moves_hang.lock() = moves_hang;
            settle(&world.server, &world.brokers).await;
            assert_eq!(world.server.wanted_pods(), pods);
        }
    }
}

/// These brokers vote. All brokers know their cluster, so the others can get a vote.
fn set_voters(world: &World, ids: &[i32]) {
    let quorum = Quorum {
        cluster_id: "a-cluster".to_owned(),
        voters: String::new(),
    };
    let known = (0..3).map(|id| (World::admin_address(id), quorum.clone()));
    *world.brokers.known.lock() = known.collect();
    let directory_id = Uuid::from_u128(1);
    *world.brokers.voters.lock() = ids.iter().map(|&id| Voter { id, directory_id }).collect();
}

fn voters(world: &World) -> Vec<i32> {
    let mut ids: Vec<_> = world.brokers.voters.lock().iter().map(|it| it.id).collect();
    ids.sort_unstable();
    ids
}

/// Two brokers become three. Also returns whether the operator was killed after `writes` writes.
async fn grow_from_two(writes: Option<usize>) -> (World, bool) {
    let world = World::new(json!({ "replicas": 2 })).await;
    let server = &world.server;
    let brokers = &world.brokers;
    brokers.put_orders((0..6).map(|index| vec![index % 2]).collect());
    set_voters(&world, &[0]);
    *brokers.second_is_broker_only.lock() = true;
    assert!(world.settle().await.is_empty());
    scale(server, brokers, 3);
    server.die_after(writes);
    let mut killed = false;
    for _ in 0..16 {
        let before = (server.version(), killed);
        let context = operator(server, brokers);
        if reconcile("demo", "default", &context).await.is_err() {
            killed = true;
            server.die_after(None);
        }
        if server.get(&World::pod(1)).is_none() {
            *brokers.second_is_broker_only.lock() = !second_starts_as_controller(&world);
        }
        assert!(!(*brokers.second_is_broker_only.lock() && voters(&world).contains(&1)));
        server.run_pods();
        if before == (server.version(), killed) && world.reason("Ready") == "AllBrokersReady" {
            break;
        }
    }
    (world, killed)
}

const OFFSETS: &str = "__consumer_offsets";

/// A cluster of three brokers that began with one, and had consumer groups then.
async fn grown_from_one(config: &Value) -> World {
    let world = World::new(json!({ "replicas": 1, "config": config })).await;
    let topic = Topic {
        name: OFFSETS.into(),
        id: Uuid::from_u128(2),
        internal: true,
        partitions: partitions(vec![vec![0]; 50], 0),
    };
    let existing = &world.brokers.existing;
    existing.lock().topics.insert(OFFSETS.to_owned(), topic);
    existing.lock().brokers = (0..3).map(|id| (id, None)).collect();
    set_voters(&world, &[0]);
    world.change(json!({ "replicas": 3, "config": config }));
    settle(&world.server, &world.brokers).await;
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
    world
}

/// The numbers of replicas that the partitions of `__consumer_offsets` have.
fn offsets_factors(world: &World) -> BTreeSet<usize> {
    let existing = world.brokers.existing.lock();
    let partitions = existing.topics[OFFSETS].partitions.values();
    partitions.map(|it| it.replicas.len()).collect()
}

#[tokio::test]
async fn consumer_offsets_grow_with_the_cluster_unless_the_config_has_a_factor() {
    let chosen = json!({ "offsets.topic.replication.factor": "1" });
    for (config, expected) in [(json!({}), 3), (chosen, 1)] {
        let world = grown_from_one(&config).await;
        assert_eq!(offsets_factors(&world), [expected].into(), "{config}");
    }
}

#[tokio::test]
async fn consumer_offsets_shrink_with_a_cluster_that_has_grown() {
    let world = grown_from_one(&json!({})).await;
    for replicas in [2, 1] {
        world.change(json!({ "replicas": replicas }));
        settle(&world.server, &world.brokers).await;
        assert_eq!(world.reason("Ready"), "AllBrokersReady");
        assert_eq!(offsets_factors(&world), [replicas].into());
    }
}

#[tokio::test]
async fn consumer_offsets_keep_their_replicas_if_the_scale_down_cannot_end() {
    let needs_two: fn(&mut Existing) = |existing| {
        let config = [("min.insync.replicas".to_owned(), "2".to_owned())];
        existing.configs.insert(OFFSETS.to_owned(), config.into());
    };
    let has_a_wide_topic: fn(&mut Existing) = |existing| {
        let topic = Topic {
            name: "orders".into(),
            id: Uuid::from_u128(3),
            internal: false,
            partitions: partitions(vec![vec![0, 1]], 0),
        };
        existing.topics.insert("orders".to_owned(), topic);
    };
    for prevent in [needs_two, has_a_wide_topic] {
        let world = grown_from_one(&json!({})).await;
        prevent(&mut world.brokers.existing.lock());
        world.change(json!({ "replicas": 1 }));
        settle(&world.server, &world.brokers).await;
        assert_eq!(world.reason("Ready"), "RemovingBrokers");
        assert_eq!(offsets_factors(&world), [3].into());
    }
}

#[tokio::test]
async fn consumer_offsets_that_have_stayed_at_one_replica_get_a_warning() {
    const TOPIC: &str = "__consumer_offsets";
    let world = World::new(json!({})).await;
    for (replicas, reason) in [
        (vec![0], "OffsetsNotReplicated"),
        (vec![0, 1], "NoWarnings"),
    ] {
        let topic = Topic {
            name: TOPIC.into(),
            id: Uuid::from_u128(2),
            internal: true,
            partitions: partitions(vec![replicas; 2], 0),
        };
        let existing = &world.brokers.existing;
        existing.lock().topics.insert(TOPIC.to_owned(), topic);
        world.reconcile().await;
        assert_eq!(world.reason("Warning"), reason);
    }
}

#[tokio::test]
async fn an_operator_killed_after_any_write_leaves_two_brokers_that_become_three_voters() {
    let (undisturbed, _) = grow_from_two(None).await;
    // Only the second broker restarts, to become a controller.
    let mut evictions = undisturbed.server.take_writes();
    evictions.retain(|it| it.ends_with("/eviction") || it.starts_with("DELETE"));
    assert_eq!(evictions, [format!("POST {}/eviction", World::pod(1))]);
    assert_eq!(undisturbed.reason("Ready"), "AllBrokersReady");
    assert_eq!(voters(&undisturbed), [0, 1, 2]);

    for writes in 0.. {
        let (world, killed) = grow_from_two(Some(writes)).await;
        let when = format!("killed after {writes} writes");
        assert_eq!(voters(&world), [0, 1, 2], "{when}");
        assert_eq!(
            replicas(&world.brokers),
            replicas(&undisturbed.brokers),
            "{when}"
        );
        assert_eq!(
            world.server.contents(),
            undisturbed.server.contents(),
            "{when}"
        );
        assert_eq!(*world.brokers.throttle.lock(), None, "{when}");
        if !killed {
            assert!(15 < writes, "the sweep ended after {writes} writes");
            return;
        }
    }
}

#[tokio::test]
async fn an_unregistered_broker_that_is_not_ready_gets_a_new_pod_before_it_gets_a_vote() {
    let world = World::new(json!({ "replicas": 3 })).await;
    world.change(json!({ "replicas": 2 }));
    for _ in 0..3 {
        world.reconcile().await;
    }
    assert!(world.brokers.is_unregistered(2));
    set_voters(&world, &[0, 1]);
    world.make_unready(2);
    let say = |text: &str| *world.brokers.readiness.lock() = format!("starting: {text}");
    say("waiting until the controller unfences this broker");
    world.change(json!({ "replicas": 3 }));
    assert_eq!(world.reconcile().await, ["demo-broker-2"]);
    assert_eq!(voters(&world), [0, 1]);

    say("waiting to be added to the metadata quorum");
    world.server.run_pods();
    assert!(world.settle().await.is_empty());
    assert_eq!(voters(&world), [0, 1, 2]);
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
}

fn second_starts_as_controller(world: &World) -> bool {
    let path = "/api/v1/namespaces/default/configmaps/demo-brokers";
    let files = world.server.get(path).expect("the cluster was created");
    let file = files["data"]["demo-broker-1.properties"].to_string();
    file.contains("process.roles=broker,controller")
}

#[tokio::test]
async fn the_second_of_two_brokers_is_a_controller_exactly_as_long_as_it_votes() {
    for founders in [1, 3] {
        let world = World::new(json!({ "replicas": founders })).await;
        scale(&world.server, &world.brokers, 3);
        world.settle().await;
        // The controller takes the vote of the third broker, and the second broker restarts.
        let directory_id = Uuid::from_u128(1);
        *world.brokers.voters.lock() = [0, 1].map(|id| Voter { id, directory_id }).into();
        world.make_unready(1);
        world.change(json!({ "replicas": 2 }));
        world.settle().await;
        assert_eq!(world.server.wanted_pods(), 2);
        assert!(second_starts_as_controller(&world));
        world.make_unready(0);
        world.settle().await;
        assert!(second_starts_as_controller(&world), "no broker answers");

        world.server.delete(&World::pod(0));
        world.server.delete(&World::pod(1));
        assert!(world.settle().await.is_empty());
        assert_eq!(world.brokers.voters.lock().len(), 1);
        assert!(!second_starts_as_controller(&world));
    }
}

#[tokio::test]
async fn a_controller_without_a_vote_restarts_only_if_it_does_not_serve() {
    let world = World::new(json!({ "replicas": 3 })).await;
    world.change(json!({ "replicas": 2 }));
    assert!(world.settle().await.is_empty());
    world.make_unready(1);
    "starting: no controller".clone_into(&mut world.brokers.readiness.lock());
    assert_eq!(world.reconcile().await, ["demo-broker-1"]);
    *world.brokers.second_is_broker_only.lock() = true;
    assert!(world.settle().await.is_empty());
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
}

/// Scales from four brokers to three. The operator is killed after `writes` writes.
async fn interrupted_removal(writes: usize) -> World {
    let world = World::new(json!({ "replicas": 4 })).await;
    world
        .brokers
        .put_orders((0..4).map(|id| vec![id]).collect());
    world.change(json!({ "replicas": 3 }));
    world.server.die_after(Some(writes));
    for _ in 0..3 {
        let context = operator(&world.server, &world.brokers);
        let _ = reconcile("demo", "default", &context).await;
        assert!(world.server.wanted_pods() == 4 || world.brokers.is_unregistered(3));
    }
    world.server.die_after(None);
    world
}

async fn assert_fourth_broker_gets_its_share(world: &World) {
    settle(&world.server, &world.brokers).await;
    assert!(world.brokers.cordoned.lock().is_empty());
    assert_eq!(replicas(&world.brokers)[&3], 1);
}

#[tokio::test]
async fn a_broker_is_unregistered_before_its_stateful_set_shrinks() {
    for writes in 0..15 {
        let world = interrupted_removal(writes).await;
        assert!(world.settle().await.is_empty());
        assert!(world.brokers.is_unregistered(3));
        assert_eq!(world.server.wanted_pods(), 3);
    }
}

#[tokio::test]
async fn an_unregistered_broker_restarts_if_the_specification_is_reverted() {
    for writes in 0..15 {
        if interrupted_removal(writes + 1)
            .await
            .brokers
            .is_unregistered(3)
        {
            // The operator is killed between the unregistration and its next write.
            let world = interrupted_removal(writes).await;
            let brokers = world.brokers.beside(&world.server);
            brokers.unregister("", 3).await.unwrap();
            assert_eq!(world.server.wanted_pods(), 4);
            world.change(json!({ "replicas": 4 }));
            assert_eq!(world.reconcile().await, ["demo-broker-3"]);
            assert_fourth_broker_gets_its_share(&world).await;
            return;
        }
    }
    panic!("no broker was unregistered");
}

#[tokio::test]
async fn the_id_of_an_unregistered_broker_works_again_with_any_volume() {
    for has_new_volume in [false, true] {
        let world = interrupted_removal(0).await;
        world.settle().await;
        assert!(world.brokers.cordoned.lock().contains(&3));
        if has_new_volume {
            world.server.delete(&World::claim(3));
        }
        world.change(json!({ "replicas": 4 }));
        assert_fourth_broker_gets_its_share(&world).await;
    }
}

#[tokio::test]
async fn founders_that_were_removed_together_come_back_with_new_volumes() {
    let world = World::new(json!({ "replicas": 3 })).await;
    world.change(json!({ "replicas": 1 }));
    world.settle().await;
    world.brokers.voters.lock().retain(|voter| voter.id == 0);
    for id in [1, 2] {
        world.server.delete(&World::claim(id));
    }
    *world.brokers.have_new_disks.lock() = true;
    world.brokers.told.lock().clear();
    world.change(json!({ "replicas": 3 }));
    world.reconcile().await;
    world.server.run_pods();
    for id in [1, 2] {
        world.make_unready(id);
    }
    world.reconcile().await;
    let told = world.brokers.told.lock().clone();
    assert_eq!(told.len(), 2, "{}", world.server.cluster()["status"]);
    assert!(told.iter().all(|quorum| quorum.voters.is_empty()));
}
