//! The values of a topic that policies limit. Each is the first of: the topic's own config, the
//! dynamic default of one broker, that of all brokers, the controller's file.

use std::sync::Arc;

use odradek_protocol::BrokerId;

use crate::{
    decide::tier::configs::is_tiered,
    image::{ConfigMap, ConfigResource, ConfigsImage},
    redundancy::MinInSync,
};

/// The topic keys that policies depend on, each with the broker key of its default.
pub const INHERITED_KEYS: [(&str, &str); 3] = [
    ("min.insync.replicas", "min.insync.replicas"),
    ("retention.ms", "log.retention.ms"),
    ("cleanup.policy", "log.cleanup.policy"),
];

/// The retention of records that never expire.
pub(super) const FOREVER: i64 = i64::MAX;

#[derive(Debug, Clone, Copy)]
pub(super) struct Values {
    pub(super) min_in_sync: i64,
    /// 0 for a topic that is only compacted: it has no retention that could be limited.
    pub(super) retention_ms: i64,
}

/// The defaults, by topic key.
#[derive(Debug, PartialEq)]
pub(super) struct Defaults(ConfigMap);

impl Defaults {
    /// The defaults on `broker`, or with `None` on a broker that has none of its own.
    pub(super) fn of(file: &ConfigMap, configs: &ConfigsImage, broker: Option<BrokerId>) -> Self {
        let of_all = configs.of(&ConfigResource::all_brokers());
        let own = broker.map_or_else(ConfigMap::new, |id| configs.of(&ConfigResource::broker(id)));
        let mut defaults = ConfigMap::new();
        for (topic_key, key) in INHERITED_KEYS {
            if let Some(value) = [&own, &of_all, file].into_iter().find_map(|it| it.get(key)) {
                defaults.insert(Arc::from(topic_key), Arc::clone(value));
            }
        }
        Self(defaults)
    }

    /// The values of a topic with the configs `own`, and this replication factor.
    pub(super) fn values(&self, own: &ConfigMap, replicas: usize) -> Values {
        let [min_in_sync, retention, cleanup] = INHERITED_KEYS.map(|(key, _)| {
            let value = own.get(key).or_else(|| self.0.get(key));
            value.map_or("", |it| &**it)
        });
        let retention_ms = if cleanup.contains("delete") {
            let ms = retention.parse::<i64>().ok();
            ms.filter(|it| 0 <= *it).unwrap_or(FOREVER)
        } else if cleanup.contains("compact") && !is_tiered(own) {
            0
        } else {
            // Nothing cleans this log. A tiered topic ignores a default of `compact`.
            FOREVER
        };
        let min_in_sync = MinInSync::from(min_in_sync.parse().ok()).with_replicas(replicas);
        Values {
            min_in_sync: i64::try_from(min_in_sync).unwrap_or(i64::MAX),
            retention_ms,
        }
    }
}
