//! Computes the config changes that make a mirror topic match its topic in the source cluster. The
//! source's values overwrite local ones, except for tiered storage.

use crate::{ConfigRule, config_rule, redpanda_tiering};
use odradek_config::topic::{self, IS_TIERED, TopicDefaults};
use odradek_metadata::{ConfigMap, mirror::ConfigValue};
use odradek_protocol::messages::describe_configs::DescribeConfigsResourceResult;

/// Kafka's `DYNAMIC_TOPIC_CONFIG`.
pub const SET_ON_TOPIC: i8 = 1;

/// These keys depend on our disks, so a value that is set here stays.
pub const TIER_KEYS: [&str; 3] = [IS_TIERED, "local.retention.bytes", "local.retention.ms"];

/// The result of [`compare`].
#[derive(Debug, Default)]
pub struct Difference {
    pub changes: Vec<ConfigValue>,
    /// The source's configs that Odradek rejects, as `key=value`.
    pub unsupported: Vec<String>,
}

/// `source` is from DescribeConfigs, and `here` has the configs that are set on the mirror topic.
pub fn compare(
    source: &[DescribeConfigsResourceResult],
    here: &ConfigMap,
    defaults: &TopicDefaults,
) -> Difference {
    let mut difference = Difference::default();
    let tiering = redpanda_tiering(|key| source.iter().find(|it| it.name == key)?.value.as_deref());
    let tiering = tiering
        .into_iter()
        .map(|(key, value)| DescribeConfigsResourceResult {
            name: key.to_owned(),
            value: Some(value),
            config_source: SET_ON_TOPIC,
            ..Default::default()
        });
    let tiering: Vec<_> = tiering.collect();
    let others = source
        .iter()
        .filter(|it| tiering.iter().all(|own| own.name != it.name));
    for config in others.chain(&tiering) {
        let (key, Some(value)) = (config.name.as_str(), &config.value) else {
            continue;
        };
        let current = here.get(key).map(|it| &**it);
        let is_ours = TIER_KEYS.contains(&key) && current.is_some_and(|it| fits(key, it, source));
        if is_ours || config_rule(key, true) == ConfigRule::Skip {
            continue;
        }
        let wanted = match config_rule(key, config.config_source == SET_ON_TOPIC) {
            // Somebody has set the source's default here, so that the copy behaves alike.
            ConfigRule::Skip if current == Some(value.as_str()) => continue,
            ConfigRule::Skip => None,
            ConfigRule::CopyIfDifferent if defaults.get(key) == Some(value.as_str()) => None,
            _ => {
                let Ok(value) = topic::check(key, value) else {
                    difference.unsupported.push(format!("{key}={value}"));
                    continue;
                };
                Some(value)
            }
        };
        if wanted.as_deref() != current {
            difference.changes.push(ConfigValue {
                key: key.to_owned(),
                value: wanted,
            });
        }
    }
    difference
}

/// False for a local retention above the source's total one, which the controller would refuse.
fn fits(key: &str, value: &str, source: &[DescribeConfigsResourceResult]) -> bool {
    let total = key.strip_prefix("local.").and_then(|key| {
        let config = source.iter().find(|it| it.name == key)?;
        config.value.as_deref()?.parse::<i64>().ok()
    });
    let fits_into = |total| value.parse::<i64>().is_ok_and(|it| it != -1 && it <= total);
    total.filter(|it| 0 <= *it).is_none_or(fits_into)
}
