//! Listening sockets. They are bound first at startup, and accept once everything else is open.
//!
//! Meanwhile clients wait in the kernel's backlog, so early clients are not refused. In a cluster
//! that wait is short, because other brokers can serve them.
//!
//! **Invariant:** the accept loop never spins or ends, however many clients connect. It pauses when
//! it runs out of descriptors, and closes new connections above the connection limits.

use std::{
    io,
    net::{Shutdown, SocketAddr},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use rustix::io::Errno;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    api::context::ConnectionInfo,
    network::{
        Network,
        connection::Connection,
        connection_limits::Arrival,
        gate::{Admitted, Gate},
    },
    telemetry::metrics::Refusal,
};

/// How long accepting pauses when the process or the machine is out of descriptors or memory.
const PAUSE: Duration = Duration::from_millis(200);

/// A bound socket that does not accept connections yet.
#[derive(Debug)]
pub(crate) struct Listener {
    name: Arc<str>,
    pub(crate) gate: Arc<Gate>,
    socket: TcpListener,
    backlog: u32,
    send_buffer_bytes: Option<u32>,
    receive_buffer_bytes: Option<u32>,
}

impl Listener {
    /// Binds `address` for the listener called `name`. Clients have to pass `gate`.
    pub(crate) fn bind(
        name: &str,
        gate: &Arc<Gate>,
        address: SocketAddr,
        config: &odradek_config::Network,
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
            backlog: config.listen_backlog,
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

    /// Lets the kernel refuse connections until `end`, as for a dead process. Only then does every
    /// client look for other leaders: franz-go takes a connection that is closed at once for a
    /// wrong configuration, and fails its records.
    pub(crate) async fn refuse_until(&mut self, end: impl Future) {
        let address = self.local_address();
        let address = address.and_then(|it| {
            SockRef::from(&self.socket)
                .shutdown(Shutdown::Read)
                .map(|()| it)
        });
        end.await;
        let Ok(address) = address else { return };
        while let Err(error) = self.listen_again(address) {
            tracing::error!("cannot open the listener {} again: {error}", self.name);
            tokio::time::sleep(10 * PAUSE).await;
        }
    }

    fn listen_again(&mut self, address: SocketAddr) -> io::Result<()> {
        // The runtime remembers the old descriptor as closed.
        let socket = SockRef::from(&self.socket).try_clone()?;
        // Linux has released the port only if it had chosen that port itself.
        match socket.bind(&address.into()) {
            Err(error) if error.kind() != io::ErrorKind::InvalidInput => return Err(error),
            _ => socket.listen(self.backlog.cast_signed())?,
        }
        self.socket = TcpListener::from_std(socket.into())?;
        Ok(())
    }

    /// Accepts connections until `closing` is cancelled, which also ends them. Each is served by a
    /// task in `tasks`.
    pub(crate) async fn accept(
        mut self,
        network: Arc<Network>,
        tasks: TaskTracker,
        closing: CancellationToken,
    ) {
        tasks.spawn(Arc::clone(&self.gate).follow_files(
            Arc::clone(&self.name),
            Arc::clone(&network.services.disk),
            Arc::clone(&network.services.metrics),
            closing.clone(),
        ));
        tasks.spawn(Arc::clone(&self.gate).follow_token_keys(
            Arc::clone(&self.name),
            Arc::clone(&network.services),
            closing.clone(),
        ));
        let staleness = &network.services.staleness;
        let is_for_clients = network.broker_threads.is_some();
        let accepting = async {
            loop {
                tokio::select! {
                    () = self.admit_all(&network, &tasks, &closing) => {}
                    () = staleness.refuses_connections(true), if is_for_clients => {}
                }
                self.refuse_until(staleness.refuses_connections(false))
                    .await;
            }
        };
        closing.run_until_cancelled(accepting).await;
    }

    /// Runs until it is dropped.
    async fn admit_all(
        &self,
        network: &Arc<Network>,
        tasks: &TaskTracker,
        closing: &CancellationToken,
    ) {
        loop {
            match self.socket.accept().await {
                Ok(client) => {
                    // The next clients wait in the kernel's queue, where they cost nothing.
                    network.keep_creation_rate(&self.name).await;
                    self.admit(client, network, tasks, closing.clone());
                }
                Err(error) => survive(network, &error).await,
            }
        }
    }

    fn admit(
        &self,
        (socket, peer): (TcpStream, SocketAddr),
        network: &Arc<Network>,
        tasks: &TaskTracker,
        closing: CancellationToken,
    ) {
        let config = network.services.replicas.live_config().now();
        let arrival = Arrival {
            ip: peer.ip().to_canonical(),
            audience: network.audience(&self.name),
            is_encrypted: self.gate.is_encrypted(),
        };
        let admission = match network.limits.admit(arrival, &config) {
            Ok(admission) => admission,
            Err(limit) => return network.refuse(peer, limit),
        };
        if let Err(error) = self.set_options(&socket) {
            tracing::debug!(%peer, "set socket options: {error}");
        }
        let id = network.next_id.fetch_add(1, Ordering::Relaxed);
        let open = network.services.metrics.connections(&self.name);
        open.inc();
        let gate = Arc::clone(&self.gate);
        let listener = Arc::clone(&self.name);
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
                limit = admission.expired() => {
                    network.refuse(peer, limit);
                    None
                }
            };
            match admitted {
                Some(Ok(admitted)) => {
                    let Admitted {
                        transport,
                        principal,
                        sasl,
                        place,
                        chain,
                    } = admitted;
                    let info = ConnectionInfo::new(id, peer, listener, principal, sasl);
                    network.record_mtls(&info);
                    let connection = Connection::new(network, info, transport, place, admission);
                    let connection = Box::new(connection);
                    match chain {
                        Some(chain) => Box::pin(connection.serve_mtls(chain, closing)).await,
                        None => connection.serve(closing).await,
                    }
                }
                Some(Err(error)) => network.not_admitted(&error, peer, &listener),
                None => {}
            }
            open.dec();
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

/// Deals with an error of `accept`. An aborted connection needs nothing. Other errors could
/// come again at once, so they get a pause.
async fn survive(network: &Network, error: &io::Error) {
    const EXHAUSTED: [Errno; 4] = [Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM];
    if !Errno::from_io_error(error).is_some_and(|errno| EXHAUSTED.contains(&errno)) {
        tracing::debug!("accept a connection: {error}");
        if error.kind() != io::ErrorKind::ConnectionAborted {
            tokio::time::sleep(PAUSE).await;
        }
        return;
    }
    network
        .services
        .metrics
        .connection_refused(Refusal::NoDescriptor);
    if let Some(left_out) = network.refusals.permit() {
        tracing::error!(
            "cannot accept connections: {error}; raise the limit on open files{left_out}"
        );
    }
    tokio::time::sleep(PAUSE).await;
}
