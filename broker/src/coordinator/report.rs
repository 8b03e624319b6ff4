//! The document at `/v1/groups/{id}`: a description of a group for operators. Fields are only ever
//! added.
//!
//! The data is collected on request. For a large group, the document lists only the first members
//! and offsets, and gives their totals.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use odradek_coordinator::{
    consumer_group::{ConsumerGroupView, Kind, by_name},
    group::{CONSUMER, GroupError, GroupView, MemberView},
    history::Rebalance,
    kind::CLASSIC,
};
use odradek_metadata::MetadataImage;
use odradek_protocol::{DecodeError, Decoder, Format, Wire};
use serde::Serialize;

use super::{Coordinator, lag::PartitionLag};

/// The maximum number of members, and of offsets, in one document.
const SHOWN_MAX: usize = 1000;

/// The whole document.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct GroupReport {
    /// The group id.
    id: String,
    /// `classic`, `consumer` or `share`.
    kind: &'static str,
    /// `Empty` or `Stable`. During a rebalance a classic group is in `PreparingRebalance` or
    /// `CompletingRebalance`, and a consumer group in `Assigning` or `Reconciling`.
    state: &'static str,
    /// When the group entered this state, in milliseconds since 1970, if known.
    state_since_ms: Option<i64>,
    /// The members' protocol type, such as `consumer` or `connect`. Empty if the group never had
    /// members.
    protocol_type: String,
    /// The generation of a classic group, or else the group epoch.
    generation: i32,
    /// The group epoch for which the target assignment was made. `null` in a classic group.
    target_epoch: Option<i32>,
    /// The reason for the running rebalance. `null` in a classic group.
    rebalance_reason: Option<String>,
    /// The assignment protocol or the assignor. Empty while a classic group is not stable.
    protocol: String,
    /// The group leader, which computes the assignment.
    leader: Option<Arc<str>>,
    /// How many members there are.
    members_total: usize,
    /// The first `SHOWN_MAX` members.
    members: Vec<MemberReport>,
    /// The number of committed offsets.
    offsets_total: usize,
    /// The first `SHOWN_MAX` committed offsets.
    offsets: Vec<OffsetReport>,
    /// The newest rebalances since the broker started, newest first.
    rebalances: Vec<Arc<Rebalance>>,
}

/// One member.
#[derive(Debug, Clone, Serialize)]
struct MemberReport {
    member_id: Arc<str>,
    instance_id: Option<Arc<str>>,
    client_id: String,
    client_host: String,
    session_timeout_ms: u64,
    rebalance_timeout_ms: u64,
    /// The assigned partitions by topic. `null` if there is no readable consumer assignment.
    assignment: Option<BTreeMap<String, Vec<i32>>>,
    #[serde(flatten)]
    reconciliation: Option<Reconciliation>,
}

/// How far a member of a consumer group or a share group is on the way to its target.
#[derive(Debug, Clone, Serialize)]
struct Reconciliation {
    /// -2 for a static member that has left for a while.
    epoch: i32,
    /// Whether the member uses the classic protocol.
    classic: bool,
    rack: Option<String>,
    target: BTreeMap<String, Vec<i32>>,
    /// The partitions that the member must still give up.
    revoking: BTreeMap<String, Vec<i32>>,
}

/// One committed offset.
#[derive(Debug, Clone, Serialize)]
struct OffsetReport {
    topic: Arc<str>,
    partition: i32,
    /// The offset of the next record that the group will read. In a share group it is the start
    /// offset plus the number of finished records after it. -1 for a partition without an offset
    /// that no member reads.
    committed: i64,
    /// The partition's high watermark. `null` if the leader did not answer.
    end: Option<i64>,
    /// The number of records that the group has not read. `null` without `end`.
    lag: Option<i64>,
}

impl Coordinator {
    /// Builds the document for a group. `offsets` come from [`lag_of`](Self::lag_of).
    pub(crate) fn report(
        &self,
        group: &str,
        offsets: Vec<PartitionLag>,
    ) -> Result<GroupReport, GroupError> {
        let of_kind = match self.describe_group(group) {
            Err(GroupError::OtherKind(_)) => {
                let view = self.describe_consumer_group(group, Kind::Consumer);
                let view = view.or_else(|_| self.describe_consumer_group(group, Kind::Share))?;
                of_consumer_group(view, &self.metadata.image())
            }
            view => of_classic(view?),
        };
        Ok(GroupReport {
            id: group.to_owned(),
            offsets_total: offsets.len(),
            offsets: offsets
                .into_iter()
                .take(SHOWN_MAX)
                .map(Into::into)
                .collect(),
            rebalances: self.shared.history.lock().of(group),
            ..of_kind
        })
    }
}

fn of_classic(view: GroupView) -> GroupReport {
    let is_of_consumers = view.protocol_type == CONSUMER;
    let members = view.members.iter().take(SHOWN_MAX);
    GroupReport {
        kind: CLASSIC,
        state: view.state.name(),
        state_since_ms: view.since_ms,
        generation: view.generation,
        leader: view.leader,
        members_total: view.members.len(),
        members: members
            .map(|it| MemberReport::new(it, is_of_consumers))
            .collect(),
        protocol_type: view.protocol_type,
        protocol: view.protocol,
        ..GroupReport::default()
    }
}

fn of_consumer_group(view: ConsumerGroupView, image: &MetadataImage) -> GroupReport {
    let members = view
        .members
        .iter()
        .take(SHOWN_MAX)
        .map(|member| MemberReport {
            member_id: Arc::clone(&member.id),
            instance_id: member.metadata.instance_id.as_deref().map(Arc::from),
            client_id: member.metadata.client_id.clone(),
            client_host: member.metadata.client_host.clone(),
            session_timeout_ms: member.session_timeout(view.session_timeout).as_millis() as u64,
            rebalance_timeout_ms: member.rebalance_timeout().as_millis() as u64,
            assignment: Some(by_name(image, member.current.assigned.keys())),
            reconciliation: Some(Reconciliation {
                epoch: member.current.epoch,
                classic: member.is_classic(),
                rack: member.metadata.rack_id.clone(),
                target: by_name(image, member.target.iter()),
                revoking: by_name(image, member.current.revoking.keys()),
            }),
        });
    GroupReport {
        kind: view.kind.name(),
        state: view.state,
        state_since_ms: view.since_ms,
        generation: view.epoch,
        target_epoch: Some(view.target_epoch),
        members_total: view.members.len(),
        members: members.collect(),
        rebalance_reason: view.reason,
        protocol_type: view.kind.name().to_owned(),
        protocol: view.assignor.to_owned(),
        ..GroupReport::default()
    }
}

impl MemberReport {
    fn new(member: &MemberView, is_consumer: bool) -> Self {
        let assignment = is_consumer.then(|| partitions(&member.assignment).ok());
        Self {
            member_id: Arc::clone(&member.member_id),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            session_timeout_ms: member.session_timeout.as_millis() as u64,
            rebalance_timeout_ms: member.rebalance_timeout.as_millis() as u64,
            assignment: assignment.flatten(),
            reconciliation: None,
        }
    }
}

impl From<PartitionLag> for OffsetReport {
    fn from(lag: PartitionLag) -> Self {
        Self {
            lag: lag.records(),
            topic: lag.topic,
            partition: lag.partition,
            committed: lag.committed,
            end: lag.end,
        }
    }
}

/// A consumer's assignment begins with its version and the partitions by topic. The fields that
/// newer versions append are not needed.
fn partitions(assignment: &Bytes) -> Result<BTreeMap<String, Vec<i32>>, DecodeError> {
    let format = Format {
        version: 0,
        flexible: false,
    };
    let mut decoder = Decoder::new(assignment);
    let _version = decoder.read_i16()?;
    let mut topics = BTreeMap::new();
    for _ in 0..decoder.read_i32()?.max(0) {
        let topic = String::decode(&mut decoder, format)?;
        topics.insert(topic, Vec::<i32>::decode(&mut decoder, format)?);
    }
    Ok(topics)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_assignment_is_read_and_what_is_none_is_not_mistaken_for_one() {
        let assigned =
            b"\0\x01\0\0\0\x02\0\x01b\0\0\0\x01\0\0\0\x07\0\x01a\0\0\0\0\xff\xff\xff\xff";
        let topics = partitions(&Bytes::from_static(assigned)).unwrap();
        let expected = [("a".to_owned(), vec![]), ("b".to_owned(), vec![7])];
        assert_eq!(topics, BTreeMap::from(expected));
        for malformed in [
            &b""[..],
            b"\0",
            b"\0\0\x7f\xff\xff\xff",
            b"\0\0\0\0\0\x01\0\x05a",
        ] {
            assert!(
                partitions(&Bytes::from_static(malformed)).is_err(),
                "{malformed:?}"
            );
        }
    }
}
