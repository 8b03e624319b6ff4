//! Builds the [`Source`] from which the controller creates a restored topic. It has:
//! - the restore points (metadata snapshots in the bucket) for the requested time or time range
//! - the last records of a deleted topic, which no restore point has
//! - the [consistent cut](odradek_tier::cut): the incomplete transactions to abort
//! - the disk space that each partition needs

use std::time::Duration;

use futures_util::{StreamExt, stream};
use odradek_config::topic::{IS_COPY_DISABLED, is_on};
use odradek_metadata::{
    MetadataImage,
    decide::{
        Refusal,
        tier::restore::{Cut, TRANSACTIONS_TOPIC},
        topic_restore::Source,
    },
    features::DURABILITY,
};
use odradek_protocol::{ErrorCode, messages::topic_restore::TopicSelector};
use odradek_tier::{
    formats::ending,
    restore_points::{self, RestorePoint, format_time},
};
use tokio::time::{Instant, sleep};

use super::{
    catalog::Catalog,
    points::{ENDINGS_INTERVAL, find, point_at, point_of_now, refusal, source_in, with_topics},
    sizes::Sizes,
};
use crate::tier::{Tier, control::cut, problems::TierError};

/// How long a restore waits for the last leaders of a topic that was just deleted.
const ENDINGS_WAIT: Duration = Duration::from_secs(10);
/// No leader still works on a topic whose last restore point is older.
const RECENT_MS: i64 = 6 * 60 * 1000;

/// A range has hundreds of restore points, each with all metadata of the cluster.
const POINTS_AHEAD: usize = 4;

const IS_COMPACTED: &str =
    "A compacted topic comes back from one restore point, or deleted keys could return.";

/// The records that a client asks for.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Wanted {
    pub(crate) topic: TopicSelector,
    /// The end of a time range.
    pub(crate) until_ms: Option<i64>,
    /// Whether the request turns tiering off, so that all records go to the disks.
    pub(crate) is_untiered: bool,
}

impl Wanted {
    /// Whether the same request would get later records a moment later. The tool names another time
    /// in the future at each run, so its requests for the present are never the same.
    pub(super) fn is_relative(&self) -> bool {
        self.topic.time_ms < 0 || self.until_ms == Some(i64::MAX)
    }
}

pub(super) async fn of(
    tier: &Tier,
    catalog: &mut Catalog,
    image: &MetadataImage,
    wanted: &Wanted,
    asked_ms: i64,
) -> Result<Source, Refusal> {
    let mut point = find(tier, catalog, image, &wanted.topic).await?;
    let first = source_in(&point, &wanted.topic)?;
    let topic_id = first.topic.id;
    let name = wanted.topic.name.clone();
    let newest = TopicSelector {
        name,
        topic_id,
        time_ms: -1,
    };
    // The console and the operator ask for the exact time of the restore point that they showed.
    let mut wants_end = [-1, first.time_ms].contains(&wanted.topic.time_ms);
    let mut sizes = Sizes::new(wanted.is_untiered);
    if let Some(until_ms) = wanted.until_ms {
        check_range(tier, &first, &wanted.topic, until_ms)?;
        point = if until_ms < tier.clock.now_ms() {
            point_at(tier, until_ms).await?
        } else {
            Box::pin(point_of_now(tier, topic_id, asked_ms)).await?
        };
        wants_end = true;
        if point.image.topic_by_id(topic_id).is_none() {
            point = find(tier, catalog, image, &newest).await?;
        }
        if point.name.generation != first.generation {
            return Err(invalid(
                "The cluster was restored within this range of time.",
            ));
        }
        Box::pin(walk_range(tier, &first, &point, &mut sizes)).await?;
    }
    let mut unfinished = Vec::new();
    if wants_end
        && image.topic_by_id(topic_id).is_none()
        && find(tier, catalog, image, &newest).await?.name == point.name
    {
        unfinished = add_end(tier, &mut point, &first).await.map_err(refusal)?;
    }
    let source = source_in(&point, &newest)?;
    let starts = (0..first.topic.partitions.len() as i32)
        .map(|it| first.image.tier.pointer_or_new(topic_id, it).start);
    let mut cut = cut_of(tier, &point, &source).await.map_err(refusal)?;
    add_forgotten_aborts(&mut cut, &first, &source);
    Ok(Source {
        cut,
        local_bytes: sizes.finish(tier, &source.image, topic_id).await,
        first: wanted
            .until_ms
            .map(|_| (first.checkpoint, starts.collect())),
        unfinished,
        ..source
    })
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

fn check_range(
    tier: &Tier,
    first: &Source,
    wanted: &TopicSelector,
    until_ms: i64,
) -> Result<(), Refusal> {
    let configs = first.image.configs.of_topic(&first.topic.name);
    let defaults = &tier.replicas.live_config().now().topic_defaults;
    if !(0..=until_ms).contains(&wanted.time_ms) {
        Err(invalid(
            "A range of time needs a start, which is not later than its end.",
        ))
    } else if defaults.log_config(&configs).cleanup_compact {
        Err(invalid(IS_COMPACTED))
    } else {
        Ok(())
    }
}

/// Adds the restore points of a time range to `sizes`. Fails if the topic was compacted in any of
/// them, because later ones lack the records that compaction has removed.
async fn walk_range(
    tier: &Tier,
    first: &Source,
    last: &RestorePoint,
    sizes: &mut Sizes,
) -> Result<(), Refusal> {
    let bucket = tier.bucket().map_err(refusal)?;
    let names = bucket
        .checkpoints()
        .await
        .map_err(refusal)?
        .into_iter()
        .map(|it| it.0);
    let range = first.checkpoint..=last.name.sequence;
    let names =
        names.filter(|it| it.generation == first.generation && range.contains(&it.sequence));
    let mut before_ms = first.time_ms;
    let reads: Vec<_> = names.map(|it| restore_points::read(bucket, it)).collect();
    let mut reads = stream::iter(reads).buffered(POINTS_AHEAD);
    while let Some(read) = reads.next().await {
        let Some(point) = read.map_err(refusal)? else {
            continue;
        };
        if was_compacted(&point, &first.topic.name) {
            if point.name.sequence == first.checkpoint {
                return Err(invalid(IS_COMPACTED));
            }
            let time = format_time(before_ms);
            return Err(invalid(format!(
                "The topic was compacted after {time}. Restore with --until {time}, and restore \
                 a later state under another name."
            )));
        }
        before_ms = point.checkpoint.created_ms;
        sizes.add(tier, point.image, first.topic.id).await;
    }
    Ok(())
}

fn was_compacted(point: &RestorePoint, topic: &str) -> bool {
    const POLICY: &str = "cleanup.policy";
    let own = point.image.configs.of_topic(topic);
    let defaults = &point.checkpoint.defaults;
    let default = defaults
        .iter()
        .find(|it| it.key == POLICY)
        .map(|it| &*it.value);
    own.get(POLICY)
        .map(|it| &**it)
        .or(default)
        .is_some_and(|it| it.contains("compact"))
}

/// Adds the records that the last leaders have uploaded. Returns the partitions without them.
async fn add_end(
    tier: &Tier,
    point: &mut RestorePoint,
    source: &Source,
) -> Result<Vec<i32>, TierError> {
    let is_disabled = is_on(
        &point.image.configs.of_topic(&source.topic.name),
        IS_COPY_DISABLED,
    );
    if is_disabled || !point.checkpoint.is_complete || point.image.metadata_version() < DURABILITY {
        return Ok(Vec::new());
    }
    let is_recent = tier.clock.now_ms() - point.checkpoint.created_ms < RECENT_MS;
    let until = Instant::now()
        + if is_recent {
            ENDINGS_WAIT
        } else {
            Duration::ZERO
        };
    loop {
        let endings = tier
            .bucket()?
            .endings(source.topic.id, point.name.generation)
            .await?;
        let (image, unfinished) = ending::continued(&point.image, source.topic.id, &endings);
        if unfinished.is_empty() || until <= Instant::now() {
            point.image = image;
            return Ok(unfinished);
        }
        sleep(ENDINGS_INTERVAL).await;
    }
}

/// The cut sees only this topic, so the backups of other topics abort none of its transactions.
async fn cut_of(tier: &Tier, point: &RestorePoint, source: &Source) -> Result<Cut, TierError> {
    let alone = with_topics(&point.image, |it| {
        it.id == source.topic.id || &*it.name == TRANSACTIONS_TOPIC
    });
    cut::find(tier, &point.checkpoint, &alone).await
}

/// Adds the transactions that earlier restores have aborted in the `first` point of a range. The
/// `last` point has forgotten those below its log start, and the copy gets their original markers.
fn add_forgotten_aborts(cut: &mut Cut, first: &Source, last: &Source) {
    let topic_id = first.topic.id;
    for index in 0..first.topic.partitions.len() as i32 {
        let [then, now] = [first, last].map(|source| {
            let pointer = source.image.tier.pointer_or_new(topic_id, index);
            let ends = pointer.restored_ends.iter();
            ends.flat_map(|it| it.aborted.clone()).collect::<Vec<_>>()
        });
        let forgotten: Vec<_> = then.into_iter().filter(|it| !now.contains(it)).collect();
        if !forgotten.is_empty() {
            let end = cut.ends.entry((topic_id, index)).or_default();
            end.aborted.splice(..0, forgotten);
        }
    }
}
