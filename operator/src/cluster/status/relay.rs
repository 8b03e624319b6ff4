//! The condition for the bucket of the relay. Pure.

use odradek_admin_api::zones::RelayProblem;

use super::{
    bucket::{earlier, unknown},
    failures::has_same_words,
    stalls::Answer,
};
use crate::crd::{
    cluster::KafkaCluster,
    conditions::{Condition, ConditionStatus, Finding},
};

/// `RelayBucketUsable`: records go through the relay's bucket, and no broker has a problem with it.
pub const RELAY_BUCKET_USABLE: &str = "RelayBucketUsable";

/// Whether a problem is one of the bucket or of the brokers, and not of a producer.
pub(crate) fn is_fault(problem: &RelayProblem) -> bool {
    problem.reason != "backlog"
}

/// The condition, if the cluster has a `relayBucket`, or relays through the bucket of its backup.
pub(super) fn finding(cluster: &KafkaCluster, answers: &[Answer<'_>]) -> Option<Finding> {
    let reports = || {
        let answers = answers.iter();
        answers.filter_map(|(pod, it)| Some((*pod, it.as_ref()?.relay.as_ref()?)))
    };
    let fault =
        reports().find_map(|(pod, it)| Some((pod, it.problems.iter().find(|it| is_fault(it))?)));
    if let Some((pod, problem)) = fault {
        let message = format!("{pod}: {}", problem.message);
        let is_same = |it: &&Condition| has_same_words(&it.message, &message);
        let earlier = earlier(cluster, RELAY_BUCKET_USABLE).filter(is_same);
        let message = earlier.map_or_else(|| message.clone(), |it| it.message.clone());
        return Some(Finding::new(
            RELAY_BUCKET_USABLE,
            false,
            "RelayFailed",
            message,
        ));
    }
    let is_used = reports().any(|(_, it)| 0 < it.downloaded_bytes);
    if cluster.spec.relay_bucket.is_none() && !is_used {
        return None;
    }
    if let Some((pod, _)) = answers.iter().find(|it| it.1.is_none()) {
        return Some(unknown(
            RELAY_BUCKET_USABLE,
            &format!("{pod} does not answer"),
        ));
    }
    if is_used {
        let message = "followers have downloaded records, and no broker reports a problem";
        return Some(Finding::new(
            RELAY_BUCKET_USABLE,
            true,
            "RelayUsed",
            message,
        ));
    }
    let message = "no records have gone through the bucket since the brokers started";
    Some(Finding {
        status: ConditionStatus::Unknown,
        ..Finding::new(RELAY_BUCKET_USABLE, false, "RelayUnused", message)
    })
}
