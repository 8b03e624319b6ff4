//! Starts a voter: reads the disk, and creates the parts that the library needs.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
};

use openraft::async_runtime::AsyncRuntime as _;
use thiserror::Error;
use tokio::sync::mpsc;

use crate::{
    blocking::Blocking,
    config::QuorumConfig,
    entry::{Entry, EntryKind},
    error::LogError,
    health::QuorumHealth,
    log::QuorumLog,
    membership::{Membership, MembershipError},
    membership_change::{self},
    memory_log::MemoryLog,
    patience::Patience,
    raft::{Raft, Runtime, log_store::LogStore, machine::Machine, network::Network, settings},
    room::Room,
    snapshot::Snapshot,
    snapshots::Snapshots,
    state_file::ReplicaKey,
    state_machine::StateMachine,
    timers::Timers,
    transport::Transport,
    view::QuorumView,
    writer::{self, Write},
};
use odradek_disk::Disk;

/// Why a voter could not be started.
#[derive(Debug, Error)]
pub enum StartError {
    /// The log cannot be opened.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The directory belongs to another voter.
    #[error(
        "the metadata log in {} belongs to the voters {found:?}, but this voter is {expected:?}",
        directory.display()
    )]
    OtherMembers {
        /// The log's directory.
        directory: std::path::PathBuf,
        /// The last membership in the log.
        found: Box<Membership>,
        /// This voter.
        expected: ReplicaKey,
    },
    /// The membership in the log was written by a later version.
    #[error("read the members of the metadata quorum")]
    Membership(#[from] MembershipError),
    /// The log was opened, but a later step failed. Most likely the state machine has refused an
    /// entry.
    #[error("start the metadata quorum: {reason}")]
    Failed {
        /// The cause of the failure.
        reason: String,
    },
    /// The thread or the runtime cannot be started.
    #[error("start the quorum's thread")]
    Thread(#[source] io::Error),
}

/// The state on the disk at the start.
pub(crate) struct Found {
    pub(crate) log: QuorumLog,
    pub(crate) snapshot: Option<Snapshot>,
    pub(crate) memory: Arc<MemoryLog>,
    /// Whether this voter is the only one.
    pub(crate) is_alone: bool,
}

/// The parts that the library needs.
pub(crate) struct Parts {
    pub(crate) memory: Arc<MemoryLog>,
    pub(crate) snapshots: Snapshots,
    pub(crate) writes: mpsc::Sender<Write>,
    pub(crate) room: Room,
    pub(crate) is_stopping: Arc<AtomicBool>,
    pub(crate) health: QuorumHealth,
    pub(crate) patience: Patience,
}

pub(crate) fn find(disk: &Arc<dyn Disk>, config: &QuorumConfig) -> Result<Found, StartError> {
    let log = QuorumLog::open(Arc::clone(disk), &config.directory, config.segment_bytes)?;
    let snapshot = log.read_snapshot()?;
    let entries = log.read(log.first_index()..log.next_index())?;
    let membership = last_membership(snapshot.as_ref(), &entries)?;
    check_membership(config, membership.as_ref())?;
    let is_alone = membership.map_or(config.standalone, |membership| {
        membership.configs == Membership::single(config.key).configs
    });
    let state = *log.state();
    let memory = MemoryLog::new(state.vote, state.purged, state.committed, entries);
    Ok(Found {
        log,
        snapshot,
        memory: Arc::new(memory),
        is_alone,
    })
}

pub(crate) async fn start_raft(
    found: Found,
    disk: Arc<dyn Disk>,
    config: &QuorumConfig,
    machine: Box<dyn StateMachine>,
    transport: impl Transport,
    blocking: Blocking,
) -> Result<(Raft, Parts), StartError> {
    let health = QuorumHealth::default();
    let room = Arc::new(AtomicU64::new(found.log.room()));
    let is_stopping = Arc::new(AtomicBool::new(false));
    let (writes, queue) = mpsc::channel(writer::QUEUE_WRITES_MAX);
    let writer = writer::run(
        found.log,
        queue,
        blocking.clone(),
        health.clone(),
        Arc::clone(&room),
        Arc::clone(&is_stopping),
    );
    Runtime::spawn(writer);
    let snapshots = Snapshots::new(
        found.snapshot,
        disk,
        config.directory.clone(),
        writes.clone(),
        blocking.clone(),
    );
    let machine = Machine::new(
        machine,
        snapshots.clone(),
        config.snapshot_after_bytes,
        blocking,
        health.clone(),
    );
    let (transport, patience) = (Arc::new(transport), Patience::new(config.timing));
    let network = || Network::new(Arc::clone(&transport), config.key, patience.clone());
    let raft = Raft::new(
        config.key,
        settings::config(config),
        network(),
        LogStore::new(Arc::clone(&found.memory), writes.clone(), patience.clone()),
        machine,
    );
    let raft = raft.await.map_err(|_| has_failed(&health))?;
    let timers = Timers {
        raft: raft.clone(),
        me: config.key,
        network: network(),
        memory: Arc::clone(&found.memory),
        patience: patience.clone(),
    };
    Runtime::spawn(timers.run());
    let parts = Parts {
        memory: found.memory,
        snapshots,
        room: Room::new(room, writes.clone()),
        writes,
        is_stopping,
        health,
        patience,
    };
    Ok((raft, parts))
}

/// Makes the only voter the leader, without waiting for an election. `None` if this fails.
pub(crate) async fn lead_alone(
    raft: &Raft,
    view: &QuorumView,
    config: &QuorumConfig,
    is_new: bool,
) -> Option<()> {
    if is_new {
        let alone = BTreeMap::from([(config.key, config.address.clone())]);
        let begun = membership_change::bootstrap(raft, config.key, alone).await;
        begun.ok()?;
    } else {
        raft.trigger().elect(false).await.ok()?;
    }
    view.wait_for(|status| status.active_epoch.is_some())
        .await?;
    if !config.address.is_empty() {
        // Voters that join later need the current address.
        let here = BTreeMap::from([(config.key, config.address.clone())]);
        membership_change::describe(raft, view, here).await.ok()?;
    }
    Some(())
}

pub(crate) fn has_failed(health: &QuorumHealth) -> StartError {
    StartError::Failed {
        reason: health
            .failure()
            .unwrap_or("the metadata log failed")
            .to_owned(),
    }
}

fn last_membership(
    snapshot: Option<&Snapshot>,
    entries: &[Entry],
) -> Result<Option<Membership>, MembershipError> {
    let in_log = entries
        .iter()
        .rfind(|entry| entry.kind == EntryKind::Membership)
        .map(|entry| &entry.payload);
    let in_snapshot = snapshot.and_then(|snapshot| snapshot.meta.membership.as_ref());
    in_log
        .or_else(|| in_snapshot.map(|(_, payload)| payload))
        .map(|payload| Membership::decode(payload))
        .transpose()
}

/// Checks that the log of a standalone voter contains this voter. Other voters may have been
/// removed, and learn it when they ask for votes.
fn check_membership(config: &QuorumConfig, found: Option<&Membership>) -> Result<(), StartError> {
    match found {
        Some(found) if config.standalone && !found.nodes.contains_key(&config.key) => {
            Err(StartError::OtherMembers {
                directory: config.directory.clone(),
                found: Box::new(found.clone()),
                expected: config.key,
            })
        }
        _ => Ok(()),
    }
}
