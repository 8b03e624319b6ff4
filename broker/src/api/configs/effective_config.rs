//! The effective configuration of a topic, a group or this broker, with the source of each value.
//!
//! A topic's value is its own override, or else comes from the broker's configuration. A broker's
//! value is the first of: the dynamic value for this broker, the dynamic value for all brokers, the
//! value in its file. A key's synonyms list all sources that have a value, highest priority first.

use std::borrow::Cow;

use odradek_config::{
    Config,
    group::keys::GROUP_KEYS,
    raw::Origin,
    security::ListenerKey,
    settings::Setting,
    table::{Key, Kind, Status, Update, accepted},
    topic::{TOPIC_KEYS, TopicKey, WRITE_CACHING},
};
use odradek_metadata::{ConfigMap, redundancy::MinInSync};

/// Kafka's numbers for config sources.
const SOURCE_TOPIC: i8 = 1;
const SOURCE_BROKER: i8 = 2;
const SOURCE_ALL_BROKERS: i8 = 3;
const SOURCE_FILE: i8 = 4;
const SOURCE_DEFAULT: i8 = 5;
const SOURCE_GROUP: i8 = 8;

/// One key with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::api) struct EffectiveConfig {
    pub(in crate::api) name: Cow<'static, str>,
    /// Absent when unset or secret.
    pub(in crate::api) value: Option<String>,
    pub(in crate::api) source: i8,
    pub(in crate::api) is_sensitive: bool,
    /// Whether it can only be changed in the file, with a restart.
    pub(in crate::api) is_read_only: bool,
    /// Kafka's number for the value's type.
    pub(in crate::api) config_type: i8,
    /// The meaning of the key, or the reason why this broker ignores it.
    pub(in crate::api) documentation: &'static str,
    /// Every source that sets a value, highest priority first.
    pub(in crate::api) synonyms: Vec<Synonym>,
}

/// One source that sets a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::api) struct Synonym {
    pub(in crate::api) name: Cow<'static, str>,
    pub(in crate::api) value: Option<String>,
    pub(in crate::api) source: i8,
}

impl EffectiveConfig {
    /// Fills in a default that depends on the replication factor. Tools parse these values.
    fn with_replicas(mut self, replicas: usize) -> Self {
        let default = match &*self.name {
            "default.replication.factor" => replicas,
            "min.insync.replicas" => MinInSync::Unset.with_replicas(replicas),
            _ => return self,
        };
        let default = Some(default.to_string());
        if self.synonyms.iter().all(|it| it.value.is_none()) && !self.is_sensitive {
            self.value.clone_from(&default);
        }
        self.synonyms.push(Synonym {
            name: self.name.clone(),
            value: default,
            source: SOURCE_DEFAULT,
        });
        self
    }
}

/// Every key of a topic that has these overrides and this replication factor, sorted by name.
pub(in crate::api) fn of_topic(
    config: &Config,
    name: &str,
    overrides: &ConfigMap,
    replicas: usize,
) -> Vec<EffectiveConfig> {
    let describe = |key: &'static TopicKey| {
        let mut described = of_topic_key(config, overrides, key).with_replicas(replicas);
        // Internal and dead-letter topics do not inherit it. Tools compare an override with their
        // own, so that stays as it was set.
        if key.name == WRITE_CACHING && described.source != SOURCE_TOPIC {
            let log = config.topic_defaults.log_config_of(name, overrides);
            described.value = Some(log.write_caching.to_string());
        }
        described
    };
    TOPIC_KEYS.iter().map(describe).collect()
}

fn of_topic_key(config: &Config, overrides: &ConfigMap, key: &'static TopicKey) -> EffectiveConfig {
    let own = overrides.get(key.name).map(|value| Synonym {
        name: key.name.into(),
        value: Some(value.to_string()),
        source: SOURCE_TOPIC,
    });
    let of_broker = key.broker_key().into_iter();
    let of_broker = of_broker.flat_map(|key| synonyms(config, key.name));
    let synonyms: Vec<_> = own.into_iter().chain(of_broker).collect();
    let is_sensitive = !overrides.contains_key(key.name) && inherits_secret(config, key);
    let (value, source) = match synonyms.first() {
        Some(first) if first.source == SOURCE_TOPIC => (first.value.clone(), SOURCE_TOPIC),
        first => (
            config.topic_defaults.get(key.name).map(str::to_owned),
            first.map_or(SOURCE_DEFAULT, |first| first.source),
        ),
    };
    EffectiveConfig {
        name: key.name.into(),
        value: value.filter(|_| !is_sensitive),
        source,
        is_sensitive,
        is_read_only: false,
        config_type: type_number(key.kind()),
        documentation: key.documentation(),
        synonyms,
    }
}

/// Every key of a group that has these overrides, sorted by name.
pub(in crate::api) fn of_group(config: &Config, overrides: &ConfigMap) -> Vec<EffectiveConfig> {
    let described = GROUP_KEYS.iter().map(|key| {
        let own = overrides.get(key.name).map(|value| Synonym {
            name: key.name.into(),
            value: Some(value.to_string()),
            source: SOURCE_GROUP,
        });
        let defaults = match key.broker_key() {
            Some(name) => synonyms(config, name),
            None => vec![Synonym {
                name: key.name.into(),
                value: Some(key.default(&config.settings).into()),
                source: SOURCE_DEFAULT,
            }],
        };
        let synonyms: Vec<_> = own.into_iter().chain(defaults).collect();
        let Synonym { value, source, .. } = synonyms[0].clone();
        EffectiveConfig {
            name: key.name.into(),
            // Every key has a default, so only the value of a config provider is absent.
            is_sensitive: value.is_none(),
            value,
            source,
            is_read_only: false,
            config_type: type_number(key.kind),
            documentation: key.documentation(),
            synonyms,
        }
    });
    described.collect()
}

/// Whether the default of a topic key comes from a config provider.
fn inherits_secret(config: &Config, key: &TopicKey) -> bool {
    let names = key
        .broker_key()
        .into_iter()
        .flat_map(|key| stand_ins(key.name));
    let mut settings = names.filter_map(|name| config.settings.find(name));
    let used = settings.find(|it| it.is_secret() || it.shown_value().is_some());
    used.is_some_and(Setting::is_secret)
}

/// The sources of the value of a broker key and of its fallback keys.
fn synonyms(config: &Config, name: &'static str) -> Vec<Synonym> {
    let settings = stand_ins(name).into_iter();
    settings
        .filter_map(|name| config.settings.find(name))
        .flat_map(places)
        .collect()
}

/// The key, followed by its fallback keys in order. They apply when the key is unset.
fn stand_ins(name: &'static str) -> Vec<&'static str> {
    let others: &[_] = match name {
        "log.retention.ms" => &["log.retention.minutes", "log.retention.hours"],
        "log.retention.minutes" => &["log.retention.hours"],
        "log.roll.ms" => &["log.roll.hours"],
        "log.roll.jitter.ms" => &["log.roll.jitter.hours"],
        "log.flush.interval.ms" => &["log.flush.scheduler.interval.ms"],
        _ => &[],
    };
    [&[name], others].concat()
}

/// Every key of this broker, sorted by name. `config` is the effective configuration, and a new
/// topic gets this many `replicas`.
pub(in crate::api) fn of_broker(config: &Config, replicas: usize) -> Vec<EffectiveConfig> {
    let settings = config.settings.iter().filter(|setting| !is_gone(setting));
    settings
        .map(|setting| {
            let value = setting.shown_value().map(str::to_owned);
            let synonyms = if value.is_some() {
                synonyms(config, setting.key.name)
            } else {
                places(setting).collect()
            };
            EffectiveConfig {
                value,
                synonyms,
                is_sensitive: setting.is_secret(),
                ..of_key(setting.key, source_of(&setting.origin))
            }
            .with_replicas(replicas)
        })
        .collect()
}

/// The `listener.name.NAME.*` keys that clients have set for this broker. Secret values are
/// omitted.
pub(in crate::api) fn of_listeners(configs: &ConfigMap) -> impl Iterator<Item = EffectiveConfig> {
    configs.iter().filter_map(|(name, value)| {
        let general = of_key(ListenerKey::parse(name)?.general, SOURCE_BROKER);
        let own = Synonym {
            name: name.to_string().into(),
            value: (!general.is_sensitive).then(|| value.to_string()),
            source: SOURCE_BROKER,
        };
        Some(EffectiveConfig {
            name: own.name.clone(),
            value: own.value.clone(),
            is_read_only: false,
            synonyms: vec![own],
            ..general
        })
    })
}

/// The keys that clients have set for all brokers.
pub(in crate::api) fn of_all_brokers(configs: &ConfigMap) -> Vec<EffectiveConfig> {
    let set = configs
        .iter()
        .filter_map(|(name, value)| Some((Key::find(name)?, value.to_string())));
    set.map(|(key, value)| EffectiveConfig {
        value: Some(value.clone()),
        synonyms: vec![Synonym {
            name: key.name.into(),
            value: Some(value),
            source: SOURCE_ALL_BROKERS,
        }],
        ..of_key(key, SOURCE_ALL_BROKERS)
    })
    .collect()
}

/// The description of a broker key, without a value.
fn of_key(key: &'static Key, source: i8) -> EffectiveConfig {
    EffectiveConfig {
        name: key.name.into(),
        value: None,
        source,
        is_sensitive: key.kind == Kind::Password,
        is_read_only: key.update == Update::AtStart,
        config_type: type_number(key.kind),
        documentation: key.meaning(),
        synonyms: Vec::new(),
    }
}

/// Whether a key is unset and was removed from Kafka long ago, such as `zookeeper.connect`.
fn is_gone(setting: &Setting) -> bool {
    setting.key.status == Status::Accepted(accepted::REMOVED) && setting.origin == Origin::Default
}

fn source_of(origin: &Origin) -> i8 {
    match origin {
        Origin::Default => SOURCE_DEFAULT,
        Origin::File { .. } | Origin::Override | Origin::Variable(_) | Origin::Provider(_) => {
            SOURCE_FILE
        }
        Origin::AllBrokers => SOURCE_ALL_BROKERS,
        Origin::ThisBroker => SOURCE_BROKER,
    }
}

/// The sources of a broker key's value: dynamic configs, the file or flags, and the default.
fn places(setting: &Setting) -> impl Iterator<Item = Synonym> {
    let name = setting.key.name;
    let written = setting.written().map(move |(origin, value)| Synonym {
        name: name.into(),
        value: value.map(str::to_owned),
        source: source_of(origin),
    });
    let default = setting.default_value().map(|value| Synonym {
        name: name.into(),
        value: Some(value.to_owned()),
        source: SOURCE_DEFAULT,
    });
    written.chain(default)
}

/// Kafka's number for a config type (KIP-569).
const fn type_number(kind: Kind) -> i8 {
    match kind {
        Kind::Boolean => 1,
        Kind::Text | Kind::NamePattern | Kind::Choice(_) => 2,
        Kind::Int(..) | Kind::UnsetOrInt(..) => 3,
        Kind::Short(..) => 4,
        Kind::Long(..) => 5,
        Kind::Double(..) => 6,
        Kind::List | Kind::ChoiceList(_) => 7,
        Kind::Class => 8,
        Kind::Password => 9,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::{path::Path, sync::Arc};

    use super::*;

    fn topic_key(config: &str, overrides: &[(&str, &str)], name: &str) -> EffectiveConfig {
        let config = Config::for_test(Path::new("/data"), config);
        let overrides = overrides
            .iter()
            .map(|(key, value)| (Arc::from(*key), Arc::from(*value)))
            .collect();
        of_topic(&config, "t", &overrides, 1)
            .into_iter()
            .find(|found| found.name == name)
            .unwrap()
    }

    /// The synonyms of a key as (name, value, source).
    fn places(config: &EffectiveConfig) -> Vec<(&str, &str, i8)> {
        let value = |place: &'_ Synonym| place.value.clone().unwrap().leak() as &str;
        config
            .synonyms
            .iter()
            .map(|place| (&*place.name, value(place), place.source))
            .collect()
    }

    #[test]
    fn an_internal_topic_does_not_describe_the_write_caching_that_it_ignores() {
        let config = Config::for_test(Path::new("/data"), "log.write.caching=true");
        for (topic, expected) in [("t", "true"), ("__consumer_offsets", "false")] {
            let all = of_topic(&config, topic, &ConfigMap::default(), 1);
            let found = all.iter().find(|it| it.name == WRITE_CACHING).unwrap();
            assert_eq!(found.value.as_deref(), Some(expected), "{topic}");
        }
    }

    #[test]
    fn a_topic_without_override_has_the_brokers_default() {
        let found = topic_key("", &[], "max.message.bytes");
        assert_eq!(
            (found.value.as_deref(), found.source),
            (Some("1048588"), SOURCE_DEFAULT)
        );
        assert_eq!(
            places(&found),
            [("message.max.bytes", "1048588", SOURCE_DEFAULT)]
        );
        assert_eq!(found.config_type, 3);
        assert!(!found.documentation.is_empty());
    }

    #[test]
    fn an_override_wins_over_the_file_and_the_file_over_the_default() {
        let file = "message.max.bytes=5000";
        let found = topic_key(file, &[], "max.message.bytes");
        assert_eq!(
            (found.value.as_deref(), found.source),
            (Some("5000"), SOURCE_FILE)
        );
        let found = topic_key(file, &[("max.message.bytes", "7000")], "max.message.bytes");
        assert_eq!(
            (found.value.as_deref(), found.source),
            (Some("7000"), SOURCE_TOPIC)
        );
        let expected = [
            ("max.message.bytes", "7000", SOURCE_TOPIC),
            ("message.max.bytes", "5000", SOURCE_FILE),
            ("message.max.bytes", "1048588", SOURCE_DEFAULT),
        ];
        assert_eq!(places(&found), expected);
    }

    #[test]
    fn retention_shows_which_of_its_units_was_written() {
        let found = topic_key("log.retention.minutes=2", &[], "retention.ms");
        assert_eq!(
            (found.value.as_deref(), found.source),
            (Some("120000"), SOURCE_FILE)
        );
        let expected = [
            ("log.retention.minutes", "2", SOURCE_FILE),
            ("log.retention.hours", "168", SOURCE_DEFAULT),
        ];
        assert_eq!(places(&found), expected);
        assert_eq!(
            topic_key("", &[], "retention.ms").value.as_deref(),
            Some("604800000")
        );
    }

    #[test]
    fn a_value_of_a_provider_is_hidden_for_the_broker_and_its_topics() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("minutes"), "4711").unwrap();
        let file = format!(
            "config.providers=d\nconfig.providers.d.class=DirectoryConfigProvider\n\
             log.retention.minutes=${{d:{}:minutes}}",
            folder.path().display()
        );
        let found = topic_key(&file, &[], "retention.ms");
        assert_eq!((found.value, found.is_sensitive), (None, true));
        let all = of_broker(&Config::for_test(Path::new("/data"), &file), 1);
        assert!(!format!("{all:?}").contains("4711"));
        let own = topic_key(&file, &[("retention.ms", "5")], "retention.ms");
        assert_eq!(own.value.as_deref(), Some("5"));
    }

    #[test]
    fn a_broker_shows_every_key_and_no_secret() {
        let config = Config::for_test(Path::new("/data"), "num.partitions=3");
        let found = of_broker(&config, 1);
        let partitions = found
            .iter()
            .find(|found| found.name == "num.partitions")
            .unwrap();
        assert_eq!(
            (partitions.value.as_deref(), partitions.source),
            (Some("3"), SOURCE_FILE)
        );
        let of_kind = |number| {
            found
                .iter()
                .filter(move |found| found.config_type == number)
        };
        assert!(of_kind(9).all(|secret| secret.is_sensitive && secret.value.is_none()));
        assert!(100 < found.len());
        assert!(found.iter().all(|found| found.name != "zookeeper.connect"));
    }
}
