//! A leader dies, stops or is replaced while its records are on their way through the bucket.

use std::time::Duration;

use odradek_protocol::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignableTopic,
};
use rustix::process::Signal;

use super::{
    load::committed,
    store::{
        Fault,
        Operation::{Get, Put},
    },
    zones::{Setting, Zones, eventually},
};
use crate::{
    bucket::numbers,
    cli::said,
    raw::{config, wire::Wire},
};

#[test]
fn the_upload_of_a_dead_leader_does_not_replace_the_records_of_its_successor() {
    let mut zones = Zones::relaying(&[]);
    zones.store.inject(&[Get], Fault::Hang);
    let offset = zones.write_with_acks("t", "lost", 1);
    eventually("both downloads hang", || 2 <= zones.store.count(Get).faults);
    zones.broker_mut(1).kill();
    eventually("broker 2 leads", || zones.leader("t") == 2);
    assert_eq!(zones.write_with_acks("t", "kept", 1), offset);
    zones.store.repair();
    zones.write_until_relayed("t", &[3]);
    zones.broker_mut(1).start_again();
    zones.assert_replicated("t");
    assert_eq!(committed(&zones, "t"), ["kept"]);
}

#[test]
fn a_clean_stop_loses_no_record_that_only_the_leader_has_acknowledged() {
    let mut zones = Zones::relaying(&[]);
    let count = fill_the_relay(&zones);
    assert!(zones.broker_mut(1).stop().success());
    zones.store.repair();
    zones.broker_mut(1).start_again();
    zones.assert_replicated("t");
    zones.write_until_relayed("t", &[1]);
    assert_eq!(committed(&zones, "t"), numbers(0..count));
}

/// Returns the number of records, which only the leader has acknowledged.
fn fill_the_relay(zones: &Zones) -> i64 {
    zones
        .store
        .inject(&[Put, Get], Fault::Delay(Duration::from_millis(400)));
    // At the end, some records are in a download, some in an upload, and the last in neither.
    let mut count = 0_i64;
    eventually("the downloads have begun", || {
        zones.write_with_acks("t", &count.to_string(), 1);
        count += 1;
        2 <= zones.store.count(Get).faults
    });
    count
}

fn loses_nothing(settings: &[Setting], replace_leader: impl FnOnce(&Zones)) {
    let zones = Zones::relaying(settings);
    // This record would wait for 20 s, so it reaches the followers only if the leader is told.
    zones.store.inject(&[Put], Fault::Hang);
    zones.write_with_acks("t", "kept", 1);
    eventually("the upload hangs", || 0 < zones.store.count(Put).faults);
    replace_leader(&zones);
    eventually("broker 2 leads", || zones.leader("t") == 2);
    zones.store.repair();
    zones.write_until_relayed("t", &[3]);
    assert_eq!(committed(&zones, "t"), ["kept"]);
}

fn run(zones: &Zones, command: &str) {
    let (code, _, problem) = said(zones.broker(1), command, "");
    assert_eq!(code, 0, "{problem}");
}

fn pin_to_broker_2(zones: &Zones) {
    config::set(
        zones.broker(1),
        config::TOPIC,
        "t",
        "leader.racks",
        "rack-2",
    );
}

#[test]
fn a_drain_loses_no_record() {
    loses_nothing(&[], |it| {
        config::set(it.broker(1), config::BROKER, "1", "broker.drained", "true");
    });
}

#[test]
fn an_automatic_election_loses_no_record() {
    loses_nothing(
        &[("leader.imbalance.check.interval.seconds", "1")],
        pin_to_broker_2,
    );
}

#[test]
fn a_requested_election_loses_no_record() {
    loses_nothing(
        &[("leader.imbalance.check.interval.seconds", "3600")],
        |zones| {
            pin_to_broker_2(zones);
            run(
                zones,
                "leader-election --election-type preferred --all-topic-partitions",
            );
        },
    );
}

#[test]
fn a_reassignment_that_ends_at_once_loses_no_record() {
    loses_nothing(&[], |zones| {
        let plan = tempfile::NamedTempFile::new().unwrap();
        let json = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[2,3]}]}"#;
        std::fs::write(&plan, json).unwrap();
        let path = plan.path().display();
        run(
            zones,
            &format!("reassign-partitions --execute --reassignment-json-file {path}"),
        );
    });
}

#[test]
fn the_end_of_a_reassignment_loses_no_record() {
    let zones = Zones::relaying(&[("broker.session.timeout.ms", "60000")]);
    // The tool would wait for the broker that hangs.
    let reassign = |zones: &Zones, replicas: [i32; 2]| {
        let partitions = vec![ReassignablePartition {
            partition_index: 0,
            replicas: Some(replicas.into()),
        }];
        let name = "t".to_owned();
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![ReassignableTopic { name, partitions }],
            ..Default::default()
        };
        eventually("a controller accepts the move", || {
            // The connection is closed if the broker that hangs was the controller.
            let mut wire = Wire::connect(zones.broker(1));
            wire.send(0, &request);
            let response = wire.try_receive::<AlterPartitionReassignmentsResponse>(0);
            let topics = response.iter().flat_map(|it| &it.responses);
            topics
                .flat_map(|it| &it.partitions)
                .any(|it| !it.error_code.is_error())
        });
    };
    reassign(&zones, [1, 2]);
    // The move ends when broker 3 has caught up.
    zones.broker(3).signal(Signal::STOP);
    reassign(&zones, [2, 3]);
    zones.write_until_relayed("t", &[2]);
    zones.store.inject(&[Put], Fault::Hang);
    zones.write_with_acks("t", "kept", 1);
    eventually("the upload hangs", || 0 < zones.store.count(Put).faults);
    zones.broker(3).signal(Signal::CONT);
    eventually("broker 2 leads", || zones.leader("t") == 2);
    zones.store.repair();
    zones.write("t", "probe");
    assert_eq!(committed(&zones, "t"), ["kept"]);
}
