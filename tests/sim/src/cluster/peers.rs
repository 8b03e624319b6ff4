//! The clients that a cluster has in every seed.

use super::{GROUPS, TRANSACTORS, TROUBLE_MS};
use crate::{
    clients::{
        administrator::Administrator, attendant::Attendant, auditor::Auditor, member::Member,
        mover::Mover, operator::Operator, producer::Producer, reader::Reader, remover::Remover,
        transactor::Transactor, updater::Updater,
    },
    history::PARTITIONS,
    network,
    peer::Peer,
};

/// The name of a group.
pub(super) fn group(number: usize) -> String {
    format!("group-{number}")
}

/// The clients of a cluster. The [`super::LASTING_PEERS`] come first.
pub(super) fn usual(brokers: usize, random: &mut fastrand::Rng) -> Vec<Peer> {
    let mut peers: Vec<_> = (0..GROUPS)
        .map(|number| {
            let retires_ms = random.u64(2000..TROUBLE_MS);
            let member = Member::new(group(number), retires_ms);
            Peer::of_any(format!("member of {}", group(number)), member)
        })
        .collect();
    for (name, is_newer) in TRANSACTORS {
        let transactor = Transactor::new(name, is_newer);
        peers.push(Peer::of_any(format!("transactor {name}"), transactor));
    }
    peers.extend((0..PARTITIONS).map(|it| Peer::of_any("auditor", Auditor::new(it))));
    peers.extend([
        Peer::of_any("administrator", Administrator::default()),
        Peer::of_any("operator", Operator::default()),
        Peer::of_any("attendant", Attendant::new(brokers)),
        Peer::of_any("mover", Mover::new(brokers)),
        Peer::of_any("remover", Remover::default()),
        Peer::of_any("updater", Updater::default()),
    ]);
    for host in 0..brokers {
        let name = network::name(host);
        peers.extend([
            Peer::of(host, format!("producer at {name}"), Producer::default()),
            Peer::of(host, format!("reader at {name}"), Reader::default()),
        ]);
    }
    peers
}
