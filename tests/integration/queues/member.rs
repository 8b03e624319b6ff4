//! A share consumer of one partition that sends only the requests that the test asks for.

use std::ops::Range;

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode, Records,
    messages::{
        share_acknowledge::{
            AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
            ShareAcknowledgeResponse,
        },
        share_fetch::{
            FetchPartition, FetchTopic, PartitionData, ShareFetchRequest, ShareFetchResponse,
        },
    },
    records::Batches,
};
use uuid::Uuid;

use super::GROUP;
use crate::raw::wire::Wire;

pub(crate) const ACCEPT: i8 = 1;
pub(crate) const RELEASE: i8 = 2;
pub(crate) const REJECT: i8 = 3;
pub(crate) const RENEW: i8 = 4;

/// Offsets with their delivery count.
type Acquired = Vec<(Range<i64>, i16)>;

pub(crate) struct Member {
    wire: Wire,
    /// The next fetch.
    pub(crate) request: ShareFetchRequest,
}

impl Member {
    pub(crate) fn new(broker: &Broker, topic_id: Uuid, name: &str) -> Self {
        let request = ShareFetchRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(name.to_owned()),
            max_records: 500,
            topics: vec![FetchTopic {
                topic_id,
                partitions: vec![FetchPartition::default()],
            }],
            ..Default::default()
        };
        Self {
            wire: Wire::connect(broker),
            request,
        }
    }

    /// Fetches without waiting.
    pub(crate) fn call(&mut self) -> ShareFetchResponse {
        self.send(0);
        self.wire.receive(2)
    }

    fn send(&mut self, max_wait_ms: i32) {
        self.request.max_wait_ms = max_wait_ms;
        self.wire.send(2, &self.request);
        self.request.share_session_epoch += 1;
        self.request.topics[0].partitions[0]
            .acknowledgement_batches
            .clear();
    }

    /// Sends a fetch that outlasts the test's patience, so a missed wake-up fails the test.
    pub(crate) fn begin_fetch(&mut self) {
        self.send(2 * wait::PATIENCE.as_millis() as i32);
    }

    pub(crate) fn end_fetch(&mut self) -> PartitionData {
        let mut answer: ShareFetchResponse = self.wire.receive(2);
        assert_eq!(answer.error_code, ErrorCode::None);
        answer.responses[0].partitions.remove(0)
    }

    /// Waits for records or an error.
    pub(crate) fn fetch(&mut self) -> PartitionData {
        self.begin_fetch();
        self.end_fetch()
    }

    /// Waits for records.
    pub(crate) fn take(&mut self) -> Acquired {
        acquired(&self.fetch())
    }

    pub(crate) fn take_within(&mut self, max_wait_ms: i32) -> Acquired {
        self.send(max_wait_ms);
        acquired(&self.end_fetch())
    }

    /// Adds an acknowledgement to the next fetch.
    pub(crate) fn note(&mut self, offsets: Range<i64>, verdict: i8) {
        let partition = &mut self.request.topics[0].partitions[0];
        partition
            .acknowledgement_batches
            .push(batch(offsets, verdict));
    }

    #[track_caller]
    pub(crate) fn tell(&mut self, offsets: Range<i64>, verdict: i8) {
        assert_eq!(self.try_tell(offsets, verdict), ErrorCode::None);
    }

    pub(crate) fn try_tell(&mut self, offsets: Range<i64>, verdict: i8) -> ErrorCode {
        let partitions = vec![AcknowledgePartition {
            partition_index: 0,
            acknowledgement_batches: vec![batch(offsets, verdict)],
        }];
        let request = ShareAcknowledgeRequest {
            group_id: self.request.group_id.clone(),
            member_id: self.request.member_id.clone(),
            share_session_epoch: self.request.share_session_epoch,
            is_renew_ack: verdict == RENEW,
            topics: vec![AcknowledgeTopic {
                topic_id: self.request.topics[0].topic_id,
                partitions,
            }],
        };
        self.request.share_session_epoch += 1;
        let answer: ShareAcknowledgeResponse = self.wire.call(2, &request);
        answer
            .responses
            .first()
            .map_or(answer.error_code, |it| it.partitions[0].error_code)
    }
}

fn batch(offsets: Range<i64>, verdict: i8) -> AcknowledgementBatch {
    AcknowledgementBatch {
        first_offset: offsets.start,
        last_offset: offsets.end - 1,
        acknowledge_types: vec![verdict],
    }
}

/// Checks that the response has the batch of each acquired offset, in order, and no other batch.
pub(crate) fn acquired(data: &PartitionData) -> Acquired {
    assert_eq!(
        [data.error_code, data.acknowledge_error_code],
        [ErrorCode::None; 2]
    );
    let acquired = data.acquired_records.iter();
    let acquired: Acquired = acquired
        .map(|it| (it.first_offset..it.last_offset + 1, it.delivery_count))
        .collect();
    let mut offsets = acquired.iter().flat_map(|it| it.0.clone()).peekable();
    if let Records::Inline(bytes) = &data.records {
        for batch in Batches::new(bytes.clone()).map(Result::unwrap) {
            batch.verify_crc().unwrap();
            let range = batch.header().base_offset..batch.header().next_offset();
            assert_ne!(
                std::iter::from_fn(|| offsets.next_if(|it| range.contains(it))).count(),
                0
            );
        }
    }
    assert_eq!(offsets.next(), None, "an acquired offset has no batch");
    acquired
}
