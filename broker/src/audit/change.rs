//! The two events of a change: its attempt, and its outcome.
//!
//! **Invariant:** each attempt gets an outcome. It is `unknown` if the request is dropped.

use std::{sync::atomic::Ordering, time::Duration};

use odradek_protocol::ErrorCode;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep, timeout},
};

use super::{
    AuditLog,
    event::{Event, EventOutcome, Kind},
    merge::Repeats,
    queue::{BATCH_EVENTS_MAX, WRITE_TIME_MAX},
};

/// The client gets the message.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error(
    "The change was not made, because the audit log cannot be written \
     (audit.failure=refuse-changes)."
)]
pub(crate) struct NotAudited;

impl NotAudited {
    pub(crate) const CODE: ErrorCode = ErrorCode::PolicyViolation;
}

/// The change of one resource. Dropping it writes the outcome.
#[derive(Debug)]
pub(crate) struct Change {
    log: AuditLog,
    /// The event of the outcome.
    pub(crate) event: Event,
    attempt: Attempt,
}

/// The line that announces a change.
#[derive(Debug)]
enum Attempt {
    /// There is none, or it may not be written.
    Missing,
    Own,
    /// The open attempt of a change that keeps failing.
    Shared(Repeats),
}

impl AuditLog {
    /// Begins a change. Without an [`attempt`](Self::attempt) it leaves an event only if it may
    /// have been made, so that a client cannot fill the log with changes that are refused.
    pub(crate) fn change(&self, mut event: Event) -> Change {
        event.outcome = EventOutcome::Unknown;
        // The outcome is written even if this very change turns its kind off or on.
        let is_wanted = self.wants(Kind::Change) || event.data.contains(r#""audit.events""#);
        let log = Self(self.0.clone().filter(|_| is_wanted));
        Change {
            log,
            event,
            attempt: Attempt::Missing,
        }
    }

    /// Whether no change may be made without its attempt.
    pub(crate) fn is_strict(&self) -> bool {
        self.0.as_ref().is_some_and(|it| it.config.refuses_changes)
    }

    /// Whether changes are refused without a wait, because the writer is stuck.
    pub(crate) fn refuses_changes(&self) -> bool {
        let strict = self.0.as_ref().filter(|it| it.config.refuses_changes);
        strict.is_some_and(|it| WRITE_TIME_MAX <= it.queue.busy_for())
    }

    /// Writes the attempts. After an error the changes must not be made, and have their outcome.
    pub(crate) async fn attempt(&self, mut changes: Vec<&mut Change>) -> Result<(), NotAudited> {
        let mut awaited = Vec::new();
        let began = Instant::now();
        let is_large = BATCH_EVENTS_MAX < changes.len();
        for change in &mut changes {
            let Some(shared) = &change.log.0 else {
                continue;
            };
            let event = &mut change.event;
            let open = shared.failures.lock().open_attempt(event, self.is_strict());
            if let Some(repeats) = open {
                change.attempt = Attempt::Shared(repeats);
                continue;
            }
            change.attempt = Attempt::Own;
            // A large request goes at the writer's pace, so that all its attempts find room.
            while is_large
                && BATCH_EVENTS_MAX < shared.queue.len()
                && began.elapsed().max(shared.queue.busy_for()) < WRITE_TIME_MAX
            {
                sleep(Duration::from_millis(2)).await;
            }
            event.change = Some(shared.changes.fetch_add(1, Ordering::Relaxed));
            let attempt = Event {
                outcome: EventOutcome::Attempt,
                ..shared.dated(event.clone())
            };
            let (sender, receiver) = shared.config.refuses_changes.then(oneshot::channel).unzip();
            shared.queue.push((attempt, sender));
            awaited.extend(receiver);
        }
        if awaited.is_empty() && (changes.is_empty() || !self.refuses_changes()) {
            return Ok(());
        }
        let written = timeout(WRITE_TIME_MAX, async {
            for receiver in awaited {
                receiver.await.ok()?;
            }
            Some(())
        });
        if !self.refuses_changes() && written.await == Ok(Some(())) {
            return Ok(());
        }
        for change in changes {
            change.end(EventOutcome::Failure, Some(&NotAudited.to_string()));
            if matches!(change.attempt, Attempt::Own) {
                change.attempt = Attempt::Missing;
            }
        }
        Err(NotAudited)
    }
}

impl Change {
    pub(crate) fn end(&mut self, outcome: EventOutcome, detail: Option<&str>) {
        self.event.outcome = outcome;
        self.event.detail = detail.map(Into::into);
        if outcome == EventOutcome::Denied {
            self.event.acl = None;
        }
    }

    /// Writes the outcome as it is now. A filter has one outcome for each thing that it matched.
    pub(crate) fn write(&self) {
        let Some(shared) = &self.log.0 else { return };
        let event = shared.dated(self.event.clone());
        let has_failed = event.outcome == EventOutcome::Failure;
        let is_due = match &self.attempt {
            Attempt::Missing => {
                event.change.is_some()
                    || matches!(event.outcome, EventOutcome::Success | EventOutcome::Unknown)
            }
            Attempt::Own => {
                !has_failed || !shared.failures.lock().defer(&event, self.log.is_strict())
            }
            Attempt::Shared(repeats) => !has_failed || !repeats.add(),
        };
        if is_due {
            shared.queue.push((event, None));
        }
    }
}

impl Drop for Change {
    fn drop(&mut self) {
        self.write();
    }
}
