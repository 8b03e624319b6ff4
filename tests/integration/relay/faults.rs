//! No fault of the store, and no mistake in one broker's config, fails a produce or shrinks an ISR.

use std::time::{Duration, Instant};

use super::{
    load::{IDEMPOTENT, LEADER_ONLY, Load},
    store::{
        Fault,
        Operation::{Delete, Get, List, Put},
    },
    zones::{SHORT_WAIT, Setting, Zones, eventually},
};

#[test]
fn the_isr_stays_whole_under_steady_load_on_a_slow_store() {
    let zones = Zones::relaying(&[
        ("replica.lag.time.max.ms", "9000"),
        ("replication.bucket.interval.ms", "250"),
    ]);
    zones
        .store
        .inject(&[Put, Get], Fault::Delay(Duration::from_millis(400)));
    let (load, began) = (Load::start(&zones, "t", LEADER_ONLY), Instant::now());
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
        let before = (zones.store.count(Get).faults, zones.direct(2, "download"));
        zones.store.inject(&[Get], fault);
        zones.write("t", "a record that stays whole");
        assert!(before.0 < zones.store.count(Get).faults, "{fault:?}");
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
    falls_back_and_returns(Fault::Throttle);
}

fn falls_back_and_returns(fault: Fault) {
    let zones = Zones::relaying(&[SHORT_WAIT]);
    let load = Load::start(&zones, "t", IDEMPOTENT);
    for (operation, reason) in [(Get, "download"), (Put, "upload")] {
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
        zones.store.inject(&[Get], Fault::Hang);
        zones.write_with_acks("t", "waits", 1);
        eventually("both downloads hang", || 2 <= zones.store.count(Get).faults);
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
    zones
        .store
        .inject(&[Put, Get, Delete, List], Fault::Throttle);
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
fn a_producer_whose_batches_are_too_small_for_the_latency_gets_the_direct_path() {
    let zones = Zones::relaying(&[("replication.bucket.backlog.ms", "1000")]);
    zones
        .store
        .inject(&[Put, Get], Fault::Delay(Duration::from_millis(400)));
    zones.create("beside", "1:2:3", &[]);
    let neighbour = Load::start(&zones, "beside", LEADER_ONLY);
    let load = Load::with(&zones, "t", &[IDEMPOTENT, ("batch.num.messages", "1")]);
    zones.write_until_fallback("t", "backlog");
    load.finish(&zones);
    neighbour.finish(&zones);
}
