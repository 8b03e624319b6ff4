//! Transactions are isolated and atomic, commit their offsets with their records, and end.
//!
//! Each transaction has a number. It writes this number to every partition of [`TOPIC`], and
//! commits it as the offset of its producer's group.

use std::collections::{BTreeMap, BTreeSet};

use super::reported_losses::{Reports, Written};
use crate::history::PARTITIONS;

/// The topic to which transactions write.
pub(crate) const TOPIC: &str = "ledger";

/// The transactions of the producers, and the records that a `read_committed` consumer saw.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// Indexed by transaction number.
    transactions: Vec<Transaction>,
    /// The stable offset of a producer's group, by producer and number of transactions so far.
    offsets: BTreeMap<(char, usize), i64>,
    /// Producers that have begun a transaction since their group last returned a stable offset.
    unchecked_groups: BTreeSet<char>,
    /// Partitions that the consumer has read up to their high watermarks.
    drained: BTreeSet<i32>,
}

#[derive(Debug)]
struct Transaction {
    producer: char,
    is_newer: bool,
    commit: Commit,
    visible_in: BTreeSet<i32>,
    written: BTreeMap<i32, Written>,
}

/// The progress of a commit, as its producer sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Commit {
    NotSent,
    Sent,
    Acknowledged,
}

impl Ledger {
    /// Returns the number of the new transaction.
    pub(crate) fn begin(&mut self, producer: char, is_newer: bool) -> usize {
        self.unchecked_groups.insert(producer);
        self.transactions.push(Transaction {
            producer,
            is_newer,
            commit: Commit::NotSent,
            visible_in: BTreeSet::new(),
            written: BTreeMap::new(),
        });
        self.transactions.len() - 1
    }

    pub(crate) fn producers(&self) -> BTreeSet<char> {
        self.transactions.iter().map(|it| it.producer).collect()
    }

    pub(crate) fn producer_of(&self, number: usize) -> char {
        self.transactions[number].producer
    }

    pub(crate) fn note_record(&mut self, number: usize, partition: i32, record: Written) {
        self.transactions[number].written.insert(partition, record);
    }

    pub(crate) fn note_commit(&mut self, number: usize, commit: Commit) {
        self.transactions[number].commit = commit;
    }

    /// Notes the offset that the group of `producer` returned to a request with `require_stable`.
    pub(crate) fn note_offset(&mut self, producer: char, offset: i64) {
        self.unchecked_groups.remove(&producer);
        self.offsets
            .insert((producer, self.transactions.len()), offset);
    }

    /// Whether the consumer has reached the high watermark of the partition.
    pub(crate) fn note_drained(&mut self, partition: i32, is_drained: bool) {
        if is_drained {
            self.drained.insert(partition);
        } else {
            self.drained.remove(&partition);
        }
    }

    /// The consumer got a record of this transaction.
    pub(crate) fn check_read(&mut self, number: usize, partition: i32) -> Result<(), String> {
        let transaction = &mut self.transactions[number];
        if transaction.commit == Commit::NotSent {
            return Err(format!("transaction {number} is visible without a commit"));
        }
        if !transaction.visible_in.insert(partition) {
            return Err(format!(
                "transaction {number} is twice in {TOPIC}-{partition}"
            ));
        }
        Ok(())
    }

    /// This must succeed some time after the producers have stopped. Returns the number of
    /// lost records with a report.
    pub(crate) fn check_end(&self, reports: Reports<'_>) -> Result<usize, String> {
        if self.transactions.is_empty() {
            return Ok(0);
        }
        if let Some(partition) = (0..PARTITIONS).find(|it| !self.drained.contains(it)) {
            return Err(format!("a transaction hangs in {TOPIC}-{partition}"));
        }
        if let Some(group) = self.unchecked_groups.first() {
            return Err(format!("a transaction hangs in group {group}"));
        }
        let mut lost = 0;
        for (number, transaction) in self.transactions.iter().enumerate() {
            let visible_in = &transaction.visible_in;
            let is_committed = !visible_in.is_empty() || transaction.commit == Commit::Acknowledged;
            for partition in (0..PARTITIONS).filter(|it| is_committed && !visible_in.contains(it)) {
                let written = transaction.written.get(&partition);
                let reports = reports.of_protocol(transaction.is_newer);
                if !written.is_some_and(|it| reports.cover(TOPIC, partition, *it)) {
                    let state = reports
                        .image
                        .topic(TOPIC)
                        .and_then(|it| it.partition(partition));
                    return Err(format!(
                        "transaction {number} is torn or lost: {transaction:?}; {state:?}"
                    ));
                }
                lost += 1;
            }
        }
        let has_loss = reports.any();
        for (&(group, count), &told) in &self.offsets {
            let counts = |it: &Transaction| it.producer == group && !it.visible_in.is_empty();
            let last = self.transactions[..count].iter().rposition(counts);
            let told_one = usize::try_from(told)
                .ok()
                .map(|it| self.transactions.get(it));
            let is_possible = has_loss
                && told_one.is_none_or(|it| it.is_some_and(|it| it.commit != Commit::NotSent))
                || reports.lower_to(TOPIC, told);
            if told != last.map_or(-1, |number| number as i64) && !is_possible {
                return Err(format!(
                    "group {group} returned offset {told} after the commit of {last:?}"
                ));
            }
        }
        Ok(lost)
    }
}
