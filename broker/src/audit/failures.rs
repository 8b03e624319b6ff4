//! Merges the changes that keep failing, such as an application's CreateTopics for a topic that
//! exists. Otherwise one client could rotate the real changes out of the files.
//!
//! The first failure has its two lines. The attempt of the second one stays open, and stands for
//! all further attempts of the interval. Its outcome has their count. So a crash leaves an attempt
//! without an outcome, and a repeat that succeeds has an outcome of its own.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
};

use super::{
    event::Event,
    merge::{MANY, Repeats},
};

/// The different failures of one client in an interval. Further ones lose their resource.
const FAILURES_MAX: u32 = 100;

const BYTES_MAX: usize = 2 << 20;

/// The failed changes of one interval.
#[derive(Debug, Default)]
pub(super) struct Failures {
    hasher: RandomState,
    known: BTreeMap<u64, RepeatedFailure>,
    by_client: BTreeMap<u64, u32>,
    bytes: usize,
}

#[derive(Debug)]
struct RepeatedFailure {
    first_ms: i64,
    /// The outcome of the open attempt.
    open: Option<(Event, Repeats)>,
}

impl Failures {
    /// The counter of the open attempt that stands for this one. With `is_strict`, only an attempt
    /// with the same resource and arguments does.
    pub(super) fn open_attempt(&self, event: &Event, is_strict: bool) -> Option<Repeats> {
        let failure = self.known.get(&self.key(event, is_strict).0)?;
        Some(failure.open.as_ref()?.1.clone())
    }

    /// Notes a failure whose attempt is written. Returns whether its outcome comes at the end of
    /// the interval.
    pub(super) fn defer(&mut self, event: &Event, is_strict: bool) -> bool {
        if BYTES_MAX <= self.bytes {
            return false;
        }
        let (key, is_blurred) = self.key(event, is_strict);
        let client = self.client(event);
        let Some(failure) = self.known.get_mut(&key) else {
            let count = self.by_client.entry(client).or_default();
            if *count < FAILURES_MAX || is_blurred {
                *count += 1;
                let first_ms = event.time_ms;
                self.known.insert(
                    key,
                    RepeatedFailure {
                        first_ms,
                        open: None,
                    },
                );
                self.bytes += size_of::<RepeatedFailure>();
            }
            return false;
        };
        if failure.open.is_some() {
            return false;
        }
        let mut outcome = event.to_keep();
        if is_blurred {
            outcome.data.clear();
            outcome.detail = Some("too many different failures".into());
            outcome.resource = outcome.resource.map(|(kind, _)| (kind, MANY.into()));
        }
        self.bytes += outcome.bytes();
        let repeats = Repeats::default();
        repeats.add();
        failure.open = Some((outcome, repeats));
        true
    }

    /// Ends the interval. Returns the outcomes of the open attempts.
    pub(super) fn close(self, now_ms: i64) -> impl Iterator<Item = Event> {
        self.known.into_values().filter_map(move |failure| {
            let (mut event, repeats) = failure.open?;
            event.repeats = Some((repeats.close(), failure.first_ms));
            event.time_ms = now_ms;
            Some(event)
        })
    }

    /// Also returns whether the key leaves the resource and the arguments out.
    fn key(&self, event: &Event, is_strict: bool) -> (u64, bool) {
        let client = self.client(event);
        let exact = (client, event.operation, &event.resource, &event.data);
        let exact = self.hasher.hash_one(exact);
        let has_room = self
            .by_client
            .get(&client)
            .is_none_or(|it| *it < FAILURES_MAX);
        if is_strict || has_room || self.known.contains_key(&exact) {
            return (exact, false);
        }
        (self.hasher.hash_one((client, event.operation)), true)
    }

    fn client(&self, event: &Event) -> u64 {
        let actor = event.actor.as_ref();
        let client = actor.map(|it| (&it.principal, it.address.ip()));
        self.hasher.hash_one(client)
    }
}
