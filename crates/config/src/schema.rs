//! Validates dynamic config changes against the table of keys, for the metadata controller.
//!
//! Topics and groups may set all their keys. Brokers may set only the keys that take effect without
//! a restart. The refusals and their error codes follow Kafka: a bad value of a topic or a group is
//! INVALID_CONFIG, and a bad broker value is INVALID_REQUEST.

use odradek_metadata::{
    ConfigMap, ConfigResource, ResourceKind,
    decide::{Refusal, alter_configs::ConfigSchema},
};
use odradek_protocol::ErrorCode;

use crate::{
    dynamic::is_of_listeners,
    group,
    security::{self, ListenerKey},
    table::{Key, Kind, Status, Update},
    topic::{self, TopicKey},
};

/// The rules of this version of the broker.
#[derive(Debug, Clone, Copy)]
pub struct Schema;

impl ConfigSchema for Schema {
    fn is_list(&self, kind: ResourceKind, key: &str) -> bool {
        let kind = match kind {
            ResourceKind::Topic => TopicKey::find(key).map(TopicKey::kind),
            ResourceKind::Broker => Key::find(key).map(|key| key.kind),
            ResourceKind::Group => None,
        };
        matches!(kind, Some(Kind::List | Kind::ChoiceList(_)))
    }

    fn default_list(&self, kind: ResourceKind, key: &str) -> &'static str {
        let default = match kind {
            ResourceKind::Topic => TopicKey::find(key).and_then(TopicKey::table_default),
            ResourceKind::Broker => Key::find(key).and_then(|key| key.default),
            ResourceKind::Group => None,
        };
        default.unwrap_or_default()
    }

    fn check(&self, resource: &ConfigResource, key: &str, value: &str) -> Result<String, Refusal> {
        match resource.kind {
            ResourceKind::Topic => topic::check(key, value)
                .map_err(|error| Refusal::new(ErrorCode::InvalidConfig, error.to_string())),
            ResourceKind::Broker if resource.name.is_empty() && is_of_listeners(key) => {
                let message = format!("{key} can be set only for a single broker.");
                Err(Refusal::new(ErrorCode::InvalidRequest, message))
            }
            ResourceKind::Broker => check_broker_key(key, value),
            // The handler adds this key, and refuses it from clients.
            ResourceKind::Group if key == group::dead_letters::OWNER_KEY => Ok(value.to_owned()),
            ResourceKind::Group => group::keys::check(key, value)
                .map_err(|error| Refusal::new(ErrorCode::InvalidConfig, error.to_string())),
        }
    }

    fn check_together(
        &self,
        resource: &ConfigResource,
        configs: &ConfigMap,
    ) -> Result<(), Refusal> {
        match resource.kind {
            ResourceKind::Topic => topic::check_together(configs)
                .map_err(|error| Refusal::new(ErrorCode::InvalidConfig, error.to_string())),
            ResourceKind::Broker | ResourceKind::Group => Ok(()),
        }
    }
}

/// Checks a dynamic value for one broker or for all brokers.
fn check_broker_key(name: &str, value: &str) -> Result<String, Refusal> {
    let refuse = |message| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    if let Some(key) = ListenerKey::parse(name) {
        return canonical(key.general, name, value);
    }
    if name.starts_with("listener.name.") || security::general_key(name).is_some() {
        return refuse(format!(
            "{name} cannot be changed while the broker runs. To change a TLS or SASL key, use \
             listener.name.NAME.KEY, with NAME in lowercase."
        ));
    }
    let Some(key) = Key::find(name) else {
        let hint = match topic::nearest_broker_key(name) {
            Some(near) => format!("Did you mean {near}?"),
            None => "Topic keys differ from broker keys.".to_owned(),
        };
        let message = format!("Unknown broker config name: {name}. {hint}");
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    };
    match (key.update, key.status) {
        (Update::WhileRunning, _) => {}
        (Update::AtStart, Status::Effective) => {
            return refuse(format!(
                "{name} cannot be changed while the broker runs; set it in the configuration \
                 file and restart the broker."
            ));
        }
        (Update::AtStart, Status::Accepted(reason)) => {
            return refuse(format!("{name} has no effect here. {reason}"));
        }
        (Update::AtStart, Status::Refused(reason)) => {
            return refuse(format!("{name} is not supported: {reason}."));
        }
    }
    let has_range = ["a-z", "A-Z", "0-9"].iter().any(|it| value.contains(it));
    if key.kind == Kind::NamePattern && has_range && !value.contains('[') {
        return refuse(format!(
            "The value of {name} has a range such as a-z without brackets. Kafka's \
             kafka-configs.sh removes them from --add-config: use --add-config-file."
        ));
    }
    canonical(key, name, value)
}

/// Checks and normalises a value. The error never quotes a secret, because any text is a legal
/// password.
fn canonical(key: &Key, name: &str, value: &str) -> Result<String, Refusal> {
    key.kind.canonical(value).map_err(|expected| {
        let message = format!("Invalid value {value:?} for {name}: it must be {expected}.");
        Refusal::new(ErrorCode::InvalidRequest, message)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::BrokerId;

    use super::*;

    #[track_caller]
    fn check(resource: &ConfigResource, key: &str, value: &str, expected: Result<&str, ErrorCode>) {
        let found = Schema.check(resource, key, value);
        let found = found.as_deref().map_err(|refusal| refusal.code);
        assert_eq!(found, expected, "{key}={value}");
    }

    #[test]
    fn a_broker_takes_what_it_can_change_while_it_runs() {
        let broker = ConfigResource::broker(BrokerId(1));
        check(&broker, "log.retention.ms", " 5 ", Ok("5"));
        check(
            &broker,
            "log.cleanup.policy",
            "compact, delete",
            Ok("compact,delete"),
        );
        let invalid = ErrorCode::InvalidRequest;
        for (key, value) in [
            ("log.retention.ms", "soon"),
            ("log.retention.ms", ""),
            ("log.segment.bytes", "10"),
            ("num.partitions", "3"),
            ("log.retention.hours", "3"),
            ("compression.lz4.level", "3"),
            ("ssl.keystore.location", "/tmp/a"),
            ("listener.name.A.ssl.client.auth", "none"),
            ("listener.name.a.ssl.client.auth", "maybe"),
        ] {
            check(&broker, key, value, Err(invalid));
        }
        let key = "listener.name.a.ssl.client.auth";
        check(&broker, key, "none", Ok("none"));
        check(&ConfigResource::all_brokers(), key, "none", Err(invalid));
        check(&broker, "retention.ms", "5", Err(ErrorCode::InvalidConfig));
    }

    #[test]
    fn a_topic_takes_topic_keys() {
        let topic = ConfigResource::topic("t");
        check(&topic, "retention.ms", "+5", Ok("5"));
        check(&topic, "preallocate", "TRUE", Ok("true"));
        for (key, value) in [("retention.ms", "x"), ("log.retention.ms", "5")] {
            check(&topic, key, value, Err(ErrorCode::InvalidConfig));
        }
        assert!(Schema.is_list(ResourceKind::Topic, "cleanup.policy"));
        assert!(!Schema.is_list(ResourceKind::Topic, "retention.ms"));
        assert_eq!(
            Schema.default_list(ResourceKind::Topic, "cleanup.policy"),
            "delete"
        );
    }
}
