//! Replication through the bucket, which a third of the seeds add to their cluster.
//!
//! **Invariant:** some time after the faults and the load have ended, no relay object is left.

use super::{Cluster, settings::RelaySettings, stepping};
use crate::{
    clients::switcher::Switcher,
    peer::Peer,
    store::relay::{HANG_WAITS, RelayStore},
};

/// Separates the relay's random numbers from the others of a seed.
const STREAM: u64 = 0x7265_6c61_7900_0000;

/// The time to delete all objects, in units of `replication.bucket.wait.ms`: a request that hangs,
/// the life of an object, and three listings.
const CLEANUP_WAITS_MAX: u64 = HANG_WAITS + 10 + 3 * 30;

/// Open transactions time out without their producers, and their markers are relayed.
const LAST_MARKER_MS_MAX: u64 = 10_000;

/// How often the store is searched for the last objects.
const CHECK_INTERVAL_MS: u64 = 100;

/// Whether `seed` chooses the relay, and the random numbers for it.
pub(crate) fn draw(seed: u64) -> (bool, fastrand::Rng) {
    let mut random = fastrand::Rng::with_seed(seed ^ STREAM).fork();
    (random.u32(..3) == 0, random)
}

impl Cluster {
    /// Adds racks, a store with faults, and a client that switches paths. No broker runs yet.
    pub(crate) fn add_relay(&mut self, random: &mut fastrand::Rng) {
        let settings = RelaySettings::draw(random);
        let wait_ms = settings.effective_wait_ms();
        let latency_ms = if random.u32(..4) == 0 { wait_ms / 3 } else { 0 };
        let store = RelayStore::new(random.fork(), latency_ms, wait_ms);
        store.begin_faults();
        self.connect_relay(settings, store);
        self.add_switcher();
    }

    pub(super) fn connect_relay(&mut self, settings: RelaySettings, store: RelayStore) {
        self.settings.relay = Some(settings);
        self.configure_hosts();
        for (at, host) in self.hosts.iter_mut().enumerate() {
            let tier = self.bucket.as_ref().map(|it| it.cloud.access(at, None));
            host.connect_store(store.access(at, tier));
        }
        self.relay = Some(store);
    }

    /// Does nothing in a seed without the relay.
    pub(super) fn add_switcher(&mut self) {
        if self.relay.is_some() {
            self.peers
                .push(Peer::of_any("switcher", Switcher::default()));
        }
    }

    /// Advances the relay's store by a millisecond.
    pub(super) fn serve_relay(&mut self) {
        let Some(store) = &self.relay else {
            return;
        };
        if self.world.is_healing {
            store.calm_down();
        }
        for event in store.tick(self.world.now_ms, self.world.brokers(), &mut self.trace) {
            self.world.count(event);
        }
    }

    pub(super) fn relay_leftover(&self) -> Option<String> {
        self.relay.as_ref()?.leftover()
    }

    /// Ends the load, and runs the cluster until no relay object is left.
    pub(super) fn check_relay_cleanup(&mut self) -> Result<(), String> {
        let Some(settings) = self.settings.relay else {
            return Ok(());
        };
        self.peers.clear();
        let limit_ms = LAST_MARKER_MS_MAX + CLEANUP_WAITS_MAX * settings.effective_wait_ms();
        let until_ms = self.world.now_ms + limit_ms;
        while let Some(leftover) = self.relay_leftover() {
            if until_ms < self.world.now_ms {
                return Err(format!("{limit_ms} ms after the load, {leftover}"));
            }
            for _ in 0..CHECK_INTERVAL_MS {
                stepping::step(self)?;
            }
        }
        Ok(())
    }
}
