//! The keys that `spec.config` must not set. Pure. No rule of the API server can check them,
//! because the values of that map have no type.

use std::collections::BTreeMap;

use crate::crd::scalar::Scalar;

/// Keys, and what to do instead of setting one.
const RESERVED: [(&[&str], &str); 10] = [
    (
        &[
            "node.id",
            "broker.id",
            "process.roles",
            "broker.rack",
            "controller.listener.names",
            "controller.quorum.voters",
            "controller.quorum.bootstrap.servers",
            "admin.listener",
            "admin.token.file",
            "admin.bootstrap",
            "log.dirs",
            "log.dir",
        ],
        "remove the key, because the operator sets it",
    ),
    (
        &[
            "listeners",
            "advertised.listeners",
            "listener.security.protocol.map",
        ],
        "use spec.listeners",
    ),
    (
        &[
            "inter.broker.listener.name",
            "security.inter.broker.protocol",
            "controller.listener.plaintext",
            "admin.ssl.enable",
        ],
        "use spec.interBrokerTls",
    ),
    (
        &["authorizer.class.name", "super.users"],
        "use spec.authorization",
    ),
    (
        &[
            "console.listener",
            "console.kafka.listener",
            "console.public.url",
            "console.read.only",
            "console.schema.registry.url",
            "console.schema.registry.basic.auth.user.info",
            "console.schema.registry.bearer.auth.token",
            "console.schema.registry.credentials.path",
            "console.schema.registry.ssl.keystore.location",
            "console.schema.registry.ssl.truststore.location",
        ],
        "use spec.console",
    ),
    (
        &[
            "tier.url",
            "tier.endpoint",
            "tier.region",
            "tier.account",
            "tier.ca.file",
            "tier.credentials",
            "tier.credentials.path",
        ],
        "use spec.bucket",
    ),
    (
        &[
            "tier.restore.cluster.id",
            "tier.restore.rehearsal",
            "tier.restore.checkpoint",
            "tier.restore.time",
            "tier.restore.force",
            "tier.restore.brokers",
        ],
        "use spec.restore",
    ),
    (&["tier.relay.url"], "use spec.relayBucket"),
    (&["mirror.config.dir"], "use spec.source of a KafkaMirror"),
    (&[PROVIDERS], "write the values themselves"),
];

/// The check of the configuration runs in the operator's pod, and would read its secrets.
const PROVIDERS: &str = "config.providers";

/// Refuses the reserved keys, and names all that are set.
pub(super) fn check(config: &BTreeMap<String, Scalar>) -> Result<(), String> {
    let is_set = |key: &&str| {
        let value = config.get(*key);
        value.is_some_and(|value| *key != PROVIDERS || !value.to_string().is_empty())
    };
    let mistakes = RESERVED.iter().filter_map(|(keys, remedy)| {
        let set = keys
            .iter()
            .copied()
            .filter(is_set)
            .collect::<Vec<_>>()
            .join(", ");
        (!set.is_empty()).then(|| format!("spec.config must not set {set}: {remedy}"))
    });
    let message = mistakes.collect::<Vec<_>>().join("; ");
    if message.is_empty() {
        Ok(())
    } else {
        Err(message)
    }
}
