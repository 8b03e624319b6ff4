//! Deletes the topics whose KafkaTopics were deleted.
//!
//! Invariant: a topic is deleted by its id, for the namespace that owns it, and only while its CRD
//! and its cluster exist, and the cluster allows that namespace. An Event comes first.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

use kube::{Client, Resource, ResourceExt, api::ListParams};
use odradek_client::{Uuid, parse_uuid, uuid_text};
use serde::de::IgnoredAny;
use tokio::time::Instant;

use super::{
    Sync, SyncError,
    declared::{Declared, Key},
    owners::Owners,
    queue::Deletion,
};
use crate::{
    brokers::{Brokers, topics::Existing},
    cluster::{
        model::names::Names,
        observe::{objects::namespaces, resource},
    },
    crd::{
        admission::{Kind, admit},
        cluster::KafkaCluster,
        topic::KafkaTopic,
        topic_deletion::CONFIRMATION,
    },
    kubernetes::{definition::Definition, pages, strimzi},
};

/// The controller applies the deletions of one request at once.
const TOPICS_PER_REQUEST: usize = 200;

/// Checks the deletions in the queue against the API server, and starts their grace periods.
pub(super) async fn schedule<B>(sync: &Sync<'_, B>) -> kube::Result<()> {
    if sync.state.lock().queue.is_empty() {
        return Ok(());
    }
    let client = sync.publisher.client;
    let checked = Instant::now();
    let definition = Definition::read::<KafkaTopic>(client).await?;
    let Some(cluster) = present(client, sync.cluster).await? else {
        sync.state.lock().queue.retain(|_| false);
        return Ok(());
    };
    let namespaces = sync.state.lock().queue.observed_namespaces();
    if !namespaces.is_empty() && strimzi::is_beside(client, &cluster).await? {
        sync.state.lock().queue.mark_ambiguous();
    }
    // A deleted namespace takes the operator's Role with it, and both may be back before the grace
    // period ends. So the Role is checked before that period begins, too.
    for namespace in namespaces {
        let path = KafkaTopic::url_path(&(), Some(&namespace));
        let stop = |_: IgnoredAny| ControlFlow::Break(());
        match pages::visit(client, &path, ListParams::default(), stop).await {
            // The CRD is gone, which keeps the topics anyway.
            Err(kube::Error::Api(refusal)) if refusal.code == 404 => {}
            listed => cancel_if_forbidden(sync, &namespace, listed).await?,
        }
    }
    let policy = cluster.spec.topic_deletion.unwrap_or_default();
    let (retained, scheduled) = {
        let queue = &mut sync.state.lock().queue;
        let key = key(&cluster);
        queue.retain(|it| admit(Kind::Topic, &it.namespace, &key, Some(&cluster)).is_ok());
        let retained = queue.drop_unintended(&definition);
        if let Some(token) = cluster.annotations().get(CONFIRMATION) {
            queue.confirm(token);
        }
        (
            retained,
            queue.schedule(policy, checked, sync.publisher.now),
        )
    };
    let fact = "these topics stay, because their KafkaTopics may have gone with the CRD. Apply the \
                KafkaTopics again to adopt them";
    sync.warn("TopicsRetained", fact, &retained).await;
    if 0 < policy.grace_period_seconds {
        let fact = format!(
            "these topics will be deleted in {} s at the earliest, unless their KafkaTopics are \
             applied again",
            policy.grace_period_seconds
        );
        sync.warn("TopicDeletionScheduled", &fact, &scheduled).await;
    }
    Ok(())
}

/// Whether the topic of a deletion still exists, and belongs to the namespace that asked.
pub(super) fn is_valid(
    deletion: &Deletion,
    home: &str,
    owners: &Owners,
    existing: &Existing,
) -> bool {
    existing.topics.get(&deletion.topic).is_some_and(|topic| {
        !topic.internal
            && uuid_text(topic.id) == deletion.id
            && owners.of_topic(topic, home) == deletion.namespace
    })
}

/// Deletes the topics that are due, and returns whether there were any. Refused ones stay due.
pub(super) async fn delete<B: Brokers>(
    sync: &Sync<'_, B>,
    is_valid: impl Fn(&Deletion) -> bool,
) -> Result<bool, SyncError> {
    cancel_reapplied(sync).await.map_err(SyncError::deletions)?;
    let mut due = sync.state.lock().queue.due(sync.publisher.now);
    due.retain(is_valid);
    for batch in due.chunks(TOPICS_PER_REQUEST) {
        let by_id = batch
            .iter()
            .filter_map(|it| Some((parse_uuid(&it.id)?, it)));
        let mut by_id: BTreeMap<Uuid, &Deletion> = by_id.collect();
        let topics: Vec<_> = batch.iter().map(|it| it.topic.clone()).collect();
        let fact = "the operator deletes these topics with all their records, because their \
                    KafkaTopics were deleted";
        sync.warn("DeletingTopics", fact, &topics).await;
        for id in by_id.keys() {
            sync.state.lock().inventory.forget(*id, Instant::now());
        }
        let ids = by_id.keys().copied().collect();
        let mut refused = BTreeMap::<String, Vec<String>>::new();
        for (id, refusal) in sync.brokers.delete(sync.bootstrap, ids).await? {
            let topic = by_id.remove(&id).map(|it| it.topic.clone());
            refused.entry(refusal).or_default().extend(topic);
        }
        let deleted: BTreeSet<_> = by_id.values().map(|it| &it.id).collect();
        sync.state
            .lock()
            .queue
            .retain(|it| !deleted.contains(&it.id));
        for (refusal, topics) in refused {
            let fact = format!("the brokers keep a topic whose KafkaTopic is gone: {refusal:.200}");
            sync.warn("TopicNotDeleted", &fact, &topics).await;
        }
    }
    Ok(!due.is_empty())
}

/// Lists the KafkaTopics of the namespaces with due deletions, because the watch may be behind.
async fn cancel_reapplied<B>(sync: &Sync<'_, B>) -> kube::Result<()> {
    let due = sync.state.lock().queue.due(sync.publisher.now);
    let namespaces: BTreeSet<_> = due.into_iter().map(|it| it.namespace).collect();
    for namespace in namespaces {
        let path = KafkaTopic::url_path(&(), Some(&namespace));
        let cancel = |stored| {
            let declared = Declared::new(&stored);
            if declared.cluster() == key(sync.cluster) {
                sync.state.lock().queue.cancel_pending(&declared);
            }
            ControlFlow::Continue(())
        };
        let listed =
            pages::visit(sync.publisher.client, &path, ListParams::default(), cancel).await;
        cancel_if_forbidden(sync, &namespace, listed).await?;
    }
    Ok(())
}

/// Keeps the topics of a namespace whose list shows that the operator has lost its Role.
async fn cancel_if_forbidden<B>(
    sync: &Sync<'_, B>,
    namespace: &str,
    listed: kube::Result<bool>,
) -> kube::Result<()> {
    if !matches!(&listed, Err(kube::Error::Api(it)) if it.code == 403) {
        return listed.map(drop);
    }
    let topics = sync.state.lock().queue.drop_namespace(namespace);
    let fact = format!(
        "these topics stay, because the operator may no longer list the KafkaTopics of the \
         namespace {namespace}. Delete them with kafka-topics.sh if nobody needs them"
    );
    sync.warn("TopicsRetained", &fact, &topics).await;
    Ok(())
}

fn key(cluster: &KafkaCluster) -> Key {
    (cluster.namespace().unwrap_or_default(), cluster.name_any())
}

/// The cluster as the API server has it, if it still exists. The watch of clusters may be later
/// than that of topics. If a user deletes both, the topics must stay. The same holds in a namespace
/// that is being deleted, where Kubernetes may delete the topics first.
pub(crate) async fn present(
    client: &Client,
    cluster: &KafkaCluster,
) -> kube::Result<Option<KafkaCluster>> {
    let namespace = cluster.namespace().unwrap_or_default();
    let home = namespaces(client).get_opt(&namespace).await?;
    if home.is_some_and(|it| it.metadata.deletion_timestamp.is_some()) {
        return Ok(None);
    }
    let present = resource::read(client, &Names::new(&cluster.name_any(), &namespace)).await?;
    Ok(present
        .map(|it| it.resource)
        .filter(|it| it.uid() == cluster.uid()))
}
