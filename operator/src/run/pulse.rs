//! Polls brokers for changes that cause no Kubernetes event: a replica falls behind or has caught
//! up, requests stall, a bucket fails, or a backup is late. It sends no requests to the API server.
//!
//! Invariant: it looks up no host name. A pod that does not run has no DNS record, and CoreDNS
//! would give the cached negative answer to clients for 30 s.

use std::{collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use futures_util::{
    Stream,
    future::join_all,
    stream::{select, unfold},
};
use kube::{ResourceExt, runtime::reflector::Store};
use odradek_admin_api::bucket::TierState;
use odradek_admin_api::bucket::TierStatus;
use odradek_admin_api::cluster::PartitionCounts;
use tokio::time::sleep;

use crate::{
    brokers::Brokers,
    cluster::{
        Context,
        model::names::{ADMIN_PORT, Names},
        status::relay::is_fault,
    },
    crd::cluster::KafkaCluster,
};

/// How often one broker of each cluster is asked.
const PAUSE: Duration = Duration::from_secs(2);
/// How often all brokers of each cluster are asked.
const ALL_BROKERS_PAUSE: Duration = Duration::from_secs(10);

/// Yields an item whenever the clusters must be reconciled.
pub(super) fn changes<B: Brokers>(
    context: Arc<Context<B>>,
    clusters: Store<KafkaCluster>,
) -> impl Stream<Item = ()> + Send + 'static {
    let partitions = of_partitions(Arc::clone(&context), clusters.clone());
    select(partitions, of_brokers(context, clusters))
}

/// The admin ports of the brokers that run.
fn addresses(cluster: &KafkaCluster) -> Vec<String> {
    let pools = cluster.status.iter().flat_map(|it| &it.pools);
    let brokers = pools
        .flat_map(|it| &it.nodes)
        .filter(|it| !it.controller_only);
    let running = brokers.filter_map(|it| it.address.as_ref()?.parse().ok());
    running
        .map(|ip| SocketAddr::new(ip, ADMIN_PORT).to_string())
        .collect()
}

/// Yields an item whenever the health of a cluster's partitions has changed.
fn of_partitions<B: Brokers>(
    context: Arc<Context<B>>,
    clusters: Store<KafkaCluster>,
) -> impl Stream<Item = ()> + Send + 'static {
    let begin = (context, clusters, HashMap::<Names, PartitionCounts>::new());
    unfold(begin, |(context, clusters, mut known)| async move {
        // The brokers take turns, so that a silent one hides nothing.
        let mut turn = 0_usize;
        loop {
            sleep(PAUSE).await;
            turn = turn.wrapping_add(1);
            let answers = clusters.state().into_iter().map(|cluster| {
                let brokers = context.brokers.with_access(context.keyring.get(&cluster));
                async move {
                    let namespace = cluster.namespace().unwrap_or_default();
                    let names = Names::new(&cluster.name_any(), &namespace);
                    let all = addresses(&cluster);
                    let address = all.get(turn.checked_rem(all.len())?)?;
                    // Ignore errors: a broker that is down causes an event of its pod.
                    let trouble = brokers.trouble(address).await.ok()?;
                    Some((names, trouble))
                }
            });
            let present = join_all(answers).await.into_iter().flatten();
            let present: HashMap<_, _> = present.collect();
            let is_news = |(names, trouble): (&Names, &PartitionCounts)| {
                known.get(names).is_some_and(|known| known != trouble)
            };
            let has_news = present.iter().any(is_news);
            known.extend(present);
            if has_news {
                return Some(((), (context, clusters, known)));
            }
        }
    })
}

/// The parts of a broker's report about its bucket that the conditions show.
#[derive(Debug, PartialEq, Eq)]
struct BucketHealth {
    state: TierState,
    /// The reason of the problem.
    problem: Option<String>,
    has_backup: bool,
    is_late: bool,
    /// Whether deletion is paused, and whether a restore holds it.
    deletion: [bool; 2],
}

impl BucketHealth {
    fn of(tier: TierStatus) -> Self {
        Self {
            state: tier.state,
            has_backup: tier.backup_age_ms.is_some(),
            is_late: tier.is_backup_late(),
            deletion: [tier.deletion.paused, !tier.deletion.holds.is_empty()],
            problem: tier.problem.map(|it| it.reason),
        }
    }
}

/// The parts of a broker's report that the conditions show. `None` stands for no answer.
#[derive(Debug, PartialEq, Eq)]
struct BrokerHealth {
    /// The reasons.
    stalls: Option<Vec<String>>,
    is_disk_slow: Option<bool>,
    bucket: Option<BucketHealth>,
    /// Whether the relay was used, and whether it has a fault.
    relay: Option<[bool; 2]>,
}

/// Yields an item whenever a broker reports another state of its requests, disk, bucket or backup.
fn of_brokers<B: Brokers>(
    context: Arc<Context<B>>,
    clusters: Store<KafkaCluster>,
) -> impl Stream<Item = ()> + Send + 'static {
    let begin = (context, clusters, HashMap::new());
    unfold(begin, |(context, clusters, mut known)| async move {
        loop {
            sleep(ALL_BROKERS_PAUSE).await;
            let all = clusters.state();
            let answers = join_all(all.iter().map(|it| ask_all(&context, it))).await;
            let present: HashMap<_, _> = answers.into_iter().flatten().collect();
            // A first answer is news too, because it may differ from that of the last
            // reconciliation.
            let has_news = present
                .iter()
                .any(|(broker, it)| known.get(broker) != Some(it));
            known = present;
            if has_news {
                return Some(((), (context, clusters, known)));
            }
        }
    })
}

/// Asks every broker of a cluster, because a problem may show on only one. Returns the answers by
/// address.
async fn ask_all<B: Brokers>(
    context: &Context<B>,
    cluster: &KafkaCluster,
) -> Vec<(String, BrokerHealth)> {
    let brokers = &context.brokers.with_access(context.keyring.get(cluster));
    let answers = addresses(cluster).into_iter().map(|address| async move {
        let holdups = brokers.holdups(&address).await.unwrap_or_default();
        let is_disk_slow = holdups.disk.map(|it| it.slow_for_ms.is_some());
        let stalls = holdups
            .stalls
            .map(|all| all.into_iter().map(|it| it.reason).collect());
        let relay = holdups
            .relay
            .map(|it| [0 < it.downloaded_bytes, it.problems.iter().any(is_fault)]);
        let tier = match cluster.spec.bucket {
            Some(_) => brokers.tier(&address).await.ok().flatten(),
            None => None,
        };
        let bucket = tier.map(BucketHealth::of);
        (
            address,
            BrokerHealth {
                stalls,
                is_disk_slow,
                bucket,
                relay,
            },
        )
    });
    join_all(answers).await
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_running_brokers_are_asked_and_no_host_is_looked_up() {
        let spec = json!({ "replicas": 5, "storage": { "size": "1Gi" } });
        let mut cluster = KafkaCluster::new("demo", from_value(spec).unwrap());
        assert_eq!(addresses(&cluster), [""; 0]);
        let nodes = json!([
            { "id": 0, "pod": "a", "address": "10.0.0.1" },
            { "id": 1, "pod": "b" },
            { "id": 2, "pod": "c", "address": "fd00::1" },
            { "id": 100, "pod": "d", "address": "10.0.0.2", "controllerOnly": true },
        ]);
        let pool = json!({ "name": "broker", "replicas": 4, "readyReplicas": 3, "nodes": nodes });
        cluster.status = from_value(json!({ "pools": [pool] })).unwrap();
        assert_eq!(addresses(&cluster), ["10.0.0.1:9644", "[fd00::1]:9644"]);
    }
}
