//! Holds acquired records until a poll returns them. Pure.
//!
//! **Invariant:** a record whose lock has ended is dropped, because another member may have it.

use std::collections::VecDeque;

use tokio::time::Instant;

/// Records in the order of their arrival.
#[derive(Debug)]
pub(super) struct Waiting<T> {
    lots: VecDeque<Lot<T>>,
}

/// The records of one partition from one response.
#[derive(Debug)]
struct Lot<T> {
    broker: i32,
    locked_until: Option<Instant>,
    records: std::vec::IntoIter<T>,
}

impl<T> Waiting<T> {
    pub(super) const fn new() -> Self {
        Self {
            lots: VecDeque::new(),
        }
    }

    pub(super) fn add(&mut self, broker: i32, locked_until: Option<Instant>, records: Vec<T>) {
        self.lots.push_back(Lot {
            broker,
            locked_until,
            records: records.into_iter(),
        });
    }

    /// Drops the records of a broker whose session is lost.
    pub(super) fn forget(&mut self, broker: i32) {
        self.lots.retain(|lot| lot.broker != broker);
    }

    /// Takes the oldest records that are still locked.
    pub(super) fn take(&mut self, count_max: usize, now: Instant) -> Vec<T> {
        let is_locked = |lot: &Lot<T>| lot.locked_until.is_none_or(|end| now < end);
        self.lots
            .retain(|lot| is_locked(lot) && !lot.records.as_slice().is_empty());
        let records = self.lots.iter_mut().flat_map(|lot| &mut lot.records);
        records.take(count_max).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn records_are_not_returned_after_the_end_of_their_lock_or_their_session() {
        let mut waiting = Waiting::new();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        waiting.add(1, Some(at(30)), vec![10, 11, 12]);
        waiting.add(2, Some(at(40)), vec![20]);
        waiting.add(3, Some(at(40)), vec![30, 31]);
        assert_eq!(waiting.take(2, at(29)), [10, 11]);
        assert_eq!(waiting.take(2, at(30)), [20, 30]);
        waiting.forget(3);
        assert!(waiting.take(2, at(30)).is_empty());
    }
}
