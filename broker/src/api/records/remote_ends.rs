//! Asks other brokers for the high watermarks of the partitions that they lead.
//!
//! A group's coordinator knows the committed offsets, but needs these to compute the group's lag.
//! A leader that does not answer in time is left out.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId,
    messages::list_offsets::{
        LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse,
        ListOffsetsTopic,
    },
};
use tokio::{
    runtime::Handle,
    task::JoinSet,
    time::{Instant, timeout_at},
};

use crate::{
    api::context::Services,
    coordinator::{lag::PartitionLag, transaction::markers::Lane},
};

/// How long the leaders may take.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);

/// Partition numbers by topic.
type Partitions = BTreeMap<Arc<str>, BTreeSet<i32>>;

/// Fills in the ends that `lags` lack. The requests run on `runtime`. The timeout runs on the
/// caller's runtime, so the admin port responds even if `runtime` is stuck.
pub(crate) async fn add(
    mut lags: Vec<&mut PartitionLag>,
    services: &Arc<Services>,
    runtime: &Handle,
) {
    lags.retain(|lag| lag.end.is_none());
    let mut asking = JoinSet::new();
    for (leader, partitions) in by_leader(&lags, &services.metadata.image()) {
        if leader != services.config.node_id {
            asking.spawn_on(ask(Arc::clone(services), leader, partitions), runtime);
        }
    }
    let deadline = Instant::now() + ANSWER_TIME_MAX;
    let mut ends = BTreeMap::<String, BTreeMap<i32, i64>>::new();
    while let Ok(Some(answer)) = timeout_at(deadline, asking.join_next()).await {
        for topic in answer.ok().flatten().into_iter().flat_map(|it| it.topics) {
            let found = topic.partitions.iter();
            let found = found.filter(|it| !it.error_code.is_error());
            let found = found.map(|it| (it.partition_index, it.offset));
            ends.entry(topic.name).or_default().extend(found);
        }
    }
    for lag in lags {
        let of_topic = ends.get(&*lag.topic);
        lag.end = of_topic.and_then(|ends| ends.get(&lag.partition).copied());
    }
}

fn by_leader(lags: &[&mut PartitionLag], image: &MetadataImage) -> BTreeMap<BrokerId, Partitions> {
    let mut by_leader = BTreeMap::<BrokerId, Partitions>::new();
    for lag in lags {
        let topic = image.topic(&lag.topic);
        if let Some(leader) = topic.and_then(|topic| topic.partition(lag.partition)?.leader) {
            let topics = by_leader.entry(leader).or_default();
            let partitions = topics.entry(Arc::clone(&lag.topic)).or_default();
            partitions.insert(lag.partition);
        }
    }
    by_leader
}

/// Sends one ListOffsets request. May be cancelled.
async fn ask(
    services: Arc<Services>,
    leader: BrokerId,
    partitions: Partitions,
) -> Option<ListOffsetsResponse> {
    let latest = |partition_index| ListOffsetsPartition {
        partition_index,
        timestamp: LATEST_TIMESTAMP,
        ..Default::default()
    };
    let topics = partitions
        .into_iter()
        .map(|(name, partitions)| ListOffsetsTopic {
            name: name.to_string(),
            partitions: partitions.into_iter().map(latest).collect(),
        });
    let request = ListOffsetsRequest {
        topics: topics.collect(),
        ..Default::default()
    };
    let peers = services.transactions.peers();
    let connection = peers.to(leader, Lane::AdminPort).await.ok()?;
    connection.call(&request).await.ok()
}
