//! Chooses the listener that a user's Secret and status describe. Pure.

use crate::{
    crd::{
        security::{Authentication, Listener},
        user::{Credential, KafkaUser},
    },
    credentials::access::Access,
};

/// Where a user logs in.
pub(super) struct Login<'a> {
    pub(super) listener: &'a Listener,
    /// Whether it is a specified listener that all brokers run.
    pub(super) is_served: bool,
}

impl<'a> Login<'a> {
    /// The first `specified` listener that accepts the user on all brokers. Without one, clients
    /// keep the listener of the brokers that have not restarted yet.
    pub(super) fn of(
        user: &KafkaUser,
        specified: &'a [Listener],
        access: &'a Access,
    ) -> Option<Self> {
        let wanted = match user.spec.authentication {
            Credential::Scram => Authentication::Scram,
            Credential::Tls => Authentication::Tls,
            Credential::External => return None,
        };
        let accepts = |it: &&Listener| it.authentication == wanted && it.trusts_cluster_authority();
        let has = |running: &[Listener], listener| {
            let mut accepting = running.iter().filter(accepts);
            accepting.any(|it| is_same_for_clients(it, listener))
        };
        let running = access.running_listeners.iter();
        let mut accepting = specified.iter().filter(accepts);
        let first = accepting.clone().next()?;
        let served = accepting.find(|it| running.clone().all(|running| has(running, it)));
        let old = running.filter(|it| !has(it, first)).flatten().find(accepts);
        Some(Self {
            listener: served.or(old).unwrap_or(first),
            is_served: served.is_some(),
        })
    }
}

fn is_same_for_clients(one: &Listener, other: &Listener) -> bool {
    let parts = |it: &Listener| (it.type_, it.port, it.node_port, it.tls);
    parts(one) == parts(other)
}
