//! Garbage collection for the temporary objects of the [relay](super): tracks which ones a broker
//! has to delete. No I/O.
//!
//! A broker deletes its own objects when they expire. It also deletes *orphans*, which stay after a
//! crash, or after an upload that completed late. An orphan is any object that appears in two
//! consecutive listings. This rule needs neither the store's clock nor knowledge of the writer,
//! which may be a cluster that no longer exists.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;
use uuid::Uuid;

use crate::store::Listing;

/// A broker pauses its uploads while this many of its objects have expired and are not deleted.
const OVERDUE_MAX: usize = 1024;

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Garbage {
    /// The objects of this process, and when each expires. A later object has a higher id.
    own: BTreeMap<Uuid, Instant>,
    /// The objects in the last listing.
    listed: BTreeSet<Uuid>,
}

impl Garbage {
    /// Tracks an object that expires at `due`. Call this before the upload, because a failed PUT
    /// may still take effect.
    pub fn add(&mut self, id: Uuid, due: Instant) {
        self.own.insert(id, due);
    }

    /// This process's objects that have expired at `now`.
    pub fn due(&self, now: Instant) -> impl Iterator<Item = Uuid> {
        self.own
            .iter()
            .take_while(move |it| *it.1 <= now)
            .map(|it| *it.0)
    }

    /// The store has confirmed a deletion.
    pub fn deleted(&mut self, id: Uuid) {
        self.own.remove(&id);
    }

    /// The number of this process's objects that may exist.
    pub fn own_count(&self) -> usize {
        self.own.len()
    }

    /// Whether deletions have fallen so far behind that uploads must pause.
    pub fn is_full(&self, now: Instant) -> bool {
        self.due(now).nth(OVERDUE_MAX - 1).is_some()
    }

    /// Takes the next listing of the relay's prefix, and returns the objects that the last one had
    /// too.
    pub fn orphans(&mut self, listing: &Listing) -> Vec<Uuid> {
        let ids = listing
            .objects
            .iter()
            .filter_map(|it| super::parse(&it.name));
        let before = std::mem::replace(&mut self.listed, ids.collect());
        before.intersection(&self.listed).copied().collect()
    }

    /// Whether this broker knows of no object.
    pub fn is_empty(&self) -> bool {
        self.own.is_empty() && self.listed.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::store::Listed;

    #[test]
    fn only_our_names_that_two_listings_show_are_orphans() {
        let listing = |numbers: &[u128]| {
            let ours = numbers.iter().map(|it| format!("{it:032x}.relay"));
            let others = ["notes.txt".to_owned(), format!("{}.relay", Uuid::max())];
            let objects = ours.chain(others).map(|name| Listed {
                name,
                size: 1,
                modified_ms: 0,
            });
            Listing {
                folders: Vec::new(),
                objects: objects.collect(),
            }
        };
        let mut garbage = Garbage::default();
        assert!(garbage.orphans(&listing(&[1, 2])).is_empty());
        assert_eq!(garbage.orphans(&listing(&[2, 3])), [Uuid::from_u128(2)]);
        assert!(garbage.orphans(&listing(&[])).is_empty() && garbage.is_empty());
    }

    #[test]
    fn only_overdue_objects_stop_the_uploads() {
        let mut garbage = Garbage::default();
        let now = Instant::now();
        let due = now + Duration::from_secs(10);
        for number in 0..OVERDUE_MAX {
            garbage.add(Uuid::from_u128(number as u128), due);
        }
        assert!(!garbage.is_full(now) && garbage.is_full(due));
        garbage.deleted(Uuid::from_u128(7));
        assert!(!garbage.is_full(due));
    }
}
