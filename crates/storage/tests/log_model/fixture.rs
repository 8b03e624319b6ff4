//! The log under test, and the randomness and the cleaner's supervisor that the models share.

use std::{
    ops::{Deref, DerefMut},
    path::Path,
    sync::Arc,
};

use odradek_storage::{
    cleaner::Supervisor,
    config::LogConfig,
    disk::RealDisk,
    file_cache::FileCache,
    journal::Journal,
    log::{Log, LogContext, OpenOptions},
    log_dir::{DirHealth, PreviousStop},
    positions::PositionBudget,
    producer_state::ProducerLimits,
    retention::PendingDeletion,
};

pub(crate) const START_MS: i64 = 1_700_000_000_000;

/// A log that can be stopped and opened again. Its producers never expire.
pub(crate) struct TestLog {
    /// For the next opening.
    pub(crate) options: OpenOptions,
    log: Option<Log>,
}

impl TestLog {
    pub(crate) fn new(root: &Path, config: LogConfig) -> Self {
        let options = OpenOptions {
            dir: root.join("model-0"),
            config,
            recovery_point: 0,
            log_start_offset: 0,
            history_start: None,
            previous_stop: PreviousStop::Never,
            now_ms: START_MS,
        };
        let log = Some(open(&options));
        Self { options, log }
    }

    /// Stops the log in that way at `now_ms`, and opens it again.
    pub(crate) fn reopen(&mut self, stop: PreviousStop, now_ms: i64) {
        let log = self.log.take().unwrap();
        if stop == PreviousStop::Clean {
            self.options.recovery_point = log.close_clean(now_ms).unwrap();
        } else {
            drop(log);
        }
        self.options.previous_stop = stop;
        self.log = Some(open(&self.options));
    }
}

fn open(options: &OpenOptions) -> Log {
    let health = Arc::<DirHealth>::default();
    let dir = options.dir.parent().unwrap();
    let context = LogContext {
        journal: Journal::new(Arc::new(RealDisk), dir, Arc::clone(&health), 0, 1),
        files: FileCache::new(Arc::new(RealDisk), 64),
        positions: Arc::new(PositionBudget::new(1 << 20)),
        producers: ProducerLimits {
            expiration_ms: i64::MAX,
            ..ProducerLimits::default()
        },
        health,
    };
    Log::open(&context, options.clone()).unwrap().0
}

impl Deref for TestLog {
    type Target = Log;

    fn deref(&self) -> &Log {
        self.log.as_ref().unwrap()
    }
}

impl DerefMut for TestLog {
    fn deref_mut(&mut self) -> &mut Log {
        self.log.as_mut().unwrap()
    }
}

/// Removes files at once.
pub(crate) struct AtOnce;

impl Supervisor for AtOnce {
    fn may_go_on(&mut self, _bytes: u64) -> bool {
        true
    }

    fn new_purge_id(&mut self) -> uuid::Uuid {
        uuid::Uuid::new_v4()
    }

    fn remove_later(&mut self, files: PendingDeletion) {
        files.remove(&(Arc::new(RealDisk) as _)).unwrap();
    }
}

/// A small generator of repeatable randomness (xorshift64*).
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    pub(crate) fn below(&mut self, end: u64) -> u64 {
        (self.next() >> 16) % end
    }

    pub(crate) fn choose<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len() as u64) as usize]
    }

    pub(crate) fn text(&mut self, len: usize) -> Vec<u8> {
        (0..len).map(|_| b'a' + self.below(26) as u8).collect()
    }
}
