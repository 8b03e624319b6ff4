//! Work on the brokers that takes several reconciliations, and its progress. Pure.

use k8s_openapi::jiff::Timestamp;

use super::obstacle::Obstacle;
use crate::crd::{conditions::TIME, upkeep::Moves};

/// A roll, a change of the number of brokers, or a repair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Activity {
    /// One word for programs.
    pub reason: &'static str,
    /// The progress and the reason for any wait, in a sentence for people.
    pub message: String,
    /// Whether the operator must poll, because no Kubernetes object changes when it can go on.
    pub is_silent: bool,
    /// The partitions that still have to move, if they were counted.
    pub pending_moves: Option<PendingMoves>,
}

impl Activity {
    /// An activity for which the operator polls.
    pub fn silent(reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
            is_silent: true,
            pending_moves: None,
        }
    }
}

/// The result of a stage that works on the brokers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// The work that is under way, if any.
    pub activity: Option<Activity>,
    /// The reasons why other work is not done.
    pub obstacles: Vec<Obstacle>,
}

impl Report {
    /// Adds the result of a later stage. Its activity replaces the earlier one.
    pub fn add(&mut self, later: Self) {
        self.activity = later.activity.or_else(|| self.activity.take());
        self.obstacles.extend(later.obstacles);
    }

    /// Like [`Self::add`], but an earlier activity stays if the operator has to poll for it.
    pub fn add_lesser(&mut self, mut later: Self) {
        if self.activity.as_ref().is_some_and(|it| it.is_silent) {
            later.activity = None;
        }
        self.add(later);
    }
}

impl From<Activity> for Report {
    fn from(activity: Activity) -> Self {
        Self {
            activity: Some(activity),
            obstacles: Vec::new(),
        }
    }
}

/// Partitions that are moving or wait for their turn.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PendingMoves {
    /// Their number.
    pub partitions: usize,
    /// The size of one replica of each.
    pub bytes: u64,
}

impl PendingMoves {
    /// The next `status.moves`. It changes only with the number of partitions: sizes change all the
    /// time, and each write of the status causes a reconciliation.
    pub fn progress(self, earlier: Option<&Moves>, now: Timestamp) -> Moves {
        let left = self.partitions as i64;
        if let Some(same) = earlier.filter(|it| it.total - it.done == left) {
            return same.clone();
        }
        let since = earlier.and_then(|it| it.since.parse().ok()).unwrap_or(now);
        let done = earlier.map_or(0, |it| it.done.max(it.total - left));
        Moves {
            since: since.strftime(TIME).to_string(),
            done,
            total: done + left,
            bytes_left: self.bytes as i64,
            seconds_left: (now.duration_since(since).as_secs() * left).checked_div(done),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_follows_the_pace_and_growing_partitions_cause_no_write() {
        let progress = |partitions, bytes, earlier, second| {
            PendingMoves { partitions, bytes }
                .progress(earlier, Timestamp::from_second(second).unwrap())
        };
        let first = progress(30, 900, None, 0);
        assert_eq!((first.done, first.total, first.seconds_left), (0, 30, None));
        assert_eq!(progress(30, 950, Some(&first), 5), first);
        let next = progress(20, 600, Some(&first), 60);
        assert_eq!(
            (next.done, next.total, next.seconds_left),
            (10, 30, Some(120))
        );
    }
}
