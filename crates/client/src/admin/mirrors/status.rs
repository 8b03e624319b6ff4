//! The status of a mirror, its topics and their partitions. `None` is a number that is unknown now.

use std::{fmt, ops::Range};

use odradek_protocol::{
    Uuid,
    messages::mirror::{self as wire, state},
};

use super::spec::{MirrorSpec, Promotion};

/// The state of a mirror or of one of its topics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorState {
    /// The progress was not observed.
    #[default]
    Unknown,
    /// Behind the source.
    Copying,
    /// Has all records that the source had when the request began.
    InSync,
    /// The mirror is paused.
    Paused,
    /// A promotion is under way.
    Promoting,
    /// Writable.
    Promoted,
    /// A partition cannot be copied any further.
    Failed,
    /// A topic that is not copied, because its name is taken here.
    Skipped,
    /// A topic that the source copies from this cluster.
    Outgoing,
    /// A mirror without topics.
    Idle,
}

impl MirrorState {
    /// The name of the variant.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Copying => "Copying",
            Self::InSync => "InSync",
            Self::Paused => "Paused",
            Self::Promoting => "Promoting",
            Self::Promoted => "Promoted",
            Self::Failed => "Failed",
            Self::Skipped => "Skipped",
            Self::Outgoing => "Outgoing",
            Self::Idle => "Idle",
        }
    }

    const fn from_wire(number: i8) -> Self {
        match number {
            state::COPYING => Self::Copying,
            state::IN_SYNC => Self::InSync,
            state::PAUSED => Self::Paused,
            state::PROMOTING => Self::Promoting,
            state::PROMOTED => Self::Promoted,
            state::FAILED => Self::Failed,
            state::SKIPPED => Self::Skipped,
            state::OUTGOING => Self::Outgoing,
            state::IDLE => Self::Idle,
            _ => Self::Unknown,
        }
    }
}

impl fmt::Display for MirrorState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

/// One mirror.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorStatus {
    /// Its name.
    pub name: String,
    /// Its settings.
    pub spec: MirrorSpec,
    /// `None` until the brokers have reached the source.
    pub source_cluster_id: Option<String>,
    /// Whether it is paused.
    pub is_paused: bool,
    /// The broker that coordinates it.
    pub coordinator: Option<i32>,
    /// The summary of its topics' states.
    pub state: MirrorState,
    /// The number of offsets that all topics lack.
    pub lag: Option<i64>,
    /// The highest `lag_ms` of its topics.
    pub lag_ms: Option<i64>,
    /// The number of groups whose offsets are copied.
    pub groups: i32,
    /// The number of copied ACLs.
    pub acls: i32,
    /// The number of copied quotas.
    pub quotas: i32,
    /// Failures that concern no single topic.
    pub problems: Vec<MirrorProblem>,
    /// Facts that stop nothing, such as configs that are not copied.
    pub notes: Vec<String>,
    /// Its topics, sorted by name.
    pub topics: Vec<MirrorTopic>,
    /// Whether this cluster owns the ACLs and quotas that name no topic. `None` unless the source
    /// mirrors this cluster too.
    pub is_owner: Option<bool>,
}

/// One topic of a mirror.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorTopic {
    /// Its name in both clusters.
    pub name: String,
    /// Its id here.
    pub id: Uuid,
    /// Its id in the source.
    pub source_id: Uuid,
    /// Its state.
    pub state: MirrorState,
    /// The promotion that is under way or done.
    pub promotion: Option<Promotion>,
    /// Whether this mirror has fenced the topic in the source.
    pub is_fenced: bool,
    /// The number of offsets that the copy lacks.
    pub lag: Option<i64>,
    /// The time since the copy last had all records of the source.
    pub lag_ms: Option<i64>,
    /// Its failures.
    pub problems: Vec<MirrorProblem>,
    /// The conditions that its promotion waits for.
    pub blockers: Vec<MirrorProblem>,
    /// Its partitions, in order.
    pub partitions: Vec<MirrorPartition>,
}

/// One partition of a mirror topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorPartition {
    /// Its number.
    pub partition: i32,
    /// The high watermark here.
    pub end_offset: Option<i64>,
    /// The source's high watermark.
    pub source_end_offset: Option<i64>,
    /// After the promotion: the first offset that is not from the source.
    pub promoted_offset: Option<i64>,
    /// After the promotion: the source's high watermark as last seen before it.
    pub promoted_source_offset: Option<i64>,
    /// After a forced promotion: the offset from which the copied records differ from the source's,
    /// as after an unclean election there.
    pub diverged_offset: Option<i64>,
    /// The transactions that a forced promotion has aborted.
    pub aborted: Vec<AbortedTransaction>,
}

/// A transaction that is aborted in one partition. Other partitions may have its commit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AbortedTransaction {
    /// Its producer.
    pub producer_id: i64,
    /// The offset of its first record.
    pub first_offset: i64,
}

/// A failure, or a condition that blocks a promotion.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorProblem {
    /// One word for programs, such as `SourceUnreachable`.
    pub reason: String,
    /// The cause and the remedy.
    pub message: String,
}

impl MirrorStatus {
    /// The topic with this name.
    pub fn topic(&self, name: &str) -> Option<&MirrorTopic> {
        self.topics.iter().find(|it| it.name == name)
    }

    pub(super) fn from_wire(mirror: wire::MirrorStatus) -> Self {
        let topics = mirror.topics.into_iter();
        Self {
            name: mirror.name,
            spec: MirrorSpec::from_wire(mirror.spec),
            source_cluster_id: Some(mirror.source_cluster_id).filter(|it| !it.is_empty()),
            is_paused: mirror.is_paused,
            coordinator: (0 <= mirror.coordinator).then_some(mirror.coordinator),
            state: MirrorState::from_wire(mirror.state),
            lag: known(mirror.lag),
            lag_ms: known(mirror.lag_ms),
            groups: mirror.groups,
            acls: mirror.acls,
            quotas: mirror.quotas,
            problems: problems(mirror.problems),
            notes: mirror.notes,
            is_owner: (0 < mirror.term).then_some(mirror.is_owner),
            topics: topics.map(MirrorTopic::from_wire).collect(),
        }
    }
}

impl MirrorTopic {
    /// Whether the topic is a read-only copy, which can be promoted.
    pub const fn is_read_only(&self) -> bool {
        use MirrorState::{Outgoing, Promoted, Skipped};
        !matches!(self.state, Promoted | Skipped | Outgoing)
    }

    /// Sentences about the offsets and transactions that a forced promotion has lost, or may have.
    pub fn losses(&self) -> Vec<String> {
        let mut losses = Vec::new();
        if self.promotion != Some(Promotion::Forced) {
            return losses;
        }
        for partition in &self.partitions {
            let Some(first) = partition.shared_end() else {
                continue;
            };
            let name = format!("{}-{}", self.name, partition.partition);
            let last = partition.lost_offsets().map(|it| it.end - 1);
            let lost = match (last, partition.source_end_offset) {
                (None, Some(_)) => None,
                (None, None) => Some(format!("from {first} on, if the source has any")),
                (Some(last), Some(_)) => Some(format!("{first} to {last}")),
                (Some(last), None) => Some(format!("{first} to {last}, and any later ones")),
            };
            losses.extend(lost.map(|it| format!("{name} lacks the source's offsets {it}")));
            let replaced = partition.diverged_offset.zip(partition.promoted_offset);
            losses.extend(replaced.map(|(first, end)| {
                let last = end - 1;
                format!(
                    "{name} keeps records at the offsets {first} to {last} that the source has lost"
                )
            }));
            losses.extend(partition.aborted.iter().map(|it| {
                format!(
                    "{name} has aborted the transaction of producer {} from offset {}, which may \
                     be committed elsewhere",
                    it.producer_id, it.first_offset
                )
            }));
        }
        losses
    }

    fn from_wire(topic: wire::MirrorTopicStatus) -> Self {
        let partitions = topic.partitions.iter();
        Self {
            name: topic.name,
            id: topic.topic_id,
            source_id: topic.source_topic_id,
            state: MirrorState::from_wire(topic.state),
            promotion: Promotion::from_wire(topic.promotion),
            is_fenced: topic.is_fenced,
            lag: known(topic.lag),
            lag_ms: known(topic.lag_ms),
            problems: problems(topic.problems),
            blockers: problems(topic.blockers),
            partitions: partitions.map(MirrorPartition::from_wire).collect(),
        }
    }
}

impl MirrorPartition {
    /// After the promotion: the offset below which both clusters surely have the same records.
    pub fn shared_end(&self) -> Option<i64> {
        let end = self.promoted_offset?;
        Some(self.diverged_offset.map_or(end, |it| it.min(end)))
    }

    /// After the promotion: the offsets that only the source has, as far as they are known.
    pub fn lost_offsets(&self) -> Option<Range<i64>> {
        let end = self.source_end_offset.max(self.promoted_source_offset)?;
        Some(self.shared_end()?..end).filter(|it| !it.is_empty())
    }

    fn from_wire(partition: &wire::MirrorPartitionStatus) -> Self {
        let aborted = partition.aborted.iter().map(|it| AbortedTransaction {
            producer_id: it.producer_id,
            first_offset: it.first_offset,
        });
        Self {
            partition: partition.partition,
            end_offset: known(partition.end_offset),
            source_end_offset: known(partition.source_end_offset),
            promoted_offset: known(partition.promoted_offset),
            promoted_source_offset: known(partition.promoted_source_offset),
            diverged_offset: known(partition.diverged_offset),
            aborted: aborted.collect(),
        }
    }
}

fn problems(problems: Vec<wire::MirrorProblem>) -> Vec<MirrorProblem> {
    let each = problems.into_iter().map(|it| MirrorProblem {
        reason: it.reason,
        message: it.message,
    });
    each.collect()
}

fn known(number: i64) -> Option<i64> {
    (0 <= number).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forced_promotion_has_lost_nothing_only_if_the_source_says_so_now() {
        let losses = |promoted_source_offset, source_end_offset| {
            let topic = MirrorTopic::from_wire(wire::MirrorTopicStatus {
                name: "t".to_owned(),
                promotion: wire::promotion::FORCED,
                partitions: vec![wire::MirrorPartitionStatus {
                    promoted_offset: 5,
                    promoted_source_offset,
                    source_end_offset,
                    ..Default::default()
                }],
                ..Default::default()
            });
            let losses = topic.losses().concat();
            losses.replace("t-0 lacks the source's offsets ", "")
        };
        assert_eq!(losses(5, 5), "");
        assert_eq!(losses(5, -1), "from 5 on, if the source has any");
        assert_eq!(losses(7, -1), "5 to 6, and any later ones");
        assert_eq!(losses(7, 9), "5 to 8");
    }
}
