//! Builds a batch of dead letters. A dead letter's headers name its record.
//!
//! A dead letter above the topic's size limit goes alone, and compressed. A record that is deleted,
//! corrupt or still too large gets a dead letter without a copy, whose message has the reason.

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::{
    Uuid, dead_letter,
    records::{
        BatchBuilder, BatchRecords, Batches, Record, RecordBatch,
        compression::decompress::DECOMPRESSED_BYTES_MAX,
        recompress::{TargetCompression, recompress},
    },
    uuid_text,
};
use odradek_storage::read::ReadRequest;

use super::LetterError;
use crate::replica::{
    Partition, RepairOutcome,
    cold_cache::{self, Cold},
};

/// The most bytes that the lengths and numbers of a record, or of one header, need.
const RECORD_OVERHEAD: usize = 36;
const HEADER_OVERHEAD: usize = 10;

/// A batch takes no more dead letters at this size, even if the topic allows more.
const BATCH_BYTES_ENOUGH: usize = 1 << 20;

/// The record to copy, or the end of the message of a dead letter without a copy.
type Original<'a> = Result<&'a Record<'a>, &'static str>;

const GONE: &str = " It is not copied: it is deleted or corrupt.";
const TOO_LARGE: &str = " It is not copied: it exceeds max.message.bytes of this topic.";

/// The configs of the dead-letter topic that shape a batch.
#[derive(Clone, Copy)]
pub(super) struct Format {
    pub(super) bytes_max: u32,
    pub(super) compression: Option<TargetCompression>,
    /// A compacted topic refuses a dead letter without a key, and deletes a dead letter without a
    /// value.
    pub(super) is_compacted: bool,
}

impl Format {
    /// The batch in a form that the topic stores unchanged. `None` if each form is too large.
    fn fit(self, batch: RecordBatch) -> Option<RecordBatch> {
        if self.compression.is_none() && batch.header().total_len() <= self.bytes_max as usize {
            return Some(batch);
        }
        let allowed = dead_letter::CODECS
            .into_iter()
            .filter(|it| self.compression.is_none_or(|own| own.codec == it.codec));
        let mut codecs = self.compression.into_iter().chain(allowed);
        codecs.find_map(|it| recompress(&batch, it, self.bytes_max).ok())
    }
}

/// The input for one batch.
pub(super) struct Letters {
    pub(super) group: Arc<str>,
    pub(super) source: Arc<Partition>,
    /// Ascending offsets, with their delivery counts.
    pub(super) due: Vec<(i64, i16)>,
    pub(super) deliveries_max: i16,
    pub(super) has_copies: bool,
    pub(super) source_id: Uuid,
    pub(super) format: Format,
    pub(super) now_ms: i64,
}

impl Letters {
    /// Returns a batch with the first of the due dead letters, and the number of copies that it
    /// should have but lacks. Blocks.
    pub(super) fn build(&self) -> Result<(RecordBatch, u64), LetterError> {
        let mut missing = 0;
        let remark = if self.has_copies { GONE } else { "" };
        let mut batch = BatchBuilder::new();
        let mut due = self.due.iter().copied().peekable();
        // Leaves room for a codec of the topic that makes the batch larger.
        let bytes_max = (self.format.bytes_max - self.format.bytes_max / 128) as usize;
        while let Some(&(first, _)) = due.peek() {
            let (records, end) = match self.read(first) {
                Err(LetterError::Tiered) if 0 < batch.record_count() => break,
                read => read?,
            };
            let records = records.iter().flatten().flatten();
            let is_due =
                |it: &Record<'_>| self.due.binary_search_by_key(&it.offset, |it| it.0).is_ok();
            let records: BTreeMap<_, _> =
                records.filter(is_due).map(|it| (it.offset, it)).collect();
            while let Some(letter) = due.next_if(|it| it.0 < end) {
                let copy = records.get(&letter.0).ok_or(remark);
                let fits = self.add(&mut batch, letter, copy, bytes_max);
                missing += u64::from(fits && self.has_copies && copy.is_err());
                if batch.record_count() == 0 {
                    return Ok(self.build_alone(letter, copy));
                } else if !fits || BATCH_BYTES_ENOUGH <= batch.total_len() {
                    return Ok((batch.build(), missing));
                }
            }
        }
        Ok((batch.build(), missing))
    }

    fn build_alone(&self, letter: (i64, i16), copy: Original<'_>) -> (RecordBatch, u64) {
        let batch_of = |copy| {
            let mut batch = BatchBuilder::new();
            self.add(&mut batch, letter, copy, usize::MAX);
            batch.build()
        };
        // No reader would decompress more.
        let whole = Some(batch_of(copy))
            .filter(|it| copy.is_ok() && it.body().len() as u64 <= DECOMPRESSED_BYTES_MAX);
        match whole.and_then(|it| self.format.fit(it)) {
            Some(batch) => (batch, 0),
            None => (batch_of(copy.and(Err(TOO_LARGE))), self.has_copies.into()),
        }
    }

    /// The records to copy from the batch at `offset`, and the offset that needs the next read.
    fn read(&self, offset: i64) -> Result<(Option<BatchRecords>, i64), LetterError> {
        if !self.has_copies || offset < self.source.log_start() {
            return Ok((None, offset + 1));
        }
        let chunk = self.source.view().read_verified(&(offset..offset + 1), 1);
        if self.source.tier().is_cold(offset) {
            return self.read_history(offset);
        }
        let chunk = chunk.map_err(|_| LetterError::Unreadable)?;
        if let Some(batch) = chunk
            .batches
            .last()
            .filter(|it| offset < it.header().next_offset())
        {
            return Ok((self.decompress(batch), batch.header().next_offset()));
        }
        match chunk
            .damaged
            .map(|it| self.source.scrub().settle_damage(&it))
        {
            None | Some(RepairOutcome::Lost) => Ok((None, offset + 1)),
            Some(RepairOutcome::Restored | RepairOutcome::Elsewhere) => {
                Err(LetterError::Unreadable)
            }
        }
    }

    fn decompress(&self, batch: &RecordBatch) -> Option<BatchRecords> {
        BatchRecords::read_within(batch, self.source.config().decompressed_bytes_max).ok()
    }

    fn read_history(&self, offset: i64) -> Result<(Option<BatchRecords>, i64), LetterError> {
        let request = ReadRequest {
            offset,
            upper_offset: i64::MAX,
            max_bytes: 0,
            at_least_one: true,
        };
        let slice = match self.source.tier().read_history(&request) {
            Cold::Batches(slice, _) => slice,
            Cold::Pending => return Err(LetterError::Tiered),
            Cold::Empty | Cold::Lost | Cold::Gap => return Ok((None, offset + 1)),
        };
        let bytes = cold_cache::bytes_of(&slice).map_err(|_| LetterError::Unreadable)?;
        let batch = Batches::new(bytes).find_map(Result::ok);
        let records = batch.and_then(|it| self.decompress(&it));
        Ok((records, slice.end_offset.unwrap_or(offset + 1)))
    }

    /// Returns false, and adds nothing, if the batch could become larger than `bytes_max`.
    fn add(
        &self,
        batch: &mut BatchBuilder,
        (offset, deliveries): (i64, i16),
        copy: Original<'_>,
        bytes_max: usize,
    ) -> bool {
        let cause = if deliveries < self.deliveries_max {
            "A consumer rejected the record."
        } else {
            "The record reached the delivery count limit."
        };
        let remark = copy.err().unwrap_or_default();
        let copy = copy.ok();
        let topic = self.source.topic();
        let index = self.source.index();
        let is_compacted = self.format.is_compacted;
        let is_kept = |field: Option<&[u8]>| field.is_some() || !is_compacted;
        let copied = match copy.map(|it| (is_kept(it.key), is_kept(it.value))) {
            None => "none",
            Some((true, true)) => "key,value,headers",
            Some((true, false)) => "key,headers",
            Some((false, true)) => "value,headers",
            Some((false, false)) => "headers",
        };
        let own = [
            (dead_letter::TOPIC, topic.to_string()),
            (dead_letter::PARTITION, index.to_string()),
            (dead_letter::OFFSET, offset.to_string()),
            (dead_letter::GROUP, self.group.to_string()),
            (dead_letter::DELIVERY_COUNT, deliveries.to_string()),
            (dead_letter::MESSAGE, format!("{cause}{remark}")),
            (dead_letter::TOPIC_ID, uuid_text::encode(self.source_id)),
            (dead_letter::COPIED, copied.to_owned()),
        ];
        let own = own
            .iter()
            .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
        let copied = copy.into_iter().flat_map(|it| it.headers.clone());
        // A producer must not be able to forge the origin of a dead letter.
        let headers = copied
            .filter(|it| !it.0.starts_with(dead_letter::HEADER_PREFIX.as_bytes()))
            .chain(own);
        let (key, value) = copy.map_or((None, None), |it| (it.key, it.value));
        let name = || dead_letter::placeholder_key(&self.group, topic, index, offset);
        let name = is_compacted.then(name);
        let key = key.or_else(|| name.as_deref().map(str::as_bytes));
        let value = value.or_else(|| is_compacted.then_some(&[]));
        let len = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
        let header_bytes = headers
            .clone()
            .map(|it| HEADER_OVERHEAD + it.0.len() + len(it.1));
        let bytes = RECORD_OVERHEAD + len(key) + len(value) + header_bytes.sum::<usize>();
        let fits = batch.total_len() + bytes <= bytes_max;
        if fits {
            let headers: Vec<_> = headers.collect();
            batch.push(self.now_ms, key, value, headers.iter().copied());
        }
        fits
    }
}
