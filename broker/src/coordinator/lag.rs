//! The consumer lag of groups, for Prometheus and for operators.
//!
//! The lag is not stored. It is computed on request, from the committed offsets and the partitions'
//! high watermarks.
//!
//! **Bound:** one scrape shows at most [`SERIES_MAX`] partitions of groups. Groups with members
//! come first. A separate metric counts the omitted partitions.

use std::{fmt, sync::Arc};

use odradek_admin_api::Figure;
use odradek_coordinator::{group::GroupError, kind::AnyGroup};
use odradek_metadata::MetadataImage;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};

use super::{Coordinator, internal_topic::OFFSETS_TOPIC, offsets::delete::is_orphan, shard::Entry};

/// The maximum number of lag series in one scrape. A series takes about 100 bytes of the response.
pub(crate) const SERIES_MAX: usize = 10_000;

/// How far a group has read one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PartitionLag {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
    /// The offset of the next record that the group will read. -1 if nobody reads the partition,
    /// and the group has no offset in it.
    pub(crate) committed: i64,
    /// The partition's high watermark. `None` if it is unknown. The coordinator knows it only for
    /// partitions that this broker leads; the admin port asks the other leaders.
    pub(crate) end: Option<i64>,
}

/// The lag of all groups at one moment.
#[derive(Debug, Default)]
pub(crate) struct Lags {
    shown: Vec<(Arc<str>, PartitionLag)>,
    /// The number of committed offsets that are not shown. A shard that is being loaded counts as
    /// one.
    omitted: usize,
}

impl PartitionLag {
    /// The number of records that the group has not read. 0 if the committed offset is beyond the
    /// end, which happens after records were lost.
    pub(crate) fn records(&self) -> Option<i64> {
        self.end
            .map(|end| end.saturating_sub(self.committed.max(0)).max(0))
    }
}

impl Coordinator {
    /// Whether some groups have no coordinator, so that no broker lists them.
    pub(crate) fn is_any_missing(image: &MetadataImage) -> bool {
        let topic = image.topic(OFFSETS_TOPIC);
        topic.is_some_and(|it| it.partitions.iter().any(|it| it.leader.is_none()))
    }

    /// A group's lag, by topic and partition. Empty if the group does not exist.
    pub(crate) fn lag_of(&self, group: &str) -> Result<Vec<PartitionLag>, GroupError> {
        let shard = self.shard_of(group)?;
        let mut lags: Vec<_> = match shard.active()?.groups.get(group) {
            Some(entry) => positions(entry, &self.metadata.image()).collect(),
            None => return Ok(Vec::new()),
        };
        for lag in &mut lags {
            self.look_up_end(lag);
        }
        Ok(lags)
    }

    /// The lag of all groups that this broker coordinates.
    pub(crate) fn lags(&self) -> Lags {
        let mut lags = Lags::default();
        let shards = self.shards();
        let image = self.metadata.image();
        for with_members in [true, false] {
            for shard in &shards {
                let Ok(state) = shard.active() else {
                    lags.omitted += usize::from(with_members);
                    continue;
                };
                for (group, entry) in &state.groups {
                    if entry.group.is_empty() != with_members {
                        lags.add(group, entry, &image);
                    }
                }
            }
        }
        for (_, lag) in &mut lags.shown {
            self.look_up_end(lag);
        }
        lags
    }

    pub(super) fn look_up_end(&self, lag: &mut PartitionLag) {
        lag.end = self.led_end(&lag.topic, lag.partition);
    }

    /// The high watermark of a partition, if this broker leads it.
    pub(crate) fn led_end(&self, topic: &str, partition: i32) -> Option<i64> {
        self.replicas
            .partition(topic, partition)
            .ok()?
            .latest_offset()
    }
}

impl Lags {
    /// All partitions that are shown, so that the caller can fill in missing ends.
    pub(crate) fn partitions_mut(&mut self) -> impl Iterator<Item = &mut PartitionLag> {
        self.shown.iter_mut().map(|(_, lag)| lag)
    }

    /// The lag of all groups in the topics that exist.
    pub(crate) fn total(&self, image: &MetadataImage) -> Figure {
        let shown = self.shown.iter().map(|(_, lag)| lag);
        total(shown, image).at_least_if(0 < self.omitted)
    }

    fn add(&mut self, group: &Arc<str>, entry: &Entry, image: &MetadataImage) {
        let room = SERIES_MAX.saturating_sub(self.shown.len());
        let before = self.shown.len();
        let positions = positions(entry, image).take(room);
        self.shown
            .extend(positions.map(|lag| (Arc::clone(group), lag)));
        let added = self.shown.len() - before;
        self.omitted += entry.offsets.entries().saturating_sub(added);
    }
}

pub(super) fn total<'a>(
    lags: impl Iterator<Item = &'a PartitionLag>,
    image: &MetadataImage,
) -> Figure {
    let existing = lags.filter(|it| image.topic(&it.topic).is_some());
    existing.map(|it| Figure::from(it.records())).sum()
}

/// The committed offsets of a group, and the partitions that it has forgotten to assign. `end` is
/// not filled in yet.
fn positions(entry: &Entry, image: &MetadataImage) -> impl Iterator<Item = PartitionLag> {
    let all = entry.offsets.iter();
    let all = all.filter(|(topic, _, committed)| !is_orphan(image, topic, committed));
    let committed = all.map(|(topic, partition, committed)| PartitionLag {
        topic: Arc::clone(topic),
        partition,
        committed: committed.position(image, partition).0,
        end: None,
    });
    let partitions = |topic: &str| image.topic(topic).map_or(0, |it| it.partitions.len());
    let mut unread = match &entry.group {
        AnyGroup::Classic(group) => group.unassigned(&partitions),
        AnyGroup::Consumer(_) => Vec::new(),
    };
    unread.retain(|(topic, partition)| entry.offsets.get(topic, *partition).is_none());
    committed.chain(unread.into_iter().map(|(topic, partition)| PartitionLag {
        topic: topic.into(),
        partition,
        committed: -1,
        end: None,
    }))
}

impl Collector for Lags {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Self { shown, omitted } = self;
        let unknown = shown.iter().filter(|(_, lag)| lag.end.is_none()).count();
        let gauge = ConstGauge::new((omitted + unknown) as u64);
        let descriptor = encoder.encode_descriptor(
            "odradek_consumer_group_lag_omitted",
            "Committed offsets whose lag is not shown: too many, or no answer from the leader",
            None,
            gauge.metric_type(),
        )?;
        gauge.encode(descriptor)?;
        if shown.is_empty() {
            return Ok(());
        }
        let mut family = encoder.encode_descriptor(
            "odradek_consumer_group_lag",
            "Records that a group has not read, counted from its committed offset",
            None,
            MetricType::Gauge,
        )?;
        for (group, lag) in shown {
            let Some(records) = lag.records() else {
                continue;
            };
            let labels = [
                ("group", group.to_string()),
                ("topic", lag.topic.to_string()),
                ("partition", lag.partition.to_string()),
            ];
            ConstGauge::new(records).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_what_is_left_to_read_and_never_negative() {
        let lag = |committed, end| PartitionLag {
            topic: "t".into(),
            partition: 0,
            committed,
            end,
        };
        assert_eq!(lag(3, Some(10)).records(), Some(7));
        assert_eq!(lag(10, Some(10)).records(), Some(0));
        assert_eq!(lag(12, Some(10)).records(), Some(0));
        assert_eq!(lag(3, None).records(), None);
    }
}
