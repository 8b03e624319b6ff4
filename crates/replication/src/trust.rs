//! Whether a replica may believe that its leader has every committed record.

use odradek_metadata::PartitionImage;
use odradek_protocol::BrokerId;

/// The metadata's verdict on the leader's log, compared with the log of this replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Trust {
    /// The leader has every committed record of this replica.
    Verified,
    /// Nobody has compared the two logs.
    Unverified,
    /// An unclean election has given up the records that the leader lacks.
    Overruled,
}

impl Trust {
    /// The trust of the replica on broker `me`.
    pub fn of(partition: &PartitionImage, me: BrokerId) -> Self {
        let recovery = partition.recovery();
        if recovery.overruled.contains(&me) {
            Self::Overruled
        } else if recovery.unverified.contains(&me) {
            Self::Unverified
        } else {
            Self::Verified
        }
    }
}
