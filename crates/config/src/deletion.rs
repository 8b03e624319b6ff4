//! The keys that decide when the controller deletes from the bucket.
//!
//! Their dynamic values are read from the image that a deletion is based on, so they never lag.

use std::time::Duration;

use odradek_metadata::{
    ConfigResource, MetadataImage,
    decide::tier::configs::{BACKUP_RETENTION, DELETE_DELAY, DELETE_PAUSED, RESTORE_HOLD},
    tier_records::FileConfig,
};

use crate::Config;

/// The lowest value of `tier.delete.delay.ms`.
const DELAY_MS_MIN: i64 = 100;

/// Stands for no limit, and overflows no calculation.
const FOREVER_MS: i64 = 1000 * 365 * 86_400_000;

/// The keys by which the active controller works on the bucket, and that brokers show or use too.
const OF_CONTROLLER: [&str; 6] = [
    BACKUP_RETENTION,
    DELETE_DELAY,
    DELETE_PAUSED,
    RESTORE_HOLD,
    "tier.backup.enable",
    "tier.backup.interval.ms",
];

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

fn published(image: &MetadataImage) -> Option<&[FileConfig]> {
    Some(&*image.tier.bucket()?.controller_configs).filter(|it| !it.is_empty())
}

/// The default of `tier.delete.delay.ms`, if the cluster has its own.
fn default_delay_ms(image: &MetadataImage) -> Option<i64> {
    Some(image.tier.bucket()?.default_delay_ms).filter(|it| 0 < *it)
}

impl Config {
    /// The values for the cluster with this image. `self` is the configuration from the start.
    pub fn deletion(&self, image: &MetadataImage) -> Deletion {
        self.deletion_by(&self.controller_configs(), image)
    }

    /// Like [`deletion`](Self::deletion), but with the file of the active controller, which is the
    /// one that deletes.
    pub fn deletion_in_force(&self, image: &MetadataImage) -> Deletion {
        published(image).map_or_else(|| self.deletion(image), |it| self.deletion_by(it, image))
    }

    /// The values of this node that would count if it were the active controller.
    pub fn controller_configs(&self) -> Vec<FileConfig> {
        let of = |name: &str| {
            // The cluster has its own default for the delay.
            let text = self
                .settings
                .text(name)
                .filter(|_| name != DELETE_DELAY || self.settings.is_written(name));
            FileConfig {
                name: name.to_owned(),
                value: text.unwrap_or_default().trim().to_lowercase(),
            }
        };
        OF_CONTROLLER.map(of).into()
    }

    /// A sentence about the first key in which the active controller's file differs from this one,
    /// unless a dynamic value replaces both.
    pub fn controller_mismatch(&self, image: &MetadataImage) -> Option<String> {
        let dynamic = image.configs.of(&ConfigResource::all_brokers());
        let theirs = published(image)?;
        let is_delay_equal = self.deletion(image).delay == self.deletion_in_force(image).delay;
        let shown = |value: &str| {
            if value.is_empty() {
                "not set".to_owned()
            } else {
                value.to_owned()
            }
        };
        self.controller_configs()
            .into_iter()
            .find_map(|FileConfig { name, value }| {
                let other = &theirs.iter().find(|it| it.name == name)?.value;
                let is_moot = dynamic.contains_key(&*name)
                    || is_delay_equal && [BACKUP_RETENTION, DELETE_DELAY].contains(&&*name);
                (*other != value && !is_moot).then(|| {
let value = shown(&value);
let other = shown(other);
format!(
"{name} is {value} on this node, but {other} on the active controller. Set the \
                     same value on all nodes"
)
})
            })
    }

    fn deletion_by(&self, file: &[FileConfig], image: &MetadataImage) -> Deletion {
        let dynamic = image.configs.of(&ConfigResource::all_brokers());
        let text = |key: &str| {
            let in_file = || Some(&*file.iter().find(|it| it.name == key)?.value);
            dynamic.get(key).map(|it| &**it).or_else(in_file)
        };
        let set = |key: &str| text(key)?.parse::<i64>().ok();
        let delay_ms = set(BACKUP_RETENTION)
            .map(|it| if it == -1 { FOREVER_MS } else { it })
            .filter(|it| 0 <= *it)
            .or_else(|| set(DELETE_DELAY))
            .or_else(|| default_delay_ms(image))
            .unwrap_or_else(|| self.settings.number(DELETE_DELAY));
        Deletion {
            delay: Duration::from_millis(delay_ms.max(DELAY_MS_MIN) as u64),
            is_paused: text(DELETE_PAUSED) == Some("true"),
            hold_ms: set(RESTORE_HOLD).unwrap_or_else(|| self.settings.number(RESTORE_HOLD)),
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
            let file = format!("tier.url=file:///bucket\n{file}");
            let deletion = Config::for_test(Path::new("/data"), &file).deletion(&image.unwrap());
            assert_eq!(deletion.delay.as_secs(), seconds, "{file}");
        }
    }
}
