//! Opens offline logs again, and takes open logs offline if they have become unusable.

use std::{
    mem,
    sync::{Arc, atomic::Ordering},
};

use futures_util::{StreamExt, stream};
use odradek_metadata::{
    MetadataImage, TopicImage, decide::leaderless::is_irreplaceable, loss::Cause,
};
use odradek_protocol::TopicPartition;
use odradek_replication::{LogFailure, ReplicaState};
use odradek_storage::retention::PendingDeletion;

use super::{
    Applier,
    changes::PartitionOfTopic,
    local_log::{OpenLogError, rename_to_stray, sync_renames},
    strays,
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::Work,
    replica::{
        background::flusher,
        catalog::{Leniency, OfflinePartition, Slot},
        partition::{Partition, append_queue::AppendError},
    },
};

impl Applier {
    /// Flushes the logs that the start has recovered from the journal, while they serve already.
    pub(in crate::replica) async fn flush_recovered(&self) {
        let replicas = &self.replicas;
        let has_heirs = replicas.logs.context.journal.has_heirs();
        if has_heirs {
            let unflushed = replicas.online().into_iter().filter(|it| it.needs_flush());
            let threads = replicas.services.pool.threads_max(Work::Flush);
            let flush = |partition| flusher::flush(replicas, partition);
            stream::iter(unflushed)
                .for_each_concurrent(threads, flush)
                .await;
        }
        self.state.lock().has_flushed_recovered = true;
        if has_heirs {
            self.work.notify_one();
        }
    }

    /// Lets the journal take entries, unless a log still needs its old ones.
    pub(super) async fn resume_journal(&self) {
        let journal = &self.replicas.logs.context.journal;
        if journal.has_resumed() || journal.has_heirs() && !self.state.lock().has_flushed_recovered
        {
            return;
        }
        let resumed = self.replicas.blocking(|replicas| {
            let offline = replicas.offline().into_iter();
            let offline: Vec<_> = offline.map(|(name, _)| name.to_string()).collect();
            replicas.logs.context.journal.resume(&offline)
        });
        let reason = match resumed.await {
            None | Some(Ok(true)) => return,
            Some(Ok(false)) => "it has records of an offline partition".to_owned(),
            Some(Err(error)) => ErrorChain(&error).to_string(),
        };
        if !mem::replace(&mut self.state.lock().has_warned_of_journal, true) {
            tracing::warn!(reason, "the journal is not in use, so writes are slower");
        }
    }

    /// Sets the folders of corrupt logs aside. Each may have the last sound copy of a batch.
    pub(super) async fn keep(&self, damaged: Vec<PartitionOfTopic>) {
        for place in damaged {
            let partition = TopicPartition::new(&*place.topic.name, place.index);
            let renamed = self.replicas.blocking(move |replicas| {
                // The folder may be missing. The deletion that follows reports other failures.
                let folder = rename_to_stray(&replicas.logs, &partition).ok()?;
                tracing::warn!(
                    %partition,
                    folder,
                    "the corrupt log stays until its copy is in sync"
                );
                if let Err(error) = sync_renames(&replicas.logs) {
                    tracing::warn!(
                        %partition,
                        error = %ErrorChain(&error),
                        "cannot set a log aside"
                    );
                }
                Some(folder)
            });
            if let Some(folder) = renamed.await.flatten() {
                self.state.lock().kept.push((place, folder));
            }
        }
    }

    /// Deletes the [kept](Self::keep) folders of replicas that are in sync again. While a loss is
    /// reported, such a folder may have the only copy of the lost records.
    pub(super) async fn release_kept(&self, image: &MetadataImage) {
        let is_in_sync = |(place, _): &mut (PartitionOfTopic, String)| {
            let partition = image
                .topic_by_id(place.topic.id)
                .and_then(|it| it.partition(place.index));
            partition.is_some_and(|it| {
                1 < it.isr.len()
                    && it.isr.contains(&self.replicas.config.node_id)
                    && it.last_lost_end().is_none_or(|loss| loss.is_dismissed)
            })
        };
        let released: Vec<_> = self.state.lock().kept.extract_if(.., is_in_sync).collect();
        for (place, folder) in released {
            if strays::needs_objects(image, place.topic.id, place.index) {
                self.replicas
                    .has_tiered_strays
                    .store(true, Ordering::Relaxed);
                continue;
            }
            let partition = TopicPartition::new(&*place.topic.name, place.index);
            let deleted = self
                .replicas
                .blocking(move |it| strays::delete(&it.logs, &folder, &partition));
            let paths = deleted.await.flatten().into_iter().collect();
            self.replicas.deletions.add(PendingDeletion {
                due_ms: self.replicas.now_ms(),
                paths,
                bytes: 0,
            });
        }
    }

    /// Schedules a new attempt to open the logs for which the disk had no room.
    pub(in crate::replica) fn retry_without_space(&self) {
        self.retry(|offline, _| offline.needs_space);
        self.work.notify_one();
    }

    /// Schedules a new attempt to open the logs whose failure may be temporary, such as wrong
    /// permissions, and corrupt logs for which more is allowed now. The caller must then run
    /// [`settle_logs`](Self::settle_logs).
    pub(in crate::replica) fn retry_failed(&self) {
        if self.replicas.logs.dir.health().offline().is_none() {
            // The disk may have been full without any append noticing it. Then no event reports the
            // new space, so logs that lacked space are retried here too.
            let is_low = self.replicas.space().is_low();
            self.retry(|offline, leniency| {
                !(offline.is_damaged || offline.needs_space && is_low)
                    || offline.is_damaged && offline.tried_with < leniency
            });
        }
    }

    fn retry(&self, is_due: impl Fn(&OfflinePartition, Leniency) -> bool) {
        let state = &mut *self.state.lock();
        for (partition, offline) in self.replicas.offline() {
            let Some(topic) = state.image.topic(&partition.topic).cloned() else {
                continue;
            };
            let place = PartitionOfTopic {
                topic,
                index: partition.partition,
            };
            if is_due(
                &offline,
                self.leniency(&state.image, &place.topic, place.index),
            ) {
                state.logs.arriving.push(place);
            }
        }
    }

    /// A person accepts a loss with an unclean election of this replica. An only replica needs no
    /// election, so there the topic config decides.
    pub(super) fn leniency(
        &self,
        image: &MetadataImage,
        topic: &TopicImage,
        index: i32,
    ) -> Leniency {
        let Some(partition) = topic.partition(index) else {
            return Leniency::Strict;
        };
        let me = self.replicas.config.node_id;
        let is_loss_accepted = if partition.replicas.len() == 1 {
            let defaults = &self.replicas.live_config.now().topic_defaults;
            defaults.allows_unclean(&image.configs.of_topic(&topic.name))
        } else {
            let mut pending = partition.losses.iter().filter(|it| !it.is_settled());
            partition.isr == [me] && pending.any(|it| it.cause == Cause::UncleanElection)
        };
        if is_loss_accepted {
            Leniency::Loss
        } else if is_irreplaceable(image, partition, me) {
            Leniency::Salvage
        } else {
            Leniency::Strict
        }
    }

    /// Takes three kinds of open logs offline, and marks them as corrupt. A log without a folder
    /// would still accept records, but the next start would not find these records. A log whose
    /// truncation has failed would accept no records until the next start. A follower's log may be
    /// [in the way](ReplicaState::is_in_the_way).
    pub(in crate::replica) async fn look_for_unusable(&self) {
        let unusable = self.replicas.blocking(|replicas| {
            let dir = &replicas.logs.dir;
            let is_healthy = dir.health().offline().is_none();
            let mut partitions = replicas.online();
            partitions.retain(|it| {
                let path = dir.partition_path(&TopicPartition::new(&**it.topic(), it.index()));
                is_healthy
                    && (it.failure() == Some(LogFailure::Truncation)
                        || it.state(ReplicaState::is_in_the_way))
                    || matches!(odradek_disk::exists(&**dir.disk(), &path), Ok(false))
            });
            for partition in partitions.iter().filter(|it| !it.is_deleted()) {
                partition.abandon();
            }
            partitions
        });
        for partition in unusable.await.unwrap_or_default() {
            self.take_offline(&partition);
        }
    }

    fn take_offline(&self, partition: &Arc<Partition>) {
        let state = &mut *self.state.lock();
        let name = partition.topic();
        let index = partition.index();
        // A partition that has ended (deleted or moved away) is skipped. Its folder may be missing
        // only because the broker has renamed the folder.
        let topic = state.image.topic(name).filter(|_| !partition.is_deleted());
        let Some(topic) = topic.cloned() else {
            return;
        };
        let is_in_the_way = partition.state(ReplicaState::is_in_the_way);
        let reason = if is_in_the_way {
            "the log is set aside until the bucket shows its tiered records".to_owned()
        } else if partition.failure() == Some(LogFailure::Truncation) {
            "a truncation of the log has failed".to_owned()
        } else {
            OpenLogError::Missing.to_string()
        };
        if is_in_the_way {
            tracing::warn!(partition = %partition.identity(), "{reason}");
        } else {
            tracing::error!(partition = %partition.identity(), reason, "partition is offline");
        }
        let slot = Slot::Offline(Arc::new(OfflinePartition {
            reason,
            needs_space: false,
            is_damaged: true,
            tried_with: Leniency::Loss,
            is_behind_leader: is_in_the_way,
            open_in: Some(partition.leader_epoch()),
            stored: partition.offsets_to_store(),
        }));
        let before = self.replicas.catalog.write().replace(topic.id, index, slot);
        if let Ok(open) = before {
            state.logs.end(name, index, open, &AppendError::NotLeader);
        }
        state.replaced.remove(&(topic.id, index));
        let place = PartitionOfTopic { topic, index };
        self.assign(&state.image, &place);
        self.replace_damaged(state, &place);
        self.work.notify_one();
    }
}
