//! Where this voter reaches each member, and from which address it accepts each member's messages.
//!
//! The membership stores an address for each member, and each message names the configured address
//! of its sender. If the two differ, the sender has moved, has two names, or runs on a copy of the
//! member's log directory. Its messages are refused until `discovery` knows which it is.
//!
//! **Invariant:** a route counts only for the stored address for which it was found. So a new
//! address in the membership replaces every route.

use std::{collections::BTreeMap, mem, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{
    entry::LogId,
    generation::generation,
    state_file::{ReplicaKey, Vote},
};

/// The knowledge of one voter about addresses, beyond the membership. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Addresses {
    state: Arc<Mutex<State>>,
    has_pending: Arc<Notify>,
    is_superseded: Arc<Notify>,
}

#[derive(Debug, Default)]
struct State {
    routes: BTreeMap<ReplicaKey, Route>,
    /// The vote and the configured address of the leader that this voter follows.
    leader: Option<(Vote, Bytes)>,
    pending: Pending,
    is_in_doubt: bool,
    /// The generation of this voter's entries at its start; `None` if it had none.
    generation: Option<u64>,
    /// An epoch of a newer generation.
    superseded_by: Option<u64>,
}

/// The process that counts as a member.
#[derive(Debug, Clone)]
pub(crate) struct Route {
    /// The member's address in the membership.
    pub(crate) stored: Bytes,
    /// The address at which the process answers.
    pub(crate) reached: Bytes,
    /// The address that the process names in its messages.
    pub(crate) configured: Bytes,
}

/// The work that messages have left for `discovery`.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// Members in whose name a message was refused, with the address of its sender.
    pub(crate) refused: BTreeMap<ReplicaKey, Bytes>,
    /// Members that are said to have moved, with the new address.
    pub(crate) moved: BTreeMap<ReplicaKey, Bytes>,
}

impl State {
    fn route(&self, member: ReplicaKey, stored: &Bytes) -> Option<&Route> {
        self.routes.get(&member).filter(|it| it.stored == *stored)
    }
}

impl Addresses {
    /// For a voter whose log ends with `last`.
    pub(crate) fn new(last: Option<LogId>) -> Self {
        let addresses = Self::default();
        addresses.state.lock().generation = last.map(|it| generation(it.epoch));
        addresses
    }

    /// Whether another node's epoch shows that this voter is [superseded](crate::recovery).
    pub(crate) fn notes_newer_generation(&self, epoch: u64) -> bool {
        let mut state = self.state.lock();
        let is_newer = state.generation.is_some_and(|own| own < generation(epoch));
        if is_newer {
            state.superseded_by = Some(epoch);
            self.is_superseded.notify_one();
        }
        is_newer
    }

    /// Notes the generation of the leader that sends this voter its first entries.
    pub(crate) fn join_generation(&self, epoch: u64) {
        self.state
            .lock()
            .generation
            .get_or_insert_with(|| generation(epoch));
    }

    /// Resolves with an epoch of the generation that has superseded this voter.
    pub(crate) async fn superseded(&self) -> u64 {
        loop {
            if let Some(epoch) = self.state.lock().superseded_by {
                return epoch;
            }
            self.is_superseded.notified().await;
        }
    }

    /// The address for messages to `member`.
    pub(crate) fn of(&self, member: ReplicaKey, stored: &Bytes) -> Bytes {
        let state = self.state.lock();
        let route = state.route(member, stored);
        route.map_or(stored, |route| &route.reached).clone()
    }

    /// Whether a sender with the address `configured` is `member`.
    pub(crate) fn admit(&self, member: ReplicaKey, stored: &Bytes, configured: &Bytes) -> bool {
        let mut state = self.state.lock();
        let route = state.route(member, stored);
        let expected = route.map_or(stored, |route| &route.configured);
        let is_member = expected.is_empty() || expected == configured;
        if !is_member {
            state.pending.refused.insert(member, configured.clone());
            self.has_pending.notify_one();
        }
        is_member
    }

    /// Notes that this voter has accepted entries with `vote` from the address `configured`.
    pub(crate) fn follow(&self, vote: Vote, configured: Bytes) {
        self.state.lock().leader = Some((vote, configured));
    }

    /// Whether this is the leader of the last call of [`Self::follow`]. It needs no other check:
    /// while a voter catches up, its membership may have any earlier address of the leader.
    pub(crate) fn is_followed(&self, vote: Vote, configured: &Bytes) -> bool {
        let state = self.state.lock();
        let leader = state.leader.as_ref();
        leader.is_some_and(|(known, address)| *known == vote && address == configured)
    }

    /// Replaces the route to `member`.
    pub(crate) fn set_route(&self, member: ReplicaKey, route: Route) {
        self.state.lock().routes.insert(member, route);
    }

    /// Notes that `member` is said to have moved. Nothing is checked yet.
    pub(crate) fn note_moved(&self, member: ReplicaKey, address: Bytes) {
        self.state.lock().pending.moved.insert(member, address);
        self.has_pending.notify_one();
    }

    /// Resolves when a message may have left work. Cancellation safe.
    pub(crate) async fn has_pending(&self) {
        self.has_pending.notified().await;
    }

    /// Returns the work since the last call.
    pub(crate) fn take_pending(&self) -> Pending {
        mem::take(&mut self.state.lock().pending)
    }

    /// Whether this process may be a copy of the voter, or a voter with an outdated membership of
    /// one. Then it starts no election.
    pub(crate) fn is_in_doubt(&self) -> bool {
        let state = self.state.lock();
        state.is_in_doubt || state.superseded_by.is_some()
    }

    /// See [`Self::is_in_doubt`].
    pub(crate) fn set_in_doubt(&self, is_in_doubt: bool) {
        self.state.lock().is_in_doubt = is_in_doubt;
    }
}
