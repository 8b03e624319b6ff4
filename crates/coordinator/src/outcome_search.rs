//! Finds out from a coordinator's log how a transaction ended that is still open in a partition.
//!
//! In the newer protocol, the producer epoch names the transaction. In the older one, many
//! transactions share an epoch. But each of them puts a marker into all its partitions before the
//! next one begins, and a log loses only its end. So the open transaction is the first one with
//! this partition after the last marker that the partition still has.
//!
//! **Invariant:** the search has a result only if no record between these two is missing.

use odradek_protocol::{
    TopicPartition, records::control::TransactionOutcome, transaction_records::TransactionStatus,
};

use crate::transaction::{ProducerIdentity, Transaction, TransactionVersion};

/// The place of an open transaction among those of its producer epoch in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    First,
    /// It follows the one that the coordinator decided at this time.
    After(i64),
    Unknown,
}

/// See the module's documentation.
#[derive(Debug, Clone)]
pub struct OutcomeSearch {
    producer: ProducerIdentity,
    partition: TopicPartition,
    position: Position,
    /// The epoch in the producer's last record, unless records are missing since.
    last_epoch: Option<i16>,
    /// Whether the next decision with this partition is the one that is looked for.
    is_next: bool,
    outcome: Option<TransactionOutcome>,
}

impl OutcomeSearch {
    /// A search that is about to see the log from its start.
    pub const fn new(
        producer: ProducerIdentity,
        partition: TopicPartition,
        position: Position,
    ) -> Self {
        Self {
            producer,
            partition,
            position,
            last_epoch: None,
            is_next: false,
            outcome: None,
        }
    }

    /// The next record of the log has this state.
    pub fn take(&mut self, state: &Transaction) {
        if state.producer.id != self.producer.id || self.outcome.is_some() {
            return;
        }
        if self.is_committed_by_epoch(state) {
            self.outcome = Some(TransactionOutcome::Commit);
            return;
        }
        let has_same_epoch = state.producer.epoch == self.producer.epoch;
        let last_epoch = self.last_epoch.replace(state.producer.epoch);
        let begins_epoch = state.status == TransactionStatus::Empty
            || last_epoch.is_some_and(|it| it < state.producer.epoch);
        if has_same_epoch && begins_epoch && self.position == Position::First {
            self.is_next = true;
        }
        let is_concerned = state.partitions.contains(&self.partition);
        let Some(decision) = state.decision().filter(|_| is_concerned) else {
            return;
        };
        // A new coordinator stores a decision again, so the predecessor may appear twice.
        if has_same_epoch && self.position == Position::After(state.updated_ms) {
            self.is_next = true;
        } else if self.is_next && has_same_epoch {
            self.outcome = Some(decision);
        } else if self.is_next {
            // The coordinator has fenced the producer.
            self.outcome = Some(TransactionOutcome::Abort);
        }
    }

    /// Records are missing here, because they are compacted or corrupt.
    pub const fn skip_gap(&mut self) {
        self.last_epoch = None;
        self.is_next = false;
    }

    /// `None` if the log does not say how the transaction ended.
    pub const fn outcome(&self) -> Option<TransactionOutcome> {
        self.outcome
    }

    fn is_committed_by_epoch(&self, state: &Transaction) -> bool {
        use TransactionStatus::{CompleteCommit, PrepareCommit};
        state.version == TransactionVersion::Newer
            && matches!(state.status, PrepareCommit | CompleteCommit)
            && self.producer.epoch.checked_add(1) == Some(state.producer.epoch)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::transaction::Decision;

    /// A transaction of the test's producer.
    struct Ended {
        producer: ProducerIdentity,
        partition: TopicPartition,
        position: Position,
        outcome: TransactionOutcome,
        /// The number of records up to and including its decision.
        decided_within: usize,
    }

    fn written<T>(decision: Decision<T>) -> Transaction {
        match decision {
            Decision::Write(next, _) => next,
            Decision::Answer(_) => panic!("the event changes the state"),
        }
    }

    /// The log of a producer that writes 30 transactions to one of two partitions each.
    fn history(seed: u64, version: TransactionVersion) -> (Vec<Transaction>, Vec<Ended>) {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut log = vec![Transaction::new(7, 1000, 0)];
        let mut ended: Vec<Ended> = Vec::new();
        let mut positions = [Position::First; 2];
        for now_ms in 1..=30 {
            let index = random.usize(..2);
            let partition = TopicPartition::new("t", index as i32);
            let idle = log.last().unwrap();
            let producer = idle.producer;
            let added = idle.add(producer, std::slice::from_ref(&partition), version, now_ms);
            let open = written(added.unwrap());
            let is_fenced = random.u8(..8) == 0;
            let outcome =
                [TransactionOutcome::Commit, TransactionOutcome::Abort][random.usize(..2)];
            let decided = if is_fenced {
                open.abandon(None, now_ms).unwrap()
            } else {
                written(open.end(producer, outcome, version, None, now_ms).unwrap())
            };
            log.extend([open, decided.clone()]);
            ended.push(Ended {
                producer,
                partition,
                position: positions[index],
                outcome: decided.decision().unwrap(),
                decided_within: log.len(),
            });
            positions[index] = Position::After(now_ms);
            log.extend(random.bool().then(|| decided.clone()));
            log.push(decided.markers_written(&decided, now_ms).unwrap());
            if is_fenced {
                let renewed = log.last().unwrap().renew(None, 1000, None, now_ms);
                log.push(written(renewed.unwrap()));
                positions = [Position::First; 2];
            }
        }
        (log, ended)
    }

    fn search(
        open: &Ended,
        log: &[Transaction],
        missing: Option<usize>,
    ) -> Option<TransactionOutcome> {
        let mut search = OutcomeSearch::new(open.producer, open.partition.clone(), open.position);
        for (index, state) in log.iter().enumerate() {
            if Some(index) == missing {
                search.skip_gap();
            } else {
                search.take(state);
            }
        }
        search.outcome()
    }

    #[test]
    fn a_commit_is_found_exactly_if_the_log_has_its_decision() {
        for seed in 0..10 {
            for version in [TransactionVersion::Older, TransactionVersion::Newer] {
                let (log, ended) = history(seed, version);
                for open in &ended {
                    for len in 0..=log.len() {
                        let is_due = open.outcome == TransactionOutcome::Commit
                            && open.decided_within <= len;
                        let found = search(open, &log[..len], None);
                        assert_eq!(
                            found == Some(TransactionOutcome::Commit),
                            is_due,
                            "{seed}, {len}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn a_missing_record_commits_no_aborted_transaction() {
        for seed in 0..10 {
            for version in [TransactionVersion::Older, TransactionVersion::Newer] {
                let (log, ended) = history(seed, version);
                for open in ended
                    .iter()
                    .filter(|it| it.outcome == TransactionOutcome::Abort)
                {
                    for missing in 0..log.len() {
                        let found = search(open, &log, Some(missing));
                        assert_ne!(found, Some(TransactionOutcome::Commit), "{seed}, {missing}");
                    }
                }
            }
        }
    }
}
