//! Notices what happens among brokers without an event in Kubernetes: a replica falls behind, or
//! has caught up. Only brokers are asked; the API server is left in peace.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::{Stream, future::join_all, stream::unfold};
use kube::{ResourceExt, runtime::reflector::Store};
use tokio::time::sleep;

use crate::{
    brokers::{Brokers, Trouble},
    cluster::{
        Context,
        names::{ADMIN_PORT, Names},
    },
    crd::cluster::KafkaCluster,
};

/// How often one broker of each cluster is asked.
const PAUSE: Duration = Duration::from_secs(2);

/// Something whenever the partitions of a cluster are in another state than before.
pub(super) fn changes<B: Brokers>(
    context: Arc<Context<B>>,
    clusters: Store<KafkaCluster>,
) -> impl Stream<Item = ()> + Send + 'static {
    let begin = (context, clusters, HashMap::<Names, Trouble>::new());
    unfold(begin, |(context, clusters, mut known)| async move {
        loop {
            sleep(PAUSE).await;
            let answers = clusters.state().into_iter().map(|cluster| {
                let brokers = context.brokers.with_access(context.keyring.get(&cluster));
                async move {
                    let namespace = cluster.namespace().unwrap_or_default();
                    let names = Names::new(&cluster.name_any(), &namespace);
                    let address = format!("{}:{ADMIN_PORT}", names.any_broker());
                    // Brokers that are away are an event of their pods.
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
