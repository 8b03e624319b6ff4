//! The loop of the active controller: it takes a request, decides, commits the records, and
//! answers.
//!
//! Requests are decided one after the other. Each decision sees the changes of all earlier ones.
//! Requests that arrive together are committed with one sync of the log. Each request is one entry,
//! so it takes effect completely or not at all. The answer comes after the commit, when the
//! published image has the change.

use std::ops::Range;

use bytes::Bytes;
use odradek_config::schema::Schema;
use odradek_metadata::{
    MetadataImage,
    decide::{
        Refusal, acls,
        alter_configs::Alteration,
        alter_partition, controlled_shutdown, controllers,
        create_topics::{CreatedTopic, NewTopic},
        delete_topics::{self, DeletedTopic, TopicReference},
        duties,
        elect_leaders::{self, Election},
        election::ElectionRules,
        election_configs, fencing,
        internal_topics::{self, InternalTopic},
        leaderless::{self, UncleanElection},
        log_starts::raise_log_starts,
        losses::change_losses,
        mirror::{change_mirrors, tombstones},
        producer_ids, quotas, registration, removal, scram,
        shortage::{Short, falling_short},
        tier::{claim, pointers, restore},
        topic_restore,
        unreachable_leaders::{self, Unreachable},
        unregistration,
        update_features::{FeatureUpdate, update_features},
    },
    records::{self, Record},
};
use odradek_protocol::{BrokerId, TopicPartition};
use odradek_quorum::{ProposeError, Quorum};
use tokio_util::sync::CancellationToken;

use super::{
    Images,
    initial_levels::InitialLevels,
    queue,
    request::{ChangeError, LifeChange, Reply, Request, TierRequest, TopicSettings},
    topic_policy::PolicyGuard,
};
use crate::{diagnostics::error_chain::ErrorChain, machine::random::Random};

/// The most partitions that get their preferred leaders back in one request.
const RESTORED_LEADERS_MAX: usize = 1000;

/// A group takes no more requests after this many bytes of records, because fencing may wait for
/// its commit.
const GROUP_BYTES_MAX: usize = 256 * 1024;

/// A decided request: the records to commit, and the function that answers.
struct Decided {
    records: Vec<Record>,
    /// Gets the index of the last entry in the published image.
    answer: Box<dyn FnOnce(Result<u64, ChangeError>) + Send>,
}

impl Decided {
    fn new<T: Send + 'static>(records: Vec<Record>, outcome: T, reply: Reply<T>) -> Self {
        let answer = Box::new(move |index: Result<u64, ChangeError>| {
            // The caller may be gone.
            let _ = reply.send(index.map(|index| (outcome, index)));
        });
        Self { records, answer }
    }

    fn each(
        results: Vec<Result<Vec<Record>, Refusal>>,
        reply: Reply<Vec<Result<(), Refusal>>>,
    ) -> Self {
        let (records, outcome) = collected(results);
        Self::new(records, outcome, reply)
    }

    fn all_or_nothing(
        records: Result<Vec<Record>, Refusal>,
        reply: Reply<Result<(), Refusal>>,
    ) -> Self {
        match records {
            Ok(records) => Self::new(records, Ok(()), reply),
            Err(refusal) => Self::new(Vec::new(), Err(refusal), reply),
        }
    }
}

/// The active controller.
#[derive(Debug)]
pub(super) struct Controller {
    images: Images,
    quorum: Quorum,
    /// The default election settings, used if neither the topic nor the cluster sets them.
    rules: ElectionRules,
    internal_topics: Vec<InternalTopic>,
    policy: PolicyGuard,
    initial_levels: InitialLevels,
    random: Random,
}

impl Controller {
    /// `random` generates the ids of new topics.
    pub(super) const fn new(
        images: Images,
        quorum: Quorum,
        rules: ElectionRules,
        internal_topics: Vec<InternalTopic>,
        policy: PolicyGuard,
        initial_levels: InitialLevels,
        random: Random,
    ) -> Self {
        Self {
            images,
            quorum,
            rules,
            internal_topics,
            policy,
            initial_levels,
            random,
        }
    }

    /// Serves requests until `stop`, or until all senders are dropped.
    pub(super) async fn run(self, mut queue: queue::Receiver, stop: CancellationToken) {
        // Decided requests are committed and answered before the loop checks `stop` again.
        while let Some(Some(group)) = stop.run_until_cancelled(queue.next_group()).await {
            self.serve(group).await;
        }
    }

    /// Decides and commits requests that arrived together.
    async fn serve(&self, group: impl Iterator<Item = Request>) {
        // The image is read after the epoch, so it has all changes of earlier epochs.
        let epoch = self.quorum.view().active_epoch();
        let mut image = MetadataImage::clone(&self.images.borrow());
        let voters = self.voters();
        let (mut payloads, mut answers, mut short) = (Vec::new(), Vec::new(), Vec::new());
        let mut unclean = Vec::new();
        for request in group {
            let Decided { records, answer } = self.decide(&image, request, &voters);
            answers.push(answer);
            if records.is_empty() {
                continue;
            }
            let level = image.metadata_version();
            debug_assert!(
                image.cluster_id.is_none() || records.iter().all(|it| it.is_known_at(level)),
                "some broker cannot read {records:?}"
            );
            payloads.push(records::encode_batch(&records));
            unclean.extend(leaderless::unclean_elections(&image, &records));
            short.extend(falling_short(&image, &records, self.rules));
            // This image is private and not committed, so its exact index does not matter.
            let ahead = image.applied_index + 1;
            for record in records {
                image
                    .apply(record, ahead)
                    .expect("decisions fit the image they were made on");
            }
            if GROUP_BYTES_MAX <= payloads.iter().map(Bytes::len).sum() {
                break;
            }
        }
        // If this broker is not the active controller, its image may be stale. So even a refusal
        // needs a confirmation of leadership.
        let index = if let Some(epoch) = epoch.filter(|_| payloads.is_empty()) {
            let confirmed = self.quorum.proposer().confirm(epoch).await;
            confirmed.map(|()| image.applied_index)
        } else {
            self.commit(payloads, epoch).await
        };
        match &index {
            // The quorum itself logs an ERROR if it has stopped because of a failure.
            Err(
                error @ (ProposeError::NotLeader { .. }
                | ProposeError::Unknown
                | ProposeError::Stopped),
            ) => {
                tracing::debug!(%error, "could not change the metadata");
            }
            Err(error) => {
                tracing::error!(error = %ErrorChain(error), "could not change the metadata");
                if matches!(error, ProposeError::DiskFull(_)) {
                    // The disk is full here, so no broker could be fenced and no leader elected.
                    // Another voter may have space.
                    self.quorum.transfer_leadership(None).await;
                }
            }
            Ok(_) => {
                tell_of_shortage(&short);
                unclean.iter().for_each(tell_of_unclean_election);
            }
        }
        for answer in answers {
            answer(index.clone().map_err(ChangeError::from));
        }
    }

    /// Commits the records that were decided in `epoch`. Returns the index of the last entry.
    async fn commit(&self, payloads: Vec<Bytes>, epoch: Option<u64>) -> Result<u64, ProposeError> {
        let epoch = epoch.ok_or_else(|| {
            let status = self.quorum.view().status();
            ProposeError::NotLeader {
                epoch: status.epoch,
                leader: status.leader,
            }
        })?;
        let last = self.quorum.proposer().propose(payloads, epoch).await?;
        Ok(last.index)
    }

    /// The voters of the metadata quorum.
    fn voters(&self) -> Vec<BrokerId> {
        let members = self.quorum.view().status().members.into_iter();
        let voters = members.filter(|member| member.is_voter);
        voters.map(|voter| BrokerId(voter.key.node_id)).collect()
    }

    /// Decides a request. A new broker also gets the replicas that internal topics lack.
    fn decide(&self, image: &MetadataImage, request: Request, voters: &[BrokerId]) -> Decided {
        let registering = match &request {
            Request::RegisterBroker { registration, .. } => Some(registration.broker.broker_id),
            _ => None,
        };
        let is_config = matches!(request, Request::AlterConfigs { .. });
        let is_access = matches!(
            request,
            Request::CreateAccessRules { .. }
                | Request::DeleteAccessRules { .. }
                | Request::AlterQuotas { .. }
        );
        let (topics, rules) = (&self.internal_topics, self.rules);
        let mut decided = match request {
            Request::Tier(request) => decide_tier(image, request, topics, &self.random),
            Request::ChangeMirrors { changes, reply } => {
                let results = change_mirrors(image, &changes, &Schema, || self.random.uuid());
                Decided::each(results, reply)
            }
            Request::RaiseLogStarts { changes, reply } => {
                Decided::new(raise_log_starts(image, &changes), (), reply)
            }
            Request::ChangeLosses { changes, reply } => {
                Decided::new(change_losses(image, &changes), (), reply)
            }
            request => decide(image, request, voters, rules, &self.policy, &self.random),
        };
        let records = &mut decided.records;
        if image.cluster_id.is_none() {
            self.initial_levels.apply(records);
        }
        if let Some(broker) = registering.filter(|_| !records.is_empty()) {
            records.extend(internal_topics::extend_to(
                image,
                BrokerId(broker),
                topics,
                rules,
            ));
        } else if is_config {
            let moves = internal_topics::extend_after_cordon(image, records, topics, rules);
            records.extend(moves);
        } else if is_access {
            records.extend(tombstones::of_change(image, records));
        }
        decided
    }
}

fn tell_of_unclean_election(election: &UncleanElection) {
    tracing::warn!(
        partition = %election.partition,
        leader = %election.leader,
        log_end = election.log_end,
        "unclean election: records that the new leader lacks are lost"
    );
}

fn tell_of_shortage(short: &[Short]) {
    if let Some((topic, index)) = short.first() {
        tracing::warn!(
            partitions = short.len(),
            first = %format_args!("{}-{index}", topic.name),
            "too few replicas are in sync: writes with acks=all are refused"
        );
    }
}

/// Decides one request. `image` has the changes of all earlier requests.
fn decide(
    image: &MetadataImage,
    request: Request,
    voters: &[BrokerId],
    rules: ElectionRules,
    policy: &PolicyGuard,
    random: &Random,
) -> Decided {
    match request {
        Request::CreateTopics {
            topics,
            settings,
            reply,
        } => create_topics(image, &topics, settings, policy, random, reply),
        Request::CreatePartitions {
            topics,
            validate_only,
            reply,
        } => {
            let (records, outcome) = collected(policy.create_partitions(image, &topics));
            Decided::new(if_not(validate_only, records), outcome, reply)
        }
        Request::DeleteTopics { topics, reply } => delete_topics(image, &topics, reply),
        Request::AlterConfigs {
            alterations,
            validate_only,
            reply,
        } => {
            let (records, outcome) = change_configs(image, &alterations, voters, rules, policy);
            Decided::new(if_not(validate_only, records), outcome, reply)
        }
        Request::RegisterBroker {
            registration,
            reply,
        } => Decided::all_or_nothing(registration::register(image, registration, rules), reply),
        Request::RegisterController {
            cluster_id,
            controller,
            reply,
        } => Decided::all_or_nothing(controllers::register(image, &cluster_id, controller), reply),
        Request::ChangeLife {
            broker,
            broker_epoch,
            change,
            reply,
        } => {
            let records = change_life(image, broker, broker_epoch, change, rules);
            Decided::all_or_nothing(records, reply)
        }
        Request::FailOver {
            brokers,
            busy,
            reply,
        } => Decided::new(fencing::fail_over(image, &brokers, &busy, rules), (), reply),
        Request::Fence { brokers, reply } => {
            Decided::new(fencing::fence(image, &brokers, rules), (), reply)
        }
        Request::AlterPartitions { request, reply } => {
            let (response, records) = alter_partition::alter_partition(image, &request, rules);
            Decided::new(records, response, reply)
        }
        Request::ElectLeaders {
            partitions,
            election,
            reply,
        } => elect(image, &partitions, election, rules, reply),
        Request::ReassignPartitions {
            partitions,
            may_change_factor,
            reply,
        } => {
            let results = policy.reassign(image, partitions, may_change_factor, rules);
            Decided::each(results, reply)
        }
        Request::RestorePreferredLeaders(candidates, topics, reply) => {
            restore_leaders(image, &candidates, topics, rules, reply)
        }
        Request::ReplaceUnreachableLeader {
            leader,
            unreachable,
            reply,
        } => replace_leader(image, leader, &unreachable, rules, reply),
        Request::ReviewPartitions { reply } => {
            Decided::new(election_configs::review_all(image, rules), (), reply)
        }
        Request::UpdateFeatures {
            updates,
            validate_only,
            reply,
        } => Decided::all_or_nothing(change_levels(image, &updates, voters, validate_only), reply),
        Request::UnregisterBroker { broker, reply } => {
            let records = unregistration::unregister_on_request(image, broker, voters);
            Decided::all_or_nothing(records, reply)
        }
        Request::CarryOnRemovals {
            members,
            survey,
            reply,
        } => {
            let records = removal::carry_on(image, &members, survey.as_deref(), rules);
            Decided::new(records, (), reply)
        }
        Request::AlterScramCredentials {
            changes,
            drawn,
            reply,
        } => {
            let (records, outcome) = scram::alter_credentials(image, &changes, &drawn);
            Decided::new(records, outcome, reply)
        }
        Request::CreateAccessRules { rules, reply } => {
            Decided::each(acls::create_rules(image, &rules), reply)
        }
        Request::DeleteAccessRules { filters, reply } => {
            let (records, outcome) = acls::delete_rules(image, &filters);
            Decided::new(records, outcome, reply)
        }
        Request::AlterQuotas {
            alterations,
            validate_only,
            reply,
        } => {
            let (records, outcome) = collected(quotas::alter_quotas(image, &alterations));
            Decided::new(if_not(validate_only, records), outcome, reply)
        }
        Request::AllocateProducerIds { reply } => allocate_producer_ids(image, reply),
        _ => unreachable!("the caller has the other requests"),
    }
}

fn elect(
    image: &MetadataImage,
    partitions: &[TopicPartition],
    election: Election,
    rules: ElectionRules,
    reply: Reply<Vec<Result<(), Refusal>>>,
) -> Decided {
    let elect = |TopicPartition { topic, partition }: &TopicPartition| {
        let elected = elect_leaders::change_leader(image, topic, *partition, election, rules);
        elected.map(|record| vec![record])
    };
    Decided::each(partitions.iter().map(elect).collect(), reply)
}

fn restore_leaders(
    image: &MetadataImage,
    candidates: &[BrokerId],
    topics: elect_leaders::Restored,
    rules: ElectionRules,
    reply: Reply<bool>,
) -> Decided {
    let most = RESTORED_LEADERS_MAX;
    let records = elect_leaders::restore_preferred_leaders(image, candidates, topics, most, rules);
    let has_more = records.len() == most;
    Decided::new(records, has_more, reply)
}

fn replace_leader(
    image: &MetadataImage,
    leader: BrokerId,
    unreachable: &Unreachable,
    rules: ElectionRules,
    reply: Reply<usize>,
) -> Decided {
    let records = unreachable_leaders::replace(image, leader, unreachable, rules);
    let partitions = records.len();
    Decided::new(records, partitions, reply)
}

fn decide_tier(
    image: &MetadataImage,
    request: TierRequest,
    internal_topics: &[InternalTopic],
    random: &Random,
) -> Decided {
    match request {
        TierRequest::Alter { request, reply } => {
            let (response, records) = pointers::alter_tier(image, &request);
            Decided::new(records, response, reply)
        }
        TierRequest::Claim { change, reply } => {
            Decided::all_or_nothing(claim::change_claim(image, change), reply)
        }
        TierRequest::RestoreTopic {
            request,
            source,
            reply,
        } => {
            let records = topic_restore::start(image, &request, &source, &Schema, || random.uuid());
            Decided::all_or_nothing(records, reply)
        }
        TierRequest::Restore { backup, reply } => {
            let records = restore::next_entry(image, &backup, internal_topics, random.uuid());
            Decided::all_or_nothing(records, reply)
        }
    }
}

/// Changes configs, and the partitions whose leaders or replicas depend on them.
fn change_configs(
    image: &MetadataImage,
    alterations: &[Alteration],
    voters: &[BrokerId],
    rules: ElectionRules,
    policy: &PolicyGuard,
) -> (Vec<Record>, Vec<Result<(), Refusal>>) {
    let results = policy.alter_configs(image, alterations);
    let results = duties::review_duties(image, results, voters);
    let (mut records, outcome) = collected(results);
    records.extend(election_configs::review_partitions(image, &records, rules));
    records.extend(duties::call_off_removals(image, &records, rules));
    (records, outcome)
}

fn change_levels(
    image: &MetadataImage,
    updates: &[FeatureUpdate],
    voters: &[BrokerId],
    validate_only: bool,
) -> Result<Vec<Record>, Refusal> {
    let records = update_features(image, updates)?;
    controllers::check_updates(image, updates, voters)?;
    Ok(if_not(validate_only, records))
}

fn allocate_producer_ids(
    image: &MetadataImage,
    reply: Reply<Result<Range<i64>, Refusal>>,
) -> Decided {
    match producer_ids::allocate_producer_ids(image) {
        Ok((block, record)) => Decided::new(vec![record], Ok(block), reply),
        Err(refusal) => Decided::new(Vec::new(), Err(refusal), reply),
    }
}

fn create_topics(
    image: &MetadataImage,
    topics: &[NewTopic],
    settings: TopicSettings,
    policy: &PolicyGuard,
    random: &Random,
    reply: Reply<Vec<Result<CreatedTopic, Refusal>>>,
) -> Decided {
    let mut outcome = policy.create_topics(image, topics, settings, random);
    let created = outcome.iter_mut().flatten();
    let records = created.flat_map(|topic| std::mem::take(&mut topic.records));
    let records = records.collect();
    Decided::new(if_not(settings.validate_only, records), outcome, reply)
}

fn delete_topics(
    image: &MetadataImage,
    topics: &[TopicReference],
    reply: Reply<Vec<Result<DeletedTopic, Refusal>>>,
) -> Decided {
    let mut records = Vec::new();
    let results = delete_topics::delete_topics(image, topics).into_iter();
    let deleted = results.map(|result| {
        result.map(|(topic, record)| {
            records.push(record);
            topic
        })
    });
    let outcome = deleted.collect();
    Decided::new(records, outcome, reply)
}

fn change_life(
    image: &MetadataImage,
    broker: BrokerId,
    broker_epoch: u64,
    change: LifeChange,
    rules: ElectionRules,
) -> Result<Vec<Record>, Refusal> {
    match change {
        LifeChange::Serve { acted_index } => {
            let applied = fencing::AppliedIndex(acted_index);
            fencing::unfence(image, broker, broker_epoch, applied, rules)
        }
        LifeChange::BeFenced => Ok(fencing::fence(image, &[(broker, broker_epoch)], rules)),
        LifeChange::HandOver => {
            controlled_shutdown::begin_shutdown(image, broker, broker_epoch, rules)
        }
    }
}

/// Joins the records of all parts of a request, and collects the result of each part.
fn collected(
    results: Vec<Result<Vec<Record>, Refusal>>,
) -> (Vec<Record>, Vec<Result<(), Refusal>>) {
    let mut records = Vec::new();
    let each = results.into_iter();
    let outcome = each.map(|result| result.map(|new| records.extend(new)));
    let outcome = outcome.collect();
    (records, outcome)
}

/// The records, or none if the request is only validated.
fn if_not(validate_only: bool, records: Vec<Record>) -> Vec<Record> {
    if validate_only { Vec::new() } else { records }
}
