//! Judges a key that is not in the table: which key was meant, and whether the start must fail.
//!
//! Kafka ignores such keys, so real files have many. But a mistyped key for security or durability
//! would leave the broker less safe than its file says.

use crate::{
    table::Key,
    topic::{TopicKey, nearest_broker_key},
};

/// The beginnings of the keys that protect connections and records.
const GUARDED: &[&str] = &[
    "admin.listener",
    "admin.ssl.",
    "admin.token.",
    "allow.everyone.",
    "audit.",
    "authorizer.",
    "config.providers",
    "connections.max.reauth.",
    "console.hosts",
    "console.kafka.listener",
    "console.listener",
    "console.read.only",
    "console.ssl.",
    "controller.listener.",
    "controller.quorum.bootstrap.",
    "controller.quorum.voters",
    "default.replication.",
    "delete.topic.",
    "inter.broker.listener.",
    "listener",
    "log.cleanup.policy",
    "log.dirs",
    "log.flush.interval.",
    "log.read.verify.",
    "log.retention.bytes",
    "log.retention.hours",
    "log.retention.m",
    "log.write.",
    "min.insync.",
    "offsets.retention.minutes",
    "offsets.topic.replication.",
    "process.roles",
    "sasl.",
    "security.inter.",
    "ssl.",
    "super.users",
    "tier.",
    "topic.policy.",
    "transaction.state.log.min.",
    "transaction.state.log.replication.",
    "unclean.",
];

/// The keys of topics, of other programs and of old brokers that decide how long and how safely
/// records are kept. Each has the broker key that was meant, and the value that asks for nothing.
const MISPLACED: &[(&str, &str, Option<&str>)] = &[
    ("cleanup.policy", "log.cleanup.policy", Some("delete")),
    (
        "delete.retention.ms",
        "log.cleaner.delete.retention.ms",
        Some("86400000"),
    ),
    ("flush.messages", "log.flush.interval.messages", None),
    ("flush.ms", "log.flush.interval.ms", None),
    (
        "local.retention.bytes",
        "log.local.retention.bytes",
        Some("-2"),
    ),
    ("local.retention.ms", "log.local.retention.ms", Some("-2")),
    ("log.flush.interval", "log.flush.interval.messages", None),
    ("log.retention.size", "log.retention.bytes", Some("-1")),
    (
        "max.compaction.lag.ms",
        "log.cleaner.max.compaction.lag.ms",
        None,
    ),
    (
        "min.compaction.lag.ms",
        "log.cleaner.min.compaction.lag.ms",
        Some("0"),
    ),
    (
        "replication.factor",
        "default.replication.factor",
        Some("1"),
    ),
    ("retention.bytes", "log.retention.bytes", Some("-1")),
    ("retention.hours", "log.retention.hours", Some("168")),
    ("retention.ms", "log.retention.ms", Some("604800000")),
    ("write.caching", "log.write.caching", Some("false")),
];

/// Kafka has no other keys with these beginnings than we do, so each unknown one is a mistake.
const COMPLETE: &[&str] = &["audit.", "ssl.crl", "topic.policy."];

/// The beginnings of the keys of other programs. Some of them resemble ours.
const FOREIGN: &[&str] = &["confluent.", "consumer.", "producer.", "zookeeper."];

/// A longer key with more differences is another key, and not a typing error.
const EDITS_MAX: usize = 4;

/// The finding about an unknown key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct UnknownKey {
    /// The key that was probably meant.
    meant: Option<&'static str>,
    /// Whether it looks like a mistyped key for security or durability.
    pub(super) is_risky: bool,
}

impl UnknownKey {
    pub(super) fn judge(name: &str) -> Self {
        let harmless = |meant| Self {
            meant,
            is_risky: false,
        };
        if TopicKey::find(name).is_some() {
            return harmless(nearest_broker_key(name));
        }
        let name = name.to_lowercase().replace(['_', '-'], ".");
        if FOREIGN.iter().any(|start| name.starts_with(start)) {
            return harmless(None);
        }
        if let Some(meant) = mistyped_prefix(&name).or_else(|| without_one_word(&name)) {
            return Self {
                meant: Some(meant),
                is_risky: true,
            };
        }
        let meant = Key::nearest(&name);
        if name.starts_with("tier.") {
            let meant = meant.or_else(|| tier_key_with_words_of(&name));
            let is_risky = meant.is_some();
            return Self { meant, is_risky };
        }
        let is_risky = COMPLETE.iter().any(|start| name.starts_with(start))
            || meant.is_some_and(|meant| {
                let is_guarded = is_guarded(meant) || meant == "log.dir";
                is_guarded && strsim::damerau_levenshtein(&name, meant) <= EDITS_MAX
            });
        Self { meant, is_risky }
    }

    /// The fix, without a full stop.
    pub(super) fn remedy(self) -> String {
        match self.meant {
            Some(name) => format!("did you mean {name}?"),
            None => "remove it, or look it up in docs/reference/configuration.md".to_owned(),
        }
    }
}

/// The broker key that was meant, if this entry asks for a durability or a retention in vain.
pub(super) fn misplaced(name: &str, value: &str) -> Option<&'static str> {
    let (_, meant, harmless) = MISPLACED.iter().find(|it| it.0 == name)?;
    let is_harmless = value.is_empty() || harmless.is_some_and(|it| it.eq_ignore_ascii_case(value));
    (!is_harmless).then_some(*meant)
}

fn is_guarded(name: &str) -> bool {
    GUARDED.iter().any(|start| name.starts_with(start))
}

/// Finds `listeners.name.inside.ssl.client.auth` and the like.
fn mistyped_prefix(name: &str) -> Option<&'static str> {
    let (end, _) = name.match_indices('.').nth(1)?;
    let is_near = end < 20 && strsim::damerau_levenshtein(&name[..end], "listener.name") <= 2;
    let is_of_security = name.contains(".ssl.") || name.contains(".sasl.");
    (is_near && is_of_security).then_some("listener.name.NAME.KEY")
}

/// Finds `tier.rehearsal`, `tier.restore.timestamp` and the like. Ignoring one would turn a test
/// into a takeover, or restore another time.
fn tier_key_with_words_of(name: &str) -> Option<&'static str> {
    let shared = |key: &str| {
        let words = key
            .split('.')
            .skip(1)
            .filter(|it| !["ms", "enable", "bytes"].contains(it));
        let words = words.filter(|word| name.split('.').any(|it| it.starts_with(word)));
        words.map(str::len).sum::<usize>()
    };
    let keys = Key::all().map(|key| key.name);
    keys.filter(|key| key.starts_with("tier.") && 0 < shared(key))
        .max_by_key(|key| shared(key))
}

/// Finds `authorizer.class`, and `crl.location` for `listener.name.ssl.crl.location`.
fn without_one_word(name: &str) -> Option<&'static str> {
    let mut names = Key::all().map(|key| key.name);
    names.find(|full| {
        let start = full.rsplit_once('.').map(|(start, _)| start);
        let end = full
            .strip_prefix("ssl.")
            .or_else(|| full.strip_prefix("sasl."));
        [start, end].contains(&Some(name)) && name.contains('.') && is_guarded(full)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_key_for_security_or_durability_is_risky() {
        for (name, meant) in [
            ("ssl.client.auht", "ssl.client.auth"),
            ("SSL_CLIENT_AUTH", "ssl.client.auth"),
            ("authorizer.class", "authorizer.class.name"),
            ("tier.restore.rehersal", "tier.restore.rehearsal"),
            ("tier.rehearsal", "tier.restore.rehearsal"),
            ("tier.restore.rehearsal.enabled", "tier.restore.rehearsal"),
            ("tier.restore.timestamp", "tier.restore.time"),
            ("super.user", "super.users"),
            ("min.insync.replica", "min.insync.replicas"),
            ("min.in.sync.replicas", "min.insync.replicas"),
            ("log.retention.hour", "log.retention.hours"),
            ("listeners.name.a.ssl.client.auth", "listener.name.NAME.KEY"),
        ] {
            let found = UnknownKey::judge(name);
            assert_eq!((found.meant, found.is_risky), (Some(meant), true), "{name}");
        }
    }

    #[test]
    fn keys_of_clients_topics_and_other_programs_are_harmless() {
        for name in [
            "acks",
            "tier.feature",
            "max.request.size",
            "security.protocol",
            "sasl.mechanism",
            "sasl.username",
            "retention.ms",
            "num.partition",
            "offset.storage.replication.factor",
            "confluent.license.topic.replication.factor",
            "zookeeper.ssl.keystore.location",
        ] {
            assert!(!UnknownKey::judge(name).is_risky, "{name}");
        }
    }
}
