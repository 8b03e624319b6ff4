//! Serves fetches below the local log start offset: downloads blocks (runs of batches) of remote
//! segments into the cache of remote reads.
//!
//! A fetch that misses that cache queues a [`BlockRequest`] for the block with its offset. This
//! loop downloads the block, queues the read-ahead, and wakes the fetches that wait.

use std::time::Duration;

use futures_util::{StreamExt, stream::FuturesUnordered};
use odradek_tier::{cut::apply, names::Kind, store::StoreError};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    Tier,
    problems::{TierError, Work},
};
use crate::replica::{
    Partition,
    cold_cache::{Admission, BlockRequest},
};

/// The most downloads at the same time.
const DOWNLOADS_MAX: usize = 16;

/// While the cache is full, a download that a fetch waits for retries this often, and for this
/// long.
const CACHE_FULL_RETRY_INTERVAL: Duration = Duration::from_millis(20);
const CACHE_FULL_WAIT_MAX: Duration = Duration::from_secs(2);

/// The status shows a failure for this long after the last download, because no later download may
/// come to clear it.
const FAILURE_SHOWN: Duration = Duration::from_mins(1);

pub(super) async fn run(tier: &Tier) {
    let cache = tier.replicas.cold();
    let mut running = FuturesUnordered::new();
    let mut expire_at = None;
    let mut clear_failure_at = None;
    loop {
        while running.len() < DOWNLOADS_MAX
            && let Some(wanted) = cache.begin_next()
        {
            running.push(serve(tier, wanted));
        }
        let now = Instant::now();
        tokio::select! {
            biased; // The simulation must be repeatable.
            () = sleep_until(expire_at.unwrap_or(now)), if expire_at.is_some() => {
                expire_at = cache.expire();
            }
            Some(()) = running.next() => {
                expire_at = expire_at.or_else(|| cache.expire());
                clear_failure_at = Some(Instant::now() + FAILURE_SHOWN);
            }
            () = cache.has_requests() => {}
            () = sleep_until(clear_failure_at.unwrap_or(now)), if clear_failure_at.is_some() => {
                tier.problems.clear(Work::Reads);
                clear_failure_at = None;
            }
        }
    }
}

async fn serve(tier: &Tier, wanted: BlockRequest) {
    let cache = tier.replicas.cold();
    let folder = wanted.place.0;
    let Ok(partition) = tier
        .replicas
        .replica_by_id(folder.topic_id, folder.partition)
    else {
        return cache.end(wanted, None);
    };
    let downloaded = download(tier, &partition, wanted).await;
    let is_lost = downloaded.as_ref().err().map(|error| match error {
        TierError::Store(error) => error.is_loss() || matches!(error, StoreError::TooNew(_)),
        error => matches!(error, TierError::NoUrl),
    });
    cache.end(wanted, is_lost);
    if is_lost == Some(true) {
        tier.losses.lock().suspect(folder, wanted.place.1);
    }
    if !matches!(downloaded, Ok(false)) {
        tier.note(Work::Reads, &downloaded);
    }
    // A second request for a block that is being downloaded ends at once, and must wake nobody.
    if matches!(downloaded, Ok(true)) || is_lost == Some(true) {
        partition.tier().history_has_arrived();
    }
}

/// Returns whether the block is new in the cache.
async fn download(
    tier: &Tier,
    partition: &Partition,
    wanted: BlockRequest,
) -> Result<bool, TierError> {
    let bucket = tier.bucket()?;
    let cache = tier.replicas.cold();
    let (folder, offset) = wanted.place;
    let pointer = partition.tier().pointer().filter(|it| it.start <= offset);
    let pointer = pointer.ok_or(TierError::Outdated)?;
    let object = bucket.find(&pointer, offset, i64::MIN).await?;
    let object = object.ok_or(TierError::Outdated)?;
    let index = bucket.index(folder, &object).await?;
    let key = folder.key(&object.id, Kind::Segment);
    let later = index.blocks_from(offset);
    let block = later
        .first()
        .ok_or_else(|| StoreError::Damaged(key.clone()))?;
    let before = index.blocks.iter().rev().nth(later.len());
    let offsets = offset.min(before.map_or(object.start, |it| it.end))..block.end;
    let deadline = Instant::now() + CACHE_FULL_WAIT_MAX;
    let permit = loop {
        match cache.admit(wanted, &offsets, block.len as u64) {
            Admission::Granted(permit) => break permit,
            Admission::NoRoom if wanted.ahead == 0 && Instant::now() < deadline => {
                sleep(CACHE_FULL_RETRY_INTERVAL).await;
            }
            Admission::Known(is_there) => return Ok(is_there),
            Admission::NoRoom => return Ok(false),
        }
    };
    if 1 < wanted.ahead {
        let place = (folder, block.end);
        let ahead = wanted.ahead - 1;
        cache.request(BlockRequest {
            place,
            ahead,
            ..wanted
        });
    }
    let read = bucket.block(&key, block).await;
    let content = read.as_ref().ok().map(|bytes| {
        (
            apply::batches(&pointer, bytes.clone()),
            apply::index(&pointer, &index, bytes),
        )
    });
    cache.fill((folder, block.end), permit, content);
    tier.counters.downloaded_bytes.inc_by(read?.len() as u64);
    Ok(true)
}
