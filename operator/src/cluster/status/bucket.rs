//! Asks all brokers about their bucket, and makes the conditions for the bucket and the backup.
//!
//! Invariant: no message has an age or a count that changes by itself, because each write of the
//! status causes a reconciliation. These conditions never make a serving cluster less ready.

use futures_util::future::join_all;
use odradek_admin_api::bucket::DeletionStatus;
use odradek_admin_api::bucket::TierProblem;
use odradek_admin_api::bucket::TierState;
use odradek_admin_api::bucket::TierStatus;

use super::failures::has_same_words;
use crate::{
    brokers::Brokers,
    cluster::{
        Context,
        model::obstacle::Obstacle,
        observe::{addresses::admin_address, objects::Observed, pods::BrokerPod},
    },
    crd::{
        cluster::KafkaCluster,
        conditions::{Condition, ConditionStatus, Finding},
    },
};

/// `BucketUsable`: no broker has a problem with the bucket.
pub const BUCKET_USABLE: &str = "BucketUsable";
/// `BackupCurrent`: the backup lacks only the newest data.
pub const BACKUP_CURRENT: &str = "BackupCurrent";

/// These problems of a broker hold the backup up, and say nothing about the bucket.
const OF_BACKUP: [&str; 3] = ["PartitionOffline", "FirstBackup", LATE];

/// The answer of one broker.
#[derive(Debug, Clone)]
pub(super) struct Answer<'a> {
    pub(super) pod: &'a BrokerPod,
    /// `None` if the broker runs without a bucket.
    pub(super) tier: Option<TierStatus>,
}

/// The answers of the running brokers, also of those that are not ready.
pub(super) async fn enquire<'a, B: Brokers>(
    context: &Context<B>,
    observed: &'a Observed,
) -> Vec<Answer<'a>> {
    let runs = |pod: &&BrokerPod| {
        pod.running_since.is_some() && !pod.terminating && !pod.is_on_silent_node()
    };
    let answers = observed.pods.iter().filter(runs).map(|pod| async move {
        let tier = context.brokers.tier(&admin_address(pod)?).await.ok()?;
        Some(Answer { pod, tier })
    });
    join_all(answers).await.into_iter().flatten().collect()
}

/// The reports in these answers, with the names of their pods.
pub(super) fn reports<'a>(
    answers: &'a [Answer<'_>],
) -> impl Iterator<Item = (&'a str, &'a TierStatus)> {
    let answers = answers.iter();
    answers.filter_map(|it| Some((it.pod.name.as_str(), it.tier.as_ref()?)))
}

/// The condition of this type in the status of a cluster.
pub(super) fn earlier<'a>(cluster: &'a KafkaCluster, type_: &str) -> Option<&'a Condition> {
    let mut conditions = cluster.status.as_ref()?.conditions.iter();
    conditions.find(|it| it.type_ == type_)
}

/// A condition about which no broker can tell now.
pub(super) fn unknown(type_: &'static str, message: &str) -> Finding {
    Finding {
        status: ConditionStatus::Unknown,
        ..Finding::new(type_, false, "WaitingForBrokers", message)
    }
}

/// The condition [`BUCKET_USABLE`]. `of_secret` is a mistake in a Secret of the bucket.
pub(super) fn usable(
    cluster: &KafkaCluster,
    answers: &[Answer<'_>],
    of_secret: Option<&Obstacle>,
) -> Finding {
    let finding =
        |holds, reason, message: String| Finding::new(BUCKET_USABLE, holds, reason, message);
    if let Some(obstacle) = of_secret {
        return finding(false, obstacle.reason, obstacle.message.clone());
    }
    let mut problems = reports(answers).filter_map(|(pod, it)| Some((pod, it.problem.as_ref()?)));
    if let Some((pod, problem)) = problems.find(|it| !OF_BACKUP.contains(&&*it.1.reason)) {
        return of_problem(cluster, pod, problem);
    }
    if let Some(Answer { pod, .. }) = answers.iter().find(|it| ignores_bucket(it)) {
        let message = format!(
            "{} ignores spec.bucket: set spec.image to a newer image",
            pod.name
        );
        return finding(false, "ImageTooOld", message);
    }
    let url_in = |state| {
        let mut all = reports(answers);
        all.find_map(|(_, it)| (it.state == state).then_some(&it.url))
    };
    if let Some(url) = url_in(TierState::Fenced) {
        let message =
            format!("another cluster has taken {url} over: delete one of the two clusters");
        return finding(false, "Fenced", message);
    }
    if let Some(url) = url_in(TierState::Active) {
        let remarks = reports(answers)
            .map(|(_, it)| deletion_remarks(&it.deletion))
            .max();
        let message = format!("this cluster owns {url}{}", remarks.unwrap_or_default());
        return finding(true, "PrefixOwned", message);
    }
    if let Some(url) = url_in(TierState::Rehearsal) {
        return finding(true, "Rehearsal", format!("this cluster only reads {url}"));
    }
    match reports(answers).find(|(_, it)| it.restore.is_some()) {
        Some((_, TierStatus { url, .. })) => finding(
            true,
            "Restoring",
            format!("the brokers read the backup in {url}"),
        ),
        None => unknown(BUCKET_USABLE, "no broker has confirmed the bucket yet"),
    }
}

/// Whether a broker serves without the bucket that it was started with.
fn ignores_bucket(Answer { pod, tier }: &Answer<'_>) -> bool {
    let has_bucket = pod.startup.as_ref().is_some_and(|it| it.bucket().is_some());
    pod.ready && has_bucket && tier.is_none()
}

/// The clauses for the end of a condition's message.
fn deletion_remarks(deletion: &DeletionStatus) -> String {
    let paused = "; deletion in the bucket is paused (tier.delete.paused)";
    let held = "; retention skips restored topics for now (tier.restore.hold.ms)";
    let remarks = [
        (deletion.paused, paused),
        (!deletion.holds.is_empty(), held),
    ];
    remarks.iter().filter(|it| it.0).map(|it| it.1).collect()
}

/// A broker's problem. The earlier message stays if only numbers differ, such as ids of requests.
fn of_problem(cluster: &KafkaCluster, pod: &str, problem: &TierProblem) -> Finding {
    let message = format!("{pod}: {}", problem.message);
    let mut finding = Finding::new(BUCKET_USABLE, false, "BucketFailed", message)
        .with_reported_reason(&problem.reason);
    if let Some(earlier) = earlier(cluster, BUCKET_USABLE)
        && earlier.reason == finding.reason
        && earlier.observed_generation == cluster.metadata.generation
        && has_same_words(&earlier.message, &finding.message)
    {
        finding.message.clone_from(&earlier.message);
    }
    finding
}

/// The condition [`BACKUP_CURRENT`]. Only brokers that serve have data for the backup.
pub(super) fn backup(cluster: &KafkaCluster, answers: &[Answer<'_>]) -> Finding {
    let lacking = |reason, message: &str| Finding::new(BACKUP_CURRENT, false, reason, message);
    let serving = answers.iter().filter(|it| it.pod.serves_clients());
    let Some(tiers) = serving
        .map(|it| it.tier.as_ref())
        .collect::<Option<Vec<_>>>()
    else {
        return lacking("BackupMissing", "not all brokers use the bucket yet");
    };
    let Some(age_max) = tiers.iter().map(|it| it.backup_age_max()).max() else {
        return unknown(
            BACKUP_CURRENT,
            "no broker that serves has reported on the backup",
        );
    };
    if tiers.iter().any(|it| it.state == TierState::Rehearsal) {
        return lacking("Rehearsal", "a test restore has no backup of its own");
    }
    if tiers.iter().any(|it| !it.backup_enabled) {
        return lacking(
            "BackupDisabled",
            "spec.config sets tier.backup.enable to false",
        );
    }
    if tiers.iter().any(|it| it.backup_age_ms.is_none()) {
        let message = "the brokers have no backup yet. If this lasts, look at the condition \
                       BucketUsable";
        return lacking("BackupMissing", message);
    }
    let has_problem = |reason: &str| {
        tiers
            .iter()
            .filter_map(|it| it.problem.as_ref())
            .any(|it| it.reason == reason)
    };
    if has_problem("ObjectLost") {
        let message =
            "the bucket has lost objects of the backup: look at the condition BucketUsable";
        return lacking("BackupIncomplete", message);
    }
    // The age rises and falls with each upload. With one limit, a slow store would change the
    // condition in every interval.
    let was_late = earlier(cluster, BACKUP_CURRENT).is_some_and(|it| it.reason == LATE);
    let limit = if was_late { age_max / 2 } else { age_max };
    let seconds = age_max.as_secs();
    if tiers.iter().any(|it| it.is_backup_older_than(limit)) {
        let advice = match OF_BACKUP.into_iter().find(|it| has_problem(it)) {
            Some(reason) => format!("the brokers report {reason}, and their logs have the details"),
            None => "look at the condition BucketUsable, and at the logs of the brokers".to_owned(),
        };
        let message = format!(
            "the backup has fallen more than {seconds} s behind, and a restore would lose the \
             newer data: {advice}"
        );
        return lacking(LATE, &message);
    }
    let message = format!("the backup has all data that is older than {seconds} s");
    Finding::new(BACKUP_CURRENT, true, "BackupOnTime", message)
}

const LATE: &str = "BackupLate";
