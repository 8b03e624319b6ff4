//! The accounts of one client, as far as it knows them to be committed. No I/O.
//!
//! **Invariant:** the sum of the balances never changes.

use std::collections::{BTreeMap, BTreeSet};

/// The initial balance of every account.
const BALANCE: i64 = 1000;

/// One in this many transfers is aborted on purpose.
const ABORTED_ONE_IN: u32 = 10;

/// The value of an account's newest record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) balance: i64,
    /// The number of the transfer that wrote it; 0 before the first.
    pub(super) transfer: u64,
}

/// The newest committed entry of every account, by its key.
pub(super) type Balances = BTreeMap<String, Entry>;

/// Keys and entries, in the order of each partition.
pub(super) type Journal = Vec<(String, Entry)>;

/// The outcome of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Committed,
    Aborted,
    /// The client does not know the outcome.
    Doubtful,
}

/// New entries of two accounts, which are committed together or not at all.
#[derive(Debug, Clone)]
pub(super) struct Transfer {
    entries: [(usize, Entry); 2],
    keys: [String; 2],
    /// Whether the transfer should be committed. Otherwise it is aborted on purpose.
    pub(super) is_meant: bool,
}

/// The number of transactions with each outcome.
#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) committed: u64,
    pub(super) aborted: u64,
    pub(super) doubtful: u64,
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Desk {
    number: usize,
    accounts: Vec<Entry>,
    transfers: u64,
    /// A transfer whose outcome is not known yet.
    doubtful: Option<Transfer>,
    /// The entries that were committed since the last comparison.
    journal: Journal,
    random: fastrand::Rng,
    pub(super) counts: Counts,
}

impl Transfer {
    /// Keys and values to write.
    pub(super) fn records(&self) -> Vec<(String, String)> {
        let entries = self.entries.iter().zip(&self.keys);
        let records = entries.map(|((_, entry), key)| {
            let Entry { balance, transfer } = entry;
            (key.clone(), format!("{balance} {transfer}"))
        });
        records.collect()
    }
}

/// Reads the value of a record.
pub(super) fn entry(value: &str) -> Option<Entry> {
    let (balance, transfer) = value.split_once(' ')?;
    Some(Entry {
        balance: balance.parse().ok()?,
        transfer: transfer.parse().ok()?,
    })
}

impl Desk {
    pub(super) fn new(number: usize, accounts: usize) -> Self {
        let entry = Entry {
            balance: BALANCE,
            transfer: 0,
        };
        Self {
            number,
            accounts: vec![entry; accounts.max(2)],
            transfers: 0,
            doubtful: None,
            journal: Journal::new(),
            random: fastrand::Rng::with_seed(number as u64),
            counts: Counts::default(),
        }
    }

    fn key(&self, account: usize) -> String {
        format!("{}-{account}", self.number)
    }

    /// Whether the desk needs a comparison before its next transfer.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.doubtful.is_some()
    }

    /// Plans a transfer of a random amount between two accounts.
    pub(super) fn next_transfer(&mut self) -> Transfer {
        let count = self.accounts.len();
        let from = self.random.usize(0..count);
        let to = (from + self.random.usize(1..count)) % count;
        let amount = self.random.i64(1..100);
        self.transfers += 1;
        let entry = |account: usize, change: i64| {
            let entry = Entry {
                balance: self.accounts[account].balance + change,
                transfer: self.transfers,
            };
            (account, entry)
        };
        Transfer {
            entries: [entry(from, -amount), entry(to, amount)],
            keys: [self.key(from), self.key(to)],
            is_meant: self.random.u32(0..ABORTED_ONE_IN) != 0,
        }
    }

    /// Notes the outcome of a transfer.
    pub(super) fn settle(&mut self, transfer: Transfer, outcome: Outcome) {
        match outcome {
            Outcome::Committed => {
                self.counts.committed += 1;
                self.apply(&transfer);
            }
            Outcome::Aborted => self.counts.aborted += 1,
            Outcome::Doubtful => {
                self.counts.doubtful += 1;
                self.doubtful = Some(transfer);
            }
        }
    }

    fn apply(&mut self, transfer: &Transfer) {
        for (account, entry) in transfer.entries {
            self.accounts[account] = entry;
            self.journal.push((self.key(account), entry));
        }
    }

    /// Takes the entries that were committed since the last call, and those that are in doubt.
    pub(super) fn take_entries(&mut self) -> (Journal, Journal) {
        let doubtful = self.doubtful.take().into_iter();
        let doubtful = doubtful.flat_map(|it| it.keys.into_iter().zip(it.entries.map(|it| it.1)));
        (std::mem::take(&mut self.journal), doubtful.collect())
    }

    /// Compares the accounts with the committed records, and returns the differences. This also
    /// resolves a doubtful transfer, which must be there completely or not at all. `journal` has
    /// the entries of all desks since the last comparison. It shows faults that a later transfer
    /// has overwritten.
    pub(super) fn compare(&mut self, committed: &Balances, journal: &Journal) -> Vec<String> {
        if let Some(doubtful) = self.doubtful.take() {
            let mut entries = doubtful.entries.iter().zip(&doubtful.keys);
            if entries.any(|((_, entry), key)| committed.get(key) == Some(entry)) {
                // If only half of the transfer is committed, the checks below report it.
                self.apply(&doubtful);
            }
        }
        let mut examples = Vec::new();
        for (account, expected) in self.accounts.iter().enumerate() {
            let key = self.key(account);
            let found = committed.get(&key);
            let is_right = match found {
                Some(found) => found == expected,
                None => expected.transfer == 0,
            };
            if !is_right {
                examples.push(format!(
                    "account {key} has {found:?} instead of {expected:?}"
                ));
            }
        }
        let balance = |account| {
            committed
                .get(&self.key(account))
                .map_or(BALANCE, |it| it.balance)
        };
        let total: i64 = (0..self.accounts.len()).map(balance).sum();
        if total != BALANCE * self.accounts.len() as i64 {
            examples.push(format!("desk {} has {total} in all", self.number));
        }
        let mut expected: BTreeSet<_> = self.journal.drain(..).collect();
        let prefix = format!("{}-", self.number);
        for found in journal.iter().filter(|(key, _)| key.starts_with(&prefix)) {
            if !expected.remove(found) {
                examples.push(format!("{found:?} is a duplicate, or was aborted"));
            }
        }
        examples.extend(expected.iter().map(|lost| format!("{lost:?} is lost")));
        examples
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_check_finds_what_is_wrong_and_nothing_else() {
        // How many of the transfer's two entries are visible as balances, and in the journal.
        for (outcome, as_balances, in_journal, is_right) in [
            (Outcome::Committed, 2, 2, true),
            (Outcome::Committed, 0, 0, false),
            (Outcome::Committed, 1, 2, false),
            (Outcome::Committed, 2, 1, false),
            (Outcome::Committed, 2, 3, false),
            (Outcome::Doubtful, 2, 2, true),
            (Outcome::Doubtful, 0, 0, true),
            (Outcome::Doubtful, 1, 1, false),
            (Outcome::Aborted, 0, 0, true),
            (Outcome::Aborted, 2, 0, false),
            (Outcome::Aborted, 0, 1, false),
        ] {
            let mut desk = Desk::new(0, 3);
            let transfer = desk.next_transfer();
            let entries = transfer
                .entries
                .map(|(account, entry)| (desk.key(account), entry));
            let first = |count| entries.iter().cycle().take(count).cloned();
            desk.settle(transfer, outcome);
            let found = desk.compare(&first(as_balances).collect(), &first(in_journal).collect());
            assert_eq!(
                found.is_empty(),
                is_right,
                "{outcome:?} {as_balances} {in_journal}"
            );
        }
    }

    #[test]
    fn an_entry_is_read_as_it_was_written() {
        let transfer = Desk::new(3, 5).next_transfer();
        let read: Vec<_> = transfer.records();
        let read: Vec<_> = read
            .iter()
            .map(|(_, value)| entry(value).unwrap())
            .collect();
        assert_eq!(read, transfer.entries.map(|(_, entry)| entry));
    }
}
