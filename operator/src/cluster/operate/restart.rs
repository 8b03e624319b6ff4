//! The restart of one broker: drain it, check that the others can work without it, let Kubernetes
//! recreate its pod, and give its leaderships back once it has caught up.
//!
//! A broker that serves is restarted only if
//! - it leads no partition that another in-sync replica could lead,
//! - every serving broker says that clients can continue without it (`/v1/restart-safety`), and
//! - Kubernetes agrees. Its pod is evicted, not deleted: evictions count against the cluster's
//!   PodDisruptionBudget, so neither the drain of a node nor a second operator takes another broker
//!   at the same moment.

use std::time::Duration;

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use kube::{Api, Resource, api::EvictParams};
use odradek_admin_api::restart_safety::RestartSafety;
use tokio::time::timeout;

use super::{
    leaders,
    restart_order::{Broker, Round},
};
use crate::{
    brokers::{Brokers, Order},
    cluster::{
        Context,
        model::{
            names::Names, network::Network, obstacle::Obstacle, task::Task, validate::ValidCluster,
        },
        observe::{
            addresses::{admin_address, root_cause},
            broker_admin::Orders,
            objects::Observed,
            pods::BrokerPod,
        },
        resources::{
            apply::{WriteError, assign, only, refused},
            build, revision,
        },
    },
    crd::cluster::KafkaCluster,
    kubernetes::events::{tell, warn_about},
};

/// The inputs of a restart.
pub(crate) struct Restart<'a, B> {
    context: &'a Context<B>,
    resource: &'a KafkaCluster,
    cluster: &'a ValidCluster,
    observed: &'a Observed,
}

/// How far a restart has come.
#[derive(Debug)]
pub(crate) struct RestartState {
    /// The words for the status.
    pub(crate) message: String,
    /// Whether the operator must poll.
    pub(crate) is_silent: bool,
    /// Why the roll cannot go on.
    pub(crate) refusal: Option<Obstacle>,
}

impl RestartState {
    /// A state whose end causes no Kubernetes event.
    pub(crate) const fn polled(message: String) -> Self {
        Self {
            message,
            is_silent: true,
            refusal: None,
        }
    }

    /// A state that ends with a change of a Kubernetes object.
    pub(crate) const fn watched(message: String) -> Self {
        Self {
            message,
            is_silent: false,
            refusal: None,
        }
    }
}

/// The reasons against a restart now.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Objections {
    /// The condition that the restart waits for.
    pub(crate) awaited: Option<String>,
    /// Partitions that are unavailable during the restart; waiting does not help them.
    pub(crate) never_safe: Vec<String>,
}

/// The status message until a PVC is read again.
const CHANGED: &str = "the PVCs have just changed";

impl<'a, B: Brokers> Restart<'a, B> {
    pub(crate) const fn new(
        context: &'a Context<B>,
        resource: &'a KafkaCluster,
        cluster: &'a ValidCluster,
        observed: &'a Observed,
    ) -> Self {
        Self {
            context,
            resource,
            cluster,
            observed,
        }
    }

    /// Drains the broker, as far as that is possible now. It may stop if nothing is awaited.
    pub(crate) async fn prepare(
        &self,
        round: &Round<'_>,
        broker: &Broker<'_>,
    ) -> Result<Objections, WriteError> {
        let wait = |awaited| Objections {
            awaited: Some(awaited),
            never_safe: Vec::new(),
        };
        if self.is_down(broker).await {
            return Ok(Objections::default());
        }
        if let Some(missing) = round.missing_beside(broker) {
            return Ok(wait(format!("waiting until {} is ready", missing.name)));
        }
        if broker.is_controller_only() {
            // Until then the quorum may be too small to spare any voter.
            if let Some(node) = self.cluster.voters.missing(&self.cluster.roster).next() {
                return Ok(wait(format!("waiting until {} votes", node.pod)));
            }
            return Ok(self.objections(round, broker).await);
        }
        // The drain makes the other brokers leaders.
        let now = (self.context.now)();
        let mut others = round
            .ready()
            .filter(|pod| pod.serves_clients() && pod.name != broker.name);
        if let Some(fresh) = others.find(|pod| leaders::is_too_fresh(pod, now)) {
            return Ok(wait(reconnecting(&fresh.name)));
        }
        // A drained broker gets no new replicas, so a blocked roll must not begin with the drain.
        if let Some(awaited) = self.objections(round, broker).await.awaited {
            return Ok(wait(awaited));
        }
        if broker.is_ready()
            && let Some(awaited) = self.drain(broker).await?
        {
            return Ok(wait(awaited));
        }
        Ok(self.objections(round, broker).await)
    }

    /// Whether the broker surely serves no client. A pod that is not ready is no proof: its kubelet
    /// may only be late.
    async fn is_down(&self, broker: &Broker<'_>) -> bool {
        let Some(pod) = broker.pod.filter(|pod| !pod.ready) else {
            return false;
        };
        let Some(address) = pod.running_since.and_then(|_| admin_address(pod)) else {
            return true;
        };
        let said = self.context.brokers.readiness(&address).await;
        said.is_ok_and(|said| said != "ready")
    }

    /// Moves the broker's leaderships to other brokers. Returns the reason to wait, if any.
    async fn drain(&self, broker: &Broker<'_>) -> Result<Option<String>, WriteError> {
        let orders = Orders::new(self.context, self.cluster, self.observed);
        // A new or leaving broker has another task. It hands over its partitions when it is
        // stopped.
        let task = self.observed.task(&broker.name);
        if orders.is_alone(broker.id) || task.is_some_and(|task| task != Task::Restart) {
            return Ok(None);
        }
        if !self.assign(broker, Some(Task::Restart)).await? {
            return Ok(Some(CHANGED.to_owned()));
        }
        Ok(match orders.give(broker.id, Order::Drain).await {
            Ok(Some(duty)) if !duty.is_done => Some(duty.message),
            // A broker of an earlier version hands over when it is stopped.
            Ok(_) => None,
            Err(silence) => Some(format!("{} cannot be drained: {silence}", broker.name)),
        })
    }

    /// Gives a restarted broker its leaderships back. Returns the status message.
    pub(crate) async fn end(&self, broker: &Broker<'_>) -> Result<String, WriteError> {
        let orders = Orders::new(self.context, self.cluster, self.observed);
        let name = &broker.name;
        match orders.recovery(broker.id).await {
            Ok(Some(recovery)) if !recovery.is_done => {
                return Ok(self.catching_up(broker).await);
            }
            Ok(_) => {}
            Err(silence) => {
                return Ok(format!(
                    "cannot check whether {name} has caught up: {silence}"
                ));
            }
        }
        if let Err(silence) = orders.give(broker.id, Order::Undrain).await {
            return Ok(format!("cannot end the drain of {name}: {silence}"));
        }
        let now = (self.context.now)();
        if broker
            .pod
            .is_some_and(|pod| leaders::is_too_fresh(pod, now))
        {
            return Ok(reconnecting(name));
        }
        match self.restore_leaders(broker).await {
            Ok(true) => {}
            Ok(false) => return Ok(format!("moving leadership back to {name}")),
            Err(error) => return Ok(format!("cannot move leadership back to {name}: {error}")),
        }
        self.assign(broker, None).await?;
        Ok(format!("{name} leads its partitions again"))
    }

    /// The reason why a ready broker does not carry its load yet. One that a person has drained
    /// cannot be elected, and counts as loaded.
    pub(crate) async fn awaited_by(&self, broker: &Broker<'_>) -> Option<String> {
        if broker.is_controller_only() {
            return None;
        }
        let orders = Orders::new(self.context, self.cluster, self.observed);
        let recovery = orders.recovery(broker.id).await;
        if recovery.ok().flatten().is_some_and(|it| !it.is_done) {
            return Some(self.catching_up(broker).await);
        }
        if leaders::is_too_fresh(broker.pod?, (self.context.now)()) {
            return Some(reconnecting(&broker.name));
        }
        let leads = self.restore_leaders(broker).await.unwrap_or(true);
        (!leads).then(|| format!("moving leadership back to {}", broker.name))
    }

    /// The message for a broker that is not in sync yet.
    async fn catching_up(&self, broker: &Broker<'_>) -> String {
        let bootstrap = self.cluster.names.bootstrap_host();
        let existing = self.context.brokers.read(&bootstrap, &[]).await;
        match leaders::behind(&existing.unwrap_or_default(), broker.id as i32) {
            Some(partition) => format!("{} is catching up on {partition}", broker.name),
            None => format!("{} is catching up", broker.name),
        }
    }

    /// Runs the next batch of leader elections. Returns `true` if none was needed.
    async fn restore_leaders(&self, broker: &Broker<'_>) -> Result<bool, odradek_client::Error> {
        let bootstrap = self.cluster.names.bootstrap_host();
        let existing = self.context.brokers.read(&bootstrap, &[]).await?;
        let skew_percent = self.resource.spec.rebalance.skew_percent as usize;
        let next = leaders::next_elections(&existing, broker.id as i32, skew_percent);
        if next.is_empty() {
            return Ok(true);
        }
        self.context.brokers.elect(&bootstrap, next).await?;
        Ok(false)
    }

    async fn assign(&self, broker: &Broker<'_>, task: Option<Task>) -> Result<bool, WriteError> {
        match self.observed.claim(&broker.name) {
            Some(claim) => assign(&self.context.client, &self.cluster.names, claim, task).await,
            None => Ok(false),
        }
    }

    /// Asks every serving broker, because one may learn later than the others that a replica has
    /// fallen behind.
    async fn objections(&self, round: &Round<'_>, leaving: &Broker<'_>) -> Objections {
        let answers = round
            .ready()
            .map(|pod| self.objections_of(round, pod, leaving));
        let mut all = Objections::default();
        for answer in join_all(answers).await {
            all.awaited = all.awaited.or(answer.awaited);
            if all.never_safe.is_empty() {
                all.never_safe = answer.never_safe;
            }
        }
        all
    }

    /// Whether the pod's lockout says nothing about its successor, so a restart may be the remedy.
    fn leaves_a_certificate(&self, pod: &BrokerPod) -> bool {
        let next = revision::startup(self.cluster, self.observed);
        let running = pod.startup.as_ref();
        running.is_some_and(|it| drops_a_secret(&self.cluster.names, it.network(), next.network()))
    }

    async fn objections_of(
        &self,
        round: &Round<'_>,
        asked: &BrokerPod,
        leaving: &Broker<'_>,
    ) -> Objections {
        let address = admin_address(asked).unwrap_or_default();
        let name = &leaving.name;
        let brokers = &self.context.brokers;
        match brokers.restart_safety(&address, leaving.id).await {
            Ok(mut safety) => {
                let is_locked_out = |it: &&Broker<'_>| Some(it.id as i32) == safety.locked_out;
                let broker = round.brokers.iter().find(is_locked_out);
                if broker
                    .and_then(|it| it.pod)
                    .is_some_and(|it| self.leaves_a_certificate(it))
                {
                    safety.lockout = None;
                    safety.is_safe = safety.quorum_goes_on;
                }
                Objections {
                    awaited: awaited(&safety).map(|it| format!("{name} waits for {it}")),
                    never_safe: safety.never_safe,
                }
            }
            Err(error) => {
                let asked = &asked.name;
                let cause = root_cause(&error);
                Objections {
                    awaited: Some(format!(
                        "cannot ask {asked} whether {name} can restart safely: {cause}"
                    )),
                    never_safe: Vec::new(),
                }
            }
        }
    }

    /// Evicts a broker's pod.
    pub(crate) async fn evict(
        &self,
        broker: &Broker<'_>,
        never_safe: &[String],
    ) -> Result<RestartState, WriteError> {
        let names = &self.cluster.names;
        let name = &broker.name;
        let uid = broker.pod.map_or_default(|pod| &*pod.uid);
        let api: Api<Pod> = Api::namespaced(self.context.client.clone(), names.namespace());
        let parameters = EvictParams {
            // Evict only the observed pod, not a new pod of the same name.
            delete_options: Some(only(uid)),
            ..EvictParams::default()
        };
        let resource = self.resource.object_ref(&());
        if let Some(note) = warning(name, never_safe) {
            let pod = ObjectReference {
                kind: Some("Pod".to_owned()),
                namespace: Some(names.namespace().to_owned()),
                name: Some(name.clone()),
                uid: Some(uid.to_owned()),
                ..ObjectReference::default()
            };
            let recorder = &self.context.recorder;
            warn_about(recorder, &resource, pod, "TooFewReplicasForRestart", &note).await;
        }
        let waiting = format!("waiting until {name} is ready");
        let source = match timeout(EVICTION_MAX, api.evict(name, &parameters)).await {
            Ok(Ok(_)) => {
                let cluster = names.cluster();
                let namespace = names.namespace();
                tracing::info!(cluster, namespace, "restart {name}");
                let note = format!("restarting {name} for a new configuration");
                tell(&self.context.recorder, &resource, "RestartingBroker", &note).await;
                return Ok(RestartState::watched(waiting));
            }
            // The pod is gone, or a new pod has its name.
            Ok(Err(kube::Error::Api(status))) if matches!(status.code, 404 | 409) => {
                return Ok(RestartState::polled(waiting));
            }
            Ok(Err(kube::Error::Api(status))) if status.code == 429 => {
                return Ok(RestartState::polled(budget(self.cluster, name)));
            }
            Ok(Err(source)) => Box::new(source),
            Err(_) => return Ok(RestartState::polled(budget(self.cluster, name))),
        };
        let action = format!("evict Pod {name}");
        let error = WriteError { action, source };
        Ok(RestartState {
            refusal: Some(refused(&error).ok_or(error)?),
            ..RestartState::watched(waiting)
        })
    }
}

/// The timeout for an eviction. The client retries by itself while the budget is used up. That
/// lasts a moment after each restart, and reaches the timeout only if something else disturbs the
/// cluster.
const EVICTION_MAX: Duration = Duration::from_secs(5);

/// Whether `running` mounts certificates or CRLs that `next` does not.
fn drops_a_secret(names: &Names, running: &Network, next: &Network) -> bool {
    let secrets = |network| -> Vec<_> {
        let volumes = build::certificate_volumes(names, network);
        volumes.into_iter().map(|(it, _)| it.secret).collect()
    };
    let kept = secrets(next);
    secrets(running).iter().any(|it| !kept.contains(it))
}

/// The condition to wait for before a broker may be stopped.
fn awaited(safety: &RestartSafety) -> Option<String> {
    // One name changes less often than a number, and each change is a write of the status.
    let partition = safety.offline.iter().chain(&safety.under_min_isr).next();
    match (partition, &safety.lockout) {
        (Some(partition), _) => Some(format!("{partition} to be in sync")),
        (None, Some(cause)) => Some(format!("usable TLS files and logins ({cause:.400})")),
        // A cluster of two brokers has one voter, and must be able to restart it.
        (None, None) if safety.is_safe || safety.too_few_voters => None,
        (None, None) => Some("a majority of the controllers".to_owned()),
    }
}

/// The warning before a restart, if partitions are not available during it.
fn warning(name: &str, never_safe: &[String]) -> Option<String> {
    let (first, others) = never_safe.split_first()?;
    let more = match others.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    Some(format!(
        "{name} restarts next. During the restart, clients must wait for {first}{more}: there are \
         too few other replicas"
    ))
}

fn reconnecting(pod: &str) -> String {
    format!("giving clients time to reconnect to {pod}")
}

fn budget(cluster: &ValidCluster, pod: &str) -> String {
    let budget = cluster.names.brokers();
    format!("waiting until the PodDisruptionBudget {budget} allows the eviction of {pod}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::model::network::TlsStage;

    #[test]
    fn a_replaced_secret_of_a_certificate_or_a_client_ca_is_dropped() {
        let network = |certificate: &str, authority: &str| {
            let listener = json!({
                "name": "out", "port": 9094, "tls": true, "authentication": "tls",
                "certificateSecret": certificate, "clientAuthority": { "secret": authority },
            });
            let spec = json!({ "storage": { "size": "1Gi" }, "listeners": [listener] });
            Network::new(&serde_json::from_value(spec).unwrap(), TlsStage::Required)
        };
        let names = Names::new("demo", "default");
        let drops = |next| drops_a_secret(&names, &network("a", "b"), &next);
        assert!(!drops(network("a", "b")));
        assert!(drops(network("new", "b")));
        assert!(drops(network("a", "new")));
    }

    #[test]
    fn a_broker_waits_for_a_partition_by_its_name() {
        let partitions = |names: &[&str]| names.iter().map(|it| (*it).to_owned()).collect();
        let mut safety = RestartSafety {
            under_min_isr: partitions(&["orders-3", "orders-4"]),
            ..RestartSafety::default()
        };
        let said = |safety: &RestartSafety| awaited(safety).unwrap();
        assert_eq!(said(&safety), "orders-3 to be in sync");
        safety.under_min_isr.clear();
        assert_eq!(said(&safety), "a majority of the controllers");
        safety.is_safe = true;
        assert_eq!(awaited(&safety), None);
    }

    #[test]
    fn a_broker_that_could_not_come_back_waits_although_it_is_the_only_voter() {
        let safety = RestartSafety {
            too_few_voters: true,
            lockout: Some("the keystore is empty".to_owned()),
            ..RestartSafety::default()
        };
        assert!(awaited(&safety).unwrap().contains("the keystore is empty"));
    }

    #[test]
    fn a_quorum_that_needs_every_voter_holds_up_no_restart_but_a_partition_does() {
        let mut safety = RestartSafety {
            too_few_voters: true,
            ..RestartSafety::default()
        };
        assert_eq!(awaited(&safety), None);
        safety.offline.push("orders-0".to_owned());
        assert_eq!(awaited(&safety).unwrap(), "orders-0 to be in sync");
    }

    #[test]
    fn partitions_that_no_wait_can_help_are_named_and_hold_up_nobody() {
        let partitions = ["a-0", "a-1", "b-7"].map(str::to_owned);
        let note = |count: usize| warning("x", &partitions[..count]);
        assert!(
            note(3)
                .unwrap()
                .contains("clients must wait for a-0 and 2 more: ")
        );
        assert!(note(1).unwrap().contains("clients must wait for a-0: "));
        assert_eq!(note(0), None);
    }
}
