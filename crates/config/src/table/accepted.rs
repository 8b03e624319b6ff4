//! Keys of Apache Kafka 4.3 that are understood and change nothing here, grouped by the reason.
//!
//! Their values are still checked. A value that differs from the default logs one warning with the
//! reason, so that users know it has no effect. When the broker implements a key, the same change
//! moves it to [`effective`](super::effective).

use super::Kind;

/// Keys that have no effect for the same reason.
#[derive(Debug, Clone, Copy)]
pub struct Group {
    /// Why they have no effect, as a sentence.
    pub reason: &'static str,
    /// Name, type and Kafka's default of each.
    pub keys: &'static [(&'static str, Kind, Option<&'static str>)],
}

const BOOLEAN: Kind = Kind::Boolean;
const SHORT: Kind = Kind::Short(i16::MIN, i16::MAX);
const INT: Kind = Kind::Int(i32::MIN, i32::MAX);
const LONG: Kind = Kind::Long(i64::MIN, i64::MAX);
const DOUBLE: Kind = Kind::Double(0.0, f64::MAX);
const TEXT: Kind = Kind::Text;
const CLASS: Kind = Kind::Class;
const LIST: Kind = Kind::List;
const SECRET: Kind = Kind::Password;

/// The reason for keys that belong to older versions of Kafka.
pub const REMOVED: &str = "Apache Kafka removed it in version 4.0 or earlier.";

/// The keys whose default value does something in Kafka. They warn with any value.
pub const ACTIVE_BY_DEFAULT: [&str; 1] = ["metric.reporters"];

/// The groups.
#[rustfmt::skip]
pub const GROUPS: &[Group] = &[
    Group {
        reason: "The coordinators have no threads and no write buffers of their own.",
        keys: &[
            ("group.coordinator.append.linger.ms", INT, Some("-1")),
            ("group.coordinator.background.threads", INT, Some("2")),
            ("group.coordinator.cached.buffer.max.bytes", INT, Some("1048588")),
            ("group.coordinator.threads", INT, Some("4")),
            ("share.coordinator.append.linger.ms", INT, Some("-1")),
            ("share.coordinator.cached.buffer.max.bytes", INT, Some("1048588")),
            ("share.coordinator.threads", INT, Some("1")),
        ],
    },
    Group {
        reason: "The leader always verifies that a partition belongs to the transaction, and \
                 retries this check automatically.",
        keys: &[
            ("add.partitions.to.txn.retry.backoff.max.ms", INT, Some("100")),
            ("add.partitions.to.txn.retry.backoff.ms", INT, Some("20")),
            ("transaction.partition.verification.enable", BOOLEAN, Some("true")),
        ],
    },
    Group {
        reason: "Transactions with two-phase commit are not supported.",
        keys: &[("transaction.two.phase.commit.enable", BOOLEAN, Some("false"))],
    },
    Group {
        reason: "Regular expressions are matched again at each change of the metadata.",
        keys: &[("group.consumer.regex.refresh.interval.ms", INT, Some("600000"))],
    },
    Group {
        reason: "Share groups always use the assignor `simple`.",
        keys: &[("group.share.assignors", LIST, Some("simple"))],
    },
    Group {
        reason: "Streams groups are not supported.",
        keys: &[
            ("group.streams.assignment.interval.ms", INT, Some("1000")),
            ("group.streams.heartbeat.interval.ms", INT, Some("5000")),
            ("group.streams.initial.rebalance.delay.ms", INT, Some("3000")),
            ("group.streams.max.assignment.interval.ms", INT, Some("15000")),
            ("group.streams.max.heartbeat.interval.ms", INT, Some("15000")),
            ("group.streams.max.session.timeout.ms", INT, Some("60000")),
            ("group.streams.max.size", INT, Some("2147483647")),
            ("group.streams.max.standby.replicas", INT, Some("2")),
            ("group.streams.min.assignment.interval.ms", INT, Some("0")),
            ("group.streams.min.heartbeat.interval.ms", INT, Some("5000")),
            ("group.streams.min.session.timeout.ms", INT, Some("45000")),
            ("group.streams.num.standby.replicas", INT, Some("0")),
            ("group.streams.session.timeout.ms", INT, Some("45000")),
        ],
    },
    Group {
        reason: "The metadata quorum and the controlled shutdown have fixed settings.",
        keys: &[
            ("controlled.shutdown.enable", BOOLEAN, Some("true")),
            ("controller.quorum.append.linger.ms", INT, Some("25")),
            ("controller.quorum.auto.join.enable", BOOLEAN, Some("false")),
            ("controller.quorum.election.backoff.max.ms", INT, Some("1000")),
            ("controller.quorum.election.timeout.ms", INT, Some("1000")),
            ("controller.quorum.fetch.max.bytes", INT, Some("1048576")),
            ("controller.quorum.fetch.snapshot.max.bytes", INT, Some("1048576")),
            ("controller.quorum.fetch.timeout.ms", INT, Some("2000")),
            ("controller.quorum.request.timeout.ms", INT, Some("2000")),
            ("controller.quorum.retry.backoff.ms", INT, Some("20")),
            ("controller.socket.timeout.ms", INT, Some("30000")),
            ("initial.broker.registration.timeout.ms", INT, Some("60000")),
        ],
    },
    Group {
        reason: "Replication in Odradek does not need this setting.",
        keys: &[
            ("alter.log.dirs.replication.quota.window.num", INT, Some("11")),
            ("alter.log.dirs.replication.quota.window.size.seconds", INT, Some("1")),
            ("num.replica.alter.log.dirs.threads", INT, None),
            ("replica.socket.receive.buffer.bytes", INT, Some("65536")),
            ("replica.socket.timeout.ms", INT, Some("30000")),
            ("replication.quota.window.num", INT, Some("11")),
            ("replication.quota.window.size.seconds", INT, Some("1")),
            ("socket.connection.setup.timeout.max.ms", LONG, Some("30000")),
        ],
    },
    Group {
        reason: "The metadata log has its own, smaller format and its own limits.",
        keys: &[
            ("metadata.log.max.record.bytes.between.snapshots", LONG, Some("20971520")),
            ("metadata.log.max.snapshot.interval.ms", LONG, Some("3600000")),
            ("metadata.log.segment.bytes", INT, Some("1073741824")),
            ("metadata.log.segment.ms", LONG, Some("604800000")),
            ("metadata.max.idle.interval.ms", INT, Some("500")),
            ("metadata.max.retention.bytes", LONG, Some("104857600")),
            ("metadata.max.retention.ms", LONG, Some("604800000")),
        ],
    },
    Group {
        reason: "The broker reserves disk space by itself, at the rate at which a log grows.",
        keys: &[("log.preallocate", BOOLEAN, Some("false"))],
    },
    Group {
        reason: "Compaction reads and writes in pieces of a fixed size.",
        keys: &[("log.cleaner.io.buffer.size", INT, Some("524288"))],
    },
    Group {
        reason: "The broker compresses lz4 only at its fast level. For smaller batches use zstd.",
        keys: &[("compression.lz4.level", Kind::Int(1, 17), Some("9"))],
    },
    Group {
        reason: "Set quotas with `kafka-configs.sh`, including connection rate quotas. Quota \
                 plug-ins and overrides of `max.connections.per.ip` are not supported.",
        keys: &[
            ("client.quota.callback.class", CLASS, None),
            ("max.connections.per.ip.overrides", TEXT, Some("")),
        ],
    },
    Group {
        reason: "Metrics are always on, in Prometheus format, on the admin port.",
        keys: &[
            ("kafka.metrics.polling.interval.secs", INT, Some("10")),
            ("kafka.metrics.reporters", LIST, Some("")),
            ("metric.reporters", LIST, Some("org.apache.kafka.common.metrics.JmxReporter")),
            ("metrics.num.samples", INT, Some("2")),
            ("metrics.recording.level", TEXT, Some("INFO")),
            ("metrics.sample.window.ms", LONG, Some("30000")),
            ("telemetry.max.bytes", INT, Some("1048576")),
        ],
    },
    Group {
        reason: "Tiered storage in Odradek does not need this setting. It has the tier.* keys.",
        keys: &[
            ("follower.fetch.last.tiered.offset.enable", BOOLEAN, Some("false")),
            ("remote.fetch.max.wait.ms", INT, Some("500")),
            ("remote.list.offsets.request.timeout.ms", LONG, Some("30000")),
            ("remote.log.index.file.cache.total.size.bytes", LONG, Some("1073741824")),
            ("remote.log.manager.copier.thread.pool.size", INT, Some("10")),
            ("remote.log.manager.copy.max.bytes.per.second", LONG, Some("9223372036854775807")),
            ("remote.log.manager.copy.quota.window.num", INT, Some("11")),
            ("remote.log.manager.copy.quota.window.size.seconds", INT, Some("1")),
            ("remote.log.manager.expiration.thread.pool.size", INT, Some("10")),
            ("remote.log.manager.fetch.max.bytes.per.second", LONG, Some("9223372036854775807")),
            ("remote.log.manager.fetch.quota.window.num", INT, Some("11")),
            ("remote.log.manager.fetch.quota.window.size.seconds", INT, Some("1")),
            ("remote.log.manager.follower.thread.pool.size", INT, Some("2")),
            ("remote.log.manager.task.interval.ms", LONG, Some("30000")),
            ("remote.log.manager.thread.pool.size", INT, Some("2")),
            ("remote.log.metadata.custom.metadata.max.bytes", INT, Some("128")),
            ("remote.log.metadata.manager.class.name", TEXT, Some("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager")),
            ("remote.log.metadata.manager.class.path", TEXT, None),
            ("remote.log.metadata.manager.impl.prefix", TEXT, Some("rlmm.config.")),
            ("remote.log.metadata.manager.listener.name", TEXT, None),
            ("remote.log.reader.max.pending.tasks", INT, Some("100")),
            ("remote.log.reader.threads", INT, Some("10")),
            ("remote.log.storage.manager.class.name", TEXT, None),
            ("remote.log.storage.manager.class.path", TEXT, None),
            ("remote.log.storage.manager.impl.prefix", TEXT, Some("rsm.config.")),
        ],
    },
    Group {
        reason: "SASL is built in. Java classes, Kerberos, delegation tokens and OAuth assertions \
                 are not supported.",
        keys: &[
            ("delegation.token.expiry.check.interval.ms", LONG, Some("3600000")),
            ("delegation.token.expiry.time.ms", LONG, Some("86400000")),
            ("delegation.token.max.lifetime.ms", LONG, Some("604800000")),
            ("delegation.token.secret.key", SECRET, None),
            ("principal.builder.class", CLASS, Some("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")),
            ("sasl.client.callback.handler.class", CLASS, None),
            ("sasl.kerberos.kinit.cmd", TEXT, Some("/usr/bin/kinit")),
            ("sasl.kerberos.min.time.before.relogin", LONG, Some("60000")),
            ("sasl.kerberos.principal.to.local.rules", LIST, Some("DEFAULT")),
            ("sasl.kerberos.service.name", TEXT, None),
            ("sasl.kerberos.ticket.renew.jitter", DOUBLE, Some("0.05")),
            ("sasl.kerberos.ticket.renew.window.factor", DOUBLE, Some("0.8")),
            ("sasl.login.callback.handler.class", CLASS, None),
            ("sasl.login.class", CLASS, None),
            ("sasl.login.connect.timeout.ms", INT, None),
            ("sasl.login.read.timeout.ms", INT, None),
            ("sasl.login.refresh.buffer.seconds", SHORT, Some("300")),
            ("sasl.login.refresh.min.period.seconds", SHORT, Some("60")),
            ("sasl.login.refresh.window.factor", DOUBLE, Some("0.8")),
            ("sasl.login.refresh.window.jitter", DOUBLE, Some("0.05")),
            ("sasl.login.retry.backoff.max.ms", LONG, Some("10000")),
            ("sasl.login.retry.backoff.ms", LONG, Some("100")),
            ("sasl.oauthbearer.assertion.algorithm", TEXT, Some("RS256")),
            ("sasl.oauthbearer.assertion.claim.aud", TEXT, None),
            ("sasl.oauthbearer.assertion.claim.exp.seconds", INT, Some("300")),
            ("sasl.oauthbearer.assertion.claim.iss", TEXT, None),
            ("sasl.oauthbearer.assertion.claim.jti.include", BOOLEAN, Some("false")),
            ("sasl.oauthbearer.assertion.claim.nbf.seconds", INT, Some("60")),
            ("sasl.oauthbearer.assertion.claim.sub", TEXT, None),
            ("sasl.oauthbearer.assertion.file", TEXT, None),
            ("sasl.oauthbearer.assertion.private.key.file", TEXT, None),
            ("sasl.oauthbearer.assertion.private.key.passphrase", SECRET, None),
            ("sasl.oauthbearer.assertion.template.file", TEXT, None),
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", LONG, Some("10000")),
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", LONG, Some("100")),
            ("sasl.oauthbearer.jwt.retriever.class", CLASS, Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever")),
            ("sasl.oauthbearer.jwt.validator.class", CLASS, Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator")),
            ("sasl.oauthbearer.scope.claim.name", TEXT, Some("scope")),
            ("sasl.server.callback.handler.class", CLASS, None),
        ],
    },
    Group {
        reason: "TLS is built in, so you cannot choose a provider. When a certificate changes, the \
                 broker does not compare the old and new names (DN and SAN).",
        keys: &[
            ("security.providers", TEXT, None),
            ("ssl.allow.dn.changes", BOOLEAN, Some("false")),
            ("ssl.allow.san.changes", BOOLEAN, Some("false")),
            ("ssl.engine.factory.class", CLASS, None),
            ("ssl.keymanager.algorithm", TEXT, Some("SunX509")),
            ("ssl.protocol", TEXT, Some("TLSv1.3")),
            ("ssl.provider", TEXT, None),
            ("ssl.secure.random.implementation", TEXT, None),
            ("ssl.trustmanager.algorithm", TEXT, Some("PKIX")),
        ],
    },
    Group {
        reason: "As in Kafka, a broker takes its users and its login from \
                 `listener.name.NAME.MECHANISM.sasl.jaas.config`, or from a JAAS file.",
        keys: &[("sasl.jaas.config", SECRET, None)],
    },
    Group {
        reason: "All listeners for clients open when the broker is ready.",
        keys: &[("early.start.listeners", LIST, None)],
    },
    Group {
        reason: "This broker has no such thread, queue or file.",
        keys: &[
            ("background.threads", INT, Some("10")),
            ("delete.records.purgatory.purge.interval.requests", INT, Some("1")),
            ("fetch.purgatory.purge.interval.requests", INT, Some("1000")),
            ("log.dir.failure.timeout.ms", LONG, Some("30000")),
            ("log.flush.offset.checkpoint.interval.ms", INT, Some("60000")),
            ("producer.purgatory.purge.interval.requests", INT, Some("1000")),
            ("share.fetch.purgatory.purge.interval.requests", INT, Some("1000")),
            ("queued.max.requests", INT, Some("500")),
            ("request.timeout.ms", INT, Some("30000")),
        ],
    },
    Group {
        reason: REMOVED,
        keys: &[
            ("advertised.host.name", TEXT, None),
            ("advertised.port", TEXT, None),
            ("auto.include.jmx.reporter", TEXT, None),
            ("broker.id.generation.enable", TEXT, None),
            ("control.plane.listener.name", TEXT, None),
            ("controlled.shutdown.max.retries", TEXT, None),
            ("controlled.shutdown.retry.backoff.ms", TEXT, None),
            ("controller.message.queue.size", TEXT, None),
            ("delegation.token.master.key", SECRET, None),
            ("host.name", TEXT, None),
            ("inter.broker.protocol.version", TEXT, None),
            ("leader.imbalance.per.broker.percentage", TEXT, None),
            ("log.cleanup.interval.mins", TEXT, None),
            ("log.flush.interval", TEXT, None),
            ("log.message.downconversion.enable", TEXT, None),
            ("log.message.format.version", TEXT, None),
            ("log.message.timestamp.difference.max.ms", TEXT, None),
            ("log.retention.size", TEXT, None),
            ("offsets.commit.required.acks", TEXT, None),
            ("password.encoder.cipher.algorithm", TEXT, None),
            ("password.encoder.iterations", TEXT, None),
            ("password.encoder.key.length", TEXT, None),
            ("password.encoder.keyfactory.algorithm", TEXT, None),
            ("password.encoder.old.secret", SECRET, None),
            ("password.encoder.secret", SECRET, None),
            ("port", TEXT, None),
            ("quota.consumer.default", TEXT, None),
            ("quota.producer.default", TEXT, None),
            ("replica.lag.max.messages", TEXT, None),
            ("reserved.broker.max.id", TEXT, None),
            ("zookeeper.clientCnxnSocket", TEXT, None),
            ("zookeeper.connect", TEXT, None),
            ("zookeeper.connection.timeout.ms", TEXT, None),
            ("zookeeper.max.in.flight.requests", TEXT, None),
            ("zookeeper.metadata.migration.enable", TEXT, None),
            ("zookeeper.session.timeout.ms", TEXT, None),
            ("zookeeper.set.acl", TEXT, None),
            ("zookeeper.ssl.client.enable", TEXT, None),
            ("zookeeper.sync.time.ms", TEXT, None),
        ],
    },
];
