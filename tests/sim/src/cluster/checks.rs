//! The checks after each millisecond, and the test for a fully recovered cluster.

use std::{collections::BTreeMap, sync::Arc};

use odradek_broker::simulation::MetadataImage;
use uuid::Uuid;

use crate::{
    clients::World,
    faults::Event,
    host::Host,
    invariants::{
        Start, committed_logs::CommittedLogs, enough_in_sync, high_watermarks::HighWatermarks,
        metadata_images::MetadataImages, offset_order, one_leader::OneLeader,
        quorum_majority::QuorumMajority, safe_leaders, transactions,
    },
    network::{self, Network},
};

/// The invariants that are checked after each millisecond.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    leaders: OneLeader,
    high_watermarks: HighWatermarks,
    logs: CommittedLogs,
    images: MetadataImages,
    majority: QuorumMajority,
    /// The log end offset of each replica at the last check, by topic id and partition.
    log_ends: BTreeMap<(Start, Uuid, i32), i64>,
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
        for (index, host) in hosts.iter().enumerate() {
            let Some(broker) = host.broker() else {
                continue;
            };
            let start = Start {
                host: index,
                number: host.starts(),
            };
            if let Some(failure) = broker.disk_failure()
                && !host.disk().has_stopped()
                && !host.had_failing_disk()
            {
                return Err(format!(
                    "the disk of {start} is healthy, but the broker reports: {failure}"
                ));
            }
            let partitions = broker.partitions();
            for it in &partitions {
                let key = (start, it.topic_id, it.partition);
                let before = self.log_ends.insert(key, it.log_end);
                // An empty log may be a new one.
                if it.log_start < it.log_end && Some(it.log_end) < before {
                    world.count(Event::FollowerTruncation);
                }
            }
            offset_order::check(&partitions)?;
            self.leaders.check(start, &partitions)?;
            self.high_watermarks.check(&partitions)?;
            let topics = &world.history.topics;
            let is_wanted = |name: &str| {
                name == transactions::TOPIC || topics.iter().any(|topic| topic.name == name)
            };
            self.logs.check(start, broker, &partitions, is_wanted)?;
            for (before, now) in self.images.follow(broker) {
                safe_leaders::check(&now)?;
                enough_in_sync::check(&before, &now)?;
                count_changes(&before, &now, world);
            }
            self.images.check(&broker.metadata())?;
        }
        Ok(())
    }

    /// The newest metadata that any broker can have.
    pub(crate) fn newest_image(&self) -> &Arc<MetadataImage> {
        self.images.newest()
    }

    /// The reason why the cluster is not fully recovered, if there is one.
    pub(crate) fn missing(&self, hosts: &[Host]) -> Option<String> {
        let newest = self.images.newest();
        for (index, host) in hosts.iter().enumerate() {
            let name = network::name(index);
            let Some(broker) = host.broker() else {
                return Some(format!("{name} does not serve"));
            };
            if broker.metadata().applied_index < newest.applied_index {
                return Some(format!("{name} does not know the newest metadata"));
            }
        }
        for topic in newest.topics.iter() {
            for (index, partition) in topic.partitions.iter().enumerate() {
                if partition.leader.is_none() || partition.isr.len() < partition.replicas.len() {
                    let name = &topic.name;
                    return Some(format!(
                        "{name}-{index} has no leader or is under-replicated: {partition:?}"
                    ));
                }
            }
        }
        None
    }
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
