//! Downloads the newest records of each partition's backup, to compute the [consistent
//! cut](odradek_tier::cut) of a restore.
//!
//! The backups of partitions end at different times. The cut lists the transactions to abort and
//! the offset commits to drop, so that the restored partitions agree with each other.
//!
//! The result depends only on the checkpoint (the metadata snapshot that is restored) and its
//! objects, so every controller computes the same.

use std::{collections::BTreeSet, pin::pin};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use odradek_metadata::{
    MetadataImage,
    decide::tier::restore::{Cut, TRANSACTIONS_TOPIC},
};
use odradek_protocol::messages::alter_tier::TailObject;
use odradek_storage::{history::HistoryState, producer_state::ProducerLimits};
use odradek_tier::{
    cut::{
        OFFSETS_TOPIC, decide,
        scan::{Scan, Scans},
        window::Window,
    },
    formats::{checkpoint::Checkpoint, manifest::Entry, segment::BLOCK_BYTES, tail::Chunk},
    names::{self, Folder, Kind},
};

use crate::tier::{Tier, problems::TierError, stored};

/// The memory for one tail, a backup object with the newest records of many partitions.
const TAIL_BYTES: usize = 20 << 20;

/// The cut for a checkpoint with this metadata.
pub(in crate::tier) async fn find(
    tier: &Tier,
    checkpoint: &Checkpoint,
    image: &MetadataImage,
) -> Result<Cut, TierError> {
    let mut cut = Cut::default();
    if !checkpoint.is_complete {
        return Ok(cut);
    }
    if [OFFSETS_TOPIC, TRANSACTIONS_TOPIC]
        .iter()
        .any(|it| image.topic(it).is_some())
    {
        let mut window = Window::new(checkpoint, image);
        let mut scans = scan(tier, &window, image).await?;
        let open_ms = scans.values().filter_map(Scan::oldest_open_ms).min();
        if window.widen(open_ms, scans.values().any(Scan::has_loss)) {
            scans.clear();
            scans = scan(tier, &window, image).await?;
        }
        cut = decide::cut(&window, &scans);
    }
    let (complete_ms, lagging) = checkpoint.completeness(image);
    cut.complete_ms = complete_ms.unwrap_or(0);
    cut.notes.extend(lagging.iter().map(ToString::to_string));
    Ok(cut)
}

async fn scan(tier: &Tier, window: &Window<'_>, image: &MetadataImage) -> Result<Scans, TierError> {
    let folders: Vec<_> = window.partitions().map(|it| it.1).collect();
    let each = stream::iter(folders).map(|it| scan_objects(tier, window, it));
    let mut scans: Scans = each
        .buffered(tier.transfers_max(BLOCK_BYTES))
        .try_collect()
        .await?;
    let needed = scans.iter().filter(|it| it.1.needs_batches());
    let needed: BTreeSet<_> = needed.map(|it| *it.0).collect();
    let tails = image.tier.tails_from(0);
    let reads: Vec<_> = tails
        .map(|it| read_tail(tier, image, it, &needed))
        .collect();
    let mut reads = pin!(stream::iter(reads).buffered(tier.transfers_max(TAIL_BYTES)));
    while let Some((upload_ms, chunks)) = reads.try_next().await? {
        for (chunk, block) in chunks {
            match (scans.get_mut(&chunk.folder()), block) {
                (Some(scan), Some(block)) => scan.read(window, chunk.start, block, upload_ms),
                (Some(scan), None) => scan.skip(chunk.start..chunk.block.end),
                (None, _) => {}
            }
        }
    }
    Ok(scans)
}

/// Checks that the old segment objects exist, and reads the recent ones.
async fn scan_objects(
    tier: &Tier,
    window: &Window<'_>,
    folder: Folder,
) -> Result<(Folder, Scan), TierError> {
    let bucket = tier.bucket()?;
    let mut scan = Scan::new(window, folder);
    let named = tier.unless_lost(|| bucket.named(scan.pointer())).await?;
    let objects = named.unwrap_or_default().objects;
    let first = objects
        .iter()
        .position(|it| scan.needs_object(window, it.created_ms));
    let (old, recent) = objects.split_at(first.unwrap_or(objects.len()));
    skip_objects(tier, folder, old, &mut scan).await?;
    for object in recent {
        let Some(index) = tier.unless_lost(|| bucket.index(folder, object)).await? else {
            continue;
        };
        let key = folder.key(&object.id, Kind::Segment);
        let mut start = object.start;
        for block in &index.blocks {
            if let Some(bytes) = tier.unless_lost(|| bucket.block(&key, block)).await? {
                tier.counters.downloaded_bytes.inc_by(bytes.len() as u64);
                scan.read(window, start, bytes, object.created_ms);
            }
            start = block.end;
        }
    }
    Ok((folder, scan))
}

async fn skip_objects(
    tier: &Tier,
    folder: Folder,
    objects: &[Entry],
    scan: &mut Scan,
) -> Result<(), TierError> {
    let (bucket, Some(last)) = (tier.bucket()?, objects.last()) else {
        return Ok(());
    };
    let listed = bucket.store().list(&folder.to_string()).await?.objects;
    let listed = listed
        .iter()
        .filter_map(|it| Some((names::parse(&it.name)?.unique, it.size)));
    let listed: BTreeSet<_> = listed.collect();
    let is_whole = |it: &Entry| {
        let sizes = (it.id.unique, it.state_range().end)..=(it.id.unique, u64::MAX);
        listed.range(sizes).next().is_some()
    };
    for object in objects.iter().filter(|it| is_whole(it)) {
        scan.skip(object.start..object.end);
    }
    if scan.needs_batches()
        && let Some(state) = tier.unless_lost(|| bucket.state(folder, last)).await?
        && let Some(state) = HistoryState::decode(&state.history_state, ProducerLimits::default())
    {
        for producer in state.producers() {
            if 0 <= producer.coordinator_epoch || producer.transaction_start.is_some() {
                scan.inherit(
                    producer.producer_id,
                    producer.transaction_start,
                    last.created_ms,
                );
            }
        }
    }
    Ok(())
}

/// The upload time of a tail, and its intact chunks that are still part of the backup. Only the
/// chunks of `needed` partitions come with their batches.
async fn read_tail(
    tier: &Tier,
    image: &MetadataImage,
    (number, tail): (i64, &TailObject),
    needed: &BTreeSet<Folder>,
) -> Result<(i64, Vec<(Chunk, Option<Bytes>)>), TierError> {
    let bucket = tier.bucket()?;
    let key = names::tail(&tail.id);
    let index = tier
        .unless_lost(|| bucket.tail_index(tail))
        .await?
        .unwrap_or_default();
    let counts = |chunk: &&Chunk| {
        let pointer = image.tier.pointer(chunk.topic_id, chunk.partition);
        let first = pointer
            .filter(|it| it.end < chunk.block.end)
            .and_then(|it| it.first_tail());
        first.is_some_and(|it| it <= number)
    };
    let (wanted, others): (Vec<_>, Vec<_>) = index
        .chunks
        .iter()
        .filter(counts)
        .partition(|it| needed.contains(&it.folder()));
    let mut chunks: Vec<_> = others.into_iter().map(|it| (it.clone(), None)).collect();
    if let Some((first, last)) = wanted.first().zip(wanted.last()) {
        let span = first.block.range().start..last.block.range().end;
        let read = tier.unless_lost(|| bucket.store().read(&key, Some(span.clone())));
        let bytes = read.await?.unwrap_or_default();
        tier.counters.downloaded_bytes.inc_by(bytes.len() as u64);
        for &chunk in &wanted {
            let block = stored::block_in_span(tier, &key, span.start, &bytes, &chunk.block).await?;
            chunks.extend(block.map(|it| (chunk.clone(), Some(it))));
        }
    }
    Ok((tail.created_ms, chunks))
}
