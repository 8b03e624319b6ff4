//! The choices of a mirror's administrator: its settings, and the kind of a promotion.

use odradek_protocol::messages::mirror::{self as wire, promotion};

/// The settings of a mirror. A pattern is a regular expression that must match a whole name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorSpec {
    /// The source's brokers, as `host:port`, separated by commas.
    pub bootstrap_servers: String,
    /// Patterns of the topics to copy.
    pub topics: Vec<String>,
    /// Patterns of the topics to leave out.
    pub excluded_topics: Vec<String>,
    /// Patterns of the groups whose offsets and configs are copied.
    pub groups: Vec<String>,
    /// Whether ACLs are copied.
    pub acls: bool,
    /// Whether client quotas are copied.
    pub quotas: bool,
    /// Principals such as `User:alice`, whose ACLs and quotas are not copied.
    pub excluded_principals: Vec<String>,
    /// The most bytes that all brokers together fetch in a second; 0 for no limit.
    pub bytes_per_second: i64,
    /// The program that manages the mirror, or empty.
    pub owner: String,
}

impl MirrorSpec {
    /// A mirror of the `topics` and of all groups, without ACLs, quotas and a rate limit.
    pub fn new(
        bootstrap_servers: impl Into<String>,
        topics: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        Self {
            bootstrap_servers: bootstrap_servers.into(),
            topics: topics.into_iter().map(Into::into).collect(),
            groups: vec![".*".to_owned()],
            ..Self::default()
        }
    }

    pub(super) fn to_wire(&self) -> wire::MirrorSpec {
        let spec = self.clone();
        wire::MirrorSpec {
            bootstrap_servers: spec.bootstrap_servers,
            topics: spec.topics,
            excluded_topics: spec.excluded_topics,
            groups: spec.groups,
            acls: spec.acls,
            quotas: spec.quotas,
            excluded_principals: spec.excluded_principals,
            bytes_per_second: spec.bytes_per_second,
            owner: spec.owner,
        }
    }

    pub(super) fn from_wire(spec: wire::MirrorSpec) -> Self {
        Self {
            bootstrap_servers: spec.bootstrap_servers,
            topics: spec.topics,
            excluded_topics: spec.excluded_topics,
            groups: spec.groups,
            acls: spec.acls,
            quotas: spec.quotas,
            excluded_principals: spec.excluded_principals,
            bytes_per_second: spec.bytes_per_second,
            owner: spec.owner,
        }
    }
}

/// The ways to make a mirror topic writable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Promotion {
    /// Waits for all records. The caller confirms that the source's producers have stopped.
    Confirmed,
    /// Denies writes in the source, and then waits for all records.
    Fenced,
    /// Does not wait, and loses the records that are not copied yet.
    Forced,
    /// Like `Forced`, but the source never gives up its topics. A status shows `Forced`.
    Drill,
}

impl Promotion {
    /// The name of the variant.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Confirmed => "Confirmed",
            Self::Fenced => "Fenced",
            Self::Forced => "Forced",
            Self::Drill => "Drill",
        }
    }

    pub(super) const fn to_wire(self) -> i8 {
        match self {
            Self::Confirmed => promotion::CONFIRMED,
            Self::Fenced => promotion::FENCED,
            Self::Forced => promotion::FORCED,
            Self::Drill => promotion::DRILL,
        }
    }

    pub(super) fn from_wire(number: i8) -> Option<Self> {
        let all = [Self::Confirmed, Self::Fenced, Self::Forced];
        all.into_iter().find(|it| it.to_wire() == number)
    }
}
