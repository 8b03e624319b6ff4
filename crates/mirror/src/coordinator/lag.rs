//! The lag of each copy in time: the age of the newest look at the source whose ends the copy has
//! reached. Timestamps of records play no part, because producers choose them.

use std::{collections::BTreeMap, mem, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

use super::observation::{Observation, Partition};

/// With more samples of one topic, every second one is dropped. That can only overstate the lag.
const SAMPLES_MAX: usize = 32;

/// By topic id.
#[derive(Debug, Default)]
pub struct Lags(BTreeMap<Uuid, History>);

#[derive(Debug)]
struct History {
    first_seen: Instant,
    reached: Option<Instant>,
    /// The ends of the source that the copy has yet to reach, oldest first.
    ahead: Vec<(Instant, Vec<i64>)>,
    /// The last known end of each source partition.
    source_ends: BTreeMap<i32, i64>,
}

impl Lags {
    /// `began` is a time before the source was asked.
    pub fn note(&mut self, seen: &Observation, began: Instant) {
        let mut before = mem::take(&mut self.0);
        for topic in seen.stored.topics().into_iter().filter(|it| it.is_copy()) {
            let mut history = before.remove(&topic.image.id).unwrap_or_else(|| History {
                first_seen: began,
                reached: None,
                ahead: Vec::new(),
                source_ends: BTreeMap::new(),
            });
            let source = seen.origin(topic).ok();
            let ends =
                source.and_then(|it| it.partitions.iter().map(|it| it.high_watermark).collect());
            history.ahead.extend(ends.map(|ends| (began, ends)));
            history.advance(&seen.partitions(topic));
            self.0.insert(topic.image.id, history);
        }
    }

    /// `None` until the copy has reached any ends that this coordinator has seen.
    pub fn of(&self, topic_id: Uuid, now: Instant) -> Option<Duration> {
        Some(now - self.0.get(&topic_id)?.reached?)
    }

    /// Like [`Self::of`], but an unknown lag counts from the first look, so that an alert fires.
    pub fn at_least(&self, topic_id: Uuid, now: Instant) -> Option<Duration> {
        self.0
            .get(&topic_id)
            .map(|it| now - it.reached.unwrap_or(it.first_seen))
    }

    pub fn last_source_end(&self, topic_id: Uuid, index: i32) -> Option<i64> {
        self.0.get(&topic_id)?.source_ends.get(&index).copied()
    }
}

impl History {
    fn advance(&mut self, partitions: &[Partition<'_>]) {
        let known = partitions
            .iter()
            .filter_map(|it| Some((it.index, it.source_end()?)));
        self.source_ends.extend(known);
        let has = |(partition, end): (&Partition<'_>, &i64)| {
            let is_there = partition.here.is_some_and(|it| *end <= it.high_watermark);
            is_there && partition.fault().is_none()
        };
        let newest = self.ahead.iter().rposition(|(_, ends)| {
            ends.len() <= partitions.len() && partitions.iter().zip(ends).all(has)
        });
        if let Some(newest) = newest {
            self.reached = self
                .reached
                .max(self.ahead.drain(..=newest).map(|it| it.0).max());
        }
        if SAMPLES_MAX < self.ahead.len() {
            self.ahead = self.ahead.drain(..).step_by(2).collect();
        }
    }
}
