//! Applies the `deletionPolicy` of each KafkaCluster that the watch sees go.
//!
//! Only that event has the last state. The data of a cluster that goes unseen stays.

use std::{collections::HashSet, future::ready, sync::Arc, time::Duration};

use futures_util::{Stream, StreamExt};
use kube::{ResourceExt, runtime::watcher::Event};
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{Context, ReconcileError, model::names::Names, protection::apply_policy},
    crd::cluster::KafkaCluster,
};

/// The pauses before the attempts. A successor of the same name waits for all of them.
const PAUSES_S: [u64; 6] = [0, 1, 2, 5, 15, 30];
const ATTEMPT_MAX: Duration = Duration::from_secs(30);

/// Runs until the events end.
pub(super) async fn follow<B>(
    events: impl Stream<Item = Event<KafkaCluster>>,
    context: &Context<B>,
) {
    let mut orphaning = HashSet::new();
    let deleted = events.filter_map(|event| {
        let last = deleted(event, &mut orphaning);
        ready(last.map(|(last, cascades)| (Arc::new(last), cascades)))
    });
    // No limit, because the same events fill the cache. Each name has at most one deletion.
    deleted
        .for_each_concurrent(None, |(last, cascades)| async move {
            let names = Names::new(&last.name_any(), &last.namespace().unwrap_or_default());
            if context.lifetimes.begin_ending(&names, &last) {
                if cascades {
                    retry(context, &names, &last).await;
                }
                context.lifetimes.finish_ending(&names, last);
            }
        })
        .await;
}

/// The last state of a deleted KafkaCluster, and whether its dependents were meant to go too.
/// `orphaning` has the uids of those that `--cascade=orphan` has marked, or may have.
fn deleted(
    event: Event<KafkaCluster>,
    orphaning: &mut HashSet<Option<String>>,
) -> Option<(KafkaCluster, bool)> {
    let has = |it: &KafkaCluster, name: &str| it.finalizers().iter().any(|it| it == name);
    match event {
        Event::Apply(it) if has(&it, "orphan") => {
            orphaning.insert(it.uid());
        }
        // Another finalizer may have outlasted `orphan`.
        Event::InitApply(it)
            if it.metadata.deletion_timestamp.is_some() && !has(&it, "foregroundDeletion") =>
        {
            orphaning.insert(it.uid());
        }
        Event::Delete(it) => {
            let cascades = !orphaning.remove(&it.uid()) && !has(&it, "orphan");
            return Some((it, cascades));
        }
        _ => {}
    }
    None
}

async fn retry<B>(context: &Context<B>, names: &Names, last: &KafkaCluster) {
    let mut failure = ReconcileError::TimedOut(ATTEMPT_MAX);
    for pause_s in PAUSES_S {
        sleep(Duration::from_secs(pause_s)).await;
        match timeout(ATTEMPT_MAX, Box::pin(apply_policy(context, names, last))).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => failure = error,
            Err(_) => {}
        }
    }
    let cluster = names.cluster();
    let namespace = names.namespace();
    tracing::warn!(cluster, namespace, "apply the deletionPolicy: {failure}");
}
