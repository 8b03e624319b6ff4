//! Binds the ports of a [prepared](crate::preparation) config, and checks the log directory.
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
    listeners::Address,
    problem::{Problem, Problems},
    quorum::QuorumRole,
};
use odradek_security::tls::server::ServerTls;
use odradek_storage::{
    disk::{Disk, RealDisk},
    log_dir::{self, LOCK_FILE, PartitionDir},
};
use rustix::fs::Access;

use crate::{
    authentication::certificates::Renewed,
    network::{gate::Gate, listener::Listener},
    peer::security::PeerSecurity,
    preparation::{self, Https, Protection, Stores},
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
    pub(crate) peers: PeerSecurity,
}

/// The bound port of the web console.
#[derive(Debug)]
pub(crate) struct ConsolePort {
    pub(crate) socket: TcpListener,
    /// `None` without `console.ssl.enable`.
    pub(crate) tls: Option<Arc<Renewed<ServerTls>>>,
}

/// Reads all files, binds all ports and checks the log directory. Call it inside a tokio runtime.
pub(crate) fn check(config: &Config) -> Result<Ports, Problems> {
    let mut prepared = preparation::prepare(config, None);
    let mut problems: Vec<_> = prepared.problems().cloned().collect();
    let mut bind = |listener: &odradek_config::listeners::Listener| {
        let protection = prepared.listeners.remove(&listener.name)?.ok()?;
        bind_listener(config, listener, protection)
            .map_err(|problem| problems.push(problem))
            .ok()
    };
    let listeners: Vec<_> = config.listeners.open.iter().filter_map(&mut bind).collect();
    let controller = config.listeners.controller.as_ref().and_then(&mut bind);
    let admin_tls = prepared.admin_token.and(prepared.admin_tls).ok();
    let admin = admin_port(config, admin_tls, &mut problems).map(Arc::new);
    // The console comes last, so that its default takes no port from the others.
    let console = console_port(config, prepared.console_tls.ok(), &mut problems);
    problems.extend(directory_problem(config));
    problems.extend(role_problem(config));
    match (prepared.stores, prepared.peers) {
        (Ok(stores), Ok(peers)) if problems.is_empty() => Ok(Ports {
            listeners,
            controller,
            admin,
            console,
            stores,
            peers,
        }),
        _ => Err(Problems(problems)),
    }
}

/// Blocks. Call it inside a tokio runtime.
pub(crate) fn bind_listener(
    config: &Config,
    listener: &odradek_config::listeners::Listener,
    protection: Protection,
) -> Result<Listener, Problem> {
    let gate = Arc::new(Gate::new(protection));
    let bind = |address| Listener::bind(&listener.name, &gate, address, &config.network);
    bind_any(&listener.bind, bind)
        .map_err(|error| port_problem(config, "listeners", &listener.bind, &error))
}

/// Binds the admin port, and reads its token. `None` if the port is switched off, or has a problem.
/// `tls` is `None` if its files have one.
fn admin_port(
    config: &Config,
    tls: Option<Https>,
    problems: &mut Vec<Problem>,
) -> Option<AdminPort> {
    let address = config.admin_listener.as_ref()?;
    let socket = bind_any(address, TcpListener::bind)
        .map_err(|error| problems.push(port_problem(config, "admin.listener", address, &error)));
    let tls = tls?;
    let bound = socket.as_ref().ok().and_then(|it| it.local_addr().ok());
    let is_loopback = bound.is_some_and(|bound| bound.ip().is_loopback());
    let permission = Permission::new(config.admin_token_file.as_ref(), is_loopback)
        .map_err(|error| problems.push(preparation::token_problem(config, &error)));
    Some(AdminPort {
        socket: socket.ok()?,
        tls,
        permission: permission.ok()?,
        is_private: config.is_admin_port_private(),
        local_name: (is_loopback && !config.allows_anonymous_admins())
            .then(|| address.host.clone()),
    })
}

/// Binds the port of the console. Only a port that the configuration names can be a problem.
fn console_port(
    config: &Config,
    tls: Option<Https>,
    problems: &mut Vec<Problem>,
) -> Option<ConsolePort> {
    let console = config.console.as_ref()?;
    let socket = if let Some(address) = &console.listener {
        let add = |error| problems.push(port_problem(config, "console.listener", address, &error));
        bind_any(address, TcpListener::bind).map_err(add).ok()
    } else {
        let mut ports = CONSOLE_PORTS.chain([0]);
        ports.find_map(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok())
    };
    Some(ConsolePort {
        socket: socket?,
        tls: tls?.map(Arc::new),
    })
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

/// Checks that the log directory can be used or created.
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
            format!(
                "{shown} is a log directory of Apache Kafka, whose metadata has another format"
            ),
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
                    "check that its volume is mounted. For a new folder, run kafka-storage.sh \
                     format with the cluster's id first: with --initial-controllers in a new \
                     cluster, otherwise with --no-initial-controllers",
                );
            }
            QuorumRole::Follower(_) => {
                return problem(
                    format!(
                        "{shown} is not formatted, and a broker that does not vote cannot start a \
                         new cluster"
                    ),
                    "check that its volume is mounted. For a new folder, run kafka-storage.sh \
                     format with the cluster's id first",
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
