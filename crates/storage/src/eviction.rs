//! Moves idle producers to [files](crate::evicted), and brings them back when they return.
//!
//! **Invariant:** a producer leaves memory only when its file is durable.

use std::{io, sync::Arc};

use crate::{
    disk::{read_file, write_file_atomically},
    error::{AppendError, IoError},
    evicted::File,
    log::Log,
    producer_state::ProducerState,
};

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
        let state = &self.state;
        let evicted = self.state.evicted.lock();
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
        let disk = self.state.disk();
        let dir = self.state.dir();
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
        test_support::{LogFixture, NOW_MS, append, batch},
    };

    fn open(place: &LogFixture, previous_stop: PreviousStop) -> Log {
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
            let place = LogFixture::new(LogConfig::default());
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
        let place = LogFixture::new(LogConfig::default());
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
        let place = LogFixture::new(LogConfig::default());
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
