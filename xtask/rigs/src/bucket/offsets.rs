//! Apache Kafka's tools, and so Java's client, on a partition with records in both tiers.
//!
//! Each tier has two committed transactions, and an aborted one between them. The tiered records
//! have the later timestamps, so a search that skips the bucket finds a wrong record.

use std::{io::Write, time::UNIX_EPOCH};

use anyhow::{Context, ensure};
use odradek_harness::{cluster::Cluster, wait};
use serde::Deserialize;
use serde_json::json;

use super::{Check, EVICTING, SETTLE_LIMIT};
use crate::{
    s3::Request,
    tiering::{self, Digest, Evicted},
};

pub(super) const TOPIC: &str = "samples";

/// The records are this far in the future, so that no marker of a transaction has a later time.
const LOCAL_AHEAD_MS: i64 = 20 * 60 * 1000;
const TIERED_AHEAD_MS: i64 = 30 * 60 * 1000;

/// A record, as `odradek-load samples` reports it.
#[derive(Debug, Deserialize)]
struct Sample {
    offset: i64,
    timestamp: i64,
    value: String,
    is_committed: bool,
}

/// The records that the partition must have.
#[derive(Debug)]
pub(super) struct Samples {
    tiered: Vec<Sample>,
    local: Vec<Sample>,
}

impl Samples {
    /// Creates the topic, and writes to both tiers.
    pub(super) fn write(check: &Check, cluster: &mut Cluster) -> anyhow::Result<Self> {
        let configs = EVICTING.join(" --config ");
        let create = format!("--create --topic {TOPIC} --partitions 1 --config {configs}");
        check.tool(cluster, "topics", &create)?;
        let now_ms = UNIX_EPOCH.elapsed()?.as_millis() as i64;
        let write = |cluster: &Cluster, ahead_ms| {
            let arguments = format!("samples --topic {TOPIC} --timestamp {}", now_ms + ahead_ms);
            check.load.run::<Vec<Sample>>(cluster, &arguments)
        };
        let mut tiered = Vec::new();
        // Each round ends an object, so the deletion of the first records frees one.
        for round in 0..2 {
            tiered.extend(write(cluster, TIERED_AHEAD_MS + round * 1000)?);
            // The last marker comes after the answer to the commit.
            let committed = tiered.iter().filter(|it| it.is_committed).count() as u64;
            wait::try_until("the last marker is written", SETTLE_LIMIT, || {
                Ok(Digest::of(&check.load, cluster, TOPIC)?.records == committed)
            })?;
            tiering::wait_for_eviction(cluster, TOPIC, 1, Evicted::All)?;
        }
        check.configure(cluster, TOPIC, "local.retention.bytes=-1")?;
        let described = check.tool(cluster, "configs", &format!("--describe --topic {TOPIC}"))?;
        for config in ["remote.storage.enable=true", "local.retention.bytes=-1"] {
            let is_shown = described.contains(&format!(" {config} "));
            ensure!(is_shown, "{config} is not in {described}");
        }
        let local = write(cluster, LOCAL_AHEAD_MS)?;
        Ok(Self { tiered, local })
    }

    /// Checks the offsets and the records.
    pub(super) fn check(&self, check: &Check, cluster: &Cluster) -> anyhow::Result<()> {
        let local_start = end_of(&self.tiered)?;
        let middle = &self.tiered[self.tiered.len() * 3 / 4];
        let latest = self.tiered.last().context("there are no records")?;
        for (time, expected) in [
            ("earliest", 0),
            ("earliest-local", local_start),
            ("latest-tiered", local_start - 1),
            (&(middle.timestamp - 1).to_string(), middle.offset),
            ("max-timestamp", latest.offset),
        ] {
            check_offset(check, cluster, time, expected)?;
        }
        self.consume(check, cluster, "read_uncommitted", |_| true)?;
        self.check_records(check, cluster)
    }

    /// Checks what a `read_committed` consumer gets from the beginning.
    pub(super) fn check_records(&self, check: &Check, cluster: &Cluster) -> anyhow::Result<()> {
        self.consume(check, cluster, "read_committed", |it| it.is_committed)
    }

    /// Deletes the first object's records, and more up to the middle of an aborted transaction.
    pub(super) fn delete_first(&mut self, check: &Check, cluster: &Cluster) -> anyhow::Result<()> {
        let last_aborted = self.tiered.iter().rposition(|it| !it.is_committed);
        self.tiered
            .drain(..last_aborted.context("none is aborted")?);
        let offset = self.tiered[0].offset;
        let partition = json!({"topic": TOPIC, "partition": 0, "offset": offset});
        let mut file = tempfile::NamedTempFile::new()?;
        write!(file, "{}", json!({"version": 1, "partitions": [partition]}))?;
        let deleted = check.proxy.done(Request::DeleteSegment);
        let arguments = format!("--offset-json-file {}", file.path().display());
        let said = check.tool(cluster, "delete-records", &arguments)?;
        let is_done = said.contains(&format!("low_watermark: {offset}\n"));
        ensure!(is_done, "the deletion up to {offset} says {said}");
        check_offset(check, cluster, "earliest", offset)?;
        wait::try_until("the sweeper deletes an object", SETTLE_LIMIT, || {
            Ok(deleted < check.proxy.done(Request::DeleteSegment))
        })?;
        self.check_records(check, cluster)
    }

    fn consume(
        &self,
        check: &Check,
        cluster: &Cluster,
        isolation: &str,
        is_shown: fn(&Sample) -> bool,
    ) -> anyhow::Result<()> {
        let shown = self
            .tiered
            .iter()
            .chain(&self.local)
            .filter(|it| is_shown(it));
        let line = |it: &Sample| format!("Offset:{}\t{}", it.offset, it.value);
        let expected: Vec<_> = shown.map(line).collect();
        let arguments = format!(
            "--topic {TOPIC} --from-beginning --isolation-level {isolation} --max-messages {} \
             --timeout-ms 60000 --formatter-property print.offset=true",
            expected.len()
        );
        let printed = check.tool(cluster, "console-consumer", &arguments)?;
        let found = printed.lines().filter(|line| line.starts_with("Offset:"));
        let is_right = found.eq(&expected);
        ensure!(is_right, "{isolation} gets {printed:?} for {expected:?}");
        Ok(())
    }
}

/// The offset after the last record and its marker.
fn end_of(samples: &[Sample]) -> anyhow::Result<i64> {
    Ok(samples.last().context("there are no records")?.offset + 2)
}

fn check_offset(check: &Check, cluster: &Cluster, time: &str, expected: i64) -> anyhow::Result<()> {
    let arguments = format!("--topic {TOPIC} --time {time}");
    let found = check.tool(cluster, "get-offsets", &arguments)?;
    let is_right = found.trim() == format!("{TOPIC}:0:{expected}");
    ensure!(is_right, "--time {time} gives {found:?} for {expected}");
    Ok(())
}
