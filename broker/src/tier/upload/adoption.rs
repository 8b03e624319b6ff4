//! Runs when `remote.storage.enable` is turned on for a partition that already has a backup. Checks
//! whether its backup objects can be *adopted* as remote segments, without a second upload.
//!
//! Replicas will then delete their local copies. So the objects must exist, and must match the log.

use odradek_tier::{
    audit::Audit,
    plan::{change::Change, upload},
};

use super::snapshot;
use crate::tier::{Tier, led::Led, problems::TierError};

/// One response can be corrupt, so two audits must show a loss.
const AUDITS_MAX: usize = 2;

/// Returns `enable`, or else the change that drops an unusable backup, which is then uploaded
/// again.
pub(super) async fn check(tier: &Tier, led: &Led, enable: Change) -> Result<Change, TierError> {
    let pointer = &*led.pointer;
    let partition = &led.partition;
    if pointer.manifest.is_none() || pointer.end <= pointer.tiered_end {
        return Ok(enable);
    }
    // The backup of a compacted log may have values that compaction has since removed.
    if partition.tier().was_compacted() && !pointer.owns_log_start() {
        return drop_copy(led);
    }
    tier.new_id(0, 0)?;
    // Remote segments are never dropped. Local retention finds lost ones, and a repair follows.
    if pointer.owns_log_start() {
        return Ok(enable);
    }
    for _ in 0..AUDITS_MAX {
        if Audit::of(tier.bucket()?, pointer, None).await?.is_clean() {
            return Ok(enable);
        }
        tier.check_prefix().await?;
    }
    drop_copy(led)
}

/// Fails for a corrupt log, whose repair may need the backup.
fn drop_copy(led: &Led) -> Result<Change, TierError> {
    let log = snapshot::log(&led.partition);
    let sound_end = led.partition.sound_end();
    upload::drop_unfit_copy(led, &log, sound_end).ok_or(TierError::Outdated)
}
