//! The state of one coordinator, and its way to the controller, the source and other brokers.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_metadata::{decide::Refusal, mirror::Change};
use odradek_protocol::{
    BrokerId,
    messages::{
        broker_document::{BrokerDocumentRequest, BrokerDocumentResponse},
        mirror::{MirrorProblem, MirrorStatus},
        peer_hello,
    },
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    findings::{Findings, Job, problem},
    lag::Lags,
    observation::Stored,
};
use crate::{
    machine::clock::Clock,
    metadata::MetadataHandle,
    mirror::{
        fetch::Fetchers,
        groups::Groups,
        source::{Source, Sources},
    },
    peer::{brokers::BrokerConnections, dial::Dialler},
    replica::Replicas,
};

/// Longer than the observation of a distant source, and shorter than a client's request.
const PEER_TIME_MAX: Duration = Duration::from_secs(25);

/// The result of a periodic round counts for this long after the next one is due.
const ROUND_AGE_MAX: Duration = Duration::from_mins(2);

/// The parts of the broker that coordinators use.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) metadata: MetadataHandle,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) sources: Arc<Sources>,
    pub(crate) fetchers: Arc<Fetchers>,
    pub(crate) groups: Arc<Groups>,
    pub(crate) clock: Clock,
}

/// The other brokers of this cluster. Each kind of document has its own connection.
#[derive(Debug)]
pub(super) struct Peers {
    pub(super) me: BrokerId,
    metadata: MetadataHandle,
    connections: BrokerConnections<i8>,
}

/// The coordinator of one mirror. Its successor needs nothing of its memory.
#[derive(Debug)]
pub(super) struct Context {
    pub(super) name: String,
    pub(super) parts: Arc<Parts>,
    pub(super) peers: Arc<Peers>,
    pub(super) memory: Mutex<Memory>,
}

#[derive(Debug, Default)]
pub(super) struct Memory {
    pub(super) findings: BTreeMap<Job, Findings>,
    pub(super) lags: Lags,
    /// The last periodic status, for the metrics. A request never gets it.
    pub(super) sample: Option<Arc<Sample>>,
}

#[derive(Debug)]
pub(super) struct Sample {
    pub(super) status: MirrorStatus,
    pub(super) is_source_up: bool,
    pub(super) failed_partitions: usize,
    /// For each topic of the status.
    pub(super) lags: Vec<Option<Duration>>,
}

impl Peers {
    pub(super) fn new(parts: &Parts, dialler: &Dialler) -> Self {
        let config = parts.replicas.live_config().now();
        Self {
            me: dialler.me.node_id,
            metadata: parts.metadata.clone(),
            connections: BrokerConnections::new(
                dialler.clone(),
                config.listeners.inter_broker.clone(),
                parts.metadata.watch(),
                peer_hello::MIRRORS,
                PEER_TIME_MAX,
            ),
        }
    }

    /// `None` if the broker does not answer. Cancellation safe.
    pub(super) async fn ask(
        &self,
        broker: BrokerId,
        kind: i8,
        mirror: &str,
    ) -> Option<BrokerDocumentResponse> {
        let connection = Box::pin(self.connections.to(broker, kind)).await.ok()?;
        let request = BrokerDocumentRequest {
            kind,
            name: mirror.to_owned(),
            metadata_index: self.metadata.image().applied_index.cast_signed(),
        };
        connection.call(&request).await.ok()
    }
}

impl Context {
    /// `None` if the mirror is deleted.
    pub(super) fn stored(&self) -> Option<Stored> {
        Stored::find(self.parts.metadata.image(), &self.name)
    }

    /// Waits until the mirror exists. A mirror that is deleted and created again at once may keep
    /// its coordinator. `None` if the broker stops.
    pub(super) async fn next_round(&self) -> Option<Stored> {
        let mut images = self.parts.metadata.watch();
        let image = images
            .wait_for(|it| it.mirrors.get(&self.name).is_some())
            .await
            .ok()?;
        Stored::find(Arc::clone(&image), &self.name)
    }

    pub(super) fn source(&self, stored: &Stored) -> Arc<Source> {
        let mirror = &stored.mirror;
        let id = Some(mirror.source_cluster_id.as_str()).filter(|it| !it.is_empty());
        self.parts
            .sources
            .get(&self.name, &mirror.settings.bootstrap_servers, id)
    }

    pub(super) fn interval(&self) -> Duration {
        self.parts.replicas.live_config().now().mirror.sync_interval
    }

    pub(super) fn report(&self, job: Job, mut findings: Findings) {
        let is_periodic = matches!(job, Job::Topics | Job::Access | Job::Groups);
        findings.valid_until =
            is_periodic.then(|| Instant::now() + self.interval() + ROUND_AGE_MAX);
        self.memory.lock().findings.insert(job, findings);
    }

    pub(super) async fn commit(&self, change: Change) -> Result<(), MirrorProblem> {
        self.commit_all(vec![change]).await?.into_iter().collect()
    }

    /// Commits the changes in one entry, each with its own result.
    pub(super) async fn commit_all(
        &self,
        changes: Vec<Change>,
    ) -> Result<Vec<Result<(), MirrorProblem>>, MirrorProblem> {
        let results = Box::pin(self.parts.metadata.change_mirrors(changes)).await;
        let results = results.map_err(|error| {
            let message = format!("{error}; if this lasts, check the controllers of this cluster");
            problem("ControllerUnavailable", message)
        })?;
        let refused = |refusal: Refusal| problem("Refused", refusal.message);
        Ok(results.into_iter().map(|it| it.map_err(refused)).collect())
    }

    /// Notes the source's cluster id, or confirms it. The controller answers either way, so the
    /// result is current even on a broker that was cut off.
    pub(super) async fn identify(
        &self,
        source_cluster_id: String,
    ) -> Result<Stored, MirrorProblem> {
        let mirror = self.name.clone();
        self.commit(Change::Identify {
            mirror,
            source_cluster_id,
        })
        .await?;
        self.stored()
            .ok_or_else(|| problem("Refused", "the mirror is deleted"))
    }
}
