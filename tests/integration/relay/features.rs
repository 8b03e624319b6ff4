//! The features of a topic work the same when it is relayed.

use std::thread;

use odradek_harness::s3_proxy::{
    Fault,
    Request::{ReadSegment, WriteRelay},
};
use odradek_harness::wait::PATIENCE;
use odradek_protocol::{
    ErrorCode,
    messages::{
        fetch::FetchResponse,
        list_offsets::{EARLIEST_TIMESTAMP, MAX_TIMESTAMP},
    },
};
use rdkafka::producer::Producer as _;

use super::{
    load::committed,
    zones::{NODES, Setting, URL, Zones, eventually},
};
use crate::{
    broker::admin_port::metric,
    bucket::{QUICK, TIERED, append, numbers, wait_for_backup, wait_until_tiered},
    librdkafka::client::{producer, send_all, topic_id, values},
    queues::{
        GROUP, coordinator, initialize,
        member::{ACCEPT, Member, RELEASE},
    },
    raw::{fetch, wire::Wire},
    records::list_offsets::offset_at,
};

/// A cluster that relays the topic `t` with these configs.
fn with_topic(settings: &[Setting], configs: &[Setting]) -> Zones {
    let zones = Zones::start(settings, &[]);
    zones.create("t", "1:2:3", configs);
    zones.write_until_relayed("t", &[2, 3]);
    zones
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_and_their_markers_are_relayed_and_their_internal_topic_is_not() {
    let mut zones = Zones::relaying(&[]);
    let not_relayed = || zones.log(3, "t", 0).len() as u64 - zones.downloaded(3);
    let before = not_relayed();
    let writer = producer(zones.broker(1), &[("transactional.id", "writer")]);
    writer.init_transactions(PATIENCE).unwrap();
    for prefix in ["first", "aborted", "last"] {
        writer.begin_transaction().unwrap();
        send_all(&writer, "t", Some(0), &values(prefix, 2)).await;
        if prefix == "aborted" {
            writer.abort_transaction(PATIENCE).unwrap();
        } else {
            writer.commit_transaction(PATIENCE).unwrap();
        }
    }
    let expected = ["first-0", "first-1", "last-0", "last-1"];
    eventually("the last marker", || committed(&zones, "t") == expected);
    zones.assert_replicated("t");
    assert_eq!(not_relayed(), before);
    assert!(zones.store.count(WriteRelay).bytes <= zones.log(1, "t", 0).len() as u64);

    zones.broker_mut(1).kill();
    eventually("a former follower hides the aborted records", || {
        committed(&zones, "t") == expected
    });
}

#[test]
fn each_replica_compacts_relayed_records() {
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "1"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ];
    let zones = with_topic(&[("log.cleaner.backoff.ms", "50")], &configs);
    zones.assert_all_relayed(|| {
        zones.write("t", "outdated");
        eventually("all replicas have only the newest value", || {
            zones.write("t", "newest");
            NODES.into_iter().all(|node| {
                let log = zones.log(node, "t", 0);
                let text = String::from_utf8_lossy(&log);
                text.contains("newest") && !text.contains("outdated")
            })
        });
    });
    let mut read = committed(&zones, "t");
    read.dedup();
    assert_eq!(read, ["newest"]);
}

#[test]
fn followers_flush_each_relayed_record_with_flush_messages_1() {
    let zones = with_topic(&[], &[("flush.messages", "1")]);
    let flushes = |node| {
        metric(
            zones.broker(node),
            "odradek_log_flush_duration_seconds_count",
        ) as u64
    };
    let before = NODES.map(|node| (node, flushes(node)));
    zones.assert_all_relayed(|| append(zones.broker(1), "t", 0..10));
    for (node, before) in before {
        eventually("ten more flushes", || before + 10 <= flushes(node));
    }
    zones.assert_replicated("t");
}

#[test]
fn a_topic_is_tiered_and_relayed_at_one_url_and_a_backfill_delays_no_producer() {
    let settings = [QUICK, &[("tier.url", URL), ("tier.relay.url", "")]].concat();
    let zones = with_topic(&settings, TIERED);
    zones.assert_all_relayed(|| append(zones.broker(1), "t", 0..10));
    let end = zones.write_with_acks("t", "probe", -1) + 1;
    wait_until_tiered(zones.broker(1), "t", end);

    zones.store.inject(&[ReadSegment], Fault::Hang);
    thread::scope(|scope| {
        let backfill = scope.spawn(|| committed(&zones, "t"));
        eventually("a cold read hangs", || {
            0 < zones.store.count(ReadSegment).faults
        });
        zones.assert_all_relayed(|| append(zones.broker(1), "t", 10..20));
        assert!(!backfill.is_finished());
        zones.store.repair();
        assert_eq!(backfill.join().unwrap()[..10], numbers(0..10));
    });
    assert_eq!(committed(&zones, "t"), numbers(0..20));
    wait_for_backup(zones.broker(1));

    // A follower names its leader for the records that only the bucket has.
    let mut wire = Wire::connect(zones.broker(2));
    let mut request = fetch::request(topic_id(&mut wire, "t"), vec![fetch::asked(0, 0)]);
    request.rack_id = "rack-2".to_owned();
    eventually("the follower has deleted the first record", || {
        let response: FetchResponse = wire.call(fetch::VERSION, &request);
        let answer = fetch::only_partition(&response);
        answer.error_code == ErrorCode::None && answer.preferred_read_replica == 1
    });
}

#[test]
fn a_share_group_and_the_largest_timestamp_see_a_relayed_record_only_after_its_commit() {
    let zones = Zones::relaying(&[("share.coordinator.state.topic.num.partitions", "1")]);
    let leader = zones.broker(1);
    let id = topic_id(&mut Wire::connect(leader), "t");
    let first = zones.write_with_acks("t", "first", -1);
    initialize(zones.broker(coordinator(leader, id)), GROUP, id, first);
    let mut ann = Member::new(leader, id, "ann");
    let second = first + 1;
    let end = first + 2;
    assert_eq!(ann.take(), [(first..second, 1)]);
    ann.tell(first..second, ACCEPT);
    let mut wire = Wire::connect(leader);
    let largest = offset_at(&mut wire, "t", MAX_TIMESTAMP);
    assert_eq!(largest.0, first);
    zones.assert_all_relayed(|| {
        zones.store.inject(&[WriteRelay], Fault::Hang);
        zones.append("t", "second");
        assert_eq!(ann.take_within(300), []);
        assert_eq!(offset_at(&mut wire, "t", MAX_TIMESTAMP), largest);
        zones.store.repair();
        assert_eq!(ann.take(), [(second..end, 1)]);
    });
    eventually("the largest timestamp is that of the new record", || {
        offset_at(&mut wire, "t", MAX_TIMESTAMP).0 == second
    });
    ann.tell(second..end, RELEASE);
    assert_eq!(ann.take(), [(second..end, 2)]);
    zones.assert_replicated("t");
}

#[test]
fn a_topic_at_its_retention_limit_stays_relayed() {
    let configs = [("retention.bytes", "300"), ("segment.ms", "1")];
    let zones = with_topic(&[("log.retention.check.interval.ms", "50")], &configs);
    let mut wire = Wire::connect(zones.broker(1));
    zones.assert_all_relayed(|| {
        eventually("twenty records have expired", || {
            zones.write("t", "short-lived");
            20 <= offset_at(&mut wire, "t", EARLIEST_TIMESTAMP).0
        });
    });
    zones.assert_replicated("t");
}
