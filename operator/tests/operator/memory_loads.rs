//! The traffic, the disks and the slow reassignments of the brokers in memory.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{Error, TopicPartition};
use odradek_operator::brokers::loads::{FileSystem, Loads};
use odradek_placement::{
    load::{Broker, Cluster, Partition, Traffic},
    space::Disk,
};

use super::brokers::MemoryBrokers;

#[derive(Clone, Default)]
pub(crate) struct Load {
    /// The bytes per second that each partition is given, and that consumers read.
    pub(crate) rate: u64,
    /// The traffic of the first so many partitions is unknown.
    pub(crate) unmeasured: i32,
    pub(crate) file_systems: BTreeMap<i32, FileSystem>,
    /// Whether a reassignment that copies a replica lasts until a test ends it.
    pub(crate) copies_slowly: bool,
    /// The earlier replicas of partitions that were copied slowly.
    pub(crate) origins: BTreeMap<TopicPartition, Vec<i32>>,
}

impl Loads for MemoryBrokers {
    async fn load(&self, _: &str) -> Result<Cluster, Error> {
        let existing = self.existing.lock();
        let load = self.load.lock();
        let brokers = existing.brokers.iter().map(|(id, rack)| Broker {
            id: *id,
            rack: rack.clone(),
            is_open: !self.cordoned.lock().contains(&(*id as usize)),
            weight: 100,
            disk: Some(Disk {
                used: 0,
                free: 1 << 40,
                incoming: 0,
            }),
        });
        let partitions = existing.partitions().map(|(at, it)| {
            let is_moving = existing.moving.contains(&at);
            Partition {
                moving_from: is_moving
                    .then(|| load.origins.get(&at).unwrap_or(&it.replicas).clone()),
                leader_racks: existing.pinned.get(&*at.topic).cloned(),
                topic: at.topic,
                index: it.index,
                replicas: it.replicas.clone(),
                is_movable: !is_moving,
                bytes: Some(0),
                traffic: (load.unmeasured <= it.index).then_some(Traffic {
                    produced: load.rate,
                    consumed: load.rate,
                    consumed_per_follower: 0,
                }),
            }
        });
        Ok(Cluster {
            brokers: brokers.collect(),
            partitions: partitions.collect(),
        })
    }

    async fn file_systems(&self, _: &str, brokers: &[i32]) -> BTreeMap<i32, FileSystem> {
        let mut all = self.load.lock().file_systems.clone();
        all.retain(|id, _| brokers.contains(id));
        all
    }

    async fn cancel_moves(
        &self,
        _: &str,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<(), Error> {
        self.count_write()?;
        let mut existing = self.existing.lock();
        for at in partitions {
            assert!(existing.moving.remove(&at), "{at} does not move");
            let topic = existing.topics.get_mut(&*at.topic).expect("it exists");
            let partition = topic.partitions.get_mut(&at.partition).expect("it exists");
            partition.replicas = self
                .load
                .lock()
                .origins
                .remove(&at)
                .expect("the operator began it");
        }
        Ok(())
    }
}
