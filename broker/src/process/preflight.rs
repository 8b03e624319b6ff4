//! Checks the ports, the data folder and the credentials of the bucket before the start.
//!
//! **Invariant:** this module creates and changes no file. It finds all problems together, so that
//! they can be solved before the next start. The ports stay bound, so that no other process can
//! take them.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs},
    ops::Range,
    path::Path,
    sync::Arc,
};

use odradek_config::{
    Config,
    console::CONSOLE_LISTENER,
    listeners::Address,
    problem::{Problem, Problems},
    quorum::QuorumRole,
    security::ADMIN_LISTENER,
};
use odradek_security::tls::{
    TlsError, TlsSettings,
    crl::{self, SetupError},
    server::{ClientAuth, ServerTls},
};
use odradek_storage::{
    disk::{Disk, RealDisk},
    log_dir::{self, LOCK_FILE, PartitionDir},
};
use odradek_tier::store::Store;
use rustix::fs::Access;

use crate::{
    authentication::certificates::Renewed,
    diagnostics::error_chain::ErrorChain,
    network::{gate::Gate, listener::Listener},
    telemetry::{admin_port::AdminPort, permission::Permission},
};

/// The ports that a console tries without `console.listener`. They are far from 9092 and 9644,
/// whose neighbours people choose for a second broker.
const CONSOLE_PORTS: Range<u16> = 9580..9590;

/// The ports of one broker, bound.
#[derive(Debug)]
pub(crate) struct Ports {
    /// For clients, in the order of the configuration. They do not accept connections yet.
    pub(crate) listeners: Vec<Listener>,
    /// For other controllers, if there is a listener for them.
    pub(crate) controller: Option<Listener>,
    /// `None` when it is switched off.
    pub(crate) admin: Option<Arc<AdminPort>>,
    /// `None` when it is switched off.
    pub(crate) console: Option<ConsolePort>,
    pub(crate) stores: Stores,
}

/// The clients for `tier.url` and for the relay. They have sent no request yet.
pub(crate) type Stores = [Option<Arc<dyn Store>>; 2];

/// The bound port of the web console.
#[derive(Debug)]
pub(crate) struct ConsolePort {
    pub(crate) socket: TcpListener,
    /// `None` without `console.ssl.enable`.
    pub(crate) tls: Option<Arc<Renewed<ServerTls>>>,
}

/// Binds all ports and checks the data folder. Call it inside a tokio runtime.
pub(crate) fn check(config: &Config) -> Result<Ports, Problems> {
    let mut problems = Vec::new();
    let mut bind = |listener: &odradek_config::listeners::Listener| {
        open_listener(config, listener)
            .map_err(|problem| problems.push(problem))
            .ok()
    };
    let listeners: Vec<_> = config.listeners.open.iter().filter_map(&mut bind).collect();
    let controller = config.listeners.controller.as_ref().and_then(&mut bind);
    let admin = admin_port(config, &mut problems).map(Arc::new);
    // The console comes last, so that its default takes no port from the others.
    let console = console_port(config, &mut problems);
    problems.extend(directory_problem(config));
    problems.extend(role_problem(config));
    let stores = open_stores(config).map_err(|problem| problems.push(problem));
    if problems.is_empty() {
        Ok(Ports {
            listeners,
            controller,
            admin,
            console,
            stores: stores.unwrap_or_default(),
        })
    } else {
        Err(Problems(problems))
    }
}

/// Reads the keys and the certificates for the bucket.
#[cfg(feature = "process")]
fn open_stores(config: &Config) -> Result<Stores, Problem> {
    let open = |settings: Option<_>| {
        let opened = settings
            .map(odradek_tier::cloud::CloudStore::open)
            .transpose();
        let store =
            opened.map_err(|error| odradek_config::tier::problem(&config.settings, error))?;
        Ok::<_, Problem>(store.map(|it| Arc::new(it) as _))
    };
    Ok([
        open(config.tier.store.as_ref())?,
        open(config.relay.store.as_ref())?,
    ])
}

/// The simulation brings its own store.
#[cfg(not(feature = "process"))]
fn open_stores(_: &Config) -> Result<Stores, Problem> {
    Ok([None, None])
}

/// Reads the certificates of a listener, and binds its port. Blocks. Call it inside a tokio
/// runtime.
pub(crate) fn open_listener(
    config: &Config,
    listener: &odradek_config::listeners::Listener,
) -> Result<Listener, Problem> {
    let gate = Gate::open(&config.security[&listener.name]);
    let gate = Arc::new(gate.map_err(|error| gate_problem(config, &listener.name, &error))?);
    if config
        .listeners_between_nodes()
        .any(|it| it == listener.name)
        && let Some(refused) = gate.refusal_of_own_certificate()
    {
        let name = &listener.name;
        let what = format!("the listener {name} would lock the other nodes out: {refused}");
        let remedy = "add a current CRL of the brokers' CA, or give the brokers a listener \
                      without CRLs";
        return Err(config.settings.problem(crl::KEY, what, remedy));
    }
    let bind = |address| Listener::bind(&listener.name, &gate, address, &config.network);
    bind_any(&listener.bind, bind)
        .map_err(|error| port_problem(config, "listeners", &listener.bind, &error))
}

/// Binds the admin port, and reads its certificate and its token. `None` if the port is switched
/// off, or a problem was added.
fn admin_port(config: &Config, problems: &mut Vec<Problem>) -> Option<AdminPort> {
    let address = config.admin_listener.as_ref()?;
    let socket = bind_any(address, TcpListener::bind)
        .map_err(|error| problems.push(port_problem(config, "admin.listener", address, &error)));
    let tls = open_https(config, ADMIN_LISTENER, config.admin_tls.clone());
    let tls = tls.map_err(|problem| problems.push(problem));
    let bound = socket.as_ref().ok().and_then(|it| it.local_addr().ok());
    let is_loopback = bound.is_some_and(|bound| bound.ip().is_loopback());
    let permission = Permission::new(config.admin_token_file.as_ref(), is_loopback);
    let permission = permission.map_err(|error| {
        let key = "admin.token.file";
        let remedy = "write a secret into that file";
        problems.push(config.settings.problem(key, error.to_string(), remedy));
    });
    Some(AdminPort {
        socket: socket.ok()?,
        tls: tls.ok()?,
        permission: permission.ok()?,
        is_private: config.is_admin_port_private(),
        local_name: (is_loopback && !config.allows_anonymous_admins())
            .then(|| address.host.clone()),
    })
}

/// Binds the port of the console, and reads its certificate. Only a port that the configuration
/// names can be a problem.
fn console_port(config: &Config, problems: &mut Vec<Problem>) -> Option<ConsolePort> {
    let console = config.console.as_ref()?;
    let socket = if let Some(address) = &console.listener {
        let add = |error| problems.push(port_problem(config, "console.listener", address, &error));
        bind_any(address, TcpListener::bind).map_err(add).ok()
    } else {
        let mut ports = CONSOLE_PORTS.chain([0]);
        ports.find_map(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok())
    };
    let tls = open_https(config, CONSOLE_LISTENER, console.tls.clone());
    let tls = tls.map_err(|problem| problems.push(problem));
    Some(ConsolePort {
        socket: socket?,
        tls: tls.ok()?.map(Arc::new),
    })
}

/// Reads the certificate of the HTTP port `name`, if the port has one.
fn open_https(
    config: &Config,
    name: &str,
    settings: Option<TlsSettings>,
) -> Result<Option<Renewed<ServerTls>>, Problem> {
    let open = |settings| Renewed::open(settings, |settings| settings.server(ClientAuth::None));
    let tls = settings.map(open).transpose();
    tls.map_err(|error| tls_problem(config, name, &error))
}

/// Binds the first address of `address` that works. A host name may have several addresses, and
/// this machine may not support the protocol of some.
fn bind_any<T>(address: &Address, bind: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    let every_interface = ["::", "0.0.0.0"];
    let hosts = if address.host.is_empty() {
        &every_interface[..]
    } else {
        &[address.host.as_str()][..]
    };
    let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for host in hosts {
        let mut found = match (*host, address.port).to_socket_addrs() {
            Ok(found) => found.collect::<Vec<_>>(),
            Err(error) => {
                failure = error;
                continue;
            }
        };
        // Most clients of `localhost` try IPv4 first, or only IPv4.
        found.sort_by_key(SocketAddr::is_ipv6);
        for candidate in found {
            match bind(candidate) {
                Ok(bound) => return Ok(bound),
                // This error helps the user more than those of the other addresses.
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
                Err(error) => failure = error,
            }
        }
    }
    Err(failure)
}

fn gate_problem(config: &Config, listener: &str, error: &SetupError) -> Problem {
    if let SetupError::Tls(error) = error {
        return tls_problem(config, listener, error);
    }
    let what = format!("for the listener {listener}: {error}");
    let remedy = "see \"Revocation lists\" in docs/operations/security.md";
    config.settings.problem(crl::KEY, what, remedy)
}

fn tls_problem(config: &Config, listener: &str, error: &TlsError) -> Problem {
    let key = match error {
        TlsError::NoTruststore | TlsError::NoRoots => "ssl.truststore.location",
        _ => "ssl.keystore.location",
    };
    let what = format!("for the listener {listener}: {}", ErrorChain(error));
    let remedy = "docs/operations/security.md shows how to make certificates";
    config.settings.problem(key, what, remedy)
}

fn port_problem(config: &Config, key: &str, address: &Address, error: &io::Error) -> Problem {
    let (what, remedy) = match error.kind() {
        io::ErrorKind::AddrInUse => (
            format!("{address} is in use by another process"),
            "stop that process or choose another port",
        ),
        io::ErrorKind::PermissionDenied => (
            format!("this user has no permission to listen on {address}"),
            "choose a port above 1023",
        ),
        io::ErrorKind::AddrNotAvailable => (
            format!("{address} is not an address of this machine"),
            "use an address of this machine, or leave the host empty to listen on all addresses",
        ),
        _ => (
            format!("cannot listen on {address} ({error})"),
            "check the host and the port",
        ),
    };
    config.settings.problem(key, what, remedy)
}

/// Checks that the data folder can be used or created.
fn directory_problem(config: &Config) -> Option<Problem> {
    let directory = &config.storage.directory;
    let problem = |what, remedy| Some(config.settings.problem("log.dirs", what, remedy));
    let shown = directory.display();
    // The working directory is the last ancestor of a relative path.
    let anchored = Path::new(".").join(directory);
    let Some(existing) = anchored.ancestors().find(|path| path.exists()) else {
        return problem(
            format!("{shown} cannot be created"),
            "use another directory",
        );
    };
    if !existing.is_dir() {
        return problem(
            format!("{} is not a directory", existing.display()),
            "use another directory",
        );
    }
    if rustix::fs::access(existing, Access::WRITE_OK | Access::EXEC_OK).is_err() {
        let uid = rustix::process::getuid().as_raw();
        let existing = existing.display();
        return problem(
            format!("this user (UID {uid}) has no permission to write to {existing}"),
            "give it to that UID with chown (for a bind mount, on the host), or use another \
             directory",
        );
    }
    let of_kafka = ["__cluster_metadata-0", "bootstrap.checkpoint"];
    if of_kafka.iter().any(|name| directory.join(name).exists()) {
        return problem(
            format!("{shown} is a data folder of Apache Kafka, whose metadata has another format"),
            "use an empty folder or a new volume, and move the records as docs/from-kafka.md \
             describes",
        );
    }
    if !config.admin_bootstrap && !log_dir::is_formatted(&RealDisk, directory) {
        match &config.quorum {
            QuorumRole::Alone => {}
            QuorumRole::WithPeers => {
                return problem(
                    format!(
                        "{shown} is not formatted, and the quorum of this node has other voters \
                         (meta.properties is missing)"
                    ),
                    "check that its volume is mounted. For a new folder, run kafka-storage.sh format \
                     with the cluster's id first: with --initial-controllers in a new cluster, \
                     otherwise with --no-initial-controllers",
                );
            }
            QuorumRole::Follower(_) => {
                return problem(
                    format!(
                        "{shown} is not formatted, and a broker that does not vote cannot start a \
                         new cluster"
                    ),
                    "check that its volume is mounted. For a new folder, run kafka-storage.sh format \
                     with the cluster's id first",
                );
            }
        }
    }
    if is_locked(directory) {
        return problem(
            format!("{shown} is in use by another broker"),
            "stop that broker or use another directory",
        );
    }
    None
}

/// Refuses to make a broker with partitions a controller-only node. They would be offline.
fn role_problem(config: &Config) -> Option<Problem> {
    let directory = config
        .is_controller_only()
        .then_some(&config.storage.directory)?;
    let mut folders = log_dir::partition_dirs(&RealDisk, directory)
        .ok()?
        .into_iter();
    let partition = folders.find_map(|folder| match folder {
        PartitionDir::Live(partition) => Some(partition),
        PartitionDir::Deleted(_) | PartitionDir::Stray(_) => None,
    })?;
    let what = format!(
        "{} has partitions, such as {partition}, which only a broker serves",
        directory.display()
    );
    let remedy = "keep the broker role until `odradek broker remove` has moved them away, or \
                  start the controller with a new node.id on an empty folder";
    Some(config.settings.problem("process.roles", what, remedy))
}

/// Whether another process holds the directory's lock. Does not create the lock's file.
fn is_locked(directory: &Path) -> bool {
    let lock = directory.join(LOCK_FILE);
    lock.exists() && matches!(RealDisk.lock(&lock), Ok(None))
}
