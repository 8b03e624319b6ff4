//! Conditions: the part of a status that tools such as `kubectl wait`, Argo CD and Flux read to
//! find out whether a resource is ready.
//!
//! `Ready`, `Reconciling` and `Stalled` have the meaning that kstatus gives them. The types of
//! conditions are fixed. Only their status changes.

use std::borrow::Cow;

use k8s_openapi::jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `Ready`: the resource matches its specification, and serves.
pub const READY: &str = "Ready";
/// `Reconciling`: the operator works towards the specification, and no person has to act.
pub const RECONCILING: &str = "Reconciling";
/// `Stalled`: the operator cannot continue until a person makes the change that the message names.
pub const STALLED: &str = "Stalled";

/// One condition of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The type of the condition, such as `Ready`.
    #[serde(rename = "type")]
    #[schemars(length(max = 63))]
    pub type_: String,
    /// Whether the condition is true.
    pub status: ConditionStatus,
    /// The reason for the status: one machine-readable word.
    #[schemars(length(max = 128))]
    pub reason: String,
    /// A human-readable explanation.
    #[schemars(length(max = 4096))]
    pub message: String,
    /// The generation of the resource that this condition describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// When the status last changed, in RFC 3339 format.
    #[schemars(length(max = 40), extend("format" = "date-time"))]
    pub last_transition_time: String,
}

/// Whether a condition holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum ConditionStatus {
    /// The condition is true.
    True,
    /// The condition is false.
    False,
    /// The status is not known at the moment.
    Unknown,
}

/// The current state of one condition, before it is compared with the earlier status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The type of the condition.
    pub type_: &'static str,
    /// Whether the condition holds.
    pub status: ConditionStatus,
    /// One word for programs. It may come from a broker.
    pub reason: Cow<'static, str>,
    /// A sentence for people.
    pub message: String,
}

impl Finding {
    /// A finding that holds or does not.
    pub fn new(
        type_: &'static str,
        holds: bool,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Self {
            type_,
            status: if holds {
                ConditionStatus::True
            } else {
                ConditionStatus::False
            },
            reason: reason.into(),
            message: message.into(),
        }
    }

    /// Takes the reason that a broker gave, unless the API server would refuse it.
    #[must_use]
    pub fn with_reported_reason(mut self, reason: &str) -> Self {
        let is_word = reason.chars().all(|it| it.is_ascii_alphanumeric());
        if is_word && (1..=REASON_MAX).contains(&reason.len()) {
            self.reason = reason.to_owned().into();
        }
        self
    }
}

/// The longest reason that a condition can have.
const REASON_MAX: usize = 128;

/// RFC 3339 in seconds, as everywhere in Kubernetes.
pub const TIME: &str = "%Y-%m-%dT%H:%M:%SZ";

/// The API server refuses a status with a longer message.
pub const MESSAGE_MAX: usize = 4096;

/// A text of at most this many bytes. Its middle is left out, because its end names the remedy.
pub fn shortened(text: &str, bytes_max: usize) -> String {
    const GAP: &str = " [...] ";
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let half = (bytes_max - GAP.len()) / 2;
    let begin = &text[..text.floor_char_boundary(half)];
    let end = &text[text.ceil_char_boundary(text.len() - half)..];
    [begin, GAP, end].concat()
}

/// Turns findings into conditions, and keeps earlier conditions that have no new finding. The time
/// of a condition changes only with its status. So equal findings give equal conditions, and
/// nothing must be written.
pub fn conditions(
    earlier: &[Condition],
    findings: Vec<Finding>,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let condition = |finding: Finding| {
        let same = earlier
            .iter()
            .find(|old| old.type_ == finding.type_ && old.status == finding.status);
        Condition {
            type_: finding.type_.to_owned(),
            status: finding.status,
            reason: finding.reason.into_owned(),
            message: shortened(&finding.message, MESSAGE_MAX),
            observed_generation: generation,
            last_transition_time: same.map_or_else(
                || now.strftime(TIME).to_string(),
                |old| old.last_transition_time.clone(),
            ),
        }
    };
    let mut conditions: Vec<Condition> = findings.into_iter().map(condition).collect();
    let is_new = |old: &&Condition| conditions.iter().all(|new| new.type_ != old.type_);
    let kept: Vec<Condition> = earlier.iter().filter(is_new).cloned().collect();
    conditions.extend(kept);
    conditions
}

/// The progress of a resource. It is in exactly one of these states.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// Everything is as specified.
    Done {
        /// One word for programs.
        reason: &'static str,
        /// A sentence for people.
        message: String,
    },
    /// The operator is at work or waits for Kubernetes.
    Underway {
        /// One word for programs.
        reason: &'static str,
        /// A sentence for people.
        message: String,
    },
    /// A person has to change something. The running objects are left as they are.
    Stalled {
        /// One word for programs.
        reason: &'static str,
        /// A sentence for people that says what to change.
        message: String,
        /// Whether clients are still served.
        serving: bool,
    },
}

impl Progress {
    /// The first that is stalled, or else the first.
    pub fn gravest(all: impl Iterator<Item = Self>) -> Option<Self> {
        all.min_by_key(|it| !matches!(it, Self::Stalled { .. }))
    }

    /// `Ready`, `Reconciling` and `Stalled`, in this order.
    pub fn findings(self) -> Vec<Finding> {
        let (ready, reconciling, stalled, reason, message) = match self {
            Self::Done { reason, message } => (true, false, false, reason, message),
            Self::Underway { reason, message } => (false, true, false, reason, message),
            Self::Stalled {
                reason,
                message,
                serving,
            } => (serving, false, true, reason, message),
        };
        vec![
            Finding::new(READY, ready, reason, message.clone()),
            Finding::new(RECONCILING, reconciling, reason, message.clone()),
            Finding::new(STALLED, stalled, reason, message),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_is_too_long_keeps_its_cause_and_its_remedy() {
        let message = format!("the cause {} the remedy", "€".repeat(MESSAGE_MAX));
        let finding = Finding::new(READY, false, "Long", message);
        let all = conditions(&[], vec![finding], None, Timestamp::UNIX_EPOCH);
        let message = &all[0].message;
        assert!(message.len() <= MESSAGE_MAX);
        assert!(message.starts_with("the cause €") && message.ends_with("€ the remedy"));
    }
}
