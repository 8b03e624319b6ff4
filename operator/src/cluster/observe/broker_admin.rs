//! Sends orders about single brokers, and reads their progress. Requests go to a ready broker. They
//! go to the affected broker only if no other broker is ready.

use futures_util::future::join_all;
use odradek_admin_api::cluster::BrokerState;
use odradek_admin_api::duty::BrokerDuty;
use odradek_admin_api::duty::BrokerRecovery;
use odradek_admin_api::restart_safety::RestartSafety;

use super::{
    addresses::{admin_address, root_cause},
    objects::Observed,
    pods::BrokerPod,
};
use crate::{
    brokers::{Brokers, Order},
    cluster::{Context, model::validate::ValidCluster},
};

/// Sends requests to the brokers of one cluster.
#[derive(Debug)]
pub(crate) struct Orders<'a, B> {
    brokers: &'a B,
    /// The ready brokers, which can be asked. Leaving brokers come last.
    serving: Vec<QueriedBroker<'a>>,
    /// The brokers and controllers of the roster that are not ready.
    down: Vec<usize>,
}

/// A broker that serves.
#[derive(Debug)]
struct QueriedBroker<'a> {
    id: usize,
    pod: &'a BrokerPod,
    /// The address of its admin port.
    address: String,
}

/// Why a request to a broker has failed.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct QueryFailure {
    pub(crate) message: String,
    /// Whether the cluster has refused an order. Repeating the order does not help.
    pub(crate) is_refusal: bool,
}

impl<'a, B: Brokers> Orders<'a, B> {
    pub(crate) fn new(
        context: &'a Context<B>,
        cluster: &ValidCluster,
        observed: &'a Observed,
    ) -> Self {
        let roster = &cluster.roster;
        let layout = cluster.roster.layout();
        let ready = || observed.pods.iter().filter(|pod| pod.ready);
        let serving = ready().filter_map(|pod| {
            let id = layout.broker_of(&cluster.names, &pod.name)?;
            let address = admin_address(pod)?;
            (!layout.range_of(id)?.controller_only).then_some(QueriedBroker { id, pod, address })
        });
        let mut serving: Vec<_> = serving.collect();
        serving.sort_by_key(|it| !roster.stays(it.id));
        let nodes = roster.nodes().iter();
        let down = nodes.filter(|node| ready().all(|pod| pod.name != node.pod));
        Self {
            brokers: &context.brokers,
            serving,
            down: down.map(|it| it.id).collect(),
        }
    }

    /// Whether no other broker serves.
    pub(crate) fn is_alone(&self, broker: usize) -> bool {
        self.serving.iter().all(|queried| queried.id == broker)
    }

    /// Whether all other nodes of the roster are ready.
    pub(crate) fn all_serve_beside(&self, node: usize) -> bool {
        self.down.iter().all(|id| *id == node)
    }

    /// Whether the brokers know orders at all. An old image answers `None` for every id.
    pub(crate) async fn are_supported(&self) -> Result<bool, QueryFailure> {
        self.knows_orders(self.choose(usize::MAX)?).await
    }

    /// Any single broker may just have been unregistered, but not all that serve.
    async fn knows_orders(&self, queried: &QueriedBroker<'_>) -> Result<bool, QueryFailure> {
        for witness in &self.serving {
            let duty = self.brokers.duty(&queried.address, witness.id).await;
            if duty.map_err(|error| queried.silence(&error))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Chooses the broker to ask about the broker `of`.
    fn choose(&self, of: usize) -> Result<&QueriedBroker<'a>, QueryFailure> {
        let queried = self.serving.iter().min_by_key(|queried| queried.id == of);
        queried.ok_or_else(|| QueryFailure {
            message: "no broker is ready".to_owned(),
            is_refusal: false,
        })
    }

    /// Gives an order, or repeats it. `None` if the brokers do not know the broker or the order.
    pub(crate) async fn give(
        &self,
        to: usize,
        order: Order,
    ) -> Result<Option<BrokerDuty>, QueryFailure> {
        let queried = self.choose(to)?;
        let answer = self.brokers.order(&queried.address, to, order);
        answer.await.map_err(|error| queried.silence(&error))
    }

    /// Whether the metadata has replicas or a vote for this broker.
    pub(crate) async fn is_member(&self, broker: usize) -> Result<bool, QueryFailure> {
        let duty = self.duty(broker).await?;
        Ok(duty.is_some_and(|duty| !duty.has_nothing()))
    }

    /// How far a broker has carried out its last order. `None` as for [`Self::give`].
    pub(crate) async fn duty(&self, of: usize) -> Result<Option<BrokerDuty>, QueryFailure> {
        let queried = self.choose(of)?;
        let answer = self.brokers.duty(&queried.address, of).await;
        answer.map_err(|error| queried.silence(&error))
    }

    /// Why the cluster still needs the volume of a broker that is down. `None` if every broker that
    /// serves says that all partitions and the quorum work without it.
    pub(crate) async fn need_of_volume(
        &self,
        broker: usize,
    ) -> Result<Option<String>, QueryFailure> {
        self.choose(broker)?;
        for queried in &self.serving {
            let failure = |error| queried.silence(&error);
            let safety = self
                .brokers
                .restart_safety(&queried.address, broker)
                .await
                .map_err(failure)?;
            if let Some(partition) = safety.offline.iter().chain(&safety.single_replica).next() {
                return Ok(Some(format!(
                    "no other broker has all records of {partition}"
                )));
            }
            // `never_safe` hides whether another replica is in sync, and a broker with a failed
            // disk goes on leading if none is. Once it is fenced, such a partition is offline.
            if let Some(partition) = safety.never_safe.first()
                && !self.is_fenced(broker).await?
            {
                return Ok(Some(format!(
                    "it may still be the only in-sync replica of {partition}"
                )));
            }
            let trouble = self
                .brokers
                .trouble(&queried.address)
                .await
                .map_err(failure)?;
            if !safety.is_safe || 0 < trouble.offline {
                return Ok(Some(
                    "too few other replicas or voters are in sync".to_owned(),
                ));
            }
        }
        Ok(None)
    }

    /// The answer of each serving broker to the question whether `broker` may be down.
    pub(crate) async fn safeties(&self, broker: usize) -> Result<Vec<RestartSafety>, QueryFailure> {
        self.choose(broker)?;
        let answers = self.serving.iter().map(|queried| async move {
            let answer = self.brokers.restart_safety(&queried.address, broker).await;
            answer.map_err(|error| queried.silence(&error))
        });
        join_all(answers).await.into_iter().collect()
    }

    /// Whether every serving broker knows that this broker has stopped. Their later answers are
    /// then newer than the stop.
    pub(crate) async fn is_fenced(&self, broker: usize) -> Result<bool, QueryFailure> {
        self.all_confirm(broker, |duty| duty.state == BrokerState::Fenced)
            .await
    }

    /// How far a broker has caught up. `None` as for [`Self::give`].
    pub(crate) async fn recovery(&self, of: usize) -> Result<Option<BrokerRecovery>, QueryFailure> {
        let queried = self.choose(of)?;
        let answer = self.brokers.recovery(&queried.address, of).await;
        answer.map_err(|error| queried.silence(&error))
    }

    /// Whether every serving broker says that `broker` has no replica and no vote. One broker may
    /// learn of a change later than the others. A missing answer proves nothing.
    pub(crate) async fn is_dispensable(&self, broker: usize) -> Result<bool, QueryFailure> {
        self.all_confirm(broker, BrokerDuty::has_nothing).await
    }

    /// Whether every serving broker says that this broker is not registered.
    pub(crate) async fn is_unregistered(&self, broker: usize) -> Result<bool, QueryFailure> {
        self.all_confirm(broker, |_| false).await
    }

    /// Whether every serving broker says that `broker` is not registered, or that its duty `holds`.
    async fn all_confirm(
        &self,
        broker: usize,
        holds: fn(&BrokerDuty) -> bool,
    ) -> Result<bool, QueryFailure> {
        let answers = self.serving.iter().map(|queried| async move {
            let duty = self.brokers.duty(&queried.address, broker).await;
            match duty.map_err(|error| queried.silence(&error))? {
                Some(duty) => Ok(holds(&duty)),
                None => self.knows_orders(queried).await,
            }
        });
        let answers: Vec<bool> = join_all(answers)
            .await
            .into_iter()
            .collect::<Result<_, _>>()?;
        Ok(!answers.is_empty() && answers.into_iter().all(|is_so| is_so))
    }
}

impl QueriedBroker<'_> {
    fn silence(&self, error: &kube::Error) -> QueryFailure {
        let is_refusal = matches!(error, kube::Error::Api(status) if status.code == 409);
        let message = match error {
            // The broker's own words.
            kube::Error::Api(status) => status.message.trim().to_owned(),
            error => format!("{} does not answer: {}", self.pod.name, root_cause(error)),
        };
        QueryFailure {
            message,
            is_refusal,
        }
    }
}
