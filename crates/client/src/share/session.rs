//! The share session with one broker: decides on the next request, and builds it. Pure.
//!
//! **Invariants:**
//! - One request is in flight at a time, because each request has the next epoch.
//! - An acknowledgement is sent at most once, and only in the session that acquired its record.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
};

use odradek_protocol::{
    Uuid,
    messages::{
        share_acknowledge::{AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest},
        share_fetch::{FetchPartition, FetchTopic, ForgottenTopic, ShareFetchRequest},
    },
};

use super::{acknowledgements::Acknowledgements, config::ShareConsumerConfig};
use crate::{TopicPartition, by_topic::by_topic};

const OPEN_EPOCH: i32 = 0;
const CLOSE_EPOCH: i32 = -1;

/// A partition by topic id and number.
pub(super) type Key = (Uuid, i32);

/// Partitions with their names.
pub(super) type Named = BTreeMap<Key, TopicPartition>;

/// A request of a session.
#[derive(Debug)]
pub(super) enum Request {
    Fetch(ShareFetchRequest),
    Acknowledge(ShareAcknowledgeRequest),
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Session {
    config: Arc<ShareConsumerConfig>,
    member_id: String,
    /// Counts the ended sessions with this broker.
    number: u64,
    /// The epoch of the next request.
    epoch: i32,
    /// The partitions that the broker reads for a fetch.
    partitions: Named,
    waiting: BTreeMap<Key, (TopicPartition, Acknowledgements)>,
    /// The partitions with acknowledgements in the request in flight; `None` without a request.
    in_flight: Option<Named>,
}

impl Session {
    pub(super) const fn new(config: Arc<ShareConsumerConfig>, member_id: String) -> Self {
        Self {
            config,
            member_id,
            number: 0,
            epoch: OPEN_EPOCH,
            partitions: Named::new(),
            waiting: BTreeMap::new(),
            in_flight: None,
        }
    }

    pub(super) const fn number(&self) -> u64 {
        self.number
    }

    pub(super) const fn partitions(&self) -> &Named {
        &self.partitions
    }

    /// Whether an acknowledgement has no result yet.
    pub(super) fn is_acknowledging(&self) -> bool {
        !self.waiting.is_empty() || self.in_flight.as_ref().is_some_and(|it| !it.is_empty())
    }

    pub(super) fn acknowledge(
        &mut self,
        topic_id: Uuid,
        place: &TopicPartition,
        offsets: RangeInclusive<i64>,
        kind: i8,
    ) {
        let waiting = self.waiting.entry((topic_id, place.partition));
        let (_, waiting) = waiting.or_insert_with(|| (place.clone(), Acknowledgements::default()));
        waiting.add(offsets, kind);
    }

    /// The next request, if there are acknowledgements or `wanted` has partitions to fetch.
    pub(super) fn next(&mut self, wanted: Named) -> Option<Request> {
        if self.in_flight.is_some() {
            return None;
        }
        // A fetch reads every partition that it names, and a fetch with a renewal reads nothing.
        let mut waiting = self.waiting.iter();
        if waiting.any(|(key, (_, it))| !wanted.contains_key(key) || it.renews()) {
            return Some(self.acknowledge_request(self.epoch));
        }
        (!wanted.is_empty()).then(|| self.fetch_request(wanted))
    }

    /// The request that ends an open and idle session. The broker releases the locked records.
    pub(super) fn close(&mut self) -> Option<Request> {
        (self.in_flight.is_none() && self.epoch != OPEN_EPOCH).then(|| {
            self.epoch = CLOSE_EPOCH;
            self.acknowledge_request(CLOSE_EPOCH)
        })
    }

    /// The broker has answered. Returns the partitions whose acknowledgements were in the request.
    pub(super) fn answered(&mut self) -> Named {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        self.in_flight.take().unwrap_or_default()
    }

    /// The request has failed, so the next request opens a new session. Returns the partitions
    /// whose acknowledgements will never be confirmed.
    pub(super) fn lost(&mut self) -> BTreeSet<TopicPartition> {
        self.number += 1;
        self.epoch = OPEN_EPOCH;
        self.partitions.clear();
        let sent = self.in_flight.take().unwrap_or_default().into_values();
        let waiting = std::mem::take(&mut self.waiting).into_values();
        sent.chain(waiting.map(|(place, _)| place)).collect()
    }

    /// Starts a request, and returns its acknowledgements.
    fn begin(&mut self) -> BTreeMap<Key, Acknowledgements> {
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        let (places, sent) = waiting
            .map(|(key, (place, it))| ((key, place), (key, it)))
            .unzip();
        self.in_flight = Some(places);
        sent
    }

    fn acknowledge_request(&mut self, share_session_epoch: i32) -> Request {
        let sent = self.begin();
        let is_renew_ack = sent.values().any(Acknowledgements::renews);
        let partitions = sent.into_iter().map(|((topic_id, partition_index), it)| {
            (
                topic_id,
                AcknowledgePartition {
                    partition_index,
                    acknowledgement_batches: it.into_batches(),
                },
            )
        });
        let topics = by_topic(partitions).map(|(topic_id, partitions)| AcknowledgeTopic {
            topic_id,
            partitions,
        });
        Request::Acknowledge(ShareAcknowledgeRequest {
            group_id: Some(self.config.group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch,
            is_renew_ack,
            topics: topics.collect(),
        })
    }

    fn fetch_request(&mut self, wanted: Named) -> Request {
        let mut named = self.begin();
        let before = std::mem::replace(&mut self.partitions, wanted);
        for key in self.partitions.keys().filter(|it| !before.contains_key(it)) {
            named.entry(*key).or_default();
        }
        let partitions = named.into_iter().map(|((topic_id, partition_index), it)| {
            (
                topic_id,
                FetchPartition {
                    partition_index,
                    acknowledgement_batches: it.into_batches(),
                },
            )
        });
        let topics = by_topic(partitions).map(|(topic_id, partitions)| FetchTopic {
            topic_id,
            partitions,
        });
        let forgotten = before
            .into_keys()
            .filter(|it| !self.partitions.contains_key(it));
        let forgotten = by_topic(forgotten).map(|(topic_id, partitions)| ForgottenTopic {
            topic_id,
            partitions,
        });
        let config = &self.config;
        let max_records = config.max_poll_records.try_into().unwrap_or(i32::MAX);
        Request::Fetch(ShareFetchRequest {
            group_id: Some(config.group_id.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: config
                .fetch_max_wait
                .as_millis()
                .try_into()
                .unwrap_or(i32::MAX),
            min_bytes: config.fetch_min_bytes,
            max_bytes: config.fetch_max_bytes,
            max_records,
            batch_size: max_records,
            share_acquire_mode: config.acquire as i8,
            is_renew_ack: false,
            topics: topics.collect(),
            forgotten_topics_data: forgotten.collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientConfig;

    const TOPIC: Uuid = Uuid::from_u128(7);

    fn place(partition: i32) -> TopicPartition {
        TopicPartition::new("t", partition)
    }

    fn named(partitions: &[i32]) -> Named {
        partitions
            .iter()
            .map(|it| ((TOPIC, *it), place(*it)))
            .collect()
    }

    /// The epoch, the named partitions and the forgotten partitions of the next fetch.
    fn fetch(session: &mut Session, wanted: &[i32]) -> Option<(i32, Vec<i32>, Vec<i32>)> {
        let Request::Fetch(request) = session.next(named(wanted))? else {
            return None;
        };
        let named = request.topics.into_iter().flat_map(|it| it.partitions);
        let forgotten = request.forgotten_topics_data.into_iter();
        Some((
            request.share_session_epoch,
            named.map(|it| it.partition_index).collect(),
            forgotten.flat_map(|it| it.partitions).collect(),
        ))
    }

    fn opened() -> Session {
        let config = ShareConsumerConfig::new(ClientConfig::new(Vec::new()), "g");
        let mut session = Session::new(Arc::new(config), "m".to_owned());
        assert_eq!(
            fetch(&mut session, &[0, 1, 2]),
            Some((0, vec![0, 1, 2], vec![]))
        );
        session.answered();
        session
    }

    #[test]
    fn a_fetch_names_only_changes_and_acknowledgements() {
        let mut session = opened();
        session.acknowledge(TOPIC, &place(1), 5..=5, 1);
        assert_eq!(
            fetch(&mut session, &[0, 1, 3]),
            Some((1, vec![1, 3], vec![2]))
        );
        assert!(session.next(named(&[0])).is_none() && session.close().is_none());
        assert_eq!(session.answered(), named(&[1]));
    }

    #[test]
    fn renewals_and_acknowledgements_of_unwanted_partitions_travel_alone() {
        for (partition, kind) in [(0, 4), (1, 1)] {
            let mut session = opened();
            session.acknowledge(TOPIC, &place(partition), 5..=5, kind);
            let next = session.next(named(&[0]));
            let renews = kind == 4;
            assert!(matches!(next, Some(Request::Acknowledge(it)) if it.is_renew_ack == renews));
        }
    }

    #[test]
    fn a_lost_session_fails_its_acknowledgements_and_starts_again() {
        let mut session = opened();
        session.acknowledge(TOPIC, &place(0), 5..=5, 1);
        session.next(Named::new());
        session.acknowledge(TOPIC, &place(1), 5..=5, 1);
        assert_eq!(session.lost(), [place(0), place(1)].into());
        assert_eq!(fetch(&mut session, &[2]), Some((0, vec![2], vec![])));
        assert!(!session.is_acknowledging());
    }
}
