//! Reads and changes the topics of real brokers, many topics in each request.
//!
//! Invariant: the failure of one topic is the failure of no other one, and no request is too large
//! for a broker.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{
        configs::{ConfigChange, ConfigDetail, ConfigResource, ConfigSource},
        reassignments::Reassignment,
        topics::{NewPartitions, NewTopic},
    },
};

use crate::brokers::topics::{Existing, MIN_IN_SYNC, RETENTION_KEYS, TopicStep};

/// Partitions in one request; a broker applies them all at once.
const PARTITIONS_PER_REQUEST: usize = 2_000;

/// Configs of this size weigh as much as one partition. A request then has about 0.5 MB.
const BYTES_PER_PARTITION: usize = 256;

/// All topics, and the configuration of the named ones. A name may occur more than once.
pub(crate) async fn read(admin: &Admin, topics: &[String]) -> Result<Existing, Error> {
    let cluster = admin.describe_cluster().await?;
    let hosts = cluster
        .brokers
        .values()
        .map(|it| (it.id, it.address.host.clone()))
        .collect();
    let brokers = cluster.brokers.into_values();
    let assignments = admin.list_assignments().await?;
    let mut listed = assignments.topics;
    for (at, ongoing) in &assignments.reassignments {
        let topic = listed.get_mut(&at.topic);
        let partition = topic.and_then(|topic| topic.partitions.get_mut(&at.partition));
        if let Some(partition) = partition {
            partition.replicas = ongoing.target();
        }
    }
    let listed = listed.into_iter();
    let mut existing = Existing {
        brokers: brokers.map(|broker| (broker.id, broker.rack)).collect(),
        hosts,
        topics: listed.map(|(name, it)| (name.to_string(), it)).collect(),
        moving: assignments.in_progress,
        ..Existing::default()
    };
    read_configs(admin, topics, &mut existing).await?;
    if existing.brokers.values().any(Option::is_some) {
        let names = existing.topics.keys().cloned().collect();
        existing.pinned = odradek_rebalance::leader_racks(admin, names).await?;
    }
    Ok(existing)
}

async fn read_configs(
    admin: &Admin,
    topics: &[String],
    existing: &mut Existing,
) -> Result<(), Error> {
    // The client reports a second mention of a topic as a missing answer.
    let names: BTreeSet<&String> = topics.iter().collect();
    let names = names.into_iter();
    let names = names.filter(|name| existing.topics.contains_key(*name));
    let described: Vec<_> = names.cloned().map(ConfigResource::Topic).collect();
    let values = admin.describe_configs(&described, ConfigDetail::default());
    for (resource, values) in values.await {
        let ConfigResource::Topic(name) = resource else {
            continue;
        };
        let values = match values {
            // The topic was deleted after it was listed.
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                existing.topics.remove(&name);
                continue;
            }
            values => values?,
        };
        let least = values.iter().find(|it| it.name == MIN_IN_SYNC);
        let least = least.and_then(|it| match it.source {
            ConfigSource::Default => Some(1),
            _ => it.value.as_ref()?.parse().ok(),
        });
        if let Some(least) = least {
            existing.min_in_sync.insert(name.clone(), least);
        }
        let value = |key| Some((key, values.iter().find(|it| it.name == key)?.value.clone()?));
        let retention = RETENTION_KEYS.into_iter().filter_map(value).collect();
        existing.retention.insert(name.clone(), retention);
        let own = values
            .into_iter()
            .filter(|value| value.source == ConfigSource::Topic)
            .filter_map(|value| Some((value.name, value.value?)));
        existing.configs.insert(name, own.collect());
    }
    Ok(())
}

/// Changes topics, and returns the errors by topic.
pub(crate) async fn carry_out(
    admin: &Admin,
    steps: BTreeMap<String, TopicStep>,
) -> BTreeMap<String, Error> {
    let mut new = Vec::new();
    let mut growing = Vec::new();
    let mut changes = Vec::new();
    let mut moves = BTreeMap::new();
    for (name, step) in steps {
        let topic = name.clone();
        let weight = weight(&name, &step);
        match step {
            TopicStep::Create {
                assignments,
                config,
            } => {
                let mut item = NewTopic::new(topic);
                item.assignments = assignments;
                item.configs = config;
                new.push(Part { name, weight, item });
            }
            TopicStep::Grow { total, assignments } => {
                let item = NewPartitions {
                    topic,
                    total,
                    assignments,
                };
                growing.push(Part { name, weight, item });
            }
            TopicStep::Move { targets } => {
                moves.extend(targets.into_iter().map(|(index, brokers)| {
                    let at = TopicPartition::new(name.as_str(), index);
                    (at, Reassignment::To(brokers))
                }));
            }
            TopicStep::Configure { changes: keys } => {
                let keys = keys.into_iter().map(|(key, value)| {
                    (key, value.map_or(ConfigChange::Delete, ConfigChange::Set))
                });
                let item = (ConfigResource::Topic(topic), keys.collect());
                changes.push(Part { name, weight, item });
            }
            TopicStep::Nothing
            | TopicStep::Restore
            | TopicStep::Mirrored { .. }
            | TopicStep::Wait { .. }
            | TopicStep::Stall { .. } => {}
        }
    }
    let mut errors = send(changes, |batch| alter(admin, batch)).await;
    for (at, outcome) in admin.alter_reassignments(&moves).await {
        errors.extend(outcome.err().map(|error| (at.topic.to_string(), error)));
    }
    errors.extend(send(new, |batch| admin.create_topics(batch)).await);
    errors.extend(send(growing, |batch| admin.create_partitions(batch)).await);
    errors
}

type Outcomes<T> = Result<Vec<(String, Result<T, Error>)>, Error>;

async fn alter(
    admin: &Admin,
    batch: Vec<(ConfigResource, BTreeMap<String, ConfigChange>)>,
) -> Outcomes<()> {
    let outcomes = admin.alter_configs(&batch.into_iter().collect()).await;
    let by_topic = outcomes.into_iter().filter_map(|it| match it {
        (ConfigResource::Topic(topic), outcome) => Some((topic, outcome)),
        _ => None,
    });
    Ok(by_topic.collect())
}

/// The part of a request for one topic.
struct Part<T> {
    name: String,
    weight: usize,
    item: T,
}

fn weight(name: &str, step: &TopicStep) -> usize {
    let (partitions, bytes) = match step {
        TopicStep::Create {
            assignments,
            config,
        } => {
            let bytes = config.iter().map(|(key, value)| key.len() + value.len());
            (assignments.len(), bytes.sum())
        }
        TopicStep::Grow { assignments, .. } => (assignments.len(), 0),
        TopicStep::Configure { changes } => {
            let length = |value: &Option<String>| value.as_ref().map_or(0, String::len);
            let bytes = changes.iter().map(|(key, it)| key.len() + length(it));
            (1, bytes.sum())
        }
        _ => (0, 0),
    };
    partitions + (name.len() + bytes) / BYTES_PER_PARTITION
}

/// Sends the items in batches, and returns the errors by topic. After a request without an answer
/// the remaining topics get the same error: each further request would wait for its timeout.
async fn send<T, R, F: Future<Output = Outcomes<R>>>(
    items: Vec<Part<T>>,
    request: impl Fn(Vec<T>) -> F,
) -> BTreeMap<String, Error> {
    let mut errors = BTreeMap::new();
    let mut failure = None;
    for batch in batches(items) {
        let (names, items): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|it| (it.name, it.item)).unzip();
        let outcomes = match failure.clone() {
            Some(error) => Err(error),
            None => request(items).await,
        };
        match outcomes {
            Ok(outcomes) => {
                let failed = outcomes.into_iter();
                errors.extend(failed.filter_map(|(name, outcome)| Some((name, outcome.err()?))));
            }
            Err(error) => {
                errors.extend(names.into_iter().map(|name| (name, error.clone())));
                failure = Some(error);
            }
        }
    }
    errors
}

/// Splits items into batches with a total weight of at most [`PARTITIONS_PER_REQUEST`]. A heavier
/// item gets its own batch. Light items come first, so a heavy one cannot hold them up.
fn batches<T>(mut items: Vec<Part<T>>) -> Vec<Vec<Part<T>>> {
    items.sort_by_key(|item| item.weight);
    let mut batches: Vec<Vec<Part<T>>> = Vec::new();
    let mut room = 0;
    for item in items {
        match batches.last_mut() {
            Some(batch) if item.weight <= room => {
                room -= item.weight;
                batch.push(item);
            }
            _ => {
                room = PARTITIONS_PER_REQUEST.saturating_sub(item.weight);
                batches.push(vec![item]);
            }
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    fn items(weights: &[usize]) -> Vec<Part<usize>> {
        let item = |&weight: &usize| Part {
            name: weight.to_string(),
            weight,
            item: weight,
        };
        weights.iter().map(item).collect()
    }

    #[test]
    fn a_request_has_at_most_so_many_partitions_but_always_a_topic() {
        let batches = batches(items(&[1_500, 500, 1, 9_000, 3])).into_iter();
        let weights = batches.map(|batch| batch.iter().map(|it| it.weight).collect::<Vec<_>>());
        let expected = [vec![1, 3, 500], vec![1_500], vec![9_000]];
        assert_eq!(weights.collect::<Vec<_>>(), expected);
    }

    #[tokio::test]
    async fn a_large_topic_without_an_answer_holds_up_no_smaller_one() {
        let errors = send(items(&[9_000, 12, 10_000]), async |batch| match batch[..] {
            [12] => Ok(vec![("12".to_owned(), Ok(()))]),
            [9_000] => Err(Error::Unanswered),
            _ => panic!("{batch:?} waits for another timeout"),
        });
        assert_eq!(
            errors.await.into_keys().collect::<Vec<_>>(),
            ["10000", "9000"]
        );
    }
}
