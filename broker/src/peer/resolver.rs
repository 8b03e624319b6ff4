//! Looks up the host names of other brokers, and keeps their last addresses.
//!
//! Each new connection starts a lookup, because a broker may come back with another address. If DNS
//! is slow or fails, the connection uses the last address. The exchange of identities then shows
//! whether the right broker answers there.
//!
//! **Invariant:** a name has at most one lookup at a time. It runs on its own thread, which
//! outlives the caller, and delays neither other names nor the end of the process.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    thread,
    time::{Duration, Instant},
};

use odradek_connection::Address;
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};

/// How long a connection waits for a lookup, if it has a last address.
const FRESH_WITHIN: Duration = Duration::from_millis(50);

/// How long a connection waits for a lookup otherwise.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(10);

/// A slower lookup gets a warning.
const SLOW: Duration = Duration::from_secs(1);

/// The shortest time between two warnings about one name.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// A name that nobody has asked for within this time is forgotten.
const KEPT: Duration = Duration::from_hours(1);

/// Blocks.
type Lookup = fn(&str) -> io::Result<Vec<SocketAddr>>;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Resolver {
    lookup: Lookup,
    names: Mutex<BTreeMap<String, watch::Sender<Name>>>,
}

#[derive(Debug, Default)]
struct Name {
    /// The result of the last successful lookup, without ports.
    addresses: Vec<SocketAddr>,
    /// The error of the last lookup.
    error: Option<String>,
    began: Option<Instant>,
    is_running: bool,
    warned_at: Option<Instant>,
}

impl Default for Resolver {
    fn default() -> Self {
        Self {
            lookup: |host| Ok((host, 0).to_socket_addrs()?.collect()),
            names: Mutex::default(),
        }
    }
}

impl Resolver {
    /// The socket addresses of `address`. May be cancelled: the lookup goes on.
    pub(crate) async fn resolve(&self, address: &Address) -> io::Result<Vec<SocketAddr>> {
        if let Ok(ip) = address.host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(ip, address.port)]);
        }
        let mut name = self.refresh(&address.host);
        let wait = name.borrow().wait_max();
        let _ = timeout(wait, name.wait_for(|name| !name.is_running)).await;
        let name = name.borrow();
        if name.addresses.is_empty() {
            let reason = name.error.as_deref().unwrap_or("no answer");
            return Err(io::Error::other(format!("DNS: {reason}")));
        }
        let mut found = name.addresses.clone();
        for socket in &mut found {
            socket.set_port(address.port);
        }
        Ok(found)
    }

    /// Looks `host` up in the background, so that it has a last address when DNS fails.
    pub(crate) fn prefetch(&self, host: &str) {
        if host.parse::<IpAddr>().is_err() {
            self.refresh(host);
        }
    }

    /// Starts a lookup, unless one runs.
    fn refresh(&self, host: &str) -> watch::Receiver<Name> {
        let mut names = self.names.lock();
        if !names.contains_key(host) {
            names.retain(|_, name| name.borrow().age() < KEPT);
        }
        let name = names.entry(host.to_owned()).or_default();
        if name.send_if_modified(|name| name.begin(host)) {
            let lookup = self.lookup;
            let asked = host.to_owned();
            let result = name.clone();
            let started = thread::Builder::new().name("dns".into()).spawn(move || {
                let found = lookup(&asked);
                result.send_modify(|name| name.end(&asked, found));
            });
            if let Err(error) = started {
                name.send_modify(|name| name.end(host, Err(error)));
            }
        }
        name.subscribe()
    }
}

impl Name {
    /// The time since the last lookup began.
    fn age(&self) -> Duration {
        self.began.map_or(Duration::ZERO, |at| at.elapsed())
    }

    fn wait_max(&self) -> Duration {
        if self.addresses.is_empty() {
            LOOKUP_TIME_MAX
        } else {
            FRESH_WITHIN.saturating_sub(self.age())
        }
    }

    /// Returns whether the caller must start a lookup.
    fn begin(&mut self, host: &str) -> bool {
        if self.is_running {
            self.warn(host);
            return false;
        }
        self.began = Some(Instant::now());
        self.is_running = true;
        true
    }

    fn end(&mut self, host: &str, found: io::Result<Vec<SocketAddr>>) {
        match found {
            Ok(addresses) => (self.addresses, self.error) = (addresses, None),
            Err(error) => self.error = Some(error.to_string()),
        }
        self.is_running = false;
        self.warn(host);
    }

    fn warn(&mut self, host: &str) {
        let problem = match &self.error {
            _ if self
                .warned_at
                .is_some_and(|at| at.elapsed() < WARNING_INTERVAL) =>
            {
                return;
            }
            Some(error) => format!("fails: {error}"),
            None if SLOW <= self.age() => format!("is slow: {} ms", self.age().as_millis()),
            None => return,
        };
        self.warned_at = Some(Instant::now());
        let uses_last_address = !self.addresses.is_empty();
        tracing::warn!(
            host,
            uses_last_address,
            "the DNS lookup of a broker {problem}"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU8, Ordering};

    use super::*;

    #[tokio::test]
    async fn the_last_address_serves_while_dns_fails_or_hangs() {
        static LOOKUPS: AtomicU8 = AtomicU8::new(0);
        let resolver = Resolver {
            lookup: |_| match LOOKUPS.fetch_add(1, Ordering::Relaxed) {
                0 | 3 => Err(io::Error::other("no server")),
                number @ (1 | 2) => Ok(vec![([127, 0, 0, number], 0).into()]),
                _ => loop {
                    thread::park();
                },
            },
            ..Resolver::default()
        };
        let address = Address::new("broker", 9);
        let resolve = async || resolver.resolve(&address).await.map(|it| it[0].to_string());
        assert_eq!(resolve().await.unwrap_err().to_string(), "DNS: no server");
        assert_eq!(resolve().await.unwrap(), "127.0.0.1:9");
        for _ in 0..2 {
            resolver
                .refresh("broker")
                .wait_for(|it| !it.is_running)
                .await
                .unwrap();
        }
        for _ in 0..3 {
            assert_eq!(resolve().await.unwrap(), "127.0.0.2:9");
        }
        assert!(LOOKUPS.load(Ordering::Relaxed) <= 5, "one lookup hangs");
    }
}
