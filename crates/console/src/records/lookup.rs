//! Finds one record by its offset, and the partitions of a key.

use std::{
    collections::BTreeSet,
    rc::Rc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use odradek_client::Admin;

use super::{
    decode::Formats,
    filter::Filter,
    found::{Found, Limits},
    pace::Searches,
    query::{Cursor, Query},
    scan::Scan,
};
use crate::web::{params::Params, problem::Problem};

/// The search for a key begins no further step after this time.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(5);

/// The partitions that have a value for a key.
#[derive(Debug, Default)]
pub(crate) struct KeyPartitions {
    /// The partition with the newest value comes first.
    pub(crate) found: Vec<i32>,
    /// Whether each other partition was read to its start.
    pub(crate) is_complete: bool,
}

/// Reads one topic with the rights of a person, and decodes nothing.
pub(crate) struct Lookup<'a> {
    pub(crate) admin: &'a Admin,
    pub(crate) searches: &'a Rc<Searches>,
    pub(crate) topic: &'a str,
}

impl Lookup<'_> {
    /// The whole record at exactly this offset.
    pub(crate) async fn record(&self, partition: i32, offset: i64) -> Result<Found, Problem> {
        let query = Query {
            partition: Some(partition),
            cursor: Some(Cursor(
                [(partition, offset..offset.saturating_add(1))].into(),
            )),
            ..newest()?
        };
        let mut scan = self.open(query, Limits::EXPORT).await?;
        scan.step().await?.pop().ok_or_else(|| {
            let missing = || format!("Partition {partition} has no record at offset {offset}.");
            Problem::not_found(scan.reader.warnings.pop_first().unwrap_or_else(missing))
        })
    }

    pub(crate) async fn partitions_of(&self, key: &Bytes) -> Result<KeyPartitions, Problem> {
        let query = Query {
            filter: Some(Filter::Key(key.clone())),
            ..newest()?
        };
        let mut scan = self.open(query, Limits::PAGE).await?;
        let mut found = Vec::new();
        let began = Instant::now();
        while !scan.cursor.0.is_empty()
            && began.elapsed() < SEARCH_TIME_MAX
            && !scan.reader.pace.is_step_over()
        {
            for Found { partition, .. } in scan.step().await? {
                scan.cursor.0.remove(&partition);
                if !found.contains(&partition) {
                    found.push(partition);
                }
            }
        }
        let is_complete = scan.cursor.0.is_empty() && scan.reader.warnings.is_empty();
        Ok(KeyPartitions { found, is_complete })
    }

    /// The keys of the newest values, with their partitions.
    pub(crate) async fn newest_keys(&self) -> Result<BTreeSet<(Vec<u8>, i32)>, Problem> {
        let found = self.open(newest()?, Limits::PAGE).await?.step().await?;
        let keys = found
            .into_iter()
            .filter(|it| it.value.is_some())
            .filter_map(|it| {
                let key = it
                    .key
                    .filter(|key| 0 < key.size && key.size == key.bytes.len())?;
                Some((key.bytes, it.partition))
            });
        Ok(keys.collect())
    }

    async fn open(&self, query: Query, limits: Limits) -> Result<Scan, Problem> {
        Box::pin(Scan::open(
            self.admin,
            self.topic,
            query,
            limits,
            self.searches,
        ))
        .await
    }
}

fn newest() -> Result<Query, Problem> {
    Ok(Query {
        formats: Formats::RAW,
        ..Query::parse(&Params::default())?
    })
}
