//! The format of a dead letter (KIP-1191). The broker writes it, and a redrive reads it.

use crate::records::{Compression, recompress::TargetCompression};

/// The metadata of a redrive's committed offset begins with this. Such an offset does not expire,
/// because the next redrive would then send the same dead letters again.
pub const REDRIVE_PREFIX: &str = "redrive ";

/// The prefix of all headers that the broker adds. Their values are text.
pub const HEADER_PREFIX: &str = "__dlq.errors.";
/// The name of the source topic.
pub const TOPIC: &str = "__dlq.errors.topic";
/// The partition of the source record.
pub const PARTITION: &str = "__dlq.errors.partition";
/// The offset of the source record.
pub const OFFSET: &str = "__dlq.errors.offset";
/// The share group.
pub const GROUP: &str = "__dlq.errors.group";
/// The number of deliveries.
pub const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
/// The cause, for people.
pub const MESSAGE: &str = "__dlq.errors.message";
/// The id of the source topic. Kafka and earlier builds do not write it.
pub const TOPIC_ID: &str = "__dlq.errors.topic.id";
/// The fields that equal the source record's: `key,value,headers`, a part of that list, or `none`.
/// A field that a list lacks is a placeholder for null. Kafka and earlier builds do not write it.
pub const COPIED: &str = "__dlq.errors.copied";

/// The codecs for a record that is too large without compression, the cheapest first.
pub const CODECS: [TargetCompression; 3] = [
    codec(Compression::Zstd, 3),
    codec(Compression::Gzip, 9),
    codec(Compression::Zstd, 15),
];

const fn codec(codec: Compression, level: i32) -> TargetCompression {
    let level = Some(level);
    TargetCompression { codec, level }
}

/// Replaces a null key in a compacted topic.
pub fn placeholder_key(group: &str, topic: &str, partition: i32, offset: i64) -> String {
    format!("{group}:{topic}-{partition}:{offset}")
}
