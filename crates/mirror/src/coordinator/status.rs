//! Computes the status of a mirror and of its topics: state, lag, problems and notes. [`stored`]
//! uses only our metadata. [`observed`] adds the current offsets of both clusters, and the results
//! of the background jobs.
//!
//! **Invariant:** a topic is in sync only if the observation shows our high watermark at the
//! source's in every partition, and recent rounds have copied its configs, its committed offsets
//! and the ACLs. A mirror is in sync only if all selected topics are.

use std::collections::BTreeMap;

use odradek_metadata::{
    decide::mirror::{
        ledger::{ACL, QUOTA},
        ownership::{has_role, of_pair, of_topic},
    },
    mirror::{PromotionMode, TopicState, ownership::Role},
};
use odradek_protocol::messages::mirror::{
    MirrorPartitionStatus, MirrorProblem, MirrorSpec, MirrorStatus, MirrorTopicStatus,
    OpenTransaction, promotion, state,
};
use tokio::time::Instant;

use super::{
    discovery::{TopicAction, topic_action},
    findings::{Findings, condense, problem},
    lag::Lags,
    observation::{
        FAILED, HIDDEN, LATE_WRITES, Observation, Partition, RECREATED, SourceTopic, StoredMirror,
        Topic, UNFENCED,
    },
    recopy::is_unused,
};
use crate::Selection;

/// The status from the metadata alone, without a request to the source or to our leaders.
pub fn stored(stored: &StoredMirror) -> MirrorStatus {
    let topics = stored
        .topics()
        .into_iter()
        .map(|it| stored_topic(stored, it));
    let mut status = summary(stored, topics.collect());
    if status.state == state::IDLE {
        status.state = state::UNKNOWN;
    }
    status
}

/// The full status. `began` is the time at which the observation began.
pub fn observed(
    observation: &Observation,
    findings: &[&Findings],
    lags: &Lags,
    began: Instant,
) -> MirrorStatus {
    let mut topics = observed_topics(observation, lags, began);
    for (name, problems) in findings.iter().flat_map(|it| &it.topic_problems) {
        if problems.iter().any(|it| it.reason == HIDDEN) {
            topics.entry(name).or_insert_with(|| MirrorTopicStatus {
                name: name.clone(),
                state: state::SKIPPED,
                ..Default::default()
            });
        }
    }
    let recent: Vec<_> = findings
        .iter()
        .filter(|it| it.valid_until.is_none_or(|it| began <= it))
        .collect();
    let settings = &observation.stored.mirror.settings;
    let has_access =
        !(settings.copies_acls || settings.copies_quotas) || recent.iter().any(|it| it.with_access);
    for status in topics.values_mut() {
        add_findings(status, findings);
        if observation.source.is_err() && awaits_reversal(&observation.stored, status) {
            status.state = state::UNKNOWN;
        }
        let has_offsets = recent
            .iter()
            .any(|it| it.with_offsets.contains(&status.topic_id));
        if status.state == state::IN_SYNC
            && !(has_offsets && has_access && status.problems.is_empty())
        {
            status.state = state::COPYING;
        }
    }
    let mut status = summary(&observation.stored, topics.into_values().collect());
    status.groups = findings.iter().map(|it| it.groups as i32).sum();
    status.notes = findings.iter().flat_map(|it| it.notes.clone()).collect();
    match &observation.source {
        Ok(_) => status.problems = findings.iter().flat_map(|it| it.problems.clone()).collect(),
        Err(error) => add_outage(&mut status, error),
    }
    status.problems.dedup();
    status.problems.extend(left_behind(&observation.stored));
    if observation.source.is_ok()
        && observation.stored.has_copies()
        && recent.len() < findings.len()
    {
        let message = "configs, ACLs or group offsets have not been copied for minutes; check the \
                       speed and the quotas of the source";
        status.problems.push(problem("SyncIsLate", message));
    }
    status.notes.extend(skipped_offsets(&observation.stored));
    status.notes.extend(yielding(&observation.stored));
    status.notes.extend(unselected_copies(&observation.stored));
    if status.state == state::IDLE && status.source_cluster_id.is_empty() {
        status.state = state::UNKNOWN;
    } else if status.state == state::IDLE {
        let note =
            "no topic of the source matches the patterns, or the mirror's user may read none";
        status.notes.push(note.to_owned());
    }
    status
}

/// A problem if the source has taken over a topic that no mirror of it selects. That topic stays
/// read-only and outdated here.
fn left_behind(stored: &StoredMirror) -> Option<MirrorProblem> {
    let image = &stored.image;
    let source = &stored.mirror.source_cluster_id;
    let siblings = image
        .mirrors
        .iter()
        .filter(|it| it.source_cluster_id == *source);
    let selections: Vec<_> = siblings
        .filter_map(|it| Selection::new(&it.settings.topics, &it.settings.excluded_topics).ok())
        .collect();
    let fenced = image.mirrors.topics();
    let fenced = fenced.filter(|it| it.state == TopicState::Fenced && it.fenced_by == *source);
    let mut names = fenced.filter_map(|it| Some(&image.topic_by_id(it.topic_id)?.name));
    let name = names.find(|name| !selections.iter().any(|it| it.copies_topic(name)))?;
    let message = format!(
        "the source has taken over the topic {name}, which no mirror copies back; add it with \
         `odradek mirror alter --topics`, or delete it here"
    );
    Some(problem("FencedTopicNotSelected", message))
}

/// Whether another cluster has taken this topic over, so that it must become a copy again. An
/// outage then is no end of a migration. A source that was rebuilt has another cluster id.
fn awaits_reversal(stored: &StoredMirror, topic: &MirrorTopicStatus) -> bool {
    let record = stored.image.mirrors.topic(topic.topic_id);
    record.is_some_and(|it| it.state == TopicState::Fenced)
}

fn observed_topics<'a>(
    observation: &'a Observation,
    lags: &Lags,
    began: Instant,
) -> BTreeMap<&'a str, MirrorTopicStatus> {
    let mut topics = BTreeMap::new();
    for topic in observation.stored.topics() {
        let mut status = stored_topic(&observation.stored, topic);
        for (shown, partition) in status
            .partitions
            .iter_mut()
            .zip(observation.partitions(topic))
        {
            shown.end_offset = partition.local.map_or(-1, |it| it.high_watermark);
            shown.source_end_offset = partition.source_end().unwrap_or(-1);
        }
        if topic.is_copy() {
            add_progress(&mut status, observation, topic);
            status.lag_ms = lags
                .of(topic.image.id, began)
                .map_or(-1, |it| it.as_millis() as i64);
        }
        topics.insert(topic.name(), status);
    }
    for (name, source) in observation.source.iter().flatten() {
        let local = observation.stored.image.topic(name);
        let status = topics
            .entry(name.as_str())
            .or_insert_with(|| MirrorTopicStatus {
                name: name.clone(),
                topic_id: local.map_or_default(|it| it.id),
                source_topic_id: source.id,
                ..MirrorTopicStatus::default()
            });
        add_topic_action(status, &observation.stored, source);
    }
    topics
}

/// The number of offsets that the source has got since a planned promotion.
pub fn late_offsets(topic: &MirrorTopicStatus) -> i64 {
    if topic.state != state::PROMOTED || topic.promotion == promotion::FORCED {
        return 0;
    }
    topic.partitions.iter().map(only_in_source).sum()
}

fn yielding(stored: &StoredMirror) -> Option<String> {
    let mut topics = stored.topics().into_iter();
    let topic = topics.find(|it| has_role(&stored.image, it.image.id, Role::Yielding))?;
    Some(format!(
        "the source has yet to read the last commits and ACLs of {}; if this lasts, check its \
         mirror",
        topic.name()
    ))
}

/// A note on the copies that a change of the patterns has left in the mirror.
fn unselected_copies(stored: &StoredMirror) -> Option<String> {
    let selection = stored.selection().ok()?;
    let mut topics = stored.topics();
    topics.retain(|it| it.is_copy() && !selection.copies_topic(it.name()));
    let count = topics.len();
    let first = topics.first()?.name();
    Some(format!(
        "{count} topic(s), such as {first}, no longer match the patterns, but are still copied, \
         and `promote --all-topics` includes them; delete them here to end that"
    ))
}

/// A note on the records that clients have deleted in the source before they were copied.
fn skipped_offsets(stored: &StoredMirror) -> Option<String> {
    let skipped = stored.topics().into_iter().flat_map(|topic| {
        let partitions = stored.image.mirrors.partitions(topic.image.id);
        partitions.filter_map(move |it| {
            let name = topic.name();
            let offsets = it.skipped.as_ref()?;
            let partition = it.partition;
            let first = offsets.start;
            let last = offsets.end - 1;
            let message = format!(
                "{name}-{partition} never had the offsets {first} to {last}: DeleteRecords removed \
                 them in the source before they were copied"
            );
            Some(problem("Skipped", message))
        })
    });
    condense(skipped).pop().map(|it| it.message)
}

fn only_in_source(partition: &MirrorPartitionStatus) -> i64 {
    (partition.source_end_offset - partition.promoted_offset.max(0)).max(0)
}

fn stored_topic(stored: &StoredMirror, topic: Topic<'_>) -> MirrorTopicStatus {
    let mirrors = &stored.image.mirrors;
    let id = topic.image.id;
    let failures = (0..topic.image.partitions.len() as i32).filter_map(|index| {
        let cause = stored.failure(topic, index).filter(|_| topic.is_copy())?;
        Some(problem(FAILED, format!("partition {index}: {cause}")))
    });
    let problems = condense(failures);
    let partitions = (0..topic.image.partitions.len() as i32).map(|partition| {
        let promoted = mirrors.promoted(id, partition).filter(|_| !topic.is_copy());
        let aborted = promoted
            .iter()
            .flat_map(|it| &it.aborted)
            .map(|it| OpenTransaction {
                producer_id: it.producer_id,
                first_offset: it.first_offset,
            });
        MirrorPartitionStatus {
            partition,
            promoted_offset: promoted.map_or(-1, |it| it.end),
            promoted_source_offset: promoted.map_or(-1, |it| it.source_end),
            diverged_offset: promoted.map_or(-1, |it| it.diverged_at),
            aborted: aborted.collect(),
            ..MirrorPartitionStatus::default()
        }
    });
    let ownership = of_topic(&stored.image, id).unwrap_or_default();
    let mut indexes = 0..topic.image.partitions.len() as i32;
    MirrorTopicStatus {
        term: ownership.term,
        role: ownership.role.number(),
        has_seen_source: indexes.all(|it| {
            mirrors
                .promoted(id, it)
                .is_some_and(|it| 0 <= it.source_epoch)
        }),
        name: topic.name().to_owned(),
        topic_id: id,
        source_topic_id: topic.record.source_topic_id,
        state: match topic.record.state {
            TopicState::Writable | TopicState::Fenced => state::PROMOTED,
            TopicState::Draining => state::PROMOTING,
            TopicState::Copying if !problems.is_empty() => state::FAILED,
            TopicState::Copying if stored.mirror.is_paused => state::PAUSED,
            TopicState::Copying => state::UNKNOWN,
        },
        promotion: match topic.record.promotion.as_ref().map(|it| it.mode) {
            None => promotion::NONE,
            Some(PromotionMode::Confirmed) => promotion::CONFIRMED,
            Some(PromotionMode::Fenced) => promotion::FENCED,
            Some(PromotionMode::Forced) => promotion::FORCED,
        },
        is_fenced: topic.record.fences_source,
        problems,
        partitions: partitions.collect(),
        ..MirrorTopicStatus::default()
    }
}

fn add_progress(status: &mut MirrorTopicStatus, observation: &Observation, topic: Topic<'_>) {
    let source = match observation.source_topic(topic) {
        Ok(source) => source,
        // An outage is a problem of the mirror, not of each topic.
        Err(_) if observation.source.is_err() => return,
        Err(problem) => {
            if problem.reason == RECREATED && status.state == state::UNKNOWN {
                status.state = state::FAILED;
            }
            status.problems.push(problem);
            return;
        }
    };
    let partitions = observation.partitions(topic);
    // A promotion changes the leader epochs, and reports an unresponsive leader as a blocker.
    let is_promoting = status.state == state::PROMOTING;
    let silent = partitions
        .iter()
        .filter_map(Partition::unresponsive_leader)
        .filter(|_| !is_promoting);
    status.problems = condense(partitions.iter().filter_map(Partition::fault).chain(silent));
    let added = source.partitions.iter().skip(partitions.len());
    let lags = partitions.iter().map(|it| it.lag().filter(|lag| 0 <= *lag));
    let Some(lag) = lags
        .chain(added.map(|it| it.high_watermark))
        .sum::<Option<i64>>()
    else {
        return;
    };
    status.lag = lag;
    let is_in_sync = lag == 0
        && status.problems.is_empty()
        && source.partitions.len() == partitions.len()
        && partitions.iter().all(Partition::is_verified);
    if status.state == state::UNKNOWN {
        status.state = if is_in_sync {
            state::IN_SYNC
        } else {
            state::COPYING
        };
    }
}

fn add_topic_action(status: &mut MirrorTopicStatus, stored: &StoredMirror, source: &SourceTopic) {
    match topic_action(stored, &status.name, source) {
        TopicAction::Follow => {}
        TopicAction::Create | TopicAction::Reverse(_) if stored.mirror.is_paused => {
            status.state = state::PAUSED;
        }
        TopicAction::Create | TopicAction::Reverse(_) => status.state = state::UNKNOWN,
        TopicAction::Replaced
            if stored
                .topic(&status.name)
                .is_some_and(|it| !it.is_from(source)) =>
        {
            if status.promotion == promotion::FORCED && source.is_odradek {
                let message = "the source has a new topic with this name; after a drill, delete \
                               the topic here, and after a failover, delete it in the source";
                status.problems.push(problem(RECREATED, message));
            } else if source.is_used() {
                let message = "the source has a new topic with this name, and none of its records \
                               is here; stop its producers, and read them there with a consumer";
                status.problems.push(problem(RECREATED, message));
            }
        }
        TopicAction::Replaced => {
            let added = (0..).zip(&source.partitions).skip(status.partitions.len());
            status
                .partitions
                .extend(added.map(|(partition, it)| MirrorPartitionStatus {
                    partition,
                    source_end_offset: it.high_watermark.unwrap_or(-1),
                    ..MirrorPartitionStatus::default()
                }));
            status.problems.extend(late_writes(status));
            let is_writable = stored.image.mirrors.state(status.topic_id) == TopicState::Writable;
            let is_forced = status.promotion == promotion::FORCED && !status.is_fenced;
            // No mirror can make a Kafka source read-only after a failover.
            if is_writable && is_forced && (source.is_odradek || is_unused(status)) {
                let message = "it was promoted by force, and the source still accepts writes; \
                               after a drill, use `odradek mirror recopy` here; after a failover, \
                               use it in the source, or delete the topic there";
                status.problems.push(problem(UNFENCED, message));
            }
        }
        TopicAction::Outgoing => {
            let is_fenced = stored.image.mirrors.state(status.topic_id) == TopicState::Fenced;
            if is_fenced || status.state != state::PROMOTED {
                status.state = state::OUTGOING;
            }
            // The source's newer records are copies of ours, not late writes.
            for partition in &mut status.partitions {
                partition.source_end_offset =
                    partition.source_end_offset.min(partition.promoted_offset);
            }
        }
        TopicAction::Skip(problem) => {
            status.state = state::SKIPPED;
            status.problems.push(problem);
        }
    }
}

/// The records that a forced promotion has knowingly left behind are losses, not late writes.
fn late_writes(status: &MirrorTopicStatus) -> Vec<MirrorProblem> {
    let late = status
        .partitions
        .iter()
        .filter(|it| 0 < only_in_source(it) && it.promoted_source_offset < it.source_end_offset);
    condense(late.map(|it| {
        let (first, last) = (it.promoted_offset.max(0), it.source_end_offset - 1);
        let message = format!(
            "partition {}: offsets {first} to {last} are only in the source; stop the producers \
             that still write there, and save the records with `odradek mirror export`",
            it.partition
        );
        problem(LATE_WRITES, message)
    }))
}

fn add_findings(status: &mut MirrorTopicStatus, findings: &[&Findings]) {
    for found in findings {
        if let Some(problems) = found.topic_problems.get(&status.name) {
            status.problems.extend_from_slice(problems);
        }
        if let Some(blockers) = found.blockers.get(&status.name)
            && status.state == state::PROMOTING
        {
            let new = blockers.iter().filter(|it| !status.blockers.contains(it));
            let mut new = new.cloned().collect();
            status.blockers.append(&mut new);
        }
    }
    let is_lasting =
        |it: &MirrorProblem| ["NotAuthorized", "Refused"].contains(&it.reason.as_str());
    if status.topic_id.is_nil() && status.problems.iter().any(is_lasting) {
        status.state = state::SKIPPED;
    }
}

fn add_outage(status: &mut MirrorStatus, error: &MirrorProblem) {
    if status.state == state::PROMOTED {
        // The source is shut down at the end of every migration.
        status.notes.push(format!(
            "later writes to the source are not seen: {}",
            error.message
        ));
        return;
    }
    if status.state == state::IDLE {
        status.state = state::UNKNOWN;
    }
    status.problems.push(error.clone());
}

fn summary(stored: &StoredMirror, mut topics: Vec<MirrorTopicStatus>) -> MirrorStatus {
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    let mirror = &stored.mirror;
    let settings = stored.mirror.settings.clone();
    let copied = |prefix: &str| {
        let ledger = stored.image.mirrors.ledger(&mirror.name);
        ledger.filter(|(key, _)| key.starts_with(prefix)).count() as i32
    };
    let without_lag = [state::PROMOTED, state::SKIPPED, state::OUTGOING];
    let copies = || topics.iter().filter(|it| !without_lag.contains(&it.state));
    let lag = copies()
        .map(|it| it.lag)
        .reduce(|a, b| if a.min(b) < 0 { -1 } else { a + b });
    let lag_ms = copies()
        .map(|it| it.lag_ms)
        .reduce(|a, b| if a.min(b) < 0 { -1 } else { a.max(b) });
    let pair = of_pair(&stored.image, mirror);
    MirrorStatus {
        term: pair.map_or(0, |it| it.term),
        is_owner: pair.is_some_and(|it| it.is_ours),
        name: mirror.name.clone(),
        spec: MirrorSpec {
            bootstrap_servers: settings.bootstrap_servers,
            topics: settings.topics,
            excluded_topics: settings.excluded_topics,
            groups: settings.groups,
            acls: settings.copies_acls,
            quotas: settings.copies_quotas,
            excluded_principals: settings.excluded_principals,
            bytes_per_second: settings.bytes_per_second,
            owner: settings.owner,
        },
        source_cluster_id: mirror.source_cluster_id.clone(),
        is_paused: mirror.is_paused,
        state: if mirror.is_paused {
            state::PAUSED
        } else {
            worst_state(&topics)
        },
        lag: lag.unwrap_or(-1),
        lag_ms: lag_ms.unwrap_or(-1),
        acls: copied(ACL),
        quotas: copied(QUOTA),
        topics,
        ..MirrorStatus::default()
    }
}

fn worst_state(topics: &[MirrorTopicStatus]) -> i8 {
    let worst_first = [
        state::FAILED,
        state::PROMOTING,
        state::UNKNOWN,
        state::COPYING,
        state::SKIPPED,
        state::IN_SYNC,
        state::PROMOTED,
        state::OUTGOING,
    ];
    let worst = worst_first
        .into_iter()
        .find(|state| topics.iter().any(|it| it.state == *state));
    worst.unwrap_or(state::IDLE)
}
