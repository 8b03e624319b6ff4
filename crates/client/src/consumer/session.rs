//! Incremental fetch sessions (KIP-227): each request names only the changes since the last one.
//! Pure.
//!
//! **Invariant:** after a response, client and broker agree on the partitions of the session and
//! their positions. After any error a new session begins.

use std::collections::BTreeMap;

use odradek_protocol::{
    Uuid,
    fetch_session::SessionPosition,
    messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic},
};

use crate::{LeaderEpoch, TopicPartition, by_topic::by_topic};

/// The fetch parameters of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) topic_id: Uuid,
    pub(crate) offset: i64,
    /// The leader epoch that the client knows. A broker with another epoch returns an error.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) bytes_max: i32,
}

/// The session with one broker.
#[derive(Debug, Default)]
pub(crate) struct FetchSession {
    position: SessionPosition,
    /// The partitions and positions that the broker has in the session.
    known: BTreeMap<TopicPartition, Wanted>,
}

impl FetchSession {
    /// Fills `request` with the changes that make the broker's session equal to `wanted`.
    pub(crate) fn ask(
        &mut self,
        wanted: &BTreeMap<TopicPartition, Wanted>,
        request: &mut FetchRequest,
    ) {
        let is_new = self.position.needs_full_fetch();
        let changed = wanted
            .iter()
            .filter(|(partition, now)| is_new || self.known.get(partition) != Some(now));
        request.session_id = self.position.id();
        request.session_epoch = self.position.epoch();
        request.topics = topics(changed);
        let gone = self.known.iter().filter(|(partition, known)| {
            // A topic that was created again has a new id. Remove the old id from the session.
            wanted
                .get(*partition)
                .is_none_or(|now| now.topic_id != known.topic_id)
        });
        request.forgotten_topics_data = forgotten(gone);
        self.known.clone_from(wanted);
    }

    /// Handles a response with this session id. The id is 0 if the broker keeps no session.
    pub(crate) fn answered(&mut self, id: i32) {
        if id == 0 {
            return self.lost();
        }
        self.position.advance(id);
    }

    /// Resets the session, because the broker does not know it or its state there is unknown.
    pub(crate) fn lost(&mut self) {
        *self = Self::default();
    }

    /// Finds the topic name for a topic id in a response.
    pub(crate) fn topic(&self, id: Uuid) -> Option<&TopicPartition> {
        let mut known = self.known.iter();
        known
            .find(|(_, wanted)| wanted.topic_id == id)
            .map(|(partition, _)| partition)
    }
}

fn topics<'a>(changed: impl Iterator<Item = (&'a TopicPartition, &'a Wanted)>) -> Vec<FetchTopic> {
    let each = changed.map(|(TopicPartition { topic, partition }, wanted)| {
        let partition = FetchPartition {
            partition: *partition,
            current_leader_epoch: LeaderEpoch::to_wire(wanted.leader_epoch),
            fetch_offset: wanted.offset,
            partition_max_bytes: wanted.bytes_max,
            ..Default::default()
        };
        ((topic, wanted.topic_id), partition)
    });
    by_topic(each)
        .map(|((topic, topic_id), partitions)| FetchTopic {
            topic: topic.to_string(),
            topic_id,
            partitions,
        })
        .collect()
}

fn forgotten<'a>(
    gone: impl Iterator<Item = (&'a TopicPartition, &'a Wanted)>,
) -> Vec<ForgottenTopic> {
    let each =
        gone.map(|(partition, known)| ((&partition.topic, known.topic_id), partition.partition));
    by_topic(each)
        .map(|((topic, topic_id), partitions)| ForgottenTopic {
            topic: topic.to_string(),
            topic_id,
            partitions,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(offsets: &[(i32, i64)]) -> BTreeMap<TopicPartition, Wanted> {
        let each = offsets.iter().map(|(partition, offset)| {
            let wanted = Wanted {
                topic_id: Uuid::from_u128(1),
                offset: *offset,
                leader_epoch: None,
                bytes_max: 1,
            };
            (TopicPartition::new("t", *partition), wanted)
        });
        each.collect()
    }

    /// Returns the session id, the epoch, the fetched partitions and the forgotten partitions.
    fn ask(session: &mut FetchSession, offsets: &[(i32, i64)]) -> (i32, i32, Vec<i32>, Vec<i32>) {
        let mut request = FetchRequest::default();
        session.ask(&wanted(offsets), &mut request);
        let named = request.topics.iter().flat_map(|topic| &topic.partitions);
        let gone = request.forgotten_topics_data.iter();
        (
            request.session_id,
            request.session_epoch,
            named.map(|partition| partition.partition).collect(),
            gone.flat_map(|topic| topic.partitions.clone()).collect(),
        )
    }

    #[test]
    fn only_what_changed_is_named() {
        let mut session = FetchSession::default();
        assert_eq!(
            ask(&mut session, &[(0, 5), (1, 5)]),
            (0, 0, vec![0, 1], vec![])
        );
        session.answered(77);
        assert_eq!(
            ask(&mut session, &[(0, 6), (1, 5)]),
            (77, 1, vec![0], vec![])
        );
        session.answered(77);
        assert_eq!(ask(&mut session, &[(1, 5)]), (77, 2, vec![], vec![0]));
        session.answered(77);
        assert_eq!(
            ask(&mut session, &[(0, 6), (1, 5)]),
            (77, 3, vec![0], vec![])
        );
    }

    #[test]
    fn a_session_that_was_lost_begins_anew() {
        let mut session = FetchSession::default();
        ask(&mut session, &[(0, 5)]);
        session.answered(77);
        session.lost();
        assert_eq!(ask(&mut session, &[(0, 5)]), (0, 0, vec![0], vec![]));
        // A broker that keeps no sessions answers 0.
        session.answered(0);
        assert_eq!(ask(&mut session, &[(0, 5)]), (0, 0, vec![0], vec![]));
    }
}
