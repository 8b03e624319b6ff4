//! The leader and the offline replicas of a partition, as one client sees them.
//!
//! The image names the leader. A client can reach it only if that broker is not fenced and has the
//! listener that the client uses. This broker also does not report itself as leader if it cannot
//! open the partition's log. The client then gets a retriable error, as from an Apache Kafka broker
//! whose log directory failed, and is not sent back to this broker in a loop.

use std::ops::Range;

use odradek_metadata::{BrokerImage, Endpoint, MetadataImage, PartitionImage, TopicImage};
use odradek_protocol::{BrokerId, ErrorCode};

/// The broker to which clients send requests for the controller. Every broker forwards them, so
/// this broker names itself, unless it is unregistered and clients cannot find its address.
pub(in crate::api) fn controller_for_clients(image: &MetadataImage, me: BrokerId) -> BrokerId {
    if image.brokers.contains_key(&me) {
        return me;
    }
    let mut others = image.brokers.values();
    others.find(|it| it.is_active()).map_or(me, |it| it.id)
}

/// The cluster as one client sees it.
pub(in crate::api) struct Reachability<'a> {
    pub(in crate::api) image: &'a MetadataImage,
    /// The listener that the client connected to.
    pub(in crate::api) listener: &'a str,
    /// This broker.
    pub(in crate::api) node_id: BrokerId,
    /// The partitions of a topic whose log is offline on this broker.
    pub(in crate::api) offline_here: &'a dyn Fn(&str) -> Vec<i32>,
}

/// One partition as the client sees it.
pub(in crate::api) struct SeenPartition<'a> {
    pub(in crate::api) index: i32,
    pub(in crate::api) image: &'a PartitionImage,
    /// The reason why the partition cannot be reached, if any.
    pub(in crate::api) error_code: ErrorCode,
    /// `None` if the client cannot reach a leader.
    pub(in crate::api) leader: Option<BrokerId>,
    pub(in crate::api) offline_replicas: Vec<BrokerId>,
}

impl<'a> Reachability<'a> {
    /// The partitions of `topic` in the range `numbers`. Numbers that do not exist are skipped.
    pub(in crate::api) fn partitions(
        &self,
        topic: &'a TopicImage,
        numbers: Range<usize>,
    ) -> impl Iterator<Item = SeenPartition<'a>> {
        let offline_here = (self.offline_here)(&topic.name);
        let numbered = (0..)
            .zip(&topic.partitions)
            .take(numbers.end)
            .skip(numbers.start);
        numbered.map(move |(index, image)| self.see(index, image, offline_here.contains(&index)))
    }

    /// The address at which the client reaches `broker`.
    pub(in crate::api) fn endpoint(&self, broker: &'a BrokerImage) -> Option<&'a Endpoint> {
        self.image
            .client_endpoint(broker, self.node_id, self.listener)
    }

    fn see(
        &self,
        index: i32,
        image: &'a PartitionImage,
        is_offline_here: bool,
    ) -> SeenPartition<'a> {
        let serves = |id: BrokerId| !(is_offline_here && id == self.node_id);
        let unfenced = |id: BrokerId| self.image.brokers.get(&id).filter(|broker| !broker.fenced);
        let reachable = |id: BrokerId| {
            serves(id) && unfenced(id).is_some_and(|broker| self.endpoint(broker).is_some())
        };
        let error_code = match image.leader.filter(|id| unfenced(*id).is_some()) {
            Some(leader) if reachable(leader) => ErrorCode::None,
            Some(leader) if serves(leader) => ErrorCode::ListenerNotFound,
            _ => ErrorCode::LeaderNotAvailable,
        };
        let offline = image.replicas.iter().filter(|id| !reachable(**id));
        SeenPartition {
            index,
            image,
            error_code,
            leader: image.leader.filter(|_| error_code == ErrorCode::None),
            offline_replicas: offline.copied().collect(),
        }
    }
}
