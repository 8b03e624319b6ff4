//! A librdkafka client that cannot block a test when it closes.

use std::{ops::Deref, time::Duration};

use odradek_harness::wait;
use rdkafka::{ClientConfig, config::FromClientConfig, consumer::BaseConsumer};

/// How long a test waits for a client to close.
const CLOSING_LIMIT: Duration = Duration::from_secs(20);

/// A client that is closed on another thread, and left there if that takes too long. librdkafka can
/// hang for ever while it closes a client (its issues 4519, 4884 and 5476).
#[derive(Clone)]
pub(crate) struct Closable<T: Send + 'static = BaseConsumer>(Option<T>);

impl Closable {
    pub(crate) fn consumer(config: &ClientConfig) -> Self {
        Self::new(config)
    }
}

impl<T: FromClientConfig + Send> Closable<T> {
    pub(crate) fn new(config: &ClientConfig) -> Self {
        Self(Some(config.create().unwrap()))
    }
}

impl<T: Send> Deref for Closable<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("only `drop` takes the client")
    }
}

impl<T: Send> Drop for Closable<T> {
    fn drop(&mut self) {
        let client = self.0.take();
        if wait::at_most(CLOSING_LIMIT, || drop(client)).is_none() {
            println!("librdkafka has not closed a client within {CLOSING_LIMIT:?}");
        }
    }
}
