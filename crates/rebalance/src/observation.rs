//! Reads the input of a plan: the brokers, and the replicas and the load of each partition.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_client::{
    Admin, Error, TopicPartition,
    admin::{
        configs::{ConfigDetail, ConfigResource},
        reassignments::OngoingReassignment,
    },
};
use odradek_placement::{
    load::{Broker, Cluster, Partition},
    space::Replica,
};

use crate::{pinning::leader_racks, reports::Reports};

/// The usual `age_min`. In a shorter time, clients may not have found a new leader yet.
pub const AGE_MIN: Duration = Duration::from_mins(1);

/// Config keys that keep new replicas off a broker: a cordon (KIP-1066), or its removal.
const NO_MORE_REPLICAS: [&str; 2] = ["cordoned.log.dirs", "broker.leaving"];

const WEIGHT: &str = "broker.traffic.weight";
const WEIGHT_DEFAULT: u32 = 100;

/// Reads the current state. Traffic that was measured for less than `age_min` is unknown. Needs
/// Describe and DescribeConfigs on the cluster.
pub async fn observe(admin: &Admin, age_min: Duration) -> Result<Cluster, Error> {
    let registered = admin.describe_registered_brokers().await?.brokers;
    let serving = registered.values().filter(|broker| !broker.is_fenced);
    let serving: Vec<i32> = serving.map(|broker| broker.id).collect();
    // A broker that hangs counts as down, also before the cluster has fenced it.
    let serving = Vec::from_iter(admin.reachable_brokers(&serving).await);
    let mut configured = configured(admin, &serving).await?;
    let listed = admin.list_assignments().await?;
    let (topics, moving) = (listed.topics, listed.reassignments);
    let has_racks = registered.values().any(|it| it.rack.is_some());
    let names = topics
        .keys()
        .filter(|_| has_racks)
        .map(ToString::to_string)
        .collect();
    let pinned = leader_racks(admin, names).await?;
    let loads = admin.describe_load(&serving).await;
    // A broker that fails to describe its disk is not open.
    configured.retain(|id, _| loads.get(id).is_some_and(Result::is_ok));
    let mut reports = Reports::new(loads, age_min);

    let mut partitions = Vec::new();
    let mut assigned = Vec::new();
    for topic in topics.values() {
        for it in topic.partitions.values() {
            let at = TopicPartition::new(Arc::clone(&topic.name), it.index);
            let ongoing = moving.get(&at);
            let replicas = ongoing.map_or_else(|| it.replicas.clone(), OngoingReassignment::target);
            assigned.extend(replicas.iter().map(|id| Replica {
                topic: &topic.name,
                index: it.index,
                broker: *id,
                is_in_sync: it.isr.contains(id),
            }));
            partitions.push(Partition {
                is_movable: ongoing.is_none() && it.isr.len() == replicas.len(),
                replicas,
                moving_from: ongoing.map(OngoingReassignment::origin),
                bytes: reports.survey.bytes(&at.topic, it.index),
                traffic: reports.take_traffic(&at),
                leader_racks: pinned.get(&*topic.name).cloned(),
                topic: at.topic,
                index: it.index,
            });
        }
    }
    let disks = reports.survey.disks(assigned);
    partitions.extend(reports.into_unlisted());
    let brokers = registered.into_values().map(|it| Broker {
        id: it.id,
        rack: it.rack,
        disk: disks.get(&it.id).copied(),
        ..configured.remove(&it.id).unwrap_or_default()
    });
    Ok(Cluster {
        brokers: brokers.collect(),
        partitions,
    })
}

/// These brokers, with the fields that their configuration decides.
async fn configured(admin: &Admin, ids: &[i32]) -> Result<BTreeMap<i32, Broker>, Error> {
    let resources: Vec<_> = ids.iter().copied().map(ConfigResource::Broker).collect();
    let described = admin.describe_configs(&resources, ConfigDetail::default());
    let mut brokers = BTreeMap::new();
    for (resource, configs) in described.await {
        let (ConfigResource::Broker(id), configs) = (resource, configs?) else {
            continue;
        };
        let value = |key: &str| configs.iter().find(|it| it.name == key)?.value.as_deref();
        let is_unset = |key: &str| matches!(value(key), None | Some("" | "false"));
        let weight = value(WEIGHT).and_then(|it| it.trim().parse().ok());
        let broker = Broker {
            is_open: NO_MORE_REPLICAS.into_iter().all(is_unset),
            weight: weight.unwrap_or(WEIGHT_DEFAULT),
            ..Broker::default()
        };
        brokers.insert(id, broker);
    }
    Ok(brokers)
}
