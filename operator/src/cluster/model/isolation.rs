//! The settings that keep a copy of a cluster away from its original.

use std::collections::BTreeSet;

/// The annotation of a pod that starts only in this namespace.
pub const NAMESPACE: &str = "kafka.odradek.io/namespace";

/// The variable with the namespace in which a pod runs.
pub const NAMESPACE_VARIABLE: &str = "ODRADEK_NAMESPACE";

/// They are no part of a pod's revision, so they restart no broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Isolation {
    /// In an adopted copy: the hosts of the original, which the metadata on the volumes names.
    pub blocked_hosts: BTreeSet<String>,
    /// The pods without [`NAMESPACE`], which an earlier operator has made.
    pub legacy_pods: BTreeSet<String>,
}
