//! A log in memory. Each record is a batch of its own.

use odradek_protocol::LeaderEpoch;
use odradek_replication::log::LogFacts;
use odradek_storage::{
    leader_epoch::{EpochEnd, LeaderEpochCache},
    producer_state::ProducerSummary,
    purge_point::PurgePoint,
};

/// Each produce has another value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Record {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) value: usize,
}

#[derive(Debug, Clone, Default, Hash)]
pub(crate) struct Log {
    pub(crate) records: Vec<Record>,
    /// An epoch that has begun at the log end, and has no record.
    pub(crate) begun: Option<LeaderEpoch>,
    /// The offset of a record that the disk has changed.
    pub(crate) rotten: Option<i64>,
}

impl Log {
    pub(crate) fn append(&mut self, record: Record) {
        self.records.push(record);
        self.begun = None;
    }

    pub(crate) fn truncate(&mut self, offset: i64) {
        self.records.truncate(offset as usize);
        self.rotten.take_if(|it| offset <= *it);
        self.begun = None;
    }

    /// The record at `offset`, unless it is rotten.
    pub(crate) fn sound(&self, offset: i64) -> Option<&Record> {
        self.records
            .get(offset as usize)
            .filter(|_| self.rotten != Some(offset))
    }

    fn epochs(&self) -> LeaderEpochCache {
        let mut cache = LeaderEpochCache::default();
        let epochs = self.records.iter().map(|it| it.epoch).chain(self.begun);
        for (offset, epoch) in (0..).zip(epochs) {
            cache.assign(epoch, offset);
        }
        cache
    }
}

impl LogFacts for Log {
    fn start(&self) -> i64 {
        0
    }
    fn local_start(&self) -> i64 {
        0
    }
    fn end(&self) -> i64 {
        self.records.len() as i64
    }
    fn epoch_at(&self, offset: i64) -> Option<LeaderEpoch> {
        self.epochs().epoch_for_offset(offset)
    }
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        self.epochs().end_offset_for(epoch, self.end())
    }
    fn may_have_missed(&self, _: PurgePoint) -> bool {
        false
    }
    fn open_transactions(&self) -> Vec<ProducerSummary> {
        Vec::new()
    }
}
