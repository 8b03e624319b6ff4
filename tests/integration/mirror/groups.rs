//! The offsets and configs of groups move with their topics.

use std::time::{Duration, Instant};

use odradek_client::admin::mirrors::{MirrorSpec, MirrorState, Promotion};
use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode, TopicPartition,
    messages::{
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
        },
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
            IncrementalAlterConfigsResponse,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse},
        share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
    },
};
use rdkafka::{
    Message as _, Offset, TopicPartitionList, consumer::Consumer as _, producer::Producer as _,
};

use super::{
    NAME, Pair, admin,
    lived_in::standby,
    setup,
    tool::{says, tool},
};
use crate::{
    bucket::append,
    cli::said,
    librdkafka::{
        client::{config, create_topic, delete_topic, producer},
        closable::Closable,
    },
    raw::{
        self,
        offsets::{Committed, Offsets, Position, fetch_all, find_coordinator},
        wire::Wire,
    },
};

const HELD: Result<i64, ErrorCode> = Err(ErrorCode::CoordinatorLoadInProgress);
const GROUP_RESOURCE: i8 = 32;

/// Ten records of `t` are copied, and so is the offset 4 of the group `g`.
pub(super) async fn copied(pair: Pair) -> Pair {
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..10);
    commit(&pair.source, "g", 4);
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    wait_for_offset(&pair.target, "g", Some(4));
    pair
}

pub(super) fn commit(broker: &Broker, group: &str, offset: i64) {
    commit_at(broker, group, &[Position::at("t", 0, offset)]);
}

fn commit_at(broker: &Broker, group: &str, position: &[Position; 1]) {
    let mut wire = Wire::connect(broker);
    find_coordinator(&mut wire, group);
    wait::until("the commit", || {
        (raw::offsets::commit(&mut wire, group, position) == [ErrorCode::None]).then_some(())
    });
}

/// Asks as a tool does.
pub(super) fn wait_for_offset(broker: &Broker, group: &str, offset: Option<i64>) {
    let wanted = Offsets::of(offset.map(|it| ("t", 0, Committed::at(it))).as_slice());
    let mut wire = Wire::connect(broker);
    wait::until("the offset", || {
        (fetch_all(&mut wire, group) == wanted).then_some(())
    });
}

/// Asks as a consumer does.
pub(super) fn start(broker: &Broker, group: &str) -> Result<i64, ErrorCode> {
    let topic = OffsetFetchRequestTopic {
        name: "t".to_owned(),
        partition_indexes: vec![0],
        ..Default::default()
    };
    let group_id = group.to_owned();
    let topics = Some(vec![topic]);
    let request = OffsetFetchRequest {
        group_id,
        topics,
        require_stable: true,
        ..Default::default()
    };
    let response: OffsetFetchResponse = Wire::connect(broker).call(7, &request);
    match response.error_code {
        ErrorCode::None => Ok(response.topics[0].partitions[0].committed_offset),
        code => Err(code),
    }
}

pub(super) fn started(broker: &Broker, group: &str) -> i64 {
    wait::until("the group may start", || start(broker, group).ok())
}

async fn promotion_waits_for(pair: &Pair, text: &str) {
    let admin = admin(&pair.target);
    let topics = ["t".to_owned()];
    Box::pin(admin.promote_mirror_topics(NAME, &topics, Promotion::Confirmed))
        .await
        .unwrap();
    pair.status_when(text, |status| {
        status.topics[0]
            .blockers
            .iter()
            .any(|it| it.message.contains(text))
    })
    .await;
}

#[tokio::test]
async fn offsets_follow_the_source_until_the_group_commits_here() {
    let mut pair = copied(Pair::start()).await;
    // The epoch is dropped, because it is above ours.
    commit_at(&pair.source, "g", &[Position::at("t", 0, 2).epoch(5000)]);
    wait_for_offset(&pair.target, "g", Some(2));
    raw::offsets::delete(&mut Wire::connect(&pair.source), "g", &[("t", 0)]).unwrap();
    wait_for_offset(&pair.target, "g", None);

    commit(&pair.target, "g", 6);
    pair.target.kill();
    pair.target.start_again();
    commit(&pair.source, "g", 8);
    pair.status_when("a problem before any promotion", |status| {
        let mut problems = status.problems.iter();
        problems.any(|it| it.message.contains("has read further"))
            && status.state == odradek_client::admin::mirrors::MirrorState::Copying
    })
    .await;
    promotion_waits_for(&pair, "has read further in the source").await;
    assert_eq!(started(&pair.target, "g"), 6);
}

#[tokio::test]
async fn a_classic_consumer_waits_here_until_its_group_has_left_the_source() {
    move_a_consumer("classic").await;
}

#[tokio::test]
async fn a_consumer_of_the_new_protocol_waits_too() {
    move_a_consumer("consumer").await;
}

#[tokio::test]
async fn a_group_that_ran_here_without_a_commit_keeps_offsets_that_the_source_deletes() {
    let pair = copied(Pair::start()).await;
    for protocol in ["classic", "consumer"] {
        commit(&pair.source, protocol, 4);
        let settings = [
            ("group.id", protocol),
            ("enable.auto.commit", "false"),
            ("group.protocol", protocol),
        ];
        let first_offset = || {
            let consumer = Closable::consumer(&config(&pair.target, &settings));
            consumer.subscribe(&["t"]).unwrap();
            let poll = || consumer.poll(Duration::from_millis(20));
            wait::until("a record", || poll().map(|it| it.unwrap().offset()))
        };
        assert_eq!(first_offset(), 4);
        raw::offsets::delete(&mut Wire::connect(&pair.source), protocol, &[("t", 0)]).unwrap();
        assert_eq!(first_offset(), 4);
    }
}

async fn move_a_consumer(protocol: &str) {
    // A consumer polls while it closes, and must not commit those records.
    let settings = [
        ("group.id", "g"),
        ("enable.auto.offset.store", "false"),
        ("group.protocol", protocol),
    ];
    let pair = copied(Pair::start()).await;
    let consumer = |broker| {
        let consumer = Closable::consumer(&config(broker, &settings));
        consumer.subscribe(&["t"]).unwrap();
        consumer
    };
    let old = consumer(&pair.source);
    let tick = Duration::from_millis(20);
    wait::until("offset 6", || {
        old.poll(tick)
            .filter(|it| it.as_ref().unwrap().offset() == 6)
            .map(|it| old.store_offset_from_message(&it.unwrap()).unwrap())
    });
    assert_eq!(start(&pair.target, "g"), HELD);

    let new = consumer(&pair.target);
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(1) {
        let polled = new.poll(tick);
        assert!(polled.is_none(), "{polled:?}");
    }
    pair.status_when("a note", |it| {
        it.notes.iter().any(|it| it.contains("g cannot start"))
    })
    .await;
    drop(old);
    assert_eq!(
        wait::until("a record", || new.poll(tick).map(|it| it.unwrap().offset())),
        7
    );
}

#[tokio::test]
async fn a_group_starts_at_its_last_offset_when_the_copy_has_reached_it() {
    let pair = copied(Pair::start()).await;
    Box::pin(admin(&pair.target).pause_mirror(NAME))
        .await
        .unwrap();
    commit(&pair.source, "g", 7);
    let began = Instant::now();
    assert_eq!(started(&pair.target, "g"), 7);
    // A check that has taken over a second also answers the requests of the next five seconds.
    let was_slow = Duration::from_secs(1) < began.elapsed();
    assert_eq!(started(&pair.target, "new"), -1);
    append(&pair.source, "t", 10..15);
    commit(&pair.source, "g", 15);
    let answer = wait::until("a new check", || {
        let answer = start(&pair.target, "g");
        let is_reused = was_slow && answer == Ok(7);
        (!is_reused).then_some(answer)
    });
    assert_eq!(answer, HELD);
    Box::pin(admin(&pair.target).resume_mirror(NAME))
        .await
        .unwrap();
    assert_eq!(started(&pair.target, "g"), 15);
}

#[tokio::test]
async fn a_forced_promotion_ends_the_wait_and_lowers_offsets_to_our_end() {
    let mut pair = copied(Pair::start()).await;
    commit(&pair.source, "ahead", 15);
    wait_for_offset(&pair.target, "ahead", Some(15));
    pair.source.kill();
    assert_eq!(start(&pair.target, "g"), HELD);
    pair.force(&["t"]).await;
    pair.target.kill();
    pair.target.start_again();
    assert_eq!(
        [started(&pair.target, "g"), started(&pair.target, "ahead")],
        [4, 10]
    );
    commit(&pair.target, "ahead", 15);
    assert_eq!(started(&pair.target, "ahead"), 15);
}

#[tokio::test]
async fn a_recreated_source_topic_neither_replaces_nor_deletes_offsets() {
    let pair = copied(Pair::start()).await;
    delete_topic(&pair.source, "t").await;
    create_topic(&pair.source, "t", 1, &[]).await;
    commit(&pair.source, "g", 1);
    assert_eq!(start(&pair.target, "g"), HELD);
    pair.force(&["t"]).await;
    assert_eq!(started(&pair.target, "g"), 4);
}

#[tokio::test]
async fn a_switch_back_replaces_the_old_offsets() {
    let pair = copied(Pair::start()).await;
    commit(&pair.target, "g", 5);
    let spec = MirrorSpec::new(pair.target.bootstrap(), ["t"]);
    Box::pin(admin(&pair.source).create_mirror(NAME, &spec))
        .await
        .unwrap();
    pair.promote_as(&["t"], Promotion::Fenced).await;
    let pair = Pair {
        source: pair.target,
        target: pair.source,
    };
    wait_for_offset(&pair.target, "g", Some(5));
    pair.promote_as(&["t"], Promotion::Fenced).await;
    commit(&pair.target, "g", 9);
    wait_for_offset(&pair.source, "g", Some(9));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_starts_while_only_one_of_its_topics_is_switched() {
    let pair = standby(setup, "").await;
    create_topic(&pair.source, "other", 1, &[]).await;
    commit(&pair.source, "g", 2);
    pair.wait_in_sync("other").await;
    pair.promote_as(&["t"], Promotion::Fenced).await;
    let back = Pair {
        source: pair.target,
        target: pair.source,
    };
    back.wait_in_sync("t").await;
    let consumer = Closable::consumer(&config(&back.source, &[("group.id", "g")]));
    consumer.subscribe(&["t", "other"]).unwrap();
    let poll = || consumer.poll(Duration::from_millis(20));
    assert_eq!(
        wait::until("a record", || poll().map(|it| it.unwrap().offset())),
        2
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_committed_offset_is_copied_while_the_next_one_is_in_an_open_transaction() {
    let pair = copied(Pair::start()).await;
    says(&pair.target, "pause", "");
    commit(&pair.source, "g", 6);
    let copier = producer(&pair.source, &[("transactional.id", "copier")]);
    let group = Closable::consumer(&config(&pair.source, &[("group.id", "g")]));
    let mut next = TopicPartitionList::new();
    next.add_partition_offset("t", 0, Offset::Offset(8))
        .unwrap();
    let patience = Duration::from_mins(1);
    copier.init_transactions(patience).unwrap();
    copier.begin_transaction().unwrap();
    copier
        .send_offsets_to_transaction(&next, &group.group_metadata().unwrap(), patience)
        .unwrap();
    says(&pair.target, "resume", "");
    wait_for_offset(&pair.target, "g", Some(6));
    copier.abort_transaction(patience).unwrap();
}

fn share_heartbeat(broker: &Broker, member_epoch: i32) -> ErrorCode {
    let request = ShareGroupHeartbeatRequest {
        group_id: "queue".to_owned(),
        member_id: "worker".to_owned(),
        member_epoch,
        subscribed_topic_names: Some(vec!["t".to_owned()]),
        ..Default::default()
    };
    let response: ShareGroupHeartbeatResponse = Wire::connect(broker).call(1, &request);
    response.error_code
}

#[tokio::test]
async fn a_share_group_moves_with_its_start_offset_and_its_configs() {
    let small = || setup().set("share.coordinator.state.topic.num.partitions", "1");
    let pair = copied(Pair::start_with(small(), small())).await;
    let (key, value) = (
        "share.isolation.level".to_owned(),
        Some("read_committed".to_owned()),
    );
    let entry = AlterableConfig {
        name: key.clone(),
        config_operation: 0,
        value: value.clone(),
    };
    let resources = vec![AlterConfigsResource {
        resource_type: GROUP_RESOURCE,
        resource_name: "queue".to_owned(),
        configs: vec![entry],
    }];
    let request = IncrementalAlterConfigsRequest {
        resources,
        validate_only: false,
    };
    let _: IncrementalAlterConfigsResponse = Wire::connect(&pair.source).call(1, &request);
    let partition = TopicPartition::new("t", 0);
    // The second value is a rewind.
    for offset in [8, 6] {
        let offsets = [(partition.clone(), offset)].into();
        Box::pin(admin(&pair.source).alter_share_group_offsets("queue", &offsets))
            .await
            .unwrap();
        wait::until("the start offset is copied", || {
            let described = said(&pair.target, "share-groups --describe --group queue", "");
            let row = described.1.lines().find(|it| it.starts_with("queue "))?;
            (row.split_whitespace().nth(3)? == offset.to_string()).then_some(())
        });
    }
    let group = "--entity-type groups --entity-name queue";
    for (change, is_set) in [
        ("--add-config share.session.timeout.ms=50000", true),
        ("--delete-config share.session.timeout.ms", false),
    ] {
        tool(&pair.source, &format!("configs --alter {group} {change}"));
        wait::until("the config is copied", || {
            let described = tool(&pair.target, &format!("configs --describe {group}"));
            (described.contains("=50000") == is_set).then_some(())
        });
    }

    wait::until("a member", || {
        (share_heartbeat(&pair.source, 0) == ErrorCode::None).then_some(())
    });
    assert_eq!(Err(share_heartbeat(&pair.target, 0)), HELD);
    promotion_waits_for(&pair, "queue has members in the source").await;
    assert_eq!(share_heartbeat(&pair.source, -1), ErrorCode::None);
    pair.wait_for_state(&["t"], MirrorState::Promoted).await;

    let offsets = Box::pin(admin(&pair.target).share_group_offsets("queue"))
        .await
        .unwrap();
    assert_eq!(offsets[&partition].start_offset, Some(6));
    let resources = vec![DescribeConfigsResource {
        resource_type: GROUP_RESOURCE,
        resource_name: "queue".to_owned(),
        configuration_keys: Some(vec![key]),
    }];
    let request = DescribeConfigsRequest {
        resources,
        ..Default::default()
    };
    let response: DescribeConfigsResponse = Wire::connect(&pair.target).call(4, &request);
    assert_eq!(response.results[0].configs[0].value, value);
}
