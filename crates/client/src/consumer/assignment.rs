//! The partitions that a consumer reads, and its position in each. Pure.
//!
//! The poll takes records from here, and the fetcher adds records.
//!
//! **Invariants:**
//! - A partition is fetched only if none of its records wait for a poll. So memory is limited to
//!   one response for each broker and partition.
//! - Records of a fetch from before a seek or a new assignment are never returned.
//! - Records fetched before a pause are kept, and are returned after the partition is resumed.

use std::{collections::BTreeMap, ops::Range};

use odradek_protocol::Uuid;
use tokio::time::Instant;

use super::{
    chunk::{Chunk, Position},
    record::ConsumerRecord,
};
use crate::{
    LeaderEpoch, TopicPartition, admin::offsets::OffsetSpec, cluster::image::ClusterImage,
    error::Error,
};

/// How to find the start position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// The group's committed offset, or `auto.offset.reset` if there is none.
    Committed,
    /// As `auto.offset.reset` says.
    Reset,
    /// The offset that this spec finds.
    Spec(OffsetSpec),
}

/// The state of a partition's position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Whereabouts {
    /// Unknown, and not requested yet.
    Unknown(Start),
    /// A request for the position is in flight.
    Asked,
    /// Known, but the leader has changed. The position is being validated against the new leader's
    /// log.
    InDoubt(Position),
    /// Known.
    At(Position),
}

/// One partition that is read.
#[derive(Debug)]
pub(crate) struct Assigned {
    pub(crate) whereabouts: Whereabouts,
    pub(crate) paused: bool,
    /// Changes with each seek or new assignment. Responses from an earlier turn are ignored.
    pub(crate) turn: u64,
    /// Fetched records that polls have not returned yet.
    pub(crate) chunk: Option<Chunk>,
    /// An error for the next poll to return.
    pub(crate) error: Option<Error>,
    /// No request for this partition is sent before this time.
    pub(crate) not_before: Option<Instant>,
    /// The epoch of the last leader whose log is known to hold the position.
    pub(crate) validated_in: Option<LeaderEpoch>,
    /// The preferred read replica that the leader has named, and when that choice expires.
    pub(crate) nearer: Option<(i32, Instant)>,
    /// The end of the readable records, from the last response; 0 before the first one.
    pub(crate) end_offset: i64,
    /// The id of the topic in which the position lies, once the metadata has shown it.
    topic_id: Option<Uuid>,
    /// The id of the topic from which a poll has last returned records.
    polled_topic_id: Option<Uuid>,
    /// The offsets of those records. A seek back to one of them means that topic.
    polled_offsets: Range<i64>,
}

/// The ids that some topics had at one time.
#[derive(Debug)]
pub(crate) struct TopicIds {
    cluster_id: Option<String>,
    by_place: BTreeMap<TopicPartition, Uuid>,
}

impl TopicIds {
    /// Whether `image` shows that the topic has been deleted and created again.
    pub(crate) fn is_recreated(&self, place: &TopicPartition, image: &ClusterImage) -> bool {
        let ids = self.by_place.get(place).zip(image.topics.get(&place.topic));
        self.cluster_id == image.cluster_id
            && ids.is_some_and(|(old, new)| !new.id.is_nil() && *old != new.id)
    }
}

/// All partitions that are read.
#[derive(Debug, Default)]
pub(crate) struct Assignment {
    by_place: BTreeMap<TopicPartition, Assigned>,
    turns: u64,
    /// The cluster that the topic ids are from.
    cluster_id: Option<String>,
    /// The last partition that a poll read. The next poll starts after it, so that none starves.
    last_polled: Option<TopicPartition>,
}

impl Assignment {
    /// Replaces the assigned partitions. Partitions that stay keep their state.
    pub(crate) fn assign(
        &mut self,
        places: impl IntoIterator<Item = (TopicPartition, Whereabouts)>,
    ) {
        let mut before = std::mem::take(&mut self.by_place);
        for (place, whereabouts) in places {
            let assigned = before.remove(&place).unwrap_or_else(|| Assigned {
                whereabouts,
                paused: false,
                turn: self.next_turn(),
                chunk: None,
                error: None,
                not_before: None,
                validated_in: None,
                nearer: None,
                end_offset: 0,
                topic_id: None,
                polled_topic_id: None,
                polled_offsets: 0..0,
            });
            self.by_place.insert(place, assigned);
        }
    }

    /// The partitions, each with its state.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&TopicPartition, &Assigned)> {
        self.by_place.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&TopicPartition, &mut Assigned)> {
        self.by_place.iter_mut()
    }

    pub(crate) fn get_mut(&mut self, place: &TopicPartition) -> Option<&mut Assigned> {
        self.by_place.get_mut(place)
    }

    /// Sets a new position. Returns false if the partition is not assigned.
    pub(crate) fn seek(&mut self, place: &TopicPartition, whereabouts: Whereabouts) -> bool {
        let turn = self.next_turn();
        let Some(assigned) = self.by_place.get_mut(place) else {
            return false;
        };
        // Offset 0 skips nothing in any topic.
        let is_polled = |offset| 0 < offset && assigned.polled_offsets.contains(&offset);
        let goes_back = matches!(
            whereabouts,
            Whereabouts::At(it) | Whereabouts::InDoubt(it) if is_polled(it.offset)
        );
        *assigned = Assigned {
            whereabouts,
            paused: assigned.paused,
            turn,
            chunk: None,
            error: None,
            not_before: None,
            validated_in: None,
            nearer: None,
            end_offset: 0,
            topic_id: assigned.polled_topic_id.filter(|_| goes_back),
            polled_topic_id: assigned.polled_topic_id,
            polled_offsets: assigned.polled_offsets.clone(),
        };
        true
    }

    /// Forgets the topic ids if the cluster is another one. A standby has the same offsets under
    /// other ids.
    pub(crate) fn follow_cluster(&mut self, id: &str) {
        if self.cluster_id.as_deref() != Some(id) {
            self.cluster_id = Some(id.to_owned());
            for assigned in self.by_place.values_mut() {
                assigned.topic_id = None;
                assigned.polled_topic_id = None;
            }
        }
    }

    /// Resets the positions in topics that were deleted and created again. `id_of` gives the
    /// present id of a topic.
    pub(crate) fn follow_topic_ids(&mut self, id_of: impl Fn(&str) -> Option<Uuid>) {
        let mut recreated = Vec::new();
        for (place, assigned) in &mut self.by_place {
            if let Some(id) = id_of(&place.topic).filter(|it| !it.is_nil())
                && assigned.topic_id.replace(id).is_some_and(|old| old != id)
                && matches!(
                    assigned.whereabouts,
                    Whereabouts::At(_) | Whereabouts::InDoubt(_)
                )
            {
                recreated.push(place.clone());
            }
        }
        for place in recreated {
            self.seek(&place, Whereabouts::Unknown(Start::Reset));
        }
    }

    /// The ids of the topics in which these offsets lie. One that is not the position comes from
    /// polled records, which may be older than the position's topic.
    pub(crate) fn topic_ids<'a>(
        &self,
        offsets: impl Iterator<Item = (&'a TopicPartition, i64)>,
    ) -> TopicIds {
        let known = offsets.filter_map(|(place, offset)| {
            let assigned = self.by_place.get(place)?;
            let is_position = self.position(place).is_some_and(|it| it.offset == offset);
            let polled = assigned.polled_topic_id.filter(|_| !is_position);
            Some((place.clone(), polled.or(assigned.topic_id)?))
        });
        TopicIds {
            cluster_id: self.cluster_id.clone(),
            by_place: known.collect(),
        }
    }

    /// The position of the next record that a poll will return, if it is known.
    pub(crate) fn position(&self, place: &TopicPartition) -> Option<Position> {
        let assigned = self.by_place.get(place)?;
        match (&assigned.chunk, assigned.whereabouts) {
            (Some(chunk), _) => Some(chunk.reached()),
            (None, Whereabouts::At(position) | Whereabouts::InDoubt(position)) => Some(position),
            _ => None,
        }
    }

    /// Returns up to `records_max` records, one partition after the other.
    pub(crate) fn poll(&mut self, records_max: usize) -> Result<Vec<ConsumerRecord>, Error> {
        let mut records = Vec::new();
        let last = self.last_polled.clone();
        let (before, behind): (Vec<_>, Vec<_>) = self
            .by_place
            .iter_mut()
            .filter(|(_, assigned)| !assigned.paused)
            .partition(|(place, _)| last.as_ref().is_some_and(|last| *place <= last));
        for (place, assigned) in behind.into_iter().chain(before) {
            if records_max <= records.len() {
                break;
            }
            if let Some(error) = assigned.error.take() {
                if records.is_empty() {
                    return Err(error);
                }
                // Return the records first, and the error with the next poll.
                assigned.error = Some(error);
                break;
            }
            let taken = records.len();
            assigned.take_records(&mut records, records_max);
            if let Some((first, last)) = records.get(taken).zip(records.last()) {
                self.last_polled = Some(place.clone());
                assigned.polled_offsets = first.offset..last.offset + 1;
                assigned.polled_topic_id = assigned.topic_id;
            }
        }
        Ok(records)
    }

    fn next_turn(&mut self) -> u64 {
        self.turns += 1;
        self.turns
    }
}

impl Assigned {
    fn take_records(&mut self, records: &mut Vec<ConsumerRecord>, records_max: usize) {
        let Some(chunk) = &mut self.chunk else {
            return;
        };
        while records.len() < records_max {
            match chunk.next() {
                Some(Ok(record)) => records.push(record),
                end => {
                    self.whereabouts = Whereabouts::At(chunk.reached());
                    self.error = end.and_then(Result::err);
                    self.chunk = None;
                    return;
                }
            }
        }
    }

    /// Whether a request may be sent for the partition: no error is pending, and no backoff is
    /// left.
    pub(crate) fn may_be_asked_about(&self, now: Instant) -> bool {
        self.error.is_none() && self.not_before.is_none_or(|not_before| not_before <= now)
    }

    /// The broker to fetch from: the preferred read replica until it expires, otherwise `leader`.
    pub(crate) fn broker(&self, leader: i32, now: Instant) -> i32 {
        let nearer = self.nearer.filter(|(_, until)| now < *until);
        nearer.map_or(leader, |(broker, _)| broker)
    }

    /// Whether the records from `offset` on would be the next ones.
    pub(crate) fn awaits(&self, offset: i64) -> bool {
        self.chunk.is_none()
            && matches!(self.whereabouts, Whereabouts::At(it) if it.offset == offset)
    }

    /// The position to fetch from, if the partition should be fetched now.
    pub(crate) fn wants(&self, now: Instant) -> Option<Position> {
        match self.whereabouts {
            Whereabouts::At(position)
                if self.may_be_asked_about(now) && !self.paused && self.chunk.is_none() =>
            {
                Some(position)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::records::BatchBuilder;

    use super::*;

    const START: Whereabouts = Whereabouts::At(Position {
        offset: 0,
        leader_epoch: None,
    });

    fn place(topic: &str, partition: i32) -> TopicPartition {
        TopicPartition::new(topic, partition)
    }

    fn chunk(place: &TopicPartition, records: usize) -> Chunk {
        let mut batch = BatchBuilder::new().leader_epoch(3);
        for _ in 0..records {
            batch = batch.record(1, None, Some(b"v"));
        }
        let bytes = batch.build().to_bytes();
        Chunk::new(place.clone(), 0, bytes, Vec::new(), true)
    }

    /// Two partitions with the given numbers of records.
    fn assignment(records: [usize; 2]) -> Assignment {
        let mut assignment = Assignment::default();
        let places = [place("t", 0), place("t", 1)];
        assignment.assign(places.clone().map(|place| (place, START)));
        for (place, records) in places.iter().zip(records) {
            assignment.get_mut(place).unwrap().chunk = Some(chunk(place, records));
        }
        assignment
    }

    fn poll(assignment: &mut Assignment, records_max: usize) -> Vec<(i32, i64)> {
        let records = assignment.poll(records_max).unwrap();
        let each = records.iter();
        each.map(|record| (record.partition, record.offset))
            .collect()
    }

    #[test]
    fn every_partition_has_its_turn() {
        let mut assignment = assignment([3, 3]);
        assert_eq!(poll(&mut assignment, 2), [(0, 0), (0, 1)]);
        assert_eq!(poll(&mut assignment, 2), [(1, 0), (1, 1)]);
        assert_eq!(poll(&mut assignment, 9), [(0, 2), (1, 2)]);
    }

    #[test]
    fn the_position_follows_what_was_handed_out_and_then_more_is_wanted() {
        let mut assignment = assignment([2, 2]);
        let first = place("t", 0);
        let now = Instant::now();
        poll(&mut assignment, 1);
        assert_eq!(assignment.position(&first).unwrap().offset, 1);
        assert_eq!(assignment.get_mut(&first).unwrap().wants(now), None);
        poll(&mut assignment, 9);
        let position = Position {
            offset: 2,
            leader_epoch: Some(LeaderEpoch(3)),
        };
        assert_eq!(
            assignment.get_mut(&first).unwrap().wants(now),
            Some(position)
        );
    }

    #[test]
    fn a_seek_drops_what_was_fetched_before_it() {
        let mut assignment = assignment([2, 0]);
        let first = place("t", 0);
        let turn = assignment.get_mut(&first).unwrap().turn;
        assert!(assignment.seek(&first, Whereabouts::Unknown(Start::Reset)));
        assert_eq!(poll(&mut assignment, 9), []);
        assert_eq!(assignment.position(&first), None);
        assert_ne!(assignment.get_mut(&first).unwrap().turn, turn);
        assert!(!assignment.seek(&place("t", 7), START));
    }

    #[test]
    fn a_paused_partition_keeps_what_it_has() {
        let mut assignment = assignment([1, 1]);
        assignment.get_mut(&place("t", 0)).unwrap().paused = true;
        assert_eq!(poll(&mut assignment, 9), [(1, 0)]);
        assignment.get_mut(&place("t", 0)).unwrap().paused = false;
        assert_eq!(poll(&mut assignment, 9), [(0, 0)]);
    }

    #[test]
    fn partitions_that_stay_go_on_where_they_are() {
        let mut assignment = assignment([2, 2]);
        poll(&mut assignment, 1);
        assignment.assign([(place("t", 0), START), (place("u", 0), START)]);
        assert_eq!(assignment.position(&place("t", 0)).unwrap().offset, 1);
        assert_eq!(assignment.position(&place("t", 1)), None);
    }

    #[test]
    fn a_position_ends_with_its_topic() {
        let mut assignment = assignment([1, 1]);
        for (id, has_position) in [(0, true), (1, true), (0, true), (1, true), (2, false)] {
            assignment.follow_topic_ids(|_| Some(Uuid::from_u128(id)));
            assert_eq!(assignment.position(&place("t", 0)).is_some(), has_position);
        }
    }

    #[test]
    fn the_offset_of_a_polled_record_stays_in_its_topic() {
        let mut assignment = assignment([2, 2]);
        let [old, new] = [1, 2].map(Uuid::from_u128);
        assignment.follow_topic_ids(|_| Some(old));
        poll(&mut assignment, 1);
        assignment.follow_topic_ids(|_| Some(new));
        let at = place("t", 0);
        assignment.seek(&at, START);
        assignment.follow_topic_ids(|_| Some(new));
        let id_of = |offset| assignment.topic_ids([(&at, offset)].into_iter()).by_place[&at];
        assert_eq!([id_of(1), id_of(0)], [old, new]);
    }

    #[test]
    fn a_seek_back_to_a_polled_record_stays_in_its_topic() {
        let mut assignment = assignment([2, 0]);
        let [old, new] = [1, 2].map(Uuid::from_u128);
        assignment.follow_topic_ids(|_| Some(old));
        poll(&mut assignment, 2);
        assignment.follow_topic_ids(|_| Some(new));
        let at = place("t", 0);
        let back = Position {
            offset: 1,
            leader_epoch: None,
        };
        assignment.seek(&at, Whereabouts::At(back));
        let ids = assignment.topic_ids([(&at, 1)].into_iter());
        assert_eq!(ids.by_place[&at], old);
        assignment.follow_topic_ids(|_| Some(new));
        assert_eq!(assignment.position(&at), None);
    }

    #[test]
    fn a_position_survives_a_move_to_a_standby() {
        let mut assignment = assignment([1, 1]);
        for (cluster, id) in [("east", 1), ("west", 2)] {
            assignment.follow_cluster(cluster);
            assignment.follow_topic_ids(|_| Some(Uuid::from_u128(id)));
            assert!(assignment.position(&place("t", 0)).is_some());
        }
    }
}
