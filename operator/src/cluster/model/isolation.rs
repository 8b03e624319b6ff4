//! The settings that keep a copy of a cluster away from its original.

/// The annotation of a pod that starts only in this namespace.
pub const NAMESPACE: &str = "kafka.odradek.io/namespace";

/// The variable with the namespace in which a pod runs.
pub const NAMESPACE_VARIABLE: &str = "ODRADEK_NAMESPACE";
