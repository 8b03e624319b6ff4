//! The poll loop of the console consumers.
//!
//! - [`options`]: their common options
//! - [`formatter`]: formats a record as a line
//! - [`deserializer`]: converts bytes to text
//! - [`schemas`]: converts Avro, Protobuf and JSON Schema to JSON
//!
//! **Invariant:** a record counts as printed only after its line was written to standard output.

mod deserializer;
mod formatter;
pub(crate) mod options;
mod schemas;

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    time::Duration,
};

use odradek_client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::offsets::OffsetSpec,
    consumer::{config::IsolationLevel, record::ConsumerRecord},
};
use tokio::time::Instant;

use self::{deserializer::DeserializeError, formatter::Formatter, schemas::Schemas};
use crate::{ToolOutcome, output, signals::EndSignals, suggest};

/// How long one poll waits.
const POLL: Duration = Duration::from_millis(500);

/// The shortest poll. After `--timeout-ms`, each empty poll costs the brokers a few requests.
const POLL_MIN: Duration = Duration::from_millis(50);

/// How long to wait for a missing topic. This is enough for a broker to auto-create it.
const APPEARANCE: Duration = Duration::from_secs(3);

/// How long after `--timeout-ms` the tool waits for records that exist, as during a rebalance.
const DELAY_MAX: Duration = Duration::from_mins(1);

/// The consumer of a tool.
pub(crate) trait Reader {
    type Record;
    /// The verb in the message about a skipped record.
    const SKIPPING: &'static str;

    /// Subscribes or assigns. Returns the subscribed topic if it does not exist yet.
    async fn begin(&mut self, admin: &Admin) -> Result<Option<String>, Error>;

    /// Cancellation safe.
    async fn poll(&mut self, wait: Duration) -> Result<Vec<Self::Record>, Error>;

    /// The record, and its delivery count if it has one.
    fn content(record: &Self::Record) -> (&ConsumerRecord, Option<i16>);

    /// Learns the fates of the first records of a poll. The group must get the other records again.
    fn settle(&mut self, records: &[Self::Record], fates: &[PrintOutcome]);

    /// Whether the reader's silence is the end of the records. Fails if nobody can tell.
    async fn is_at_end(&mut self, admin: &Admin) -> Result<bool, Error>;

    async fn close(self, admin: &Admin) -> Result<(), String>;
}

/// The result of handling one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PrintOutcome {
    Printed,
    /// The record cannot be formatted.
    Skipped,
}

/// The format and the limits of the output.
#[derive(Debug)]
pub(crate) struct Printer {
    pub(crate) formatter: Formatter,
    schemas: Option<Schemas>,
    /// The most records to show.
    pub(crate) records_max: Option<u64>,
    /// How long to wait for a record.
    pub(crate) patience: Option<Duration>,
    /// Whether a record that cannot be formatted is skipped.
    pub(crate) skips_errors: bool,
    /// Records printed or skipped so far.
    pub(crate) count: u64,
}

/// Why the reading ended early.
#[derive(Debug, thiserror::Error)]
enum ReadFailure {
    #[error("{0}")]
    Client(#[from] Error),
    #[error("The topic '{topic}' does not exist{hint}")]
    NoTopic { topic: String, hint: String },
    #[error("Error processing message, terminating consumer process: {0}")]
    Record(#[from] DeserializeError),
    #[error("Records are unread, but none arrives: look for a rebalance, a quota or a slow broker")]
    Unread,
    #[error("write to standard output: {0}")]
    Output(io::Error),
}

impl Printer {
    /// Prints the reader's records, closes the reader, and reports the end on standard error.
    pub(crate) async fn run(mut self, admin: &Admin, mut reader: impl Reader) -> ToolOutcome {
        let mut signals = EndSignals::listen();
        let result = self.print_all(admin, &mut reader, &mut signals).await;
        let second_signal = async {
            if !matches!(result, Ok(ToolOutcome::Signalled(_))) {
                signals.next().await;
            }
            signals.next().await
        };
        let closed = tokio::select! {
            closed = reader.close(admin) => closed,
            // It exits without waiting for the commit.
            signal = second_signal => return signal,
        };
        if let Err(error) = &closed {
            output::error(&format!("ERROR {error}"));
        }
        let outcome = match result {
            Ok(ToolOutcome::Done) if closed.is_err() => ToolOutcome::Failed,
            Ok(outcome) => outcome,
            // The reader has closed the pipe: exit silently.
            Err(ReadFailure::Output(error)) if error.kind() == ErrorKind::BrokenPipe => {
                return ToolOutcome::Done;
            }
            Err(failure) => {
                output::error(&format!("ERROR {failure}"));
                ToolOutcome::Failed
            }
        };
        output::error(&format!("Processed a total of {} messages", self.count));
        outcome
    }

    /// Prints records until a limit is reached, a signal arrives or an error occurs.
    async fn print_all(
        &mut self,
        admin: &Admin,
        reader: &mut impl Reader,
        signals: &mut EndSignals,
    ) -> Result<ToolOutcome, ReadFailure> {
        let missing = tokio::select! {
            begun = reader.begin(admin) => begun?,
            signal = signals.next() => return Ok(signal),
        };
        let mut missing = missing.map(|topic| (topic, Instant::now()));
        let mut last_record_at = Instant::now();
        let mut lines = Vec::new();
        while self.records_max.is_none_or(|max| self.count < max) {
            let wait = self.patience.map_or(POLL, |it| it.clamp(POLL_MIN, POLL));
            let records = tokio::select! {
                // The signal first: with enough records the poll is always ready.
                biased;
                signal = signals.next() => return Ok(signal),
                records = reader.poll(wait) => records?,
            };
            if !records.is_empty() {
                self.show(reader, &records, &mut lines).await?;
                last_record_at = Instant::now();
            } else if self
                .patience
                .is_some_and(|it| it <= last_record_at.elapsed())
            {
                if let Some((topic, _)) = missing.take() {
                    check_topic(admin, topic).await?;
                }
                if reader.is_at_end(admin).await? {
                    break;
                }
                if self.patience.unwrap_or_default() + DELAY_MAX < last_record_at.elapsed() {
                    return Err(ReadFailure::Unread);
                }
            }
            if let Some((topic, _)) = missing.take_if(|(_, since)| APPEARANCE <= since.elapsed()) {
                check_topic(admin, topic).await?;
            }
        }
        Ok(ToolOutcome::Done)
    }

    async fn show<R: Reader>(
        &mut self,
        reader: &mut R,
        records: &[R::Record],
        lines: &mut Vec<u8>,
    ) -> Result<(), ReadFailure> {
        let (fates, failure) = self.format::<R>(records, lines).await;
        if let Err(error) = write(lines).await {
            reader.settle(records, &[]);
            return Err(ReadFailure::Output(error));
        }
        reader.settle(records, &fates);
        // Kafka's tool also counts the failed record.
        self.count += fates.len() as u64 + u64::from(failure.is_some());
        failure.map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// Appends lines up to the record limit. Returns the fates of the handled records, and the
    /// error that stopped the formatting, if any.
    async fn format<R: Reader>(
        &self,
        records: &[R::Record],
        lines: &mut Vec<u8>,
    ) -> (Vec<PrintOutcome>, Option<DeserializeError>) {
        let left = self.records_max.map(|max| max - self.count);
        let wanted = left.map_or(usize::MAX, |left| {
            usize::try_from(left).unwrap_or(usize::MAX)
        });
        let mut fates = Vec::with_capacity(records.len());
        for (record, deliveries) in records.iter().take(wanted).map(R::content) {
            let mut write = |it: &ConsumerRecord| self.formatter.write(it, deliveries, lines);
            let written = match &self.schemas {
                None => write(record),
                Some(schemas) => {
                    let decoded = schemas.decode(record, &self.formatter.null_literal).await;
                    decoded.and_then(|it| write(&it))
                }
            };
            match written {
                Ok(()) => fates.push(PrintOutcome::Printed),
                Err(error)
                    if self.skips_errors && !matches!(error, DeserializeError::Registry(_)) =>
                {
                    output::error(&format!(
                        "ERROR Error processing message, {} this message: {error}",
                        R::SKIPPING
                    ));
                    fates.push(PrintOutcome::Skipped);
                }
                Err(error) => return (fates, Some(error)),
            }
        }
        (fates, None)
    }
}

/// Fails if the topic still does not exist.
async fn check_topic(admin: &Admin, topic: String) -> Result<(), ReadFailure> {
    if !is_missing(admin, &topic).await? {
        return Ok(());
    }
    let topics = admin.list_topics().await?;
    let nearest = suggest::nearest(&topic, topics.keys().map(|name| &**name));
    let hint = nearest.map_or_else(String::new, |it| format!("; did you mean '{it}'?"));
    Err(ReadFailure::NoTopic { topic, hint })
}

/// The end of each partition that `is_read`. Fails unless each leader answers.
pub(crate) async fn end_offsets(
    admin: &Admin,
    isolation: IsolationLevel,
    is_read: impl Fn(&TopicPartition) -> bool,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let mut wanted = BTreeMap::new();
    for (name, topic) in admin.list_topics().await? {
        for partition in topic.partitions.values() {
            let at = TopicPartition::new(&*name, partition.index);
            if !is_read(&at) {
                continue;
            }
            if partition.leader.is_none() {
                return Err(Error::Refused {
                    what: format!("read {at}"),
                    code: ErrorCode::LeaderNotAvailable,
                    message: None,
                });
            }
            wanted.insert(at, OffsetSpec::Latest);
        }
    }
    let ends = if isolation == IsolationLevel::ReadCommitted {
        admin.list_stable_offsets(&wanted).await
    } else {
        admin.list_offsets(&wanted).await
    };
    let each = ends
        .into_iter()
        .map(|(at, end)| Ok((at, end?.offset.unwrap_or(0))));
    each.collect()
}

pub(crate) async fn is_missing(admin: &Admin, topic: &str) -> Result<bool, Error> {
    let described = admin.describe_topics(&[topic.to_owned()]).await?;
    for (_, topic) in described {
        match topic {
            Ok(_) => {}
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                return Ok(true);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(false)
}

/// Writes to standard output and empties the buffer.
///
/// Runs on another thread, so that a slow reader (a pager) does not block the consumer's
/// heartbeats.
#[expect(
    clippy::disallowed_methods,
    reason = "the one write at a time is what the thread is for"
)]
async fn write(lines: &mut Vec<u8>) -> io::Result<()> {
    let bytes = std::mem::take(lines);
    let writing = tokio::task::spawn_blocking(move || (output::write(&bytes), bytes));
    let (written, mut bytes) = writing.await.map_err(io::Error::other)?;
    bytes.clear();
    *lines = bytes;
    written
}
