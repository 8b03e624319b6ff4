//! Answers admin clients' requests about the backup: the deleted topics that can be restored, the
//! source and the progress of a topic restore, and the group offsets at an earlier time.
//!
//! Only the thread `tier` may use the object store, so request handlers queue their lookups for it.

use std::time::Duration;

use odradek_admin_api::bucket::late_after_ms;
use odradek_metadata::{
    MetadataImage,
    decide::{
        Refusal,
        topic_restore::{self, Source},
    },
    tier_records::RestoredEnd,
};
use odradek_protocol::{
    ErrorCode,
    messages::topic_restore::{
        ALL_GROUP_OFFSETS, BackupAnswer, BackupQuery, BackupTopic, DELETED_TOPICS, GROUP_OFFSETS,
        RESTORES, SOURCE, TopicConfig, TopicSelector,
    },
};
use odradek_tier::{
    cut::OFFSETS_TOPIC,
    names::CheckpointName,
    restore_points::{RestorePoint, format_time},
};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout},
};

use super::{
    catalog::{Catalog, describe},
    group_offsets,
    points::{complete_ms, find, not_found, point_at, point_named, refresh, refusal, source_in},
    sources::{self, Wanted},
};
use crate::tier::Tier;

/// A lookup ends before the default `request.timeout.ms` of a client.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(25);

/// Computing the consistent cut of a busy topic can outlast the request. The result is kept this
/// long for the client's retry.
const KEPT_FOR_RETRY: Duration = Duration::from_mins(10);

/// The same, for a refusal or a request for the newest records. Only an automatic retry comes this
/// soon.
const KEPT_BRIEFLY: Duration = Duration::from_secs(2);

/// The gap between two restore points is at most a sixteenth of their age. This leaves a margin.
const AGE_PER_GAP: i64 = 8;

type Reply<T> = oneshot::Sender<Result<T, Refusal>>;

#[derive(Debug)]
enum Lookup {
    Deleted(Reply<Vec<BackupTopic>>),
    Source(TopicSelector, Reply<Source>),
    /// Like `Source`, with the [consistent cut](odradek_tier::cut). Has the time of the request.
    Restore(Wanted, i64, Reply<Source>),
    Offsets(BackupQuery, Reply<BackupAnswer>),
}

/// The queue of lookups. The thread `tier` takes the receiver.
#[derive(Debug)]
pub(in crate::tier) struct Lookups(mpsc::Sender<Lookup>, Mutex<Option<mpsc::Receiver<Lookup>>>);

impl Default for Lookups {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(1);
        Self(sender, Mutex::new(Some(receiver)))
    }
}

impl Tier {
    /// Answers a question about the backup. Cancellation safe.
    pub(crate) async fn describe_backup(
        &self,
        query: BackupQuery,
    ) -> Result<BackupAnswer, Refusal> {
        let mut answer = BackupAnswer::default();
        match query.kind {
            RESTORES => {
                let image = self.metadata.image();
                let topics = image.topics.iter();
                answer.restores = topics
                    .filter_map(|it| topic_restore::progress(&image, it))
                    .collect();
            }
            DELETED_TOPICS => answer.topics = self.look_up(Lookup::Deleted).await?,
            SOURCE => {
                let source = self
                    .look_up(|reply| Lookup::Source(query.topic, reply))
                    .await?;
                answer.topics.extend(with_configs(&source));
            }
            GROUP_OFFSETS | ALL_GROUP_OFFSETS => {
                answer = self.look_up(|reply| Lookup::Offsets(query, reply)).await?;
            }
            kind => {
                let message = format!("Unknown kind {kind} of a query about the backup.");
                return Err(Refusal::new(ErrorCode::InvalidRequest, message));
            }
        }
        Ok(answer)
    }

    /// Finds a topic in the restore points, and its consistent cut. Cancellation safe.
    pub(crate) async fn find_source(&self, wanted: Wanted) -> Result<Source, Refusal> {
        let asked_ms = self.clock.now_ms();
        self.look_up(|reply| Lookup::Restore(wanted, asked_ms, reply))
            .await
    }

    async fn look_up<T>(&self, lookup: impl FnOnce(Reply<T>) -> Lookup) -> Result<T, Refusal> {
        self.bucket().map_err(refusal)?;
        let (reply, answer) = oneshot::channel();
        let asked = async {
            self.lookups.0.send(lookup(reply)).await.ok()?;
            answer.await.ok()
        };
        let late = || {
            Refusal::new(
                ErrorCode::RequestTimedOut,
                "The backup is still being read.",
            )
        };
        timeout(LOOKUP_TIME_MAX, asked)
            .await
            .ok()
            .flatten()
            .ok_or_else(late)?
    }
}

pub(super) async fn run(tier: &Tier) {
    let Some(mut queue) = tier.lookups.1.lock().take() else {
        return;
    };
    let catalog = &mut Catalog::default();
    let mut kept_for_retry = None::<(Wanted, Instant, Result<Source, Refusal>)>;
    while let Some(lookup) = queue.recv().await {
        let image = &tier.metadata.image();
        match lookup {
            Lookup::Deleted(reply) => {
                let deleted = async {
                    refresh(tier, catalog, image).await?;
                    Ok(catalog.deleted(image))
                };
                answer(reply, deleted).await;
            }
            Lookup::Source(wanted, reply) => {
                let source =
                    async { source_in(&find(tier, catalog, image, &wanted).await?, &wanted) };
                answer(reply, source).await;
            }
            Lookup::Restore(.., reply) if reply.is_closed() => {}
            Lookup::Restore(wanted, asked_ms, reply) => {
                let known = kept_for_retry.take_if(|it| it.0 == wanted && Instant::now() < it.1);
                let source = match known {
                    Some((.., source)) => source,
                    None => Box::pin(sources::of(tier, catalog, image, &wanted, asked_ms)).await,
                };
                if let Err(source) = reply.send(source) {
                    let kept = if wanted.is_relative() || source.is_err() {
                        KEPT_BRIEFLY
                    } else {
                        KEPT_FOR_RETRY
                    };
                    kept_for_retry = Some((wanted, Instant::now() + kept, source));
                }
            }
            Lookup::Offsets(query, reply) => answer(reply, offsets(tier, image, &query)).await,
        }
    }
}

async fn answer<T>(mut reply: Reply<T>, work: impl Future<Output = Result<T, Refusal>>) {
    tokio::select! {
        biased; // A client that is gone needs no request.
        () = reply.closed() => {}
        result = work => drop(reply.send(result)),
    }
}

/// The offsets of an existing topic: its own if it existed at that time, or those of its source.
async fn offsets(
    tier: &Tier,
    image: &MetadataImage,
    query: &BackupQuery,
) -> Result<BackupAnswer, Refusal> {
    let topic = image.topic(&query.topic.name).ok_or_else(|| {
        Refusal::new(
            ErrorCode::UnknownTopicOrPartition,
            "The topic does not exist.",
        )
    })?;
    let origin = topic_restore::origins(image, topic).next().map(|it| it.1);
    let point = match (query.topic.time_ms, origin) {
        (time_ms @ 0.., _) => {
            let point = point_at(tier, time_ms).await?;
            let gap_ms = (tier.clock.now_ms() - time_ms) / AGE_PER_GAP;
            check_offsets_reach(tier, &point, time_ms - gap_ms)?;
            point
        }
        (_, Some(origin)) => {
            let generation = origin.generation;
            // After the start of a range, a group may have skipped the records that come back.
            let sequence = match origin.first_checkpoint {
                first @ 0.. => first,
                _ => origin.checkpoint,
            };
            let name = CheckpointName {
                generation,
                sequence,
            };
            let point = point_named(tier, name).await?;
            check_offsets_reach(tier, &point, point.checkpoint.created_ms)?;
            point
        }
        (_, None) => {
            return Err(not_found(
                "The topic did not come from a restore. Give a time.",
            ));
        }
    };
    if !point.checkpoint.is_complete {
        return Err(not_found(
            "With tier.backup.enable=false, the bucket has no offsets.",
        ));
    }
    let origin = origin.filter(|_| point.image.topic_by_id(topic.id).is_none());
    let wanted = TopicSelector {
        name: origin
            .map_or(&*topic.name, |it| it.name.as_str())
            .to_owned(),
        topic_id: origin.map_or(topic.id, |it| it.topic_id),
        time_ms: query.topic.time_ms,
    };
    let source = source_in(&point, &wanted).map_err(|refusal| match query.topic.time_ms {
        0.. => refusal,
        _ => not_found("The topic was deleted before any restore point had its groups' offsets."),
    })?;
    let mut page = group_offsets::page(tier, &source, query.cursor)
        .await
        .map_err(refusal)?;
    page.offsets
        .retain(|it| topic.partition(it.partition).is_some());
    for it in &mut page.offsets {
        // Above this end, the two topics or the two clusters have different records.
        let pointer = image.tier.pointer_or_new(topic.id, it.partition);
        let then = source.image.tier.pointer_or_new(topic.id, it.partition);
        let end = origin.map_or_else(
            || common_end(&pointer.restored_ends, &then.restored_ends),
            |_| pointer.inherited_end(),
        );
        it.offset = it.offset.min(end);
    }
    Ok(page)
}

/// Refuses a restore point whose offsets are much older than `time_ms`, because the backup was
/// late or down then. Groups would go back further than the person expects.
fn check_offsets_reach(tier: &Tier, point: &RestorePoint, time_ms: i64) -> Result<(), Refusal> {
    let offsets = point.image.topic(OFFSETS_TOPIC);
    let known_ms = offsets.and_then(|it| complete_ms(point, it.id));
    let known_ms = known_ms.unwrap_or(point.checkpoint.created_ms);
    let interval_ms = tier.config.tier.interval.as_millis() as u64;
    let usual_ms = late_after_ms(interval_ms).cast_signed();
    if time_ms - known_ms <= usual_ms {
        return Ok(());
    }
    let known = format_time(known_ms);
    Err(not_found(format!(
        "The backup was late at that time, and has the offsets only up to {known}. To go back to \
         those, use restore-offsets --time {known}."
    )))
}

/// The offset at which two versions of a partition diverge, because only one went through a
/// restore.
fn common_end(one: &[RestoredEnd], other: &[RestoredEnd]) -> i64 {
    let has = |ends: &[RestoredEnd], it: &RestoredEnd| {
        ends.iter()
            .any(|own| (own.restore, own.end) == (it.restore, it.end))
    };
    // A restore that `one` no longer lists is older than all that it lists.
    let is_known = |it: &&RestoredEnd| one.first().is_some_and(|first| first.restore <= it.restore);
    let ends = one.iter().chain(other.iter().filter(is_known));
    let apart = ends.filter(|it| has(one, it) != has(other, it));
    apart.map(|it| it.end).min().unwrap_or(i64::MAX)
}

fn with_configs(source: &Source) -> Option<BackupTopic> {
    let configs = source.image.configs.of_topic(&source.topic.name);
    let configs = configs.iter().map(|(key, value)| TopicConfig {
        name: key.to_string(),
        value: value.to_string(),
    });
    let topic = describe(&source.image, &source.topic, source.time_ms)?;
    Some(BackupTopic {
        configs: configs.collect(),
        ..topic
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_of_an_abandoned_history_end_where_the_restore_did() {
        let at = |end| {
            [RestoredEnd {
                restore: 1,
                end,
                ..RestoredEnd::default()
            }]
        };
        assert_eq!(common_end(&at(100), &[]), 100);
        assert_eq!(common_end(&at(100), &at(70)), 70);
        assert_eq!(common_end(&at(100), &at(100)), i64::MAX);
    }
}
