//! `export`: saves the committed records that the source of a promoted topic has, and the topic
//! lacks. These are the records after the end that both logs share, and the earlier records of
//! transactions that the promotion has aborted and the source has committed.
//!
//! **Invariant:** the command succeeds only if the file is complete and flushed, because the user
//! deletes the source's topic next.

mod log;

use std::{
    fs::{File, OpenOptions},
    io::{self, BufWriter, Write},
    os::unix::fs::OpenOptionsExt,
    path::PathBuf,
};

use base64::prelude::{BASE64_STANDARD, Engine};
use odradek_client::{
    TopicPartition,
    admin::mirrors::{MirrorPartition, MirrorTopic},
    consumer::record::ConsumerRecord,
};
use serde_json::{Value, json};

use self::log::{Logs, shared_end};
use super::{CLIENT_ID, MirrorFailure, MirrorOptions, patterns, source::SourceOptions};
use crate::output::{complain, say};

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    mirror: MirrorOptions,
    #[command(flatten)]
    source: SourceOptions,
    /// Only these promoted topics.
    #[arg(long, value_name = "PATTERN", default_value = patterns::ALL)]
    topics: Vec<String>,
    /// A new file. It gets one line of JSON for each record, with keys and values in base64.
    #[arg(long, value_name = "FILE")]
    output: PathBuf,
}

struct Export {
    source: Logs,
    promoted: Logs,
    file: BufWriter<File>,
    records: u64,
    failures: usize,
}

pub(super) async fn run(options: Options) -> Result<(), MirrorFailure> {
    let promoted = Logs::open(options.mirror.connection.config(CLIENT_ID)).await?;
    let mirror = options.mirror.stored(&promoted.admin).await?;
    let mut topics = patterns::select(&mirror, &options.topics)?;
    topics.retain(|it| !it.is_read_only());
    if topics.is_empty() {
        let message = "None of these topics is promoted. Run this on the cluster that took over.";
        return Err(MirrorFailure::Stopped(message.to_owned()));
    }
    let source = Logs::open(
        options
            .source
            .working_config(Some(&mirror.spec.bootstrap_servers))
            .await?,
    )
    .await?;
    if source.admin.describe_cluster().await?.cluster_id != mirror.source_cluster_id {
        let message = "That cluster is not the mirror's source: its id differs. Check --source.";
        return Err(MirrorFailure::Stopped(message.to_owned()));
    }
    // After a planned switch, an Odradek source continues the same log with our own records.
    let reversed = source.admin.list_mirrors().await.unwrap_or_default();
    topics.retain(|topic| {
        let mut theirs = reversed.iter().filter_map(|it| it.topic(&topic.name));
        !theirs.any(|it| it.is_read_only() && it.id == topic.source_id)
    });
    let path = options.output.display();
    let unwritable = |error: io::Error| MirrorFailure::Stopped(format!("write {path}: {error}"));
    let mut new = OpenOptions::new();
    let file = new
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&options.output);
    let mut export = Export {
        source,
        promoted,
        file: BufWriter::new(file.map_err(unwritable)?),
        records: 0,
        failures: 0,
    };
    for topic in topics {
        export.topic(topic).await;
    }
    export.file.flush().map_err(unwritable)?;
    export.file.get_ref().sync_all().map_err(unwritable)?;
    say(&format!("Exported {} record(s) to {path}.", export.records));
    if 0 < export.failures {
        return Err(MirrorFailure::Stopped(
            "The export is incomplete.".to_owned(),
        ));
    }
    Ok(())
}

impl Export {
    async fn topic(&mut self, topic: &MirrorTopic) {
        let name = topic.name.as_str();
        let found = self.source.topics.get(name);
        let Some(found) = found.filter(|it| topic.source_id.is_nil() || it.id == topic.source_id)
        else {
            complain(&format!(
                "{name}: the source has deleted this topic, or denies Describe on it"
            ));
            self.failures += 1;
            return;
        };
        // The source may have partitions that were never copied.
        for index in 0..found.partitions.len() {
            let at = TopicPartition::new(name, index as i32);
            let before = self.records;
            if let Err(failure) = self.partition(&at, topic.partitions.get(index)).await {
                complain(&format!("{at}: {failure}"));
                self.failures += 1;
            }
            if before < self.records {
                say(&format!("{at}: {} record(s)", self.records - before));
            }
        }
    }

    async fn partition(
        &mut self,
        at: &TopicPartition,
        copy: Option<&MirrorPartition>,
    ) -> Result<(), MirrorFailure> {
        let shared_end = match copy.and_then(MirrorPartition::shared_end) {
            Some(end) => shared_end(&self.source, &self.promoted, at, end).await?,
            None => 0,
        };
        let aborted = copy.iter().flat_map(|it| &it.aborted);
        let first = aborted.map(|it| it.first_offset).fold(shared_end, i64::min);
        let stored = self.source.offsets(at).await?;
        let start = first.max(stored.start);
        let mut compared = start..shared_end;
        if !compared.is_empty() {
            compared.start = start.max(self.promoted.offsets(at).await?.start);
        }
        let mut theirs = self.source.read(at, start..stored.end)?;
        let mut ours = self.promoted.read(at, compared)?;
        let mut kept = ours.next().await?;
        while let Some(record) = theirs.next().await? {
            while kept.as_ref().is_some_and(|it| it.offset < record.offset) {
                kept = ours.next().await?;
            }
            if kept.as_ref().is_none_or(|it| it.offset != record.offset) {
                let written = writeln!(self.file, "{}", line(&record));
                written
                    .map_err(|error| MirrorFailure::Stopped(format!("write the file: {error}")))?;
                self.records += 1;
            }
        }
        if first < start {
            let message = format!(
                "the source has deleted the offsets {first} to {}",
                start - 1
            );
            return Err(MirrorFailure::Stopped(message));
        }
        Ok(())
    }
}

fn line(record: &ConsumerRecord) -> Value {
    let encoded = |bytes: Option<&[u8]>| bytes.map(|it| BASE64_STANDARD.encode(it));
    let headers = record.headers.iter().map(|(key, value)| {
        json!({ "key": String::from_utf8_lossy(key), "value": encoded(value.as_deref()) })
    });
    json!({
        "topic": &*record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp_ms,
        "key": encoded(record.key.as_deref()),
        "value": encoded(record.value.as_deref()),
        "headers": headers.collect::<Value>(),
    })
}
