//! The keys for metrics, and for the detection of stalled requests.

use super::{COUNT, Key, Kind, key};

pub(super) const KEYS: &[Key] = &[
    key(
        "metrics.topics.max",
        COUNT,
        Some("1000"),
        "Odradek only: the most topics with series of their own in `/metrics`: the busiest for \
         traffic, and the largest for the log size. `0` leaves only the totals.",
    ),
    key(
        "metrics.partitions.max",
        COUNT,
        Some("2000"),
        "Odradek only: the most series of `kafka_log_log_size` with the label `partition`. A \
         topic whose partitions do not fit has one series with their sum.",
    ),
    key(
        "metrics.clients.max",
        COUNT,
        Some("100"),
        "Odradek only: the most clients with series of their own in `/metrics`, the busiest \
         first. `0` keeps user names and client ids out of the metrics.",
    ),
    key(
        "client.rack.subnets",
        Kind::List,
        None,
        "Odradek only: the racks of clients by their addresses, for the metrics of the traffic \
         between racks, as in `zone-a=10.0.0.0/20,zone-b=2001:db8:b::/48`. The longest prefix \
         wins. A rack in a Fetch request, or `rack=NAME` in the client id, comes first.",
    ),
    key(
        "request.stall.timeout.ms",
        Kind::Int(100, i32::MAX),
        Some("15000"),
        "Odradek only: the broker reports a stall if requests wait and none makes progress for \
         this many milliseconds. The report cancels no request and fails no probe.",
    ),
];
