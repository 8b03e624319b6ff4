//! Tells leaders of a planned election, so that their relayed records reach the followers first.
//! The next leader would lack them, although `acks=1` has acknowledged them.
//!
//! **Invariant:** the election follows within a time limit, whatever the leaders answer.

use std::{collections::BTreeSet, time::Duration};

use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use odradek_connection::Address;
use odradek_metadata::{
    BrokerImage, MetadataImage, ResourceKind,
    decide::{
        alter_configs::{Alteration, Changes, Operation},
        reassign_partitions::Reassignment,
    },
    duty::{DRAINED, LEAVING},
    features::ZONES,
};
use odradek_protocol::{BrokerId, TopicPartition, messages::peer_hello::HAND_OVER};
use tokio::time::timeout;

use crate::{diagnostics::error_chain::ErrorChain, peer::dial::Dialler};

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
        let relaying = brokers
            .filter(|it| it.rack.is_some() && it.is_active() && ZONES <= image.metadata_version());
        let each: Vec<_> = relaying.map(|it| self.tell_one(it)).collect();
        let _ = timeout(NOTICE_TIME_MAX, join_all(each)).await;
    }

    async fn tell_one(&self, broker: &BrokerImage) {
        // A dedicated controller need not know the name of the listener.
        let knows_name = broker.endpoint(&self.listener).is_some();
        let mut calls = FuturesUnordered::new();
        for endpoint in &broker.endpoints {
            if !knows_name || *endpoint.listener == *self.listener {
                let address = Address::new(&*endpoint.host, endpoint.port);
                calls.push(async move {
                    self.dialler
                        .dial(None, &address, HAND_OVER, NOTICE_TIME_MAX)
                        .await
                });
            }
        }
        while let Some(Err(error)) = calls.next().await {
            if calls.is_empty() {
                tracing::warn!(
                    broker = %broker.id,
                    error = %ErrorChain(&error),
                    "cannot announce an election, so relayed records with acks=1 may be lost: \
                     check inter.broker.listener.name and its security on this controller"
                );
            }
        }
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
