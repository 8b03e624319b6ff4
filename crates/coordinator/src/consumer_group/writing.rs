//! Keeps the log up with the group.
//!
//! A group has at most one write in flight. Changes that happen meanwhile go into the next write
//! together. So no record ever depends on a write that has failed.

use odradek_protocol::{group_records::GroupValue, membership_records::Record};

use super::{ConsumerGroup, Context, Stored, Writing, index::Index, progress::Progress, records};
use crate::group::GroupError;

/// The records of one batch.
#[derive(Debug)]
pub struct Write {
    /// Whether the tombstone of the classic group must come first.
    pub replaces_classic: bool,
    pub records: Vec<Record>,
}

/// The write after which the log has the group's current state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unstored {
    UntilThisWrite,
    UntilNextWrite,
}

impl ConsumerGroup {
    /// `None` if the log has the current state.
    pub fn unstored(&self) -> Option<Unstored> {
        if self.is_edited {
            return Some(Unstored::UntilNextWrite);
        }
        self.writing.as_ref().map(|_| Unstored::UntilThisWrite)
    }

    /// The batch that the caller must append now. [`Self::end_write`] has to follow.
    pub fn begin_write(&mut self) -> Option<Write> {
        if self.writing.is_some() || !std::mem::take(&mut self.is_edited) {
            return None;
        }
        let stored = match &self.stored {
            Stored::Consumer(state) => Some(state),
            Stored::Nothing | Stored::Classic(_) => None,
        };
        let records = records::changes(stored, &self.state);
        if records.is_empty() {
            return None;
        }
        self.writing = Some(Writing::State(self.state.clone()));
        Some(Write {
            replaces_classic: matches!(self.stored, Stored::Classic(_)),
            records,
        })
    }

    /// The tombstones that the caller must append now. [`Self::end_write`] has to follow.
    pub fn begin_end(&mut self) -> Result<Vec<Record>, GroupError> {
        if self.unstored().is_some() {
            return Err(GroupError::Busy);
        }
        self.writing = Some(Writing::End);
        Ok(records::tombstones(&self.state, self.kind))
    }

    /// Whether the group's tombstones are in flight, so that it must not get events.
    pub fn is_ending(&self) -> bool {
        matches!(self.writing, Some(Writing::End))
    }

    /// Takes the result of a write. After a failure the group is again as the log has it.
    pub fn end_write(&mut self, is_stored: bool, cx: &mut Context<'_>) {
        match self.writing.take() {
            Some(Writing::State(state)) if is_stored => {
                self.stored = Stored::Consumer(state);
                if !self.is_edited && self.state.is_settled() {
                    self.end_rebalance(cx);
                }
            }
            Some(Writing::End) if is_stored => self.end_rebalance(cx),
            _ => {
                if let Stored::Consumer(state) = &self.stored {
                    self.state = state.clone();
                }
                self.start_afresh(cx);
            }
        }
    }

    /// Whether the group must go, because its first member was refused or its first write failed.
    pub fn is_void(&self) -> bool {
        !matches!(self.stored, Stored::Consumer(_)) && self.unstored().is_none()
    }

    /// The classic group that the log has in place of this group.
    pub fn predecessor(&self) -> Option<&GroupValue> {
        match &self.stored {
            Stored::Classic(value) => Some(value),
            Stored::Nothing | Stored::Consumer(_) => None,
        }
    }

    /// Applies a record while the log is replayed. [`Self::resume`] has to follow the last one.
    pub fn restore(&mut self, record: Record) {
        records::apply(&mut self.state, record);
    }

    /// Starts the members' sessions after the log was replayed.
    pub fn resume(&mut self, cx: &mut Context<'_>) {
        self.stored = Stored::Consumer(self.state.clone());
        self.may_lack_states = !self.state.queues.is_empty();
        self.start_afresh(cx);
        if self.is_empty() && self.state.is_assigning() {
            self.update_target(cx);
        }
    }

    /// Derives everything else from the state.
    pub(super) fn start_afresh(&mut self, cx: &mut Context<'_>) {
        self.index = Index::of(self.state.members.values());
        self.is_edited = false;
        self.seen_index = None;
        self.progress = Progress::default();
        self.expect_all(cx);
    }
}
