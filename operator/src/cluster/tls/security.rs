//! The result of [`prepare`](super::prepare::prepare): restricts and completes the plan, and adds
//! to the status. No I/O.

use std::{collections::BTreeSet, time::Duration};

use k8s_openapi::jiff::Timestamp;
use odradek_client::Address;

use super::{
    addresses::BrokerIds,
    findings::Findings,
    routes::{routed, waiting_for_router},
};
use crate::{
    cluster::{
        model::{
            activity::Activity, endpoint::Endpoint, endpoint_checks, names::Names,
            network::Network, obstacle::Obstacle, validate::invalid,
        },
        observe::objects::Observed,
        resources::{build, optional::OptionalObjects, plan::Plan, write::Write},
    },
    crd::{
        cluster::KafkaClusterStatus,
        conditions::TIME,
        security::{Listener, ListenerStatus, ListenerType},
    },
    kubernetes::manifest::{Kind, Origin},
};

/// The most nodes in a `bootstrap.servers`.
const BOOTSTRAP_NODES_MAX: usize = 3;

/// The listeners and certificates of a cluster.
#[derive(Debug)]
pub struct Security {
    /// The settings for brokers that start now.
    pub network: Network,
    /// The settings of the pods and of their templates.
    pub(super) running: Vec<Network>,
    /// The longest time until the cluster must be reconciled again.
    pub due_in: Duration,
    /// Whether the cluster exists, and none of its brokers accepts plaintext from other brokers.
    pub(super) requires_tls: bool,
    pub(super) origin: Origin,
    pub(super) brokers: BrokerIds,
    /// The IP addresses of the pods' nodes.
    pub(super) nodes: BTreeSet<String>,
    /// `None` if the certificates could not be stored.
    pub(super) stored: Option<StoredCertificates>,
    pub(super) optional: OptionalObjects,
    /// The writes of cert-manager's Certificates.
    pub(super) requests: Vec<Write>,
    /// The names of the Certificates that wanted or running listeners need.
    pub(super) requested: BTreeSet<String>,
    pub(super) findings: Findings,
}

/// The times of the certificates that the operator has issued.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoredCertificates {
    pub(super) expires_at: Timestamp,
    /// The end of the trust period of a new own authority.
    pub(super) switch_at: Option<Timestamp>,
}

impl Security {
    /// Refuses listeners that leave a broker without an address of its own.
    pub fn check(&self) -> Result<(), Obstacle> {
        endpoint_checks::check(&self.network, &self.brokers.members).map_err(invalid)
    }

    /// Whether CRLs would lock out the clients of an earlier cluster CA.
    pub const fn lacks_crl_key(&self) -> bool {
        self.findings.lacks_crl_key
    }

    /// Adds the routes and the Certificates to a plan, and removes the changes of brokers if
    /// brokers could not start with them. Returns the address or certificate that the cluster waits
    /// for. Other problems become obstacles.
    pub fn restrict(
        &self,
        names: &Names,
        observed: &Observed,
        mut plan: Plan,
    ) -> (Plan, Option<Activity>) {
        let brokers: Vec<_> = plan.roster.brokers().map(|it| it.id).collect();
        let awaited = self.missing_address(names, &brokers);
        let awaited = awaited.or_else(|| self.findings.awaited.clone());
        // A plan that stops at the object of another owner writes nothing at all.
        let may_add = self.stored.is_some() && !plan.has_taken_name();
        let mut holds_brokers = awaited.is_some() || self.findings.holds_brokers;
        match self.routes(names, &brokers) {
            Ok(routes) if may_add => {
                // A refused route must stop the roll that makes brokers advertise its host.
                let is_set =
                    |it: &Write| matches!(it, Write::Apply(it) if it.kind == Kind::StatefulSet);
                let first_set = plan.writes.iter().position(is_set);
                let rest = plan
                    .writes
                    .split_off(first_set.unwrap_or(plan.writes.len()));
                plan.writes.extend(routes.into_iter().chain(rest));
            }
            Ok(_) => {}
            Err(obstacle) => {
                holds_brokers = true;
                plan.obstacles.push(obstacle);
            }
        }
        if holds_brokers || self.findings.lacks_route {
            // Drop the writes that would affect the listeners that are still in use.
            let is_lost = |kind, name: &String| {
                !observed.sets.is_empty() && !observed.objects.contains_key(&(kind, name.clone()))
            };
            plan.writes.retain(|write| match write.updated() {
                Some((kind @ (Kind::Service | Kind::ServiceAccount), name)) => {
                    is_lost(kind, name) || ![names.bootstrap(), names.brokers()].contains(name)
                }
                Some((Kind::TlsRoute | Kind::TlsRouteAlpha, _)) => !holds_brokers,
                // A Route gets its generated host when it is created.
                Some((Kind::Route, name)) => {
                    !holds_brokers || self.optional.get(Kind::Route, name).is_none()
                }
                Some((kind, _)) => kind == Kind::PodDisruptionBudget,
                None => !matches!(write, Write::Delete { .. }),
            });
        }
        if may_add {
            plan.writes.extend_from_slice(&self.requests);
        }
        plan.obstacles.extend_from_slice(&self.findings.obstacles);
        plan.warnings.extend_from_slice(&self.findings.warnings);
        (
            plan,
            awaited.or_else(|| self.findings.unanswered_route.clone()),
        )
    }

    /// Adds the listeners and the certificate to a status.
    pub fn describe(&self, names: &Names, mut status: KafkaClusterStatus) -> KafkaClusterStatus {
        let listeners = self.network.listeners.iter().filter_map(|listener| {
            Some(ListenerStatus {
                name: listener.name.clone(),
                bootstrap_servers: self.bootstrap_servers(names, listener)?,
            })
        });
        status.listeners = listeners.collect();
        let first = status.listeners.first();
        status.bootstrap_servers = first.map(|it| it.bootstrap_servers.clone());
        status.inter_broker_tls = self.requires_tls;
        if let Some(stored) = self.stored {
            let text = |time: Timestamp| time.strftime(TIME).to_string();
            status.certificate_expires_at = Some(text(stored.expires_at));
            status.authority_switch_at = stored.switch_at.map(text);
        }
        status
    }

    fn bootstrap_servers(&self, names: &Names, listener: &Listener) -> Option<String> {
        let endpoint = Endpoint::bootstrap(listener, &self.brokers.members);
        if !endpoint.is_at_node_ip() {
            return Some(self.network.address(names, endpoint)?.to_string());
        }
        let port = self.network.port(names, endpoint)?;
        let nodes = self.nodes.iter().take(BOOTSTRAP_NODES_MAX);
        let servers: Vec<_> = nodes
            .map(|it| Address::new(it.as_str(), port).to_string())
            .collect();
        (!servers.is_empty()).then(|| servers.join(","))
    }

    /// The deletions of routes and Certificates that no wanted or running listener needs, and then
    /// the writes of the routes for these brokers.
    fn routes(&self, names: &Names, brokers: &[usize]) -> Result<Vec<Write>, Obstacle> {
        let wanted = routed(&self.network, brokers).filter_map(|(api, endpoint)| {
            build::route(names, &self.origin, self.optional.kind(api)?, endpoint)
        });
        let wanted: Vec<_> = wanted.collect();
        let advertised = self.running.iter().flat_map(|it| routed(it, brokers));
        let advertised: BTreeSet<_> = advertised
            .filter_map(|(api, it)| Some((self.optional.kind(api)?, it.service(names)?)))
            .collect();
        let mut writes = self.optional.deletions(&self.origin, |kind, name| {
            kind == Kind::Certificate && self.requested.contains(name)
                || advertised.contains(&(kind, name.to_owned()))
                || wanted.iter().any(|it| it.kind == kind && it.name == name)
        });
        for manifest in wanted {
            writes.extend(self.optional.apply(&self.origin, manifest)?);
        }
        Ok(writes)
    }

    fn missing_address(&self, names: &Names, brokers: &[usize]) -> Option<Activity> {
        let endpoint = self.network.without_address(names, brokers).next()?;
        let service = endpoint.service(names)?;
        if endpoint.listener.type_ == ListenerType::Route {
            return Some(waiting_for_router(&service));
        }
        Some(Activity {
            reason: "WaitingForLoadBalancer",
            message: format!("the Service {service} has no external address yet"),
            is_silent: false,
            pending_moves: None,
        })
    }
}
