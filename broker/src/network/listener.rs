//! Listening sockets. They are bound first at startup, and accept once everything else is open.
//!
//! Meanwhile clients wait in the kernel's backlog, so early clients are not refused.
//!
//! **Invariant:** the accept loop never spins or ends, however many clients connect. It pauses when
//! it runs out of descriptors, and closes new connections above the connection limits.

use std::{
    collections::HashMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rustix::io::Errno;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    api::context::ConnectionInfo,
    config::{self, dynamic::LiveConfig},
    network::{
        Network,
        connection::Connection,
        gate::{Admitted, Gate},
    },
    telemetry::{
        log_limiter::LogLimiter,
        metrics::{Metrics, Refusal},
    },
};

/// How long accepting pauses when the process or the machine is out of descriptors or memory.
const PAUSE: Duration = Duration::from_millis(200);

/// A bound socket that does not accept connections yet.
#[derive(Debug)]
pub(crate) struct Listener {
    name: Arc<str>,
    pub(crate) gate: Arc<Gate>,
    socket: TcpListener,
    send_buffer_bytes: Option<u32>,
    receive_buffer_bytes: Option<u32>,
}

/// Counts connections, over all listeners and by address.
#[derive(Debug)]
pub(crate) struct ConnectionLimits {
    /// `max.connections` and `max.connections.per.ip`, which may change.
    config: Arc<LiveConfig>,
    /// The number of connections that the process has descriptors for.
    descriptors: usize,
    open: Mutex<Open>,
    next_id: AtomicU64,
    metrics: Arc<Metrics>,
    /// Limits the log lines about refused connections and about running out of descriptors.
    complaints: LogLimiter,
}

#[derive(Debug, Default)]
struct Open {
    total: usize,
    by_ip: HashMap<IpAddr, usize>,
}

/// One connection's slot within the connection limits. Dropping it frees the slot.
#[derive(Debug)]
struct Slot {
    limits: Arc<ConnectionLimits>,
    ip: IpAddr,
}

impl Listener {
    /// Binds `address` for the listener called `name`. Clients have to pass `gate`.
    pub(crate) fn bind(
        name: &str,
        gate: &Arc<Gate>,
        address: SocketAddr,
        config: &config::Network,
    ) -> io::Result<Self> {
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        }?;
        // A restart must not wait for the previous process's connections in `TIME_WAIT`.
        socket.set_reuseaddr(true)?;
        if let Some(bytes) = config.receive_buffer_bytes {
            // Accepted sockets inherit it, and it must be known before the first handshake.
            socket.set_recv_buffer_size(bytes)?;
        }
        socket.bind(address)?;
        Ok(Self {
            name: name.into(),
            gate: Arc::clone(gate),
            socket: socket.listen(config.listen_backlog)?,
            send_buffer_bytes: config.send_buffer_bytes,
            receive_buffer_bytes: config.receive_buffer_bytes,
        })
    }

    /// Moves the listener to the current runtime. It no longer needs the runtime that bound it.
    pub(crate) fn move_here(self) -> io::Result<Self> {
        let socket = TcpListener::from_std(self.socket.into_std()?)?;
        Ok(Self { socket, ..self })
    }

    /// The bound address. It has the real port if port 0 was requested.
    pub(crate) fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Accepts connections until `closing` is cancelled, which also ends them. Each is served by a
    /// task in `tasks`.
    pub(crate) async fn accept(
        self,
        network: Arc<Network>,
        limits: Arc<ConnectionLimits>,
        tasks: TaskTracker,
        closing: CancellationToken,
    ) {
        tasks.spawn(Arc::clone(&self.gate).follow_files(
            Arc::clone(&self.name),
            Arc::clone(&network.resources.disk),
            Arc::clone(&limits.metrics),
            closing.clone(),
        ));
        let disk = Arc::clone(&network.resources.disk);
        tasks.spawn(Arc::clone(&self.gate).follow_token_keys(disk, closing.clone()));
        let next = || async {
            let accepted = self.socket.accept().await?;
            // The clients behind this one wait in the kernel's queue, where they cost nothing.
            network.keep_creation_rate(&self.name).await;
            io::Result::Ok(accepted)
        };
        while let Some(accepted) = closing.run_until_cancelled(next()).await {
            match accepted {
                Ok(client) => self.admit(client, &network, &limits, &tasks, closing.clone()),
                Err(error) => limits.survive(&error).await,
            }
        }
    }

    fn admit(
        &self,
        (socket, peer): (TcpStream, SocketAddr),
        network: &Arc<Network>,
        limits: &Arc<ConnectionLimits>,
        tasks: &TaskTracker,
        closing: CancellationToken,
    ) {
        let Some(slot) = limits.admit(peer.ip().to_canonical()) else {
            return;
        };
        if let Err(error) = self.set_options(&socket) {
            tracing::debug!(%peer, "set socket options: {error}");
        }
        let id = limits.next_id.fetch_add(1, Ordering::Relaxed);
        let open = limits.metrics.connections(&self.name);
        open.inc();
        let (gate, listener) = (Arc::clone(&self.gate), Arc::clone(&self.name));
        let network = Arc::clone(network);
        tasks.spawn(async move {
            let admitting = async {
                if !network.is_within_connection_quota(peer, &listener).await {
                    return None;
                }
                Some(gate.let_in(socket, peer.ip(), &network.newcomers).await)
            };
            let admitted = tokio::select! {
                biased; // First of all, stop.
                () = closing.cancelled() => None,
                admitted = admitting => admitted,
            };
            match admitted {
                Some(Ok(admitted)) => {
                    let Admitted {
                        transport,
                        principal,
                        sasl,
                        place,
                    } = admitted;
                    let info = ConnectionInfo::new(id, peer, listener, principal, sasl);
                    Connection::new(network, info, transport, place)
                        .serve(&closing)
                        .await;
                }
                Some(Err(error)) => network.not_admitted(&error, peer, &listener),
                None => {}
            }
            open.dec();
            drop(slot);
        });
    }

    fn set_options(&self, socket: &TcpStream) -> io::Result<()> {
        socket.set_nodelay(true)?;
        if let Some(bytes) = self.send_buffer_bytes {
            rustix::net::sockopt::set_socket_send_buffer_size(socket, bytes as usize)?;
        }
        if let Some(bytes) = self.receive_buffer_bytes {
            rustix::net::sockopt::set_socket_recv_buffer_size(socket, bytes as usize)?;
        }
        Ok(())
    }
}

impl ConnectionLimits {
    /// Starts without connections. The process has descriptors for `descriptors` connections.
    pub(crate) fn new(
        config: Arc<LiveConfig>,
        descriptors: usize,
        metrics: Arc<Metrics>,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            descriptors,
            open: Mutex::default(),
            next_id: AtomicU64::new(0),
            metrics,
            complaints: LogLimiter::default(),
        })
    }

    fn admit(self: &Arc<Self>, ip: IpAddr) -> Option<Slot> {
        let config = self.config.now();
        let mut open = self.open.lock();
        let from_ip = open.by_ip.get(&ip).copied().unwrap_or_default();
        let connections_max = config.network.connections_max.min(self.descriptors);
        let (limit, refusal) = if connections_max <= open.total {
            (
                "max.connections, or the limit on open files,",
                Refusal::TooMany,
            )
        } else if config.network.connections_per_ip_max <= from_ip {
            ("max.connections.per.ip", Refusal::TooManyFromOneAddress)
        } else {
            open.total += 1;
            open.by_ip.insert(ip, from_ip + 1);
            return Some(Slot {
                limits: Arc::clone(self),
                ip,
            });
        };
        let total = open.total;
        drop(open);
        self.metrics.connection_refused(refusal);
        if let Some(left_out) = self.complaints.permit() {
            tracing::warn!(
                %ip,
                open = total,
                "refused a connection: {limit} is reached{left_out}"
            );
        }
        None
    }

    /// Deals with an error of `accept`. An aborted connection needs nothing. Other errors could
    /// come again at once, so they get a pause.
    async fn survive(&self, error: &io::Error) {
        const EXHAUSTED: [Errno; 4] = [Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM];
        if !Errno::from_io_error(error).is_some_and(|errno| EXHAUSTED.contains(&errno)) {
            tracing::debug!("accept a connection: {error}");
            if error.kind() != io::ErrorKind::ConnectionAborted {
                tokio::time::sleep(PAUSE).await;
            }
            return;
        }
        self.metrics.connection_refused(Refusal::NoDescriptor);
        if let Some(left_out) = self.complaints.permit() {
            tracing::error!(
                "cannot accept connections: {error}; raise the limit on open files{left_out}"
            );
        }
        tokio::time::sleep(PAUSE).await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut open = self.limits.open.lock();
        open.total -= 1;
        if let Some(from_ip) = open.by_ip.get_mut(&self.ip) {
            *from_ip -= 1;
            if *from_ip == 0 {
                open.by_ip.remove(&self.ip);
            }
        }
    }
}
