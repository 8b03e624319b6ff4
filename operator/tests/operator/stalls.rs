//! Brokers whose requests make no progress.

use std::{sync::Arc, time::Duration};

use odradek_operator::{
    cluster::status::stalls::REQUESTS_PROGRESSING,
    run::{Scope, reconcile_all, telemetry::Metrics},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{operator, world::World};

fn stalls(reason: &str) -> Value {
    json!([{ "reason": reason, "message": "check the disk", "duration_ms": 16_000 }])
}

#[tokio::test]
async fn stalled_brokers_are_named_and_not_restarted() {
    let world = World::new(json!({})).await;
    let reports = [1, 2].map(|id| (id, stalls("DiskThreadsBlocked")));
    world.brokers.stalls.lock().extend(reports);
    assert_eq!(world.settle().await, [""; 0]);
    assert_eq!(
        world.shown(REQUESTS_PROGRESSING),
        "False DiskThreadsBlocked demo-broker-1: check the disk. Also stalled: demo-broker-2"
    );
    assert_eq!(world.look().await.1, [""; 0]);

    world.change(json!({ "paused": true }));
    *world.brokers.silent.lock() = true;
    world.look().await;
    world.assert_shown(REQUESTS_PROGRESSING, "Unknown WaitingForBrokers");
}

#[tokio::test(start_paused = true)]
async fn a_running_operator_notices_the_begin_and_the_end_of_a_stall() {
    let world = World::new(json!({})).await;
    let story = async {
        sleep(Duration::from_mins(1)).await;
        for (report, expected) in [
            (stalls("ProduceStalled"), "False ProduceStalled"),
            (stalls("not a word"), "False RequestsStalled"),
            (json!([]), "True NoStalls"),
            (Value::Null, "Unknown ImageTooOld"),
        ] {
            world.brokers.stalls.lock().insert(2, report);
            sleep(Duration::from_secs(11)).await;
            world.assert_shown(REQUESTS_PROGRESSING, expected);
        }
    };
    let context = Arc::new(operator(&world.server, &world.brokers));
    let scope = Scope::Namespace("default".to_owned());
    let running = Box::pin(reconcile_all(&scope, context, Metrics::default()));
    tokio::select! {
        () = running => panic!("the watches ended"),
        () = story => {}
    }
}
