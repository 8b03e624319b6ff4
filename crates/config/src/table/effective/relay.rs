//! The keys of replication through a bucket.

use super::{COUNT, Key, Kind, POSITIVE, key};

pub(super) const KEYS: &[Key] = &[
    key(
        "default.replication.path",
        Kind::Choice(&["direct", "bucket"]),
        Some("direct"),
        "Odradek only: how new records reach the followers in other racks. `bucket` sends them \
         through the object store, which saves cross-zone traffic and adds latency. The \
         brokers must be in at least two racks. Internal topics always replicate directly.",
    )
    .while_running(),
    key(
        "tier.relay.url",
        Kind::Text,
        None,
        "Odradek only: the place for the short-lived objects of `replication.path=bucket`, written \
         like `tier.url`, whose endpoint and credentials it shares. If unset, `tier.url`, except \
         in a test restore. Choose a bucket without versioning and Object Lock: uploads to another \
         S3 bucket than that of `tier.url` have no SHA-256 checksum and an unsigned payload. All \
         brokers and controllers need the same value.",
    ),
    key(
        "replication.bucket.interval.ms",
        POSITIVE,
        Some("250"),
        "Odradek only: how often a broker uploads the new records of its relayed partitions, in \
         milliseconds. A lower value cuts the latency, and needs more requests. The broker uses at \
         most a twelfth of `replica.lag.time.max.ms`.",
    ),
    key(
        "replication.bucket.wait.ms",
        POSITIVE,
        Some("1000"),
        "Odradek only: records go directly if their upload or download takes more than this many \
         milliseconds. The broker uses at most a sixth of `replica.lag.time.max.ms`.",
    ),
    key(
        "replication.bucket.min.bytes",
        COUNT,
        Some("131072"),
        "Odradek only: records go directly while a broker has fewer bytes than this to relay per \
         interval, averaged over eight intervals, because the requests would cost more than the \
         traffic. `0` relays any amount.",
    ),
    key(
        "replication.bucket.backlog.ms",
        COUNT,
        Some("10000"),
        "Odradek only: a leader sends the partitions of a producer directly while the latency of \
         the bucket limits that producer's throughput. `0` turns this off, so that records can \
         expire. All other values mean the same.",
    ),
];
