//! Asks a broker of the source the [`Question`]s that its fetch responses leave open.
//!
//! The requests have their own connection, so the other partitions are copied meanwhile.

use std::{ops::Range, sync::Arc, time::Duration};

use futures_util::future::join_all;
use odradek_connection::Connection;
use odradek_protocol::{
    LeaderEpoch,
    messages::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP},
    records::BatchHeader,
};
use tokio::{
    sync::{OwnedMutexGuard, mpsc},
    time::timeout,
};

use super::{
    attempt::{Attempt, Write},
    context::{Context, empty_at, is_first_copy},
    divergence,
    overlap::{self, Comparison},
    problem::{Failure, Problem, Setback},
    reader::{Isolation, Reader},
    routing::Leaders,
    rules::{self, Question, records_of},
};
use crate::replica::cuts::empty_mirror;

/// The most questions that wait. One that finds no room comes up again with the next response.
pub(super) const QUEUED_MAX: usize = 1024;

/// The most questions in flight. Their requests share one time limit.
const IN_FLIGHT_MAX: usize = 32;

/// An idle connection is closed after this time, because it has a share of the memory.
const IDLE_TIME_MAX: Duration = Duration::from_secs(5);

/// A question. Its partition is not fetched until it is dropped.
#[derive(Debug)]
pub(super) struct Inquiry {
    attempt: Attempt,
    question: Question,
    _pause: OwnedMutexGuard<()>,
}

impl Inquiry {
    /// `None` if the partition has an open question.
    pub(super) fn new(attempt: &Attempt, question: Question) -> Option<Self> {
        Some(Self {
            _pause: Arc::clone(&attempt.copy.inquiry).try_lock_owned().ok()?,
            attempt: attempt.clone(),
            question,
        })
    }

    async fn settle(self, context: &Arc<Context>, connection: &Result<Connection, Problem>) {
        let answered = match connection {
            Ok(connection) => self.answer(context, connection).await,
            Err(problem) => Err(problem.clone().into()),
        };
        if let Err(setback) = answered {
            context.set_back(&self.attempt.copy, setback);
        }
    }

    async fn answer(&self, context: &Arc<Context>, connection: &Connection) -> Result<(), Setback> {
        let reader = Reader {
            context,
            connection,
            name: &self.attempt.copy.name,
            epoch: self.attempt.asked.source_epoch,
        };
        match self.ask(context, &reader).await {
            Err(Setback::Fail(Failure::Diverged(at_most))) => {
                // The divergence stands even if the source stops answering.
                let found = Box::pin(divergence::shared_end(&self.attempt, &reader, at_most)).await;
                Err(Failure::Diverged(found.unwrap_or(at_most)).into())
            }
            answered => answered,
        }
    }

    async fn ask(&self, context: &Arc<Context>, reader: &Reader<'_>) -> Result<(), Setback> {
        let Attempt { copy, asked, .. } = &self.attempt;
        let connection = reader.connection;
        let name = reader.name;
        let epoch = reader.epoch;
        match self.question {
            Question::Range => {
                let start = reader.offset(EARLIEST_TIMESTAMP).await?;
                let end = reader.offset(LATEST_TIMESTAMP).await?;
                Leaders::ask(connection, &[name]).await?.of(name)?;
                let floor = rules::judge_range(asked, start, end)?;
                let skipped = self.check_skip(context, start)?;
                copy.state.lock().floor = floor;
                if !self.attempt.position.is_blank {
                    self.follow_deletion(context, start).await?;
                }
                if !skipped.is_empty() {
                    copy.state.lock().skipped = Some(skipped);
                    context.report.notify_one();
                }
            }
            Question::Batch(header) => {
                if !has_its_offsets(reader, &header).await? {
                    // Compaction may just have changed the batch.
                    return Err(Problem::Corrupt(asked.offset).into());
                }
                copy.state.lock().confirmed = Some(header);
            }
            Question::Divergence => {
                let (found, end) = reader.end_of_epoch(asked.last_epoch).await?;
                if found < asked.last_epoch || end < asked.offset {
                    return Err(Failure::Diverged(asked.offset).into());
                }
                copy.state.lock().validated_in = Some(epoch);
            }
            Question::Fork(at_most) => return Err(Failure::Diverged(at_most).into()),
            Question::Overlap => {
                let last = self.attempt.position.end - 1;
                let found = overlap::compare(&self.attempt, reader, last).await?;
                if found != Comparison::Equal
                    && name.topic_id.is_nil()
                    && copy.state.lock().was_missing
                {
                    return Err(Failure::Recreated.into());
                } else if found == Comparison::Different {
                    Leaders::ask(connection, &[name]).await?.of(name)?;
                    return Err(Failure::Diverged(asked.offset - 1).into());
                }
                copy.state.lock().is_compared = true;
            }
            Question::FinalGap(end) => self.bridge(context, reader, end).await?,
        }
        Ok(())
    }

    /// The source starts beyond the end of the copy. Without retention, a client has deleted the
    /// records between, as Kafka Streams does in repartition topics as soon as it has read them.
    /// Returns their offsets.
    fn check_skip(&self, context: &Context, log_start: i64) -> Result<Range<i64>, Failure> {
        let copy = &self.attempt.copy;
        let at = self.attempt.position;
        let image = context.local.metadata.image();
        let config = copy.partition.config();
        let has_retention = config.retention_ms.is_some() || config.retention_bytes.is_some();
        let end = match empty_at(&image, copy.key) {
            // It begins in the very segments that retention deletes next.
            _ if has_retention && is_first_copy(&image, copy.key) => log_start,
            // A first copy begins wherever the source does. A log whose records have all expired
            // can be blank too, but ends above 0.
            None if at.end == 0 => log_start,
            noted => at.end.max(noted.unwrap_or(0)),
        };
        if end < log_start && has_retention {
            return Err(Failure::BehindRetention { end, log_start });
        }
        Ok(end..log_start)
    }

    async fn follow_deletion(&self, context: &Context, log_start: i64) -> Result<(), Setback> {
        let partition = Arc::clone(&self.attempt.copy.partition);
        let at = self.attempt.position;
        // A cut must not be cancelled.
        let replicas = Arc::clone(&context.local.replicas);
        let cut =
            tokio::spawn(async move { empty_mirror(&replicas, &partition, at, log_start).await });
        let cut = cut.await.map_err(|lost| Problem::Local(lost.to_string()))?;
        cut.or_else(|error| self.attempt.refused(error))
    }

    /// Fills the offsets up to `end`, if the source has no batch for them.
    async fn bridge(
        &self,
        context: &Arc<Context>,
        reader: &Reader<'_>,
        end: i64,
    ) -> Result<(), Setback> {
        let Attempt { copy, asked, .. } = &self.attempt;
        let data = reader
            .fetch(asked.offset, 1, Isolation::Uncommitted)
            .await?;
        if !data.records.is_empty() || data.high_watermark != end {
            return Ok(());
        }
        drop(data);
        // Tiered records that arrive too late also give an empty response.
        let config = copy.partition.config();
        if !config.cleanup_compact || config.tiering.is_enabled {
            return Err(Problem::Withheld(asked.offset).into());
        }
        let mut epoch = reader.epoch;
        while asked.last_epoch.max(0) < epoch {
            match reader.end_of_epoch(epoch - 1).await? {
                (earlier, its_end) if end <= its_end && earlier < epoch => epoch = earlier,
                _ => break,
            }
        }
        Leaders::ask(reader.connection, &[reader.name])
            .await?
            .of(reader.name)?;
        let attempt = self.attempt.clone();
        let shared = Arc::clone(context);
        let epoch = LeaderEpoch(epoch);
        let write = move || attempt.write(&shared, Write::Bridge { end, epoch });
        let written = context.local.disk.run(write).await;
        written.map_err(|lost| Problem::Local(lost.to_string()).into())
    }
}

/// Whether the source's index finds this batch at its last offset, and no other batch overlaps it.
async fn has_its_offsets(reader: &Reader<'_>, header: &BatchHeader) -> Result<bool, Problem> {
    let found = batch_at(reader, header.last_offset()).await?;
    let next = batch_at(reader, header.next_offset()).await?;
    Ok(found == Some(*header) && next.is_none_or(|it| header.next_offset() <= it.base_offset))
}

async fn batch_at(reader: &Reader<'_>, offset: i64) -> Result<Option<BatchHeader>, Problem> {
    let data = reader.fetch(offset, 1, Isolation::Uncommitted).await?;
    Ok(BatchHeader::parse(&records_of(&data)).ok())
}

/// Settles the inquiries for `broker`, until the queue is closed.
pub(super) async fn run(context: &Arc<Context>, broker: i32, mut queue: mpsc::Receiver<Inquiry>) {
    let mut inquiries = Vec::new();
    let mut open = None;
    loop {
        match timeout(
            IDLE_TIME_MAX,
            queue.recv_many(&mut inquiries, IN_FLIGHT_MAX),
        )
        .await
        {
            Ok(0) => return,
            Ok(_) => {
                let link = context.reconnect(broker, open).await;
                let connection = link.clone().map(|it| it.connection);
                join_all(
                    inquiries
                        .drain(..)
                        .map(|it| it.settle(context, &connection)),
                )
                .await;
                open = link.ok();
            }
            Err(_) => open = None,
        }
    }
}
