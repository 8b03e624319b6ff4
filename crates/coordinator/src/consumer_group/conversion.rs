//! Converts a classic group to a consumer group, and back. Every member keeps its partitions.

use std::{sync::Arc, time::Duration};

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    consumer_protocol::Assignment,
    group_records::{GroupValue, MemberValue},
    membership_records::MemberMetadata,
};

use super::{
    ConsumerGroup, Context, Kind, Stored,
    classic::{assignment_of, by_id, protocols, read_protocols},
    state::{Current, Member},
};
use crate::{
    assign::Partitions,
    group::{CONSUMER, Group, GroupError},
};

impl ConsumerGroup {
    /// The consumer group that replaces `classic`, if a member joins it next.
    pub fn from_classic(classic: &Group, cx: &mut Context<'_>) -> Result<Self, GroupError> {
        if !classic.is_empty() && !classic.is_of_consumers() {
            return Err(GroupError::NotConvertible("its members are not consumers"));
        }
        // During a rebalance the coordinator does not know who reads which partitions.
        let value = classic.record_at_rest().ok_or(GroupError::Busy)?;
        let mut group = Self::new(Arc::clone(classic.id()), Kind::Consumer);
        let epoch = value.generation.max(1);
        group.state.group.epoch = epoch;
        group.state.target.epoch = epoch;
        let members = value
            .members
            .iter()
            .map(|it| convert(classic, it, epoch, cx.image));
        let members: Vec<_> = members.collect::<Result<_, _>>()?;
        let mut taken = Partitions::new();
        if !members
            .iter()
            .flat_map(|it| it.0.target.iter())
            .all(|it| taken.insert(*it))
        {
            return Err(GroupError::NotConvertible(
                "its assignor gives a partition to two members",
            ));
        }
        for (mut member, owned) in members {
            // A cooperative member reads a partition for a moment after the leader took it away.
            let revoking = owned.into_iter().filter(|it| taken.insert(*it));
            Arc::make_mut(&mut member.current).revoking = revoking.map(|it| (it, epoch)).collect();
            group.state.members.insert(Arc::clone(&member.id), member);
        }
        if !classic.is_blank() {
            group.stored = Stored::Classic(Box::new(value));
        }
        group.start_afresh(cx);
        Ok(group)
    }

    /// The record of the classic group that can replace this group now.
    ///
    /// All members must be classic, and in one epoch, which becomes the generation. The record has
    /// no leader. So the classic group begins with a rebalance, also under a new coordinator.
    pub fn to_classic(&self, cx: &Context<'_>) -> Option<GroupValue> {
        let members = &self.state.members;
        if self.kind == Kind::Share || self.index.classic_members < members.len() {
            return None;
        }
        let first = members.values().next();
        let generation = first.map_or(0, |it| it.current.epoch);
        if members
            .values()
            .any(|it| it.current.epoch != generation || !it.current.revoking.is_empty())
        {
            return None;
        }
        let common = first.and_then(|it| protocols(it).find(|it| self.index.is_common(&it.name)));
        let name = common.map(|it| &it.name);
        let members = members.values().map(|member| {
            let protocol = protocols(member).find(|it| Some(&it.name) == name)?;
            Some(MemberValue {
                member_id: member.id.to_string(),
                group_instance_id: member.metadata.instance_id.clone(),
                client_id: member.metadata.client_id.clone(),
                client_host: member.metadata.client_host.clone(),
                rebalance_timeout_ms: member.metadata.rebalance_timeout_ms,
                session_timeout_ms: member.metadata.classic.as_ref()?.session_timeout_ms,
                subscription: protocol.metadata.clone(),
                assignment: assignment_of(member, protocol, cx.image),
            })
        });
        Some(GroupValue {
            protocol_type: CONSUMER.to_owned(),
            generation,
            protocol: name.cloned(),
            members: members.collect::<Option<_>>()?,
            leader: None,
            current_state_timestamp_ms: cx.now.wall_ms,
        })
    }
}

/// A member of a classic group, and the partitions that it owned when it last joined.
fn convert(
    group: &Group,
    value: &MemberValue,
    epoch: i32,
    image: &MetadataImage,
) -> Result<(Member, Partitions), GroupError> {
    let timeouts = [value.session_timeout_ms, value.rebalance_timeout_ms]
        .map(|ms| Duration::from_millis(ms as u64));
    let read = read_protocols(group.protocols_of(&value.member_id), timeouts.into(), image);
    let (Some((metadata, owned)), Ok(assignment)) = (read, Assignment::decode(&value.assignment))
    else {
        return Err(GroupError::NotConvertible(
            "a subscription or an assignment is malformed",
        ));
    };
    if assignment.user_data.is_some_and(|it| !it.is_empty()) {
        return Err(GroupError::NotConvertible(
            "its assignor sends data of its own",
        ));
    }
    let target = by_id(image, &assignment.assigned_partitions);
    let assigned = target.iter().map(|it| (*it, epoch)).collect();
    let member = Member {
        id: value.member_id.as_str().into(),
        metadata: Arc::new(MemberMetadata {
            instance_id: value.group_instance_id.clone(),
            client_id: value.client_id.clone(),
            client_host: value.client_host.clone(),
            ..metadata
        }),
        target: Arc::new(target),
        current: Arc::new(Current {
            epoch,
            previous_epoch: epoch,
            assigned,
            ..Current::default()
        }),
    };
    Ok((member, owned))
}
