//! Builds the registration that this broker sends when it starts.

use odradek_config::{Config, listeners::Address};
use odradek_metadata::{
    ConfigMap,
    decide::registration::{Predecessor, Registration},
    features,
    records::{BrokerEndpoint, RegisterBrokerRecord},
    relay,
};

use crate::peer::identity::PeerIdentity;

/// Builds the registration of this start.
///
/// `advertised` has the address for clients of each listener. `previous_broker_epoch` comes from
/// [`epoch_file::previous`](super::epoch_file::previous).
pub(crate) fn of_this_broker<'a>(
    config: &Config,
    advertised: impl IntoIterator<Item = (&'a str, Address)>,
    me: &PeerIdentity,
    previous_broker_epoch: Option<u64>,
) -> Registration {
    let endpoints = advertised
        .into_iter()
        .map(|(listener, address)| BrokerEndpoint {
            listener: listener.to_owned(),
            host: address.host,
            port: address.port,
            security_protocol: protocol_of(config, listener),
        });
    let mut features = features::of_this_program();
    let is_default = config.topic_defaults.is_relayed(&ConfigMap::new());
    features.extend(relay::features(config.relay.store.is_some(), is_default));
    Registration {
        cluster_id: me.cluster_id.to_string(),
        broker: RegisterBrokerRecord {
            broker_id: config.node_id.0,
            incarnation_id: me.incarnation_id,
            endpoints: endpoints.collect(),
            directories: vec![me.directory_id],
            rack: config.rack.clone(),
            features,
            ..RegisterBrokerRecord::default()
        },
        previous_broker_epoch,
        // The controller finds out more.
        examined: None,
        predecessor: Predecessor::Disconnected,
    }
}

/// Kafka's number for a listener's security protocol.
fn protocol_of(config: &Config, name: &str) -> i16 {
    let mut listeners = config.listeners.open.iter();
    let found = listeners.find(|listener| listener.name == name);
    found.map_or(0, |listener| listener.protocol.number())
}
