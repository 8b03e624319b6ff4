//! Clients that have not said yet who they are: how many there may be, and for how long.
//!
//! A handshake costs a stranger nothing and the broker some kilobytes. So when there are too many,
//! the oldest gives way: whoever means it was ready long before.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How many newcomers there may be.
const NEWCOMERS_MAX: usize = 1000;

/// How long a client may take for the TLS handshake and its login together.
const TIME_MAX: Duration = Duration::from_secs(30);

/// The newcomers of all listeners.
#[derive(Debug, Default)]
pub(crate) struct Newcomers(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    arrived: u64,
    /// Rings for whoever gives way, in the order of arrival.
    by_number: BTreeMap<u64, CancellationToken>,
}

/// A newcomer's place; free again when it is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    newcomers: Arc<Newcomers>,
    number: u64,
    gives_way: CancellationToken,
    deadline: Instant,
}

impl Newcomers {
    /// Takes a place for a client that has just arrived.
    pub(crate) fn enter(self: &Arc<Self>) -> Place {
        let mut waiting = self.0.lock();
        if NEWCOMERS_MAX <= waiting.by_number.len()
            && let Some((_, oldest)) = waiting.by_number.pop_first()
        {
            oldest.cancel();
        }
        waiting.arrived += 1;
        let (number, gives_way) = (waiting.arrived, CancellationToken::new());
        waiting.by_number.insert(number, gives_way.clone());
        Place {
            newcomers: Arc::clone(self),
            number,
            gives_way,
            deadline: Instant::now() + TIME_MAX,
        }
    }
}

impl Place {
    /// Returns when the client has to go: its time is over, or there are too many. Cancellation
    /// safe.
    pub(crate) async fn lost(&self) {
        tokio::select! {
            () = self.gives_way.cancelled() => {}
            () = tokio::time::sleep_until(self.deadline) => {}
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.newcomers.0.lock().by_number.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_oldest_gives_way_and_nobody_stays_for_ever() {
        let newcomers = Arc::<Newcomers>::default();
        let places: Vec<_> = (0..NEWCOMERS_MAX).map(|_| newcomers.enter()).collect();
        assert!(!places[0].gives_way.is_cancelled());
        let last = newcomers.enter();
        assert!(places[0].gives_way.is_cancelled() && !places[1].gives_way.is_cancelled());
        drop(places);
        assert_eq!(newcomers.0.lock().by_number.len(), 1);
        let began = Instant::now();
        last.lost().await;
        assert!(TIME_MAX <= began.elapsed());
    }
}
