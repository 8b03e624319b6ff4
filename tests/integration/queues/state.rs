//! The stored state: its beginning, resets, restarts and pruning.

use std::fs::File;

use odradek_harness::wait;
use odradek_protocol::{
    ErrorCode,
    messages::delete_share_group_state::{
        DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, DeleteStateData, PartitionData,
    },
};

use super::{
    GROUP, Jobs, STATE_TOPIC, configure, initialize,
    member::{ACCEPT, RELEASE},
};
use crate::{
    cli::said,
    librdkafka::client::{delete_topic, watermarks},
    raw::{
        produce::{batch_at, batch_of, now_ms},
        wire::Wire,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn a_new_group_begins_where_its_configuration_says() {
    let jobs = Jobs::start(&[]).await;
    jobs.append(batch_at(now_ms() - 7_200_000, 10, 1));
    jobs.fill(1);
    let join = |reset: &str| {
        configure(
            &jobs.broker,
            32,
            reset,
            &[("share.auto.offset.reset", reset)],
        );
        initialize(&jobs.broker, reset, jobs.id, -1);
        let mut member = jobs.member("ann");
        member.request.group_id = Some(reset.to_owned());
        member
    };
    assert_eq!(join("earliest").take(), [(0..20, 1)]);
    assert_eq!(join("by_duration:PT1H").take(), [(10..20, 1)]);
    let mut late = join("latest");
    let first = wait::until("a new record", || {
        jobs.fill(1);
        late.call().responses[0].partitions[0]
            .acquired_records
            .pop()
    });
    assert!(20 <= first.first_offset);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_drops_its_state_after_a_reset() {
    let jobs = Jobs::start(&[]).await;
    jobs.fill(1);
    let mut ann = jobs.member("ann");
    let mut bob = jobs.member("bob");
    ann.take();
    ann.tell(0..10, ACCEPT);
    jobs.fill(1);
    initialize(&jobs.broker, GROUP, jobs.id, 3);
    assert_eq!(bob.take(), [(3..20, 1)]);
    initialize(&jobs.broker, GROUP, jobs.id, 5);
    assert_eq!(bob.try_tell(3..20, ACCEPT), ErrorCode::NotLeaderOrFollower);
    assert_eq!(bob.take(), [(5..20, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_records_at_the_offsets_of_lost_records_are_delivered() {
    // The journal would bring the lost records back.
    let mut jobs = Jobs::start_with(&[], &[("write.caching", "true")], &[]).await;
    jobs.broker.allow_error("jobs");
    jobs.fill(2);
    let mut ann = jobs.member("ann");
    ann.take();
    ann.tell(2..20, ACCEPT);
    jobs.broker.kill();
    let path = jobs
        .broker
        .log_dir()
        .join("jobs-0/00000000000000000000.log");
    let file = File::options().write(true).open(path).unwrap();
    file.set_len(batch_of(10, 100).len() as u64).unwrap();
    jobs.broker.start_again();
    jobs.fill(2);
    assert_eq!(jobs.member("ann").take(), [(0..2, 1), (10..30, 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn pruning_keeps_busy_and_idle_states_and_drops_those_of_deleted_topics() {
    let often = [("share.coordinator.state.topic.prune.interval.ms", "50")];
    let mut jobs = Jobs::start_with(&often, &[], &[]).await;
    initialize(&jobs.broker, "idle", jobs.id, 17);
    jobs.fill(2);
    let mut ann = jobs.member("ann");
    ann.take();
    for offset in 0..20 {
        ann.tell(
            offset..offset + 1,
            if offset == 7 { RELEASE } else { ACCEPT },
        );
    }
    let wait_for_records = |jobs: &Jobs, count_max| {
        wait::until("a short log", || {
            let (start, end) = watermarks(&jobs.broker, STATE_TOPIC, 0);
            (end - start <= count_max).then_some(())
        });
    };
    wait_for_records(&jobs, 4);
    jobs.restart();
    assert_eq!(jobs.member("ann").take(), [(7..8, 2)]);
    assert_eq!(jobs.metric("group_lag"), 1 + 3);
    delete_topic(&jobs.broker, "jobs").await;
    wait_for_records(&jobs, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loaded_group_keeps_its_progress_and_replaces_a_lost_state() {
    let mut jobs = Jobs::start(&[("share.auto.offset.reset", "earliest")]).await;
    let next = |jobs: &Jobs| {
        let tool = "console-share-consumer --topic jobs --max-messages 1 --timeout-ms 30000";
        said(&jobs.broker, &format!("{tool} --group {GROUP}"), "").1
    };
    for value in ["first\n", "second\n"] {
        assert_eq!(
            said(&jobs.broker, "console-producer --topic jobs", value).0,
            0
        );
        jobs.restart();
        assert_eq!(next(&jobs), value);
    }
    let request = DeleteShareGroupStateRequest {
        group_id: GROUP.to_owned(),
        topics: vec![DeleteStateData {
            topic_id: jobs.id,
            partitions: vec![PartitionData::default()],
        }],
    };
    let answer: DeleteShareGroupStateResponse = Wire::connect(&jobs.broker).call(0, &request);
    assert_eq!(answer.results[0].partitions[0].error_code, ErrorCode::None);
    jobs.restart();
    assert_eq!(next(&jobs), "first\n");
}
