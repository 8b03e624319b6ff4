//! Checks who a message is from and for, before the library gets it. Also answers the question
//! which voter this is.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;

use crate::{
    addresses::Addresses,
    memory_log::MemoryLog,
    message::{Candidacy, Location, PeerMessage, PeerRefusal, PeerRequest, PeerResponse},
    raft::receive::Receiver,
    state_file::{ReplicaKey, Vote},
    view::{IN_TOUCH_WITHIN, Member, QuorumView},
};

/// The entrance for the messages of other voters.
pub(crate) struct Admission {
    pub(crate) receiver: Receiver,
    pub(crate) view: QuorumView,
    pub(crate) addresses: Addresses,
    pub(crate) memory: Arc<MemoryLog>,
    /// The configured address of this voter.
    pub(crate) address: Bytes,
    /// The length of a leader's lease.
    pub(crate) lease: Duration,
}

impl Admission {
    /// Handles a message and returns the response.
    pub(crate) async fn handle(&self, request: PeerRequest) -> PeerResponse {
        // The check also runs for a question, so that `discovery` learns of its sender early.
        let is_admitted = self.admits(&request);
        let leader = match request.message {
            PeerMessage::Locate { moved } => return self.locate(moved),
            PeerMessage::AppendEntries { vote, .. } => Some(vote),
            _ => None,
        };
        if request.to != self.view.me() {
            return PeerResponse::Refused(PeerRefusal::OtherReceiver);
        }
        let is_superseded = |vote: Vote| self.addresses.notes_newer_generation(vote.epoch);
        if !is_admitted || claimed_vote(&request.message).is_some_and(is_superseded) {
            return PeerResponse::Refused(PeerRefusal::OtherSender);
        }
        if let Some(vote) = leader.filter(|it| self.memory.vote().epoch <= it.epoch) {
            self.addresses.follow(vote, request.from_address);
        }
        if let PeerMessage::AppendEntries { vote, .. } | PeerMessage::InstallSnapshot { vote, .. } =
            &request.message
            && self.memory.vote().epoch <= vote.epoch
        {
            self.addresses.join_generation(vote.epoch);
        }
        let leads = self.view.is_followed() == Some(true);
        self.receiver.handle(request.message, leads).await
    }

    /// Whether the sender is the member that it names, and not a copy of it.
    fn admits(&self, request: &PeerRequest) -> bool {
        let from = request.from;
        let address = &request.from_address;
        let vote = claimed_vote(&request.message);
        // Older versions name no address.
        if address.is_empty() || vote.is_some_and(|it| self.addresses.is_followed(it, address)) {
            return true;
        }
        if let Some(stored) = self.view.stored_address(from) {
            return self.addresses.admit(from, &stored, address);
        }
        // This log may lack the entry that adds the sender. But copies may have added it, so it
        // must not depose a leader that works.
        let deposes = vote.is_some_and(|vote| self.memory.vote().epoch < vote.epoch);
        !deposes || !self.view.is_in_touch(self.lease)
    }

    fn locate(&self, moved: Option<(ReplicaKey, Bytes)>) -> PeerResponse {
        let status = self.view.status();
        let member = |key| status.members.iter().find(|member| member.key == key);
        if let Some((key, address)) = moved
            && member(key).is_some()
        {
            self.addresses.note_moved(key, address);
        }
        let leader = status.leader.and_then(member);
        let leader = leader.filter(|_| self.view.is_in_touch(IN_TOUCH_WITHIN));
        let reached = |leader: &Member| {
            if leader.key == self.view.me() {
                self.address.clone()
            } else {
                self.addresses.of(leader.key, &leader.address)
            }
        };
        let is_voter = member(self.view.me()).is_some_and(|me| me.is_voter);
        PeerResponse::Located(Location {
            key: self.view.me(),
            address: self.address.clone(),
            last: self.memory.last().filter(|_| is_voter),
            leader: leader.map(|leader| (leader.key, reached(leader))),
            is_blank: self.memory.is_blank(),
        })
    }
}

/// The vote that the receiver of a message may adopt.
const fn claimed_vote(message: &PeerMessage) -> Option<Vote> {
    match message {
        PeerMessage::AppendEntries { vote, .. }
        | PeerMessage::InstallSnapshot { vote, .. }
        | PeerMessage::TransferLeader { vote, .. }
        | PeerMessage::RequestVote(Candidacy { vote, .. }) => Some(*vote),
        PeerMessage::RequestPreVote(_) | PeerMessage::Locate { .. } => None,
    }
}
