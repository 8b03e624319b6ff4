//! The invariants of the quorum, checked during a run and at its end.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_quorum::{LogId, ReplicaKey};
use parking_lot::Mutex;

/// The observations of clients and state machines. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Checks(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    /// The entry that was first applied at each index, by any state machine.
    applied: BTreeMap<u64, (LogId, u64)>,
    index_of: BTreeMap<u64, u64>,
    acknowledged: BTreeMap<u64, LogId>,
    /// Values whose proposal was refused. They must not be in any log.
    refused: BTreeSet<u64>,
    leaders: BTreeMap<u64, ReplicaKey>,
    problem: Option<String>,
}

impl Seen {
    fn fail(&mut self, problem: String) {
        self.problem.get_or_insert(problem);
    }
}

impl Checks {
    /// Remembers the first problem.
    pub(crate) fn fail(&self, problem: String) {
        self.0.lock().fail(problem);
    }

    pub(crate) fn problem(&self) -> Option<String> {
        self.0.lock().problem.clone()
    }

    /// Checks that the logs agree and that no value is applied at two indexes.
    pub(crate) fn applied(&self, id: LogId, value: u64) {
        let mut seen = self.0.lock();
        let known = *seen.applied.entry(id.index).or_insert((id, value));
        if known != (id, value) {
            seen.fail(format!(
                "logs differ: {known:?} was applied, and now {value} at {id:?}"
            ));
        }
        let index = *seen.index_of.entry(value).or_insert(id.index);
        if index != id.index {
            seen.fail(format!(
                "{value} is duplicated: at {index} and at {}",
                id.index
            ));
        }
    }

    /// A client was told that `value` is committed.
    pub(crate) fn acknowledged(&self, value: u64, id: LogId) {
        let mut seen = self.0.lock();
        if seen.applied.get(&id.index) != Some(&(id, value)) {
            let found = seen.applied.get(&id.index).copied();
            seen.fail(format!(
                "{value} was acknowledged at {id:?}, but that entry is {found:?}"
            ));
        }
        seen.acknowledged.insert(value, id);
    }

    /// A client was told that `value` was not written.
    pub(crate) fn refused(&self, value: u64) {
        self.0.lock().refused.insert(value);
    }

    /// Checks that an epoch has only one leader.
    pub(crate) fn leads(&self, epoch: u64, who: ReplicaKey) {
        let mut seen = self.0.lock();
        let leader = *seen.leaders.entry(epoch).or_insert(who);
        if leader != who {
            seen.fail(format!("{leader} and {who} lead in epoch {epoch}"));
        }
    }

    /// The index of the last acknowledged value.
    pub(crate) fn last_acknowledged(&self) -> Option<u64> {
        self.0.lock().acknowledged.values().map(|id| id.index).max()
    }

    /// Checks that a confirmed leader has applied `last`, which was acknowledged before the
    /// confirmation.
    pub(crate) fn read(&self, who: ReplicaKey, last_applied: Option<u64>, last: Option<u64>) {
        let mut seen = self.0.lock();
        if last_applied < last {
            seen.fail(format!(
                "{who} is a confirmed leader and has applied only {last_applied:?}, but {last:?} \
                 was acknowledged"
            ));
        }
    }

    /// Checks the entries of a state machine after all faults have ended.
    pub(crate) fn at_the_end(&self, who: ReplicaKey, found: &[(LogId, u64)]) {
        let mut seen = self.0.lock();
        let found: BTreeMap<u64, LogId> = found.iter().map(|(id, value)| (*value, *id)).collect();
        let lost = seen
            .acknowledged
            .iter()
            .find(|(value, id)| found.get(*value) != Some(*id));
        if let Some((value, id)) = lost {
            let problem = format!("{who} lacks {value}, acknowledged at {id:?}");
            seen.fail(problem);
        }
        let phantom = found.keys().find(|value| seen.refused.contains(*value));
        if let Some(value) = phantom {
            let problem = format!("{who} has {value}, although that write was refused");
            seen.fail(problem);
        }
    }
}
