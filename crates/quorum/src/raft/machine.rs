//! Implements the library's state machine trait. Entries are applied on threads that may block.
//!
//! A snapshot is taken after a certain number of bytes, between two entries, and is written in the
//! background. The library learns of it when it is on the disk. So if the disk is full, there is no
//! snapshot, and the log keeps its entries.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use openraft::{
    EntryPayload, OptionalSend,
    alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf},
    async_runtime::AsyncRuntime as _,
    storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine},
};
use parking_lot::Mutex;
use tracing::warn;

use super::{
    EntryOutcome, Payload, Runtime, TypeConfig,
    convert::{
        id_from_raft, id_to_raft, membership_from_raft, meta_from_raft, meta_to_raft,
        stored_membership,
    },
};
use crate::{
    blocking::Blocking,
    entry::LogId,
    health::QuorumHealth,
    snapshot::{Snapshot, SnapshotMeta},
    snapshots::Snapshots,
    state_machine::{StateMachine, StateMachineError},
};

/// The approximate size of an entry in the log without its payload.
const ENTRY_OVERHEAD: usize = 64;

/// The most payload bytes that are applied before their proposers get an answer.
const GROUP_BYTES_MAX: usize = 1 << 20;

/// The state machine, for the library.
pub(crate) struct Machine {
    /// `None` while another thread uses it, and permanently if that thread panicked. The lock
    /// exists only because the library shares references. It is never contended.
    inner: Mutex<Option<Box<dyn StateMachine>>>,
    applied: Option<LogId>,
    /// The last membership entry applied: its id and payload.
    membership: Option<(LogId, Bytes)>,
    snapshots: Snapshots,
    snapshot_after_bytes: usize,
    bytes_since_snapshot: usize,
    is_taking_snapshot: Arc<AtomicBool>,
    blocking: Blocking,
    health: QuorumHealth,
}

/// Entries to be applied together.
#[derive(Default)]
struct Group {
    entries: Vec<(LogId, Bytes)>,
    responders: Vec<(ApplyResponder<TypeConfig>, EntryOutcome)>,
    bytes: usize,
}

impl Machine {
    pub(crate) fn new(
        machine: Box<dyn StateMachine>,
        snapshots: Snapshots,
        snapshot_after_bytes: usize,
        blocking: Blocking,
        health: QuorumHealth,
    ) -> Self {
        Self {
            inner: Mutex::new(Some(machine)),
            applied: None,
            membership: None,
            snapshots,
            snapshot_after_bytes,
            bytes_since_snapshot: 0,
            is_taking_snapshot: Arc::default(),
            blocking,
            health,
        }
    }

    /// Runs `work` with the state machine, on a thread that may block.
    async fn with_machine<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut dyn StateMachine) -> T + Send + 'static,
    ) -> io::Result<T> {
        let taken = self.inner.get_mut().take();
        let mut machine = taken.ok_or_else(|| io::Error::other("the state machine is lost"))?;
        let worked = self.blocking.run(move || {
            let result = work(&mut *machine);
            (machine, result)
        });
        match worked.await {
            Ok((machine, result)) => {
                *self.inner.get_mut() = Some(machine);
                Ok(result)
            }
            Err(panicked) => {
                self.health.fail("the metadata's state machine panicked");
                Err(io::Error::other(panicked))
            }
        }
    }

    /// The state machine has refused an entry. This stops the voter, because it cannot understand
    /// later entries either.
    fn refused(&self, index: u64, cause: StateMachineError) -> io::Error {
        self.health.fail(format!(
            "the committed entry {index} cannot be applied: {cause}"
        ));
        io::Error::other(cause)
    }

    /// Takes the next entries from the stream. Empty at its end.
    async fn next_group<S>(&mut self, entries: &mut S) -> io::Result<Group>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut group = Group::default();
        while group.bytes < GROUP_BYTES_MAX
            && let Some(next) = entries.next().await
        {
            let (entry, responder) = next?;
            let id = id_from_raft(&entry.log_id);
            let mut outcome = EntryOutcome::Applied;
            match entry.payload {
                // Blank entries are never proposed. So a waiting proposer means that its entry was
                // turned into a blank one.
                EntryPayload::Blank => outcome = EntryOutcome::Void,
                EntryPayload::Normal(Payload { bytes, .. }) => {
                    group.bytes += bytes.len();
                    group.entries.push((id, bytes));
                }
                EntryPayload::Membership(membership) => {
                    let payload = membership_from_raft(&membership).encode();
                    self.membership = Some((id, payload.into()));
                }
            }
            group.bytes += ENTRY_OVERHEAD;
            let responder = responder.map(|responder| (responder, outcome));
            group.responders.extend(responder);
            self.applied = Some(id);
        }
        Ok(group)
    }

    /// Takes a snapshot if one is due, and writes it in the background.
    async fn snapshot_if_due(&mut self) -> io::Result<()> {
        // A large state is not written again after a few small changes.
        let newest_len = self
            .snapshots
            .newest()
            .map_or(0, |newest| newest.data.len());
        if self.bytes_since_snapshot < self.snapshot_after_bytes.max(newest_len)
            || self.is_taking_snapshot.swap(true, Ordering::Relaxed)
        {
            return Ok(());
        }
        self.bytes_since_snapshot = 0;
        let meta = SnapshotMeta {
            last: self.applied.expect("something was applied since the last"),
            membership: self.membership.clone(),
        };
        let data = self.with_machine(|machine| machine.snapshot()).await?;
        let snapshots = self.snapshots.clone();
        let is_taking = Arc::clone(&self.is_taking_snapshot);
        Runtime::spawn(async move {
            match snapshots.save(Snapshot { meta, data }).await {
                Ok(()) => snapshots.notify_taken(),
                Err(error) => {
                    let error: &dyn std::error::Error = &error;
                    warn!(
                        error,
                        "could not take a snapshot of the metadata; the log is kept instead"
                    );
                }
            }
            is_taking.store(false, Ordering::Relaxed);
        });
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = TakenSnapshot;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<TypeConfig>>, StoredMembershipOf<TypeConfig>)> {
        let membership = stored_membership(self.membership.as_ref()).map_err(io::Error::other)?;
        Ok((self.applied.map(id_to_raft), membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        loop {
            let group = self.next_group(&mut entries).await?;
            if group.bytes == 0 {
                return Ok(());
            }
            if !group.entries.is_empty() {
                let apply = move |machine: &mut dyn StateMachine| {
                    group.entries.iter().try_for_each(|(id, payload)| {
                        let applied = machine.apply(*id, payload);
                        applied.map_err(|cause| (id.index, cause))
                    })
                };
                let applied = self.with_machine(apply).await?;
                applied.map_err(|(index, cause)| self.refused(index, cause))?;
            }
            for (responder, outcome) in group.responders {
                responder.send(outcome);
            }
            self.bytes_since_snapshot += group.bytes;
            self.snapshot_if_due().await?;
        }
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<TakenSnapshot> {
        // The library asks for a snapshot only after entries were purged. Then there is always one.
        self.snapshots.newest().map(TakenSnapshot)
    }

    async fn get_snapshot_builder(&mut self) -> TakenSnapshot {
        let newest = self.snapshots.newest();
        TakenSnapshot(newest.expect("the library asks `try_create_snapshot_builder`"))
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        data: Bytes,
    ) -> io::Result<()> {
        let Some(meta) = meta_from_raft(meta) else {
            return Err(io::Error::other("the snapshot contains no log entry"));
        };
        let newest = self.snapshots.newest().map(|newest| newest.meta.last);
        if newest < Some(meta.last) {
            let snapshot = Snapshot {
                meta: meta.clone(),
                data: data.clone(),
            };
            self.snapshots
                .save(snapshot)
                .await
                .map_err(io::Error::other)?;
        }
        let last = meta.last;
        let restored = self
            .with_machine(move |machine| machine.restore(last, &data))
            .await?;
        restored.map_err(|cause| self.refused(last.index, cause))?;
        self.applied = Some(last);
        self.membership = meta.membership;
        self.bytes_since_snapshot = 0;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, Bytes>>> {
        self.snapshots.newest().map(to_raft).transpose()
    }
}

/// A snapshot that is on the disk already.
pub(crate) struct TakenSnapshot(Snapshot);

impl RaftSnapshotBuilder<TypeConfig> for TakenSnapshot {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, Bytes>> {
        to_raft(self.0.clone())
    }
}

fn to_raft(snapshot: Snapshot) -> io::Result<SnapshotOf<TypeConfig, Bytes>> {
    Ok(SnapshotOf::<TypeConfig, Bytes> {
        meta: meta_to_raft(&snapshot.meta).map_err(io::Error::other)?,
        snapshot: snapshot.data,
    })
}
