//! Adds and removes brokers. Each reconciliation takes one step.
//!
//! New brokers get their share of the partitions (`reassignments`). Leaving brokers first
//! give away their partitions and their votes; the cluster does this itself
//! (`/v1/brokers/{id}/remove`). When every serving broker has confirmed twice that they are empty,
//! they are unregistered. Their pods end after that. Their volumes stay.
//!
//! The PVC of each broker stores its [`Task`], so another specification can revert
//! the task at any time. The throttle is removed before the last task ends, so a killed operator
//! leaves no throttle behind.

use std::collections::{BTreeMap, BTreeSet};

use kube::Resource;
use odradek_admin_api::duty::DutyName;
use odradek_client::{Error, ErrorCode, TopicPartition};
use serde_json::json;

use super::{
    internal_topics::{self, least_replicas},
    leader_balance::BALANCE_LEADERS,
    reassignments::{UNANSWERED, outlook, refusal, removal_moves, throttle, unanswered},
    rebuild, succession,
};
use crate::{
    brokers::{
        Brokers, Order,
        topics::{Existing, TopicStep},
        waits_for_unfencing,
    },
    cluster::{
        Context,
        input::StageInput,
        model::{
            activity::{Activity, Report},
            obstacle::Obstacle,
            task::{TASK, Task},
            validate::ValidCluster,
        },
        observe::{
            addresses::admin_address,
            broker_admin::{Orders, QueryFailure},
            objects::{Claim, Observed},
            pods::BrokerPod,
        },
        resources::{
            apply::{WriteError, annotate, apply, assign},
            plan, restore,
            write::Write,
        },
    },
    crd::cluster::KafkaCluster,
    kubernetes::events::tell,
};

const REMOVING: &str = "RemovingBrokers";
const CANNOT_REMOVE: &str = "CannotRemoveBroker";
const MOVING: &str = "MovingPartitions";

/// A broker with its PVC.
#[derive(Debug, Clone, Copy)]
struct Member<'a> {
    id: usize,
    claim: &'a Claim,
}

/// The inputs of scaling.
struct Scaling<'a, B> {
    context: &'a Context<B>,
    resource: &'a KafkaCluster,
    cluster: &'a ValidCluster,
    observed: &'a Observed,
    orders: Orders<'a, B>,
}

/// Takes the next step towards the specified number of brokers.
pub(crate) async fn scale<B: Brokers>(input: &StageInput<'_, B>) -> Result<Report, WriteError> {
    let StageInput {
        context,
        resource,
        cluster,
        observed,
    } = *input;
    let roster = &cluster.roster;
    let members = observed.volumes().filter_map(|claim| {
        let id = roster.brokers().find(|it| it.pod == claim.pod)?.id;
        Some(Member { id, claim })
    });
    let (staying, leaving): (Vec<_>, Vec<_>) = members.partition(|it| roster.stays(it.id));
    let scaling = Scaling {
        orders: Orders::new(context, cluster, observed),
        context,
        resource,
        cluster,
        observed,
    };
    if let Some(activity) = scaling.restart_unregistered().await? {
        return Ok(activity.into());
    }
    if let Some(report) = scaling.keep(&staying).await? {
        return Ok(report);
    }
    let mut rebuilding = rebuild::step(input).await?;
    let leaving = leaving.into_iter();
    let leaving: Vec<_> = leaving
        .filter(|it| it.claim.task != Some(Task::Left))
        .collect();
    let new = staying.into_iter();
    let new: Vec<_> = new.filter(|it| it.claim.task == Some(Task::Fill)).collect();
    if !leaving.is_empty() {
        rebuilding.add(scaling.remove(&leaving, &new).await?);
        return Ok(rebuilding);
    }
    if rebuilding.activity.is_some() || new.is_empty() || observed.ready() < roster.nodes().len() {
        return Ok(rebuilding);
    }
    scaling.fill(&new).await
}

/// Checks and unregisters brokers before the StatefulSets shrink. Returns the nodes whose pods must
/// stay, and why.
///
/// The PVCs alone are no proof: a broker whose PVC is deleted still has replicas, and a broker
/// that has left and was started again may have new ones. Such brokers are ordered to leave here.
pub(crate) async fn hold<B: Brokers>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Option<(BTreeSet<usize>, Obstacle)> {
    observed.quorum()?;
    let orders = Orders::new(context, cluster, observed);
    let present = observed.nodes_in_sets(&cluster.names, cluster.roster.layout());
    let mut held = BTreeMap::new();
    for node in cluster
        .roster
        .nodes()
        .iter()
        .filter(|it| !it.stays && present.contains(&it.id))
    {
        let id = node.id;
        let pod = &node.pod;
        let keeps_pod = |claim: &Claim| claim.has_volume && claim.task != Some(Task::Left);
        if observed.claim(pod).is_some_and(keeps_pod) {
            continue;
        }
        if !node.roles.is_broker() {
            let vote = Obstacle::temporary(REMOVING, format!("{pod} may still be a voter"));
            held.extend(cluster.voters.may_vote(id).then_some((id, vote)));
            continue;
        }
        // No broker can answer before the restore has ended, and this one has never started.
        let is_unborn = observed.claim(pod).is_some_and(|claim| !claim.has_volume);
        if is_unborn && restore::is_awaited(cluster, observed) {
            continue;
        }
        let (message, passes) = match orders.give(id, Order::Remove).await {
            Ok(_) if orders.is_dispensable(id).await.unwrap_or(false) => {
                match unregister(context, cluster, id).await {
                    Ok(()) => continue,
                    Err(error) => (format!("{pod} is still registered: {error}"), true),
                }
            }
            Ok(_) => (format!("not all brokers confirm that {pod} is empty"), true),
            Err(refusal) if refusal.is_refusal => (refusal.message, false),
            Err(silence) => {
                held.insert(
                    id,
                    Obstacle::temporary("RemovalUnanswered", silence.message),
                );
                continue;
            }
        };
        let reason = if passes { REMOVING } else { CANNOT_REMOVE };
        held.insert(
            id,
            Obstacle {
                reason,
                message,
                passes,
            },
        );
    }
    Some((held.keys().copied().collect(), held.pop_last()?.1))
}

/// Unregisters a broker that is leaving and empty. `Ok` means that its pod may end.
async fn unregister<B: Brokers>(
    context: &Context<B>,
    cluster: &ValidCluster,
    id: usize,
) -> Result<(), Error> {
    let bootstrap = cluster.names.bootstrap_host();
    match context.brokers.unregister(&bootstrap, id).await {
        Err(error) if error.code() == Some(ErrorCode::BrokerIdNotRegistered) => Ok(()),
        result => result,
    }
}

impl<B: Brokers> Scaling<'_, B> {
    /// Replaces the pod of an unregistered broker that stays after all. A process registers only
    /// when it starts.
    async fn restart_unregistered(&self) -> Result<Option<Activity>, WriteError> {
        let names = &self.cluster.names;
        for pod in &self.observed.pods {
            if let Some(node) = self.cluster.roster.brokers().find(|it| it.pod == pod.name)
                && node.stays
                && self.observed.may_have_left(&pod.name)
                && self.has_registered_once(pod).await
                && self.orders.is_unregistered(node.id).await.unwrap_or(false)
            {
                let name = pod.name.clone();
                let uid = pod.uid.clone();
                let message = format!("{name} restarts to join the cluster again");
                apply(
                    &self.context.client,
                    names,
                    &[Write::ReplacePod { name, uid }],
                )
                .await?;
                return Ok(Some(Activity::silent(MOVING, message)));
            }
        }
        Ok(None)
    }

    /// Whether this pod's process has registered since it started.
    async fn has_registered_once(&self, pod: &BrokerPod) -> bool {
        let is_starting = !pod.ready && !pod.terminating && !pod.is_on_silent_node();
        let Some(address) = admin_address(pod).filter(|_| is_starting) else {
            return pod.ready;
        };
        waits_for_unfencing(&self.context.brokers, &address).await
    }

    /// Cancels the removal of brokers that now stay.
    async fn keep(&self, staying: &[Member<'_>]) -> Result<Option<Report>, WriteError> {
        let mut called_back = None;
        for member in staying {
            if member.claim.task == Some(Task::Left) {
                // Its pod starts again and may get replicas. The next scale-down must check that.
                self.assign(*member, Some(Task::Leave)).await?;
                let message = format!("{} joins the cluster again", member.claim.pod);
                called_back = Some(Activity::silent(MOVING, message).into());
                continue;
            }
            let was_to_leave = member.claim.task == Some(Task::Leave);
            let mut pods = self.observed.pods.iter();
            let serves = pods.any(|pod| pod.ready && pod.name == member.claim.pod);
            if !was_to_leave || !serves {
                continue;
            }
            let name = &member.claim.pod;
            let message = match self.orders.give(member.id, Order::Undrain).await {
                Ok(None) if self.orders.are_supported().await.unwrap_or(true) => {
                    format!("{name} is not registered yet")
                }
                Ok(_) => {
                    self.assign(*member, Some(Task::Fill)).await?;
                    format!("{name} stays in the cluster")
                }
                Err(silence) => {
                    let message = format!("cannot cancel the removal of {name}: {silence}");
                    called_back = Some(unanswered(Activity::silent(MOVING, message)));
                    continue;
                }
            };
            called_back = Some(Activity::silent(MOVING, message).into());
        }
        Ok(called_back)
    }

    fn removal(&self, state: &str) -> Activity {
        let all = self.cluster.roster.brokers().count();
        let staying = self.cluster.pools.brokers();
        Activity::silent(
            REMOVING,
            format!("scaling from {all} to {staying} brokers: {state}"),
        )
    }

    /// The obstacle for a removal that needs a person.
    fn cannot_remove(&self, cause: &str) -> Obstacle {
        let roster = &self.cluster.roster;
        let message = if roster.layout().is_plain() {
            format!("{cause} Or set spec.replicas to {}", roster.nodes().len())
        } else {
            format!("{cause} Or add brokers, or revert the change of spec.replicas or spec.pools")
        };
        Obstacle::permanent(CANNOT_REMOVE, message)
    }

    /// The reason why the other brokers cannot take over yet.
    async fn objection(&self, leaving: &[Member<'_>], new: &[Member<'_>]) -> Option<Report> {
        let cluster = self.cluster;
        let next = || {
            leaving
                .iter()
                .filter(|it| it.claim.task != Some(Task::Leave))
        };
        if let Some(node) = next().find_map(|it| succession::awaited(cluster, self.observed, it.id))
        {
            let activity = self.removal(&format!("waiting until {} is ready", node.pod));
            return Some(
                Activity {
                    is_silent: false,
                    ..activity
                }
                .into(),
            );
        }
        if let Err(failure) = self.uncordon(new).await {
            return Some(unanswered(self.removal(&failure.message)));
        }
        let voter = next().find(|it| cluster.voters.awaits_successor(it.id))?;
        let state = format!("the vote of {} moves first", voter.claim.pod);
        Some(self.removal(&state).into())
    }

    /// Moves all replicas and votes away from these brokers, and then lets their pods end.
    async fn remove(
        &self,
        leaving: &[Member<'_>],
        new: &[Member<'_>],
    ) -> Result<Report, WriteError> {
        if let Some(report) = self.objection(leaving, new).await {
            return Ok(report);
        }
        let staying = &self.cluster.roster.staying_brokers();
        let activity = |state: &str| self.removal(state);
        for member in leaving
            .iter()
            .filter(|it| it.claim.task != Some(Task::Leave))
        {
            if !self.assign(*member, Some(Task::Leave)).await? {
                return Ok(activity("the PVCs have just changed").into());
            }
            let note = format!(
                "{} is leaving the cluster: its partitions move to other brokers",
                member.claim.pod
            );
            self.tell("RemovingBroker", &note).await;
        }
        let (existing, sizes) = match self.survey().await {
            Ok(surveyed) => surveyed,
            Err(error) => return Ok(unanswered(activity(&error.to_string()))),
        };
        let pending_moves = removal_moves(&existing, &sizes, staying);
        if let Err(error) = self.throttle(0 < pending_moves.partitions).await {
            return Ok(unanswered(activity(&error.to_string())));
        }
        if let Some(report) = self.shrink_internal_topics(&existing).await {
            return Ok(report);
        }
        let mut awaited = Vec::new();
        for member in leaving {
            awaited.extend(self.empty(*member).await.err());
        }
        if let Some(first) = awaited.first() {
            let activity = Activity {
                pending_moves: Some(pending_moves),
                ..activity(&first.message)
            };
            let lasting = awaited
                .iter()
                .filter(|it| !it.passes)
                .map(|it| self.cannot_remove(&it.message));
            let silence = awaited.iter().find(|it| it.reason == UNANSWERED).cloned();
            return Ok(Report {
                activity: Some(activity),
                obstacles: lasting.chain(silence).collect(),
            });
        }
        if let Err(error) = self.throttle(false).await {
            return Ok(unanswered(activity(&error.to_string())));
        }
        for member in leaving {
            if self.finish(*member, Some(Task::Left)).await? {
                let note = format!(
                    "{} has left the cluster. Its volume is kept",
                    member.claim.pod
                );
                self.tell("BrokerRemoved", &note).await;
            }
        }
        Ok(activity("stopping the empty brokers").into())
    }

    /// Lowers the replication factor of internal topics, if the scale-down depends on that.
    async fn shrink_internal_topics(&self, existing: &Existing) -> Option<Report> {
        let staying = self.cluster.roster.staying_brokers();
        let startup = plan::startup(self.cluster, self.observed);
        let shrinking = internal_topics::shrink(existing, &staying, &startup);
        if shrinking.moves.is_empty() {
            return None;
        }
        let bootstrap = self.cluster.names.bootstrap_host();
        let moved = async {
            self.configure(shrinking.steps).await?;
            self.context
                .brokers
                .move_partitions(&bootstrap, shrinking.moves)
                .await
        };
        let mut refused = match moved.await {
            Ok(refused) => refused,
            Err(error) => return Some(unanswered(self.removal(&error.to_string()))),
        };
        let factor = staying.len();
        let state = format!("the replication factor of the internal topics becomes {factor}");
        let obstacle = refused
            .pop_first()
            .map(|(at, reason)| refusal(&at, &reason));
        if obstacle.is_none() {
            self.tell("RemovingBroker", &state).await;
        }
        Some(Report {
            activity: Some(self.removal(&state)),
            obstacles: obstacle.into_iter().collect(),
        })
    }

    /// Orders a broker to leave. `Ok` if all brokers confirm that it has no replica and no vote;
    /// otherwise the reason to wait.
    async fn empty(&self, member: Member<'_>) -> Result<(), Obstacle> {
        let duty = self.orders.give(member.id, Order::Remove).await;
        let (message, passes) = match duty {
            Ok(Some(duty)) if !duty.has_nothing() => {
                (duty.message, duty.left.iter().all(|it| it.passes))
            }
            Ok(_)
                if self
                    .orders
                    .is_dispensable(member.id)
                    .await
                    .map_err(|it| Obstacle::temporary(UNANSWERED, it.message))? =>
            {
                return Ok(());
            }
            Ok(_) => (
                format!("not all brokers confirm that {} is empty", member.claim.pod),
                true,
            ),
            Err(refusal) if refusal.is_refusal => (refusal.message, false),
            Err(silence) => return Err(Obstacle::temporary(UNANSWERED, silence.message)),
        };
        let reason = if passes { REMOVING } else { CANNOT_REMOVE };
        Err(Obstacle {
            reason,
            message,
            passes,
        })
    }

    /// Moves partitions to new brokers.
    async fn fill(&self, new: &[Member<'_>]) -> Result<Report, WriteError> {
        if let Err(failure) = self.uncordon(new).await {
            return Ok(unanswered(Activity::silent(MOVING, failure.message)));
        }
        match self.spread().await {
            Ok(report) if report.activity.is_none() => {}
            Ok(report) => return Ok(report),
            Err(error) => return Ok(unanswered(Activity::silent(MOVING, error.to_string()))),
        }
        for member in new {
            self.finish(*member, None).await?;
        }
        let note = "every broker has its share of the partitions";
        self.tell("PartitionsMoved", note).await;
        // One more reconciliation restores the throttle rates of `spec.config`.
        Ok(Activity::silent(MOVING, note).into())
    }

    /// Ends the cordon that the removal of an earlier broker has left on the id of a new one.
    async fn uncordon(&self, new: &[Member<'_>]) -> Result<(), QueryFailure> {
        for member in new {
            let duty = self.orders.duty(member.id).await?;
            if duty.is_some_and(|duty| duty.duty == DutyName::Cordoned) {
                self.orders.give(member.id, Order::Undrain).await?;
            }
        }
        Ok(())
    }

    /// Begins the next moves. There is no activity if the partitions are spread evenly.
    async fn spread(&self) -> Result<Report, Error> {
        let (existing, sizes) = self.survey().await?;
        if existing.brokers.len() < self.cluster.roster.brokers().count() {
            let message = "waiting until every broker is known to the others";
            return Ok(Activity::silent(MOVING, message).into());
        }
        let bootstrap = self.cluster.names.bootstrap_host();
        let space = self.context.brokers.load(&bootstrap).await?.space();
        let startup = plan::startup(self.cluster, self.observed);
        let least = |topic: &str| least_replicas(startup.config(), topic, existing.brokers.len());
        let outlook = match outlook(&existing, &sizes, &space, least) {
            Ok(outlook) => outlook,
            Err(error) => {
                let message = format!("{error}: give the topic fewer replicas, or add brokers");
                return Ok(Report {
                    activity: Some(Activity::silent(MOVING, error.to_string())),
                    obstacles: vec![Obstacle::permanent("MoveRefused", message)],
                });
            }
        };
        let left = outlook.pending_moves.partitions;
        self.throttle(0 < left).await?;
        if left == 0 {
            self.configure(internal_topics::raised_min_in_sync(
                &existing,
                startup.config(),
            ))
            .await?;
        }
        let mut obstacles = Vec::new();
        if !outlook.next.is_empty() {
            let refused = self
                .context
                .brokers
                .move_partitions(&bootstrap, outlook.next);
            if let Some((partition, reason)) = refused.await?.pop_first() {
                obstacles.push(refusal(&partition, &reason));
            }
        }
        let activity = (0 < left).then(|| Activity {
            pending_moves: Some(outlook.pending_moves),
            ..Activity::silent(
                MOVING,
                format!("{left} partitions still have to move to new brokers"),
            )
        });
        Ok(Report {
            activity,
            obstacles,
        })
    }

    async fn configure(&self, steps: BTreeMap<String, TopicStep>) -> Result<(), Error> {
        if steps.is_empty() {
            return Ok(());
        }
        let bootstrap = self.cluster.names.bootstrap_host();
        let mut failed = self.context.brokers.carry_out(&bootstrap, steps).await?;
        failed.pop_first().map_or(Ok(()), |it| Err(it.1))
    }

    /// The partitions with their sizes in bytes, the staying brokers, and the configs of internal
    /// topics.
    async fn survey(&self) -> Result<(Existing, BTreeMap<TopicPartition, u64>), Error> {
        let bootstrap = self.cluster.names.bootstrap_host();
        let topics = internal_topics::names();
        let existing = self.context.brokers.read(&bootstrap, &topics).await?;
        let sizes = self.context.brokers.sizes(&bootstrap).await?;
        Ok((
            existing.with_brokers(&self.cluster.roster.staying_brokers()),
            sizes,
        ))
    }

    async fn throttle(&self, is_moving: bool) -> Result<(), Error> {
        throttle(self.context, self.resource, &self.cluster.names, is_moving).await
    }

    async fn assign(&self, member: Member<'_>, task: Option<Task>) -> Result<bool, WriteError> {
        assign(
            &self.context.client,
            &self.cluster.names,
            member.claim,
            task,
        )
        .await
    }

    /// Ends a task that has moved replicas, and asks for even leaders.
    async fn finish(&self, member: Member<'_>, next: Option<Task>) -> Result<bool, WriteError> {
        let client = &self.context.client;
        let names = &self.cluster.names;
        let annotations = json!({ TASK: next, BALANCE_LEADERS: "true" });
        annotate(client, names, member.claim, &annotations).await
    }

    async fn tell(&self, reason: &str, note: &str) {
        let resource = self.resource.object_ref(&());
        tell(&self.context.recorder, &resource, reason, note).await;
    }
}
