//! The interface of the metadata for the rest of the broker: reads the image, and asks the
//! controller for changes.

pub(crate) mod joining;
mod raising;

use std::{
    ops::Range,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use odradek_metadata::{
    MetadataImage,
    decide::{
        Refusal,
        acls::{Binding, RuleFilter},
        alter_configs::Alteration,
        create_partitions::Growth,
        create_topics::{CreatedTopic, NewTopic},
        delete_topics::{DeletedTopic, TopicReference},
        elect_leaders::{Election, Restored},
        producer_ids::lowest_usable,
        quotas::QuotaAlteration,
        reassign_partitions::Reassignment,
        registration::Registration,
        removal::Survey,
        scram::ScramChange,
        update_features::FeatureUpdate,
    },
    records::ControllerRecord,
    redundancy::DEFAULT_REPLICAS,
};
use odradek_protocol::{
    BrokerId, TopicPartition,
    messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse},
};
use odradek_quorum::{ProposeError, Quorum, QuorumHealth};
use tokio::sync::oneshot;

use super::{
    Images,
    hand_over::{Announcer, Leaders},
    producer_ids::ProducerIds,
    publisher::ActedIndex,
    queue,
    remote::RemoteController,
    request::{ChangeError, Committed, LifeChange, Request, TopicSettings},
};
use crate::peer::{dial::Dialler, known_quorum::KnownQuorum};

/// See the module's documentation. Clones are the same handle.
#[derive(Debug, Clone)]
pub(crate) struct MetadataHandle {
    images: Images,
    acted: ActedIndex,
    producer_ids: Arc<ProducerIds>,
    quorum: KnownQuorum,
    health: QuorumHealth,
    /// `None` if this broker does not vote.
    local: Option<LocalController>,
    /// Sends requests to the controller when it is another broker.
    remote: Arc<RemoteController>,
    announcer: Arc<OnceLock<Announcer>>,
}

/// The parts of a controller.
#[derive(Debug, Clone)]
pub(super) struct LocalController {
    pub(super) voter: Quorum,
    /// Requests for the controller loop, used while this broker is the active controller.
    pub(super) requests: queue::Sender,
}

impl MetadataHandle {
    pub(super) fn new(
        dialler: Dialler,
        images: Images,
        quorum: KnownQuorum,
        health: QuorumHealth,
        local: Option<LocalController>,
    ) -> Self {
        Self {
            images,
            acted: ActedIndex::new(),
            producer_ids: Arc::default(),
            announcer: Arc::default(),
            remote: Arc::new(RemoteController::new(dialler, quorum.clone())),
            quorum,
            health,
            local,
        }
    }

    /// Lets this node announce planned elections from now on.
    pub(crate) fn announce_elections(&self, announcer: Announcer) {
        let _ = self.announcer.set(announcer);
    }

    /// The latest image.
    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.images.borrow())
    }

    /// The image as a watch channel.
    pub(crate) fn watch(&self) -> Images {
        self.images.clone()
    }

    /// The state of the metadata quorum: its leader, epoch and log end.
    pub(crate) const fn quorum(&self) -> &KnownQuorum {
        &self.quorum
    }

    /// Whether this broker still receives committed metadata.
    pub(crate) const fn health(&self) -> &QuorumHealth {
        &self.health
    }

    /// The quorum member of this broker, for messages of other voters; `None` if this broker does
    /// not vote.
    pub(crate) fn voter(&self) -> Option<&Quorum> {
        self.local.as_ref().map(|local| &local.voter)
    }

    /// Whether this broker is the active controller.
    pub(crate) fn is_active_controller(&self) -> bool {
        self.quorum().active_epoch().is_some()
    }

    /// The last metadata entry that this broker has applied to its partitions. The replica manager
    /// advances it.
    pub(crate) const fn acted(&self) -> &ActedIndex {
        &self.acted
    }

    /// The number of brokers, at least 1. Voters that have not registered in any role yet count
    /// too, because the first topics of a new cluster would otherwise get a single replica.
    pub(crate) fn cluster_size(&self) -> usize {
        let image = self.image();
        let members = self.quorum().status().members;
        let voters = members.iter().filter(|member| member.is_voter);
        let voters = voters.filter(|it| !image.controllers.contains_key(&BrokerId(it.key.node_id)));
        image.brokers.len().max(voters.count()).max(1)
    }

    /// The defaults for new topics on a broker with these settings.
    pub(crate) fn topic_settings(&self, topics: &odradek_config::Topics) -> TopicSettings {
        let of_cluster = || self.cluster_size().min(DEFAULT_REPLICAS) as i16;
        TopicSettings {
            default_partitions: topics.partitions,
            default_replication_factor: topics.replication_factor.unwrap_or_else(of_cluster),
            validate_only: false,
        }
    }

    /// Creates topics, and waits up to `timeout` until this broker serves them. Each topic has its
    /// own result. With `validate_only` nothing is created.
    pub(crate) async fn create_topics(
        &self,
        topics: Vec<NewTopic>,
        settings: TopicSettings,
        timeout: Duration,
    ) -> Result<Vec<Result<CreatedTopic, Refusal>>, ChangeError> {
        // A request with topic ids comes from another broker that believes this one is the
        // controller. It is not forwarded: that broker asks the next controller itself.
        let is_for_any = topics.iter().all(|topic| topic.ids.is_empty());
        // After a stop there is no controller loop.
        let mut local = self.local.iter();
        let has_stopped = local.any(|local| local.requests.is_closed());
        if is_for_any && !self.is_active_controller() && !has_stopped {
            let created = self.remote.create_topics(topics, settings, timeout).await?;
            self.wait_until_known(&created, timeout).await;
            return Ok(created);
        }
        let request = |reply| Request::CreateTopics {
            topics,
            settings,
            reply,
        };
        let (outcome, index) = self.ask(request).await?;
        self.wait_until_acted(index, timeout).await;
        Ok(outcome)
    }

    /// Adds partitions to topics, and waits up to `timeout` until this broker serves them. Each
    /// topic has its own result. With `validate_only` nothing changes.
    pub(crate) async fn create_partitions(
        &self,
        topics: Vec<Growth>,
        validate_only: bool,
        timeout: Duration,
    ) -> Result<Vec<Result<(), Refusal>>, ChangeError> {
        let request = |reply| Request::CreatePartitions {
            topics,
            validate_only,
            reply,
        };
        let (outcome, index) = self.ask(request).await?;
        self.wait_until_acted(index, timeout).await;
        Ok(outcome)
    }

    /// Deletes topics, and waits up to `timeout` until this broker no longer serves them. Each
    /// topic has its own result.
    pub(crate) async fn delete_topics(
        &self,
        topics: Vec<TopicReference>,
        timeout: Duration,
    ) -> Result<Vec<Result<DeletedTopic, Refusal>>, ChangeError> {
        let (outcome, index) = self
            .ask(|reply| Request::DeleteTopics { topics, reply })
            .await?;
        self.wait_until_acted(index, timeout).await;
        Ok(outcome)
    }

    /// Changes the configuration of topics and brokers, and waits up to `timeout` until this broker
    /// uses it. Each change has its own result. With `validate_only` nothing changes.
    pub(crate) async fn alter_configs(
        &self,
        alterations: Vec<Alteration>,
        validate_only: bool,
        timeout: Duration,
    ) -> Result<Vec<Result<(), Refusal>>, ChangeError> {
        let request = |reply| Request::AlterConfigs {
            alterations: alterations.clone(),
            validate_only,
            reply,
        };
        let (outcome, index) = self.ask_with_notice(request).await?;
        self.wait_until_acted(index, timeout).await;
        Ok(outcome)
    }

    /// Whether this node belongs to the cluster: it is a voter, or the metadata has a registration
    /// with its directory id.
    pub(crate) fn is_admitted(&self) -> bool {
        let me = self.quorum().me();
        let members = self.quorum().status().members;
        let mut voters = members.iter().filter(|member| member.is_voter);
        let image = self.image();
        let known = image.brokers.get(&BrokerId(me.node_id));
        voters.any(|voter| voter.key == me)
            || known.is_some_and(|known| known.directories.contains(&me.directory_id))
    }

    /// Waits until this node belongs to the cluster, for example because it was added as a voter.
    pub(crate) async fn wait_until_admitted(&self) {
        // If the quorum has stopped, the wait ends, and the next step of the start reports the
        // error.
        let _ = self.quorum().wait_for(|_| self.is_admitted()).await;
    }

    /// Commits the registration of a broker, if this broker is the active controller.
    pub(crate) async fn register(&self, registration: Registration) -> Result<(), ChangeError> {
        let request = |reply| Request::RegisterBroker {
            registration,
            reply,
        };
        let (registered, _) = self.ask(request).await?;
        Ok(registered?)
    }

    /// Commits the state of a controller-only node, if this node is the active controller.
    pub(crate) async fn register_controller(
        &self,
        cluster_id: &str,
        controller: ControllerRecord,
    ) -> Result<(), ChangeError> {
        let cluster_id = cluster_id.to_owned();
        let request = |reply| Request::RegisterController {
            cluster_id,
            controller,
            reply,
        };
        let (registered, _) = self.ask(request).await?;
        Ok(registered?)
    }

    /// Sends the state of this controller-only node to the active controller, wherever that is.
    pub(crate) async fn announce_controller(
        &self,
        cluster_id: &str,
        me: ControllerRecord,
    ) -> Result<(), ChangeError> {
        if self.is_active_controller() {
            return self.register_controller(cluster_id, me).await;
        }
        Ok(self.remote.register_controller(cluster_id, &me).await?)
    }

    /// Unfences a broker, fences it, or moves its partitions to others, if this broker is the
    /// active controller. The image has the change when this returns.
    pub(crate) async fn change_life(
        &self,
        broker: BrokerId,
        broker_epoch: u64,
        change: LifeChange,
    ) -> Result<(), ChangeError> {
        let request = |reply| Request::ChangeLife {
            broker,
            broker_epoch,
            change,
            reply,
        };
        let (changed, _) = self.ask_with_notice(request).await?;
        Ok(changed?)
    }

    /// Changes in-sync sets as their leaders propose, if this broker is the active controller.
    pub(crate) async fn alter_partitions(
        &self,
        request: AlterPartitionRequest,
    ) -> Result<AlterPartitionResponse, ChangeError> {
        let request = |reply| Request::AlterPartitions {
            request: request.clone(),
            reply,
        };
        let (response, _) = self.ask_with_notice(request).await?;
        Ok(response)
    }

    /// Elects leaders as an operator asks, if this broker is the active controller. Each partition
    /// has its own result.
    pub(crate) async fn elect_leaders(
        &self,
        partitions: Vec<TopicPartition>,
        election: Election,
    ) -> Result<Vec<Result<(), Refusal>>, ChangeError> {
        let request = |reply| Request::ElectLeaders {
            partitions: partitions.clone(),
            election,
            reply,
        };
        let (outcome, _) = self.ask_with_notice(request).await?;
        Ok(outcome)
    }

    /// Starts or cancels partition reassignments, if this broker is the active controller. Each
    /// partition has its own result.
    pub(crate) async fn reassign_partitions(
        &self,
        partitions: Vec<Reassignment>,
        may_change_factor: bool,
    ) -> Result<Vec<Result<(), Refusal>>, ChangeError> {
        let request = |reply| Request::ReassignPartitions {
            partitions: partitions.clone(),
            may_change_factor,
            reply,
        };
        let (outcome, _) = self.ask_with_notice(request).await?;
        Ok(outcome)
    }

    /// Makes the preferred replicas on these brokers leaders again, where they are in sync. Returns
    /// whether more partitions may wait, and the index of the change.
    pub(crate) async fn restore_preferred_leaders(
        &self,
        candidates: Vec<BrokerId>,
        topics: Restored,
    ) -> Result<(bool, u64), ChangeError> {
        let request = |reply| Request::RestorePreferredLeaders(candidates.clone(), topics, reply);
        self.ask_with_notice(request).await
    }

    /// Updates the partitions' state to match this broker's configuration, if this broker is the
    /// active controller.
    pub(crate) async fn review_partitions(&self) -> Result<(), ChangeError> {
        let request = |reply| Request::ReviewPartitions { reply };
        self.ask_with_notice(request).await.map(|_| ())
    }

    /// Changes the levels of features, all or none, if this broker is the active controller. With
    /// `validate_only` nothing changes.
    pub(crate) async fn update_features(
        &self,
        updates: Vec<FeatureUpdate>,
        validate_only: bool,
    ) -> Result<(), ChangeError> {
        let request = |reply| Request::UpdateFeatures {
            updates,
            validate_only,
            reply,
        };
        let (updated, _) = self.ask(request).await?;
        Ok(updated?)
    }

    /// Unregisters a broker, if this broker is the active controller.
    pub(crate) async fn unregister(&self, broker: BrokerId) -> Result<(), ChangeError> {
        let request = |reply| Request::UnregisterBroker { broker, reply };
        let (unregistered, _) = self.ask(request).await?;
        Ok(unregistered?)
    }

    /// Runs the next steps of broker removals, if this broker is the active controller. `members`
    /// are the members of the metadata quorum, with or without a vote.
    pub(crate) async fn carry_on_removals(
        &self,
        members: Vec<BrokerId>,
        survey: Option<Arc<Survey>>,
    ) -> Result<(), ChangeError> {
        let request = |reply| Request::CarryOnRemovals {
            members: members.clone(),
            survey: survey.clone(),
            reply,
        };
        self.ask_with_notice(request).await.map(|_| ())
    }

    /// Changes SCRAM credentials, if this broker is the active controller. Each user has its own
    /// result. `drawn` is a new random secret, for a cluster that has none yet.
    pub(crate) async fn alter_scram_credentials(
        &self,
        changes: Vec<ScramChange>,
        drawn: Bytes,
    ) -> Result<Vec<(String, Result<(), Refusal>)>, ChangeError> {
        let request = |reply| Request::AlterScramCredentials {
            changes,
            drawn,
            reply,
        };
        let (outcome, _) = self.ask(request).await?;
        Ok(outcome)
    }

    /// Adds access rules, each with its own outcome, if this broker is the active controller.
    pub(crate) async fn create_access_rules(
        &self,
        rules: Vec<Binding>,
    ) -> Result<Vec<Result<(), Refusal>>, ChangeError> {
        let request = |reply| Request::CreateAccessRules { rules, reply };
        let (outcome, _) = self.ask(request).await?;
        Ok(outcome)
    }

    /// Removes and returns the access rules that match each filter, if this broker is the active
    /// controller.
    pub(crate) async fn delete_access_rules(
        &self,
        filters: Vec<RuleFilter>,
    ) -> Result<Vec<Result<Vec<Binding>, Refusal>>, ChangeError> {
        let request = |reply| Request::DeleteAccessRules { filters, reply };
        let (outcome, _) = self.ask(request).await?;
        Ok(outcome)
    }

    /// Changes quotas, if this broker is the active controller. Each entity has its own result.
    pub(crate) async fn alter_quotas(
        &self,
        alterations: Vec<QuotaAlteration>,
        validate_only: bool,
    ) -> Result<Vec<Result<(), Refusal>>, ChangeError> {
        let request = |reply| Request::AlterQuotas {
            alterations,
            validate_only,
            reply,
        };
        let (outcome, _) = self.ask(request).await?;
        Ok(outcome)
    }

    /// The client for the controller, when that is another broker.
    pub(super) fn remote(&self) -> &RemoteController {
        &self.remote
    }

    /// A producer id that was never used before.
    pub(crate) async fn next_producer_id(&self) -> Result<i64, ChangeError> {
        let allocate = || async {
            if self.is_active_controller() {
                self.allocate_producer_ids().await
            } else {
                Ok(self.remote.allocate_producer_ids().await?)
            }
        };
        let lowest = lowest_usable(&self.image());
        self.producer_ids.next(lowest, allocate).await
    }

    /// A block of new producer ids, if this broker is the active controller.
    pub(crate) async fn allocate_producer_ids(&self) -> Result<Range<i64>, ChangeError> {
        let request = |reply| Request::AllocateProducerIds { reply };
        let (block, _) = self.ask(request).await?;
        Ok(block?)
    }

    /// Sends a request to the controller loop. The loop completes it even if the caller is dropped.
    pub(super) async fn ask<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Committed<T>>) -> Request,
    ) -> Committed<T> {
        let Some(local) = &self.local else {
            let status = self.quorum.status();
            return Err(ChangeError::Propose(ProposeError::NotLeader {
                epoch: status.epoch,
                leader: status.leader,
            }));
        };
        let (reply, answer) = oneshot::channel();
        local.requests.send(request(reply)).await?;
        answer.await.map_err(|_| ChangeError::Stopped)?
    }

    /// Like [`ask`](Self::ask), for a request that can replace working leaders. It is decided again
    /// after they have been told. Each round tells all of them, because a notice expires.
    pub(super) async fn ask_with_notice<T>(
        &self,
        request: impl Fn(oneshot::Sender<Committed<T>>) -> Request,
    ) -> Committed<T> {
        let mut told = Leaders::new();
        loop {
            let announced = |reply| Request::Announced(told.clone(), Box::new(request(reply)));
            match self.ask(announced).await {
                Err(ChangeError::Unannounced(leaders)) => told.extend(leaders),
                outcome => return outcome,
            }
            if let Some(announcer) = self.announcer.get() {
                Box::pin(announcer.tell(&self.image(), &told)).await;
            }
        }
    }

    /// Waits until this broker knows topics that another broker has created, so that the client can
    /// use them here at once.
    async fn wait_until_known(&self, topics: &[Result<CreatedTopic, Refusal>], timeout: Duration) {
        let mut images = self.images.clone();
        let are_known = |image: &Arc<MetadataImage>| {
            let mut created = topics.iter().flatten();
            created.all(|topic| topic.id.is_nil() || image.topic_by_id(topic.id).is_some())
        };
        let known = async {
            let image = images.wait_for(are_known).await.ok()?;
            Some(image.applied_index)
        };
        if let Ok(Some(index)) = tokio::time::timeout(timeout, known).await {
            self.wait_until_acted(index, timeout).await;
        }
    }

    /// Waits until this broker has applied the metadata up to `index`, for at most `timeout`. The
    /// change itself is committed already.
    pub(crate) async fn wait_until_acted(&self, index: u64, timeout: Duration) {
        if tokio::time::timeout(timeout, self.acted.reached(index))
            .await
            .is_err()
        {
            tracing::debug!(
                index,
                "the broker has not applied a metadata change within the time limit"
            );
        }
    }
}
