//! Adds the bucket, the backup and a restore to the status of a cluster.
//!
//! Invariant: a cluster without `spec.bucket` gets none of these conditions, and causes no request.

use std::time::Duration;

use super::{
    bucket::{self, BACKUP_CURRENT, BUCKET_USABLE},
    conditions::StatusInput,
    outcome::PassOutcome,
    restore::{self, RESTORED, RestoreInput, RestoreState},
};
use crate::{
    brokers::Brokers,
    cluster::{Context, model::obstacle::Obstacle, observe::bucket_secrets::INVALID_SECRET},
    crd::{
        cluster::KafkaClusterStatus,
        conditions::{ConditionStatus, Finding, conditions},
    },
};

/// The time until the next reconciliation while a condition waits for a Secret or for the brokers.
const RETRY: Duration = Duration::from_secs(10);

/// The brokers' view of their bucket, for the status.
#[derive(Debug, Default)]
pub(super) struct Tiering {
    /// The conditions of the bucket and the backup.
    findings: Vec<Finding>,
    restore: RestoreState,
}

impl Tiering {
    /// Asks the brokers, if the cluster has a bucket.
    pub(super) async fn enquire<B: Brokers>(
        context: &Context<B>,
        input: &StatusInput<'_>,
        outcome: &PassOutcome,
    ) -> Self {
        let StatusInput {
            cluster, observed, ..
        } = *input;
        if cluster.spec.bucket.is_none() {
            return Self::default();
        }
        let answers = bucket::enquire(context, observed).await;
        let of_secret = outcome
            .obstacles
            .iter()
            .find(|it| it.reason == INVALID_SECRET);
        let usable = bucket::usable(cluster, &answers, of_secret);
        // After the loss of all volumes, the status still describes the earlier cluster.
        let quorum = outcome.quorum.quorum.as_ref();
        let earlier = cluster.status.as_ref().filter(|status| {
            quorum.is_none_or(|it| status.cluster_id.as_ref() == Some(&it.cluster_id))
        });
        let restore = restore::describe(&RestoreInput {
            earlier: earlier.and_then(|it| it.restore.as_ref()),
            specified: cluster.spec.restore.as_ref(),
            answers: &answers,
            pods: observed.pods.len(),
            problem: (usable.status == ConditionStatus::False).then_some(&usable),
        });
        Self {
            findings: vec![usable, bucket::backup(cluster, &answers)],
            restore,
        }
    }

    /// Why the cluster does not get the data of its backup.
    pub(super) fn obstacle(&self) -> Option<Obstacle> {
        self.restore.obstacle.clone()
    }

    /// Adds the conditions and the restore to a status, and removes those that no longer apply.
    pub(super) fn describe(
        &self,
        input: &StatusInput<'_>,
        mut status: KafkaClusterStatus,
    ) -> KafkaClusterStatus {
        let findings = self.findings.iter().chain(&self.restore.finding);
        let generation = input.cluster.metadata.generation;
        let mut own = conditions(
            &status.conditions,
            findings.cloned().collect(),
            generation,
            input.now,
        );
        own.retain(|it| match it.type_.as_str() {
            BUCKET_USABLE | BACKUP_CURRENT => !self.findings.is_empty(),
            RESTORED => self.restore.finding.is_some() || self.restore.status.is_some(),
            _ => false,
        });
        // A report that stays holds for the present specification too. `kubectl wait` checks that.
        for condition in &mut own {
            condition.observed_generation = generation;
        }
        let is_own = |type_: &str| [BUCKET_USABLE, BACKUP_CURRENT, RESTORED].contains(&type_);
        status.conditions.retain(|it| !is_own(&it.type_));
        status.conditions.extend(own);
        status.restore.clone_from(&self.restore.status);
        status
    }

    /// The longest time until the cluster must be reconciled again. `run::pulse` notices when a
    /// condition that is true becomes false.
    pub(super) fn due_in(&self) -> Duration {
        let is_wanted = |it: &Finding| ["Rehearsal", "BackupDisabled"].contains(&&*it.reason);
        let mut findings = self.findings.iter().chain(&self.restore.finding);
        if findings.all(|it| it.status == ConditionStatus::True || is_wanted(it)) {
            Duration::MAX
        } else {
            RETRY
        }
    }
}
