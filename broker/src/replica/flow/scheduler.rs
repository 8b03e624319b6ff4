//! Decides when each writer may write to the disk. Pure: the time is an argument.
//!
//! 1. The scheduler measures the disk's rate, and counts the bytes that wait for the disk.
//! 2. Nobody waits during a burst that the disk can finish within [`BURST`].
//! 3. Beyond that, writers share a *pace*: the disk's rate, less while the backlog is longer than
//!    [`BACKLOG`], and more while it is shorter. So the disk stays busy, and its queue short.
//! 4. The pace is [shared fairly](super::fair_queue). A writer waits only if it is ahead of its
//!    share, so a light topic never does.
//!
//! Flushes that fall behind set a pace in the same way: on ZFS only a flush writes anything.
//! Appends that are synced before their answer get no burst, because every other sync waits behind
//! them: the pace is zero while they fill the [queue](Scheduler::queue_time) of the disk.
//!
//! **Bound:** no turn comes while twice `log.recovery.flush.bytes` are unflushed. Markers and the
//! records of internal topics need no turn.

use std::time::Duration;

use tokio::time::Instant;

use super::{fair_queue::FairQueue, writer::Writer};

/// The longest time that the disk may need for a burst, from its first byte to its last.
const BURST: Duration = Duration::from_secs(4);

/// The backlog of an overloaded disk. A flush hands it to the disk at once, and other syncs then
/// wait for it.
const BACKLOG: Duration = Duration::from_millis(300);

/// A flush begins early enough to take about this long.
const FLUSH: Duration = Duration::from_secs(10);

/// No flush begins early for fewer bytes. The first one does, to measure the rate of flushes.
const FLUSH_BYTES_MIN: u64 = 64 << 20;

/// A sync takes about as long as writing this many bytes, however little it has to write.
const SYNC_BYTES: u64 = 1 << 20;

/// The writeback hands the disk a step at a time, and at most two. A step is half of the queue.
const STEP_BYTES_MIN: u64 = 512 << 10;
const STEP_BYTES_MAX: u64 = 4 << 20;

/// A disk stays busy if its queue lasts as long as this many of its fastest syncs.
const QUEUE_SYNCS: u32 = 4;
const QUEUE_MIN: Duration = Duration::from_millis(20);
const QUEUE_MAX: Duration = Duration::from_millis(50);
const QUEUE_BYTES_MIN: u64 = 256 << 10;

/// The fastest sync counts for this long.
const LATENCY_WINDOW: Duration = Duration::from_secs(10);

/// One write takes at most this much of the pace, unless it is a single batch.
const WRITE: Duration = Duration::from_millis(100);
const WRITE_BYTES_MIN: u64 = 256 << 10;

/// A writer may be this far ahead of its share, times its weight. So small bursts never wait.
const ADVANCE_BYTES: u64 = 512 << 10;

/// The same while syncs fill their queue, because an advance comes on top of that queue.
const SYNC_ADVANCE_BYTES: u64 = 64 << 10;

/// A writer asks again after at most this time, because the pace changes.
const PAUSE_MAX: Duration = Duration::from_millis(20);
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// An overload is over when no writer has waited for this long.
const CALM: Duration = Duration::from_secs(5);

/// A disk is reported as slow when producers have kept waiting for this long.
const SLOW_AFTER: Duration = Duration::from_secs(10);

/// The writeback's rate is an average over about this much of the disk's working time.
const RATE_WINDOW: Duration = Duration::from_millis(500);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Scheduler {
    /// `log.recovery.flush.bytes`.
    flush_bytes_max: u64,
    /// Bytes that are appended and not flushed.
    unflushed: u64,
    /// Bytes that wait for their writeback, or for its end.
    backlog: u64,
    /// The part of the backlog that the disk works on, if there is any.
    busy: Option<Busy>,
    /// Bytes whose answers wait for a sync.
    syncing: u64,
    /// The last moment at which they filled the queue, if that is less than [`CALM`] ago.
    sync_queue_full_at: Option<Instant>,
    /// The duration of the fastest recent sync, and its end.
    latency: Option<(Duration, Instant)>,
    writeback_rate: Rate,
    /// The bytes a second of the last large flush.
    flush_rate: Option<f64>,
    /// The last moment at which a burst was too long or a writer waited, during an overload.
    overloaded_at: Option<Instant>,
    /// The first and the last wait of producers, with no [`CALM`] between any two.
    delays: Option<(Instant, Instant)>,
    queue: FairQueue,
    served_at: Instant,
}

#[derive(Debug)]
struct Busy {
    bytes: u64,
    since: Instant,
    /// The time up to here is counted in the rate.
    measured_at: Instant,
}

/// A moving average of bytes a second.
#[derive(Debug, Default)]
struct Rate {
    bytes: f64,
    seconds: f64,
}

/// The place of one write among all others.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn {
    writer: Writer,
    place: u64,
}

impl Rate {
    fn add(&mut self, bytes: u64, took: Duration) {
        let kept = RATE_WINDOW.div_duration_f64(RATE_WINDOW + took);
        self.bytes = self.bytes * kept + bytes as f64;
        self.seconds = self.seconds * kept + took.as_secs_f64();
    }

    fn get(&self) -> Option<f64> {
        (0.0 < self.seconds).then(|| self.bytes / self.seconds)
    }
}

/// The pace that takes `waiting` bytes toward `target`. It is never below two thirds of `rate`.
fn steer(rate: f64, waiting: u64, target: u64) -> f64 {
    rate * (2.0 + target as f64 / waiting.max(1) as f64) / 3.0
}

fn bytes_in(time: Duration, rate: f64) -> u64 {
    (rate * time.as_secs_f64()) as u64
}

fn backlog_target(rate: f64) -> u64 {
    bytes_in(BACKLOG, rate).max(4 * STEP_BYTES_MIN)
}

/// The questions of writers.
impl Scheduler {
    pub(super) fn new(flush_bytes_max: u64, now: Instant) -> Self {
        Self {
            flush_bytes_max,
            unflushed: 0,
            backlog: 0,
            busy: None,
            syncing: 0,
            sync_queue_full_at: None,
            latency: None,
            writeback_rate: Rate::default(),
            flush_rate: None,
            overloaded_at: None,
            delays: None,
            queue: FairQueue::default(),
            served_at: now,
        }
    }

    /// Whether there is a pace. Without one, a writer need not ask.
    pub(super) fn is_pacing(&self) -> bool {
        self.overloaded_at.is_some() || self.sync_queue_full_at.is_some() || self.needs_flush()
    }

    /// The turn for a write of `bytes`. Later writes of the same writer queue behind it.
    pub(super) fn reserve(&mut self, writer: Writer, bytes: u64, now: Instant) -> Turn {
        self.advance(now);
        let place = self.queue.push(writer, bytes);
        Turn { writer, place }
    }

    /// `None` if the turn has come. Otherwise the time after which to ask again.
    pub(super) fn pause(&mut self, turn: Turn, now: Instant) -> Option<Duration> {
        self.advance(now);
        let advance = match self.sync_queue_full_at {
            Some(_) => SYNC_ADVANCE_BYTES,
            None => ADVANCE_BYTES,
        };
        let advance = advance.min(self.flush_bytes_max / 512);
        let bytes = self.queue.bytes_until(turn.place.saturating_sub(advance));
        let is_full = self.flush_bytes_max.saturating_mul(2) <= self.unflushed;
        if bytes == 0.0 && !is_full {
            return None;
        }
        self.overloaded_at = Some(now);
        if turn.writer.delays_producers() {
            let first = self.delays.map_or(now, |(first, _)| first);
            self.delays = Some((first, now));
        }
        let pause = Duration::try_from_secs_f64(bytes / self.pace()).unwrap_or(PAUSE_MAX);
        Some(pause.clamp(PAUSE_MIN, self.refill_time()))
    }

    /// The largest write that keeps the turns short.
    pub(super) fn write_bytes_max(&self) -> u64 {
        let bytes = bytes_in(WRITE, self.pace()).min(self.room() / 4);
        bytes.max(WRITE_BYTES_MIN)
    }

    /// Shares out the bytes for the time since the last call, and begins or ends an overload.
    fn advance(&mut self, now: Instant) {
        let is_recent = |at: &Instant| now.saturating_duration_since(*at) < CALM;
        self.delays = self.delays.filter(|(_, last)| is_recent(last));
        self.overloaded_at = self.overloaded_at.filter(is_recent);
        self.sync_queue_full_at = self.sync_queue_full_at.filter(is_recent);
        let passed = now.saturating_duration_since(self.served_at);
        self.served_at = now;
        self.queue.serve(if self.is_pacing() {
            self.pace() * passed.as_secs_f64()
        } else {
            f64::INFINITY
        });
        if self.is_burst_too_long(now) {
            self.overloaded_at = Some(now);
        }
        if self.sync_room() == 0 {
            self.sync_queue_full_at = Some(now);
        }
    }

    fn is_burst_too_long(&self, now: Instant) -> bool {
        let (Some(busy), Some(rate)) = (&self.busy, self.disk_rate()) else {
            return false;
        };
        let left = BURST.saturating_sub(now.saturating_duration_since(busy.since));
        bytes_in(left, rate).max(backlog_target(rate)) < self.backlog
    }

    /// The writeback's bytes a second. While its first step is late, the most that they can be.
    fn disk_rate(&self) -> Option<f64> {
        self.writeback_rate.get().or_else(|| {
            let busy = self.busy.as_ref()?;
            let took = self.served_at.saturating_duration_since(busy.since);
            (self.queue_time() / 2 < took).then(|| busy.bytes as f64 / took.as_secs_f64())
        })
    }

    /// The bytes a second for all writers together.
    fn pace(&self) -> f64 {
        let mut pace = self.room() as f64 / self.refill_time().as_secs_f64();
        if let Some(rate) = self.disk_rate()
            && self.overloaded_at.is_some()
        {
            // The bytes in the disk's own queue count twice, because they delay every sync.
            let waiting = self.backlog + self.busy.as_ref().map_or(0, |it| it.bytes);
            pace = pace.min(steer(rate, waiting, backlog_target(rate)));
        }
        if let Some(rate) = self.flush_rate
            && 1.0 <= self.flush_pressure()
        {
            pace = pace.min(steer(rate, self.unflushed, self.flush_bytes()));
        }
        pace
    }

    /// The bytes that may still be shared out. The last sixteenth of the bound is not among them,
    /// so that light topics can use their advance.
    fn room(&self) -> u64 {
        let bound = self.flush_bytes_max.saturating_mul(2);
        let room = (bound - bound / 16).saturating_sub(self.unflushed);
        match self.sync_queue_full_at {
            Some(_) => room.min(self.sync_room()),
            None => room,
        }
    }

    /// The time in which the pace shares out the [room](Self::room). It is shorter than the queue,
    /// so that the pace can exceed the measured rate, and find a higher one.
    fn refill_time(&self) -> Duration {
        let of_queue = self.sync_queue_full_at.map(|_| self.queue_time() / 2);
        of_queue.unwrap_or(PAUSE_MAX)
    }

    /// The work that the disk may have for the appends that wait for a sync, and again for the
    /// writeback. Each sync of a light topic waits behind both.
    fn queue_time(&self) -> Duration {
        let time = self.latency.map_or(QUEUE_MAX, |it| it.0 * QUEUE_SYNCS);
        time.clamp(QUEUE_MIN, QUEUE_MAX)
    }

    /// The bytes that still fit into the queue.
    fn sync_room(&self) -> u64 {
        let rate = self.writeback_rate.get().unwrap_or(0.0);
        let bytes_max = bytes_in(self.queue_time(), rate).max(QUEUE_BYTES_MIN);
        bytes_max.saturating_sub(self.syncing)
    }
}

/// The work of the disk.
impl Scheduler {
    pub(super) fn appended(&mut self, bytes: u64, now: Instant) {
        self.advance(now);
        self.unflushed += bytes;
    }

    /// These bytes are flushed, or never will be.
    pub(super) fn flushed(&mut self, bytes: u64, now: Instant) {
        self.advance(now);
        self.unflushed -= bytes;
    }

    /// The answers for these bytes wait for a sync.
    pub(super) fn sync_began(&mut self, bytes: u64, now: Instant) {
        self.advance(now);
        self.syncing += bytes;
        if self.sync_room() == 0 {
            self.sync_queue_full_at = Some(now);
        }
    }

    /// These bytes no longer [wait for a sync](Self::sync_began).
    pub(super) fn sync_ended(&mut self, bytes: u64, now: Instant) {
        self.advance(now);
        self.syncing -= bytes;
    }

    /// The disk has finished a sync that answers wait for.
    pub(super) fn sync_took(&mut self, took: Duration, now: Instant) {
        let is_beaten = |it: (Duration, Instant)| took <= it.0 || it.1 + LATENCY_WINDOW < now;
        if self.latency.is_none_or(is_beaten) {
            self.latency = Some((took, now));
        }
    }

    /// A round of the flusher has ended. A small one says nothing about the rate.
    pub(super) fn flushed_round(&mut self, bytes: u64, partitions: u64, took: Duration) {
        if FLUSH_BYTES_MIN / 2 <= bytes {
            let work = bytes.max(partitions * SYNC_BYTES);
            self.flush_rate = Some(work as f64 / took.max(PAUSE_MIN).as_secs_f64());
        }
    }

    /// The unflushed bytes at which a flush must begin.
    pub(super) fn flush_bytes(&self) -> u64 {
        let in_time = self.flush_rate.map_or(0, |rate| bytes_in(FLUSH, rate));
        in_time.max(FLUSH_BYTES_MIN).min(self.flush_bytes_max)
    }

    pub(super) fn needs_flush(&self) -> bool {
        self.flush_bytes() <= self.unflushed
    }

    /// From 0 where a flush must begin, to 1 at a quarter more. The first flush only measures the
    /// rate, and is in no hurry.
    pub(super) fn flush_pressure(&self) -> f64 {
        let is_measured = self.flush_rate.is_some();
        let begin = if is_measured {
            self.flush_bytes()
        } else {
            self.flush_bytes_max
        };
        (4.0 * self.unflushed.saturating_sub(begin) as f64 / begin as f64).min(1.0)
    }

    /// A flush would put a long backlog into the disk's queue, and there is still room without it.
    pub(super) fn should_flush_wait(&self) -> bool {
        let target = backlog_target(self.writeback_rate.get().unwrap_or(0.0));
        target < self.backlog / 2 && self.unflushed < self.flush_bytes_max
    }

    /// These bytes wait for their writeback.
    pub(super) fn queued(&mut self, bytes: u64, now: Instant) {
        self.advance(now);
        self.backlog += bytes;
    }

    /// The disk has got some of the [queued](Self::queued) bytes.
    pub(super) fn started(&mut self, bytes: u64, now: Instant) {
        let busy = self.busy.get_or_insert(Busy {
            bytes: 0,
            since: now,
            measured_at: now,
        });
        busy.bytes += bytes;
    }

    /// The disk has written some of the [started](Self::started) bytes.
    pub(super) fn written(&mut self, bytes: u64, now: Instant) {
        self.advance(now);
        self.backlog -= bytes;
        if let Some(busy) = &mut self.busy {
            let took = now.saturating_duration_since(busy.measured_at);
            self.writeback_rate.add(bytes, took);
            busy.measured_at = now;
            busy.bytes -= bytes;
        }
        self.busy.take_if(|it| it.bytes == 0);
    }

    /// The size of a step of the writeback.
    pub(super) fn step_bytes(&self) -> u64 {
        let rate = self.writeback_rate.get().unwrap_or(0.0);
        bytes_in(self.queue_time() / 2, rate).clamp(STEP_BYTES_MIN, STEP_BYTES_MAX)
    }

    pub(super) const fn unflushed(&self) -> u64 {
        self.unflushed
    }

    pub(super) const fn backlog(&self) -> u64 {
        self.backlog
    }

    /// The bytes a second that the disk has written while it had work.
    pub(super) fn rate(&self) -> Option<u64> {
        let rates = self.writeback_rate.get().into_iter().chain(self.flush_rate);
        rates.map(|it| it as u64).min()
    }

    /// How long producers have kept waiting for the disk; `None` while it keeps up.
    pub(super) fn slow_for(&mut self, now: Instant) -> Option<Duration> {
        self.advance(now);
        let (first, last) = self.delays?;
        (SLOW_AFTER <= last - first).then(|| now - first)
    }
}

#[cfg(test)]
#[path = "scheduler_tests.rs"]
mod tests;
