//! Finds offsets by timestamp in remote segments, for ListOffsets and for share groups.
//!
//! The manifest (a partition's list of objects) has the largest timestamp of each object, and an
//! object's index has that of each block of batches. So a search usually downloads one block.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use odradek_metadata::tier_records::Pointer;
use odradek_protocol::{ErrorCode, Offset, records::Batches};
use odradek_storage::timestamps::{TimestampOffset, TimestampQuery, record_in};
use odradek_tier::{bucket::folder_of, names::Kind};
use tokio::{sync::oneshot, time::timeout};

use super::{
    Tier,
    problems::{TierError, Work},
};
use crate::replica::Partition;

/// The most searches that run, and the most that wait in the queue. Others wait as futures.
pub(super) const QUEUE_MAX: usize = 8;

/// A search in the remote segments of one partition.
#[derive(Debug)]
pub(super) struct Search {
    pointer: Arc<Pointer>,
    /// The earliest time that is wanted.
    timestamp: i64,
    /// Whether the first record with the largest timestamp is wanted.
    wants_largest: bool,
    reply: oneshot::Sender<Result<Option<TimestampOffset>, TierError>>,
}

impl Tier {
    /// Extends a search of the local log, which found `local`, to the remote segments. The local
    /// search must come first: local retention could otherwise delete the record between the two
    /// searches. Cancellation safe.
    pub(crate) async fn search_history(
        &self,
        partition: &Partition,
        query: TimestampQuery,
        local: Option<TimestampOffset>,
        time_max: Duration,
    ) -> Result<Option<TimestampOffset>, ErrorCode> {
        let (timestamp, wants_largest) = match query {
            TimestampQuery::AtOrAfter(timestamp) => (timestamp, false),
            TimestampQuery::MaxTimestamp => (local.map_or(0, |it| it.timestamp), true),
            _ => return Ok(local),
        };
        let pointer = partition
            .tier()
            .pointer()
            .filter(|it| timestamp <= it.max_timestamp);
        let Some(pointer) = pointer.filter(|_| partition.tier().is_cold(partition.log_start()))
        else {
            return Ok(local);
        };
        let (reply, answer) = oneshot::channel();
        let search = Search {
            pointer,
            timestamp,
            wants_largest,
            reply,
        };
        let searched = async {
            self.searches.send(search).await.ok()?;
            answer.await.ok()?.ok()
        };
        let searched = timeout(time_max, searched)
            .await
            .map_err(|_| ErrorCode::RequestTimedOut)?;
        let cold = searched.ok_or(ErrorCode::KafkaStorageError)?;
        let rank =
            |it: &TimestampOffset| (if wants_largest { -it.timestamp } else { 0 }, it.offset);
        Ok(cold.into_iter().chain(local).min_by_key(rank))
    }
}

pub(super) async fn run(tier: &Tier) {
    let Some(mut queue) = tier.search_queue.lock().take() else {
        return;
    };
    let searches = stream::poll_fn(|context| queue.poll_recv(context));
    let answer = |search: Search| async move {
        let Search {
            pointer,
            timestamp,
            wants_largest,
            mut reply,
        } = search;
        tokio::select! {
            biased; // A client that is gone needs no request.
            () = reply.closed() => {}
            found = find(tier, &pointer, timestamp, wants_largest) => {
                tier.note(Work::Reads, &found);
                let _ = reply.send(found);
            }
        }
    };
    searches.for_each_concurrent(QUEUE_MAX, answer).await;
}

async fn find(
    tier: &Tier,
    pointer: &Pointer,
    mut timestamp: i64,
    wants_largest: bool,
) -> Result<Option<TimestampOffset>, TierError> {
    let bucket = tier.bucket()?;
    let folder = folder_of(pointer);
    if wants_largest {
        let objects = bucket.named(pointer).await?.objects;
        timestamp = objects
            .iter()
            .map(|it| it.max_timestamp)
            .fold(timestamp, i64::max);
    }
    let mut next = pointer.start;
    // The matching record of an object may be below the log start offset.
    while let Some(object) = bucket.find(pointer, next, timestamp).await? {
        let index = bucket.index(folder, &object).await?;
        let key = folder.key(&object.id, Kind::Segment);
        for block in index.blocks_from(next) {
            if block.max_timestamp < timestamp {
                continue;
            }
            let bytes = bucket.block(&key, block).await?;
            tier.counters.downloaded_bytes.inc_by(bytes.len() as u64);
            let batches = Batches::new(bytes).map_while(Result::ok);
            let mut batches = batches.filter(|it| timestamp <= it.header().max_timestamp);
            if let Some(found) = batches.find_map(|it| record_in(&it, timestamp, Offset(next))) {
                return Ok(Some(found));
            }
        }
        next = object.end;
    }
    Ok(None)
}
