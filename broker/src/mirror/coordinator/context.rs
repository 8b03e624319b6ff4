//! The state that the tasks of one mirror's coordinator share, and their calls to the controller,
//! the source cluster and our other brokers. The coordinator is the broker that syncs the mirror's
//! topics and configs, and reports its status.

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
    observation::StoredMirror,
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

/// The request timeout for our other brokers. It is longer than a status takes with a distant
/// source, and shorter than a client's timeout.
const PEER_TIME_MAX: Duration = Duration::from_secs(25);

/// The result of a periodic sync stays valid for this long after the next one is due.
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

/// Connections to the other brokers of this cluster, one for each kind of `BrokerDocumentRequest`.
#[derive(Debug)]
pub(super) struct Peers {
    pub(super) me: BrokerId,
    metadata: MetadataHandle,
    connections: BrokerConnections<i8>,
}

/// The coordinator of one mirror. Another broker can take over without any of this state.
#[derive(Debug)]
pub(super) struct Context {
    pub(super) name: String,
    pub(super) parts: Arc<Parts>,
    pub(super) peers: Arc<Peers>,
    pub(super) memory: Mutex<Memory>,
}

/// The results of the coordinator's background jobs.
#[derive(Debug, Default)]
pub(super) struct Memory {
    pub(super) findings: BTreeMap<Job, Findings>,
    pub(super) lags: Lags,
    /// The last periodic status, for the metrics only. A status request always computes a new one.
    pub(super) sample: Option<Arc<Sample>>,
}

/// A status, with the additional values that the metrics need.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) status: MirrorStatus,
    pub(super) is_source_up: bool,
    pub(super) failed_partitions: usize,
    /// The lag in time of each topic, in the order of `status.topics`.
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
    pub(super) fn stored(&self) -> Option<StoredMirror> {
        StoredMirror::find(self.parts.metadata.image(), &self.name)
    }

    /// Waits until the mirror exists. A mirror that is deleted and created again at once may keep
    /// its coordinator. `None` if the broker stops.
    pub(super) async fn next_round(&self) -> Option<StoredMirror> {
        let mut images = self.parts.metadata.watch();
        let image = images
            .wait_for(|it| it.mirrors.get(&self.name).is_some())
            .await
            .ok()?;
        StoredMirror::find(Arc::clone(&image), &self.name)
    }

    pub(super) fn source(&self, stored: &StoredMirror) -> Arc<Source> {
        let mirror = &stored.mirror;
        let id = Some(mirror.source_cluster_id.as_str()).filter(|it| !it.is_empty());
        self.parts
            .sources
            .get(&self.name, &mirror.settings.bootstrap_servers, id)
    }

    pub(super) fn interval(&self) -> Duration {
        self.parts.replicas.live_config().now().mirror.sync_interval
    }

    /// Replaces the findings of this job for the status.
    pub(super) fn report(&self, job: Job, mut findings: Findings) {
        let is_periodic = matches!(job, Job::Topics | Job::Access | Job::Groups);
        findings.valid_until =
            is_periodic.then(|| Instant::now() + self.interval() + ROUND_AGE_MAX);
        self.memory.lock().findings.insert(job, findings);
    }

    pub(super) async fn commit(&self, change: Change) -> Result<(), MirrorProblem> {
        self.commit_all(vec![change]).await?.into_iter().collect()
    }

    /// Has the controller commit the changes in one metadata log entry, each with its own result.
    pub(super) async fn commit_all(
        &self,
        changes: Vec<Change>,
    ) -> Result<Vec<Result<(), MirrorProblem>>, MirrorProblem> {
        if changes.is_empty() {
            return Ok(Vec::new());
        }
        let results = Box::pin(self.parts.metadata.change_mirrors(changes)).await;
        let results = results.map_err(|error| {
            let message = format!("{error}; if this lasts, check the controllers of this cluster");
            problem("ControllerUnavailable", message)
        })?;
        let refused = |refusal: Refusal| problem("Refused", refusal.message);
        Ok(results.into_iter().map(|it| it.map_err(refused)).collect())
    }

    /// Stores or confirms the source's cluster id, and returns the mirror. This always goes through
    /// the controller, so the result is current even on a broker whose metadata was stale.
    pub(super) async fn identify(
        &self,
        source_cluster_id: String,
    ) -> Result<StoredMirror, MirrorProblem> {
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
