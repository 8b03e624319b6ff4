//! Turns one request to the [controller](super::controller) into its records and its answer.

use std::ops::Range;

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
        internal_topics::InternalTopic,
        producer_ids, quotas, registration, removal, scram, slow_leaders,
        tier::{claim, pointers, restore},
        topic_restore, unreachable_leaders, unregistration,
        update_features::{FeatureUpdate, update_features},
    },
    records::Record,
};
use odradek_protocol::{BrokerId, TopicPartition, Uuid};

use super::{
    request::{ChangeError, LifeChange, Reply, Request, TierRequest, TopicSettings},
    topic_policy::PolicyGuard,
};
use crate::machine::random::Random;

/// The most partitions that get their preferred leaders back in one request.
const RESTORED_LEADERS_MAX: usize = 1000;

/// A decided request: the records to commit, and the function that answers.
pub(super) struct Decided {
    pub(super) records: Vec<Record>,
    /// Gets the index of the last entry in the published image.
    pub(super) answer: Box<dyn FnOnce(Result<u64, ChangeError>) + Send>,
}

impl Decided {
    pub(super) fn new<T: Send + 'static>(
        records: Vec<Record>,
        outcome: T,
        reply: Reply<T>,
    ) -> Self {
        let answer = Box::new(move |index: Result<u64, ChangeError>| {
            // The caller may be gone.
            let _ = reply.send(index.map(|index| (outcome, index)));
        });
        Self { records, answer }
    }

    pub(super) fn each(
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

/// Decides one request. `image` has the changes of all earlier requests.
pub(super) fn decide(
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
        } => new_leaders(
            unreachable_leaders::replace(image, leader, &unreachable, rules),
            reply,
        ),
        Request::ReplaceSlowLeaders(slow, reply) => {
            new_leaders(slow_leaders::replace(image, &slow, rules), reply)
        }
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
        request => decide_on_users(image, request),
    }
}

/// The part of [`decide`] for passwords, ACLs and quotas.
fn decide_on_users(image: &MetadataImage, request: Request) -> Decided {
    match request {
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

fn new_leaders(records: Vec<Record>, reply: Reply<usize>) -> Decided {
    let partitions = records.len();
    Decided::new(records, partitions, reply)
}

pub(super) fn decide_tier(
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

pub(super) fn allocate_producer_ids(
    image: &MetadataImage,
    gap_seed: Option<Uuid>,
    reply: Reply<Result<Range<i64>, Refusal>>,
) -> Decided {
    match producer_ids::allocate_producer_ids(image, gap_seed) {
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
