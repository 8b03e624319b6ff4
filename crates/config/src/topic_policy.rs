//! The part of the topic policy that comes from the file.
//!
//! The controller reads the dynamic values from the image that it decides on, so they never lag.

use odradek_metadata::{
    ConfigMap,
    decide::{policy_rules::Rule, topic_policy::INHERITED_KEYS},
};

use crate::{
    Config,
    problem::{Warning, place},
    quorum::QuorumRole,
    settings::Settings,
};

impl Config {
    /// The rules and the topic defaults that they depend on, by broker key. `self` is the
    /// configuration from the start.
    pub fn topic_policy(&self) -> ConfigMap {
        let rules = Rule::ALL.map(|rule| (rule.key(), self.settings.text(rule.key())));
        let defaults = INHERITED_KEYS.map(|(own, key)| (key, self.topic_defaults.get(own)));
        let mut values = ConfigMap::new();
        for (key, value) in rules.into_iter().chain(defaults) {
            if let Some(value) = value {
                values.insert(key.into(), value.into());
            }
        }
        values
    }
}

/// A node cannot see the files of the controllers, so it warns that its rules may not bind them.
pub(super) fn warning(settings: &Settings, quorum: &QuorumRole) -> Option<Warning> {
    let mut keys = Rule::ALL.into_iter().map(Rule::key);
    let key = keys.find(|key| settings.text(key).is_some())?;
    (*quorum != QuorumRole::Alone).then(|| Warning {
        place: place(settings.origin(key), key),
        what: "only the file of the active controller counts. Give every controller the same \
               topic.policy.* keys, or set them with kafka-configs.sh --entity-default"
            .to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::{Surroundings, load};

    #[test]
    fn the_policy_has_the_rules_and_the_defaults_of_the_file() {
        let text = "topic.policy.partitions.max=8\nlog.retention.hours=1";
        let config = Config::for_test(Path::new("/data"), text);
        let policy = config.topic_policy();
        let lines: Vec<_> = policy
            .iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        let expected = [
            "log.cleanup.policy=delete",
            "log.retention.ms=3600000",
            "min.insync.replicas=",
            "topic.policy.partitions.max=8",
        ];
        assert_eq!(lines, expected);
        assert!(warning(&config.settings, &QuorumRole::Alone).is_none());
        assert!(warning(&config.settings, &QuorumRole::Follower(Vec::new())).is_some());
    }

    #[test]
    fn a_bad_or_mistyped_rule_prevents_the_start() {
        for (line, starts) in [
            ("topic.policy.name.pattern=(a)", true),
            ("topic.policy.name.pattern=(a", false),
            ("topic.policy.retention.ms.max=-1", false),
            ("topic.policy.max.partitions=5", false),
        ] {
            let overrides = ["log.dirs=/data".to_owned(), line.to_owned()];
            let loaded = load(None, &overrides, &Surroundings::default());
            assert_eq!(loaded.is_ok(), starts, "{line}");
        }
    }
}
