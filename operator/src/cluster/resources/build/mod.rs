//! Builds the Kubernetes objects of a cluster. Pure: the same cluster gives the same objects.
//!
//! Each kind has a file of its name. The other files are:
//!
//! - [`pod`], [`security_context`]: the pods in the template of a StatefulSet
//! - [`meta`]: labels and selectors
//! - [`mod@retained`]: the metadata of objects that outlive the cluster
//! - [`listeners`]: the keys, ports and certificates of listeners
//! - [`logins`]: the keys for tokens, and for client certificates of a foreign authority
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
mod disruption_budget;
mod external;
mod isolation;
mod listeners;
mod logins;
mod meta;
mod network_policy;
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
    listeners::protection,
    retained::{GENERATED_FOR, mark_retained, retained},
    route::route,
};
pub use self::{
    config_map::{Place, properties},
    secret::{ADMIN_TOKEN, CLUSTER_ID, secret},
};
use crate::{
    cluster::model::{
        pod_revision::Startup,
        validate::ValidCluster,
        voters::Voters,
        zones::{BrokerSet, Layout},
    },
    kubernetes::manifest::Manifest,
};

/// All objects of a cluster in the order in which they are written, without its Secret, which is
/// applied only once ([`secret()`]).
///
/// `startup` holds the settings that brokers start with. It differs from `cluster.startup` while a
/// change waits.
pub fn manifests(
    cluster: &ValidCluster,
    startup: &Startup,
    layout: &Layout,
    voters: &Voters,
) -> Vec<Manifest> {
    let network = startup.network();
    let mut manifests = vec![
        service_account::service_account(cluster),
        config_map::config_map(cluster, startup, layout, voters),
        service::broker_addresses(cluster, network),
        service::bootstrap_service(cluster, network),
    ];
    manifests.extend(external::services(cluster, network, layout));
    manifests.push(disruption_budget::disruption_budget(cluster));
    if cluster.network_policy {
        manifests.push(network_policy::network_policy(cluster, network));
    }
    let sets = layout.sets(&cluster.names, cluster.replicas);
    let sets = sets.iter();
    manifests.extend(sets.map(|set| stateful_set::stateful_set(cluster, startup, layout, set)));
    if cluster.pod_monitor {
        manifests.push(pod_monitor::pod_monitor(cluster));
    }
    manifests
}

/// The StatefulSets of the zones that have no broker, each with zero replicas.
pub fn empty_sets(cluster: &ValidCluster, startup: &Startup, layout: &Layout) -> Vec<Manifest> {
    let zones = layout.sets(&cluster.names, layout.zones().len());
    let empty = zones.into_iter().skip(cluster.replicas).map(|set| {
        let brokers = Vec::new();
        stateful_set::stateful_set(cluster, startup, layout, &BrokerSet { brokers, ..set })
    });
    empty.collect()
}

#[cfg(test)]
#[path = "build_tests.rs"]
mod tests;
