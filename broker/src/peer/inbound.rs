//! The connections from other brokers, and whether this broker works on a request of each.
//!
//! A broker that misses a response asks for this on a new connection. So it can tell a slow request
//! from a dropped connection (`odradek_connection::watchdog`).

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;

/// Closed connections are forgotten after this number of new ones.
const PRUNE_AFTER: i64 = 64;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct InboundConnections(Mutex<BTreeMap<i64, Weak<i64>>>);

/// A connection keeps this value, and each of its requests keeps a clone until it is answered.
#[derive(Debug, Clone)]
pub(crate) struct Inbound(Arc<i64>);

impl Inbound {
    pub(crate) fn id(&self) -> i64 {
        *self.0
    }
}

impl InboundConnections {
    pub(crate) fn register(&self) -> Inbound {
        let mut all = self.0.lock();
        let id = Arc::new(all.last_key_value().map_or(0, |(last, _)| last + 1));
        all.insert(*id, Arc::downgrade(&id));
        if *id % PRUNE_AFTER == 0 {
            all.retain(|_, connection| 0 < connection.strong_count());
        }
        Inbound(id)
    }

    pub(crate) fn is_working(&self, id: i64) -> bool {
        self.0
            .lock()
            .get(&id)
            .is_some_and(|it| 1 < it.strong_count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_works_while_it_has_a_request_and_is_forgotten_after_its_end() {
        let all = InboundConnections::default();
        let connection = all.register();
        let request = connection.clone();
        assert!((1..=PRUNE_AFTER).all(|id| all.register().id() == id && !all.is_working(id)));
        assert_eq!(all.0.lock().len(), 2);
        assert!(all.is_working(connection.id()));
        drop(request);
        assert!(!all.is_working(connection.id()));
    }
}
