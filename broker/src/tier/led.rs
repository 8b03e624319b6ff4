//! Lists the partitions that this broker leads, and sends their changes to the controller in
//! `AlterTier` requests.
//!
//! An upload or a new log start offset takes effect only when the controller has committed it to
//! the partition's *pointer*, the metadata record that names its objects in the bucket.

use std::{ops::Deref, sync::Arc};

use odradek_config::topic::{IS_COPY_DISABLED, IS_TIERED, is_on};
use odradek_metadata::{MetadataImage, decide::tier::restore::TRANSACTIONS_TOPIC};
use odradek_protocol::{
    ErrorCode,
    messages::alter_tier::{AlterTierRequest, ObjectId, ProgressReport},
};
use odradek_replication::{Purpose, ReplicaState};
use odradek_tier::formats::ending::LastTail;
use odradek_tier::plan::{
    Leadership, Uploads,
    change::{Change, Proposal},
};

use super::{Tier, problems::TierError};
use crate::replica::Partition;

/// The most changes in one entry of the metadata log.
const CHANGES_MAX: usize = 2000;

/// A partition of which this broker is the elected leader. It may still be catching up from the
/// bucket.
#[derive(Debug, Clone)]
pub(super) struct Led {
    pub(super) partition: Arc<Partition>,
    leadership: Leadership,
}

impl Deref for Led {
    type Target = Leadership;

    fn deref(&self) -> &Leadership {
        &self.leadership
    }
}

impl Led {
    /// Whether this broker still leads in the same epoch, or still copies a restored topic.
    pub(super) fn is_current(&self) -> bool {
        if self.pointer.is_copying() {
            return self.partition.state(ReplicaState::restores_in) == Some(self.epoch);
        }
        self.partition.serves(Purpose::Upload) == Ok(self.epoch)
    }
}

impl Tier {
    /// All partitions of which this broker is the elected leader, ordered by name.
    pub(super) fn all_led(&self) -> Vec<Led> {
        let image = self.metadata.image();
        let online = self.replicas.online().into_iter();
        online.filter_map(|it| self.led_in(&image, it)).collect()
    }

    /// The newest state of a partition; `None` if this broker is not its elected leader.
    pub(super) fn led(&self, partition: &Arc<Partition>) -> Option<Led> {
        self.led_in(&self.metadata.image(), Arc::clone(partition))
    }

    fn led_in(&self, image: &MetadataImage, partition: Arc<Partition>) -> Option<Led> {
        let leads = partition.serves(Purpose::Upload).ok();
        let epoch = leads.or_else(|| partition.state(ReplicaState::restores_in))?;
        let topic_id = partition.identity().topic_id;
        let index = partition.index();
        let state = image.topic_by_id(topic_id)?.partition(index)?;
        if state.leader_epoch != epoch {
            return None;
        }
        let configs = image.configs.of_topic(partition.topic());
        let uploads = if is_on(&configs, IS_COPY_DISABLED) {
            Uploads::Disabled
        } else if self.config.tier.is_backup_enabled && &**partition.topic() != TRANSACTIONS_TOPIC {
            Uploads::All
        } else {
            Uploads::OnlyTiered
        };
        let pointer = image.tier.pointer(topic_id, index).cloned();
        let leadership = Leadership {
            pointer: pointer
                .unwrap_or_else(|| Arc::new(image.tier.pointer_or_new(topic_id, index))),
            wants_tiering: is_on(&configs, IS_TIERED),
            is_catching_up: leads.is_none(),
            epoch,
            uploads,
        };
        Some(Led {
            partition,
            leadership,
        })
    }

    /// The name of a new object. Fails unless this broker may write now.
    pub(super) fn new_id(&self, leader_epoch: i32, sequence: i64) -> Result<ObjectId, TierError> {
        let image = self.metadata.image();
        let claim = image.tier.bucket().filter(|claim| self.may_write(claim));
        let claim = claim.ok_or(TierError::Outdated)?;
        Ok(ObjectId {
            generation: claim.generation,
            checkpoint: claim.checkpoint,
            leader_epoch,
            sequence,
            unique: self.random.uuid(),
        })
    }

    /// Commits a tail with all its chunks.
    pub(super) async fn commit_tail(
        &self,
        LastTail { object, chunks }: LastTail,
    ) -> Result<(), TierError> {
        self.commit(AlterTierRequest {
            tail: Some(object),
            chunks,
            ..Default::default()
        })
        .await
    }

    pub(super) async fn commit_progress(&self, report: ProgressReport) -> Result<(), TierError> {
        self.commit(AlterTierRequest {
            progress: Some(report),
            ..Default::default()
        })
        .await
    }

    /// Fails unless the controller accepts all parts of the request.
    async fn commit(&self, request: AlterTierRequest) -> Result<(), TierError> {
        let image = self.metadata.image();
        let request = AlterTierRequest {
            broker_id: self.config.node_id.0,
            claim: image.tier.bucket().ok_or(TierError::Outdated)?.claim,
            ..request
        };
        let results = self.metadata.report_to_tier(request).await?.results;
        let is_accepted = results.iter().all(|code| !code.is_error());
        is_accepted.then_some(()).ok_or(TierError::Outdated)
    }

    /// Commits changes of different partitions. Each is accepted or refused on its own.
    pub(super) async fn commit_changes(&self, changes: &[Proposal]) -> Result<(), TierError> {
        let mut result = Ok(());
        for changes in changes.chunks(CHANGES_MAX) {
            let changes = changes.iter().cloned().map(Into::into).collect();
            let committed = self
                .commit(AlterTierRequest {
                    changes,
                    ..Default::default()
                })
                .await;
            result = result.and(committed);
        }
        result
    }

    /// For DeleteRecords: commits each offset as the log start offset, if its partition is tiered.
    pub(crate) async fn raise_starts(
        &self,
        wanted: &[(Arc<Partition>, i64)],
    ) -> Vec<Result<(), ErrorCode>> {
        let lacking = |(partition, offset): &(Arc<Partition>, i64)| -> Result<_, ErrorCode> {
            if self.metadata.image().tier.bucket().is_none() {
                return Ok(None);
            }
            let led = self.led(partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
            let is_tiered = led.wants_tiering || led.pointer.owns_log_start();
            if !is_tiered || *offset <= led.pointer.start {
                return Ok(None);
            }
            let permit = partition.state(|it| it.permit_delete_records(*offset));
            let permit = permit.ok_or(ErrorCode::NotLeaderOrFollower)?;
            Ok(Some(led.propose(Change::RaiseStart(permit.into(), None))))
        };
        let changes: Vec<_> = wanted.iter().filter_map(|it| lacking(it).ok()?).collect();
        // The pointers show which changes were committed.
        let _ = self.commit_changes(&changes).await;
        let result = |it| lacking(it)?.map_or(Ok(()), |_| Err(ErrorCode::NotLeaderOrFollower));
        wanted.iter().map(result).collect()
    }
}
