//! A broker without its sockets: log directory, metadata, logs, groups, and their background work.
//!
//! [`Broker`](crate::process::broker::Broker) adds the sockets.
//!
//! Start: [`Node::open`] locks the directory, opens the metadata and builds the parts.
//! [`Node::watch_over_others`] starts the work of a controller. [`Node::join`] registers with the
//! cluster and opens the logs. [`Node::live`] starts the heartbeats, and [`Node::may_serve`] waits
//! until the controller unfences this broker. Stop: [`Node::leave_to_stop`], then [`Node::stop`],
//! so that the next start has nothing to recover.
//!
//! [`format`](mod@format) prepares the log directory; [`start_error`] says why a start failed.
//! [`new_cluster`] decides whether an empty folder may become a cluster, with `unmounted`.
//! [`recover_quorum`] makes a stopped controller the only voter.
//! [`quorum`] has the steps for the controller role. A controller-only node opens no logs.
//! [`services`] builds the parts that handle requests.

pub mod format;
pub mod new_cluster;
mod quorum;
pub mod recover_quorum;
mod services;
pub mod start_error;
mod unmounted;

use std::{sync::Arc, time::Duration};

use odradek_config::{Config, quorum::QuorumRole};
use odradek_connection::{Address, budget::ResponseBudget};
use odradek_storage::{
    log_dir::{DirExpectation, LogDir, LogDirError},
    uuid_text,
};
use prometheus_client::registry::Registry;
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

use crate::{
    api::context::Services,
    audit::AuditLog,
    coordinator::internal_topic,
    liveness::{
        controllers::{self, OwnRegistration},
        heartbeats::Heartbeats,
        removals, times,
    },
    machine::{Machine, tasks::Tasks},
    metadata::{
        ControllerRules, Founders, Metadata, VoterAddresses, epoch_file, hand_over::Announcer,
        initial_users, known_voters::KnownVoters, read_position::ReadPosition, registration,
        topic_policy::PolicyGuard, voters::InitialVoters,
    },
    peer::{
        dial::Dialler, directory, identity::PeerIdentity, security::PeerSecurity,
        static_quorum::StaticQuorum,
    },
    replica::{self, Endpoints, Incarnation},
    status::ListenerAddress,
};
use start_error::StartError;

/// A stop waits at most this long until other brokers lead the partitions of this one. They need
/// some milliseconds, or longer if the controller stops as well.
const HAND_OVER_MAX: Duration = Duration::from_secs(5);

/// A start goes on for this long after a disk failure. The delay lets a broker with the only
/// replica of a partition finish its start, so that consumers can read.
const FAILURE_PATIENCE: Duration = Duration::from_secs(3);

/// The action named in the error message when [`epoch_file`] fails.
const REMEMBER: &str = "read or write broker-epoch in the log directory";

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) dir: Arc<LogDir>,
    /// The services for request handlers.
    pub(crate) services: Arc<Services>,
    metadata: Metadata,
    /// Connects to other brokers.
    pub(crate) dialler: Dialler,
    /// Whether this node joins an existing metadata quorum.
    joins_later: bool,
    /// The voters, if the log directory was formatted for a static quorum.
    static_quorum: Option<StaticQuorum>,
    /// `None` if this node has the controller role.
    reader_files: Option<(KnownVoters, ReadPosition)>,
    replicas: Arc<replica::Manager>,
    pub(crate) heartbeats: Arc<Heartbeats>,
    /// The memory of the replica fetchers and the mirrors.
    pub(crate) fetched_bytes_max: usize,
    background: Tasks,
    /// Sends heartbeats, and receives those of other brokers. Ends after the services for clients.
    liveness: Tasks,
    /// Brings this node back into the quorum. Ends first.
    presence: Tasks,
}

impl Node {
    /// Opens everything but the logs. Blocks for some milliseconds. Other controllers reach this
    /// one at `controller_address`, which may be empty. `files_max` limits the open files, and
    /// `registry` gets the metrics.
    pub(crate) async fn open(
        config: &Arc<Config>,
        machine: &Machine,
        controller_address: String,
        peers: PeerSecurity,
        files_max: usize,
        registry: &mut Registry,
        audit: AuditLog,
    ) -> Result<Self, StartError> {
        let recovered = Box::pin(recover_quorum::if_requested(machine, config)).await;
        recovered.map_err(StartError::state("recover the quorum"))?;
        let dir = Arc::new(open_directory(config, machine)?);
        let dialler = dialler(config, machine, &dir, peers)?;
        let mut joins_later = false;
        let mut static_quorum = None;
        let mut reader_files = None;
        let metadata = if let QuorumRole::Follower(controllers) = &config.quorum {
            let controllers = controllers.iter();
            let controllers = controllers.map(|it| Address::new(it.host.clone(), it.port));
            let known = KnownVoters::read(&dir, controllers.collect());
            let (known, position) = reader_files.insert((known, ReadPosition::read(&dir)));
            Metadata::follow(machine, dialler.clone(), known.clone(), position)
        } else {
            let founders = founders(config, machine, &dir)?;
            if matches!(&founders, Founders::Voters(voters) if voters.is_static()) {
                static_quorum = StaticQuorum::of(config);
            }
            let listed = static_quorum.as_ref().map(|it| it.own_address().to_owned());
            let addresses = voter_addresses(config, listed.unwrap_or(controller_address));
            joins_later = matches!(&founders, Founders::Voters(voters) if voters.is_empty());
            let has_relay_store = config.relay.store.is_some();
            let rules = ControllerRules {
                elections: config.topic_defaults.election_rules(),
                internal_topics: internal_topic::all(config),
                policy: PolicyGuard::new(config.topic_policy(), has_relay_store, registry),
            };
            let path = dir.path();
            let dialler = dialler.clone();
            Metadata::start(machine, path, dialler, founders, addresses, rules).await
        };
        let metadata = metadata.map_err(StartError::state("open the metadata"))?;
        let (services, replicas) = services::start(
            config,
            machine,
            &dir,
            &metadata,
            &dialler,
            files_max,
            (registry, audit),
        )?;
        let heartbeats = Heartbeats::new(
            dialler.clone(),
            services.metadata.clone(),
            Arc::clone(&services.observer),
            Arc::clone(replicas.replicas()),
            Arc::clone(dir.health()),
            &config.liveness,
        );
        // A node that cannot reach the quorum may be waiting for a renewed certificate.
        let background = Tasks::default();
        let security = dialler.security.clone();
        let renewing = security.follow_files(Arc::clone(&services.disk), background.stop.clone());
        background.tracker.spawn(renewing);
        Ok(Self {
            dir,
            services,
            metadata,
            dialler,
            joins_later,
            static_quorum,
            reader_files,
            replicas,
            heartbeats: Arc::new(heartbeats),
            fetched_bytes_max: config.memory.replica_fetchers,
            background,
            liveness: Tasks::default(),
            presence: Tasks::default(),
        })
    }

    /// Registers this broker with its `addresses`, opens the logs, and starts the background work.
    /// Role changes and ISR changes run in `replication`, which clients must not delay.
    pub(crate) async fn join(
        &self,
        addresses: &[ListenerAddress],
        replication: &Handle,
    ) -> Result<(), StartError> {
        let services = &self.services;
        let background = &self.background;
        open_logs(services, &self.replicas, &self.dir, addresses).await?;
        let budget = Arc::new(ResponseBudget::new(self.fetched_bytes_max));
        let endpoints = Endpoints::over_connections(
            &self.dialler,
            services.config.listeners.inter_broker.clone(),
            services.metadata.watch(),
            services.metadata.quorum().clone(),
            Arc::clone(&budget),
            services.relay.start(&budget, background),
        );
        let following = Arc::clone(&self.replicas).run(
            services.metadata.watch(),
            endpoints,
            background.stop.clone(),
        );
        background.tracker.spawn_on(following, replication);
        let reporting =
            replica::report_losses(Arc::clone(&services.replicas), services.metadata.clone());
        background
            .tracker
            .spawn(background.stop.clone().run_until_cancelled_owned(reporting));
        services.mirrors.start(budget, background);
        self.prefetch_names();
        self.watch_peers();
        self.start_upkeep();
        services.coordinator.follow(&services.metadata.image());
        let coordinating = Arc::clone(&services.coordinator).run(background.stop.clone());
        background.tracker.spawn(coordinating);
        services.transactions.follow(&services.metadata.image());
        let coordinating = Arc::clone(&services.transactions).run(background.stop.clone());
        background.tracker.spawn(coordinating);
        let coordinating = Arc::clone(&services.share_states).run(background.stop.clone());
        background.tracker.spawn(coordinating);
        Ok(())
    }

    /// Starts the background work of every role. This node must have caught up with the metadata.
    fn start_upkeep(&self) {
        let services = &self.services;
        let background = &self.background;
        if let Some(authorizer) = &services.authorizer {
            authorizer.metadata_is_loaded();
        }
        self.follow_audit_events();
        let announcing = Arc::clone(services).announce_password_changes();
        background.tracker.spawn(
            background
                .stop
                .clone()
                .run_until_cancelled_owned(announcing),
        );
        let tiering = Arc::clone(&services.tier).run(background.stop.clone());
        background.tracker.spawn(tiering);
        background.tracker.spawn(initial_users::add(
            Arc::clone(self.dir.disk()),
            self.dir.path().to_owned(),
            services.metadata.clone(),
            services.random.clone(),
            background.stop.clone(),
        ));
        if let Some((known, position)) = self.reader_files.clone() {
            let quorum = services.metadata.quorum();
            let keeping = futures_util::future::join(
                known.keep(quorum.clone(), Arc::clone(&services.disk)),
                position.keep(services.metadata.watch(), Arc::clone(&services.disk)),
            );
            background
                .tracker
                .spawn(background.stop.clone().run_until_cancelled_owned(keeping));
        }
    }

    /// Applies the dynamic values of `audit.events`, now and after each change.
    fn follow_audit_events(&self) {
        let services = Arc::clone(&self.services);
        let Tasks { tracker, stop } = &self.background;
        let Some(config) = services.config.audit.clone() else {
            return;
        };
        let mut images = services.metadata.watch();
        let apply = move || {
            let events =
                config.events_of(services.config.node_id, &services.metadata.image().configs);
            services.audit.set_kinds(&events);
        };
        apply();
        tracker.spawn(stop.clone().run_until_cancelled_owned(async move {
            while images.changed().await.is_ok() {
                apply();
            }
        }));
    }

    /// Keeps the addresses of other nodes at hand.
    fn prefetch_names(&self) {
        let metadata = &self.services.metadata;
        let Tasks { tracker, stop } = &self.background;
        let listener = self.services.config.listeners.inter_broker.clone();
        let images = metadata.watch();
        let quorum = metadata.quorum().clone();
        let resolving = directory::prefetch_names(self.dialler.clone(), listener, images, quorum);
        tracker.spawn(stop.clone().run_until_cancelled_owned(resolving));
    }

    /// Checks that the leaders on other brokers can be reached.
    fn watch_peers(&self) {
        let dialler = &self.dialler;
        let listener = &self.services.config.listeners.inter_broker;
        let Tasks { tracker, stop } = &self.background;
        let probing =
            Arc::clone(&self.heartbeats.reachability).run(dialler.clone(), listener.clone());
        tracker.spawn(stop.clone().run_until_cancelled_owned(probing));
        let staleness = Arc::clone(&self.services.staleness);
        let metrics = Arc::clone(&self.services.metrics);
        let asking = staleness.watch(
            Arc::clone(&self.heartbeats),
            dialler.clone(),
            listener.clone(),
            move |listener| metrics.crls.is_own_revoked(listener),
        );
        tracker.spawn(stop.clone().run_until_cancelled_owned(asking));
    }

    /// Starts the work of an active controller. This broker may become the controller before it has
    /// registered. Use a `runtime` that requests of clients cannot delay.
    pub(crate) fn watch_over_others(&self, runtime: &Handle) {
        let Tasks { tracker, stop } = &self.liveness;
        let observing = Arc::clone(&self.services.observer).run(stop.clone());
        tracker.spawn_on(observing, runtime);
        let listener = self.services.config.listeners.inter_broker.clone();
        self.services.metadata.announce_elections(Announcer {
            dialler: self.dialler.patient(),
            listener: listener.clone(),
        });
        let disks = removals::disks::Disks::new(self.dialler.clone(), listener);
        let removing = removals::run(self.services.metadata.clone(), disks, stop.clone());
        tracker.spawn_on(removing, runtime);
        let session_timeout = self.services.config.liveness.session_timeout;
        let watching = controllers::watch(self.services.metadata.clone(), session_timeout);
        tracker.spawn_on(stop.clone().run_until_cancelled_owned(watching), runtime);
    }

    /// Starts the heartbeats. Use a `runtime` that requests of clients cannot delay.
    pub(crate) fn live(&self, runtime: &Handle) {
        let Tasks { tracker, stop } = &self.liveness;
        let beating = Arc::clone(&self.heartbeats).run(stop.clone());
        tracker.spawn_on(beating, runtime);
    }

    /// Waits until the controller unfences this broker.
    pub(crate) async fn may_serve(&self) -> Result<(), StartError> {
        let unfenced = self.heartbeats.may_serve().await;
        unfenced.map_err(StartError::state("wait for the controller"))
    }

    /// Runs the steps of a start, and cancels them if the disk fails. A broker with a failed disk
    /// could wait for ever to be admitted, registered or unfenced.
    pub(crate) async fn unless_disk_fails(
        &self,
        steps: impl Future<Output = Result<(), StartError>>,
    ) -> Result<(), StartError> {
        let health = self.services.metadata.health();
        let started = tokio::select! {
            biased; // The simulation must be repeatable.
            started = steps => started,
            () = health.superseded() => Err(StartError::Superseded),
            reason = self.lasting_disk_failure() => Err(StartError::DiskFailed(reason)),
        };
        if started.is_err() && health.is_outdated() {
            // The admin port shows the reason, and `recover-quorum` can run in this container.
            std::future::pending::<()>().await;
        }
        started
    }

    /// Returns the reason for a failure of the log directory or the metadata log, at least
    /// [`FAILURE_PATIENCE`] after that failure.
    async fn lasting_disk_failure(&self) -> String {
        loop {
            let of_metadata = self.services.metadata.health().failure();
            let failure = self.dir.health().offline().or(of_metadata);
            sleep(FAILURE_PATIENCE).await;
            if let Some(reason) = failure {
                return reason.to_owned();
            }
        }
    }

    /// Waits until other brokers lead the partitions of this one, or a time limit is over. Clients
    /// are served meanwhile.
    pub(crate) async fn leave_to_stop(&self) {
        self.presence.clone().stop().await;
        let Services {
            config,
            metadata,
            identity,
            ..
        } = &*self.services;
        if config.is_controller_only() {
            return OwnRegistration::new(metadata, identity).sign_off().await;
        }
        self.services.replicas.prepare_to_stop().await;
        let leaving = timeout(HAND_OVER_MAX, self.heartbeats.leave_to_stop());
        if leaving.await.is_err() {
            tracing::warn!(
                "no controller has moved the partitions of this broker to other leaders"
            );
        }
        self.services.queues.prepare_to_stop();
    }

    /// Stops all parts in order, after the last client is gone. Blocks at the end. The caller stops
    /// the disk pool.
    pub(crate) async fn stop(self) {
        self.background.stop().await;
        self.services.queues.stop().await;
        self.services.transactions.stop().await;
        self.services.coordinator.stop().await;
        self.services.share_states.stop().await;
        self.replicas.stop().await;
        self.liveness.stop().await;
        // Other voters can still reach this controller while it hands over.
        self.metadata.stop().await;
    }
}

/// Locks the log directory, and formats it if it is new.
fn open_directory(config: &Config, machine: &Machine) -> Result<LogDir, LogDirError> {
    let expected = DirExpectation {
        node_id: config.node_id,
        cluster_id: None,
        new_cluster_id: uuid_text::encode(machine.random.uuid()),
        new_directory_id: machine.random.uuid(),
    };
    LogDir::open(
        Arc::clone(&machine.disk),
        &config.storage.directory,
        &expected,
    )
}

/// Connects to other nodes with the identity of this start.
fn dialler(
    config: &Config,
    machine: &Machine,
    dir: &LogDir,
    security: PeerSecurity,
) -> Result<Dialler, StartError> {
    let incarnation_id = if config.is_controller_only() {
        Ok(machine.random.uuid())
    } else {
        epoch_file::incarnation(dir, &machine.random)
    };
    let identity = PeerIdentity {
        cluster_id: dir.identity().cluster_id.as_str().into(),
        node_id: config.node_id,
        directory_id: dir.identity().directory_id,
        incarnation_id: incarnation_id.map_err(StartError::system(REMEMBER))?,
    };
    Ok(dialler_as(config, machine, identity, security))
}

fn dialler_as(
    config: &Config,
    machine: &Machine,
    me: PeerIdentity,
    security: PeerSecurity,
) -> Dialler {
    Dialler {
        me,
        network: machine.network.clone(),
        resolver: Arc::default(),
        setup_timeout: config.replication.connection_setup_timeout,
        budget: None,
        security,
    }
}

/// The addresses for this node's voter. `own` is its address for other controllers.
fn voter_addresses(config: &Config, own: String) -> VoterAddresses {
    let mut bootstrap_servers = Vec::new();
    if config.quorum == QuorumRole::WithPeers {
        let named = odradek_config::quorum::controllers(&config.settings);
        bootstrap_servers.extend(named.iter().map(ToString::to_string));
    }
    VoterAddresses {
        own,
        bootstrap_servers,
    }
}

/// The first voters of the metadata quorum.
fn founders(config: &Config, machine: &Machine, dir: &LogDir) -> Result<Founders, StartError> {
    let voters = InitialVoters::read(&*machine.disk, dir.path());
    let voters = voters.map_err(StartError::state(
        "determine the voters of the metadata quorum",
    ))?;
    Ok(match voters {
        Some(voters) if config.admin_bootstrap && !voters.is_empty() => Founders::JustDrawn(voters),
        Some(voters) => Founders::Voters(voters),
        None => Founders::Alone,
    })
}

/// Registers this broker, and opens the logs of its partitions.
async fn open_logs(
    services: &Services,
    replicas: &replica::Manager,
    dir: &LogDir,
    addresses: &[ListenerAddress],
) -> Result<(), StartError> {
    let me = &services.identity;
    let previous = epoch_file::previous(dir).map_err(StartError::system(REMEMBER))?;
    let listeners = addresses
        .iter()
        .map(|address| (address.name.as_str(), address.advertised.clone()));
    let registration = registration::of_this_broker(&services.config, listeners, me, previous);
    let epoch = services
        .metadata
        .join_cluster(registration, |it| Box::pin(services.observer.register(it)))
        .await
        .map_err(StartError::state("register with the cluster"))?;
    epoch_file::note(dir, epoch).map_err(StartError::system(REMEMBER))?;
    let raised = services.metadata.raise_level().await;
    raised.map_err(StartError::state("upgrade the metadata"))?;
    let incarnation = Incarnation {
        node_id: me.node_id,
        id: me.incarnation_id,
    };
    let image = services.metadata.image();
    // From now on, nothing is deleted by age until the other brokers confirm the time.
    times::note(&services.clock, me.node_id, &image, &[]);
    replicas
        .load(&image, incarnation)
        .await
        .map_err(StartError::state("open the logs"))
}
