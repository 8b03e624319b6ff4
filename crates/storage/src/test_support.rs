//! Helpers for the tests of the log engine: a log in a temporary directory, batches, and reading
//! everything back.

mod hooked_disk;

use std::{ops::Range, path::PathBuf, sync::Arc};

use bytes::Bytes;
use odradek_logged_errors::ErrorCheck;
use odradek_protocol::{
    LeaderEpoch,
    records::{BatchBuilder, BatchRecords, Batches},
};

pub(crate) use self::hooked_disk::{FullDisk, HookedDisk, Hooks};
use crate::{
    append::{AppendContext, AppendOrigin, AppendRequest, Appended},
    config::LogConfig,
    disk::{Disk, RealDisk},
    error::{AppendError, OpenError},
    file_cache::FileCache,
    journal::Journal,
    log::{Log, LogContext, OpenOptions},
    log_dir::{DirHealth, PreviousStop},
    positions::PositionBudget,
    producer_state::ProducerLimits,
    read::{Located, LogSlice, LogView, ReadRequest},
    recovery::Recovery,
};

/// The time at which tests begin.
pub(crate) const NOW_MS: i64 = 1_700_000_000_000;

/// The directory of a test's log, and the settings to open it.
pub(crate) struct LogFixture {
    pub(crate) root: tempfile::TempDir,
    pub(crate) config: LogConfig,
    pub(crate) disk: Arc<dyn Disk>,
    _errors: ErrorCheck,
}

impl LogFixture {
    pub(crate) fn new(config: LogConfig) -> Self {
        let root = tempfile::tempdir().unwrap();
        Self {
            root,
            config,
            disk: Arc::new(RealDisk),
            _errors: ErrorCheck::begin(),
        }
    }

    pub(crate) fn dir(&self) -> PathBuf {
        self.root.path().join("topic-0")
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir().join(name)
    }

    pub(crate) fn file_names(&self, suffix: &str) -> Vec<String> {
        let mut names: Vec<String> = std::fs::read_dir(self.dir())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| name.ends_with(suffix))
            .collect();
        names.sort();
        names
    }

    pub(crate) fn context(&self) -> LogContext {
        let disk = Arc::clone(&self.disk);
        let health = Arc::<DirHealth>::default();
        let id = fastrand::u64(..);
        LogContext {
            journal: Journal::new(disk, self.root.path(), Arc::clone(&health), 1 << 20, id),
            files: FileCache::new(Arc::clone(&self.disk), 64),
            positions: Arc::new(PositionBudget::new(1 << 20)),
            producers: ProducerLimits::default(),
            health,
        }
    }

    pub(crate) fn try_open(
        &self,
        previous_stop: PreviousStop,
        recovery_point: i64,
    ) -> Result<(Log, Recovery), OpenError> {
        Log::open(&self.context(), self.options(previous_stop, recovery_point))
    }

    pub(crate) fn options(&self, previous_stop: PreviousStop, recovery_point: i64) -> OpenOptions {
        OpenOptions {
            dir: self.dir(),
            config: self.config.clone(),
            recovery_point,
            log_start_offset: 0,
            history_start: None,
            previous_stop,
            now_ms: NOW_MS,
        }
    }

    /// Opens the log as after a clean stop (or for the first time).
    pub(crate) fn open(&self) -> Log {
        self.try_open(PreviousStop::Clean, 0).unwrap().0
    }
}

/// The defaults, with segments small enough to roll in a test.
pub(crate) fn small_segments() -> LogConfig {
    LogConfig {
        segment_bytes: 10_000,
        index_interval_bytes: 500,
        ..LogConfig::default()
    }
}

/// A batch as a client sends it: `count` records with values that start with `first` and count up.
pub(crate) fn batch(first: usize, count: usize, value_size: usize) -> BatchBuilder {
    (first..first + count).fold(BatchBuilder::new(), |builder, number| {
        let digits = number.to_string();
        let value = "0".repeat(value_size.saturating_sub(digits.len())) + &digits;
        builder.record(NOW_MS + number as i64, None, Some(value.as_bytes()))
    })
}

pub(crate) fn request(builder: BatchBuilder) -> AppendRequest {
    AppendRequest::new(builder.build().to_bytes())
}

pub(crate) fn from_client() -> AppendContext {
    AppendContext {
        origin: AppendOrigin::Client,
        leader_epoch: LeaderEpoch(3),
        now_ms: NOW_MS,
    }
}

pub(crate) fn try_append(log: &mut Log, builder: BatchBuilder) -> Result<Appended, AppendError> {
    let mut outcome = log.append_group(&[request(builder)], from_client());
    outcome.results.pop().unwrap()
}

pub(crate) fn append(log: &mut Log, builder: BatchBuilder) -> Appended {
    try_append(log, builder).unwrap()
}

/// Appends batches of one record until the log ends at `end`; the value of each record is its
/// offset.
pub(crate) fn fill_to(log: &mut Log, end: i64, value_size: usize) {
    for offset in log.view().log_end_offset()..end {
        append(log, batch(offset as usize, 1, value_size));
    }
}

pub(crate) fn read(view: &LogView, request: &ReadRequest) -> Located {
    match view.locate(request) {
        Located::NeedsDisk => view.locate_on_disk(request).unwrap(),
        located => located,
    }
}

/// The first slice of these offsets.
pub(crate) fn slice_of(view: &LogView, offsets: Range<i64>) -> LogSlice {
    let request = ReadRequest {
        offset: offsets.start,
        upper_offset: offsets.end,
        max_bytes: u32::MAX,
        at_least_one: true,
    };
    match read(view, &request) {
        Located::Slice(slice) => slice,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn bytes_of(slice: &LogSlice) -> Bytes {
    let mut bytes = vec![0; slice.len as usize];
    slice
        .file
        .read_exact_at(&mut bytes, slice.position)
        .unwrap();
    bytes.into()
}

/// Every record from `offset` on: offset and value.
pub(crate) fn read_from(view: &LogView, offset: i64) -> Vec<(i64, Bytes)> {
    let mut records = Vec::new();
    let mut next = offset;
    loop {
        let request = ReadRequest {
            offset: next,
            upper_offset: i64::MAX,
            max_bytes: 4_000,
            at_least_one: true,
        };
        match read(view, &request) {
            Located::Slice(slice) => {
                for batch in Batches::new(bytes_of(&slice)) {
                    let batch = batch.unwrap();
                    batch.verify_crc().unwrap();
                    for record in &BatchRecords::read(&batch).unwrap() {
                        let record = record.unwrap();
                        if offset <= record.offset {
                            let value = Bytes::copy_from_slice(record.value.unwrap());
                            records.push((record.offset, value));
                        }
                    }
                    next = batch.header().next_offset();
                }
                assert!(slice.end_offset.is_none_or(|end| next <= end));
            }
            Located::Empty => return records,
            other => panic!("offset {next}: {other:?}"),
        }
    }
}

/// Checks that the log holds the records that [`fill_to`] wrote, and no others.
pub(crate) fn assert_filled(view: &LogView, from: i64, to: i64) {
    let records = read_from(view, from);
    let offsets: Vec<i64> = records.iter().map(|(offset, _)| *offset).collect();
    assert_eq!(offsets, (from..to).collect::<Vec<_>>());
    for (offset, value) in records {
        let number: i64 = std::str::from_utf8(&value).unwrap().parse().unwrap();
        assert_eq!(number, offset);
    }
    assert_eq!(view.log_end_offset(), to);
}
