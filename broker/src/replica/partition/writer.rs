//! Writes the appends of a leader to its log. One thread at a time writes.
//!
//! The first append schedules a *drain* on the disk pool. The drain takes a group of appends from
//! the queue (one leader epoch, up to about 8 MiB), writes the group to the log with one write,
//! publishes the new log end, and notifies the watchers. Appends that arrive meanwhile form the
//! next group. The drain never syncs: the answers wait as [unsynced](super::unsynced) records do.
//!
//! The partitions of one request share a job ([`Drains`]). It writes to all of them before it wakes
//! any task, so a follower gets their records in one response, and they share one sync.

use std::{
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, atomic::Ordering},
};

use odradek_protocol::LeaderEpoch;
use odradek_replication::{LogFailure, ReplicaState, access::Access, state::mirror::Beginning};
use odradek_storage::{
    append::{Admission, AppendContext, AppendOrigin, AppendRequest},
    error::{AppendError as LogAppendError, LogError},
    log::Log,
};
use smallvec::SmallVec;
use tokio::{sync::oneshot, time::Instant};

use super::{
    Partition,
    append_queue::{
        AppendError, AppendQueue, AppendResult, GROUP_BYTES_MAX, Group, InLog, refuse_all,
    },
    guarded_log::GuardedLog,
    space::AppendFor,
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::{SERIAL_TIME_MAX, Work},
};

/// Partitions whose drains share one job of the disk pool. The job is scheduled on drop.
#[derive(Debug, Default)]
pub(crate) struct Drains {
    client: Partitions,
    priority: Partitions,
}

/// A partition has a queue and a drain for each class. The log's lock lets one write at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// Records of clients. They wait for their turn if the disk is slow.
    Client,
    /// Role changes, markers, and all records of internal topics. A batch that a marker overtakes
    /// is checked like one that the network has delayed.
    Priority,
}

type Partitions = SmallVec<Arc<Partition>, 4>;

/// The results of a group, which its requests have not got yet.
type Answers = Group<(oneshot::Sender<AppendResult>, AppendResult)>;

impl Drains {
    /// Takes over the duty to drain `partition`.
    pub(super) fn add(&mut self, partition: &Arc<Partition>, class: Class) {
        if class == Class::Client && partition.awaits_first_records() {
            // The first append syncs several times. A new topic would occupy all clients' threads.
            let partitions = SmallVec::from([Arc::clone(partition)]);
            let pool = &partition.services.pool;
            pool.spawn_as(Work::Upkeep, move || {
                schedule(drain_round(partitions, class), class);
            });
        } else if partition.append_may_wait() || partition.awaits_first_records() {
            // No other partition should wait with it.
            partition.schedule_drain(class);
        } else if class == Class::Client {
            self.client.push(Arc::clone(partition));
        } else {
            self.priority.push(Arc::clone(partition));
        }
    }
}

impl Drop for Drains {
    fn drop(&mut self) {
        schedule(mem::take(&mut self.priority), Class::Priority);
        schedule(mem::take(&mut self.client), Class::Client);
    }
}

fn schedule(partitions: Partitions, class: Class) {
    let Some(first) = partitions.first().cloned() else {
        return;
    };
    let job = move || drain(partitions, class);
    match class {
        Class::Client => first.services.pool.spawn(job),
        Class::Priority => first.services.pool.spawn_as(Work::Priority, job),
    }
}

fn schedule_in_parts(partitions: &[Arc<Partition>], size: usize, class: Class) {
    for part in partitions.chunks(size) {
        schedule(part.into(), class);
    }
}

/// Runs round after round, until the queues are empty or another job needs the thread.
fn drain(mut partitions: Partitions, class: Class) {
    let queued = |it: &Partition| match class {
        Class::Client => it.services.pool.queued(),
        Class::Priority => it.services.pool.queued_as(Work::Priority),
    };
    loop {
        partitions = drain_round(partitions, class);
        if partitions.first().is_none_or(|it| 0 < queued(it)) {
            return schedule(partitions, class);
        }
    }
}

/// Appends one group to each partition, and returns those that the caller must go on with. If that
/// takes long, the partitions are split into jobs of the size that the disk has managed in time: on
/// a slow disk, one for each partition.
fn drain_round(mut partitions: Partitions, class: Class) -> Partitions {
    let began = Instant::now();
    let mut written = SmallVec::<_, 4>::with_capacity(partitions.len());
    let mut waiting = mem::take(&mut partitions).into_iter();
    let mut is_late = false;
    while !is_late && let Some(partition) = waiting.next() {
        let high_watermark = partition.high_watermark();
        let answers = partition.drain_once(class);
        written.extend(answers.map(|it| (partition, high_watermark, it)));
        is_late = SERIAL_TIME_MAX <= began.elapsed();
    }
    let in_time = written.len().saturating_sub(1).max(1);
    schedule_in_parts(waiting.as_slice(), in_time, class);
    let last = written.last().map(|it| Arc::clone(&it.0));
    for (partition, high_watermark, answers) in written {
        // A fetch that follows the acknowledgement must find the records.
        if partition.high_watermark() == high_watermark {
            partition.watchers.notify_of_uncommitted();
        } else {
            partition.watchers.notify();
        }
        partition.answer_when_synced(answers.into_iter());
        if !partition.queue_of(class).is_done() {
            partitions.push(partition);
        }
    }
    if let Some(partition) = last {
        partition.services.start_syncs();
    }
    if is_late && in_time < partitions.len() {
        schedule_in_parts(&mem::take(&mut partitions), in_time, class);
    }
    partitions
}

impl Partition {
    pub(super) const fn queue_of(&self, class: Class) -> &AppendQueue {
        match class {
            Class::Client => &self.queue,
            Class::Priority => &self.priority_queue,
        }
    }

    /// Lets a thread of the disk pool empty the queue.
    pub(super) fn schedule_drain(self: &Arc<Self>, class: Class) {
        schedule(SmallVec::from([Arc::clone(self)]), class);
    }

    /// Notes a new leader epoch in the log if there is one, and appends one group. `None` if the
    /// drain must not go on: it is parked, or the partition has failed.
    fn drain_once(self: &Arc<Self>, class: Class) -> Option<Answers> {
        let queue = self.queue_of(class);
        let step = || {
            if queue.take_call() {
                self.begin_epoch();
            }
            let bytes_max = match class {
                Class::Client => self.take_turn()?,
                Class::Priority => GROUP_BYTES_MAX,
            };
            Some(self.append(queue, bytes_max))
        };
        catch_unwind(AssertUnwindSafe(step)).unwrap_or_else(|_| {
            // This is a bug. The log may be half changed, so nothing more is appended or committed.
            // The requests of the group fail, because their reply channels are closed.
            drop(queue.take_replies());
            tracing::error!(
                partition = %self.identity,
                "an append panicked (a bug): the partition is offline"
            );
            self.update(|it| it.failed(LogFailure::Write));
            self.refuse_appends(&LogAppendError::Offline.into());
            None
        })
    }

    /// Waits until the log has finished work of an earlier epoch, notes the beginning of this
    /// epoch, and notifies the loops for replication.
    fn begin_epoch(self: &Arc<Self>) {
        if let Some(mut log) = self.lock_log() {
            // After a failure the next append tries again, and reports the error to its client.
            self.note_epoch(&mut log);
        }
        self.update(ReplicaState::announce);
        self.watchers.notify();
    }

    /// Appends one group: writes and publishes. The memory of the request frames is free before the
    /// clients get their answers.
    fn append(self: &Arc<Self>, queue: &AppendQueue, bytes_max: usize) -> Answers {
        let mut answers = Answers::new();
        let Some((epoch, requests)) = queue.take_group(bytes_max) else {
            return answers;
        };
        let results = self.write(epoch, &requests);
        for ((reply, needs_answer), result) in queue.take_replies().into_iter().zip(results) {
            if needs_answer {
                answers.push((reply, result));
            } else {
                // With `acks=0`, the client only learns of errors.
                let _ = reply.send(result);
            }
        }
        answers
    }

    /// The part of [`append`](Self::append) that locks the log. All requests were accepted in
    /// `epoch`.
    fn write(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        requests: &[AppendRequest],
    ) -> Group<AppendResult> {
        let Some(mut log) = self.lock_log() else {
            let reason = self.queue.closed().unwrap_or(AppendError::Stopping);
            return refuse_all(requests, &reason);
        };
        // Read first, so that it belongs to `epoch` if this replica still leads in it.
        let access = self.state(ReplicaState::access);
        if !self.note_epoch(&mut log) {
            return refuse_all(requests, &LogAppendError::Offline.into());
        }
        if self.leads_in() != Some(epoch) {
            return refuse_all(requests, &self.why_not_leader());
        }
        let bytes = requests.iter().map(|request| request.records.len() as u64);
        let is_marker = |it: &AppendRequest| matches!(it.admission, Admission::Marker { .. });
        // Consumers cannot pass a transaction without its marker.
        let what = if requests.iter().all(is_marker) {
            AppendFor::TheBroker
        } else {
            self.append_for
        };
        if let Err(full) = self.services.space.admit(what, bytes.sum()) {
            self.update(ReplicaState::cannot_append);
            return refuse_all(requests, &full.into());
        }
        if access == Access::Writable {
            return self.write_in(epoch, &mut log, requests);
        }
        let each = |it| self.write_restricted((epoch, access), &mut log, it);
        requests.iter().map(each).collect()
    }

    /// Notes in the log the offset at which the leader epoch of this replica begins.
    pub(super) fn enter_epoch(&self, log: &mut GuardedLog) -> Result<(), LogError> {
        let view = &self.view;
        let to_begin = self.update(|it| Some((it.epoch_to_begin(view)?, it.beginning(view))));
        let Some((epoch, beginning)) = to_begin else {
            return Ok(());
        };
        if beginning != Beginning::Mirror && view.latest_epoch() != Some(epoch) {
            log.start_leader_epoch(epoch)?;
        }
        if let Beginning::Promoted(mirrored_end) = beginning {
            self.mirror().leave_source(epoch, log, mirrored_end)?;
        }
        self.inherit_start(log)?;
        self.update(|it| it.epoch_began(epoch, self.view.log_end_offset()));
        Ok(())
    }

    /// Calls [`enter_epoch`](Self::enter_epoch). If that fails, the replica resigns and the result
    /// is `false`.
    fn note_epoch(&self, log: &mut GuardedLog) -> bool {
        let Err(error) = self.enter_epoch(log) else {
            return true;
        };
        let partition = &self.identity;
        let error = ErrorChain(&error);
        tracing::error!(%partition, %error, "cannot write the start of a leader epoch");
        self.update(ReplicaState::cannot_append);
        false
    }

    /// Writes the records that may be written, and moves the high watermark.
    pub(super) fn write_in(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        log: &mut GuardedLog,
        requests: &[AppendRequest],
    ) -> Group<AppendResult> {
        let now_ms = self.services.clock.now_ms();
        let context = AppendContext {
            origin: AppendOrigin::Client,
            leader_epoch: epoch,
            now_ms,
        };
        self.mark_new_log(log);
        let mut outcome = log.append_group(requests, context);
        self.note_appended(requests, &mut outcome);
        let log_end = self.view.log_end_offset();
        self.update(|it| it.appended(log_end, Instant::now()));
        let is_over = self.leads_in() != Some(epoch);
        self.note_flush_ms(log);
        let answers = outcome.results.into_iter().map(|result| match result {
            Ok(_) if is_over => Err(self.why_not_leader()),
            Ok(appended) => Ok(InLog { appended, epoch }),
            Err(error) => Err(error.into()),
        });
        answers.collect()
    }

    /// Tells the background flusher the deadline that `flush.ms` sets.
    pub(super) fn note_flush_ms(self: &Arc<Self>, log: &Log) {
        let flush_ms = log.config().flush_ms;
        if flush_ms < i64::MAX
            && self.view.has_unflushed()
            && !self.flush_is_due.swap(true, Ordering::AcqRel)
        {
            self.services.flush_deadlines.add(self, flush_ms);
        }
    }
}
