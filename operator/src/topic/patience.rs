//! Turns a wait of a KafkaTopic that has lasted too long into `Stalled`, with the remedy. Pure.
//!
//! The operator goes on trying, so the topic still becomes ready by itself if the cause ends.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;

use super::declared::Declared;
use crate::crd::conditions::{Progress, READY, TIME};

/// Longer than the start of a cluster, or the restart of a broker.
const PATIENCE: Duration = Duration::from_mins(10);

/// The remedy for a long wait. Moving partitions have no limit: they may be large.
fn remedy(reason: &str, declared: &Declared) -> Option<String> {
    let (namespace, name) = declared.cluster();
    let describe = format!("kubectl describe kafkacluster {name} --namespace {namespace}");
    Some(match reason {
        "WaitingForCluster" => {
            "create that cluster, or replace this KafkaTopic by one with the right spec.cluster"
                .to_owned()
        }
        "WaitingForBrokers" | "PartitionsOffline" => {
            format!("repair the brokers; {describe} shows how")
        }
        "BrokersUnreachable" => {
            format!("check the NetworkPolicies between operator and brokers, and see {describe}")
        }
        "RequestFailed" => {
            format!("check the operator's permissions, and the quotas of the namespace {namespace}")
        }
        "RestoreBlocked" => format!("remove that cause; {describe} shows problems of the bucket"),
        "ChangingTopic" => "compare the spec with kafka-topics.sh --describe, and stop other \
                            programs that change this topic"
            .to_owned(),
        _ => return None,
    })
}

/// The progress to show, and the new `status.waitingSince`.
pub(super) fn limit(
    declared: &Declared,
    progress: Progress,
    now: Timestamp,
) -> (Progress, Option<String>) {
    let Progress::Underway { reason, message } = &progress else {
        return (progress, None);
    };
    let Some(remedy) = remedy(reason, declared) else {
        return (progress, None);
    };
    let earlier = declared.resource.status.as_ref().filter(|status| {
        let mut conditions = status.conditions.iter();
        conditions.any(|it| it.type_ == READY && it.reason == *reason)
    });
    let since = earlier.and_then(|it| it.waiting_since.as_ref()?.parse::<Timestamp>().ok());
    let since = since.map_or(now, |since| since.min(now));
    let text = Some(since.strftime(TIME).to_string());
    if now < since + PATIENCE {
        return (progress, text);
    }
    let stalled = Progress::Stalled {
        reason,
        message: format!(
            "{message}. This has lasted more than {} minutes: {remedy}",
            PATIENCE.as_secs() / 60
        ),
        serving: false,
    };
    (stalled, text)
}
