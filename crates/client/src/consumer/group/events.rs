//! The inputs of a membership (events), and its outputs: effects for the coordinator and notices
//! for the poll.

use std::{collections::BTreeSet, time::Duration};

use odradek_protocol::messages::{
    join_group::{JoinGroupResponse, JoinGroupResponseMember},
    sync_group::SyncGroupResponse,
};

use crate::{TopicPartition, cluster::backoff::Backoff, error::Error};

/// The generation of a consumer that is not a member.
pub(crate) const NO_GENERATION: i32 = -1;

/// The fixed settings of a membership.
#[derive(Debug, Clone)]
pub(crate) struct Terms {
    /// For messages.
    pub(crate) group_id: String,
    /// A static member does not leave by itself.
    pub(crate) is_static: bool,
    pub(crate) heartbeat_interval: Duration,
    pub(crate) max_poll_interval: Duration,
    pub(crate) backoff: Backoff,
}

/// The member id and the generation by which the coordinator knows a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    /// Empty until the coordinator assigns one.
    pub(crate) member_id: String,
    /// [`NO_GENERATION`] while the consumer is not a member.
    pub(crate) generation: i32,
}

/// The member's last assignment, for the sticky assignors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Previous {
    pub(crate) partitions: BTreeSet<TopicPartition>,
    /// The generation of that assignment; [`NO_GENERATION`] before the first.
    pub(crate) generation: i32,
}

/// An input of the membership.
#[derive(Debug)]
pub(crate) enum Event {
    /// The consumer subscribes to these topics.
    Topics(BTreeSet<String>),
    /// The consumer has unsubscribed, and reads nothing.
    Unsubscribed,
    /// The consumer polls.
    Polled,
    /// The poll has handled the notice with this number.
    Done { number: u64, done: Done },
    Joined {
        attempt: u64,
        answer: Result<JoinGroupResponse, Error>,
    },
    Synced {
        attempt: u64,
        answer: Result<SyncGroupResponse, Error>,
    },
    /// The result of a heartbeat that was sent with the identity `of`.
    Heard {
        of: Identity,
        answer: Result<(), Error>,
    },
    /// A commit was refused. The next heartbeat will show why.
    Doubted,
    /// The partition counts have changed since this member, as the leader, made the assignment.
    OutOfDate,
    /// Time has passed.
    Tick,
}

/// The poll's reply to a notice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Done {
    /// The poll has revoked the necessary partitions, and still owns `owned`.
    Prepared { owned: BTreeSet<TopicPartition> },
    /// The poll has applied the assignment.
    Taken,
    /// The poll has returned the error to its caller.
    Told,
}

/// An instruction for the poll.
#[derive(Debug, Clone)]
pub(crate) enum Notice {
    /// Revoke partitions as the rebalance requires. If `lost` is set, give up all of them.
    Prepare {
        lost: bool,
        topics: BTreeSet<String>,
    },
    /// Read exactly these partitions.
    Assigned(BTreeSet<TopicPartition>),
    /// Return this error. After a final error the consumer owns no partitions.
    Failed { error: Error, is_final: bool },
}

/// The data of a JoinGroup request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Join {
    /// Comes back with the response, to identify this attempt.
    pub(crate) attempt: u64,
    pub(crate) identity: Identity,
    /// The subscribed topics.
    pub(crate) topics: BTreeSet<String>,
    /// The partitions that the member still owns.
    pub(crate) owned: BTreeSet<TopicPartition>,
    pub(crate) previous: Previous,
}

/// The data of a SyncGroup request. The leader also computes the assignment from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sync {
    /// Comes back with the response, to identify this attempt.
    pub(crate) attempt: u64,
    pub(crate) identity: Identity,
    /// The assignor that the coordinator chose.
    pub(crate) protocol: String,
    /// Only for the leader: the members of the group.
    pub(crate) members: Option<Vec<JoinGroupResponseMember>>,
    /// Whether the leader leaves the assignment as it was (KIP-814).
    pub(crate) skip_assignment: bool,
}

/// A request to send to the coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    Join(Join),
    Sync(Sync),
    Heartbeat(Identity),
    Leave {
        identity: Identity,
        reason: &'static str,
    },
}

impl Identity {
    /// The identity of a consumer that the coordinator does not know.
    pub(crate) const fn unknown() -> Self {
        Self {
            member_id: String::new(),
            generation: NO_GENERATION,
        }
    }
}
