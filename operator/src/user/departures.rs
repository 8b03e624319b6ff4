//! Remembers how the watch saw KafkaUsers go. Pure.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use crate::kubernetes::definition::QUIET_PERIOD;

/// Longer than the deletion of a CRD with all its resources.
const MEMORY: Duration = Duration::from_hours(1);
/// A steady stream of deletions delays each revocation only this long.
const DELAY_MAX: Duration = Duration::from_secs(30);

/// The recently deleted KafkaUsers.
#[derive(Debug, Clone, Default)]
pub struct Departures {
    by_uid: BTreeMap<String, Instant>,
    last: Option<Instant>,
    interrupted: Option<Instant>,
}

impl Departures {
    /// Notes a deletion.
    pub fn add(&mut self, uid: String, now: Instant) {
        self.by_uid.retain(|_, at| now < *at + MEMORY);
        self.by_uid.insert(uid, now);
        self.last = Some(now);
    }

    /// Notes that the watch broke when no KafkaUser was left, as after the deletion of their CRD.
    pub fn interrupt(&mut self, now: Instant) {
        self.interrupted = Some(now);
    }

    pub(super) fn is_interrupted(&self, uid: &str) -> bool {
        self.by_uid
            .get(uid)
            .is_some_and(|at| Some(*at) <= self.interrupted)
    }

    /// Whether the quiet period after this deletion still lasts.
    pub(super) fn is_recent(&self, uid: &str, now: Instant) -> bool {
        self.last.is_some_and(|at| now < at + QUIET_PERIOD)
            && self.by_uid.get(uid).is_some_and(|at| now < *at + DELAY_MAX)
    }
}
