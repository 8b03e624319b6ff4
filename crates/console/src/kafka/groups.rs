//! Groups of all kinds, their positions and their lag.
//!
//! The broker that lists a group is its coordinator. So no FindCoordinator is needed, which would
//! create the topic for offsets.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    ops::Add,
};

use futures_util::future::join_all;
use odradek_admin_api::Figure;
use odradek_client::Admin;
use odradek_protocol::messages::{
    describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    },
    list_groups::ListGroupsRequest,
    offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
};

use super::{
    ask, ask_all, check,
    topics::{self, OffsetSpec},
};
use crate::web::problem::Problem;

/// The groups in one request. A larger request would keep a thread of the broker busy for too long.
const BATCH_GROUPS: usize = 500;

#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) id: String,
    /// `classic`, `consumer` or `share`.
    pub(crate) kind: String,
    pub(crate) state: String,
    pub(crate) coordinator: i32,
}

#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// Sorted by id.
    pub(crate) groups: Vec<Group>,
    /// The brokers whose groups are missing.
    pub(crate) failures: Vec<(i32, Problem)>,
}

/// The committed offset of a group in a partition, or the start offset of a share group.
#[derive(Debug)]
pub(crate) struct Position {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    /// -1 if the group has the partition, but no offset in it yet.
    pub(crate) offset: i64,
    pub(crate) end: Option<i64>,
    /// Negative if the offset is beyond the end.
    pub(crate) lag: Option<i64>,
    /// The records that a share group has rejected, or that reached its delivery limit.
    pub(crate) given_up: Option<i64>,
}

/// The sorted positions of each group whose coordinator has answered.
pub(crate) type Positions = HashMap<String, Vec<Position>>;

impl Group {
    pub(crate) fn is_share(&self) -> bool {
        self.kind == "share"
    }

    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.state.as_str(), "Empty" | "Dead")
    }
}

impl Position {
    fn without_offset(topic: &str, partition: i32, end: Option<i64>) -> Self {
        Self {
            topic: topic.to_owned(),
            partition,
            offset: -1,
            end,
            lag: None,
            given_up: None,
        }
    }

    pub(crate) fn known_offset(&self) -> Option<i64> {
        (0 <= self.offset).then_some(self.offset)
    }
}

pub(crate) async fn list(admin: &Admin) -> Result<Listing, Problem> {
    let mut listing = Listing::default();
    for (coordinator, answer) in ask_all(admin, &ListGroupsRequest::default()).await? {
        match answer.and_then(|it| check("list groups", it.error_code).map(|()| it.groups)) {
            Ok(groups) => listing.groups.extend(groups.into_iter().map(|it| Group {
                id: it.group_id,
                kind: it.group_type.to_ascii_lowercase(),
                state: it.group_state,
                coordinator,
            })),
            Err(problem) => listing.failures.push((coordinator, problem)),
        }
    }
    listing.groups.sort_by(|a, b| a.id.cmp(&b.id));
    listing.groups.dedup_by(|a, b| a.id == b.id);
    Ok(listing)
}

pub(crate) async fn find(admin: &Admin, id: &str) -> Result<Group, Problem> {
    let Listing {
        groups,
        mut failures,
    } = list(admin).await?;
    groups
        .into_iter()
        .find(|it| it.id == id)
        .ok_or_else(|| match failures.pop() {
            Some((_, problem)) => problem,
            None => Problem::not_found(format!("There is no group “{id}”."))
                .link("See all groups", "/groups"),
        })
}

/// The positions of the groups in the topics that `is_wanted` accepts. A group with members has one
/// for each partition of its topics, so that its lag shows those that it has never committed.
pub(crate) async fn positions(
    admin: &Admin,
    groups: &[&Group],
    is_wanted: &dyn Fn(&str) -> bool,
) -> Result<Positions, Problem> {
    let mut batches = BTreeMap::<_, Vec<_>>::new();
    for group in groups {
        batches
            .entry((group.coordinator, group.is_share()))
            .or_default()
            .push(*group);
    }
    let answers = batches
        .iter()
        .map(async |(&(coordinator, is_share), groups)| {
            let mut found = Vec::new();
            for batch in groups.chunks(BATCH_GROUPS) {
                let answer = if is_share {
                    start_offsets(admin, coordinator, batch).await
                } else {
                    committed_offsets(admin, coordinator, batch).await
                };
                let Ok(answer) = answer else { break };
                found.extend(answer.into_iter().map(|(id, mut positions)| {
                    positions.retain(|it| (is_share || 0 <= it.offset) && is_wanted(&it.topic));
                    positions.shrink_to_fit();
                    (id, is_share, positions)
                }));
            }
            found
        });
    let found: Vec<_> = join_all(answers).await.into_iter().flatten().collect();
    let names = found
        .iter()
        .flat_map(|it| &it.2)
        .map(|it| it.topic.as_str());
    let topics = topics::list(admin, Some(names.collect())).await?;
    let ends = topics::offsets(admin, &topics, OffsetSpec::End).await;
    let counts: HashMap<_, _> = topics
        .iter()
        .map(|it| (&*it.name, it.partitions.len()))
        .collect();
    let active = groups.iter().filter(|it| !it.is_idle());
    let active: HashSet<_> = active.map(|it| &it.id).collect();
    let completed = found.into_iter().map(|(id, is_share, mut positions)| {
        if !is_share && active.contains(&id) {
            positions.extend(uncommitted(&positions, &counts));
        }
        for it in &mut positions {
            it.end = ends.get(&it.topic, it.partition);
            if !is_share && 0 <= it.offset {
                it.lag = it.end.map(|end| end.saturating_sub(it.offset));
            }
        }
        positions.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        (id, positions)
    });
    Ok(completed.collect())
}

/// The other partitions of the topics in `committed`. `counts` has their numbers by topic.
fn uncommitted(committed: &[Position], counts: &HashMap<&str, usize>) -> Vec<Position> {
    let known: HashSet<_> = committed
        .iter()
        .map(|it| (&*it.topic, it.partition))
        .collect();
    let topics: HashSet<_> = known.iter().map(|it| it.0).collect();
    let all = topics.into_iter().flat_map(|topic| {
        let count = counts.get(topic).copied().unwrap_or(0);
        (0..count as i32).map(move |partition| (topic, partition))
    });
    let missing = all.filter(|it| !known.contains(it));
    missing
        .map(|(topic, partition)| Position::without_offset(topic, partition, None))
        .collect()
}

/// The stored positions of one group.
pub(crate) async fn positions_of(admin: &Admin, group: &Group) -> Result<Vec<Position>, Problem> {
    let found = positions(admin, &[group], &|_| true)
        .await?
        .remove(&group.id);
    let missing = || Problem::unavailable("The coordinator did not send the group's offsets.");
    let mut found = found.ok_or_else(missing)?;
    found.retain(|it| group.is_share() || 0 <= it.offset);
    Ok(found)
}

/// Adds the assigned partitions that have no offset yet.
pub(crate) async fn add_assigned(
    admin: &Admin,
    positions: &mut Vec<Position>,
    assigned: impl Iterator<Item = (&str, i32)>,
) -> Result<(), Problem> {
    let is_missing = |at: &(&str, i32)| {
        positions
            .binary_search_by(|it| (it.topic.as_str(), it.partition).cmp(at))
            .is_err()
    };
    let missing: Vec<_> = assigned.filter(is_missing).collect();
    let topics = topics::list(admin, Some(missing.iter().map(|it| it.0).collect())).await?;
    let ends = topics::offsets(admin, &topics, OffsetSpec::End).await;
    positions.extend(missing.into_iter().map(|(topic, partition)| {
        Position::without_offset(topic, partition, ends.get(topic, partition))
    }));
    positions.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    Ok(())
}

/// The total lag, which is unknown without offsets. A negative lag does not hide that of another
/// partition.
pub(crate) fn lag(positions: &[Position]) -> Figure {
    let committed = positions.iter().filter(|it| 0 <= it.offset);
    let lags = committed.map(|it| Figure::from(it.lag.map(|lag| lag.max(0))));
    let is_unread = |it: &Position| it.offset < 0 && it.end != Some(0);
    let total = lags.reduce(Add::add).unwrap_or_default();
    total.at_least_if(positions.iter().any(is_unread))
}

async fn committed_offsets(
    admin: &Admin,
    coordinator: i32,
    groups: &[&Group],
) -> Result<Positions, Problem> {
    let groups = groups.iter().map(|it| OffsetFetchRequestGroup {
        group_id: it.id.clone(),
        ..Default::default()
    });
    let request = OffsetFetchRequest {
        groups: groups.collect(),
        ..Default::default()
    };
    let answered = ask(admin, Some(coordinator), &request)
        .await?
        .groups
        .into_iter();
    let each = answered
        .filter(|it| !it.error_code.is_error())
        .map(|group| {
            let positions = group.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|it| Position {
                    topic: topic.name.clone(),
                    partition: it.partition_index,
                    offset: it.committed_offset,
                    end: None,
                    lag: None,
                    given_up: None,
                })
            });
            (group.group_id, positions.collect())
        });
    Ok(each.collect())
}

/// Only the broker knows the lag of a share group, because records finish in any order.
async fn start_offsets(
    admin: &Admin,
    coordinator: i32,
    groups: &[&Group],
) -> Result<Positions, Problem> {
    let groups = groups
        .iter()
        .map(|it| DescribeShareGroupOffsetsRequestGroup {
            group_id: it.id.clone(),
            topics: None,
        });
    let request = DescribeShareGroupOffsetsRequest {
        groups: groups.collect(),
    };
    let answered = ask(admin, Some(coordinator), &request)
        .await?
        .groups
        .into_iter();
    let each = answered
        .filter(|it| !it.error_code.is_error())
        .map(|group| {
            let positions = group.topics.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .filter(|it| !it.error_code.is_error())
                    .map(|it| Position {
                        topic: topic.topic_name.clone(),
                        partition: it.partition_index,
                        offset: it.start_offset,
                        end: None,
                        lag: (0 <= it.lag).then_some(it.lag),
                        given_up: (0 <= it.given_up).then_some(it.given_up),
                    })
            });
            (group.group_id, positions.collect())
        });
    Ok(each.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_without_a_commit_counts_in_a_topic_that_has_one() {
        let committed = [Position {
            offset: 5,
            ..Position::without_offset("a", 1, None)
        }];
        let missing = uncommitted(&committed, &[("a", 3), ("b", 1)].into());
        let missing = missing.iter().map(|it| (&*it.topic, it.partition));
        assert!(missing.eq([("a", 0), ("a", 2)]));
    }
}
