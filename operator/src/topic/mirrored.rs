//! Finds the KafkaTopics that must wait for a mirror.
//!
//! A topic with records would keep the mirror from copying it. A copy follows the
//! source's configs, and those of a KafkaTopic could delete its history. So the KafkaTopic waits
//! until the promotion, and then adopts the topic like any other existing one.

use std::collections::BTreeMap;

use kube::{Api, ResourceExt, api::ListParams};
use odradek_client::admin::mirrors::{MirrorStatus, MirrorTopic};
use odradek_mirror::Selection;
use serde::Deserialize;

use super::{Sync, SyncError};
use crate::{
    brokers::{Brokers, topics::Existing},
    crd::mirror::{KafkaMirror, KafkaMirrorSpec},
    kubernetes::stored::Stored,
};

/// The topics that wait, each with the message for its status.
pub(super) async fn find<B: Brokers>(
    sync: &Sync<'_, B>,
    existing: &Existing,
) -> Result<BTreeMap<String, String>, SyncError> {
    let mut waiting = BTreeMap::new();
    if sync.resources.is_empty() {
        return Ok(waiting);
    }
    let mirrors = sync.brokers.mirrors(sync.bootstrap).await?;
    let topics = sync.resources.iter().map(|it| it.topic());
    let missing: Vec<_> = topics
        .filter(|it| !existing.topics.contains_key(*it))
        .collect();
    if !missing.is_empty() {
        for (name, selection) in reservations(&mirrors, &declared(sync).await?) {
            let message = format!(
                "the mirror {name} selects this topic, so the operator does not create it. If the \
                 source has no such topic, exclude it from the mirror"
            );
            let reserved = missing.iter().filter(|it| selection.copies_topic(it));
            waiting.extend(reserved.map(|it| ((*it).to_owned(), message.clone())));
        }
    }
    for mirror in &mirrors {
        let message = format!(
            "the topic is a read-only copy of the mirror {}: this spec applies after its promotion",
            mirror.name
        );
        let copies = mirror.topics.iter().filter(|it| it.is_read_only());
        waiting.extend(copies.map(|it| (it.name.clone(), message.clone())));
    }
    Ok(waiting)
}

/// The cluster's KafkaMirrors. They are not from a watch, so one that was applied before a
/// KafkaTopic is always among them.
async fn declared<B>(sync: &Sync<'_, B>) -> Result<Vec<(String, KafkaMirrorSpec)>, SyncError> {
    let namespace = sync.cluster.namespace().unwrap_or_default();
    let api = Api::<Stored<KafkaMirror>>::namespaced(sync.publisher.client.clone(), &namespace);
    let all = match api.list(&ListParams::default()).await {
        Ok(list) => list.items,
        // The CRDs or the operator's role are older than the operator.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Vec::new(),
        Err(error) => return Err(SyncError::ReadMirrors(Box::new(error))),
    };
    let parsed = all.iter().filter_map(|it| {
        let spec = KafkaMirrorSpec::deserialize(&it.spec).ok()?;
        (spec.cluster == sync.cluster.name_any()).then(|| (it.name_any(), spec))
    });
    Ok(parsed.collect())
}

/// The names that each mirror may still copy. Once all its topics are promoted, new topics begin in
/// this cluster, and the mirror reserves only the patterns that it has not begun to copy.
fn reservations(
    mirrors: &[MirrorStatus],
    declared: &[(String, KafkaMirrorSpec)],
) -> Vec<(String, Selection)> {
    let running = mirrors.iter().filter(|it| !it.is_paused);
    let running = running.map(|it| (&it.name, (&it.spec.topics, &it.spec.excluded_topics)));
    let declared = declared
        .iter()
        .map(|(name, it)| (name, (&it.topics, &it.exclude_topics)));
    let all: BTreeMap<_, _> = running.chain(declared).collect();
    // The KafkaMirror reports a pattern that does not compile.
    let compile = |pattern: &String| Selection::new(std::slice::from_ref(pattern), &[]).ok();
    let mut reservations = Vec::new();
    for (name, (include, exclude)) in all {
        let mirror = mirrors.iter().find(|it| it.name == *name);
        let topics = mirror.map_or(&[][..], |it| &it.topics);
        let is_copying = topics.iter().any(MirrorTopic::is_read_only);
        let is_open =
            |it: Selection| is_copying || !topics.iter().any(|topic| it.matches(&topic.name));
        let mut include = include.clone();
        let mut exclude = exclude.clone();
        include.retain(|it| compile(it).is_some_and(is_open));
        exclude.retain(|it| compile(it).is_some());
        reservations.extend(Selection::new(&include, &exclude).map(|it| (name.clone(), it)));
    }
    reservations
}
