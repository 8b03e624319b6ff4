//! Finds the batches from an offset on. Only their headers are kept; the records stay in the file.
//!
//! **Invariant:** a gap between or inside batches is reported only after the log has verified it. A
//! corrupt offset looks like a gap, and a share group never returns to the offsets of a gap. The
//! same holds for a batch to skip, unless it was appended a moment ago.

use std::{io, ops::Range, sync::Arc};

use odradek_coordinator::share_partition::acquire::Batch;
use odradek_protocol::records::{BatchHeader, Batches, HEADER_LEN, RecordBatch, find_record};
use odradek_storage::{
    error::ReadError,
    index::transaction::AbortedTransaction,
    read::{Located, LogSlice, LogView, ReadRequest},
};

use super::error::ShareError;
use crate::{
    disk::DiskPool,
    replica::{
        Partition,
        cold_cache::{self, Cold},
    },
};

/// The limits of one scan, which serves several fetches. Usual batches reach the limit in bytes
/// first, and the log then knows the position of the next scan without the disk.
const BATCHES_MAX: usize = 512;
const BYTES_MAX: u32 = 4 << 20;

/// A scan of tiered records has its own copy of them, so it is small.
const COLD_BYTES_MAX: u32 = 256 << 10;

/// After a batch below this size, the next read takes [`WINDOW_BYTES`] and not only a header.
const SMALL_BATCH_BYTES: usize = 2 << 10;
const WINDOW_BYTES: usize = 16 << 10;

/// Consecutive batches of one file.
#[derive(Debug)]
pub(super) struct Scan {
    /// The log has no record between this offset and the first batch.
    from: i64,
    hides_aborted: bool,
    /// Whether the batches are a copy from the bucket.
    is_cold: bool,
    slice: LogSlice,
    batches: Vec<Batch>,
    /// The number of first batches that have a record for each of their offsets.
    dense: usize,
}

/// The partition's examination reports the details.
#[derive(Debug, thiserror::Error)]
enum ScanError {
    #[error(transparent)]
    Log(#[from] ReadError),
    #[error(transparent)]
    Header(#[from] io::Error),
}

/// The offset at which a group must stop reading.
pub(super) fn readable_end(partition: &Partition, hides_aborted: bool) -> i64 {
    if hides_aborted {
        partition.last_stable()
    } else {
        partition.high_watermark()
    }
}

/// The bytes that can be read from `offset` on; `u32::MAX` if memory does not know them.
pub(super) fn readable_bytes(partition: &Partition, offset: i64, hides_aborted: bool) -> u32 {
    let request = request(partition, offset, hides_aborted);
    match partition.view().locate(&request) {
        Located::Slice(slice) if slice.end_offset == Some(request.upper_offset) => slice.len,
        _ => u32::MAX,
    }
}

/// The first corrupt offset in the batches of ascending ranges. Reads each batch once. Blocks.
pub(super) fn first_damage(view: &LogView, ranges: &[Range<i64>]) -> Option<i64> {
    let mut next = view.local_start().0;
    for offsets in ranges {
        next = next.max(offsets.start);
        while next < offsets.end {
            match view.read_verified(&(next..offsets.end), BYTES_MAX as usize) {
                Ok(chunk) if chunk.damaged.is_none() => next = chunk.next_offset.max(next + 1),
                Ok(chunk) => return chunk.damaged.map(|it| it.start),
                Err(_) => return Some(next),
            }
        }
    }
    None
}

fn request(partition: &Partition, offset: i64, hides_aborted: bool) -> ReadRequest {
    let upper_offset = readable_end(partition, hides_aborted);
    ReadRequest {
        offset,
        upper_offset,
        max_bytes: BYTES_MAX,
        at_least_one: true,
    }
}

impl Scan {
    /// `None` if there is no batch to read, or if it is on its way from the bucket. Cancellation
    /// safe.
    pub(super) async fn read(
        partition: &Arc<Partition>,
        from: i64,
        hides_aborted: bool,
        pool: &DiskPool,
    ) -> Result<Option<Self>, ShareError> {
        let mut request = request(partition, from, hides_aborted);
        loop {
            if !partition.tier().is_cold(request.offset) {
                let scan = Self::read_local(partition, request, hides_aborted, pool).await;
                // Eviction may have removed the records, or their aborted transactions.
                if !partition.tier().is_cold(request.offset) {
                    return Ok(scan?.map(|scan| Self { from, ..scan }));
                }
            }
            let max_bytes = COLD_BYTES_MAX;
            match partition.tier().read_history(&ReadRequest {
                max_bytes,
                ..request
            }) {
                Cold::Batches(slice, aborted) => {
                    let slice = cold_cache::detached(&slice);
                    let scan = slice.and_then(|it| Self::of(it, from, hides_aborted, |_| aborted));
                    let mut scan = scan.map_err(|_| ShareError::Unreadable)?;
                    scan.is_cold = true;
                    return Ok(Some(scan));
                }
                Cold::Empty | Cold::Pending => return Ok(None),
                Cold::Lost => return Err(ShareError::Unreadable),
                Cold::Gap => request.offset = partition.local_start().0,
            }
        }
    }

    async fn read_local(
        partition: &Arc<Partition>,
        request: ReadRequest,
        hides_aborted: bool,
        pool: &DiskPool,
    ) -> Result<Option<Self>, ShareError> {
        let from = request.offset;
        let view = partition.view().clone();
        let of = move |view: &LogView, slice| {
            Self::of(slice, from, hides_aborted, |it| {
                view.aborted_transactions(&it)
            })
        };
        if let Located::Slice(slice) = view.locate(&request)
            && slice.hot
            && !partition.must_verify(&slice)
            && let Ok(scan) = of(&view, slice)
            && !scan.has_gaps()
            && view.holds(&scan.slice)
        {
            return Ok(Some(scan));
        }
        let source = Arc::clone(partition);
        let job = move || {
            let mut scan = loop {
                let Located::Slice(mut slice) = view.locate_on_disk(&request)? else {
                    return Ok(None);
                };
                if source.must_verify(&slice) {
                    slice = slice.verified(source.is_compacted_at(from))?;
                }
                let scan = of(&view, slice)?;
                if view.holds(&scan.slice) {
                    break scan;
                }
            };
            if scan.verify(&view).is_err() {
                // The batches before the corruption can still be delivered.
                scan.batches.truncate(1);
                scan.verify(&view)?;
            }
            scan.find_kept()?;
            Ok::<_, ScanError>(Some(scan))
        };
        let read = pool.run(job).await.map_err(|_| ShareError::Unreadable)?;
        read.map_err(|error| {
            tracing::debug!(partition = %partition.identity(), %error, "cannot read batch headers");
            partition.scrub().examine(from);
            ShareError::Unreadable
        })
    }

    /// Blocks, unless the slice is in the page cache.
    fn of(
        slice: LogSlice,
        from: i64,
        hides_aborted: bool,
        aborted_in: impl FnOnce(Range<i64>) -> Vec<AbortedTransaction>,
    ) -> io::Result<Self> {
        let headers = headers(&slice)?;
        let aborted = match headers.last() {
            Some((_, last)) if hides_aborted => aborted_in(from..last.next_offset()),
            _ => Vec::new(),
        };
        let is_aborted = |header: &BatchHeader| {
            let mut own = aborted
                .iter()
                .filter(|it| it.producer_id == header.producer_id);
            header.attributes.is_transactional()
                && own.any(|it| (it.first_offset..it.last_offset).contains(&header.last_offset()))
        };
        let batches = headers.iter().map(|(position, header)| Batch {
            offsets: header.base_offset..header.next_offset(),
            position: *position,
            bytes: header.total_len() as u32,
            timestamp_ms_max: header.max_timestamp,
            is_deliverable: 0 < header.record_count
                && !header.attributes.is_control()
                && !is_aborted(header),
            kept: None,
        });
        Ok(Self {
            dense: headers.iter().take_while(|(_, it)| is_dense(it)).count(),
            from,
            hides_aborted,
            is_cold: false,
            slice,
            batches: batches.collect(),
        })
    }

    /// Verifies the batches, if a group would skip offsets because of their headers. Blocks.
    fn verify(&self, view: &LogView) -> Result<(), ReadError> {
        if self.has_gaps() || self.batches.iter().any(|it| !it.is_deliverable) {
            view.verify(&(self.from..self.end().max(self.from + 1)))?;
        }
        Ok(())
    }

    /// Reads which offsets of compacted batches still have a record. Blocks.
    fn find_kept(&mut self) -> io::Result<()> {
        let batches = self.batches.iter_mut().skip(self.dense);
        for batch in batches.filter(|it| it.is_deliverable) {
            let mut bytes = vec![0; batch.bytes as usize];
            self.slice.file.read_exact_at(&mut bytes, batch.position)?;
            let read = Batches::new(bytes.into()).find_map(Result::ok);
            batch.kept = read.as_ref().and_then(kept_offsets);
        }
        Ok(())
    }

    fn end(&self) -> i64 {
        self.batches.last().map_or(self.from, |it| it.offsets.end)
    }

    fn has_gaps(&self) -> bool {
        let mut next = self.slice.first_offset.min(self.from);
        let mut batches = self.batches.iter();
        self.dense < self.batches.len()
            || batches.any(|it| std::mem::replace(&mut next, it.offsets.end) != it.offsets.start)
    }

    /// Whether this scan can replace a new one with these arguments. The file of an evicted segment
    /// may be gone, and each response that fails on it would use up a delivery.
    pub(super) fn serves(&self, partition: &Partition, from: i64, hides_aborted: bool) -> bool {
        (self.from..self.end()).contains(&from)
            && self.hides_aborted == hides_aborted
            && (self.is_cold || !partition.tier().is_cold(from))
    }

    /// The batches that end after `offset`.
    pub(super) fn batches_from(&self, offset: i64) -> &[Batch] {
        &self.batches[self.batches.partition_point(|it| it.offsets.end <= offset)..]
    }

    /// Adds one of the batches to the file ranges of a response.
    pub(super) fn send(&self, batch: &Batch, slices: &mut Vec<LogSlice>) {
        match slices.last_mut() {
            Some(last)
                if Arc::ptr_eq(&last.file, &self.slice.file)
                    && last.position + u64::from(last.len) == batch.position =>
            {
                last.len += batch.bytes;
                last.hot &= self.slice.hot;
            }
            _ => slices.push(LogSlice {
                position: batch.position,
                len: batch.bytes,
                first_offset: batch.offsets.start,
                end_offset: None,
                ..self.slice.clone()
            }),
        }
    }
}

fn is_dense(header: &BatchHeader) -> bool {
    i64::from(header.record_count) == header.next_offset() - header.base_offset
}

/// The offsets of the records; `None` if the batch has all of its offsets, or cannot be read.
fn kept_offsets(batch: &RecordBatch) -> Option<Box<[i64]>> {
    if is_dense(batch.header()) || batch.verify_crc().is_err() {
        return None;
    }
    let mut offsets = Vec::new();
    find_record(batch, |offset, _| {
        offsets.push(offset);
        false
    });
    (offsets.len() == batch.header().record_count as usize).then(|| offsets.into())
}

/// The first headers of a slice, with their positions. A corrupt header ends the list, and is an
/// error only if it is the first.
fn headers(slice: &LogSlice) -> io::Result<Vec<(u64, BatchHeader)>> {
    let mut position = slice.position;
    let end = slice.position + u64::from(slice.len);
    let mut window = Vec::new();
    let mut used = 0;
    let mut wanted = HEADER_LEN;
    let mut headers = Vec::new();
    while position < end && headers.len() < BATCHES_MAX {
        let left = (end - position) as usize;
        if window.len() < used + HEADER_LEN {
            window.resize(wanted.min(left), 0);
            slice.file.read_exact_at(&mut window, position)?;
            used = 0;
        }
        let fits = |it: &BatchHeader| {
            it.total_len() <= left && slice.end_offset.is_none_or(|end| it.next_offset() <= end)
        };
        let Some(header) = BatchHeader::parse(&window[used..]).ok().filter(fits) else {
            break;
        };
        headers.push((position, header));
        let len = header.total_len();
        position += len as u64;
        used += len;
        wanted = if len < SMALL_BATCH_BYTES {
            WINDOW_BYTES
        } else {
            HEADER_LEN
        };
    }
    if headers.is_empty() {
        return Err(io::ErrorKind::InvalidData.into());
    }
    Ok(headers)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::replica::retention_race;

    #[tokio::test]
    async fn no_aborted_record_is_delivered_while_its_segment_is_deleted() {
        // Without the verification, the scan needs no disk thread.
        for config in ["", "log.read.verify.enable=false"] {
            retention_race::sweep(config, async |broker| {
                let partition = broker.partition("t", 0);
                let scan = Scan::read(&partition, 0, true, &broker.pool).await.unwrap();
                let batches = scan.map_or_default(|it| it.batches);
                assert!(batches.iter().all(|it| !it.is_deliverable), "{config}");
                !batches.is_empty()
            })
            .await;
        }
    }
}
