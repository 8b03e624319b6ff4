//! The source, our leaders and the metadata, as the coordinator has just seen them.
//!
//! **Invariant:** nothing here is remembered from an earlier look. A missing value is unknown.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_metadata::{
    MetadataImage, TopicImage,
    features::DURABILITY,
    mirror::{MirrorRecord, MirrorTopicRecord},
};
use odradek_protocol::messages::{
    mirror::{MirrorProblem, MirrorSpec, MirrorTopicStatus, state},
    mirror_progress::PartitionProgress,
};
use uuid::Uuid;

use super::findings::problem;
use crate::Selection;

/// The reason for a topic whose name belongs to another topic in the source.
pub const RECREATED: &str = "SourceTopicRecreated";
/// The reason for a topic whose copy in the source was promoted without a planned switch.
pub const DIVERGED: &str = "Diverged";
/// The reason for a topic whose name belongs to an ordinary topic here.
pub const EXISTS: &str = "TopicExists";
/// The reason for a topic whose copy was promoted and then deleted.
pub const RETIRED: &str = "PromotedAndDeleted";
/// The reason for a topic that the source may have, but does not show.
pub const HIDDEN: &str = "TopicHidden";
/// The reason for a promoted topic whose original has got more records.
pub const LATE_WRITES: &str = "LateWrites";
/// The reason for a partition that is not copied any further.
pub const FAILED: &str = "PartitionFailed";

/// The reports of our leaders, by topic id and partition.
pub type Reports = BTreeMap<(Uuid, i32), PartitionProgress>;

/// One mirror in one image of the metadata.
#[derive(Debug, Clone)]
pub struct Stored {
    pub image: Arc<MetadataImage>,
    pub mirror: Arc<MirrorRecord>,
}

/// A topic that the mirror copies or has promoted.
#[derive(Debug, Clone, Copy)]
pub struct Topic<'a> {
    pub image: &'a TopicImage,
    pub record: &'a MirrorTopicRecord,
}

/// The topics of the source that concern the mirror, by name.
pub type SourceTopics = BTreeMap<String, SourceTopic>;

#[derive(Debug, Clone, Default)]
pub struct SourceTopic {
    /// Nil if the source has no topic ids.
    pub id: Uuid,
    pub replication_factor: i16,
    pub partitions: Vec<SourcePartition>,
    /// Set if a mirror of the source copies this topic from our cluster, or has promoted it.
    pub as_copy: Option<MirrorTopicStatus>,
    /// Whether the source still copies it from any cluster. Known only for a planned promotion.
    pub is_mirrored: bool,
    /// The settings of the source's own mirror of our cluster. Known if a topic is no copy here.
    pub peer: Option<Arc<MirrorSpec>>,
    /// Whether the source can have mirrors. Known if a topic is no copy here.
    pub is_odradek: bool,
}

impl SourceTopic {
    /// Whether it follows a topic of our cluster.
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
    pub stored: Stored,
    pub source: Result<SourceTopics, MirrorProblem>,
    pub reports: Reports,
    /// The partitions that were asked again after the source, so they may rightly be ahead of it.
    pub asked_again: BTreeSet<(Uuid, i32)>,
}

/// One partition in an [`Observation`].
#[derive(Debug, Clone, Copy)]
pub struct Partition<'a> {
    pub index: i32,
    /// `None` unless it is from the leader of the current epoch.
    pub here: Option<&'a PartitionProgress>,
    pub there: Option<&'a SourcePartition>,
    failure: Option<&'a str>,
    may_be_ahead: bool,
    is_stopped: bool,
}

impl Stored {
    pub fn find(image: Arc<MetadataImage>, name: &str) -> Option<Self> {
        let mirror = Arc::clone(image.mirrors.get(name)?);
        Some(Self { image, mirror })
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
        self.image
            .mirrors
            .partitions(topic.image.id)
            .filter(|it| it.failure.is_some())
            .count()
    }

    /// The ids of the topics that follow the source.
    pub fn copies(&self) -> BTreeSet<Uuid> {
        let topics = self.image.mirrors.topics_of(&self.mirror.name);
        topics
            .filter(|it| it.state.is_mirrored())
            .map(|it| it.topic_id)
            .collect()
    }

    /// Whether the metadata can have the facts of level 31.
    pub fn has_level_31(&self) -> bool {
        DURABILITY <= self.image.metadata_version()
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

    /// A source that is upgraded gives ids to the topics that had none.
    pub fn is_from(self, source: &SourceTopic) -> bool {
        self.record.source_topic_id.is_nil() || self.record.source_topic_id == source.id
    }
}

impl Observation {
    /// The topic that `topic` was copied from.
    pub fn origin(&self, topic: Topic<'_>) -> Result<&SourceTopic, MirrorProblem> {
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
        let origin = self.origin(topic).ok();
        let partitions = (0..).zip(&topic.image.partitions).map(|(index, state)| {
            let report = self.reports.get(&(id, index));
            Partition {
                index,
                here: report.filter(|it| it.leader_epoch == state.leader_epoch.0),
                there: origin.and_then(|it| it.partitions.get(index as usize)),
                failure: self.stored.image.mirrors.failure(id, index),
                is_stopped: topic.record.is_stopped(),
                may_be_ahead: self.asked_again.contains(&(id, index)),
            }
        });
        partitions.collect()
    }
}

impl Partition<'_> {
    pub fn source_end(&self) -> Option<i64> {
        self.there?.high_watermark
    }

    /// Negative if the source has lost records that were copied.
    pub fn lag(&self) -> Option<i64> {
        let lag = self.source_end()? - self.here?.high_watermark;
        Some(if self.may_be_ahead { lag.max(0) } else { lag })
    }

    /// Equal ends do not make equal logs. The source compares the epochs in each fetch, and a
    /// compacted log needs its second read.
    pub fn is_verified(&self) -> bool {
        self.here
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
        if let Some(report) = self.here.filter(|it| !it.problem.is_empty()) {
            return Some(self.problem("FetchFailed", &report.problem));
        }
        let missing = -self.lag().filter(|lag| *lag < 0)?;
        let message = format!(
            "the source lacks the last {missing} offsets of the copy; if it had an unclean \
             election, force a promotion or use `odradek mirror recopy`"
        );
        Some(self.problem("AheadOfSource", &message))
    }

    /// Why the lag is unknown, although the source has described the topic.
    pub fn silence(&self) -> Option<MirrorProblem> {
        if self.here.is_none() {
            let message = "its leader here has not reported; if this lasts, check the brokers";
            return Some(self.problem("LeaderUnavailable", message));
        }
        let message = "its leader in the source has not answered; if this lasts, check that broker";
        self.source_end()
            .is_none()
            .then(|| self.problem("SourceLeaderUnavailable", message))
    }
}
