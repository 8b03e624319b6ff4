//! The `tier.*` keys: the bucket, the backup and a restore.

use std::time::Duration;

use odradek_protocol::uuid_text;
use odradek_tier::{
    restore_points::parse_time,
    settings::{SettingError, StoreSettings, URL},
};
use uuid::Uuid;

use crate::{problem::Problem, settings::Settings, surroundings::Surroundings};

const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";
const CLUSTER_ID: &str = "tier.restore.cluster.id";
const REHEARSAL: &str = "tier.restore.rehearsal";
const CHECKPOINT: &str = "tier.restore.checkpoint";
const TIME: &str = "tier.restore.time";
const ABANDON: &str = "tier.abandon.claim";

/// See the module's documentation.
#[derive(Debug, Clone)]
pub struct TierConfig {
    /// The store; `None` without `tier.url`.
    pub store: Option<StoreSettings>,
    /// `tier.backup.enable`.
    pub is_backup_enabled: bool,
    /// `tier.backup.interval.ms`.
    pub interval: Duration,
    /// `tier.backup.fold.ms`.
    pub fold_after: Duration,
    /// `tier.upload.pause.intervals`.
    pub upload_pause_intervals: u32,
    /// `tier.cache.bytes`.
    pub cache_bytes: u64,
    /// The restore that a new cluster makes.
    pub restore: Option<RestoreConfig>,
    /// `tier.abandon.claim`.
    pub abandoned_claim: Option<Uuid>,
}

/// The `tier.restore.*` keys.
#[derive(Debug, Clone)]
pub struct RestoreConfig {
    /// `tier.restore.cluster.id`.
    pub cluster_id: String,
    /// `tier.restore.rehearsal`.
    pub is_rehearsal: bool,
    /// `tier.restore.force`.
    pub is_forced: bool,
    /// `tier.restore.checkpoint`.
    pub checkpoint: Option<i64>,
    /// `tier.restore.time`, in milliseconds since 1970.
    pub time_ms: Option<i64>,
    /// `tier.restore.brokers`.
    pub brokers: Option<usize>,
}

impl TierConfig {
    pub(super) fn read(
        settings: &Settings,
        surroundings: &Surroundings,
        problems: &mut Vec<Problem>,
    ) -> Self {
        let key = |name: &str| settings.text(name).map(str::to_owned);
        let variable = |name: &str| surroundings.variable(name).map(str::to_owned);
        let store = StoreSettings::read(&key, &variable);
        let store = store.map_err(|error| problems.push(problem(settings, error)));
        problems.extend(contradictions(settings));
        let restore = settings.text(CLUSTER_ID).map(|cluster_id| RestoreConfig {
            cluster_id: cluster_id.trim().to_owned(),
            is_rehearsal: settings.boolean(REHEARSAL),
            is_forced: settings.boolean("tier.restore.force"),
            checkpoint: settings.optional_number(CHECKPOINT),
            time_ms: settings.text(TIME).and_then(|it| parse_time(it).ok()),
            brokers: settings.optional_number("tier.restore.brokers"),
        });
        Self {
            store: store.unwrap_or_default(),
            is_backup_enabled: settings.boolean("tier.backup.enable"),
            interval: settings.milliseconds("tier.backup.interval.ms"),
            fold_after: settings.milliseconds("tier.backup.fold.ms"),
            upload_pause_intervals: settings.number("tier.upload.pause.intervals"),
            cache_bytes: settings.number("tier.cache.bytes"),
            restore,
            abandoned_claim: settings
                .text(ABANDON)
                .and_then(|it| uuid_text::decode(it.trim())),
        }
    }
}

/// A setting of the store as a problem of the configuration.
pub fn problem(settings: &Settings, error: SettingError) -> Problem {
    settings.problem(error.key, error.what, error.remedy)
}

fn contradictions(settings: &Settings) -> impl Iterator<Item = Problem> {
    let is_set = |key| settings.text(key).is_some();
    let has_url = is_set(URL);
    let is_enabled = settings.boolean(SYSTEM_ENABLE);
    let is_rehearsal = settings.boolean(REHEARSAL);
    let is_claim = |text: &str| uuid_text::decode(text.trim()).is_some();
    let rules = [
        (
            is_enabled && !has_url,
            SYSTEM_ENABLE,
            "tiered storage needs a bucket, and Java plugins cannot run here",
            "set tier.url, or remove the line",
        ),
        (
            has_url && !is_enabled && settings.is_written(SYSTEM_ENABLE),
            SYSTEM_ENABLE,
            "the value is false, but tier.url is set",
            "remove the line; only topics with remote.storage.enable=true are tiered",
        ),
        (
            is_set(CLUSTER_ID) && !has_url,
            CLUSTER_ID,
            "a restore needs a bucket",
            "set tier.url",
        ),
        (
            is_set(CLUSTER_ID)
                && crate::roles::is_controller_only(settings)
                && !is_set("tier.restore.brokers"),
            CLUSTER_ID,
            "a controller-only node cannot know how many brokers the restore must wait for",
            "set tier.restore.brokers",
        ),
        (
            is_rehearsal && !is_set(CLUSTER_ID),
            REHEARSAL,
            "a test restore needs the id of the original cluster",
            "set tier.restore.cluster.id; `odradek backup list` shows the id",
        ),
        (
            (is_set(CHECKPOINT) || is_set(TIME)) && !is_set(CLUSTER_ID),
            if is_set(TIME) { TIME } else { CHECKPOINT },
            "a restore needs the id of the original cluster",
            "set tier.restore.cluster.id; `odradek backup list` shows the id",
        ),
        (
            is_set(CHECKPOINT) && is_set(TIME),
            TIME,
            "tier.restore.checkpoint chooses the restore point too",
            "remove one of the two lines",
        ),
        (
            settings
                .text(TIME)
                .is_some_and(|it| parse_time(it).is_err()),
            TIME,
            "this is not a time in RFC 3339",
            "write it like 2026-03-01T14:30:00Z or 2026-03-01T15:30:00+01:00",
        ),
        (
            settings.text(ABANDON).is_some_and(|it| !is_claim(it)),
            ABANDON,
            "this is not the id of a claim",
            "copy the id from the broker's status",
        ),
    ];
    let broken = rules.into_iter().filter(|(is_broken, ..)| *is_broken);
    broken.map(|(_, key, what, remedy)| settings.problem(key, what.to_owned(), remedy))
}
