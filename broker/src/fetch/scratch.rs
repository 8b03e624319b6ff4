//! The results of a fetch so far, in memory that its session keeps.

use std::collections::VecDeque;

use super::{reading::Reading, subscription::Candidate, timer::Timer};

/// Between its fetches, a session keeps room for this many results.
const RESULTS_KEPT: usize = 8;

/// A partition and the result of reading it.
#[derive(Debug)]
pub(crate) struct PartitionRead {
    pub(crate) candidate: Candidate,
    pub(crate) reading: Reading,
}

impl PartitionRead {
    /// Whether the result has anything that the session's earlier responses did not have.
    pub(super) fn is_news(&self) -> bool {
        self.reading.is_unfinished() || self.reading.told() != self.candidate.told
    }

    /// Whether at most the high watermark differs from the session's last response.
    pub(super) fn has_only_high_watermark(&self) -> bool {
        let told = self.candidate.told;
        !self.reading.is_unfinished()
            && told.is_some_and(|it| it.log_start == self.reading.log_start)
    }
}

/// The lists and the timer that each fetch of a session leaves to the next one.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    /// The tokens that were taken from the session, and are not read yet.
    pub(super) unread: VecDeque<usize>,
    /// In the order in which the partitions first had something to report.
    pub(super) results: Vec<PartitionRead>,
    /// By token: its index in `results`, if the result there has that token. It is never cleared.
    places: Vec<usize>,
    pub(super) timer: Timer,
}

impl Scratch {
    pub(super) fn clear(&mut self) {
        self.unread.clear();
        self.results.clear();
        if RESULTS_KEPT < self.results.capacity() {
            self.results = Vec::new();
        }
    }

    pub(super) fn result_of(&mut self, token: usize) -> Option<&mut PartitionRead> {
        let results = self.results.get_mut(*self.places.get(token)?)?;
        (results.candidate.token == token).then_some(results)
    }

    pub(super) fn push(&mut self, results: PartitionRead) {
        let token = results.candidate.token;
        if self.places.len() <= token {
            self.places.resize(token + self.unread.len(), 0);
        }
        self.places[token] = self.results.len();
        self.results.reserve(self.unread.len());
        self.results.push(results);
    }
}
