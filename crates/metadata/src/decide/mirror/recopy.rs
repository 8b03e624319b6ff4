//! Replaces a topic with a new copy. The controller deletes the topic, and the mirror's next round
//! creates it again. In between, the ledger has the request, with the deleted topic's configs.

use std::str::FromStr;

use uuid::Uuid;

use super::{
    Decision,
    ledger::entry,
    lookup::{self, edited, invalid},
    ownership,
};
use crate::{
    image::MetadataImage,
    mirror::TopicState,
    records::{Record, RemoveTopicRecord},
    topic_name,
};

fn key(topic: &str) -> String {
    format!("recopy {topic}")
}

/// The prefixes of the lines with numbers. These have no `=`, unlike those with configs.
const REPLICAS: &str = "replicas ";
const EPOCH: &str = "epoch ";

/// The replication factor that a topic had before its recopy.
pub fn replication_factor(image: &MetadataImage, mirror: &str, topic: &str) -> Option<i16> {
    number(image, mirror, topic, REPLICAS)
}

/// The highest leader epoch that a topic had before its recopy. librdkafka ignores lower ones.
pub fn leader_epoch(image: &MetadataImage, mirror: &str, topic: &str) -> Option<i32> {
    number(image, mirror, topic, EPOCH)
}

fn number<T: FromStr>(image: &MetadataImage, mirror: &str, topic: &str, prefix: &str) -> Option<T> {
    let mut lines = image.mirrors.ledger_entry(mirror, &key(topic))?.lines();
    lines.find_map(|it| it.strip_prefix(prefix)?.parse().ok())
}

/// The configs that a topic had before its recopy. `None` unless one is under way.
pub fn configs<'a>(
    image: &'a MetadataImage,
    mirror: &str,
    topic: &str,
) -> Option<impl Iterator<Item = (&'a str, &'a str)> + use<'a>> {
    let lines = image.mirrors.ledger_entry(mirror, &key(topic))?.lines();
    Some(lines.filter_map(|it| it.split_once('=')))
}

/// The number of recopies that are under way.
pub fn count(image: &MetadataImage, mirror: &str) -> usize {
    let prefix = key("");
    let keys = image.mirrors.ledger(mirror).map(|it| it.0);
    keys.filter(|it| it.starts_with(&prefix)).count()
}

/// Ends the recopy of a topic, if there is one.
pub(super) fn finish(image: &MetadataImage, mirror: &str, topic: &str) -> Option<Record> {
    let key = key(topic);
    let is_running = image.mirrors.in_ledger(mirror, &key);
    is_running.then(|| entry(mirror, key, None))
}

/// Asks for a new copy of a topic that is already deleted.
pub(super) fn unretire(image: &MetadataImage, mirror: &str, topic: &str) -> Decision {
    let mirror = lookup::running_mirror(image, mirror)?;
    topic_name::check(topic).map_err(|it| invalid(it.to_string()))?;
    let mut records = edited(mirror, |it| it.forget_retired(topic));
    if !image.mirrors.in_ledger(&mirror.name, &key(topic)) {
        records.push(entry(&mirror.name, key(topic), Some(String::new())));
    }
    Ok(records)
}

/// The topic may also be an ordinary one, such as the original after a forced promotion elsewhere.
pub(super) fn copy_again(image: &MetadataImage, mirror: &str, topic_id: Uuid) -> Decision {
    let mirror = lookup::running_mirror(image, mirror)?;
    let Some(topic) = image.topic_by_id(topic_id) else {
        return Ok(Vec::new());
    };
    let name = &*topic.name;
    if mirror.source_cluster_id.is_empty() {
        return Err(invalid(
            "The mirror has no usable source, so nothing is deleted.",
        ));
    } else if topic.is_internal() {
        return Err(invalid(format!(
            "The internal topic {name} cannot be mirrored."
        )));
    } else if image.mirrors.state(topic_id).is_mirrored() {
        let copy = lookup::topic_of(image, mirror, topic_id)?;
        if copy.state == TopicState::Draining || copy.fences_source {
            return Err(invalid(format!(
                "Topic '{name}' has a promotion. Cancel it, and wait until the source has no fence."
            )));
        }
    }
    let configs = image.configs.of_topic(name);
    // The throttles name replicas of the deleted topic, and can be too long for one entry.
    let configs = configs.iter().filter(|it| !it.0.contains(".throttled."));
    let mut lines: Vec<_> = configs.map(|(key, it)| format!("{key}={it}")).collect();
    let replicas = topic.partition(0).map(|it| it.replicas_to_be().len());
    lines.extend(replicas.map(|count| format!("{REPLICAS}{count}")));
    let epoch = topic.partitions.iter().map(|it| it.leader_epoch.0).max();
    lines.extend(epoch.map(|epoch| format!("{EPOCH}{epoch}")));
    let request = entry(&mirror.name, key(name), Some(lines.join("\n")));
    // The removal of a promoted topic retires its name, so the mirror's record comes after it.
    let mut records = ownership::forget(image, &mirror.name, topic_id);
    let mut mirror = mirror.clone();
    mirror.forget_retired(name);
    records.extend([
        RemoveTopicRecord { topic_id }.into(),
        mirror.into(),
        request,
    ]);
    Ok(records)
}
