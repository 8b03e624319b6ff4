//! Code that all clients share: configuration, shutdown, and the report.

use std::{ops::Deref, thread, time::Instant};

use rdkafka::ClientConfig;
use serde_json::{Value, json};

/// The size of a producer's buffer: enough to keep every client busy.
pub(crate) const BUFFER_BYTES: u64 = 256 << 20;

/// A client of one broker with librdkafka's defaults.
pub(crate) fn config(broker: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker);
    // `localhost` would try IPv6 first, where the broker does not listen.
    config.set("broker.address.family", "v4");
    config
}

/// A producer that waits for all in-sync replicas.
pub(crate) fn producer_config(broker: &str) -> ClientConfig {
    let mut config = config(broker);
    config.set("acks", "all");
    config.set("queue.buffering.max.messages", "1000000");
    config.set(
        "queue.buffering.max.kbytes",
        (BUFFER_BYTES >> 10).to_string(),
    );
    config
}

/// A client that is closed on a detached thread. librdkafka can hang for ever if it is closed after
/// a broker has failed (librdkafka issues 4519 and 5476).
pub(crate) struct Detached<T: Send + 'static>(Option<T>);

impl<T: Send> Detached<T> {
    pub(crate) fn new(client: T) -> Self {
        Self(Some(client))
    }
}

impl<T: Send> Deref for Detached<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("only `drop` takes the client")
    }
}

impl<T: Send> Drop for Detached<T> {
    fn drop(&mut self) {
        let client = self.0.take();
        thread::spawn(move || drop(client));
    }
}

/// The report of a load that began at `begin`.
pub(crate) fn report(records: u64, bytes: u64, begin: Instant) -> Value {
    json!({"records": records, "bytes": bytes, "seconds": begin.elapsed().as_secs_f64()})
}
