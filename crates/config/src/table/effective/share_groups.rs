//! The keys of share groups (KIP-932), of their state, and of dead letters (KIP-1191).

use super::{COUNT, Key, Kind, POSITIVE, SEGMENT_BYTES, key};

pub(super) const KEYS: &[Key] = &[
    key(
        "group.share.max.size",
        Kind::Int(1, 1_000),
        Some("200"),
        "The maximum number of members in a share group.",
    ),
    key(
        "group.share.max.share.sessions",
        POSITIVE,
        Some("2000"),
        "The maximum number of share sessions on this broker. A member has one session on each \
         broker that it reads from.",
    ),
    key(
        "group.share.heartbeat.interval.ms",
        POSITIVE,
        Some("5000"),
        "How often members send a heartbeat, in milliseconds. A member gets a new assignment with \
         the answer.",
    ),
    key(
        "group.share.min.heartbeat.interval.ms",
        POSITIVE,
        Some("5000"),
        "The lowest `share.heartbeat.interval.ms` that a group may set.",
    ),
    key(
        "group.share.max.heartbeat.interval.ms",
        POSITIVE,
        Some("15000"),
        "The highest `share.heartbeat.interval.ms` that a group may set.",
    ),
    key(
        "group.share.session.timeout.ms",
        POSITIVE,
        Some("45000"),
        "How long a member may send no heartbeat before it is removed, in milliseconds.",
    ),
    key(
        "group.share.min.session.timeout.ms",
        POSITIVE,
        Some("45000"),
        "The lowest `share.session.timeout.ms` that a group may set.",
    ),
    key(
        "group.share.max.session.timeout.ms",
        POSITIVE,
        Some("60000"),
        "The highest `share.session.timeout.ms` that a group may set.",
    ),
    key(
        "group.share.assignment.interval.ms",
        COUNT,
        Some("1000"),
        "The shortest time between two assignments of a group, in milliseconds.",
    ),
    key(
        "group.share.min.assignment.interval.ms",
        COUNT,
        Some("0"),
        "The lowest `share.assignment.interval.ms` that a group may set.",
    ),
    key(
        "group.share.max.assignment.interval.ms",
        COUNT,
        Some("15000"),
        "The highest `share.assignment.interval.ms` that a group may set.",
    ),
    key(
        "group.share.record.lock.duration.ms",
        Kind::Int(1_000, 3_600_000),
        Some("30000"),
        "How long a member may hold a record before the record is delivered again, in \
         milliseconds.",
    ),
    key(
        "group.share.min.record.lock.duration.ms",
        Kind::Int(1_000, 30_000),
        Some("15000"),
        "The lowest `share.record.lock.duration.ms` that a group may set.",
    ),
    key(
        "group.share.max.record.lock.duration.ms",
        Kind::Int(30_000, 3_600_000),
        Some("60000"),
        "The highest `share.record.lock.duration.ms` that a group may set.",
    ),
    key(
        "group.share.delivery.count.limit",
        Kind::Int(2, 10),
        Some("5"),
        "The maximum number of deliveries of a record. If the last one fails, the record counts \
         as rejected.",
    ),
    key(
        "group.share.min.delivery.count.limit",
        Kind::Int(2, 5),
        Some("2"),
        "The lowest `share.delivery.count.limit` that a group may set.",
    ),
    key(
        "group.share.max.delivery.count.limit",
        Kind::Int(5, 25),
        Some("10"),
        "The highest `share.delivery.count.limit` that a group may set.",
    ),
    key(
        "group.share.partition.max.record.locks",
        Kind::Int(100, 10_000),
        Some("2000"),
        "The maximum number of records of one partition that a group may hold at a time.",
    ),
    key(
        "group.share.min.partition.max.record.locks",
        Kind::Int(100, 2_000),
        Some("100"),
        "The lowest `share.partition.max.record.locks` that a group may set.",
    ),
    key(
        "group.share.max.partition.max.record.locks",
        Kind::Int(2_000, 10_000),
        Some("4000"),
        "The highest `share.partition.max.record.locks` that a group may set.",
    ),
    key(
        "share.coordinator.state.topic.num.partitions",
        POSITIVE,
        Some("50"),
        "The number of partitions of `__share_group_state`. The key has no effect once the topic \
         exists.",
    ),
    key(
        "share.coordinator.state.topic.replication.factor",
        Kind::Short(1, i16::MAX),
        Some("3"),
        "The replication factor of `__share_group_state`. If the cluster has fewer brokers, each \
         broker gets one replica.",
    ),
    key(
        "share.coordinator.state.topic.min.isr",
        Kind::Short(1, i16::MAX),
        Some("2"),
        "The `min.insync.replicas` of `__share_group_state`. While the \
         cluster is too small for the replication factor, it is lower, so that one broker may \
         stop.",
    ),
    key(
        "share.coordinator.state.topic.segment.bytes",
        SEGMENT_BYTES,
        Some("104857600"),
        "The segment size of `__share_group_state`.",
    ),
    key(
        "share.coordinator.state.topic.compression.codec",
        Kind::Int(0, 4),
        Some("0"),
        "The compression of the broker's writes to `__share_group_state`: 0 none, 1 gzip, 2 \
         snappy, 3 lz4, 4 zstd.",
    ),
    key(
        "share.coordinator.state.topic.prune.interval.ms",
        POSITIVE,
        Some("300000"),
        "How often the broker deletes the outdated records of `__share_group_state`, in \
         milliseconds.",
    ),
    key(
        "share.coordinator.snapshot.update.records.per.snapshot",
        Kind::Int(0, 500),
        Some("500"),
        "After this number of updates, the broker writes a group's whole state of a partition \
         again.",
    ),
    key(
        "share.coordinator.write.timeout.ms",
        POSITIVE,
        Some("5000"),
        "How long the broker waits for a write to `__share_group_state`, in milliseconds.",
    ),
    key(
        "share.coordinator.load.buffer.size",
        POSITIVE,
        Some("5242880"),
        "How many bytes the broker reads at a time when it loads `__share_group_state`.",
    ),
    key(
        "errors.deadletterqueue.topic.name.prefix",
        Kind::Text,
        Some("dlq."),
        "The name of a topic for dead letters must begin with this text. An empty text allows any \
         name.",
    )
    .while_running(),
    key(
        "errors.deadletterqueue.auto.create.topics.enable",
        Kind::Boolean,
        Some("false"),
        "Whether the broker creates a group's topic for dead letters if the topic is missing.",
    )
    .while_running(),
];
