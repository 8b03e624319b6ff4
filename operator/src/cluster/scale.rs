//! More brokers, or fewer. Each look takes one step.
//!
//! New brokers get their share of the partitions ([`moves`](super::moves)). Brokers that shall go
//! first give away their partitions and their votes, which the cluster itself carries on
//! (`/v1/brokers/{id}/remove`). Their pods end only when every broker that serves says that nothing
//! is left on them. Their volumes stay.
//!
//! What is being done with a broker is written down beside its volume ([`Task`]), so that another
//! number in the specification reverts it at any time.

use kube::Resource;

use super::{
    Context,
    activity::Activity,
    apply::{WriteError, assign},
    moves::outlook,
    observe::{Claim, Observed},
    orders::Orders,
    plan::{Obstacle, Plan, layout},
    task::Task,
    validate::ValidCluster,
};
use crate::{
    brokers::{Brokers, Order},
    crd::cluster::KafkaCluster,
    kubernetes::events::tell,
};

const REMOVING: &str = "RemovingBrokers";
const MOVING: &str = "MovingPartitions";

/// A broker with its volume claim.
#[derive(Debug, Clone, Copy)]
struct Member<'a> {
    id: usize,
    claim: &'a Claim,
}

/// What scaling needs.
struct Scaling<'a, B> {
    context: &'a Context<B>,
    resource: &'a KafkaCluster,
    cluster: &'a ValidCluster,
    observed: &'a Observed,
    orders: Orders<'a, B>,
}

/// Takes the next step towards the number of brokers that the specification names. Adds to the
/// obstacles of `plan` what only a person can remove.
pub async fn scale<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    cluster: &ValidCluster,
    observed: &Observed,
    plan: &mut Plan,
) -> Result<Option<Activity>, WriteError> {
    let layout = layout(observed).unwrap_or_default();
    let members = observed.volumes().filter_map(|claim| {
        let id = layout.broker_of(&cluster.names, &claim.pod)?;
        Some(Member { id, claim })
    });
    let (staying, leaving): (Vec<_>, Vec<_>) = members.partition(|it| it.id < cluster.replicas);
    let scaling = Scaling {
        orders: Orders::new(context, cluster, observed),
        context,
        resource,
        cluster,
        observed,
    };
    if let Some(activity) = scaling.keep(&staying).await? {
        return Ok(Some(activity));
    }
    let leaving = leaving.into_iter();
    let leaving: Vec<_> = leaving
        .filter(|it| it.claim.task != Some(Task::Left))
        .collect();
    if !leaving.is_empty() {
        return scaling.remove(&leaving, plan).await.map(Some);
    }
    let new = staying.into_iter();
    let new: Vec<_> = new.filter(|it| it.claim.task == Some(Task::Fill)).collect();
    if new.is_empty() || observed.ready() < plan.replicas {
        return Ok(None);
    }
    scaling.fill(&new, plan).await
}

impl<B: Brokers> Scaling<'_, B> {
    /// Tells brokers that were to leave that they stay.
    async fn keep(&self, staying: &[Member<'_>]) -> Result<Option<Activity>, WriteError> {
        let mut called_back = None;
        for member in staying {
            if member.claim.task == Some(Task::Left) {
                // Its pod starts again and may get replicas. The next scale-down must check that.
                self.assign(*member, Some(Task::Leave)).await?;
                let message = format!("{} joins the cluster again", member.claim.pod);
                called_back = Some(Activity::silent(MOVING, message));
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
                Ok(_) => {
                    self.assign(*member, Some(Task::Fill)).await?;
                    format!("{name} stays in the cluster")
                }
                Err(silence) => format!("{name} is to stay in the cluster: {silence}"),
            };
            called_back = Some(Activity::silent(MOVING, message));
        }
        Ok(called_back)
    }

    /// Takes everything from brokers that shall go.
    async fn remove(
        &self,
        leaving: &[Member<'_>],
        plan: &mut Plan,
    ) -> Result<Activity, WriteError> {
        let mut awaited = None;
        for member in leaving {
            let name = &member.claim.pod;
            if member.claim.task != Some(Task::Leave) {
                if !self.assign(*member, Some(Task::Leave)).await? {
                    continue;
                }
                let note = format!("{name} leaves the cluster: its partitions move to others");
                self.tell("RemovingBroker", &note).await;
            }
            match self.orders.give(member.id, Order::Remove).await {
                Ok(Some(duty)) if !duty.has_nothing() => {
                    if duty.left.iter().any(|it| !it.passes) {
                        plan.obstacles.push(Obstacle {
                            reason: "CannotRemoveBroker",
                            message: format!(
                                "{} Or set spec.replicas to {}",
                                duty.message, plan.replicas
                            ),
                            passes: false,
                        });
                    }
                    awaited.get_or_insert(duty.message);
                }
                Ok(_) => match self.orders.is_dispensable(member.id).await {
                    Ok(true) => {
                        self.assign(*member, Some(Task::Left)).await?;
                        let note = format!("{name} has left the cluster. Its volume stays");
                        self.tell("BrokerRemoved", &note).await;
                    }
                    Ok(false) => {}
                    Err(silence) => {
                        awaited.get_or_insert(silence);
                    }
                },
                Err(silence) => {
                    awaited.get_or_insert(silence);
                }
            }
        }
        let (all, staying) = (plan.replicas, self.cluster.replicas);
        let mut message = format!("from {all} to {staying} brokers");
        if let Some(awaited) = awaited {
            message = format!("{message}: {awaited}");
        }
        Ok(Activity::silent(REMOVING, message))
    }

    /// Moves partitions to new brokers.
    async fn fill(
        &self,
        new: &[Member<'_>],
        plan: &mut Plan,
    ) -> Result<Option<Activity>, WriteError> {
        let bootstrap = self.cluster.names.bootstrap_servers();
        let brokers = &self.context.brokers;
        let found = async {
            let existing = brokers.read(&bootstrap, &[]).await?;
            let sizes = brokers.sizes(&bootstrap).await?;
            Ok::<_, odradek_client::Error>((existing, sizes))
        };
        let (existing, sizes) = match found.await {
            Ok(found) => found,
            Err(error) => return Ok(Some(Activity::silent(MOVING, error.to_string()))),
        };
        if existing.brokers.len() < plan.replicas {
            let message = "waiting until every broker is known to the others";
            return Ok(Some(Activity::silent(MOVING, message)));
        }
        let outlook = match outlook(&existing, &sizes) {
            Ok(outlook) => outlook,
            Err(error) => return Ok(Some(Activity::silent(MOVING, error.to_string()))),
        };
        if outlook.partitions == 0 {
            for member in new {
                self.assign(*member, None).await?;
            }
            let note = "every broker has its share of the partitions";
            self.tell("PartitionsMoved", note).await;
            return Ok(None);
        }
        if !outlook.next.is_empty() {
            let refused = brokers.move_partitions(&bootstrap, outlook.next).await;
            let refused = refused.map(|refused| refused.into_iter().next());
            match refused {
                Ok(None) => {}
                Ok(Some((partition, reason))) => plan.obstacles.push(Obstacle {
                    reason: "MoveRefused",
                    message: format!("the brokers do not move {partition}: {reason}"),
                    passes: true,
                }),
                Err(error) => return Ok(Some(Activity::silent(MOVING, error.to_string()))),
            }
        }
        let message = format!("{} partitions move to new brokers", outlook.partitions);
        Ok(Some(Activity::silent(MOVING, message)))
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

    async fn tell(&self, reason: &str, note: &str) {
        let resource = self.resource.object_ref(&());
        tell(&self.context.recorder, &resource, reason, note).await;
    }
}
