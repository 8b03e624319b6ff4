//! Finds out whether a node could start again, and whether the other nodes would let it in.
//!
//! Open connections outlive an expired certificate, a renewal with the wrong name or key usage,
//! and a changed password. Only a restarted broker would notice them.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use odradek_config::problem::Problem;
use odradek_connection::Address;
use odradek_protocol::{
    BrokerId,
    messages::{
        broker_document::{BrokerDocumentRequest, LOCKOUT},
        peer_hello::{CONTROLLER, PROBE},
    },
};
use tokio::{runtime::Handle, time::timeout};

use super::Observed;
use crate::{
    api::context::Services,
    diagnostics::error_chain::ErrorChain,
    peer::{dial::DialError, directory},
    preparation::{FILES_ARE_LATE, FILES_TIME_MAX, Fault, prepare},
};

/// A node that does not answer in this time proves nothing. A login takes several round trips, and
/// its refusal waits for `connection.failed.authentication.delay.ms`.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// The time for a question to another broker, besides that of its own checks.
const TRIP_TIME_MAX: Duration = Duration::from_secs(1);

/// One node may be stopping, so a second one is asked.
const ASKED_MAX: usize = 2;

impl Observed {
    /// This node or one of the `leaving` brokers, if it could not come back after a restart, and
    /// the cause. Only a node itself sees its files. May be cancelled.
    pub(super) async fn lockout(
        &self,
        leaving: &[i32],
        runtime: &Handle,
    ) -> Option<(BrokerId, String)> {
        let others = leaving.iter().map(|id| BrokerId(*id));
        let others = others.filter(|id| *id != self.services.config.node_id);
        let asked = others.map(async |id| {
            let request = BrokerDocumentRequest {
                kind: LOCKOUT,
                ..Default::default()
            };
            let asking = self.ask_broker(id, request, runtime);
            let Ok(answer) = timeout(ANSWER_TIME_MAX + TRIP_TIME_MAX, asking).await else {
                // Its files may hang. A broker that hangs as a whole is fenced soon.
                let image = self.services.metadata.image();
                image.brokers.get(&id).filter(|it| !it.fenced)?;
                return Some((
                    id,
                    format!("broker {id} has not said in time whether it could start"),
                ));
            };
            let Some(response) = answer else {
                return Some((id, self.refusal_by(id).await?));
            };
            let reason: Option<String> = serde_json::from_slice(&response.json).ok()?;
            Some((id, format!("broker {id}: {}", reason?)))
        });
        let (own, of_others) = tokio::join!(self.own_lockout(), join_all(asked));
        let own = own.map(|it| (self.services.config.node_id, it));
        own.or_else(|| of_others.into_iter().flatten().next())
    }

    /// Why this node could not come back after a restart. May be cancelled.
    pub(crate) async fn own_lockout(&self) -> Option<String> {
        let (of_files, of_peers) =
            tokio::join!(self.unusable_files(), self.refusal_of_new_connections());
        let mut between_nodes = self.services.config.listeners_between_nodes();
        let of_crls = between_nodes.find_map(|it| self.services.metrics.crls.lockout(it));
        of_crls.or(of_files).or(of_peers)
    }

    /// A running listener keeps its last usable files, so they are read again.
    async fn unusable_files(&self) -> Option<String> {
        let services = Arc::clone(&self.services);
        let reading = self.file_check.run(move || check_files(&services));
        match timeout(FILES_TIME_MAX, reading).await {
            Ok(Some(checked)) => checked.err().map(|it| self.shown(&it)),
            Ok(None) | Err(_) => Some(FILES_ARE_LATE.to_owned()),
        }
    }

    /// Why a new connection to another broker or voter is refused, or one to this node.
    async fn refusal_of_new_connections(&self) -> Option<String> {
        let config = &self.services.config;
        let image = self.services.metadata.image();
        let brokers = image.brokers.values().filter(|it| it.is_active());
        let brokers = brokers.filter(|_| !config.is_controller_only());
        let listener = &config.listeners.inter_broker;
        let brokers = brokers.filter_map(|it| Some((it.id, directory::address_of(it, listener)?)));
        let members = self.services.metadata.quorum().status().members;
        let voters = members.iter().filter(|it| it.is_voter);
        let voters = voters
            .filter_map(|it| Some((BrokerId(it.key.node_id), directory::address_of_member(it)?)));
        let (of_brokers, of_voters) = tokio::join!(
            self.refusal_among(brokers.collect(), PROBE),
            self.refusal_among(voters.collect(), CONTROLLER),
        );
        of_brokers.or(of_voters)
    }

    /// The active controller must let this node in, and one of the other nodes. The connection to
    /// this node's own port checks its certificate as they would.
    async fn refusal_among(&self, nodes: Vec<(BrokerId, Address)>, purpose: i8) -> Option<String> {
        let me = self.services.config.node_id;
        let leader = self.services.metadata.quorum().status().leader;
        let is_leader = |id: BrokerId| leader.is_some_and(|it| it.node_id == id.0);
        let (own, others): (Vec<_>, Vec<_>) = nodes.iter().partition(|it| it.0 == me);
        let own = own.iter().filter(|_| !others.is_empty());
        let leading = others.iter().filter(|it| is_leader(it.0));
        let asked = others.iter().take(ASKED_MAX);
        let (of_others, of_leader, of_own) = tokio::join!(
            self.refusal(asked.map(|it| &it.1).collect(), purpose),
            self.refusal(leading.map(|it| &it.1).collect(), purpose),
            self.refusal(own.map(|it| &it.1).collect(), purpose),
        );
        of_others.or(of_leader).or(of_own)
    }

    /// Why a running broker takes no question. Its certificate may be the cause.
    async fn refusal_by(&self, id: BrokerId) -> Option<String> {
        let image = self.services.metadata.image();
        let broker = image.brokers.get(&id).filter(|it| !it.fenced)?;
        let address = directory::address_of(broker, &self.services.config.listeners.inter_broker)?;
        let refusal = self.refusal(vec![&address], PROBE).await?;
        Some(format!("broker {id}: {refusal}"))
    }

    /// `None` if one of the nodes lets this one in, or if none can be reached.
    async fn refusal(&self, addresses: Vec<&Address>, purpose: i8) -> Option<String> {
        let mut dials = FuturesUnordered::new();
        for address in addresses {
            let dialling = self
                .dialler
                .dial(None, address, purpose, 2 * ANSWER_TIME_MAX);
            dials.push(async move { (address, timeout(ANSWER_TIME_MAX, dialling).await) });
        }
        let mut refusal = None;
        while let Some((address, dialled)) = dials.next().await {
            match dialled {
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

/// Prepares a start, with the secrets and the dynamic configs of now. Blocks.
fn check_files(services: &Services) -> Result<(), String> {
    let cannot_start = |problem: &Problem| format!("the node could not start: {problem}");
    let reloaded = services.config.with_secrets_reloaded();
    let file = reloaded.map_err(|it| cannot_start(&it.0[0]))?;
    let prepared = prepare(&file, Some(&services.metadata.image().configs));
    if let Some(problem) = prepared.problems().next() {
        return Err(cannot_start(problem));
    }
    // A restart cannot harm a listener whose certificate has expired already.
    let has_expired = |name: &str| {
        services.metrics.certificate_expiry(name).get() <= services.clock.now_ms() / 1000
    };
    let is_old = |it: &&Fault| it.is_out_of_date && it.listener.as_deref().is_some_and(has_expired);
    match prepared.faults.iter().find(|it| !is_old(it)) {
        Some(fault) => Err(format!("a listener would not work: {}", fault.problem)),
        None => Ok(()),
    }
}
