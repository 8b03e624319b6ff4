//! Collects an [`Observation`], the input for a mirror's status and promotions: first the progress
//! of our partition leaders, then the metadata and the offsets of the source cluster.
//!
//! In that order, our copy is ahead of the source only if the source has lost records. Each request
//! has a short timeout, and an unresponsive broker leaves only its own partitions unknown.

use std::{
    collections::{BTreeMap, BTreeSet},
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
    mirror::{MirrorProblem, MirrorStatus},
    offset_for_leader_epoch::{
        OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
    },
};
use tokio::time::{sleep, timeout};

use super::{
    context::Context,
    discovery::{self, TopicAction, topic_action},
    findings::problem,
    observation::{
        Observation, Reports, SourcePartition, SourceTopic, SourceTopics, StoredMirror, Topic,
    },
};
use crate::mirror::source::{Source, mirrors_of};

const METADATA_TIME_MAX: Duration = Duration::from_secs(3);
const LEADER_TIME_MAX: Duration = Duration::from_secs(2);

/// Under load the mirror always lags a little. A status waits this long for it to reach the
/// source's high watermarks.
const CATCH_UP_TIME_MAX: Duration = Duration::from_millis(300);
const CATCH_UP_PAUSE: Duration = Duration::from_millis(50);

/// The partitions that one source broker leads: by topic, each index with its leader epoch.
type LeaderPartitions = BTreeMap<String, Vec<(i32, i32)>>;

/// By topic: each partition's number with an offset.
type Offsets = Vec<(String, Vec<(i32, i64)>)>;

/// The offset to read from the source: the high watermark or the log end offset.
#[derive(Debug, Clone, Copy)]
enum End {
    HighWatermark,
    Log,
}

/// Observes all topics of the mirror.
pub(super) async fn for_status(ctx: &Context, stored: StoredMirror) -> Observation {
    let mut observation = Box::pin(observe(ctx, &stored, None)).await;
    if !stored.mirror.is_paused {
        let _ = timeout(
            ctx.source(&stored).scaled_timeout(CATCH_UP_TIME_MAX),
            catch_up(ctx, &mut observation),
        )
        .await;
    }
    observation
}

/// Observes these topics. For a planned promotion, it also reads the source's log end offsets.
pub(super) async fn for_promotion(
    ctx: &Context,
    stored: &StoredMirror,
    topics: &[Topic<'_>],
) -> Observation {
    let mut observation = Box::pin(observe(ctx, stored, Some(topics))).await;
    if let Ok(found) = &mut observation.source
        && !topics.iter().any(|it| it.record.is_forced())
    {
        add_ends(&ctx.source(stored), found, End::Log).await;
    }
    observation
}

/// The selected topics of the source. High watermarks are read only from an Odradek source, for the
/// topics that the mirror skips.
pub(super) async fn for_sync(
    source: &Source,
    stored: &StoredMirror,
) -> Result<SourceTopics, MirrorProblem> {
    let mut topics = list_topics(source, stored, None).await?;
    mark_copies(source, stored, &mut topics).await?;
    let is_taken = |name: &String, topic: &mut SourceTopic| {
        topic.is_odradek && matches!(topic_action(stored, name, topic), TopicAction::Skip(_))
    };
    let mut taken = topics.extract_if(.., is_taken).collect();
    add_ends(source, &mut taken, End::HighWatermark).await;
    topics.append(&mut taken);
    Ok(topics)
}

/// These topics, or else all that the mirror selects or already has.
pub(super) async fn list_topics(
    source: &Source,
    stored: &StoredMirror,
    only: Option<&[Topic<'_>]>,
) -> Result<SourceTopics, MirrorProblem> {
    selected(stored, source.metadata(only.map(names).as_deref()).await?)
}

pub(super) fn names(topics: &[Topic<'_>]) -> Vec<String> {
    topics.iter().map(|it| it.name().to_owned()).collect()
}

/// The topics of a Metadata response that the mirror selects or already has.
pub(super) fn selected(
    stored: &StoredMirror,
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

async fn observe(ctx: &Context, stored: &StoredMirror, only: Option<&[Topic<'_>]>) -> Observation {
    let reports = ask_leaders(ctx, &only.map_or_else(|| stored.topics(), <[_]>::to_vec)).await;
    let source = ctx.source(stored);
    let found = async {
        let listed = list_topics(&source, stored, only);
        let mut topics = with_metadata_timeout(&source, stored, listed).await?;
        add_ends(&source, &mut topics, End::HighWatermark).await;
        // This comes last, or records that the source has mirrored from us could count as its own.
        with_metadata_timeout(&source, stored, mark_copies(&source, stored, &mut topics)).await?;
        Ok(topics)
    };
    Observation {
        source: found.await,
        stored: stored.clone(),
        reports,
        asked_again: BTreeSet::new(),
    }
}

async fn with_metadata_timeout<T>(
    source: &Source,
    stored: &StoredMirror,
    request: impl Future<Output = Result<T, MirrorProblem>>,
) -> Result<T, MirrorProblem> {
    source
        .with_idle_timeout(None, METADATA_TIME_MAX, request)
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

/// Asks our leaders of these topics for their partition reports of this `kind`.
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

/// Polls our leaders until no healthy partition is behind the observed source. Cancellation safe.
async fn catch_up(ctx: &Context, observation: &mut Observation) {
    let stored = observation.stored.clone();
    let mut topics = stored.topics();
    topics.retain(|it| it.is_copy());
    loop {
        let mut behind = Vec::new();
        for topic in &topics {
            let mut partitions = observation.partitions(*topic);
            partitions.retain(|it| Some(0) < it.lag() && it.fault().is_none());
            behind.extend(partitions.iter().map(|it| (topic.image.id, it.index)));
        }
        if behind.is_empty() {
            return;
        }
        sleep(CATCH_UP_PAUSE).await;
        let mut reports = ask_leaders(ctx, &topics).await;
        observation
            .reports
            .extend(behind.iter().filter_map(|it| reports.remove_entry(it)));
        observation.asked_again.extend(behind);
    }
}

/// Marks the topics that the source has from its own mirrors.
async fn mark_copies(
    source: &Source,
    stored: &StoredMirror,
    topics: &mut SourceTopics,
) -> Result<(), MirrorProblem> {
    let answer = mirrors_of(&source.any_broker().await?).await?;
    discovery::mark_copies(stored, topics, answer.map(|it| it.mirrors));
    Ok(())
}

/// The source's mirrors of this cluster.
pub(super) async fn peers(
    source: &Source,
    stored: &StoredMirror,
) -> Result<Vec<MirrorStatus>, MirrorProblem> {
    let answer = mirrors_of(&source.any_broker().await?).await?;
    let mut mirrors = answer.unwrap_or_default().mirrors;
    mirrors.retain(|it| stored.is_peer(it));
    Ok(mirrors)
}

/// Reads this offset of each partition from its leader in the source.
async fn add_ends(source: &Source, topics: &mut SourceTopics, end: End) {
    let mut by_leader = BTreeMap::<i32, LeaderPartitions>::new();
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
        source.with_idle_timeout(Some(leader), LEADER_TIME_MAX, async move {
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

async fn high_watermarks(
    source: &Source,
    leader: &Connection,
    led: LeaderPartitions,
) -> Option<Offsets> {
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

/// Uses OffsetForLeaderEpoch: the current epoch ends at the log end offset. That is a client's only
/// way to see records that are acknowledged with `acks=1`, but are above the high watermark.
async fn log_ends(source: &Source, leader: &Connection, led: LeaderPartitions) -> Option<Offsets> {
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
