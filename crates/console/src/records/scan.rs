//! Runs a query in steps. A step merges the partitions by the time of their records.
//!
//! If a step ends early, it returns the matches that it has. Their order between partitions is then
//! not exact, but no match is lost or repeated.

use std::{
    cmp::Reverse,
    collections::{BTreeSet, BinaryHeap},
    rc::Rc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use odradek_client::{Admin, TopicPartition, Uuid};
use odradek_protocol::{
    messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData},
    primitives::Records,
};

use super::{
    decode::Decoder,
    found::{Found, Limits},
    lane::{Lane, Reader},
    outcomes::Outcomes,
    pace::{Pace, Searches},
    query::{Cursor, Query},
    ranges::{Ranges, no_leader},
    source::{Fetched, Source},
};
use crate::{
    kafka::{
        ask, check,
        topics::{self, OffsetSpec, Topic},
        within_limit,
    },
    web::problem::Problem,
};

/// A small fetch keeps a thread of the broker for only a short time.
const FETCH_BYTES: i32 = 128 << 10;

/// A step reads no more when its lanes hold this much.
const HELD_BYTES_MAX: usize = 8 << 20;

/// The cursor of more partitions does not fit into a URL.
const PARTITIONS_MAX: usize = 2000;

/// One fetch waits this long for the bucket. It holds up the person's other requests meanwhile.
const BUCKET_WAIT_MS: i32 = 250;

/// A query fails if the bucket delivers nothing for this long.
const BUCKET_TIME_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Scan<S = Leaders> {
    pub(crate) reader: Reader<S>,
    pub(crate) cursor: Cursor,
    /// Why a live tail does not continue where its previous step has ended.
    pub(crate) gaps: BTreeSet<String>,
    is_backwards: bool,
}

/// Fetches from the leaders of a topic.
pub(crate) struct Leaders {
    admin: Admin,
    topic: Topic,
}

impl Scan {
    /// Finds the offsets that the query must read.
    pub(crate) async fn open(
        admin: &Admin,
        topic: &str,
        mut query: Query,
        limits: Limits,
        searches: &Rc<Searches>,
    ) -> Result<Self, Problem> {
        let pace = Pace::enter(searches)?;
        let mut topic = topics::find(admin, topic).await?;
        if let Some(index) = query.partition {
            topic.require_partition(index)?;
            topic.partitions.retain(|it| it.partition_index == index);
        }
        if PARTITIONS_MAX < topic.partitions.len() {
            return Err(Problem::invalid(format!(
                "The topic has over {PARTITIONS_MAX} partitions. Choose one."
            )));
        }
        let Ranges {
            cursor,
            warnings,
            gaps,
        } = Ranges::find(admin, &topic, &query).await?;
        let source = Leaders {
            admin: admin.clone(),
            topic,
        };
        let reader = Reader {
            source,
            decoder: Decoder::new(query.formats, searches.registry.clone()),
            filter: query.filter.take(),
            limits,
            outcomes: Outcomes::default(),
            pace,
            warnings,
        };
        Ok(Self {
            reader,
            cursor,
            gaps,
            is_backwards: query.is_backwards(),
        })
    }

    pub(crate) const fn topic_id(&self) -> Uuid {
        self.reader.source.topic.id
    }
}

impl<S: Source> Scan<S> {
    /// Returns the next matches, and moves the cursor behind them.
    pub(crate) async fn step(&mut self) -> Result<Vec<Found>, Problem> {
        self.reader.pace.begin_step();
        self.cursor.0.retain(|_, range| !range.is_empty());
        let limits = self.reader.limits;
        let window = (limits.records / self.cursor.0.len().max(1) + 4) as i64;
        let lanes = self
            .cursor
            .0
            .iter()
            .map(|(index, range)| Lane::new(*index, range.clone(), self.is_backwards, window));
        let mut lanes: Vec<_> = lanes.collect();
        let mut order: BinaryHeap<_> = (0..lanes.len())
            .map(|index| Reverse((None, index)))
            .collect();
        let mut found = Vec::new();
        let mut found_bytes = 0;
        let mut held_bytes = 0;
        while found.len() < limits.records
            && found_bytes < limits.bytes
            && let Some(Reverse((_, index))) = order.pop()
        {
            let lane = &mut lanes[index];
            if let Some(next) = lane.take() {
                found_bytes += next.memory_bytes();
                found.push(next);
            } else if lane.rest().is_empty()
                || HELD_BYTES_MAX < held_bytes
                || self.reader.pace.is_step_over()
            {
                continue;
            } else {
                lane.read(&mut self.reader).await?;
                held_bytes += lane.found_bytes;
            }
            order.push(Reverse((lane.rank(), index)));
        }
        let rest = lanes.iter().map(|lane| (lane.partition, lane.rest()));
        self.cursor = Cursor(rest.filter(|(_, range)| !range.is_empty()).collect());
        Ok(found)
    }
}

impl Source for Leaders {
    /// Only a `read_committed` fetch reports aborted transactions, but it ends at an open one.
    async fn fetch(&self, partition: i32, offset: i64) -> Result<Fetched, Problem> {
        let mut data = self.ask(partition, offset, true, 0).await?;
        if data.records.is_empty() && offset < data.last_stable_offset {
            data = self.wait_if_tiered(partition, offset).await?;
        }
        let mut aborted = Some(data.aborted_transactions.take().unwrap_or_default());
        if data.records.is_empty() {
            data = self.ask(partition, offset, false, 0).await?;
            aborted = None;
        }
        match data.records {
            Records::Inline(batches) => Ok(Fetched { batches, aborted }),
            // A new leader may not know the high watermark yet.
            _ if data.high_watermark <= offset => Err(no_leader(partition)),
            _ => Ok(Fetched::default()),
        }
    }

    async fn fetch_uncommitted(
        &self,
        partition: i32,
        offset: i64,
    ) -> Result<(Bytes, i64), Problem> {
        let data = self.ask(partition, offset, false, 0).await?;
        Ok(match data.records {
            Records::Inline(batches) => (batches, data.high_watermark),
            _ => (Bytes::new(), data.high_watermark),
        })
    }

    async fn open_transaction(
        &self,
        partition: i32,
        producer: i64,
    ) -> Result<Option<i64>, Problem> {
        let at = TopicPartition::new(self.topic.name.as_str(), partition);
        let described = within_limit(Box::pin(self.admin.describe_producers([at]))).await?;
        let producers = described
            .into_values()
            .next()
            .ok_or_else(|| no_leader(partition))??;
        Ok(producers
            .iter()
            .find(|it| it.id == producer)
            .and_then(|it| it.transaction_start))
    }
}

impl Leaders {
    /// A fetch of tiered records is empty until the leader has downloaded them. On the local disk,
    /// an empty fetch means that compaction has removed all later records.
    async fn wait_if_tiered(&self, partition: i32, offset: i64) -> Result<PartitionData, Problem> {
        let name = &self.topic.name;
        let mut one = self.topic.clone();
        one.partitions.retain(|it| it.partition_index == partition);
        let local_starts = topics::offsets(&self.admin, [&one], OffsetSpec::LocalStart).await;
        let local_start = local_starts.get(name, partition);
        if local_start.ok_or_else(|| no_leader(partition))? <= offset {
            return self.ask(partition, offset, true, 0).await;
        }
        let began = Instant::now();
        while began.elapsed() < BUCKET_TIME_MAX {
            let data = self.ask(partition, offset, true, BUCKET_WAIT_MS).await?;
            if !data.records.is_empty() {
                return Ok(data);
            }
        }
        Err(Problem::unavailable(format!(
            "Only the bucket has offset {offset} of partition {partition}, and the bucket does \
             not answer."
        )))
    }

    async fn ask(
        &self,
        partition: i32,
        offset: i64,
        is_committed: bool,
        max_wait_ms: i32,
    ) -> Result<PartitionData, Problem> {
        let topic = &self.topic;
        let leader = topic
            .partitions
            .iter()
            .find(|it| it.partition_index == partition);
        let wanted = FetchPartition {
            partition,
            fetch_offset: offset,
            partition_max_bytes: FETCH_BYTES,
            ..Default::default()
        };
        let request = FetchRequest {
            max_wait_ms,
            min_bytes: 1,
            max_bytes: FETCH_BYTES,
            isolation_level: is_committed.into(),
            topics: vec![FetchTopic {
                topic: topic.name.clone(),
                topic_id: topic.id,
                partitions: vec![wanted],
            }],
            ..Default::default()
        };
        loop {
            let answer = ask(&self.admin, leader.map(|it| it.leader_id), &request).await?;
            check(&topic.name, answer.error_code)?;
            let data = answer
                .responses
                .into_iter()
                .flat_map(|it| it.partitions)
                .next();
            // A fetch over the person's quota may have no records.
            if let Ok(wait_ms @ 1..) = u64::try_from(answer.throttle_time_ms) {
                tokio::time::sleep(Duration::from_millis(wait_ms)).await;
                if data.as_ref().is_none_or(|it| it.records.is_empty()) {
                    continue;
                }
            }
            let data = data.ok_or_else(|| no_leader(partition))?;
            check(&format!("{}-{partition}", topic.name), data.error_code)?;
            return Ok(data);
        }
    }
}

#[cfg(test)]
#[path = "scan_tests.rs"]
mod tests;
