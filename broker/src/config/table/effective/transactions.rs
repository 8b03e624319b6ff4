//! Transactions.

use super::{Key, Kind, POSITIVE, SEGMENT_BYTES, key};

/// See the module's documentation.
pub(super) const KEYS: &[Key] = &[
    key(
        "transaction.max.timeout.ms",
        POSITIVE,
        Some("900000"),
        "The longest `transaction.timeout.ms` that a producer may ask for. A transaction that is \
         open for longer than its producer asked for is aborted.",
    ),
    key(
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        POSITIVE,
        Some("10000"),
        "How often the broker looks for transactions that are open for too long, in milliseconds.",
    ),
    key(
        "transactional.id.expiration.ms",
        POSITIVE,
        Some("604800000"),
        "How long the broker remembers a transactional id without transactions, in milliseconds. \
         Its producer has to begin anew then.",
    ),
    key(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        POSITIVE,
        Some("3600000"),
        "How often the broker looks for transactional ids that have expired, in milliseconds.",
    ),
    key(
        "transaction.state.log.num.partitions",
        POSITIVE,
        Some("50"),
        "Partitions of `__transaction_state`, which is created when the first transactional \
         producer appears. Where a transactional id is kept depends on it, so it has no effect \
         once the topic exists.",
    ),
    key(
        "transaction.state.log.replication.factor",
        Kind::Short(1, i16::MAX),
        Some("3"),
        "Replicas of `__transaction_state`. A cluster with fewer brokers at that moment gives it \
         one on each, and one on each new broker until there are enough.",
    ),
    key(
        "transaction.state.log.min.isr",
        POSITIVE,
        Some("2"),
        "`min.insync.replicas` of `__transaction_state`, when it is created.",
    ),
    key(
        "transaction.state.log.segment.bytes",
        SEGMENT_BYTES,
        Some("104857600"),
        "Segment size of `__transaction_state`. Small segments are compacted sooner, and so \
         replayed faster.",
    ),
    key(
        "transaction.state.log.load.buffer.size",
        POSITIVE,
        Some("5242880"),
        "Bytes read at once while transactions are loaded.",
    ),
];
