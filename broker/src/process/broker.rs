//! The broker as a process: ports, signals, the admin port and the console around a [`Node`].
//!
//! Start: raise the descriptor limit, bind the ports and check the log directory (all problems are
//! reported together, and nothing is changed yet), wait for the cluster id and the voters if
//! `admin.bootstrap` is set, lock the folder, open the metadata, answer on the admin port, open the
//! logs, wait until the controller unfences this broker, wait for a restore, accept clients. Stop:
//! let other brokers take over, refuse new clients, answer the requests that have arrived, close
//! the logs, mark the folder clean, close the metadata.
//!
//! **Invariant:** a client that connects before the logs are open waits in the kernel's queue until
//! the broker is ready.

use std::{
    io,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::{FutureExt, future::join_all};
use odradek_config::{Config, quorum::QuorumRole};
use odradek_storage::{
    disk::RealDisk,
    log_dir::{self, LogDir},
};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use tokio::{
    runtime::Runtime,
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    bootstrap, client_ports::ClientPorts, console::ConsoleService, hazards::warn_of_hazards, heap,
    preflight, shutdown::StopSignals,
};
use crate::{
    api::context::Services,
    audit::AuditService,
    disk::Work,
    machine::{Machine, clock::Clock, descriptors, tasks::Tasks},
    network::{Network, listener::Listener},
    node::{Node, start_error::StartError},
    preparation::Stores,
    status::{
        ListenerAddress, Observed,
        monitor::{self, Monitor},
    },
    telemetry::{admin_http::AdminServer, admin_port::AdminPort, health::Readiness},
};

/// A stop waits at most this long until clients have read their responses.
const STOP_CONNECTIONS_MAX: Duration = Duration::from_secs(5);

/// The time limit for the end of the runtime.
const STOP_RUNTIME_MAX: Duration = Duration::from_secs(1);

/// The longest wait of a client for a broker of a cluster that opens its logs.
const CLIENT_WAIT_MAX: Duration = Duration::from_secs(1);

/// A running broker.
#[derive(Debug)]
pub struct Broker {
    /// This field is first, because it must end before the runtime.
    console: ConsoleService,
    monitor: Monitor,
    runtime: Runtime,
    /// Serves followers and other brokers, and changes the roles of partitions.
    replication: Runtime,
    signals: StopSignals,
    node: Node,
    readiness: Arc<Readiness>,
    addresses: Vec<ListenerAddress>,
    connections: Tasks,
    control: Option<Control>,
    /// The admin port. It stops when it is dropped, after everything else.
    admin: Option<AdminServer>,
    audit: AuditService,
}

/// Whether the process exits or restarts the broker after it stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// A signal asked for the stop. The process exits.
    Wanted,
    /// The broker starts again in the same process.
    Again,
}

/// The communication between brokers: a thread and a runtime that clients cannot delay. Other
/// controllers connect here, with their own memory budget.
#[derive(Debug)]
struct Control {
    runtime: Runtime,
    tasks: Tasks,
}

impl Broker {
    /// Starts a broker, and returns when it is ready. `began` is the start of the process, for the
    /// log.
    pub fn start(config: Config, began: Instant) -> Result<Self, StartError> {
        let config = Arc::new(config);
        let descriptors = descriptors::raise_limit();
        let files_max = descriptors::files_max(descriptors);
        let connections_max = descriptors::connections_max(descriptors, files_max);
        let [runtime, replication] = start_runtimes(&config)?;
        let in_runtime = runtime.enter();
        let mut signals =
            StopSignals::listen().map_err(StartError::system("listen for signals"))?;
        let bound = preflight::check(&config)?;
        let mut listeners = bound.listeners;
        let controller = bound.controller;
        let admin = bound.admin;
        let peers = bound.peers;
        let machine = machine(&config, bound.stores);
        let mut registry = Registry::default();
        let port = admin.as_ref();
        let waiting = await_format(&config, &machine, port, &mut signals, &mut registry);
        let audit = runtime.block_on(waiting)?;
        let (addresses, controller_address) =
            addresses(&config, &listeners, controller.as_ref())
                .map_err(StartError::system("get the address of a listener"))?;

        let own = controller_address.clone();
        let log = audit.log.clone();
        let opened = Node::open(&config, &machine, own, peers, files_max, &mut registry, log);
        let node = runtime.block_on(opened)?;
        audit.count_start();
        let services = &node.services;
        let connections = Tasks::default();
        let threads = replication.handle().clone();
        let stop = connections.stop.clone();
        let network = Network::new(services, connections_max, Some(threads), stop);
        let ports = client_ports(services, network, &connections, &addresses);
        let readiness = Arc::new(Readiness::default());
        let observed = observed(&node, &ports, &readiness, &runtime, began);
        let monitor = Monitor::start(&observed).map_err(StartError::system("start the monitor"))?;
        let admin = admin
            .map(|port| observed.serve(port, registry, runtime.handle()))
            .transpose()
            .map_err(StartError::system("start the admin port"))?;
        // Needed before the first request to a controller, because voters elect it through this
        // port.
        let control = Control::start(controller, services, connections_max)
            .map_err(StartError::system("open the port for controllers"))?;
        let of_control = control.as_ref().map_or(&runtime, |it| &it.runtime);
        let apart = [of_control, &replication];
        let own = &controller_address;
        let joining = join(&node, &mut listeners, &addresses, own, &readiness, apart);
        let joined = node.unless_disk_fails(joining);
        runtime.block_on(unless_stopped(joined, &mut signals))?;
        let open = ports.addresses.subscribe();
        let entrances = ports.entrances.subscribe();
        if !config.is_controller_only() {
            runtime.block_on(ports.start(listeners));
        }
        let addresses = open.borrow().clone();
        drop(in_runtime);
        let console = ConsoleService::start(bound.console, observed, entrances, runtime.handle())
            .map_err(StartError::system("start the thread for the console"))?;
        readiness.ready();
        announce(&node.dir, &addresses, &controller_address, began);
        warn_of_hazards(&node, &connections, &runtime);
        Ok(Self {
            console,
            monitor,
            runtime,
            replication,
            signals,
            node,
            readiness,
            addresses,
            connections,
            control,
            admin,
            audit,
        })
    }

    /// The addresses that the listeners were bound to at startup.
    pub fn listening_on(&self) -> impl Iterator<Item = SocketAddr> {
        self.addresses.iter().map(|address| address.bound)
    }

    /// Waits for SIGTERM or SIGINT, or until a restart can repair a failed log directory. The
    /// restart comes at least `pause` after the failure. A broker that another process has
    /// displaced restarts at once.
    pub fn wait_for_end(&mut self, pause: Duration) -> End {
        let Self {
            runtime,
            signals,
            node,
            ..
        } = self;
        runtime.block_on(async {
            tokio::select! {
                signal = signals.next() => {
                    tracing::info!("stopping because of {signal}");
                    End::Wanted
                }
                () = node.heartbeats.displaced() => {
                    tracing::warn!(
                        "restarting to register again, because another process has registered \
                         with the node.id of this broker. Was a copy of a log directory started?"
                    );
                    End::Again
                }
                () = node.services.metadata.health().superseded() => {
                    tracing::warn!("restarting to join the recovered metadata quorum");
                    End::Again
                }
                () = cure(node, pause) => {
                    tracing::warn!(
                        "restarting because the log directory has failed: records that may not \
                         have reached the disk will be copied from other replicas"
                    );
                    End::Again
                }
            }
        })
    }

    /// Shuts down cleanly, so that the next start has nothing to recover. A second signal ends the
    /// process at once.
    pub fn stop(self) {
        let Self {
            console,
            monitor,
            runtime,
            replication,
            mut signals,
            node,
            readiness,
            connections,
            control,
            admin,
            audit,
            ..
        } = self;
        let began = Instant::now();
        runtime.spawn(async move {
            let signal = signals.next().await;
            tracing::warn!("ended by a second {signal}; the next start will recover");
            odradek_log_queue::close();
            #[expect(
                clippy::disallowed_methods,
                reason = "to end without the rest is the point"
            )]
            std::process::exit(1);
        });
        readiness.stopping();
        drop((console, monitor));
        let disk = Arc::clone(&node.services.disk);
        runtime.block_on(async {
            // Clients are served until other brokers lead the partitions.
            node.leave_to_stop().await;
            if timeout(STOP_CONNECTIONS_MAX, connections.stop())
                .await
                .is_err()
            {
                tracing::info!("some clients did not read their responses in time");
            }
            node.stop().await;
        });
        if let Some(Control { runtime, tasks }) = control {
            runtime.block_on(tasks.stop());
            runtime.shutdown_timeout(STOP_RUNTIME_MAX);
        }
        disk.stop();
        runtime.shutdown_timeout(STOP_RUNTIME_MAX);
        replication.shutdown_timeout(STOP_RUNTIME_MAX);
        drop((admin, audit));
        tracing::info!("stopped in {} ms", began.elapsed().as_millis());
    }
}

impl Control {
    /// Accepts other controllers, if there is a port for them; `None` for a single broker.
    fn start(
        port: Option<Listener>,
        services: &Arc<Services>,
        connections_max: usize,
    ) -> io::Result<Option<Self>> {
        if port.is_none() && services.config.quorum == QuorumRole::Alone {
            return Ok(None);
        }
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("control")
            .enable_all()
            .build()?;
        let tasks = Tasks::default();
        if let Some(port) = port {
            let network = Network::new(services, connections_max, None, tasks.stop.clone());
            let _inside = runtime.enter();
            let port = port.move_here()?;
            let Tasks { tracker, stop } = tasks.clone();
            tracker.spawn(port.accept(Arc::clone(&network), tracker.clone(), stop));
            tracker.spawn(async move { network.trim_memory().await });
        }
        Ok(Some(Self { runtime, tasks }))
    }
}

fn client_ports(
    services: &Arc<Services>,
    network: Arc<Network>,
    tasks: &Tasks,
    addresses: &[ListenerAddress],
) -> ClientPorts {
    ClientPorts {
        services: Arc::clone(services),
        network,
        tasks: tasks.clone(),
        addresses: watch::Sender::new(addresses.to_vec()),
        entrances: watch::Sender::default(),
    }
}

/// The real machine. A jump of its clock must last from one check of retention to the next, before
/// the broker believes it.
fn machine(config: &Config, [store, relay_store]: Stores) -> Machine {
    Machine {
        clock: Clock::system(config.storage.retention_check_interval),
        store,
        relay_store,
        ..Machine::real()
    }
}

/// Starts the first threads of the broker: those for clients, and those for replication.
fn start_runtimes(config: &Config) -> Result<[Runtime; 2], StartError> {
    heap::configure(config.memory.budget);
    let threads = config.network.worker_threads;
    Ok([
        start_runtime("network", threads)?,
        start_runtime("replication", threads.div_ceil(2))?,
    ])
}

fn start_runtime(name: &str, threads: usize) -> Result<Runtime, StartError> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name(name)
        .enable_all()
        .build()
        .map_err(StartError::system("start the network threads"))
}

/// Returns when a restart may repair this node: `pause` after a failed write or sync of its logs or
/// of its metadata log. A broker without others waits until its disk works, because it can still
/// serve its records, and a start that fails would end that.
async fn cure(node: &Node, pause: Duration) {
    let metadata = node.services.metadata.health();
    tokio::select! {
        () = node.dir.health().failed() => {}
        () = metadata.disk_failed() => {}
    }
    sleep(pause).await;
    if metadata.is_outdated() {
        std::future::pending::<()>().await;
    }
    if node.services.config.quorum != QuorumRole::Alone {
        return;
    }
    loop {
        let path = node.dir.path().to_owned();
        let probe = move || log_dir::probe(&RealDisk, &path);
        if matches!(
            node.services.disk.submit_as(Work::Probe, probe).await,
            Ok(Ok(()))
        ) {
            return;
        }
        sleep(pause).await;
    }
}

/// Runs `starting`, unless a stop signal comes first.
async fn unless_stopped(
    starting: impl Future<Output = Result<(), StartError>>,
    signals: &mut StopSignals,
) -> Result<(), StartError> {
    tokio::select! {
        started = starting => started,
        signal = signals.next() => Err(StartError::Interrupted(signal)),
    }
}

/// Starts the audit log, and waits until the log directory is formatted, which is its first change.
async fn await_format(
    config: &Config,
    machine: &Machine,
    port: Option<&Arc<AdminPort>>,
    signals: &mut StopSignals,
    registry: &mut Registry,
) -> Result<AuditService, StartError> {
    let audit = AuditService::start(config, machine, registry)
        .map_err(StartError::system("start the thread for the audit log"))?;
    let told = bootstrap::wait(config, port, signals, &machine.random, &audit.log).await;
    told.map_err(StartError::state("get the cluster id and the voters"))?;
    Ok(audit)
}

/// Runs a step of the start. If it takes long, the listeners refuse connections until its end: a
/// client in the backlog would not look for the new leaders of this broker's partitions.
async fn refusing_clients<T>(listeners: &mut [Listener], step: impl Future<Output = T>) -> T {
    let mut step = Box::pin(step);
    if let Ok(result) = timeout(CLIENT_WAIT_MAX, &mut step).await {
        return result;
    }
    let done = CancellationToken::new();
    let refusing = join_all(
        listeners
            .iter_mut()
            .map(|it| it.refuse_until(done.cancelled())),
    );
    tokio::join!(step.inspect(|_| done.cancel()), refusing).0
}

async fn join(
    node: &Node,
    listeners: &mut [Listener],
    addresses: &[ListenerAddress],
    controller_address: &str,
    readiness: &Readiness,
    [apart, replication]: [&Runtime; 2],
) -> Result<(), StartError> {
    let budget = node.services.config.memory.budget;
    let disk = &node.services.disk;
    apart.spawn(heap::trim_regularly(budget, Arc::clone(disk)));
    node.watch_over_others(apart.handle());
    node.enter_static_quorum(apart.handle()).await;
    if node.waits_for_admission() {
        readiness.starting("waiting to be added to the metadata quorum");
        tracing::info!(
            "this node waits until it is added to the metadata quorum. To give it a vote, run \
             kafka-metadata-quorum.sh add-controller with its configuration"
        );
    }
    if node.waits_for_operator() {
        node.wait_until_admitted().await;
    }
    node.follow_quorum(controller_address, apart.handle()).await;
    if node.services.config.is_controller_only() {
        readiness.starting("catching up with the metadata quorum");
        return node
            .join_as_controller(|reason| readiness.starting(reason))
            .await;
    }
    readiness.starting("opening the logs and registering with the controller");
    let joining = node.join(addresses, replication.handle());
    if node.services.config.quorum == QuorumRole::Alone {
        joining.await?;
    } else {
        refusing_clients(listeners, joining).await?;
    }
    // The operator takes the word "unfences" as the sign that this process has registered.
    readiness.starting("waiting until the controller unfences this broker");
    node.live(apart.handle());
    node.may_serve().await?;
    let tier = &node.services.tier;
    tier.wait_until_open(|why| readiness.starting(why)).await;
    Ok(())
}

fn observed(
    node: &Node,
    ports: &ClientPorts,
    readiness: &Arc<Readiness>,
    runtime: &Runtime,
    began: Instant,
) -> Arc<Observed> {
    Arc::new(Observed {
        services: Arc::clone(&node.services),
        dir: Arc::clone(&node.dir),
        quorum: node.services.metadata.health().clone(),
        network: Arc::clone(&ports.network),
        dialler: node.dialler.clone(),
        heartbeats: Arc::clone(&node.heartbeats),
        readiness: Arc::clone(readiness),
        watchdog: monitor::watchdog(&node.services, &ports.network, readiness, runtime.handle()),
        addresses: ports.addresses.subscribe(),
        console: Mutex::default(),
        file_check: Arc::default(),
        earlier_totals: Arc::default(),
        began,
    })
}

/// The address for other controllers; empty if there is no listener for them.
fn controller_address(config: &Config, port: Option<&Listener>) -> io::Result<String> {
    let (Some(configured), Some(port)) = (&config.listeners.controller, port) else {
        return Ok(String::new());
    };
    let bound = port.local_address()?.port();
    Ok(configured.advertised_on(bound).to_string())
}

/// The bound and the advertised addresses of each listener, and the address for other controllers.
fn addresses(
    config: &Config,
    listeners: &[Listener],
    controller: Option<&Listener>,
) -> io::Result<(Vec<ListenerAddress>, String)> {
    let each = config
        .listeners
        .open
        .iter()
        .zip(listeners)
        .map(|(configured, listener)| {
            let bound = listener.local_address()?;
            let advertised = configured.advertised_on(bound.port());
            Ok(ListenerAddress {
                name: configured.name.clone(),
                bound,
                advertised,
            })
        });
    let addresses = each.collect::<io::Result<_>>()?;
    Ok((addresses, controller_address(config, controller)?))
}

/// Logs that the broker is ready.
fn announce(dir: &LogDir, addresses: &[ListenerAddress], controller: &str, began: Instant) {
    let mut shown: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    if shown.is_empty() {
        shown.push(format!("controller on {controller}"));
    }
    tracing::info!(
        "ready after {} ms: {}, data in {}, pid {}",
        began.elapsed().as_millis(),
        shown.join(", "),
        dir.path().display(),
        std::process::id()
    );
}
