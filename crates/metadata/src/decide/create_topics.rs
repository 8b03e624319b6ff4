//! CreateTopics: checks each new topic by Kafka's rules, and chooses brokers for its partitions.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use odradek_protocol::{BrokerId, ErrorCode};
use uuid::Uuid;

use super::{
    Refusal,
    alter_configs::{self, ConfigSchema},
    placement::{self, Placer},
    tier,
};
use crate::{
    image::{ConfigMap, ConfigResource, MetadataImage, PartitionImage, config_record},
    preferred_leaders::racks_in,
    records::{Record, TopicRecord},
    topic_name,
};

/// The name of Kafka's own metadata topic. Clients may not use it.
const CLUSTER_METADATA_TOPIC: &str = "__cluster_metadata";

/// A request to create a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// Number of partitions; -1 for the default, or with `assignments`.
    pub partitions: i32,
    /// Number of replicas; -1 for the default, or with `assignments`.
    pub replication_factor: i16,
    /// Brokers by partition, preferred leader first; empty to let the controller place them.
    pub assignments: Vec<(i32, Vec<BrokerId>)>,
    /// The topic's own configs; a null value is an error.
    pub configs: Vec<(String, Option<String>)>,
    /// Topic ids for a request that may be retried after a lost response: one id for each attempt,
    /// the newest last. If an existing topic has one of them, an earlier attempt has created it. If
    /// this is empty, the controller chooses a random id.
    pub ids: Vec<Uuid>,
}

/// Rules from the broker's configuration.
#[derive(Clone, Copy)]
pub struct TopicRules<'a> {
    /// `num.partitions`.
    pub default_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i16,
    /// The legal configs of a topic.
    pub schema: &'a dyn ConfigSchema,
}

/// A topic that can be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    /// Its name.
    pub name: String,
    /// Its new id.
    pub id: Uuid,
    /// Number of partitions.
    pub partitions: i32,
    /// Number of replicas.
    pub replication_factor: i16,
    /// Its own configs, sorted by key.
    pub configs: ConfigMap,
    /// The records that create the topic.
    pub records: Vec<Record>,
}

/// Decides for each topic, in order. The records of all successes belong in one batch.
///
/// `new_id` returns random ids. Unusable ones are skipped.
pub fn create_topics(
    image: &MetadataImage,
    topics: &[NewTopic],
    rules: TopicRules<'_>,
    mut new_id: impl FnMut() -> Uuid,
) -> Vec<Result<CreatedTopic, Refusal>> {
    let mut names = Names::new(image, topics);
    let mut room = placement::PARTITIONS_PER_REQUEST_MAX;
    let mut placer = Placer::new(image);
    topics
        .iter()
        .map(|topic| {
            if let Some(created) = created_before(image, topic) {
                return Ok(created);
            }
            names.check(&topic.name)?;
            let configs = check_configs(topic, rules)?;
            tier::configs::check(image, &topic.name, &configs)?;
            let placed = place(&mut placer, topic, &configs, rules, room)?;
            let wanted = topic.ids.last().copied().into_iter();
            let id = wanted
                .chain(std::iter::repeat_with(&mut new_id))
                .find(|id| is_usable(*id) && image.topic_by_id(*id).is_none())
                .expect("the generator never ends");
            room -= placed.len();
            names.add(&topic.name);
            Ok(create(image, &topic.name, id, &placed, configs))
        })
        .collect()
}

/// The topic, if an earlier attempt of the same request has created it.
fn created_before(image: &MetadataImage, topic: &NewTopic) -> Option<CreatedTopic> {
    let found = image.topic(&topic.name)?;
    topic.ids.contains(&found.id).then(|| CreatedTopic {
        name: topic.name.clone(),
        id: found.id,
        partitions: found.partitions.len() as i32,
        replication_factor: found
            .partition(0)
            .map_or(0, PartitionImage::replication_factor) as i16,
        configs: image.configs.of_topic(&topic.name),
        records: Vec::new(),
    })
}

/// Whether a topic may have this id. Nil means "no id" in the protocol. Tools print ids in base64,
/// and an id that begins with `-` would look like an option.
pub fn is_usable(id: Uuid) -> bool {
    const DASH: u8 = 62;
    let [first, ..] = id.as_bytes();
    !id.is_nil() && first >> 2 != DASH
}

/// The names that are taken, by existing topics or earlier in the request.
struct Names<'a> {
    image: &'a MetadataImage,
    /// How often each name occurs in the request.
    asked: HashMap<&'a str, usize>,
    /// The earlier names of the request that could collide, by their collision key.
    colliding: HashMap<String, String>,
}

impl<'a> Names<'a> {
    fn new(image: &'a MetadataImage, topics: &'a [NewTopic]) -> Self {
        let mut asked = HashMap::new();
        for topic in topics {
            *asked.entry(topic.name.as_str()).or_default() += 1;
        }
        Self {
            image,
            asked,
            colliding: HashMap::new(),
        }
    }

    fn check(&self, name: &str) -> Result<(), Refusal> {
        let invalid = ErrorCode::InvalidRequest;
        if self.asked.get(name).is_some_and(|count| 1 < *count) {
            return Err(Refusal::new(invalid, "Duplicate topic name."));
        }
        if name == CLUSTER_METADATA_TOPIC {
            let message = format!("Creation of internal topic {name} is prohibited.");
            return Err(Refusal::new(invalid, message));
        }
        topic_name::check(name)
            .map_err(|error| Refusal::new(ErrorCode::InvalidTopicException, error.to_string()))?;
        if self.image.topic(name).is_some() {
            let message = format!("Topic '{name}' already exists.");
            return Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
        }
        let key = topic_name::collision_key(name);
        let earlier = self.colliding.get(&key).map(String::as_str);
        match earlier.or_else(|| self.image.topics.by_collision_key(&key)) {
            Some(other) => Err(Refusal::new(
                ErrorCode::InvalidTopicException,
                format!("Topic '{name}' collides with existing topic: {other}"),
            )),
            None => Ok(()),
        }
    }

    fn add(&mut self, name: &str) {
        if topic_name::can_collide(name) {
            self.colliding
                .insert(topic_name::collision_key(name), name.to_owned());
        }
    }
}

fn check_configs(topic: &NewTopic, rules: TopicRules<'_>) -> Result<ConfigMap, Refusal> {
    let resource = ConfigResource::topic(topic.name.as_str());
    let mut configs = ConfigMap::new();
    for (key, value) in &topic.configs {
        let Some(value) = value else {
            let message = format!("Null value not supported for topic config {key}.");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        };
        let value = alter_configs::check_value(&resource, key, value, rules.schema)?;
        configs.insert(Arc::from(key.as_str()), Arc::from(value));
    }
    rules.schema.check_together(&resource, &configs)?;
    Ok(configs)
}

/// The brokers of each partition, from the request or by placement; at most `room` partitions.
fn place(
    placer: &mut Placer<'_>,
    topic: &NewTopic,
    configs: &ConfigMap,
    rules: TopicRules<'_>,
    room: usize,
) -> Result<Vec<Vec<BrokerId>>, Refusal> {
    let or_default = |asked, default| if asked == -1 { default } else { asked };
    let partitions = or_default(topic.partitions, rules.default_partitions);
    let replicas = topic.replication_factor;
    let count = if topic.assignments.is_empty() {
        usize::try_from(partitions).unwrap_or(0)
    } else {
        topic.assignments.len()
    };
    if room < count {
        return Err(placement::too_many_partitions());
    }
    if !topic.assignments.is_empty() {
        return check_assignments(placer.image(), topic);
    }
    if replicas < -1 || replicas == 0 {
        let message = "Replication factor must be larger than 0, or -1 to use the default value.";
        return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
    }
    if partitions < 1 {
        let message = "Number of partitions must be larger than 0, or -1 to use the default value.";
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    let replicas = if replicas == -1 {
        rules.default_replication_factor
    } else {
        replicas
    };
    placer.place(&[], partitions, replicas, racks_in(configs))
}

/// Checks a manual assignment and puts it into the order of partitions.
fn check_assignments(
    image: &MetadataImage,
    topic: &NewTopic,
) -> Result<Vec<Vec<BrokerId>>, Refusal> {
    let invalid = |what: &str| {
        let message = format!("A manual partition assignment was specified, but {what}.");
        Err(Refusal::new(ErrorCode::InvalidRequest, message))
    };
    if topic.replication_factor != -1 {
        return invalid("replication factor was not set to -1");
    }
    if topic.partitions != -1 {
        return invalid("the number of partitions was not set to -1");
    }
    let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    let mut placed = BTreeMap::new();
    let mut replicas = None;
    for (partition, brokers) in &topic.assignments {
        let first = *replicas.get_or_insert(brokers.len());
        if brokers.len() != first {
            return refuse(format!(
                "The manual partition assignment includes a partition with {} replica(s), but \
                 this is not consistent with previous partitions, which have {first} replica(s).",
                brokers.len()
            ));
        }
        placement::check_brokers(image, *partition, brokers)?;
        if placed.insert(*partition, brokers.clone()).is_some() {
            return refuse(format!(
                "Found multiple manual partition assignments for partition {partition}."
            ));
        }
    }
    if placed
        .keys()
        .zip(0..)
        .any(|(partition, expected)| *partition != expected)
    {
        return refuse("Partitions should be a consecutive 0-based integer sequence.".to_owned());
    }
    Ok(placed.into_values().collect())
}

/// The records of a topic whose checks have passed.
fn create(
    image: &MetadataImage,
    name: &str,
    id: Uuid,
    placed: &[Vec<BrokerId>],
    configs: ConfigMap,
) -> CreatedTopic {
    let topic = TopicRecord {
        name: name.to_owned(),
        topic_id: id,
    };
    let mut records = vec![Record::from(topic)];
    for (brokers, partition) in placed.iter().zip(0..) {
        let state = placement::first_state(image, id, partition, brokers, racks_in(&configs));
        records.push(state.into());
    }
    let resource = ConfigResource::topic(name);
    for (key, value) in &configs {
        records.push(config_record(&resource, key, Some(value)).into());
    }
    CreatedTopic {
        name: name.to_owned(),
        id,
        partitions: placed.len() as i32,
        replication_factor: placed.first().map_or(0, Vec::len) as i16,
        configs,
        records,
    }
}

#[cfg(test)]
#[path = "create_topics_tests.rs"]
mod tests;
