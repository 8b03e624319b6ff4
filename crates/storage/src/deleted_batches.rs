//! Keeps the producers of batches that retention or DeleteRecords has removed.
//!
//! A producer may still retry such a batch, and no replay of the log finds it. So a replica that
//! begins at the log start gets these producers from its leader, and a truncation keeps them.
//!
//! Open transactions and the producers that are [in files](crate::evicted) are left out.

use crate::{
    aborted::AbortedTransactions, error::LogError, history::HistoryState, log::Log,
    producer_state::ProducerState, read::LogView, replay::list_snapshots,
};

impl LogView {
    /// The state of the producers of the batches below `offset`. `None` if there is none, or if the
    /// log has remote segments, which come with their own state. Does not block.
    pub fn producers_below(&self, offset: i64) -> Option<HistoryState> {
        if offset == 0 || self.has_history() {
            return None;
        }
        let producers = self.state.producers.lock().below(offset);
        (!producers.is_empty()).then(|| producers.into())
    }

    /// Whether the log has neither a batch nor a producer. Does not block.
    pub fn is_blank(&self) -> bool {
        self.state.segments().first().base_offset() == self.log_end_offset()
            && self.state.producers.lock().is_empty()
    }

    fn has_history(&self) -> bool {
        self.log_start_offset() < self.local_start().0
    }
}

impl Log {
    /// Takes the [producers of another replica](LogView::producers_below), if this log is blank
    /// and begins after their batches.
    pub fn adopt_producers(&mut self, state: HistoryState) -> Result<(), LogError> {
        self.check_writable()?;
        let producers = state.producers;
        let start = self.state.log_end_offset();
        let is_below = producers.extent().is_some_and(|(_, end)| end <= start);
        if is_below && self.view().is_blank() {
            let mut flushing = self.state.flushing.lock();
            if self.save_snapshot(&producers, start)? {
                flushing.snapshot_offset = Some(start);
            }
            let no_aborts = AbortedTransactions::default();
            self.state.take_over(producers, no_aborts);
        }
        Ok(())
    }

    /// Makes sure that the replay after a truncation at `end` has a snapshot to begin with. Call
    /// only while flushes are excluded.
    pub(crate) fn keep_deleted_producers(&self, end: i64) -> Result<(), LogError> {
        let state = &*self.state;
        let first = state.segments().first().base_offset();
        let Some(deleted) = self.view().producers_below(first) else {
            return Ok(());
        };
        let snapshots = list_snapshots(state.disk(), state.dir())?;
        if snapshots.iter().all(|it| end < *it) {
            self.save_snapshot(&deleted.producers, first)?;
        }
        Ok(())
    }

    /// Returns `false` if the disk is full. The replica must go on, so that it can free space.
    fn save_snapshot(&self, producers: &ProducerState, offset: i64) -> Result<bool, LogError> {
        let saved = producers.save(self.state.disk(), self.state.dir(), offset);
        match saved.map_err(LogError::from) {
            Err(error) if error.is_no_space() => Ok(false),
            saved => saved.map(|()| true),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_protocol::{Offset, records::BatchBuilder};

    use super::*;
    use crate::{
        config::Retention,
        log_dir::PreviousStop,
        test_support::{LogFixture, NOW_MS, append, batch, fill_to, small_segments},
    };

    fn of_producer(id: i64, sequence: i32) -> BatchBuilder {
        batch(0, 1, 1000).producer(id, 0, sequence)
    }

    /// A log of the offsets 36 to 99. Producer 7 wrote offset 0, and producer 8 wrote 1 and 50.
    fn shortened() -> (LogFixture, Log) {
        let place = LogFixture::new(small_segments());
        let mut log = place.open();
        append(&mut log, of_producer(7, 0));
        append(&mut log, of_producer(8, 0));
        fill_to(&mut log, 50, 1000);
        append(&mut log, of_producer(8, 1));
        fill_to(&mut log, 100, 1000);
        let nothing = Retention {
            ms: None,
            bytes: Some(0),
            ignores_future: false,
            counts_from_arrival: false,
        };
        let expired = log.expire(nothing, Offset(40), None, NOW_MS).unwrap();
        expired.unwrap().delete().unwrap();
        assert_eq!(log.view().log_start_offset(), 36);
        (place, log)
    }

    /// The results of the three batches if they are sent again: duplicate or not, and the offset.
    fn retries(log: &mut Log) -> [(bool, i64); 3] {
        [(7, 0), (8, 0), (8, 1)].map(|(id, sequence)| {
            let appended = append(log, of_producer(id, sequence));
            (appended.duplicate, appended.base_offset)
        })
    }

    #[test]
    fn a_log_that_begins_at_the_log_start_recognises_earlier_batches_also_after_a_crash() {
        let (_source, source) = shortened();
        let state = source.view().producers_below(36).unwrap();
        for crashes in [false, true] {
            let place = LogFixture::new(small_segments());
            let mut log = place.open();
            log.truncate_fully_and_start_at(Offset(36), NOW_MS).unwrap();
            log.adopt_producers(state.clone()).unwrap();
            if crashes {
                drop(log);
                log = place.try_open(PreviousStop::ProcessDied, 0).unwrap().0;
            }
            assert_eq!(retries(&mut log), [(true, 0), (true, 1), (false, 36)]);
        }
    }

    #[test]
    fn a_log_with_batches_or_with_an_earlier_start_adopts_nothing() {
        let (_source, source) = shortened();
        for (start, end) in [(30, 36), (1, 1)] {
            let place = LogFixture::new(small_segments());
            let mut log = place.open();
            log.truncate_fully_and_start_at(Offset(start), NOW_MS)
                .unwrap();
            fill_to(&mut log, end, 1000);
            let state = source.view().producers_below(36).unwrap();
            log.adopt_producers(state).unwrap();
            assert_eq!(log.view().producers(), []);
        }
    }

    #[test]
    fn a_truncation_below_every_snapshot_keeps_the_producers_of_deleted_batches() {
        let (place, mut log) = shortened();
        // The snapshot of a roll is saved late, so a crash can lose it.
        for name in place.file_names(".snapshot") {
            if !name.ends_with("100.snapshot") {
                std::fs::remove_file(place.file(&name)).unwrap();
            }
        }
        log.truncate_to(Offset(50), NOW_MS).unwrap();
        assert_eq!(retries(&mut log), [(true, 0), (true, 1), (false, 50)]);
    }
}
