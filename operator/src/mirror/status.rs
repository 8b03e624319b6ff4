//! Makes the status of a KafkaMirror. Pure.
//!
//! Invariant: state and lag are from the present answer of the brokers, or they are unknown.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use odradek_client::admin::mirrors::{MirrorProblem, MirrorState, MirrorStatus, MirrorTopic};

use super::{error::MirrorError, promotion};
use crate::{
    crd::{
        conditions::{ConditionStatus, Finding, Progress, TIME, conditions, shortened},
        mirror::{ENTRIES_MAX, ENTRY_BYTES_MAX, KafkaMirrorStatus, Promote},
    },
    topic::status::named,
};

/// `Promoted`: all topics of `spec.promote` are writable.
const PROMOTED: &str = "Promoted";

/// A problem that may pass by itself is `Stalled` after this time. By then a restarted broker is
/// back, and the kubelet has delivered new credentials.
const PATIENCE: SignedDuration = SignedDuration::from_mins(3);

/// A mirror is ready up to this lag. Under load it is rarely in sync at the moment of a request.
const READY_LAG_MS_MAX: i64 = 60_000;

/// The result of one reconciliation of a KafkaMirror.
#[derive(Clone, Copy)]
pub(super) struct Observed<'a> {
    pub(super) request: Option<&'a Promote>,
    pub(super) mirror: Option<&'a MirrorStatus>,
    pub(super) failure: Option<&'a MirrorError>,
}

struct Problem {
    reason: String,
    message: String,
    is_permanent: bool,
}

pub(super) fn status(
    observed: Observed<'_>,
    earlier: &KafkaMirrorStatus,
    generation: Option<i64>,
    now: Timestamp,
) -> KafkaMirrorStatus {
    let unknown = MirrorStatus::default();
    let mirror = observed.mirror.unwrap_or(&unknown);
    let selected = observed.request.zip(observed.mirror);
    let selected = selected.map(|(request, mirror)| promotion::select(request, mirror));
    let mistake = selected.as_ref().and_then(|it| it.as_ref().err());
    let problems = problems(observed.failure.into_iter().chain(mistake), mirror);
    let blockers = listed(mirror.topics.iter().flat_map(|topic| {
        topic
            .blockers
            .iter()
            .map(move |it| format!("{}: {}", topic.name, it.message))
    }));
    let since = earlier
        .failing_since
        .as_ref()
        .and_then(|it| it.parse().ok());
    let since: Timestamp = since.unwrap_or(now);
    let mut findings = match problems.iter().min_by_key(|it| !it.is_permanent) {
        Some(problem) => failing(problem, PATIENCE <= now.duration_since(since)),
        None => progress(mirror, &blockers).findings(),
    };
    findings.push(match (observed.request, &selected) {
        (None, _) => Finding::new(PROMOTED, false, "NotRequested", "spec.promote is not set"),
        (_, Some(Ok(topics))) => promoted(topics, observed.failure),
        (_, Some(Err(error))) => Finding::new(PROMOTED, false, error.reason(), error.to_string()),
        (_, None) => Finding {
            status: ConditionStatus::Unknown,
            ..Finding::new(
                PROMOTED,
                false,
                "NotObserved",
                "the brokers have not reported",
            )
        },
    });
    let source = mirror.source_cluster_id.as_deref();
    let mut status = KafkaMirrorStatus {
        observed_generation: generation,
        checked_at: observed.mirror.map(|_| now.strftime(TIME).to_string()),
        state: Some(mirror.state.name().to_owned()),
        lag: mirror.lag,
        lag_seconds: mirror.lag_ms.map(|it| it / 1000),
        source_cluster_id: source.map(|it| shortened(it, ENTRY_BYTES_MAX)),
        failing_since: problems.first().map(|_| since.strftime(TIME).to_string()),
        problems: listed(problems.into_iter().map(|it| it.message)),
        blockers,
        losses: listed(mirror.topics.iter().flat_map(MirrorTopic::losses)),
        notes: listed(mirror.notes.iter().cloned()),
        conditions: conditions(&earlier.conditions, findings, generation, now),
        ..KafkaMirrorStatus::default()
    };
    for topic in &mirror.topics {
        *status
            .topics
            .entry(topic.state.name().to_owned())
            .or_default() += 1;
    }
    status
}

fn problems<'a>(own: impl Iterator<Item = &'a MirrorError>, mirror: &MirrorStatus) -> Vec<Problem> {
    let own = own.map(|error| Problem {
        reason: error.reason().to_owned(),
        message: error.to_string(),
        is_permanent: error.is_permanent(),
    });
    let reported = |problem: &MirrorProblem, prefix: &str, is_permanent| Problem {
        reason: problem.reason.clone(),
        message: format!("{prefix}{}", problem.message),
        is_permanent,
    };
    let mut all: Vec<_> = own.collect();
    all.extend(mirror.problems.iter().map(|it| reported(it, "", false)));
    for topic in &mirror.topics {
        let prefix = format!("{}: ", topic.name);
        let has_failed = topic.state == MirrorState::Failed;
        all.extend(
            topic
                .problems
                .iter()
                .map(|it| reported(it, &prefix, has_failed)),
        );
    }
    all
}

fn failing(problem: &Problem, has_lasted: bool) -> Vec<Finding> {
    let reason = "MirrorFailed";
    let message = problem.message.clone();
    let progress = if problem.is_permanent || has_lasted {
        Progress::Stalled {
            reason,
            message,
            serving: false,
        }
    } else {
        Progress::Underway { reason, message }
    };
    let findings = progress.findings().into_iter();
    findings
        .map(|it| it.with_reported_reason(&problem.reason))
        .collect()
}

/// The progress of a mirror without problems.
fn progress(mirror: &MirrorStatus, blockers: &[String]) -> Progress {
    let done = |reason, message: &str| Progress::Done {
        reason,
        message: message.to_owned(),
    };
    let underway = |reason, message: &str| Progress::Underway {
        reason,
        message: message.to_owned(),
    };
    let keeps_up = mirror.state == MirrorState::Copying
        && mirror.lag_ms.is_some_and(|it| it <= READY_LAG_MS_MAX);
    if mirror.is_paused {
        underway("Paused", "nothing is copied while spec.paused is true")
    } else if mirror.topics.iter().any(promotion::is_under_way) {
        underway(
            "Promoting",
            blockers
                .first()
                .map_or("topics are being promoted", String::as_str),
        )
    } else if mirror.state == MirrorState::Unknown {
        underway("NotObserved", "the brokers do not know the progress yet")
    } else if mirror.topics.is_empty() {
        underway(
            "NoTopics",
            "spec.topics matches no topic that the mirror's user sees in the source",
        )
    } else if !mirror.topics.iter().any(MirrorTopic::is_read_only) {
        done(
            "NothingToCopy",
            "each topic is promoted, or the source copies it from this cluster",
        )
    } else if mirror.state == MirrorState::InSync || keeps_up {
        done(
            "Mirroring",
            "the copies are at most a minute behind the source",
        )
    } else {
        underway("Copying", "the copies are behind the source")
    }
}

fn promoted(topics: &[&MirrorTopic], failure: Option<&MirrorError>) -> Finding {
    // A pattern may also match topics that the source copies from here. They alone prove nothing.
    let has_promoted = topics.iter().any(|it| it.state == MirrorState::Promoted);
    let copies = topics
        .iter()
        .filter(|it| it.is_read_only() || !has_promoted);
    let copies: Vec<_> = copies.map(|it| it.name.as_str()).collect();
    if copies.is_empty() {
        let message = "the topics of spec.promote are promoted";
        return Finding::new(PROMOTED, true, "TopicsPromoted", message);
    }
    let fact = format!("not promoted: {}", named(&copies));
    if topics.iter().any(|it| promotion::is_under_way(it)) {
        return Finding::new(PROMOTED, false, "Promoting", fact);
    }
    if let Some(error) = failure {
        return Finding::new(PROMOTED, false, error.reason(), format!("{fact}; {error}"));
    }
    let message = format!(
        "{fact}. spec.promote is older than these copies, or was cancelled: change \
         spec.promote.attempt to promote them"
    );
    Finding::new(PROMOTED, false, "RequestOutdated", message)
}

/// As many entries as the API server accepts. The last one counts the others.
fn listed(entries: impl Iterator<Item = String>) -> Vec<String> {
    let mut all: Vec<_> = entries.map(|it| shortened(&it, ENTRY_BYTES_MAX)).collect();
    if ENTRIES_MAX < all.len() {
        let more = all.drain(ENTRIES_MAX - 1..).count();
        all.push(format!("and {more} more"));
    }
    all
}
