//! Writes the statuses of KafkaTopics, and single conditions of their cluster.
//!
//! Invariant: a status that cannot be written holds up no other one.

use std::collections::BTreeSet;

use futures_util::{StreamExt, stream};
use k8s_openapi::jiff::Timestamp;
use kube::{Client, Resource, ResourceExt, runtime::events::Recorder};
use serde_json::json;

use super::{SyncError, budget::Budgets, declared::Declared, status};
use crate::{
    brokers::topics::Existing,
    crd::{
        cluster::KafkaCluster,
        conditions::{Finding, Progress, conditions},
        topic::{KafkaTopic, KafkaTopicStatus},
    },
    kubernetes::status::FIELD_MANAGER,
    kubernetes::{
        events::{announce, warn_distinctly},
        status::apply_status,
    },
};

/// How much attention a condition of the cluster needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notice {
    /// The condition is written only if the cluster has it already.
    UpdateOnly,
    /// The condition is always written.
    Condition,
    /// Each new message is also a warning Event.
    Event,
}

/// The most statuses that are written at the same time.
const CONCURRENCY: usize = 8;

/// The services for writing statuses.
#[derive(Clone, Copy)]
pub struct Publisher<'a> {
    /// The API server.
    pub client: &'a Client,
    /// Publishes events.
    pub recorder: &'a Recorder,
    /// The present time.
    pub now: Timestamp,
}

impl Publisher<'_> {
    /// Gives resources the same conditions, if the brokers cannot be asked.
    pub async fn tell_all(
        &self,
        resources: &[&Declared],
        progress: &Progress,
    ) -> Result<(), SyncError> {
        let status = |it| (it, status::unchanged(it, progress.clone(), self.now));
        self.write(resources.iter().copied().map(status).collect())
            .await
    }

    /// Tells resources why they may not use their cluster.
    pub async fn exclude(&self, refusals: Vec<(&Declared, Progress)>) -> Result<(), SyncError> {
        let status = |(it, refusal)| (it, status::excluded(it, refusal, self.now));
        self.write(refusals.into_iter().map(status).collect()).await
    }

    /// Writes the statuses that have changed.
    pub(super) async fn write(
        &self,
        statuses: Vec<(&Declared, KafkaTopicStatus)>,
    ) -> Result<(), SyncError> {
        let new = statuses
            .into_iter()
            .filter(|(it, status)| it.resource.status.as_ref() != Some(status));
        let writes = new.map(|(it, status)| self.write_one(&it.resource, status));
        let mut writes = stream::iter(writes).buffer_unordered(CONCURRENCY);
        let mut result = Ok(());
        while let Some(written) = writes.next().await {
            result = result.and(written);
        }
        result
    }

    async fn write_one(
        &self,
        resource: &KafkaTopic,
        status: KafkaTopicStatus,
    ) -> Result<(), SyncError> {
        let name = resource.name_any();
        let namespace = resource.namespace().unwrap_or_default();
        match apply_status(self.client, resource, FIELD_MANAGER, json!(status)).await {
            Ok(true) => {
                let earlier = resource.status.as_ref();
                let earlier = earlier.map_or_default(|status| &status.conditions[..]);
                let reference = resource.object_ref(&());
                announce(self.recorder, &reference, earlier, &status.conditions).await;
                Ok(())
            }
            Ok(false) => Ok(()),
            Err(source) => {
                let source = Box::new(source);
                let name = format!("{namespace}/{name}");
                Err(SyncError::Status { name, source })
            }
        }
    }

    /// Lists the topics without a KafkaTopic in the status of the cluster. Such a topic was created
    /// by a client, or its resource was deleted while no operator ran. For the `hidden` topics, the
    /// operator cannot tell.
    pub(super) async fn tell_described(
        &self,
        cluster: &KafkaCluster,
        described: &BTreeSet<&str>,
        hidden: &[&str],
        existing: &Existing,
    ) -> Result<(), SyncError> {
        let others = existing.topics.values().filter(|topic| !topic.internal);
        let others = others.map(|topic| &*topic.name);
        let others: Vec<_> = others.filter(|name| !described.contains(name)).collect();
        let notice = if others.is_empty() && described.is_empty() {
            Notice::UpdateOnly
        } else {
            Notice::Condition
        };
        let namespace = cluster.namespace().unwrap_or_default();
        let finding = status::described(&namespace, &cluster.name_any(), &others, hidden);
        let told = self.tell_cluster(cluster, finding, notice).await;
        told.map_err(|error| SyncError::Cluster(Box::new(error)))
    }

    /// Shows the usage of each namespace in the status of the cluster.
    pub(super) async fn tell_usage(
        &self,
        cluster: &KafkaCluster,
        budgets: &Budgets<'_>,
    ) -> Result<(), SyncError> {
        let failed = |error| SyncError::Cluster(Box::new(error));
        let usage = budgets.status();
        if cluster.status.as_ref().map_or_default(|it| &it.budgets[..]) != usage {
            let manager = format!("{FIELD_MANAGER}-budgets");
            let status = json!({ "budgets": usage });
            let written = apply_status(self.client, cluster, &manager, status).await;
            written.map_err(failed)?;
        }
        let notice = match cluster.budgets() {
            [] => Notice::UpdateOnly,
            _ => Notice::Condition,
        };
        let told = self.tell_cluster(cluster, budgets.finding(), notice).await;
        told.map_err(failed)
    }

    /// Writes one condition of the cluster, if it has changed.
    pub(crate) async fn tell_cluster(
        &self,
        cluster: &KafkaCluster,
        finding: Finding,
        notice: Notice,
    ) -> kube::Result<()> {
        let earlier = cluster.status.as_ref();
        let earlier = earlier.map_or_default(|status| &status.conditions[..]);
        let old = earlier.iter().find(|it| it.type_ == finding.type_);
        if notice == Notice::UpdateOnly && old.is_none() {
            return Ok(());
        }
        if notice == Notice::Event && old.is_none_or(|it| it.message != finding.message) {
            let reference = cluster.object_ref(&());
            warn_distinctly(self.recorder, &reference, &finding.reason, &finding.message).await;
        }
        let generation = cluster.metadata.generation;
        let all = conditions(earlier, vec![finding], generation, self.now);
        let Some(present) = all.first().filter(|present| !earlier.contains(present)) else {
            return Ok(());
        };
        // A shared field manager would remove the conditions that it does not repeat.
        let manager = format!("{FIELD_MANAGER}-{}", present.type_);
        let status = json!({ "conditions": [present] });
        apply_status(self.client, cluster, &manager, status).await?;
        Ok(())
    }
}
