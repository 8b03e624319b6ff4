//! Transactions.

use super::{Key, Kind, POSITIVE, SEGMENT_BYTES, key};

/// See the module's documentation.
pub(super) const KEYS: &[Key] = &[
    key(
        "transaction.max.timeout.ms",
        POSITIVE,
        Some("900000"),
        "The longest `transaction.timeout.ms` that a producer may ask for. The broker aborts a \
         transaction that is open for longer than its producer's timeout.",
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
         After that, its producer must initialize again.",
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
        "The number of partitions of `__transaction_state`. The topic is created when the first \
         transactional producer appears. The number decides which partition stores a transactional \
         id, so the key has no effect once the topic exists.",
    ),
    key(
        "transaction.state.log.replication.factor",
        Kind::Short(1, i16::MAX),
        Some("3"),
        "The replication factor of `__transaction_state`. If the cluster has fewer brokers when \
         the topic is created, each broker gets one replica. Each new broker then gets one too, \
         until there are enough.",
    ),
    key(
        "transaction.state.log.min.isr",
        POSITIVE,
        Some("2"),
        "The `min.insync.replicas` that `__transaction_state` is created with. While the \
         cluster is too small for the replication factor, it is lower, so that one broker may \
         stop.",
    ),
    key(
        "transaction.state.log.segment.bytes",
        SEGMENT_BYTES,
        Some("104857600"),
        "The segment size of `__transaction_state`. Small segments are compacted sooner, so the \
         topic loads faster.",
    ),
    key(
        "transaction.state.log.load.buffer.size",
        POSITIVE,
        Some("5242880"),
        "How many bytes the broker reads at a time when it loads transactions.",
    ),
];
