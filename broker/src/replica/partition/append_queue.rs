//! The queue of appends of one partition.
//!
//! **Invariant:** while the queue is not empty, exactly one *drain* (the job that empties the
//! queue) is scheduled, running, or [parked](super::parked). If an append is pushed
//! while there is no drain, the caller must schedule one. The drain runs until
//! [`AppendQueue::is_done`] returns true.
//!
//! **Bound:** the queue has no limit of its own. Its appends are slices of request frames, and the
//! memory for these is limited over all connections.

use std::mem;

use odradek_protocol::LeaderEpoch;
use odradek_replication::leader::NotEnoughReplicas;
use odradek_storage::{
    append::{AppendRequest, Appended},
    error::AppendError as LogAppendError,
};
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::{sync::oneshot, time::Instant};

use super::space::DiskNearlyFull;

/// A group takes no more appends when it has this many record bytes. Other partitions may run after
/// each group.
pub(super) const GROUP_BYTES_MAX: usize = 8 << 20;

/// Why records were not appended, or not acknowledged.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum AppendError {
    /// The log refused the records.
    #[error(transparent)]
    Log(#[from] LogAppendError),
    /// Too few replicas are in sync for `acks=all`; nothing was appended.
    #[error(transparent)]
    NotEnoughReplicas(#[from] NotEnoughReplicas),
    /// Too little room is left on the disk; nothing was appended.
    #[error(transparent)]
    DiskNearlyFull(#[from] DiskNearlyFull),
    /// The leader epoch that accepted the records is over. The records may be in the log of this
    /// replica, and may be truncated.
    #[error("not the partition's leader")]
    NotLeader,
    /// Only the mirror writes; nothing was appended.
    #[error(
        "the topic is a read-only mirror: write to its source, or run `odradek mirror promote`"
    )]
    Mirror,
    /// The same, but the topic is about to become writable.
    #[error("the mirror topic is being promoted: `odradek mirror describe` shows the progress")]
    Promoting,
    /// Nothing was appended.
    #[error("the topic is read-only, because its mirror takes over: write to that cluster")]
    ReadOnly,
    /// The partition was deleted, with all that was appended.
    #[error("the partition was deleted")]
    Deleted,
    /// The broker is stopping. The records may be in the log of this replica.
    #[error("the broker is stopping")]
    Stopping,
}

/// Records that are in the leader's log. Other replicas may not have them yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct InLog {
    pub(crate) appended: Appended,
    /// The leader epoch that accepted the records. Only this epoch acknowledges them.
    pub(crate) epoch: LeaderEpoch,
}

/// The result of one append.
pub(super) type AppendResult = Result<InLog, AppendError>;

/// One item for each append of a group. Most groups have one append.
pub(super) type Group<T> = SmallVec<T, 1>;

/// Receives the result of an append. A closed channel means that the broker is stopping.
pub(crate) type AppendReply = oneshot::Receiver<AppendResult>;

/// An append, and the channel for its result.
#[derive(Debug)]
pub(super) struct PendingAppend {
    pub(super) request: AppendRequest,
    /// The leader epoch that accepted the append.
    pub(super) epoch: LeaderEpoch,
    pub(super) reply: oneshot::Sender<AppendResult>,
    /// False for `acks=0`, whose client may leave at once.
    pub(super) needs_answer: bool,
}

/// The `reply` and `needs_answer` of each append of a group.
type Replies = Group<(oneshot::Sender<AppendResult>, bool)>;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct AppendQueue {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    pending: Vec<PendingAppend>,
    /// The group that is being written. Its replies stay here, because the write may hang.
    writing: Option<(LeaderEpoch, Replies)>,
    /// The time of the drain's last progress; `None` if no drain is scheduled, running or parked. A
    /// drain sees every append that is pushed.
    draining: Option<Instant>,
    /// Whether the drain has other work than appends: see [`AppendQueue::call`].
    called: bool,
    /// The reason why appends are refused, if they are.
    closed: Option<AppendError>,
}

impl AppendQueue {
    /// Puts an append at the end. Returns whether the caller must schedule a drain. A closed queue
    /// refuses the append at once.
    pub(super) fn push(&self, append: PendingAppend) -> bool {
        let mut state = self.state.lock();
        if let Some(reason) = state.closed.clone() {
            drop(state);
            append.answer(Err(reason));
            return false;
        }
        state.pending.push(append);
        state.begin_drain()
    }

    /// Asks for a drain even if no append waits. Returns whether the caller must schedule it.
    pub(super) fn call(&self) -> bool {
        let mut state = self.state.lock();
        state.called = true;
        state.begin_drain()
    }

    /// The time of the drain's last progress; `None` if there is no drain.
    pub(super) fn stuck_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        state.draining.filter(|_| state.closed.is_none())
    }

    /// Returns whether [`call`](Self::call) has asked for a drain, and clears that request.
    pub(super) fn take_call(&self) -> bool {
        mem::take(&mut self.state.lock().called)
    }

    /// Refuses the appends that were accepted before `epoch` began, also those that are being
    /// written.
    pub(super) fn refuse_before(&self, epoch: LeaderEpoch) {
        let refused: Vec<_> = {
            let state = &mut *self.state.lock();
            let writing = state.writing.take_if(|it| it.0 < epoch);
            let writing = writing.into_iter().flat_map(|it| it.1).map(|it| it.0);
            let pending = state.pending.extract_if(.., |it| it.epoch < epoch);
            writing.chain(pending.map(|it| it.reply)).collect()
        };
        for reply in refused {
            // The client may be gone.
            let _ = reply.send(Err(AppendError::NotLeader));
        }
    }

    /// Drops the appends whose request has timed out, or whose connection is closed. Their clients
    /// send them again, so a slow disk would end up writing only what nobody waits for.
    pub(super) fn drop_abandoned(&self) {
        let pending = &mut self.state.lock().pending;
        pending.retain(|it| !(it.needs_answer && it.reply.is_closed()));
    }

    /// The bytes that [`take_group`](Self::take_group) would take now.
    pub(super) fn group_bytes(&self, bytes_max: usize) -> usize {
        let state = self.state.lock();
        let group = state.group(bytes_max);
        group.map(|it| it.request.records.len()).sum()
    }

    /// Takes the oldest requests of one leader epoch, until they have `bytes_max` record bytes.
    pub(super) fn take_group(
        &self,
        bytes_max: usize,
    ) -> Option<(LeaderEpoch, Group<AppendRequest>)> {
        let mut state = self.state.lock();
        let epoch = state.pending.first()?.epoch;
        let count = state.group(bytes_max).count();
        // An idle partition keeps no memory for appends.
        let rest = state.pending.split_off(count);
        let group = mem::replace(&mut state.pending, rest).into_iter();
        let (requests, replies) = group
            .map(|it| (it.request, (it.reply, it.needs_answer)))
            .unzip();
        state.writing = Some((epoch, replies));
        Some((epoch, requests))
    }

    /// The replies for the last group; none if it was refused meanwhile.
    pub(super) fn take_replies(&self) -> Replies {
        let writing = self.state.lock().writing.take();
        writing.map_or_default(|it| it.1)
    }

    /// Whether no append waits.
    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.state.lock().pending.is_empty()
    }

    /// Whether the drain may end because the queue is empty. If so, the next push asks for another
    /// drain.
    pub(super) fn is_done(&self) -> bool {
        let mut state = self.state.lock();
        let goes_on = state.called || !state.pending.is_empty();
        state.draining = goes_on.then(Instant::now);
        !goes_on
    }

    /// Refuses all further appends with `reason`, also those in the queue.
    pub(super) fn close(&self, reason: &AppendError) {
        let pending = {
            let mut state = self.state.lock();
            state.closed = Some(reason.clone());
            mem::take(&mut state.pending)
        };
        for append in pending {
            append.answer(Err(reason.clone()));
        }
    }

    /// Why appends are refused, if they are.
    pub(super) fn closed(&self) -> Option<AppendError> {
        self.state.lock().closed.clone()
    }
}

impl State {
    fn group(&self, bytes_max: usize) -> impl Iterator<Item = &PendingAppend> {
        let epoch = self.pending.first().map(|first| first.epoch);
        let mut bytes = 0;
        self.pending.iter().take_while(move |append| {
            let fits = bytes < bytes_max;
            bytes += append.request.records.len();
            fits && Some(append.epoch) == epoch
        })
    }

    /// Returns whether the caller must schedule a drain.
    fn begin_drain(&mut self) -> bool {
        let begins = self.draining.is_none();
        self.draining.get_or_insert_with(Instant::now);
        begins
    }
}

impl PendingAppend {
    /// Sends the result. The client may be gone; its records stay in the log.
    pub(super) fn answer(self, result: AppendResult) {
        let _ = self.reply.send(result);
    }
}

/// One refusal for each request.
pub(super) fn refuse_all(requests: &[AppendRequest], reason: &AppendError) -> Group<AppendResult> {
    requests.iter().map(|_| Err(reason.clone())).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn append(bytes: usize) -> (PendingAppend, AppendReply) {
        let (reply, receiver) = oneshot::channel();
        let records = Bytes::from(vec![0; bytes]);
        (
            PendingAppend {
                needs_answer: true,
                request: AppendRequest::new(records),
                epoch: LeaderEpoch(0),
                reply,
            },
            receiver,
        )
    }

    fn take_sizes(queue: &AppendQueue) -> Vec<usize> {
        let group = queue.take_group(GROUP_BYTES_MAX).into_iter();
        let requests = group.flat_map(|it| it.1);
        requests.map(|it| it.records.len()).collect()
    }

    #[test]
    fn the_first_push_schedules_a_drain_and_the_next_only_after_it_ended() {
        let queue = AppendQueue::default();
        assert!(queue.push(append(1).0));
        assert!(!queue.push(append(1).0));
        assert_eq!(take_sizes(&queue).len(), 2);
        assert!(!queue.push(append(1).0));
        assert!(!queue.is_done());
        assert_eq!(take_sizes(&queue).len(), 1);
        assert!(queue.is_done());
        assert!(queue.push(append(1).0));
    }

    #[test]
    fn a_drain_that_is_called_while_one_runs_is_not_forgotten() {
        let queue = AppendQueue::default();
        assert!(queue.call());
        assert!(queue.take_call());
        assert!(!queue.call());
        assert!(!queue.is_done());
        assert!(queue.take_call());
        assert!(queue.is_done());
    }

    #[test]
    fn a_new_epoch_refuses_what_was_accepted_before_it_and_keeps_the_rest() {
        let queue = AppendQueue::default();
        let (old, mut old_reply) = append(1);
        let (mut new, mut new_reply) = append(1);
        new.epoch = LeaderEpoch(2);
        queue.push(old);
        queue.push(new);
        queue.refuse_before(LeaderEpoch(2));
        assert!(matches!(
            old_reply.try_recv().unwrap(),
            Err(AppendError::NotLeader)
        ));
        assert!(new_reply.try_recv().is_err());
        assert_eq!(take_sizes(&queue).len(), 1);
    }

    #[test]
    fn a_group_is_bounded_in_bytes_and_holds_at_least_one_append() {
        let queue = AppendQueue::default();
        for bytes in [GROUP_BYTES_MAX + 1, GROUP_BYTES_MAX - 1, 1, 1] {
            queue.push(append(bytes).0);
        }
        let sizes = || take_sizes(&queue);
        assert_eq!(sizes(), [GROUP_BYTES_MAX + 1]);
        assert_eq!(sizes(), [GROUP_BYTES_MAX - 1, 1]);
        assert_eq!(sizes(), [1]);
        assert_eq!(sizes(), [] as [usize; 0]);
    }

    #[test]
    fn a_closed_queue_refuses_waiting_and_later_appends() {
        let queue = AppendQueue::default();
        let (waiting, mut waiting_reply) = append(1);
        queue.push(waiting);
        queue.close(&AppendError::Deleted);
        let (late, mut late_reply) = append(1);
        assert!(!queue.push(late));
        for reply in [&mut waiting_reply, &mut late_reply] {
            assert!(matches!(
                reply.try_recv().unwrap(),
                Err(AppendError::Deleted)
            ));
        }
        assert!(take_sizes(&queue).is_empty());
    }
}
