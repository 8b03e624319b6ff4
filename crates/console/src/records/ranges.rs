//! Finds the offsets that one step of a query may read.
//!
//! **Invariant:** a selected record that no step will read is named in a warning or a gap.

use std::{collections::BTreeSet, ops::Range};

use odradek_client::Admin;

use super::query::{Cursor, End, Query, Start};
use crate::{
    kafka::topics::{self, Figures, OffsetSpec, Topic},
    show::text::list,
    web::problem::Problem,
};

#[derive(Debug, Default)]
pub(super) struct Ranges {
    pub(super) cursor: Cursor,
    pub(super) warnings: BTreeSet<String>,
    /// Only a live tail has gaps.
    pub(super) gaps: BTreeSet<String>,
}

/// The offsets of the places that a query names, in each partition whose leader has answered.
struct Places {
    starts: Figures,
    ends: Figures,
    start_time: Figures,
    end_time: Figures,
}

impl Places {
    async fn ask(admin: &Admin, topic: &Topic, query: &Query) -> Self {
        let offsets = |place| topics::offsets(admin, [topic], place);
        let (starts, ends) = tokio::join!(offsets(OffsetSpec::Start), offsets(OffsetSpec::End));
        let start_time = match (query.start, &query.cursor) {
            (Start::Time(ms), None) => offsets(OffsetSpec::Time(ms)).await,
            _ => Figures::default(),
        };
        let end_time = match (query.end, &query.cursor) {
            (Some(End::Time(ms)), None) => offsets(OffsetSpec::Time(ms)).await,
            _ => Figures::default(),
        };
        Self {
            starts,
            ends,
            start_time,
            end_time,
        }
    }

    /// The offsets that the first step selects in a partition with the offsets `log`.
    fn selected(
        &self,
        query: &Query,
        topic: &str,
        index: i32,
        log: &Range<i64>,
    ) -> Option<Range<i64>> {
        let by_time = |figures: &Figures| match figures.get(topic, index)? {
            ..0 => Some(log.end),
            offset => Some(offset),
        };
        let start = match query.start {
            Start::Newest | Start::Oldest => log.start,
            Start::Offset(offset) => offset,
            Start::Time(_) => by_time(&self.start_time)?,
            Start::Tail => log.end,
        };
        let end = match query.end {
            None => log.end,
            Some(End::Offset(offset)) => offset,
            Some(End::Time(_)) => by_time(&self.end_time)?,
        };
        Some(start..end)
    }
}

impl Ranges {
    pub(super) async fn find(admin: &Admin, topic: &Topic, query: &Query) -> Result<Self, Problem> {
        let is_tail = query.start == Start::Tail;
        let mut found = Self::default();
        let is_new = query.cursor.is_some() && query.topic_id.is_some_and(|it| it != topic.id);
        if is_new && !is_tail {
            return Err(Problem::conflict(
                "The topic was deleted and created again. Search again.",
            ));
        }
        let gap = "The topic was deleted and created again.";
        found.gaps.extend(is_new.then(|| gap.to_owned()));
        let places = Places::ask(admin, topic, query).await;
        let name = &topic.name;
        let mut silent = Vec::new();
        for index in topic.partitions.iter().map(|it| it.partition_index) {
            let cursor = query.cursor.as_ref();
            let earlier = cursor.and_then(|it| it.0.get(&index)).filter(|_| !is_new);
            let mut range = || {
                let log = places.starts.get(name, index)?..places.ends.get(name, index)?;
                let wanted = match (cursor, earlier) {
                    (None, _) => places.selected(query, name, index, &log)?,
                    (_, Some(earlier)) if is_tail => earlier.end..log.end,
                    (_, Some(earlier)) => earlier.clone(),
                    (_, None) if is_tail => log.clone(),
                    (_, None) => log.end..log.end,
                };
                if earlier.is_some() && wanted.start < log.start {
                    let notes = if is_tail {
                        &mut found.gaps
                    } else {
                        &mut found.warnings
                    };
                    notes.insert("Some of the records have been deleted meanwhile.".to_owned());
                }
                let end = wanted.end.min(log.end);
                Some(wanted.start.max(log.start).min(end)..end)
            };
            match range() {
                Some(range) => found.cursor.0.extend([(index, range)]),
                None if earlier.is_some() || is_new => return Err(no_leader(index)),
                None => silent.push(index),
            }
        }
        if !silent.is_empty() {
            let who = match (query.start, query.end) {
                (Start::Time(_), _) | (_, Some(End::Time(_))) => {
                    "their leader or the bucket does not answer"
                }
                _ => "no leader answers",
            };
            let silent = list(silent);
            found.warnings.insert(format!(
                "These partitions are left out, as {who}: {silent}."
            ));
        }
        Ok(found)
    }
}

pub(super) fn no_leader(partition: i32) -> Problem {
    Problem::unavailable(format!(
        "The leader of partition {partition} does not answer."
    ))
}
