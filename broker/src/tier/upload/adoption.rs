//! Checks a backup copy before it becomes the history of a topic that is tiered from now on.
//!
//! Replicas then delete their records. So the objects must exist, and must be equal to the log.

use odradek_tier::{
    audit::Audit,
    plan::{change::Change, upload},
};

use super::snapshot;
use crate::tier::{Tier, led::Led, problems::TierError};

/// The network can spoil one answer, so two audits must show a loss.
const AUDITS_MAX: usize = 2;

/// Returns `enable`, or the change that drops a copy that is unfit. It is then uploaded again.
pub(super) async fn check(tier: &Tier, led: &Led, enable: Change) -> Result<Change, TierError> {
    let pointer = &*led.pointer;
    let partition = &led.partition;
    if pointer.manifest.is_none() || pointer.end <= pointer.tiered_end {
        return Ok(enable);
    }
    // The copy of a compacted log may have values that the log has lost.
    if partition.tier().was_compacted() && !pointer.rules_log_start() {
        return drop_copy(led);
    }
    tier.new_id(0, 0)?;
    // A history is never given up. Eviction finds its losses, and a repair follows.
    if pointer.rules_log_start() {
        return Ok(enable);
    }
    for _ in 0..AUDITS_MAX {
        if Audit::of(tier.bucket()?, pointer, None).await?.is_clean() {
            return Ok(enable);
        }
        tier.check_place().await?;
    }
    drop_copy(led)
}

/// A damaged log waits for its repair, which may need the copy.
fn drop_copy(led: &Led) -> Result<Change, TierError> {
    let log = snapshot::log(&led.partition);
    let sound_end = led.partition.sound_end();
    upload::drop_unfit_copy(led, &log, sound_end).ok_or(TierError::Outdated)
}
