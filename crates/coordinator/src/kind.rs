//! The kinds of groups, and the questions that a group of any kind answers.

use std::sync::Arc;

use crate::{
    consumer_group::{ConsumerGroup, Kind},
    group::{Group, GroupError, OffsetsAge},
};

/// Kafka's name for the kind of a classic group.
pub const CLASSIC: &str = "classic";

/// A group id has one kind at a time. Its offsets and its history outlive a change of the kind.
#[derive(Debug)]
#[allow(
    clippy::large_enum_variant,
    reason = "every id that has only offsets is a classic group"
)]
pub enum AnyGroup {
    Classic(Group),
    /// A consumer group or a share group.
    Consumer(Box<ConsumerGroup>),
}

impl AnyGroup {
    /// The group id.
    pub fn id(&self) -> &Arc<str> {
        match self {
            Self::Classic(group) => group.id(),
            Self::Consumer(group) => group.id(),
        }
    }

    /// `None` for a classic group.
    pub fn consumer_group(&self) -> Option<&ConsumerGroup> {
        match self {
            Self::Classic(_) => None,
            Self::Consumer(group) => Some(group),
        }
    }

    /// Whether this is a consumer or share group of that kind.
    pub fn is(&self, kind: Kind) -> bool {
        self.consumer_group().is_some_and(|it| it.kind() == kind)
    }

    /// `classic`, `consumer` or `share`.
    pub fn kind_name(&self) -> &'static str {
        self.consumer_group().map_or(CLASSIC, |it| it.kind().name())
    }

    /// The error for a request that belongs to another kind.
    pub fn other_kind(&self) -> GroupError {
        GroupError::OtherKind(self.kind_name())
    }

    /// Kafka's name for the group's state.
    pub fn state_name(&self) -> &'static str {
        match self {
            Self::Classic(group) => group.state().name(),
            Self::Consumer(group) => group.state_name(),
        }
    }

    /// See [`Group::protocol_type`].
    pub fn protocol_type(&self) -> Option<&str> {
        match self {
            Self::Classic(group) => group.protocol_type(),
            Self::Consumer(group) => Some(group.kind().name()),
        }
    }

    /// Whether the group has no members.
    pub fn is_empty(&self) -> bool {
        match self {
            Self::Classic(group) => group.is_empty(),
            Self::Consumer(group) => group.is_empty(),
        }
    }

    /// See [`Group::is_blank`].
    pub fn is_blank(&self) -> bool {
        matches!(self, Self::Classic(group) if group.is_blank())
    }

    /// Whether a member may be subscribed to the topic, so that its offsets must stay.
    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        match self {
            Self::Classic(group) => group.is_subscribed_to(topic),
            Self::Consumer(group) => group.is_subscribed_to(topic),
        }
    }

    /// An estimate of the memory that the members take.
    pub fn memory_bytes(&self) -> usize {
        match self {
            Self::Classic(group) => group.memory_bytes(),
            Self::Consumer(group) => group.memory_bytes(),
        }
    }

    /// The time from which the age of the group's offsets is measured.
    pub fn offsets_age(&self) -> OffsetsAge {
        match self {
            Self::Classic(group) => group.offsets_age(),
            Self::Consumer(group) => group.offsets_age(),
        }
    }
}
