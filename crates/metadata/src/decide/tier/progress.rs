//! Each broker reports up to when the bucket has all records of the partitions that it leads.
//!
//! A healthy partition refers to the time of its leader's last report, so a report changes no
//! pointer. Before that time moves on, each partition that the report does not confirm gets its
//! old time into its pointer.
//!
//! **Invariant:** only a partition's leader moves its time forward, except while no record can be
//! written to it.

use std::collections::{BTreeMap, BTreeSet};

use odradek_protocol::{
    BrokerId,
    messages::alter_tier::{BrokerReport, PartitionProgress, ProgressReport},
};

use crate::{
    completeness::is_backed_up,
    image::{MetadataImage, PartitionImage, Phase},
    records::Record,
    tier_records::{BucketRecord, Pointer, Progress},
};

/// The most pointers in one entry. The next reports change the rest.
const POINTERS_MAX: usize = 5_000;

pub(super) fn report(
    image: &MetadataImage,
    mut bucket: BucketRecord,
    report: &ProgressReport,
) -> Vec<Record> {
    if bucket.phase() != Phase::Owner {
        return Vec::new();
    }
    let told = report.partitions.iter();
    let told: BTreeMap<_, _> = told.map(|it| ((it.topic_id, it.partition), it)).collect();
    let mut lowered = Vec::new();
    let mut raised = Vec::new();
    let new = Pointer::default();
    let mut named = BTreeSet::new();
    for topic in image.topics.iter() {
        let is_wanted = is_backed_up(image, topic);
        for (index, partition) in (0..).zip(&topic.partitions) {
            let pointer = image.tier.pointer(topic.id, index).map_or(&new, |it| it);
            let before = &pointer.progress;
            let told = told.get(&(topic.id, index));
            let told = told.filter(|it| it.end <= pointer.backup_end()).copied();
            let progress = if !is_wanted {
                with_time(before, None)
            } else if report.is_stopping {
                closed(before, partition, told.map(|_| report.broker.broker_id))
            } else {
                reported(before, partition, told, &report.broker, &bucket)
            };
            named.insert(before.broker_id);
            if progress != *before {
                let is_raised = progress.state == Progress::CURRENT
                    || matches!(before.state, Progress::BEHIND | Progress::UNKNOWN);
                let list = if is_raised { &mut raised } else { &mut lowered };
                let pointer = image.tier.pointer_or_new(topic.id, index);
                list.push(Record::from(Pointer {
                    progress,
                    ..pointer
                }));
            }
        }
    }
    if POINTERS_MAX < lowered.len() {
        lowered.truncate(POINTERS_MAX);
        return lowered;
    }
    let pointers = lowered.into_iter().chain(raised).take(POINTERS_MAX);
    if report.is_stopping {
        return pointers.collect();
    }
    bucket.reports.retain(|it| {
        let id = it.broker_id;
        let is_needed = named.contains(&id) || image.brokers.contains_key(&BrokerId(id));
        is_needed && id != report.broker.broker_id
    });
    bucket.reports.push(report.broker.clone());
    bucket.revision += 1;
    // The claim comes first, because it sets the revision that the others raise.
    [bucket.into()].into_iter().chain(pointers).collect()
}

fn reported(
    before: &Progress,
    partition: &PartitionImage,
    told: Option<&PartitionProgress>,
    report: &BrokerReport,
    bucket: &BucketRecord,
) -> Progress {
    let broker_id = report.broker_id;
    let leader_epoch = partition.leader_epoch.0;
    let leads = partition.leader == Some(BrokerId(broker_id));
    let is_same_epoch = before.leader_epoch == leader_epoch;
    let until = before.complete_until(bucket);
    let Some(told) = told.filter(|it| leads && it.leader_epoch == leader_epoch) else {
        return match before.state {
            Progress::CURRENT if before.broker_id != broker_id => before.clone(),
            Progress::CLOSED if is_same_epoch => before.clone(),
            _ => with_time(before, until),
        };
    };
    let current = Progress {
        state: Progress::CURRENT,
        complete_ms: 0,
        broker_id,
        leader_epoch,
        elected_ms: if is_same_epoch {
            before.elected_ms
        } else {
            told.complete_ms
        },
    };
    if told.complete_ms < report.time_ms {
        return with_time(&current, until.max(Some(told.complete_ms)));
    }
    current
}

/// `stopping` is a broker that stops, and whose whole log is in the bucket.
fn closed(before: &Progress, partition: &PartitionImage, stopping: Option<i32>) -> Progress {
    let last_leader = partition.last_known_leader.map(|it| it.0);
    if stopping != Some(before.broker_id) || stopping != last_leader {
        return before.clone();
    }
    Progress {
        state: Progress::CLOSED,
        leader_epoch: partition.leader_epoch.0,
        ..before.clone()
    }
}

/// The progress of a partition that gives up its objects.
pub(super) fn forgotten(progress: Progress) -> Progress {
    if progress.state == Progress::NEW {
        progress
    } else {
        with_time(&progress, None)
    }
}

/// The progress with a time of its own.
fn with_time(progress: &Progress, complete_ms: Option<i64>) -> Progress {
    Progress {
        state: complete_ms.map_or(Progress::UNKNOWN, |_| Progress::BEHIND),
        complete_ms: complete_ms.unwrap_or(0),
        ..progress.clone()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
#[path = "progress_tests.rs"]
mod tests;
