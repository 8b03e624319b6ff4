//! One voter of the metadata quorum, on its own thread and runtime.
//!
//! The thread sends heartbeats, counts votes and decides which entries are committed. It never uses
//! the disk or the state machine (see `blocking`). So neither can delay heartbeats, which would
//! cost the leader its position.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc as std_mpsc,
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Handle},
    sync::{mpsc, oneshot, watch},
};
use tracing::{error, info, warn};

use crate::{
    admission::Admission,
    blocking::Blocking,
    committed::CommittedLog,
    config::QuorumConfig,
    generation::INDEXES_SKIPPED,
    health::QuorumHealth,
    membership_change::{self, BootstrapError, Change, ChangeVotersError, Changes},
    memory_log::MemoryLog,
    message::{PeerRequest, PeerResponse},
    proposer::Proposer,
    raft::Raft,
    start::{Parts, StartError, find, start_raft, start_tasks},
    state_file::ReplicaKey,
    state_machine::StateMachine,
    supervisor::Supervisor,
    transport::{DynTransport, Transport},
    view::QuorumView,
    writer::Write,
};
use odradek_disk::Disk;

/// A deposed leader waits at most this long for the result of its change of voters.
const LATE_RESULT_MAX: Duration = Duration::from_secs(2);

/// A leader that stops waits at most this long for another voter to take over.
const HAND_OVER_TIME_MAX: Duration = Duration::from_millis(500);

/// A leader that has resigned leaves the elections to the other voters for this time.
const ABSTENTION: Duration = Duration::from_secs(5);

/// A running voter. Clones are the same voter.
#[derive(Clone)]
pub struct Quorum {
    shared: Arc<Shared>,
}

struct Shared {
    raft: Raft,
    admission: Admission,
    proposer: Proposer,
    view: QuorumView,
    health: QuorumHealth,
    committed: CommittedLog,
    changes: Changes,
    catch_up_time_max: Duration,
    runtime: Handle,
    /// Dropped to stop the voter.
    stop: Mutex<Option<oneshot::Sender<()>>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl fmt::Debug for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let me = self.shared.view.me();
        f.debug_struct("Quorum")
            .field("me", &me)
            .finish_non_exhaustive()
    }
}

impl Quorum {
    /// Opens the log and starts the voter. Blocks for a few milliseconds.
    ///
    /// When this returns, `machine` has applied every entry that is known to be committed. A single
    /// voter leads at once, and its state machine has applied the whole log. Only with bootstrap
    /// servers it leads a moment later.
    pub fn start(
        disk: Arc<dyn Disk>,
        config: &QuorumConfig,
        machine: impl StateMachine,
        transport: impl Transport,
    ) -> Result<Self, StartError> {
        Self::start_thread(disk, config, Box::new(machine), Box::new(transport))
    }

    fn start_thread(
        disk: Arc<dyn Disk>,
        config: &QuorumConfig,
        machine: Box<dyn StateMachine>,
        transport: Box<dyn DynTransport>,
    ) -> Result<Self, StartError> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .thread_name("quorum-disk")
            .build()
            .map_err(StartError::Thread)?;
        let (started, outcome) = std_mpsc::channel();
        let config = config.clone();
        let run = move || {
            runtime.block_on(async {
                let opened = open(disk, &config, machine, transport, Blocking::Threads);
                match opened.await {
                    Ok((quorum, running)) => {
                        // The caller of `start` waits for this message.
                        let _ = started.send(Ok(quorum));
                        running.run().await;
                    }
                    Err(error) => {
                        let _ = started.send(Err(error));
                    }
                }
            });
        };
        #[cfg(any(test, feature = "error-check"))]
        let run = odradek_logged_errors::inherit(run);
        let thread = thread::Builder::new().name("quorum".into()).spawn(run);
        let thread = thread.map_err(StartError::Thread)?;
        let quorum = outcome.recv().unwrap_or_else(|_| {
            Err(StartError::Failed {
                reason: "its thread panicked".to_owned(),
            })
        })?;
        *quorum.shared.thread.lock() = Some(thread);
        Ok(quorum)
    }

    /// The leader, and the state of all members.
    pub fn view(&self) -> &QuorumView {
        &self.shared.view
    }

    /// Whether this voter still works.
    pub fn health(&self) -> &QuorumHealth {
        &self.shared.health
    }

    /// Proposes changes.
    pub fn proposer(&self) -> &Proposer {
        &self.shared.proposer
    }

    /// The committed log, for brokers that do not vote.
    pub fn committed(&self) -> &CommittedLog {
        &self.shared.committed
    }

    /// Handles a message of another voter, also while this voter hands over before it stops. Works
    /// on any runtime. A cancelled call may still take effect.
    pub async fn handle(&self, request: PeerRequest) -> PeerResponse {
        self.shared.admission.handle(request).await
    }

    /// Creates a quorum of `voters`, each with its address. This voter must be one of them.
    ///
    /// Call it with the same voters on one or all of them, any number of times. A voter that has a
    /// log already, or has received a message of a candidate, does nothing and returns success.
    pub async fn bootstrap(
        &self,
        voters: BTreeMap<ReplicaKey, Bytes>,
    ) -> Result<(), BootstrapError> {
        membership_change::bootstrap(&self.shared.raft, self.shared.view.me(), voters).await
    }

    /// Replaces the voters of the quorum by `voters`, each with its address. This voter must be the
    /// leader.
    ///
    /// New voters first receive the log. Then all voters change in one step. A node with another
    /// directory id is another voter: to replace a lost disk, name the new id instead of the old
    /// one. Completed even if the caller stops waiting.
    pub async fn change_voters(
        &self,
        voters: BTreeMap<ReplicaKey, Bytes>,
    ) -> Result<(), ChangeVotersError> {
        let catch_up_time_max = self.shared.catch_up_time_max;
        let change = self.begin_change()?;
        self.finish(change.replace(voters, catch_up_time_max)).await
    }

    /// Adds a voter after it has received the log, which must happen within `catch_up_time_max`.
    /// This voter must be the leader. Completed even if the caller stops waiting.
    pub async fn add_voter(
        &self,
        voter: ReplicaKey,
        address: Bytes,
        catch_up_time_max: Duration,
    ) -> Result<(), ChangeVotersError> {
        let change = self.begin_change()?;
        self.finish(change.add(voter, address, catch_up_time_max))
            .await
    }

    /// Like [`Self::add_voter`], but `voter` takes the place of a voter with the same node id and
    /// another directory id. Does nothing if `voter` votes already.
    pub async fn seat_voter(
        &self,
        voter: ReplicaKey,
        address: Bytes,
        catch_up_time_max: Duration,
    ) -> Result<(), ChangeVotersError> {
        let change = self.begin_change()?;
        self.finish(change.seat(voter, address, catch_up_time_max))
            .await
    }

    /// Sends the log to a node from now on, and gives it no vote. This voter must be the leader.
    /// Does nothing if the node is a member already.
    pub async fn add_observer(
        &self,
        observer: ReplicaKey,
        address: Bytes,
    ) -> Result<(), ChangeVotersError> {
        let change = self.begin_change()?;
        self.finish(change.observe(observer, address)).await
    }

    /// Removes a voter. This voter must be the leader. If the node of the removed voter runs, it
    /// still receives the log. Completed even if the caller stops waiting.
    ///
    /// A leader does not remove itself. It hands over, and the caller must ask the next leader.
    pub async fn remove_voter(&self, voter: ReplicaKey) -> Result<(), ChangeVotersError> {
        let view = self.view();
        if voter == view.me() && view.active_epoch().is_some() && view.successor().is_some() {
            hand_over(self, view).await;
            let leader = view.status().leader;
            return Err(ChangeVotersError::NotLeader { leader });
        }
        let change = self.begin_change()?;
        self.finish(change.remove(voter)).await
    }

    /// Stops sending the log to a member that does not vote. Use this only for a member that is
    /// gone: a running one would never learn that it was removed from the quorum.
    pub async fn forget_observer(&self, observer: ReplicaKey) -> Result<(), ChangeVotersError> {
        let change = self.begin_change()?;
        self.finish(change.forget(observer)).await
    }

    fn begin_change(&self) -> Result<Change, ChangeVotersError> {
        let Shared {
            raft,
            view,
            changes,
            ..
        } = &*self.shared;
        Change::begin(raft.clone(), view.clone(), changes)
    }

    async fn finish(
        &self,
        change: impl Future<Output = Result<(), ChangeVotersError>> + Send + 'static,
    ) -> Result<(), ChangeVotersError> {
        let view = self.shared.view.clone();
        let epoch = view.status().epoch;
        // The next leader sends nothing to a removed voter, which would wait for ever.
        let deposed = async move {
            let _ = view.wait_for(|status| epoch < status.epoch).await;
            tokio::time::sleep(LATE_RESULT_MAX).await;
        };
        let changed = self.to_its_end(async {
            tokio::select! {
                biased; // The result first.
                changed = change => changed,
                () = deposed => Err(ChangeVotersError::Unknown),
            }
        });
        changed.await.unwrap_or(Err(ChangeVotersError::Stopped))
    }

    /// Runs `work` on the quorum's own runtime. It is completed even if the caller stops waiting;
    /// `None` if the quorum stops first.
    async fn to_its_end<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        // In the simulation, the caller's task may have no seed to pass on.
        #[cfg(feature = "simulation")]
        let work = crate::raft::Runtime::scope(0, work);
        self.shared.runtime.spawn(work).await.ok()
    }

    /// Asks `to` to become the leader, or the voter with the most entries. Does nothing if this
    /// voter does not lead. Returns at once; see [`QuorumView::wait_for`].
    pub async fn transfer_leadership(&self, to: Option<ReplicaKey>) {
        let Some(to) = to.or_else(|| self.shared.view.successor()) else {
            return;
        };
        let raft = self.shared.raft.clone();
        let view = self.shared.view.clone();
        let transfer = async move {
            // The next leader need not wait for the end of this voter's lease, so this voter must
            // not rely on its lease from now on.
            let giving_up = view.give_up();
            // Fails only if this voter has stopped. Then it does not lead.
            let _ = raft.trigger().transfer_leader(to).await;
            // This is answered after the transfer has begun, in the same epoch or a later one.
            let begun = raft.with_raft_state(|state| state.vote_ref().leader_id.term);
            if let Ok(epoch) = begun.await {
                giving_up.end(epoch);
            }
        };
        // If this were interrupted, this voter could never lead again. So it is always completed.
        self.to_its_end(transfer).await;
    }

    /// Like [`Self::transfer_leadership`], for a leader that is unfit. If the transfer fails, this
    /// voter is no candidate in the election that follows.
    pub async fn resign(&self, to: ReplicaKey) {
        self.shared.view.patience.abstain(ABSTENTION);
        self.transfer_leadership(Some(to)).await;
    }

    /// Notes that the node `reader` has read the committed entries before the index `end`. A
    /// confirmed leader has all committed entries, unless its quorum was restored from older
    /// disks. It would then use ids and epochs a second time, so this voter fails and stops.
    pub async fn check_witness(&self, reader: i32, end: u64) {
        let Shared {
            committed, view, ..
        } = &*self.shared;
        let Some(epoch) = view.active_epoch().filter(|_| committed.end() < end) else {
            return;
        };
        let is_confirmed = self.proposer().confirm(epoch).await.is_ok();
        let missing = end.saturating_sub(committed.end());
        // Voters that have missed a recovery join the new generation when they hear of it.
        let is_superseded = INDEXES_SKIPPED / 2 < missing && view.successor().is_some();
        if !is_confirmed || missing == 0 || is_superseded {
            return;
        }
        let reason = format!(
            "broker {reader} has seen newer metadata than this controller has. If the controllers \
             were restored from a snapshot, run `odradek-broker recover-quorum`. If that broker \
             belongs to a clone of this cluster, stop it, and restart this controller"
        );
        if let Some(stop) = self.shared.stop.lock().take() {
            error!("this voter of the metadata quorum has stopped: {reason}");
            self.shared.health.outdate(reason);
            drop(stop);
        }
    }

    /// Hands over if this voter leads other voters, and closes the log. Blocks until it is closed.
    ///
    /// Pending proposals fail, although they may have been committed.
    pub fn stop(&self) {
        drop(self.shared.stop.lock().take());
        let thread = self.shared.thread.lock().take();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            self.shared.health.fail("the quorum's thread panicked");
        }
    }
}

/// The running parts of a voter. The voter stops when they are dropped.
pub(crate) struct Running {
    quorum: std::sync::Weak<Shared>,
    raft: Raft,
    view: QuorumView,
    supervisor: Supervisor,
    memory: Arc<MemoryLog>,
    writes: mpsc::Sender<Write>,
    /// Tells the writer not to wait for disk space any more.
    is_stopping: Arc<AtomicBool>,
    stopped: oneshot::Receiver<()>,
    /// Dropped at the end, which wakes readers that wait for entries.
    _until_end: watch::Sender<()>,
}

/// Opens the log in `config.directory` and starts the library, on the current runtime.
pub(crate) async fn open(
    disk: Arc<dyn Disk>,
    config: &QuorumConfig,
    machine: Box<dyn StateMachine>,
    transport: Box<dyn DynTransport>,
    blocking: Blocking,
) -> Result<(Quorum, Running), StartError> {
    let found = find(&disk, config)?;
    let is_alone = found.is_alone;
    let started = start_raft(found, disk, config, machine, transport, blocking);
    let (raft, parts, network) = started.await?;
    start_tasks(&raft, &parts, network, config, is_alone).await?;
    let admission = parts.admission(raft.clone(), config);
    let Parts {
        blocking,
        memory,
        snapshots,
        writes,
        room,
        is_stopping,
        health,
        view,
        changes,
        ..
    } = parts;
    let me = config.key;
    let lease = config.timing.election_max;
    let status = view.status();
    let epoch = status.epoch;
    let next = status.log_end;
    info!(epoch, next, "metadata log opened");

    let supervisor = Supervisor {
        raft: raft.clone(),
        me,
        snapshots: snapshots.clone(),
        changes: changes.clone(),
        health: health.clone(),
        blocking,
        lease,
    };
    let (running, is_running) = watch::channel(());
    let (stop, stopped) = oneshot::channel();
    let shared = Arc::new(Shared {
        admission,
        proposer: Proposer::new(raft.clone(), room, health.clone(), view.clone()),
        view: view.clone(),
        health,
        committed: CommittedLog::new(Arc::clone(&memory), snapshots, is_running),
        changes,
        catch_up_time_max: config.catch_up_time_max,
        runtime: Handle::current(),
        stop: Mutex::new(Some(stop)),
        thread: Mutex::default(),
        raft: raft.clone(),
    });
    let running = Running {
        quorum: Arc::downgrade(&shared),
        raft,
        view,
        supervisor,
        memory,
        writes,
        is_stopping,
        stopped,
        _until_end: running,
    };
    Ok((Quorum { shared }, running))
}

impl Running {
    /// Runs until the voter must stop, or all handles are dropped. Then closes the log.
    pub(crate) async fn run(self) {
        let Self {
            quorum,
            raft,
            view,
            supervisor,
            memory,
            writes,
            is_stopping,
            mut stopped,
            _until_end,
        } = self;
        let mut committed = memory.watch_committed();
        committed.mark_changed();
        tokio::select! {
            _ = &mut stopped => {}
            never = crate::writer::save_commits(committed, &writes) => match never {},
            () = supervisor.run() => {
                // The voter has failed and has reported it. Its files stay open until it is
                // stopped.
                let _ = stopped.await;
            }
        }
        if let Some(quorum) = quorum.upgrade() {
            hand_over(&Quorum { shared: quorum }, &view).await;
        }
        is_stopping.store(true, Ordering::Relaxed);
        if let Err(panicked) = raft.shutdown().await {
            warn!(%panicked, "the metadata quorum did not end cleanly");
        }
        let (closed, outcome) = oneshot::channel();
        if let Some(id) = memory.committed() {
            // Fails only if the writer has ended. Then the next line fails as well.
            let _ = writes.send(Write::Committed { id }).await;
        }
        if writes.send(Write::Close { closed }).await.is_err() || outcome.await.is_err() {
            warn!("the metadata log was not closed cleanly; the next start checks its end");
        }
    }
}

/// Lets another voter take over before this one stops, so that there is no time without a leader.
async fn hand_over(quorum: &Quorum, view: &QuorumView) {
    if view.status().leader != Some(view.me()) || view.successor().is_none() {
        return;
    }
    quorum.transfer_leadership(None).await;
    let me = view.me();
    let another = view.wait_for(|status| status.leader.is_some_and(|leader| leader != me));
    if tokio::time::timeout(HAND_OVER_TIME_MAX, another)
        .await
        .is_err()
    {
        warn!("no other voter took over the metadata quorum; the voters will elect a leader");
    }
}

#[cfg(test)]
#[path = "quorum_tests.rs"]
mod tests;
