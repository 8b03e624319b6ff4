//! The socket of the admin port: connections, TLS, and the check of each request before its route.
//!
//! With `admin.ssl.enable` the port tells HTTPS from HTTP by the first byte. Plain HTTP then serves
//! only [`OPEN_PATHS`], so probes and scrapers need no CA.
//!
//! **Invariant:** a new path is protected unless it is added to [`OPEN_PATHS`].
//! **Invariant:** idle connections cannot keep a probe out: a new connection evicts an old one.

use std::{
    convert::Infallible,
    io,
    net::{SocketAddr, TcpListener as StdListener},
    sync::Arc,
    time::Duration,
};

use axum::{
    Router,
    http::{HeaderMap, Request, StatusCode, header},
    response::{IntoResponse, Response},
};
use hyper::{
    body::Incoming,
    server::conn::http1,
    service::{Service as _, service_fn},
};
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use odradek_admin_api::CLUSTER_ID_HEADER;
use odradek_security::tls::server::ServerTls;
use prometheus_client::metrics::gauge::Gauge;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{interval, sleep},
};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::{
    admin_audit,
    permission::{Permission, host_name, is_loopback},
};
use crate::audit::AuditLog;
use crate::authentication::{
    certificates::{LOOK_INTERVAL, Renewed},
    newcomers::Newcomers,
};

/// The paths that need neither TLS nor the token.
const OPEN_PATHS: [&str; 3] = ["/livez", "/readyz", "/metrics"];

/// The paths among them that show no names.
const PROBES: [&str; 2] = ["/livez", "/readyz"];

/// The most connections at the same time. Probes, a scraper and a few people need fewer.
const CONNECTIONS_MAX: usize = 64;

/// A connection is closed after this time, whatever it does.
const CONNECTION_TIME_MAX: Duration = Duration::from_mins(1);

/// The pause after a failed accept. Without a free descriptor the next one would fail at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(250);

/// The first byte of every TLS connection: the record type "handshake" (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 22;

/// The bound admin port with its protection.
#[derive(Debug)]
pub(crate) struct AdminPort {
    pub(crate) socket: StdListener,
    /// `None` without `admin.ssl.enable`.
    pub(crate) tls: Option<Renewed<ServerTls>>,
    pub(crate) permission: Permission,
    /// Whether reading needs the token too. It does if clients log in, or have ACLs.
    pub(crate) is_private: bool,
    /// The configured host of a port on loopback, which serves no other name of this machine.
    pub(crate) local_name: Option<String>,
}

/// The content of the port. A node that waits for its cluster serves other routes than a broker.
#[derive(Debug, Default)]
pub(crate) struct Site {
    pub(crate) routes: Router,
    /// The realm of a 401 response. A tool sends its token only to the right cluster.
    pub(crate) cluster_id: String,
    /// Receives the expiry time of the port's certificate, in seconds since 1970.
    pub(crate) certificate_expiry: Option<Gauge>,
    pub(crate) audit: AuditLog,
}

impl AdminPort {
    /// Accepts connections until `stop`, and then waits for the open ones. Cancelling it closes
    /// them. It reads certificate files on its own thread, so run it where no client waits.
    pub(crate) async fn serve(
        self: Arc<Self>,
        site: Site,
        stop: CancellationToken,
    ) -> io::Result<()> {
        self.socket.set_nonblocking(true)?;
        let listener = TcpListener::from_std(self.socket.try_clone()?)?;
        let places = Newcomers::new(CONNECTIONS_MAX, CONNECTION_TIME_MAX);
        let site = Arc::new(site);
        let mut connections = JoinSet::new();
        let mut looks = interval(LOOK_INTERVAL);
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => break,
                Some(_) = connections.join_next() => continue,
                _ = looks.tick(), if self.tls.is_some() => {
                    self.renew_certificate(&site);
                    continue;
                }
                accepted = listener.accept() => accepted,
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::debug!(%error, "admin port cannot accept");
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let port = Arc::clone(&self);
            let site = Arc::clone(&site);
            let place = places.enter(peer.ip());
            connections.spawn(async move {
                tokio::select! {
                    served = port.serve_connection(stream, &site) => if let Err(error) = served {
                        tracing::debug!(%peer, %error, "a connection to the admin port failed");
                    },
                    () = place.lost() => {}
                }
            });
        }
        while connections.join_next().await.is_some() {}
        Ok(())
    }

    fn renew_certificate(&self, site: &Site) {
        let Some(tls) = &self.tls else { return };
        tls.renew("of the admin port");
        if let Some(expiry) = &site.certificate_expiry {
            expiry.set(tls.now().expires_at.cast_signed());
        }
    }

    async fn serve_connection(&self, stream: TcpStream, site: &Site) -> io::Result<()> {
        let mut first = [0];
        let peer = stream.peer_addr()?;
        stream.peek(&mut first).await?;
        match &self.tls {
            Some(tls) if first == [TLS_HANDSHAKE] => {
                stream.set_nodelay(true)?;
                let acceptor = TlsAcceptor::from(Arc::clone(&tls.now().config));
                self.serve_http(acceptor.accept(stream).await?, peer, true, site)
                    .await
            }
            _ => self.serve_http(stream, peer, false, site).await,
        }
    }

    async fn serve_http(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        peer: SocketAddr,
        is_encrypted: bool,
        site: &Site,
    ) -> io::Result<()> {
        let routes = TowerToHyperService::new(site.routes.clone());
        let service = service_fn(|request: Request<Incoming>| {
            let refusal = self.refusal(&request, is_encrypted, site);
            let routes = routes.clone();
            let event = (site.audit.is_on() && !OPEN_PATHS.contains(&request.uri().path()))
                .then(|| admin_audit::event(&request, peer, &self.permission, refusal.is_some()));
            let cluster_id = [(CLUSTER_ID_HEADER, site.cluster_id.clone())];
            let answer = async move {
                match refusal {
                    Some(refusal) => refusal,
                    None => (cluster_id, routes.call(request).await).into_response(),
                }
            };
            let log = site.audit.clone();
            async move {
                Ok::<_, Infallible>(match event {
                    Some(event) => admin_audit::around(&log, event, answer).await,
                    None => answer.await,
                })
            }
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        connection.await.map_err(io::Error::other)
    }

    /// The response to a request that must not reach its route.
    fn refusal(
        &self,
        request: &Request<Incoming>,
        is_encrypted: bool,
        site: &Site,
    ) -> Option<Response> {
        let path = request.uri().path();
        if !PROBES.contains(&path) && !is_encrypted && self.may_be_web_page(request.headers()) {
            let reason = "this port is on loopback: ask for it as localhost, or send the token\n";
            return Some((StatusCode::MISDIRECTED_REQUEST, reason).into_response());
        }
        if OPEN_PATHS.contains(&path) {
            return None;
        }
        if self.tls.is_some() && !is_encrypted {
            return Some((StatusCode::UPGRADE_REQUIRED, "this path needs HTTPS\n").into_response());
        }
        if !self.is_private {
            return None;
        }
        if !matches!(self.permission, Permission::Token(_)) {
            let reason = "this broker has logins or ACLs, so this path needs admin.token.file\n";
            return Some((StatusCode::FORBIDDEN, reason).into_response());
        }
        let refusal = self.permission.check(request.headers()).err()?;
        let challenge = format!("Bearer realm=\"{}\"", site.cluster_id);
        Some(([(header::WWW_AUTHENTICATE, challenge)], *refusal).into_response())
    }

    /// A web page can point its own name at this machine, and then read the responses.
    fn may_be_web_page(&self, headers: &HeaderMap) -> bool {
        let has_token = || {
            matches!(self.permission, Permission::Token(_))
                && self.permission.check(headers).is_ok()
        };
        let names = self.local_name.as_deref().zip(host_name(headers));
        names.is_some_and(|(own, named)| !own.eq_ignore_ascii_case(named) && !is_loopback(named))
            && !has_token()
    }

    /// A free port on loopback, without TLS.
    #[cfg(test)]
    pub(crate) fn on_loopback(permission: Permission) -> Arc<Self> {
        Arc::new(Self {
            socket: StdListener::bind("127.0.0.1:0").expect("there is a free port"),
            tls: None,
            permission,
            is_private: false,
            local_name: Some("a".to_owned()),
        })
    }
}
