//! Tells brokers that start with an empty log directory which cluster they belong to.
//!
//! A voter that comes back with an empty folder has lost its disk. With its old identity it would
//! vote without knowing its earlier votes. So the old voter is removed, and the broker joins as a
//! new member. That happens only while all other brokers serve and have its records.

use kube::Resource;

use super::membership::{active_controller, is_ready, refusal, remove_vote};
use crate::{
    brokers::{Brokers, Quorum},
    cluster::{
        Context,
        model::{obstacle::Obstacle, task::Task, validate::ValidCluster, voters},
        observe::{
            addresses::{Waiting, admin_address, root_cause},
            broker_admin::Orders,
            lost_quorum,
            objects::Observed,
            pods::BrokerPod,
        },
        resources::{
            apply::{WriteError, assign},
            restore,
        },
    },
    crd::cluster::KafkaCluster,
    kubernetes::events::warn,
};

/// The inputs for telling brokers their cluster.
pub(crate) struct Bootstrap<'a, B> {
    pub(crate) context: &'a Context<B>,
    pub(crate) resource: &'a KafkaCluster,
    pub(crate) cluster: &'a ValidCluster,
    pub(crate) observed: &'a Observed,
    pub(crate) quorum: &'a Quorum,
}

/// A broker that has just started.
#[derive(Debug, Clone)]
struct Newcomer<'a> {
    id: usize,
    pod: &'a BrokerPod,
    /// The address of its admin port.
    address: String,
}

/// Why a broker was not told its cluster.
enum NotTold {
    /// It or another broker gives no answer.
    Silent(kube::Error),
    /// It must not join now.
    Blocked(Obstacle),
    Write(WriteError),
}

impl From<kube::Error> for NotTold {
    fn from(error: kube::Error) -> Self {
        Self::Silent(error)
    }
}

impl From<WriteError> for NotTold {
    fn from(error: WriteError) -> Self {
        Self::Write(error)
    }
}

impl<B: Brokers> Bootstrap<'_, B> {
    /// Tells the starting brokers their cluster. Returns a wait for which the operator must poll,
    /// and the reasons why brokers cannot join.
    pub(crate) async fn all(&self) -> Result<(Option<Waiting>, Vec<Obstacle>), WriteError> {
        let layout = self.observed.layout().unwrap_or_default();
        let mut waiting = None;
        let mut obstacles = Vec::new();
        let starting = self.observed.pods.iter();
        for pod in starting.filter(|pod| !pod.ready && !pod.terminating && !pod.is_on_silent_node())
        {
            let newcomer = pod.running_since.zip(admin_address(pod));
            let id = layout.broker_of(&self.cluster.names, &pod.name);
            let (Some((since, address)), Some(id)) = (newcomer, id) else {
                continue;
            };
            let newcomer = Newcomer { id, pod, address };
            match self.one(&newcomer).await {
                Ok(()) => {}
                Err(NotTold::Silent(error)) => {
                    waiting = Some(Waiting::silent(pod, since, &error));
                }
                Err(NotTold::Blocked(obstacle)) => obstacles.push(obstacle),
                Err(NotTold::Write(error)) => return Err(error),
            }
        }
        Ok((waiting, obstacles))
    }

    async fn one(&self, newcomer: &Newcomer<'_>) -> Result<(), NotTold> {
        let Newcomer { id, pod, address } = newcomer;
        let membership = self.context.brokers.membership(address).await?;
        let is_controller = self.cluster.voters.contains(*id);
        let is_initial = voters::initial(self.quorum).contains(id);
        match membership.quorum {
            Some(known) if known.cluster_id != self.quorum.cluster_id => Err(NotTold::Blocked(
                of_another_cluster(pod, &known, self.quorum),
            )),
            Some(_) => Ok(()),
            None if !is_initial && pod.is_controller_only() => self.add_controller(newcomer).await,
            None if !is_initial => self.add(newcomer, is_controller).await,
            None => match self.tell(newcomer, self.quorum).await {
                // This id was an initial voter, with another disk.
                Err(kube::Error::Api(refusal)) if refusal.code == 409 => {
                    if pod.is_controller_only() {
                        self.add_controller(newcomer).await
                    } else if self.has_left(*id).await {
                        Ok(self.tell(newcomer, &self.joining()).await?)
                    } else if !is_controller && !self.cluster.roster.layout().is_plain() {
                        // Its vote has moved to another pool.
                        self.rebuild(newcomer, &self.joining()).await
                    } else {
                        self.replace(newcomer).await
                    }
                }
                told => Ok(told?),
            },
        }
    }

    /// Tells a broker that was not one of the first voters. Only the metadata knows whether it is
    /// new or has lost its disk.
    async fn add(&self, newcomer: &Newcomer<'_>, is_controller: bool) -> Result<(), NotTold> {
        // A restore waits for this broker, and no other broker is ready before the restore ends.
        if !is_controller && restore::is_awaited(self.cluster, self.observed) {
            return Ok(self.tell(newcomer, self.quorum).await?);
        }
        match (self.is_member(newcomer.id).await, is_controller) {
            (Ok(true), true) => self.replace(newcomer).await?,
            (Ok(false), true) => self.tell(newcomer, &self.joining()).await?,
            // Without a vote it can do no harm: the controller never elects an empty replica.
            (Ok(true), false) => self.rebuild(newcomer, self.quorum).await?,
            (Ok(false), false) => self.tell(newcomer, self.quorum).await?,
            (Err(failure), _) => tracing::debug!(%failure,
                "cannot check whether the broker is new"
            ),
        }
        Ok(())
    }

    /// Whether the metadata has replicas or a vote for this broker. The first brokers of a cluster
    /// with a controller pool have only the controllers to answer for them.
    async fn is_member(&self, broker: usize) -> Result<bool, String> {
        let pods = &self.observed.pods;
        if !pods.iter().any(BrokerPod::serves_clients)
            && let Some(address) = pods.iter().filter(|it| it.ready).find_map(admin_address)
        {
            let duty = self.context.brokers.duty(&address, broker).await;
            return Ok(duty
                .map_err(|it| it.to_string())?
                .is_some_and(|it| !it.has_nothing()));
        }
        let orders = Orders::new(self.context, self.cluster, self.observed);
        orders.is_member(broker).await.map_err(|it| it.message)
    }

    /// Lets a controller-only node join as an observer. It has no partitions, so a majority of the
    /// voters can replace its lost disk.
    async fn add_controller(&self, newcomer: &Newcomer<'_>) -> Result<(), NotTold> {
        let ValidCluster { roster, voters, .. } = self.cluster;
        let name = &newcomer.pod.name;
        let had_vote = voters.may_vote(newcomer.id);
        let nodes = voters.present().iter().filter_map(|id| roster.get(*id));
        let ready = nodes.filter(|it| is_ready(self.observed, it)).count();
        // Unconfirmed voters include future ones, so only a quorum without a leader proves a loss.
        let is_sure = voters.are_confirmed()
            || active_controller(&self.context.brokers, self.observed)
                .await
                .is_none();
        if is_sure && had_vote && 2 * ready <= voters.present().len() {
            let message = format!(
                "{name} has an empty volume, and too few other voters are ready. Restore these \
                 voters, or restore the old volume{}",
                lost_quorum::advice(self.cluster, self.observed)
            );
            return Err(NotTold::Blocked(Obstacle::permanent("VolumeLost", message)));
        }
        if !voters.are_confirmed() {
            return Ok(());
        }
        if had_vote {
            self.remove_old_vote(newcomer.id).await?;
            let note =
                format!("{name} has an empty volume, and copies the metadata from the quorum");
            let resource = self.resource.object_ref(&());
            warn(&self.context.recorder, &resource, "ReplacingVolume", &note).await;
        }
        Ok(self.tell(newcomer, &self.joining()).await?)
    }

    /// Whether a scale-down has removed this broker, so that its old disk has nothing that the
    /// cluster needs.
    async fn has_left(&self, broker: usize) -> bool {
        let orders = Orders::new(self.context, self.cluster, self.observed);
        if !orders.is_unregistered(broker).await.unwrap_or(false) {
            return false;
        }
        let bootstrap = self.cluster.names.bootstrap_host();
        let voters = self.context.brokers.voters(&bootstrap).await;
        voters.is_ok_and(|voters| voters.iter().all(|it| usize::try_from(it.id) != Ok(broker)))
    }

    /// The [`Quorum`] for a node that joins an existing quorum: it has no initial voters.
    fn joining(&self) -> Quorum {
        Quorum {
            cluster_id: self.quorum.cluster_id.clone(),
            voters: String::new(),
        }
    }

    async fn tell(&self, newcomer: &Newcomer<'_>, quorum: &Quorum) -> kube::Result<()> {
        let told = self.context.brokers.bootstrap(&newcomer.address, quorum);
        told.await?;
        let pod = &newcomer.pod.name;
        let cluster_id = &quorum.cluster_id;
        tracing::info!(pod, cluster_id, "sent the cluster id to a new broker");
        Ok(())
    }

    /// Lets a broker that has lost its disk join as a new member.
    async fn replace(&self, newcomer: &Newcomer<'_>) -> Result<(), NotTold> {
        // An objection asks for the old volume, and an `emptyDir` never returns. A node without a
        // vote can do no harm, as after a recovery of the quorum.
        if !self.cluster.voters.has_no_vote(newcomer.id)
            && !self.observed.is_ephemeral(&newcomer.pod.name)
            && let Some(objection) = self.objection(newcomer).await
        {
            return Err(NotTold::Blocked(objection));
        }
        self.remove_old_vote(newcomer.id).await?;
        self.rebuild(newcomer, &self.joining()).await
    }

    /// Lets a broker join that has to copy its replicas again.
    async fn rebuild(&self, newcomer: &Newcomer<'_>, quorum: &Quorum) -> Result<(), NotTold> {
        let name = &newcomer.pod.name;
        let names = &self.cluster.names;
        let Some(claim) = self.observed.claim(name) else {
            return Ok(());
        };
        if !assign(&self.context.client, names, claim, Some(Task::Rebuild)).await? {
            return Ok(());
        }
        self.tell(newcomer, quorum).await?;
        let note =
            format!("{name} has an empty volume, and copies its partitions from the other brokers");
        let resource = self.resource.object_ref(&());
        warn(&self.context.recorder, &resource, "ReplacingVolume", &note).await;
        Ok(())
    }

    async fn remove_old_vote(&self, id: usize) -> Result<(), NotTold> {
        let removed = remove_vote(&self.context.brokers, &self.cluster.names, id).await;
        removed.map_err(|error| NotTold::Blocked(refusal(&error, "ReplacingVolume")))
    }

    /// The reason why a broker may not join with an empty volume now.
    async fn objection(&self, newcomer: &Newcomer<'_>) -> Option<Obstacle> {
        let name = &newcomer.pod.name;
        let others: Vec<_> = self.observed.pods.iter().filter(|pod| pod.ready).collect();
        let orders = Orders::new(self.context, self.cluster, self.observed);
        if others.is_empty() || !orders.all_serve_beside(newcomer.id) {
            return Some(Obstacle {
                reason: "VolumeLost",
                message: format!(
                    "{name} has an empty volume, and too few other brokers are ready. Restore \
                     these brokers, or restore the old volume{}",
                    lost_quorum::advice(self.cluster, self.observed)
                ),
                passes: false,
            });
        }
        for pod in others {
            let address = admin_address(pod).unwrap_or_default();
            let safety = self
                .context
                .brokers
                .restart_safety(&address, newcomer.id)
                .await;
            let (message, passes) = match safety {
                Ok(safety) => match safety.offline.first() {
                    None => continue,
                    Some(partition) => (
                        format!(
                            "{name} has an empty volume, and {partition} has records that no other \
                             broker has. Restore the old volume, or give up these records: \
                             kafka-leader-election.sh --election-type unclean"
                        ),
                        false,
                    ),
                },
                Err(error) => {
                    let pod = &pod.name;
                    let cause = root_cause(&error);
                    let message = format!(
                        "cannot ask {pod} whether {name} had the only copy of any records: {cause}"
                    );
                    (message, true)
                }
            };
            return Some(Obstacle {
                reason: "VolumeLost",
                message,
                passes,
            });
        }
        None
    }
}

fn of_another_cluster(pod: &BrokerPod, known: &Quorum, ours: &Quorum) -> Obstacle {
    Obstacle {
        reason: "VolumeOfAnotherCluster",
        message: format!(
            "{} has the volume of the Kafka cluster {}, and the other brokers belong to {}: \
             restore the original volume of this broker. If there are no records yet, delete the \
             KafkaCluster and its PVCs, and apply the KafkaCluster again",
            pod.name, known.cluster_id, ours.cluster_id
        ),
        passes: false,
    }
}
