//! No fault of the store, and no mistake in one broker's config, fails a produce or shrinks an ISR.

use std::time::{Duration, Instant};

use odradek_harness::s3_proxy::{
    Fault,
    Request::{DeleteRelay, ListRelay, ReadRelay, WriteRelay},
};
use odradek_harness::{http, wait};
use rdkafka::producer::{FutureRecord, Producer as _};
use serde_json::Value;

use super::{
    load::{IDEMPOTENT, LEADER_ONLY, Load, committed},
    zones::{SHORT_WAIT, Setting, Zones, eventually},
};
use crate::{
    broker::{admin_port::metric, traffic::series},
    librdkafka::client::producer,
    raw::config,
};

#[test]
fn the_isr_stays_whole_under_steady_load_on_a_slow_store() {
    let zones = Zones::relaying(&[
        ("replica.lag.time.max.ms", "9000"),
        ("replication.bucket.interval.ms", "250"),
    ]);
    zones.store.inject(
        &[WriteRelay, ReadRelay],
        Fault::Slow(Duration::from_millis(400)),
    );
    let load = Load::start(&zones, "t", LEADER_ONLY);
    let began = Instant::now();
    // A leader notices a slow follower after at most 1.5 times the lag time.
    while began.elapsed() < Duration::from_secs(16) {
        zones.write("t", "probe");
    }
    load.finish(&zones);
    let written = zones.log(1, "t", 0).len() as u64;
    for downloaded in [2, 3].map(|node| zones.downloaded(node)) {
        assert!(written * 3 / 4 < downloaded, "{downloaded} of {written}");
    }
}

#[test]
fn a_missing_short_or_changed_object_is_replaced_by_the_records_of_the_leader() {
    let zones = Zones::relaying(&[]);
    // The CRC of a batch covers its records, but not its base offset and its leader epoch.
    let [offset, epoch, record] = [7, 15, 72].map(Fault::Changed);
    for fault in [Fault::Missing, Fault::Short, offset, epoch, record] {
        let before = (
            zones.store.count(ReadRelay).faults,
            zones.direct(2, "download"),
        );
        zones.store.inject(&[ReadRelay], fault);
        zones.write("t", "a record that stays whole");
        assert!(before.0 < zones.store.count(ReadRelay).faults, "{fault:?}");
        assert!(before.1 < zones.direct(2, "download"), "{fault:?}");
        zones.store.repair();
        zones.write_until_relayed("t", &[2, 3]);
    }
    zones.assert_replicated("t");
}

#[test]
fn records_go_directly_while_requests_hang() {
    falls_back_and_returns(Fault::Hang);
}

#[test]
fn records_go_directly_while_the_store_throttles() {
    falls_back_and_returns(Fault::Unavailable);
}

fn falls_back_and_returns(fault: Fault) {
    let zones = Zones::relaying(&[SHORT_WAIT]);
    let load = Load::start(&zones, "t", IDEMPOTENT);
    for (operation, reason) in [(ReadRelay, "download"), (WriteRelay, "upload")] {
        zones.store.inject(&[operation], fault);
        eventually("a request fails", || {
            0 < zones.store.count(operation).faults
        });
        zones.write_until_fallback("t", reason);
        eventually("the brokers pause their requests", || {
            let before = zones.store.count(operation).requests;
            (0..5).for_each(|_| zones.write("t", "probe"));
            before == zones.store.count(operation).requests
        });
        zones.store.repair();
        zones.write_until_relayed("t", &[2, 3]);
    }
    load.finish(&zones);
}

#[test]
fn a_direct_topic_is_acknowledged_while_a_download_hangs() {
    let zones = Zones::relaying(&[]);
    zones.create("direct", "1:2:3", &[("replication.path", "direct")]);
    zones.assert_all_relayed(|| {
        zones.store.inject(&[ReadRelay], Fault::Hang);
        zones.append("t", "waits");
        eventually("both downloads hang", || {
            2 <= zones.store.count(ReadRelay).faults
        });
        (0..5).for_each(|_| zones.write("direct", "passes"));
        for node in [2, 3] {
            assert!(zones.log(node, "t", 0).len() < zones.log(1, "t", 0).len());
        }
        zones.store.repair();
        zones.assert_replicated("t");
    });
    zones.assert_replicated("direct");
}

#[test]
fn a_broker_restarts_follows_and_leads_while_the_store_answers_503() {
    let mut zones = Zones::relaying(&[SHORT_WAIT]);
    zones.store.inject(
        &[WriteRelay, ReadRelay, DeleteRelay, ListRelay],
        Fault::Unavailable,
    );
    assert!(zones.broker_mut(1).stop().success());
    zones.broker_mut(1).start_again();
    zones.assert_replicated("t");
    zones.create("u", "1:2:3", &[]);
    for topic in ["t", "u"] {
        zones.write_until_fallback(topic, "upload");
        zones.assert_replicated(topic);
    }
    zones.store.repair();
    zones.write_until_relayed("u", &[2, 3]);
    zones.write_until_relayed("t", &[1]);
}

#[test]
fn only_the_broker_without_a_bucket_replicates_directly() {
    only_broker_3_replicates_directly(("tier.relay.url", ""), "no_bucket");
}

#[test]
fn only_the_broker_without_a_rack_replicates_directly() {
    only_broker_3_replicates_directly(("broker.rack", ""), "no_rack");
}

#[test]
fn only_the_broker_with_another_url_replicates_directly() {
    only_broker_3_replicates_directly(("tier.relay.url", "s3://bucket/other"), "download");
}

fn only_broker_3_replicates_directly(mistake: Setting, reason: &str) {
    let zones = Zones::start(&[], &[mistake]);
    zones.create("leads", "3:1:2", &[]);
    zones.create("follows", "1:2:3", &[]);
    zones.write_until_fallback("leads", reason);
    zones.write_until_relayed("follows", &[2]);
    for _ in 0..5 {
        zones.write("leads", "direct");
        assert!(zones.relays("follows", "relayed", &[2]));
    }
    assert_eq!([1, 3].map(|node| zones.downloaded(node)), [0, 0]);
    zones.assert_replicated("leads");
    zones.assert_replicated("follows");
}

#[test]
fn only_the_partitions_of_a_saturated_producer_go_directly() {
    let zones = Zones::relaying(&[("replication.bucket.backlog.ms", "1")]);
    zones.create("beside", "1:2:3", &[]);
    zones.write_until_relayed("beside", &[2, 3]);
    let delay = Fault::Slow(Duration::from_millis(200));
    zones.store.inject(&[WriteRelay, ReadRelay], delay);
    let settings = [
        IDEMPOTENT,
        ("batch.num.messages", "1"),
        ("client.id", "shop"),
    ];
    let load = Load::with(&zones, "t", &settings);
    eventually("the producer is named", || {
        let named = series(zones.broker(1), "odradek_relay_saturated_producer");
        named
            .keys()
            .any(|it| it.contains("shop") && it.contains("linger.ms"))
    });
    zones.write_until_fallback("t", "backlog");
    assert!(zones.relays("beside", "relayed", &[2, 3]));

    // The commits of `t` no longer wait for the downloads of its neighbour.
    zones.store.repair();
    zones.store.inject(&[ReadRelay], Fault::Hang);
    let faults = zones.store.count(ReadRelay).faults;
    zones.append("beside", "waits");
    eventually("both downloads hang", || {
        faults + 2 <= zones.store.count(ReadRelay).faults
    });
    (0..5).for_each(|_| zones.write("t", "probe"));
    assert!(zones.log(2, "beside", 0).len() < zones.log(1, "beside", 0).len());
    zones.store.repair();
    load.finish(&zones);
}

#[test]
fn a_saturated_producer_with_acks_1_goes_directly_too() {
    let zones = Zones::relaying(&[("replication.bucket.backlog.ms", "1")]);
    let delay = Fault::Slow(Duration::from_millis(200));
    zones.store.inject(&[WriteRelay, ReadRelay], delay);
    let settings = [
        LEADER_ONLY,
        ("batch.num.messages", "1"),
        ("max.in.flight", "5"),
    ];
    let load = Load::with(&zones, "t", &settings);
    zones.write_until_fallback("t", "backlog");
    zones.store.repair();
    load.finish(&zones);
}

#[test]
fn a_transaction_on_a_direct_topic_ends_while_the_markers_of_a_relayed_one_wait() {
    let zones = Zones::relaying(&[("transaction.state.log.num.partitions", "1")]);
    let begin = |id, topic| {
        let producer = producer(zones.broker(1), &[("transactional.id", id)]);
        producer.init_transactions(wait::PATIENCE).unwrap();
        producer.begin_transaction().unwrap();
        drop(producer.send_result(FutureRecord::<(), _>::to(topic).payload("v")));
        producer.flush(wait::PATIENCE).unwrap();
        producer
    };
    drop(begin("first", "t"));
    let remote = if zones.leader("__transaction_state") == 1 {
        "3:1:2"
    } else {
        "1:2:3"
    };
    zones.create("relayed", remote, &[]);
    zones.create("direct", remote, &[("replication.path", "direct")]);
    zones.write_until_relayed("relayed", &[2]);
    let [slow, quick] = [("slow", "relayed"), ("quick", "direct")].map(|it| begin(it.0, it.1));
    zones.store.inject(&[WriteRelay], Fault::Hang);
    slow.commit_transaction(wait::PATIENCE).unwrap();
    eventually("the upload hangs", || {
        0 < zones.store.count(WriteRelay).faults
    });
    quick.commit_transaction(wait::PATIENCE).unwrap();
    let coordinator = zones.broker(zones.leader("__transaction_state"));
    eventually("the direct topic has its marker", || {
        committed(&zones, "direct") == ["v"]
            && metric(coordinator, "odradek_transactions_ending") as u64 == 1
    });
}

#[test]
fn a_refused_listing_is_a_problem_and_no_fallback() {
    let zones = Zones::relaying(&[SHORT_WAIT]);
    zones
        .store
        .inject(&[DeleteRelay, ListRelay], Fault::Unavailable);
    let problem = wait::until("a problem", || {
        zones.write("t", "probe");
        problems(&zones)
            .into_iter()
            .find(|it| it["reason"] == "deletion")
    });
    assert_eq!(problem["falls_back"], false, "{problem}");
}

#[test]
fn brokers_with_different_default_paths_warn() {
    const KEY: &str = "default.replication.path";
    let zones = Zones::start(&[], &[(KEY, "direct")]);
    zones.broker(1).wait_for_line("and direct on broker 3");
    let problem = wait::until("a problem", || problems(&zones).into_iter().next());
    assert_eq!(problem["reason"], "default_path");
    config::set(zones.broker(1), config::BROKER, "", KEY, "bucket");
    eventually("the problem ends", || problems(&zones).is_empty());
}

fn problems(zones: &Zones) -> Vec<Value> {
    let (_, body) = http::get(zones.broker(1).admin_port(), "/v1/zones").unwrap();
    let document: Value = serde_json::from_str(&body).unwrap();
    document["relay"]["problems"].as_array().unwrap().clone()
}
