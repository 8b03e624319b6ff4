//! Tracks, for each partition that this broker leads, the time up to which the bucket has all its
//! committed records. The age of the backup is derived from it. No I/O.
//!
//! Each upload *round*, one per `tier.backup.interval.ms`, samples the high watermarks. A partition
//! is complete up to the time of the newest sample that its backup has reached.

use std::collections::{BTreeMap, VecDeque};

use odradek_tier::names::Folder;
use tokio::time::Instant;

/// While this many samples wait, a new one replaces the newest of them.
const SAMPLES_MAX: usize = 8;

/// Timed samples of a growing value, such as a high watermark, that the backup has to reach.
#[derive(Debug, Default)]
pub(super) struct Samples {
    waiting: VecDeque<(Instant, i64)>,
    /// The newest sample that the backup has reached.
    pub(super) reached: Option<(Instant, i64)>,
}

impl Samples {
    pub(super) fn add(&mut self, at: Instant, value: i64) {
        if self
            .waiting
            .back()
            .or(self.reached.as_ref())
            .is_none_or(|it| it.0 < at)
        {
            self.waiting.truncate(SAMPLES_MAX - 1);
            self.waiting.push_back((at, value));
        }
    }

    pub(super) fn reach(&mut self, value: i64) {
        self.reached.take_if(|it| value < it.1);
        if let Some(newest) = self.waiting.iter().rposition(|it| it.1 <= value) {
            self.reached = self.waiting.drain(..=newest).next_back();
        }
    }
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(in crate::tier) struct Freshness {
    /// The start of the last round.
    pub(super) round: Option<Instant>,
    /// For each partition and leader epoch: the round before its first sample, and its samples.
    pub(super) partitions: BTreeMap<(Folder, i32), (Option<Instant>, Samples)>,
    /// When the age was first computed, and the age of the newest checkpoint then, in milliseconds.
    pub(super) first: Option<(Instant, i64)>,
}

impl Freshness {
    /// `ends` has the led partitions with their leader epochs, and their high watermarks.
    pub(super) fn begin_round(&mut self, began: Instant, ends: Vec<((Folder, i32), i64)>) {
        let mut known = std::mem::take(&mut self.partitions);
        let before = self.round.replace(began);
        for (key, end) in ends {
            let mut entry = known
                .remove(&key)
                .unwrap_or_else(|| (before, Samples::default()));
            entry.1.add(began, end);
            self.partitions.insert(key, entry);
        }
    }

    /// Compares the samples with the ends of the backups. Returns the time up to which all
    /// partitions are complete.
    pub(super) fn update(&mut self, backup_end: impl Fn(Folder) -> i64) -> Option<Instant> {
        let each = self
            .partitions
            .iter_mut()
            .map(|((folder, _), (before, samples))| {
                samples.reach(backup_end(*folder));
                samples.reached.map(|it| it.0).or(*before)
            });
        each.fold(self.round, Option::min)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_stuck_partition_keeps_its_time_and_hides_no_progress_of_another() {
        let key = |partition| {
            (
                Folder {
                    topic_id: Uuid::nil(),
                    partition,
                },
                0,
            )
        };
        let start = Instant::now();
        let mut freshness = Freshness::default();
        let at = |round: i64| start + Duration::from_secs(round as u64);
        for round in 0..20 {
            freshness.begin_round(at(round), vec![(key(0), round), (key(1), round)]);
            let all = freshness.update(|it| if it.partition == 0 { 3 } else { round });
            assert_eq!(all, Some(at(round.min(3))));
            assert_eq!(
                freshness.partitions[&key(1)].1.reached,
                Some((at(round), round))
            );
        }
        assert_eq!(freshness.update(|_| 19), Some(at(19)));
        // The bucket has forgotten the partitions.
        assert_eq!(freshness.update(|_| 0), None);
    }
}
