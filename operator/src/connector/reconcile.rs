//! One reconciliation of the connectors of a KafkaConnect: its steps, in their order.
//!
//! Invariants:
//! - The workers get a config, or resume a stopped connector, only when all that serve have the
//!   files that it names.
//! - The files of a Secret that is no longer allowed go first, whether or not a worker answers.
//!   The stop of its connectors follows from their configs on the workers, so a killed operator
//!   forgets none.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures_util::{StreamExt, future::join_all, stream};
use kube::ResourceExt;
use serde::Deserialize;

use super::{
    changes::{Attempt, Changes},
    config::{self, Config},
    copies::{self, Allowed, Copies, LastNamed, Sources},
    missing_topics::MissingTopics,
    plan::{self, Change},
    status::{self, Observed},
};
use crate::{
    cluster::{Context, model::names::SECRETS_CHANGED_AT},
    connect::{
        config::rebalance_delay,
        error::Hindrance,
        rest::{Connector, Connectors, Rest},
        store::Store,
        workers::Workers,
    },
    crd::{
        conditions::{Progress, TIME},
        connect::KafkaConnect,
        connector::{
            KafkaConnector, KafkaConnectorSpec, KafkaConnectorStatus, RunState, TargetState,
        },
    },
    kubernetes::{definition::Definition, manifest::Kind, status::publish, stored::Stored},
};

/// The most statuses that are written at the same time.
const CONCURRENCY: usize = 8;
/// A change that has failed this often needs a person.
const FAILURES_MAX: u32 = 5;

type Resource = Arc<Stored<KafkaConnector>>;

/// The operator's memory of the connectors of one KafkaConnect. Losing it only repeats requests.
#[derive(Debug, Default)]
pub struct Memory {
    changes: Changes,
    files: LastNamed,
    topics: MissingTopics,
    /// The serving processes of workers, each with the last version of the files that it had.
    versions: BTreeMap<String, Option<String>>,
}

/// One reconciliation.
pub struct Pass<'a, B> {
    /// The services.
    pub context: &'a Context<B>,
    /// The KafkaConnect.
    pub connect: &'a KafkaConnect,
    /// Its workers.
    pub workers: &'a Workers,
    /// All its KafkaConnectors. Its other connectors are deleted.
    pub resources: &'a [Resource],
}

/// A KafkaConnector during a reconciliation.
struct Work<'a> {
    resource: &'a Resource,
    name: String,
    present: Option<&'a Connector>,
    /// `None` if the operator must leave the connector alone.
    target: Option<TargetState>,
    config: Result<Config, Hindrance>,
    /// Whether its config on the workers has a Secret that is no longer allowed.
    is_revoked: bool,
}

impl<'a, B> Pass<'a, B> {
    /// Returns whether the operator waits for the workers. An error is one that no status shows.
    pub async fn run(&self, memory: &mut Memory) -> kube::Result<bool> {
        let converged = if let Some((listed, rest)) = &self.workers.listed {
            Box::pin(self.converge(listed, rest, memory)).await
        } else {
            let name = self.connect.name_any();
            let message = format!("no worker of the KafkaConnect {name} answers");
            let waiting = Hindrance::temporary("WaitingForWorkers", message);
            for version in memory.versions.values_mut() {
                *version = None;
            }
            Box::pin(self.restrict_copies()).await.and(Err(waiting))
        };
        match converged {
            Ok((statuses, is_busy)) => write(self.context, statuses).await.map(|()| is_busy),
            Err(it) => (tell_all(self.context, self.resources, &it).await).map(|()| false),
        }
    }

    async fn converge(
        &self,
        listed: &'a Connectors,
        rest: &Rest,
        memory: &mut Memory,
    ) -> Result<(Vec<(&'a Resource, KafkaConnectorStatus)>, bool), Hindrance> {
        let store = Store::new(&self.context.client, self.connect);
        let configured = memory.changes.collect();
        let allowed = Allowed::of(self.connect);
        let mut works: Vec<_> = (self.resources.iter())
            .map(|it| self.work(it, listed, &allowed))
            .collect();
        // The older connectors get the room for their Secrets.
        works.sort_by_key(|it| (it.resource.creation_timestamp(), it.name.clone()));
        let (copies, version) = Box::pin(self.copy(&store, &mut works, listed, memory)).await?;
        let has_new_worker = self.meet_workers(memory);
        let has_files = !(works.iter())
            .any(|it| it.is_revoked || it.config.as_ref().is_ok_and(needs_files))
            || Box::pin(self.spread(&store, &version, memory)).await;
        Box::pin(memory.topics.refresh(&store, self.workers, listed)).await;

        let mut statuses = Vec::new();
        let mut is_busy = false;
        for work in &works {
            let mut status = earlier(work.resource);
            if has_new_worker || configured.contains(&work.name) {
                status::end_restarts(&mut status);
            }
            let hindrance = self.advance(work, &mut status, has_files, (rest, &copies), memory);
            let hindrance =
                hindrance.or_else(|| memory.topics.hindrance(&work.name, work.present?, &copies));
            let of_tasks = self.describe(work, &copies, &mut status);
            let metadata = &work.resource.metadata;
            let now = (self.context.now)();
            is_busy |= status::conclude(&mut status, metadata, hindrance, of_tasks, now);
            statuses.push((work.resource, status));
        }
        let names: BTreeSet<_> = works.iter().map(|it| it.name.as_str()).collect();
        self.delete_others(&names, listed, rest, memory).await;
        (memory.changes).retain(|it| names.contains(it) || listed.contains_key(it));
        Ok((statuses, is_busy || memory.changes.is_busy()))
    }

    fn work(&self, resource: &'a Resource, listed: &'a Connectors, allowed: &Allowed) -> Work<'a> {
        let name = resource.name_any();
        let present = listed.get(&name);
        let spec = KafkaConnectorSpec::deserialize(&resource.spec);
        let spec = spec.map_err(|it| Hindrance::invalid(format!("the spec cannot be read: {it}")));
        if present.is_some_and(|it| !plan::is_owned(it, &config::owner(self.connect))) {
            let message = format!(
                "the workers have a connector {name} that this KafkaConnect has not created, and \
                 the operator leaves it alone: delete it through the REST API, which keeps its \
                 offsets, or choose another name"
            );
            return Work {
                resource,
                name,
                present: None,
                target: None,
                config: Err(Hindrance::permanent("Conflict", message)),
                is_revoked: false,
            };
        }
        let is_revoked = present.is_some_and(|it| !allowed.covers(it));
        let specified = spec.as_ref().ok().map(|it| it.state);
        Work {
            resource,
            present,
            target: is_revoked.then_some(TargetState::Stopped).or(specified),
            is_revoked,
            config: spec.and_then(|it| config::wanted(self.connect, &name, &it)),
            name,
        }
    }

    /// Drops the files of Secrets that are not allowed, so that no worker starts with them.
    async fn restrict_copies(&self) -> Result<(), Hindrance> {
        let store = Store::new(&self.context.client, self.connect);
        let (kind, name) = (Kind::Secret.resource(), store.names.copies());
        let existing = store.own(&kind, &name).await?;
        let mut copies = Copies::read(existing.as_ref());
        if copies.restrict(&Allowed::of(self.connect)) {
            let (document, _) = copies.document_of(|_| true);
            store.write(&kind, &name, document, existing).await?;
        }
        Ok(())
    }

    /// Stores the values that the configs refer to, and lets the configs name their files.
    async fn copy(
        &self,
        store: &Store<'_>,
        works: &mut [Work<'_>],
        listed: &Connectors,
        memory: &mut Memory,
    ) -> Result<(Copies, String), Hindrance> {
        let (kind, name) = (Kind::Secret.resource(), store.names.copies());
        let existing = store.own(&kind, &name).await?;
        let mut copies = Copies::read(existing.as_ref());
        copies.restrict(&Allowed::of(self.connect));
        let configs = works.iter().filter_map(|it| it.config.as_ref().ok());
        let sources = Sources::read(store, self.connect, configs.collect()).await;
        for work in works {
            if let Ok(config) = &mut work.config {
                let config = std::mem::take(config);
                work.config = copies.bind(config, &sources, &store.names.namespace);
            }
        }
        let (document, version) = copies.document(listed, &mut memory.files);
        store.write(&kind, &name, document, existing).await?;
        Ok((copies, version))
    }

    /// Returns whether a worker has joined, which may have what a failed connector lacked.
    fn meet_workers(&self, memory: &mut Memory) -> bool {
        let knows_any = !memory.versions.is_empty();
        let serving = self.workers.serving().map(|(it, _)| it.process());
        let serving: BTreeSet<_> = serving.collect();
        memory.versions.retain(|it, _| serving.contains(it));
        let has_new = memory.versions.len() < serving.len();
        if has_new {
            memory.changes.forget_failures();
        }
        for process in serving {
            memory.versions.entry(process).or_default();
        }
        knows_any && has_new
    }

    /// Whether all serving workers have this version of the files. The kubelet looks for new files
    /// once a minute, and whenever the pod changes.
    async fn spread(&self, store: &Store<'_>, version: &str, memory: &mut Memory) -> bool {
        let has = |known: &Option<String>| known.as_deref() == Some(version);
        let serving = self.workers.serving();
        let behind = serving.filter(|(it, _)| !memory.versions.get(&it.process()).is_some_and(has));
        let now = (self.context.now)().strftime(TIME).to_string();
        let mut checks = Vec::new();
        for (worker, rest) in behind {
            let now = &now;
            checks.push(async move {
                if rest.resolves(&copies::version_reference(), version).await {
                    return (worker.process(), Some(version.to_owned()));
                }
                if let Err(error) = store
                    .annotate_pod(&worker.pod, SECRETS_CHANGED_AT, now)
                    .await
                {
                    tracing::warn!("{error}");
                }
                // Its last version may return, when a Secret is allowed again.
                (worker.process(), None)
            });
        }
        memory.versions.extend(join_all(checks).await);
        memory.versions.values().all(has)
    }

    /// Begins the next change of a connector. Returns why it does not have its config.
    fn advance(
        &self,
        work: &Work<'_>,
        status: &mut KafkaConnectorStatus,
        has_files: bool,
        (rest, copies): (&Rest, &Copies),
        memory: &mut Memory,
    ) -> Option<Hindrance> {
        let mistake = work.config.as_ref().err().cloned();
        let Some(target) = work.target else {
            return mistake;
        };
        let now = (self.context.now)();
        let may_restart = !work.is_revoked && plan::next_restart(status).is_none_or(|it| it <= now);
        let config = work.config.as_ref().ok();
        let mut due = plan::changes(config, target, work.present, may_restart);
        let changes = &mut memory.changes;
        let failed = due.iter().find_map(|it| changes.failed(&work.name, it));
        let failed = failed.map(|it| refusal(it, copies));
        let is_pending = due.iter().any(|it| it.config().is_some());
        let is_stopped =
            (work.present).is_some_and(|it| it.status.connector.state() == RunState::Stopped);
        let resumes = is_stopped && target != TargetState::Stopped;
        let waiting = if !has_files && (is_pending || resumes) && config.is_some_and(needs_files) {
            due.retain(|it| it.config().is_none() && !resumes);
            let message = "waiting until the kubelet gives the workers the values of the Secrets";
            Some(Hindrance::temporary("WaitingForSecrets", message))
        } else {
            let message = "the workers validate and apply the config";
            (is_pending || changes.is_fresh(&work.name))
                .then(|| Hindrance::temporary("Configuring", message))
        };
        if changes.begin(&work.name, due, rest) == Some(&Change::Restart) {
            status.restarts = status.restarts.saturating_add(1);
            status.restarted_at = Some(now.strftime(TIME).to_string());
        }
        let hindrance = mistake.or(failed).or(waiting)?;
        if !work.is_revoked {
            return Some(hindrance);
        }
        let state = if is_stopped { "has stopped" } else { "stops" };
        Some(hindrance.with_note(&format!(
            "The operator {state} the connector, because it ran with a Secret that is no longer \
             allowed. It keeps its offsets, and resumes when it has an allowed config"
        )))
    }

    fn describe(
        &self,
        work: &Work<'_>,
        copies: &Copies,
        status: &mut KafkaConnectorStatus,
    ) -> Option<Progress> {
        let Some(connector) = work.present else {
            (status.state, status.running_tasks) = (None, 0);
            status.tasks.clear();
            return None;
        };
        let observed = Observed {
            connector,
            workers: self.workers,
            copies,
            rebalance_delay: rebalance_delay(self.connect),
            now: (self.context.now)(),
        };
        Some(observed.describe(status, work.target.unwrap_or_default()))
    }

    /// Deletes the connectors whose resources are gone, unless they went with their CRD. Connect
    /// keeps the offsets. One that stays is stopped if it has a Secret that is not allowed.
    async fn delete_others(
        &self,
        names: &BTreeSet<&str>,
        listed: &Connectors,
        rest: &Rest,
        memory: &mut Memory,
    ) {
        let owner = config::owner(self.connect);
        let is_name = |it: &str| {
            it.bytes()
                .all(|it| it.is_ascii_alphanumeric() || b"-.".contains(&it))
        };
        let others = listed.iter().filter(|(name, it)| {
            !names.contains(name.as_str()) && plan::is_owned(it, &owner) && is_name(name)
        });
        let others = Vec::from_iter(others);
        if others.is_empty() {
            return;
        }
        let definition = Definition::read::<KafkaConnector>(&self.context.client).await;
        let allowed = Allowed::of(self.connect);
        for (name, connector) in others {
            if matches!(definition, Ok(Definition::Installed(_))) {
                memory.changes.begin(name, vec![Change::Delete], rest);
            } else if !allowed.covers(connector) {
                let stop = plan::changes(None, TargetState::Stopped, Some(connector), false);
                memory.changes.begin(name, stop, rest);
            }
        }
    }
}

fn needs_files(config: &Config) -> bool {
    config.values().any(|it| copies::refers(it))
}

fn refusal(attempt: &Attempt, copies: &Copies) -> Hindrance {
    let said = attempt.failure.as_ref().map_or("", |it| &it.message);
    // The rest of the message points to the REST API, which people cannot reach.
    let said = said.split("\nYou can also find").next().unwrap_or(said);
    let said = copies.redact(said).replace('\n', " ");
    let kept = match attempt.change {
        Change::Configure(_) => ", and the connector keeps its previous one",
        _ => "",
    };
    if attempt.is_invalid() && attempt.change.config().is_some() {
        let message = format!("the workers refuse the config{kept}: {said}");
        return Hindrance::permanent("InvalidConfig", message);
    }
    let message = format!("the workers have not confirmed a change, and are asked again: {said}");
    if FAILURES_MAX <= attempt.failures {
        return Hindrance::permanent("ChangeFailing", message);
    }
    Hindrance::temporary("Configuring", message)
}

fn earlier(resource: &Resource) -> KafkaConnectorStatus {
    KafkaConnectorStatus::deserialize(&resource.status).unwrap_or_default()
}

/// Tells KafkaConnectors that their KafkaConnect does not exist, or cannot be read.
pub async fn without_workers<B>(
    context: &Context<B>,
    connect: &str,
    resources: &[Resource],
) -> kube::Result<()> {
    let message = format!("this namespace has no readable KafkaConnect {connect}: create it");
    let hindrance = Hindrance::missing("WaitingForConnect", message);
    tell_all(context, resources, &hindrance).await
}

async fn tell_all<B>(
    context: &Context<B>,
    resources: &[Resource],
    hindrance: &Hindrance,
) -> kube::Result<()> {
    let statuses = resources.iter().map(|resource| {
        let mut status = earlier(resource);
        status::forget(&mut status);
        let hindrance = Some(hindrance.clone());
        let now = (context.now)();
        status::conclude(&mut status, &resource.metadata, hindrance, None, now);
        (resource, status)
    });
    write(context, statuses.collect()).await
}

async fn write<B>(
    context: &Context<B>,
    statuses: Vec<(&Resource, KafkaConnectorStatus)>,
) -> kube::Result<()> {
    let mut writes = Vec::new();
    for (resource, status) in &statuses {
        let Context {
            client, recorder, ..
        } = context;
        writes.push(publish(
            client,
            recorder,
            &***resource,
            &resource.status,
            status,
        ));
    }
    let written = stream::iter(writes).buffer_unordered(CONCURRENCY);
    written.collect::<Vec<_>>().await.into_iter().collect()
}
