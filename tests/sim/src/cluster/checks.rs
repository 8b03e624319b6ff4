//! The checks after each millisecond, and the test for a fully recovered cluster.

use std::{collections::BTreeMap, sync::Arc};

use odradek_broker::simulation::{MetadataImage, PartitionOffsets, SimulatedBroker};
use odradek_protocol::{BrokerId, records::RecordBatch};

use crate::{
    clients::{World, archivist},
    faults::Event,
    host::Host,
    invariants::{
        PartitionId, RestoredLog, Start,
        committed_logs::CommittedLogs,
        enough_in_sync,
        high_watermarks::HighWatermarks,
        metadata_images::MetadataImages,
        offset_order,
        one_leader::OneLeader,
        quorum_majority::QuorumMajority,
        safe_leaders,
        same_state::{SameState, is_commit},
        tiered_records::TieredRecords,
        transactions, unclean_elections,
    },
    network::{self, Network},
};

/// A replica is checked whenever it changes, and at least this often.
const INTERVAL_MS_MAX: u64 = 100;

/// The invariants that are checked after each millisecond.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    leaders: OneLeader,
    high_watermarks: HighWatermarks,
    logs: CommittedLogs,
    states: SameState,
    tiered: TieredRecords,
    images: MetadataImages,
    majority: QuorumMajority,
    /// The replicas of each process at the last check.
    replicas: BTreeMap<Start, Vec<PartitionOffsets>>,
}

impl Checks {
    /// Checks every broker that serves.
    pub(crate) fn look(
        &mut self,
        hosts: &[Host],
        network: &Network,
        world: &mut World,
    ) -> Result<(), String> {
        self.majority.check(hosts, network, world)?;
        let is_due = world.now_ms.is_multiple_of(INTERVAL_MS_MAX);
        for (index, host) in hosts.iter().enumerate() {
            let start = Start {
                host: index,
                number: host.starts(),
            };
            if host.is_up() && host.broker().is_none() {
                let last = self.replicas.get(&start).into_iter().flatten();
                last.filter(|it| it.is_leader)
                    .for_each(|it| self.states.lose_sight(PartitionId::of(it)));
            }
            if let Some(logs) = host.stopping_logs().filter(|_| host.has_worked()) {
                for replica in logs.partitions() {
                    self.tiered.note_end(&replica);
                }
            }
            let Some(broker) = host.broker().filter(|_| is_due || host.has_worked()) else {
                continue;
            };
            if let Some(failure) = broker.disk_failure()
                && !host.disk().has_stopped()
                && !host.had_failing_disk()
            {
                return Err(format!(
                    "the disk of {start} is healthy, but the broker reports: {failure}"
                ));
            }
            let partitions = self.changed_replicas(start, broker, is_due, world);
            offset_order::check(&partitions)?;
            self.leaders.check(start, &partitions)?;
            self.high_watermarks.check(&partitions)?;
            let image = broker.metadata();
            for replica in &partitions {
                self.read(start, broker, replica, &image, world)?;
                self.states.follow_first_copy(replica, &image);
            }
            for (before, now) in self.images.follow(broker) {
                safe_leaders::check(&now)?;
                enough_in_sync::check(&before, &now)?;
                count_changes(&before, &now, world);
                for _ in 0..world.unclean.follow(&before, &now)? {
                    world.count(Event::UncleanElection);
                }
            }
            // Only a voter's log has the entries in between, and none of them may be skipped.
            if index < world.first_voter && self.images.newest().applied_index < image.applied_index
            {
                continue;
            }
            self.images.check(index, &image)?;
            for replica in partitions.iter().filter(|_| image.tier.bucket().is_some()) {
                self.tiered
                    .check(start, replica, self.images.newest(), world)?;
            }
        }
        Ok(())
    }

    /// Like [`look`](Self::look), for runs in which committed records may be lost.
    pub(crate) fn look_at_metadata(
        &mut self,
        hosts: &[Host],
        network: &Network,
        world: &mut World,
    ) -> Result<(), String> {
        self.majority.check(hosts, network, world)?;
        let running = hosts.iter().filter(|it| it.has_worked());
        for broker in running.filter_map(Host::broker) {
            for (before, now) in self.images.follow(broker) {
                count_changes(&before, &now, world);
            }
        }
        Ok(())
    }

    /// The replicas of a broker that have changed since the last check, or all if that `is_due`.
    fn changed_replicas(
        &mut self,
        start: Start,
        broker: &SimulatedBroker,
        is_due: bool,
        world: &mut World,
    ) -> Vec<PartitionOffsets> {
        let last = self.replicas.entry(start).or_default();
        let before = std::mem::replace(last, broker.partitions());
        let mut changed = Vec::new();
        for (index, now) in last.iter().enumerate() {
            if !is_due && before.get(index) == Some(now) {
                continue;
            }
            let was = before
                .iter()
                .find(|it| PartitionId::of(it) == PartitionId::of(now));
            // An empty log may be a new one.
            if now.log_start < now.log_end && was.is_some_and(|was| now.log_end < was.log_end) {
                world.count(Event::FollowerTruncation);
            }
            changed.push(now.clone());
        }
        changed
    }

    /// Checks the records of one replica. `image` is the metadata of its broker.
    fn read(
        &mut self,
        start: Start,
        broker: &SimulatedBroker,
        replica: &PartitionOffsets,
        image: &MetadataImage,
        world: &mut World,
    ) -> Result<(), String> {
        if world
            .damage
            .is_on_disk(start.host, &replica.topic, replica.partition)
        {
            self.logs.forget(start, replica);
            return Ok(());
        }
        if &*replica.topic == unclean_elections::TOPIC {
            return world.unclean.note_commits(broker, replica);
        }
        if is_append_only(&replica.topic, world) {
            return self.logs.check(start, broker, replica);
        }
        let is_in_sync = |image: &MetadataImage| {
            let topic = image.topic_by_id(replica.topic_id);
            let partition = topic.and_then(|topic| topic.partition(replica.partition));
            partition.is_some_and(|it| it.isr.contains(&BrokerId(start.host as i32 + 1)))
        };
        let is_in_sync = is_in_sync(image) && is_in_sync(self.images.newest());
        self.states.check(start, broker, replica, is_in_sync, world)
    }

    /// Begins the last comparison of the replicas whose records have keys.
    pub(crate) fn compare_states_again(&mut self) {
        self.states.compare_again();
    }

    /// A replica that the last comparison still waits for, if there is one.
    #[allow(clippy::flat_map_option)]
    pub(crate) fn uncompared(&self, hosts: &[Host], world: &World) -> Option<String> {
        hosts.iter().enumerate().find_map(|(host, machine)| {
            let number = machine.starts();
            let start = Start { host, number };
            let waits = |it: &PartitionOffsets| {
                !is_append_only(&it.topic, world)
                    && &*it.topic != unclean_elections::TOPIC
                    && !world.damage.is_on_disk(host, &it.topic, it.partition)
                    && !self.states.has_compared(start, it)
            };
            let replica = machine.broker()?.partitions().into_iter().find(waits)?;
            let all = hosts
                .iter()
                .flat_map(|it| it.broker().map(SimulatedBroker::partitions));
            let all = all
                .flatten()
                .filter(|it| PartitionId::of(it) == PartitionId::of(&replica));
            let all: Vec<_> = all.collect();
            Some(format!(
                "{start} lacks committed records: {replica:?}; all replicas: {all:?}"
            ))
        })
    }

    /// The end of the committed records of each partition that a backup must have.
    pub(crate) fn committed_ends(&self) -> BTreeMap<PartitionId, i64> {
        let is_backed_up = |id: &PartitionId| {
            let topic = self.images.newest().topic_by_id(id.topic_id());
            topic.is_some_and(|it| &*it.name != "__transaction_state")
        };
        let all = self.logs.ends().chain(self.states.ends());
        all.filter(|(id, _)| is_backed_up(id)).collect()
    }

    /// Checks that each restored log is a prefix of its partition, up to `ends_min` or further.
    #[allow(clippy::or_fun_call)]
    pub(crate) fn check_restored(
        &self,
        logs: &BTreeMap<PartitionId, RestoredLog>,
        ends_min: &BTreeMap<PartitionId, i64>,
    ) -> Result<(), String> {
        for (id, end) in ends_min {
            let log = logs.get(id).ok_or(format!("{id:?} is missing"))?;
            if log.offsets.end < *end {
                let name = &log.name;
                let found = log.offsets.end;
                return Err(format!(
                    "{name} ends at {found}, but the stated loss allows {end}"
                ));
            }
        }
        logs.iter().try_for_each(|(id, log)| {
            self.logs.check_restored(*id, log)?;
            self.states.check_restored(*id, log)
        })
    }

    /// The batches that a partition with keys has ever committed, and their end.
    pub(crate) fn committed(&self, topic: &str, partition: i32) -> (&[RecordBatch], i64) {
        let id = self
            .images
            .newest()
            .topic(topic)
            .map(|it| PartitionId::new(it.id, partition));
        id.and_then(|id| self.states.committed(id))
            .unwrap_or_default()
    }

    /// Whether the restore has aborted a transaction that the cluster is not known to have aborted.
    pub(crate) fn undoes_commit(&self, id: PartitionId, log: &RestoredLog) -> bool {
        let ends = log.pointer.restored_ends.last();
        let mut aborted = ends.iter().flat_map(|it| &it.aborted);
        let with_keys = self.states.committed(id).unwrap_or_default().0;
        aborted.any(|range| {
            let marker = self.logs.committed(id).chain(with_keys).find(|batch| {
                let it = batch.header();
                it.attributes.is_control()
                    && it.producer_id == range.producer_id
                    && range.first <= it.base_offset
            });
            marker.is_none_or(is_commit)
        })
    }

    /// The newest metadata that any broker can have.
    pub(crate) fn newest_image(&self) -> &Arc<MetadataImage> {
        self.images.newest()
    }

    /// The reason why the cluster is not fully recovered, if there is one.
    pub(crate) fn missing(&self, hosts: &[Host]) -> Option<String> {
        let newest = self.images.newest();
        if let Some(index) = hosts.iter().position(|it| it.broker().is_none()) {
            return Some(format!("{} does not serve", network::name(index)));
        }
        if let Some(fenced) = newest.controllers.values().find(|it| it.fenced) {
            return Some(format!("controller {} is fenced", fenced.node_id));
        }
        for topic in newest.topics.iter() {
            for (index, partition) in topic.partitions.iter().enumerate() {
                if partition.leader.is_none() || partition.isr.len() < partition.replicas.len() {
                    let name = &topic.name;
                    let index = index as i32;
                    let all = hosts
                        .iter()
                        .filter_map(Host::broker)
                        .flat_map(SimulatedBroker::partitions);
                    let replicas: Vec<_> = all
                        .filter(|it| (it.topic_id, it.partition) == (topic.id, index))
                        .collect();
                    let pointer = newest.tier.pointer(topic.id, index);
                    return Some(format!(
                        "{name}-{index} has no leader or is under-replicated: {partition:?}; \
                         {replicas:?}; {pointer:?}"
                    ));
                }
            }
        }
        let mut images = hosts
            .iter()
            .filter_map(Host::broker)
            .map(SimulatedBroker::metadata);
        let name = network::name(images.position(|it| it.applied_index < newest.applied_index)?);
        Some(format!("{name} does not know the newest metadata"))
    }
}

/// Whether the topic loses records at most from its start.
fn is_append_only(topic: &str, world: &World) -> bool {
    [
        transactions::TOPIC,
        archivist::SIZED,
        archivist::SCRATCH,
        archivist::COPY,
    ]
    .contains(&topic)
        || world.history.topics.iter().any(|it| it.name == topic)
}

/// Counts the changes between two consecutive images.
fn count_changes(before: &MetadataImage, now: &MetadataImage, world: &mut World) {
    if before.applied_epoch != now.applied_epoch {
        world.count(Event::NewController);
    }
    for topic in now.topics.iter() {
        let Some(earlier) = before.topic_by_id(topic.id) else {
            continue;
        };
        for (was, is) in earlier.partitions.iter().zip(topic.partitions.iter()) {
            if was.leader != is.leader {
                world.count(Event::NewLeader);
            }
            if was.isr != is.isr {
                world.count(Event::IsrChange);
            }
            if was.moving.is_some() && is.moving.is_none() {
                world.count(Event::Move);
            }
        }
    }
}
