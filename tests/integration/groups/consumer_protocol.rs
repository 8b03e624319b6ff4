//! Groups of the consumer protocol, frame by frame: restarts, patterns, and changes of the kind.

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode,
    consumer_protocol::{Assignment, Subscription, TopicPartitions},
    messages::{
        consumer_group_heartbeat::{
            self, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
        },
        delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse},
        join_group::JoinGroupResponse,
        offset_commit::{OffsetCommitRequest, OffsetCommitResponse},
        share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
    },
};

use crate::{
    librdkafka::client::create_topic,
    raw::{
        groups::{Member, broker_with_groups, document, list},
        offsets::{Committed, Offsets, Position, commit, commit_request, fetch_all, is_loaded},
        wire::Wire,
    },
};

/// A member of the group `g`, which gives up and takes partitions at once.
struct Consumer(ConsumerGroupHeartbeatRequest);

impl Consumer {
    fn new(id: &str) -> Self {
        Self(ConsumerGroupHeartbeatRequest {
            group_id: "g".to_owned(),
            member_id: id.to_owned(),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec!["t".to_owned()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        })
    }

    fn beat(&mut self, wire: &mut Wire) -> ErrorCode {
        let answer: ConsumerGroupHeartbeatResponse = wire.call(1, &self.0);
        if let Some(consumer_group_heartbeat::Assignment { topic_partitions }) = answer.assignment {
            self.0.topic_partitions = Some(topic_partitions);
            self.0.member_epoch = answer.member_epoch;
        }
        answer.error_code
    }

    fn wait_for(&mut self, wire: &mut Wire, expected: &[i32]) {
        wait::until("the member has its partitions", || {
            assert_eq!(self.beat(wire), ErrorCode::None);
            let topics = self.0.topic_partitions.iter().flatten();
            topics
                .flat_map(|it| &it.partitions)
                .eq(expected)
                .then_some(())
        });
    }

    fn leave(mut self, wire: &mut Wire) {
        self.0.member_epoch = -1;
        assert_eq!(self.beat(wire), ErrorCode::None);
    }

    fn commit(&self, wire: &mut Wire, epoch: i32) -> ErrorCode {
        let request = OffsetCommitRequest {
            member_id: self.0.member_id.clone(),
            generation_id_or_member_epoch: epoch,
            ..commit_request("g", &[Position::at("t", 0, 7)])
        };
        let answer: OffsetCommitResponse = wire.call(9, &request);
        answer.topics[0].partitions[0].error_code
    }
}

fn loaded(broker: &Broker) -> Wire {
    let mut wire = Wire::connect(broker);
    wait::until("the groups are loaded", || {
        is_loaded(&mut wire).then_some(())
    });
    wire
}

async fn start() -> (Broker, Wire) {
    let broker = broker_with_groups("g");
    create_topic(&broker, "t", 2, &[]).await;
    let wire = loaded(&broker);
    (broker, wire)
}

fn restart(broker: &mut Broker) -> Wire {
    broker.kill();
    broker.start_again();
    loaded(broker)
}

fn assert_offset_is_kept(wire: &mut Wire) {
    assert_eq!(
        fetch_all(wire, "g"),
        Offsets::of(&[("t", 0, Committed::at(7))])
    );
}

fn delete(wire: &mut Wire) -> ErrorCode {
    let request = DeleteGroupsRequest {
        groups_names: vec!["g".to_owned()],
    };
    wire.call::<_, DeleteGroupsResponse>(2, &request).results[0].error_code
}

/// A classic consumer of `t` that gives up all partitions before it joins.
fn classic(broker: &Broker) -> Member {
    let subscription = Subscription {
        topics: vec!["t".to_owned()],
        ..Default::default()
    };
    Member {
        protocols: vec![("range".to_owned(), subscription.encode().unwrap())],
        ..Member::new(broker, "g")
    }
}

fn assignment(partitions: &[i32]) -> bytes::Bytes {
    let topic = "t".to_owned();
    let partitions = partitions.to_vec();
    let assignment = Assignment {
        assigned_partitions: vec![TopicPartitions { topic, partitions }],
        user_data: None,
    };
    assignment.encode().unwrap()
}

#[tokio::test]
async fn a_rebalance_goes_on_after_a_restart_and_the_admin_port_explains_it() {
    let (mut broker, mut wire) = start().await;
    let (mut x, mut y) = (Consumer::new("x"), Consumer::new("y"));
    x.wait_for(&mut wire, &[0, 1]);
    y.wait_for(&mut wire, &[]);
    x.wait_for(&mut wire, &[0]);
    let seen = document(&broker, "g");
    assert_eq!(seen["rebalance_reason"], "member y joined");
    assert_eq!(seen["members"][0]["revoking"]["t"][0], 1);
    assert_eq!(seen["rebalances"][0]["reason"], "member x joined");

    let mut wire = restart(&mut broker);
    y.wait_for(&mut wire, &[]);
    x.wait_for(&mut wire, &[0]);
    y.wait_for(&mut wire, &[1]);
    assert_eq!(y.commit(&mut wire, 2), ErrorCode::StaleMemberEpoch);
    assert_eq!(x.commit(&mut wire, 2), ErrorCode::None);
    assert_eq!(list(&mut wire, &["Stable"], &["consumer"]).len(), 1);
    assert_eq!(delete(&mut wire), ErrorCode::NonEmptyGroup);
    x.leave(&mut wire);
    y.leave(&mut wire);
    assert_offset_is_kept(&mut wire);
    assert_eq!(delete(&mut wire), ErrorCode::None);
    assert!(list(&mut wire, &[], &[]).is_empty());
    assert!(list(&mut restart(&mut broker), &[], &[]).is_empty());
}

#[tokio::test]
async fn a_running_group_converts_and_converts_back_with_a_restart_after_each_step() {
    let (mut broker, mut wire) = start().await;
    commit(&mut wire, "g", &[Position::at("t", 0, 7)]);
    let mut old = classic(&broker);
    let id = old.join().member_id;
    old.sync(&[(&id, &assignment(&[0, 1]))]);
    let mut new = Consumer::new("new");
    new.wait_for(&mut wire, &[]);

    wire = restart(&mut broker);
    old.wire = Wire::connect(&broker);
    assert_eq!(document(&broker, "g")["kind"], "consumer");
    old.wait_for_rebalance();
    assert_eq!(old.join().leader, "");
    assert_eq!(old.sync(&[]).assignment, assignment(&[0]));
    new.wait_for(&mut wire, &[1]);
    new.leave(&mut wire);
    assert_eq!(document(&broker, "g")["kind"], "classic");

    wire = restart(&mut broker);
    old.wire = Wire::connect(&broker);
    assert_eq!(old.heartbeat(), ErrorCode::RebalanceInProgress);
    assert_eq!(old.join().leader, id);
    assert_eq!(old.leave(), ErrorCode::None);

    // An empty group changes its kind too.
    let mut new = Consumer::new("new");
    new.wait_for(&mut wire, &[0, 1]);
    new.leave(&mut wire);
    let joined = classic(&broker).join();
    assert_eq!(joined.leader, joined.member_id);
    assert_offset_is_kept(&mut restart(&mut broker));
}

#[tokio::test]
async fn a_pattern_follows_new_topics_and_bad_requests_create_no_group() {
    let (broker, mut wire) = start().await;
    let mut member = Consumer::new("x");
    member.0.subscribed_topic_names = Some(Vec::new());
    member.0.subscribed_topic_regex = Some("orders-(".to_owned());
    assert_eq!(member.beat(&mut wire), ErrorCode::InvalidRegularExpression);
    member.0.subscribed_topic_regex = Some("orders-.*".to_owned());
    member.0.server_assignor = Some("sticky".to_owned());
    assert_eq!(member.beat(&mut wire), ErrorCode::UnsupportedAssignor);
    assert!(list(&mut wire, &[], &[]).is_empty());
    member.0.server_assignor = Some("range".to_owned());
    member.wait_for(&mut wire, &[]);
    member.0.subscribed_topic_regex = None;
    create_topic(&broker, "orders-1", 3, &[]).await;
    member.wait_for(&mut wire, &[0, 1, 2]);
    assert_eq!(document(&broker, "g")["protocol"], "range");
}

#[tokio::test]
async fn a_group_id_has_one_kind() {
    let (broker, mut wire) = start().await;
    let share = |wire: &mut Wire, group: &str| {
        let request = ShareGroupHeartbeatRequest {
            group_id: group.to_owned(),
            member_id: "x".to_owned(),
            subscribed_topic_names: Some(vec!["none".to_owned()]),
            ..Default::default()
        };
        wire.call::<_, ShareGroupHeartbeatResponse>(1, &request)
            .error_code
    };
    let position = [Position::at("t", 0, 7)];
    assert_eq!(share(&mut wire, "g"), ErrorCode::None);
    assert_eq!(
        Consumer::new("y").beat(&mut wire),
        ErrorCode::GroupIdNotFound
    );
    assert_eq!(
        commit(&mut wire, "g", &position),
        [ErrorCode::GroupIdNotFound]
    );
    let joined: JoinGroupResponse = wire.call(9, &classic(&broker).join_request());
    assert_eq!(joined.error_code, ErrorCode::InconsistentGroupProtocol);
    assert_eq!(commit(&mut wire, "other", &position), [ErrorCode::None]);
    assert_eq!(share(&mut wire, "other"), ErrorCode::GroupIdNotFound);
    // A member whose group has become another kind, or has expired, must join again.
    for group in ["other", "gone"] {
        let request = ShareGroupHeartbeatRequest {
            group_id: group.to_owned(),
            member_id: "x".to_owned(),
            member_epoch: 3,
            ..Default::default()
        };
        let response: ShareGroupHeartbeatResponse = wire.call(1, &request);
        assert_eq!(response.error_code, ErrorCode::UnknownMemberId);
    }
}
