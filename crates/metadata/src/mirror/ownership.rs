//! Which of two clusters owns a mirrored topic, and which owns the rules that name no topic.
//!
//! ```text
//!  the standby:   Copy ─ planned switch ─▶ TakingOver ─ last read ─▶ Owner
//!                 Copy ─ force ─▶ Claim ─ the old owner has a copy ─▶ Owner
//!                 Copy ─ drill ─▶ Drill
//!  the old owner: Owner ─ Reverse ─▶ Yielding ─ the source is Owner ─▶ Copy
//! ```
//! A recopy on the claimant withdraws its claim.
//!
//! **Invariant:** each term has one owner.

use std::fmt;

use odradek_protocol::message;
use uuid::Uuid;

use crate::wire_enum::wire_enum;

wire_enum! {
    /// The part that this cluster has in a mirrored topic.
    #[derive(Copy, Default, Hash)]
    pub enum Role {
        /// The source owns the topic. Records, commits and rules follow it.
        #[default]
        Copy = 1,
        /// Records follow the source. Commits and rules stay, until it has read them once more.
        Yielding = 2,
        /// Promoted without a planned switch. The source owns the topic until it accepts.
        Claim = 3,
        /// A claim that the source never accepts.
        Drill = 4,
        /// This cluster owns the topic, and has yet to read the source's last commits and rules.
        TakingOver = 5,
        /// This cluster owns the topic.
        Owner = 6,
    }
}

message! {
    /// The owner of one topic, as this cluster knows it.
    pub struct Ownership {
        /// Rises with each change of the owner.
        pub term: i64 = 1;
        /// Whether that is this cluster or the source, and how far a change has come.
        pub role: Role;
    }
}

/// The owner of the ACLs and quotas that name no topic, if two clusters mirror each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pair {
    /// Rises with each change of the owner.
    pub term: i64,
    /// Whether this cluster is the owner.
    pub is_ours: bool,
}

impl Role {
    const ALL: [Self; 6] = [
        Self::Copy,
        Self::Yielding,
        Self::Claim,
        Self::Drill,
        Self::TakingOver,
        Self::Owner,
    ];

    /// The number in a status, and in the ledger.
    pub const fn number(self) -> i8 {
        match self {
            Self::Copy => 1,
            Self::Yielding => 2,
            Self::Claim => 3,
            Self::Drill => 4,
            Self::TakingOver => 5,
            Self::Owner => 6,
        }
    }

    /// `None` for an unknown number.
    pub fn from_number(number: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.number() == number)
    }

    /// Whether the topic is writable here, although the source owns it.
    pub const fn is_claim(self) -> bool {
        matches!(self, Self::Claim | Self::Drill)
    }
}

impl Ownership {
    pub(crate) fn key(topic_id: Uuid) -> String {
        format!("owner {topic_id}")
    }

    pub(crate) fn parse(value: &str) -> Option<Self> {
        let (term, role) = value.split_once(' ')?;
        Some(Self {
            term: term.parse().ok()?,
            role: Role::from_number(role.parse().ok()?)?,
        })
    }
}

/// The value in the ledger.
impl fmt::Display for Ownership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.term, self.role.number())
    }
}

impl Pair {
    /// The cluster with the lower id owns the odd terms. So both clusters may raise the term, and
    /// still agree on each term's owner.
    pub fn in_term(term: i64, our_id: &str, source_id: &str) -> Self {
        let is_ours = (term % 2 == 1) == (our_id < source_id);
        Self { term, is_ours }
    }
}
