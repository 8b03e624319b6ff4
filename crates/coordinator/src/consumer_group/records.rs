//! Converts between the state of a group and its records in `__consumer_offsets`.
//!
//! Compaction removes any record that has a successor, even during a replay. So the records may
//! come in any order, and [`apply`] checks nothing: only the state after the last record counts.

use std::{collections::BTreeMap, sync::Arc};

use imbl::ordmap::DiffItem;
use odradek_protocol::{
    membership_records::{
        CurrentAssignment, HeldPartitions, Record, ResolvedPattern, StatePartitions,
    },
    messages::consumer_group_describe::TopicPartitions,
};
use uuid::Uuid;

use super::{
    Kind,
    state::{Current, Held, Member, Queue, State, from_wire, sorted, to_wire},
};
use crate::group::MemberId;

/// The states of a member in a record.
const STABLE: i8 = 0;
const UNREVOKED: i8 = 1;
const UNRELEASED: i8 = 2;

/// The records that lead from `stored` to `new`.
pub(super) fn changes(stored: Option<&State>, new: &State) -> Vec<Record> {
    let nothing = State::default();
    let old = stored.unwrap_or(&nothing);
    let mut records = Vec::new();
    if old.group != new.group {
        records.push(Record::Group(Some(new.group.clone())));
    }
    for change in old.members.diff(&new.members) {
        match change {
            DiffItem::Add(_, new) => member_changes(None, new, &mut records),
            DiffItem::Update { old, new } => member_changes(Some(old.1), new.1, &mut records),
            DiffItem::Remove(id, _) => records.extend(member_tombstones(id)),
        }
    }
    records.extend(old.patterns.diff(&new.patterns).map(|change| match change {
        DiffItem::Add(pattern, names)
        | DiffItem::Update {
            new: (pattern, names),
            ..
        } => {
            let topics = names.iter().map(ToString::to_string).collect();
            Record::Pattern(
                pattern.clone(),
                Some(ResolvedPattern {
                    topics,
                    ..Default::default()
                }),
            )
        }
        DiffItem::Remove(pattern, _) => Record::Pattern(pattern.clone(), None),
    }));
    if old.target != new.target {
        records.push(Record::TargetEpoch(Some(new.target.clone())));
    }
    if old.queues != new.queues {
        records.push(Record::StatePartitions(Some(StatePartitions {
            initializing: listed(&new.queues, false),
            initialized: listed(&new.queues, true),
            deleting: Vec::new(),
        })));
    }
    // A static member goes before its successor comes, as in Kafka's logs.
    records.sort_by_key(|it| !it.is_tombstone());
    records
}

/// The records that delete a group.
pub(super) fn tombstones(state: &State, kind: Kind) -> Vec<Record> {
    let members = state.members.keys().flat_map(member_tombstones);
    members
        .chain(
            state
                .patterns
                .keys()
                .map(|it| Record::Pattern(it.clone(), None)),
        )
        .chain((kind == Kind::Share).then_some(Record::StatePartitions(None)))
        .chain([Record::TargetEpoch(None), Record::Group(None)])
        .collect()
}

fn member_tombstones(id: &MemberId) -> [Record; 3] {
    [
        Record::Current(id.to_string(), None),
        Record::Target(id.to_string(), None),
        Record::Member(id.to_string(), None),
    ]
}

fn member_changes(old: Option<&Member>, new: &Member, records: &mut Vec<Record>) {
    let Member {
        id,
        metadata,
        target,
        current,
    } = new;
    if old.is_none_or(|old| old.metadata != *metadata) {
        records.push(Record::Member(id.to_string(), Some((**metadata).clone())));
    }
    if old.is_none_or(|old| old.target != *target) {
        records.push(Record::Target(id.to_string(), Some(to_wire(target.iter()))));
    }
    if old.is_none_or(|old| old.current != *current) {
        let value = CurrentAssignment {
            epoch: current.epoch,
            previous_epoch: current.previous_epoch,
            state: match (current.revoking.is_empty(), current.is_waiting) {
                (false, _) => UNREVOKED,
                (true, true) => UNRELEASED,
                (true, false) => STABLE,
            },
            assigned: write_held(&current.assigned),
            revoking: write_held(&current.revoking),
        };
        records.push(Record::Current(id.to_string(), Some(value)));
    }
}

fn write_held(held: &Held) -> Vec<HeldPartitions> {
    let mut epochs = held.values().copied();
    let topics = to_wire(held.keys()).topic_partitions.into_iter();
    let topics = topics.map(|topic| HeldPartitions {
        topic_id: topic.topic_id,
        epochs: Some(epochs.by_ref().take(topic.partitions.len()).collect()),
        partitions: topic.partitions,
    });
    topics.collect()
}

fn read_held(topics: Vec<HeldPartitions>, member_epoch: i32) -> Held {
    let mut held = Held::new();
    for topic in topics {
        let epochs = topic
            .epochs
            .into_iter()
            .flatten()
            .chain(std::iter::repeat(member_epoch));
        held.extend(
            topic
                .partitions
                .iter()
                .map(|it| (topic.topic_id, *it))
                .zip(epochs),
        );
    }
    held
}

fn listed(queues: &BTreeMap<Uuid, Queue>, is_ready: bool) -> Vec<TopicPartitions> {
    let topics = queues.iter().map(|(id, queue)| TopicPartitions {
        topic_id: *id,
        topic_name: queue.name.to_string(),
        partitions: queue
            .partitions
            .iter()
            .filter_map(|(index, it)| (*it == is_ready).then_some(*index))
            .collect(),
    });
    topics.filter(|it| !it.partitions.is_empty()).collect()
}

fn read_queues(value: StatePartitions) -> BTreeMap<Uuid, Queue> {
    let mut queues = BTreeMap::<_, Queue>::new();
    for (topics, is_ready) in [(value.initialized, true), (value.initializing, false)] {
        for topic in topics {
            let queue = queues.entry(topic.topic_id).or_default();
            queue.name = topic.topic_name.into();
            queue
                .partitions
                .extend(topic.partitions.iter().map(|it| (*it, is_ready)));
        }
    }
    queues
}

/// Changes the state as a record says.
pub(super) fn apply(state: &mut State, record: Record) {
    match record {
        Record::Group(value) => state.group = value.unwrap_or_default(),
        Record::TargetEpoch(value) => state.target = value.unwrap_or_default(),
        Record::StatePartitions(value) => {
            state.queues = Arc::new(value.map_or_default(read_queues));
        }
        Record::Pattern(pattern, None) => drop(state.patterns.remove(&pattern)),
        Record::Pattern(pattern, Some(value)) => {
            let names = value.topics.into_iter().map(Arc::from);
            state.patterns.insert(pattern, Arc::new(names.collect()));
        }
        // The three records of a member are always deleted together.
        Record::Member(id, None) | Record::Target(id, None) | Record::Current(id, None) => {
            state.members.remove(&*id);
        }
        Record::Member(id, Some(mut value)) => {
            value.topics = sorted(value.topics);
            value.pattern.take_if(|it| it.is_empty());
            member(state, id).metadata = Arc::new(value);
        }
        Record::Target(id, Some(value)) => {
            member(state, id).target = Arc::new(from_wire(&value.topic_partitions));
        }
        Record::Current(id, Some(value)) => {
            member(state, id).current = Arc::new(Current {
                epoch: value.epoch,
                previous_epoch: value.previous_epoch,
                assigned: read_held(value.assigned, value.epoch),
                revoking: read_held(value.revoking, value.epoch),
                is_waiting: value.state == UNRELEASED,
            });
        }
    }
}

fn member(state: &mut State, id: String) -> &mut Member {
    let id = MemberId::from(id);
    state
        .members
        .entry(Arc::clone(&id))
        .or_insert_with(|| Member::new(id))
}
