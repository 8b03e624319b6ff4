//! Sends more requests to a mirror's source cluster when a fetch response alone does not say how a
//! partition continues: after `OFFSET_OUT_OF_RANGE`, at offsets that compaction has removed, or if
//! the logs may have diverged. [`FollowUp`] lists the cases.
//!
//! The requests have their own connection, so the other partitions are fetched meanwhile.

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
    problem::{CopyError, CopyFailure, Problem},
    reader::{Isolation, Reader},
    routing::Leaders,
    rules::{self, FollowUp, records_of},
};
use crate::replica::{MirrorError, cuts::empty_mirror};

/// The capacity of the queue. A follow-up that does not fit is raised again by a later fetch.
pub(super) const QUEUED_MAX: usize = 1024;

/// The most follow-ups in flight. Their requests share one time limit.
const IN_FLIGHT_MAX: usize = 32;

/// An idle connection is closed after this time, because it takes a share of the fetch memory.
const IDLE_TIME_MAX: Duration = Duration::from_secs(5);

/// A queued or running follow-up. Its partition is not fetched until this is dropped.
#[derive(Debug)]
pub(super) struct PendingFollowUp {
    attempt: Attempt,
    kind: FollowUp,
    _pause: OwnedMutexGuard<()>,
}

impl PendingFollowUp {
    /// `None` if the partition already has a follow-up.
    pub(super) fn new(attempt: &Attempt, kind: FollowUp) -> Option<Self> {
        Some(Self {
            _pause: Arc::clone(&attempt.copy.follow_up_lock)
                .try_lock_owned()
                .ok()?,
            attempt: attempt.clone(),
            kind,
        })
    }

    async fn run(self, context: &Arc<Context>, connection: &Result<Connection, Problem>) {
        let answered = match connection {
            Ok(connection) => self.resolve(context, connection).await,
            Err(problem) => Err(problem.clone().into()),
        };
        if let Err(error) = answered {
            context.record_error(&self.attempt.copy, error);
        }
    }

    async fn resolve(
        &self,
        context: &Arc<Context>,
        connection: &Connection,
    ) -> Result<(), CopyError> {
        let reader = Reader {
            context,
            connection,
            name: &self.attempt.copy.name,
            epoch: self.attempt.requested.source_epoch,
        };
        match self.send_requests(context, &reader).await {
            Err(CopyError::Fail(CopyFailure::Diverged(at_most))) => {
                // The divergence stands even if the source stops answering.
                let found = Box::pin(divergence::find(&self.attempt, &reader, at_most)).await;
                Err(CopyFailure::Diverged(found.unwrap_or(at_most)).into())
            }
            answered => answered,
        }
    }

    async fn send_requests(
        &self,
        context: &Arc<Context>,
        reader: &Reader<'_>,
    ) -> Result<(), CopyError> {
        let Attempt {
            copy, requested, ..
        } = &self.attempt;
        let connection = reader.connection;
        let name = reader.name;
        let epoch = reader.epoch;
        match self.kind {
            FollowUp::OffsetOutOfRange => {
                let start = reader.offset(EARLIEST_TIMESTAMP).await?;
                let end = reader.offset(LATEST_TIMESTAMP).await?;
                Leaders::ask(connection, &[name]).await?.of(name)?;
                let source_start = rules::decide_out_of_range(requested, start, end)?;
                let skipped = self.check_skip(context, start)?;
                copy.state.lock().source_start = source_start;
                if !self.attempt.position.is_blank {
                    self.follow_deletion(context, start).await?;
                }
                if !skipped.is_empty() {
                    copy.state.lock().skipped = Some(skipped);
                    context.report.notify_one();
                }
            }
            FollowUp::ConfirmBatch(header) => {
                if !confirms_offsets(reader, &header).await? {
                    // Compaction may just have changed the batch.
                    return Err(Problem::Corrupt(requested.offset).into());
                }
                copy.state.lock().confirmed = Some(header);
            }
            FollowUp::ValidateEpoch => {
                let (found, end) = reader.end_of_epoch(requested.last_epoch).await?;
                if found < requested.last_epoch || end < requested.offset {
                    return Err(CopyFailure::Diverged(requested.offset).into());
                }
                copy.state.lock().validated_in = Some(epoch);
            }
            FollowUp::FindDivergence(at_most) => return Err(CopyFailure::Diverged(at_most).into()),
            FollowUp::CompareLastBatch => {
                let last = self.attempt.position.end - 1;
                let found = overlap::compare(&self.attempt, reader, last).await?;
                if found != Comparison::Equal
                    && name.topic_id.is_nil()
                    && copy.state.lock().was_missing
                {
                    return Err(CopyFailure::Recreated.into());
                } else if found == Comparison::Different {
                    Leaders::ask(connection, &[name]).await?.of(name)?;
                    return Err(CopyFailure::Diverged(requested.offset - 1).into());
                }
                copy.state.lock().is_compared = true;
            }
            FollowUp::TrailingGap(end) => self.bridge(context, reader, end).await?,
        }
        Ok(())
    }

    /// Returns the offsets to skip because the source's log start is beyond our log end. Fails if
    /// retention may have deleted them. Without retention, a client has used DeleteRecords, as
    /// Kafka Streams does in repartition topics as soon as it has read them.
    fn check_skip(&self, context: &Context, log_start: i64) -> Result<Range<i64>, CopyFailure> {
        let copy = &self.attempt.copy;
        let at = self.attempt.position;
        let image = context.local.metadata.image();
        let config = copy.partition.config();
        let has_retention = config.retention_ms.is_some() || config.retention_bytes.is_some();
        let end = match empty_at(&image, copy.key) {
            // An initial sync begins in the very segments that retention deletes next.
            _ if has_retention && is_first_copy(&image, copy.key) => log_start,
            // A first copy begins wherever the source does. A log whose records have all expired
            // can be blank too, but ends above 0.
            None if at.end == 0 => log_start,
            noted => at.end.max(noted.unwrap_or(0)),
        };
        if end < log_start && has_retention {
            return Err(CopyFailure::BehindRetention { end, log_start });
        }
        Ok(end..log_start)
    }

    /// Empties the local log, so that it continues at the source's `log_start`.
    async fn follow_deletion(&self, context: &Context, log_start: i64) -> Result<(), CopyError> {
        let partition = Arc::clone(&self.attempt.copy.partition);
        let at = self.attempt.position;
        // The deletion must not be cancelled halfway.
        let replicas = Arc::clone(&context.local.replicas);
        let cut =
            tokio::spawn(async move { empty_mirror(&replicas, &partition, at, log_start).await });
        let cut = cut.await.map_err(|lost| Problem::Local(lost.to_string()))?;
        match cut {
            Err(MirrorError::BehindStart { .. }) => Err(Problem::HistoryExpires.into()),
            cut => cut.or_else(|error| self.attempt.refused(error)),
        }
    }

    /// Appends an empty batch up to `end`, if compaction has left the source no batch before it.
    async fn bridge(
        &self,
        context: &Arc<Context>,
        reader: &Reader<'_>,
        end: i64,
    ) -> Result<(), CopyError> {
        let Attempt {
            copy, requested, ..
        } = &self.attempt;
        let data = reader
            .fetch(requested.offset, 1, Isolation::Uncommitted)
            .await?;
        if !data.records.is_empty() || data.high_watermark != end {
            return Ok(());
        }
        drop(data);
        // Tiered records that arrive too late also give an empty response.
        let config = copy.partition.config();
        if !config.cleanup_compact || config.tiering.is_enabled {
            return Err(Problem::Withheld(requested.offset).into());
        }
        let mut epoch = reader.epoch;
        while requested.last_epoch.max(0) < epoch {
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
async fn confirms_offsets(reader: &Reader<'_>, header: &BatchHeader) -> Result<bool, Problem> {
    let found = batch_at(reader, header.last_offset()).await?;
    let next = batch_at(reader, header.next_offset()).await?;
    Ok(found == Some(*header) && next.is_none_or(|it| header.next_offset() <= it.base_offset))
}

async fn batch_at(reader: &Reader<'_>, offset: i64) -> Result<Option<BatchHeader>, Problem> {
    let data = reader.fetch(offset, 1, Isolation::Uncommitted).await?;
    Ok(BatchHeader::parse(&records_of(&data)).ok())
}

/// Runs the follow-ups for the source's `broker`, until the queue is closed.
pub(super) async fn run(
    context: &Arc<Context>,
    broker: i32,
    mut queue: mpsc::Receiver<PendingFollowUp>,
) {
    let mut follow_ups = Vec::new();
    let mut open = None;
    loop {
        match timeout(
            IDLE_TIME_MAX,
            queue.recv_many(&mut follow_ups, IN_FLIGHT_MAX),
        )
        .await
        {
            Ok(0) => return,
            Ok(_) => {
                let link = context.reconnect(broker, open).await;
                let connection = link.clone().map(|it| it.connection);
                join_all(follow_ups.drain(..).map(|it| it.run(context, &connection))).await;
                open = link.ok();
            }
            Err(_) => open = None,
        }
    }
}
