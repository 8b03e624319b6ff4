//! Topic policies: the limits that `topic.policy.*` sets for the topics of clients.
//!
//! **Invariant:** no accepted change takes a topic further beyond a limit than it was. So a topic
//! that is older than a rule can still be changed and repaired.
//!
//! The controller makes these checks for the requests of clients. It does not make them for
//! mirrors, restores and its own moves. Internal topics always pass.
//!
//! - `defaults`: the values that a topic has with the defaults of each broker

mod defaults;

use std::{cell::OnceCell, collections::BTreeSet, sync::Arc};

use odradek_protocol::BrokerId;

pub use defaults::INHERITED_KEYS;
use defaults::{Defaults, FOREVER, Values};

use super::{
    create_partitions::Growth,
    create_topics::CreatedTopic,
    policy_rules::{NamePattern, Rule, Violation},
    reassign_partitions::Reassignment,
};
use crate::{
    image::{ConfigMap, ConfigResource, ConfigsImage, MetadataImage, ResourceKind},
    records::Record,
    topic_name,
};

/// The policy for one request.
#[derive(Debug, Clone)]
pub struct TopicPolicy<'a> {
    image: &'a MetadataImage,
    file: &'a ConfigMap,
    /// Includes the accepted changes of this request.
    configs: ConfigsImage,
    /// Compiled for the first new topic. `None` inside if it is invalid.
    pattern: OnceCell<Option<NamePattern>>,
}

impl<'a> TopicPolicy<'a> {
    /// `file` has the controller's own values for the keys of the rules, and for the broker keys of
    /// [`INHERITED_KEYS`]. Dynamic values override them.
    pub fn new(image: &'a MetadataImage, file: &'a ConfigMap) -> Self {
        Self {
            image,
            file,
            configs: image.configs.clone(),
            pattern: OnceCell::new(),
        }
    }

    /// Checks a topic that has passed all other checks.
    pub fn check_creation(&self, topic: &CreatedTopic) -> Result<(), Violation> {
        let name = topic.name.as_str();
        // An existing topic comes from an earlier attempt of the same request.
        if topic_name::is_internal(name) || self.image.topic(name).is_some() {
            return Ok(());
        }
        self.check_name(name)?;
        self.check_replicas(name, topic.replication_factor.into())?;
        self.check_partitions(name, topic.partitions)?;
        for broker in self.scopes(&self.configs) {
            let defaults = Defaults::of(self.file, &self.configs, broker);
            let replicas = topic.replication_factor.unsigned_abs().into();
            self.check_values(
                name,
                broker,
                None,
                defaults.values(&topic.configs, replicas),
            )?;
        }
        Ok(())
    }

    /// Checks added partitions that have passed all other checks.
    pub fn check_growth(&self, growth: &Growth) -> Result<(), Violation> {
        self.check_partitions(&growth.topic, growth.partitions)
    }

    /// Checks a reassignment. A cancellation passes, and so does an invalid request, which has its
    /// own error.
    pub fn check_reassignment(&self, wanted: &Reassignment) -> Result<(), Violation> {
        let topic = self.image.topic(&wanted.topic);
        let topic = topic.filter(|it| !it.is_internal());
        let present = topic.and_then(|it| it.partition(wanted.partition));
        let (Some(present), Some(to)) = (present, &wanted.replicas) else {
            return Ok(());
        };
        let before = present
            .replication_factor()
            .min(present.replicas_to_be().len());
        if to.is_empty() || before <= to.len() {
            return Ok(());
        }
        self.check_replicas(&wanted.topic, to.len() as i64)
    }

    /// Checks the config records of one resource. If they pass, later checks see them.
    pub fn admit_configs(
        &mut self,
        resource: &ConfigResource,
        records: &[Record],
    ) -> Result<(), Violation> {
        let mut after = Self::new(self.image, self.file);
        after.configs.clone_from(&self.configs);
        for record in records {
            if let Record::Config(config) = record {
                let value = config.value.as_deref().map(Arc::from);
                after
                    .configs
                    .set(resource, config.key.as_str().into(), value);
            }
        }
        after.check_change(resource, &self.configs)?;
        *self = after;
        Ok(())
    }

    /// Checks each topic whose values may differ from those with the configs `before`.
    fn check_change(
        &self,
        resource: &ConfigResource,
        before: &ConfigsImage,
    ) -> Result<(), Violation> {
        for broker in self.scopes(before) {
            let old = Defaults::of(self.file, before, broker);
            let new = Defaults::of(self.file, &self.configs, broker);
            let names: Vec<&Arc<str>> = match resource.kind {
                ResourceKind::Topic => vec![&resource.name],
                ResourceKind::Broker if old != new => self.image.topics.names().collect(),
                ResourceKind::Broker | ResourceKind::Group => continue,
            };
            for name in names.into_iter().filter(|it| !topic_name::is_internal(it)) {
                let replicas = self
                    .image
                    .topic(name)
                    .map_or(1, |it| it.replication_factor());
                let was = old.values(&before.of_topic(name), replicas);
                let is = new.values(&self.configs.of_topic(name), replicas);
                self.check_values(name, broker, Some(was), is)?;
            }
        }
        Ok(())
    }

    /// Whose defaults count: those of the cluster (`None`), and of each broker that has or had its
    /// own, because a partition can move to any broker. Empty if no rule is about configs.
    fn scopes(&self, before: &ConfigsImage) -> BTreeSet<Option<BrokerId>> {
        if self.text(Rule::MinInSync).is_none() && self.text(Rule::Retention).is_none() {
            return BTreeSet::new();
        }
        let brokers = before
            .of_single_brokers()
            .chain(self.configs.of_single_brokers());
        brokers
            .filter(|(_, own)| INHERITED_KEYS.iter().any(|(_, key)| own.contains_key(*key)))
            .map(|(id, _)| Some(id))
            .chain([None])
            .collect()
    }

    fn check_name(&self, name: &str) -> Result<(), Violation> {
        let Some(text) = self.text(Rule::Name) else {
            return Ok(());
        };
        // Another version may have stored a pattern that this one cannot read. It matches nothing.
        let pattern = self.pattern.get_or_init(|| NamePattern::new(&text).ok());
        if pattern.as_ref().is_some_and(|it| it.matches(name)) {
            return Ok(());
        }
        Err(self.violation(Rule::Name, name, "the whole name must match"))
    }

    fn check_replicas(&self, name: &str, replicas: i64) -> Result<(), Violation> {
        // A leader never waits for more replicas than its partition has, whatever the config says.
        for rule in [Rule::ReplicationFactor, Rule::MinInSync] {
            if self.limit(rule).is_some_and(|least| replicas < least) {
                let fact = format!("its replication factor would be {replicas}");
                return Err(self.violation(rule, name, &fact));
            }
        }
        Ok(())
    }

    fn check_partitions(&self, name: &str, partitions: i32) -> Result<(), Violation> {
        let most = self.limit(Rule::Partitions);
        if most.is_none_or(|most| i64::from(partitions) <= most) {
            return Ok(());
        }
        let fact = format!("it would have {partitions} partitions");
        Err(self.violation(Rule::Partitions, name, &fact))
    }

    fn check_values(
        &self,
        name: &str,
        broker: Option<BrokerId>,
        was: Option<Values>,
        is: Values,
    ) -> Result<(), Violation> {
        let least = self.limit(Rule::MinInSync);
        let most = self.limit(Rule::Retention);
        let (rule, fact) = if least.is_some_and(|least| is.min_in_sync < least)
            && was.is_none_or(|was| is.min_in_sync < was.min_in_sync)
        {
            let fact = format!("its min.insync.replicas would be {}", is.min_in_sync);
            (Rule::MinInSync, fact)
        } else if most.is_some_and(|most| most < is.retention_ms)
            && was.is_none_or(|was| was.retention_ms < is.retention_ms)
        {
            let fact = match is.retention_ms {
                FOREVER => {
                    "its retention.ms or cleanup.policy would keep records forever".to_owned()
                }
                ms => format!("its retention.ms would be {ms}"),
            };
            (Rule::Retention, fact)
        } else {
            return Ok(());
        };
        let fact = match broker {
            Some(id) => format!("{fact} with the defaults of broker {id}"),
            None => fact,
        };
        Err(self.violation(rule, name, &fact))
    }

    /// The value of a rule's key; `None` if the rule is off.
    fn text(&self, rule: Rule) -> Option<Arc<str>> {
        let dynamic = self.configs.of(&ConfigResource::all_brokers());
        let text = dynamic
            .get(rule.key())
            .or_else(|| self.file.get(rule.key()));
        text.filter(|it| !it.is_empty()).cloned()
    }

    fn limit(&self, rule: Rule) -> Option<i64> {
        self.text(rule)?.parse().ok()
    }

    fn violation(&self, rule: Rule, name: &str, fact: &str) -> Violation {
        let (key, value) = (rule.key(), self.text(rule).unwrap_or_default());
        let message = format!("Topic '{name}' would violate {key}={value}: {fact}.");
        Violation { rule, message }
    }
}

#[cfg(test)]
mod tests;
