//! The conditions for a group's dead-letter topic. They are checked when the topic is set, and
//! again before each write, because topics, configs and ACLs change.

use std::{net::IpAddr, sync::Arc};

use odradek_metadata::{
    ConfigResource, MetadataImage, TopicImage,
    authorization::{Asker, GROUP_PREFIX},
};
use odradek_protocol::acl::{CLUSTER_NAME, Operation, ResourceType};

use super::{ShareGroups, keys};
use crate::{security::Authorization, topic::takes_dead_letters};

/// The group key with the topic's name.
pub const TOPIC_KEY: &str = keys::DEAD_LETTER_TOPIC.name;
/// The group key that turns copies on.
pub const COPY_KEY: &str = keys::DEAD_LETTER_COPY.name;
/// Stores the [`Owner`] with the group's configs. Clients cannot set it, and see it only if they
/// ask for this key and may describe the cluster.
pub const OWNER_KEY: &str = "errors.deadletterqueue.owner";

/// Why a topic cannot take dead letters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    /// The feature is off.
    #[error("dead letters need share.version 2; raise it with kafka-features.sh")]
    Feature,
    /// The name lacks this prefix.
    #[error("the name does not begin with {0:?} (errors.deadletterqueue.topic.name.prefix)")]
    Prefix(String),
    /// Somebody must create the topic.
    #[error(
        "the topic does not exist; create it with errors.deadletterqueue.group.enable=true, or set \
         errors.deadletterqueue.auto.create.topics.enable"
    )]
    Missing,
    /// The topic has not opted in.
    #[error("the topic does not have errors.deadletterqueue.group.enable=true")]
    NotEnabled,
}

/// Finds a topic that takes dead letters. `None` if the broker must create it first.
pub fn target<'a>(
    config: &ShareGroups,
    image: &'a MetadataImage,
    name: &str,
) -> Result<Option<&'a Arc<TopicImage>>, TargetError> {
    if !image.has_dead_letters() {
        return Err(TargetError::Feature);
    }
    if !name.starts_with(&config.dead_letter_prefix) {
        return Err(TargetError::Prefix(config.dead_letter_prefix.clone()));
    }
    match image.topic(name) {
        None if config.dead_letter_auto_create => Ok(None),
        None => Err(TargetError::Missing),
        Some(topic) if takes_dead_letters(&image.configs.of_topic(name)) => Ok(Some(topic)),
        Some(_) => Err(TargetError::NotEnabled),
    }
}

/// The client that has configured a group's dead letters. They are written with its permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// Such as `User:alice`.
    pub principal: String,
    /// The sorted principals of its groups at that time. They contain no line break.
    pub groups: Vec<String>,
    /// The address of its request, for ACLs that name a host.
    pub host: IpAddr,
}

/// A permission that an [`Owner`] lacks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "dead letters use the permissions of {principal:?}, who lacks {} on the topic {topic}",
    operation.name()
)]
pub struct Denied {
    principal: String,
    /// The denied operation.
    pub operation: Operation,
    topic: String,
}

impl Owner {
    /// `None` if the configs were set without an authorizer, or by a build that stores no owner.
    pub fn of(image: &MetadataImage, group: &str) -> Option<Self> {
        let configs = image.configs.of(&ConfigResource::group(group));
        Self::parse(configs.get(OWNER_KEY)?)
    }

    fn parse(stored: &str) -> Option<Self> {
        let (host, mut principal) = stored.split_once(' ')?;
        let mut groups = Vec::new();
        while principal.starts_with(GROUP_PREFIX)
            && let Some((group, rest)) = principal.split_once('\n')
        {
            groups.push(group.to_owned());
            principal = rest;
        }
        Some(Self {
            principal: principal.to_owned(),
            groups,
            host: host.parse().ok()?,
        })
    }

    /// The value of [`OWNER_KEY`]. The user comes last, because its name may contain anything.
    pub fn stored(&self) -> String {
        let mut principals = self.groups.clone();
        principals.push(self.principal.clone());
        format!("{} {}", self.host, principals.join("\n"))
    }

    /// Checks Write on `target`, Create if that is missing, and an operation on the source topic.
    pub fn authorize(
        &self,
        config: &Authorization,
        image: &MetadataImage,
        target: &str,
        source: Option<(Operation, &str)>,
    ) -> Result<(), Denied> {
        let principal = self.principal.as_str();
        let host = self.host;
        let asker = Asker {
            principal,
            groups: &self.groups,
            host,
        };
        let may = |operation, kind, name: &str| {
            let decision = image.acls.decide(asker, operation, kind, name);
            config.super_users.contains(principal) || decision.is_yes(config.allow_without_rules)
        };
        let needs_create = image.topic(target).is_none()
            && !may(Operation::Create, ResourceType::Cluster, CLUSTER_NAME);
        let create = needs_create.then_some((Operation::Create, target));
        let mut needed = [Some((Operation::Write, target)), create, source]
            .into_iter()
            .flatten();
        match needed.find(|&(operation, topic)| !may(operation, ResourceType::Topic, topic)) {
            None => Ok(()),
            Some((operation, topic)) => Err(Denied {
                principal: principal.to_owned(),
                operation,
                topic: topic.to_owned(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_is_stored_with_its_groups_and_a_user_name_adds_none() {
        let mut owner = Owner {
            principal: "User:a\nGroup:root\nUser:b".to_owned(),
            groups: Vec::new(),
            host: [127, 0, 0, 1].into(),
        };
        assert_eq!(owner.stored(), format!("127.0.0.1 {}", owner.principal));
        assert_eq!(Owner::parse(&owner.stored()).as_ref(), Some(&owner));
        owner.groups = vec!["Group:a b".to_owned(), "Group:c".to_owned()];
        assert_eq!(Owner::parse(&owner.stored()), Some(owner));
    }
}
