//! The results of a mirror's background jobs, such as the sync of topics, ACLs or committed
//! offsets. Each round of a job leaves its [`Findings`], and the mirror's status shows them.
//!
//! A *problem* is a fault with a remedy. A *blocker* delays a promotion, the step that makes a
//! copied topic writable. A *note* only informs.

use std::collections::{BTreeMap, BTreeSet};

use odradek_connection::CallError;
use odradek_protocol::{ErrorCode, messages::mirror::MirrorProblem};
use tokio::time::Instant;
use uuid::Uuid;

use crate::SourceError;

/// Problems or blockers, by the name of their topic.
pub type ByTopic = BTreeMap<String, Vec<MirrorProblem>>;

/// A background job of the mirror's coordinator. Each round replaces the job's earlier findings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Job {
    Topics,
    /// ACLs and quotas.
    Access,
    Groups,
    PlannedPromotions,
    ForcedPromotions,
}

/// The result of one round of a [`Job`].
#[derive(Debug, Default)]
pub struct Findings {
    pub problems: Vec<MirrorProblem>,
    pub topic_problems: ByTopic,
    /// The status shows them only while their topic is being promoted.
    pub blockers: ByTopic,
    pub notes: Vec<String>,
    /// The number of copied groups.
    pub groups: usize,
    /// The topics whose group offsets were copied.
    pub with_offsets: BTreeSet<Uuid>,
    /// Whether the ACLs and quotas were copied.
    pub with_access: bool,
    /// After this time, the round is too old to prove that anything was copied.
    pub valid_until: Option<Instant>,
}

impl Findings {
    pub fn failed(problem: MirrorProblem) -> Self {
        Self {
            problems: vec![problem],
            ..Self::default()
        }
    }

    pub fn add(&mut self, topic: &str, problem: MirrorProblem) {
        self.topic_problems
            .entry(topic.to_owned())
            .or_default()
            .push(problem);
    }
}

/// `reason` is machine-readable, and `message` has the cause and the remedy.
pub fn problem(reason: &str, message: impl Into<String>) -> MirrorProblem {
    MirrorProblem {
        reason: reason.to_owned(),
        message: message.into(),
    }
}

impl From<SourceError> for MirrorProblem {
    fn from(error: SourceError) -> Self {
        problem(error.reason(), error.to_string())
    }
}

/// A request to the source got no response.
pub fn unanswered(error: CallError) -> MirrorProblem {
    SourceError::from(error).into()
}

/// Turns the source's error code for an `action` that needs `permission` into a problem.
pub fn check(code: ErrorCode, action: &str, permission: &str) -> Result<(), MirrorProblem> {
    match code {
        ErrorCode::None => Ok(()),
        ErrorCode::ClusterAuthorizationFailed | ErrorCode::TopicAuthorizationFailed => {
            Err(problem(
                "NotAuthorized",
                format!("the mirror may not {action}; grant its user {permission} in the source"),
            ))
        }
        _ => Err(problem(
            "SourceError",
            format!("cannot {action} in the source: {code}"),
        )),
    }
}

/// Keeps the first problem of each reason and counts the others, so that a thousand partitions
/// with one cause make one line.
pub fn condense(problems: impl IntoIterator<Item = MirrorProblem>) -> Vec<MirrorProblem> {
    let mut firsts: Vec<(MirrorProblem, usize)> = Vec::new();
    for problem in problems {
        match firsts.iter_mut().find(|it| it.0.reason == problem.reason) {
            Some((first, more)) => *more += usize::from(*first != problem),
            None => firsts.push((problem, 0)),
        }
    }
    let counted = firsts.into_iter().map(|(first, more)| match more {
        0 => first,
        _ => problem(
            &first.reason,
            format!("{} (and {more} more)", first.message),
        ),
    });
    counted.collect()
}
