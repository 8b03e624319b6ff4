//! Starts a voter: reads the disk, and creates the parts that the library needs.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
};

use openraft::async_runtime::AsyncRuntime as _;
use thiserror::Error;
use tokio::sync::mpsc;
use tracing::info;

use crate::{
    addresses::Addresses,
    admission::Admission,
    blocking::Blocking,
    config::QuorumConfig,
    discovery::Discovery,
    entry::{Entry, EntryKind, LogId},
    error::LogError,
    generation::generation,
    health::QuorumHealth,
    log::QuorumLog,
    lost_entries::LostEntries,
    membership::{Membership, MembershipError},
    membership_change::{Changes, lead_alone},
    memory_log::MemoryLog,
    patience::Patience,
    raft::{
        Raft, Runtime, log_store::LogStore, machine::Machine, network::Network, receive::Receiver,
        settings,
    },
    room::Room,
    snapshot::Snapshot,
    snapshots::Snapshots,
    state_file::ReplicaKey,
    state_machine::StateMachine,
    timers::Timers,
    transport::DynTransport,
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
        "the metadata log in {} belongs to the voters {found:?}, but this voter is {expected:?} \
         according to meta.properties",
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
    /// The quorum was recovered without this voter, which must
    /// [start anew](crate::recovery::start_anew) in this generation.
    #[error("the metadata quorum was recovered without this voter")]
    Superseded {
        /// The generation of the recovered quorum.
        generation: u64,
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
    pub(crate) view: QuorumView,
    pub(crate) changes: Changes,
    pub(crate) addresses: Addresses,
    pub(crate) lost: LostEntries,
    pub(crate) blocking: Blocking,
}

impl Parts {
    /// The part that answers other voters.
    pub(crate) fn admission(&self, raft: Raft, config: &QuorumConfig) -> Admission {
        let memory = Arc::clone(&self.memory);
        let room = self.room.clone();
        let patience = self.patience.clone();
        let lost = self.lost.clone();
        Admission {
            receiver: Receiver::new(raft, config.key, memory, room, patience, lost),
            view: self.view.clone(),
            addresses: self.addresses.clone(),
            memory: Arc::clone(&self.memory),
            address: config.address.clone(),
            lease: config.timing.election_max,
        }
    }
}

pub(crate) fn find(disk: &Arc<dyn Disk>, config: &QuorumConfig) -> Result<Found, StartError> {
    let log = QuorumLog::open(Arc::clone(disk), &config.directory, config.segment_bytes)?;
    let generation_of = |id: LogId| generation(id.epoch);
    if let Some((own, lost)) = log.last().zip(log.state().lost)
        && generation_of(own) < generation_of(lost)
    {
        let generation = generation_of(lost);
        return Err(StartError::Superseded { generation });
    }
    let snapshot = log.read_snapshot()?;
    let entries = log.read(log.first_index()..log.next_index())?;
    let membership = last_membership(snapshot.as_ref(), &entries)?;
    check_membership(config, membership.as_ref())?;
    let stored = membership.as_ref().and_then(|it| it.nodes.get(&config.key));
    if let Some(stored) = stored.filter(|it| !it.is_empty() && **it != config.address) {
        let [stored, configured] = [stored, &config.address].map(|it| String::from_utf8_lossy(it));
        info!(%stored, %configured, "the metadata log has another address for this voter");
    }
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
    transport: Box<dyn DynTransport>,
    blocking: Blocking,
) -> Result<(Raft, Parts, Network), StartError> {
    let lost = found.log.state().lost;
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
        blocking.clone(),
        health.clone(),
    );
    let patience = Patience::new(config.timing);
    let addresses = Addresses::new(found.memory.last());
    let network = Network::new(transport, config, patience.clone(), addresses.clone());
    let raft = Raft::new(
        config.key,
        settings::config(config),
        network.clone(),
        LogStore::new(Arc::clone(&found.memory), writes.clone(), patience.clone()),
        machine,
    );
    let raft = raft.await.map_err(|_| has_failed(&health))?;
    // The metrics have the membership after the library's first answer. Without the membership,
    // this voter could not check the sender of a message.
    let answered = raft.with_raft_state(|_| ()).await;
    answered.map_err(|_| has_failed(&health))?;
    network.watch(raft.metrics());
    let memory = Arc::clone(&found.memory);
    let parts = Parts {
        view: QuorumView::new(config.key, &raft, patience.clone()),
        changes: Changes::default(),
        addresses,
        lost: LostEntries::new(lost, memory, writes.clone(), patience.clone()),
        memory: found.memory,
        snapshots,
        room: Room::new(room, writes.clone()),
        writes,
        is_stopping,
        health,
        patience,
        blocking,
    };
    Ok((raft, parts, network))
}

/// Starts the timers and the discovery. The only voter of a quorum leads when this returns, unless
/// it must first ask its bootstrap servers.
pub(crate) async fn start_tasks(
    raft: &Raft,
    parts: &Parts,
    network: Network,
    config: &QuorumConfig,
    is_alone: bool,
) -> Result<(), StartError> {
    let is_new = parts.memory.last().is_none();
    let can_ask = !config.address.is_empty() && !config.bootstrap_servers.is_empty();
    let is_in_doubt = is_alone && !is_new && can_ask;
    parts.addresses.set_in_doubt(is_in_doubt);
    let timers = Timers {
        raft: raft.clone(),
        me: config.key,
        network: network.clone(),
        memory: Arc::clone(&parts.memory),
        patience: parts.patience.clone(),
        addresses: parts.addresses.clone(),
        lost: parts.lost.clone(),
        blocking: parts.blocking.clone(),
    };
    Runtime::spawn(timers.run());
    if is_alone && !is_in_doubt && !parts.lost.are_missing() {
        let leads = lead_alone(raft, &parts.view, config, is_new).await;
        leads.ok_or_else(|| has_failed(&parts.health))?;
    }
    if !config.address.is_empty() {
        let discovery = Discovery {
            raft: raft.clone(),
            view: parts.view.clone(),
            network,
            addresses: parts.addresses.clone(),
            changes: parts.changes.clone(),
            lost: parts.lost.clone(),
            memory: Arc::clone(&parts.memory),
            config: config.clone(),
            health: parts.health.clone(),
        };
        Runtime::spawn(discovery.run());
    }
    Ok(())
}

fn has_failed(health: &QuorumHealth) -> StartError {
    StartError::Failed {
        reason: health
            .failure()
            .unwrap_or("the metadata log failed")
            .to_owned(),
    }
}

pub(crate) fn last_membership(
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
