//! Applies the metadata to the partitions of this broker: first roles, then logs.
//!
//! There are two steps:
//! - [`Applier::take_over`] changes only memory: leaders, epochs, in-sync sets, the list of topics.
//!   It never waits for a disk.
//! - [`Applier::settle_logs`] then changes the logs on the disk pool. It first completes all
//!   deletions, including the entries in the checkpoint files. Then it creates logs. So a topic
//!   that is deleted and created again starts with an empty log.
//!
//! A log that cannot be opened takes only its own partition offline. A corrupt log is copied again
//! if another replica leads, and salvaged if none can. A log that lacked disk space is opened when
//! there is space. After any other failure, the broker tries again at intervals.
//!
//! - [`changes`]: the differences between two images, for this broker.
//! - [`configuring`]: applies new configs, also while other logs are created or deleted.
//! - [`local_log`]: opens, creates and deletes one log directory; [`opening`]: makes it a replica.
//! - [`path`]: whether a replica uses the relay.
//! - [`pointers`]: tells partitions about their records in the bucket.
//! - [`repair`]: opens offline logs again, and takes unusable logs offline.
//! - [`turns`]: leaves room on the disk pool for other maintenance.
//! - [`inventory`]: compares the log directory with the metadata at the start.
//! - [`strays`]: deletes the folders of topics that were deleted while this broker was down.
//! - [`tiered_strays`]: those that wait for the bucket.
//!
//! **Invariant:** a partition that is being opened misses no change of its role. The partition
//! first becomes visible in the catalog, and then takes its role from the latest image.

mod changes;
mod configuring;
pub(super) mod inventory;
mod local_log;
mod opening;
mod path;
mod pointers;
mod repair;
pub(super) mod strays;
pub(super) mod tiered_strays;
mod turns;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_metadata::{ConfigMap, Duty, MetadataImage, Phase, TopicImage};
use odradek_protocol::TopicPartition;
use odradek_replication::{ReplicaState, assignment::Assignment, follower::FollowerIdentity};
use odradek_storage::{config::LogConfig, recovery::Recovery, retention::PendingDeletion};
use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use super::{
    catalog::Slot,
    partition::{
        PartitionIdentity,
        append_queue::AppendError,
        copy_limit::{self, Limited},
        stored::StoredOffsets,
    },
    replicas::Replicas,
};
use crate::{diagnostics::error_chain::ErrorChain, metadata::publisher::ActedIndex};
use changes::{Changes, PartitionOfTopic};
use local_log::{DeleteLogError, LogToOpen};
use opening::open_log;

/// The offsets in the checkpoint files, by partition.
pub(super) type StoredByPartition = BTreeMap<TopicPartition, StoredOffsets>;

/// Applies each new image to [`Replicas`]. See the module's documentation.
#[derive(Debug)]
pub(super) struct Applier {
    replicas: Arc<Replicas>,
    state: Mutex<State>,
    /// Notified when [`Applier::settle_logs`] has work.
    work: Notify,
    /// Notified when a topic has new configs.
    new_configs: Notify,
    acted: ActedIndex,
}

#[derive(Debug, Default)]
struct State {
    /// The last image that [`Applier::take_over`] has applied.
    image: Arc<MetadataImage>,
    /// Changes of logs that this image needs and that are not done yet.
    logs: LogWork,
    /// Logs that were deleted because they were corrupt, by topic id and partition. If the new log
    /// cannot be opened either, it is not deleted again.
    replaced: BTreeSet<(Uuid, i32)>,
    /// The old folders of those logs, until the new copies are in sync.
    kept: Vec<(PartitionOfTopic, String)>,
    /// Whether the operator knows that the journal waits for an offline log.
    has_warned_of_journal: bool,
    /// See [`Applier::flush_recovered`].
    has_flushed_recovered: bool,
}

/// Work that is left to do on the disk.
#[derive(Debug, Default)]
struct LogWork {
    ended: Vec<(TopicPartition, Slot)>,
    /// The ended logs whose folders must be kept.
    damaged: Vec<PartitionOfTopic>,
    arriving: Vec<PartitionOfTopic>,
    reconfigured: Vec<Arc<TopicImage>>,
}

impl Applier {
    /// `acted` publishes the last metadata entry that is applied to the logs.
    pub(super) fn new(replicas: Arc<Replicas>, acted: ActedIndex) -> Self {
        Self {
            replicas,
            state: Mutex::default(),
            work: Notify::new(),
            new_configs: Notify::new(),
            acted,
        }
    }

    /// Applies `image` in memory, and notes the changes that logs need.
    pub(super) fn take_over(&self, image: &Arc<MetadataImage>) {
        let replicas = &self.replicas;
        let state = &mut *self.state.lock();
        let before = std::mem::replace(&mut state.image, Arc::clone(image));
        let depends = |resource| replicas.config.depends_on(resource);
        let resources = image.configs.changed_since(&before.configs);
        let reconfigured = resources.iter().any(depends);
        *replicas.brokers.lock() = image.brokers.len();
        if reconfigured {
            replicas.live_config.update(&image.configs);
            let config = replicas.live_config.now();
            replicas.services.copy_limits.configure(&config.replication);
        }
        let changes = changes::between(&before, image, replicas.config.node_id, reconfigured);
        let Changes {
            deleted,
            grown,
            arriving,
            leaving,
            changed,
            reconfigured,
        } = changes;
        for topic in &deleted {
            let slots = replicas.catalog.write().remove_topic(&topic.name);
            self.finish_backup(&before, image, topic, &slots);
            for (index, slot) in slots {
                state
                    .logs
                    .end(&topic.name, index, slot, &AppendError::Deleted);
            }
        }
        for topic in &grown {
            let mut catalog = replicas.catalog.write();
            catalog.add_topic(&topic.name, topic.id, topic.partitions.len());
        }
        for PartitionOfTopic { topic, index } in &leaving {
            let slot = replicas
                .catalog
                .write()
                .replace(topic.id, *index, Slot::NotHere);
            if let Ok(slot) = slot {
                state
                    .logs
                    .end(&topic.name, *index, slot, &AppendError::NotLeader);
            }
        }
        pointers::update(&self.replicas, &before, image);
        self.change_roles(state, image, changed);
        for topic in &reconfigured {
            for index in 0..topic.partitions.len() as i32 {
                let topic = Arc::clone(topic);
                self.assign(image, &PartitionOfTopic { topic, index });
            }
        }
        if before.brokers != image.brokers
            || !before
                .brokers_with(Duty::Leaving)
                .eq(image.brokers_with(Duty::Leaving))
        {
            self.tell_leaders(image);
        }
        state.logs.arriving.extend(arriving);
        state.logs.reconfigured.extend(reconfigured);
        self.new_configs.notify_one();
        self.work.notify_one();
    }

    /// Hands the partitions of a deleted topic that this broker has led to the backup. One step
    /// may bring both its dismissal and the deletion, and then its log does not count.
    fn finish_backup(
        &self,
        before: &Arc<MetadataImage>,
        image: &MetadataImage,
        topic: &TopicImage,
        slots: &[(i32, Slot)],
    ) {
        let leaders = image.topics.last_leaders(topic.id);
        let me = Some(self.replicas.config.node_id);
        let own = slots
            .iter()
            .filter(|(index, _)| leaders.get(*index as usize) == Some(&me));
        let led = own.filter_map(|(_, slot)| match slot {
            Slot::Online(it) => Some((Arc::clone(it), it.leads_in()?)),
            Slot::Offline(_) | Slot::NotHere => None,
        });
        let led: Vec<_> = led.collect();
        let config = &self.replicas.config.tier;
        let is_backed_up = config.store.is_some() && config.is_backup_enabled;
        if is_backed_up && before.tier.phase() == Some(Phase::Owner) && !led.is_empty() {
            self.replicas.deletions.finish_backup(before, topic, led);
        }
    }

    /// Gives partitions their new roles. Busy partitions come first, because clients wait for them.
    fn change_roles(
        &self,
        state: &mut State,
        image: &MetadataImage,
        changed: Vec<PartitionOfTopic>,
    ) {
        let catalog = self.replicas.catalog.read();
        let (busy, idle): (Vec<_>, Vec<_>) = changed.into_iter().partition(|place| {
            let partition = catalog.open(&place.topic.name, place.index);
            partition.is_some_and(|partition| partition.is_busy())
        });
        drop(catalog);
        for place in busy.iter().chain(&idle) {
            self.assign(image, place);
            self.replace_damaged(state, place);
        }
    }

    /// Resolves when [`settle_logs`](Self::settle_logs) has work.
    pub(super) async fn has_work(&self) {
        self.work.notified().await;
    }

    /// Does the disk work that [`take_over`](Self::take_over) has noted. `stored` has the offsets
    /// from the checkpoint files for existing logs. Returns how much recovery read.
    ///
    /// Only one call may run at a time.
    pub(super) async fn settle_logs(self: &Arc<Self>, stored: &StoredByPartition) -> Recovery {
        let (image, work) = {
            let state = &mut *self.state.lock();
            (Arc::clone(&state.image), std::mem::take(&mut state.logs))
        };
        let replicas = &self.replicas;
        // The checkpoint files are written from the catalog. The logs in `stored` are not in the
        // catalog yet, so a write would remove their entries. Therefore `stored` must be empty.
        if replicas.checkpoints.may_list_deleted() && work.ended.is_empty() && stored.is_empty() {
            replicas.forget_deleted().await;
        }
        let is_long = !work.ended.is_empty() || !work.arriving.is_empty();
        let changing_logs = async {
            self.release_kept(&image).await;
            self.keep(work.damaged).await;
            self.delete(work.ended).await;
            let recovery = self.open(work.arriving, stored).await;
            self.resume_journal().await;
            recovery
        };
        let at_once = if is_long { &work.reconfigured[..] } else { &[] };
        let recovery = self.configuring_beside(at_once, changing_logs).await;
        self.configure(&work.reconfigured).await;
        self.acted.advance(image.applied_index);
        recovery
    }

    /// Schedules the replacement of a corrupt log that cannot be opened: the log is set aside, and
    /// copied again. Another replica must lead. No committed record is lost: this replica is
    /// neither in sync nor eligible, and the leader has seen no fetch from the corrupt log.
    fn replace_damaged(&self, state: &mut State, place: &PartitionOfTopic) {
        let topic = &place.topic;
        let index = place.index;
        let slot = self.replicas.catalog.read().slot(&topic.name, index);
        let Some(Slot::Offline(offline)) = slot else {
            return;
        };
        let partition = state.image.topic_by_id(topic.id);
        let partition = partition.and_then(|topic| topic.partition(index));
        let me = self.replicas.config.node_id;
        let is_dispensable = partition.is_some_and(|partition| {
            let complete = partition.isr.iter().chain(&partition.elr);
            // A leader recovers until a follower joins it, which may have to be this one.
            let may_have_more = partition.is_recovering && !offline.is_behind_leader;
            let is_needed = may_have_more || complete.into_iter().any(|id| *id == me);
            let is_counted = Some(partition.leader_epoch) <= offline.open_in;
            partition.leader.is_some_and(|leader| leader != me) && !is_needed && !is_counted
        });
        if !offline.is_damaged || !is_dispensable || !state.replaced.insert((topic.id, index)) {
            return;
        }
        let mut catalog = self.replicas.catalog.write();
        if let Ok(slot) = catalog.replace(topic.id, index, Slot::NotHere) {
            let partition = format_args!("{}-{index}", topic.name);
            tracing::warn!(%partition, "the log is corrupt, and is copied again from the leader");
            state
                .logs
                .end(&topic.name, index, slot, &AppendError::NotLeader);
            state.logs.damaged.push(place.clone());
            state.logs.arriving.push(place.clone());
            self.work.notify_one();
        }
    }

    /// Tells the leaders here which followers have a slow disk now.
    pub(super) fn note_slow_disks(&self) {
        self.tell_leaders(&self.state.lock().image);
    }

    /// Runs after the brokers have changed. Updates the partitions that this broker leads, and the
    /// offline partitions. Another broker may now join an in-sync set, or take over a partition
    /// that is offline here.
    fn tell_leaders(&self, image: &MetadataImage) {
        let online = self.replicas.online().into_iter().filter(|partition| {
            let counts = partition.replica_counts();
            counts.is_some_and(|counts| 1 < counts.replicas)
                || partition.state(ReplicaState::restores_in).is_some()
        });
        let online = online.map(|partition| {
            let identity = partition.identity();
            (image.topic_by_id(identity.topic_id), identity.index)
        });
        let offline = self.replicas.offline().into_iter();
        let offline = offline.map(|(name, _)| (image.topic(&name.topic), name.partition));
        for (topic, index) in online.chain(offline) {
            if let Some(topic) = topic.cloned() {
                self.assign(image, &PartitionOfTopic { topic, index });
            }
        }
    }

    /// Gives an open partition its role. A replica whose log cannot be opened asks to leave the
    /// in-sync set.
    fn assign(&self, image: &MetadataImage, place: &PartitionOfTopic) {
        let PartitionOfTopic { topic, index } = place;
        let slot = self.replicas.catalog.read().slot(&topic.name, *index);
        match slot {
            Some(Slot::Online(partition)) => {
                if let Some(assignment) = self.assignment(image, place) {
                    partition.limit_copies(self.limited(image, place));
                    partition.relay().set_path(path::of(
                        image,
                        place,
                        &self.replicas.live_config.now(),
                    ));
                    partition.assign(&assignment);
                }
            }
            Some(Slot::Offline(_)) => self.replicas.services.resign(&PartitionIdentity {
                topic: Arc::clone(&topic.name),
                topic_id: topic.id,
                index: *index,
            }),
            Some(Slot::NotHere) | None => {}
        }
    }

    /// The replication throttles that apply to a partition.
    fn limited(&self, image: &MetadataImage, place: &PartitionOfTopic) -> Limited {
        let configs = image.configs.of_topic(&place.topic.name);
        let me = self.replicas.config.node_id;
        let is_named = |key| {
            let list = configs.get(key).map_or("", |list| &**list);
            copy_limit::names(list, place.index, me)
        };
        Limited {
            sent: is_named("leader.replication.throttled.replicas"),
            received: is_named("follower.replication.throttled.replicas"),
        }
    }

    /// The role that `image` gives to this broker in a partition; `None` if the partition is gone.
    fn assignment(&self, image: &MetadataImage, place: &PartitionOfTopic) -> Option<Assignment> {
        let topic = image.topic_by_id(place.topic.id)?;
        let me = FollowerIdentity {
            broker: self.replicas.config.node_id,
            broker_epoch: u64::try_from(self.replicas.broker_epoch()).ok(),
        };
        let defaults = &self.replicas.live_config.now().topic_defaults;
        let min_in_sync = defaults.min_insync_replicas(&image.configs.of_topic(&topic.name));
        let mut assignment = Assignment::of(image, (topic.id, place.index), me, min_in_sync)?;
        for other in &mut assignment.others {
            other.has_slow_disk = self.replicas.slow_disks.has(other.broker);
        }
        Some(assignment)
    }

    fn log_config(&self, image: &MetadataImage, topic: &TopicImage) -> LogConfig {
        let defaults = &self.replicas.live_config.now().topic_defaults;
        defaults.log_config_of(&topic.name, &image.configs.of_topic(&topic.name))
    }

    /// Deletes the logs of ended partitions: renames their directories, and removes their entries
    /// from the checkpoint files.
    async fn delete(&self, mut ended: Vec<(TopicPartition, Slot)>) {
        if ended.is_empty() {
            return;
        }
        // A log is in the list twice if its topic was deleted while the log was being opened. Two
        // jobs must not rename the same folder. So only the entry with the open log stays, because
        // the job of this entry also closes the log.
        let is_open = |slot: &Slot| matches!(slot, Slot::Online(_));
        ended.sort_by_key(|(_, slot)| !is_open(slot));
        let mut seen = BTreeSet::new();
        ended.retain(|(partition, slot)| seen.insert(partition.clone()) || is_open(slot));
        let turns = self.turns();
        let mut deleting = Vec::new();
        for (partition, slot) in ended {
            let replicas = Arc::clone(&self.replicas);
            let delete = move || {
                // A directory that could not be renamed is renamed when its name is used again, or
                // at the next start.
                delete_log(&replicas, &partition, slot).unwrap_or_else(|error| {
                    let error = ErrorChain(&error);
                    tracing::error!(%partition, %error, "cannot delete a log");
                    None
                })
            };
            deleting.push(turns.submit(delete).await);
        }
        for deletion in deleting {
            if let Ok(Some(deletion)) = deletion.await {
                self.replicas.deletions.add(deletion);
            }
        }
        self.replicas.forget_deleted().await;
    }

    /// Opens logs in parallel. Returns how much recovery read in all logs together.
    async fn open(
        self: &Arc<Self>,
        mut places: Vec<PartitionOfTopic>,
        stored: &StoredByPartition,
    ) -> Recovery {
        let creations = self.turns();
        let recoveries = self.recovery_turns();
        // A partition is in the list twice if it was assigned to this broker, moved away, and was
        // assigned again.
        let mut seen = BTreeSet::new();
        let mut opening = Vec::new();
        places.retain(|place| seen.insert((place.topic.id, place.index)));
        for place in places {
            // The partition was deleted or moved away meanwhile. Its files are deleted next.
            let Some(to_open) = self.log_to_open(&place, stored) else {
                continue;
            };
            let had_records = 0 < to_open
                .stored
                .high_watermark
                .max(to_open.stored.recovery_point);
            let turns = if had_records { &recoveries } else { &creations };
            let applier = Arc::clone(self);
            let open = move || {
                let (slot, recovery) = open_log(&applier.replicas, &to_open);
                let partition = match &slot {
                    Slot::Online(partition) => Some(Arc::clone(partition)),
                    Slot::Offline(_) | Slot::NotHere => None,
                };
                applier.put_into_catalog(&place, slot);
                (partition, recovery)
            };
            opening.push(turns.submit(open).await);
        }
        let mut total = Recovery::default();
        let mut partitions = Vec::new();
        for opened in opening {
            // Fails only when the broker is stopping.
            if let Ok((partition, recovery)) = opened.await {
                partitions.extend(partition);
                total.bytes_scanned += recovery.bytes_scanned;
                total.bytes_replayed += recovery.bytes_replayed;
                total.bytes_from_journal += recovery.bytes_from_journal;
                total.bytes_truncated += recovery.bytes_truncated;
                total.indexes_rebuilt += recovery.indexes_rebuilt;
            }
        }
        self.replicas.services.sync_recovered(partitions).await;
        total
    }

    /// The arguments for opening the log of a partition, from the latest image; `None` if this
    /// broker has no replica any more.
    fn log_to_open(
        &self,
        place: &PartitionOfTopic,
        stored: &StoredByPartition,
    ) -> Option<LogToOpen> {
        let image = Arc::clone(&self.state.lock().image);
        let topic = image.topic_by_id(place.topic.id)?;
        let index = place.index;
        let me = self.replicas.config.node_id;
        if !topic.partition(index)?.replicas.contains(&me) {
            return None;
        }
        let name = TopicPartition::new(&*topic.name, index);
        // The checkpoint files have entries for logs that exist at the start, and for logs that
        // are offline.
        let waiting = || {
            let slot = self.replicas.catalog.read().slot(&topic.name, index);
            match slot {
                Some(Slot::Offline(offline)) => offline.stored,
                _ => StoredOffsets::default(),
            }
        };
        Some(LogToOpen {
            leniency: self.leniency(&image, topic, index),
            stored: stored.get(&name).copied().unwrap_or_else(waiting),
            identity: PartitionIdentity {
                topic: Arc::clone(&topic.name),
                topic_id: topic.id,
                index,
            },
            config: self.log_config(&image, topic),
            assignment: self.assignment(&image, place)?,
        })
    }

    /// Makes an opened partition known to requests, in its latest role. If the partition was
    /// deleted or moved away meanwhile, its log is deleted. A partition that has come back since
    /// gets a new log.
    fn put_into_catalog(&self, place: &PartitionOfTopic, slot: Slot) {
        let PartitionOfTopic { topic, index } = place;
        let state = &mut *self.state.lock();
        let refused = if state.logs.has_ended(&topic.name, *index) {
            Some(slot)
        } else {
            let mut catalog = self.replicas.catalog.write();
            catalog.replace(topic.id, *index, slot).err()
        };
        match refused {
            None => {
                self.assign(&state.image, place);
                // Replication begins only now: doubtful records are marked, the throttles are set,
                // and the check for slow followers finds the partition in the catalog.
                let open = self.replicas.catalog.read().open(&topic.name, *index);
                if let Some(partition) = open {
                    partition.update(ReplicaState::announce);
                    partition.note_lost_end();
                }
                self.replace_damaged(state, place);
            }
            Some(slot) => {
                let reason = AppendError::Deleted;
                state.logs.end(&topic.name, *index, slot, &reason);
                self.work.notify_one();
            }
        }
    }
}

impl LogWork {
    /// Whether a partition has ended in memory, and its log is still there.
    fn has_ended(&self, topic: &str, index: i32) -> bool {
        let mut ended = self.ended.iter();
        ended.any(|(partition, _)| partition.partition == index && *partition.topic == *topic)
    }

    /// Ends a partition in memory, and notes that its log must be deleted.
    fn end(&mut self, topic: &str, index: i32, slot: Slot, reason: &AppendError) {
        if let Slot::Online(partition) = &slot {
            partition.end(reason);
        }
        self.ended.push((TopicPartition::new(topic, index), slot));
    }
}

/// Deletes the log of a partition, open or not. Blocks.
fn delete_log(
    replicas: &Replicas,
    partition: &TopicPartition,
    slot: Slot,
) -> Result<Option<PendingDeletion>, DeleteLogError> {
    if let Slot::Online(open) = slot {
        return Ok(open.delete(replicas.logs.random.uuid())?);
    }
    let defaults = &replicas.live_config.now().topic_defaults;
    let delay_ms = defaults.log_config(&ConfigMap::new()).file_delete_delay_ms;
    let due_ms = replicas.now_ms().saturating_add_unsigned(delay_ms);
    let logs = &replicas.logs;
    let deletion = local_log::delete_unopened(logs, partition, due_ms)?;
    if deletion.is_some() {
        local_log::sync_renames(logs)?;
    }
    Ok(deletion)
}
