//! A replicated log, in which the cluster keeps its metadata. The log does not know the meaning of
//! its entries.
//!
//! A few voters agree on the log by Raft. A single voter uses the same code, with a majority of
//! one. The library behind `raft` does the consensus. The files, the messages and the public
//! interface belong to this crate. `docs/internals/metadata-format.md` draws the files.
//!
//! # Layout, in the order of a proposal
//! - `quorum`: one voter with its thread; `config`: its settings; `supervisor`: watches the library
//! - `proposer`: commits payloads in the epoch in which they were decided
//! - `raft`: the consensus library, and the traits that it needs
//! - `memory_log`: the entries in memory; `writer`: writes them to the files
//! - `transport`, `message`: the messages between voters, and the trait that sends them
//! - `state_machine`: gets the committed entries; `snapshots`: allow the log to drop old entries
//! - `committed`: the log for brokers that do not vote; `view`: the leader and the state of all
//!   members
//! - `timers`: starts heartbeats and elections; `patience`: how long a voter waits
//! - `membership_change`: adds and removes voters
//! - `discovery`: finds members that have moved; `addresses`: which process counts as a member
//! - `admission`: refuses the messages of any other process, such as a copy of a member
//! - `lost_entries`: keeps a voter with a restored disk out of elections
//! - [`recovery`]: makes the survivor of a lost quorum its only voter
//!
//! The files of one voter:
//! - `log`: entries, vote and snapshots together; every change is on the disk when the call returns
//! - `segment`, `entry`: a zero-filled file written in place; one frame in it
//! - `state_file`: vote, committed and purged log ids, in two slots that are written in turn
//! - `snapshot`, `membership`: the formats of snapshots and of membership entries
//! - `new_file`: creates these files
//! - `blocking`: the threads that use the files, only through `odradek_disk`
//!
//! Deliberately absent: anything about topics or brokers, sockets, and encodings for the wire.

#[cfg(test)]
mod accident_tests;
mod addresses;
mod admission;
mod blocking;
#[cfg(test)]
mod cluster_tests;
mod committed;
mod config;
#[cfg(test)]
mod crash_tests;
mod discovery;
mod entry;
mod error;
#[cfg(test)]
mod fault_tests;
mod generation;
#[cfg(test)]
mod golden_tests;
mod health;
mod log;
mod lost_entries;
mod membership;
mod membership_change;
mod memory_log;
mod message;
mod new_file;
mod patience;
#[cfg(test)]
mod power_loss;
mod proposer;
mod quorum;
mod raft;
pub mod recovery;
mod room;
mod segment;
#[cfg(feature = "simulation")]
pub mod simulation;
#[cfg(test)]
mod slow_tests;
mod snapshot;
mod snapshots;
mod start;
mod state_file;
mod state_machine;
mod supervisor;
#[cfg(test)]
mod test_support;
mod timers;
mod transport;
mod view;
mod writer;

pub use committed::{Committed, CommittedLog, StoppedError};
pub use config::{QuorumConfig, Timing};
pub use entry::{Entry, EntryKind, LogId};
pub use error::LogError;
pub use generation::generation;
pub use health::QuorumHealth;
pub use log::{ENTRY_BYTES_MAX, QuorumLog, SEGMENT_BYTES};
pub use membership::{Membership, MembershipError};
pub use membership_change::{BootstrapError, ChangeVotersError};
pub use message::{
    Candidacy, Location, PeerMessage, PeerRefusal, PeerRequest, PeerResponse, SnapshotChunk,
};
pub use proposer::{ProposeError, Proposer};
pub use quorum::Quorum;
pub use snapshot::{Snapshot, SnapshotMeta};
pub use start::StartError;
pub use state_file::{HardState, ReplicaKey, Vote};
pub use state_machine::{StateMachine, StateMachineError};
pub use transport::{Lane, NoPeers, Transport, TransportError};
pub use view::{Member, QuorumStatus, QuorumView};
