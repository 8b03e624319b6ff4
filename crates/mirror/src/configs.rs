//! Decides which topic configs a mirror copies from the source cluster. The mirror topic gets the
//! configs about its data, such as retention. This cluster keeps its own configs about brokers and
//! replicas, such as `min.insync.replicas`.

/// How a mirror treats one config of a source topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigRule {
    /// The mirror topic gets the value.
    Copy,
    /// The value is a default of the source that decides which records are accepted or kept. The
    /// mirror topic gets it if this cluster has another default.
    CopyIfDifferent,
    /// The value is not copied.
    Skip,
    /// The topic sets a key that Odradek lacks.
    Unsupported,
}

/// `is_set_on_topic` is false for a value that the topic inherits from its broker.
pub fn config_rule(key: &str, is_set_on_topic: bool) -> ConfigRule {
    use ConfigRule::{Copy, CopyIfDifferent, Skip, Unsupported};
    let (if_set, if_inherited) = match key {
        "cleanup.policy"
        | "delete.retention.ms"
        | "max.compaction.lag.ms"
        | "max.message.bytes"
        | "message.timestamp.after.max.ms"
        | "message.timestamp.before.max.ms"
        | "message.timestamp.type"
        | "min.compaction.lag.ms"
        | "retention.bytes"
        | "retention.ms" => (Copy, CopyIfDifferent),
        "compression.gzip.level"
        | "compression.lz4.level"
        | "compression.type"
        | "compression.zstd.level"
        | "errors.deadletterqueue.group.enable"
        | "file.delete.delay.ms"
        | "flush.messages"
        | "flush.ms"
        | "index.interval.bytes"
        | "min.cleanable.dirty.ratio"
        | "preallocate"
        | "retention.timestamps.only"
        | "segment.bytes"
        | "segment.index.bytes"
        | "segment.jitter.ms"
        | "segment.ms"
        | "write.caching"
        // The remote segments of a tiered topic could fill the disks, so the topic is tiered here
        // too, or refused.
        | "local.retention.bytes"
        | "local.retention.ms"
        | "remote.storage.enable" => (Copy, Skip),
        // These keys are about the brokers and the bucket of one cluster.
        "follower.replication.throttled.replicas"
        | "leader.racks"
        | "leader.replication.throttled.replicas"
        | "min.insync.replicas"
        | "remote.copy.lag.bytes"
        | "remote.copy.lag.ms"
        | "remote.log.copy.disable"
        | "remote.log.delete.on.disable"
        | "replication.path"
        | "unclean.leader.election.enable"
        // See `redpanda_tiering`.
        | "redpanda.remote.delete"
        | "redpanda.remote.read"
        | "redpanda.remote.write"
        | "retention.local.target.bytes"
        | "retention.local.target.ms" => (Skip, Skip),
        _ => (Unsupported, Skip),
    };
    if is_set_on_topic {
        if_set
    } else {
        if_inherited
    }
}

/// Kafka's configs for a topic that Redpanda tiers. `value` finds a config of that topic.
pub fn redpanda_tiering<'a>(
    value: impl Fn(&str) -> Option<&'a str>,
) -> Vec<(&'static str, String)> {
    let is_compacted = value("cleanup.policy").is_some_and(|it| it.contains("compact"));
    if value("redpanda.remote.write") != Some("true") || is_compacted {
        return Vec::new();
    }
    let positive = |key| value(key)?.parse::<i64>().ok().filter(|it| 0 < *it);
    let limits = [
        (
            "local.retention.bytes",
            "retention.local.target.bytes",
            "retention.bytes",
        ),
        (
            "local.retention.ms",
            "retention.local.target.ms",
            "retention.ms",
        ),
    ];
    let local = limits.into_iter().filter_map(|(key, target, total)| {
        Some((
            key,
            positive(target)?
                .min(positive(total).unwrap_or(i64::MAX))
                .to_string(),
        ))
    });
    local
        .chain([("remote.storage.enable", "true".to_owned())])
        .collect()
}
