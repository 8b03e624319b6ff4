//! Restores one topic into the running cluster: creates it, and shows the progress of its
//! leaders.
//!
//! **Invariants:**
//! - The topic is new, and has a new id. No existing topic changes.
//! - A partition serves only after its backup reaches the end of its source. So no offset of the
//!   source is given out again, even if its record is lost.

use std::collections::BTreeMap;

use odradek_protocol::{
    ErrorCode,
    messages::topic_restore::{BackupTopic, NewRestore, RestoreProgress, UNTIL},
};
use uuid::Uuid;

use super::tier::{configs, holds, restore::Cut};
use crate::{
    decide::{
        Refusal,
        alter_configs::ConfigSchema,
        create_topics::{NewTopic, TopicRules, create_topics},
        zone_configs,
    },
    epoch_skip::EPOCHS_SKIPPED,
    image::{ConfigMap, MetadataImage, Phase, TopicImage},
    origin::Origin,
    records::Record,
    tier_records::{Hold, Pointer, RestoredEnd},
    topic_name,
};

const COPY_DISABLE: &str = "remote.log.copy.disable";

/// A topic in a restore point.
#[derive(Debug, Clone)]
pub struct Source {
    /// The generation of the restore point.
    pub generation: i32,
    /// The sequence of the restore point.
    pub checkpoint: i64,
    /// The time of the restore point, in milliseconds since 1970.
    pub time_ms: i64,
    /// Whether the cluster backed up all records, and not only the tiered ones.
    pub is_complete: bool,
    /// The metadata of the restore point.
    pub image: MetadataImage,
    /// The topic in that metadata.
    pub topic: TopicImage,
    /// The transactions that only some partitions of the topic have.
    pub cut: Cut,
    /// For a range of time: its first restore point, and the log start of each partition there.
    pub first: Option<(i64, Vec<i64>)>,
    /// The partitions of a deleted topic whose last leader has not finished their backup.
    pub unfinished: Vec<i32>,
    /// The bytes that each partition needs on a disk; empty if they are not known.
    pub local_bytes: Vec<u64>,
    /// The free bytes of the brokers that have told them.
    pub free_bytes: BTreeMap<i32, u64>,
}

/// The checks that need no restore point. Returns whether an equal request has started this
/// restore already.
pub fn check(image: &MetadataImage, request: &NewRestore) -> Result<bool, Refusal> {
    let NewRestore { name, source, .. } = request;
    let (code, message) = if topic_name::is_internal(name) || topic_name::is_internal(&source.name)
    {
        let message = "An internal topic comes back only with its whole cluster.";
        (ErrorCode::InvalidTopicException, message.to_owned())
    } else if let Some(topic) = image.topic(name) {
        let is_range = request.configs.iter().any(|it| it.name == UNTIL);
        if origins(image, topic)
            .any(|(_, it)| it.is_from(source) && is_range == (0 <= it.first_checkpoint))
        {
            return Ok(true);
        }
        let message = format!(
            "Topic '{name}' already exists, and a restore never overwrites a topic. Choose another \
             name. If a client has auto-created it, you can also stop that client and delete it."
        );
        (ErrorCode::TopicAlreadyExists, message)
    } else if image.tier.phase() != Some(Phase::Owner) {
        let message = "The restore of a topic needs a bucket (tier.url) that this cluster owns.";
        (ErrorCode::InvalidConfig, message.to_owned())
    } else {
        return Ok(false);
    };
    Err(Refusal::new(code, message))
}

/// The entry that creates the topic; empty if the request is repeated.
pub fn start(
    image: &MetadataImage,
    request: &NewRestore,
    source: &Source,
    schema: &dyn ConfigSchema,
    new_id: impl FnMut() -> Uuid,
) -> Result<Vec<Record>, Refusal> {
    if check(image, request)? {
        return Ok(Vec::new());
    }
    let old = &source.topic;
    let factor = old.partition(0).map_or(1, |it| it.replicas_to_be().len());
    let rules = TopicRules {
        default_partitions: old.partitions.len() as i32,
        default_replication_factor: factor.min(image.brokers.len()) as i16,
        schema,
    };
    let mut created =
        create_topics(image, &[new_topic(request, source)], rules, new_id).remove(0)?;
    check_overrides(image, &created.name, &created.configs, source)?;
    check_space(image, &created.records, source)?;
    let mut pointers = Vec::new();
    for record in &mut created.records {
        if let Record::Partition(new) = record {
            // The batches keep their epochs, and clients may remember later ones for this name.
            let epoch = old
                .partition(new.partition)
                .map_or(0, |it| it.leader_epoch.0);
            new.leader_epoch = epoch.saturating_add(EPOCHS_SKIPPED);
            let old = source.image.tier.pointer_or_new(old.id, new.partition);
            let origin = origin(image, request, source, &old);
            pointers.push(Record::from(Pointer {
                topic_id: created.id,
                partition: new.partition,
                is_tiered: old.is_tiered && configs::is_tiered(&created.configs),
                start: origin.start,
                end: origin.start,
                known_end: old.backup_end(),
                restored_ends: vec![restored_end(source, &old)],
                origin: Some(origin),
                ..Pointer::default()
            }));
        }
    }
    let hold = |checkpoint| Hold {
        topic_id: created.id,
        generation: source.generation,
        checkpoint,
        since_ms: 0,
    };
    let checkpoints = source
        .first
        .iter()
        .map(|it| it.0)
        .filter(|it| *it < source.checkpoint);
    let holds = holds::add_all(image, checkpoints.chain([source.checkpoint]).map(hold))?;
    Ok([vec![holds], created.records, pointers].concat())
}

/// Refuses a topic whose replicas would take the last tenth of a broker's free space, together
/// with those of the running restores.
fn check_space(image: &MetadataImage, created: &[Record], source: &Source) -> Result<(), Refusal> {
    let mut needed = BTreeMap::<i32, u64>::new();
    for record in created {
        let Record::Partition(new) = record else {
            continue;
        };
        for broker in &new.replicas {
            *needed.entry(*broker).or_default() +=
                source.local_bytes.get(new.partition as usize).unwrap_or(&0);
        }
    }
    let mut promised = BTreeMap::<i32, u64>::new();
    for topic in image.topics.iter() {
        for ((_, origin), state) in origins(image, topic).zip(&topic.partitions) {
            for broker in state.replicas.iter().filter(|_| !origin.is_done) {
                *promised.entry(broker.0).or_default() += origin.local_bytes.cast_unsigned();
            }
        }
    }
    for (broker, bytes) in needed {
        let promised = promised.get(&broker).copied().unwrap_or(0);
        let free = source
            .free_bytes
            .get(&broker)
            .map(|it| it.saturating_sub(promised));
        if let Some(free) = free.filter(|it| it / 10 * 9 < bytes) {
            let beside = if 0 < promised {
                " after the running restores"
            } else {
                ""
            };
            let bytes = bytes.div_ceil(1 << 20);
            let free = free >> 20;
            let message = format!(
                "The restored topic needs {bytes} MiB on broker {broker}, which has only {free} \
                 MiB free{beside}. Add disk space or delete records, and try again."
            );
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }
    }
    Ok(())
}

/// The copies have the original markers, so the aborts of earlier restores still apply. The number
/// of the restore stays 0, because it limits no group's offsets.
fn restored_end(source: &Source, old: &Pointer) -> RestoredEnd {
    let cut = source.cut.ends.get(&(old.topic_id, old.partition));
    let ends = old.restored_ends.iter().chain(cut);
    RestoredEnd {
        end: old.backup_end(),
        aborted: ends.flat_map(|it| it.aborted.clone()).collect(),
        ..RestoredEnd::default()
    }
}

/// The configs of the backup come back in any cluster, but those that the request changes must fit.
fn check_overrides(
    image: &MetadataImage,
    name: &str,
    wanted: &ConfigMap,
    source: &Source,
) -> Result<(), Refusal> {
    // The owner of a bucket can relay through it.
    let has_store = true;
    let old = source.image.configs.of_topic(&source.topic.name);
    for (key, value) in wanted {
        if old.get(key) != Some(value) {
            zone_configs::check_topic(image, name, key, value, has_store)?;
        }
    }
    Ok(())
}

fn new_topic(request: &NewRestore, source: &Source) -> NewTopic {
    let old = source.image.configs.of_topic(&source.topic.name);
    // Throttles name the old replicas, and the new topic must be in later backups.
    let is_kept = |key: &str| key != COPY_DISABLE && !key.ends_with(".throttled.replicas");
    let old = old.iter().filter(|(key, _)| is_kept(key));
    let old = old.map(|(key, value)| (key.to_string(), Some(value.to_string())));
    let new = request.configs.iter().filter(|it| it.name != UNTIL);
    let new = new.map(|it| (it.name.clone(), Some(it.value.clone())));
    NewTopic {
        name: request.name.clone(),
        partitions: -1,
        replication_factor: -1,
        configs: old.chain(new).collect(),
        ..NewTopic::default()
    }
}

/// A sentence about the records that the existing source has deleted since the restore point.
fn deleted_since(image: &MetadataImage, old: &Pointer) -> Option<String> {
    let end = old.backup_end();
    let start = image.tier.pointer(old.topic_id, old.partition)?.start;
    (end < start).then(|| {
        format!(
            "the offsets {end} to {} were written later, and are deleted in the original too. To \
             get them, restore with --until now",
            start - 1
        )
    })
}

fn origin(image: &MetadataImage, request: &NewRestore, source: &Source, old: &Pointer) -> Origin {
    let end = old.backup_end();
    let known_end = old.known_end.max(old.late_end);
    let configs = source.image.configs.of_topic(&source.topic.name);
    let is_disabled = configs.get(COPY_DISABLE).is_some_and(|it| &**it == "true");
    let loss = if is_disabled || !source.is_complete {
        Some(format!("its backup was disabled, and ends at offset {end}"))
    } else {
        (end < known_end).then(|| {
            format!("its backup ends at offset {end}, but it had reached {known_end} or more")
        })
    };
    let unfinished = source.unfinished.contains(&old.partition).then(|| {
        format!(
            "its backup was not finished at the deletion, so records from offset {end} on may \
             be missing"
        )
    });
    let deleted = deleted_since(image, old).filter(|_| source.first.is_none());
    let first = source.first.as_ref();
    let start = first.map(|it| it.1.get(old.partition as usize).copied().unwrap_or(0));
    Origin {
        local_bytes: source
            .local_bytes
            .get(old.partition as usize)
            .map_or(0, |it| it.cast_signed()),
        first_checkpoint: first.map_or(-1, |it| it.0),
        name: source.topic.name.to_string(),
        topic_id: source.topic.id,
        generation: source.generation,
        checkpoint: source.checkpoint,
        time_ms: source.time_ms,
        requested_ms: request.source.time_ms,
        start: start.map_or(old.start, |it| it.min(old.start)),
        end,
        last_epoch: old.backup_epoch(),
        losses: loss.or(unfinished).into_iter().chain(deleted).collect(),
        ..Origin::default()
    }
}

/// The restored partitions of a topic. Partitions that were added later have no origin.
pub fn origins<'a>(
    image: &'a MetadataImage,
    topic: &'a TopicImage,
) -> impl Iterator<Item = (&'a Pointer, &'a Origin)> {
    (0..topic.partitions.len() as i32).map_while(|index| {
        let pointer = image.tier.pointer(topic.id, index)?;
        Some((&**pointer, pointer.origin.as_ref()?))
    })
}

/// The state of the restore; `None` if the topic did not come from one.
pub fn progress(image: &MetadataImage, topic: &TopicImage) -> Option<RestoreProgress> {
    let (_, first) = origins(image, topic).next()?;
    let mut progress = RestoreProgress {
        name: topic.name.to_string(),
        topic_id: topic.id,
        source: BackupTopic {
            name: first.name.clone(),
            topic_id: first.topic_id,
            time_ms: first.time_ms,
            ..BackupTopic::default()
        },
        ..RestoreProgress::default()
    };
    for ((pointer, origin), state) in origins(image, topic).zip(&topic.partitions) {
        let named = |text: &str| format!("{}-{}: {text}", topic.name, pointer.partition);
        let copied_end = if origin.is_copied {
            origin.end
        } else {
            pointer.backup_end()
        };
        progress.source.partitions += 1;
        progress.source.offsets += origin.end - origin.start;
        progress.copied_offsets += copied_end - origin.start;
        progress
            .losses
            .extend(origin.losses.iter().map(|it| named(it)));
        if origin.is_done {
            progress.done_partitions += 1;
        } else if state.leader.is_none() {
            progress.problems.push(named("it has no leader"));
        } else if !origin.problem.is_empty() {
            progress.problems.push(named(&origin.problem));
        }
    }
    Some(progress)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
#[path = "topic_restore_tests.rs"]
mod tests;
