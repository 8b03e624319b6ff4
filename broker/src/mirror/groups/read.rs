//! Reads groups from a mirror's source cluster: their states with ListGroups, and their committed
//! offsets with OffsetFetch, or with DescribeShareGroupOffsets for a share group.
//!
//! **Invariant:** callers read a group's state, then its offsets, then the topic ids. So the
//! offsets of an empty group are its final ones, and they do not belong to a re-created topic.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use futures_util::future::{join, join_all};
use odradek_connection::{CallError, Connection};
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    ErrorCode, LeaderEpoch, Uuid,
    messages::{
        describe_groups::DescribeGroupsRequest,
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
            DescribeShareGroupOffsetsResponse,
        },
        list_groups::{ListGroupsRequest, ListedGroup},
        list_offsets::{
            LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
        },
        mirror::{promotion, state},
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
            OffsetFetchResponseTopic,
        },
    },
};
use parking_lot::Mutex;

use super::Topics;
use crate::{
    coordinator::{internal_topic::OFFSETS_TOPIC, offsets::copied::SourceOffset},
    mirror::source::{Source, SourceError, mirrors_of},
};

/// The last version of `OffsetFetch` with a single group. Kafka 2.8 has no later one.
const SINGLE_GROUP_VERSION: i16 = 7;

/// The state of a group that does not exist.
const DEAD: &str = "Dead";

/// Why the source has not described a group.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the source refuses; give the mirror's user Describe on the group")]
    NotAuthorized,
    #[error("the source answers \"{0}\"")]
    Refused(ErrorCode),
    /// A broker that is partitioned from its cluster still serves its old groups, with old offsets.
    #[error("the source's brokers disagree about a group's coordinator")]
    Disputed,
}

impl ReadError {
    /// Passes an error code to `source`, because it may mean that a connection reaches the wrong
    /// broker.
    pub(super) fn check_misrouting(&self, source: &Source) {
        if let Self::Refused(code) = self {
            source.accepts(*code);
        }
    }
}

/// A group in the source, and the connection to its coordinator there.
#[derive(Debug)]
pub(super) struct SourceGroup {
    pub(super) group: ListedGroup,
    coordinator: Connection,
}

/// The offsets of a group in the mirror's topics.
#[derive(Debug, Default)]
pub(super) struct Offsets {
    pub(super) stable: Vec<SourceOffset>,
    /// The topics with an offset in an open transaction.
    pub(super) unstable: BTreeSet<Arc<str>>,
}

/// All wanted groups, and the reasons why some may be missing.
pub(super) async fn list(
    source: &Source,
    is_wanted: &(impl Fn(&str) -> bool + Sync),
) -> Result<(Vec<SourceGroup>, Vec<ReadError>), ReadError> {
    let metadata = source.metadata(Some(&[OFFSETS_TOPIC.to_owned()])).await?;
    let mut groups = Vec::new();
    let mut errors = Vec::new();
    // No broker lists the groups of a partition without a leader.
    if metadata
        .topics
        .iter()
        .flat_map(|it| &it.partitions)
        .any(|it| it.leader_id < 0)
    {
        errors.push(ReadError::Refused(ErrorCode::CoordinatorNotAvailable));
    }
    // Any group in two lists may show that one broker has answered in place of another.
    let seen = Mutex::new(BTreeSet::new());
    let repeats = AtomicBool::new(false);
    let is_wanted = &|group: &str| {
        repeats.fetch_or(!seen.lock().insert(group.to_owned()), Ordering::Relaxed);
        is_wanted(group)
    };
    let offsets_topic = || metadata.topics.iter().flat_map(|it| &it.partitions);
    let ask = |id| {
        let led = offsets_topic().find(|it| it.leader_id == id);
        async move {
            let broker = source.broker(id).await?;
            let misrouted = is_misrouted(source, &broker, led.map(|it| it.partition_index));
            match join(list_at(&broker, is_wanted), misrouted).await {
                (_, true) => Err(ReadError::Disputed),
                (listed, false) => listed,
            }
        }
    };
    let asked: Vec<_> = metadata.brokers.iter().map(|it| ask(it.node_id)).collect();
    for answer in join_all(asked).await {
        match answer {
            Ok(listed) => groups.extend(listed),
            Err(error) => errors.push(error),
        }
    }
    if drop_disputed(&mut groups) || repeats.load(Ordering::Relaxed) {
        source.suspect_misrouting();
        errors.push(ReadError::Disputed);
    }
    Ok((groups, errors))
}

/// Whether a broker denies that it leads this partition of `__consumer_offsets`. The connection may
/// then reach the wrong broker, whose list lacks groups without any other sign.
async fn is_misrouted(source: &Source, broker: &Connection, led: Option<i32>) -> bool {
    let Some(partition_index) = led else {
        return false;
    };
    let partitions = vec![ListOffsetsPartition {
        partition_index,
        timestamp: LATEST_TIMESTAMP,
        ..Default::default()
    }];
    let name = OFFSETS_TOPIC.to_owned();
    let request = ListOffsetsRequest {
        topics: vec![ListOffsetsTopic { name, partitions }],
        ..Default::default()
    };
    let topics = broker.call(&request).await.map(|it| it.topics);
    let mut answers = topics.iter().flatten().flat_map(|it| &it.partitions);
    let denies = answers.any(|it| it.error_code == ErrorCode::NotLeaderOrFollower);
    if denies {
        source.suspect_misrouting();
    }
    denies
}

/// Drops the groups that two brokers list. Returns whether there were any.
fn drop_disputed(groups: &mut Vec<SourceGroup>) -> bool {
    let mut seen = BTreeSet::new();
    let twice = groups
        .iter()
        .map(SourceGroup::name)
        .filter(|it| !seen.insert(*it));
    let twice: BTreeSet<_> = twice.map(str::to_owned).collect();
    groups.retain(|it| !twice.contains(it.name()));
    !twice.is_empty()
}

/// One group. If it does not exist, it is dead and has no offsets.
pub(super) async fn find(source: &Source, name: &str) -> Result<SourceGroup, ReadError> {
    let coordinator = source.coordinator(name).await?;
    let found = list_at(&coordinator, &|it| it == name).await?.pop();
    Ok(found.unwrap_or_else(|| SourceGroup {
        group: ListedGroup {
            group_id: name.to_owned(),
            group_state: DEAD.to_owned(),
            ..ListedGroup::default()
        },
        coordinator,
    }))
}

async fn list_at(
    coordinator: &Connection,
    is_wanted: &(impl Fn(&str) -> bool + Sync),
) -> Result<Vec<SourceGroup>, ReadError> {
    let mut response = coordinator.call(&ListGroupsRequest::default()).await?;
    check(response.error_code)?;
    response.groups.retain(|it| is_wanted(&it.group_id));
    add_states(coordinator, &mut response.groups).await?;
    let listed = |group| SourceGroup {
        group,
        coordinator: coordinator.clone(),
    };
    Ok(response.groups.into_iter().map(listed).collect())
}

/// Before version 4, ListGroups has no states.
async fn add_states(coordinator: &Connection, groups: &mut [ListedGroup]) -> Result<(), ReadError> {
    let mut unknown: BTreeMap<_, _> = groups
        .iter_mut()
        .filter(|it| it.group_state.is_empty())
        .map(|it| (it.group_id.clone(), it))
        .collect();
    if unknown.is_empty() {
        return Ok(());
    }
    let request = DescribeGroupsRequest {
        groups: unknown.keys().cloned().collect(),
        ..Default::default()
    };
    for described in coordinator.call(&request).await?.groups {
        if let Some(group) = unknown
            .get_mut(&described.group_id)
            .filter(|_| !described.error_code.is_error())
        {
            group.group_state = described.group_state;
        }
    }
    Ok(())
}

/// The offsets of many groups, in their order. Each coordinator gets one request, if it can.
pub(super) async fn offsets_of(
    groups: &[SourceGroup],
    topics: &Topics,
) -> Vec<Result<Offsets, ReadError>> {
    let mut batches = BTreeMap::<_, Vec<&SourceGroup>>::new();
    for group in groups.iter().filter(|it| !it.is_share_group()) {
        if group
            .coordinator
            .version_of::<OffsetFetchRequest>()
            .is_ok_and(|it| SINGLE_GROUP_VERSION < it)
        {
            batches
                .entry(group.coordinator.address())
                .or_default()
                .push(group);
        }
    }
    let mut asked = Vec::new();
    for batch in batches.values() {
        let named = batch.iter().map(|it| OffsetFetchRequestGroup {
            group_id: it.name().to_owned(),
            topics: None,
            ..Default::default()
        });
        let request = OffsetFetchRequest {
            groups: named.collect(),
            require_stable: true,
            ..Default::default()
        };
        asked.push(async move { batch[0].coordinator.call(&request).await });
    }
    let mut answers = BTreeMap::new();
    for (batch, response) in batches.values().zip(join_all(asked).await) {
        match response {
            Ok(response) => answers.extend(
                response
                    .groups
                    .into_iter()
                    .map(|it| (it.group_id.clone(), Ok(it))),
            ),
            Err(error) => answers.extend(
                batch
                    .iter()
                    .map(|it| (it.name().to_owned(), Err(error.clone()))),
            ),
        }
    }
    let mut each = Vec::new();
    for group in groups {
        let answer = answers.remove(group.name());
        each.push(async move {
            let mut offsets = match answer.transpose()? {
                Some(answer) => group.parse(answer.error_code, answer.topics, topics)?,
                None => group.offsets(topics, false).await?,
            };
            // A busy application has an open transaction at every look.
            if !offsets.unstable.is_empty() {
                offsets.stable = group.fetch(topics, None, false).await?.stable;
            }
            Ok(offsets)
        });
    }
    join_all(each).await
}

/// The ids of the `topics` whose source topics are neither deleted nor re-created.
pub(super) async fn unchanged(
    source: &Source,
    image: &MetadataImage,
    topics: &Topics,
) -> Result<BTreeSet<Uuid>, ReadError> {
    let names: Vec<_> = topics.keys().map(ToString::to_string).collect();
    let found = source.metadata(Some(&names)).await?.topics.into_iter();
    let same = found
        .filter(|it| !it.error_code.is_error())
        .filter_map(|original| {
            let copy = image
                .mirrors
                .topic(topics.get(original.name?.as_str())?.id)?;
            let known = copy.source_topic_id;
            (known.is_nil() || known == original.topic_id).then_some(copy.topic_id)
        });
    Ok(same.collect())
}

/// The ids of promoted topics that the source has copied back from here.
#[derive(Debug, Default)]
pub(super) struct Reversed {
    pub(super) copies: BTreeSet<Uuid>,
    /// The source has promoted them without a planned switch, so its commits may be a drill's.
    pub(super) drilled: BTreeSet<Uuid>,
}

/// Finds them among the `topics`. `None` if the source does not answer.
pub(super) async fn reversed(
    source: &Source,
    image: &MetadataImage,
    topics: &Topics,
) -> Option<Reversed> {
    let mut reversed = Reversed::default();
    let ids = topics.values().map(|it| it.id);
    let promoted = ids.filter(|it| !image.mirrors.state(*it).is_mirrored());
    let promoted: BTreeSet<_> = promoted.collect();
    if promoted.is_empty() {
        return Some(reversed);
    }
    let theirs = async { mirrors_of(&source.any_broker().await.ok()?).await.ok() };
    let theirs = Box::pin(theirs).await?.unwrap_or_default().mirrors;
    let topics = theirs.into_iter().flat_map(|it| it.topics);
    for topic in topics.filter(|it| promoted.contains(&it.source_topic_id)) {
        let ids = match (topic.state, topic.promotion) {
            (state::FAILED, _) | (state::PROMOTED, promotion::FENCED) => continue,
            (state::PROMOTED, _) => &mut reversed.drilled,
            _ => &mut reversed.copies,
        };
        ids.insert(topic.source_topic_id);
    }
    Some(reversed)
}

impl SourceGroup {
    pub(super) fn name(&self) -> &str {
        &self.group.group_id
    }

    pub(super) fn has_members(&self) -> bool {
        !["Empty", DEAD]
            .iter()
            .any(|it| self.group.group_state.eq_ignore_ascii_case(it))
    }

    pub(super) fn is_share_group(&self) -> bool {
        self.group.group_type.eq_ignore_ascii_case("share")
    }

    /// The group's committed offsets. With `by_name`, the request lists all partitions. Only that
    /// reveals a first commit in an open transaction, but it is too large for a sync of all groups.
    pub(super) async fn offsets(
        &self,
        topics: &Topics,
        by_name: bool,
    ) -> Result<Offsets, ReadError> {
        if self.is_share_group() {
            return self.start_offsets(topics).await;
        }
        let named = by_name.then(|| all_partitions(topics));
        self.fetch(topics, named, true).await
    }

    /// Without `require_stable`, an offset in an open transaction does not hide the committed one.
    async fn fetch(
        &self,
        topics: &Topics,
        named: Option<Vec<OffsetFetchRequestTopic>>,
        require_stable: bool,
    ) -> Result<Offsets, ReadError> {
        let request = OffsetFetchRequest {
            group_id: self.name().to_owned(),
            topics: named,
            require_stable,
            ..OffsetFetchRequest::default()
        };
        let response = self
            .coordinator
            .call_up_to(SINGLE_GROUP_VERSION, &request)
            .await?;
        self.parse(response.error_code, response.topics, topics)
    }

    fn parse(
        &self,
        code: ErrorCode,
        answer: Vec<OffsetFetchResponseTopic>,
        topics: &Topics,
    ) -> Result<Offsets, ReadError> {
        check(code)?;
        let mut offsets = Offsets::default();
        for found in answer {
            let Some(topic) = topics.get(found.name.as_str()) else {
                continue;
            };
            for it in found.partitions {
                if it.error_code == ErrorCode::UnstableOffsetCommit {
                    offsets.unstable.insert(Arc::clone(&topic.name));
                    continue;
                }
                check(it.error_code)?;
                offsets.add(SourceOffset {
                    topic: Arc::clone(topic),
                    partition: it.partition_index,
                    offset: it.committed_offset,
                    leader_epoch: LeaderEpoch::from_wire(it.committed_leader_epoch),
                    metadata: it.metadata.unwrap_or_default(),
                });
            }
        }
        if self.group.group_state == DEAD && !offsets.stable.is_empty() {
            // The group has reached this coordinator after the list, so its state is unknown.
            return Err(ReadError::Refused(ErrorCode::CoordinatorLoadInProgress));
        }
        Ok(offsets)
    }

    /// The partitions in which a share group has finished every record, by topic name.
    pub(super) async fn finished(&self) -> Result<BTreeSet<(String, i32)>, ReadError> {
        let groups = self.describe_share_offsets().await?.groups;
        let mut finished = BTreeSet::new();
        for topic in groups.into_iter().flat_map(|it| it.topics) {
            let partitions = topic.partitions.iter();
            let done = partitions.filter(|it| it.lag == 0 && !it.error_code.is_error());
            finished.extend(done.map(|it| (topic.topic_name.clone(), it.partition_index)));
        }
        Ok(finished)
    }

    async fn describe_share_offsets(&self) -> Result<DescribeShareGroupOffsetsResponse, ReadError> {
        let group_id = self.name().to_owned();
        let groups = vec![DescribeShareGroupOffsetsRequestGroup {
            group_id,
            topics: None,
        }];
        let request = DescribeShareGroupOffsetsRequest { groups };
        Ok(self.coordinator.call(&request).await?)
    }

    async fn start_offsets(&self, topics: &Topics) -> Result<Offsets, ReadError> {
        let response = self.describe_share_offsets().await?;
        let mut offsets = Offsets::default();
        for group in response.groups {
            check(group.error_code)?;
            for found in group.topics {
                let Some(topic) = topics.get(found.topic_name.as_str()) else {
                    continue;
                };
                for it in found.partitions {
                    check(it.error_code)?;
                    offsets.add(SourceOffset {
                        topic: Arc::clone(topic),
                        partition: it.partition_index,
                        offset: it.start_offset,
                        leader_epoch: None,
                        metadata: String::new(),
                    });
                }
            }
        }
        Ok(offsets)
    }
}

impl Offsets {
    /// The topics that the group reads.
    pub(super) fn topics(&self) -> BTreeSet<Arc<str>> {
        let stable = self.stable.iter().map(|it| &it.topic.name);
        stable.chain(&self.unstable).cloned().collect()
    }

    /// Takes the offsets of the topics that are promoted.
    pub(super) fn take_promoted(&mut self, image: &MetadataImage) -> Vec<SourceOffset> {
        let is_copy = |id| image.mirrors.state(id).is_mirrored();
        self.unstable
            .retain(|it| image.topic(it).is_some_and(|it| is_copy(it.id)));
        self.stable
            .extract_if(.., |it| !is_copy(it.topic.id))
            .collect()
    }

    fn add(&mut self, offset: SourceOffset) {
        if 0 <= offset.offset && offset.topic.partition(offset.partition).is_some() {
            self.stable.push(offset);
        }
    }
}

fn all_partitions(topics: &Topics) -> Vec<OffsetFetchRequestTopic> {
    let named = topics.values().map(|it| OffsetFetchRequestTopic {
        name: it.name.to_string(),
        partition_indexes: (0..it.partitions.len() as i32).collect(),
        ..Default::default()
    });
    named.collect()
}

fn check(code: ErrorCode) -> Result<(), ReadError> {
    match code {
        ErrorCode::None | ErrorCode::GroupIdNotFound => Ok(()),
        ErrorCode::GroupAuthorizationFailed => Err(ReadError::NotAuthorized),
        code => Err(ReadError::Refused(code)),
    }
}
