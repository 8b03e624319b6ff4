//! Reads the other replicas of a corrupt log.

use std::ops::Range;

use odradek_metadata::{Duty, PartitionImage};
use odradek_protocol::{
    BrokerId, ErrorCode, Records,
    messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState},
    records::{Batches, RecordBatch},
};

use super::{
    STEP_BYTES_MAX,
    repair::{NoCopy, Repair},
};
use crate::replica::replication::endpoints::{FetcherKind, Route, SCRUB_REPLICA_ID};

/// A follower learns of a commit within this time.
const COMMIT_DELAY_MS: i32 = 500;

/// Committed batches of another replica; perhaps none. They are not verified.
pub(super) struct Copies {
    pub(super) batches: Vec<RecordBatch>,
    high_watermark: i64,
    purged_to: i64,
}

impl Repair<'_> {
    /// Reads the partition in the newest metadata.
    pub(super) fn metadata<T>(&self, read: impl FnOnce(&PartitionImage) -> T) -> Option<T> {
        let image = self.scrub.images.borrow();
        let topic = image.topic_by_id(self.partition.identity().topic_id)?;
        topic.partition(self.partition.index()).map(read)
    }

    /// The other replicas, the leader first, without dead brokers that a person has removed.
    pub(super) fn peers(&self) -> Vec<BrokerId> {
        let mut peers = self.metadata(|it| it.replicas.clone()).unwrap_or_default();
        peers.sort_by_key(|id| !self.follows(*id));
        let image = self.scrub.images.borrow();
        peers.retain(|id| {
            let broker = image
                .brokers
                .get(id)
                .filter(|_| *id != self.scrub.replicas.config.node_id);
            broker.is_some_and(|it| it.is_active() || image.duty(*id) != Duty::Leaving)
        });
        peers
    }

    pub(super) fn follows(&self, peer: BrokerId) -> bool {
        self.partition
            .following()
            .is_some_and(|it| it.leader == peer)
    }

    /// The log end of `peer`, if it follows this replica.
    pub(super) fn log_end_of(&self, peer: BrokerId) -> Option<i64> {
        self.partition.state(|it| it.leading()?.log_end_of(peer))
    }

    /// The first offset from `offset` on that `peer` may have.
    pub(super) async fn next_held(&mut self, peer: BrokerId, offset: i64) -> i64 {
        match self.fetch(peer, offset).await {
            Err(NoCopy::Lost(end)) => end,
            // The leader is about to remove these offsets from this log too.
            Err(_) if self.follows(peer) => offset,
            Err(NoCopy::Deleted(end)) => end,
            Err(NoCopy::OutOfRange) => i64::MAX,
            Err(NoCopy::NotLeader) if self.log_end_of(peer).is_some_and(|it| it <= offset) => {
                i64::MAX
            }
            // The peer may have written the same hole off.
            Ok(copies) if !self.is_compacted() => {
                match copies.batches.first().map(RecordBatch::header) {
                    Some(header) if header.record_count == 0 => header.next_offset(),
                    Some(header) => header.base_offset,
                    None => offset,
                }
            }
            _ => offset,
        }
    }

    /// Reads the committed records of `peer` that a truncation at `first` would have to copy again.
    /// Returns their end, if all are intact.
    pub(super) async fn verify(&mut self, peer: BrokerId, first: i64) -> Result<i64, NoCopy> {
        let known = self.partition.state(|it| it.intact_end(peer, first));
        let mut offset = known.unwrap_or(first);
        let mut may_go_back = known.is_none();
        while offset < self.partition.view().log_end_offset() {
            let copies = match self.fetch(peer, offset).await {
                Err(NoCopy::Deleted(start)) => {
                    offset = start;
                    continue;
                }
                Err(NoCopy::OutOfRange) => break,
                copies => copies?,
            };
            // A copy cannot continue below the purge point, so it would begin at the log start.
            if std::mem::take(&mut may_go_back) && first < copies.purged_to {
                offset = first.min(self.partition.local_start().0);
                continue;
            }
            for batch in &copies.batches {
                let base = batch.header().base_offset;
                let next = batch.header().next_offset();
                if next <= offset || batch.verify_crc().is_err() || !self.is_gap(offset..base).await
                {
                    return Err(NoCopy::Damaged);
                }
                offset = next;
            }
            if copies.high_watermark <= offset {
                break;
            }
            if copies.batches.is_empty() {
                return Err(NoCopy::NoAnswer);
            }
        }
        Ok(offset)
    }

    /// Whether another replica may lack `offsets` without a loss. It reports its holes as errors.
    async fn is_gap(&self, offsets: Range<i64>) -> bool {
        if offsets.is_empty() || self.is_compacted() {
            return true;
        }
        let view = self.partition.view().clone();
        let is_empty_here = move || {
            let mut rest = offsets;
            while !rest.is_empty() {
                let chunk = view
                    .read_verified(&rest, 1)
                    .ok()
                    .filter(|it| it.damaged.is_none())?;
                let mut headers = chunk.batches.iter().map(RecordBatch::header);
                let is_empty = headers.all(|it| it.record_count == 0 || rest.end <= it.base_offset);
                rest.start = is_empty.then_some(chunk.next_offset)?;
            }
            Some(())
        };
        let pool = &self.scrub.replicas.services.pool;
        matches!(pool.upkeep(is_empty_here).await, Ok(Some(())))
    }

    fn is_compacted(&self) -> bool {
        self.partition.config().cleanup_compact || self.partition.tier().was_compacted()
    }

    pub(super) async fn fetch(&mut self, peer: BrokerId, offset: i64) -> Result<Copies, NoCopy> {
        if !self.scrub.images.borrow().is_active(peer) {
            return Err(NoCopy::NoAnswer);
        }
        let wanted = FetchPartition {
            partition: self.partition.index(),
            fetch_offset: offset,
            partition_max_bytes: STEP_BYTES_MAX as i32,
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            replica_state: ReplicaState {
                replica_id: SCRUB_REPLICA_ID,
                replica_epoch: -1,
            },
            max_wait_ms: COMMIT_DELAY_MS,
            min_bytes: 1,
            max_bytes: STEP_BYTES_MAX as i32,
            topics: vec![FetchTopic {
                topic_id: self.partition.identity().topic_id,
                partitions: vec![wanted],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        let route = Route {
            leader: peer,
            fetcher: 0,
            kind: FetcherKind::Scrub,
        };
        let response = self.scrub.peers.fetch(route, request).await.ok();
        let data = response
            .as_ref()
            .and_then(|it| it.responses.first()?.partitions.first());
        let data = data.ok_or(NoCopy::NoAnswer)?;
        let start = data.log_start_offset;
        let records = match (data.error_code, &data.records) {
            // The response holds memory that the replica fetchers need.
            (ErrorCode::None, Records::Inline(records)) => bytes::Bytes::copy_from_slice(records),
            (ErrorCode::None, _) => bytes::Bytes::new(),
            (ErrorCode::OffsetOutOfRange, _) if offset < start => {
                return Err(NoCopy::Deleted(start));
            }
            (ErrorCode::OffsetOutOfRange, _) => return Err(NoCopy::OutOfRange),
            (ErrorCode::CorruptMessage, _) => return Err(NoCopy::Lost(start)),
            (ErrorCode::KafkaStorageError, _) => return Err(NoCopy::Damaged),
            (ErrorCode::NotLeaderOrFollower, _) => return Err(NoCopy::NotLeader),
            _ => return Err(NoCopy::NoAnswer),
        };
        self.fetched_bytes += records.len() as u64;
        let batches: Vec<_> = Batches::new(records.clone())
            .map_while(Result::ok)
            .collect();
        if batches.is_empty() && !records.is_empty() {
            return Err(NoCopy::Damaged);
        }
        Ok(Copies {
            batches,
            high_watermark: data.high_watermark,
            purged_to: data.compacted.purge_offset,
        })
    }
}
