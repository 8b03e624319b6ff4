//! The operator's requests for rebalancing by load and for volume growth.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
};

use odradek_client::{Error, TopicPartition};
use odradek_placement::load::Cluster;

/// The file system of a broker's volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileSystem {
    /// Its size.
    pub total_bytes: u64,
    /// The space that the broker may still use.
    pub free_bytes: u64,
}

impl FileSystem {
    /// Whether at least so many percent are used.
    pub fn is_filled_to(self, percent: i32) -> bool {
        let used = self.total_bytes.saturating_sub(self.free_bytes);
        i128::from(self.total_bytes) * i128::from(percent) <= i128::from(used) * 100
    }
}

/// The load of any cluster. `bootstrap` is the host name of its bootstrap Service.
pub trait Loads {
    /// The traffic and the size of all partitions, and the disks of all brokers.
    fn load(&self, bootstrap: &str) -> impl Future<Output = Result<Cluster, Error>> + Send;

    /// The file systems of those of these brokers that answer.
    fn file_systems(
        &self,
        bootstrap: &str,
        brokers: &[i32],
    ) -> impl Future<Output = BTreeMap<i32, FileSystem>> + Send;

    /// Returns moving partitions to their old replicas.
    fn cancel_moves(
        &self,
        bootstrap: &str,
        partitions: BTreeSet<TopicPartition>,
    ) -> impl Future<Output = Result<(), Error>> + Send;
}
