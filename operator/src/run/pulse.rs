//! Polls brokers for changes that cause no Kubernetes event: a replica falls behind or has caught
//! up, requests stall, a bucket fails, or a backup is late. It sends no requests to the API server.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::{
    Stream,
    future::join_all,
    stream::{select, unfold},
};
use kube::{ResourceExt, runtime::reflector::Store};
use tokio::time::sleep;

use crate::{
    brokers::{Brokers, Stall, Trouble},
    cluster::{
        Context,
        model::{
            names::{ADMIN_PORT, Names},
            zones::Layout,
        },
    },
    crd::{
        cluster::KafkaCluster,
        conditions::{ConditionStatus, STALLED},
    },
    tier::{Tier, TierState},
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

/// Leaves out the clusters that start, which are reconciled often anyway. Their pods may have no
/// DNS records yet, and CoreDNS would give a cached negative answer to clients for 30 s.
fn polled(clusters: &Store<KafkaCluster>) -> Vec<Arc<KafkaCluster>> {
    let mut all = clusters.state();
    all.retain(|it| !is_starting(it));
    all
}

fn is_starting(cluster: &KafkaCluster) -> bool {
    cluster.status.as_ref().is_none_or(|status| {
        let mut conditions = status.conditions.iter();
        status.ready_replicas == 0
            && !conditions.any(|it| it.type_ == STALLED && it.status == ConditionStatus::True)
    })
}

/// Yields an item whenever the health of a cluster's partitions has changed.
fn of_partitions<B: Brokers>(
    context: Arc<Context<B>>,
    clusters: Store<KafkaCluster>,
) -> impl Stream<Item = ()> + Send + 'static {
    let begin = (context, clusters, HashMap::<Names, Trouble>::new());
    unfold(begin, |(context, clusters, mut known)| async move {
        loop {
            sleep(PAUSE).await;
            let answers = polled(&clusters).into_iter().map(|cluster| {
                let brokers = context.brokers.with_access(context.keyring.get(&cluster));
                async move {
                    let namespace = cluster.namespace().unwrap_or_default();
                    let names = Names::new(&cluster.name_any(), &namespace);
                    let address = format!("{}:{ADMIN_PORT}", names.any_broker());
                    // Ignore errors: a broker that is down causes an event of its pod.
                    let trouble = brokers.trouble(&address).await.ok()?;
                    Some((names, trouble))
                }
            });
            let present = join_all(answers).await.into_iter().flatten();
            let present: HashMap<_, _> = present.collect();
            let is_news = |(names, trouble): (&Names, &Trouble)| {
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
    remarks: String,
}

impl BucketHealth {
    fn of(tier: Tier) -> Self {
        Self {
            state: tier.state,
            has_backup: tier.backup_age_ms.is_some(),
            is_late: tier.is_backup_older_than(tier.backup_age_max()),
            remarks: tier.deletion.remarks(),
            problem: tier.problem.map(|it| it.reason),
        }
    }
}

/// The parts of a broker's report that the conditions show. `None` stands for no answer.
#[derive(Debug, PartialEq, Eq)]
struct BrokerHealth {
    stalls: Option<Vec<Stall>>,
    bucket: Option<BucketHealth>,
}

/// Yields an item whenever a broker reports another state of its requests, bucket or backup.
fn of_brokers<B: Brokers>(
    context: Arc<Context<B>>,
    clusters: Store<KafkaCluster>,
) -> impl Stream<Item = ()> + Send + 'static {
    let begin = (context, clusters, HashMap::new());
    unfold(begin, |(context, clusters, mut known)| async move {
        loop {
            sleep(ALL_BROKERS_PAUSE).await;
            let all = polled(&clusters);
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
    let names = Names::new(
        &cluster.name_any(),
        &cluster.namespace().unwrap_or_default(),
    );
    let status = cluster.status.clone().unwrap_or_default();
    let replicas = usize::try_from(status.replicas.max(cluster.spec.replicas)).unwrap_or(0);
    let pods = Layout::new(status.zones).pods(&names, replicas);
    let answers = pods.iter().map(|pod| {
        let address = format!("{}:{ADMIN_PORT}", names.host(pod));
        async move {
            let stalls = brokers.stalls(&address).await.ok().flatten();
            let tier = match cluster.spec.bucket {
                Some(_) => brokers.tier(&address).await.ok().flatten(),
                None => None,
            };
            let bucket = tier.map(BucketHealth::of);
            (address, BrokerHealth { stalls, bucket })
        }
    });
    join_all(answers).await
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_hosts_of_a_new_cluster_are_not_looked_up_until_a_broker_is_ready() {
        let spec = json!({ "replicas": 1, "storage": { "size": "1Gi" } });
        let mut cluster = KafkaCluster::new("demo", from_value(spec).unwrap());
        assert!(is_starting(&cluster));
        for ready in [0, 1] {
            cluster.status.get_or_insert_default().ready_replicas = ready;
            assert_eq!(is_starting(&cluster), ready == 0);
        }
    }
}
