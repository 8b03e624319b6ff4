//! Offsets inside transactions, on the wire. The group is `readers`, the partition is `t`-0.

use odradek_harness::wait;
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse},
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse},
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
            TxnOffsetCommitResponse,
        },
    },
};

use super::{Producer, TIMEOUT_CHECK, start};
use crate::raw::wire::Wire;

impl Producer {
    pub(super) fn offset_request(
        &self,
        topic_id: Uuid,
        committed_offset: i64,
    ) -> TxnOffsetCommitRequest {
        TxnOffsetCommitRequest {
            transactional_id: self.transactional_id.to_owned(),
            group_id: "readers".to_owned(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: "t".to_owned(),
                topic_id,
                partitions: vec![TxnOffsetCommitRequestPartition {
                    committed_offset,
                    ..Default::default()
                }],
            }],
            ..Default::default()
        }
    }

    /// Repeats the request until the code for its first partition is final.
    pub(super) fn send_offsets(
        &mut self,
        version: i16,
        request: &TxnOffsetCommitRequest,
    ) -> ErrorCode {
        let find = FindCoordinatorRequest {
            key: "readers".to_owned(),
            ..Default::default()
        };
        wait::until("the group has a coordinator", || {
            let _: FindCoordinatorResponse = self.wire.call(3, &find);
            let answer: TxnOffsetCommitResponse = self.wire.call(version, request);
            let code = answer.topics[0].partitions[0].error_code;
            (!code.retriable()).then_some(code)
        })
    }

    fn commit_offset(&mut self, offset: i64) {
        let request = self.offset_request(Uuid::nil(), offset);
        assert_eq!(self.send_offsets(5, &request), ErrorCode::None);
    }
}

fn fetch_request() -> OffsetFetchRequest {
    OffsetFetchRequest {
        group_id: "readers".to_owned(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: "t".to_owned(),
            partition_indexes: vec![0],
            ..Default::default()
        }]),
        require_stable: true,
        ..Default::default()
    }
}

pub(super) fn stable_offset(wire: &mut Wire) -> i64 {
    wait::until("the offset is stable", || {
        let answer: OffsetFetchResponse = wire.call(7, &fetch_request());
        let partition = answer.topics.first()?.partitions.first()?;
        let is_refused = answer.error_code.is_error() || partition.error_code.is_error();
        (!is_refused).then_some(partition.committed_offset)
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_are_committed_by_topic_id_and_an_unknown_id_fails_alone() {
    let (_broker, id, mut producer) = start(&[]).await;
    let first = producer.offset_request(id, 3);
    assert_eq!(producer.send_offsets(6, &first), ErrorCode::None);
    let unknown = Uuid::from_u128(77);
    let mut request = producer.offset_request(unknown, 9);
    request.topics.extend(producer.offset_request(id, 7).topics);
    let answer: TxnOffsetCommitResponse = producer.wire.call(6, &request);
    let topics = answer.topics.iter();
    let codes: Vec<_> = topics
        .map(|it| (it.topic_id, it.partitions[0].error_code))
        .collect();
    assert_eq!(
        codes,
        [(id, ErrorCode::None), (unknown, ErrorCode::UnknownTopicId)]
    );
    assert_eq!(producer.end(5, true).error_code, ErrorCode::None);
    assert_eq!(stable_offset(&mut producer.wire), 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_offsets_get_a_code_that_their_version_knows() {
    let (_broker, id, mut producer) = start(&[]).await;
    let request = TxnOffsetCommitRequest {
        generation_id: 1,
        member_id: "m".to_owned(),
        ..producer.offset_request(id, 3)
    };
    for (version, expected) in [
        // These versions need AddOffsetsToTxn first.
        (3, ErrorCode::InvalidTxnState),
        (4, ErrorCode::TransactionAbortable),
        // The group does not exist.
        (5, ErrorCode::IllegalGeneration),
        (6, ErrorCode::GroupIdNotFound),
    ] {
        assert_eq!(producer.send_offsets(version, &request), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_successor_of_a_dead_consumer_waits_for_the_time_out_of_its_transaction() {
    // The first process never looks for time-outs, so the test has no race with them.
    let (mut broker, _, mut producer) = start(&[(TIMEOUT_CHECK, "3600000")]).await;
    producer.renew(1);
    producer.commit_offset(3);
    producer.epoch = producer.end(5, true).producer_epoch;
    producer.commit_offset(7);
    let answer: OffsetFetchResponse = producer.wire.call(7, &fetch_request());
    assert_eq!(
        answer.topics[0].partitions[0].error_code,
        ErrorCode::UnstableOffsetCommit
    );

    broker.kill();
    broker.set(TIMEOUT_CHECK, "50");
    broker.start_again();
    assert_eq!(stable_offset(&mut Wire::connect(&broker)), 3);
}
