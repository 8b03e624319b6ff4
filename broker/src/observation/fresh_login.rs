//! Finds out whether this node could start again, and whether the other nodes would let it in.
//!
//! Open connections outlive an expired certificate, a renewal with the wrong name or key usage,
//! and a changed password. Only a restarted broker would notice them.

use std::time::Duration;

use odradek_connection::Address;
use odradek_protocol::messages::peer_hello::{CONTROLLER, PROBE};
use tokio::time::timeout;

use super::Observed;
use crate::{
    authentication::certificates::check_tls,
    diagnostics::error_chain::ErrorChain,
    peer::{dial::DialError, directory},
};

/// A node that does not answer in this time proves nothing.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(500);

/// One node may be stopping, so a second one is asked.
const ASKED_MAX: usize = 2;

impl Observed {
    /// Why a start would fail on the TLS files of a listener. A running listener keeps the last
    /// usable ones. May be cancelled.
    pub(super) async fn unusable_tls_files(&self) -> Option<String> {
        let image = self.services.metadata.image();
        let config = self.services.config.with_listeners(&image.configs).ok()?;
        config.security.values().find(|it| it.tls.is_some())?;
        let reading = self.services.disk.run(move || {
            config.listeners.open.iter().find_map(|listener| {
                let name = &listener.name;
                let error = check_tls(config.security.get(name)?.tls.as_ref()?).err()?;
                let error = ErrorChain(&error);
                Some(format!("the listener {name} could not start: {error}"))
            })
        });
        let unusable = timeout(2 * ANSWER_TIME_MAX, reading).await.ok()?.ok()?;
        unusable.map(|it| self.shown(&it))
    }

    /// Why a new connection to another broker or voter is refused. May be cancelled.
    pub(super) async fn refusal_of_new_connections(&self) -> Option<String> {
        let config = &self.services.config;
        let image = self.services.metadata.image();
        let brokers = image.brokers.values();
        let brokers = brokers.filter(|it| it.is_active() && it.id != config.node_id);
        let listener = &config.listeners.inter_broker;
        let brokers = brokers.filter(|_| !config.is_controller_only());
        let brokers = brokers.filter_map(|it| directory::address_of(it, listener));
        let members = self.services.metadata.quorum().status().members;
        let voters = members
            .iter()
            .filter(|it| it.is_voter && it.key.node_id != config.node_id.0);
        let voters = voters.filter_map(directory::address_of_member);
        let (of_brokers, of_voters) = tokio::join!(
            self.refusal(brokers.take(ASKED_MAX).collect(), PROBE),
            self.refusal(voters.take(ASKED_MAX).collect(), CONTROLLER),
        );
        of_brokers.or(of_voters)
    }

    /// `None` if one of the nodes lets this one in, or if none can be reached.
    async fn refusal(&self, addresses: Vec<Address>, purpose: i8) -> Option<String> {
        let mut refusal = None;
        for address in addresses {
            let dialling = self
                .dialler
                .dial(None, &address, purpose, 2 * ANSWER_TIME_MAX);
            match timeout(ANSWER_TIME_MAX, dialling).await {
                Ok(Ok(_)) => return None,
                Ok(Err(DialError::Connect(error))) if error.retriable() => {}
                // With TLS 1.3, a client learns of a refused certificate at its first request.
                Ok(Err(error)) => {
                    let error = ErrorChain(&error);
                    refusal = Some(format!("a new connection to {address} fails: {error}"));
                }
                Err(_) => {}
            }
        }
        refusal.map(|it| self.shown(&it))
    }
}
