//! A record that fails its member takes no other record with it, and its end is visible.

use odradek_harness::wait;
use odradek_protocol::{
    messages::share_fetch::FetchTopic,
    records::{BatchBuilder, Compression},
};

use super::{
    GROUP, Jobs, initialize,
    member::{ACCEPT, Member, REJECT, RELEASE, acquired},
};
use crate::{
    librdkafka::client::{create_topic, topic_id},
    raw::{
        produce::{batch_of, now_ms, produce},
        wire::Wire,
    },
};

const GIVEN_UP: &str = "group_given_up_records_total";
const TWO_ATTEMPTS: (&str, &str) = ("share.delivery.count.limit", "2");

#[tokio::test(flavor = "multi_thread")]
async fn of_a_compressed_batch_only_the_job_that_crashes_its_workers_is_given_up() {
    let mut jobs = Jobs::start(&[]).await;
    let batch = BatchBuilder::new().compression(Compression::Zstd);
    let batch = (0..100).fold(batch, |it, job| it.record(now_ms(), None, Some(&[job])));
    jobs.append(batch.build().to_bytes());
    let mut worker = jobs.member("ann");
    let mut crashes = Vec::new();
    let mut done = 0;
    while done < 99 {
        let [(offsets, _)] = worker.take().try_into().unwrap();
        if offsets.contains(&3) {
            crashes.push(offsets.count());
            worker = jobs.member("ann");
            jobs.wait_for_metric("sessions", 0);
        } else {
            done += offsets.end - offsets.start;
            worker.tell(offsets, ACCEPT);
        }
    }
    assert_eq!(crashes, [100, 100, 16, 1, 1]);
    assert_eq!((jobs.metric("group_lag"), jobs.metric(GIVEN_UP)), (0, 1));
    jobs.broker.wait_for_line("records=1 offsets=3");

    jobs.restart();
    jobs.fill(1);
    let mut worker = jobs.member("ann");
    worker.take();
    worker.tell(100..107, REJECT);
    assert_eq!(jobs.metric(GIVEN_UP), 8);
    jobs.broker.wait_for_line("records=7 offsets=100-106");
}

/// Fetches without waiting, and counts the records of all topics.
fn count(member: &mut Member) -> usize {
    let topics = member.call().responses.into_iter();
    let ranges = topics.flat_map(|it| acquired(&it.partitions[0]));
    ranges.flat_map(|it| it.0).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_last_attempt_is_the_only_record_of_its_session_in_all_partitions() {
    let jobs = Jobs::start(&[TWO_ATTEMPTS]).await;
    create_topic(&jobs.broker, "mails", 1, &[]).await;
    let mut wire = Wire::connect(&jobs.broker);
    let mails = topic_id(&mut wire, "mails");
    initialize(&jobs.broker, GROUP, mails, 0);
    let mut ann = jobs.member("ann");
    let second = FetchTopic {
        topic_id: mails,
        ..ann.request.topics[0].clone()
    };
    ann.request.topics.push(second);
    for topic in [jobs.id, mails] {
        produce(&mut wire, topic, 0, batch_of(10, 1)).unwrap();
        wait::until("the records", || (count(&mut ann) == 10).then_some(()));
    }
    produce(&mut wire, mails, 0, batch_of(10, 1)).unwrap();
    ann.tell(0..10, RELEASE);
    assert_eq!(count(&mut ann), 0, "the session still holds mails");
    ann.request.topics.reverse();
    ann.tell(0..10, ACCEPT);
    assert_eq!([count(&mut ann), count(&mut ann)], [1, 0]);
    assert_eq!(
        ann.take(),
        [],
        "an acknowledgement may wait behind this fetch"
    );
    ann.request.topics.reverse();
    ann.note(0..1, ACCEPT);
    assert_eq!(
        count(&mut ann),
        10,
        "the mails get their turn, without a job"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_stops_uses_up_no_attempt() {
    let mut jobs = Jobs::start(&[TWO_ATTEMPTS]).await;
    jobs.fill(1);
    let mut ann = jobs.member("ann");
    ann.take();
    ann.note(0..10, RELEASE);
    assert_eq!(ann.take(), [(0..1, 2)]);
    assert!(jobs.broker.stop().success());
    jobs.broker.start_again();
    assert_eq!(jobs.member("ann").take(), [(0..1, 2)]);
}
