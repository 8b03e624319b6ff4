//! Compares the sent, acknowledged and consumed records with the final log. It does no I/O.

use std::collections::{BTreeMap, HashMap};

use anyhow::ensure;

/// The maximum number of anomalies that are described in words. All are counted.
const EXAMPLES_MAX: usize = 20;

/// A record as its producer numbered it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Id {
    pub(super) writer: u32,
    /// Counts the writer's records from 0.
    pub(super) sequence: u64,
}

/// The partition and offset of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct RecordPosition {
    pub(super) partition: i32,
    /// Negative if the producer did not get the offset.
    pub(super) offset: i64,
}

/// The observations of all clients.
#[derive(Debug, Clone, Default)]
pub(super) struct History {
    /// How many records each writer sent.
    pub(super) sent: BTreeMap<u32, u64>,
    pub(super) acknowledged: Vec<(Id, RecordPosition)>,
    /// The records that the live consumer read during the kills. `None` is a record of no writer.
    pub(super) shown: Vec<(Option<Id>, RecordPosition)>,
    /// The final contents of the topic, each partition in offset order.
    pub(super) log: Vec<(Option<Id>, RecordPosition)>,
}

/// The count of each kind of anomaly.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Anomalies {
    /// Acknowledged, and not in the log.
    pub(super) lost: u64,
    /// In the log, but not where the acknowledgement said.
    pub(super) moved: u64,
    /// In the log a second time.
    pub(super) duplicated: u64,
    /// After a later record of the same writer in the same partition.
    pub(super) reordered: u64,
    /// In the log, and never sent.
    pub(super) phantom: u64,
    /// Read by the live consumer, and not in the log at that offset.
    pub(super) taken_back: u64,
    /// In the log, and never read by the live consumer.
    pub(super) unseen: u64,
    /// Descriptions of the first anomalies.
    pub(super) examples: Vec<String>,
}

impl Anomalies {
    pub(super) fn of(history: &History) -> Self {
        let mut found = Self::default();
        let places = found.check_log(history);
        for (id, place) in &history.acknowledged {
            match places.get(id) {
                None => {
                    found.lost += 1;
                    found.example("lost", id, place);
                }
                Some(stands) if stands != place && 0 <= place.offset => {
                    found.moved += 1;
                    found.example("moved", id, place);
                }
                Some(_) => {}
            }
        }
        let log: HashMap<RecordPosition, Option<Id>> =
            history.log.iter().map(|&(id, at)| (at, id)).collect();
        let shown: HashMap<RecordPosition, Option<Id>> =
            history.shown.iter().map(|&(id, at)| (at, id)).collect();
        for (id, place) in &history.shown {
            if log.get(place) != Some(id) {
                found.taken_back += 1;
                found.example("taken back", id, place);
            }
        }
        for (id, place) in &history.log {
            if !shown.contains_key(place) {
                found.unseen += 1;
                found.example("unseen", id, place);
            }
        }
        found
    }

    /// Checks the log for phantom, duplicated and reordered records. Returns the first place of
    /// each record.
    fn check_log(&mut self, history: &History) -> HashMap<Id, RecordPosition> {
        let mut places = HashMap::new();
        let mut last: HashMap<(u32, i32), u64> = HashMap::new();
        for (id, place) in &history.log {
            let sent = |id: &Id| {
                history
                    .sent
                    .get(&id.writer)
                    .is_some_and(|&sent| id.sequence < sent)
            };
            let Some(id) = id.filter(sent) else {
                self.phantom += 1;
                self.example("phantom", id, place);
                continue;
            };
            if places.contains_key(&id) {
                self.duplicated += 1;
                self.example("duplicated", &id, place);
                continue;
            }
            places.insert(id, *place);
            let last = last.entry((id.writer, place.partition)).or_default();
            if id.sequence < *last {
                self.reordered += 1;
                self.example("reordered", &id, place);
            }
            *last = id.sequence.max(*last);
        }
        places
    }

    fn example(&mut self, what: &str, id: &dyn std::fmt::Debug, place: &RecordPosition) {
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(format!("{what}: {id:?} at {place:?}"));
        }
    }

    fn counts(&self) -> [u64; 7] {
        [
            self.lost,
            self.moved,
            self.duplicated,
            self.reordered,
            self.phantom,
            self.taken_back,
            self.unseen,
        ]
    }
}

/// Fails unless the checker accepts a good history and finds each anomaly that is planted in it.
pub(super) fn prove() -> anyhow::Result<()> {
    type Plant = fn(&mut History);
    /// The name of each planted anomaly, the function that plants it, and the expected counts.
    const PLANTS: &[(&str, Plant, [u64; 7])] = &[
        ("nothing", |_| (), [0; 7]),
        ("a lost record", lose, [1, 0, 0, 0, 0, 1, 0]),
        ("a lost tail", lose_tail, [1, 0, 0, 0, 0, 1, 0]),
        (
            "a moved record",
            |it| it.acknowledged[0].1.offset = 3,
            [0, 1, 0, 0, 0, 0, 0],
        ),
        ("a duplicate", duplicate, [0, 0, 1, 0, 0, 0, 0]),
        ("two records exchanged", exchange, [0, 2, 0, 1, 0, 2, 0]),
        (
            "a phantom",
            |it| invent(it, Some(id(7))),
            [0, 0, 0, 0, 1, 0, 0],
        ),
        (
            "a foreign record",
            |it| invent(it, None),
            [0, 0, 0, 0, 1, 0, 0],
        ),
        (
            "an unseen record",
            |it| it.shown.truncate(3),
            [0, 0, 0, 0, 0, 0, 1],
        ),
    ];
    for (what, plant, expected) in PLANTS {
        let mut history = good_history();
        plant(&mut history);
        let found = Anomalies::of(&history).counts();
        ensure!(
            found == *expected,
            "the checker misjudges {what}: {found:?}"
        );
    }
    Ok(())
}

const fn id(sequence: u64) -> Id {
    Id {
        writer: 1,
        sequence,
    }
}

const fn place(offset: i64) -> RecordPosition {
    RecordPosition {
        partition: 0,
        offset,
    }
}

/// Four records of one writer in one partition; the last one was not acknowledged.
fn good_history() -> History {
    let log: Vec<_> = (0..4).map(|it| (Some(id(it)), place(it as i64))).collect();
    History {
        sent: [(1, 4)].into(),
        acknowledged: (0..3).map(|it| (id(it), place(it as i64))).collect(),
        shown: log.clone(),
        log,
    }
}

fn lose(history: &mut History) {
    history.log.remove(1);
}

/// Simulates a truncation below the high watermark, with no later writes.
fn lose_tail(history: &mut History) {
    history.log.truncate(2);
    history.shown.truncate(3);
}

fn duplicate(history: &mut History) {
    invent(history, Some(id(1)));
}

fn exchange(history: &mut History) {
    (history.log[0].0, history.log[1].0) = (history.log[1].0, history.log[0].0);
}

/// Appends a record to the log. The live consumer reads it too.
fn invent(history: &mut History, id: Option<Id>) {
    history.log.push((id, place(4)));
    history.shown.push((id, place(4)));
}

#[cfg(test)]
mod tests {
    #[test]
    fn planted_anomalies_are_found() {
        super::prove().expect("every plant is found");
    }
}
