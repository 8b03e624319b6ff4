//! Decides whether a new connection is admitted.
//!
//! **Invariant:** clients cannot lock out a broker. Brokers count toward no limit, and descriptors
//! are kept for them. On a listener that brokers use, a connection above the limits gets a short
//! probation in which it can only introduce itself as a broker.

use std::{collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use odradek_config::Config;
use parking_lot::Mutex;

use crate::{
    authentication::newcomers::{LoginSlot, Newcomers},
    telemetry::metrics::Refusal,
};

/// The descriptors that are kept for brokers: a quarter, but no more than a large cluster needs.
const RESERVE_MAX: usize = 512;

/// The time for a TLS handshake, a login and the exchange of identities on a busy broker.
const PROBATION_TIME: Duration = Duration::from_secs(10);

/// The peers of a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    Clients,
    ClientsAndBrokers,
    /// Brokers, and perhaps an administrator. As in Kafka, `max.connections` does not apply.
    Brokers,
}

/// A new connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Arrival {
    pub(crate) ip: IpAddr,
    pub(crate) audience: Audience,
    pub(crate) is_encrypted: bool,
}

/// A limit that is reached.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    pub(crate) name: &'static str,
    pub(crate) refusal: Refusal,
}

/// Counts the connections of clients, over all listeners and by address.
#[derive(Debug)]
pub(crate) struct ConnectionLimits {
    /// The number of connections that the process has descriptors for.
    descriptors: usize,
    reserve: usize,
    open: Mutex<Open>,
    on_probation: Arc<Newcomers>,
}

#[derive(Debug, Default)]
struct Open {
    total: usize,
    encrypted: usize,
    by_ip: HashMap<IpAddr, usize>,
}

/// The right of a connection to stay open. Dropping it makes room for another one.
#[derive(Debug)]
pub(crate) enum Admission {
    Client { _slot: Slot },
    Probation(LoginSlot, Limit),
    Broker,
}

/// One connection in the counts.
#[derive(Debug)]
pub(crate) struct Slot {
    limits: Arc<ConnectionLimits>,
    arrival: Arrival,
}

impl ConnectionLimits {
    /// Starts without connections. The process has descriptors for `descriptors` connections.
    pub(crate) fn new(descriptors: usize) -> Arc<Self> {
        let reserve = (descriptors / 4).min(RESERVE_MAX);
        Arc::new(Self {
            descriptors,
            reserve,
            open: Mutex::default(),
            on_probation: Newcomers::new((reserve / 2).max(1), PROBATION_TIME),
        })
    }

    /// The number of connections of clients.
    pub(crate) fn clients(&self) -> usize {
        self.open.lock().total
    }

    /// Admits a connection, or returns the limit that refuses it.
    pub(crate) fn admit(
        self: &Arc<Self>,
        arrival: Arrival,
        config: &Config,
    ) -> Result<Admission, Limit> {
        let mut open = self.open.lock();
        match self.reached(&open, arrival, config) {
            None => {
                open.total += 1;
                open.encrypted += usize::from(arrival.is_encrypted);
                *open.by_ip.entry(arrival.ip).or_default() += 1;
                Ok(Admission::Client {
                    _slot: Slot {
                        limits: Arc::clone(self),
                        arrival,
                    },
                })
            }
            Some(limit) if arrival.audience == Audience::Clients => Err(limit),
            Some(limit) => Ok(Admission::Probation(
                self.on_probation.enter(arrival.ip),
                limit,
            )),
        }
    }

    fn reached(&self, open: &Open, arrival: Arrival, config: &Config) -> Option<Limit> {
        let is_exempt = arrival.audience == Audience::Brokers;
        // An administrator gets in when clients have reached the limits of the machine.
        let extra = if is_exempt { self.reserve / 8 } else { 0 };
        let from_ip = open.by_ip.get(&arrival.ip).copied().unwrap_or_default();
        let (name, refusal) = if self.descriptors - self.reserve + extra <= open.total
            || (!is_exempt && config.network.connections_max <= open.total)
        {
            (
                "max.connections, or the limit on open files,",
                Refusal::TooMany,
            )
        } else if arrival.is_encrypted
            && config.memory.tls_connections_max + extra <= open.encrypted
        {
            (
                "the number of TLS connections that the memory limit allows",
                Refusal::TooMany,
            )
        } else if config.network.connections_per_ip_max <= from_ip {
            ("max.connections.per.ip", Refusal::TooManyFromOneAddress)
        } else {
            return None;
        };
        Some(Limit { name, refusal })
    }
}

impl Admission {
    /// Waits until the probation has run out; for ever if there is none. Cancellation safe.
    pub(crate) async fn expired(&self) -> Limit {
        let Self::Probation(place, limit) = self else {
            return std::future::pending().await;
        };
        place.lost().await;
        *limit
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut open = self.limits.open.lock();
        let ip = self.arrival.ip;
        open.total -= 1;
        open.encrypted -= usize::from(self.arrival.is_encrypted);
        if let Some(from_ip) = open.by_ip.get_mut(&ip) {
            *from_ip -= 1;
            if *from_ip == 0 {
                open.by_ip.remove(&ip);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{iter, path::Path};

    use super::*;

    #[tokio::test]
    async fn clients_at_any_limit_lock_out_neither_a_broker_nor_an_administrator() {
        for (settings, tls_max, expected) in
            [("max.connections=5", 999, 5), ("", 999, 75), ("", 9, 9)]
        {
            let mut config = Config::for_test(Path::new("/data"), settings);
            config.memory.tls_connections_max = tls_max;
            let limits = ConnectionLimits::new(100);
            let admit = |audience| {
                let arrival = Arrival {
                    ip: [127, 0, 0, 1].into(),
                    audience,
                    is_encrypted: true,
                };
                limits.admit(arrival, &config).ok()
            };
            let clients: Vec<_> = iter::from_fn(|| admit(Audience::Clients)).collect();
            assert_eq!(clients.len(), expected);
            assert!(matches!(
                admit(Audience::ClientsAndBrokers),
                Some(Admission::Probation(..))
            ));
            assert!(matches!(
                admit(Audience::Brokers),
                Some(Admission::Client { .. })
            ));
            drop(clients);
            assert_eq!(limits.clients(), 0);
        }
    }
}
