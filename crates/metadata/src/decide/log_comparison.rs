//! Compares the logs of replicas, to elect the most complete one (KIP-966).
//!
//! The replicas of a partition without a leader report their logs, and the reports are part of the
//! metadata. So a new controller continues, and every broker can explain why a partition waits.
//!
//! **Invariant:** a safe choice has every record that any reported log knows as committed, and no
//! replica that could have more is missing.
//!
//! A replica that synced each record before it acknowledged it has lost none in a power loss. But
//! its volume may be an old snapshot. So absent replicas are dispensable only when as many logs
//! have been compared as a commit needs, and at least two. The other logs may be behind, because
//! their brokers may have failed first. An empty one confirms no records, because its disk or its
//! folder may be new.
//!
//! No replica is dispensable if the reports show a sign of a snapshot: a log lacks committed
//! records, or would replace records of a later leader epoch.
//!
//! After a recovery of the quorum, the last known ISR may be outdated. No replica is dispensable
//! then, and a log with a forgotten leader epoch is newer than that ISR.

use std::ops::Range;

use odradek_protocol::{BrokerId, messages::alter_partition::LogSummary};

use crate::{
    epoch_skip::is_forgotten,
    image::{MetadataImage, PartitionImage},
};

/// The reported logs of one partition.
#[derive(Debug)]
pub struct LogComparison<'a> {
    image: &'a MetadataImage,
    partition: &'a PartitionImage,
    /// In the order of the replicas.
    logs: Vec<(BrokerId, &'a LogSummary)>,
}

/// Why no replica is a safe choice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// These replicas could have more records than the others. Their brokers are away, or have not
    /// reported a readable log.
    WaitsFor(Vec<BrokerId>),
    /// Every replica that had all committed records has lost its log.
    LogsLost,
    /// Each log lacks records that another log has committed.
    Diverged,
}

/// The records of one replica that another replica lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingRecords {
    /// The replica that has the records.
    pub broker: BrokerId,
    /// The offsets of the records.
    pub offsets: Range<i64>,
    /// The records below this offset are committed. The others may be committed too, because a
    /// replica learns of a commit late.
    pub high_watermark: i64,
}

/// A replica that could lead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// The replica.
    pub broker: BrokerId,
    /// The leader epoch of its last record.
    pub last_epoch: Option<i32>,
    /// The offset after its last record.
    pub log_end: i64,
    /// The records that the reported logs would drop.
    pub losses: Vec<MissingRecords>,
}

impl<'a> LogComparison<'a> {
    /// The comparison for a partition without a leader.
    pub fn of(image: &'a MetadataImage, partition: &'a PartitionImage) -> Self {
        let logs = partition.replicas.iter().filter_map(|id| {
            let broker_epoch = image.brokers.get(id)?.broker_epoch;
            Some((*id, partition.recovery().log_of(*id, broker_epoch)?))
        });
        Self {
            image,
            partition,
            logs: logs.collect(),
        }
    }

    /// The replica that can lead without the loss of a committed record.
    pub fn safe_choice(&self) -> Result<BrokerId, Obstacle> {
        if self.complete().is_some() {
            // The last leader may have records that were acknowledged with `acks=1`.
            let last = self.partition.last_known_leader;
            if let Some(last) = last.filter(|id| self.is_expected(*id)) {
                return Err(Obstacle::WaitsFor(vec![last]));
            }
            let unverified = self.partition.recovery().unverified.iter().copied();
            let expected: Vec<_> = unverified.filter(|id| self.is_expected(*id)).collect();
            if !expected.is_empty() {
                return Err(Obstacle::WaitsFor(expected));
            }
            let best = self.best_active().ok_or(Obstacle::Diverged)?;
            if !self.replaces_later_epoch(best) {
                return Ok(best);
            }
        }
        let replicas = self.partition.replicas.iter().copied();
        let missing: Vec<_> = replicas.filter(|id| self.could_have_more(*id)).collect();
        if !missing.is_empty() {
            return Err(Obstacle::WaitsFor(missing));
        }
        if !self.readable().any(|(id, _)| self.was_complete(id)) {
            return Err(Obstacle::LogsLost);
        }
        let ranked = self.ranked();
        let best = ranked.first().filter(|(_, log)| self.has_committed(log));
        match best.ok_or(Obstacle::Diverged)?.0 {
            best if self.image.is_active(best) => Ok(best),
            best => Err(Obstacle::WaitsFor(vec![best])),
        }
    }

    /// The replica that can lead without the absent ones, because it has all records of a synced
    /// replica, and `enough` logs have been compared.
    pub(super) fn synced_choice(&self, enough: usize) -> Option<BrokerId> {
        let is_unused = self.readable().all(|(_, log)| log.log_end == 0);
        let witnesses = self.readable();
        let witnesses =
            witnesses.filter(|(id, log)| 0 < log.log_end || is_unused && self.is_synced(*id));
        let is_waiting =
            self.is_isr_in_doubt() || self.expects_report() || witnesses.count() < enough.max(2);
        let ranked = self.ranked();
        let (best, log) = ranked.first().filter(|_| !is_waiting)?;
        let is_complete = self.has_committed(log)
            && self.covers_synced(*best)
            && !self.replaces_later_epoch(*best);
        (self.image.is_active(*best) && is_complete).then_some(*best)
    }

    /// Whether `leader` would replace records of a later epoch that may be committed. Its own
    /// records there may be uncommitted ones from a snapshot.
    fn replaces_later_epoch(&self, leader: BrokerId) -> bool {
        self.readable_log(leader).is_some_and(|leaders| {
            self.readable().any(|(id, log)| {
                last_epoch(leaders) < last_epoch(log)
                    && contradicts(log, leaders)
                    && self.has_committed(log)
                    && !self.is_overruled(id)
            })
        })
    }

    /// Whether `leader` has all records of a replica that has lost none.
    pub(super) fn covers_synced(&self, leader: BrokerId) -> bool {
        self.readable_log(leader).is_some_and(|leaders| {
            self.synced()
                .any(|log| log.log_end <= agreed_end(log, leaders))
        })
    }

    /// Whether `leader` has all records of an eligible replica that no report contradicts. After a
    /// restart, that replica reports its log before its broker is active.
    pub(super) fn covers_eligible(&self, leader: BrokerId) -> bool {
        self.readable_log(leader).is_some_and(|leaders| {
            self.readable().any(|(id, log)| {
                self.is_eligible(id)
                    && self.has_committed(log)
                    && log.log_end <= agreed_end(log, leaders)
            })
        })
    }

    /// The end of the records that a report knows as committed, if `leader` may lack some.
    pub(super) fn committed_end_beyond(&self, leader: BrokerId) -> Option<i64> {
        let reports = self.partition.recovery().logs.iter();
        let reports = reports.filter(|it| !self.is_overruled(BrokerId(it.broker_id)));
        let committed_end = reports.map(|it| it.committed_end).max()?;
        let log_end = self.readable_log(leader).map_or(0, |it| it.log_end);
        (log_end < committed_end).then_some(committed_end)
    }

    /// The logs of the synced replicas that had all committed records, and that no report
    /// contradicts.
    fn synced(&self) -> impl Iterator<Item = &'a LogSummary> {
        let logs = self.readable();
        let logs = logs.filter(|(id, _)| self.is_synced(*id) && self.was_complete(*id));
        let logs = logs.map(|(_, log)| log);
        logs.filter(|log| self.has_committed(log))
    }

    fn is_synced(&self, id: BrokerId) -> bool {
        let mut reports = self.partition.recovery().logs.iter();
        reports.any(|it| it.broker_id == id.0 && it.is_synced)
    }

    /// Every replica with a readable log, the most complete one first.
    pub fn choices(&self) -> Vec<Choice> {
        let choice = |(broker, chosen): (BrokerId, &LogSummary)| Choice {
            broker,
            last_epoch: last_epoch(chosen),
            log_end: chosen.log_end,
            losses: self.losses(chosen).collect(),
        };
        self.ranked().into_iter().map(choice).collect()
    }

    /// An active, eligible replica whose log no report contradicts. It has every committed record,
    /// so the partition need not wait for other replicas.
    pub(super) fn complete(&self) -> Option<BrokerId> {
        let mut eligible = self.readable().filter(|(id, _)| self.is_eligible(*id));
        let found = eligible.find(|(id, log)| self.image.is_active(*id) && self.has_committed(log));
        found.map(|(id, _)| id)
    }

    /// The active replica with the most complete log.
    pub(super) fn best_active(&self) -> Option<BrokerId> {
        let mut ranked = self.ranked().into_iter().map(|(id, _)| id);
        ranked.find(|id| self.image.is_active(*id))
    }

    /// Whether an active replica has not reported yet.
    pub(super) fn expects_report(&self) -> bool {
        let mut replicas = self.partition.replicas.iter();
        replicas.any(|id| self.is_expected(*id))
    }

    /// Whether the log of `broker` was a candidate, or has nothing that the log of `leader` lacks.
    pub(super) fn verifies(&self, broker: BrokerId, leader: BrokerId) -> bool {
        let both = self.readable_log(broker).zip(self.readable_log(leader));
        both.is_some_and(|(log, leaders)| {
            self.image.is_active(broker) || log.log_end <= agreed_end(log, leaders)
        })
    }

    /// Whether the report of `broker` shows that it lacks committed records.
    pub(super) fn is_incomplete(&self, broker: BrokerId) -> bool {
        let log = self.readable_log(broker);
        log.is_some_and(|log| !self.has_committed(log))
    }

    fn could_have_more(&self, id: BrokerId) -> bool {
        match self.log(id) {
            // A log that cannot be read counts only with its high watermark, unless it is the one
            // with every record.
            Some(log) => !is_readable(log) && self.is_eligible(id),
            None => !self.is_overruled(id),
        }
    }

    pub(super) fn was_complete(&self, id: BrokerId) -> bool {
        self.is_eligible(id)
            || self.partition.recovery().last_known_elr.contains(&id)
            || self.partition.last_known_leader == Some(id)
    }

    /// A recovery of the quorum adds a loss, which only the next leader settles.
    fn is_isr_in_doubt(&self) -> bool {
        self.partition.losses.iter().any(|it| !it.is_settled())
    }

    fn is_newer_than_metadata(&self, log: &LogSummary) -> bool {
        let current = self.partition.leader_epoch;
        self.is_isr_in_doubt() && last_epoch(log).is_some_and(|it| is_forgotten(current, it))
    }

    fn is_eligible(&self, id: BrokerId) -> bool {
        self.partition.elr.contains(&id)
    }

    fn is_overruled(&self, id: BrokerId) -> bool {
        self.partition.recovery().overruled.contains(&id)
    }

    fn is_expected(&self, id: BrokerId) -> bool {
        self.partition.replicas.contains(&id) && self.image.is_active(id) && self.log(id).is_none()
    }

    fn log(&self, id: BrokerId) -> Option<&'a LogSummary> {
        let found = self.logs.iter().find(|(broker, _)| *broker == id);
        found.map(|(_, log)| *log)
    }

    fn readable_log(&self, id: BrokerId) -> Option<&'a LogSummary> {
        self.log(id).filter(|log| is_readable(log))
    }

    fn readable(&self) -> impl Iterator<Item = (BrokerId, &'a LogSummary)> {
        let logs = self.logs.iter().copied();
        logs.filter(|(_, log)| is_readable(log))
    }

    /// The readable logs, the best one first.
    ///
    /// The last epoch alone does not decide. A leader that lacked records may have written a higher
    /// epoch. And a leader commits the records of an old epoch without writing its own epoch, so an
    /// outdated replica may have a higher epoch in their place. A log therefore loses if it
    /// contradicts the best log among the replicas that had all committed records.
    fn ranked(&self) -> Vec<(BrokerId, &'a LogSummary)> {
        let mut logs: Vec<_> = self.readable().collect();
        logs.sort_by_key(|(id, log)| {
            std::cmp::Reverse((
                self.has_committed(log),
                !self.is_overruled(*id),
                last_epoch(log),
                log.log_end,
                self.image.is_active(*id),
                self.partition.last_known_leader == Some(*id),
                self.is_eligible(*id),
            ))
        });
        let mut sound = logs.iter().filter(|(_, log)| self.has_committed(log));
        let is_base = |id, log| {
            self.is_newer_than_metadata(log) || self.was_complete(id) && !self.is_outvoted(log)
        };
        if let Some(&(_, base)) = sound.find(|(id, log)| is_base(*id, log)) {
            logs.sort_by_key(|(id, log)| {
                let strays = !is_base(*id, log) && contradicts(log, base);
                (!self.has_committed(log), strays)
            });
        }
        logs
    }

    /// Whether a log contradicts the last leader and another replica. It may be from a snapshot
    /// with records that were never committed.
    fn is_outvoted(&self, log: &LogSummary) -> bool {
        let against = || self.readable().filter(|(_, other)| contradicts(log, other));
        let last = self.partition.last_known_leader;
        against().any(|(id, _)| Some(id) == last) && 1 < against().count()
    }

    /// Whether `chosen` has every record that a reported log knows as committed.
    fn has_committed(&self, chosen: &LogSummary) -> bool {
        let mut losses = self.losses(chosen);
        losses.all(|loss| loss.high_watermark <= loss.offsets.start)
    }

    /// Records that an earlier unclean election has given up do not count again.
    fn losses(&self, chosen: &LogSummary) -> impl Iterator<Item = MissingRecords> {
        let logs = self.logs.iter().filter(|(id, _)| !self.is_overruled(*id));
        let losses = logs.map(|(broker, log)| MissingRecords {
            broker: *broker,
            offsets: if is_readable(log) {
                agreed_end(log, chosen)..log.log_end
            } else {
                chosen.log_end..log.high_watermark
            },
            high_watermark: log.high_watermark,
        });
        losses.filter(|loss| !loss.offsets.is_empty())
    }
}

const fn is_readable(log: &LogSummary) -> bool {
    0 <= log.log_end
}

fn last_epoch(log: &LogSummary) -> Option<i32> {
    log.epochs.last().map(|it| it.epoch)
}

/// Whether two logs have different records at some offset.
fn contradicts(one: &LogSummary, other: &LogSummary) -> bool {
    agreed_end(one, other) < one.log_end.min(other.log_end)
}

/// The offset below which two logs have the same records (KIP-101): the end of their last common
/// epoch. Without a common epoch, they agree only where one of them has deleted its records, and
/// the deleted records had no later epoch than the remaining ones.
fn agreed_end(one: &LogSummary, other: &LogSummary) -> i64 {
    let end_of = |log: &LogSummary, epoch: i32| {
        let position = log.epochs.iter().position(|it| it.epoch == epoch)?;
        let next = log.epochs.get(position + 1);
        Some(next.map_or(log.log_end, |next| next.start_offset))
    };
    let start_of = |log: &LogSummary| log.epochs.first().map_or(log.log_end, |it| it.start_offset);
    let mut epochs = one.epochs.iter().rev();
    let common = epochs.find_map(|it| Some(end_of(one, it.epoch)?.min(end_of(other, it.epoch)?)));
    let possible_end = |log: &LogSummary, rest: &LogSummary| {
        let first = rest.epochs.first();
        let later = first.and_then(|first| log.epochs.iter().find(|it| first.epoch < it.epoch));
        later.map_or(i64::MAX, |it| it.start_offset)
    };
    let agreed = common.unwrap_or_else(|| {
        let (lower, upper) = if start_of(one) < start_of(other) {
            (one, other)
        } else {
            (other, one)
        };
        start_of(upper).min(possible_end(lower, upper))
    });
    agreed.min(one.log_end).min(other.log_end)
}

#[cfg(test)]
#[path = "log_comparison_tests.rs"]
mod tests;
