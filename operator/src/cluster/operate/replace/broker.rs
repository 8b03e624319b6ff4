//! The steps for one broker, from the first reassignment of a partition to the deletion of its PVC.
//!
//! Each step begins with the same check. If the check fails, the replacement ends, and the broker
//! goes on with its old volume. So a replacement never blocks the roll, repair or scaling that it
//! waits for.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::{api::core::v1::Pod, jiff::SignedDuration};
use kube::{Api, Resource, api::EvictParams};
use odradek_client::TopicPartition;
use tokio::time::timeout;

use super::{
    CHANGING, Due, Resumed, claims,
    destination::CANNOT_REPLACE,
    forbidden, gate, stalled,
    verdict::{Facts, ReplacementSafety, judge},
    watched,
};
use crate::{
    brokers::{Brokers, Order},
    cluster::{
        input::StageInput,
        model::{
            activity::{Activity, Report},
            obstacle::Obstacle,
            task::Task,
        },
        observe::{
            broker_admin::{Orders, QueryFailure},
            objects::{Observed, nodes, pods},
            pods::BrokerPod,
        },
        operate::{
            leaders::is_too_fresh,
            reassignments::{refusal, throttle},
        },
        resources::{
            apply::{WriteError, assign, only},
            plan::is_settled,
            recreate::{failed, unless_changed},
            relocation::Volume,
        },
    },
    kubernetes::events::{tell, warn},
};

/// A stopped broker starts again if the others give no answer for this time.
const HOLD_MAX: SignedDuration = SignedDuration::from_secs(60);

/// The client repeats an eviction by itself while the PodDisruptionBudget forbids it.
const EVICTION_MAX: Duration = Duration::from_secs(5);

/// Whether this broker is down in a zone that it has to leave.
pub(super) fn is_lost(volume: &Volume<'_>, observed: &Observed) -> bool {
    let mut pods = observed.pods.iter();
    let pod = pods.find(|pod| pod.name == volume.claim.pod);
    let is_down = |pod: &BrokerPod| {
        pod.terminating || pod.stuck.is_some() || pod.is_on_silent_node() || pod.node.is_none()
    };
    volume.wrong_zone.is_some() && pod.is_none_or(is_down)
}

/// Why the next step is not taken.
#[derive(Debug)]
enum Halt {
    /// A broker gives no answer, or does not know of the stop yet.
    Unknown(String),
    /// The cluster needs the broker now. The report says why.
    Needed(Report),
}

impl From<QueryFailure> for Halt {
    fn from(failure: QueryFailure) -> Self {
        Self::Unknown(failure.message)
    }
}

impl From<odradek_client::Error> for Halt {
    fn from(error: odradek_client::Error) -> Self {
        Self::Unknown(error.to_string())
    }
}

/// The reassignments to begin, if partitions have to move first.
type Moves = Option<BTreeMap<TopicPartition, Vec<i32>>>;

/// The replacement of one broker's volume.
pub(super) struct Replacement<'a, B> {
    input: &'a StageInput<'a, B>,
    due: &'a Due<'a>,
    volume: &'a Volume<'a>,
    /// The name of the pod.
    name: &'a str,
    pod: Option<&'a BrokerPod>,
    orders: Orders<'a, B>,
}

impl<'a, B: Brokers> Replacement<'a, B> {
    pub(super) fn new(
        input: &'a StageInput<'a, B>,
        due: &'a Due<'a>,
        volume: &'a Volume<'a>,
    ) -> Self {
        let name = volume.claim.pod.as_str();
        Self {
            orders: Orders::new(input.context, input.cluster, input.observed),
            pod: input.observed.pods.iter().find(|pod| pod.name == name),
            input,
            due,
            volume,
            name,
        }
    }

    /// Stores the task, if the replacement can be completed.
    pub(super) async fn begin(&self) -> Result<Report, WriteError> {
        let mut pods = self.input.observed.pods.iter();
        let now = (self.input.context.now)();
        if let Some(fresh) = pods.find(|pod| is_too_fresh(pod, now)) {
            let state = format!("waiting until clients know that {} is back", fresh.name);
            return Ok(self.progress(&state));
        }
        match self.check().await {
            Ok(_) => {}
            Err(Halt::Unknown(silence)) => return Ok(self.blocked(&silence)),
            Err(Halt::Needed(report)) => return Ok(report),
        }
        let client = &self.input.context.client;
        let names = &self.input.cluster.names;
        if let Err(error) = claims::try_deletion(client, names, self.volume.claim).await {
            return Ok(stalled(forbidden(error)?));
        }
        self.assign(Some(Task::Replace)).await?;
        Ok(self.progress(&format!("{} is next", self.name)))
    }

    /// Takes the next step. Without `is_due`, the specification does not ask for it any more.
    pub(super) async fn resume(&self, is_due: bool) -> Result<Resumed<'static>, WriteError> {
        let is_stopping = self.volume.claim.task == Some(Task::Release);
        let checked = if is_due {
            self.check().await
        } else {
            Err(Halt::Needed(Report::default()))
        };
        match checked {
            Ok(None) if is_stopping => self.release().await,
            Ok(None) => self.drain().await,
            Ok(Some(moves)) if !is_stopping => Ok(self.move_partitions(moves).await),
            Err(Halt::Unknown(silence)) if !is_stopping => {
                Ok(Resumed::Waiting(self.blocked(&silence)))
            }
            Err(Halt::Unknown(silence)) if self.has_just_stopped() => Ok(self.busy(&silence)),
            _ if is_stopping => {
                self.assign(Some(Task::Replace)).await?;
                Ok(self.busy(&format!("{} keeps its volume for now", self.name)))
            }
            _ => self.cancel().await,
        }
    }

    /// The check before each step.
    async fn check(&self) -> Result<Moves, Halt> {
        self.check_pods().map_err(Halt::Needed)?;
        let broker = self.volume.broker;
        let name = self.name;
        if !self.orders.are_supported().await? {
            let problem = "its image cannot report on its partitions: set a newer spec.image";
            return Err(Halt::Needed(self.stall(problem)));
        }
        // The order matters: a broker that knows of the stop answers with newer metadata.
        if (self.is_held() || self.is_on_dead_node().await)
            && !self.orders.is_fenced(broker).await?
        {
            let message = format!("waiting until all brokers know that {name} has stopped");
            return Err(Halt::Unknown(message));
        }
        let safeties = self.orders.safeties(broker).await?;
        let bootstrap = self.input.cluster.names.bootstrap_host();
        let existing = self.input.context.brokers.read(&bootstrap, &[]).await?;
        let roster = &self.input.cluster.roster;
        let serving = roster
            .nodes()
            .iter()
            .map(|it| it.id)
            .filter(|id| self.serves(*id));
        let problem = match judge(Facts {
            broker: broker as i32,
            serving: &serving.map(|id| id as i32).collect(),
            safeties: &safeties,
            existing: &existing.with_brokers(&roster.staying_brokers()),
        }) {
            ReplacementSafety::Safe => return Ok(None),
            ReplacementSafety::Move(moves) => return Ok(Some(moves)),
            ReplacementSafety::Wait(awaited) => {
                let report = self.blocked(&format!("{name} waits for {awaited}"));
                return Err(Halt::Needed(report));
            }
            ReplacementSafety::OnlyCopy(at) => format!(
                "it is down, and no other broker has all records of {at}. Bring this broker back, \
                 and the partition moves first. Or give up the records: delete the topic {}, or \
                 elect another replica with kafka-leader-election.sh --election-type unclean",
                at.topic
            ),
            ReplacementSafety::NoRoom(at) => format!(
                "{at} needs it for min.insync.replicas, and no other broker can take its replica. \
                 Raise spec.replicas, or lower min.insync.replicas of that topic"
            ),
        };
        Err(Halt::Needed(self.stall(&problem)))
    }

    /// The part of the check that needs no request.
    fn check_pods(&self) -> Result<(), Report> {
        let StageInput {
            resource,
            observed,
            cluster,
            ..
        } = *self.input;
        if !resource.spec.repair.replace_volumes {
            return Err(self.stall("spec.repair.replaceVolumes is false: set it to true"));
        }
        if claims::was_altered(self.volume.claim, observed) {
            return Err(self.stall(
                "it did not get the class that its StatefulSet asks for, and the next volume would \
                 not either: look for an admission webhook that changes PVCs",
            ));
        }
        let is_stopping = self.volume.claim.task == Some(Task::Release);
        if resource.spec.rollout.paused && !is_stopping {
            let message = self.message("spec.rollout.paused blocks the next broker");
            let mut report = watched(message.clone());
            report
                .obstacles
                .push(Obstacle::temporary("RolloutPaused", message));
            return Err(report);
        }
        let is_lost = |id: usize| {
            let mut volumes = self.due.volumes.iter();
            volumes.any(|it| it.broker == id && is_lost(it, observed))
        };
        let broker = self.volume.broker;
        for node in cluster.roster.nodes() {
            let id = node.id;
            let pod = &node.pod;
            if self.serves(id) {
                if id != broker && observed.task(pod) == Some(Task::Rebuild) {
                    return Err(Report::default());
                }
            } else if (!is_lost(id) || self.serves(broker)) && (id != broker || !is_stopping) {
                // A broker that serves cannot be evicted while a lost one is down.
                return Err(watched(
                    self.message(&format!("waiting until {pod} is ready")),
                ));
            } else if id != broker && cluster.voters.contains(broker) {
                return Err(self.stall(&format!(
                    "it votes on the metadata, and {pod} is down too. Bring one of the two back"
                )));
            }
        }
        Ok(())
    }

    async fn move_partitions(&self, moves: BTreeMap<TopicPartition, Vec<i32>>) -> Resumed<'static> {
        let brokers = &self.input.context.brokers;
        let names = &self.input.cluster.names;
        let moved = async {
            throttle(self.input.context, self.input.resource, names, true).await?;
            if moves.is_empty() {
                return Ok(BTreeMap::new());
            }
            let bootstrap = names.bootstrap_host();
            brokers.move_partitions(&bootstrap, moves).await
        };
        let state = format!("the partitions that depend on {} move first", self.name);
        let mut report = self.progress(&state);
        match moved.await.map(|mut refused| refused.pop_first()) {
            Ok(None) => return Resumed::Busy(report),
            Ok(Some((at, reason))) => report.obstacles.push(refusal(&at, &reason)),
            Err(error) => report = self.blocked(&error.to_string()),
        }
        Resumed::Waiting(report)
    }

    /// Moves the broker's leaderships away, and then orders its stop.
    async fn drain(&self) -> Result<Resumed<'static>, WriteError> {
        let name = self.name;
        let names = &self.input.cluster.names;
        if self.serves(self.volume.broker) {
            match self.orders.give(self.volume.broker, Order::Drain).await {
                Ok(Some(duty)) if !duty.is_done => return Ok(self.busy(&duty.message)),
                Ok(_) => {}
                Err(failure) if failure.is_refusal => {
                    return Ok(Resumed::Waiting(self.stall(&failure.message)));
                }
                Err(silence) => return Ok(Resumed::Waiting(self.blocked(&silence.message))),
            }
        }
        if let Err(error) = throttle(self.input.context, self.input.resource, names, false).await {
            return Ok(Resumed::Waiting(self.blocked(&error.to_string())));
        }
        // A refusal must show before the broker stops.
        if let Err(error) = claims::retain(&self.input.context.client, self.volume.claim).await {
            return Ok(Resumed::Waiting(stalled(forbidden(error)?)));
        }
        self.assign(Some(Task::Release)).await?;
        Ok(self.busy(&format!("stopping {name}")))
    }

    /// Stops the broker. If it is held, and so the check has followed its stop, deletes its PVC.
    async fn release(&self) -> Result<Resumed<'static>, WriteError> {
        let context = self.input.context;
        let names = &self.input.cluster.names;
        let name = self.name;
        let claim = self.volume.claim;
        let Some(pod) = self.pod else {
            let report = watched(self.message(&format!("stopping {name}")));
            return Ok(Resumed::Waiting(report));
        };
        if !self.is_held() {
            self.stop(pod).await?;
            return Ok(Resumed::Busy(self.blocked(&format!("stopping {name}"))));
        }
        // The next PVC has no task, so nothing would end the drain later.
        if let Err(silence) = self.orders.give(self.volume.broker, Order::Undrain).await {
            return Ok(self.busy(&silence.message));
        }
        claims::retain(&context.client, claim).await?;
        // A successor of the held pod would start with the old volume.
        let present = pods(&context.client, names).get_opt(name).await;
        let present = present.map_err(failed(format!("read Pod {name}")))?;
        if present.and_then(|it| it.metadata.uid).as_ref() != Some(&pod.uid) {
            return Ok(self.busy(&format!("stopping {name}")));
        }
        if claims::delete(&context.client, names, claim).await? {
            let old = claim.volume.as_deref().unwrap_or_default();
            let note = format!("{name} gets a new volume. The PersistentVolume {old} is retained");
            tracing::info!(namespace = names.namespace(), "{note}");
            let resource = self.input.resource.object_ref(&());
            tell(&context.recorder, &resource, "VolumeReleased", &note).await;
        }
        Ok(self.busy(&format!("{name} gets a new volume")))
    }

    /// Removes the pod, once its successor will be held.
    async fn stop(&self, pod: &BrokerPod) -> Result<(), WriteError> {
        let context = self.input.context;
        let names = &self.input.cluster.names;
        let name = self.name;
        let set = gate::set_of(self.name);
        let set = self.input.observed.sets.get(set);
        if !set.is_some_and(|set| gate::is_closed(set) && is_settled(set)) {
            return Ok(());
        }
        if self.is_on_dead_node().await {
            // The process may still run, but it is fenced, and will not share the new volume.
            let api = pods(&context.client, names);
            let now = only(&pod.uid).grace_period(0);
            let deleted = api.delete(name, &now).await.map(drop);
            unless_changed(deleted).map_err(failed(format!("delete Pod {name}")))?;
            let note = format!("removed {name}: its node does not answer, and it leaves that zone");
            let resource = self.input.resource.object_ref(&());
            warn(&context.recorder, &resource, "PodForceDeleted", &note).await;
        } else if !pod.terminating {
            let api: Api<Pod> = Api::namespaced(context.client.clone(), names.namespace());
            let parameters = EvictParams {
                delete_options: Some(only(&pod.uid)),
                ..EvictParams::default()
            };
            let evicted = timeout(EVICTION_MAX, api.evict(name, &parameters)).await;
            match evicted {
                // The PodDisruptionBudget allows no eviction now.
                Err(_) => {}
                Ok(Err(kube::Error::Api(status))) if status.code == 429 => {}
                Ok(evicted) => {
                    let action = format!("evict Pod {name}");
                    unless_changed(evicted.map(drop)).map_err(failed(action))?;
                }
            }
        }
        Ok(())
    }

    /// Ends the drain and the throttle, and then the task.
    async fn cancel(&self) -> Result<Resumed<'static>, WriteError> {
        let name = self.name;
        let names = &self.input.cluster.names;
        let ended = async {
            let undrained = self.orders.give(self.volume.broker, Order::Undrain).await;
            undrained.map_err(|silence| silence.message)?;
            let freed = throttle(self.input.context, self.input.resource, names, false).await;
            freed.map_err(|error| error.to_string())
        };
        if let Err(error) = ended.await {
            let report = watched(format!("cannot end the drain of {name}: {error}"));
            return Ok(Resumed::Waiting(report));
        }
        self.assign(None).await?;
        Ok(self.busy(&format!("{name} keeps its volume for now")))
    }

    fn serves(&self, broker: usize) -> bool {
        let id = |pod: &str| self.due.layout.broker_of(&self.input.cluster.names, pod);
        let mut pods = self.input.observed.pods.iter();
        pods.any(|pod| pod.ready && id(&pod.name) == Some(broker))
    }

    fn is_held(&self) -> bool {
        self.pod.is_some_and(|pod| pod.held_since.is_some())
    }

    fn has_just_stopped(&self) -> bool {
        let is_recent = |since| (self.input.context.now)() < since + HOLD_MAX;
        self.pod
            .is_none_or(|pod| pod.terminating || pod.held_since.is_some_and(is_recent))
    }

    /// Whether the pod is in a zone that it has to leave, on a node that could not stop it.
    async fn is_on_dead_node(&self) -> bool {
        let node = self.pod.and_then(|pod| pod.node.as_ref());
        let Some(node) = node.filter(|_| is_lost(self.volume, self.input.observed)) else {
            return false;
        };
        let node = nodes(&self.input.context.client).get(node).await;
        node.is_ok_and(|node| {
            let conditions = node.data["status"]["conditions"].as_array();
            let mut conditions = conditions.into_iter().flatten();
            conditions.any(|it| it["type"] == "Ready" && it["status"] == "Unknown")
        })
    }

    async fn assign(&self, task: Option<Task>) -> Result<bool, WriteError> {
        let client = &self.input.context.client;
        let names = &self.input.cluster.names;
        assign(client, names, self.volume.claim, task).await
    }

    fn message(&self, state: &str) -> String {
        match self.due.volumes.len() {
            0 => state.to_owned(),
            left => format!("replacing volumes for a new zone or class: {left} left; {state}"),
        }
    }

    fn progress(&self, state: &str) -> Report {
        Activity::silent(CHANGING, self.message(state)).into()
    }

    /// A wait that needs a person if it lasts long.
    fn blocked(&self, state: &str) -> Report {
        let mut report = self.progress(state);
        let obstacle = Obstacle::temporary("ReplacementBlocked", self.message(state));
        report.obstacles.push(obstacle);
        report
    }

    fn busy(&self, state: &str) -> Resumed<'static> {
        Resumed::Busy(self.progress(state))
    }

    fn stall(&self, problem: &str) -> Report {
        let message = format!("{} keeps its old volume: {problem}", self.name);
        stalled(Obstacle::permanent(CANNOT_REPLACE, message))
    }
}
