//! Counts bytes and records by topic and by client, and finds the busiest ones.
//!
//! A partition or a connection gets its counters once, and keeps them. So a request only adds to
//! atomic numbers.
//!
//! **Bound:** counters that nobody holds are removed when their traffic is no longer recent, or
//! earlier if the table has grown by [`GROWTH_MAX`] entries.

use std::{
    array,
    cmp::Reverse,
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;
use uuid::Uuid;

/// The recent traffic is that of the current window and the previous one.
const WINDOW: Duration = Duration::from_secs(30);

/// Limits the memory for clients that use a new id for each connection.
const GROWTH_MAX: usize = 4096;

/// A client id can have 32 KiB, which is too much for a label.
const NAME_BYTES_MAX: usize = 200;

/// Name and id. A topic that is created again begins at zero.
pub(crate) type TopicKey = (Arc<str>, Uuid);

/// All connections with the same user and client id, as for Kafka's quotas.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientKey {
    pub(crate) user: Arc<str>,
    pub(crate) client_id: Arc<str>,
}

impl ClientKey {
    /// Truncates long names, and replaces control characters.
    pub(crate) fn new(user: &str, client_id: &str) -> Self {
        let [user, client_id] = [user, client_id].map(|name| {
            let name = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
            name.replace(char::is_control, "\u{fffd}").into()
        });
        Self { user, client_id }
    }
}

/// Why record batches pass between this broker and another machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Replication,
    Producer,
    Consumer,
}

/// Bytes, with a [`Cause`] as the index.
pub(crate) type ByCause = [u64; 3];

/// Where a client or a follower is, as seen from this broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Distance {
    SameRack,
    OtherRack,
    /// The rack of at least one side is unknown.
    Unknown,
}

/// The counters of one topic or one client. Only the counters by cause include replication.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    messages_in: AtomicU64,
    cross_rack: [AtomicU64; 3],
    unknown_rack: [AtomicU64; 3],
}

impl Traffic {
    pub(crate) fn count_produced(&self, bytes: u64, messages: u64) {
        self.bytes_in.fetch_add(bytes, Relaxed);
        self.messages_in.fetch_add(messages, Relaxed);
    }

    pub(crate) fn count_fetched(&self, bytes: u64) {
        self.bytes_out.fetch_add(bytes, Relaxed);
    }

    pub(crate) fn count_distance(&self, cause: Cause, distance: Distance, bytes: u64) {
        let counters = match distance {
            Distance::SameRack => return,
            Distance::OtherRack => &self.cross_rack,
            Distance::Unknown => &self.unknown_rack,
        };
        counters[cause as usize].fetch_add(bytes, Relaxed);
    }

    pub(crate) fn counts(&self) -> Counts {
        Counts {
            bytes_in: self.bytes_in.load(Relaxed),
            bytes_out: self.bytes_out.load(Relaxed),
            messages_in: self.messages_in.load(Relaxed),
            cross_rack: self.cross_rack.each_ref().map(|it| it.load(Relaxed)),
            unknown_rack: self.unknown_rack.each_ref().map(|it| it.load(Relaxed)),
        }
    }
}

/// The values of [`Traffic`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) bytes_in: u64,
    pub(crate) bytes_out: u64,
    pub(crate) messages_in: u64,
    pub(crate) cross_rack: ByCause,
    pub(crate) unknown_rack: ByCause,
}

impl Counts {
    /// The bytes in both directions.
    pub(crate) const fn bytes(self) -> u64 {
        self.bytes_in + self.bytes_out
    }

    pub(crate) fn since(self, earlier: Self) -> Self {
        Self {
            bytes_in: self.bytes_in - earlier.bytes_in,
            bytes_out: self.bytes_out - earlier.bytes_out,
            messages_in: self.messages_in - earlier.messages_in,
            cross_rack: array::from_fn(|it| self.cross_rack[it] - earlier.cross_rack[it]),
            unknown_rack: array::from_fn(|it| self.unknown_rack[it] - earlier.unknown_rack[it]),
        }
    }
}

/// One topic or client at one moment.
#[derive(Debug)]
pub(crate) struct Usage<K> {
    pub(crate) key: K,
    pub(crate) total: Counts,
    pub(crate) recent: Counts,
    /// When the period of `recent` began.
    pub(crate) since: Instant,
}

/// The counters of all topics, or of all clients.
#[derive(Debug)]
pub(crate) struct TrafficTable<K>(Mutex<Table<K>>);

#[derive(Debug)]
struct Table<K> {
    entries: BTreeMap<K, Entry>,
    /// At this number of entries, those without a holder are removed.
    prune_at: usize,
    previous_window: Instant,
    current_window: Instant,
}

#[derive(Debug, Default)]
struct Entry {
    traffic: Arc<Traffic>,
    before_previous_window: Counts,
    before_current_window: Counts,
}

impl Entry {
    fn is_held(&self) -> bool {
        1 < Arc::strong_count(&self.traffic)
    }
}

impl<K: Ord + Clone> TrafficTable<K> {
    pub(crate) fn new(now: Instant) -> Self {
        Self(Mutex::new(Table {
            entries: BTreeMap::new(),
            prune_at: GROWTH_MAX,
            previous_window: now,
            current_window: now,
        }))
    }

    /// Locks the table, so keep the result.
    pub(crate) fn counters(&self, key: K) -> Arc<Traffic> {
        let mut table = self.0.lock();
        if table.prune_at <= table.entries.len() {
            table.entries.retain(|_, entry| entry.is_held());
            table.prune_at = table.entries.len() + GROWTH_MAX;
        }
        Arc::clone(&table.entries.entry(key).or_default().traffic)
    }

    /// Begins the next window if it is due, and returns whether it was.
    pub(crate) fn advance(&self, now: Instant) -> bool {
        let mut table = self.0.lock();
        if now < table.current_window + WINDOW {
            return false;
        }
        table.previous_window = table.current_window;
        table.current_window = now;
        table.entries.retain(|_, entry| {
            entry.before_previous_window = entry.before_current_window;
            entry.before_current_window = entry.traffic.counts();
            entry.is_held() || entry.before_previous_window != entry.before_current_window
        });
        true
    }

    /// When the period of the recent traffic began.
    pub(crate) fn recent_since(&self) -> Instant {
        self.0.lock().previous_window
    }

    /// All entries, sorted by their recent bytes, the highest first.
    pub(crate) fn busiest(&self) -> Vec<Usage<K>> {
        let table = self.0.lock();
        let usages = table.entries.iter().map(|(key, entry)| {
            let total = entry.traffic.counts();
            Usage {
                key: key.clone(),
                total,
                recent: total.since(entry.before_previous_window),
                since: table.previous_window,
            }
        });
        let mut usages: Vec<_> = usages.collect();
        drop(table);
        usages.sort_by_key(|it| Reverse((it.recent.bytes(), it.total.bytes())));
        usages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys<K: Ord + Clone>(table: &TrafficTable<K>) -> Vec<K> {
        table.busiest().into_iter().map(|it| it.key).collect()
    }

    #[test]
    fn old_traffic_loses_its_rank_and_a_gone_client_its_entry() {
        let began = Instant::now();
        let table = TrafficTable::new(began);
        let old = table.counters("old");
        let new = table.counters("new");
        old.count_produced(1000, 1);
        table.counters("gone").count_fetched(500);
        table.advance(began + WINDOW);
        new.count_fetched(1);
        table.advance(began + WINDOW + WINDOW / 2);
        assert_eq!(keys(&table), ["old", "gone", "new"]);
        table.advance(began + 2 * WINDOW);
        assert_eq!(keys(&table), ["new", "old"]);
        let idle = &table.busiest()[1];
        assert_eq!((idle.total.bytes(), idle.recent.bytes()), (1000, 0));
        assert_eq!(idle.since, began + WINDOW);
    }

    #[test]
    fn a_flood_of_ids_is_bounded_and_displaces_no_connected_client() {
        let table = TrafficTable::new(Instant::now());
        let connected = table.counters(0);
        for id in 1..3 * GROWTH_MAX {
            table.counters(id).count_fetched(1);
        }
        connected.count_fetched(2);
        let keys = keys(&table);
        assert!(keys.len() <= GROWTH_MAX + 1);
        assert_eq!(keys[0], 0);
    }

    #[test]
    fn bytes_count_by_distance_and_cause_and_leave_the_window() {
        let began = Instant::now();
        let table = TrafficTable::new(began);
        let topic = table.counters("orders");
        topic.count_distance(Cause::Replication, Distance::OtherRack, 1);
        assert!(table.advance(began + WINDOW));
        topic.count_distance(Cause::Producer, Distance::OtherRack, 2);
        topic.count_distance(Cause::Producer, Distance::SameRack, 4);
        topic.count_distance(Cause::Consumer, Distance::Unknown, 8);
        assert!(table.advance(began + 2 * WINDOW));
        let usage = &table.busiest()[0];
        assert_eq!(usage.total.cross_rack, [1, 2, 0]);
        assert_eq!(usage.recent.cross_rack, [0, 2, 0]);
        assert_eq!(usage.recent.unknown_rack, [0, 0, 8]);
    }

    #[test]
    fn names_of_clients_are_short_and_printable() {
        let key = ClientKey::new("a\r\0", &"€".repeat(10_000));
        assert_eq!(&*key.user, "a\u{fffd}\u{fffd}");
        assert_eq!(*key.client_id, "€".repeat(66));
    }
}
