//! The rules for the keys about the bucket that depend on the state of the cluster.

use odradek_protocol::ErrorCode;

use crate::{
    decide::Refusal,
    image::{ConfigMap, ConfigResource, MetadataImage, Phase},
    topic_name,
};

const ENABLE: &str = "remote.storage.enable";
const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";

/// How long restore points stay.
pub const BACKUP_RETENTION: &str = "tier.backup.retention.ms";
/// The same, while [`BACKUP_RETENTION`] is unset.
pub const DELETE_DELAY: &str = "tier.delete.delay.ms";
/// Whether nothing is deleted from the bucket.
pub const DELETE_PAUSED: &str = "tier.delete.paused";
/// How long a hold lasts.
pub const RESTORE_HOLD: &str = "tier.restore.hold.ms";

pub(super) const DELETION_KEYS: [&str; 4] =
    [BACKUP_RETENTION, DELETE_DELAY, DELETE_PAUSED, RESTORE_HOLD];

/// Checks the configuration that one broker or all are going to have. A key about deletion must
/// bind whichever broker becomes the controller.
pub(in crate::decide) fn check_brokers(
    image: &MetadataImage,
    resource: &ConfigResource,
    after: &ConfigMap,
) -> Result<(), Refusal> {
    let before = image.configs.of(resource);
    let is_new = |key: &&str| after.contains_key(*key) && before.get(*key) != after.get(*key);
    let Some(key) = DELETION_KEYS.into_iter().find(is_new) else {
        return Ok(());
    };
    if resource.name.is_empty() {
        return Ok(());
    }
    let message = format!("{key} can be set only for all brokers: use --entity-default.");
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

/// Checks the configuration that the topic `name` is going to have. The topic may be new.
pub(in crate::decide) fn check(
    image: &MetadataImage,
    name: &str,
    after: &ConfigMap,
) -> Result<(), Refusal> {
    let compacts = |configs: &ConfigMap| {
        let policy = configs.get("cleanup.policy");
        policy.is_some_and(|it| it.contains("compact"))
    };
    if image.tier.phase() == Some(Phase::Restoring) {
        // The backup may have a topic with this name.
        let message = "The cluster restores a backup. Try again when its brokers are ready.";
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    let before = image.configs.of_topic(name);
    let was_tiered = is_set(&before, ENABLE);
    let is_tiered = is_set(after, ENABLE);
    let message = if is_tiered && (compacts(after) || topic_name::is_internal(name)) {
        format!("{ENABLE} is not possible for a compacted or internal topic.")
    } else if is_tiered && image.tier.bucket().is_none() {
        format!("{ENABLE} needs a bucket. Set tier.url on all brokers.")
    } else if was_tiered && !is_tiered && !is_set(after, DELETE_ON_DISABLE) {
        format!(
            "Turning {ENABLE} off deletes the records that are only in the bucket. To allow that, \
             also set {DELETE_ON_DISABLE}=true. To keep them and only stop the uploads, set \
             remote.log.copy.disable=true."
        )
    } else if compacts(after) && !compacts(&before) && has_history(image, name) {
        "The topic cannot be compacted yet: some replicas lack records that were tiered. Wait \
         until the retention has deleted these records, or use kafka-delete-records.sh."
            .to_owned()
    } else {
        return Ok(());
    };
    Err(Refusal::new(ErrorCode::InvalidConfig, message))
}

/// Whether a topic with these keys wants tiering.
pub(in crate::decide) fn is_tiered(configs: &ConfigMap) -> bool {
    is_set(configs, ENABLE)
}

fn is_set(configs: &ConfigMap, key: &str) -> bool {
    configs.get(key).is_some_and(|it| &**it == "true")
}

fn has_history(image: &MetadataImage, name: &str) -> bool {
    image.topic(name).is_some_and(|topic| {
        let mut partitions = 0..topic.partitions.len() as i32;
        partitions.any(|index| {
            let pointer = image.tier.pointer(topic.id, index);
            pointer.is_some_and(|it| it.owns_log_start())
        })
    })
}
