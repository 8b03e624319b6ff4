//! The result of one seed.

use std::collections::BTreeMap;

use crate::{clients::World, faults::Event, trace::Trace};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct RunOutcome {
    /// The violated invariant, if any, with the time.
    pub(crate) problem: Option<String>,
    /// How often each event happened.
    pub(crate) events: BTreeMap<Event, u64>,
    pub(crate) trace: Trace,
}

impl RunOutcome {
    pub(crate) fn new(result: Result<(), String>, world: World, trace: Trace) -> Self {
        let now_ms = world.now_ms;
        let problem = result.err();
        Self {
            problem: problem.map(|problem| format!("after {now_ms} ms: {problem}")),
            events: world.events,
            trace,
        }
    }
}
