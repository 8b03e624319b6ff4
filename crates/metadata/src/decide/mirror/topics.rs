//! Creates mirror topics, and follows the source's partitions and configs.
//!
//! **Invariant:** a topic is a mirror topic from the entry that creates it, so no producer can take
//! one of the source's offsets.

use odradek_protocol::ErrorCode;
use uuid::Uuid;

use super::{
    Decision,
    lookup::{self, edited, invalid},
    partitions::epoch_above,
    recopy,
};
use crate::{
    decide::{
        Refusal,
        alter_configs::{Alteration, Changes, ConfigSchema, Operation, alter_configs},
        create_partitions::{Growth, grow},
        create_topics::{NewTopic, TopicRules, create_topics},
        placement::{PARTITIONS_PER_REQUEST_MAX, Placer},
    },
    image::{ConfigResource, MetadataImage, ResourceKind},
    mirror::{ConfigValue, MirrorTopicRecord, SourceTopic, TopicState},
    records::{Record, RemoveTopicRecord},
    topic_name,
};

pub(super) fn add(
    image: &MetadataImage,
    mirror: &str,
    source: &SourceTopic,
    schema: &dyn ConfigSchema,
    new_id: impl FnMut() -> Uuid,
) -> Decision {
    let mirror = lookup::running_mirror(image, mirror)?;
    let name = &source.name;
    if let Some(present) = image.topic(name) {
        let own = lookup::topic_of(image, mirror, present.id);
        if own.is_ok_and(|it| it.source_topic_id == source.source_topic_id) {
            return Ok(Vec::new());
        }
        let message = format!(
            "Topic '{name}' already exists here, and a mirror never overwrites a topic. Delete it, \
             or exclude it from the mirror."
        );
        return Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
    } else if topic_name::is_internal(name) {
        return Err(invalid(format!(
            "The internal topic {name} cannot be mirrored."
        )));
    } else if mirror.has_retired(name, source.source_topic_id) {
        return Err(invalid(format!(
            "Topic '{name}' was promoted and then deleted. Use `odradek mirror recopy`."
        )));
    } else if mirror.source_cluster_id.is_empty() {
        return Err(lookup::outdated("The source"));
    }
    let brokers = i16::try_from(image.brokers.len()).unwrap_or(i16::MAX);
    let rules = TopicRules {
        default_partitions: source.source_epochs.len() as i32,
        default_replication_factor: source.replication_factor.min(brokers).max(1),
        schema,
    };
    let configs = source.configs.iter().filter(|it| it.value.is_some());
    let topic = NewTopic {
        name: name.clone(),
        partitions: -1,
        replication_factor: -1,
        configs: configs
            .map(|it| (it.key.clone(), it.value.clone()))
            .collect(),
        ..NewTopic::default()
    };
    let mut created = create_topics(image, &[topic], rules, new_id).remove(0)?;
    created.records.push(Record::from(MirrorTopicRecord {
        topic_id: created.id,
        state: TopicState::Copying,
        mirror: mirror.name.clone(),
        source_topic_id: source.source_topic_id,
        generation: 1,
        ..MirrorTopicRecord::default()
    }));
    created
        .records
        .extend(edited(mirror, |it| it.forget_retired(name)));
    let recopy = recopy::finish(image, &mirror.name, name);
    created.records.extend(recopy);
    above_source(created.records, &source.source_epochs)
}

pub(super) fn add_partitions(image: &MetadataImage, id: Uuid, source_epochs: &[i32]) -> Decision {
    let topic = lookup::copy(image, id)?;
    let added = source_epochs
        .get(topic.partitions.len()..)
        .unwrap_or_default();
    if added.is_empty() {
        return Ok(Vec::new());
    }
    let growth = Growth {
        topic: topic.name.to_string(),
        partitions: source_epochs.len() as i32,
        assignments: None,
    };
    let records = grow(
        image,
        &growth,
        PARTITIONS_PER_REQUEST_MAX,
        &mut Placer::new(image),
    )?;
    above_source(records, added)
}

/// Gives the new partitions among `records` their first leader epochs.
fn above_source(mut records: Vec<Record>, source_epochs: &[i32]) -> Decision {
    let partitions = records.iter_mut().filter_map(|record| match record {
        Record::Partition(partition) => Some(partition),
        _ => None,
    });
    for (partition, source_epoch) in partitions.zip(source_epochs) {
        partition.leader_epoch = epoch_above(*source_epoch)?;
    }
    Ok(records)
}

pub(super) fn set_configs(
    image: &MetadataImage,
    id: Uuid,
    configs: &[ConfigValue],
    schema: &dyn ConfigSchema,
) -> Decision {
    let resource = ConfigResource::topic(&*lookup::copy(image, id)?.name);
    configure(image, resource, configs, schema)
}

pub(super) fn set_group_configs(
    image: &MetadataImage,
    mirror: &str,
    group: &str,
    configs: &[ConfigValue],
    schema: &dyn ConfigSchema,
) -> Decision {
    lookup::mirror(image, mirror)?;
    let kind = ResourceKind::Group;
    let name = group.into();
    configure(image, ConfigResource { kind, name }, configs, schema)
}

/// Refuses a client's change of the `cleanup.policy` of a copy. The mirror would take it back, but
/// perhaps only after the cleaner has deleted records.
pub fn check_client_configs(
    image: &MetadataImage,
    resource: &ConfigResource,
    records: &[Record],
) -> Result<(), Refusal> {
    let topic = image.topic(&resource.name);
    let topic = topic.filter(|_| resource.kind == ResourceKind::Topic);
    let is_policy = |it: &Record| matches!(it, Record::Config(it) if it.key == "cleanup.policy");
    if topic.is_some_and(|it| image.mirrors.state(it.id).is_mirrored())
        && records.iter().any(is_policy)
    {
        let name = &resource.name;
        return Err(invalid(format!(
            "Topic '{name}' is the copy of a mirror. Change its cleanup.policy in the source."
        )));
    }
    Ok(())
}

fn configure(
    image: &MetadataImage,
    resource: ConfigResource,
    configs: &[ConfigValue],
    schema: &dyn ConfigSchema,
) -> Decision {
    let operations = configs
        .iter()
        .map(|ConfigValue { key, value }| match value {
            Some(_) => (key.clone(), Operation::Set(value.clone())),
            None => (key.clone(), Operation::Delete),
        });
    let changes = Changes::Each(operations.collect());
    alter_configs(image, &[Alteration { resource, changes }], schema).remove(0)
}

/// The end of a fence raises the leader epochs, so in these epochs the topic stays without records.
pub(super) fn drop_blank(image: &MetadataImage, topic_id: Uuid, leader_epochs: &[i32]) -> Decision {
    let Some(topic) = image.topic_by_id(topic_id) else {
        return Ok(Vec::new());
    };
    let epochs = topic.partitions.iter().map(|it| &it.leader_epoch.0);
    if image.mirrors.state(topic_id) != TopicState::Fenced || !epochs.eq(leader_epochs) {
        return Err(lookup::outdated("The topic"));
    }
    Ok(vec![RemoveTopicRecord { topic_id }.into()])
}
