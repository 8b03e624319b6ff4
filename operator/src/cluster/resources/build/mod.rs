//! Builds the Kubernetes objects of a cluster. Pure: the same cluster gives the same objects.
//!
//! Each kind has a file of its name. The other files are:
//!
//! - [`pod`], [`security_context`]: the pods in the template of a StatefulSet
//! - [`controller`]: the pods of controller-only nodes
//! - [`meta`]: labels and selectors
//! - [`mod@retained`]: the metadata of objects that outlive the cluster
//! - [`listeners`]: the keys, ports and certificates of listeners
//! - [`node_ip`]: the keys with which a broker advertises its node
//! - [`logins`]: the keys for tokens, and for client certificates of a foreign CA
//! - [`bucket`]: the keys, volumes and labels for the object store
//! - [`schema_registry`]: the keys and volumes for the registry of the console
//! - [`isolation`]: the parts that keep a copy away from its original
//! - [`external`]: Services for clients outside Kubernetes
//!
//! Pods meet Kubernetes' *restricted* security standard. Their file system is read-only, except for
//! their volume.

mod bucket;
mod certificate;
mod config_map;
mod controller;
mod disruption_budget;
mod external;
mod isolation;
mod listeners;
mod logins;
mod meta;
mod network_policy;
mod node_ip;
mod pod;
mod pod_monitor;
mod retained;
mod route;
mod schema_registry;
mod secret;
mod security_context;
mod service;
mod service_account;
mod stateful_set;

pub(crate) use self::{
    certificate::certificate,
    config_map::config_map,
    disruption_budget::disruption_budget,
    external::listener_service,
    listeners::{certificates as certificate_volumes, client_bundle, joined_crl, protection},
    network_policy::network_policy,
    retained::{GENERATED_FOR, mark_retained, retained},
    route::route,
    service::RETIRING,
    stateful_set::stateful_set,
};
pub use self::{
    config_map::{BrokerIdentity, properties},
    node_ip::with_example_node,
    secret::{ADMIN_TOKEN, CLUSTER_ID, secret},
};
use crate::{
    cluster::model::{pod_revision::Startup, validate::ValidCluster},
    kubernetes::manifest::Manifest,
};

/// All objects of a cluster in the order in which they are written, without its Secret, which is
/// applied only once ([`secret()`]). It has every StatefulSet of the roster, also the empty ones.
///
/// `startup` holds the settings that brokers start with. It differs from `cluster.startup` while a
/// change waits.
pub fn manifests(cluster: &ValidCluster, startup: &Startup) -> Vec<Manifest> {
    let transition = &cluster.transition;
    let mut manifests = vec![
        service_account::service_account(cluster),
        config_map(cluster, startup),
        disruption_budget(cluster, cluster.started().count()),
        service::broker_addresses(cluster),
        service::bootstrap_service(cluster),
    ];
    let entrances = transition.entrances.iter();
    manifests.extend(entrances.filter_map(|it| listener_service(cluster, it)));
    manifests.extend(network_policy(cluster, &transition.gates));
    let sets = cluster.roster.sets().iter();
    manifests.extend(sets.map(|set| stateful_set(cluster, startup, set)));
    if cluster.pod_monitor {
        manifests.push(pod_monitor::pod_monitor(cluster));
    }
    manifests
}

#[cfg(test)]
#[path = "build_tests.rs"]
mod tests;
