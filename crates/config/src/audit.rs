//! The settings of the audit log, and the config values that it may show.

use std::{path::PathBuf, time::Duration};

use odradek_metadata::{ConfigResource, ConfigsImage};
use odradek_protocol::BrokerId;

use crate::{
    group::keys::GroupKey,
    security::ListenerKey,
    settings::Settings,
    table::{Key, Kind},
    topic::TopicKey,
};

const EVENTS: &str = "audit.events";

/// The keys `audit.*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditConfig {
    /// `audit.output`; `None` for the standard output.
    pub file: Option<PathBuf>,
    /// `audit.events`, separated by commas.
    pub events: String,
    /// `audit.failure=refuse-changes`.
    pub refuses_changes: bool,
    /// `audit.file.bytes`.
    pub file_bytes: u64,
    /// `audit.file.count`.
    pub file_count: u32,
    /// `audit.merge.interval.ms`.
    pub merge_interval: Duration,
}

impl AuditConfig {
    /// `None` if the audit log is off.
    pub(super) fn read(settings: &Settings) -> Option<Self> {
        let output = settings.text("audit.output").filter(|it| !it.is_empty())?;
        let is_stdout = output.eq_ignore_ascii_case("stdout") || output == "/dev/stdout";
        Some(Self {
            file: (!is_stdout).then(|| output.into()),
            events: settings.list(EVENTS).collect::<Vec<_>>().join(","),
            refuses_changes: settings.text("audit.failure") == Some("refuse-changes"),
            file_bytes: settings.number("audit.file.bytes"),
            file_count: settings.number("audit.file.count"),
            merge_interval: settings.milliseconds("audit.merge.interval.ms"),
        })
    }

    /// `audit.events` of a node, with the dynamic values.
    pub fn events_of(&self, node: BrokerId, configs: &ConfigsImage) -> String {
        [ConfigResource::broker(node), ConfigResource::all_brokers()]
            .iter()
            .find_map(|it| configs.of(it).get(EVENTS).map(ToString::to_string))
            .unwrap_or_else(|| self.events.clone())
    }
}

/// Whether a value is certainly no secret. An unknown key may be a password's key with a typo.
pub fn is_public(key: &str, value: &str) -> bool {
    let of_broker = Key::find(key).or_else(|| Some(ListenerKey::parse(key)?.general));
    let has_credentials = value.contains("://") && value.contains(['@', '?'])
        || ["PRIVATE KEY", "password="]
            .iter()
            .any(|it| value.contains(it));
    !has_credentials
        && match of_broker {
            Some(key) => key.kind != Kind::Password,
            None => TopicKey::find(key).is_some() || GroupKey::find(key).is_some(),
        }
}

/// Whether the name of a config is certainly no secret. Each line of a private key that is pasted
/// without backslashes becomes such a name.
pub fn is_public_name(name: &str) -> bool {
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || "._-".contains(it);
    is_public(name, "") || name.chars().all(is_plain) && name.contains(['.', '_'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_a_pasted_key_is_no_public_name() {
        for name in ["listeners", "ssl.keystore.key", "ssl.keystore.pasword"] {
            assert!(is_public_name(name), "{name}");
        }
        for name in [
            "MIGHAgEAMBMGByqGSM49+/AgEG",
            "abcd",
            "eyJhbGci.eyJzdWIi.c2ln",
        ] {
            assert!(!is_public_name(name), "{name}");
        }
    }

    #[test]
    fn passwords_and_the_values_of_unknown_keys_are_not_public() {
        for (key, value, expected) in [
            ("retention.ms", "1", true),
            ("log.retention.ms", "1", true),
            ("listener.name.a.ssl.keystore.location", "/a", true),
            ("listener.name.a.ssl.keystore.password", "x", false),
            ("listener.name.a.ssl.keystore.key", "x", false),
            ("listener.name.a.plain.sasl.jaas.config", "x", false),
            ("ssl.keystore.pasword", "x", false),
            (
                "ssl.keystore.location",
                "-----BEGIN PRIVATE KEY-----",
                false,
            ),
            ("sasl.oauthbearer.jwks.endpoint.url", "http://a:b@c", false),
        ] {
            assert_eq!(is_public(key, value), expected, "{key}");
        }
    }
}
