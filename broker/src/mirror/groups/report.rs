//! The result of one sync of committed offsets from a mirror's source cluster. Each group
//! coordinator sends its report as JSON to the mirror's coordinator, which merges them. The result
//! goes into the mirror's status, and can block a *promotion*, the step that makes a mirror topic
//! writable.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The most entries in each list of a status.
const SENTENCES_MAX: usize = 20;

/// See the module's documentation.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct GroupsReport {
    /// The partitions of `__consumer_offsets` whose groups it covers.
    pub(super) shards: BTreeSet<i32>,
    /// Whether some partitions of `__consumer_offsets` are not covered.
    #[serde(skip)]
    pub(super) is_partial: bool,
    /// The number of groups with offsets in the mirror's topics.
    pub(super) count: usize,
    /// By topic: why the copied offsets are not final yet.
    pub(super) unsettled: BTreeMap<String, BTreeSet<String>>,
    /// Errors that may concern any topic, so they block all.
    pub(super) problems: BTreeSet<String>,
    /// A message for each group that has committed here, but has read further in the source. Each
    /// blocks only its own topics.
    pub(super) overtaken: BTreeSet<String>,
    pub(super) notes: BTreeSet<String>,
    /// By topic: the groups that have read further here than in the source.
    pub(super) further_here: BTreeMap<String, BTreeSet<String>>,
}

impl GroupsReport {
    /// The number of copied groups.
    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    /// Whether every group of the source was read, and stored here.
    pub(crate) fn is_complete(&self) -> bool {
        !self.is_partial && self.problems.is_empty()
    }

    /// Whether a group would repeat records of this topic if it started here.
    pub(crate) fn is_overtaken(&self, topic: &str) -> bool {
        let mut unsettled = self.unsettled.get(topic).into_iter().flatten();
        unsettled.any(|it| self.overtaken.contains(it))
    }

    /// The reasons against a planned promotion of this topic.
    pub(crate) fn blockers(&self, topic: &str) -> Vec<String> {
        first(
            self.problems
                .iter()
                .chain(self.unsettled.get(topic).into_iter().flatten()),
        )
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        first(self.problems.iter().chain(&self.overtaken))
    }

    /// Facts that block no promotion.
    pub(crate) fn notes(&self) -> Vec<String> {
        first(self.notes.iter())
    }

    pub(super) fn block(&mut self, topic: &str, why: String) {
        let known = self.unsettled.entry(topic.to_owned()).or_default();
        if known.len() < SENTENCES_MAX {
            known.insert(why);
        }
    }

    pub(super) fn note_further_here(&mut self, topic: &str, group: &str) {
        let known = self.further_here.entry(topic.to_owned()).or_default();
        if known.len() < SENTENCES_MAX {
            known.insert(format!("{group:.255}"));
        }
    }

    /// Adds the report of another broker.
    pub(super) fn join(&mut self, other: Self) {
        self.shards.extend(other.shards);
        self.count += other.count;
        for (topic, reasons) in other.unsettled {
            self.unsettled.entry(topic).or_default().extend(reasons);
        }
        for (topic, groups) in other.further_here {
            self.further_here.entry(topic).or_default().extend(groups);
        }
        self.problems.extend(other.problems);
        self.overtaken.extend(other.overtaken);
        self.notes.extend(other.notes);
    }
}

fn first<'a>(all: impl Iterator<Item = &'a String>) -> Vec<String> {
    all.take(SENTENCES_MAX).cloned().collect()
}
