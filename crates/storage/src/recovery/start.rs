//! Tells lost first segment files from deleted ones.
//!
//! After a crash the log start in the checkpoint may be old. But each deletion also shortens the
//! leader epochs, and until then its `.deleted` files are the evidence.

use super::swaps::end_of;
use crate::{
    context::LogContext,
    error::IoError,
    leader_epoch::LeaderEpochCache,
    log_dir::PreviousStop,
    open_options::OpenOptions,
    segment::{DELETED_SUFFIX, LOG_SUFFIX, base_offset_in, segment_path},
};

/// Shortens the epochs after an interrupted deletion. Call this before leftover files are removed.
pub(super) fn finish_retention(
    context: &LogContext,
    options: &OpenOptions,
    epochs: &mut LeaderEpochCache,
) -> Result<(), IoError> {
    let is_clean = options.previous_stop == PreviousStop::Clean;
    let Some(known_from) = epochs
        .entries()
        .first()
        .map(|it| it.start_offset)
        .filter(|_| !is_clean)
    else {
        return Ok(());
    };
    let disk = context.disk().as_ref();
    let dir = &options.dir;
    let entries = disk.list(dir).map_err(IoError::on("list", dir))?;
    let suffix = format!("{LOG_SUFFIX}{DELETED_SUFFIX}");
    let base_offsets = |suffix| {
        entries
            .iter()
            .filter_map(move |it| base_offset_in(&it.name, suffix))
    };
    let first = base_offsets(LOG_SUFFIX).min().unwrap_or(0);
    let kept_from = options.history_start.map_or(first, |it| it.min(first));
    let deleted = base_offsets(&suffix).filter(|it| *it < first).max();
    let Some(deleted) = deleted.filter(|_| known_from < kept_from) else {
        return Ok(());
    };
    // A deleted file need not have been synced, so only a complete one can show a later loss.
    let end = end_of(
        &context.files,
        &segment_path(dir, deleted, &suffix),
        deleted,
    );
    if end.is_ok_and(|it| it < first.min(options.recovery_point)) {
        return Ok(());
    }
    // Deleted segments must not reappear after their epochs are removed.
    disk.sync_dir(dir).map_err(IoError::on("sync", dir))?;
    epochs.truncate_from_start(kept_from);
    if let Err(error) = epochs.save(context, dir) {
        tracing::warn!(
            error = &error as &dyn std::error::Error,
            "cannot save leader epochs"
        );
    }
    Ok(())
}

/// See [`Recovery::missing_from`](super::Recovery::missing_from). The log begins at `start` now.
pub(super) fn missing_from(
    options: &OpenOptions,
    epochs: &LeaderEpochCache,
    start: i64,
) -> Option<i64> {
    let known_from = match options.previous_stop {
        PreviousStop::Clean => 0,
        _ => epochs.entries().first()?.start_offset,
    };
    Some(known_from.max(options.log_start_offset)).filter(|it| *it < start)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::fs;

    use odradek_protocol::{LeaderEpoch, Offset};

    use super::*;
    use crate::{
        config::LogConfig,
        test_support::{LogFixture, NOW_MS, fill_to},
    };

    #[test]
    fn only_lost_files_are_missing_also_after_a_second_crash() {
        for (cause, expected) in [("loss", Some(0)), ("retention", None), ("restart", None)] {
            let place = LogFixture::new(LogConfig::default());
            let mut log = place.open();
            fill_to(&mut log, 3, 10);
            log.roll(NOW_MS).unwrap();
            fill_to(&mut log, 6, 10);
            log.start_leader_epoch(LeaderEpoch(10)).unwrap();
            log.flush(NOW_MS).unwrap();
            let first = place.file("00000000000000000000.log");
            match cause {
                "loss" => fs::remove_file(first).unwrap(),
                "retention" => fs::rename(&first, first.with_extension("log.deleted")).unwrap(),
                _ => log.truncate_fully_and_start_at(Offset(9), NOW_MS).unwrap(),
            }
            drop(log);
            for epoch in 11..14 {
                let (mut log, recovery) = place.try_open(PreviousStop::ProcessDied, 6).unwrap();
                assert_eq!(recovery.missing_from, expected, "{cause}, {epoch}");
                if epoch == 12 {
                    log.start_leader_epoch(LeaderEpoch(epoch)).unwrap();
                    log.flush(NOW_MS).unwrap();
                }
            }
        }
    }
}
