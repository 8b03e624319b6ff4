//! A leader dies or stops while its records are on their way through the bucket. The simulation
//! covers planned elections, with `--elections`.

use std::time::Duration;

use odradek_harness::s3_proxy::{
    Fault,
    Request::{ReadRelay, WriteRelay},
};
use odradek_protocol::ErrorCode;

use super::{
    load::committed,
    zones::{NODES, Zones, eventually},
};
use crate::{broker::admin_port::metric, bucket::numbers, raw::config};

const SHORTAGE: &str = "too few replicas are in sync";
const UNDER_MIN_ISR: &str = "kafka_server_replicamanager_underminisrpartitioncount";

#[test]
fn the_upload_of_a_dead_leader_does_not_replace_the_records_of_its_successor() {
    let mut zones = Zones::relaying(&[]);
    zones.store.inject(&[ReadRelay], Fault::Hang);
    zones.append("t", "lost");
    eventually("both downloads hang", || {
        2 <= zones.store.count(ReadRelay).faults
    });
    zones.broker_mut(1).kill();
    eventually("broker 2 leads", || zones.leader("t") == 2);
    // A leader that has not heard of its election would drop a record without an answer.
    eventually("broker 2 knows that it leads", || zones.leads(2, "t"));
    zones.append("t", "kept");
    zones.store.repair();
    zones.write_until_relayed("t", &[3]);
    zones.broker_mut(1).start_again();
    zones.assert_replicated("t");
    assert_eq!(committed(&zones, "t"), ["kept"]);
}

#[test]
fn a_record_with_acks_1_survives_the_death_of_its_leader() {
    let mut zones = Zones::relaying(&[]);
    let delay = Fault::Slow(Duration::from_millis(400));
    zones.store.inject(&[WriteRelay, ReadRelay], delay);
    zones.assert_all_relayed(|| {
        for number in 0..3 {
            zones.write_with_acks("t", &number.to_string(), 1);
        }
    });
    zones.broker_mut(1).kill();
    zones.store.repair();
    eventually("broker 2 leads", || zones.leader("t") == 2);
    zones.write("t", "probe");
    assert_eq!(committed(&zones, "t"), numbers(0..3));
}

#[test]
fn acks_1_counts_as_acks_all_even_with_write_caching() {
    let mut zones = Zones::relaying(&[]);
    for (key, value) in [("write.caching", "true"), ("min.insync.replicas", "3")] {
        config::set(zones.broker(1), config::TOPIC, "t", key, value);
    }
    let delay = Fault::Slow(Duration::from_millis(200));
    zones.store.inject(&[WriteRelay, ReadRelay], delay);
    zones.write_with_acks("t", "kept", 1);
    assert_eq!(zones.log(2, "t", 0), zones.log(1, "t", 0));

    assert!(zones.broker_mut(3).stop().success());
    // The active controller warns, and the leader applies the change later.
    eventually("a warning about the shortage", || {
        let has_warned = |node| zones.broker(node).printed().contains(SHORTAGE);
        NODES.into_iter().any(has_warned)
    });
    eventually("the leader knows of the shortage", || {
        0.0 < metric(zones.broker(1), UNDER_MIN_ISR)
    });
    let (code, _) = zones.try_write("t", "refused", 1);
    assert_eq!(code, ErrorCode::NotEnoughReplicas);
}

#[test]
fn a_clean_stop_does_not_wait_for_a_download() {
    let mut zones = Zones::relaying(&[]);
    zones.write_with_acks("t", "kept", 1);
    zones.store.inject(&[ReadRelay], Fault::Hang);
    zones.append("t", "probe");
    eventually("both downloads hang", || {
        2 <= zones.store.count(ReadRelay).faults
    });
    assert!(zones.broker_mut(1).stop().success());
    zones.store.repair();
    zones.broker_mut(1).start_again();
    zones.assert_replicated("t");
    zones.write_until_relayed("t", &[1]);
    assert_eq!(committed(&zones, "t"), ["kept"]);
}
