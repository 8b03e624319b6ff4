//! Brokers whose requests make no progress, or wait for a slow disk.

use std::{sync::Arc, time::Duration};

use odradek_operator::{
    cluster::status::stalls::{DISKS_KEEPING_UP, REQUESTS_PROGRESSING},
    run::Scope,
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

#[tokio::test]
async fn a_slow_disk_is_named_with_its_rate_and_its_broker_is_not_restarted() {
    let world = World::new(json!({})).await;
    let slow = json!({ "bytes_per_second": 19_400_000, "slow_for_ms": 12_000 });
    world.brokers.disks.lock().insert(2, slow);
    assert_eq!(world.settle().await, [""; 0]);
    assert_eq!(
        world.shown(DISKS_KEEPING_UP),
        "False DiskTooSlow producers wait for the disk of demo-broker-2 \
         (about 20 MB/s), or its replicas have left their ISRs. Check the volume, use a faster \
         one, or add brokers"
    );
    world.assert_shown(REQUESTS_PROGRESSING, "True NoStalls");
}

#[tokio::test(start_paused = true)]
async fn a_running_operator_notices_the_begin_and_the_end_of_a_stall_or_a_slow_disk() {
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
        for (report, expected) in [
            (json!({ "slow_for_ms": 12_000 }), "False DiskTooSlow"),
            (json!({ "bytes_per_second": 1000 }), "True NoSlowDisks"),
            (Value::Null, "Unknown ImageTooOld"),
        ] {
            world.brokers.disks.lock().insert(2, report);
            sleep(Duration::from_secs(11)).await;
            world.assert_shown(DISKS_KEEPING_UP, expected);
        }
    };
    let context = Arc::new(operator(&world.server, &world.brokers));
    let scope = Scope::Namespace("default".to_owned());
    let running = Box::pin(crate::run(&scope, context));
    tokio::select! {
        () = running => panic!("the watches ended"),
        () = story => {}
    }
}

#[tokio::test]
async fn a_config_of_the_user_without_effect_is_a_warning() {
    let world = World::new(json!({ "config": { "connections.max.reauth.ms": 1000 } })).await;
    for key in ["replica.selector.class", "connections.max.reauth.ms"] {
        let warning = json!({ "key": key, "message": "no effect" });
        let warning = serde_json::from_value(warning).expect("it is a warning");
        world.brokers.config_warnings.lock().push(warning);
    }
    world.settle().await;
    world.assert_says("Warning", "BrokerConfigWarning", "reauth.ms: no effect");
}
