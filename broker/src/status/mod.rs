//! Collects the data for the admin port and the console from the parts of the broker.
//!
//! All data except the stalls is read on request.
//!
//! - [`gauges`]: the single values of `/metrics`; [`traffic`]: its series by topic and client.
//! - [`monitor`]: the thread that looks for stalled requests.
//! - [`cluster`]: the document of `/v1/cluster`; [`elections`]: its partitions without a leader.
//! - [`restart_safety`]: the document of `/v1/restart-safety`; [`fresh_login`]: its lockout.
//! - [`impairments`]: the reasons for `/readyz` and against a restart.
//! - [`shared_check`]: one check of the files for concurrent requests.
//! - [`config_warnings`]: the settings that do not work as they are written.
//! - [`losses`]: the document of `/v1/lost-records`.
//! - [`brokers`]: `/v1/brokers`, with the documents from [`duties`] and [`recovery`].
//! - [`transactions`]: the transaction data in several of these; [`transaction_names`] asks the
//!   coordinators.
//! - [`why_denied`]: explains the decisions of the authorizer.
//! - [`zones`]: the traffic between racks, in `/metrics` and `/v1/zones`.

pub(crate) mod brokers;
mod cluster;
pub(crate) mod config_warnings;
mod duties;
mod elections;
mod fresh_login;
mod gauges;
mod impairments;
pub(crate) mod losses;
pub(crate) mod monitor;
mod recovery;
mod restart_safety;
mod shared_check;
pub(crate) mod traffic;
mod transaction_names;
mod transactions;
pub(crate) mod why_denied;
pub(crate) mod zones;

use std::{
    fmt, io,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{Json, routing::get};
use odradek_admin_api::broker::BrokerStatus;
use odradek_admin_api::broker::ListenerStatus;
use odradek_admin_api::broker::OfflinePartition;
use odradek_admin_api::broker::RecoveryReport;
use odradek_admin_api::broker::StorageStatus;
use odradek_admin_api::broker::UncleanablePartition;
use odradek_admin_api::cluster::ClusterStatus;
use odradek_admin_api::restart_safety::RestartSafety;
use odradek_config::{listeners::Address, security::ADMIN_LISTENER};
use odradek_coordinator::group::error::GroupError;
use odradek_protocol::{
    BrokerId,
    messages::broker_document::{BrokerDocumentRequest, BrokerDocumentResponse},
};
use odradek_quorum::QuorumHealth;
use odradek_storage::{log_dir::LogDir, uuid_text};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use tokio::{runtime::Handle, sync::watch};
use tokio_util::task::AbortOnDropHandle;

use self::{gauges::Gauges, traffic::TrafficMetrics, zones::ZoneMetrics};
use crate::{
    api::{context::Services, records::remote_ends},
    coordinator::{lag::PartitionLag, transaction::markers::Lane},
    liveness::{fitness::Impairment, heartbeats::Heartbeats},
    metadata::voters::InitialVoters,
    mirror::coordinator::MirrorMetrics,
    network::Network,
    peer::dial::Dialler,
    replica::SpaceReport,
    telemetry::{
        admin_http::{self, Admin, AdminServer, GroupDocument},
        admin_port::{AdminPort, Site},
        broker_routes::{self, Soon},
        health::Readiness,
        membership::{self, Cluster, Membership},
        process::Process,
        watchdog::Watchdog,
    },
};

/// How long the admin port waits for other brokers.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);

/// The addresses of a listener.
#[derive(Debug, Clone)]
pub(crate) struct ListenerAddress {
    pub(crate) name: String,
    /// The bound address.
    pub(crate) bound: SocketAddr,
    /// The advertised address, for clients.
    pub(crate) advertised: Address,
}

/// The observed parts.
#[derive(Debug)]
pub(crate) struct Observed {
    pub(crate) services: Arc<Services>,
    pub(crate) dir: Arc<LogDir>,
    pub(crate) quorum: QuorumHealth,
    pub(crate) network: Arc<Network>,
    /// Connects to other brokers.
    pub(crate) dialler: Dialler,
    pub(crate) heartbeats: Arc<Heartbeats>,
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) watchdog: Arc<Watchdog>,
    pub(crate) addresses: watch::Receiver<Vec<ListenerAddress>>,
    /// The URL of the console, while one runs.
    pub(crate) console: Mutex<Option<String>>,
    /// Reads the files that a start needs.
    pub(crate) file_check: Arc<shared_check::SharedCheck>,
    pub(crate) earlier_totals: Arc<zones::EarlierTotals>,
    /// The start time of the process.
    pub(crate) began: Instant,
}

impl Observed {
    /// Starts the admin port. Its requests to other brokers run on `runtime`.
    pub(crate) fn serve(
        self: &Arc<Self>,
        port: Arc<AdminPort>,
        mut registry: Registry,
        runtime: &Handle,
    ) -> io::Result<AdminServer> {
        let observed = Arc::clone(self);
        registry.register_collector(Box::new(Process));
        registry.register_collector(Box::new(Gauges(Arc::clone(&observed))));
        registry.register_collector(Box::new(TrafficMetrics(Arc::clone(&self.services))));
        registry.register_collector(Box::new(ZoneMetrics(Arc::clone(&self.services))));
        registry.register_collector(Box::new(MirrorMetrics {
            coordinators: Arc::clone(&self.services.mirrors.coordinators),
            topics_max: self.services.config.monitoring.topics_max,
        }));
        let watchdog = Arc::clone(&self.watchdog);
        registry.register_collector(Box::new(Arc::clone(&watchdog)));
        let readiness = Arc::clone(&observed.readiness);
        let of_failure = Arc::clone(&observed);
        let of_lags = Arc::clone(&observed.services);
        let on = runtime.clone();
        let lags = Box::new(move || lags(Arc::clone(&of_lags), on.clone()));
        let of_group = Arc::clone(&observed.services);
        let on = runtime.clone();
        let of_cluster = Arc::clone(&observed);
        let of_restarts = Arc::clone(&observed);
        let failure = Box::new(move || of_failure.why_not_ready());
        let group = Box::new(move |id| group(Arc::clone(&of_group), on.clone(), id));
        let cluster = Box::new(move || of_cluster.cluster());
        let on = runtime.clone();
        let restart_safety = Box::new(move |ids| -> broker_routes::Soon<_> {
            let observed = Arc::clone(&of_restarts);
            let on = on.clone();
            Box::pin(async move { observed.restart_safety(ids, &on).await })
        });
        let services = Arc::clone(&observed.services);
        let permission = port.permission.clone();
        let membership = membership::routes(permission.clone(), observed.membership(), None);
        let losses = losses::routes(&services.metadata, permission.clone(), runtime);
        let brokers = brokers::answers(&observed, permission, runtime);
        let runtime = runtime.clone();
        let status = Box::new(move || observed.status_with_names(runtime.clone()));
        let admin = Admin {
            fatal_stall: Box::new(move || watchdog.fatal_stall(Instant::now())),
            readiness,
            failure,
            registry,
            lags,
            status,
            cluster,
            restart_safety,
            group,
            others: broker_routes::routes(brokers)
                .merge(membership)
                .merge(losses),
        };
        let expiry = |_| services.metrics.certificate_expiry(ADMIN_LISTENER);
        let metrics = Arc::clone(&services.metrics);
        let clock = services.clock.clone();
        let deletions =
            move || async move { Json(metrics.record_deletions.recent(clock.now_ms())) };
        let site = Site {
            routes: admin_http::routes(admin)
                .route("/v1/record-deletions", get(deletions))
                .merge(zones::routes(Arc::clone(self)))
                .merge(why_denied::routes(Arc::clone(&services))),
            cluster_id: services.identity.cluster_id.to_string(),
            audit: services.audit.clone(),
            certificate_expiry: port.tls.as_ref().map(expiry),
        };
        AdminServer::start(port, site)
    }

    fn membership(&self) -> Membership {
        let identity = self.dir.identity();
        // The file was readable at the start.
        let voters = InitialVoters::read(&**self.dir.disk(), self.dir.path())
            .ok()
            .flatten();
        Membership {
            node_id: identity.node_id.0,
            directory_id: uuid_text::encode(identity.directory_id),
            is_broker_only: self.services.metadata.voter().is_none(),
            is_controller_only: self.services.config.is_controller_only(),
            cluster: Some(Cluster {
                cluster_id: identity.cluster_id.clone(),
                voters: voters.map_or_else(String::new, |voters| voters.to_string()),
            }),
        }
    }

    pub(crate) fn cluster(&self) -> ClusterStatus {
        let metadata = &self.services.metadata;
        let image = metadata.image();
        let defaults = &self.services.replicas.live_config().now().topic_defaults;
        let mut quorum = metadata.quorum().status();
        quorum
            .leader
            .take_if(|_| self.services.staleness.lacks_quorum());
        cluster::status(&image, &quorum, &self.unopened(), |topic| {
            defaults.min_insync_replicas(&image.configs.of_topic(&topic.name))
        })
    }

    fn unopened(&self) -> cluster::Unopened {
        let me = self.services.config.node_id;
        let image = self.services.metadata.image();
        let offline = self.services.replicas.offline().into_iter();
        let led = offline.filter(|(it, _)| {
            let known = image
                .topic(&it.topic)
                .and_then(|topic| topic.partition(it.partition));
            known.is_some_and(|it| it.leader == Some(me))
        });
        let why = |reason: &str| format!("broker {me} cannot open its log: {}", self.shown(reason));
        led.map(|(name, it)| (name, why(&it.reason))).collect()
    }

    pub(crate) async fn restart_safety(
        &self,
        brokers: Vec<i32>,
        runtime: &Handle,
    ) -> RestartSafety {
        let lockout = self.lockout(&brokers, runtime).await;
        let metadata = &self.services.metadata;
        let image = metadata.image();
        let defaults = &self.services.replicas.live_config().now().topic_defaults;
        let mut safety =
            restart_safety::of(brokers, &image, &metadata.quorum().status(), |topic| {
                defaults.min_insync_replicas(&image.configs.of_topic(&topic.name))
            });
        (safety.locked_out, safety.lockout) = lockout.map(|(id, why)| (id.0, why)).unzip();
        let fitness = self.fitness();
        safety.quorum_goes_on &= fitness.may_restart();
        let fitness = fitness.with(safety.lockout.clone().map(Impairment::Lockout));
        safety.is_safe &= fitness.may_restart();
        safety
    }

    /// Asks another broker for one of its documents, on the `runtime` of the connections to
    /// brokers. A fenced broker is not asked, so that a dead machine delays nothing. May be
    /// cancelled.
    pub(crate) async fn ask_broker(
        &self,
        broker: BrokerId,
        request: BrokerDocumentRequest,
        runtime: &Handle,
    ) -> Option<BrokerDocumentResponse> {
        let services = Arc::clone(&self.services);
        if services.metadata.image().brokers.get(&broker)?.fenced {
            return None;
        }
        let call = async move {
            let peers = services.transactions.peers();
            let connection = peers.to(broker, Lane::Console).await.ok()?;
            connection.call(&request).await.ok()
        };
        AbortOnDropHandle::new(runtime.spawn(call)).await.ok()?
    }

    fn recovery(&self) -> Option<RecoveryReport> {
        let report = self.services.replicas.start_report()?;
        Some(RecoveryReport {
            previous_stop: self.dir.previous_stop().to_string(),
            partitions: report.partitions,
            bytes_scanned: report.recovery.bytes_scanned,
            bytes_truncated: report.recovery.bytes_truncated,
            duration_ms: report.took.as_millis() as u64,
        })
    }

    fn storage(&self) -> StorageStatus {
        let SpaceReport {
            free_bytes,
            reserve_bytes,
            produces_refused,
        } = self.services.replicas.space().report();
        StorageStatus {
            free_bytes,
            reserve_bytes,
            produces_refused,
            failure: self.dir.health().offline().map(|it| self.shown(it)),
            speed: Some(self.services.replicas.disk_speed()),
        }
    }

    fn uncleanable(&self) -> Vec<UncleanablePartition> {
        let uncleanable = self.services.replicas.uncleanable().into_iter();
        uncleanable
            .map(|(partition, failure)| UncleanablePartition {
                topic: partition.topic.to_string(),
                partition: partition.partition,
                reason: self.shown(&failure.reason),
                attempts: failure.attempts,
            })
            .collect()
    }

    pub(crate) fn status_with_names(&self, runtime: Handle) -> Soon<BrokerStatus> {
        let mut status = self.status();
        let services = Arc::clone(&self.services);
        Box::pin(async move {
            transaction_names::add(&mut status.held_back_partitions, &services, &runtime).await;
            status
        })
    }

    /// The text without the addresses and paths from config providers.
    fn shown(&self, text: &str) -> String {
        let mask = self.services.config.settings.mask();
        mask.apply(text).into_owned()
    }

    fn status(&self) -> BrokerStatus {
        let identity = self.dir.identity();
        let addresses = self.addresses.borrow().clone();
        let listeners = addresses.iter().map(|address| ListenerStatus {
            name: address.name.clone(),
            bound: self.shown(&address.bound.to_string()),
            advertised: self.shown(&address.advertised.to_string()),
        });
        let offline = self.services.replicas.offline().into_iter();
        let offline = offline.map(|(partition, offline)| OfflinePartition {
            topic: partition.topic.to_string(),
            partition: partition.partition,
            reason: self.shown(&offline.reason),
        });
        BrokerStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            node_id: identity.node_id.0,
            cluster_id: identity.cluster_id.clone(),
            directory_id: uuid_text::encode(identity.directory_id),
            directory: self.shown(&self.dir.path().to_string_lossy()),
            stage: self.readiness.stage().to_string(),
            uptime_ms: self.began.elapsed().as_millis() as u64,
            listeners: listeners.collect(),
            console: self.console.lock().as_ref().map(|url| self.shown(url)),
            partitions: partitions(&self.services),
            offline_partitions: offline.collect(),
            uncleanable_partitions: self.uncleanable(),
            held_back_partitions: transactions::held_back(self),
            recovery: self.recovery(),
            storage: self.storage(),
            metadata_log_failure: self.quorum.failure().map(|it| self.shown(it)),
            deletion_by_age_suspended: self.services.clock.doubt().map(|it| it.to_string()),
            tier: self.services.tier.status(),
            relay: Some(zones::relay_status(self)).filter(|it| it.url.is_some()),
            stalls: Some(self.watchdog.stalls()),
            config_warnings: config_warnings::all(&self.services),
        }
    }
}

impl fmt::Display for ListenerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.name, self.bound)?;
        if self.advertised.to_string() != self.bound.to_string() {
            write!(f, " (advertised as {})", self.advertised)?;
        }
        Ok(())
    }
}

/// The metrics for the lag of all groups that this broker coordinates.
fn lags(services: Arc<Services>, runtime: Handle) -> Soon<Registry> {
    Box::pin(async move {
        let mut lags = services.coordinator.lags();
        let mut share_lags = services.share_states.lags();
        let partitions = lags.partitions_mut().chain(share_lags.partitions_mut());
        remote_ends::add(partitions.collect(), &services, &runtime).await;
        let mut registry = Registry::default();
        registry.register_collector(Box::new(lags));
        registry.register_collector(Box::new(share_lags));
        registry
    })
}

/// The lag of a share group. Empty if a share coordinator does not answer in time.
async fn share_lags(
    services: &Arc<Services>,
    runtime: &Handle,
    id: &str,
) -> Result<Vec<PartitionLag>, GroupError> {
    let partitions = services.share_offsets().partitions(id)?;
    let services = Arc::clone(services);
    let id = id.to_owned();
    let reading =
        runtime.spawn(async move { services.share_offsets().read(&id, &partitions).await });
    let Ok(Ok(read)) = tokio::time::timeout(ANSWER_TIME_MAX, reading).await else {
        return Ok(Vec::new());
    };
    Ok(read.into_iter().filter_map(|it| it.ok()?.1).collect())
}

pub(crate) fn group(services: Arc<Services>, runtime: Handle, id: String) -> Soon<GroupDocument> {
    let report = async move {
        let mut offsets = services.coordinator.lag_of(&id)?;
        offsets.extend(share_lags(&services, &runtime, &id).await?);
        remote_ends::add(offsets.iter_mut().collect(), &services, &runtime).await;
        services.coordinator.report(&id, offsets)
    };
    Box::pin(async {
        match report.await {
            Ok(report) => {
                serde_json::to_value(report).map_or(GroupDocument::Unknown, GroupDocument::Known)
            }
            Err(GroupError::Loading) => GroupDocument::Loading,
            Err(_) => GroupDocument::Unknown,
        }
    })
}

fn partitions(services: &Services) -> usize {
    services.replicas.online().len() + services.replicas.offline().len()
}
