//! `/v1/cluster`: describes the cluster and its problems, from the metadata. Pure.

use std::collections::BTreeMap;

use odradek_admin_api::cluster::BrokerState;
use odradek_admin_api::cluster::BrokerSummary;
use odradek_admin_api::cluster::ClusterStatus;
use odradek_admin_api::cluster::ControllerSummary;
use odradek_admin_api::cluster::PartitionCounts;
use odradek_admin_api::cluster::Trouble;
use odradek_admin_api::cluster::TroubledPartition;
use odradek_metadata::{
    BrokerImage, MetadataImage, PartitionImage, TopicImage, redundancy::MinInSync,
};
use odradek_protocol::{BrokerId, TopicPartition};
use odradek_quorum::QuorumStatus;

use super::{elections, losses};

/// The most partitions that are listed. The counts include all.
const TROUBLED_MAX: usize = 100;

/// The partitions that this broker should lead, but cannot open, with the reasons. The metadata
/// names a leader for them, because no other replica may take over.
pub(super) type Unopened = BTreeMap<TopicPartition, String>;

/// `min_in_sync` gives `min.insync.replicas` of a topic.
pub(super) fn status(
    image: &MetadataImage,
    quorum: &QuorumStatus,
    unopened: &Unopened,
    min_in_sync: impl Fn(&TopicImage) -> MinInSync,
) -> ClusterStatus {
    let mut leaders = BTreeMap::<BrokerId, usize>::new();
    let mut partitions = PartitionCounts::default();
    let mut troubled = Vec::new();
    let failure_of = |topic: &TopicImage, index| {
        let unopened = Some(unopened).filter(|it| !it.is_empty())?;
        unopened.get(&TopicPartition::new(&*topic.name, index))
    };
    for topic in image.topics.iter() {
        let min_in_sync = min_in_sync(topic);
        for (index, partition) in (0..).zip(topic.partitions.iter()) {
            partitions.total += 1;
            if let Some(leader) = partition.leader {
                *leaders.entry(leader).or_default() += 1;
            }
            let failure = failure_of(topic, index).map(|_| Trouble::Offline);
            let Some(trouble) = failure.or_else(|| trouble(partition, min_in_sync)) else {
                continue;
            };
            *match trouble {
                Trouble::Offline => &mut partitions.offline,
                Trouble::UnderMinIsr => &mut partitions.under_min_isr,
                Trouble::UnderReplicated | Trouble::Unknown => &mut partitions.under_replicated,
            } += 1;
            troubled.push((trouble, topic, index, partition));
        }
    }
    troubled.sort_by_key(|(trouble, ..)| *trouble);
    troubled.truncate(TROUBLED_MAX);
    let troubled = troubled
        .into_iter()
        .map(|(trouble, topic, index, partition)| TroubledPartition {
            topic: topic.name.to_string(),
            partition: index,
            trouble,
            leader: partition
                .leader
                .filter(|_| trouble != Trouble::Offline)
                .map(|id| id.0),
            replicas: BrokerId::list_to_wire(&partition.replicas),
            in_sync: BrokerId::list_to_wire(&partition.isr),
            reasons: failure_of(topic, index)
                .into_iter()
                .cloned()
                .chain(reasons(image, partition))
                .collect(),
            election: elections::pending(image, partition),
        });
    let brokers = image.brokers.values().map(|broker| BrokerSummary {
        id: broker.id.0,
        rack: broker.rack.as_ref().map(ToString::to_string),
        epoch: broker.broker_epoch,
        state: state(broker),
        leaders: leaders.get(&broker.id).copied().unwrap_or(0),
    });
    ClusterStatus {
        cluster_id: image.cluster_id.as_ref().map(ToString::to_string),
        controller: quorum.leader.map(|key| key.node_id),
        controller_epoch: quorum.epoch,
        metadata_index: image.applied_index,
        brokers: brokers.collect(),
        controllers: controllers(image, quorum),
        partitions,
        troubled_partitions: troubled.collect(),
        lost_records: losses::document(image, TROUBLED_MAX),
    }
}

fn controllers(image: &MetadataImage, quorum: &QuorumStatus) -> Vec<ControllerSummary> {
    let voters = || quorum.members.iter().filter(|member| member.is_voter);
    let each = image.controllers.values().map(|it| ControllerSummary {
        id: it.node_id,
        is_voter: voters().any(|voter| voter.key.node_id == it.node_id),
        state: if it.fenced {
            BrokerState::Fenced
        } else {
            BrokerState::Serving
        },
    });
    each.collect()
}

pub(super) fn state(broker: &BrokerImage) -> BrokerState {
    if broker.fenced {
        BrokerState::Fenced
    } else if broker.in_controlled_shutdown {
        BrokerState::Stopping
    } else {
        BrokerState::Serving
    }
}

fn trouble(partition: &PartitionImage, min_in_sync: MinInSync) -> Option<Trouble> {
    let replicas = partition.replication_factor();
    let in_sync = partition.isr.len();
    if partition.leader.is_none() {
        Some(Trouble::Offline)
    } else if in_sync < min_in_sync.needed_of(replicas) {
        Some(Trouble::UnderMinIsr)
    } else {
        (in_sync < replicas).then_some(Trouble::UnderReplicated)
    }
}

/// The reasons why replicas are not in sync, and the broker that a partition without a leader waits
/// for.
fn reasons(image: &MetadataImage, partition: &PartitionImage) -> Vec<String> {
    let outside = partition.replicas.iter();
    let outside = outside.filter(|id| partition.leader.is_none() || !partition.isr.contains(id));
    outside.map(|id| reason(image, partition, *id)).collect()
}

/// Why that replica is not in sync, or may not lead.
pub(super) fn reason(image: &MetadataImage, partition: &PartitionImage, id: BrokerId) -> String {
    match image.brokers.get(&id).map(|broker| state(broker)) {
        None => format!("broker {id} never registered"),
        Some(BrokerState::Fenced) if partition.elr.contains(&id) => {
            format!("broker {id} is fenced; it has every acknowledged record and may lead again")
        }
        Some(BrokerState::Fenced | BrokerState::Unknown) => format!("broker {id} is fenced"),
        Some(BrokerState::Stopping) => format!("broker {id} is stopping"),
        Some(BrokerState::Serving) if partition.leader.is_none() => {
            format!("broker {id} may lack acknowledged records, so it cannot lead")
        }
        Some(BrokerState::Serving) => format!("broker {id} is catching up"),
    }
}

#[cfg(test)]
#[path = "cluster_tests.rs"]
mod tests;
