//! The facts about each record. It does no I/O, and reads no clock.
//!
//! A record can be read before its producer has the acknowledgement. So whoever sees a fact first
//! enters it, and everybody who sees it later must agree.

use std::{collections::BTreeMap, ops::Range, time::Instant};

use anyhow::{Context, bail, ensure};

use super::topics::{Partition, Topic};

const VALUE_BYTES: usize = 200;

/// The number of a record, which is also its value.
pub(super) type Id = usize;

/// The number of a [`Write`].
pub(super) type WriteId = usize;

/// Whether a consumer with `read_committed` gets the records of a [`Write`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WriteOutcome {
    NoTransaction,
    /// Nobody has asked for the commit.
    Open,
    /// The commit has no answer yet, or never got one.
    InDoubt,
    Committed,
    Aborted,
    /// A power cut may have taken any part of it.
    Torn,
}

/// A transaction, or the records between two flushes of a producer.
#[derive(Debug)]
struct Write {
    producer: &'static str,
    is_idempotent: bool,
    outcome: WriteOutcome,
    records: Range<Id>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    pub(super) partition: Partition,
    pub(super) key: u8,
    pub(super) timestamp_ms: i64,
    /// The broker gets the record after this time.
    pub(super) sent_ms: i64,
}

#[derive(Debug)]
struct Entry {
    record: Record,
    write: WriteId,
    offset: Option<i64>,
    /// A bit for each consumer that has got it.
    delivered: u8,
}

/// The facts about one partition.
#[derive(Debug, Default)]
pub(super) struct Log {
    records: BTreeMap<i64, Id>,
    /// The highest log start offset in any answer.
    pub(super) start: i64,
    /// The offset after the last record that is known to be committed.
    pub(super) end: i64,
    /// The offset of each key's last confirmed record.
    pub(super) newest: BTreeMap<u8, i64>,
    /// The highest offset in a request of DeleteRecords.
    pub(super) deleting_before: i64,
    /// The offset of the last confirmed DeleteRecords, and the first record that was sent after it.
    deleted_before: (i64, Id),
}

/// The acknowledged records that a consumer has not got yet, with the time of each acknowledgement.
pub(super) type Owed = BTreeMap<Id, Instant>;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    entries: Vec<Entry>,
    writes: Vec<Write>,
    logs: BTreeMap<Partition, Log>,
    owed: Vec<Owed>,
    /// After a power cut: the records that [`Topic::Unsynced`] had or has got since.
    at_risk: Option<Vec<(Id, i64)>>,
}

pub(super) fn value(id: Id) -> String {
    let number = id.to_string();
    let padding = ".".repeat(VALUE_BYTES - number.len());
    number + &padding
}

impl Ledger {
    pub(super) fn log(&mut self, partition: Partition) -> &mut Log {
        self.logs.entry(partition).or_default()
    }

    /// Returns the number of the consumer. All consumers are added before the first record.
    pub(super) fn add_consumer(&mut self) -> usize {
        self.owed.push(Owed::new());
        self.owed.len() - 1
    }

    /// The record for which a consumer has waited longest, and since when.
    pub(super) fn longest_wait(&self, consumer: usize) -> Option<(String, Instant)> {
        let owed = self.owed[consumer].iter();
        let (id, since) = owed.min_by_key(|(_, since)| **since)?;
        Some((self.describe(*id), *since))
    }

    /// Enters records before they are sent. Returns their write, and the id of the first one.
    pub(super) fn begin(
        &mut self,
        producer: &'static str,
        is_idempotent: bool,
        outcome: WriteOutcome,
        records: &[Record],
    ) -> (WriteId, Id) {
        let write = self.writes.len();
        let first = self.entries.len();
        self.entries.extend(records.iter().map(|&record| Entry {
            record,
            write,
            offset: None,
            delivered: 0,
        }));
        self.writes.push(Write {
            producer,
            is_idempotent,
            outcome,
            records: first..self.entries.len(),
        });
        (write, first)
    }

    pub(super) fn acknowledge(&mut self, id: Id, offset: i64) -> anyhow::Result<()> {
        let partition = self.entries[id].record.partition;
        match &mut self.at_risk {
            Some(at_risk) if partition.topic == Topic::Unsynced => at_risk.push((id, offset)),
            _ => self.place(id, offset)?,
        }
        Ok(())
    }

    /// Enters that a write has this outcome, which must agree with what readers have seen.
    pub(super) fn settle(&mut self, write: WriteId, outcome: WriteOutcome) -> anyhow::Result<()> {
        use WriteOutcome::{Aborted, Committed, InDoubt, Open, Torn};
        let known = self.writes[write].outcome;
        self.writes[write].outcome = match (known, outcome) {
            (Open, InDoubt | Aborted) | (InDoubt, Committed | Aborted) => outcome,
            // The coordinator has ended it by a timeout, so the commit must fail.
            (Aborted, InDoubt) | (Torn, _) => known,
            _ if known == outcome => known,
            _ => {
                let record = self.describe(self.writes[write].records.start);
                bail!("the transaction of {record} is {known:?}, but counts as {outcome:?}")
            }
        };
        Ok(())
    }

    /// Enters that the producer has its last answer. From now on the records must be readable.
    pub(super) fn confirm(&mut self, write: WriteId, now: Instant) {
        for id in self.writes[write].records.clone() {
            let entry = &self.entries[id];
            let Record { partition, key, .. } = entry.record;
            if let Some(offset) = entry.offset {
                let log = self.logs.entry(partition).or_default();
                log.end = log.end.max(offset + 1);
                let newest = log.newest.entry(key).or_default();
                *newest = offset.max(*newest);
            }
            for (consumer, owed) in self.owed.iter_mut().enumerate() {
                if partition.topic.has_consumers() && entry.delivered & (1 << consumer) == 0 {
                    owed.insert(id, now);
                }
            }
        }
    }

    /// Enters that a broker has returned this value, and returns the record's id.
    pub(super) fn read(&mut self, at: Partition, offset: i64, bytes: &[u8]) -> anyhow::Result<Id> {
        let text = String::from_utf8_lossy(bytes);
        let id = text.split('.').next().and_then(|it| it.parse().ok());
        let was_sent = |&id: &Id| {
            let entry = self.entries.get(id);
            text == value(id) && entry.is_some_and(|it| it.record.partition == at)
        };
        let id = id.filter(was_sent);
        let id = id.with_context(|| format!("nobody has sent {text:?} to {at}"))?;
        self.place(id, offset)?;
        Ok(id)
    }

    /// Enters that a consumer with `read_committed` gets this record, or that it does not.
    pub(super) fn filter(&mut self, id: Id, is_shown: bool) -> anyhow::Result<()> {
        let write = self.entries[id].write;
        let outcome = match (self.writes[write].outcome, is_shown) {
            (WriteOutcome::NoTransaction, true) => return Ok(()),
            (_, true) => WriteOutcome::Committed,
            (_, false) => WriteOutcome::Aborted,
        };
        let how = if is_shown { "shown" } else { "hidden" };
        let settled = self.settle(write, outcome);
        settled.with_context(|| format!("{} is {how}", self.describe(id)))
    }

    pub(super) fn deliver(&mut self, consumer: usize, id: Id) {
        self.entries[id].delivered |= 1 << consumer;
        self.owed[consumer].remove(&id);
    }

    /// Fails if an idempotent producer has sent the record `later` before the record `earlier`.
    pub(super) fn check_order(&self, earlier: Id, later: Id) -> anyhow::Result<()> {
        let is_in_order = earlier < later || !self.write_of(later).is_idempotent;
        ensure!(is_in_order, "{} is out of order", self.describe(later));
        Ok(())
    }

    /// Fails if a record is known at the offset of a transaction's marker.
    pub(super) fn check_marker(&mut self, at: Partition, offset: i64) -> anyhow::Result<()> {
        match self.log(at).records.get(&offset).copied() {
            Some(id) => bail!("a marker has replaced {}", self.describe(id)),
            None => Ok(()),
        }
    }

    /// Enters a log start offset, which retention or DeleteRecords must explain.
    pub(super) fn start_at(
        &mut self,
        at: Partition,
        start: i64,
        now_ms: i64,
    ) -> anyhow::Result<()> {
        let log = self.logs.entry(at).or_default();
        let expired = log.start.max(log.deleting_before).min(start)..start;
        log.start = log.start.max(start);
        let limit_ms = now_ms - at.topic.retention_ms();
        let mut gone = log.records.range(expired).map(|(_, id)| *id);
        // A record may lose a sixteenth of the retention, which the soak test may raise to 30 s.
        let tolerance_ms = at.topic.retention_ms().max(30_000) / 16;
        let is_young = |it: Record| limit_ms < it.timestamp_ms.max(it.sent_ms - tolerance_ms);
        match gone.find(|id| is_young(self.entries[*id].record)) {
            Some(id) => bail!("{} is deleted before its time", self.describe(id)),
            None => Ok(()),
        }
    }

    /// An offset up to `records_max` after the start, before which no consumer needs a record.
    pub(super) fn consumed_before(&self, at: Partition, records_max: usize) -> Option<i64> {
        let log = self.logs.get(&at)?;
        let is_consumed = |id: Id| {
            let consumers = self.entries[id].delivered.count_ones() as usize;
            consumers == self.owed.len() || self.write_of(id).outcome == WriteOutcome::Aborted
        };
        let first = log.records.range(log.start..).take(records_max);
        let (last, _) = first.take_while(|(_, id)| is_consumed(**id)).last()?;
        Some(last + 1)
    }

    /// Enters a request of DeleteRecords. Returns its offset, which is never below an earlier one.
    pub(super) fn begin_deletion(&mut self, at: Partition, before: i64) -> i64 {
        let log = self.log(at);
        log.deleting_before = log.deleting_before.max(before);
        log.deleting_before
    }

    /// Enters that DeleteRecords is confirmed.
    pub(super) fn confirm_deletion(&mut self, at: Partition, before: i64) {
        self.log(at).deleted_before = (before, self.entries.len());
    }

    /// Fails if a replica returns a deleted record, although it has a record that was sent after
    /// the deletion. A replica without such a record may be cut off, and know nothing of it.
    pub(super) fn check_deletion(
        &mut self,
        at: Partition,
        offset: i64,
        high_watermark: i64,
    ) -> anyhow::Result<()> {
        let log = self.log(at);
        let (before, first_later) = log.deleted_before;
        let last = log.records.range(..high_watermark).next_back();
        let must_know = last.is_some_and(|(_, id)| first_later <= *id);
        ensure!(
            before <= offset || !must_know,
            "the records before {before} were deleted"
        );
        Ok(())
    }

    /// Enters a high watermark.
    pub(super) fn end_at(&mut self, at: Partition, end: i64) {
        let log = self.log(at);
        log.end = log.end.max(end);
    }

    /// Whether nothing certain is known of the topic, between a power cut and the next scan.
    pub(super) fn is_at_risk(&self, topic: Topic) -> bool {
        topic == Topic::Unsynced && self.at_risk.is_some()
    }

    /// Forgets where the records of [`Topic::Unsynced`] are.
    pub(super) fn expect_loss(&mut self) {
        let at_risk = self.at_risk.get_or_insert_default();
        for partition in Topic::Unsynced.partitions() {
            let log = self.logs.entry(partition).or_default();
            for (offset, id) in std::mem::take(&mut log.records) {
                self.entries[id].offset = None;
                at_risk.extend((log.start <= offset).then_some((id, offset)));
            }
            log.end = 0;
            log.newest.clear();
        }
    }

    /// Ends the time of [`expect_loss`](Self::expect_loss). Returns the confirmed records since
    /// then and before, which a scan must find or a loss report must cover.
    pub(super) fn take_at_risk(&mut self) -> Vec<(Id, Partition, i64)> {
        let mut confirmed = self.at_risk.take().unwrap_or_default();
        let outcome = |id: Id| self.write_of(id).outcome;
        let may_show = |id| !matches!(outcome(id), WriteOutcome::Open | WriteOutcome::Aborted);
        confirmed.retain(|(id, _)| may_show(*id));
        let torn: Vec<_> = confirmed
            .iter()
            .map(|it| self.entries[it.0].write)
            .collect();
        confirmed.retain(|(id, _)| outcome(*id) == WriteOutcome::Committed);
        for write in torn {
            self.writes[write].outcome = WriteOutcome::Torn;
        }
        let locate = |(id, offset): (Id, i64)| (id, self.entries[id].record.partition, offset);
        confirmed.into_iter().map(locate).collect()
    }

    pub(super) fn key_of(&self, id: Id) -> u8 {
        self.entries[id].record.key
    }

    pub(super) fn producer_of(&self, id: Id) -> &'static str {
        self.write_of(id).producer
    }

    fn write_of(&self, id: Id) -> &Write {
        &self.writes[self.entries[id].write]
    }

    fn place(&mut self, id: Id, offset: i64) -> anyhow::Result<()> {
        let partition = self.entries[id].record.partition;
        let known = *self.log(partition).records.entry(offset).or_insert(id);
        ensure!(
            known == id,
            "record {id} has replaced {}",
            self.describe(known)
        );
        let first = *self.entries[id].offset.get_or_insert(offset);
        ensure!(
            first == offset || !self.write_of(id).is_idempotent,
            "{} is also at offset {offset}",
            self.describe(id)
        );
        Ok(())
    }

    fn describe(&self, id: Id) -> String {
        let entry = &self.entries[id];
        let partition = entry.record.partition;
        let offset = entry.offset.unwrap_or(-1);
        let producer = self.producer_of(id);
        format!("record {id} of {producer} (offset {offset} of {partition})")
    }
}
