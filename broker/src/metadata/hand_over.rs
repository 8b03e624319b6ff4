//! Tells leaders of a planned election, so that their relayed records reach the followers first.
//! The next leader would lack them, although `acks=1` has acknowledged them.
//!
//! **Invariant:** the election follows within a time limit, whatever the leaders answer.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use odradek_metadata::{
    MetadataImage, ResourceKind,
    decide::{
        alter_configs::{Alteration, Changes, Operation},
        reassign_partitions::Reassignment,
    },
    duty::{DRAINED, LEAVING},
    features::ZONES,
};
use odradek_protocol::{BrokerId, TopicPartition, messages::peer_hello::HAND_OVER};
use tokio::time::timeout;

use crate::peer::{dial::Dialler, directory};

/// The longest delay of an election.
pub(crate) const NOTICE_TIME_MAX: Duration = Duration::from_secs(3);

/// The leaders that a change would replace.
pub(super) type Leaders = BTreeSet<BrokerId>;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Announcer {
    pub(crate) dialler: Dialler,
    /// The listener between brokers.
    pub(crate) listener: String,
}

impl Announcer {
    pub(super) async fn tell(&self, image: &MetadataImage, leaders: Leaders) {
        let brokers = leaders.iter().filter_map(|it| image.brokers.get(it));
        let addresses: Vec<_> = brokers
            .filter(|it| it.rack.is_some() && it.is_active() && ZONES <= image.metadata_version())
            .filter_map(|it| directory::address_of(it, &self.listener))
            .collect();
        let each = addresses
            .iter()
            .map(|it| self.dialler.dial(None, it, HAND_OVER, NOTICE_TIME_MAX));
        let _ = timeout(NOTICE_TIME_MAX, join_all(each)).await;
    }
}

pub(super) fn of_preferred_elections(
    image: &MetadataImage,
    partitions: &[TopicPartition],
) -> Leaders {
    let replaced = partitions.iter().filter_map(|it| {
        let topic = image.topic(&it.topic)?;
        image.better_leader(topic, it.partition)?;
        topic.partition(it.partition)?.leader
    });
    replaced.collect()
}

/// A cancellation can remove the leader too.
pub(super) fn of_reassignments(image: &MetadataImage, wanted: &[Reassignment]) -> Leaders {
    let replaced = wanted.iter().filter_map(|it| {
        let partition = image.topic(&it.topic)?.partition(it.partition)?;
        let origin = partition.moving.as_ref().map(|it| &it.from);
        let target = it.replicas.as_ref().or(origin)?;
        partition.leader.filter(|it| !target.contains(it))
    });
    replaced.collect()
}

pub(super) fn of_drains(alterations: &[Alteration]) -> Leaders {
    let drains = |key: &String| key == DRAINED || key == LEAVING;
    let of_brokers = alterations
        .iter()
        .filter(|it| it.resource.kind == ResourceKind::Broker);
    let drained = of_brokers.filter(|it| match &it.changes {
        Changes::Replace(all) => all.iter().any(|it| drains(&it.0)),
        Changes::Each(each) => each
            .iter()
            .any(|it| drains(&it.0) && it.1 != Operation::Delete),
    });
    drained
        .filter_map(|it| it.resource.name.parse().ok().map(BrokerId))
        .collect()
}
