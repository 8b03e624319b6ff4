//! The listeners and the ACLs of a cluster, as clients find them now. Pure.

use kube::ResourceExt;
use serde::Serialize;

use crate::crd::{
    cluster::KafkaCluster,
    security::{Authentication, Listener},
    user::{Credential, KafkaUser},
};

/// The entry of the users' ledger with the [`acls_mark`] for which the brokers have all ACLs.
pub(crate) const ACLS_STORED: &str = "acls-stored-for";

/// The listeners and the ACLs that the brokers of one cluster serve.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Served {
    /// The listeners of most brokers.
    pub listeners: Vec<ServedListener>,
    /// Whether all brokers have an authorizer.
    pub all_enforce_acls: bool,
    /// Whether any broker has one, or may return with one.
    pub any_enforces_acls: bool,
    /// Whether any broker has a listener without authentication, or will get one.
    pub has_open_listener: bool,
}

/// A listener that brokers serve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ServedListener {
    /// Its settings.
    pub listener: Listener,
    /// Its address, once Kubernetes has given it one.
    pub bootstrap_servers: Option<String>,
    /// Whether all brokers serve it in this way, and keep it.
    pub is_settled: bool,
}

impl Served {
    /// The listener that a user's Secret and status describe. A user stays with its listener while
    /// that is `specified` and accepts it, wherever it is in the list.
    pub fn listener_of(&self, user: &KafkaUser, specified: &[Listener]) -> Option<&ServedListener> {
        let last = user.status.as_ref().and_then(|it| it.listener.as_ref());
        let rank = |served: &&ServedListener| {
            let name = &served.listener.name;
            let stays = specified
                .iter()
                .any(|it| it.name == *name && accepts(it, user));
            (!stays, last != Some(name), !served.is_settled)
        };
        // A mistyped `spec.listener` must not take the address away from running clients.
        let is_kept = |it: &Listener| last == Some(&it.name) && logs_in(it, user);
        let usable = self.listeners.iter();
        usable
            .filter(|it| accepts(&it.listener, user) || is_kept(&it.listener))
            .min_by_key(rank)
    }
}

/// Whether the user's Secret may be for this listener: the credentials that the operator gives to
/// the user log in there, and the user names no other one.
pub fn accepts(listener: &Listener, user: &KafkaUser) -> bool {
    let named = user.spec.listener.as_ref();
    logs_in(listener, user) && named.is_none_or(|it| *it == listener.name)
}

fn logs_in(listener: &Listener, user: &KafkaUser) -> bool {
    match user.spec.authentication {
        Credential::Scram => listener.authentication == Authentication::Scram,
        Credential::Tls => listener.has_tls_users(),
        Credential::External => user.spec.listener.is_some(),
    }
}

/// Names one specification of one KafkaCluster.
pub(crate) fn acls_mark(cluster: &KafkaCluster) -> String {
    let generation = cluster.metadata.generation.unwrap_or(0);
    format!("{generation} of {}", cluster.uid().unwrap_or_default())
}
