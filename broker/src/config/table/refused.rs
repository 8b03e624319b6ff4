//! Keys that prevent the start when they are set. If the broker ignored them, it would be less safe
//! than its file says, or use other locations.
//!
//! Their default values are accepted without a warning, because many files list them.

use super::{Key, Kind, Status, Update};

const NO_GENERAL_JAAS: &str = "users are set per listener and mechanism; use \
     listener.name.NAME.plain.sasl.jaas.config";
const NO_PROVIDERS: &str = "config providers are not supported, so ${…} is not resolved; write \
     the values directly";
const NO_TIERING: &str = "tiered storage is not supported; remove the line";

const fn refused(
    name: &'static str,
    kind: Kind,
    default: Option<&'static str>,
    reason: &'static str,
) -> Key {
    Key {
        name,
        kind,
        default,
        status: Status::Refused(reason),
        update: Update::AtStart,
        doc: "",
    }
}

/// The refused keys, ordered by their purpose.
pub const KEYS: &[Key] = &[
    refused("config.providers", Kind::List, Some(""), NO_PROVIDERS),
    refused(
        "remote.log.storage.system.enable",
        Kind::Boolean,
        Some("false"),
        NO_TIERING,
    ),
    refused("sasl.jaas.config", Kind::Password, None, NO_GENERAL_JAAS),
    refused(
        "early.start.listeners",
        Kind::List,
        None,
        "all listeners open when the broker is ready; remove the line",
    ),
    refused(
        "metadata.log.dir",
        Kind::Text,
        None,
        "the metadata log is always in the first folder of log.dirs; remove the line",
    ),
    refused(
        "cordoned.log.dirs",
        Kind::List,
        Some(""),
        "use kafka-configs.sh to cordon a running broker; remove the line",
    )
    .while_running(),
    refused(
        "broker.drained",
        Kind::Boolean,
        Some("false"),
        "use kafka-configs.sh to drain a running broker; remove the line",
    )
    .while_running(),
    refused(
        "broker.leaving",
        Kind::Boolean,
        Some("false"),
        "use `odradek broker remove` to remove a broker from a running cluster; remove the line",
    )
    .while_running(),
    refused(
        "create.topic.policy.class.name",
        Kind::Class,
        None,
        "topic policies are Java classes and cannot run here; remove the line",
    ),
    refused(
        "alter.config.policy.class.name",
        Kind::Class,
        None,
        "configuration policies are Java classes and cannot run here; remove the line",
    ),
];
