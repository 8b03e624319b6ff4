//! Limits the searches that run at once, and makes them pause, so that producers keep the machine.

use std::{
    cell::Cell,
    rc::Rc,
    time::{Duration, Instant},
};

use http::StatusCode;
use odradek_connection::schema_registry::RegistrySettings;
use odradek_schemas::Registry;

use crate::web::problem::Problem;

const SEARCHES_MAX: u32 = 4;

/// An export keeps its place for minutes, so exports cannot take all places.
const EXPORTS_MAX: u32 = 2;

/// A step ends after this many bytes of records, or after this time.
const STEP_BYTES_MAX: usize = 64 << 20;
const STEP_TIME_MAX: Duration = Duration::from_secs(5);

/// The first bytes of a step need no pause, so that a page of records appears at once.
const FREE_BYTES: usize = 1 << 20;

/// The work between two pauses. A thread of the broker waits no longer for the core.
const SLICE_BYTES: usize = 64 << 10;

/// All searches together read at most this much, and compute for at most a tenth of the time.
const BYTES_PER_SECOND: f64 = 16e6;
const PAUSE_PER_WORK: u32 = 9;
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// A page waits no longer for a schema.
const REGISTRY_PATIENCE: Duration = Duration::from_secs(2);

/// Counts the running searches, and has the schemas that they share.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    all: Cell<u32>,
    exports: Cell<u32>,
    pub(crate) registry: Option<Rc<Registry>>,
}

impl Searches {
    pub(crate) fn new(registry: Option<RegistrySettings>) -> Self {
        let registry = registry.map(|it| Rc::new(Registry::new(it, REGISTRY_PATIENCE)));
        Self {
            registry,
            ..Self::default()
        }
    }
}

/// The right to run one search, and the budget of its current step.
#[derive(Debug)]
pub(crate) struct Pace {
    searches: Rc<Searches>,
    is_export: bool,
    step_began_at: Instant,
    step_bytes: usize,
    slice_began_at: Instant,
    slice_bytes: usize,
}

impl Pace {
    pub(crate) fn enter(searches: &Rc<Searches>) -> Result<Self, Problem> {
        if SEARCHES_MAX <= searches.all.get() {
            let message = format!("{SEARCHES_MAX} searches are running. Try again in a moment.");
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, message));
        }
        searches.all.update(|running| running + 1);
        let now = Instant::now();
        Ok(Self {
            searches: Rc::clone(searches),
            is_export: false,
            step_began_at: now,
            step_bytes: 0,
            slice_began_at: now,
            slice_bytes: 0,
        })
    }

    /// Counts this search as an export. Call it only once.
    pub(crate) fn begin_export(&mut self) -> Result<(), Problem> {
        if EXPORTS_MAX <= self.searches.exports.get() {
            let message = format!("{EXPORTS_MAX} exports are running. Try again later.");
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, message));
        }
        self.searches.exports.update(|running| running + 1);
        self.is_export = true;
        Ok(())
    }

    pub(crate) fn begin_step(&mut self) {
        self.step_began_at = Instant::now();
        self.step_bytes = 0;
    }

    pub(crate) fn is_step_over(&self) -> bool {
        STEP_BYTES_MAX <= self.step_bytes || STEP_TIME_MAX <= self.step_began_at.elapsed()
    }

    /// Notes the end of a wait, which does not count as work.
    pub(crate) fn resume(&mut self) {
        self.slice_began_at = Instant::now();
    }

    /// Counts bytes that were read, and pauses at the end of a slice.
    pub(crate) async fn spend(&mut self, bytes: usize) {
        self.step_bytes += bytes;
        self.slice_bytes += bytes;
        if self.slice_bytes < SLICE_BYTES {
            return;
        }
        if self.step_bytes < FREE_BYTES {
            tokio::task::yield_now().await;
        } else {
            let for_bytes = Duration::from_secs_f64(self.slice_bytes as f64 / BYTES_PER_SECOND);
            let pause = for_bytes.max(self.slice_began_at.elapsed() * PAUSE_PER_WORK);
            tokio::time::sleep((pause * self.searches.all.get()).min(PAUSE_MAX)).await;
        }
        self.slice_bytes = 0;
        self.resume();
    }
}

impl Drop for Pace {
    fn drop(&mut self) {
        self.searches.all.update(|running| running - 1);
        self.searches
            .exports
            .update(|running| running - u32::from(self.is_export));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fifth_search_waits_until_one_is_dropped() {
        let searches = Rc::default();
        let mut running: Vec<_> = (0..4).map(|_| Pace::enter(&searches).unwrap()).collect();
        assert_eq!(Pace::enter(&searches).unwrap_err().status, 429);
        running.pop();
        assert!(Pace::enter(&searches).is_ok());
    }

    #[tokio::test]
    async fn many_bytes_cause_a_pause_and_end_the_step() {
        let mut pace = Pace::enter(&Rc::default()).unwrap();
        let start = Instant::now();
        pace.spend(STEP_BYTES_MAX).await;
        assert!(pace.is_step_over() && PAUSE_MAX <= start.elapsed());
    }
}
