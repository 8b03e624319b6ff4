//! Where a partition of a restored topic came from, and how far its restore is.
//!
//! The origin is a part of the partition's pointer, so it lives as long as the topic.

use odradek_protocol::{message, messages::topic_restore::TopicSelector, primitives::Nullable};
use uuid::Uuid;

message! {
    /// See the module's documentation. Needs `metadata.version` 30.
    pub struct Origin {
        /// The name of the source topic.
        pub name: String;
        /// The id of the source topic.
        pub topic_id: Uuid;
        /// The generation of the restore point.
        pub generation: i32;
        /// The sequence of the restore point.
        pub checkpoint: i64;
        /// The time of the restore point, in milliseconds since 1970.
        pub time_ms: i64;
        /// The time in the request, or -1.
        pub requested_ms: i64;
        /// The log start of the source.
        pub start: i64;
        /// The records below this offset were produced to the source.
        pub end: i64;
        /// The leader epoch of the record below `end`, or -1.
        pub last_epoch: i32;
        /// Whether the partition has its own objects, and needs the restore point no more.
        pub is_copied: bool;
        /// Whether the leader has served clients, and the ISR had all records.
        pub is_done: bool;
        /// Why the last step has failed; empty if it has not.
        pub problem: String;
        /// Sentences about the records that the backup lacked.
        pub losses: Vec<String>;
        /// From level 31 on: the first restore point of a range of time, in the same generation.
        pub first_checkpoint: i64 = -1, tag 0 in 0..;
        /// From level 31 on: the estimated bytes that each replica needs on its disk.
        pub local_bytes: i64, tag 1 in 0..;
    }
}

impl Nullable for Origin {}

impl Origin {
    /// Whether a request for `source` repeats the request of this restore.
    pub fn is_from(&self, source: &TopicSelector) -> bool {
        self.name == source.name
            && (source.topic_id.is_nil() || source.topic_id == self.topic_id)
            && [self.requested_ms, self.time_ms].contains(&source.time_ms)
    }
}
