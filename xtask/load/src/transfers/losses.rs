//! Finds the entries that a power cut has taken from the journal. No I/O.
//!
//! Entries may be lost, and the caller looks for the cluster's report of each. No entry may appear
//! that was not committed, and none may come back or change its offset.

use std::collections::{BTreeMap, HashMap};

use anyhow::{bail, ensure};

use super::desk::{Entry, Journal};

/// A partition and an offset.
pub(super) type Position = (i32, i64);

/// A committed entry that the journal does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lost {
    /// `None` if no entry of its account was ever read.
    pub(super) partition: Option<i32>,
    /// `None` if this entry was never read.
    pub(super) offset: Option<i64>,
}

/// The journal as it was last read.
#[derive(Debug, Default)]
pub(super) struct Losses {
    entries: BTreeMap<(String, Entry), Position>,
    partitions: HashMap<String, i32>,
}

impl Losses {
    /// Compares the whole journal with the last one. Since then the clients have `committed` more
    /// entries, and each of the `doubtful` transfers is committed as a whole or not at all.
    pub(super) fn compare(
        &mut self,
        journal: Vec<(Position, (String, Entry))>,
        mut committed: Journal,
        doubtful: Vec<Journal>,
    ) -> anyhow::Result<Vec<Lost>> {
        let mut found = BTreeMap::new();
        for (position, entry) in journal {
            self.partitions.insert(entry.0.clone(), position.0);
            if let Some(first) = found.insert(entry, position) {
                bail!("the entry at {position:?} is a duplicate of the one at {first:?}");
            }
        }
        let shows = |transfer: &Journal| transfer.iter().any(|it| found.contains_key(it));
        committed.extend(doubtful.into_iter().filter(shows).flatten());
        let mut expected: BTreeMap<_, _> = committed.into_iter().map(|it| (it, None)).collect();
        let known = std::mem::take(&mut self.entries).into_iter();
        expected.extend(known.map(|(entry, position)| (entry, Some(position))));
        for (entry, position) in &found {
            let Some(earlier) = expected.remove(entry) else {
                bail!("{entry:?} at {position:?} was not committed, or was lost before");
            };
            let has_stayed = earlier.is_none_or(|it| it == *position);
            ensure!(has_stayed, "{entry:?} has moved from {earlier:?}");
        }
        self.entries = found;
        let lost = expected.iter().map(|((key, _), position)| Lost {
            partition: self.partitions.get(key).copied(),
            offset: position.map(|it| it.1),
        });
        Ok(lost.collect())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn entry(key: &str, transfer: u64) -> (String, Entry) {
        let balance = 0;
        (key.to_owned(), Entry { balance, transfer })
    }

    #[test]
    fn lost_entries_are_named_and_uncommitted_ones_fail() {
        let mut losses = Losses::default();
        let read = vec![((0, 0), entry("a", 1)), ((1, 5), entry("b", 1))];
        let committed = vec![entry("a", 1), entry("b", 1)];
        assert_eq!(losses.compare(read, committed, vec![]).unwrap(), []);

        let read = vec![((0, 0), entry("a", 1)), ((0, 2), entry("a", 2))];
        let torn = vec![entry("a", 2), entry("b", 2)];
        let lost = losses.compare(read.clone(), vec![], vec![torn]).unwrap();
        let partition = Some(1);
        assert_eq!(
            lost,
            [Some(5), None].map(|offset| Lost { partition, offset })
        );

        let more = [read, vec![((1, 5), entry("b", 3))]].concat();
        assert!(losses.compare(more, vec![], vec![]).is_err());
    }
}
