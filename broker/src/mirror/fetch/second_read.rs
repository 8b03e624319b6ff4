//! Verifies a compacted mirror partition: reads its whole log from the source cluster a second
//! time, and compares each key's last value with the local log. This is due after the initial sync,
//! and after a *gap*, a range of offsets that compaction removed before they were fetched.
//!
//! Each replica of the source compacts at its own pace. So the mirror may fetch an old value from
//! one leader, and miss its tombstone at the next leader, however little time has passed.
//!
//! **Invariant:** a difference counts only if two reads find it, because a read can miss a
//! tombstone in the same way.

use std::{collections::BTreeMap, fmt::Display, sync::Arc, time::Duration};

use odradek_protocol::{
    ErrorCode,
    messages::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP},
};
use odradek_storage::read::{Located, ReadRequest};
use tokio::time::{Instant, sleep};

use super::{
    context::{Context, PartitionCopy, is_verified},
    last_values::{Chunk, LastValues, Side},
    problem::{CopyFailure, Problem},
    reader::{Isolation, Reader},
    rules::records_of,
};
use crate::{mirror::source::FetchLink, replica::Partition};

/// The bytes that one disk job decodes.
const CHUNK_BYTES: i32 = 1 << 20;

/// A key takes up to 64 bytes in a hash table. The table may be half as large as the memory of the
/// fetchers.
const FETCHER_BYTES_PER_KEY: usize = 128;

/// A read is given up if the copy stands still for this long before it reaches the same offset.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(10);

const CATCH_UP_POLL: Duration = Duration::from_millis(20);

/// Reads the partitions that need it, one at a time. Runs until it is dropped.
pub(super) async fn run(context: &Context) {
    loop {
        sleep(context.local.config.mirror.sync_interval).await;
        // A broker that cannot be reached is tried once in each round.
        let mut connections = BTreeMap::<i32, Result<FetchLink, Problem>>::new();
        for copy in context.copies() {
            let leader = *copy.leader.lock();
            let Some((broker, epoch)) = leader.filter(|_| is_due(context, &copy)) else {
                continue;
            };
            let _turn = context.local.second_read.lock().await;
            let connection = match connections.remove(&broker).transpose() {
                Ok(open) => context.reconnect(broker, open).await,
                Err(problem) => Err(problem),
            };
            let verified = match connections.entry(broker).or_insert(connection) {
                Ok(FetchLink { connection, .. }) => {
                    let reader = Reader {
                        context,
                        connection,
                        name: &copy.name,
                        epoch,
                    };
                    verify(&reader, &copy).await
                }
                Err(problem) => Err(problem.clone()),
            };
            copy.state.lock().second_read_problem = verified.err();
        }
    }
}

fn is_due(context: &Context, copy: &PartitionCopy) -> bool {
    let is_needed = !is_verified(&context.local.metadata.image(), &copy.partition);
    let high_watermark = copy.partition.high_watermark();
    let mut state = copy.state.lock();
    let is_due = (is_needed || state.has_unverified_gap())
        && state.caught_up_at().is_some()
        && !state.is_verified(high_watermark);
    state.second_read_problem.take_if(|_| !is_due);
    is_due
}

async fn verify(reader: &Reader<'_>, copy: &PartitionCopy) -> Result<(), Problem> {
    // A new seed rules out a collision of hashes, but its passes may find another offset first.
    let mut last = None;
    let gaps = copy.state.lock().gaps();
    for seed in [0, 1, 1] {
        let Some(offset) = difference(reader, &copy.partition, seed).await? else {
            let mut state = copy.state.lock();
            state.has_second_read = state.gaps() == gaps;
            reader.context.report.notify_one();
            break;
        };
        if last.replace(offset) == Some(offset) {
            reader
                .context
                .record_error(copy, CopyFailure::Differs(offset));
            break;
        }
    }
    Ok(())
}

/// An offset at which the two logs differ.
async fn difference(
    reader: &Reader<'_>,
    partition: &Arc<Partition>,
    seed: u8,
) -> Result<Option<i64>, Problem> {
    let keys_max = reader.context.local.config.memory.replica_fetchers / FETCHER_BYTES_PER_KEY;
    let mut pass = Some(LastValues::new(seed, keys_max));
    while let Some(values) = pass {
        let (mut values, end) = read_source(reader, values).await?;
        values.end_source(end);
        // Each transaction below `end` has its marker below the high watermark of this moment.
        catch_up(partition, reader.offset(LATEST_TIMESTAMP).await?).await?;
        let values = read_copy(reader.context, partition, values).await?;
        let start = reader
            .offset(EARLIEST_TIMESTAMP)
            .await?
            .max(partition.log_start());
        let unfinished_transaction =
            Some(partition.last_stable()).filter(|it| start.max(*it) < end);
        if let Some(offset) = unfinished_transaction.or_else(|| values.difference(start)) {
            return Ok(Some(offset));
        }
        pass = values.next_pass();
    }
    Ok(None)
}

/// Reads up to the newest last stable offset, and returns it. An older one would not do: compaction
/// may have removed records below it because of records above it.
async fn read_source(
    reader: &Reader<'_>,
    mut values: LastValues,
) -> Result<(LastValues, i64), Problem> {
    let mut offset = reader.offset(EARLIEST_TIMESTAMP).await?;
    loop {
        let max_bytes = reader.context.wait_for_throttle().await.min(CHUNK_BYTES);
        let data = match reader.fetch(offset, max_bytes, Isolation::Committed).await {
            // Retention has overtaken the read. The comparison ignores the records below the start.
            Err(problem @ Problem::Refused(ErrorCode::OffsetOutOfRange)) => {
                let start = reader.offset(EARLIEST_TIMESTAMP).await?;
                offset = (offset < start).then_some(start).ok_or(problem)?;
                continue;
            }
            data => data?,
        };
        let aborted = data.aborted_transactions.as_deref().unwrap_or_default();
        let chunk = Chunk {
            records: records_of(&data),
            aborted: aborted
                .iter()
                .map(|it| (it.first_offset, it.producer_id))
                .collect(),
        };
        let job = move || {
            values
                .read(Side::Source, offset, chunk)
                .map(|next| (values, next))
        };
        let read = reader.context.local.disk.run(job).await.map_err(local)?;
        let (read, next) = read.ok_or(Problem::Corrupt(offset))?;
        if next == offset || data.last_stable_offset <= next {
            return Ok((read, next.max(data.last_stable_offset)));
        }
        values = read;
        offset = next;
    }
}

/// Waits until our high watermark reaches `end`.
async fn catch_up(partition: &Partition, end: i64) -> Result<(), Problem> {
    let mut reached = partition.high_watermark();
    let mut since = Instant::now();
    while reached < end {
        if reached < partition.high_watermark() {
            reached = partition.high_watermark();
            since = Instant::now();
        } else if CATCH_UP_TIME_MAX < since.elapsed() {
            return Err(local("the copy is too far behind"));
        }
        sleep(CATCH_UP_POLL).await;
    }
    Ok(())
}

async fn read_copy(
    context: &Context,
    partition: &Arc<Partition>,
    mut values: LastValues,
) -> Result<LastValues, Problem> {
    let mut offset = partition.log_start();
    loop {
        offset = offset.max(partition.log_start());
        let partition = Arc::clone(partition);
        let end = partition.last_stable();
        let job = move || {
            let next = values.read(Side::Copy, offset, read_chunk(&partition, offset, end)?);
            next.map(|next| (values, next))
                .ok_or_else(|| local("a batch is corrupt"))
        };
        let (read, next) = context.local.disk.run(job).await.map_err(local)??;
        if next == offset || end <= next {
            return Ok(read);
        }
        values = read;
        offset = next;
    }
}

/// Reads batches of the local log from `offset` on, with their aborted transactions. Blocks.
pub(super) fn read_chunk(
    partition: &Partition,
    offset: i64,
    upper_offset: i64,
) -> Result<Chunk, Problem> {
    let request = ReadRequest {
        offset,
        upper_offset,
        max_bytes: CHUNK_BYTES as u32,
        at_least_one: true,
    };
    let view = partition.view();
    let (records, aborted) = loop {
        let slice = match view.locate_on_disk(&request).map_err(local)? {
            Located::Slice(slice) => slice,
            Located::Empty => break (Vec::new(), Vec::new()),
            Located::NeedsDisk | Located::OutOfRange => {
                return Err(local("the log start has moved"));
            }
        };
        let mut records = vec![0; slice.len as usize];
        slice
            .file
            .read_exact_at(&mut records, slice.position)
            .map_err(local)?;
        let aborted =
            view.aborted_transactions(&(offset..slice.end_offset.unwrap_or(upper_offset)));
        if view.holds(&slice) {
            break (records, aborted);
        }
    };
    Ok(Chunk {
        records: records.into(),
        aborted: aborted
            .iter()
            .map(|it| (it.first_offset, it.producer_id))
            .collect(),
    })
}

fn local(cause: impl Display) -> Problem {
    Problem::Local(format!(
        "cannot compare the copy with a second read: {cause}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::retention_race::{self, END};

    #[tokio::test]
    async fn a_chunk_names_its_aborted_transaction_while_its_segment_is_deleted() {
        retention_race::sweep("", async |broker| {
            let Ok(chunk) = read_chunk(&broker.partition("t", 0), 0, END) else {
                return false;
            };
            assert_eq!(chunk.aborted.len(), 1);
            !chunk.records.is_empty()
        })
        .await;
    }
}
