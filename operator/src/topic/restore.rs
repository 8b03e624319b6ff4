//! Starts the restores that KafkaTopics ask for, and reports their progress.
//!
//! Invariants:
//! - A namespace gets the records of a topic only if it owned that topic's id.
//! - Every request can be repeated, so the operator may be killed at any moment.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use odradek_client::{
    Error, ErrorCode,
    admin::restores::{BackupTopic, GroupRestore, RestoreSource, TopicRestore},
    uuid_text,
};
use tokio::time::{Instant, timeout_at};

use super::{
    Sync,
    budget::{Budgets, OVER_BUDGET, Shape},
    declared::{Declared, Key},
    defaults::{Defaults, count},
    is_refusal,
    owners::id_key,
    record::Record,
    restore_rules, save,
};
use crate::{
    brokers::{Brokers, topics::Existing},
    cluster::model::names::Names,
    crd::{
        conditions::{MESSAGE_MAX, Progress, shortened},
        topic_restore::TopicRestoreStatus,
    },
};

/// The time for all restores of a pass. A store that hangs must not stop the other topics.
const PASS_MAX: Duration = Duration::from_secs(15);

/// The progress of a resource, and its next `status.restore`.
pub(super) type Report = (Progress, Option<TopicRestoreStatus>);

/// Takes the next step of each restore.
pub(super) async fn advance<B: Brokers>(
    sync: &Sync<'_, B>,
    mut pending: Vec<&Declared>,
    existing: &Existing,
    record: &mut Record,
) -> BTreeMap<Key, Report> {
    let deadline = Instant::now() + PASS_MAX;
    let mut reports = BTreeMap::new();
    let mut budgets = Budgets::new(sync.cluster, &record.owners, existing);
    pending.sort_by_key(|it| it.is_stalled());
    for declared in pending {
        let mut restore = Restore {
            sync,
            declared,
            existing,
            status: declared.restore_status().cloned(),
        };
        let advanced = Box::pin(restore.advance(record, &mut budgets));
        let progress = match timeout_at(deadline, advanced).await {
            Ok(Ok(progress) | Err(progress)) => progress,
            Err(_) => blocked("the brokers have not read the backup in time".to_owned()),
        };
        reports.insert(declared.key(), (progress, restore.status));
    }
    reports
}

/// The restore of one resource. Each error is the reason why it does not go on.
struct Restore<'a, B> {
    sync: &'a Sync<'a, B>,
    declared: &'a Declared,
    existing: &'a Existing,
    status: Option<TopicRestoreStatus>,
}

impl<B: Brokers> Restore<'_, B> {
    async fn advance(
        &mut self,
        record: &mut Record,
        budgets: &mut Budgets<'_>,
    ) -> Result<Progress, Progress> {
        let restore = self.find_or_start(record, budgets).await?;
        let losses = shortened(&restore.losses.join("\n"), MESSAGE_MAX);
        let mut status = TopicRestoreStatus {
            topic_id: uuid_text(restore.source.id),
            time: time(&restore.source).to_string(),
            groups: self.status.as_ref().and_then(|it| it.groups),
            losses: (!losses.is_empty()).then_some(losses),
            complete: false,
        };
        self.status = Some(status.clone());
        let spec = self.declared.resource.spec.restore.as_ref();
        if spec.is_some_and(|it| it.group_offsets) && status.groups.is_none() {
            status.groups = Some(self.restore_offsets().await?);
        }
        status.complete = restore.is_done();
        self.status = Some(status);
        Ok(progress(&restore))
    }

    async fn find_or_start(
        &self,
        record: &mut Record,
        budgets: &mut Budgets<'_>,
    ) -> Result<TopicRestore, Progress> {
        let name = self.declared.topic();
        let has_begun = self.status.is_some();
        let wanted = self.declared.restore_source().ok().flatten();
        let wanted = wanted.expect("the plan restores only for a valid spec.restore");
        if let Some(restore) = restore_rules::matching(self.declared, self.existing) {
            // An earlier KafkaTopic of this name may have asked for another time.
            if has_begun
                || wanted.time_ms.is_none()
                || self.find(&wanted).await?.time_ms == restore.source.time_ms
            {
                return Ok(restore.clone());
            }
        }
        if self.existing.topics.contains_key(name) {
            let message = format!(
                "the topic {name} exists, and a restore never overwrites a topic: delete the \
                 topic, or restore under another name with spec.restore.topicName. To keep the \
                 topic as it is, remove spec.restore"
            );
            return Err(stalled("TopicExists", message));
        }
        if has_begun {
            let message = format!(
                "the topic {name} was deleted during its restore. For another restore, delete this \
                 KafkaTopic and create it again"
            );
            return Err(stalled("RestoreCancelled", message));
        }
        let source = self.find(&wanted).await?;
        if !record.has_owned(self.declared.namespace(), &source, self.existing) {
            return Err(self.not_owned(&source));
        }
        let factor = Defaults::new(self.sync.cluster, self.existing).replication_factor;
        let shape = Shape {
            partitions: count(source.partitions),
            replicas: count(source.partitions) * factor,
            config: &source.configs,
        };
        let taken = budgets.take_as_it_is(self.declared.namespace(), name, shape);
        taken.map_err(|message| stalled(OVER_BUDGET, message))?;
        self.start(source, record).await
    }

    async fn find(&self, wanted: &RestoreSource) -> Result<BackupTopic, Progress> {
        if Some(self.sync.publisher.now.as_millisecond()) < wanted.time_ms {
            let message = "spec.restore.time is in the future: check its time zone".to_owned();
            return Err(stalled("RestoreRefused", message));
        }
        let found = self.sync.brokers.find_backup(self.sync.bootstrap, wanted);
        found.await.map_err(|error| failure(&error))
    }

    /// The record names the topic of another namespace before it exists, as for a creation.
    async fn start(
        &self,
        source: BackupTopic,
        record: &mut Record,
    ) -> Result<TopicRestore, Progress> {
        let sync = self.sync;
        let name = self.declared.topic();
        let earlier = record.owners.clone();
        if self.is_guest() {
            record.owners.add_creating(name, self.declared.namespace());
            save(record).await.map_err(|error| Progress::Underway {
                reason: "RequestFailed",
                message: error.to_string(),
            })?;
        }
        let source = RestoreSource {
            name: source.name,
            id: Some(source.id),
            time_ms: Some(source.time_ms),
        };
        let started = sync.brokers.restore(sync.bootstrap, &source, name).await;
        match &started {
            Ok(restore) => {
                record.owners.set_created(name, restore.id);
                record.owners.keep_ids_of(&earlier, sync.publisher.now);
            }
            Err(error) if is_refusal(error) => record.owners = earlier,
            Err(_) => {}
        }
        started.map_err(|error| failure(&error))
    }

    /// Returns the number of groups.
    async fn restore_offsets(&self) -> Result<i32, Progress> {
        let sync = self.sync;
        let name = self.declared.topic();
        let groups = sync.brokers.restore_offsets(sync.bootstrap, name).await;
        let failed = |cause: String| {
            blocked(format!(
                "the offsets of groups are not restored yet, because {cause}. To go on without \
                 them, remove spec.restore"
            ))
        };
        let groups = groups.map_err(|error| failed(format!("a request failed: {error}")))?;
        for (group, outcome) in &groups {
            // The group may belong to a third namespace.
            let group = if self.is_guest() { "a group" } else { group };
            match outcome {
                GroupRestore::Committed | GroupRestore::Kept => {}
                GroupRestore::Active => {
                    return Err(failed(format!("{group} has members: stop its consumers")));
                }
                GroupRestore::Failed(error) => {
                    let code = error.code().unwrap_or(ErrorCode::RequestTimedOut);
                    return Err(failed(format!("the commit for {group} failed: {code}")));
                }
            }
        }
        Ok(i32::try_from(groups.len()).unwrap_or(i32::MAX))
    }

    fn is_guest(&self) -> bool {
        self.sync.cluster.metadata.namespace.as_deref() != Some(self.declared.namespace())
    }

    fn not_owned(&self, source: &BackupTopic) -> Progress {
        let home = self.sync.cluster.namespace().unwrap_or_default();
        let record = Names::new(&self.sync.cluster.name_any(), &home).topic_owners();
        let key = id_key(&uuid_text(source.id));
        let namespace = self.declared.namespace();
        let message = format!(
            "the operator has no record that this namespace owned the topic {} of that restore \
             point. The cluster's owner can allow the restore: kubectl patch configmap {record} \
             --namespace {home} --patch '{{\"data\": {{\"{key}\": \"{namespace}\"}}}}'",
            source.name
        );
        stalled("RestoreNotAllowed", message)
    }
}

fn progress(restore: &TopicRestore) -> Progress {
    let source = &restore.source;
    let origin = format!("the topic {} as of {}", source.name, time(source));
    if restore.is_done() {
        return Progress::Underway {
            reason: "Restored",
            message: format!("restored {origin}, with {} offsets", source.offsets),
        };
    }
    let copied = restore.copied_offsets.saturating_mul(100);
    let message = format!(
        "restoring {origin}: {} % are copied, and {} of {} partitions are done",
        copied.checked_div(source.offsets).unwrap_or(100),
        restore.done_partitions,
        source.partitions
    );
    match restore.problems.first() {
        Some(problem) => blocked(format!("{message}. The brokers retry: {problem}")),
        None => Progress::Underway {
            reason: "Restoring",
            message,
        },
    }
}

fn time(source: &BackupTopic) -> Timestamp {
    Timestamp::from_millisecond(source.time_ms).unwrap_or_default()
}

fn failure(error: &Error) -> Progress {
    if is_refusal(error) {
        let message =
            format!("{error}. Correct spec.restore, or remove it to go on without a restore");
        stalled("RestoreRefused", message)
    } else {
        blocked(error.to_string())
    }
}

const fn blocked(message: String) -> Progress {
    Progress::Underway {
        reason: "RestoreBlocked",
        message,
    }
}

const fn stalled(reason: &'static str, message: String) -> Progress {
    Progress::Stalled {
        reason,
        message,
        serving: false,
    }
}
