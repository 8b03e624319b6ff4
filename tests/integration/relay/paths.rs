//! Which records go through a healthy store, and which go directly.

use std::time::{Duration, Instant};

use odradek_harness::s3_proxy::Request::{ReadRelay, WriteRelay};
use odradek_protocol::{
    ErrorCode,
    messages::produce::{PartitionProduceData, ProduceResponse},
};

use super::{
    load::{IDEMPOTENT, LEADER_ONLY, Load},
    zones::{NODES, Zones, batch, eventually},
};
use crate::{
    librdkafka::client::topic_id,
    raw::{produce, wire::Wire},
};

#[test]
fn a_switch_of_the_path_every_second_causes_no_duplicate_and_no_gap() {
    let zones = Zones::relaying(&[]);
    zones.create("u", "1:2:3", &[]);
    let loads = [
        Load::start(&zones, "t", IDEMPOTENT),
        Load::start(&zones, "u", LEADER_ONLY),
    ];
    for path in ["direct", "bucket"].repeat(4) {
        let began = Instant::now();
        zones.switch("t", path);
        zones.switch("u", path);
        eventually(&format!("the path is {path}"), || {
            let before = zones.store.count(ReadRelay).requests;
            zones.write("t", "probe");
            let is_relayed = before < zones.store.count(ReadRelay).requests;
            is_relayed == (path == "bucket") && Duration::from_secs(1) < began.elapsed()
        });
    }
    for load in loads {
        load.finish(&zones);
    }
    zones.write_until_relayed("t", &[2, 3]);
}

#[test]
fn a_follower_in_the_rack_of_the_leader_downloads_nothing() {
    let zones = Zones::start(&[], &[("broker.rack", "rack-1")]);
    zones.create("t", "1:2:3", &[]);
    zones.write_until_relayed("t", &[2]);
    for _ in 0..5 {
        assert!(zones.relays("t", "far", &[2]));
    }
    zones.assert_replicated("t");
    assert_eq!(zones.downloaded(3), 0);
    assert_eq!(zones.downloaded(2), zones.store.count(ReadRelay).bytes);
    assert_eq!(zones.uploaded(1), zones.store.count(WriteRelay).bytes);
}

#[test]
fn low_traffic_goes_directly_before_and_after_a_burst() {
    let settings = [
        ("replication.bucket.interval.ms", "250"),
        ("replication.bucket.min.bytes", "10000"),
    ];
    let zones = Zones::start(&settings, &[]);
    zones.create("t", "1:2:3", &[]);
    for _ in 0..20 {
        zones.write("t", "small");
    }
    assert_ne!(zones.direct(1, "low_traffic"), 0);
    assert_eq!(zones.store.count(WriteRelay).requests, 0);

    let large = "x".repeat(200_000);
    eventually("the burst is relayed", || {
        zones.relays("t", &large, &[2, 3])
    });
    let before = zones.direct(1, "low_traffic");
    eventually("the traffic is low again", || {
        zones.write("t", "small");
        before < zones.direct(1, "low_traffic")
    });
    zones.assert_replicated("t");
}

#[test]
fn many_partitions_share_one_put_in_each_interval() {
    const PARTITIONS: i32 = 40;
    let zones = Zones::start(&[("replication.bucket.interval.ms", "250")], &[]);
    zones.create("t", &["1:2:3"; PARTITIONS as usize].join(","), &[]);
    let mut wire = Wire::connect(zones.broker(1));
    let mut request = produce::request(topic_id(&mut wire, "t"), 0, batch("wide"));
    let others = (1..PARTITIONS).map(|index| PartitionProduceData {
        index,
        records: Some(batch("wide")),
    });
    request.topic_data[0].partition_data.extend(others);
    let mut relays_all = || {
        let due =
            zones.store.count(ReadRelay).bytes + 2 * PARTITIONS as u64 * batch("wide").len() as u64;
        let response: ProduceResponse = wire.call(produce::VERSION, &request);
        let mut partitions = response.responses[0].partition_responses.iter();
        partitions.all(|it| it.error_code == ErrorCode::None)
            && due <= zones.store.count(ReadRelay).bytes
    };
    eventually("all partitions are relayed", &mut relays_all);

    let began = Instant::now();
    let before = zones.store.count(WriteRelay).requests;
    for _ in 0..8 {
        assert!(relays_all());
    }
    let puts = zones.store.count(WriteRelay).requests - before;
    let intervals = began.elapsed().as_millis() as u64 / 250;
    assert!(
        puts <= intervals + 2,
        "{puts} PUTs in {intervals} intervals"
    );
    zones.assert_replicated("t");
}

#[test]
fn a_follower_catches_up_directly_while_the_other_stays_relayed() {
    let mut zones = Zones::relaying(&[]);
    assert!(zones.broker_mut(3).stop().success());
    let large = "x".repeat(500_000);
    for _ in 0..10 {
        assert!(zones.relays("t", &large, &[2]));
    }
    zones.broker_mut(3).launch_again();
    eventually("broker 3 has the history", || {
        assert!(zones.relays("t", "beside", &[2]));
        10 * large.len() < zones.log(3, "t", 0).len()
    });
    zones.broker_mut(3).wait_until_ready();
    zones.assert_replicated("t");
    zones.write_until_relayed("t", &[2, 3]);
    assert!(zones.downloaded(3) < large.len() as u64);
    assert_ne!(zones.direct(1, "catching_up"), 0);
}

#[test]
fn a_batch_that_is_larger_than_an_object_goes_directly_within_the_smallest_budget() {
    let zones = Zones::relaying(&[
        ("memory.budget.bytes", "67108864"),
        ("message.max.bytes", "10485760"),
    ]);
    let large = "x".repeat(9 << 20);
    for value in [large.as_str(), "small", large.as_str(), "small"] {
        assert_eq!(zones.relays("t", value, &[2, 3]), value == "small");
    }
    assert!(4 * large.len() as u64 <= zones.direct(1, "upload"));
    zones.assert_replicated("t");
    for node in NODES {
        eventually("the memory is within the budget", || {
            zones.broker(node).resident_bytes() < 64 << 20
        });
    }
}
