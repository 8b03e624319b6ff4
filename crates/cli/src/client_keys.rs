//! The keys of Kafka's clients, and the reaction of a tool to each key. Pure.
//!
//! People use one file for all their clients and tools, so a tool accepts the keys of all of them.

use odradek_text::Excerpt;

use crate::suggest;

/// The reaction of a tool to a key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum KeyCheck {
    /// The client uses the key, or the key is for another program.
    Accepted,
    /// The tool goes on after this warning.
    Warning(String),
    /// The tool stops with this error.
    Error(String),
}

/// Keys that protect connections or records. Without one, a tool would be less safe than its user
/// thinks.
const PROTECTIVE: &str = "
    acks enable.idempotence isolation.level retries transactional.id
    security.protocol sasl.jaas.config sasl.mechanism sasl.login.callback.handler.class
    sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.client.credentials.client.secret
    sasl.oauthbearer.scope sasl.oauthbearer.token.endpoint.url
    ssl.cipher.suites ssl.enabled.protocols ssl.endpoint.identification.algorithm ssl.key.password
    ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.location ssl.keystore.password
    ssl.truststore.certificates ssl.truststore.location ssl.truststore.password";

/// The other keys of all of Java's clients.
const OF_ALL_CLIENTS: &str = "
    auto.include.jmx.reporter bootstrap.controllers bootstrap.servers client.dns.lookup client.id
    client.rack connections.max.idle.ms default.api.timeout.ms enable.metrics.push
    metadata.cluster.check.enable metadata.max.age.ms metadata.recovery.rebootstrap.trigger.ms
    metadata.recovery.strategy metric.reporters metrics.num.samples metrics.recording.level
    metrics.sample.window.ms receive.buffer.bytes reconnect.backoff.max.ms reconnect.backoff.ms
    request.timeout.ms retry.backoff.max.ms retry.backoff.ms send.buffer.bytes
    socket.connection.setup.timeout.max.ms socket.connection.setup.timeout.ms
    sasl.client.callback.handler.class sasl.login.class sasl.login.connect.timeout.ms
    sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds
    sasl.login.refresh.min.period.seconds sasl.login.refresh.window.factor
    sasl.login.refresh.window.jitter sasl.login.retry.backoff.max.ms sasl.login.retry.backoff.ms
    sasl.oauthbearer.clock.skew.seconds sasl.oauthbearer.expected.audience
    sasl.oauthbearer.expected.issuer sasl.oauthbearer.header.urlencode
    sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.jwt.validator.class
    sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name security.providers
    ssl.engine.factory.class ssl.keymanager.algorithm ssl.keystore.type ssl.protocol ssl.provider
    ssl.secure.random.implementation ssl.trustmanager.algorithm ssl.truststore.type";

const OF_PRODUCERS: &str = "
    batch.size buffer.memory compression.gzip.level compression.lz4.level compression.type
    compression.zstd.level delivery.timeout.ms interceptor.classes key.serializer linger.ms
    max.block.ms max.in.flight.requests.per.connection max.request.size metadata.max.idle.ms
    partitioner.adaptive.partitioning.enable partitioner.availability.timeout.ms partitioner.class
    partitioner.ignore.keys transaction.timeout.ms transaction.two.phase.commit.enable
    value.serializer";

const OF_CONSUMERS: &str = "
    allow.auto.create.topics auto.commit.interval.ms auto.offset.reset check.crcs
    enable.auto.commit exclude.internal.topics fetch.max.bytes fetch.max.wait.ms fetch.min.bytes
    group.id group.instance.id group.protocol group.remote.assignor heartbeat.interval.ms
    key.deserializer max.partition.fetch.bytes max.poll.interval.ms max.poll.records
    partition.assignment.strategy session.timeout.ms share.acknowledgement.mode share.acquire.mode
    value.deserializer";

/// Keys of brokers, Streams, Connect and old clients that often stand in a client's file.
const OF_OTHER_PROGRAMS: &str = "
    sasl.enabled.mechanisms sasl.mechanism.inter.broker.protocol security.inter.broker.protocol
    connections.max.reauth.ms principal.builder.class sasl.server.callback.handler.class
    sasl.server.max.receive.size ssl.allow.dn.changes ssl.allow.san.changes ssl.client.auth
    ssl.principal.mapping.rules
    application.id application.server cache.max.bytes.buffering commit.interval.ms
    num.standby.replicas num.stream.threads processing.guarantee replication.factor state.dir
    offset.flush.interval.ms plugin.path rebalance.timeout.ms
    consumer.timeout.ms metadata.broker.list producer.type request.required.acks serializer.class";

/// The starts of whole families of keys that no tool needs.
const FAMILIES: &str = "
    admin. basic.auth. bearer.auth. config.providers config.storage. consumer. default.key.
    default.list. default.value. header.converter internal. key.converter key.deserializer.
    key.serializer. metrics.context. offset.storage. producer. sasl.kerberos.
    sasl.oauthbearer.assertion. sasl.oauthbearer.jwks. schema.registry. status.storage.
    value.converter value.deserializer. value.serializer. zookeeper.";

/// Keys that change what a Java client does, and that no tool follows, each with the reason.
const WITHOUT_EFFECT: [(&str, &str); 3] = [
    (
        "interceptor.classes metric.reporters sasl.client.callback.handler.class sasl.login.class \
         ssl.engine.factory.class",
        "the tools cannot load Java classes",
    ),
    (
        "compression.gzip.level compression.lz4.level compression.zstd.level",
        "the tools compress at the default level",
    ),
    ("transactional.id", "the tools write no transactions"),
];

/// Keys of librdkafka, each with its counterpart in Java's client. Kafka's tools ignore them too.
const OF_LIBRDKAFKA: [(&str, &str); 7] = [
    ("sasl.mechanisms", "sasl.mechanism"),
    ("sasl.password", "sasl.jaas.config"),
    ("sasl.username", "sasl.jaas.config"),
    ("ssl.ca.location", "ssl.truststore.location"),
    ("ssl.certificate.location", "ssl.keystore.location"),
    ("ssl.key.location", "ssl.keystore.location"),
    ("ssl.key.pem", "ssl.keystore.key"),
];

/// A key that is shorter than this is a typo only with one wrong character, and otherwise with two.
const SHORT_KEY_BYTES: usize = 10;

fn known() -> impl Iterator<Item = &'static str> {
    let lists = [
        PROTECTIVE,
        OF_ALL_CLIENTS,
        OF_PRODUCERS,
        OF_CONSUMERS,
        OF_OTHER_PROGRAMS,
    ];
    lists.into_iter().flat_map(str::split_whitespace)
}

/// Judges a key with its value.
pub(crate) fn judge(key: &str, value: &str) -> KeyCheck {
    let lists = |keys: &str| keys.split_whitespace().any(|listed| listed == key);
    if let Some((_, reason)) = WITHOUT_EFFECT.iter().find(|(keys, _)| lists(keys))
        && !value.trim().is_empty()
    {
        return KeyCheck::Warning(format!("{key} has no effect: {reason}"));
    }
    if let Some((_, ours)) = OF_LIBRDKAFKA.iter().find(|(theirs, _)| *theirs == key) {
        return KeyCheck::Warning(format!(
            "{key} is a key of librdkafka and has no effect; the tools read {ours}"
        ));
    }
    let mut families = FAMILIES.split_whitespace();
    if known().any(|known| known == key) || families.any(|start| key.starts_with(start)) {
        return KeyCheck::Accepted;
    }
    let unknown = format!("unknown configuration key {}", Excerpt(key));
    if let Some(meant) = mistyped_protection(key) {
        return KeyCheck::Error(format!("{unknown}; did you mean {meant}?"));
    }
    KeyCheck::Warning(match suggest::nearest(key, known()) {
        Some(meant) => format!("{unknown}; did you mean {meant}?"),
        None => unknown,
    })
}

/// The protective key that `key` misspells.
fn mistyped_protection(key: &str) -> Option<&'static str> {
    let key = key.to_ascii_lowercase().replace(['_', '-'], ".");
    let close = PROTECTIVE.split_whitespace().filter_map(|meant| {
        let edits_max = if meant.len() < SHORT_KEY_BYTES { 1 } else { 2 };
        let may_be_close = key.len().abs_diff(meant.len()) <= edits_max;
        let edits = may_be_close.then(|| strsim::osa_distance(&key, meant))?;
        (edits <= edits_max).then_some((edits, meant))
    });
    close.min().map(|(_, meant)| meant)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_any_client_are_accepted() {
        for key in [
            "acks",
            "client.dns.lookup",
            "default.list.key.serde.inner",
            "key.deserializer",
            "principal.builder.class",
            "rebalance.timeout.ms",
            "ssl.client.auth",
            "ssl.protocol",
            "schema.registry.url",
            "config.providers.env.class",
        ] {
            assert_eq!(judge(key, "x"), KeyCheck::Accepted, "{key}");
        }
        assert_eq!(judge("interceptor.classes", ""), KeyCheck::Accepted);
    }

    #[test]
    fn the_tools_know_every_key_of_a_login() {
        for key in odradek_connection::login::KEYS {
            assert_eq!(judge(key, "x"), KeyCheck::Accepted, "{key}");
        }
    }

    #[test]
    fn other_keys_get_a_warning_that_says_why() {
        for (key, end) in [
            ("lingre.ms", "did you mean linger.ms?"),
            ("xyz", "unknown configuration key xyz"),
            ("sasl.mechanisms", "the tools read sasl.mechanism"),
            ("interceptor.classes", "cannot load Java classes"),
        ] {
            let verdict = judge(key, "x");
            let is_right = matches!(&verdict, KeyCheck::Warning(text) if text.ends_with(end));
            assert!(is_right, "{key}: {verdict:?}");
        }
    }

    #[test]
    fn a_mistyped_key_for_security_or_durability_is_an_error() {
        for (key, meant) in [
            ("ack", "acks"),
            ("akcs", "acks"),
            ("secruity.protocol", "security.protocol"),
            ("SECURITY_PROTOCOL", "security.protocol"),
            ("ssl.trustore.location", "ssl.truststore.location"),
            ("enable.idempotency", "enable.idempotence"),
        ] {
            let expected = format!("unknown configuration key {key}; did you mean {meant}?");
            assert_eq!(judge(key, "x"), KeyCheck::Error(expected));
        }
    }
}
