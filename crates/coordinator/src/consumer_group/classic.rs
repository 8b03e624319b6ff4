//! Members of a consumer group that use JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//!
//! The generation of such a member is its member epoch, and no member is the leader. It takes each
//! step in a JoinGroup, which says which partitions it still owns. No request waits for others.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    consumer_protocol::{Assignment, Subscription, TopicPartitions},
    membership_records::{ClassicMember, ClassicProtocol, MemberMetadata},
};

use super::{
    ConsumerGroup, Context, Kind, SUBSCRIPTION_BYTES_MAX,
    state::{Member, by_name, sorted},
};
use crate::{
    assign::Partitions,
    group::{
        CONSUMER, Claim, GroupError, JoinAnswer, JoinRefusal, JoinRequest, Joined, Leaver,
        MemberId, Protocol, SyncAnswer, SyncRequest, Synced,
    },
    history::What,
};

impl ConsumerGroup {
    /// Handles a JoinGroup.
    pub fn join(&mut self, request: JoinRequest, cx: &mut Context<'_>) -> JoinAnswer {
        let claimed = MemberId::from(&*request.member_id);
        let id = Arc::clone(if claimed.is_empty() {
            &request.new_member_id
        } else {
            &claimed
        });
        self.join_as(&id, request, cx).map_err(|error| {
            let member_id = match error {
                GroupError::MemberIdRequired => id,
                _ => claimed,
            };
            JoinRefusal { error, member_id }
        })
    }

    fn join_as(
        &mut self,
        id: &MemberId,
        request: JoinRequest,
        cx: &mut Context<'_>,
    ) -> Result<Joined, GroupError> {
        let bytes = request
            .protocols
            .iter()
            .map(|it| it.name.len() + it.metadata.len());
        if SUBSCRIPTION_BYTES_MAX < bytes.sum() {
            return Err(GroupError::InvalidRequest(
                "the protocols are larger than 512 KiB",
            ));
        }
        let fits = self.kind == Kind::Consumer
            && request.protocol_type == CONSUMER
            && request
                .protocols
                .iter()
                .any(|it| self.index.is_common(&it.name));
        let timeouts = (request.session_timeout, request.rebalance_timeout);
        let read = read_protocols(&request.protocols, timeouts, cx.image).filter(|_| fits);
        let (metadata, owned) = read.ok_or(GroupError::InconsistentProtocol)?;
        let instance_id = request.instance_id.as_deref();
        match (request.member_id.is_empty(), instance_id) {
            (true, None) if request.needs_member_id && owned.is_empty() => {
                return Err(GroupError::MemberIdRequired);
            }
            // A member that was removed must learn that its partitions are lost. Otherwise it would
            // commit its old positions when it gives them up.
            (false, _) if instance_id.is_some() || !owned.is_empty() => {
                self.find(id, instance_id)?;
            }
            _ => {}
        }
        let mut member = self.admit(id, instance_id, cx)?;
        let epoch = member.current.epoch;
        member.metadata = Arc::new(MemberMetadata {
            instance_id: instance_id.map(str::to_owned),
            client_id: request.client_id,
            client_host: request.client_host,
            ..metadata
        });
        self.subscribe(member, cx);
        self.update_target(cx);
        let member = self.reconcile(id, epoch, Some(&owned), cx)?;
        self.excuse(id);
        self.expect(&member, Some("ask for its assignment"), cx);
        Ok(Joined {
            generation: member.current.epoch,
            protocol_type: request.protocol_type,
            protocol: preferred(&member)?.name.clone(),
            leader: "".into(),
            member_id: member.id,
            skip_assignment: false,
            members: Vec::new(),
        })
    }

    /// Handles a SyncGroup.
    pub fn sync(&mut self, request: &SyncRequest, cx: &mut Context<'_>) -> SyncAnswer {
        let member = self.check_claim(Claim {
            member_id: &request.member_id,
            instance_id: request.instance_id.as_deref(),
            generation: request.generation,
        })?;
        let protocol = preferred(&member)?;
        if member.current.epoch < self.state.target.epoch && member.current.revoking.is_empty() {
            return Err(GroupError::RebalanceInProgress);
        }
        if request
            .protocol_type
            .as_ref()
            .is_some_and(|it| it != CONSUMER)
            || request
                .protocol
                .as_ref()
                .is_some_and(|it| *it != protocol.name)
        {
            return Err(GroupError::InconsistentProtocol);
        }
        self.excuse(&member.id);
        self.expect(&member, None, cx);
        Ok(Synced {
            protocol_type: CONSUMER.to_owned(),
            protocol: protocol.name.clone(),
            assignment: assignment_of(&member, protocol, cx.image),
        })
    }

    /// Handles a Heartbeat. An error tells the member to rejoin.
    pub fn classic_heartbeat(
        &mut self,
        claim: Claim<'_>,
        cx: &mut Context<'_>,
    ) -> Result<(), GroupError> {
        let member = self.check_claim(claim)?;
        self.update_target(cx);
        let must_rejoin = self.must_rejoin(&member);
        self.expect(&member, must_rejoin.then_some("join again"), cx);
        if must_rejoin {
            return Err(GroupError::RebalanceInProgress);
        }
        Ok(())
    }

    /// Handles one member of a LeaveGroup. An operator removes members of both protocols this way.
    pub fn classic_leave(
        &mut self,
        leaver: Leaver<'_>,
        cx: &mut Context<'_>,
    ) -> Result<(), GroupError> {
        let member = match leaver.member_id {
            _ if self.kind == Kind::Share => None,
            "" => self.by_instance(leaver.instance_id),
            id => Some(self.find(id, leaver.instance_id)?),
        };
        let member = member.ok_or(GroupError::UnknownMember)?.clone();
        let why = leaver.reason.filter(|it| !it.is_empty());
        self.remove(&member, What::Left, why.unwrap_or("no reason given"), cx);
        Ok(())
    }

    fn check_claim(&self, claim: Claim<'_>) -> Result<Member, GroupError> {
        match self.find(claim.member_id, claim.instance_id)? {
            member if !member.is_classic() => Err(GroupError::UnknownMember),
            member if member.current.epoch != claim.generation => {
                Err(GroupError::IllegalGeneration)
            }
            member => Ok(member.clone()),
        }
    }
}

/// The assignment protocols of a member, the preferred one first.
pub(super) fn protocols(member: &Member) -> impl Iterator<Item = &ClassicProtocol> {
    member.metadata.classic.iter().flat_map(|it| &it.protocols)
}

fn preferred(member: &Member) -> Result<&ClassicProtocol, GroupError> {
    protocols(member)
        .next()
        .ok_or(GroupError::InconsistentProtocol)
}

/// A member's metadata without its ids, and the partitions that it says it owns. `None` if its
/// protocols are not those of a consumer.
pub(super) fn read_protocols(
    protocols: &[Protocol],
    (session, rebalance): (Duration, Duration),
    image: &MetadataImage,
) -> Option<(MemberMetadata, Partitions)> {
    let subscription = Subscription::decode(&protocols.first()?.metadata).ok()?;
    let protocols = protocols.iter().cloned();
    let metadata = MemberMetadata {
        rack_id: subscription.rack_id.filter(|it| !it.is_empty()),
        topics: sorted(subscription.topics),
        rebalance_timeout_ms: rebalance.as_millis() as i32,
        classic: Some(ClassicMember {
            session_timeout_ms: session.as_millis() as i32,
            protocols: protocols
                .map(|Protocol { name, metadata }| ClassicProtocol { name, metadata })
                .collect(),
        }),
        ..MemberMetadata::default()
    };
    Some((metadata, by_id(image, &subscription.owned_partitions)))
}

/// Leaves out topics that do not exist.
pub(super) fn by_id(image: &MetadataImage, topics: &[TopicPartitions]) -> Partitions {
    let topics = topics
        .iter()
        .filter_map(|it| Some((image.topic(&it.topic)?.id, &it.partitions)));
    topics
        .flat_map(|(id, indexes)| indexes.iter().map(move |index| (id, *index)))
        .collect()
}

/// The member's partitions, as the leader of a classic group would send them.
pub(super) fn assignment_of(
    member: &Member,
    protocol: &ClassicProtocol,
    image: &MetadataImage,
) -> Bytes {
    let topics = by_name(image, member.current.assigned.keys()).into_iter();
    let assignment = Assignment {
        assigned_partitions: topics
            .map(|(topic, partitions)| TopicPartitions { topic, partitions })
            .collect(),
        user_data: None,
    };
    assignment
        .encode_for(&protocol.metadata)
        .expect("the names of topics are short")
}
