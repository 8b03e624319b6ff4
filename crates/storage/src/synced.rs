//! The file `synced-acks`, which tells the next start that a power loss has cost this log no
//! acknowledged record. It has the [`Mark`] that says which entries of the journal are this log's.
//!
//! **Invariant:** the file exists only while every append is synced before it is acknowledged, in
//! the log or in the journal. It is created, replaced and removed only after a full flush. It is
//! durably removed before the first append that is not synced.

use std::{io::ErrorKind, path::PathBuf, sync::atomic::Ordering};

use crate::{
    disk::{exists, read_file, replace_file},
    error::{IoError, LogError, OpenError},
    journal::{Mark, of_log::JournaledLog},
    leader_epoch,
    log::Log,
    log_dir::PreviousStop,
    read::LogView,
    recovery::Recovery,
};

pub(crate) const FILE_NAME: &str = "synced-acks";

impl LogView {
    /// Whether the log has the file.
    pub fn is_marked_synced(&self) -> bool {
        self.state.is_marked_synced.load(Ordering::Acquire)
    }

    /// Whether the file is known to be durable, so that the log may use the journal.
    pub fn has_durable_mark(&self) -> bool {
        self.state.journaled.has_mark.load(Ordering::Relaxed)
    }
}

impl Log {
    /// Looks for the file when the log is opened, and replays the journal.
    pub(crate) fn find_synced_mark(
        &mut self,
        previous_stop: PreviousStop,
        now_ms: i64,
        recovery: &mut Recovery,
    ) -> Result<(), OpenError> {
        let path = self.mark_path();
        let mark = match read_file(self.state.disk(), &path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                recovery.was_unused = self.config.syncs_each_append()
                    && PreviousStop::PageCacheLost <= previous_stop
                    && !self.may_have_had_records()?;
                return Ok(());
            }
            read => Mark::decode(&read.map_err(IoError::on("read", &path))?),
        };
        let replayed = mark.map(|it| self.replay_journal(it, previous_stop, now_ms));
        let replayed = replayed.transpose()?;
        let is_complete = replayed.is_some_and(|it| it.is_complete);
        recovery.bytes_from_journal = replayed.map_or(0, |it| it.bytes);
        // The disk may have written unflushed batches in any order. If the journal has the first
        // corrupt batch, that one was unflushed, and so were all later ones.
        let was_unflushed = previous_stop == PreviousStop::PageCacheLost
            && is_complete
            && 0 < recovery.bytes_from_journal;
        recovery.has_cut_records &=
            !was_unflushed && recovery.bytes_from_journal < recovery.bytes_truncated;
        recovery.was_synced = is_complete
            || matches!(
                previous_stop,
                PreviousStop::Clean | PreviousStop::ProcessDied
            );
        if !recovery.was_synced {
            tracing::warn!(
                dir = %self.state.dir().display(),
                "the journal or the file {FILE_NAME} is corrupt or missing: this replica may have \
                 lost its last records"
            );
        }
        self.state.is_marked_synced.store(true, Ordering::Release);
        if !is_complete || !self.config.syncs_each_append() {
            return match self.unmark_synced() {
                Err(LogError::Io(error)) => Err(error.into()),
                _ => Ok(()),
            };
        }
        // The last process may have died before it synced the file's name, unless it went on to
        // add entries.
        let journaled = &self.state.journaled;
        let is_durable = 0 < journaled.end()
            || matches!(
                previous_stop,
                PreviousStop::Clean | PreviousStop::PageCacheLost
            );
        journaled.has_mark.store(is_durable, Ordering::Relaxed);
        Ok(())
    }

    /// The directory and the file with the leader epochs are durable before the first record.
    fn may_have_had_records(&self) -> Result<bool, IoError> {
        let epochs = self.state.dir().join(leader_epoch::FILE_NAME);
        let has_epochs =
            exists(self.state.disk(), &epochs).map_err(IoError::on("find", &epochs))?;
        Ok(has_epochs || 0 < self.view().log_end_offset())
    }

    /// Creates the file, if the config syncs each append. Call this only for a replica that has all
    /// committed records: the file must not hide an earlier loss.
    pub fn mark_synced(&mut self, now_ms: i64) -> Result<(), LogError> {
        if !self.config.syncs_each_append() || self.view().has_durable_mark() {
            return Ok(());
        }
        self.check_writable()?;
        if self.view().is_marked_synced() {
            return self.make_mark_durable();
        }
        self.flush(now_ms)?;
        self.state.sync_own_name()?;
        self.write_mark()
    }

    /// Makes the log's entries in the journal void, before a truncation. Otherwise a replay would
    /// bring the removed records back.
    pub(crate) fn renew_synced_mark(&mut self) -> Result<(), LogError> {
        self.leave_journal()?;
        if !self.view().is_marked_synced() {
            return Ok(());
        }
        match self.write_mark() {
            // A full disk must not stop a truncation.
            Err(error) if error.is_no_space() => self.unmark_synced(),
            written => written,
        }
    }

    /// Makes the log's entries redundant. It adds no more until it has a new mark.
    fn leave_journal(&self) -> Result<(), LogError> {
        let state = &self.state;
        state.journaled.stop();
        state.flush_if_journaled_below(i64::MAX)?;
        state.journaled.forget();
        Ok(())
    }

    /// Removes the file. A failure takes the log directory offline.
    pub fn unmark_synced(&mut self) -> Result<(), LogError> {
        if !self.view().is_marked_synced() {
            return Ok(());
        }
        let state = &self.state;
        let path = self.mark_path();
        self.leave_journal()?;
        match state.disk().remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(state.poison(IoError::on("remove", &path)(error)));
            }
            _ => state.sync_names()?,
        }
        state.is_marked_synced.store(false, Ordering::Release);
        Ok(())
    }

    fn write_mark(&self) -> Result<(), LogError> {
        let state = &self.state;
        let path = self.mark_path();
        let mark = state.context.journal.mark()?;
        replace_file(state.disk(), &path, &mark.encode()).map_err(IoError::on("write", &path))?;
        // The file must be removed later even if its name cannot be synced now.
        state.is_marked_synced.store(true, Ordering::Release);
        self.make_mark_durable()
    }

    fn make_mark_durable(&self) -> Result<(), LogError> {
        let state = &self.state;
        state.sync_names()?;
        state.journaled.has_mark.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn mark_path(&self) -> PathBuf {
        self.state.dir().join(FILE_NAME)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use crate::{
        config::LogConfig,
        log_dir::PreviousStop,
        test_support::{LogFixture, NOW_MS, fill_to},
    };

    #[test]
    fn a_bad_batch_before_a_valid_one_is_no_torn_tail() {
        for (from_end, has_cut_records) in [(1, false), (100, true)] {
            let place = LogFixture::new(LogConfig::default());
            fill_to(&mut place.open(), 5, 10);
            let path = place.file(&place.file_names(".log")[0]);
            let mut bytes = std::fs::read(&path).unwrap();
            let at = bytes.len() - from_end;
            bytes[at] ^= 1;
            std::fs::write(&path, bytes).unwrap();
            let recovery = place.try_open(PreviousStop::PageCacheLost, 0).unwrap().1;
            assert!(0 < recovery.bytes_truncated);
            assert_eq!(recovery.has_cut_records, has_cut_records);
        }
    }

    #[test]
    fn a_log_that_has_lost_all_records_is_not_taken_for_a_new_one() {
        let place = LogFixture::new(LogConfig::default());
        let stops = [PreviousStop::PageCacheLost, PreviousStop::SyncFailed];
        let was_unused = || stops.map(|it| place.try_open(it, 0).unwrap().1.was_unused);
        assert_eq!([was_unused(), was_unused()], [[true; 2]; 2]);
        fill_to(&mut place.open(), 3, 10);
        std::fs::write(place.file(&place.file_names(".log")[0]), []).unwrap();
        assert_eq!([was_unused(), was_unused()], [[false; 2]; 2]);
    }

    #[test]
    fn only_a_log_that_was_synced_up_to_the_power_loss_says_so() {
        let synced = LogConfig::default();
        let cached = LogConfig {
            write_caching: true,
            ..LogConfig::default()
        };
        let mut place = LogFixture::new(cached.clone());
        let was_synced = |place: &LogFixture| {
            let opened = place.try_open(PreviousStop::PageCacheLost, 0);
            opened.unwrap().1.was_synced
        };
        let mut log = place.open();
        fill_to(&mut log, 3, 10);
        log.mark_synced(NOW_MS).unwrap();
        place.config = synced.clone();
        assert!(
            !was_synced(&place),
            "a config from after the stop proves nothing"
        );
        log.update_config(synced);
        log.mark_synced(NOW_MS).unwrap();
        assert!(!log.view().has_unflushed());
        assert!(was_synced(&place));
        log.update_config(cached);
        assert!(!was_synced(&place));
    }
}
