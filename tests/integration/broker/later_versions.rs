//! The versions and APIs of Kafka 4.4 that the released message types cannot hold.

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
        delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse},
        describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
            OffsetCommitResponse,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
            OffsetFetchResponse,
        },
        unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse},
    },
};

use super::quotas::create;
use crate::{
    cli::said,
    librdkafka::client::topic_id,
    raw::{
        offsets::{self, Committed, Offsets},
        wire::Wire,
    },
};

pub(crate) fn await_coordinator(wire: &mut Wire) {
    offsets::find_coordinator(wire, "g");
    wait::until("the offsets are loaded", || {
        offsets::is_loaded(wire).then_some(())
    });
}

/// Commits offset 1 in partition 0 for the group `g`. Returns the codes in the order of `ids`.
pub(crate) fn commit(wire: &mut Wire, ids: &[Uuid]) -> Vec<ErrorCode> {
    let topics = ids.iter().map(|id| OffsetCommitRequestTopic {
        topic_id: *id,
        partitions: vec![OffsetCommitRequestPartition {
            committed_offset: 1,
            ..Default::default()
        }],
        ..Default::default()
    });
    let request = OffsetCommitRequest {
        group_id: "g".to_owned(),
        topics: topics.collect(),
        ..Default::default()
    };
    let response: OffsetCommitResponse = wire.call(10, &request);
    let code = |id: &Uuid| {
        let topic = response.topics.iter().find(|it| it.topic_id == *id);
        topic.unwrap().partitions[0].error_code
    };
    ids.iter().map(code).collect()
}

/// The offsets of the group `g` in partition 0 of one topic, or of all topics.
pub(crate) fn fetch(wire: &mut Wire, id: Option<Uuid>) -> Vec<(Uuid, i64, ErrorCode)> {
    let topic = |topic_id| OffsetFetchRequestTopic {
        topic_id,
        partition_indexes: vec![0],
        ..Default::default()
    };
    let group = OffsetFetchRequestGroup {
        group_id: "g".to_owned(),
        topics: id.map(|id| vec![topic(id)]),
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        groups: vec![group],
        require_stable: true,
        ..Default::default()
    };
    let response: OffsetFetchResponse = wire.call(10, &request);
    let found = response.groups[0].topics.iter().map(|topic| {
        let partition = &topic.partitions[0];
        (
            topic.topic_id,
            partition.committed_offset,
            partition.error_code,
        )
    });
    found.collect()
}

/// Deletes the group `g`.
pub(crate) fn delete_group(wire: &mut Wire) -> ErrorCode {
    let request = DeleteGroupsRequest {
        groups_names: vec!["g".to_owned()],
    };
    let response: DeleteGroupsResponse = wire.call(3, &request);
    let result = &response.results[0];
    assert_eq!(result.error_message.is_some(), result.error_code.is_error());
    result.error_code
}

pub(crate) fn log_dirs(wire: &mut Wire) -> DescribeLogDirsResponse {
    wire.call(5, &DescribeLogDirsRequest::default())
}

pub(crate) fn add_voter_of_another_cluster(wire: &mut Wire) -> ErrorCode {
    let request = AddRaftVoterRequest {
        cluster_id: Some("other".to_owned()),
        ..Default::default()
    };
    let response: AddRaftVoterResponse = wire.call(1, &request);
    response.error_code
}

pub(crate) fn unregister(wire: &mut Wire, controller_id: i32) -> ErrorCode {
    let request = UnregisterControllerRequest { controller_id };
    let response: UnregisterControllerResponse = wire.call(0, &request);
    response.error_code.0
}

#[test]
fn offsets_by_topic_id_never_reach_a_new_topic_of_the_same_name() {
    let fine = ErrorCode::None;
    let unknown = ErrorCode::UnknownTopicId;
    let broker = Broker::start();
    let wire = &mut Wire::connect(&broker);
    create(wire, 7, &[("t", 1)]);
    let old = topic_id(wire, "t");
    assert_eq!(said(&broker, "topics --delete --topic t", "").0, 0);
    create(wire, 7, &[("t", 1)]);
    let new = topic_id(wire, "t");
    await_coordinator(wire);
    assert_eq!(commit(wire, &[old]), [unknown]);
    assert_eq!(fetch(wire, Some(new)), [(new, -1, fine)]);

    assert_eq!(commit(wire, &[Uuid::nil(), new]), [unknown, fine]);
    assert_eq!(fetch(wire, Some(old)), [(old, -1, unknown)]);
    assert_eq!(fetch(wire, Some(new)), [(new, 1, fine)]);
    assert_eq!(fetch(wire, None), [(new, 1, fine)]);
    let by_name = Offsets::of(&[("t", 0, Committed::at(1))]);
    assert_eq!(offsets::fetch_all(wire, "g"), by_name);
    assert_eq!(delete_group(wire), fine);
    assert_eq!(delete_group(wire), ErrorCode::GroupIdNotFound);
}

#[test]
fn a_single_broker_answers_about_the_quorum() {
    let broker = Broker::start();
    let wire = &mut Wire::connect(&broker);
    assert_eq!(unregister(wire, 99), ErrorCode::UnknownControllerId);
    assert_eq!(
        add_voter_of_another_cluster(wire),
        ErrorCode::InconsistentClusterId
    );
}
