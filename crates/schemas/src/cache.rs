//! Remembers schemas, misses and outages of a registry. Pure.
//!
//! **Invariant:** a cached schema stays usable during an outage.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use lru::LruCache;

use crate::{error::LookupError, frame::SchemaId, schema::Schema};

const WEIGHT_MAX: usize = 8 << 20;
const ENTRY_WEIGHT: usize = 1 << 10;

/// How long an error is repeated without a new request.
const ERROR_TIME: Duration = Duration::from_secs(10);

/// A registry that was wiped gives its ids to other schemas.
const SCHEMA_TIME: Duration = Duration::from_mins(5);

pub(crate) type Lookup = Result<Arc<Schema>, LookupError>;

/// Each time is the end of the validity.
#[derive(Debug)]
pub(crate) struct Cache {
    entries: LruCache<SchemaId, (Lookup, Instant)>,
    weight: usize,
    outage: Option<(LookupError, Instant)>,
}

impl Cache {
    pub(crate) fn new() -> Self {
        Self {
            entries: LruCache::unbounded(),
            weight: 0,
            outage: None,
        }
    }

    /// `None` if the registry must be asked.
    pub(crate) fn get(&mut self, id: SchemaId, now: Instant) -> Option<Lookup> {
        let outage = self.outage.as_ref().filter(|it| now < it.1);
        match self.entries.get(&id) {
            Some((lookup, end)) if now < *end || (lookup.is_ok() && outage.is_some()) => {
                Some(lookup.clone())
            }
            _ => outage.map(|it| Err(it.0.clone())),
        }
    }

    /// Returns the lookup to use, which in an outage may be an older one.
    pub(crate) fn put(&mut self, id: SchemaId, lookup: Lookup, now: Instant) -> Lookup {
        if let Err(error @ LookupError::Unavailable(_)) = &lookup {
            self.outage = Some((error.clone(), now + ERROR_TIME));
            return self.get(id, now).unwrap_or(lookup);
        }
        self.outage = None;
        let end = now
            + if lookup.is_ok() {
                SCHEMA_TIME
            } else {
                ERROR_TIME
            };
        self.weight += weight(&lookup);
        if let Some((replaced, _)) = self.entries.put(id, (lookup.clone(), end)) {
            self.weight -= weight(&replaced);
        }
        while WEIGHT_MAX < self.weight
            && 1 < self.entries.len()
            && let Some((_, (evicted, _))) = self.entries.pop_lru()
        {
            self.weight -= weight(&evicted);
        }
        lookup
    }
}

fn weight(lookup: &Lookup) -> usize {
    ENTRY_WEIGHT + lookup.as_ref().map_or(0, |it| it.weight)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::SchemaType;

    #[test]
    fn misses_expire_and_are_bounded() {
        let mut cache = Cache::new();
        let now = Instant::now();
        for id in (1..=10_000).map(SchemaId::Number) {
            cache
                .put(id, Err(LookupError::NotFound(id)), now)
                .unwrap_err();
        }
        assert_eq!(cache.entries.len(), WEIGHT_MAX / ENTRY_WEIGHT);
        assert!(cache.get(SchemaId::Number(10_000), now).is_some());
        assert!(
            cache
                .get(SchemaId::Number(10_000), now + ERROR_TIME)
                .is_none()
        );
    }

    #[test]
    fn an_outage_answers_for_all_unknown_ids_and_keeps_old_schemas() {
        let mut cache = Cache::new();
        let start = Instant::now();
        let [known, unknown] = [1, 2].map(SchemaId::Number);
        let schema = Schema::parse(SchemaType::Json, "{}", &[]).unwrap();
        cache.put(known, Ok(schema.into()), start).unwrap();
        let now = start + SCHEMA_TIME;
        let down = LookupError::Unavailable("down".into());
        assert!(cache.get(known, now).is_none());
        assert!(cache.put(known, Err(down.clone()), now).is_ok());
        assert_eq!(cache.get(unknown, now).unwrap().unwrap_err(), down);
        assert!(cache.get(unknown, now + ERROR_TIME).is_none());
    }
}
