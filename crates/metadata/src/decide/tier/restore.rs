//! Chooses the metadata for a checkpoint, and copies the metadata of a checkpoint into a new
//! cluster.
//!
//! A restore has several entries. Each depends only on the image and the backup, so another
//! controller can continue. The new logs are empty; their leaders fill them from the bucket.

use std::collections::BTreeMap;

use odradek_protocol::ErrorCode;
use uuid::Uuid;

use super::{
    MORE_NOTES, NOTES_MAX, add_note,
    configs::{DELETION_KEYS, RESTORE_HOLD},
    restored_mirrors,
};
pub use crate::completeness::TRANSACTIONS_TOPIC;
use crate::{
    decide::{
        Refusal,
        internal_topics::InternalTopic,
        placement::{Placer, first_state},
        producer_ids,
    },
    epoch_skip::EPOCHS_SKIPPED,
    features::{self, METADATA_VERSION},
    image::{ConfigResource, MetadataImage, Phase, ResourceKind, TopicImage, config_record},
    records::{FeatureLevelRecord, PartitionRecord, ProducerIdsRecord, Record, TopicRecord},
    tier_records::{BucketRecord, Progress, Restore, RestoredEnd},
};

/// An entry is complete when it has this many partitions.
const PARTITIONS_PER_ENTRY: usize = 5_000;

/// The content of a checkpoint, and the differences to the new cluster.
#[derive(Debug, Clone, Default)]
pub struct Backup {
    /// The metadata.
    pub image: MetadataImage,
    /// Whether the cluster backed up all its topics, and not only the closed tiered segments.
    pub is_complete: bool,
    /// Topic keys that decide about deletion, and whose defaults were different, with the old
    /// defaults.
    pub old_defaults: Vec<(String, String)>,
    /// The changes that make the partitions fit together.
    pub cut: Cut,
}

/// The consistent cut of a checkpoint.
#[derive(Debug, Clone, Default)]
pub struct Cut {
    /// The aborted transactions and the dropped offset commits of each partition.
    pub ends: BTreeMap<(Uuid, i32), RestoredEnd>,
    /// The checkpoint has everything from before this wall time; 0 if no such time is known.
    pub complete_ms: i64,
    /// Sentences for the report, the gravest first.
    pub notes: Vec<String>,
}

/// Whether restored topics keep the old default of `key`. It is only that of the old controller, so
/// it may keep records that the `new` default would delete, and never the other way round. The
/// file of a dedicated controller need not have the keys of logs, so its `delete` proves nothing.
pub fn keeps_old_default(
    key: &str,
    old: &str,
    new: &str,
    is_of_dedicated_controller: bool,
) -> bool {
    let limit = |text: &str| text.parse::<u64>().unwrap_or(u64::MAX);
    if key == "cleanup.policy" {
        old != new && !(is_of_dedicated_controller && old == "delete")
    } else {
        limit(new) < limit(old)
    }
}

/// Gives `image` the keys about deletion from the `newest` checkpoint, so that a return to an
/// earlier time keeps the later restore points as long as before. A hold that was shortened for an
/// earlier restore does not count for this one.
pub fn take_deletion_keys(image: &mut MetadataImage, newest: &MetadataImage) {
    let resource = ConfigResource::all_brokers();
    let values = newest.configs.of(&resource);
    for key in DELETION_KEYS {
        let value = values.get(key).filter(|_| key != RESTORE_HOLD);
        image.configs.set(&resource, key.into(), value.cloned());
    }
}

/// The records of a checkpoint. They lack the single brokers, whose settings may hold passwords.
pub fn checkpoint_records(image: &MetadataImage) -> Vec<Record> {
    let mut records = image.to_records();
    records.retain(|record| match record {
        Record::RegisterBroker(_) => false,
        Record::Config(config) => {
            config.resource_type != ResourceKind::Broker.code() || config.resource_name.is_empty()
        }
        _ => true,
    });
    records
}

/// The next entry of a restore. The last one ends the phase [`Phase::Restoring`].
pub fn next_entry(
    image: &MetadataImage,
    backup: &Backup,
    internal_topics: &[InternalTopic],
    random: Uuid,
) -> Result<Vec<Record>, Refusal> {
    let bucket = image.tier.bucket_record();
    let bucket = bucket.filter(|it| it.phase() == Phase::Restoring);
    let Some((report, bucket)) = bucket.and_then(|it| Some((it.restore.clone()?, it))) else {
        return Err(Refusal::new(
            ErrorCode::InvalidUpdateVersion,
            "No restore runs.",
        ));
    };
    let mut placer = Placer::new(image);
    let mut partitions = 0;
    let mut records = restored_mirrors::mirrors(image, &backup.image);
    for topic in topics(backup).filter(|topic| image.topic(&topic.name).is_none()) {
        let internal = internal_topics.iter().find(|it| it.name == &*topic.name);
        let factor = factor(topic).max(internal.map_or(0, |it| it.replicas));
        let factor = factor.min(image.brokers.len()) as i16;
        let racks = backup.image.leader_racks(topic);
        let placed = placer.place(&[], topic.partitions.len() as i32, factor, racks)?;
        let name = topic.name.to_string();
        let topic_id = topic.id;
        records.push(TopicRecord { name, topic_id }.into());
        records.extend(topic_configs(backup, topic));
        for ((index, old), brokers) in (0..).zip(&topic.partitions).zip(&placed) {
            let leader_epoch = old.leader_epoch.0.saturating_add(EPOCHS_SKIPPED);
            let new = first_state(image, topic_id, index, brokers, racks);
            let mut pointer = backup.image.tier.pointer_or_new(topic_id, index);
            let restore = report.number;
            let end = pointer.backup_end();
            // These losses take the committed offsets of groups back.
            let mut losses = old.losses.clone();
            losses.retain(|it| it.is_settled() && it.reuses_offsets() && it.epoch_start <= end);
            losses.retain(|_| internal.is_none());
            records.push(
                PartitionRecord {
                    leader_epoch,
                    losses,
                    ..new
                }
                .into(),
            );
            let cut = backup
                .cut
                .ends
                .get(&(topic_id, index))
                .cloned()
                .unwrap_or_default();
            pointer.restored_ends.push(RestoredEnd {
                restore,
                end,
                ..cut
            });
            pointer.progress = Progress::default();
            pointer.known_end = end;
            pointer.late_end = 0;
            super::origins::interrupt(&mut pointer);
            records.push(pointer.into());
        }
        records.extend(restored_mirrors::topic(&backup.image, topic_id));
        partitions += placed.len();
        if PARTITIONS_PER_ENTRY <= partitions {
            break;
        }
    }
    if records.is_empty() {
        return Ok(last_entry(image, backup, bucket, report, random));
    }
    Ok(records)
}

fn topics(backup: &Backup) -> impl Iterator<Item = &TopicImage> {
    let all = backup.image.topics.iter().map(|topic| &**topic);
    all.filter(|topic| &*topic.name != TRANSACTIONS_TOPIC)
}

fn factor(topic: &TopicImage) -> usize {
    topic.partition(0).map_or(1, |it| it.replicas_to_be().len())
}

/// A topic keeps its retention, even if the new brokers have other defaults.
fn topic_configs(backup: &Backup, topic: &TopicImage) -> Vec<Record> {
    let resource = ConfigResource::topic(&*topic.name);
    let own = backup.image.configs.of(&resource);
    let defaults = backup
        .old_defaults
        .iter()
        .map(|(key, value)| (&**key, &**value));
    let defaults = defaults.filter(|(key, _)| !own.contains_key(*key) && !topic.is_internal());
    let own = own.iter().map(|(key, value)| (&**key, &**value));
    // These lists name brokers of the old cluster.
    let own = own.filter(|(key, _)| !key.ends_with(".replication.throttled.replicas"));
    let all = own.chain(defaults);
    all.map(|(key, value)| config_record(&resource, key, Some(value)).into())
        .collect()
}

/// Everything but the topics. Users and settings that the new cluster has already stay.
fn last_entry(
    image: &MetadataImage,
    backup: &Backup,
    mut bucket: BucketRecord,
    mut report: Restore,
    random: Uuid,
) -> Vec<Record> {
    let mut records = backup.image.to_records();
    records.retain(|record| match record {
        Record::Config(config) => {
            let kind = ResourceKind::from_code(config.resource_type);
            kind.is_some_and(|kind| {
                let name = config.resource_name.as_str().into();
                let present = image.configs.of(&ConfigResource { kind, name });
                kind != ResourceKind::Topic && !present.contains_key(config.key.as_str())
            })
        }
        Record::ScramCredential(new) => image.scram.iter().all(|(user, ..)| user != new.user),
        Record::ScramDecoyKey(_) => image.scram.decoy_key().is_empty(),
        Record::AccessRule(_)
        | Record::ClientQuota(_)
        | Record::MirrorLedger(_)
        | Record::Tail(_) => true,
        _ => false,
    });
    let levels = features::KNOWN.into_iter().map(|(name, _)| name);
    records.extend(levels.filter(|name| *name != METADATA_VERSION).map(|name| {
        let level = backup.image.level_of(name).min(image.level_of(name));
        let name = name.to_owned();
        FeatureLevelRecord { name, level }.into()
    }));
    let next = producer_ids::first_after_restore(&backup.image, random);
    records.push(ProducerIdsRecord { next }.into());
    report.first_producer_id = next;
    report.topics = topics(backup).count() as i32;
    report.partitions = topics(backup).map(|it| it.partitions.len() as i32).sum();
    report.complete_ms = backup.cut.complete_ms;
    // The leaders need room for their notes about lost objects.
    let of_cut = &backup.cut.notes;
    let room = NOTES_MAX * 2 / 3;
    for note in of_cut.iter().take(room).chain(&notes(image, backup)) {
        add_note(&mut report, note);
    }
    if room < of_cut.len() {
        add_note(&mut report, MORE_NOTES);
    }
    let phase = if report.is_rehearsal {
        Phase::Rehearsal
    } else {
        Phase::Owner
    };
    bucket.first_tail = backup.image.tier.bucket().map_or(0, |it| it.first_tail);
    bucket.phase = phase as i8;
    bucket.restore = Some(report);
    bucket.revision += 1;
    records.push(bucket.into());
    records
}

/// Sentences about the things that the checkpoint lacks, or that the new cluster does differently.
pub fn notes(image: &MetadataImage, backup: &Backup) -> Vec<String> {
    let mut notes = Vec::new();
    if !backup.is_complete {
        let note = "The cluster had tier.backup.enable=false. Only its metadata and its tiered \
                    records came back, without the offsets of groups.";
        notes.push(note.to_owned());
    }
    for (key, value) in &backup.old_defaults {
        notes.push(format!(
            "The old brokers had another default for {key}. Topics without that key now set \
             {key}={value}."
        ));
    }
    notes.extend(restored_mirrors::notes(&backup.image));
    let brokers = image.brokers.len();
    let lowered = topics(backup).filter(|it| brokers < factor(it)).count();
    if 0 < lowered {
        notes.push(format!(
            "{lowered} topic(s) have fewer replicas than before, because there are only {brokers} \
             broker(s)."
        ));
    }
    for topic in topics(backup) {
        let name = &topic.name;
        let configs = backup.image.configs.of_topic(&topic.name);
        if configs
            .get("remote.log.copy.disable")
            .is_some_and(|it| &**it == "true")
        {
            notes.push(format!(
                "The topic {name} has remote.log.copy.disable=true. Only its tiered records came \
                 back."
            ));
        }
        for index in 0..topic.partitions.len() as i32 {
            let pointer = backup.image.tier.pointer_or_new(topic.id, index);
            let end = pointer.backup_end();
            let known_end = pointer.known_end;
            // The cut names the late partitions.
            if end < known_end && backup.is_complete && pointer.late_since_ms().is_none() {
                notes.push(format!(
                    "The backup of {name}-{index} ends at offset {end}, but the partition had \
                     reached {known_end} or more."
                ));
            }
        }
    }
    notes
}
