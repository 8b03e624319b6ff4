//! The addresses of other brokers, from their registrations.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use odradek_connection::Address;
use odradek_metadata::{BrokerImage, MetadataImage};
use odradek_quorum::{Member, QuorumStatus};
use tokio::{sync::watch, time::interval};

use super::{dial::Dialler, known_quorum::KnownQuorum};

/// How often all names are looked up again.
const REFRESH_INTERVAL: Duration = Duration::from_mins(1);

/// The address of `broker` on `listener`, which brokers use between themselves; `None` if the
/// broker has no such listener.
pub(crate) fn address_of(broker: &BrokerImage, listener: &str) -> Option<Address> {
    let endpoint = broker.endpoint(listener)?;
    Some(Address::new(&*endpoint.host, endpoint.port))
}

/// The address of the controller listener of a member of the quorum.
pub(crate) fn address_of_member(member: &Member) -> Option<Address> {
    str::from_utf8(&member.address).ok()?.parse().ok()
}

/// The addresses of the controller listeners of the voters.
pub(crate) fn voters(status: &QuorumStatus) -> Vec<Address> {
    let voters = status.members.iter().filter(|member| member.is_voter);
    voters.filter_map(address_of_member).collect()
}

/// Looks up the names of each node that begins to serve. A failover needs connections that have
/// never existed, and DNS may have failed together with the broker. May be cancelled.
pub(crate) async fn prefetch_names(
    dialler: Dialler,
    listener: String,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    quorum: KnownQuorum,
) {
    let mut known = BTreeSet::new();
    let mut refreshes = interval(REFRESH_INTERVAL);
    while dialler.uses_dns() {
        tokio::select! {
            _ = refreshes.tick() => known.clear(),
            Ok(()) = images.changed() => {}
        }
        let image = Arc::clone(&images.borrow_and_update());
        let brokers = image.brokers.values().filter(|it| !it.fenced);
        let controllers = image.controllers.iter().filter(|(_, it)| !it.fenced);
        let processes = brokers.map(|it| (it.id, it.incarnation_id));
        for (id, process) in processes.chain(controllers.map(|(id, it)| (*id, it.incarnation_id))) {
            if id != dialler.me.node_id && known.insert(process) {
                let members = quorum.status().members;
                let members = members.iter().filter(|it| it.key.node_id == id.0);
                let of_broker = image
                    .brokers
                    .get(&id)
                    .and_then(|it| address_of(it, &listener));
                for address in members.filter_map(address_of_member).chain(of_broker) {
                    dialler.resolver.prefetch(&address.host);
                }
            }
        }
    }
}
