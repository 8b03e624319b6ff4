//! The keys of groups with the consumer protocol (KIP-848).

use super::{COUNT, Key, Kind, POSITIVE, key};

pub(super) const KEYS: &[Key] = &[
    key(
        "group.coordinator.rebalance.protocols",
        Kind::List,
        Some("classic,consumer,streams"),
        "Without `consumer` in this list, the broker refuses clients with \
         `group.protocol=consumer`. Other words have no effect: classic groups always work, share \
         groups depend on the feature `share.version`, and streams groups are not supported.",
    ),
    key(
        "group.consumer.assignors",
        Kind::List,
        Some("uniform,range"),
        "The assignors that members may choose: `uniform` and `range`, or the names of Kafka's \
         classes for them. The first one is the default. Other names are ignored with a warning.",
    ),
    key(
        "group.consumer.max.size",
        POSITIVE,
        Some("2147483647"),
        "The maximum number of members in a group.",
    ),
    key(
        "group.consumer.migration.policy",
        Kind::Text,
        Some("bidirectional"),
        "How a group with members may change its protocol: `upgrade` (from classic to consumer), \
         `downgrade`, `bidirectional` or `disabled`.",
    ),
    key(
        "group.consumer.heartbeat.interval.ms",
        POSITIVE,
        Some("5000"),
        "How often members send a heartbeat, in milliseconds. A member gets a new assignment with \
         the answer.",
    ),
    key(
        "group.consumer.min.heartbeat.interval.ms",
        POSITIVE,
        Some("5000"),
        "The lowest `consumer.heartbeat.interval.ms` that a group may set.",
    ),
    key(
        "group.consumer.max.heartbeat.interval.ms",
        POSITIVE,
        Some("15000"),
        "The highest `consumer.heartbeat.interval.ms` that a group may set.",
    ),
    key(
        "group.consumer.session.timeout.ms",
        POSITIVE,
        Some("45000"),
        "How long a member may send no heartbeat before it is removed, in milliseconds.",
    ),
    key(
        "group.consumer.min.session.timeout.ms",
        POSITIVE,
        Some("45000"),
        "The lowest `consumer.session.timeout.ms` that a group may set.",
    ),
    key(
        "group.consumer.max.session.timeout.ms",
        POSITIVE,
        Some("60000"),
        "The highest `consumer.session.timeout.ms` that a group may set.",
    ),
    key(
        "group.consumer.assignment.interval.ms",
        COUNT,
        Some("1000"),
        "The shortest time between two assignments of a group, in milliseconds.",
    ),
    key(
        "group.consumer.min.assignment.interval.ms",
        COUNT,
        Some("0"),
        "The lowest `consumer.assignment.interval.ms` that a group may set.",
    ),
    key(
        "group.consumer.max.assignment.interval.ms",
        COUNT,
        Some("15000"),
        "The highest `consumer.assignment.interval.ms` that a group may set.",
    ),
];
