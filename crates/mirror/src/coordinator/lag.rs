//! Measures the lag of each mirror topic in time. The coordinator samples the high watermarks of
//! the source cluster. The lag is the age of the newest sample that all local partitions have
//! reached. Record timestamps are not used, because producers choose them.

use std::{collections::BTreeMap, mem, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

use super::observation::{Observation, Partition};

/// With more samples of one topic, every second one is dropped. That can only overstate the lag.
const SAMPLES_MAX: usize = 32;

/// The samples of each mirror topic, by its local topic id.
#[derive(Debug, Default)]
pub struct Lags(BTreeMap<Uuid, History>);

#[derive(Debug)]
struct History {
    first_seen: Instant,
    /// The time of the newest sample that the copy has reached.
    reached: Option<Instant>,
    /// The samples that the copy has yet to reach, oldest first: a high watermark for each
    /// partition.
    ahead: Vec<(Instant, Vec<i64>)>,
    /// The last known high watermark of each source partition.
    source_ends: BTreeMap<i32, i64>,
}

impl Lags {
    /// Adds a sample for each topic. `began` is a time before the source was asked.
    pub fn note(&mut self, observation: &Observation, began: Instant) {
        let mut before = mem::take(&mut self.0);
        for topic in observation
            .stored
            .topics()
            .into_iter()
            .filter(|it| it.is_copy())
        {
            let mut history = before.remove(&topic.image.id).unwrap_or_else(|| History {
                first_seen: began,
                reached: None,
                ahead: Vec::new(),
                source_ends: BTreeMap::new(),
            });
            let source = observation.source_topic(topic).ok();
            let ends =
                source.and_then(|it| it.partitions.iter().map(|it| it.high_watermark).collect());
            history.ahead.extend(ends.map(|ends| (began, ends)));
            history.advance(&observation.partitions(topic));
            self.0.insert(topic.image.id, history);
        }
    }

    /// The lag; `None` until the copy has reached one of this coordinator's samples.
    pub fn of(&self, topic_id: Uuid, now: Instant) -> Option<Duration> {
        Some(now - self.0.get(&topic_id)?.reached?)
    }

    /// Like [`Self::of`], but an unknown lag counts from the first observation, so that alerts
    /// fire.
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
            let is_there = partition.local.is_some_and(|it| *end <= it.high_watermark);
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
