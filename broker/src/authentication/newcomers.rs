//! Limits the number and the lifetime of unauthenticated connections.
//!
//! An unfinished handshake costs an attacker nothing, and the broker some kilobytes. When there are
//! too many, the address with the most connections loses an old one. So a flood from a few
//! addresses does not disturb clients elsewhere, however slow their network is. The very oldest
//! stay, because in a crowd of real clients they are about to finish.

use std::{
    collections::{BTreeMap, HashMap},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::turns::Turns;

/// The TLS handshakes that may compute before the requests of connected clients get a turn.
const HANDSHAKES_AT_ONCE: usize = 4;

/// One in this many connections of the busiest addresses is too old to be evicted.
const SPARED_PART: usize = 32;

/// The connections that share one limit.
#[derive(Debug)]
pub(crate) struct Newcomers {
    count_max: usize,
    time_max: Duration,
    waiting: Mutex<Waiting>,
    /// A turn for the first step of a TLS handshake. A signature takes about a millisecond.
    pub(crate) handshake_turns: Turns,
}

#[derive(Debug, Default)]
struct Waiting {
    /// The sequence number of the last connection.
    arrived: u64,
    count: usize,
    /// The tokens that close the connections, by address and in the order of arrival.
    by_address: HashMap<IpAddr, BTreeMap<u64, CancellationToken>>,
}

/// The place of one connection. Dropping it frees the place.
#[derive(Debug)]
pub(crate) struct LoginSlot {
    newcomers: Arc<Newcomers>,
    address: IpAddr,
    number: u64,
    evicted: CancellationToken,
    deadline: Instant,
}

impl Newcomers {
    /// Allows `count_max` connections at a time, each for `time_max`.
    pub(crate) fn new(count_max: usize, time_max: Duration) -> Arc<Self> {
        Arc::new(Self {
            count_max,
            time_max,
            waiting: Mutex::default(),
            handshake_turns: Turns::new(HANDSHAKES_AT_ONCE),
        })
    }

    /// Takes a place for a new connection. If none is free, another connection loses its place.
    pub(crate) fn enter(self: &Arc<Self>, address: IpAddr) -> LoginSlot {
        let mut waiting = self.waiting.lock();
        if self.count_max <= waiting.count
            && let Some((address, number)) = waiting.next_to_evict()
        {
            waiting.remove(address, number);
        }
        waiting.arrived += 1;
        waiting.count += 1;
        let number = waiting.arrived;
        let evicted = CancellationToken::new();
        let of_address = waiting.by_address.entry(address).or_default();
        of_address.insert(number, evicted.clone());
        LoginSlot {
            newcomers: Arc::clone(self),
            address,
            number,
            evicted,
            deadline: Instant::now() + self.time_max,
        }
    }
}

impl Waiting {
    fn next_to_evict(&self) -> Option<(IpAddr, u64)> {
        let most = self.by_address.values().map(BTreeMap::len).max()?;
        let busiest = self.by_address.iter().filter(|it| it.1.len() == most);
        let places = busiest.flat_map(|(address, places)| places.keys().map(|it| (*it, *address)));
        let mut places: Vec<_> = places.collect();
        let spared = places.len() / SPARED_PART;
        let (_, (number, address), _) = places.select_nth_unstable(spared);
        Some((*address, *number))
    }

    fn remove(&mut self, address: IpAddr, number: u64) {
        let Some(places) = self.by_address.get_mut(&address) else {
            return;
        };
        if let Some(evicted) = places.remove(&number) {
            evicted.cancel();
            self.count -= 1;
        }
        if places.is_empty() {
            self.by_address.remove(&address);
        }
    }
}

impl LoginSlot {
    /// Returns when the connection must be closed: its time is over, or there are too many.
    /// Cancellation safe.
    pub(crate) async fn lost(&self) {
        tokio::select! {
            () = self.evicted.cancelled() => {}
            () = tokio::time::sleep_until(self.deadline) => {}
        }
    }
}

impl Drop for LoginSlot {
    fn drop(&mut self) {
        let mut waiting = self.newcomers.waiting.lock();
        waiting.remove(self.address, self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIME_MAX: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn a_flood_evicts_only_its_own_oldest_connections() {
        let newcomers = Newcomers::new(3, TIME_MAX);
        let places = [1, 2, 2, 2, 2].map(|host| newcomers.enter([10, 0, 0, host].into()));
        let evicted = places.each_ref().map(|it| it.evicted.is_cancelled());
        assert_eq!(evicted, [false, true, true, false, false]);
        drop(places);
        let waiting = newcomers.waiting.lock();
        assert_eq!((waiting.count, waiting.by_address.len()), (0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn the_head_of_a_crowd_keeps_its_places() {
        for addresses in [1, 1000] {
            let newcomers = Newcomers::new(64, TIME_MAX);
            let enter = |it: u32| newcomers.enter(IpAddr::V4((it % addresses).into()));
            let places: Vec<_> = (0..1000).map(enter).collect();
            let evicted = [0, 1, 2].map(|it| places[it].evicted.is_cancelled());
            assert_eq!(evicted, [false, false, true]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_place_ends_with_its_time() {
        let began = Instant::now();
        let place = Newcomers::new(3, TIME_MAX).enter([10, 0, 0, 1].into());
        place.lost().await;
        assert_eq!(began.elapsed().as_secs(), TIME_MAX.as_secs());
    }
}
