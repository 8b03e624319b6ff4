//! The faults, and the events that a run counts.

use std::fmt;

/// An event that must happen sometimes, or the simulation proves little.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    /// The process died. Its writes are not lost.
    ProcessDeath,
    /// The power failed. Any unsynced data may be lost.
    PowerLoss,
    /// The process stopped cleanly.
    CleanStop,
    /// A start truncated a log.
    Truncation,
    /// A follower truncated its log, because its leader has other records.
    FollowerTruncation,
    /// The disk was full, and a request failed.
    FullDisk,
    /// An operation of the disk failed.
    FailedOperation,
    /// A topic was deleted.
    TopicDeletion,
    /// A power loss removed records that did not have to be synced.
    LostRecords,
    /// The process was paused for a while, as after SIGSTOP.
    Pause,
    /// One broker was cut off from the others in both directions.
    Partition,
    /// One broker was cut off from the others in one direction.
    OneWayPartition,
    /// Other brokers could not call one port of a broker, whose own calls worked.
    BlockedPort,
    /// The open connections of a broker fell silent for ever.
    DroppedFlows,
    /// Every partition took a record while one of these two faults lasted.
    Progress,
    /// A disk was lost, and its broker started again with an empty one.
    LostDisk,
    /// A connection between brokers broke, and the bytes in flight were lost.
    BrokenConnection,
    /// A message between brokers was delayed.
    LateMessage,
    /// A partition got another leader.
    NewLeader,
    /// A broker that is alone lost a leadership, and got it back in a later epoch.
    NewLeaderEpoch,
    /// The cluster got another controller.
    NewController,
    /// A broker left the in-sync replicas of a partition, or came back to them.
    IsrChange,
    /// A broker was drained.
    Drain,
    /// The removal of a broker was accepted.
    Removal,
    /// A controller began to add or remove a voter.
    VoterChange,
    /// A disk hung for a while.
    HangingDisk,
    /// Every machine lost its power at the same time.
    Blackout,
    /// A partition reassignment was completed or cancelled.
    Move,
    /// A broker was removed from the cluster, and a new one replaced it.
    Replacement,
    /// A group member found its coordinator on another broker.
    NewCoordinator,
    /// A group returned all its committed offsets at the end.
    KeptGroup,
    /// The commit of a transaction was acknowledged.
    Commit,
    /// The abort of a transaction was acknowledged.
    Abort,
    /// A producer got no response to a commit or an abort.
    UnansweredEnd,
    /// A request arrived after the end of its transaction.
    LateRequest,
    /// A batch was refused because its partition was not added to the transaction.
    UnaddedProduce,
    /// A replica was compared from which compaction had removed the last tombstone of a key.
    RemovedTombstone,
    /// A replica was compared from which retention had deleted records.
    Retention,
    /// A corrupt batch has gone from its disk.
    Repair,
    /// The object store was away for one broker, or for all.
    StoreOutage,
    /// The store did a request, and its answer was lost.
    LostAnswer,
    /// The store did a request long after its sender was told of a failure.
    LateObject,
    /// A replica was checked whose first records are only in the bucket.
    Eviction,
    /// A replica was checked from whose remote segments retention had deleted records.
    TieredRetention,
    /// A backup was restored and compared.
    Restore,
    /// The store lost some objects.
    ObjectLoss,
    /// The store went back to an earlier state.
    StoreRollback,
    /// A lifecycle rule deleted the old objects.
    ObjectExpiry,
    /// A reported age of the backup was checked.
    BackupAge,
    /// A restored topic was compared with its original.
    TopicRestore,
    /// A leader returned the earliest or the latest offset.
    ListedOffset,
    /// A leader returned the end offset of an earlier leader epoch.
    EpochEnd,
    /// A partition went from one member of a consumer group to another.
    HandOver,
    /// A member of a consumer group came back after the end of its session.
    FencedMember,
    /// A member of a consumer group fetched a committed offset.
    FetchedOffset,
    /// The acknowledgements of a share consumer were confirmed.
    Acknowledgement,
    /// A share group got a record for the last permitted time.
    LastDelivery,
    /// A replica became the leader although it may lack committed records.
    UncleanElection,
    /// A partition lost committed records in an unclean election.
    UncleanLoss,
    /// A committed record is lost, and the cluster has reported it.
    ReportedLoss,
    /// An accident of this kind struck.
    Accident(AccidentKind),
    Mirror(MirrorEvent),
    Relay(RelayEvent),
}

/// The events of replication through the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RelayEvent {
    /// A follower got the bytes of a relay object before it gave up.
    Download,
    /// `replication.path` of some topics was set or deleted.
    Switch,
    /// The cluster's `default.replication.path` was set or deleted.
    DefaultSwitch,
    /// `leader.racks` of some topics was set or deleted.
    Pinning,
    /// For a while, all requests of one broker or of all brokers had the same fault.
    Outage,
    /// An answer came late, before or after the deadline of its request.
    Slow,
    /// A request got no answer for longer than a follower may lag.
    Hang,
    /// A request failed without an effect.
    Failure,
    /// A request failed after its effect.
    LostAnswer,
    /// A request took effect long after its failure.
    Late,
    /// An object was missing, in one read or for good.
    Loss,
    /// An object lacked its end.
    CutShort,
    /// A bit changed anywhere in an object.
    ChangedBit,
    /// A bit changed in a batch's base offset.
    ChangedOffset,
    /// A bit changed in a batch's leader epoch.
    ChangedEpoch,
}

impl RelayEvent {
    pub(crate) const ALL: &[Self] = &[
        Self::Download,
        Self::Switch,
        Self::DefaultSwitch,
        Self::Pinning,
        Self::Outage,
        Self::Slow,
        Self::Hang,
        Self::Failure,
        Self::LostAnswer,
        Self::Late,
        Self::Loss,
        Self::CutShort,
        Self::ChangedBit,
        Self::ChangedOffset,
        Self::ChangedEpoch,
    ];

    const fn plural(self) -> &'static str {
        match self {
            Self::Download => "downloads of relayed records",
            Self::Switch => "changes of replication.path",
            Self::DefaultSwitch => "changes of default.replication.path",
            Self::Pinning => "changes of leader.racks",
            Self::Outage => "outages of the relay's store",
            Self::Slow => "slow relay requests",
            Self::Hang => "relay requests that hung",
            Self::Failure => "failed relay requests",
            Self::LostAnswer => "lost answers to relay requests",
            Self::Late => "failed relay requests that took effect later",
            Self::Loss => "lost relay objects",
            Self::CutShort => "relay objects that were cut short",
            Self::ChangedBit => "relay objects with a changed bit",
            Self::ChangedOffset => "relayed batches with a changed base offset",
            Self::ChangedEpoch => "relayed batches with a changed leader epoch",
        }
    }
}

/// The events of two clusters with a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MirrorEvent {
    /// The two clusters could not reach each other.
    Disconnection,
    /// A mirror was paused while its source took records.
    PausedMirror,
    /// A reported state "in sync" was checked.
    InSync,
    /// A topic was copied again, because its source had deleted records too early.
    Recopy,
    /// A promotion was withdrawn in time.
    CancelledPromotion,
    /// Topics were promoted after their producers had stopped.
    ConfirmedPromotion,
    /// Topics were promoted behind a fence.
    FencedPromotion,
    /// A forced promotion lost records of a partition.
    ForcedLoss,
    /// A forced promotion aborted a transaction.
    ForcedAbort,
    /// A group found its committed offset in the other cluster.
    MovedGroup,
    /// The topics went back to their first cluster.
    SwitchBack,
}

impl MirrorEvent {
    const fn plural(self) -> &'static str {
        match self {
            Self::Disconnection => "cuts between the clusters",
            Self::PausedMirror => "paused mirrors",
            Self::InSync => "checked reports of a topic in sync",
            Self::Recopy => "topics that fell behind and were copied again",
            Self::CancelledPromotion => "cancelled promotions",
            Self::ConfirmedPromotion => "promotions after the producers had stopped",
            Self::FencedPromotion => "promotions behind a fence",
            Self::ForcedLoss => "partitions that lost records in a forced promotion",
            Self::ForcedAbort => "transactions that a forced promotion aborted",
            Self::MovedGroup => "groups that went on in the other cluster",
            Self::SwitchBack => "switches back to the first cluster",
        }
    }
}

/// The accidents of a cluster. Each has a file in `cluster/accidents`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum AccidentKind {
    /// A volume comes back from a snapshot while the other brokers run.
    RestoredVolume,
    /// The volume of a leader comes back from a snapshot while all brokers are down.
    RestoredLeader,
    /// Copies of folders run beside the cluster.
    ClonedFolder,
    /// A broker is away for longer than records and tombstones are kept.
    LongAbsence,
    /// A clock is wrong by more than a week.
    ClockJump,
    /// A voter gets another address.
    ChangedAddress,
    /// A bit changes in the log of a partition.
    FlippedBit,
    /// A bit changes in an index, a checkpoint or another file that has no records.
    FlippedFile,
    /// A bit changes in a metadata log.
    FlippedMetadata,
    /// Most voters are lost, and a person recovers the quorum on the survivor.
    LostQuorum,
}

impl AccidentKind {
    const fn plural(self) -> &'static str {
        match self {
            Self::RestoredVolume => "volumes restored while the others ran",
            Self::RestoredLeader => "volumes of leaders restored while all were down",
            Self::ClonedFolder => "starts of copied folders",
            Self::LongAbsence => "absences longer than retention",
            Self::ClockJump => "jumps of a clock",
            Self::ChangedAddress => "voters that got another address",
            Self::FlippedBit => "flipped bits in partitions",
            Self::FlippedFile => "flipped bits in derived files",
            Self::FlippedMetadata => "flipped bits in metadata logs",
            Self::LostQuorum => "recoveries of a lost quorum",
        }
    }
}

impl Event {
    /// The events expected with a single broker.
    pub(crate) const OF_ONE: &[Self] = &[
        Self::ProcessDeath,
        Self::PowerLoss,
        Self::CleanStop,
        Self::Truncation,
        Self::FullDisk,
        Self::FailedOperation,
        Self::TopicDeletion,
        Self::LostRecords,
        Self::NewLeaderEpoch,
    ];

    /// The events expected with a bucket.
    pub(crate) const OF_BUCKET: &[Self] = &[
        Self::StoreOutage,
        Self::LostAnswer,
        Self::LateObject,
        Self::Eviction,
        Self::TieredRetention,
        Self::Restore,
        Self::ObjectLoss,
        Self::StoreRollback,
        Self::ObjectExpiry,
        Self::BackupAge,
        Self::TopicRestore,
    ];

    /// The events expected with two clusters.
    pub(crate) const OF_MIRROR: &[Self] = &[
        Self::ProcessDeath,
        Self::PowerLoss,
        Self::LostDisk,
        Self::Partition,
        Self::NewLeader,
        Self::NewController,
        Self::FollowerTruncation,
        Self::Commit,
        Self::Abort,
        Self::RemovedTombstone,
        Self::Retention,
        Self::Mirror(MirrorEvent::Disconnection),
        Self::Mirror(MirrorEvent::PausedMirror),
        Self::Mirror(MirrorEvent::InSync),
        Self::Mirror(MirrorEvent::Recopy),
        Self::Mirror(MirrorEvent::CancelledPromotion),
        Self::Mirror(MirrorEvent::ConfirmedPromotion),
        Self::Mirror(MirrorEvent::FencedPromotion),
        Self::Mirror(MirrorEvent::ForcedLoss),
        Self::Mirror(MirrorEvent::ForcedAbort),
        Self::Mirror(MirrorEvent::MovedGroup),
        Self::Mirror(MirrorEvent::SwitchBack),
    ];

    /// The events expected in a cluster.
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
        Self::BlockedPort,
        Self::DroppedFlows,
        Self::Progress,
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
        Self::FailedOperation,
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
        Self::RemovedTombstone,
        Self::Retention,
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
            Self::LostRecords => "power losses that destroyed unsynced records",
            Self::Pause => "processes that stood still for a while",
            Self::Partition => "brokers cut off from the others",
            Self::OneWayPartition => "brokers cut off in one direction",
            Self::BlockedPort => "blocked ports",
            Self::DroppedFlows => "brokers whose connections were silently dropped",
            Self::Progress => "grey failures during which every partition took a record",
            Self::LostDisk => "lost disks that were replaced by empty ones",
            Self::BrokenConnection => "broken connections between brokers",
            Self::LateMessage => "late messages between brokers",
            Self::NewLeader => "changes of a partition's leader",
            Self::NewLeaderEpoch => "changes of leadership to a later epoch",
            Self::NewController => "changes of the controller",
            Self::IsrChange => "changes of in-sync replicas",
            Self::Drain => "drained brokers",
            Self::Removal => "brokers that were told to leave",
            Self::VoterChange => "changes of the voters",
            Self::HangingDisk => "disks that answered nothing for a while",
            Self::ReportedLoss => "lost records with a report",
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
            Self::RemovedTombstone => "compared replicas that had lost a tombstone to compaction",
            Self::Retention => "compared replicas that had lost records to retention",
            Self::Repair => "corrupt batches that were replaced or deleted",
            Self::StoreOutage => "outages of the object store",
            Self::LostAnswer => "lost answers of the object store",
            Self::LateObject => "failed requests that reached the object store later",
            Self::Eviction => "checks of replicas with records only in the bucket",
            Self::TieredRetention => "checks of tiered replicas after retention by size",
            Self::Restore => "restored backups",
            Self::ObjectLoss => "losses of objects",
            Self::StoreRollback => "rollbacks of the object store",
            Self::ObjectExpiry => "expiries of old objects",
            Self::BackupAge => "checked ages of the backup",
            Self::TopicRestore => "restored topics",
            Self::ListedOffset => "checked answers to ListOffsets",
            Self::EpochEnd => "checked end offsets of earlier leader epochs",
            Self::HandOver => "partitions that went to another member of a consumer group",
            Self::FencedMember => "members that came back after their session",
            Self::FetchedOffset => "committed offsets that a consumer group returned",
            Self::Acknowledgement => "confirmed acknowledgements of share consumers",
            Self::LastDelivery => "records that reached the delivery limit",
            Self::UncleanElection => "unclean elections",
            Self::UncleanLoss => "partitions that lost records in an unclean election",
            Self::Accident(kind) => kind.plural(),
            Self::Mirror(event) => event.plural(),
            Self::Relay(event) => event.plural(),
        })
    }
}

/// A fault for the machine of a single broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The process dies in the middle of a write.
    ProcessDeath,
    /// The machine loses power in the middle of a write.
    PowerLoss,
    CleanStop,
    /// The disk is full for some seconds.
    FullDisk,
    /// One disk operation fails.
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
