//! The topic keys that Odradek's brokers accept, although they have no effect or a hidden cost.
//!
//! Kafka's protocol has no place for a warning, so the tools know these keys themselves.

use odradek_admin_api::zones::BACKUP_BUCKET_WARNING;
use odradek_client::{
    Admin,
    admin::configs::{ConfigDetail, ConfigResource, is_ignored_topic_config},
};

/// A warning, if this key and value of a topic have no effect.
pub(crate) fn warning(key: &str, value: &str) -> Option<String> {
    is_ignored_topic_config(key, value)
        .then(|| format!("WARNING: {key} has no effect on Odradek's brokers."))
}

/// A warning, if this key and value send records through the bucket of the backup. A user who may
/// not read the brokers' configs gets none.
pub(crate) async fn relay_warning(admin: &Admin, key: &str, value: &str) -> Option<String> {
    let is_path = ["replication.path", "default.replication.path"].contains(&key);
    if !is_path || !value.eq_ignore_ascii_case("bucket") {
        return None;
    }
    let id = *admin.describe_cluster().await.ok()?.brokers.keys().next()?;
    let broker = [ConfigResource::Broker(id)];
    let described = admin.describe_configs(&broker, ConfigDetail::default());
    let configs = described.await.into_values().next()?.ok()?;
    let has = |key| {
        let mut values = configs.iter().filter(|it| it.name == key);
        values.any(|it| it.value.as_deref().is_some_and(|it| !it.is_empty()))
    };
    (has("tier.url") && !has("tier.relay.url"))
        .then(|| format!("WARNING: {BACKUP_BUCKET_WARNING}."))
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
