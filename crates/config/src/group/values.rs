//! The typed configuration of one group: its own values, or else the broker's.

use std::{sync::Arc, time::Duration};

use odradek_metadata::{ConfigMap, ConfigResource, MetadataImage};

use super::{
    keys::{self, GroupKey},
    offset_reset::OffsetReset,
};
use crate::{Config, settings::Settings};

/// The configuration of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupConfig {
    /// The times that apply if it is a consumer group.
    pub consumer: Timing,
    /// The times that apply if it is a share group.
    pub share: Timing,
    /// How a share group gets its records.
    pub queue: QueueConfig,
}

/// The times of a group's membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// `*.heartbeat.interval.ms`; always shorter than the session timeout.
    pub heartbeat_interval: Duration,
    /// `*.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `*.assignment.interval.ms`.
    pub assignment_interval: Duration,
}

/// How a share group gets its records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueConfig {
    /// `share.record.lock.duration.ms`.
    pub lock_duration: Duration,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i16,
    /// `share.partition.max.record.locks`.
    pub record_locks_max: usize,
    /// `share.auto.offset.reset`.
    pub offset_reset: OffsetReset,
    /// `share.isolation.level`.
    pub read_committed: bool,
    /// `share.renew.acknowledge.enable`.
    pub may_renew: bool,
    /// `share.retry.backoff.ms`; zero if retries do not wait.
    pub retry_backoff: Duration,
    /// `share.retry.backoff.max.ms`; never less than `retry_backoff`.
    pub retry_backoff_max: Duration,
    /// `share.delivery.delay.ms`.
    pub delivery_delay: Duration,
    /// `errors.deadletterqueue.topic.name`; always `None` below `share.version` 2.
    pub dead_letter_topic: Option<Arc<str>>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub dead_letter_copies_record: bool,
}

impl GroupConfig {
    /// The current configuration of `group`. The group need not exist.
    pub fn of(config: &Config, image: &MetadataImage, group: &str) -> Self {
        let overrides = image.configs.of(&ConfigResource::group(group));
        if overrides.is_empty() {
            return config.group_defaults.clone();
        }
        let mut found = Self::read(&config.settings, &overrides);
        if !image.has_dead_letters() {
            found.queue.dead_letter_topic = None;
        }
        found
    }

    pub(crate) fn defaults(settings: &Settings) -> Self {
        Self::read(settings, &ConfigMap::new())
    }

    fn read(settings: &Settings, overrides: &ConfigMap) -> Self {
        let number = |key: &GroupKey| key.number(settings, overrides);
        let time = |key: &GroupKey| Duration::from_millis(number(key).into());
        let text = |key: &GroupKey| {
            overrides
                .get(key.name)
                .map_or_else(|| key.default(settings), |it| &**it)
        };
        let retry_backoff = time(&keys::BACKOFF);
        let dead_letter_topic = overrides.get(keys::DEAD_LETTER_TOPIC.name);
        Self {
            consumer: Timing::new(
                time(&keys::CONSUMER_HEARTBEAT),
                time(&keys::CONSUMER_SESSION),
                time(&keys::CONSUMER_ASSIGNMENT),
            ),
            share: Timing::new(
                time(&keys::SHARE_HEARTBEAT),
                time(&keys::SHARE_SESSION),
                time(&keys::SHARE_ASSIGNMENT),
            ),
            queue: QueueConfig {
                lock_duration: time(&keys::LOCK_DURATION),
                delivery_count_limit: number(&keys::DELIVERY_COUNT).try_into().unwrap_or(i16::MAX),
                record_locks_max: number(&keys::RECORD_LOCKS) as usize,
                offset_reset: OffsetReset::parse(text(&keys::OFFSET_RESET))
                    .unwrap_or(OffsetReset::Latest),
                read_committed: text(&keys::ISOLATION) == "read_committed",
                may_renew: text(&keys::RENEW) == "true",
                retry_backoff,
                retry_backoff_max: time(&keys::BACKOFF_MAX).max(retry_backoff),
                delivery_delay: time(&keys::DELAY),
                dead_letter_topic: dead_letter_topic.filter(|it| !it.is_empty()).cloned(),
                dead_letter_copies_record: text(&keys::DEAD_LETTER_COPY) == "true",
            },
        }
    }
}

impl Timing {
    fn new(heartbeat: Duration, session_timeout: Duration, assignment_interval: Duration) -> Self {
        Self {
            heartbeat_interval: if heartbeat < session_timeout {
                heartbeat
            } else {
                session_timeout / 3
            },
            session_timeout,
            assignment_interval,
        }
    }
}
