//! A `read_committed` consumer finds the same value for each key on every in-sync replica, whatever
//! compaction and retention have removed there.
//!
//! The right values follow from the whole history of the partition: each batch is noted when the
//! first broker has it below its high watermark. A replica is compared with that history when it
//! has become in sync, and once more at the end.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use odradek_broker::simulation::{PartitionOffsets, SimulatedBroker};
use odradek_metadata::MetadataImage;
use odradek_protocol::records::{
    BatchRecords, Batches, RecordBatch,
    control::{EndTransactionMarker, TransactionOutcome},
};

use super::{PartitionId, RestoredLog, Start};
use crate::{clients::World, faults::Event, read_committed::ReadCommitted};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct SameState {
    histories: BTreeMap<PartitionId, History>,
    /// The replicas that were compared since they became in sync.
    compared: BTreeSet<(PartitionId, Start)>,
}

/// The committed records of one partition.
#[derive(Debug, Default)]
pub(super) struct History {
    /// Retention has deleted records below this offset before they could be noted.
    start: i64,
    end: i64,
    /// A leader that stops cannot be read, and may have committed more since `end`.
    may_lag: bool,
    /// The records that are in no transaction or in a committed one, by offset.
    pub(super) visible: BTreeMap<i64, Update>,
    batches: Vec<RecordBatch>,
    /// The records of the open transaction of each producer, by offset.
    pub(super) open: BTreeMap<i64, BTreeMap<i64, Update>>,
    /// Where each of them began. A mirror may get that batch after compaction has emptied it.
    begins: BTreeMap<i64, i64>,
}

/// A key, and its value or a tombstone.
pub(super) type Update = (Bytes, Option<Bytes>);

/// The offset and the value of the last record of each key. Deleted keys are absent.
pub(super) type State = BTreeMap<Bytes, (i64, Bytes)>;

impl SameState {
    /// Checks one replica of a topic whose records have keys.
    pub(crate) fn check(
        &mut self,
        start: Start,
        broker: &SimulatedBroker,
        replica: &PartitionOffsets,
        is_in_sync: bool,
        world: &mut World,
    ) -> Result<(), String> {
        let id = PartitionId::of(replica);
        let history = self.histories.entry(id).or_default();
        let blame = |problem| {
            format!(
                "{}-{} at {start} {problem}",
                replica.topic, replica.partition
            )
        };
        history.follow(broker, replica).map_err(blame)?;
        let may_be_ahead = history.may_lag && history.end < replica.log_end;
        if !is_in_sync {
            self.compared.remove(&(id, start));
        } else if replica.high_watermark == history.end
            && !may_be_ahead
            && self.compared.insert((id, start))
        {
            // With a lower high watermark, a value may be gone whose successor is not visible yet.
            history.compare(broker, replica, world).map_err(blame)?;
        }
        Ok(())
    }

    /// The leader of the partition runs, but cannot be read.
    pub(crate) fn lose_sight(&mut self, id: PartitionId) {
        self.histories.entry(id).and_modify(|it| it.may_lag = true);
    }

    /// The end of the committed batches of each partition.
    pub(crate) fn ends(&self) -> impl Iterator<Item = (PartitionId, i64)> {
        self.histories.iter().map(|(id, it)| (*id, it.end))
    }

    /// Forgets the batches that a mirror's first copy has dropped, because it may begin again above
    /// its end. A complete copy must have no gap.
    pub(crate) fn follow_first_copy(&mut self, replica: &PartitionOffsets, image: &MetadataImage) {
        let id = PartitionId::of(replica);
        let mirrors = &image.mirrors;
        let facts = mirrors.partition(id.topic_id(), id.partition);
        if mirrors.state(id.topic_id()).is_mirrored()
            && facts.is_none_or(|it| !it.is_complete)
            && let Some(history) = self.histories.get_mut(&id)
        {
            history
                .batches
                .retain(|it| replica.log_start < it.header().next_offset());
        }
    }

    /// The committed batches of a partition, and their end.
    pub(crate) fn committed(&self, id: PartitionId) -> Option<(&[RecordBatch], i64)> {
        self.histories
            .get(&id)
            .map(|it| (it.batches.as_slice(), it.end))
    }

    /// Checks that a restored log gives each key the value that it had at the end of that log. A
    /// key with a later record may have an earlier value, because compaction can overtake uploads.
    pub(crate) fn check_restored(&self, id: PartitionId, log: &RestoredLog) -> Result<(), String> {
        let Some(history) = self.histories.get(&id) else {
            return Ok(());
        };
        let name = &log.name;
        let end = log.offsets.end;
        let mut restored = History::default();
        log.batches.iter().try_for_each(|it| restored.add(it))?;
        let offsets = log.offsets.start.max(history.start).min(end)..end;
        let mut original = History::default();
        for batch in history
            .batches
            .iter()
            .filter(|it| (history.start..end).contains(&it.header().last_offset()))
        {
            original.add(&log.after_cut(batch))?;
        }
        let right = state(original.visible.range(offsets.clone()));
        let found = state(restored.visible.range(offsets.clone()));
        // Compaction may have removed a value for a later one, which is not restored.
        let changes_later = |key: &Bytes| {
            let mut updates = history.visible.range(offsets.start..);
            updates.any(|(offset, it)| it.0 == key && !original.visible.contains_key(offset))
        };
        let is_original = |(offset, value): &(i64, Bytes)| {
            history
                .visible
                .get(offset)
                .is_some_and(|it| it.1.as_ref() == Some(value))
        };
        for key in found.keys().chain(right.keys()) {
            let found = found.get(key);
            let right = right.get(key);
            if found != right && !(changes_later(key) && found.is_none_or(is_original)) {
                return Err(format!(
                    "{name} shows {found:?} instead of {right:?} for the key {key:?}"
                ));
            }
        }
        Ok(())
    }

    /// Every replica is compared once more.
    pub(crate) fn compare_again(&mut self) {
        self.compared.clear();
    }

    /// Whether the replica was compared since it became in sync, or since
    /// [`compare_again`](Self::compare_again).
    pub(crate) fn has_compared(&self, start: Start, replica: &PartitionOffsets) -> bool {
        self.compared.contains(&(PartitionId::of(replica), start))
    }
}

/// The records that a `read_committed` consumer gets. A null key is empty.
pub(super) fn committed_records(log: &RestoredLog) -> Result<Vec<Update>, String> {
    let mut history = History::default();
    log.batches.iter().try_for_each(|it| history.add(it))?;
    Ok(history.visible.into_values().collect())
}

impl History {
    /// Notes the batches that this replica is the first to have committed.
    fn follow(
        &mut self,
        broker: &SimulatedBroker,
        replica: &PartitionOffsets,
    ) -> Result<(), String> {
        if replica.high_watermark <= self.end {
            return Ok(());
        }
        if self.end < replica.local_start {
            (self.start, self.end) = (replica.local_start, replica.local_start);
            self.open.clear();
            self.begins.clear();
        }
        for batch in read(broker, replica, self.end, replica.high_watermark)? {
            self.add(&batch)?;
            self.batches.push(batch);
        }
        self.end = replica.high_watermark;
        self.may_lag &= self.end < replica.log_end;
        Ok(())
    }

    pub(super) fn add(&mut self, batch: &RecordBatch) -> Result<(), String> {
        let header = batch.header();
        if header.attributes.is_control() {
            let ended = self.open.remove(&header.producer_id).unwrap_or_default();
            self.begins.remove(&header.producer_id);
            if is_commit(batch) {
                self.visible.extend(ended);
            }
        } else if header.attributes.is_transactional() {
            self.begins
                .entry(header.producer_id)
                .or_insert(header.base_offset);
            let open = self.open.entry(header.producer_id).or_default();
            open.extend(updates(batch)?);
        } else {
            self.visible.extend(updates(batch)?);
        }
        Ok(())
    }

    /// Reads a replica as a consumer does. Its high watermark is the end of the history.
    fn compare(
        &self,
        broker: &SimulatedBroker,
        replica: &PartitionOffsets,
        world: &mut World,
    ) -> Result<(), String> {
        let from = replica.local_start.max(self.start);
        let stable = replica.last_stable;
        // A transaction whose first records are deleted may still hold consumers at the log start.
        let first_open = |from: i64, ended: &BTreeSet<i64>| {
            let open = self.open.iter().filter(|(id, _)| !ended.contains(id));
            let offsets = open.flat_map(|(_, records)| records.keys().copied());
            offsets.filter(|it| from <= *it).min().unwrap_or(self.end)
        };
        // After a restart, a marker above the high watermark may count. Its outcome is final.
        let uncommitted = read(broker, replica, self.end, replica.log_end)?;
        let headers = uncommitted.iter().map(RecordBatch::header);
        let markers = headers.filter(|it| it.attributes.is_control());
        let ended = markers.map(|it| it.producer_id).collect();
        let none = BTreeSet::new();
        let earliest = self.begins.values().copied().min().unwrap_or(self.end);
        let latest = first_open(from, &ended);
        // The history lacks the transactions that began below its start.
        let may_be_unknown = 0 < self.start && stable <= from;
        if !may_be_unknown && !(earliest..=latest).contains(&stable) {
            return Err(format!(
                "has the last stable offset {stable} instead of {latest}, in a log from {}",
                replica.log_start
            ));
        }
        let to = stable.min(first_open(from, &none)).max(from);
        let aborted = broker.aborted_transactions(&replica.topic, replica.partition, from..to);
        let mut consumer = ReadCommitted::new(aborted);
        let mut seen = Vec::new();
        // A mirror can have a gap just below the last stable offset, so no batch need end there.
        for batch in read(broker, replica, from, self.end)? {
            if batch.header().last_offset() < to && consumer.shows(batch.header()) {
                seen.extend(updates(&batch)?);
            }
        }
        seen.retain(|(offset, _)| (from..to).contains(offset));
        let found = state(seen.iter().map(|(offset, update)| (offset, update)));
        let right = state(self.visible.range(from..to));
        let mut keys = found.keys().chain(right.keys());
        if let Some(key) = keys.find(|key| found.get(*key) != right.get(*key)) {
            let found = found.get(key);
            let right = right.get(key);
            return Err(format!(
                "shows {found:?} instead of {right:?} for the key {key:?}, in {from}..{to}"
            ));
        }
        let last = self
            .visible
            .range(from..to)
            .map(|(at, it)| (&it.0, (at, &it.1)));
        let is_gone = |(offset, value): &(&i64, &Option<Bytes>)| {
            value.is_none() && seen.binary_search_by_key(*offset, |it| it.0).is_err()
        };
        if last.collect::<BTreeMap<_, _>>().values().any(is_gone) {
            world.count(Event::RemovedTombstone);
        }
        if 0 < replica.log_start {
            world.count(Event::Retention);
        }
        Ok(())
    }
}

fn read(
    broker: &SimulatedBroker,
    replica: &PartitionOffsets,
    from: i64,
    to: i64,
) -> Result<Vec<RecordBatch>, String> {
    let unreadable = |error: &dyn std::fmt::Display| format!("fails a read from {from}: {error}");
    let bytes = broker.batches(&replica.topic, replica.partition, from..to);
    let batches = Batches::new(bytes.map_err(|error| unreadable(&error))?);
    let verified = batches.map(|batch| batch.and_then(|it| it.verify_crc().map(|()| it)));
    let batches = verified.collect::<Result<_, _>>();
    batches.map_err(|error| unreadable(&error))
}

pub(super) fn updates(batch: &RecordBatch) -> Result<Vec<(i64, Update)>, String> {
    let records = BatchRecords::read(batch).map_err(|error| format!("has a bad batch: {error}"))?;
    let updates = records.iter().map(|record| {
        let record = record.map_err(|error| format!("has a bad record: {error}"))?;
        let key = Bytes::copy_from_slice(record.key.unwrap_or_default());
        Ok((
            record.offset,
            (key, record.value.map(Bytes::copy_from_slice)),
        ))
    });
    updates.collect()
}

pub(crate) fn is_commit(marker: &RecordBatch) -> bool {
    let records = BatchRecords::read(marker).ok();
    let marker = records.and_then(|it| EndTransactionMarker::parse(&it.iter().next()?.ok()?));
    marker.is_some_and(|marker| marker.outcome == TransactionOutcome::Commit)
}

/// Applies updates in the order of their offsets.
pub(super) fn state<'a>(updates: impl Iterator<Item = (&'a i64, &'a Update)>) -> State {
    let mut state = State::new();
    for (offset, (key, value)) in updates {
        match value {
            Some(value) => state.insert(key.clone(), (*offset, value.clone())),
            None => state.remove(key),
        };
    }
    state
}
