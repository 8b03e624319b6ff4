//! In any state, the operator stops no broker that a partition needs for `min.insync.replicas`, or
//! that the quorum needs for its majority. This holds for rolls, scaling and repair.

use proptest::{collection::vec, option, prelude::*, sample::subsequence};
use serde_json::json;

use super::world::World;

const BROKERS: [usize; 5] = [0, 1, 2, 3, 4];
const VOTERS: [usize; 3] = [0, 1, 2];

/// The events before one reconciliation.
#[derive(Debug, Clone)]
struct Turn {
    /// The in-sync replicas of each partition.
    in_sync: Vec<Vec<usize>>,
    crashes: Option<usize>,
    image: Option<u8>,
    is_silent: bool,
    /// Whether Kubernetes starts pods in this turn.
    starts_pods: bool,
}

prop_compose! {
    fn turn()(
        in_sync in vec(subsequence(&BROKERS, 1..=3), 0..3),
        crashes in option::weighted(0.1, 0..BROKERS.len()),
        image in option::weighted(0.2, 1..4_u8),
        is_silent in prop::bool::weighted(0.1),
        starts_pods in prop::bool::weighted(0.7),
    ) -> Turn {
        Turn { in_sync, crashes, image, is_silent, starts_pods }
    }
}

fn serving(world: &World) -> Vec<usize> {
    let is_ready = |id: &usize| {
        let pod = world.server.get(&World::pod(*id)).unwrap_or_default();
        pod["status"]["conditions"][0]["status"] == "True"
    };
    BROKERS.into_iter().filter(is_ready).collect()
}

async fn play(turns: Vec<Turn>) {
    let world = World::new(json!({ "replicas": 5 })).await;
    "starting".clone_into(&mut world.brokers.readiness.lock());
    world.change(json!({ "image": "odradek:2" }));
    for turn in turns {
        if turn.starts_pods {
            world.server.run_pods();
        }
        if let Some(id) = turn.crashes.filter(|id| serving(&world).contains(id)) {
            world.make_unready(id);
        }
        if let Some(image) = turn.image {
            world.change(json!({ "image": format!("odradek:{image}") }));
        }
        // The ISR may still name a broker that has just crashed.
        world.brokers.in_sync.lock().clone_from(&turn.in_sync);
        *world.brokers.silent.lock() = turn.is_silent;
        let before = serving(&world);
        world.reconcile().await;
        let after = serving(&world);
        for group in turn.in_sync.iter().chain([&VOTERS.to_vec()]) {
            let count = |serving: &[usize]| group.iter().filter(|id| serving.contains(id)).count();
            assert!(
                count(&before).min(2) <= count(&after),
                "{group:?}: {before:?} to {after:?}"
            );
        }
    }
    // Without further faults the roll ends.
    world.brokers.in_sync.lock().clear();
    *world.brokers.silent.lock() = false;
    world.change(json!({ "image": "odradek:9" }));
    world.settle().await;
    assert_eq!(world.reason("Ready"), "AllBrokersReady");
}

/// An event in a cluster that is scaled and repaired.
#[derive(Debug, Clone)]
enum Change {
    Scale(usize),
    Crash(usize),
    NewPod(usize),
    LostVolume(usize),
    DeletedClaim(usize),
    /// This broker is in no ISR.
    Lag(Option<usize>),
    MovesHang(bool),
    Silence(bool),
}

fn change() -> impl Strategy<Value = Change> {
    let broker = || 0..BROKERS.len();
    prop_oneof![
        4 => (VOTERS.len()..=BROKERS.len()).prop_map(Change::Scale),
        1 => broker().prop_map(Change::Crash),
        2 => broker().prop_map(Change::NewPod),
        3 => broker().prop_map(Change::LostVolume),
        2 => (VOTERS.len()..BROKERS.len()).prop_map(Change::DeletedClaim),
        2 => option::of(broker()).prop_map(Change::Lag),
        2 => any::<bool>().prop_map(Change::MovesHang),
        1 => prop::bool::weighted(0.3).prop_map(Change::Silence),
    ]
}

/// The replicas of each partition, without those on the broker `lagging`.
fn replicas(world: &World, lagging: Option<usize>) -> Vec<Vec<usize>> {
    let existing = world.brokers.existing.lock();
    let lists = existing.partitions().map(|(_, partition)| {
        let ids = partition.replicas.iter().map(|id| *id as usize);
        ids.filter(|id| Some(*id) != lagging).collect()
    });
    lists.collect()
}

/// After each change the operator reconciles twice. The flag says whether pods start and end.
async fn scale_and_repair(changes: Vec<(Change, bool)>) {
    let world = World::new(json!({ "replicas": 5, "repair": { "afterSeconds": 0 } })).await;
    let assignment = |first| (first..first + 3).map(|id| id % 5).collect();
    world.brokers.put_orders((0..5).map(assignment).collect());
    let exists = |id| {
        [World::pod(id), World::claim(id)]
            .iter()
            .all(|it| world.server.get(it).is_some())
    };
    let mut lagging = None;
    for (change, runs_pods) in changes {
        match change {
            Change::Scale(replicas) => world.change(json!({ "replicas": replicas })),
            Change::Crash(id) if exists(id) => world.make_unready(id),
            Change::NewPod(id) if exists(id) => world.server.delete(&World::pod(id)),
            Change::LostVolume(id) if exists(id) => world.lose_volume(id),
            Change::DeletedClaim(id) if exists(id) => world.server.delete(&World::claim(id)),
            Change::Lag(id) => lagging = id,
            Change::MovesHang(hang) => *world.brokers.moves_hang.lock() = hang,
            Change::Silence(is_silent) => *world.brokers.silent.lock() = is_silent,
            _ => {}
        }
        for _ in 0..2 {
            assert_safe_step(&world, replicas(&world, lagging)).await;
            if runs_pods {
                world.server.run_pods();
            }
        }
    }
}

async fn assert_safe_step(world: &World, mut groups: Vec<Vec<usize>>) {
    world.brokers.in_sync.lock().clone_from(&groups);
    groups.push(VOTERS.to_vec());
    // An unregistered broker serves nobody, even if its pod is still ready.
    let brokers = world.brokers.beside(&world.server);
    let mut before = serving(world);
    before.retain(|id| !brokers.is_unregistered(*id));
    let removed = world.reconcile().await;
    let mut after = serving(world);
    after.retain(|id| before.contains(id));
    assert_eq!(after, before, "a broker that served was stopped");
    let pods = world.server.wanted_pods() as usize;
    for list in replicas(world, None) {
        assert_eq!(list.len(), 3, "a move has changed the replication factor");
        assert!(list.iter().all(|id| *id < pods), "{list:?} on {pods} pods");
        let is_registered = |id: &usize| !brokers.is_unregistered(*id);
        assert!(list.iter().all(is_registered), "{list:?} is unregistered");
    }
    let has_lost_claim = |id: &usize| removed.contains(&format!("data-demo-broker-{id}"));
    for group in groups.iter().filter(|it| it.iter().any(has_lost_claim)) {
        let left = group
            .iter()
            .filter(|id| before.contains(id) && !has_lost_claim(id));
        assert!(2 <= left.count(), "{group:?} without {removed:?}");
    }
}

fn run(test: impl Future<Output = ()>) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build();
    runtime.expect("it needs no resources").block_on(test);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn no_step_takes_a_partition_or_the_quorum_below_its_minimum(turns in vec(turn(), 1..30)) {
        run(play(turns));
    }

    #[test]
    fn scaling_and_repair_take_no_needed_broker_or_volume(
        changes in vec((change(), prop::bool::weighted(0.7)), 1..25),
    ) {
        run(scale_and_repair(changes));
    }
}
