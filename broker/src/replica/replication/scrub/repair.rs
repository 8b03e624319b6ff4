//! Replaces damaged records with those of another replica.
//!
//! Corrupt batches are overwritten in place, and the replica keeps its role. That is impossible for
//! a lost file, and if compaction has given the replicas different batches. Then the replica leaves
//! the ISR, drops its log from the damage on, and replicates it again.
//!
//! **Invariant:** the scrub lets a log drop records only after it has read all of them, intact,
//! from one other replica. Each replica may be the last one with some batch.

use std::sync::Arc;

use odradek_protocol::{
    BrokerId, ErrorCode, Records,
    messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState},
    records::{Batches, RecordBatch},
};
use odradek_storage::scrub::CorruptRange;

use super::{STEP_BYTES_MAX, Scrub};
use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{
        partition::Partition,
        replication::endpoints::{FetcherKind, Route, SCRUB_REPLICA_ID},
    },
};

/// A follower learns of a commit within this time.
const COMMIT_DELAY_MS: i32 = 1000;

/// The most places in one log that wait for a repair. The next pass finds the others again.
const UNREPAIRED_MAX: usize = 16;

impl Scrub<'_> {
    /// Repairs the damage at `offset`. Without a `range`, the records cannot be read at all.
    pub(super) async fn repair(
        &self,
        partition: &Arc<Partition>,
        offset: i64,
        range: Option<CorruptRange>,
    ) {
        let first = offset.max(partition.local_start().0);
        if partition.is_deleted() || partition.sound_end() <= first {
            // The log drops these records anyway.
            partition.unrepaired.lock().remove(&offset);
            return;
        }
        let problem = match &range {
            Some(range) => format!(
                "offsets {offset} to {} are corrupt or missing",
                range.offsets().end - 1
            ),
            None => {
                format!("the segment file with offset {offset} is missing, short or unreadable")
            }
        };
        let is_new = {
            let mut unrepaired = partition.unrepaired.lock();
            unrepaired.len() < UNREPAIRED_MAX && unrepaired.insert(offset)
        };
        let name = partition.identity();
        if let Some(range) = range
            && let Some(from) = self.patch(partition, range).await
        {
            tracing::warn!(
                partition = %name,
                %from,
                "scrub: {problem}: repaired from another replica"
            );
        } else if let Some(broker) = self.find_complete_copy(partition, first).await {
            tracing::warn!(
                partition = %name,
                %broker,
                "scrub: {problem}: another replica is intact"
            );
            partition.update(|it| it.found_damage(first, partition.view()));
        } else {
            if is_new && !partition.is_deleted() {
                tracing::error!(
                    partition = %name,
                    "scrub: {problem}: no reachable replica can repair that"
                );
            }
            return;
        }
        partition.unrepaired.lock().remove(&offset);
        self.replicas.services.metrics.scrub_repairs.inc();
    }

    /// Returns the broker that has completed the range.
    async fn patch(&self, partition: &Arc<Partition>, mut range: CorruptRange) -> Option<BrokerId> {
        for peer in self.peers_of(partition) {
            while let Ok(copies) = self.fetch(partition, peer, range.offsets().start).await {
                let target = Arc::clone(partition);
                let job = move || (target.patch(&mut range, &copies), range);
                let patched;
                (patched, range) = self.replicas.services.pool.upkeep(job).await.ok()?;
                match patched {
                    Ok(true) if range.is_repaired() => return Some(peer),
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(error) => {
                        let (partition, error) = (partition.identity(), ErrorChain(&error));
                        tracing::warn!(%partition, %error, "cannot repair the log");
                        return None;
                    }
                }
            }
        }
        None
    }

    /// A broker that has all committed records from `first` on.
    pub(super) async fn find_complete_copy(
        &self,
        partition: &Partition,
        first: i64,
    ) -> Option<BrokerId> {
        let has_gaps = partition.config().cleanup_compact || partition.was_compacted();
        let end = partition.high_watermark().max(first + 1);
        'peers: for peer in self.peers_of(partition) {
            let mut offset = first;
            while offset < end {
                let Ok(copies) = self.fetch(partition, peer, offset).await else {
                    continue 'peers;
                };
                for batch in copies {
                    let (base, next) = (batch.header().base_offset, batch.header().next_offset());
                    let follows = offset < next && (has_gaps || base <= offset);
                    if offset < end && !(follows && partition.view().is_sound_copy(&batch)) {
                        continue 'peers;
                    }
                    offset = offset.max(next);
                }
            }
            // Retention may have deleted the damage meanwhile.
            return Some(peer).filter(|_| partition.local_start().0 <= first);
        }
        None
    }

    /// The other replicas on live brokers.
    pub(super) fn peers_of(&self, partition: &Partition) -> Vec<BrokerId> {
        let mut peers = self.other_replicas(partition);
        peers.retain(|id| self.images.borrow().is_active(*id));
        peers
    }

    pub(super) fn other_replicas(&self, partition: &Partition) -> Vec<BrokerId> {
        let (image, me) = (self.images.borrow(), self.replicas.config.node_id);
        let topic = image.topic_by_id(partition.identity().topic_id);
        let state = topic.and_then(|it| it.partition(partition.index()));
        let replicas = state.into_iter().flat_map(|it| &it.replicas).copied();
        replicas.filter(|id| *id != me).collect()
    }

    /// At least one committed batch of `peer`, from `offset` on. The batches are not verified.
    /// The error is that of the partition, if the peer has answered.
    pub(super) async fn fetch(
        &self,
        partition: &Partition,
        peer: BrokerId,
        offset: i64,
    ) -> Result<Vec<RecordBatch>, Option<ErrorCode>> {
        let wanted = FetchPartition {
            partition: partition.index(),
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
                topic_id: partition.identity().topic_id,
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
        let records = {
            let response = self.peers.fetch(route, request).await.map_err(|_| None)?;
            let data = response
                .responses
                .first()
                .and_then(|it| it.partitions.first())
                .ok_or(None)?;
            let (ErrorCode::None, Records::Inline(records)) = (data.error_code, &data.records)
            else {
                return Err(Some(data.error_code));
            };
            // The response holds memory that the replica fetchers need, and the pause may be long.
            bytes::Bytes::copy_from_slice(records)
        };
        self.pay(records.len() as u64).await;
        let batches: Vec<_> = Batches::new(records).map_while(Result::ok).collect();
        Some(batches).filter(|it| !it.is_empty()).ok_or(None)
    }
}
