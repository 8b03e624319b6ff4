//! The one thread that writes. It numbers the lines, ends the intervals of merged events, and
//! announces lost events. A failed write is repeated, while the queue fills up behind it.

use std::{
    io, mem,
    sync::Arc,
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::Value;

use super::{
    Shared,
    event::{Event, EventOutcome, Kind},
    ocsf::{self, Origin},
    queue::Entry,
    sink::Sink,
};

const RETRY_AFTER: Duration = Duration::from_millis(200);

/// Lost events are announced at most this often.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(10);

/// A lasting failure is logged this often.
const WARN_EVERY: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(super) struct Writer {
    shared: Arc<Shared>,
    origin: Origin,
    sink: Sink,
    sequence: u64,
    warned_at: Option<Instant>,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>, origin: Origin) -> Self {
        let sink = Sink::new(shared.config.clone());
        Self {
            shared,
            origin,
            sink,
            sequence: 0,
            warned_at: None,
        }
    }

    /// Writes until the queue is closed. Fails if events are left then.
    pub(super) fn run(mut self) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let queue = &shared.queue;
        let interval = shared.config.merge_interval;
        let mut merge_at = Instant::now() + interval;
        let mut announce_at = Instant::now();
        loop {
            let deadline = if queue.has_gap() {
                merge_at.min(announce_at)
            } else {
                merge_at
            };
            let Some(entries) = queue.take(deadline) else {
                break;
            };
            if announce_at <= Instant::now() && self.announce_gap()? {
                announce_at = Instant::now() + ANNOUNCE_EVERY;
            }
            self.write_all(entries)?;
            if merge_at <= Instant::now() {
                self.write_repeats()?;
                merge_at = Instant::now() + interval;
            }
        }
        self.write_repeats()?;
        self.announce_gap()?;
        self.write(&shared.dated(Event::lifecycle("Stop")))?;
        self.sink.sync()
    }

    fn write_all(&mut self, mut entries: Vec<Entry>) -> io::Result<()> {
        entries
            .iter()
            .try_for_each(|(event, _)| self.write(event))?;
        entries.retain(|(event, _)| event.kind == Kind::Change);
        let is_durable =
            entries.is_empty() || self.sink.sync().map_err(|it| self.warn(&it)).is_ok();
        for (event, waiter) in entries {
            if !is_durable {
                self.shared.queue.count_lost(event.kind);
            } else if let Some(waiter) = waiter {
                let _ = waiter.send(());
            }
        }
        Ok(())
    }

    fn write_repeats(&mut self) -> io::Result<()> {
        let merger = mem::take(&mut *self.shared.merger.lock());
        let failures = mem::take(&mut *self.shared.failures.lock());
        let now_ms = self.shared.clock.wall_ms();
        let mut events = merger.close(now_ms).chain(failures.close(now_ms));
        events.try_for_each(|it| self.write(&it))
    }

    /// Returns whether there was a gap.
    fn announce_gap(&mut self) -> io::Result<bool> {
        let gap = self.shared.queue.take_gap();
        let total: u64 = gap.iter().sum();
        if 0 < total {
            let detail = format!("{total} audit events were lost");
            tracing::warn!("{detail}, because audit.output was full, slow or broken");
            let mut event = self
                .shared
                .dated(Event::lifecycle("EventsLost"))
                .because(&detail);
            event.outcome = EventOutcome::Failure;
            event.set_data(
                Kind::ALL
                    .map(Kind::name)
                    .into_iter()
                    .zip(gap)
                    .collect::<Value>(),
            );
            self.write(&event)?;
        }
        Ok(0 < total)
    }

    fn write(&mut self, event: &Event) -> io::Result<()> {
        self.sequence += 1;
        let line = ocsf::line(event, self.origin, self.sequence);
        let mut done = 0;
        while let Err(error) = self.sink.write(line.as_bytes(), &mut done) {
            if error.kind() == io::ErrorKind::WouldBlock {
                sleep(Duration::from_millis(5));
            } else if self.shared.queue.is_closed() {
                return Err(error);
            } else {
                self.warn(&error);
                sleep(RETRY_AFTER);
            }
        }
        self.shared.queue.count_written(event.kind);
        Ok(())
    }

    fn warn(&mut self, error: &io::Error) {
        if self.warned_at.is_none_or(|it| WARN_EVERY <= it.elapsed()) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(%error, "cannot write the audit log: check audit.output");
        }
    }
}
