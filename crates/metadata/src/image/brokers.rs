//! Registered brokers and their addresses.

use std::sync::Arc;

use odradek_protocol::BrokerId;
use uuid::Uuid;

use super::MetadataImage;
use crate::records::BrokerFeature;

/// One broker, from its last registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerImage {
    /// `node.id`.
    pub id: BrokerId,
    /// Random, and different for each start of the process. Distinguishes a restart from a second
    /// broker with the same id.
    pub incarnation_id: Uuid,
    /// The index of the registration in the metadata log. Later requests of this incarnation
    /// contain it (KIP-903).
    pub broker_epoch: u64,
    /// One per listener, in the order of `advertised.listeners`.
    pub endpoints: Vec<Endpoint>,
    /// Ids of its log directories (KIP-858).
    pub directories: Vec<Uuid>,
    /// `broker.rack`.
    pub rack: Option<Arc<str>>,
    /// Whether the broker is fenced: it leads no partition, and clients do not see it.
    pub fenced: bool,
    /// Whether the broker wants to stop: it leads no partition, and is in no in-sync set.
    pub in_controlled_shutdown: bool,
    /// The levels of features that it can work with; see [`Self::supported`].
    pub features: Vec<BrokerFeature>,
}

impl BrokerImage {
    /// Whether it may lead partitions and be in sync with others.
    pub const fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// The endpoint advertised for `listener`.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints
            .iter()
            .find(|endpoint| &*endpoint.listener == listener)
    }
}

impl MetadataImage {
    /// The address of `broker` for a client that asks the broker `me` on `listener`. While a roll
    /// renames that listener, it is the one with the same port and protocol, whose name `me` lacks.
    pub fn client_endpoint<'a>(
        &self,
        broker: &'a BrokerImage,
        me: BrokerId,
        listener: &str,
    ) -> Option<&'a Endpoint> {
        broker.endpoint(listener).or_else(|| {
            let me = self.brokers.get(&me)?;
            let own = me.endpoint(listener)?;
            broker.endpoints.iter().find(|it| {
                (it.port, it.security_protocol) == (own.port, own.security_protocol)
                    && me.endpoint(&it.listener).is_none()
            })
        })
    }
}

/// The address of one listener of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// Listener name, upper case as configured, such as `PLAINTEXT`.
    pub listener: Arc<str>,
    /// The advertised name or address. Clients resolve it each time they connect.
    pub host: Arc<str>,
    /// TCP port.
    pub port: u16,
    /// Kafka's number of the security protocol: 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
    pub security_protocol: i16,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::records::{BrokerEndpoint, RegisterBrokerRecord};

    #[test]
    fn a_listener_is_found_under_its_new_name_only_by_a_broker_that_lacks_that_name() {
        let mut image = MetadataImage::default();
        let brokers: [&[_]; 4] = [
            &[("OLD", 9092, 0), ("OTHER", 9094, 0)],
            &[("NEW", 9092, 0)],
            &[("OTHER", 9092, 0)],
            &[("NEW", 9092, 1), ("NEWER", 9095, 0)],
        ];
        for (broker_id, listeners) in (1..).zip(brokers) {
            let endpoints = listeners
                .iter()
                .map(|&(name, port, protocol)| BrokerEndpoint {
                    listener: name.to_owned(),
                    port,
                    security_protocol: protocol,
                    ..Default::default()
                });
            let broker = RegisterBrokerRecord {
                broker_id,
                endpoints: endpoints.collect(),
                ..Default::default()
            };
            image.apply(broker.into(), 1).unwrap();
        }
        let found = image.brokers.values().map(|broker| {
            let endpoint = image.client_endpoint(broker, BrokerId(1), "OLD");
            endpoint.map(|it| &*it.listener)
        });
        assert_eq!(
            found.collect::<Vec<_>>(),
            [Some("OLD"), Some("NEW"), None, None]
        );
    }
}
