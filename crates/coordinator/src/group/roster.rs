//! The members of a group, with counters about them.
//!
//! **Invariants:** every counter matches the members, and an instance id belongs to at most one
//! member. The counters exist because each request needs them, and a group may have ten thousand
//! members.

use std::{
    collections::{BTreeMap, btree_map},
    sync::Arc,
    time::Duration,
};

use hashbrown::HashMap;

use super::{MemberId, Protocol, RequestId, member::Member};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Roster {
    members: BTreeMap<MemberId, Member>,
    by_instance: HashMap<Arc<str>, MemberId>,
    /// How many members support each protocol. No count is zero.
    support: BTreeMap<String, usize>,
    /// The number of members with a waiting JoinGroup.
    joining: usize,
    /// The number of members that still have to send SyncGroup.
    unsynced: usize,
}

impl Roster {
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The members in the order of their ids.
    pub(super) fn iter(&self) -> btree_map::Values<'_, MemberId, Member> {
        self.members.values()
    }

    pub(super) fn get(&self, id: &str) -> Option<&Member> {
        self.members.get(id)
    }

    /// Mutable access to a member. Change counted fields only through the roster's own methods.
    pub(super) fn get_mut(&mut self, id: &str) -> Option<&mut Member> {
        self.members.get_mut(id)
    }

    /// The id of the member with this instance id.
    pub(super) fn by_instance(&self, instance_id: &str) -> Option<&MemberId> {
        self.by_instance.get(instance_id)
    }

    /// The number of waiting JoinGroup requests.
    pub(super) fn joining(&self) -> usize {
        self.joining
    }

    /// Whether all members of the generation have sent SyncGroup.
    pub(super) fn all_synced(&self) -> bool {
        self.unsynced == 0
    }

    /// The longest rebalance timeout of any member.
    pub(super) fn rebalance_timeout(&self) -> Duration {
        let timeouts = self.members.values().map(|member| member.rebalance_timeout);
        timeouts.max().unwrap_or_default()
    }

    /// The ids of the members that match the predicate.
    pub(super) fn ids_where(&self, is_true: impl Fn(&Member) -> bool) -> Vec<MemberId> {
        let found = self.members.values().filter(|member| is_true(member));
        found.map(|member| Arc::clone(&member.id)).collect()
    }

    /// Adds a member that has no waiting request.
    pub(super) fn insert(&mut self, member: Member) {
        debug_assert!(member.waiting_join.is_none() && !member.must_sync);
        for protocol in &member.protocols {
            *self.support.entry(protocol.name.clone()).or_default() += 1;
        }
        if let Some(instance_id) = &member.instance_id {
            let id = Arc::clone(&member.id);
            let former = self.by_instance.insert(Arc::clone(instance_id), id);
            debug_assert!(former.is_none(), "an instance id names one member");
        }
        let former = self.members.insert(Arc::clone(&member.id), member);
        debug_assert!(former.is_none(), "member ids are not given out twice");
    }

    /// Removes and returns a member. The caller must respond to its waiting requests.
    pub(super) fn remove(&mut self, id: &str) -> Option<Member> {
        let mut member = self.members.remove(id)?;
        self.uncount_protocols(&member.protocols);
        self.joining -= usize::from(member.waiting_join.is_some());
        self.unsynced -= usize::from(std::mem::take(&mut member.must_sync));
        if let Some(instance_id) = &member.instance_id {
            self.by_instance.remove(instance_id);
        }
        Some(member)
    }

    /// Replaces a member's protocols.
    pub(super) fn set_protocols(&mut self, id: &str, protocols: Vec<Protocol>) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        let former = std::mem::replace(&mut member.protocols, protocols);
        for protocol in &member.protocols {
            *self.support.entry(protocol.name.clone()).or_default() += 1;
        }
        self.uncount_protocols(&former);
    }

    fn uncount_protocols(&mut self, protocols: &[Protocol]) {
        for protocol in protocols {
            if let Some(count) = self.support.get_mut(&protocol.name) {
                *count -= 1;
                if *count == 0 {
                    self.support.remove(&protocol.name);
                }
            }
        }
    }

    /// Stores the member's waiting JoinGroup. Returns the request that it replaces.
    pub(super) fn wait_join(&mut self, id: &str, request: RequestId) -> Option<RequestId> {
        let member = self.members.get_mut(id)?;
        let former = member.waiting_join.replace(request);
        self.joining += usize::from(former.is_none());
        former
    }

    /// Removes and returns the member's waiting JoinGroup, so that the caller can respond.
    pub(super) fn take_join(&mut self, id: &str) -> Option<RequestId> {
        let request = self.members.get_mut(id)?.waiting_join.take();
        self.joining -= usize::from(request.is_some());
        request
    }

    /// Sets whether the member still has to send SyncGroup.
    pub(super) fn set_must_sync(&mut self, id: &str, must_sync: bool) {
        if let Some(member) = self.members.get_mut(id) {
            self.unsynced -= usize::from(member.must_sync);
            self.unsynced += usize::from(must_sync);
            member.must_sync = must_sync;
        }
    }

    /// Whether all members support the same one of these protocols.
    pub(super) fn all_know_one_of(&self, protocols: &[Protocol]) -> bool {
        let mut names = protocols.iter().map(|protocol| &*protocol.name);
        names.any(|name| self.all_know(name))
    }

    fn all_know(&self, protocol: &str) -> bool {
        self.support.get(protocol).copied().unwrap_or(0) == self.members.len()
    }

    /// Among the protocols that all members support, returns the one that most members prefer. A
    /// tie goes to the first name in sort order. `None` if no protocol is common to all.
    pub(super) fn elect_protocol(&self) -> Option<String> {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let mut names = member.protocols.iter().map(|protocol| &*protocol.name);
            if let Some(preferred) = names.find(|name| self.all_know(name)) {
                *votes.entry(preferred).or_default() += 1;
            }
        }
        // `max_by_key` returns the last of equal items, so iterate in reverse.
        let elected = votes.into_iter().rev().max_by_key(|(_, votes)| *votes);
        elected.map(|(name, _)| name.to_owned())
    }

    /// Checks the counters by counting again. For tests.
    #[cfg(test)]
    pub(super) fn assert_counts(&self) {
        let count = |is_true: fn(&Member) -> bool| {
            self.members
                .values()
                .filter(|member| is_true(member))
                .count()
        };
        assert_eq!(self.joining, count(|member| member.waiting_join.is_some()));
        assert_eq!(self.unsynced, count(|member| member.must_sync));
        let mut support: BTreeMap<String, usize> = BTreeMap::new();
        for protocol in self.members.values().flat_map(|member| &member.protocols) {
            *support.entry(protocol.name.clone()).or_default() += 1;
        }
        assert_eq!(self.support, support);
        let named = self.members.values().filter_map(|member| {
            let instance_id = member.instance_id.clone()?;
            Some((instance_id, Arc::clone(&member.id)))
        });
        assert_eq!(self.by_instance, named.collect());
    }
}
