//! Reconciles KafkaTopics. All topics of a cluster are handled together, so that thousands of
//! topics need only a few requests.
//!
//! - [`declared`], [`resources`]: one KafkaTopic, and all of them
//! - `zones`: its replication path, and the racks of its leaders
//! - [`owners`], `record`: the namespace of each topic, and the ConfigMap that keeps it
//! - `claims`, `granted`: decide which resource manages each topic
//! - [`budget`]: the usage and the limits of each namespace
//! - [`defaults`], [`plan`]: decide the next step for each topic
//! - `restore_rules`, `restore`: bring topics back from the backup
//! - `mirrored`: finds the topics that wait for a mirror
//! - `queue`, `checkpoint`, `deletion`: schedule, save and carry out the deletions of topics
//! - `inventory`, `purges`: notice deleted topics, reduced retention and deleted records
//! - [`state`]: the memory between two reconciliations
//! - [`status`], `patience`, `recreation`, `refusal`, [`publish`]: the status of each resource
//!
//! Invariants: the operator changes topics only because of resources. It ignores topics without a
//! resource. A resource with a mistake holds up no other one.

pub mod budget;
mod checkpoint;
mod claims;
pub mod declared;
pub mod defaults;
mod deletion;
mod granted;
mod inventory;
mod mirrored;
pub mod owners;
mod patience;
pub mod plan;
pub mod publish;
mod purges;
mod queue;
mod record;
mod recreation;
mod refusal;
pub mod resources;
mod restore;
mod restore_rules;
pub mod state;
pub mod status;
mod zones;

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::join_all;
use k8s_openapi::jiff::Timestamp;
use kube::{Resource, ResourceExt};
use odradek_client::{Address, Error, ErrorCode};
use parking_lot::Mutex;
use tokio::time::Instant;

pub(crate) use self::deletion::present;
use self::{
    budget::Budgets,
    declared::{Declared, Key},
    defaults::Defaults,
    owners::Wishes,
    plan::Planned,
    publish::{Notice, Publisher},
    queue::Deletion,
    record::Record,
    state::State,
    status::TopicFailure,
};
use crate::{
    brokers::{
        Brokers,
        topics::{Existing, TopicStep},
    },
    cluster::model::names::ADMIN_PORT,
    crd::{cluster::KafkaCluster, conditions::Progress},
    kubernetes::events::warn_of_all,
};

/// The longest time until a change of a topic appears in the status of its resource.
pub const REFRESH: Duration = Duration::from_secs(30);

/// One reconciliation of the topics of a cluster.
pub struct Sync<'a, B> {
    /// The cluster.
    pub cluster: &'a KafkaCluster,
    /// Its KafkaTopics, only from the namespaces that it allows.
    pub resources: &'a [&'a Declared],
    /// Whether the cluster allows a namespace that the operator cannot see.
    pub is_hidden: &'a (dyn Fn(&str) -> bool + std::marker::Sync),
    /// The brokers.
    pub brokers: &'a B,
    /// Their host name.
    pub bootstrap: &'a str,
    /// The memory of earlier reconciliations.
    pub state: &'a Mutex<State>,
    /// Writes the statuses.
    pub publisher: Publisher<'a>,
}

/// The work that remains after a reconciliation.
#[derive(Debug)]
pub struct Synced {
    /// The time until a deletion needs the next reconciliation.
    pub due_in: Option<Duration>,
    /// Whether topics are being changed, or wait for stopped brokers.
    pub is_waiting: bool,
}

/// Why the topics of a cluster could not be reconciled.
#[derive(Debug, thiserror::Error)]
pub enum SyncError {
    /// The brokers did not answer.
    #[error("ask the brokers: {0}")]
    Brokers(#[from] Error),
    /// Without the saved deletions, no KafkaTopic could cancel one.
    #[error("read the ConfigMap with the pending deletions of topics: {0}")]
    ReadDeletions(#[source] Box<kube::Error>),
    /// No topic is deleted without these checks. Everything else was done.
    #[error("check or save the pending deletions of topics: {0}")]
    Deletions(#[source] Box<kube::Error>),
    /// The conditions of the cluster could not be written.
    #[error("write the status of the KafkaCluster: {0}")]
    Cluster(#[source] Box<kube::Error>),
    /// Without the owners no topic can be changed.
    #[error("read the ConfigMap with the owners of topics: {0}")]
    ReadOwners(#[source] Box<kube::Error>),
    /// A new topic could take the name of one that a mirror is about to copy.
    #[error("list the KafkaMirrors: {0}")]
    ReadMirrors(#[source] Box<kube::Error>),
    /// Other namespaces get no new topics. Everything else was done.
    #[error("write the ConfigMap with the owners of topics: {0}")]
    WriteOwners(#[source] Box<kube::Error>),
    /// A status could not be written. Everything else was done.
    #[error("write the status of KafkaTopic {name}: {source}")]
    Status {
        /// Namespace and name of the KafkaTopic.
        name: String,
        /// The API server's error.
        source: Box<kube::Error>,
    },
}

impl SyncError {
    fn deletions(error: kube::Error) -> Self {
        Self::Deletions(Box::new(error))
    }
}

type Plan = BTreeMap<Key, Planned>;

impl<B> Sync<'_, B> {
    /// Names topics in Events of the cluster, which outlives their resources.
    async fn warn(&self, reason: &str, fact: &str, topics: &[String]) {
        let cluster = self.cluster.object_ref(&());
        warn_of_all(self.publisher.recorder, &cluster, reason, fact, topics).await;
    }

    /// Schedules, saves and shows deletions while the brokers cannot be asked.
    pub async fn defer(&self) -> Result<Option<Duration>, SyncError> {
        checkpoint::load(self).await?;
        deletion::schedule(self)
            .await
            .map_err(SyncError::deletions)?;
        self.report_deletions().await
    }

    /// Saves and shows the queue. Returns the time until it needs the next reconciliation.
    async fn report_deletions(&self) -> Result<Option<Duration>, SyncError> {
        let saved = checkpoint::save(self).await.map_err(SyncError::deletions);
        let cancelled = std::mem::take(&mut self.state.lock().queue.cancelled);
        let fact = "these topics stay, because their KafkaTopics were applied again";
        self.warn("TopicDeletionCancelled", fact, &cancelled).await;
        let finding = status::deletions(self.cluster, &self.state.lock().queue);
        let notice = match (&*finding.reason, self.cluster.spec.topic_deletion) {
            (status::CONFIRMATION_REQUIRED, _) => Notice::Event,
            (_, Some(_)) => Notice::Condition,
            (_, None) if !self.state.lock().queue.is_empty() => Notice::Condition,
            (_, None) => Notice::UpdateOnly,
        };
        let told = self.publisher.tell_cluster(self.cluster, finding, notice);
        told.await
            .map_err(|error| SyncError::Cluster(Box::new(error)))?;
        saved.map(|()| {
            self.state
                .lock()
                .queue
                .due_in(Instant::now(), self.publisher.now)
        })
    }
}

impl<B: Brokers> Sync<'_, B> {
    /// Creates and changes topics as their resources say, deletes topics whose resources were
    /// deleted, and updates the status of each resource.
    pub async fn run(&self) -> Result<Synced, SyncError> {
        checkpoint::load(self).await?;
        let is_unused = self.resources.is_empty() && self.state.lock().queue.is_empty();
        let record = Record::read(self.publisher.client, self.cluster, is_unused).await;
        let mut record = record.map_err(|error| SyncError::ReadOwners(Box::new(error)))?;
        record.recover(&self.state.lock().owners);
        let (mut existing, mut plan) = self.survey(&mut record).await?;
        let deleted = self.delete(&record, &existing).await;
        let reported = self.report_deletions().await;
        if !matches!(deleted, Ok(false)) {
            (existing, plan) = self.survey(&mut record).await?;
        }
        let mut failures = BTreeMap::new();
        if plan.values().any(|it| it.step.is_change()) {
            failures = self.carry_out(&plan, &mut record).await?;
            let mut untried = plan;
            untried.retain(|_, it| {
                it.manages && matches!(it.step, TopicStep::Wait { .. } | TopicStep::Stall { .. })
            });
            (existing, plan) = self.survey(&mut record).await?;
            // A change that only the second plan has room for was not sent to the brokers.
            untried.retain(|key, _| plan.get(key).is_some_and(|it| it.step.is_change()));
            plan.extend(untried);
        } else {
            record.owners.set_creating(&BTreeMap::new());
        }
        existing.relays_through_backup = self.relays_through_backup();
        let pending = self
            .planned(&plan)
            .filter(|(_, it)| it.step == TopicStep::Restore);
        let pending = pending.map(|(declared, _)| declared).collect();
        let mut restores = restore::advance(self, pending, &existing, &mut record).await;
        let saved = save(&mut record).await;
        let budgets = Budgets::new(self.cluster, &record.owners, &existing);
        let counted = self.publisher.tell_usage(self.cluster, &budgets).await;
        self.state.lock().owners = record.into_saved();

        let mut statuses = Vec::new();
        let mut described = Vec::new();
        let mut is_waiting = false;
        for (declared, planned) in self.planned(&plan) {
            let is_mirrored = matches!(planned.step, TopicStep::Mirrored { .. });
            if planned.manages || is_mirrored || declared.restore_status().is_some() {
                described.push(declared.topic());
            }
            if let Some(report) = restores.remove(&declared.key()) {
                // A broker whose metadata lags can cause a stall, so a new one is checked again.
                is_waiting |=
                    matches!(report.0, Progress::Underway { .. }) || !declared.is_stalled();
                let status = status::restoring(declared, planned, report, self.publisher.now);
                statuses.push((declared, status));
                continue;
            }
            let failure = failures.get(declared.topic()).filter(|_| planned.manages);
            is_waiting |= !matches!(planned.step, TopicStep::Nothing | TopicStep::Stall { .. })
                && !is_mirrored
                && !matches!(failure, Some(TopicFailure::Refused(_)));
            let status = status::status(declared, planned, failure, &existing, self.publisher.now);
            statuses.push((declared, status));
        }
        let written = self.publisher.write(statuses).await;
        self.announce_purges(&existing).await;
        let described = described.into_iter().collect();
        let hidden = self.hidden(&existing);
        let told = self
            .publisher
            .tell_described(self.cluster, &described, &hidden, &existing);
        told.await
            .and(saved)
            .and(written)
            .and(counted)
            .and(deleted)?;
        let missing = self.state.lock().inventory.due_in();
        Ok(Synced {
            due_in: reported?.into_iter().chain(missing).min(),
            is_waiting,
        })
    }

    const fn relays_through_backup(&self) -> bool {
        self.cluster.spec.bucket.is_some() && self.cluster.spec.relay_bucket.is_none()
    }

    /// The topics of namespaces that the operator cannot see.
    fn hidden<'e>(&self, existing: &'e Existing) -> Vec<&'e str> {
        let home = self.cluster.namespace().unwrap_or_default();
        let is_hidden = |it| (self.is_hidden)(self.state.lock().owners.of_topic(it, &home));
        let topics = existing
            .topics
            .values()
            .filter(|it| !it.internal && is_hidden(*it));
        topics.map(|it| &*it.name).collect()
    }

    /// Advances the deletions. Returns whether the brokers were asked to delete a topic.
    async fn delete(&self, record: &Record, existing: &Existing) -> Result<bool, SyncError> {
        let home = self.cluster.namespace().unwrap_or_default();
        let is_valid = |it: &Deletion| deletion::is_valid(it, &home, &record.owners, existing);
        self.state.lock().queue.retain(is_valid);
        deletion::schedule(self)
            .await
            .map_err(SyncError::deletions)?;
        deletion::delete(self, is_valid).await
    }

    fn limits_storage(&self) -> bool {
        self.cluster.budgets().iter().any(|it| it.storage.is_some())
    }

    /// Reads the topics, and announces the records that have gone since the last time.
    async fn read(&self) -> Result<Existing, SyncError> {
        let topics = self.state.lock().inventory.watched(self.resources);
        let mut existing = self.brokers.read(self.bootstrap, &topics).await?;
        // A topic whose configs are unknown would seem to reserve no storage.
        let unread = existing.topics.iter();
        let unread = unread.filter(|it| !it.1.internal && !existing.configs.contains_key(it.0));
        let unread: Vec<_> = unread.map(|(name, _)| name.clone()).collect();
        if self.limits_storage() && !unread.is_empty() {
            let topics = [topics, unread].concat();
            existing = self.brokers.read(self.bootstrap, &topics).await?;
        }
        let losses = self
            .state
            .lock()
            .inventory
            .compare(self.resources, &existing, Instant::now());
        let fact = "these topics are gone with all their records, and the operator has not deleted \
                    them. A topic with a KafkaTopic is created again, empty";
        self.warn("TopicsDeletedExternally", fact, &losses.deleted)
            .await;
        for (change, topics) in losses.reduced {
            let fact = format!("{change}, so the brokers may delete records of these topics");
            self.warn("RetentionReduced", &fact, &topics).await;
        }
        Ok(existing)
    }

    /// Announces the topics from which clients have deleted records.
    async fn announce_purges(&self, existing: &Existing) {
        if !self.state.lock().purges.begin_poll(Instant::now()) {
            return;
        }
        let reports = existing.hosts.iter().map(|(id, host)| async move {
            let address = Address::new(host.as_str(), ADMIN_PORT).to_string();
            // A broker that does not answer keeps its list for the next poll.
            Some((*id, self.brokers.record_deletions(&address).await.ok()?))
        });
        let reports = join_all(reports).await.into_iter().flatten();
        let (topics, last_ms) = self.state.lock().purges.compare(reports, Instant::now());
        let last = Timestamp::from_millisecond(last_ms).unwrap_or(self.publisher.now);
        let fact = format!(
            "DeleteRecords requests, the last at {last:.0}, have deleted records of these topics"
        );
        self.warn("RecordsDeleted", &fact, &topics).await;
    }

    /// Reads the topics, brings their owners up to date, and plans.
    async fn survey(&self, record: &mut Record) -> Result<(Existing, Plan), SyncError> {
        let resources = self.resources;
        let mut existing = self.read().await?;
        existing.mirrored = Box::pin(mirrored::find(self, &existing)).await?;
        if resources
            .iter()
            .any(|it| restore_rules::is_pending(it, &existing))
        {
            existing.restores = match self.brokers.restores(self.bootstrap).await {
                // Such brokers refuse the restore too, and only its resource shows that.
                Err(error) if is_refusal(&error) => Vec::new(),
                restores => restores?,
            };
        }
        let home = self.cluster.namespace().unwrap_or_default();
        if record.is_kept() {
            let mut wishes = Wishes::new();
            for declared in resources {
                let wish = wishes.entry((declared.namespace(), declared.topic()));
                *wish.or_default() |= if restore_rules::is_pending(declared, &existing) {
                    let restore = restore_rules::matching(declared, &existing);
                    let namespace = declared.namespace();
                    restore.is_some_and(|it| record.has_owned(namespace, &it.source, &existing))
                } else {
                    plan::is_as_described(declared, &existing)
                };
            }
            let earlier = record.owners.clone();
            record.owners.settle(&existing, &wishes, self.publisher.now);
            let own = resources.iter().filter(|it| it.namespace() == home);
            let own = own.filter_map(|it| existing.topics.get(it.topic()));
            record.owners.add_own(&home, own);
            record.owners.keep_ids_of(&earlier, self.publisher.now);
        }
        if self.limits_storage() {
            for (at, bytes) in self.brokers.sizes(self.bootstrap).await? {
                *existing.sizes.entry(at.topic.to_string()).or_default() += bytes;
            }
        }
        let defaults = Defaults::new(self.cluster, &existing);
        let owners = &record.owners;
        let plan = plan::plan(resources, self.cluster, owners, &existing, &defaults);
        Ok((existing, plan))
    }

    /// Sends the steps to the brokers, and returns the failures by topic.
    ///
    /// The record names each new topic of another namespace before it is created. So the operator
    /// knows the topic again if it is killed in between. A refused name is removed at once:
    /// otherwise the namespace would get a topic that somebody else creates later.
    async fn carry_out(
        &self,
        plan: &Plan,
        record: &mut Record,
    ) -> Result<BTreeMap<String, TopicFailure>, SyncError> {
        let home = self.cluster.namespace().unwrap_or_default();
        let mut steps = BTreeMap::new();
        let mut creations = Vec::new();
        for (declared, planned) in self.planned(plan).filter(|(_, it)| it.step.is_change()) {
            steps.insert(declared.topic().to_owned(), planned.step.clone());
            if matches!(planned.step, TopicStep::Create { .. }) && declared.namespace() != home {
                creations.push(declared);
            }
        }
        let earlier = record.owners.clone();
        let by_topic = |is_wanted: &dyn Fn(&Declared) -> bool| {
            let wanted = creations.iter().filter(|it| is_wanted(it));
            wanted.map(|it| (it.topic(), it.namespace())).collect()
        };
        // A creation that will be refused again causes no write.
        let announced = by_topic(&|it| !refusal::is_refused(it));
        record.owners.set_creating(&announced);
        let mut failures = BTreeMap::new();
        if let Err(error) = save(record).await {
            for name in creations.iter().map(|it| it.topic()) {
                steps.remove(name);
                failures.insert(name.to_owned(), TopicFailure::Kubernetes(error.to_string()));
            }
        }
        let errors = self.brokers.carry_out(self.bootstrap, steps).await?;
        let may_be_ours = |it: &Declared| match errors.get(it.topic()) {
            Some(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                earlier.is_creating(it.topic())
            }
            Some(error) => !is_refusal(error),
            None => !failures.contains_key(it.topic()) || earlier.is_creating(it.topic()),
        };
        record.owners.set_creating(&by_topic(&may_be_ours));
        // The caller saves again, and reports a failure.
        let _ = record.save().await;
        failures.extend(errors.into_iter().map(|(name, it)| (name, failure(&it))));
        Ok(failures)
    }

    /// Each resource with its step.
    fn planned<'p>(&'p self, plan: &'p Plan) -> impl Iterator<Item = (&'p Declared, &'p Planned)> {
        let resources = self.resources.iter();
        resources.filter_map(|it| Some((*it, plan.get(&it.key())?)))
    }
}

async fn save(record: &mut Record) -> Result<(), SyncError> {
    let saved = record.save().await;
    saved.map_err(|error| SyncError::WriteOwners(Box::new(error)))
}

/// Whether the brokers will give the same answer again.
fn is_refusal(error: &Error) -> bool {
    match error {
        // The metadata of the broker that was read was behind the controller's.
        Error::Refused {
            code: ErrorCode::TopicAlreadyExists,
            ..
        } => false,
        Error::Refused { code, .. } => !code.retriable(),
        _ => false,
    }
}

fn failure(error: &Error) -> TopicFailure {
    if error.code() == Some(ErrorCode::PolicyViolation) {
        TopicFailure::Refused(format!(
            "{}. Change the KafkaTopic, or ask the cluster's owner to change spec.topicPolicy",
            error.to_string().trim_end_matches('.')
        ))
    } else if is_refusal(error) {
        TopicFailure::Refused(error.to_string())
    } else {
        TopicFailure::Brokers(error.to_string())
    }
}
