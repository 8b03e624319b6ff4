//! The versions and APIs of Kafka 4.4 that the released message types cannot hold.

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    Api, ApiKey, ErrorCode, Uuid,
    messages::{
        add_raft_voter::{AddRaftVoterRequestV1, AddRaftVoterResponse},
        delete_groups::{DeleteGroupsRequest, DeleteGroupsResponseV3},
        describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponseV5},
        offset_commit::{
            OffsetCommitRequestPartition, OffsetCommitRequestTopicV10, OffsetCommitRequestV10,
            OffsetCommitResponseV10,
        },
        offset_fetch::{
            OffsetFetchRequestGroupV10, OffsetFetchRequestTopicV10, OffsetFetchRequestV10,
            OffsetFetchResponseV10,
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
    let topics = ids.iter().map(|id| OffsetCommitRequestTopicV10 {
        topic_id: *id,
        partitions: vec![OffsetCommitRequestPartition {
            committed_offset: 1,
            ..Default::default()
        }],
    });
    let request = OffsetCommitRequestV10 {
        group_id: "g".to_owned(),
        topics: topics.collect(),
        ..Default::default()
    };
    let response: OffsetCommitResponseV10 = wire.call_api(ApiKey::OffsetCommit, 10, &request);
    let code = |id: &Uuid| {
        let topic = response.topics.iter().find(|it| it.topic_id == *id);
        topic.unwrap().partitions[0].error_code
    };
    ids.iter().map(code).collect()
}

/// The offsets of the group `g` in partition 0 of one topic, or of all topics.
pub(crate) fn fetch(wire: &mut Wire, id: Option<Uuid>) -> Vec<(Uuid, i64, ErrorCode)> {
    let topic = |topic_id| OffsetFetchRequestTopicV10 {
        topic_id,
        partition_indexes: vec![0],
    };
    let group = OffsetFetchRequestGroupV10 {
        group_id: "g".to_owned(),
        topics: id.map(|id| vec![topic(id)]),
        ..Default::default()
    };
    let request = OffsetFetchRequestV10 {
        groups: vec![group],
        require_stable: true,
    };
    let response: OffsetFetchResponseV10 = wire.call_api(ApiKey::OffsetFetch, 10, &request);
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
    let response: DeleteGroupsResponseV3 = wire.call_api(ApiKey::DeleteGroups, 3, &request);
    let result = &response.results[0];
    assert_eq!(result.error_message.is_some(), result.error_code.is_error());
    result.error_code
}

pub(crate) fn log_dirs(wire: &mut Wire) -> DescribeLogDirsResponseV5 {
    wire.call_api(
        ApiKey::DescribeLogDirs,
        5,
        &DescribeLogDirsRequest::default(),
    )
}

pub(crate) fn add_voter_of_another_cluster(wire: &mut Wire) -> ErrorCode {
    let request = AddRaftVoterRequestV1 {
        cluster_id: Some("other".to_owned()),
        ..Default::default()
    };
    let response: AddRaftVoterResponse = wire.call_api(ApiKey::AddRaftVoter, 1, &request);
    response.error_code
}

pub(crate) fn unregister(wire: &mut Wire, controller_id: i32) -> ErrorCode {
    let request = UnregisterControllerRequest { controller_id };
    let response: UnregisterControllerResponse =
        wire.call_api(Api::UnregisterController, 0, &request);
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
