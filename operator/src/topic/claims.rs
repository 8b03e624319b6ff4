//! Decides which KafkaTopic manages each topic. Pure.
//!
//! [`Owners`] decides between namespaces. Only inside one namespace, and for a name that nobody
//! has, do the status and the age of resources count.
//!
//! Invariant: a message for another namespace than the cluster's names no other namespace, and no
//! setting of a topic.

use std::collections::BTreeMap;

use kube::ResourceExt;

use super::{
    declared::{Declared, collision_key},
    granted::is_for_others,
    owners::{Owners, Room},
};
use crate::{
    brokers::topics::{Existing, TopicStep},
    cluster::model::names::Names,
    crd::namespaces::AllowedNamespaces,
};

/// The topics that the brokers create when they first need them.
const INTERNAL: [&str; 4] = [
    "__cluster_metadata",
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
];

/// The names that are taken while the resources of one cluster are decided.
pub(super) struct Claims<'a> {
    names: &'a Names,
    allowed: Option<&'a AllowedNamespaces>,
    owners: &'a Owners,
    existing: &'a Existing,
    /// The existing topics, by their collision keys.
    topics: BTreeMap<String, &'a str>,
    /// The namespaces of recorded names, by their collision keys.
    recorded: BTreeMap<String, &'a str>,
    /// The resources that manage a topic, by its collision key.
    managers: BTreeMap<String, &'a Declared>,
    room: Room,
}

impl<'a> Claims<'a> {
    pub(super) fn new(
        names: &'a Names,
        allowed: Option<&'a AllowedNamespaces>,
        owners: &'a Owners,
        existing: &'a Existing,
    ) -> Self {
        let topics = existing.topics.keys();
        let recorded = owners.names();
        Self {
            names,
            allowed,
            owners,
            existing,
            topics: topics.map(|it| (collision_key(it), it.as_str())).collect(),
            recorded: recorded.map(|(it, of)| (collision_key(it), of)).collect(),
            managers: BTreeMap::new(),
            room: owners.room(),
        }
    }

    /// The resources in the order in which they must claim their topics.
    pub(super) fn in_order(&self, resources: &[&'a Declared]) -> Vec<&'a Declared> {
        let mut sorted = resources.to_vec();
        sorted.sort_by_cached_key(|it| {
            let topic = self.existing.topics.get(it.topic());
            let is_new = !topic.is_some_and(|topic| it.knows(topic));
            let is_guest = it.namespace() != self.names.namespace();
            (is_new, is_guest, it.resource.creation_timestamp(), it.key())
        });
        sorted
    }

    /// Makes a resource the manager of its topic. The error is the reason why it cannot be.
    pub(super) fn claim(&mut self, declared: &'a Declared) -> Result<(), TopicStep> {
        let name = declared.topic();
        let namespace = declared.namespace();
        let key = collision_key(name);
        let home = self.names.namespace();
        let is_guest = namespace != home;
        if INTERNAL.contains(&key.as_str()) || is_guest && key.starts_with("__") {
            let message = format!(
                "names that begin with '__' belong to the brokers, and Kafka takes '.' for '_': \
                 create a KafkaTopic for another name than {name}"
            );
            return Err(TopicStep::stall("InvalidName", message));
        }
        let topic = self.existing.topics.get(name);
        if let Some(other) = self.topics.get(&key).filter(|_| topic.is_none()) {
            let other = if is_guest { "another topic" } else { other };
            return Err(collision(name, other));
        }
        let recorded = self.owners.of_name(name);
        let owner = match topic {
            Some(topic) => Some(self.owners.of_topic(topic, home)),
            None => recorded.or_else(|| self.recorded.get(&key).copied()),
        };
        if let Some(owner) = owner.filter(|owner| *owner != namespace) {
            return Err(self.taken(declared, owner));
        }
        if let Some(manager) = self.managers.get(&key) {
            return Err(self.managed(declared, manager));
        }
        let is_free = is_guest && recorded.is_none();
        if is_free
            && self
                .allowed
                .is_some_and(|it| is_for_others(it, name, namespace))
        {
            let fact = "is reserved for other namespaces by the cluster's \
                        spec.allowedNamespaces.grants";
            return Err(self.not_yours(declared, fact));
        }
        if is_free && !self.room.take(namespace, name) {
            let message = format!(
                "there is no room for more topics of this namespace: ask the cluster's owner to \
                 remove the names of deleted topics from the ConfigMap {}",
                self.names.topic_owners()
            );
            return Err(TopicStep::stall("TooManyTopics", message));
        }
        self.managers.insert(key, declared);
        Ok(())
    }

    fn taken(&self, declared: &Declared, owner: &str) -> TopicStep {
        let fact = if declared.namespace() == self.names.namespace() {
            format!("belongs to the namespace {owner}")
        } else {
            "is taken, and does not belong to this namespace".to_owned()
        };
        self.not_yours(declared, &fact)
    }

    fn not_yours(&self, declared: &Declared, fact: &str) -> TopicStep {
        let name = declared.topic();
        let namespace = declared.namespace();
        let home = self.names.namespace();
        let record = self.names.topic_owners();
        let message = format!(
            "the name {name} {fact}: use another name. Or the cluster's owner gives it to this \
             namespace: kubectl patch configmap {record} --namespace {home} --patch \
             '{{\"data\": {{\"{name}\": \"{namespace}\"}}}}'"
        );
        TopicStep::stall(CONFLICT, message)
    }

    fn managed(&self, declared: &Declared, manager: &Declared) -> TopicStep {
        let name = declared.topic();
        let other = manager.resource.name_any();
        if manager.namespace() != declared.namespace() {
            return self.taken(declared, manager.namespace());
        }
        if manager.topic() != name {
            return collision(name, &format!("the topic of the KafkaTopic {other}"));
        }
        let message =
            format!("the topic {name} belongs to the KafkaTopic {other}: delete one of the two");
        TopicStep::stall(CONFLICT, message)
    }
}

const CONFLICT: &str = "Conflict";

fn collision(name: &str, other: &str) -> TopicStep {
    let message = format!(
        "the name {name} differs from {other} only in '.' and '_', which Kafka does not allow: use \
         another name"
    );
    TopicStep::stall(CONFLICT, message)
}
