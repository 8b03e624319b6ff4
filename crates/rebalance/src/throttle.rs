//! Replication throttles for reassignments: a rate for each broker, and a list of throttled
//! replicas for each topic (KIP-73).

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    Admin, Error,
    admin::{
        configs::{ByResource, ConfigChange, ConfigDetail, ConfigResource, ConfigValue},
        offsets::ByPartition,
    },
};

const BROKER_KEYS: [&str; 3] = [
    LEADER_RATE,
    FOLLOWER_RATE,
    "replica.alter.log.dirs.io.max.bytes.per.second",
];
const TOPIC_KEYS: [&str; 2] = [LEADER_REPLICAS, FOLLOWER_REPLICAS];

const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
const LEADER_REPLICAS: &str = "leader.replication.throttled.replicas";
const FOLLOWER_REPLICAS: &str = "follower.replication.throttled.replicas";

type Changes = ByResource<BTreeMap<String, ConfigChange>>;

/// The brokers that are down, and whose throttle was not changed.
pub type Skipped = BTreeMap<i32, Error>;

/// Throttles the replication that moves partitions from `current` to `wanted`.
pub async fn set(
    admin: &Admin,
    wanted: &ByPartition<Vec<i32>>,
    current: &ByPartition<Vec<i32>>,
    bytes_per_second: u64,
) -> Result<Skipped, Error> {
    change(admin, topic_throttles(wanted, current)).await?;
    let brokers = wanted.values().chain(current.values()).flatten().copied();
    let rate = ConfigChange::Set(bytes_per_second.to_string());
    let keys = [LEADER_RATE, FOLLOWER_RATE].map(|key| (key.to_owned(), rate.clone()));
    change_brokers(admin, &brokers.collect(), &keys.into()).await
}

/// Removes the rates of these brokers.
pub async fn clear_brokers(admin: &Admin, brokers: &BTreeSet<i32>) -> Result<Skipped, Error> {
    change_brokers(admin, brokers, &deleted(&BROKER_KEYS)).await
}

/// The topics that list single replicas as throttled, as a reassignment leaves them.
pub async fn listing_topics(admin: &Admin) -> Result<BTreeSet<String>, Error> {
    let names = admin.list_topics().await?.into_keys();
    let topics: Vec<_> = names
        .map(|it| ConfigResource::Topic(it.to_string()))
        .collect();
    let is_list = |it: &ConfigValue| {
        TOPIC_KEYS.contains(&it.name.as_str())
            && it.value.as_ref().is_some_and(|it| it.contains(':'))
    };
    let described = admin
        .describe_configs(&topics, ConfigDetail::default())
        .await;
    let listing = described.into_iter().filter_map(|found| match found {
        (ConfigResource::Topic(name), Ok(configs)) if configs.iter().any(is_list) => Some(name),
        _ => None,
    });
    Ok(listing.collect())
}

/// Removes the lists of throttled replicas of these topics.
pub async fn clear_topics(admin: &Admin, topics: &BTreeSet<String>) -> Result<(), Error> {
    let topics = topics.iter().cloned().map(ConfigResource::Topic);
    let deleted = topics.map(|topic| (topic, deleted(&TOPIC_KEYS)));
    change(admin, deleted.collect()).await
}

fn deleted(keys: &[&str]) -> BTreeMap<String, ConfigChange> {
    let keys = keys.iter();
    keys.map(|key| ((*key).to_owned(), ConfigChange::Delete))
        .collect()
}

/// Current replicas get the leader throttle, and new replicas get the follower throttle.
fn topic_throttles(wanted: &ByPartition<Vec<i32>>, current: &ByPartition<Vec<i32>>) -> Changes {
    let mut sending: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut receiving: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (partition, wanted) in wanted {
        let topic = &*partition.topic;
        let index = partition.partition;
        let present = current.get(partition);
        let present = present.map_or_default(Vec::as_slice);
        let named = |broker: &i32| format!("{index}:{broker}");
        sending
            .entry(topic)
            .or_default()
            .extend(present.iter().map(named));
        let coming = wanted.iter().filter(|id| !present.contains(id));
        receiving
            .entry(topic)
            .or_default()
            .extend(coming.map(named));
    }
    let mut changes = Changes::new();
    for (key, replicas) in [(LEADER_REPLICAS, sending), (FOLLOWER_REPLICAS, receiving)] {
        for (topic, replicas) in replicas {
            if !replicas.is_empty() {
                let keys = changes
                    .entry(ConfigResource::Topic(topic.to_owned()))
                    .or_default();
                keys.insert(key.to_owned(), ConfigChange::Set(replicas.join(",")));
            }
        }
    }
    changes
}

/// Changes the same keys of these brokers. A failure for a broker that is down is only reported:
/// the reassignment may be the repair of that broker.
async fn change_brokers(
    admin: &Admin,
    brokers: &BTreeSet<i32>,
    keys: &BTreeMap<String, ConfigChange>,
) -> Result<Skipped, Error> {
    let mut skipped = Skipped::new();
    for id in brokers {
        let changes = [(ConfigResource::Broker(*id), keys.clone())];
        if let Err(error) = change(admin, changes.into()).await {
            if admin.reachable_brokers(&[*id]).await.contains(id) {
                return Err(error);
            }
            skipped.insert(*id, error);
        }
    }
    Ok(skipped)
}

async fn change(admin: &Admin, changes: Changes) -> Result<(), Error> {
    for result in admin.alter_configs(&changes).await.into_values() {
        result?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use odradek_client::TopicPartition;

    use super::*;

    #[test]
    fn what_stays_sends_and_what_comes_receives() {
        let partition = |index| TopicPartition::new("t", index);
        let wanted = [(partition(0), vec![2, 1]), (partition(1), vec![2, 3])].into();
        let current = [(partition(0), vec![1]), (partition(1), vec![2, 3])].into();
        let changes = topic_throttles(&wanted, &current);
        let set = |text: &str| ConfigChange::Set(text.to_owned());
        let expected = [
            (LEADER_REPLICAS.to_owned(), set("0:1,1:2,1:3")),
            (FOLLOWER_REPLICAS.to_owned(), set("0:2")),
        ];
        let topic = ConfigResource::Topic("t".to_owned());
        assert_eq!(changes, [(topic, expected.into())].into());
    }
}
