//! Which records a member gets, and when.

use std::{fs::File, os::unix::fs::FileExt};

use odradek_harness::wait::{self, PATIENCE};
use odradek_protocol::{
    ErrorCode,
    messages::delete_records::{
        DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
    },
    records::BatchBuilder,
};
use rdkafka::producer::Producer;

use super::{
    Jobs, configure_group,
    member::{ACCEPT, REJECT, RELEASE, RENEW, acquired},
};
use crate::{
    broker::traffic::{BYTES_OUT, series},
    librdkafka::client::{producer, read_to_end, send_all, values},
    raw::{
        produce::{batch_at, batch_of, now_ms},
        wire::Wire,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn every_acquired_offset_has_its_batch_in_the_response() {
    let jobs = Jobs::start(&[]).await;
    jobs.fill(6);
    let mut ann = jobs.member("ann");
    let mut bob = jobs.member("bob");
    ann.request.max_bytes = 1;
    assert_eq!(ann.take(), [(0..10, 1)]);
    ann.request.max_bytes = 3000;
    assert_eq!(ann.take(), [(10..30, 1)]);
    bob.request.max_records = 13;
    bob.request.share_acquire_mode = 1;
    assert_eq!(bob.take(), [(30..43, 1)]);
    ann.note(2..4, RELEASE);
    ann.note(4..30, ACCEPT);
    assert_eq!(ann.take(), [(2..4, 2), (43..50, 1)]);
    assert_eq!(bob.try_tell(42..44, ACCEPT), ErrorCode::InvalidRecordState);
    bob.tell(30..43, RENEW);
    bob.tell(30..43, REJECT);
    assert_eq!(jobs.metric("redeliveries_total"), 2);
    assert_eq!(jobs.metric("group_lag"), 60 - 26 - 13);
    let sent = series(&jobs.broker, BYTES_OUT);
    assert!(0 < sent[""] && sent[""] == sent["topic=jobs"], "{sent:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_batch_wakes_all_fetches_that_can_have_a_part_of_it() {
    let jobs = Jobs::start(&[]).await;
    let members = ["ann", "bob", "eve"].map(|name| {
        let mut member = jobs.member(name);
        member.request.max_records = 3;
        member.request.share_acquire_mode = 1;
        member.begin_fetch();
        member
    });
    jobs.wait_for_metric("sessions", 3);
    jobs.append(batch_of(9, 100));
    let mut got = members.map(|mut it| (acquired(&it.end_fetch())[0].0.start, it));
    got.sort_by_key(|it| it.0);
    assert_eq!(got.each_ref().map(|it| it.0), [0, 3, 6]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_that_waits_for_more_bytes_holds_up_no_other_fetch() {
    let jobs = Jobs::start(&[]).await;
    let mut patient = jobs.member("patient");
    let mut ann = jobs.member("ann");
    patient.request.min_bytes = 5000;
    patient.begin_fetch();
    jobs.wait_for_metric("sessions", 1);
    ann.begin_fetch();
    jobs.wait_for_metric("sessions", 2);
    jobs.fill(1);
    assert_eq!(acquired(&ann.end_fetch()), [(0..10, 1)]);
    jobs.fill(5);
    assert_eq!(acquired(&patient.end_fetch()), [(10..60, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_lock_gives_the_records_to_a_waiting_member_after_the_back_off() {
    let settings = [
        ("share.record.lock.duration.ms", "1000"),
        ("share.retry.backoff.ms", "300"),
    ];
    let jobs = Jobs::start(&settings).await;
    jobs.fill(1);
    let mut ann = jobs.member("ann");
    let began_ms = now_ms();
    assert_eq!(ann.take(), [(0..10, 1)]);
    assert_eq!(jobs.member("bob").take(), [(0..10, 2)]);
    assert!(began_ms + 1300 <= now_ms());
    assert_eq!(ann.try_tell(0..10, ACCEPT), ErrorCode::InvalidRecordState);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_batch_is_not_early_and_holds_up_no_other_batch() {
    let jobs = Jobs::start(&[]).await;
    let mut ann = jobs.member("ann");
    ann.begin_fetch();
    jobs.wait_for_metric("partitions", 1);
    configure_group(&jobs.broker, &[("share.delivery.delay.ms", "700")]);
    let began_ms = now_ms();
    jobs.append(batch_at(began_ms + 3_000_000, 3000, 1));
    jobs.append(batch_at(began_ms, 5, 1));
    assert_eq!(acquired(&ann.end_fetch()), [(3000..3005, 1)]);
    assert!(began_ms + 700 <= now_ms());
}

#[tokio::test(flavor = "multi_thread")]
async fn read_committed_hides_markers_and_aborted_and_open_transactions() {
    let of_broker = [("transaction.state.log.num.partitions", "1")];
    let jobs = Jobs::start_with(
        &of_broker,
        &[],
        &[("share.isolation.level", "read_committed")],
    )
    .await;
    let writer = producer(&jobs.broker, &[("transactional.id", "writer")]);
    writer.init_transactions(PATIENCE).unwrap();
    for commits in [Some(false), Some(true), None] {
        writer.begin_transaction().unwrap();
        send_all(&writer, "jobs", Some(0), &values("job", 3)).await;
        match commits {
            Some(true) => writer.commit_transaction(PATIENCE).unwrap(),
            Some(false) => writer.abort_transaction(PATIENCE).unwrap(),
            None => {}
        }
    }
    let mut ann = jobs.member("ann");
    assert_eq!(ann.take(), [(4..7, 1)]);
    ann.note(4..7, ACCEPT);
    ann.begin_fetch();
    writer.commit_transaction(PATIENCE).unwrap();
    assert_eq!(acquired(&ann.end_fetch()), [(8..11, 1)]);
    ann.tell(8..11, ACCEPT);
    assert_eq!(jobs.metric("group_lag"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn released_records_that_are_deleted_or_compacted_away_are_finished() {
    let of_topic = [
        ("cleanup.policy", "compact,delete"),
        ("segment.bytes", "1048576"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    let jobs = Jobs::start_with(&[("log.cleaner.backoff.ms", "50")], &of_topic, &[]).await;
    let append = |key: &[u8], bytes| {
        let batch = BatchBuilder::new().record(now_ms(), Some(key), Some(&vec![b'x'; bytes]));
        jobs.append(batch.build().to_bytes());
    };
    for key in [b"a", b"b", b"c", b"c"] {
        append(key, 1);
    }
    let mut ann = jobs.member("ann");
    assert_eq!(ann.take(), [(0..4, 1)]);
    ann.tell(0..4, RELEASE);
    append(b"c", 600_000);
    append(b"d", 600_000);
    wait::until("compaction", || {
        (read_to_end(&jobs.broker, "jobs", 0, &[]).len() == 4).then_some(())
    });
    let partitions = vec![DeleteRecordsPartition {
        partition_index: 0,
        offset: 1,
    }];
    let topics = vec![DeleteRecordsTopic {
        name: "jobs".to_owned(),
        partitions,
    }];
    let request = DeleteRecordsRequest {
        topics,
        timeout_ms: 10_000,
    };
    let _: DeleteRecordsResponse = Wire::connect(&jobs.broker).call(2, &request);
    // Without a session the broker forgets the positions in the old file.
    drop(ann);
    jobs.wait_for_metric("partitions", 0);
    assert_eq!(jobs.member("bob").take(), [(1..2, 2), (4..6, 1)]);
    jobs.wait_for_metric("group_lag", 3);
}

/// KAFKA-20783.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_read_keeps_no_lock_and_skips_no_record() {
    let mut jobs = Jobs::start(&[]).await;
    jobs.broker.allow_error("jobs");
    jobs.fill(2);
    let path = jobs
        .broker
        .log_dir()
        .join("jobs-0/00000000000000000000.log");
    let file = File::options().write(true).open(path).unwrap();
    let magic_at = 16;
    file.write_all_at(&[9], magic_at).unwrap();
    let mut ann = jobs.member("ann");
    assert_eq!(ann.fetch().error_code, ErrorCode::KafkaStorageError);
    file.write_all_at(&[2], magic_at).unwrap();
    assert_eq!(jobs.member("bob").take(), [(0..20, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_last_offset_does_not_hide_the_next_batches() {
    let mut jobs = Jobs::start(&[]).await;
    jobs.broker.allow_error("jobs");
    jobs.fill(4);
    let path = jobs
        .broker
        .log_dir()
        .join("jobs-0/00000000000000000000.log");
    let file = File::options().write(true).open(path).unwrap();
    let delta_at = 23;
    file.write_all_at(&29_i32.to_be_bytes(), delta_at).unwrap();
    let error = jobs.member("ann").fetch().error_code;
    assert_eq!(error, ErrorCode::KafkaStorageError);
    file.write_all_at(&9_i32.to_be_bytes(), delta_at).unwrap();
    assert_eq!(jobs.member("bob").take(), [(0..40, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_above_its_quota_can_acknowledge_and_gets_no_more_records() {
    let jobs = Jobs::start(&[]).await;
    jobs.fill(2);
    let quota = "--alter --entity-type clients --entity-default --add-config consumer_byte_rate=1";
    crate::broker::quotas::configs(&jobs.broker, quota);
    let mut ann = jobs.member("ann");
    assert_eq!(ann.take(), [(0..10, 1)]);
    ann.tell(0..10, ACCEPT);
    assert_eq!(ann.take_within(100), []);
}
