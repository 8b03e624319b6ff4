//! Sums over all members, so that the cost of a heartbeat does not grow with the group.

use std::{collections::BTreeMap, sync::Arc};

use super::state::Member;
use crate::{assign::Partition, group::MemberId};

/// Each number counts members, and is never 0.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Index {
    pub(super) held: BTreeMap<Partition, usize>,
    pub(super) topics: BTreeMap<String, usize>,
    pub(super) patterns: BTreeMap<String, usize>,
    pub(super) racks: BTreeMap<String, usize>,
    pub(super) assignors: BTreeMap<String, usize>,
    /// The assignment protocols of the classic members.
    pub(super) protocols: BTreeMap<String, usize>,
    pub(super) classic_members: usize,
    pub(super) by_instance: BTreeMap<String, MemberId>,
}

impl Index {
    pub(super) fn of<'a>(members: impl Iterator<Item = &'a Member>) -> Self {
        let mut index = Self::default();
        members.for_each(|member| index.replace(None, Some(member)));
        index
    }

    /// Follows a member that is added, changed or removed.
    pub(super) fn replace(&mut self, old: Option<&Member>, new: Option<&Member>) {
        let both = old.zip(new);
        for (member, step) in [(old, -1), (new, 1)] {
            let Some(member) = member else { continue };
            if both.is_none_or(|(old, new)| old.current != new.current) {
                count(&mut self.held, member.current.held(), step);
            }
            if both.is_none_or(|(old, new)| old.metadata != new.metadata) {
                self.count_metadata(member, step);
            }
        }
    }

    fn count_metadata(&mut self, member: &Member, step: isize) {
        let metadata = &member.metadata;
        count(&mut self.topics, &metadata.topics, step);
        count(&mut self.patterns, &metadata.pattern, step);
        count(&mut self.racks, &metadata.rack_id, step);
        count(&mut self.assignors, &metadata.assignor, step);
        if let Some(classic) = &metadata.classic {
            count(
                &mut self.protocols,
                classic.protocols.iter().map(|it| &it.name),
                step,
            );
            self.classic_members = self.classic_members.saturating_add_signed(step);
        }
        if let Some(instance_id) = &metadata.instance_id {
            self.by_instance.remove(instance_id);
            if 0 < step {
                self.by_instance
                    .insert(instance_id.clone(), Arc::clone(&member.id));
            }
        }
    }

    /// Whether all classic members know this assignment protocol.
    pub(super) fn is_common(&self, protocol: &str) -> bool {
        self.protocols.get(protocol).copied().unwrap_or(0) == self.classic_members
    }
}

fn count<'a, K: Ord + Clone + 'a>(
    counts: &mut BTreeMap<K, usize>,
    keys: impl IntoIterator<Item = &'a K>,
    step: isize,
) {
    for key in keys {
        let count = counts.entry(key.clone()).or_default();
        *count = count.saturating_add_signed(step);
        if *count == 0 {
            counts.remove(key);
        }
    }
}
