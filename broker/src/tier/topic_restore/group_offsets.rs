//! Reads the committed group offsets of one topic at a restore point, by replaying the backup of
//! `__consumer_offsets`.
//!
//! It commits nothing. The client does that with OffsetCommit, so the group coordinator protects
//! active groups.

use std::{collections::BTreeMap, mem};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use odradek_metadata::{decide::topic_restore::Source, tier_records::Pointer};
use odradek_protocol::{
    group_records::{OffsetValue, StateKey},
    messages::topic_restore::{BackupAnswer, GroupOffset},
    records::{
        BatchRecords, Batches, RecordBatch,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};
use odradek_tier::{
    bucket::folder_of,
    cut::{self, OFFSETS_TOPIC},
    names::Kind,
    store::StoreError,
};

use crate::tier::{Tier, problems::TierError, stored};

/// A group that commits all the time has a block in each of hundreds of objects.
const READS_MAX: usize = 16;

/// One page of results: the group offsets in the first non-empty partition of `__consumer_offsets`
/// from number `cursor` on.
pub(super) async fn page(
    tier: &Tier,
    source: &Source,
    cursor: i32,
) -> Result<BackupAnswer, TierError> {
    let image = &source.image;
    let topic = &source.topic;
    let log_id = image.topic(OFFSETS_TOPIC).map(|it| it.id);
    let log = image.tier.pointers().find(|it| {
        Some(it.topic_id) == log_id && cursor <= it.partition && it.start < it.backup_end()
    });
    let Some(log) = log else {
        return Ok(BackupAnswer::default());
    };
    let committed = replay(tier, source, log).await?.into_iter();
    let offsets = committed.filter_map(|((group_id, partition), (position, value))| {
        let value = value.filter(|it| it.topic_id.is_nil() || it.topic_id == topic.id)?;
        let log = (log.topic_id, log.partition);
        let target = (topic.id, partition);
        let limit = image.tier.restored_limit(log, position, target);
        let epoch = value.loss_epoch.max(value.leader_epoch);
        let reused = topic
            .partition(partition)
            .and_then(|it| it.first_reused_after(epoch));
        Some(GroupOffset {
            group_id,
            partition,
            offset: limit.into_iter().chain(reused).fold(value.offset, i64::min),
            metadata: value.metadata,
        })
    });
    Ok(BackupAnswer {
        offsets: offsets.collect(),
        cursor: log.partition + 1,
        ..Default::default()
    })
}

/// Fails if a record is lost, because the offsets would then be from another time.
async fn replay(tier: &Tier, source: &Source, log: &Pointer) -> Result<Commits, TierError> {
    let bucket = tier.bucket()?;
    let folder = folder_of(log);
    let mut blocks = Vec::new();
    for object in bucket.named(log).await?.objects {
        let index = bucket.index(folder, &object).await?;
        let key = folder.key(&object.id, Kind::Segment);
        blocks.extend(
            index
                .blocks
                .iter()
                .map(|it| (key.clone(), object.start, it.clone())),
        );
    }
    let chunks = stored::chunks(tier, &source.image, log).await?;
    blocks.extend(
        chunks
            .into_iter()
            .map(|(key, it)| (key, it.start, it.block)),
    );
    let mut reads = Vec::new();
    let mut end = log.start;
    for (key, start, block) in blocks {
        if (start..block.end).contains(&end) {
            let from = mem::replace(&mut end, block.end);
            reads.push(async move { (bucket.block(&key, &block).await, key, from) });
        }
    }
    if end < log.backup_end() {
        let object = format!("with offset {end} of {OFFSETS_TOPIC}-{}", log.partition);
        return Err(StoreError::Missing(object).into());
    }
    let mut replay = Replay::default();
    let mut reads = stream::iter(reads).buffered(READS_MAX);
    while let Some((bytes, key, from)) = reads.next().await {
        let batches = Batches::new(cut::apply::batches(log, bytes?)).map_while(Result::ok);
        let mut new = batches.filter(|it| from < it.header().next_offset());
        let applied = new.try_for_each(|it| replay.apply(&it, &source.topic.name));
        applied.ok_or(StoreError::Damaged(key))?;
    }
    Ok(replay.committed)
}

/// For each group and partition: the position of its last batch, and the value unless deleted.
type Commits = BTreeMap<(String, i32), (i64, Option<OffsetValue>)>;

#[derive(Debug, Default)]
struct Replay {
    committed: Commits,
    /// The commits of open transactions, by producer id.
    pending: BTreeMap<i64, Commits>,
}

impl Replay {
    /// `None` if the batch cannot be decoded.
    fn apply(&mut self, batch: &RecordBatch, wanted: &str) -> Option<()> {
        let header = batch.header();
        for record in &BatchRecords::read(batch).ok()? {
            let record = record.ok()?;
            if header.attributes.is_control() {
                self.end_transaction(header.producer_id, EndTransactionMarker::parse(&record)?);
                continue;
            }
            let key = StateKey::decode(&Bytes::copy_from_slice(record.key?)).ok()?;
            if let StateKey::Offset {
                group,
                topic,
                partition,
            } = key
                && topic == wanted
            {
                let value = record
                    .value
                    .map(|it| OffsetValue::decode(&Bytes::copy_from_slice(it)));
                let commits = if header.attributes.is_transactional() {
                    self.pending.entry(header.producer_id).or_default()
                } else {
                    &mut self.committed
                };
                commits.insert(
                    (group, partition),
                    (header.base_offset, value.transpose().ok()?),
                );
            }
        }
        Some(())
    }

    /// As in the coordinator, the later record wins, and not the later commit.
    fn end_transaction(&mut self, producer_id: i64, marker: EndTransactionMarker) {
        let mut pending = self.pending.remove(&producer_id).unwrap_or_default();
        if marker.outcome == TransactionOutcome::Commit {
            pending.retain(|key, new| self.committed.get(key).is_none_or(|old| old.0 < new.0));
            self.committed.extend(pending);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::records::BatchBuilder;

    use super::*;

    fn commit(topic: &str, offset: Option<i64>) -> BatchBuilder {
        let key = StateKey::offset("g", topic, 0).encode().unwrap();
        let value = offset.map(|offset| OffsetValue {
            offset,
            ..Default::default()
        });
        let value = value.map(|it| it.encode().unwrap());
        BatchBuilder::new().record(0, Some(&key), value.as_deref())
    }

    #[test]
    fn only_the_last_committed_offset_of_the_topic_counts() {
        let pending = |offset| commit("t", Some(offset)).producer(1, 0, 0).transactional();
        let end = |outcome| {
            let marker = EndTransactionMarker {
                outcome,
                coordinator_epoch: 0,
            };
            BatchBuilder::end_transaction(1, 0, marker, 0)
        };
        let steps = [
            (commit("t", Some(1)), Some(1)),
            (commit("other", Some(2)), Some(1)),
            (pending(3), Some(1)),
            (end(TransactionOutcome::Abort), Some(1)),
            (pending(4), Some(1)),
            (end(TransactionOutcome::Commit), Some(4)),
            (pending(5), Some(4)),
            (commit("t", None), None),
            (end(TransactionOutcome::Commit), None),
        ];
        let mut replay = Replay::default();
        for (position, (batch, expected)) in (0..).zip(steps) {
            replay
                .apply(&batch.base_offset(position).build(), "t")
                .unwrap();
            let (_, value) = &replay.committed[&("g".to_owned(), 0)];
            assert_eq!(value.as_ref().map(|it| it.offset), expected, "{position}");
        }
    }
}
