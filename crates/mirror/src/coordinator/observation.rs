//! An [`Observation`] is a snapshot of one mirror: its records in our metadata, the progress that
//! our partition leaders report, and the topics and offsets of the source cluster. The mirror's
//! coordinator computes each status and each step of a promotion from a new one.
//!
//! A *copy* is a local, read-only topic that follows the source. Its *promotion* makes it writable.
//!
//! **Invariant:** nothing is cached from an earlier observation. A missing value means unknown.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_metadata::{
    MetadataImage, TopicImage,
    decide::mirror::recopy,
    loss::Cause,
    mirror::{MirrorRecord, MirrorTopicRecord},
};
use odradek_protocol::messages::{
    mirror::{MirrorProblem, MirrorStatus, MirrorTopicStatus, state},
    mirror_progress::PartitionProgress,
};
use uuid::Uuid;

use super::findings::problem;
use crate::Selection;

const LOST_RECORDS: &str = "records of the copy are corrupt or missing on its disks; use `odradek \
                            mirror recopy`, or dismiss the loss report if nobody needs them";

/// Problem reason: the source topic was deleted and created again.
pub const RECREATED: &str = "SourceTopicRecreated";
/// Problem reason: the source has promoted its copy of our topic without stopping our producers.
pub const DIVERGED: &str = "Diverged";
/// Problem reason: the source has promoted its copy of our topic for a drill.
pub const DRILL: &str = "Drill";
/// Problem reason: an ordinary local topic has the source topic's name.
pub const EXISTS: &str = "TopicExists";
/// Problem reason: the copy was promoted and then deleted.
pub const RETIRED: &str = "PromotedAndDeleted";
/// Problem reason: the topic may exist in the source, but the mirror's user may not describe it.
pub const HIDDEN: &str = "TopicHidden";
/// Problem reason: the source topic has got more records after the promotion.
pub const LATE_WRITES: &str = "LateWrites";
/// Problem reason: the source of a promoted topic accepts writes.
pub const UNFENCED: &str = "SourceNotFenced";
/// Problem reason: the copying of a partition has stopped with a permanent error.
pub const FAILED: &str = "PartitionFailed";

/// The progress that our partition leaders report, by topic id and partition.
pub type Reports = BTreeMap<(Uuid, i32), PartitionProgress>;

/// A mirror's record, and the metadata image that it is from.
#[derive(Debug, Clone)]
pub struct StoredMirror {
    pub image: Arc<MetadataImage>,
    pub mirror: Arc<MirrorRecord>,
}

/// A local topic that the mirror copies or has promoted.
#[derive(Debug, Clone, Copy)]
pub struct Topic<'a> {
    pub image: &'a TopicImage,
    pub record: &'a MirrorTopicRecord,
}

/// The topics of the source that concern the mirror, by name.
pub type SourceTopics = BTreeMap<String, SourceTopic>;

/// A topic as the source cluster describes it.
#[derive(Debug, Clone, Default)]
pub struct SourceTopic {
    /// Nil if the source has no topic ids.
    pub id: Uuid,
    pub replication_factor: i16,
    pub partitions: Vec<SourcePartition>,
    /// Set if a mirror of the source copies this topic from our cluster, or has promoted it.
    pub as_copy: Option<MirrorTopicStatus>,
    /// Whether the source still copies it from any cluster.
    pub is_mirrored: bool,
    /// The source's mirrors of our cluster, as its metadata describes them.
    pub peers: Arc<[MirrorStatus]>,
    /// The place of our cluster in the pair.
    pub standing: Standing,
    /// Whether the source is an Odradek with mirrors.
    pub is_odradek: bool,
}

/// The place of a cluster in a pair of clusters that mirror each other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Standing {
    /// The source does not mirror this cluster.
    #[default]
    Unpaired,
    /// The clients are in the source.
    Standby,
    /// A planned switch is bringing the last topics here, and the pair's rules will follow them.
    Arriving,
    /// The clients are here: this cluster owns the pair, or has claimed topics after a disaster.
    Active,
}

impl SourceTopic {
    /// Whether it is known to have had a record.
    pub fn is_used(&self) -> bool {
        self.partitions.iter().any(|it| Some(0) < it.high_watermark)
    }

    /// Whether it is a copy of a topic of our cluster, and not promoted.
    pub fn is_outgoing(&self) -> bool {
        self.as_copy
            .as_ref()
            .is_some_and(|it| it.state != state::PROMOTED)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SourcePartition {
    pub leader: i32,
    pub leader_epoch: i32,
    pub is_isr_full: bool,
    pub high_watermark: Option<i64>,
    /// Read only for a planned promotion. It is -1 if the log has no epoch yet.
    pub log_end: Option<i64>,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Observation {
    pub stored: StoredMirror,
    pub source: Result<SourceTopics, MirrorProblem>,
    pub reports: Reports,
    /// The partitions whose reports are newer than the source's offsets, so they may be ahead.
    pub asked_again: BTreeSet<(Uuid, i32)>,
}

/// One partition in an [`Observation`].
#[derive(Debug, Clone, Copy)]
pub struct Partition<'a> {
    pub index: i32,
    /// Our leader's report; `None` unless it is from the current leader epoch.
    pub local: Option<&'a PartitionProgress>,
    pub source: Option<&'a SourcePartition>,
    failure: Option<&'a str>,
    may_be_ahead: bool,
    is_stopped: bool,
}

impl StoredMirror {
    pub fn find(image: Arc<MetadataImage>, name: &str) -> Option<Self> {
        let mirror = Arc::clone(image.mirrors.get(name)?);
        Some(Self { image, mirror })
    }

    /// Whether this mirror of the source copies from our cluster.
    pub fn is_peer(&self, theirs: &MirrorStatus) -> bool {
        self.image.cluster_id.as_deref() == Some(&theirs.source_cluster_id)
    }

    /// Why a partition is no complete copy, and cannot become one by itself.
    pub fn failure(&self, topic: Topic<'_>, index: i32) -> Option<&str> {
        let mut losses = topic.image.partitions.get(index as usize)?.losses.iter();
        let has_lost = losses.any(|it| it.cause == Cause::Corruption && !it.is_dismissed);
        let failure = self.image.mirrors.failure(topic.image.id, index);
        failure.or_else(|| (has_lost && topic.is_copy()).then_some(LOST_RECORDS))
    }

    pub fn topics(&self) -> Vec<Topic<'_>> {
        let topics = self
            .image
            .mirrors
            .topics_of(&self.mirror.name)
            .filter_map(|record| {
                let image = self.image.topic_by_id(record.topic_id)?;
                Some(Topic { image, record })
            });
        topics.collect()
    }

    pub fn topic(&self, name: &str) -> Option<Topic<'_>> {
        let image = self.image.topic(name)?;
        let record = self.image.mirrors.topic(image.id)?;
        (record.mirror == self.mirror.name).then_some(Topic { image, record })
    }

    /// The names of the topics that the mirror is to copy.
    pub fn selection(&self) -> Result<Selection, MirrorProblem> {
        let settings = &self.mirror.settings;
        Selection::new(&settings.topics, &settings.excluded_topics)
            .map_err(|error| problem("InvalidPattern", error.to_string()))
    }

    /// The number of failed partitions.
    pub fn failures(&self, topic: Topic<'_>) -> usize {
        let partitions = 0..topic.image.partitions.len() as i32;
        partitions.filter_map(|it| self.failure(topic, it)).count()
    }

    /// The ids of the topics that follow the source.
    pub fn copies(&self) -> BTreeSet<Uuid> {
        let topics = self.image.mirrors.topics_of(&self.mirror.name);
        topics
            .filter(|it| it.state.is_mirrored())
            .map(|it| it.topic_id)
            .collect()
    }

    /// Whether a recopy has asked for a new copy of this topic, which does not exist yet.
    pub fn awaits_recopy(&self, topic: &str) -> bool {
        recopy::configs(&self.image, &self.mirror.name, topic).is_some()
    }

    /// Whether any topic still follows the source.
    pub fn has_copies(&self) -> bool {
        self.topics().into_iter().any(Topic::is_copy)
    }
}

impl<'a> Topic<'a> {
    pub fn name(self) -> &'a str {
        &self.image.name
    }

    /// False after the promotion.
    pub const fn is_copy(self) -> bool {
        self.record.state.is_mirrored()
    }

    /// Whether this topic was copied from `source`. A nil id matches any topic, because an upgrade
    /// of the source gives ids to the topics that had none.
    pub fn is_from(self, source: &SourceTopic) -> bool {
        self.record.source_topic_id.is_nil() || self.record.source_topic_id == source.id
    }
}

impl Observation {
    /// The topic that `topic` was copied from.
    pub fn source_topic(&self, topic: Topic<'_>) -> Result<&SourceTopic, MirrorProblem> {
        match self
            .source
            .as_ref()
            .map_err(Clone::clone)?
            .get(topic.name())
        {
            Some(source) if topic.is_from(source) => Ok(source),
            Some(_) => Err(problem(
                RECREATED,
                "the topic was deleted and re-created in the source; keep the old records with a \
                 forced promotion, or replace them with `odradek mirror recopy`",
            )),
            None => Err(problem(
                "SourceTopicMissing",
                "the topic is deleted in the source, or the mirror's user lacks Read on it; grant \
                 that, force a promotion, or delete the copy",
            )),
        }
    }

    pub fn partitions(&self, topic: Topic<'_>) -> Vec<Partition<'_>> {
        let id = topic.image.id;
        let source_topic = self.source_topic(topic).ok();
        let partitions = (0..).zip(&topic.image.partitions).map(|(index, state)| {
            let report = self.reports.get(&(id, index));
            Partition {
                index,
                local: report.filter(|it| it.leader_epoch == state.leader_epoch.0),
                source: source_topic.and_then(|it| it.partitions.get(index as usize)),
                failure: self.stored.failure(topic, index),
                is_stopped: topic.record.is_stopped(),
                may_be_ahead: self.asked_again.contains(&(id, index)),
            }
        });
        partitions.collect()
    }
}

impl Partition<'_> {
    /// The source's high watermark.
    pub fn source_end(&self) -> Option<i64> {
        self.source?.high_watermark
    }

    /// Negative if the source has lost records that were copied.
    pub fn lag(&self) -> Option<i64> {
        let lag = self.source_end()? - self.local?.high_watermark;
        Some(if self.may_be_ahead { lag.max(0) } else { lag })
    }

    /// Whether the copy is known to equal the source, which equal high watermarks do not prove. A
    /// fetch must have passed the source's check for a diverging epoch, and a compacted log must
    /// have been compared with a second read of the source.
    pub fn is_verified(&self) -> bool {
        self.local
            .is_some_and(|it| it.is_verified && (self.is_stopped || 0 <= it.source_end))
    }

    pub fn problem(&self, reason: &str, message: &str) -> MirrorProblem {
        problem(reason, format!("partition {}: {message}", self.index))
    }

    /// Why the partition is not copied, as far as that is known.
    pub fn fault(&self) -> Option<MirrorProblem> {
        if let Some(failure) = self.failure {
            return Some(self.problem(FAILED, failure));
        }
        if let Some(report) = self.local.filter(|it| !it.problem.is_empty()) {
            return Some(self.problem("FetchFailed", &report.problem));
        }
        let missing = -self.lag().filter(|lag| *lag < 0)?;
        let message = format!(
            "the source lacks the last {missing} offsets of the copy; if it had an unclean \
             election, force a promotion or use `odradek mirror recopy`"
        );
        Some(self.problem("AheadOfSource", &message))
    }

    /// The problem if our leader or the source's has not answered, so that the lag is unknown.
    pub fn unresponsive_leader(&self) -> Option<MirrorProblem> {
        if self.local.is_none() {
            let message = "its leader here has not reported; if this lasts, check the brokers";
            return Some(self.problem("LeaderUnavailable", message));
        }
        let message = "its leader in the source has not answered; if this lasts, check that broker";
        self.source_end()
            .is_none()
            .then(|| self.problem("SourceLeaderUnavailable", message))
    }
}
