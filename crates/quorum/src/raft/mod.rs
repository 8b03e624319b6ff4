//! The consensus library, openraft. Its types are not used outside this folder.
//!
//! - `settings`: the library's configuration. Two of its values protect data
//! - `convert`: converts between the library's types and those of this crate
//! - `log_store`: the library's log trait, on `memory_log` and `writer`
//! - `machine`: the library's state machine trait, on the one of this crate
//! - `network`: the library's network trait, on `transport`
//! - `receive`: handles messages of other voters

pub(crate) mod convert;
pub(crate) mod log_store;
pub(crate) mod machine;
pub(crate) mod network;
pub(crate) mod receive;
mod repeats;
pub(crate) mod settings;

use std::fmt;

use bytes::Bytes;
use openraft::{
    async_runtime::watch::Watch,
    impls::leader_id_std::LeaderId,
    metrics::{RaftMetrics, RaftServerMetrics},
    type_config::AsyncRuntime,
};

use crate::state_file::ReplicaKey;

#[cfg(not(feature = "simulation"))]
pub(crate) use openraft_rt_tokio::TokioRuntime as Runtime;
/// In the simulation, randomness comes from the seed of the task that spawned this one.
#[cfg(feature = "simulation")]
pub(crate) type Runtime =
    openraft_rt::deterministic_rng::DeterministicRng<openraft_rt_tokio::TokioRuntime>;

openraft::declare_raft_types!(
    /// The type parameters of the library.
    ///
    /// The leader id is the variant of standard Raft. The library's default allows two leaders in
    /// one epoch.
    pub(crate) TypeConfig:
        D = Payload,
        R = EntryOutcome,
        NodeId = ReplicaKey,
        Node = Bytes,
        LeaderId = LeaderId<u64, ReplicaKey>,
        AsyncRuntime = Runtime,
);

/// The library, running for one voter.
pub(crate) type Raft = openraft::Raft<TypeConfig, machine::Machine>;

/// The library's state as a watch channel.
pub(crate) type Metrics =
    <<Runtime as AsyncRuntime>::Watch as Watch>::Receiver<RaftMetrics<TypeConfig>>;

/// The part of the library's state that heartbeats do not change: vote, leader and members.
pub(crate) type ServerMetrics =
    <<Runtime as AsyncRuntime>::Watch as Watch>::Receiver<RaftServerMetrics<TypeConfig>>;

/// The content of a normal entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Payload {
    pub(crate) bytes: Bytes,
    /// The epoch in which the payload was decided. If the entry is written in another epoch, it
    /// becomes a blank entry before anybody reads it (`convert::entry_from_raft`). This check is
    /// needed because the library checks the epoch only for single entries, and a group must be
    /// committed completely or not at all.
    pub(crate) decided_in: Option<u64>,
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.bytes.len())
    }
}

/// The result of a committed entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EntryOutcome {
    Applied,
    /// The entry had no effect, because its epoch was over before it was written.
    Void,
}
