//! Resolves the topic name, topic id and time of a request to a *restore point* (a metadata
//! snapshot that the bucket keeps), and to the topic in it. Without a time, that is the last
//! restore point with the topic. Failures become Kafka error codes for the client.

use std::{collections::BTreeMap, time::Duration};

use odradek_metadata::{
    EntryId, MetadataImage, TopicImage,
    completeness::is_backed_up,
    decide::{Refusal, tier::restore::Cut, topic_restore::Source},
    records::RemoveTopicRecord,
};
use odradek_protocol::{ErrorCode, messages::topic_restore::TopicSelector};
use odradek_tier::{
    formats::ending,
    names::CheckpointName,
    restore_points::{self, RestorePoint, format_time},
    store::StoreError,
};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::catalog::{Catalog, describe, selects};
use crate::tier::{Tier, problems::TierError};

/// A client's clock may be ahead by this much.
const SKEW_MS_MAX: i64 = 60_000;

/// How long a lookup waits for the [`ending`] of the most recently deleted topic: the list of its
/// last records, which its leaders upload.
const ENDING_WAIT: Duration = Duration::from_secs(3);
pub(super) const ENDINGS_INTERVAL: Duration = Duration::from_millis(200);

/// The wait for a restore point of the present ends before the tool's timeout of a minute.
const PRESENT_WAIT: Duration = Duration::from_secs(45);
const PRESENT_LOOK_INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn refresh(
    tier: &Tier,
    catalog: &mut Catalog,
    image: &MetadataImage,
) -> Result<(), Refusal> {
    let bucket = tier.bucket().map_err(refusal)?;
    // A share that is not mounted would look like a backup without topics.
    tier.check_prefix().await.map_err(refusal)?;
    let last = image.topics.deleted().next_back();
    let until = Instant::now() + ENDING_WAIT;
    loop {
        catalog.refresh(bucket, image).await.map_err(refusal)?;
        if last == catalog.awaited
            || last.is_none_or(|it| catalog.has_all_endings(it))
            || until <= Instant::now()
        {
            catalog.awaited = last;
            return Ok(());
        }
        sleep(ENDINGS_INTERVAL).await;
    }
}

pub(super) async fn find(
    tier: &Tier,
    catalog: &mut Catalog,
    image: &MetadataImage,
    wanted: &TopicSelector,
) -> Result<RestorePoint, Refusal> {
    let mut at_time = None;
    if 0 <= wanted.time_ms {
        let point = point_at(tier, wanted.time_ms).await?;
        // A topic that only its ending describes is listed with the exact time of a restore point.
        if point.checkpoint.created_ms != wanted.time_ms || source_in(&point, wanted).is_ok() {
            return Ok(point);
        }
        at_time = Some(point);
    }
    refresh(tier, catalog, image).await?;
    let chosen = catalog.choose(wanted, image.topic(&wanted.name).map(|it| it.id))?;
    let Some((name, topic)) = chosen.filter(|it| at_time.as_ref().is_none_or(|at| at.name == it.0))
    else {
        return at_time.ok_or_else(|| not_found("No restore point has this topic."));
    };
    let mut point = point_named(tier, name).await?;
    if image.topic_by_id(topic.topic_id).is_none() {
        let endings = tier
            .bucket()
            .map_err(refusal)?
            .endings(topic.topic_id, name.generation)
            .await;
        point.image = ending::continued(&point.image, topic.topic_id, &endings.map_err(refusal)?).0;
    }
    Ok(point)
}

pub(super) async fn point_at(tier: &Tier, time_ms: i64) -> Result<RestorePoint, Refusal> {
    let time = format_time(time_ms);
    if tier.clock.now_ms() + SKEW_MS_MAX < time_ms {
        let message = format!("{time} is in the future. Check its time zone.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let point = restore_points::at(tier.bucket().map_err(refusal)?, time_ms).await;
    point
        .map_err(refusal)?
        .ok_or_else(|| not_found(format!("No restore point is as old as {time}.")))
}

/// The wall time up to which `point` has all records of a topic, if that is known.
pub(super) fn complete_ms(point: &RestorePoint, topic_id: Uuid) -> Option<i64> {
    let alone = with_topics(&point.image, |it| it.id == topic_id);
    point.checkpoint.completeness(&alone).0
}

/// `image` without the topics that are not wanted.
pub(super) fn with_topics(
    image: &MetadataImage,
    is_wanted: impl Fn(&TopicImage) -> bool,
) -> MetadataImage {
    let others = image.topics.iter().filter(|it| !is_wanted(it));
    let removals = others.map(|it| RemoveTopicRecord { topic_id: it.id }.into());
    let rest = image.after_entry(EntryId::default(), removals.collect::<Vec<_>>());
    rest.expect("the image has these topics")
}

/// Waits for a restore point with all records that a topic had at `now_ms`. For a topic that is
/// deleted or not backed up, that is the newest one.
pub(super) async fn point_of_now(
    tier: &Tier,
    topic_id: Uuid,
    now_ms: i64,
) -> Result<RestorePoint, Refusal> {
    let until = Instant::now() + PRESENT_WAIT;
    loop {
        let point = point_at(tier, tier.clock.now_ms()).await?;
        let image = tier.metadata.image();
        let topic = image.topic_by_id(topic_id);
        let can_wait =
            point.checkpoint.is_complete && topic.is_some_and(|it| is_backed_up(&image, it));
        if !can_wait || Some(now_ms) <= complete_ms(&point, topic_id) {
            return Ok(point);
        }
        if until <= Instant::now() {
            let time = format_time(point.checkpoint.created_ms);
            return Err(not_found(format!(
                "The backup still lacks the newest records of this topic. When `odradek backup \
                 list` shows a later point, restore with --until and its time. To restore without \
                 them, use --until {time}."
            )));
        }
        sleep(tier.config.tier.interval.min(PRESENT_LOOK_INTERVAL)).await;
    }
}

pub(super) async fn point_named(
    tier: &Tier,
    name: CheckpointName,
) -> Result<RestorePoint, Refusal> {
    let read = tier.bucket().map_err(refusal)?.checkpoint(name).await;
    let (checkpoint, image) = read.map_err(refusal)?;
    Ok(RestorePoint {
        name,
        checkpoint,
        image,
    })
}

pub(super) fn source_in(point: &RestorePoint, wanted: &TopicSelector) -> Result<Source, Refusal> {
    let image = point.image.clone();
    let time_ms = point.checkpoint.created_ms;
    let topic = image.topic(&wanted.name);
    let topic =
        topic.filter(|it| describe(&image, it, time_ms).is_some_and(|it| selects(wanted, &it)));
    let Some(topic) = topic else {
        let time = format_time(time_ms);
        return Err(not_found(format!(
            "The restore point of {time} does not have this topic."
        )));
    };
    Ok(Source {
        generation: point.name.generation,
        checkpoint: point.name.sequence,
        time_ms,
        is_complete: point.checkpoint.is_complete,
        topic: TopicImage::clone(topic),
        image,
        cut: Cut::default(),
        first: None,
        unfinished: Vec::new(),
        local_bytes: Vec::new(),
        free_bytes: BTreeMap::new(),
    })
}

pub(super) fn not_found(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::ResourceNotFound, message)
}

/// Clients repeat a request only after `KafkaStorageError`.
pub(super) fn refusal(error: impl Into<TierError>) -> Refusal {
    let (code, cause) = match error.into() {
        TierError::NoUrl => (
            ErrorCode::InvalidConfig,
            "this broker has no tier.url".to_owned(),
        ),
        TierError::Outdated => (
            ErrorCode::InvalidConfig,
            "this cluster does not own the prefix".to_owned(),
        ),
        error @ TierError::Store(StoreError::Failed(_)) => {
            (ErrorCode::KafkaStorageError, error.to_string())
        }
        error => (ErrorCode::UnknownServerError, error.to_string()),
    };
    Refusal::new(code, format!("The backup cannot be read: {cause}."))
}
