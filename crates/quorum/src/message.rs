//! The messages between voters, as plain data.
//!
//! These types do not depend on the consensus library. So a new version of the library changes
//! neither the protocol nor the users of this crate. The transport encodes the messages.

use bytes::Bytes;

use crate::{
    entry::{Entry, LogId},
    snapshot::SnapshotMeta,
    state_file::{ReplicaKey, Vote},
};

/// A message to one voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerRequest {
    /// The sender.
    pub from: ReplicaKey,
    /// The configured address of the sender; empty if it names none.
    pub from_address: Bytes,
    /// The receiver. A voter with a new disk has another directory id and refuses the message,
    /// because it does not know which promises it made before.
    pub to: ReplicaKey,
    /// The content.
    pub message: PeerMessage,
}

/// The content of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerMessage {
    /// Entries of the leader. Without entries it is a heartbeat.
    AppendEntries {
        /// The leader's vote. It is a committed vote for the leader itself.
        vote: Vote,
        /// The entry before the first of `entries`.
        previous: Option<LogId>,
        /// Entries without a hole.
        entries: Vec<Entry>,
        /// The last entry that the leader knows to be committed.
        committed: Option<LogId>,
        /// The last entry that the receiver has acknowledged to this leader.
        acknowledged: Option<LogId>,
    },
    /// A candidate asks for a vote.
    RequestVote(Candidacy),
    /// A voter asks whether it would get a vote. The answer is no promise.
    RequestPreVote(Candidacy),
    /// A part of a snapshot, for a follower that lacks entries the leader has purged.
    InstallSnapshot {
        /// The leader's vote.
        vote: Vote,
        /// The part.
        chunk: SnapshotChunk,
    },
    /// The leader asks the receiver to take over.
    TransferLeader {
        /// The leader's vote.
        vote: Vote,
        /// The entry that the receiver must have on disk.
        last: Option<LogId>,
    },
    /// Asks which voter answers at an address. Any voter answers, whichever receiver is named.
    Locate {
        /// A member and its new address, for the leader. The leader checks it before it stores it.
        moved: Option<(ReplicaKey, Bytes)>,
    },
}

/// A voter's description of itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// Its identity.
    pub key: ReplicaKey,
    /// Its configured address.
    pub address: Bytes,
    /// The last entry of its log; `None` also if its membership gives it no vote.
    pub last: Option<LogId>,
    /// The leader that it hears, and the address at which it reaches that leader.
    pub leader: Option<(ReplicaKey, Bytes)>,
    /// Whether it has neither an entry nor a vote. Older versions always say no.
    pub is_blank: bool,
}

/// A voter that wants to lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidacy {
    /// The epoch of the election, and the identity of the candidate.
    pub vote: Vote,
    /// The last entry of its log.
    pub last: Option<LogId>,
    /// Whether the current leader has asked the candidate to take over. Then the leader's lease
    /// does not prevent the election.
    pub is_transfer: bool,
}

/// A part of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// Describes the whole snapshot.
    pub meta: SnapshotMeta,
    /// Length of the whole data in bytes.
    pub data_len: u64,
    /// Where in the data this part begins.
    pub position: u64,
    /// The part's bytes.
    pub data: Bytes,
}

impl SnapshotChunk {
    /// Whether this is the last part.
    pub fn is_last(&self) -> bool {
        self.data_len <= self.position + self.data.len() as u64
    }
}

/// A voter's answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerResponse {
    /// Answer to entries: all of them are on the disk.
    Appended,
    /// Answer to entries: they are on the disk up to this one.
    AppendedUpTo(Option<LogId>),
    /// Answer to entries: the log does not have the entry before them.
    Conflict,
    /// Answer to entries or a snapshot: this voter knows a later vote, so the sender no longer
    /// leads.
    HigherVote(Vote),
    /// Answer to a candidate.
    Voted {
        /// The current vote of this voter.
        vote: Vote,
        /// Whether the candidate gets this vote.
        is_granted: bool,
        /// The last entry of the voter's log. `None` also if the voter refuses a pre-vote because
        /// there is a leader or an election.
        last: Option<LogId>,
    },
    /// Answer to a part of a snapshot, except the last part.
    Received,
    /// Answer to the last part of a snapshot: the snapshot is on the disk and applied.
    Installed,
    /// Answer to a leader that hands over: the receiver starts an election now.
    Standing,
    /// Answer to [`PeerMessage::Locate`].
    Located(Location),
    /// The voter refuses the message, and promises nothing.
    Refused(PeerRefusal),
}

/// Why a voter refuses a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PeerRefusal {
    /// The message is for another voter, perhaps for one that had this node id before.
    #[error("the message is for another voter")]
    OtherReceiver,
    /// The sender has another address than the member that it names. It may run on a copy of that
    /// member's log directory.
    #[error("the voter does not know the sender at its address")]
    OtherSender,
    /// The voter has lost entries, and does not vote until it has them again.
    #[error("the voter has lost entries and does not vote yet")]
    CatchingUp,
    /// Fields contradict each other.
    #[error("the fields of the message contradict each other")]
    Malformed,
    /// The voter has just started. Before its restart it may have promised not to vote for some
    /// time.
    #[error("the voter has just started and does not vote yet")]
    JustStarted,
    /// A part of a snapshot does not follow the one before.
    #[error("this part of the snapshot does not follow the last one")]
    OutOfOrder,
    /// The receiver cannot take over, because its log or its vote differs from the leader's.
    #[error("the voter cannot become the leader yet")]
    NotReady,
    /// The receiver's disk has no room for the entries.
    #[error("the voter's disk is full")]
    DiskFull,
    /// The voter has stopped or has failed.
    #[error("the voter has stopped")]
    Stopped,
}
