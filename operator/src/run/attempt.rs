//! One attempt to reconcile resources of any kind: its time limit, its log line and its metrics,
//! and the reasons why topics and users wait for their cluster.

use std::{fmt::Display, time::Duration};

use tokio::time::{Instant, timeout};

use super::telemetry::Metrics;
use crate::{crd::conditions::Progress, topic::resources::Key};

/// The time limit of a reconciliation. If it takes longer, an answer was lost, and it starts again.
const RECONCILIATION_MAX: Duration = Duration::from_mins(1);

/// A reconciliation has failed. The reason is logged already.
#[derive(Debug, thiserror::Error)]
#[error("the reconciliation has failed")]
pub(super) struct Failed;

/// Runs `work`, which reconciles the resources of one kind and one cluster.
pub(super) async fn attempt<T, E: Display>(
    kind: &'static str,
    (namespace, name): &Key,
    metrics: &Metrics,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Failed> {
    let began = Instant::now();
    let result = match timeout(RECONCILIATION_MAX, work).await {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(_) => Err(format!(
            "timed out after {} s",
            RECONCILIATION_MAX.as_secs()
        )),
    };
    let resource = format!("{namespace}/{name}");
    metrics.reconciled(kind, resource, began.elapsed(), result.is_err());
    result.map_err(|error| {
        tracing::warn!(cluster = name, namespace, kind, "reconcile: {error}");
        Failed
    })
}

pub(super) fn waiting_for_cluster(name: &str) -> Progress {
    Progress::Underway {
        reason: "WaitingForCluster",
        message: format!("there is no KafkaCluster {name} in this namespace"),
    }
}

pub(super) fn waiting_for_brokers(name: &str) -> Progress {
    Progress::Underway {
        reason: "WaitingForBrokers",
        message: format!("the brokers of the KafkaCluster {name} are not ready"),
    }
}
