//! The producers that a log has moved from memory to files, so that it still knows their retries.
//!
//! Each eviction writes one `.producers` file in the format of a snapshot. Its name has the range
//! of its producer ids, so a new producer usually costs no read.
//!
//! **Invariants:**
//! - A producer leaves memory only when its file is durable.
//! - No file describes a batch beyond the log end.

use std::{
    io,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{
    disk::{DirEntry, Disk, read_file, write_file_atomically},
    error::{AppendError, IoError},
    log::Log,
    producer_state::ProducerState,
};

const SUFFIX: &str = ".producers";

/// The files of one log, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct EvictedProducers(Vec<File>);

/// The facts in the name of one file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct File {
    /// The offset after the last batch of its producers.
    end_offset: i64,
    ids: RangeInclusive<i64>,
}

impl File {
    fn named(name: &str) -> Option<Self> {
        let mut numbers = name.strip_suffix(SUFFIX)?.split('-').map(str::parse);
        let mut next = || numbers.next()?.ok();
        Some(Self {
            end_offset: next()?,
            ids: next()?..=next()?,
        })
    }

    fn path(&self, dir: &Path) -> PathBuf {
        let (first, last) = (self.ids.start(), self.ids.end());
        dir.join(format!("{:020}-{first}-{last}{SUFFIX}", self.end_offset))
    }

    fn remove(&self, disk: &dyn Disk, dir: &Path) -> Result<(), IoError> {
        let path = self.path(dir);
        match disk.remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(IoError::on("remove", &path)),
        }
    }
}

impl EvictedProducers {
    /// Finds the files among `names`, and removes those that reach beyond `log_end_offset`.
    pub(crate) fn up_to(
        disk: &dyn Disk,
        dir: &Path,
        names: &[DirEntry],
        log_end_offset: i64,
    ) -> Result<Self, IoError> {
        let files = names.iter().filter_map(|it| File::named(&it.name));
        let mut evicted = Self(files.collect());
        evicted.0.sort_by_key(|it| (it.end_offset, *it.ids.start()));
        evicted.truncate(disk, dir, log_end_offset)?;
        Ok(evicted)
    }

    /// Removes the files that reach beyond `log_end_offset`. A snapshot and the batches after it
    /// have their other producers.
    pub(crate) fn truncate(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        log_end_offset: i64,
    ) -> Result<(), IoError> {
        while let Some(file) = self.0.pop_if(|it| log_end_offset < it.end_offset) {
            file.remove(disk, dir)?;
        }
        Ok(())
    }
}

impl Log {
    /// Evicts producers that were [idle](crate::read::LogView::mark_producers_idle), the oldest
    /// first, to free `bytes`. Returns the bytes freed.
    pub fn evict_idle_producers(&mut self, bytes: usize) -> usize {
        let idle = self.state.producers.lock().idle(bytes);
        self.evict(&idle)
    }

    /// Evicts half of the producers, if the log has more than its limit.
    pub(crate) fn evict_excess_producers(&mut self) {
        let excess = self.state.producers.lock().excess();
        if let Some(excess) = excess {
            self.evict(&excess);
        }
    }

    /// Returns the bytes freed. If the file cannot be written, the producers stay in memory.
    fn evict(&mut self, producers: &ProducerState) -> usize {
        let Some((ids, end_offset)) = producers.extent() else {
            return 0;
        };
        let file = File { end_offset, ids };
        let path = file.path(self.state.dir());
        if let Err(error) = write_file_atomically(self.state.disk(), &path, &producers.encode()) {
            tracing::debug!(path = %path.display(), %error, "cannot evict producers");
            return 0;
        }
        let files = &mut self.state.evicted.lock().0;
        files.retain(|it| *it != file);
        let place = files.partition_point(|it| it.end_offset <= end_offset);
        files.insert(place, file);
        self.state.producers.lock().remove_all(producers);
        producers.memory_bytes()
    }

    /// Brings a producer back into memory, if it was evicted.
    pub(crate) fn recall_producer(&self, producer_id: i64) -> Result<(), AppendError> {
        let (state, evicted) = (&self.state, self.state.evicted.lock());
        if evicted.0.is_empty() || state.producers.lock().knows(producer_id) {
            return Ok(());
        }
        for file in evicted.0.iter().rev() {
            if !file.ids.contains(&producer_id) {
                continue;
            }
            let path = file.path(state.dir());
            let bytes = match read_file(state.disk(), &path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                read => read.map_err(IoError::on("read", &path)),
            };
            let bytes = bytes.map_err(|error| AppendError::Io(Arc::new(error)))?;
            match state.producers.lock().recall(producer_id, &bytes) {
                Ok(true) => break,
                Ok(false) => {}
                Err(problem) => tracing::warn!(
                    path = %path.display(),
                    problem,
                    "a file of idle producers is corrupt, so their retries may be stored twice"
                ),
            }
        }
        Ok(())
    }

    /// Removes the files that were written before `oldest_ms`. After a failure, the next call tries
    /// again.
    pub(crate) fn expire_evicted_producers(&mut self, oldest_ms: i64) {
        let (disk, dir) = (self.state.disk(), self.state.dir());
        self.state.evicted.lock().0.retain(|file| {
            let stat = disk.stat(&file.path(dir));
            let is_recent = stat.is_ok_and(|it| oldest_ms <= it.modified_ms);
            is_recent || file.remove(disk, dir).is_err()
        });
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_protocol::Offset;

    use crate::{
        config::LogConfig,
        log::Log,
        log_dir::PreviousStop,
        test_support::{NOW_MS, Place, append, batch},
    };

    fn open(place: &Place, previous_stop: PreviousStop) -> Log {
        let mut context = place.context();
        context.producers.producers_max = 10;
        let opened = Log::open(&context, place.options(previous_stop, 0));
        opened.unwrap().0
    }

    /// The offset that the first batch of this producer gets.
    fn send(log: &mut Log, producer_id: i64) -> i64 {
        append(log, batch(0, 1, 10).producer(producer_id, 0, 0)).base_offset
    }

    #[test]
    fn the_retry_of_an_evicted_producer_is_stored_once_also_after_a_restart() {
        for stop in [
            None,
            Some(PreviousStop::Clean),
            Some(PreviousStop::ProcessDied),
        ] {
            let place = Place::new(LogConfig::default());
            let mut log = open(&place, PreviousStop::Never);
            for producer_id in 0..100 {
                assert_eq!(send(&mut log, producer_id), producer_id);
                assert!(log.state.producers.lock().len() <= 10);
            }
            if let Some(stop) = stop {
                if stop == PreviousStop::Clean {
                    log.close_clean(NOW_MS).unwrap();
                }
                log = open(&place, stop);
            }
            for producer_id in 0..100 {
                assert_eq!(send(&mut log, producer_id), producer_id, "{stop:?}");
            }
            assert_eq!(log.view().log_end_offset(), 100);
        }
    }

    #[test]
    fn a_truncated_batch_of_an_evicted_producer_is_accepted_again() {
        let place = Place::new(LogConfig::default());
        let mut log = open(&place, PreviousStop::Never);
        for producer_id in 0..100 {
            send(&mut log, producer_id);
        }
        log.truncate_to(Offset(50), NOW_MS).unwrap();
        for producer_id in 0..100 {
            assert_eq!(send(&mut log, producer_id), producer_id);
        }
        assert_eq!(log.view().log_end_offset(), 100);
        log.truncate_fully_and_start_at(Offset(200), NOW_MS)
            .unwrap();
        assert_eq!(place.file_names(".producers"), [""; 0]);
        assert_eq!(send(&mut log, 0), 200);
    }

    #[test]
    fn evicted_producers_expire_too() {
        let place = Place::new(LogConfig::default());
        let mut log = open(&place, PreviousStop::Never);
        for producer_id in 0..30 {
            send(&mut log, producer_id);
        }
        log.expire_producers(NOW_MS);
        assert!(!place.file_names(".producers").is_empty());
        log.expire_producers(i64::MAX);
        assert_eq!(place.file_names(".producers"), [""; 0]);
    }
}
