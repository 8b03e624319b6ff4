//! Whatever state the operator finds, it stops no broker that a partition needs for
//! `min.insync.replicas`, or that the quorum needs for its majority.

use proptest::{collection::vec, option, prelude::*, sample::subsequence};
use serde_json::json;

use super::world::World;

const BROKERS: [usize; 5] = [0, 1, 2, 3, 4];
const VOTERS: [usize; 3] = [0, 1, 2];

/// What happens before one reconciliation.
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

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn no_step_takes_a_partition_or_the_quorum_below_its_minimum(turns in vec(turn(), 1..30)) {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_time().start_paused(true).build().unwrap().block_on(play(turns));
    }
}
