//! Keeps a copy of a cluster away from its original, with any image and without an operator.
//!
//! - A pod reads its config from a folder with the name of the namespace that it runs in. Only the
//!   folder of the original's namespace is mounted.
//! - A pod of an earlier operator cannot be changed, but its config can. It binds the admin port to
//!   its own host, which in a copy is the address of another pod.
//! - In an adopted copy, the hosts of the original lead nowhere.

use std::net::Ipv4Addr;

use k8s_openapi::api::core::v1::{HostAlias, VolumeMount};

use super::meta::unless_empty;
use crate::cluster::model::{
    isolation::NAMESPACE_VARIABLE,
    names::{ADMIN_PORT, Names},
    pod_revision::Startup,
    validate::ValidCluster,
};

const FOLDERS: &str = "/etc/odradek-namespace";

/// The kernel refuses a TCP connection to a multicast address, and sends no packet.
const NOWHERE: Ipv4Addr = Ipv4Addr::new(239, 255, 0, 0);

/// The second mount of the volume with the configs.
pub(super) fn mount(names: &Names, volume: &str) -> VolumeMount {
    VolumeMount {
        name: volume.to_owned(),
        mount_path: format!("{FOLDERS}/{}", names.namespace()),
        read_only: Some(true),
        ..VolumeMount::default()
    }
}

/// The arguments with which a broker reads this file.
pub(super) fn arguments(startup: &Startup, file: &str) -> Vec<String> {
    let mut arguments = vec![format!("{FOLDERS}/$({NAMESPACE_VARIABLE})/{file}")];
    // A new pod may still get the config of a legacy pod, while DNS has the old address.
    if !startup.is_standalone() {
        arguments.push(format!("--override=admin.listener=:{ADMIN_PORT}"));
    }
    arguments
}

/// The keys that replace the usual ones for a pod. `controllers` has the addresses of all voters.
pub(super) fn settings(
    cluster: &ValidCluster,
    pod: &str,
    controllers: &str,
) -> Vec<(&'static str, String)> {
    let mut settings = Vec::new();
    if cluster.isolation.legacy_pods.contains(pod) {
        let address = format!("{}:{ADMIN_PORT}", cluster.names.host(pod));
        settings.push(("admin.listener", address));
    }
    // Voters that have all moved accept each other only at addresses from this list.
    if !cluster.isolation.blocked_hosts.is_empty() {
        settings.push((
            "controller.quorum.bootstrap.servers",
            controllers.to_owned(),
        ));
    }
    settings
}

pub(super) fn host_aliases(cluster: &ValidCluster) -> Option<Vec<HostAlias>> {
    // Each address is one line of /etc/hosts, and a resolver may cut long lines.
    let hosts = cluster
        .isolation
        .blocked_hosts
        .iter()
        .zip(NOWHERE.to_bits()..);
    let aliases = hosts.map(|(host, address)| HostAlias {
        ip: Ipv4Addr::from_bits(address).to_string(),
        hostnames: Some(vec![host.clone()]),
    });
    unless_empty(aliases.collect())
}
