//! Keeps a copy of a cluster away from its original, with any image and without an operator.
//!
//! - A pod reads its config from a folder with the name of the namespace that it runs in. Only the
//!   folder of the original's namespace is mounted.
//! - In an adopted copy, the hosts of the original lead nowhere.

use std::net::Ipv4Addr;

use k8s_openapi::api::core::v1::{HostAlias, VolumeMount};

use super::meta::unless_empty;
use crate::cluster::model::{
    isolation::NAMESPACE_VARIABLE,
    names::{ADMIN_PORT, Names},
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
pub(super) fn arguments(file: &str) -> Vec<String> {
    vec![
        format!("{FOLDERS}/$({NAMESPACE_VARIABLE})/{file}"),
        // Without it, the pod template would differ from that of running clusters.
        format!("--override=admin.listener=:{ADMIN_PORT}"),
    ]
}

pub(super) fn host_aliases(cluster: &ValidCluster) -> Option<Vec<HostAlias>> {
    // Each address is one line of /etc/hosts, and a resolver may cut long lines.
    let hosts = cluster.blocked_hosts.iter().zip(NOWHERE.to_bits()..);
    let aliases = hosts.map(|(host, address)| HostAlias {
        ip: Ipv4Addr::from_bits(address).to_string(),
        hostnames: Some(vec![host.clone()]),
    });
    unless_empty(aliases.collect())
}
