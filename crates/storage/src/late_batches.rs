//! Changes the [arrivals](crate::arrivals) of a log: for a producer's late batch, or for a copy.

use crate::{
    arrivals::{Arrivals, tolerance_ms},
    error::LogError,
    log::Log,
    read::LogView,
};

impl LogView {
    /// The notes about all records that were readable before this call. Does not block.
    pub fn arrivals(&self) -> Arrivals {
        self.state.arrivals.read().clone()
    }
}

impl Log {
    /// Call this before appending records of a log with these notes.
    pub fn adopt_arrivals(&mut self, source: &Arrivals) -> Result<(), LogError> {
        let merged = self.state.arrivals.read().for_copy(source);
        merged.map_or(Ok(()), |it| self.save_arrivals(it))
    }

    /// Call this before writing a producer's batch with this largest timestamp at `offset`.
    pub(crate) fn note_arrival(
        &mut self,
        offset: i64,
        timestamp: i64,
        now_ms: i64,
    ) -> Result<(), LogError> {
        let known = self.state.arrivals.read();
        if self.config.retention_timestamps_only
            || !known.lacks_note(offset, timestamp, now_ms, tolerance_ms(&self.config))
        {
            return Ok(());
        }
        let noted = known.with(offset, now_ms, self.state.log_start_offset());
        drop(known);
        self.save_arrivals(noted)
    }

    fn save_arrivals(&mut self, arrivals: Arrivals) -> Result<(), LogError> {
        self.check_writable()?;
        arrivals.save(self.state.disk(), self.state.dir())?;
        *self.state.arrivals.write() = arrivals;
        Ok(())
    }
}
