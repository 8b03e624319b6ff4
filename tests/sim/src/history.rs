//! The records that were acknowledged to clients or read by them.
//!
//! Each record carries a unique number. So the history knows the record at each offset, and the
//! offset of each record.

use std::collections::BTreeMap;

/// A topic name. The topic may be deleted and created again many times.
#[derive(Debug)]
pub(crate) struct Topic {
    pub(crate) name: &'static str,
    /// Records are synced before they are acknowledged (`write.caching=false`).
    pub(crate) is_flushed: bool,
    /// Whether it may be deleted.
    pub(crate) is_passing: bool,
    pub(crate) standing: Standing,
    /// Distinguishes the topic from earlier topics with the same name.
    incarnation: u64,
    pub(crate) logs: Vec<Log>,
}

/// Whether a topic exists, as far as clients know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The topic does not exist, or its creation was not confirmed.
    Absent,
    /// The creation was confirmed, and no deletion was requested since.
    Present,
    /// The deletion was requested, and not confirmed.
    Leaving,
}

/// The known records of one partition.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// Records that were acknowledged or read, by offset.
    pub(crate) records: BTreeMap<i64, Known>,
    offsets: BTreeMap<u64, i64>,
}

/// One record that must be in the log.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Known {
    pub(crate) number: u64,
    /// Whether the final read found the record.
    pub(crate) is_found: bool,
}

/// One partition of one incarnation of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartitionIncarnation {
    pub(crate) topic: usize,
    pub(crate) partition: i32,
    incarnation: u64,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct History {
    pub(crate) topics: Vec<Topic>,
    /// The topic and partition to which each record was sent, by record number.
    sent: Vec<(usize, i32)>,
}

pub(crate) const PARTITIONS: i32 = 2;

impl History {
    /// `has_passing` adds a topic that is deleted and created again.
    pub(crate) fn new(has_passing: bool) -> Self {
        let topic = |name, is_flushed, is_passing| Topic {
            name,
            is_flushed,
            is_passing,
            standing: Standing::Absent,
            incarnation: 0,
            logs: Vec::new(),
        };
        let mut topics = vec![topic("synced", true, false), topic("cached", false, false)];
        if has_passing {
            topics.push(topic("passing", true, true));
        }
        let sent = Vec::new();
        Self { topics, sent }
    }

    /// Every partition that exists.
    pub(crate) fn places(&self) -> Vec<PartitionIncarnation> {
        let present = self.topics.iter().enumerate();
        let present = present.filter(|(_, topic)| topic.standing == Standing::Present);
        let places = present.flat_map(|(index, topic)| {
            (0..PARTITIONS).map(move |partition| PartitionIncarnation {
                topic: index,
                partition,
                incarnation: topic.incarnation,
            })
        });
        places.collect()
    }

    /// Notes that the topic was created.
    pub(crate) fn created(&mut self, topic: usize) {
        let topic = &mut self.topics[topic];
        topic.standing = Standing::Present;
        topic.incarnation += 1;
        topic.logs = (0..PARTITIONS).map(|_| Log::default()).collect();
    }

    /// Notes that a new record is sent, and returns its number.
    pub(crate) fn send(&mut self, place: PartitionIncarnation) -> u64 {
        self.sent.push((place.topic, place.partition));
        self.sent.len() as u64 - 1
    }

    /// Notes and checks that record `number` is at `offset`, according to a producer or a consumer.
    pub(crate) fn seen(
        &mut self,
        place: PartitionIncarnation,
        offset: i64,
        number: u64,
    ) -> Result<(), String> {
        let Some(log) = self.log(place) else {
            return Ok(());
        };
        let known = log.records.entry(offset).or_insert(Known {
            number,
            is_found: false,
        });
        known.is_found = true;
        if known.number != number {
            let before = known.number;
            return Err(format!(
                "offset {offset} held record {before} and now {number}"
            ));
        }
        match log.offsets.insert(number, offset) {
            Some(other) if other != offset => {
                return Err(format!("record {number} is at {other} and at {offset}"));
            }
            _ => {}
        }
        let to = usize::try_from(number)
            .ok()
            .and_then(|number| self.sent.get(number));
        if to != Some(&(place.topic, place.partition)) {
            return Err(format!(
                "record {number} was sent to {to:?} and is in {place:?}"
            ));
        }
        Ok(())
    }

    /// Marks every known record as not found, before the final read.
    pub(crate) fn look_for_everything(&mut self) {
        let logs = self.topics.iter_mut().flat_map(|topic| &mut topic.logs);
        for known in logs.flat_map(|log| log.records.values_mut()) {
            known.is_found = false;
        }
    }

    /// The log of a partition. `None` if its topic may have been deleted since.
    pub(crate) fn log(&mut self, place: PartitionIncarnation) -> Option<&mut Log> {
        let topic = self.topics.get_mut(place.topic)?;
        if topic.incarnation != place.incarnation || topic.standing != Standing::Present {
            return None;
        }
        topic.logs.get_mut(usize::try_from(place.partition).ok()?)
    }

    pub(crate) fn name(&self, place: PartitionIncarnation) -> &'static str {
        self.topics[place.topic].name
    }
}

impl Log {
    /// Forgets the records from `end` on. Returns whether there were any.
    pub(crate) fn forget_from(&mut self, end: i64) -> bool {
        let lost = self.records.split_off(&end);
        for known in lost.values() {
            self.offsets.remove(&known.number);
        }
        !lost.is_empty()
    }
}
