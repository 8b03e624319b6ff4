//! Makes an [`Observation`]: asks our leaders, and then the source.
//!
//! In that order, a copy is ahead of the source only if the source has lost records. Each request
//! ends after a short silence, and a silent broker leaves only its own partitions unknown.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use odradek_connection::Connection;
use odradek_metadata::TopicImage;
use odradek_protocol::ErrorCode;
use odradek_protocol::messages::{
    broker_document::MIRROR_PROGRESS,
    list_offsets::{LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
    metadata::{MetadataResponse, MetadataResponseTopic},
    mirror::{MirrorProblem, state},
    offset_for_leader_epoch::{
        OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
    },
};
use tokio::time::{sleep, timeout};

use super::{
    context::Context,
    discovery::{TopicAction, fate},
    findings::problem,
    observation::{
        Observation, Reports, SourcePartition, SourceTopic, SourceTopics, Stored, Topic,
    },
};
use crate::mirror::source::{Source, mirrors_of};

const METADATA_TIME_MAX: Duration = Duration::from_secs(3);
const LEADER_TIME_MAX: Duration = Duration::from_secs(2);

/// Under load some records are always on their way. A status waits this long for them.
const CATCH_UP_TIME_MAX: Duration = Duration::from_millis(300);
const CATCH_UP_PAUSE: Duration = Duration::from_millis(50);

/// The partitions of one source broker: by topic, each number with its leader epoch.
type Led = BTreeMap<String, Vec<(i32, i32)>>;

/// By topic: each partition's number with an offset.
type Offsets = Vec<(String, Vec<(i32, i64)>)>;

#[derive(Debug, Clone, Copy)]
enum End {
    HighWatermark,
    Log,
}

/// Looks at all topics.
pub(super) async fn for_status(ctx: &Context, stored: Stored) -> Observation {
    let mut seen = Box::pin(observe(ctx, &stored, None)).await;
    if !stored.mirror.is_paused {
        let _ = timeout(
            ctx.source(&stored).patience(CATCH_UP_TIME_MAX),
            catch_up(ctx, &mut seen),
        )
        .await;
    }
    seen
}

/// Looks at these topics, with the source's log ends.
pub(super) async fn for_promotion(
    ctx: &Context,
    stored: &Stored,
    topics: &[Topic<'_>],
) -> Observation {
    let mut seen = Box::pin(observe(ctx, stored, Some(topics))).await;
    if let Ok(found) = &mut seen.source
        && !topics.iter().any(|it| it.record.is_forced())
    {
        let source = ctx.source(stored);
        let marked = in_time(&source, stored, mark_copies(&source, stored, found)).await;
        add_ends(&source, found, End::Log).await;
        if let Err(problem) = marked {
            seen.source = Err(problem);
        }
    }
    seen
}

/// The selected topics of the source. Only those whose names are taken here have their ends.
pub(super) async fn for_sync(
    source: &Source,
    stored: &Stored,
) -> Result<SourceTopics, MirrorProblem> {
    let mut topics = list_topics(source, stored, None).await?;
    add_copies(source, stored, &mut topics).await?;
    let is_taken = |name: &String, topic: &mut SourceTopic| {
        topic.is_odradek && matches!(fate(stored, name, topic), TopicAction::Skip(_))
    };
    let mut taken = topics.extract_if(.., is_taken).collect();
    add_ends(source, &mut taken, End::HighWatermark).await;
    topics.append(&mut taken);
    Ok(topics)
}

/// These topics, or else all that the mirror selects or already has.
pub(super) async fn list_topics(
    source: &Source,
    stored: &Stored,
    only: Option<&[Topic<'_>]>,
) -> Result<SourceTopics, MirrorProblem> {
    selected(stored, source.metadata(only.map(names).as_deref()).await?)
}

pub(super) fn names(topics: &[Topic<'_>]) -> Vec<String> {
    topics.iter().map(|it| it.name().to_owned()).collect()
}

pub(super) fn selected(
    stored: &Stored,
    response: MetadataResponse,
) -> Result<SourceTopics, MirrorProblem> {
    // Until the controller has accepted the source, it may be this very cluster.
    if stored.mirror.source_cluster_id.is_empty() {
        return Ok(SourceTopics::new());
    }
    let selection = stored.selection()?;
    let topics = response.topics.into_iter().filter_map(|mut topic| {
        let name = topic.name.take().filter(|_| !topic.is_internal)?;
        if stored.topic(&name).is_some() {
            return Some((name, source_topic(topic)?));
        }
        // A topic that the source cannot describe now must not look as if it needed no copy.
        let is_wanted =
            selection.copies_topic(&name) && topic.error_code != ErrorCode::UnknownTopicOrPartition;
        is_wanted.then(|| (name, source_topic(topic).unwrap_or_default()))
    });
    Ok(topics.collect())
}

/// `None` unless the source lists all partitions.
fn source_topic(mut topic: MetadataResponseTopic) -> Option<SourceTopic> {
    topic.partitions.sort_by_key(|it| it.partition_index);
    let partitions = (0..).zip(&topic.partitions).map(|(index, it)| {
        (it.partition_index == index).then(|| SourcePartition {
            leader: it.leader_id,
            leader_epoch: it.leader_epoch,
            is_isr_full: it.replica_nodes.len() <= it.isr_nodes.len(),
            ..SourcePartition::default()
        })
    });
    Some(SourceTopic {
        id: topic.topic_id,
        // A partition that is being reassigned has more replicas.
        replication_factor: topic
            .partitions
            .iter()
            .map(|it| it.replica_nodes.len())
            .min()? as i16,
        partitions: partitions.collect::<Option<_>>()?,
        ..SourceTopic::default()
    })
}

async fn observe(ctx: &Context, stored: &Stored, only: Option<&[Topic<'_>]>) -> Observation {
    let reports = ask_leaders(ctx, &only.map_or_else(|| stored.topics(), <[_]>::to_vec)).await;
    let source = ctx.source(stored);
    let found = async {
        let listed = list_topics(&source, stored, only);
        let mut topics = in_time(&source, stored, listed).await?;
        add_ends(&source, &mut topics, End::HighWatermark).await;
        // This comes last, or records that the source has copied from us could look like its own.
        in_time(&source, stored, add_copies(&source, stored, &mut topics)).await?;
        Ok(topics)
    };
    Observation {
        source: found.await,
        stored: stored.clone(),
        reports,
        asked_again: BTreeSet::new(),
    }
}

async fn in_time<T>(
    source: &Source,
    stored: &Stored,
    request: impl Future<Output = Result<T, MirrorProblem>>,
) -> Result<T, MirrorProblem> {
    source
        .unless_silent(None, METADATA_TIME_MAX, request)
        .await
        .ok_or_else(|| {
            let message = format!(
                "{} has not answered within {METADATA_TIME_MAX:?}; check that the source runs, and \
             that all brokers here reach it",
                stored.mirror.settings.bootstrap_servers
            );
            problem("SourceUnreachable", message)
        })?
}

async fn ask_leaders(ctx: &Context, topics: &[Topic<'_>]) -> Reports {
    let topics: Vec<_> = topics.iter().map(|it| it.image).collect();
    reports_of(ctx, MIRROR_PROGRESS, &topics).await
}

/// Asks the leaders of these topics for a document of this `kind`.
pub(super) async fn reports_of(ctx: &Context, kind: i8, topics: &[&TopicImage]) -> Reports {
    let partitions = topics.iter().flat_map(|it| &it.partitions);
    let leaders: BTreeSet<_> = partitions.filter_map(|it| it.leader).collect();
    let asked = leaders.into_iter().map(|leader| async move {
        if leader == ctx.peers.me {
            return Some(ctx.parts.fetchers.reports(kind, &ctx.name));
        }
        let answer = timeout(LEADER_TIME_MAX, ctx.peers.ask(leader, kind, &ctx.name));
        Some(answer.await.ok()??.progress)
    });
    let mut reports: Vec<_> = join_all(asked)
        .await
        .into_iter()
        .flatten()
        .flatten()
        .collect();
    // A deposed leader may still report, and the later epoch must win.
    reports.sort_by_key(|it| it.leader_epoch);
    reports
        .into_iter()
        .map(|it| ((it.topic_id, it.partition), it))
        .collect()
}

/// Asks again for the partitions that are behind, until there is none. Cancellation safe.
async fn catch_up(ctx: &Context, seen: &mut Observation) {
    let stored = seen.stored.clone();
    let mut topics = stored.topics();
    topics.retain(|it| it.is_copy());
    loop {
        let mut behind = Vec::new();
        for topic in &topics {
            let mut partitions = seen.partitions(*topic);
            partitions.retain(|it| Some(0) < it.lag() && it.fault().is_none());
            behind.extend(partitions.iter().map(|it| (topic.image.id, it.index)));
        }
        if behind.is_empty() {
            return;
        }
        sleep(CATCH_UP_PAUSE).await;
        let mut reports = ask_leaders(ctx, &topics).await;
        seen.reports
            .extend(behind.iter().filter_map(|it| reports.remove_entry(it)));
        seen.asked_again.extend(behind);
    }
}

/// Skips the request in the usual case, in which we copy all topics.
async fn add_copies(
    source: &Source,
    stored: &Stored,
    topics: &mut SourceTopics,
) -> Result<(), MirrorProblem> {
    if topics
        .keys()
        .all(|name| stored.topic(name).is_some_and(Topic::is_copy))
    {
        return Ok(());
    }
    mark_copies(source, stored, topics).await
}

/// Marks the topics that the source has from its own mirrors.
async fn mark_copies(
    source: &Source,
    stored: &Stored,
    topics: &mut SourceTopics,
) -> Result<(), MirrorProblem> {
    let answer = mirrors_of(&source.any().await?).await?;
    for topic in topics.values_mut() {
        topic.is_odradek = answer.is_some();
    }
    for mirror in answer.unwrap_or_default().mirrors {
        let is_ours = stored.image.cluster_id.as_deref() == Some(&mirror.source_cluster_id);
        let spec = is_ours.then(|| Arc::new(mirror.spec));
        for topic in topics.values_mut().filter(|it| it.peer.is_none()) {
            topic.peer.clone_from(&spec);
        }
        for copy in mirror.topics {
            if let Some(topic) = topics
                .get_mut(&copy.name)
                .filter(|it| it.id == copy.topic_id)
            {
                topic.is_mirrored = copy.state != state::PROMOTED;
                topic.as_copy = is_ours.then_some(copy);
                topic.peer = spec.clone().or_else(|| topic.peer.take());
            }
        }
    }
    Ok(())
}

async fn add_ends(source: &Source, topics: &mut SourceTopics, end: End) {
    let mut by_leader = BTreeMap::<i32, Led>::new();
    for (name, topic) in &*topics {
        for (index, it) in (0..)
            .zip(&topic.partitions)
            .filter(|(_, it)| 0 <= it.leader)
        {
            let led = by_leader.entry(it.leader).or_default();
            led.entry(name.clone())
                .or_default()
                .push((index, it.leader_epoch));
        }
    }
    let asked = by_leader.into_iter().map(|(leader, led)| {
        source.unless_silent(Some(leader), LEADER_TIME_MAX, async move {
            let connection = source.broker(leader).await.ok()?;
            match end {
                End::HighWatermark => high_watermarks(source, &connection, led).await,
                End::Log => log_ends(source, &connection, led).await,
            }
        })
    });
    for (name, offsets) in join_all(asked)
        .await
        .into_iter()
        .flatten()
        .flatten()
        .flatten()
    {
        for (index, offset) in offsets {
            let topic = topics.get_mut(&name);
            match (
                topic.and_then(|it| it.partitions.get_mut(index as usize)),
                end,
            ) {
                (Some(partition), End::HighWatermark) => partition.high_watermark = Some(offset),
                (Some(partition), End::Log) => partition.log_end = Some(offset),
                (None, _) => {}
            }
        }
    }
}

async fn high_watermarks(source: &Source, leader: &Connection, led: Led) -> Option<Offsets> {
    let partition = |(partition_index, current_leader_epoch)| ListOffsetsPartition {
        partition_index,
        current_leader_epoch,
        timestamp: LATEST_TIMESTAMP,
    };
    let topics = led.into_iter().map(|(name, partitions)| ListOffsetsTopic {
        name,
        partitions: partitions.into_iter().map(partition).collect(),
    });
    let request = ListOffsetsRequest {
        topics: topics.collect(),
        ..ListOffsetsRequest::default()
    };
    let topics = leader
        .call(&request)
        .await
        .ok()?
        .topics
        .into_iter()
        .map(|topic| {
            let known = topic
                .partitions
                .iter()
                .filter(|it| source.accepts(it.error_code) && 0 <= it.offset);
            (
                topic.name,
                known.map(|it| (it.partition_index, it.offset)).collect(),
            )
        });
    Some(topics.collect())
}

/// The current epoch ends at the log end. That is a client's only way to see records which are
/// acknowledged with `acks=1`, but not yet committed.
async fn log_ends(source: &Source, leader: &Connection, led: Led) -> Option<Offsets> {
    let partition = |(partition, leader_epoch)| OffsetForLeaderPartition {
        partition,
        current_leader_epoch: leader_epoch,
        leader_epoch,
    };
    let topics = led
        .into_iter()
        .map(|(topic, partitions)| OffsetForLeaderTopic {
            topic,
            partitions: partitions.into_iter().map(partition).collect(),
        });
    let request = OffsetForLeaderEpochRequest {
        replica_id: -1,
        topics: topics.collect(),
    };
    let topics = leader
        .call(&request)
        .await
        .ok()?
        .topics
        .into_iter()
        .map(|topic| {
            let known = topic
                .partitions
                .iter()
                .filter(|it| source.accepts(it.error_code));
            (
                topic.topic,
                known.map(|it| (it.partition, it.end_offset)).collect(),
            )
        });
    Some(topics.collect())
}
