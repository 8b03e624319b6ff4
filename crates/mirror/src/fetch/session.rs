//! A mirror's incremental fetch session (KIP-227) with one broker of its source cluster. No I/O.
//!
//! The caller passes all partitions for each fetch, and gets a result for each. The request names
//! only the changed partitions. For a partition that the response omits, the result has its last
//! known offsets.

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::{
    ErrorCode,
    fetch_session::SessionPosition,
    messages::fetch::{
        FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic, PartitionData,
    },
};
use uuid::Uuid;

/// A partition of the source. Fetches use the name up to version 12, and then the id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourcePartition {
    /// Nil if the source has no topic ids.
    pub topic_id: Uuid,
    pub index: i32,
    pub topic: Arc<str>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct FetchSession {
    position: SessionPosition,
    /// The number of requests so far.
    round: usize,
    members: BTreeMap<SourcePartition, Member>,
}

/// A partition in the session.
#[derive(Debug, Default)]
struct Member {
    /// The fetch parameters that the source has for it.
    request: Option<FetchPartition>,
    /// The last round that wanted the partition, and its index in that round's list.
    wanted: (usize, usize),
    /// The log start and the high watermark in the last response that had the partition.
    offsets: Option<(i64, i64)>,
}

impl FetchSession {
    /// Makes the next request a full one, which also closes the old session.
    pub fn restart(&mut self) {
        self.position.restart();
        self.members.clear();
    }

    /// The request for exactly these partitions.
    pub fn request<'a>(
        &mut self,
        wanted: impl Iterator<Item = (&'a SourcePartition, FetchPartition)>,
    ) -> FetchRequest {
        self.round += 1;
        let mut changed = Vec::new();
        for (list_index, (name, request)) in wanted.enumerate() {
            let member = self.members.entry(name.clone()).or_default();
            member.wanted = (self.round, list_index);
            if member.request.as_ref() != Some(&request) {
                member.request = Some(request.clone());
                changed.push((name, request));
            }
        }
        // Without a session, the first partitions would fill every response.
        let first = self
            .round
            .checked_rem(changed.len())
            .filter(|_| self.position.needs_full_fetch());
        changed.rotate_left(first.unwrap_or(0));
        let topics = changed
            .chunk_by(|a, b| a.0.topic == b.0.topic)
            .map(|run| FetchTopic {
                topic: run[0].0.topic.to_string(),
                topic_id: run[0].0.topic_id,
                partitions: run.iter().map(|(_, request)| request.clone()).collect(),
            });
        FetchRequest {
            session_id: self.position.id(),
            session_epoch: self.position.epoch(),
            topics: topics.collect(),
            forgotten_topics_data: self.forget_unwanted(),
            ..FetchRequest::default()
        }
    }

    fn forget_unwanted(&mut self) -> Vec<ForgottenTopic> {
        let mut forgotten = Vec::new();
        self.members.retain(|name, member| {
            let is_wanted = member.wanted.0 == self.round;
            if !is_wanted {
                forgotten.push(ForgottenTopic {
                    topic: name.topic.to_string(),
                    topic_id: name.topic_id,
                    partitions: vec![name.index],
                });
            }
            is_wanted
        });
        forgotten
    }

    /// The results, each with its partition's index in the list of the last request. A partition
    /// that the response omits gets its last offsets, unless a quota has emptied the response.
    pub fn answered(
        &mut self,
        response: FetchResponse,
    ) -> Result<Vec<(usize, PartitionData)>, ErrorCode> {
        if response.error_code.is_error() {
            self.restart();
            return Err(response.error_code);
        }
        let mut topics = response.responses;
        let mut returned = BTreeMap::new();
        for topic in &mut topics {
            for data in topic.partitions.drain(..) {
                returned.insert(
                    (topic.topic_id, data.partition_index, topic.topic.as_str()),
                    data,
                );
            }
        }
        let mut results = Vec::with_capacity(self.members.len());
        for (name, member) in &mut self.members {
            let by_id = returned.remove(&(name.topic_id, name.index, ""));
            if let Some(data) =
                by_id.or_else(|| returned.remove(&(Uuid::nil(), name.index, &*name.topic)))
            {
                let is_valid = !data.error_code.is_error() && data.diverging_epoch.end_offset < 0;
                member.offsets = is_valid.then_some((data.log_start_offset, data.high_watermark));
                results.push((member.wanted.1, data));
            } else if let Some((log_start_offset, high_watermark)) = member.offsets
                && response.throttle_time_ms == 0
            {
                let data = PartitionData {
                    partition_index: name.index,
                    high_watermark,
                    log_start_offset,
                    ..PartitionData::default()
                };
                results.push((member.wanted.1, data));
            }
        }
        drop(returned);
        self.position.advance(response.session_id);
        if response.session_id == 0 {
            self.restart();
        }
        Ok(results)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_protocol::messages::fetch::FetchableTopicResponse;

    use super::*;

    /// Asks for partitions at these offsets. Returns the named and the forgotten partitions.
    fn ask(session: &mut FetchSession, offsets: &[i64]) -> (Vec<i32>, Vec<i32>) {
        let name = |index| SourcePartition {
            topic_id: Uuid::max(),
            index,
            topic: "t".into(),
        };
        let names = [0, 1].map(name);
        let request = session.request(names.iter().zip(offsets).map(|(name, &fetch_offset)| {
            let partition = name.index;
            (
                name,
                FetchPartition {
                    partition,
                    fetch_offset,
                    ..Default::default()
                },
            )
        }));
        let named = request.topics.into_iter().flat_map(|it| it.partitions);
        let forgotten = request
            .forgotten_topics_data
            .into_iter()
            .flat_map(|it| it.partitions);
        (named.map(|it| it.partition).collect(), forgotten.collect())
    }

    /// Answers with the high watermarks of partition 0, 1, …, and returns those of the results.
    fn answer(
        session: &mut FetchSession,
        session_id: i32,
        by_name: bool,
        ends: &[i64],
    ) -> Vec<i64> {
        let data = |(partition_index, &high_watermark)| PartitionData {
            partition_index,
            high_watermark,
            ..Default::default()
        };
        let (topic, topic_id) = if by_name {
            ("t", Uuid::nil())
        } else {
            ("", Uuid::max())
        };
        let topic = topic.to_owned();
        let partitions = (0..).zip(ends).map(data).collect();
        let responses = vec![FetchableTopicResponse {
            topic,
            topic_id,
            partitions,
        }];
        let results = session.answered(FetchResponse {
            session_id,
            responses,
            ..Default::default()
        });
        results
            .unwrap()
            .iter()
            .map(|(_, data)| data.high_watermark)
            .collect()
    }

    #[test]
    fn only_differences_travel_by_name_or_by_id() {
        for by_name in [true, false] {
            let session = &mut FetchSession::default();
            assert_eq!(ask(session, &[0, 0]).0.len(), 2);
            assert_eq!(answer(session, 7, by_name, &[5, 6]), [5, 6]);
            assert_eq!(ask(session, &[5, 0]), (vec![0], vec![]));
            assert_eq!(answer(session, 7, by_name, &[8]), [8, 6]);
            assert_eq!(ask(session, &[5]), (vec![], vec![1]));
            let throttled = FetchResponse {
                session_id: 7,
                throttle_time_ms: 9,
                ..Default::default()
            };
            assert_eq!(session.answered(throttled), Ok(vec![]));
        }
    }

    #[test]
    fn without_a_session_the_partitions_take_turns_to_be_first() {
        let session = &mut FetchSession::default();
        assert_eq!(ask(session, &[0, 0]).0, [1, 0]);
        answer(session, 0, false, &[5, 6]);
        assert_eq!(ask(session, &[0, 0]).0, [0, 1]);
    }
}
