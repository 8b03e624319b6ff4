//! TLS and SASL for connections to other brokers. To connect to a listener, this broker uses the
//! keys of its own listener of the same name.

use std::sync::Arc;

use odradek_config::security::{Peer, Peers};
use odradek_connection::{login::Login, security::Security};
use odradek_protocol::messages::peer_hello::{
    HAND_OVER, PROBE, REPLICATION, SHARE_GROUPS, TRANSACTIONS,
};
use odradek_security::tls::{TlsError, TlsSettings, client::ClientConfig};
use tokio_util::sync::CancellationToken;

use crate::{authentication::certificates::Renewed, disk::DiskPool};

/// The security settings for connections to other brokers. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeerSecurity {
    /// For the listener that brokers use among themselves.
    brokers: Arc<Side>,
    /// For the listener of the controllers.
    controllers: Arc<Side>,
}

#[derive(Debug, Default)]
struct Side {
    tls: Option<Arc<Renewed<Arc<ClientConfig>>>>,
    login: Option<Arc<Login>>,
}

impl PeerSecurity {
    /// Reads the certificates. Blocks.
    pub(crate) fn open(peers: &Peers) -> Result<Self, TlsError> {
        let side = |peer: &Peer| {
            let make = |settings: &TlsSettings| settings.client();
            let tls = peer
                .tls
                .clone()
                .map(|settings| Renewed::open(settings, make));
            Ok::<_, TlsError>(Arc::new(Side {
                tls: tls.transpose()?.map(Arc::new),
                login: peer.login.clone(),
            }))
        };
        Ok(Self {
            brokers: side(&peers.brokers)?,
            controllers: side(&peers.controllers)?,
        })
    }

    /// The settings for a connection with that purpose, see
    /// [`odradek_protocol::messages::peer_hello`].
    pub(super) fn of(&self, purpose: i8) -> Security {
        let side = if [HAND_OVER, PROBE, REPLICATION, SHARE_GROUPS, TRANSACTIONS].contains(&purpose)
        {
            &self.brokers
        } else {
            &self.controllers
        };
        Security {
            tls: side.tls.as_ref().map(|tls| Arc::clone(&*tls.now())),
            login: side.login.clone(),
        }
    }

    /// Reads the certificates again whenever they change, until `stop`.
    pub(crate) async fn follow_files(self, disk: Arc<DiskPool>, stop: CancellationToken) {
        let follow = async |side: &Side| {
            if let Some(tls) = &side.tls {
                tls.follow("to other brokers", &disk, &stop, |_| {}).await;
            }
        };
        tokio::join!(follow(&self.brokers), follow(&self.controllers));
    }
}
