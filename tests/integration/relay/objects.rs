//! Each relay object is deleted in the end, by its writer or by another broker.

use odradek_harness::s3_proxy::{Fault, Request::DeleteRelay};

use super::{
    load::{LEADER_ONLY, Load},
    zones::{NODES, SHORT_WAIT, Zones, eventually},
};
use crate::broker::admin_port::metric;

/// A cluster with objects that broker 1 cannot delete yet.
fn with_undeleted_objects() -> Zones {
    let zones = Zones::relaying(&[SHORT_WAIT]);
    zones.store.inject(&[DeleteRelay], Fault::Unavailable);
    zones.write_until_relayed("t", &[2, 3]);
    zones
}

fn repair_and_wait_until_empty(zones: &Zones) {
    assert_ne!(zones.store.relay_objects(), 0);
    zones.store.repair();
    eventually("no object is left", || zones.store.relay_objects() == 0);
}

#[test]
fn a_clean_stop_leaves_no_object() {
    let mut zones = Zones::relaying(&[]);
    assert_ne!(zones.store.relay_objects(), 0);
    assert!(zones.broker_mut(1).stop().success());
    assert_eq!(zones.store.relay_objects(), 0);
}

#[test]
fn a_switch_back_leaves_no_object_while_the_load_goes_on() {
    let zones = with_undeleted_objects();
    let load = Load::start(&zones, "t", LEADER_ONLY);
    zones.switch("t", "direct");
    repair_and_wait_until_empty(&zones);
    load.finish(&zones);
    assert_eq!(zones.store.relay_objects(), 0);
}

#[test]
fn other_brokers_delete_the_objects_of_a_killed_broker() {
    let mut zones = with_undeleted_objects();
    zones.broker_mut(1).kill();
    repair_and_wait_until_empty(&zones);
}

#[test]
fn objects_are_deleted_after_a_kill_of_all_brokers_even_if_no_topic_is_relayed() {
    let mut zones = with_undeleted_objects();
    zones.switch("t", "direct");
    for node in NODES {
        zones.broker_mut(node).kill();
    }
    for node in NODES {
        zones
            .broker_mut(node)
            .set("default.replication.path", "direct");
        zones.broker_mut(node).launch_again();
    }
    repair_and_wait_until_empty(&zones);
}

#[test]
fn a_throttled_deletion_bounds_the_objects_and_catches_up() {
    let zones = Zones::relaying(&[
        ("replication.bucket.interval.ms", "10"),
        ("replication.bucket.wait.ms", "500"),
    ]);
    zones.store.inject(&[DeleteRelay], Fault::Unavailable);
    let load = Load::start(&zones, "t", LEADER_ONLY);
    // Each step has its own deadline, so a busy machine only needs longer.
    for count in [300, 600, 900] {
        eventually("more objects", || count <= zones.store.relay_objects());
    }
    zones.write_until_fallback("t", "deletion");
    load.finish(&zones);
    // 1024 objects are overdue, and those of the last ten waits were not due yet.
    let objects = zones.store.relay_objects();
    assert!(objects <= 1024 + 10 * 500 / 10 + 1, "{objects} objects");

    repair_and_wait_until_empty(&zones);
    eventually("the broker counts no object", || {
        metric(zones.broker(1), "odradek_relay_objects") < 1.0
    });
    zones.write_until_relayed("t", &[2, 3]);
}
