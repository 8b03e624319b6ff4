//! Closes a connection whose packets a firewall or a proxy drops without a reset.
//!
//! Silence alone proves nothing, because the broker may work on the request. So the watchdog asks
//! the broker in another way. It also watches requests whose callers have stopped waiting.

use std::{io, time::Duration};

use tokio::time::sleep;

use crate::{error::Lost, in_flight::InFlight};

/// The statement of a broker about a silent connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    /// The broker works on a request of the connection.
    Working,
    /// The broker has no request of the connection. So the request or its response was lost.
    Idle,
    /// The broker cannot be asked.
    Unknown,
}

/// The times of a watchdog.
#[derive(Debug, Clone, Copy)]
pub struct Watchdog {
    /// The silence before the broker is asked. A response gets the same time again to arrive.
    pub interval: Duration,
    /// The longest silence of a broker that cannot be asked.
    pub silence_max: Duration,
}

impl Watchdog {
    /// Returns when the connection must be closed. May be cancelled.
    pub(crate) async fn run<F>(self, in_flight: &InFlight, ask: impl Fn() -> F) -> Lost
    where
        F: Future<Output = Activity>,
    {
        loop {
            let since = in_flight.silent_for(self.interval).await;
            let activity = ask().await;
            sleep(self.interval).await;
            let reason = match activity {
                _ if in_flight.silent_since() != Some(since) => continue,
                Activity::Idle => "the network drops the packets of this connection",
                Activity::Unknown if self.silence_max <= since.elapsed() => "the broker is silent",
                Activity::Working | Activity::Unknown => continue,
            };
            return io::Error::new(io::ErrorKind::TimedOut, reason).into();
        }
    }
}
