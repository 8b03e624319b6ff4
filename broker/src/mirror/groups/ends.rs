//! Checks whether mirror topics have caught up with the offsets that a group has committed in the
//! source cluster. For that, it reads the high watermarks from the partition leaders of both
//! clusters.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use odradek_metadata::TopicImage;
use odradek_protocol::{
    BrokerId,
    messages::list_offsets::{
        LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse,
        ListOffsetsTopic,
    },
};
use tokio::time::timeout;

use super::{Groups, Lane, read::ReadError};
use crate::{coordinator::offsets::copied::SourceOffset, mirror::source::Source};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);

type PartitionsByTopic<'a> = BTreeMap<&'a str, Vec<ListOffsetsPartition>>;

impl Groups {
    /// The sum of our high watermarks in each topic; `None` if a leader has not answered.
    pub(crate) async fn summed_ends(&self, topics: &[&TopicImage]) -> Vec<Option<i64>> {
        let mut partitions = Vec::new();
        for &topic in topics {
            let topic = Arc::new(topic.clone());
            partitions.extend(
                (0..topic.partitions.len() as i32).map(|partition| SourceOffset {
                    topic: Arc::clone(&topic),
                    partition,
                    offset: 0,
                    leader_epoch: None,
                    metadata: String::new(),
                }),
            );
        }
        let mut ends = self.high_watermarks(&partitions).await.into_iter();
        let sum = |topic: &&TopicImage| {
            let own: Vec<_> = ends.by_ref().take(topic.partitions.len()).collect();
            own.into_iter().sum()
        };
        topics.iter().map(sum).collect()
    }

    /// Our high watermark in the partition of each offset; `None` if its leader has not answered.
    pub(super) async fn high_watermarks(&self, offsets: &[SourceOffset]) -> Vec<Option<i64>> {
        let mut by_leader = BTreeMap::<BrokerId, PartitionsByTopic<'_>>::new();
        for it in offsets {
            let leader = it.topic.partition(it.partition).and_then(|it| it.leader);
            if let Some(leader) = leader.filter(|it| *it != self.me) {
                let topics = by_leader.entry(leader).or_default();
                topics
                    .entry(&it.topic.name)
                    .or_default()
                    .push(latest(it.partition));
            }
        }
        let mut asked = Vec::new();
        for (leader, topics) in by_leader {
            asked.push(timeout(
                ANSWER_TIME_MAX,
                self.ask_leader(leader, request(topics)),
            ));
        }
        let answers = join_all(asked).await;
        let mut ends = BTreeMap::new();
        for topic in answers.iter().flatten().flatten().flat_map(|it| &it.topics) {
            let found = topic
                .partitions
                .iter()
                .filter(|it| !it.error_code.is_error());
            ends.extend(found.map(|it| ((topic.name.as_str(), it.partition_index), it.offset)));
        }
        let each = offsets.iter().map(|it| {
            let remote = ends.get(&(&*it.topic.name, it.partition)).copied();
            remote.or_else(|| self.coordinator.led_end(&it.topic.name, it.partition))
        });
        each.collect()
    }

    async fn ask_leader(
        &self,
        leader: BrokerId,
        request: ListOffsetsRequest,
    ) -> Option<ListOffsetsResponse> {
        self.peers
            .to(leader, Lane::Ends)
            .await
            .ok()?
            .call(&request)
            .await
            .ok()
    }
}

fn request(topics: PartitionsByTopic<'_>) -> ListOffsetsRequest {
    let topics = topics.into_iter();
    let topics = topics.map(|(name, partitions)| ListOffsetsTopic {
        name: name.into(),
        partitions,
    });
    ListOffsetsRequest {
        topics: topics.collect(),
        ..Default::default()
    }
}

/// Whether one of these committed offsets is beyond our high watermark in `ends`. An offset beyond
/// the source's high watermark too does not count: the mirror never reaches it, and a consumer
/// resets its position in either cluster.
pub(super) async fn is_any_ahead(
    source: &Source,
    offsets: &[SourceOffset],
    ends: &[Option<i64>],
) -> Result<bool, ReadError> {
    let ahead: Vec<_> = offsets
        .iter()
        .zip(ends)
        .filter(|(it, end)| **end < Some(it.offset))
        .collect();
    let names: BTreeSet<_> = ahead.iter().map(|it| it.0.topic.name.to_string()).collect();
    if names.is_empty() || ahead.iter().any(|it| it.1.is_none()) {
        return Ok(!names.is_empty());
    }
    let described = source.metadata(Some(&Vec::from_iter(names))).await?.topics;
    let mut by_leader = BTreeMap::<i32, PartitionsByTopic<'_>>::new();
    for (it, _) in &ahead {
        let topic = described
            .iter()
            .filter(|topic| topic.name.as_deref() == Some(&it.topic.name));
        let partition = topic
            .flat_map(|it| &it.partitions)
            .find(|found| found.partition_index == it.partition);
        let topics = by_leader
            .entry(partition.map_or(-1, |it| it.leader_id))
            .or_default();
        topics
            .entry(&it.topic.name)
            .or_default()
            .push(latest(it.partition));
    }
    let mut theirs = BTreeMap::new();
    for (leader, topics) in by_leader {
        for topic in source
            .broker(leader)
            .await?
            .call(&request(topics))
            .await?
            .topics
        {
            let found = topic
                .partitions
                .iter()
                .filter(|it| source.accepts(it.error_code) && 0 <= it.offset);
            theirs.extend(found.map(|it| ((topic.name.clone(), it.partition_index), it.offset)));
        }
    }
    let is_beyond = |it: &SourceOffset| {
        theirs
            .get(&(it.topic.name.to_string(), it.partition))
            .is_some_and(|end| *end < it.offset)
    };
    Ok(!ahead.iter().all(|it| is_beyond(it.0)))
}

fn latest(partition_index: i32) -> ListOffsetsPartition {
    ListOffsetsPartition {
        partition_index,
        timestamp: LATEST_TIMESTAMP,
        ..Default::default()
    }
}
