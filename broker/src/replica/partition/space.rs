//! Free space on the disk: decides which appends are accepted when little is left.
//!
//! ```text
//! free bytes      0 ......... reserve/4 ......... reserve/2 ......... reserve .........
//! produce requests   refused                                              accepted
//! internal topics    refused   accepted: groups go on committing
//! all else           accepted: checkpoints, metadata, deletes, retention, compaction, restarts
//! ```
//!
//! An accepted produce request may itself use up to half of the reserve. The restore of a topic
//! leaves one and a half times the reserve.
//!
//! When a disk is completely full, even deleting records fails, because it needs some space. So the
//! broker refuses produce requests when only `storage.min.free.bytes` are left, and uses the rest
//! for its own work. This limit is the *reserve*. The broker accepts produce requests again when
//! the reserve plus one eighth of the reserve is free.
//!
//! The broker rarely asks the file system how much is free. The broker uses one answer for at most
//! a second and at most 16 MiB of appends. Near the limit, an answer is used for fewer bytes. If a
//! write finds no space in spite of the answer (a quota, another process, no inodes), produce
//! requests are refused at once.
//!
//! This module frees no space. It wakes [`housekeeping`](crate::replica::background::housekeeping)
//! for that work.

use std::{path::PathBuf, sync::Arc, time::Duration};

use odradek_storage::{
    disk::Disk,
    log_dir::{DirHealth, LogDir},
};
use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

/// The default of `storage.min.free.bytes` on a large disk.
const RESERVE_DEFAULT: u64 = 256 << 20;
/// On a small disk the default is the size of the file system divided by this.
const RESERVE_DEFAULT_PART: u64 = 10;
/// A produce request is accepted only if `reserve / PRODUCE_FLOOR_PART` bytes stay free after it.
const PRODUCE_FLOOR_PART: u64 = 2;
/// An append to an internal topic is accepted if `reserve / INTERNAL_FLOOR_PART` bytes stay free.
const INTERNAL_FLOOR_PART: u64 = 4;
/// Produce requests are accepted again when `reserve + reserve / HYSTERESIS_PART` bytes are free.
const HYSTERESIS_PART: u64 = 8;

/// The most bytes that are appended before the file system is asked again.
const LOOK_BYTES_MAX: u64 = 16 << 20;
/// The longest time for which an answer is used while appends come.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Produce requests are refused for at least this time, so that frequent changes of the state do
/// not fill the broker's log with messages.
const LOW_MIN: Duration = Duration::from_secs(1);
/// Replaces [`LOW_MIN`] after a write found no space, although the file system had reported free
/// bytes.
const LOW_MIN_AFTER_FAILED_WRITE: Duration = Duration::from_secs(5);

/// The free space for one log directory. See the module's documentation.
#[derive(Debug)]
pub(crate) struct DiskSpace {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    health: Arc<DirHealth>,
    reserve_bytes: u64,
    state: Mutex<State>,
    /// Whether produce requests are refused. Changed only under `state`.
    low: watch::Sender<bool>,
}

#[derive(Debug)]
struct State {
    /// The last answer of the file system, minus the bytes that were appended since.
    free_bytes: u64,
    /// The bytes that may be appended before the file system is asked again.
    credit_bytes: u64,
    looked_at: Instant,
    /// The start and the earliest end of the refusal; `None` while produce requests are accepted.
    low: Option<(Instant, Instant)>,
}

/// The kind of topic of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AppendFor {
    /// A topic of the clients.
    Clients,
    /// A topic of the broker itself, such as `__consumer_offsets`.
    TheBroker,
    /// A topic that is being restored. It waits early, so that it stops no producer.
    Restore,
}

/// The disk has too little space for an append. Nothing was appended; a retry may succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the disk is nearly full: {free_bytes} bytes are free, and {reserve_bytes} are kept in reserve"
)]
pub(crate) struct DiskNearlyFull {
    /// Free bytes at the last check.
    pub(crate) free_bytes: u64,
    /// `storage.min.free.bytes`.
    pub(crate) reserve_bytes: u64,
}

/// The state of the disk, for metrics and the admin port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SpaceReport {
    /// Bytes that may still be written, as the file system says.
    pub(crate) free_bytes: u64,
    /// The broker refuses produce requests when fewer bytes are free.
    pub(crate) reserve_bytes: u64,
    /// Whether produce requests are refused now.
    pub(crate) produces_refused: bool,
}

impl DiskSpace {
    /// The free space for `dir`. `reserve_bytes` is `storage.min.free.bytes`, if configured.
    pub(crate) fn new(dir: &LogDir, reserve_bytes: Option<u64>) -> Self {
        let disk = Arc::clone(dir.disk());
        let directory = dir.path().to_owned();
        let reserve_bytes = reserve_bytes.unwrap_or_else(|| match disk.space(&directory) {
            Ok(space) => RESERVE_DEFAULT.min(space.total_bytes / RESERVE_DEFAULT_PART),
            // If the size is unknown, the disk is assumed to be large.
            Err(_) => RESERVE_DEFAULT,
        });
        let now = Instant::now();
        let space = Self {
            disk,
            directory,
            health: Arc::clone(dir.health()),
            reserve_bytes,
            state: Mutex::new(State {
                free_bytes: u64::MAX,
                credit_bytes: 0,
                looked_at: now,
                low: None,
            }),
            low: watch::Sender::new(false),
        };
        {
            let mut state = space.state.lock();
            space.look(&mut state, now);
            // The previous process may have been refusing produce requests. So after a start the
            // broker needs as much free space as it needs to end a refusal.
            if state.low.is_none() && !space.has_room_again(&state) {
                space.begin_refusing(&mut state, now, LOW_MIN);
            }
        }
        space
    }

    /// Accepts or refuses an append of `bytes`. Blocks only if it must ask the file system, which
    /// is rare.
    pub(crate) fn admit(&self, what: AppendFor, bytes: u64) -> Result<(), DiskNearlyFull> {
        let now = Instant::now();
        let mut state = self.state.lock();
        if state.credit_bytes < bytes || LOOK_INTERVAL <= now - state.looked_at {
            self.look(&mut state, now);
        }
        let leaves =
            |part: u64| bytes.saturating_add(self.reserve_bytes / part) <= state.free_bytes;
        let restore_floor = self.reserve_bytes.saturating_add(self.reserve_bytes / 2);
        let has_room = match what {
            AppendFor::Clients => state.low.is_none() && leaves(PRODUCE_FLOOR_PART),
            AppendFor::TheBroker => leaves(INTERNAL_FLOOR_PART),
            AppendFor::Restore => bytes.saturating_add(restore_floor) <= state.free_bytes,
        };
        if has_room {
            state.free_bytes -= bytes;
            state.credit_bytes = state.credit_bytes.saturating_sub(bytes);
            return Ok(());
        }
        let free_bytes = state.free_bytes;
        if what == AppendFor::Restore {
            return Err(DiskNearlyFull {
                free_bytes,
                reserve_bytes: restore_floor,
            });
        } else if state.low.is_none() {
            self.begin_refusing(&mut state, now, LOW_MIN);
        }
        Err(DiskNearlyFull {
            free_bytes,
            reserve_bytes: self.reserve_bytes,
        })
    }

    /// Notes that a write found no space.
    pub(crate) fn write_found_none(&self) {
        let now = Instant::now();
        let mut state = self.state.lock();
        self.look(&mut state, now);
        match &mut state.low {
            Some((_, until)) => *until = (*until).max(now + LOW_MIN_AFTER_FAILED_WRITE),
            None => self.begin_refusing(&mut state, now, LOW_MIN_AFTER_FAILED_WRITE),
        }
    }

    /// Asks the file system, and returns the state of the disk.
    pub(crate) fn report(&self) -> SpaceReport {
        let mut state = self.state.lock();
        self.look(&mut state, Instant::now());
        SpaceReport {
            free_bytes: state.free_bytes,
            reserve_bytes: self.reserve_bytes,
            produces_refused: state.low.is_some(),
        }
    }

    /// Whether produce requests are refused, as a watch channel.
    pub(crate) fn watch_low(&self) -> watch::Receiver<bool> {
        self.low.subscribe()
    }

    /// Whether produce requests are refused.
    pub(crate) fn is_low(&self) -> bool {
        *self.low.borrow()
    }

    /// Ends the waiting time after a failed write, for tests.
    #[cfg(test)]
    pub(crate) fn forget_failed_write(&self) {
        let now = Instant::now();
        let mut state = self.state.lock();
        if let Some((_, until)) = &mut state.low {
            *until = now;
        }
        self.look(&mut state, now);
    }

    fn look(&self, state: &mut State, now: Instant) {
        state.looked_at = now;
        match self.disk.space(&self.directory) {
            Ok(space) => state.free_bytes = space.free_bytes,
            Err(error) => {
                // Do not refuse on a guess. If there is no space, the write will fail.
                tracing::debug!(%error, "the file system does not report its free space");
                state.credit_bytes = LOOK_BYTES_MAX;
                return;
            }
        }
        let spare_bytes = state.free_bytes.saturating_sub(self.reserve_bytes);
        state.credit_bytes = (spare_bytes / 2).min(LOOK_BYTES_MAX);
        self.health.set_spare_bytes(spare_bytes);
        match state.low {
            None if state.free_bytes < self.reserve_bytes => {
                self.begin_refusing(state, now, LOW_MIN);
            }
            Some((since, until)) if until <= now && self.has_room_again(state) => {
                self.end_refusing(state, now - since);
            }
            _ => {}
        }
    }

    fn has_room_again(&self, state: &State) -> bool {
        let enough = self.reserve_bytes + self.reserve_bytes / HYSTERESIS_PART;
        enough <= state.free_bytes
    }

    fn begin_refusing(&self, state: &mut State, now: Instant, at_least: Duration) {
        state.low = Some((now, now + at_least));
        tracing::error!(
            directory = %self.directory.display(),
            free_bytes = state.free_bytes,
            reserve_bytes = self.reserve_bytes,
            "the disk is nearly full: produce requests are refused until there is room again"
        );
        self.low.send_replace(true);
    }

    fn end_refusing(&self, state: &mut State, lasted: Duration) {
        state.low = None;
        tracing::info!(
            directory = %self.directory.display(),
            free_bytes = state.free_bytes,
            reserve_bytes = self.reserve_bytes,
            lasted_ms = lasted.as_millis() as u64,
            "the disk has room again: produce requests are accepted"
        );
        self.low.send_replace(false);
    }
}

#[cfg(test)]
#[path = "space_tests.rs"]
mod tests;
