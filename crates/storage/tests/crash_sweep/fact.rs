//! The promises of the log engine and their times. Every crash is checked against them.

use bytes::Bytes;
use odradek_protocol::records::BatchHeader;
use uuid::Uuid;

/// A batch as the log stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoredBatch {
    pub(crate) base_offset: i64,
    pub(crate) end_offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) producer_id: i64,
    pub(crate) timestamp: i64,
    /// The batch as it was sent; `stored` is the batch as it must be found.
    pub(crate) sent: Bytes,
    pub(crate) stored: Bytes,
}

impl StoredBatch {
    pub(crate) fn next_sequence(&self) -> i32 {
        let header = BatchHeader::parse(&self.sent).unwrap();
        header.last_sequence() + 1
    }
}

/// Something that became true of a log.
#[derive(Debug, Clone)]
pub(crate) enum LogFact {
    /// The metadata has the topic from here on.
    Created,
    /// The metadata does not have the topic any more.
    Deleted,
    Appended(StoredBatch),
    /// The log tells each start that it has lost no acknowledged record.
    Marked,
    /// Everything below is durable.
    Durable {
        end_offset: i64,
    },
    /// Records below may be gone.
    MayStartAt {
        offset: i64,
    },
    /// Records below must be gone.
    StartsAt {
        offset: i64,
    },
    /// Records below may be gone if their key has a later record. Once this fact is done, they must
    /// be gone.
    Cleaned {
        cleaned_to: i64,
    },
    /// Records from here on are gone.
    Truncated {
        end_offset: i64,
    },
}

/// Something that became true.
#[derive(Debug, Clone)]
pub(crate) enum Fact {
    /// The directory is opened: it has its id, and an earlier clean stop no longer counts.
    Started { directory_id: Uuid },
    /// Everything was synced and closed.
    Stopped,
    OfLog {
        topic: String,
        id: Uuid,
        fact: LogFact,
    },
}

/// A fact, and the part of the history during which it became true.
#[derive(Debug, Clone)]
pub(crate) struct Timed {
    /// The number of events before it began.
    pub(crate) began: usize,
    /// The number of events when it was reported done.
    pub(crate) done: usize,
    pub(crate) fact: Fact,
}
