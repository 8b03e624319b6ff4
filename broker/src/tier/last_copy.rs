//! Repairs a corrupt local log from the bucket, if the scrub (the background check of checksums)
//! has found no other replica with the records.
//!
//! Corrupt batches are overwritten in place if the bucket's batches fit. Otherwise a new segment
//! fills the offset gap, or replaces the corrupt segment.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::{
    LeaderEpoch,
    records::{
        BatchRecords, Batches, RecordBatch,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};
use odradek_replication::ReplicaState;
use odradek_storage::{
    error::LogError,
    history::HistoryState,
    producer_state::ProducerLimits,
    restored::{Aborted, RestoredSegment},
    scrub::Finding,
};
use odradek_tier::{bucket::folder_of, cut::apply};
use tokio::time::sleep;

use super::{
    Tier,
    problems::{TierError, Work},
    stored::Blocks,
};
use crate::replica::{Partition, WriterKind, cuts::compact_again_from};

/// The repair of one log. Compaction leaves the log alone meanwhile.
struct Repair<'a> {
    tier: &'a Tier,
    image: &'a MetadataImage,
    pointer: Pointer,
    partition: &'a Arc<Partition>,
}

/// The aborted transactions among consecutive batches.
#[derive(Default)]
struct Transactions {
    /// The first offset of each producer's open transaction.
    open: BTreeMap<i64, i64>,
    aborted: Vec<Aborted>,
    /// The end of the segment objects, and the transactions that are open there.
    inherited: (i64, BTreeMap<i64, i64>),
}

pub(super) async fn run(tier: &Tier) {
    loop {
        sleep(tier.tick()).await;
        let mut result = Ok(());
        for partition in &tier.replicas.online() {
            if let Some(offset) = partition.state(ReplicaState::wanted_from_bucket)
                && partition.cleaning().take()
            {
                let image = &*tier.metadata.image();
                let pointer = image
                    .tier
                    .pointer_or_new(partition.identity().topic_id, partition.index());
                let repair = Repair {
                    tier,
                    image,
                    pointer,
                    partition,
                };
                result = result.and(Box::pin(repair.at(offset)).await);
            }
        }
        tier.note(Work::Repair, &result);
    }
}

impl Drop for Repair<'_> {
    fn drop(&mut self) {
        self.partition.cleaning().release();
    }
}

impl Repair<'_> {
    /// Repairs the log at `offset`, or tells the replica that the bucket lacks these records too.
    /// Fails if the store or the disk does.
    async fn at(&self, offset: i64) -> Result<(), TierError> {
        let partition = self.partition;
        let view = self.partition.view();
        let lost_end = if self.patch(offset).await? {
            None
        } else if let Some(offsets) = view.restorable(offset) {
            self.restore_tombstones(&offsets).await?;
            self.restore(offsets).await?
        } else {
            Some(offset + 1)
        };
        if let Some(end) = lost_end {
            partition.update(|it| it.bucket_has_lost(offset..end.max(offset + 1)));
        } else {
            partition.update(|it| it.bucket_has_answered(view));
            let partition = partition.identity();
            tracing::warn!(%partition, offset, "scrub: repaired from the bucket");
        }
        Ok(())
    }

    fn batches(&self, block: bytes::Bytes) -> Vec<RecordBatch> {
        Batches::new(apply::batches(&self.pointer, block))
            .map_while(Result::ok)
            .collect()
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, TierError> {
        let partition = Arc::clone(self.partition);
        let done = self.tier.disk.upkeep(move || job(&partition)).await;
        Ok(done.map_err(|_| TierError::Outdated)??)
    }

    /// Overwrites corrupt batches in place. Returns whether the corruption at `offset` is gone.
    async fn patch(&self, offset: i64) -> Result<bool, TierError> {
        if offset < self.partition.local_start().0 {
            return Ok(false);
        }
        let mut range = match self
            .on_disk(move |it| Ok(it.view().diagnose(offset)))
            .await?
        {
            Ok(None) => return Ok(true),
            Ok(Some(Finding::Corrupt(range))) => range,
            Ok(Some(_)) | Err(_) => return Ok(false),
        };
        let mut blocks = Blocks::new(self.tier, self.image, &self.pointer, range.offsets().start);
        while let Some(block) = blocks.next().await? {
            let mut batches = self.batches(block.bytes);
            let fits = block.offsets.start <= range.offsets().start;
            batches.retain(|it| range.offsets().start <= it.header().base_offset);
            let patch =
                move |it: &Partition| Ok((fits && it.scrub().patch(&mut range, &batches)?, range));
            let is_patched;
            (is_patched, range) = self.on_disk(patch).await?;
            if !is_patched || range.is_repaired() {
                return Ok(is_patched);
            }
        }
        Ok(false)
    }

    /// The bucket may have a value in `offsets` whose tombstone compaction has removed from this
    /// log. So the later segments are restored first, newest first, and are compacted again.
    async fn restore_tombstones(&self, offsets: &Range<i64>) -> Result<(), TierError> {
        let view = self.partition.view();
        if !self.partition.tier().was_compacted() {
            return Ok(());
        }
        if !compact_again_from(&self.tier.replicas, self.partition, offsets.start).await {
            return Err(TierError::Checkpoints);
        }
        let later =
            std::iter::successors(view.restorable(offsets.end), |it| view.restorable(it.end));
        let purged_to = view.purge_point().offset;
        let later: Vec<_> = later.take_while(|it| it.start < purged_to).collect();
        for segment in later.into_iter().rev() {
            self.restore(segment).await?;
        }
        Ok(())
    }

    /// The first offset of each transaction that is open at the end of the segment objects.
    async fn open_in_objects(&self) -> Result<BTreeMap<i64, i64>, TierError> {
        let tier = self.tier;
        let bucket = self.tier.bucket()?;
        let named = tier
            .unless_lost(|| bucket.named(&self.pointer))
            .await?
            .unwrap_or_default();
        let Some(last) = named.objects.last().filter(|it| !it.is_hole()) else {
            return Ok(BTreeMap::new());
        };
        let state = tier
            .unless_lost(|| bucket.state(folder_of(&self.pointer), last))
            .await?;
        let state =
            state.and_then(|it| HistoryState::decode(&it.history_state, ProducerLimits::default()));
        let producers = state.iter().flat_map(HistoryState::producers);
        Ok(producers
            .filter_map(|it| Some((it.producer_id, it.transaction_start?)))
            .collect())
    }

    /// The transactions that began before `offset`, and end in the tails. The segment objects list
    /// their own aborts.
    async fn open_at(&self, offset: i64) -> Result<Transactions, TierError> {
        let mut transactions = Transactions::default();
        let mut next = self.pointer.end;
        transactions.inherited = (next, Box::pin(self.open_in_objects()).await?);
        let mut blocks = Blocks::new(self.tier, self.image, &self.pointer, next);
        while next < offset
            && let Some(block) = blocks.next().await?
        {
            let mut batches = self.batches(block.bytes);
            batches.retain(|it| (next + 1..=offset).contains(&it.header().next_offset()));
            transactions.note_all(&batches);
            next = block.offsets.end;
        }
        transactions.aborted.clear();
        Ok(transactions)
    }

    /// Writes a segment with the bucket's records for `offsets`. If that is impossible, returns the
    /// next offset that the bucket may have.
    async fn restore(&self, offsets: Range<i64>) -> Result<Option<i64>, TierError> {
        let mut next = offsets.start.max(self.pointer.start);
        let mut new = None::<RestoredSegment>;
        let mut transactions = self.open_at(next).await?;
        let mut blocks = Blocks::new(self.tier, self.image, &self.pointer, next);
        let now_ms = self.tier.clock.now_ms();
        let mut resumes_at = self.pointer.backup_end();
        while next < offsets.end
            && let Some(block) = blocks.next().await?
        {
            if next < block.offsets.start {
                resumes_at = block.offsets.start;
                break;
            }
            let bytes = block.bytes.len();
            self.partition.until_turn(WriterKind::Restore, bytes).await;
            let mut batches = self.batches(block.bytes);
            batches.retain(|it| (next + 1..=offsets.end).contains(&it.header().next_offset()));
            transactions.note_all(&batches);
            next = block.offsets.end.min(offsets.end);
            let begun = new.take();
            let start = offsets.start;
            let write = move |partition: &Partition| {
                // A log start can be inside a batch.
                let base = batches
                    .first()
                    .map_or(start, |it| it.header().base_offset.min(start));
                let mut new =
                    begun.map_or_else(|| partition.view().begin_restored(base, now_ms), Ok)?;
                batches
                    .iter()
                    .try_for_each(|it| new.push(it, &partition.config()))?;
                Ok(new)
            };
            new = Some(self.on_disk(write).await?);
        }
        let Some(mut new) = new else {
            return Ok(Some(resumes_at));
        };
        let of_objects = blocks
            .aborted
            .iter()
            .map(|it| (it.producer_id, it.first_offset..=it.last_offset));
        transactions.aborted.extend(of_objects);
        let put = move |partition: &Partition| {
            let epoch = LeaderEpoch::to_wire(partition.view().epoch_at(next - 1));
            new.pad(next, epoch, &partition.config())?;
            partition.scrub().put_restored(new, &transactions.aborted)
        };
        Ok((!self.on_disk(put).await?).then_some(offsets.end))
    }
}

impl Transactions {
    fn note_all(&mut self, batches: &[RecordBatch]) {
        for batch in batches {
            self.note(batch);
        }
    }

    fn note(&mut self, batch: &RecordBatch) {
        let header = batch.header();
        let producer = header.producer_id;
        let offset = header.base_offset;
        if self.inherited.0 <= offset {
            self.open.append(&mut self.inherited.1);
        }
        if !header.attributes.is_control() {
            if header.attributes.is_transactional() {
                self.open.entry(producer).or_insert(offset);
            }
        } else if let Some(first) = self.open.remove(&producer)
            && outcome(batch) == Some(TransactionOutcome::Abort)
        {
            self.aborted.push((producer, first..=offset));
        }
    }
}

fn outcome(marker: &RecordBatch) -> Option<TransactionOutcome> {
    let records = BatchRecords::read(marker).ok()?;
    Some(EndTransactionMarker::parse(&records.iter().next()?.ok()?)?.outcome)
}
