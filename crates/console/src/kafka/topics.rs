//! Topics, and the offsets and sizes of their partitions. No request here creates a topic.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures_util::future::join_all;
use odradek_admin_api::Figure;
use odradek_client::{Admin, ErrorCode, Uuid};
pub(crate) use odradek_protocol::messages::metadata::MetadataResponsePartition as Partition;
use odradek_protocol::messages::{
    describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
    describe_log_dirs::DescribeLogDirsRequest,
    list_offsets::{
        EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
        LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
    },
    metadata::{MetadataRequest, MetadataRequestTopic},
};

use super::{ANSWER_TIME_MAX, ask};
use crate::web::problem::Problem;

#[derive(Debug, Clone)]
pub(crate) struct Topic {
    pub(crate) name: String,
    pub(crate) id: Uuid,
    pub(crate) is_internal: bool,
    /// In the order of their numbers.
    pub(crate) partitions: Vec<Partition>,
}

/// A number for each partition whose broker has answered.
#[derive(Debug, Default)]
pub(crate) struct Figures(HashMap<String, BTreeMap<i32, i64>>);

/// A place in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OffsetSpec {
    Start,
    /// The first record on the leader's disk. Only the bucket has the records before it.
    LocalStart,
    /// The first record that is not tiered yet. Its offset is -1 if the topic is not tiered.
    PendingUpload,
    End,
    /// The end for `read_committed` consumers.
    StableEnd,
    /// The first record from this time on. Its offset is -1 if there is no such record.
    Time(i64),
}

impl Topic {
    pub(crate) fn require_partition(&self, index: i32) -> Result<(), Problem> {
        if self.partitions.iter().any(|it| it.partition_index == index) {
            return Ok(());
        }
        Err(Problem::invalid(format!(
            "The topic “{}” has no partition {index}.",
            self.name
        )))
    }

    /// Refuses a change of the records or partitions that a coordinator keeps its state in.
    pub(crate) fn unless_internal(self) -> Result<Self, Problem> {
        if !self.is_internal {
            return Ok(self);
        }
        Err(Problem::invalid(format!(
            "“{}” is an internal topic: the brokers keep the state of all groups or transactions \
             in it. The console does not delete, purge, grow or write to it.",
            self.name
        )))
    }

    /// Each partition with the name of the topic.
    pub(crate) fn named_partitions(&self) -> impl Iterator<Item = (&str, &Partition)> {
        self.partitions.iter().map(|it| (self.name.as_str(), it))
    }
}

impl Figures {
    pub(crate) fn get(&self, topic: &str, partition: i32) -> Option<i64> {
        self.0.get(topic)?.get(&partition).copied()
    }

    /// The sum over all partitions.
    pub(crate) fn total(&self, topic: &Topic) -> Figure {
        let indexes = topic.partitions.iter().map(|it| it.partition_index);
        indexes
            .map(|it| Figure::from(self.get(&topic.name, it)))
            .sum()
    }

    /// The number of offsets from `starts` up to these offsets, in all partitions.
    pub(crate) fn records_from(&self, starts: &Self, topic: &Topic) -> Figure {
        let name = &topic.name;
        let records = |index| Some((self.get(name, index)? - starts.get(name, index)?).max(0));
        let indexes = topic.partitions.iter().map(|it| it.partition_index);
        indexes.map(|it| Figure::from(records(it))).sum()
    }
}

/// The values of some keys for each topic. A topic is missing if the broker does not answer.
pub(crate) async fn config_values(
    admin: &Admin,
    topics: impl Iterator<Item = &Topic>,
    keys: &[&str],
) -> HashMap<String, HashMap<String, String>> {
    const TOPIC: i8 = 2;
    let resources = topics.map(|it| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: it.name.clone(),
        configuration_keys: Some(keys.iter().map(ToString::to_string).collect()),
    });
    let request = DescribeConfigsRequest {
        resources: resources.collect(),
        ..Default::default()
    };
    let results = ask(admin, None, &request).await.into_iter();
    let each = results.flat_map(|it| it.results).map(|result| {
        let values = result.configs.into_iter();
        let values = values.filter_map(|it| Some((it.name, it.value?)));
        (result.resource_name, values.collect())
    });
    each.collect()
}

/// The named topics, or all topics, that exist and that the person may describe. They are sorted by
/// name, with the internal topics last.
pub(crate) async fn list(
    admin: &Admin,
    names: Option<BTreeSet<&str>>,
) -> Result<Vec<Topic>, Problem> {
    let named = |name: &str| MetadataRequestTopic {
        name: Some(name.to_owned()),
        ..Default::default()
    };
    let request = MetadataRequest {
        topics: names.map(|names| names.into_iter().map(named).collect()),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    let answered = ask(admin, None, &request).await?.topics.into_iter();
    let found = answered
        .filter(|it| !it.error_code.is_error())
        .filter_map(|mut it| {
            it.partitions.sort_unstable_by_key(|it| it.partition_index);
            Some(Topic {
                name: it.name?,
                id: it.topic_id,
                is_internal: it.is_internal,
                partitions: it.partitions,
            })
        });
    let mut topics: Vec<_> = found.collect();
    topics.sort_by(|a, b| (a.is_internal, &a.name).cmp(&(b.is_internal, &b.name)));
    Ok(topics)
}

pub(crate) async fn find(admin: &Admin, name: &str) -> Result<Topic, Problem> {
    let found = list(admin, Some([name].into())).await?.pop();
    found.ok_or_else(|| {
        Problem::not_found(format!("There is no topic “{name}”.")).link("See all topics", "/topics")
    })
}

/// The offsets of a place in all partitions of the topics.
pub(crate) async fn offsets(
    admin: &Admin,
    topics: impl IntoIterator<Item = &Topic>,
    place: OffsetSpec,
) -> Figures {
    let timestamp = match place {
        OffsetSpec::Start => EARLIEST_TIMESTAMP,
        OffsetSpec::LocalStart => EARLIEST_LOCAL_TIMESTAMP,
        OffsetSpec::PendingUpload => EARLIEST_PENDING_UPLOAD_TIMESTAMP,
        OffsetSpec::End | OffsetSpec::StableEnd => LATEST_TIMESTAMP,
        OffsetSpec::Time(ms) => ms,
    };
    let mut by_leader = BTreeMap::<i32, BTreeMap<&str, Vec<_>>>::new();
    let partitions = topics.into_iter().flat_map(Topic::named_partitions);
    for (topic, it) in partitions.filter(|(_, it)| 0 <= it.leader_id) {
        let wanted = ListOffsetsPartition {
            partition_index: it.partition_index,
            timestamp,
            ..Default::default()
        };
        by_leader
            .entry(it.leader_id)
            .or_default()
            .entry(topic)
            .or_default()
            .push(wanted);
    }
    let answers = by_leader.into_iter().map(async |(leader, topics)| {
        let topics = topics
            .into_iter()
            .map(|(name, partitions)| ListOffsetsTopic {
                name: name.to_owned(),
                partitions,
            });
        let request = ListOffsetsRequest {
            topics: topics.collect(),
            isolation_level: (place == OffsetSpec::StableEnd).into(),
            timeout_ms: ANSWER_TIME_MAX.as_millis() as i32,
            ..Default::default()
        };
        ask(admin, Some(leader), &request).await
    });
    let mut figures = Figures::default();
    for topic in join_all(answers)
        .await
        .into_iter()
        .flatten()
        .flat_map(|it| it.topics)
    {
        let found = topic
            .partitions
            .iter()
            .filter(|it| it.error_code == ErrorCode::None);
        figures
            .0
            .entry(topic.name)
            .or_default()
            .extend(found.map(|it| (it.partition_index, it.offset)));
    }
    figures
}

/// The size of each partition at its leader. It needs Describe on the cluster.
pub(crate) async fn sizes(admin: &Admin, topics: impl IntoIterator<Item = &Topic>) -> Figures {
    let partitions = topics.into_iter().flat_map(Topic::named_partitions);
    let led: HashMap<_, _> = partitions
        .map(|(topic, it)| ((topic, it.partition_index), it.leader_id))
        .collect();
    let leaders: BTreeSet<_> = led.values().filter(|id| 0 <= **id).collect();
    let request = DescribeLogDirsRequest {
        topics: None,
        with_load: false,
    };
    let answers = join_all(leaders.iter().map(|id| ask(admin, Some(**id), &request))).await;
    let mut figures = Figures::default();
    for (broker, answer) in leaders.into_iter().zip(answers) {
        for topic in answer
            .iter()
            .flat_map(|it| &it.results)
            .flat_map(|it| &it.topics)
        {
            let sizes = topic
                .partitions
                .iter()
                .map(|it| (it.partition_index, it.partition_size));
            let sizes = sizes.filter(|it| led.get(&(topic.name.as_str(), it.0)) == Some(broker));
            figures
                .0
                .entry(topic.name.clone())
                .or_default()
                .extend(sizes);
        }
    }
    figures
}
