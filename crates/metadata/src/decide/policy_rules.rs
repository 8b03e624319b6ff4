//! The rules of a topic policy, and the checks of their keys.

use odradek_protocol::ErrorCode;
use regex::bytes::{Regex, RegexBuilder};

use super::Refusal;
use crate::image::{ConfigMap, ConfigResource, MetadataImage};

/// The longest pattern. Each refusal quotes it, and must fit into a string of the protocol.
const PATTERN_BYTES_MAX: usize = 4096;

/// The controller compiles the pattern for each request, so it must stay small.
const COMPILED_BYTES_MAX: usize = 256 << 10;

/// One limit for topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// The pattern for new names.
    Name,
    /// The lowest replication factor.
    ReplicationFactor,
    /// The lowest `min.insync.replicas`.
    MinInSync,
    /// The most partitions of one topic.
    Partitions,
    /// The highest `retention.ms`.
    Retention,
}

impl Rule {
    /// Every rule.
    pub const ALL: [Self; 5] = [
        Self::Name,
        Self::ReplicationFactor,
        Self::MinInSync,
        Self::Partitions,
        Self::Retention,
    ];

    /// The broker key that turns the rule on.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Name => "topic.policy.name.pattern",
            Self::ReplicationFactor => "topic.policy.replication.factor.min",
            Self::MinInSync => "topic.policy.min.insync.replicas.min",
            Self::Partitions => "topic.policy.partitions.max",
            Self::Retention => "topic.policy.retention.ms.max",
        }
    }
}

/// Why the policy refuses a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The first rule that the change breaks.
    pub rule: Rule,
    /// Names the topic, the rule's key and the limit.
    pub message: String,
}

impl From<Violation> for Refusal {
    fn from(violation: Violation) -> Self {
        Self::new(ErrorCode::PolicyViolation, violation.message)
    }
}

/// A regular expression for whole topic names.
#[derive(Debug, Clone)]
pub struct NamePattern(Regex);

impl NamePattern {
    /// The error is one line that says what is wrong, without the pattern.
    pub fn new(text: &str) -> Result<Self, String> {
        if PATTERN_BYTES_MAX < text.len() {
            return Err(format!("longer than {PATTERN_BYTES_MAX} bytes"));
        }
        // A pattern such as `a)|(b` is valid only inside the group, and would escape the anchors.
        compile(text)?;
        compile(&format!("^(?:{text})$")).map(Self)
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        self.0.is_match(name.as_bytes())
    }
}

/// Topic names are ASCII, and Unicode classes would be hundreds of times larger.
fn compile(text: &str) -> Result<Regex, String> {
    let built = RegexBuilder::new(text)
        .unicode(false)
        .size_limit(COMPILED_BYTES_MAX)
        .build();
    built.map_err(|error| {
        let error = error.to_string();
        let reason = error.lines().next_back().unwrap_or_default();
        reason.trim_start_matches("error: ").to_owned()
    })
}

/// Checks the configuration that one broker or all are going to have. A rule must bind whichever
/// node becomes the controller.
pub(super) fn check_keys(
    image: &MetadataImage,
    resource: &ConfigResource,
    after: &ConfigMap,
) -> Result<(), Refusal> {
    let before = image.configs.of(resource);
    let is_new = |key: &&str| after.contains_key(*key) && before.get(*key) != after.get(*key);
    let Some(key) = Rule::ALL.into_iter().map(Rule::key).find(is_new) else {
        return Ok(());
    };
    if resource.name.is_empty() {
        return Ok(());
    }
    let message = format!("{key} can be set only for all brokers: use --entity-default.");
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}
