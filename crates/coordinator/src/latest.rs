//! The latest value for each key, in bounded memory.
//!
//! **Invariant:** an answer is never earlier than a value that was noted for its key. It may be
//! later, so callers must take a later value for a reason to be more careful.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

/// With this many keys, which take a few megabytes, all are merged into one.
const KEYS_MAX: usize = 65_536;

/// See the module's documentation.
#[derive(Debug)]
pub struct Latest<V> {
    by_digest: BTreeMap<u64, V>,
    /// The latest value of the merged keys. It holds for every key.
    merged: Option<V>,
}

impl<V> Default for Latest<V> {
    fn default() -> Self {
        Self {
            by_digest: BTreeMap::new(),
            merged: None,
        }
    }
}

impl<V: Copy + Ord> Latest<V> {
    /// An earlier value than the known one changes nothing.
    pub fn note(&mut self, key: impl Hash, value: V) {
        let known = self.by_digest.entry(digest(key)).or_insert(value);
        *known = value.max(*known);
        if KEYS_MAX <= self.by_digest.len() {
            let values = std::mem::take(&mut self.by_digest).into_values();
            self.merged = self.merged.max(values.max());
        }
    }

    /// `None` only if no value was noted for `key`.
    pub fn get(&self, key: impl Hash) -> Option<V> {
        self.by_digest.get(&digest(key)).copied().max(self.merged)
    }
}

/// A hash that is the same in each run.
pub fn digest(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_forgotten_never_gets_an_earlier_value() {
        let mut latest = Latest::default();
        latest.note("a", 5);
        latest.note("a", 3);
        assert_eq!((latest.get("a"), latest.get("b")), (Some(5), None));
        for key in 0..3 * KEYS_MAX {
            latest.note(key, 1);
        }
        assert!(latest.by_digest.len() < KEYS_MAX);
        assert_eq!(latest.get("a"), Some(5));
    }
}
