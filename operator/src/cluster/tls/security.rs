//! The result of [`prepare`](super::prepare::prepare): restricts and completes the plan, and adds
//! to the status. No I/O.

use std::{collections::BTreeSet, time::Duration};

use k8s_openapi::jiff::Timestamp;

use super::{
    findings::Findings,
    routes::{api_of, waiting_for_router},
};
use crate::{
    cluster::{
        model::{
            activity::Activity,
            obstacle::Obstacle,
            transition::Transition,
            validate::{ValidCluster, invalid},
        },
        observe::objects::Observed,
        resources::{build, optional::OptionalObjects, plan::Plan, write::Write},
    },
    crd::{
        cluster::KafkaClusterStatus,
        conditions::TIME,
        security::{ListenerStatus, ListenerType},
    },
    kubernetes::manifest::Kind,
};

/// The listeners and certificates of a cluster.
#[derive(Debug)]
pub struct Security {
    /// The next step of the listeners.
    pub transition: Transition,
    /// Why the specified listeners leave a broker without an address of its own.
    pub(super) mistake: Option<String>,
    /// The longest time until the cluster must be reconciled again.
    pub due_in: Duration,
    /// Whether the cluster exists, and none of its brokers accepts plaintext from other brokers.
    pub(super) requires_tls: bool,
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
    /// The end of the trust period of a new own CA.
    pub(super) switch_at: Option<Timestamp>,
}

impl Security {
    /// Refuses listeners that leave a broker without an address of its own.
    pub fn check(&self) -> Result<(), Obstacle> {
        self.mistake.as_ref().map_or(Ok(()), |it| Err(invalid(it)))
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
        cluster: &ValidCluster,
        observed: &Observed,
        mut plan: Plan,
    ) -> (Plan, Option<Activity>) {
        let awaited = missing_address(cluster);
        let awaited = awaited.or_else(|| self.findings.awaited.clone());
        // A plan that stops at the object of another owner writes nothing at all.
        let may_add = self.stored.is_some() && !plan.has_taken_name();
        let mut holds_brokers = awaited.is_some() || self.findings.holds_brokers;
        match self.routes(cluster) {
            Ok(routes) if may_add => {
                // Routes come after their Services. A refused one must stop the roll to its host.
                let kinds = plan.writes.iter().map(|it| it.updated().map(|it| it.0));
                let opens = |it| matches!(it, Some(Kind::NetworkPolicy | Kind::StatefulSet));
                let at = kinds.clone().rposition(|it| it == Some(Kind::Service));
                let at = at.map_or_else(|| kinds.take_while(|it| !opens(*it)).count(), |it| it + 1);
                plan.writes.splice(at..at, routes);
            }
            Ok(_) => {}
            Err(obstacle) => {
                holds_brokers = true;
                plan.obstacles.push(obstacle);
            }
        }
        if holds_brokers || self.findings.lacks_route {
            plan.hold_brokers(cluster, observed);
        }
        if may_add {
            plan.writes.extend_from_slice(&self.requests);
        }
        plan.obstacles.extend(self.transition.obstacle.clone());
        plan.obstacles.extend_from_slice(&self.findings.obstacles);
        plan.warnings.extend_from_slice(&self.findings.warnings);
        (
            plan,
            awaited.or_else(|| self.findings.unanswered_route.clone()),
        )
    }

    /// The activity between two rolls for one edit, and until clients are told its result.
    pub fn activity(&self) -> Option<Activity> {
        (!self.transition.is_final).then(|| Activity {
            reason: "Rolling",
            message: "changing the listeners".to_owned(),
            is_silent: false,
            pending_moves: None,
        })
    }

    /// Adds the listeners and the certificate to a status.
    pub fn describe(&self, mut status: KafkaClusterStatus) -> KafkaClusterStatus {
        let listeners = self.transition.served.listeners.iter().filter_map(|it| {
            Some(ListenerStatus {
                name: it.listener.name.clone(),
                bootstrap_servers: it.bootstrap_servers.clone()?,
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

    /// The writes of the routes, and the deletions of routes and Certificates that nothing needs.
    fn routes(&self, cluster: &ValidCluster) -> Result<Vec<Write>, Obstacle> {
        let origin = &cluster.origin;
        let mut wanted = BTreeSet::new();
        let mut writes = Vec::new();
        let entrances = self.transition.entrances.iter();
        let is_member = |id| cluster.roster.get(id).is_some();
        for entrance in entrances.filter(|it| it.is_in_use || it.broker.is_none_or(is_member)) {
            for route in &entrance.routes {
                if let Some(kind) =
                    api_of(route.listener.type_).and_then(|it| self.optional.kind(it))
                {
                    wanted.insert((kind, route.name.as_str()));
                    let manifest = build::route(origin, kind, entrance, route);
                    writes.extend(self.optional.apply(origin, manifest, route.is_held)?);
                }
            }
        }
        let deletions = self.optional.deletions(origin, |kind, name| {
            kind == Kind::Certificate && self.requested.contains(name)
                || wanted.contains(&(kind, name))
        });
        // An Ingress must give up its host first. Another route waits for its successor.
        let is_ingress = |it: &Write| {
            matches!(
                it,
                Write::Delete {
                    kind: Kind::Ingress,
                    ..
                }
            )
        };
        let (first, last): (Vec<_>, Vec<_>) = deletions.into_iter().partition(is_ingress);
        Ok([first, writes, last].concat())
    }
}

fn missing_address(cluster: &ValidCluster) -> Option<Activity> {
    let names = &cluster.names;
    let brokers = cluster.started().filter(|it| it.roles.is_broker());
    let brokers: Vec<_> = brokers.map(|it| it.id).collect();
    let endpoint = cluster
        .transition
        .roll_to
        .without_address(names, &brokers)
        .next()?;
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
