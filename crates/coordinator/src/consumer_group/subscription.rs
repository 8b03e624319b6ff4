//! The topics that members read, by name or by pattern.
//!
//! Members with the same pattern may have different rights. So each member's heartbeat brings the
//! matches with its own rights, and a member never gets a topic that is hidden from it.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    ConsumerGroup, Context,
    state::{Member, Names},
};
use crate::{group::MemberId, history::What};

/// The topics that match a member's pattern.
#[derive(Debug, Clone, Default)]
pub struct Matches {
    pub pattern: String,
    /// The applied index of the metadata that had the topics and the ACLs.
    pub applied_index: u64,
    /// The member may describe these topics.
    pub visible: Names,
    pub hidden: Names,
}

impl ConsumerGroup {
    /// Stores a member. Raises the group epoch if the assignor would see a difference.
    pub(super) fn subscribe(&mut self, member: Member, cx: &mut Context<'_>) {
        let new = &member.metadata;
        let change = match self.state.members.get(&member.id).map(|it| &it.metadata) {
            None => Some((What::Joined, "joined")),
            Some(old) if old == new => None,
            Some(old) if (&old.topics, &old.pattern) != (&new.topics, &new.pattern) => {
                Some((What::Changed, "has a new subscription"))
            }
            Some(old) if (&old.rack_id, &old.assignor) != (&new.rack_id, &new.assignor) => {
                Some((What::Changed, "has a new rack or assignor"))
            }
            Some(_) => None,
        };
        if let Some((what, why)) = change {
            self.raise_epoch(format!("member {} {why}", member.id), cx);
            self.progress.note(what, &member, why);
        }
        self.put(member);
    }

    /// The member's pattern, if the caller must match it and send the result with the heartbeat.
    pub fn outdated_pattern(&self, id: &str, applied_index: u64) -> Option<&String> {
        let pattern = self.state.members.get(id)?.metadata.pattern.as_ref()?;
        (self.presences.get(id)?.matched_index < Some(applied_index)).then_some(pattern)
    }

    pub(super) fn note_matches(&mut self, id: &MemberId, matches: Matches, cx: &mut Context<'_>) {
        let Matches {
            pattern,
            applied_index,
            mut visible,
            hidden,
        } = matches;
        let has_pattern = |it: &&Member| it.metadata.pattern.as_ref() == Some(&pattern);
        if !self.state.members.get(id).as_ref().is_some_and(has_pattern) {
            return;
        }
        let known = self
            .state
            .patterns
            .get(&pattern)
            .cloned()
            .unwrap_or_default();
        let others = || {
            self.state
                .members
                .values()
                .filter(has_pattern)
                .filter(|it| it.id != *id)
        };
        let of_others = known.intersection(&hidden);
        visible.extend(
            of_others
                .filter(|topic| others().any(|it| !self.hides(it, topic)))
                .cloned(),
        );
        let presence = self.presences.entry(Arc::clone(id)).or_default();
        let has_same_rights = known
            .intersection(&hidden)
            .eq(known.intersection(&presence.hidden));
        presence.matched_index = Some(applied_index);
        presence.hidden = hidden;
        if visible != *known || !has_same_rights {
            // The pattern may name topics that a reader of this reason must not see.
            self.raise_epoch(format!("other topics match the pattern of member {id}"), cx);
            self.edit().patterns.insert(pattern, Arc::new(visible));
        }
    }

    fn hides(&self, member: &Member, topic: &str) -> bool {
        self.presences
            .get(&member.id)
            .is_some_and(|it| it.hidden.contains(topic))
    }

    /// The topics that a member reads. A name may occur twice.
    pub(super) fn topics_of<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a str> {
        let patterns = member.metadata.pattern.iter();
        let matching = patterns
            .filter_map(|it| self.state.patterns.get(it))
            .flat_map(|it| it.iter());
        let visible = matching
            .map(|it| &**it)
            .filter(|it| !self.hides(member, it));
        member
            .metadata
            .topics
            .iter()
            .map(String::as_str)
            .chain(visible)
    }

    /// The topics that any member reads.
    pub(super) fn subscribed(&self) -> BTreeSet<&str> {
        let matching = self
            .state
            .patterns
            .values()
            .flat_map(|it| it.iter().map(|it| &**it));
        self.index
            .topics
            .keys()
            .map(String::as_str)
            .chain(matching)
            .collect()
    }

    /// Whether a member reads the topic, so that its offsets must stay.
    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        self.index.topics.contains_key(topic)
            || self.state.patterns.values().any(|it| it.contains(topic))
    }

    pub(super) fn drop_unused_patterns(&mut self) {
        for pattern in self.state.patterns.clone().keys() {
            if !self.index.patterns.contains_key(pattern) {
                self.edit().patterns.remove(pattern);
            }
        }
    }
}
