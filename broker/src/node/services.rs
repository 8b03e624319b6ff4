//! Builds the parts of a broker that handle requests.

use std::{
    num::NonZeroUsize,
    sync::{Arc, OnceLock},
    time::Duration,
};

use odradek_config::Config;
use odradek_protocol::messages::peer_hello;
use odradek_storage::{
    file_cache::FileCache, journal::Journal, log::LogContext, log_dir::LogDir,
    positions::PositionBudget, producer_state::ProducerLimits,
};
use prometheus_client::registry::Registry;

use super::start_error::StartError;
use crate::liveness::removals::disks::Disks;
use crate::{
    api::{
        self,
        context::{Services, authorizer::Authorizer},
    },
    audit::AuditLog,
    coordinator::{Coordinator, share_state::ShareStates, transaction::Transactions},
    disk::DiskPool,
    fetch::SessionCache,
    liveness::{observer::Observer, staleness::Staleness},
    machine::Machine,
    metadata::{Metadata, MetadataHandle},
    mirror::service::Mirrors,
    peer::{active_controller::ActiveController, dial::Dialler, inbound::InboundConnections},
    quota::Quotas,
    relay::Relay,
    replica::{self, Logs, Replicas},
    share::Queues,
    telemetry::{
        log_limiter::{KeyedLogLimiter, LogLimiter},
        metrics::Metrics,
    },
    tier::Tier,
};

/// The time limit for a client's request that is forwarded to the active controller.
const FORWARDED_TIME_MAX: Duration = Duration::from_mins(1);

fn logs(config: &Config, machine: &Machine, dir: &Arc<LogDir>, files_max: usize) -> Logs {
    Logs {
        dir: Arc::clone(dir),
        context: log_context(config, machine, dir, files_max),
        fetchers_max: crate::machine::descriptors::fetchers_max(files_max),
        producer_bytes_max: config.memory.producer_state,
        random: machine.random.clone(),
    }
}

fn log_context(config: &Config, machine: &Machine, dir: &LogDir, files_max: usize) -> LogContext {
    let positions = PositionBudget::new(config.memory.batch_positions);
    let disk = Arc::clone(dir.disk());
    let health = Arc::clone(dir.health());
    let id = machine.random.uuid().as_u64_pair().1;
    let journal = Journal::new(disk, dir.path(), health, config.storage.journal_bytes, id);
    journal.enable();
    LogContext {
        journal,
        files: FileCache::new(Arc::clone(dir.disk()), files_max),
        positions: Arc::new(positions.with_page_cache(config.memory.budget as u64 / 8)),
        producers: ProducerLimits {
            expiration_ms: config.storage.producer_expiration.as_millis() as i64,
            ..ProducerLimits::default()
        },
        health: Arc::clone(dir.health()),
    }
}

fn start_disk_pool(
    config: &Config,
    machine: &Machine,
    files_max: usize,
) -> Result<Arc<DiskPool>, StartError> {
    let threads = NonZeroUsize::new(config.network.disk_threads).unwrap_or(NonZeroUsize::MIN);
    let disk = DiskPool::start(threads, machine.threads.clone())
        .map_err(StartError::system("start the disk threads"))?;
    disk.start_cleaning(config.storage.cleaner.threads)
        .map_err(StartError::system("start the threads for compaction"))?;
    disk.allow_flushes(crate::machine::descriptors::flushes_max(files_max));
    Ok(disk)
}

pub(super) fn start(
    config: &Arc<Config>,
    machine: &Machine,
    dir: &Arc<LogDir>,
    metadata: &Metadata,
    dialler: &Dialler,
    files_max: usize,
    (registry, audit): (&mut Registry, AuditLog),
) -> Result<(Arc<Services>, Arc<replica::Manager>), StartError> {
    let disk = start_disk_pool(config, machine, files_max)?;
    let metadata = metadata.handle().clone();
    let metrics = Arc::new(Metrics::new(registry, api::served()));
    let logs = logs(config, machine, dir, files_max);
    let manager = manager(config, machine, logs, &disk, &metrics, &metadata);
    let replicas = Arc::clone(manager.replicas());
    let states = ShareStates::new(config, &metadata, &replicas, &disk, dialler);
    let coordinator = groups(config, &metadata, &replicas, &disk, &metrics);
    let transactions = Transactions::new(
        config,
        &metadata,
        &coordinator,
        &replicas,
        &disk,
        &machine.clock,
        dialler.clone(),
    );
    let tier = Tier::new(config, machine, &metadata, &replicas, &disk, registry);
    let services = Arc::new(Services {
        disks: Disks::new(dialler.clone(), config.listeners.inter_broker.clone()),
        mirrors: Mirrors::new(
            machine,
            &metadata,
            &replicas,
            &disk,
            &coordinator,
            &states,
            dialler,
        ),
        staleness: Staleness::new(metadata.clone(), config.liveness.session_timeout),
        observer: observer(config, &metadata, dialler.clone()),
        forwarding: forwarding(&metadata, dialler.clone()),
        queues: Queues::new(
            &metadata, &replicas, &disk, &states, &tier, &metrics, dialler,
        ),
        relay: Relay::new(config, machine, &metadata, &replicas, &disk, registry),
        inbound: InboundConnections::default(),
        identity: dialler.me.clone(),
        config: Arc::clone(config),
        replicas,
        tier,
        coordinator,
        transactions,
        share_states: states,
        quotas: Quotas::new(metadata.watch(), config.quotas, &machine.random, registry),
        metadata,
        documents: OnceLock::new(),
        fetch_sessions: fetch_sessions(config, machine),
        authorizer: config.authorization.as_ref().map(Authorizer::new),
        audit,
        password_changes: tokio::sync::watch::Sender::new(()),
        failed_logins: LogLimiter::default(),
        refused_transactions: KeyedLogLimiter::default(),
        refused_peers: LogLimiter::default(),
        disk,
        metrics,
        clock: machine.clock.clone(),
        random: machine.random.clone(),
    });
    Ok((services, manager))
}

fn manager(
    config: &Arc<Config>,
    machine: &Machine,
    logs: Logs,
    disk: &Arc<DiskPool>,
    metrics: &Arc<Metrics>,
    metadata: &MetadataHandle,
) -> Arc<replica::Manager> {
    Arc::new(replica::Manager::new(
        Arc::clone(config),
        logs,
        Arc::clone(disk),
        machine.clock.clone(),
        Arc::clone(metrics),
        metadata.acted().clone(),
    ))
}

fn groups(
    config: &Arc<Config>,
    metadata: &MetadataHandle,
    replicas: &Arc<Replicas>,
    disk: &Arc<DiskPool>,
    metrics: &Arc<Metrics>,
) -> Arc<Coordinator> {
    Coordinator::new(
        Arc::clone(config),
        metadata.clone(),
        Arc::clone(replicas),
        Arc::clone(disk),
        replicas.clock().clone(),
        Arc::clone(metrics),
    )
}

fn fetch_sessions(config: &Config, machine: &Machine) -> SessionCache {
    SessionCache::new(config.fetch.sessions_max, machine.random.clone())
        .within(config.memory.fetch_sessions)
}

fn forwarding(metadata: &MetadataHandle, dialler: Dialler) -> ActiveController {
    let quorum = metadata.quorum().clone();
    ActiveController::new(dialler, quorum, peer_hello::CONTROLLER, FORWARDED_TIME_MAX)
}

fn observer(config: &Config, metadata: &MetadataHandle, dialler: Dialler) -> Arc<Observer> {
    let listener = config.listeners.inter_broker.clone();
    let liveness = config.liveness.clone();
    Arc::new(Observer::new(dialler, listener, metadata.clone(), liveness))
}
