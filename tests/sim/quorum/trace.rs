//! The events of a run: counts for people, and a hash that is equal for equal runs.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    hash::{DefaultHasher, Hasher as _},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// The trace of one run. Clones share it.
#[derive(Clone)]
pub(crate) struct Trace {
    begun: Instant,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    hasher: DefaultHasher,
    counts: BTreeMap<&'static str, u64>,
    line: String,
}

impl Trace {
    pub(crate) fn begin() -> Self {
        Self {
            begun: Instant::now(),
            state: Arc::default(),
        }
    }

    /// Counts an event, and adds it with its details and its virtual time to the trace.
    pub(crate) fn event(&self, name: &'static str, details: impl std::fmt::Debug) {
        let at = self.begun.elapsed();
        let mut state = self.state.lock();
        let State {
            hasher,
            counts,
            line,
        } = &mut *state;
        *counts.entry(name).or_default() += 1;
        line.clear();
        write!(line, "{} {name} {details:?}", at.as_micros()).expect("strings take everything");
        hasher.write(line.as_bytes());
        if std::env::var_os("TRACE").is_some() {
            println!("{line}");
        }
    }

    /// The hash of the trace, and the counts.
    pub(crate) fn end(&self) -> (u64, BTreeMap<&'static str, u64>) {
        let state = self.state.lock();
        (state.hasher.finish(), state.counts.clone())
    }
}
