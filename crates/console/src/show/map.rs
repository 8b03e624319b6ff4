//! The map of replicas: a row for each broker, grouped by zone, and a column for each partition.

use std::collections::BTreeMap;

use odradek_client::admin::cluster::{BrokerDescription, ClusterDescription};
use odradek_protocol::messages::metadata::MetadataResponsePartition as Partition;

use super::units::{count, plural};

/// More columns would be too thin to see.
const COLUMNS_MAX: usize = 72;

/// The content of `templates/map.html`.
#[derive(Debug)]
pub(crate) struct Map {
    /// Brokers without a rack are in the zone with the empty name.
    pub(crate) zones: BTreeMap<String, Vec<Row>>,
    pub(crate) caption: String,
    /// Whether the roles may be out of date.
    pub(crate) is_stale: bool,
}

#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) broker: i32,
    pub(crate) is_down: bool,
    /// Counts all partitions, also those without a column.
    pub(crate) summary: String,
    /// The role of the broker, and the name of the partition.
    pub(crate) marks: Vec<(&'static str, String)>,
}

impl Map {
    pub(crate) fn new(
        cluster: &ClusterDescription,
        mut partitions: Vec<(&str, &Partition)>,
    ) -> Self {
        partitions.sort_by_key(|(topic, it)| {
            let is_in_sync = it.replica_nodes.len() <= it.isr_nodes.len();
            (0 <= it.leader_id, is_in_sync, topic.starts_with("__"))
        });
        let mut zones = BTreeMap::<_, Vec<_>>::new();
        for broker in cluster.brokers.values() {
            let zone = zones.entry(broker.rack.clone().unwrap_or_default());
            zone.or_default().push(row(broker, &partitions));
        }
        let caption = if partitions.len() <= COLUMNS_MAX {
            "Each column is a partition.".to_owned()
        } else {
            let total = count(partitions.len());
            format!("The columns are {COLUMNS_MAX} of {total} partitions, the troubled ones first.")
        };
        Self {
            zones,
            caption,
            is_stale: false,
        }
    }
}

fn row(broker: &BrokerDescription, partitions: &[(&str, &Partition)]) -> Row {
    let roles = || partitions.iter().map(|(_, it)| role(broker.id, it));
    let leaders = count(roles().filter(|it| *it == "leader").count());
    let replicas = plural(roles().filter(|it| *it != "absent").count(), "replica");
    let names = partitions
        .iter()
        .map(|(topic, it)| format!("{topic}-{}", it.partition_index));
    Row {
        broker: broker.id,
        is_down: broker.is_fenced,
        summary: format!("{replicas}, leads {leaders}"),
        marks: roles().zip(names).take(COLUMNS_MAX).collect(),
    }
}

fn role(broker: i32, partition: &Partition) -> &'static str {
    match partition.leader_id {
        _ if !partition.replica_nodes.contains(&broker) => "absent",
        ..0 => "offline",
        leader if leader == broker => "leader",
        _ if partition.isr_nodes.contains(&broker) => "follower",
        _ => "behind",
    }
}
