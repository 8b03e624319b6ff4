//! Admits a client to a listener: the TLS handshake, and the principal of its certificate. A SASL
//! login comes later, with requests: see `api/sasl.rs`.
//!
//! Certificates are read again when their files change, see
//! [`certificates`](crate::authentication::certificates).

use std::{io, net::IpAddr, sync::Arc};

use odradek_security::{
    distinguished_name::{self, UnreadableCertificate},
    mapping_rules::MappingRules,
    tls::{
        crl::{CrlFile, Refused},
        server::ServerTls,
        unsupported::explain_handshake,
    },
};
use rustls::{ServerConnection, pki_types::CertificateDer};
use tokio::{net::TcpStream, sync::watch};
use tokio_util::sync::CancellationToken;

use super::{
    revocation::{ClientChain, RevocationFeed},
    transport::Transport,
};
use crate::{
    api::context::{
        Principal, Services,
        sasl_session::{SaslRules, SaslSession},
        token_groups,
    },
    authentication::{
        listener_certificates::ListenerCertificates,
        newcomers::{LoginSlot, Newcomers},
    },
    disk::DiskPool,
    preparation::Protection,
    telemetry::metrics::Metrics,
};

/// The gate of one listener.
#[derive(Debug)]
pub(crate) struct Gate {
    tls: Option<watch::Sender<Arc<ListenerCertificates>>>,
    sasl: Option<watch::Sender<Arc<SaslRules>>>,
    revocations: RevocationFeed,
}

/// An admitted client.
#[derive(Debug)]
pub(crate) struct Admitted {
    pub(crate) transport: Transport,
    /// The client's principal, if it is known already.
    pub(crate) principal: Option<Principal>,
    /// The SASL session, if the client must log in.
    pub(crate) sasl: Option<SaslSession>,
    /// Kept until the client has logged in.
    pub(crate) place: Option<LoginSlot>,
    /// `None` if the client has shown no certificate.
    pub(crate) chain: Option<ClientChain>,
}

/// Why a client was not admitted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotAdmitted {
    /// The handshake timed out, or too many connections are unauthenticated.
    #[error("the TLS handshake was not finished in time")]
    Late,
    /// The handshake failed.
    #[error("the TLS handshake failed")]
    Handshake(#[source] io::Error),
    /// The certificate is revoked, or the CRLs cannot tell.
    #[error("{refused}")]
    Crl {
        refused: Box<Refused>,
        /// The name that the client would have had.
        user: String,
    },
    /// The certificate is valid, but its subject cannot be read.
    #[error(transparent)]
    Certificate(#[from] UnreadableCertificate),
    /// No rule maps the subject to a user.
    #[error("no rule of ssl.principal.mapping.rules matches the subject {0:?}")]
    NoRule(String),
}

impl NotAdmitted {
    fn of_handshake(error: io::Error, rules: &MappingRules) -> Self {
        let Some(refused) = Refused::of_handshake(&error).cloned().map(Box::new) else {
            return Self::Handshake(explain_handshake(error));
        };
        let user = rules.apply(&refused.subject);
        let user = user.unwrap_or_else(|| refused.subject.clone());
        Self::Crl { refused, user }
    }

    /// Whether the client just closed the connection, as the health checks of load balancers do.
    pub(crate) fn is_peer_gone(&self) -> bool {
        use io::ErrorKind::{ConnectionReset, UnexpectedEof};
        matches!(self, Self::Handshake(it) if matches!(it.kind(), UnexpectedEof | ConnectionReset))
    }
}

impl Gate {
    pub(crate) fn new(Protection { tls, sasl }: Protection) -> Self {
        Self {
            tls: tls.map(Arc::new).map(watch::Sender::new),
            sasl: sasl
                .map(SaslRules::new)
                .map(Arc::new)
                .map(watch::Sender::new),
            revocations: RevocationFeed::new(),
        }
    }

    /// Uses new settings of the same protocol for the next handshakes and logins.
    pub(crate) fn change(&self, protection: Protection) {
        if let (Some(tls), Some(new)) = (&self.tls, protection.tls) {
            tls.send_replace(Arc::new(new));
        }
        if let (Some(sasl), Some(new)) = (&self.sasl, protection.sasl) {
            let old = Arc::clone(&sasl.borrow());
            let new = SaslRules::new(new);
            if let (Some(old), Some(new)) = (&old.token_keys, &new.token_keys) {
                new.inherit(old);
            }
            sasl.send_replace(Arc::new(new));
        }
    }

    /// The CRLs in use.
    pub(crate) fn crls(&self) -> Option<Arc<CrlFile>> {
        self.tls.as_ref()?.borrow().crls.clone()
    }

    /// Whether the listener uses TLS.
    pub(crate) const fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    /// The principal and the groups of a login with this token. `None` if the token is refused.
    pub(crate) fn principal_of_token(
        &self,
        token: &str,
        now_ms: i64,
    ) -> Option<(Principal, Vec<String>)> {
        let rules = Arc::clone(&self.sasl.as_ref()?.borrow());
        let claims = rules.token_keys.as_ref()?.verify(token, now_ms).ok()?;
        Some((Principal::user(claims.subject), claims.groups))
    }

    /// Admits a client, or returns why not. Cancellation safe: cancelling disconnects the client.
    pub(crate) async fn let_in(
        &self,
        socket: TcpStream,
        peer: IpAddr,
        newcomers: &Arc<Newcomers>,
    ) -> Result<Admitted, NotAdmitted> {
        let sasl = self
            .sasl
            .as_ref()
            .map(|rules| SaslSession::new(rules.subscribe()));
        let Some(tls) = self.tls_for(&socket, peer, newcomers).await? else {
            return Ok(Admitted {
                transport: Transport::plain(socket),
                principal: None,
                chain: None,
                place: sasl.is_some().then(|| newcomers.enter(peer)),
                sasl,
            });
        };
        let place = newcomers.enter(peer);
        let session = ServerConnection::new(Arc::clone(&tls.own.now().config));
        let session = session.map_err(|error| NotAdmitted::Handshake(io::Error::other(error)))?;
        let transport = Transport::encrypted(socket, session);
        let chain = tokio::select! {
            shaken = transport.shake_hands(&newcomers.handshake_turns) => {
                if let Some(refused) = shaken.as_ref().err().and_then(Refused::of_handshake) {
                    self.revocations.note(refused);
                }
                shaken.map_err(|error| NotAdmitted::of_handshake(error, &tls.mapping_rules))?
            }
            () = place.lost() => return Err(NotAdmitted::Late),
        };
        // With SASL the principal comes from the login, not from the certificate.
        let certificate = chain.first().filter(|_| sasl.is_none());
        let principal = certificate
            .map(|it| principal(it, &tls.mapping_rules))
            .transpose()?;
        Ok(Admitted {
            transport,
            principal,
            chain: self.revocations.watch(chain),
            place: sasl.is_some().then_some(place),
            sasl,
        })
    }

    /// Keeps the keys for OAUTHBEARER up to date, until the broker stops.
    pub(crate) async fn follow_token_keys(
        self: Arc<Self>,
        listener: Arc<str>,
        services: Arc<Services>,
        stopping: CancellationToken,
    ) {
        let listener = &*listener;
        let services = &*services;
        let disk = &*services.disk;
        let metrics = &*services.metrics;
        let follow = |rules: Arc<SaslRules>| async move {
            token_groups::announce(services, listener, &rules);
            if let Some(keys) = &rules.token_keys {
                let directory = &services.config.storage.directory;
                let count = metrics.token_keys(listener);
                keys.follow(listener, directory, disk, &count).await;
            }
            metrics.forget_token_keys(listener);
        };
        if let Some(sasl) = &self.sasl {
            stopping
                .run_until_cancelled(with_newest(sasl, follow))
                .await;
        }
    }

    /// The TLS settings for this client; `None` if it is served without encryption.
    async fn tls_for(
        &self,
        socket: &TcpStream,
        peer: IpAddr,
        newcomers: &Arc<Newcomers>,
    ) -> Result<Option<Arc<ListenerCertificates>>, NotAdmitted> {
        /// The first byte of a TLS connection (RFC 8446, section 5.1). A Kafka request that begins
        /// with this byte would be longer than 350 MiB.
        const HANDSHAKE: u8 = 22;
        let tls = self.tls.as_ref().map(|tls| Arc::clone(&tls.borrow()));
        if !tls.as_ref().is_some_and(|tls| tls.accepts_plaintext) {
            return Ok(tls);
        }
        let place = newcomers.enter(peer);
        let mut first = [0];
        tokio::select! {
            peeked = socket.peek(&mut first) => peeked.map_err(NotAdmitted::Handshake)?,
            () = place.lost() => return Err(NotAdmitted::Late),
        };
        Ok(tls.filter(|_| first == [HANDSHAKE]))
    }

    /// Reads the certificates and CRLs again whenever they change, until the broker stops.
    pub(crate) async fn follow_files(
        self: Arc<Self>,
        listener: Arc<str>,
        disk: Arc<DiskPool>,
        metrics: Arc<Metrics>,
        stopping: CancellationToken,
    ) {
        let Some(tls) = &self.tls else {
            return;
        };
        let expiry = metrics.certificate_expiry(&listener);
        let tell = |tls: &ServerTls| {
            expiry.set(tls.expires_at.cast_signed());
        };
        let what = format!("of the listener {listener}");
        let what = &what;
        let disk = &disk;
        let stopping = &stopping;
        let revocations = &self.revocations;
        let listener = &*listener;
        let metrics = &*metrics;
        let follow = |tls: Arc<ListenerCertificates>| async move {
            tell(&tls.own.now());
            let crls = revocations.follow(tls.crls.as_ref(), listener, disk, metrics);
            tokio::join!(tls.own.follow(what, disk, stopping, tell), crls);
        };
        stopping.run_until_cancelled(with_newest(tls, follow)).await;
    }
}

/// Runs `work` with the present value. Each new value cancels the work and starts it again.
async fn with_newest<T, F: Future<Output = ()>>(
    values: &watch::Sender<Arc<T>>,
    work: impl Fn(Arc<T>) -> F,
) {
    let mut values = values.subscribe();
    loop {
        let value = Arc::clone(&values.borrow_and_update());
        let changed = tokio::select! {
            biased; // A change first.
            changed = values.changed() => changed,
            () = work(value) => values.changed().await,
        };
        changed.expect("the sender is borrowed");
    }
}

fn principal(
    certificate: &CertificateDer<'_>,
    rules: &MappingRules,
) -> Result<Principal, NotAdmitted> {
    let subject = distinguished_name::subject(certificate)?;
    match rules.apply(&subject) {
        Some(name) => Ok(Principal::user(name)),
        None => Err(NotAdmitted::NoRule(subject)),
    }
}
