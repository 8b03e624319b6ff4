//! The topic keys that Odradek's brokers accept and ignore. Pure.
//!
//! Kafka's protocol has no place for a warning, so the tools know these keys themselves.

use odradek_client::admin::configs::is_ignored_topic_config;

/// A warning, if this key and value of a topic have no effect.
pub(crate) fn warning(key: &str, value: &str) -> Option<String> {
    is_ignored_topic_config(key, value)
        .then(|| format!("WARNING: {key} has no effect on Odradek's brokers."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_are_those_that_the_broker_documents() {
        let page = include_str!("../../../docs/reference/configuration.md");
        let rows = page.lines().filter(|row| row.ends_with("; no effect |"));
        let keys: Vec<_> = rows.filter_map(|row| row.split('`').nth(1)).collect();
        assert_eq!(keys, ["compression.lz4.level", "preallocate"]);
        assert!(keys.iter().all(|key| warning(key, "1").is_some()));
    }

    #[test]
    fn only_a_value_that_asks_for_something_warns() {
        assert!(warning("preallocate", "true").is_some());
        assert_eq!(warning("preallocate", "FALSE"), None);
        assert_eq!(warning("retention.ms", "5"), None);
        assert_eq!(warning("remote.storage.enable", "true"), None);
    }
}
