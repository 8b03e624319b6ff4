//! Keeps the KafkaTopic resources from the watch, and passes their deletions on. Pure.
//!
//! Invariants:
//! - Only a deletion that the watch reports counts. A resource that is just missing in a list may
//!   have gone with its CRD, or with a restore of etcd.
//! - It counts only for the KafkaCluster that existed then. The topics of a deleted cluster may be
//!   on retained volumes, which a new cluster of the same name takes over.

use std::{collections::BTreeMap, sync::Arc};

use kube::{ResourceExt, runtime::watcher::Event};
use parking_lot::Mutex;
use tokio::time::Instant;

pub use super::declared::Key;
use super::{
    declared::Declared,
    queue::Deletion,
    state::State,
    status::{DELETION_PENDING, TOPICS_DESCRIBED},
};
use crate::{
    crd::{
        admission::{Kind, admit},
        cluster::{DeletionPolicy, KafkaCluster},
        topic::KafkaTopic,
        topic_deletion::CONFIRMATION,
    },
    kubernetes::stored::Stored,
};

/// All KafkaTopics that the operator sees.
#[derive(Debug, Default)]
pub struct Resources {
    topics: BTreeMap<Key, Arc<Declared>>,
    /// A new list that is not complete yet.
    arriving: BTreeMap<Key, Arc<Declared>>,
    /// Whether there has been a complete list.
    complete: bool,
    /// Each KafkaCluster at the last reconciliation of its topics.
    present: BTreeMap<Key, (Arc<KafkaCluster>, Arc<Mutex<State>>)>,
}

impl Resources {
    /// Applies an event, and returns the clusters whose topics must be reconciled.
    pub fn observe(&mut self, event: Event<Stored<KafkaTopic>>, now: Instant) -> Vec<Key> {
        self.observe_in(&|_| true, event, now)
    }

    /// The same for a watch that `covers` only some namespaces. Its lists leave the others alone.
    pub fn observe_in(
        &mut self,
        covers: &dyn Fn(&str) -> bool,
        event: Event<Stored<KafkaTopic>>,
        now: Instant,
    ) -> Vec<Key> {
        match event {
            Event::Init => {
                self.interrupt();
                self.arriving.retain(|key, _| !covers(&key.0));
                Vec::new()
            }
            Event::InitApply(stored) => {
                let topic = Arc::new(Declared::new(&stored));
                self.arriving.insert(topic.key(), topic);
                Vec::new()
            }
            Event::InitDone => {
                let arrived = std::mem::take(&mut self.arriving).into_iter();
                let (listed, others) = arrived.partition(|(key, _)| covers(&key.0));
                self.arriving = others;
                self.complete = true;
                self.topics.retain(|key, _| !covers(&key.0));
                self.topics.extend(listed);
                let named = self.topics.values().map(|it| it.cluster());
                named.chain(self.present.keys().cloned()).collect()
            }
            Event::Apply(stored) => {
                let topic = Arc::new(Declared::new(&stored));
                let earlier = self.topics.insert(topic.key(), Arc::clone(&topic));
                if let Some((_, state)) = self.present.get(&topic.cluster()) {
                    state.lock().queue.cancel(&topic);
                }
                // A change of the status is ignored, because the operator made it.
                let is_news = earlier.is_none_or(|earlier| {
                    earlier.resource.metadata.generation != topic.resource.metadata.generation
                });
                is_news.then(|| topic.cluster()).into_iter().collect()
            }
            Event::Delete(stored) => {
                let topic = Declared::new(&stored);
                let earlier = self.topics.remove(&topic.key());
                if topic.resource.spec.deletion_policy == DeletionPolicy::Delete
                    && !topic.is_orphaning()
                    && !earlier.is_some_and(|it| it.is_orphaning())
                    && let Some(deletion) = Deletion::of(&topic)
                    && let Some((_, state)) = self.present.get(&topic.cluster())
                {
                    state.lock().queue.observe(deletion, now);
                }
                vec![topic.cluster()]
            }
        }
    }

    /// Notes that the watch has broken.
    pub fn interrupt(&mut self) {
        for (_, state) in self.present.values() {
            state.lock().queue.interrupt();
        }
    }

    /// Notes the KafkaCluster that now has this name, and returns its state. A topic is no longer
    /// deleted if its namespace is not allowed, or has another resource for it.
    pub fn meet(&mut self, key: &Key, cluster: Option<&Arc<KafkaCluster>>) -> Arc<Mutex<State>> {
        let earlier = self.present.remove(key);
        let Some(cluster) = cluster else {
            return Arc::default();
        };
        let same = earlier.filter(|(earlier, _)| earlier.uid() == cluster.uid());
        let state = same.map_or_default(|(_, state)| state);
        let is_allowed =
            |it: &Deletion| admit(Kind::Topic, &it.namespace, key, Some(cluster)).is_ok();
        state.lock().queue.retain(is_allowed);
        for topic in self.of(key) {
            state.lock().queue.cancel(&topic);
        }
        self.present
            .insert(key.clone(), (Arc::clone(cluster), Arc::clone(&state)));
        state
    }

    /// Whether a cluster has a new specification, acknowledgement or condition since its topics
    /// were last reconciled. Never before the list of resources is complete.
    pub fn is_outdated(&self, key: &Key, cluster: &KafkaCluster) -> bool {
        let version = |it: &KafkaCluster| {
            let confirmation = it.annotations().get(CONFIRMATION).cloned();
            // The reconciliation of the cluster may put earlier values of these conditions back.
            let shown = [DELETION_PENDING, TOPICS_DESCRIBED].map(|type_| {
                let mut conditions = it.status.iter().flat_map(|status| &status.conditions);
                conditions.find(|it| it.type_ == type_).cloned()
            });
            (it.uid(), it.metadata.generation, confirmation, shown)
        };
        self.complete && self.present.get(key).map(|(it, _)| version(it)) != Some(version(cluster))
    }

    /// The resources that name one cluster.
    pub fn of(&self, wanted: &Key) -> Vec<Arc<Declared>> {
        let topics = self.topics.values();
        let topics = topics.filter(|topic| topic.cluster() == *wanted);
        topics.cloned().collect()
    }
}
