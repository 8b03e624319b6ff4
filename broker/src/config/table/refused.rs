//! Keys that prevent the start when they are set. If the broker ignored them, it would be less safe
//! than its file says, or use other locations.
//!
//! Their default values are accepted without a warning, because many files list them.

use super::{Key, Kind, Status, Update};

const NO_GENERAL_JAAS: &str = "users belong to a listener and a mechanism; write \
     listener.name.NAME.plain.sasl.jaas.config";
const NO_PROVIDERS: &str = "values are taken as written and ${…} is not resolved; write the \
     values themselves";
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
        "every listener opens once the broker can serve; remove the line",
    ),
    refused(
        "metadata.log.dir",
        Kind::Text,
        None,
        "the metadata log lives in the first folder of log.dirs; remove the line",
    ),
    refused(
        "cordoned.log.dirs",
        Kind::List,
        Some(""),
        "a broker is cordoned while it runs, with kafka-configs.sh; remove the line",
    )
    .while_running(),
    refused(
        "broker.drained",
        Kind::Boolean,
        Some("false"),
        "a broker is drained while it runs, with kafka-configs.sh; remove the line",
    )
    .while_running(),
    refused(
        "broker.leaving",
        Kind::Boolean,
        Some("false"),
        "a broker is removed while the cluster runs, with `odradek broker remove`; remove the line",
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
