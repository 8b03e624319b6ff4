//! The keys that decide when the controller deletes from the bucket.
//!
//! Their dynamic values are read from the image that a deletion is based on, so they never lag.

use std::time::Duration;

use odradek_metadata::{
    ConfigResource, MetadataImage,
    decide::tier::configs::{BACKUP_RETENTION, DELETE_DELAY, DELETE_PAUSED, RESTORE_HOLD},
};

use crate::Config;

/// The lowest value of `tier.delete.delay.ms`.
const DELAY_MS_MIN: i64 = 100;

/// Stands for no limit, and overflows no calculation.
const FOREVER_MS: i64 = 1000 * 365 * 86_400_000;

/// The values in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deletion {
    /// How long restore points stay.
    pub delay: Duration,
    /// `tier.delete.paused`.
    pub is_paused: bool,
    /// `tier.restore.hold.ms`.
    pub hold_ms: i64,
}

/// The default of `tier.delete.delay.ms`, if the cluster has its own.
fn default_delay_ms(image: &MetadataImage) -> Option<i64> {
    Some(image.tier.bucket()?.default_delay_ms).filter(|it| 0 < *it)
}

impl Config {
    /// The values for the cluster with this image. `self` is the configuration from the start.
    pub fn deletion(&self, image: &MetadataImage) -> Deletion {
        let (dynamic, file) = (
            image.configs.of(&ConfigResource::all_brokers()),
            &self.settings,
        );
        let set = |key: &str| {
            let value = dynamic.get(key).and_then(|it| it.parse::<i64>().ok());
            value.or_else(|| file.is_written(key).then(|| file.number(key)))
        };
        let delay_ms = set(BACKUP_RETENTION)
            .map(|it| if it == -1 { FOREVER_MS } else { it })
            .filter(|it| 0 <= *it)
            .or_else(|| set(DELETE_DELAY))
            .or_else(|| default_delay_ms(image))
            .unwrap_or_else(|| file.number(DELETE_DELAY));
        let paused = dynamic.get(DELETE_PAUSED);
        Deletion {
            delay: Duration::from_millis(delay_ms.max(DELAY_MS_MIN) as u64),
            is_paused: paused.map_or_else(|| file.boolean(DELETE_PAUSED), |it| &**it == "true"),
            hold_ms: set(RESTORE_HOLD).unwrap_or_else(|| file.number(RESTORE_HOLD)),
        }
    }

    /// This configuration with the defaults that depend on the cluster, for DescribeConfigs.
    #[must_use]
    pub fn with_defaults_of(mut self, image: &MetadataImage) -> Self {
        if let Some(delay_ms) = default_delay_ms(image) {
            self.settings.set_default(DELETE_DELAY, delay_ms as usize);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::path::Path;

    use odradek_metadata::{EntryId, tier_records::BucketRecord};

    use super::*;

    #[test]
    fn only_a_new_cluster_without_a_setting_keeps_a_day() {
        for (default_delay_ms, file, seconds) in [
            (0, "", 3600),
            (86_400_000, "", 86_400),
            (86_400_000, "tier.delete.delay.ms=3600000", 3600),
            (0, "tier.backup.retention.ms=-1", 31_536_000_000),
            (
                0,
                "tier.delete.delay.ms=1000\ntier.backup.retention.ms=-2",
                1,
            ),
            (
                0,
                "tier.delete.delay.ms=1000\ntier.backup.retention.ms=5000",
                5,
            ),
        ] {
            let claim = BucketRecord {
                default_delay_ms,
                ..Default::default()
            };
            let image =
                MetadataImage::default().after_entry(EntryId::default(), vec![claim.into()]);
            let deletion = Config::for_test(Path::new("/data"), file).deletion(&image.unwrap());
            assert_eq!(deletion.delay.as_secs(), seconds, "{file}");
        }
    }
}
