//! Reads one partition for a query.
//!
//! Kafka reads only forwards. So a query for the newest records reads windows of offsets, each one
//! before the previous one.
//!
//! **Invariant:** each matching record that was not taken is in [`Lane::rest`].

use std::{
    collections::{BTreeSet, VecDeque},
    ops::Range,
};

use odradek_protocol::records::{BatchError, BatchRecords, Batches, Record, RecordBatch};

use super::{
    decode::{Decoder, Readings},
    filter::{Filter, Match},
    found::{Found, Limits},
    outcomes::{self, Outcomes},
    pace::Pace,
    source::{Fetched, Source},
};
use crate::web::problem::Problem;

/// A batch that expands to more is skipped, with a warning.
const DECOMPRESSED_BYTES_MAX: u64 = 32 << 20;

/// The intended size of a window, and the most bytes that a lane keeps besides one record.
const WINDOW_BYTES: usize = 1 << 20;

/// Further warnings of one step would only repeat the first ones.
const WARNINGS_MAX: usize = 5;

/// The state that all lanes of a query share.
pub(crate) struct Reader<S> {
    pub(crate) source: S,
    pub(crate) decoder: Decoder,
    pub(crate) filter: Option<Filter>,
    pub(crate) limits: Limits,
    pub(crate) outcomes: Outcomes,
    pub(crate) pace: Pace,
    /// Says which records the query could not look at.
    pub(crate) warnings: BTreeSet<String>,
}

#[derive(Debug)]
pub(crate) struct Lane {
    pub(crate) partition: i32,
    is_backwards: bool,
    unread: Range<i64>,
    /// The matches that were read and not taken, in the order of their offsets.
    found: VecDeque<Found>,
    pub(crate) found_bytes: usize,
    /// The size of the next window in offsets, and the most matches that the lane keeps.
    window: i64,
    /// A timestamp near the next unread record.
    frontier: Option<i64>,
}

/// The progress through one range of offsets.
#[derive(Debug, Default)]
struct Pass {
    /// All matches from this offset up to `position` are in the lane.
    start: i64,
    position: i64,
    /// The size of the records in that range.
    bytes: usize,
    /// The size of all records that were decoded.
    work_bytes: usize,
    /// Whether the pass may end early. The first pass of a lane must not, so each step advances.
    may_stop: bool,
    /// Whether it has ended early, because the step is over.
    is_stopped: bool,
}

impl<S> Reader<S> {
    pub(crate) fn warn(&mut self, warning: String) {
        if self.warnings.len() < WARNINGS_MAX {
            self.warnings.insert(warning);
        }
    }

    fn matches(&mut self, record: &Record<'_>, readings: &Readings) -> bool {
        let result = self
            .filter
            .as_ref()
            .map_or(Match::Yes, |it| it.test(record, readings));
        if result == Match::TooLarge {
            let warning = "Some records are too large for this kind of search. A search for text \
                reads whole records.";
            self.warn(warning.to_owned());
        }
        result == Match::Yes
    }
}

impl Lane {
    pub(crate) const fn new(
        partition: i32,
        unread: Range<i64>,
        is_backwards: bool,
        window: i64,
    ) -> Self {
        Self {
            partition,
            is_backwards,
            unread,
            found: VecDeque::new(),
            found_bytes: 0,
            window,
            frontier: None,
        }
    }

    /// The next match, if it was read already.
    pub(crate) fn peek(&self) -> Option<&Found> {
        if self.is_backwards {
            self.found.back()
        } else {
            self.found.front()
        }
    }

    pub(crate) fn take(&mut self) -> Option<Found> {
        let next = if self.is_backwards {
            self.found.pop_back()
        } else {
            self.found.pop_front()
        }?;
        self.found_bytes -= next.memory_bytes();
        Some(next)
    }

    /// The lane with the lowest rank has the next record in time. An unread lane comes first.
    pub(crate) fn rank(&self) -> Option<i64> {
        let time = self.peek().map(|it| it.timestamp).or(self.frontier)?;
        Some(if self.is_backwards {
            time.saturating_neg()
        } else {
            time
        })
    }

    /// The offsets for the next step.
    pub(crate) fn rest(&self) -> Range<i64> {
        match self.peek() {
            Some(next) if self.is_backwards => self.unread.start..next.offset + 1,
            Some(next) => next.offset..self.unread.end,
            None => self.unread.clone(),
        }
    }

    /// Reads the next offsets. The lane must have no match waiting.
    pub(crate) async fn read(&mut self, reader: &mut Reader<impl Source>) -> Result<(), Problem> {
        let Range { start, end } = self.unread;
        let may_stop = self.frontier.is_some();
        let pass_from = |start| Pass {
            start,
            position: start,
            may_stop,
            ..Pass::default()
        };
        if !self.is_backwards {
            let mut pass = pass_from(start);
            self.read_fetch(&mut pass, reader).await?;
            self.unread.start = pass.position.min(end);
            self.window = self.window.saturating_mul(4);
            return Ok(());
        }
        let mut pass = pass_from(start.max(end - self.window));
        while pass.position < end {
            if 4 * WINDOW_BYTES < pass.work_bytes {
                // The records are larger than expected. A later window reads these offsets again.
                pass = pass_from(end - 1 - (end - 1 - pass.position) / 8);
                self.found = VecDeque::new();
                self.found_bytes = 0;
            }
            self.read_fetch(&mut pass, reader).await?;
            if pass.is_stopped {
                self.found = VecDeque::new();
                self.found_bytes = 0;
                return Ok(());
            }
        }
        self.unread.end = pass.start;
        let growth = (WINDOW_BYTES as f64 / pass.bytes.max(1) as f64).min(8.0);
        self.window = (((end - pass.start) as f64 * growth) as i64).max(1);
        Ok(())
    }

    async fn read_fetch(
        &mut self,
        pass: &mut Pass,
        reader: &mut Reader<impl Source>,
    ) -> Result<(), Problem> {
        let first = pass.position;
        let work_before = pass.work_bytes;
        let Fetched {
            batches,
            mut aborted,
        } = reader.source.fetch(self.partition, first).await?;
        reader.pace.resume();
        let mut batches = Batches::new(batches);
        while let Some(batch) = batches.next() {
            let batch = match batch {
                Ok(batch) => batch,
                Err(BatchError::Incomplete { .. }) => break,
                Err(error) => return Err(Problem::unavailable(self.unreadable(pass, &error))),
            };
            let header = *batch.header();
            let transaction = if let Some(aborted) = &mut aborted {
                outcomes::of_stable(&header, aborted)
            } else {
                let Reader {
                    source,
                    outcomes,
                    pace,
                    ..
                } = &mut *reader;
                outcomes
                    .of_unstable(source, pace, self.partition, &header, batches.clone())
                    .await?
            };
            if !header.attributes.is_control() && header.base_offset < self.unread.end {
                match self.read_batch(&batch, transaction, pass, reader).await {
                    Ok(()) if pass.is_stopped => return Ok(()),
                    Ok(()) if !self.is_backwards && self.is_full(&reader.limits) => return Ok(()),
                    Ok(()) => {}
                    Err(error) => {
                        reader.warn(self.unreadable(pass, &*error));
                        pass.work_bytes += DECOMPRESSED_BYTES_MAX as usize;
                        reader.pace.spend(DECOMPRESSED_BYTES_MAX as usize).await;
                    }
                }
            }
            pass.position = pass.position.max(header.next_offset());
            if self.unread.end <= pass.position || work_before + WINDOW_BYTES < pass.work_bytes {
                break;
            }
        }
        if pass.position == first {
            // Compaction has removed all later records.
            pass.position = self.unread.end;
        }
        Ok(())
    }

    async fn read_batch(
        &mut self,
        batch: &RecordBatch,
        transaction: Option<&'static str>,
        pass: &mut Pass,
        reader: &mut Reader<impl Source>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        batch.verify_crc()?;
        for record in &BatchRecords::read_within(batch, DECOMPRESSED_BYTES_MAX)? {
            let record = record?;
            if self.unread.end <= record.offset {
                break;
            }
            // Forwards, each record that was read is progress.
            let may_stop = pass.may_stop || (!self.is_backwards && pass.start < pass.position);
            if may_stop && reader.pace.is_step_over() {
                pass.is_stopped = true;
                break;
            }
            let size = size(&record);
            pass.work_bytes += size;
            reader.pace.spend(size).await;
            if record.offset < pass.position {
                continue;
            }
            if !self.is_backwards || pass.bytes == 0 {
                self.frontier = Some(record.timestamp);
            }
            pass.position = record.offset + 1;
            pass.bytes += size;
            let readings = reader.decoder.read(&record, &mut reader.pace).await;
            if !reader.matches(&record, &readings) {
                continue;
            }
            // Only a pass backwards gets here with a full lane. It keeps the newest matches.
            while self.is_full(&reader.limits)
                && let Some(oldest) = self.found.pop_front()
            {
                self.found_bytes -= oldest.memory_bytes();
                pass.start = oldest.offset + 1;
                self.frontier = Some(oldest.timestamp);
            }
            let found = Found::new(
                self.partition,
                &record,
                readings,
                transaction,
                &reader.limits,
            );
            self.found_bytes += found.memory_bytes();
            self.found.push_back(found);
            if !self.is_backwards && self.is_full(&reader.limits) {
                break;
            }
        }
        Ok(())
    }

    fn is_full(&self, limits: &Limits) -> bool {
        limits.records.min(self.window as usize) <= self.found.len()
            || WINDOW_BYTES <= self.found_bytes
    }

    fn unreadable(&self, pass: &Pass, error: &dyn std::error::Error) -> String {
        let partition = self.partition;
        let offset = pass.position;
        format!("The batch at offset {offset} of partition {partition} cannot be read: {error}.")
    }
}

/// About the encoded size of a record.
fn size(record: &Record<'_>) -> usize {
    let size = |field: Option<&[u8]>| 4 + field.map_or(0, <[u8]>::len);
    let headers = record
        .headers
        .clone()
        .map(|(key, value)| key.len() + size(value));
    size(record.key) + size(record.value) + headers.sum::<usize>()
}
