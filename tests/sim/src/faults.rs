//! What goes wrong, and when.

use std::fmt;

/// Something that must happen now and then, or the simulation proves little.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    /// The process died; what it wrote is still there.
    ProcessDeath,
    /// The power failed; of what was not synced, anything may be lost.
    PowerLoss,
    /// The process stopped in order.
    CleanStop,
    /// A start cut off the end of a log.
    Truncation,
    /// A follower cut off the end of its log, because its leader has other records.
    FollowerTruncation,
    /// The disk was full, and a request failed.
    FullDisk,
    /// An operation of the disk failed.
    FailedOperation,
    /// A topic was deleted.
    TopicDeletion,
    /// A power loss took records that nobody had promised to keep.
    LostRecords,
    /// The process stood still for a while, as after SIGSTOP.
    Pause,
    /// One broker and the others did not hear each other.
    Partition,
    /// One broker was not heard, but heard others; or the other way round.
    OneWayPartition,
    /// A disk was lost, and its broker began anew with an empty one.
    LostDisk,
    /// A connection between brokers broke, with what was under way.
    BrokenConnection,
    /// Something that a broker sent to another one came late.
    LateMessage,
    /// A partition got another leader.
    NewLeader,
    /// The cluster got another controller.
    NewController,
    /// A broker left the in-sync replicas of a partition, or came back to them.
    IsrChange,
    /// A broker was drained.
    Drain,
    /// A broker was to leave the cluster.
    Removal,
    /// A controller began to add or remove a voter.
    VoterChange,
    /// A disk answered nothing for a while.
    HangingDisk,
    /// Every machine lost its power at the same time.
    Blackout,
    /// A partition arrived at the brokers to which it was moved, or was back where it had been.
    Move,
    /// A broker was taken out of the cluster, and a new one took its place.
    Replacement,
    /// A member of a group found it at another broker.
    NewCoordinator,
    /// A group told every position that was committed.
    KeptGroup,
    /// The commit of a transaction was acknowledged.
    Commit,
    /// The abort of a transaction was acknowledged.
    Abort,
    /// A producer got no answer to a commit or an abort.
    UnansweredEnd,
    /// A request arrived after the end of its transaction.
    LateRequest,
    /// A batch was refused because its partition was not added to the transaction.
    UnaddedProduce,
}

impl Event {
    /// What happens to a broker that is alone.
    pub(crate) const OF_ONE: &[Self] = &[
        Self::ProcessDeath,
        Self::PowerLoss,
        Self::CleanStop,
        Self::Truncation,
        Self::FullDisk,
        Self::FailedOperation,
        Self::TopicDeletion,
        Self::LostRecords,
    ];

    /// What happens to a cluster.
    pub(crate) const OF_SEVERAL: &[Self] = &[
        Self::ProcessDeath,
        Self::PowerLoss,
        Self::CleanStop,
        Self::Truncation,
        Self::FollowerTruncation,
        Self::Pause,
        Self::LostDisk,
        Self::Partition,
        Self::OneWayPartition,
        Self::BrokenConnection,
        Self::LateMessage,
        Self::NewLeader,
        Self::NewController,
        Self::IsrChange,
        Self::Drain,
        Self::Removal,
        Self::VoterChange,
        Self::FullDisk,
        Self::HangingDisk,
        Self::Blackout,
        Self::Move,
        Self::Replacement,
        Self::NewCoordinator,
        Self::KeptGroup,
        Self::Commit,
        Self::Abort,
        Self::UnansweredEnd,
        Self::LateRequest,
        Self::UnaddedProduce,
    ];
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ProcessDeath => "process deaths",
            Self::PowerLoss => "power losses",
            Self::CleanStop => "clean stops",
            Self::Truncation => "starts that cut off the end of a log",
            Self::FollowerTruncation => "followers that cut off the end of a log",
            Self::FullDisk => "requests refused by a full disk",
            Self::FailedOperation => "failed disk operations",
            Self::TopicDeletion => "deleted topics",
            Self::LostRecords => "power losses that took unsynced records",
            Self::Pause => "processes that stood still for a while",
            Self::Partition => "brokers cut off from the others",
            Self::OneWayPartition => "brokers cut off in one direction",
            Self::LostDisk => "lost disks that were replaced by empty ones",
            Self::BrokenConnection => "broken connections between brokers",
            Self::LateMessage => "late messages between brokers",
            Self::NewLeader => "changes of a partition's leader",
            Self::NewController => "changes of the controller",
            Self::IsrChange => "changes of in-sync replicas",
            Self::Drain => "drained brokers",
            Self::Removal => "brokers that were to leave",
            Self::VoterChange => "changes of the voters",
            Self::HangingDisk => "disks that answered nothing for a while",
            Self::Blackout => "power losses of all machines at once",
            Self::Move => "partitions that were moved",
            Self::Replacement => "brokers taken out and replaced by new ones",
            Self::NewCoordinator => "groups found at another coordinator",
            Self::KeptGroup => "groups that kept every committed position",
            Self::Commit => "committed transactions",
            Self::Abort => "aborted transactions",
            Self::UnansweredEnd => "commits and aborts without an answer",
            Self::LateRequest => "requests that came after the end of their transaction",
            Self::UnaddedProduce => "refused batches for partitions outside of the transaction",
        })
    }
}

/// What is done to the machine of a broker that is alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The process dies in the middle of what it writes.
    ProcessDeath,
    /// So does the machine.
    PowerLoss,
    CleanStop,
    /// The disk is full for some seconds.
    FullDisk,
    /// One operation fails.
    FailedOperation,
}

impl Fault {
    pub(crate) fn draw(random: &mut fastrand::Rng) -> Self {
        match random.u32(..10) {
            0..3 => Self::ProcessDeath,
            3..6 => Self::PowerLoss,
            6 => Self::CleanStop,
            7 => Self::FullDisk,
            _ => Self::FailedOperation,
        }
    }
}
