//! The history of rebalances: one record for each, limited per group and in total.
//!
//! Operators see it at `/v1/groups/{id}` on the admin port. Each rebalance also logs one line.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::Arc,
};

use hashbrown::HashMap;
use serde::Serialize;

/// Records kept for one group.
const PER_GROUP_MAX: usize = 20;

/// Records kept for all groups together. A record takes some hundred bytes, a few KiB at most.
const TOTAL_MAX: usize = 10_000;

/// The maximum number of members named in one record. Further members are only counted.
const CHANGES_MAX: usize = 20;

/// The maximum length of a client's reason, in characters.
const REASON_CHARS_MAX: usize = 255;

/// One rebalance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Rebalance {
    /// When it began, in milliseconds since 1970.
    pub began_ms: i64,
    /// The cause of the rebalance.
    pub reason: String,
    /// The membership changes since the previous generation.
    pub changes: Changes,
    /// How it ended.
    pub outcome: RebalanceOutcome,
    /// The generation or group epoch that it led to.
    pub generation: i32,
    /// The number of members in that generation.
    pub members: usize,
    /// The leader of a classic group. `null` without members.
    pub leader: Option<Arc<str>>,
    /// The assignment protocol. `null` without members.
    pub protocol: Option<String>,
    /// How long it waited for members to join, in milliseconds.
    pub(crate) joining_ms: u64,
    /// How long it then took until the members had their partitions, in milliseconds.
    pub(crate) assigning_ms: u64,
}

/// How a rebalance ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RebalanceOutcome {
    /// Every member has its assignment.
    Stable,
    /// No member is left.
    Empty,
    /// The next rebalance began before there was an assignment.
    Interrupted,
}

/// The membership changes between two generations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Changes {
    /// The first `CHANGES_MAX` changes, in order.
    members: Vec<Change>,
    /// The counts of all changes by kind, including changes that are not listed.
    joined: usize,
    changed: usize,
    replaced: usize,
    left: usize,
    died: usize,
}

/// One membership change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    /// The kind of change.
    pub what: What,
    /// The member's id.
    pub member_id: Arc<str>,
    /// The group instance id of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The member's host.
    pub client_host: String,
    /// The reason, given by the client or by the broker.
    pub why: String,
}

/// The kind of a membership change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// A new member joined.
    Joined,
    /// The member rejoined with other metadata, or as the leader.
    Changed,
    /// A static member came back under a new member id.
    Replaced,
    /// The member left, or an operator removed it.
    Left,
    /// The member timed out.
    Died,
}

impl Changes {
    /// Adds a change, and truncates its reason.
    pub fn push(&mut self, mut change: Change) {
        let count = match change.what {
            What::Joined => &mut self.joined,
            What::Changed => &mut self.changed,
            What::Replaced => &mut self.replaced,
            What::Left => &mut self.left,
            What::Died => &mut self.died,
        };
        *count += 1;
        if self.members.len() < CHANGES_MAX {
            cut(&mut change.why);
            self.members.push(change);
        }
    }
}

/// Truncates a client's text to `REASON_CHARS_MAX` characters.
pub fn cut(text: &mut String) {
    if let Some((end, _)) = text.char_indices().nth(REASON_CHARS_MAX) {
        text.truncate(end);
    }
}

impl fmt::Display for Rebalance {
    /// One line for the log, without the group's name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.outcome {
            RebalanceOutcome::Stable => write!(f, "generation {} is stable", self.generation)?,
            RebalanceOutcome::Empty => write!(f, "generation {} is empty", self.generation)?,
            RebalanceOutcome::Interrupted => {
                write!(f, "generation {} was interrupted", self.generation)?;
            }
        }
        let joining = self.joining_ms;
        let assigning = self.assigning_ms;
        write!(
            f,
            " after {joining} ms of joining and {assigning} ms of assigning"
        )?;
        if let Some(protocol) = &self.protocol {
            let members = members_in_words(self.members);
            match &self.leader {
                Some(leader) => write!(f, ", {members}, leader {leader}, protocol {protocol}")?,
                None => write!(f, ", {members}, assignor {protocol}")?,
            }
        }
        let reason = self.reason.escape_debug();
        let changes = &self.changes;
        write!(f, ": {reason} (since the last generation: {changes})")
    }
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [
            (self.joined, "joined"),
            (self.changed, "changed"),
            (self.replaced, "replaced"),
            (self.left, "left"),
            (self.died, "died"),
        ];
        let mut some = counts.iter().filter(|(count, _)| 0 < *count);
        let Some((count, what)) = some.next() else {
            return f.write_str("no member joined or left");
        };
        write!(f, "{count} {what}")?;
        some.try_for_each(|(count, what)| write!(f, ", {count} {what}"))
    }
}

/// "1 member", "2 members".
pub(crate) fn members_in_words(count: usize) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} member{plural}")
}

/// The newest rebalances of all groups.
#[derive(Debug, Default)]
pub struct History {
    /// The records with their group ids, in the order in which the rebalances ended.
    records: BTreeMap<u64, (Arc<str>, Arc<Rebalance>)>,
    /// The keys of each group's records, oldest first; never empty.
    by_group: HashMap<Arc<str>, VecDeque<u64>>,
    next: u64,
}

impl History {
    /// Adds a group's newest record, and drops the oldest records above the limits.
    pub fn push(&mut self, group: &Arc<str>, rebalance: Rebalance) {
        let number = self.next;
        self.next += 1;
        let of_group = self.by_group.entry(Arc::clone(group)).or_default();
        of_group.push_back(number);
        if PER_GROUP_MAX < of_group.len()
            && let Some(oldest) = of_group.pop_front()
        {
            self.records.remove(&oldest);
        }
        let rebalance = Arc::new(rebalance);
        self.records.insert(number, (Arc::clone(group), rebalance));
        if TOTAL_MAX < self.records.len()
            && let Some((_, (group, _))) = self.records.pop_first()
            && let Some(of_group) = self.by_group.get_mut(&group)
        {
            of_group.pop_front();
            if of_group.is_empty() {
                self.by_group.remove(&group);
            }
        }
    }

    /// A group's records, newest first.
    pub fn of(&self, group: &str) -> Vec<Arc<Rebalance>> {
        let numbers = self.by_group.get(group).into_iter().flatten().rev();
        let found = numbers.filter_map(|number| self.records.get(number));
        found.map(|(_, rebalance)| Arc::clone(rebalance)).collect()
    }

    /// Forgets a group.
    pub fn forget(&mut self, group: &str) {
        for number in self.by_group.remove(group).into_iter().flatten() {
            self.records.remove(&number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rebalance(generation: i32) -> Rebalance {
        Rebalance {
            began_ms: 0,
            reason: "a test".to_owned(),
            changes: Changes::default(),
            outcome: RebalanceOutcome::Stable,
            generation,
            members: 1,
            leader: None,
            protocol: None,
            joining_ms: 1,
            assigning_ms: 2,
        }
    }

    fn generations(history: &History, group: &str) -> Vec<i32> {
        let found = history.of(group).into_iter();
        found.map(|rebalance| rebalance.generation).collect()
    }

    #[test]
    fn a_group_keeps_its_newest_rebalances_and_does_not_push_out_others() {
        let mut history = History::default();
        let quiet: Arc<str> = "quiet".into();
        let busy: Arc<str> = "busy".into();
        history.push(&quiet, rebalance(1));
        for generation in 0..100_000 {
            history.push(&busy, rebalance(generation));
        }
        assert_eq!(generations(&history, "quiet"), [1]);
        let newest: Vec<i32> = (99_980..100_000).rev().collect();
        assert_eq!(generations(&history, "busy"), newest);
        history.forget("busy");
        assert!(generations(&history, "busy").is_empty());
        assert_eq!(history.records.len(), 1);
    }

    #[test]
    fn many_groups_together_keep_a_bounded_number() {
        let mut history = History::default();
        for group in 0..3 * TOTAL_MAX {
            history.push(&format!("group-{group}").into(), rebalance(1));
        }
        assert_eq!(history.records.len(), TOTAL_MAX);
        assert_eq!(history.by_group.len(), TOTAL_MAX);
        assert!(generations(&history, "group-0").is_empty());
        let newest = format!("group-{}", 3 * TOTAL_MAX - 1);
        assert_eq!(generations(&history, &newest), [1]);
    }

    #[test]
    fn a_rebalance_is_one_line_and_names_few_of_many_members() {
        let mut record = rebalance(7);
        record.reason = "two\nlines".to_owned();
        for number in 0..1000 {
            record.changes.push(Change {
                what: What::Died,
                member_id: format!("m-{number}").into(),
                instance_id: None,
                client_host: "/127.0.0.1".to_owned(),
                why: "é".repeat(1000),
            });
        }
        let line = record.to_string();
        assert!(!line.contains('\n'), "{line}");
        let ending = ": two\\nlines (since the last generation: 1000 died)";
        assert!(line.ends_with(ending), "{line}");
        assert_eq!(record.changes.members.len(), CHANGES_MAX);
        let why = record
            .changes
            .members
            .first()
            .map(|change| change.why.chars().count());
        assert_eq!(why, Some(REASON_CHARS_MAX));
    }
}
