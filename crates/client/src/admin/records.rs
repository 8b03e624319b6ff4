//! Deletes the oldest records of partitions (KIP-107).

use std::sync::Arc;

use odradek_protocol::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
    TO_HIGH_WATERMARK,
};

use super::{Admin, leaders::Question, offsets::ByPartition};
use crate::{TopicPartition, by_topic::by_topic, error::Error};

/// The records to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeleteBefore {
    /// All records below this offset.
    Offset(i64),
    /// All records that consumers can read.
    HighWatermark,
}

impl Admin {
    /// Deletes the records of each partition below an offset, for good, on every replica. The
    /// result is the lowest offset that any replica still has.
    ///
    /// An offset below the first record deletes nothing; one above the high watermark is
    /// [`OffsetOutOfRange`](odradek_protocol::ErrorCode::OffsetOutOfRange).
    pub async fn delete_records(
        &self,
        wanted: &ByPartition<DeleteBefore>,
    ) -> ByPartition<Result<i64, Error>> {
        let timeout_ms = self.timeout_ms();
        let question = Question {
            what: "delete records",
            wanted,
            ask: |partitions: &[(&TopicPartition, &DeleteBefore)]| request(partitions, timeout_ms),
            read,
        };
        question.change(&self.cluster).await
    }
}

fn request(
    partitions: &[(&TopicPartition, &DeleteBefore)],
    timeout_ms: i32,
) -> DeleteRecordsRequest {
    let each = partitions
        .iter()
        .map(|(TopicPartition { topic, partition }, before)| {
            let partition = DeleteRecordsPartition {
                partition_index: *partition,
                offset: match before {
                    DeleteBefore::Offset(offset) => *offset,
                    DeleteBefore::HighWatermark => TO_HIGH_WATERMARK,
                },
            };
            (topic, partition)
        });
    let topics = by_topic(each).map(|(name, partitions)| DeleteRecordsTopic {
        name: name.to_string(),
        partitions,
    });
    DeleteRecordsRequest {
        topics: topics.collect(),
        timeout_ms,
    }
}

fn read(answer: DeleteRecordsResponse) -> ByPartition<Result<i64, Error>> {
    let topics = answer.topics.into_iter().flat_map(|topic| {
        let name = Arc::<str>::from(topic.name);
        topic.partitions.into_iter().map(move |partition| {
            let at = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            let outcome = Error::check(at.to_string(), partition.error_code, None);
            (at, outcome.map(|()| partition.low_watermark))
        })
    });
    topics.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_high_watermark_is_asked_for_in_kafkas_way() {
        let [first, second] = [0, 3].map(|index| TopicPartition::new("t", index));
        let wanted = [
            (&first, &DeleteBefore::Offset(7)),
            (&second, &DeleteBefore::HighWatermark),
        ];
        let request = request(&wanted, 5);
        assert_eq!(request.topics.len(), 1);
        let asked = request.topics.iter().flat_map(|topic| &topic.partitions);
        let asked = asked.map(|partition| (partition.partition_index, partition.offset));
        assert_eq!(asked.collect::<Vec<_>>(), [(0, 7), (3, -1)]);
    }
}
