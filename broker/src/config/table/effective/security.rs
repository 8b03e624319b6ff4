//! The TLS and SASL keys. Most of them can be set for one listener with the prefix
//! `listener.name.NAME.`.

use super::{COUNT, DURATION_MS, PERIOD_MS, key};
use crate::config::table::{Key, Kind};

/// The keys, in the order in which they are needed to secure a listener.
pub(super) const KEYS: &[Key] = &[
    key(
        "ssl.keystore.location",
        Kind::Text,
        None,
        "The file with the broker's certificate chain and private key: PEM or PKCS#12, whatever \
         its name. It may also be a folder with `tls.crt` and `tls.key`, such as a mounted \
         Kubernetes Secret. Changed files are read again, and new connections get the new \
         certificate.",
    ),
    key(
        "ssl.keystore.password",
        Kind::Password,
        None,
        "The password of that file, if it is PKCS#12.",
    ),
    key(
        "ssl.keystore.type",
        Kind::Text,
        Some("JKS"),
        "Without meaning: the content of a file says what it is. Files that are really JKS are \
         refused, with the command that converts them.",
    ),
    key(
        "ssl.key.password",
        Kind::Password,
        None,
        "The password of an encrypted private key in a PEM file.",
    ),
    key(
        "ssl.keystore.key",
        Kind::Password,
        None,
        "The private key itself, as PEM, in place of a file.",
    ),
    key(
        "ssl.keystore.certificate.chain",
        Kind::Password,
        None,
        "The certificates that belong to `ssl.keystore.key`, as PEM.",
    ),
    key(
        "ssl.client.auth",
        Kind::Choice(&["required", "requested", "none"]),
        Some("none"),
        "Whether clients need a certificate. Without one, `requested` lets them in as \
         `User:ANONYMOUS`. For listeners with SASL only `listener.name.NAME.ssl.client.auth` \
         counts.",
    ),
    key(
        "ssl.truststore.location",
        Kind::Text,
        None,
        "The file with the certificates of those who may vouch for clients: PEM or PKCS#12. It is \
         read again when it changes.",
    ),
    key(
        "ssl.truststore.password",
        Kind::Password,
        None,
        "The password of that file, if it is PKCS#12.",
    ),
    key(
        "ssl.truststore.type",
        Kind::Text,
        Some("JKS"),
        "Without meaning, like `ssl.keystore.type`.",
    ),
    key(
        "ssl.truststore.certificates",
        Kind::Password,
        None,
        "These certificates themselves, as PEM, in place of a file.",
    ),
    key(
        "ssl.principal.mapping.rules",
        Kind::Text,
        Some("DEFAULT"),
        "How the subject of a client's certificate becomes the name of a user: \
         `RULE:pattern/replacement/[LU]` or `DEFAULT`, separated by commas. The first rule that \
         matches the whole subject counts; if none does, the client is refused.",
    ),
    key(
        "ssl.enabled.protocols",
        Kind::List,
        Some("TLSv1.2,TLSv1.3"),
        "The versions of TLS that are spoken. There are no others.",
    ),
    key(
        "ssl.cipher.suites",
        Kind::List,
        Some(""),
        "The cipher suites that may be used, by their standard names; empty for all that are \
         supported, which are strong ones only.",
    ),
    key(
        "ssl.endpoint.identification.algorithm",
        Kind::Text,
        Some("https"),
        "Whether a broker checks that the certificate of another one is for the host that it has \
         dialled. Empty: it does not.",
    ),
    key(
        "sasl.enabled.mechanisms",
        Kind::List,
        Some("GSSAPI"),
        "How clients can log in on listeners with SASL: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, \
         `OAUTHBEARER`. The default is Kafka's and has to be changed: Kerberos is not supported. \
         The users of PLAIN are in `listener.name.NAME.plain.sasl.jaas.config`, those of SCRAM \
         in the \
         metadata.",
    ),
    key(
        "sasl.mechanism.inter.broker.protocol",
        Kind::Text,
        Some("GSSAPI"),
        "How brokers log in to each other, if their listener wants that. Name and password stand in \
         `listener.name.NAME.MECHANISM.sasl.jaas.config`, the mechanism in small letters.",
    ),
    key(
        "sasl.mechanism.controller.protocol",
        Kind::Text,
        Some("GSSAPI"),
        "The same for the listener of the controllers.",
    ),
    key(
        "sasl.oauthbearer.jwks.endpoint.url",
        Kind::Text,
        None,
        "For OAUTHBEARER: the `https:`, `http:` or `file:` URL of the public keys that sign \
         tokens.",
    ),
    key(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        PERIOD_MS,
        Some("3600000"),
        "How often these keys are fetched, in milliseconds. A token with an unknown key causes \
         an earlier fetch, at most one in 2 seconds. A file is read every 2 seconds.",
    ),
    key(
        "sasl.oauthbearer.expected.issuer",
        Kind::Text,
        None,
        "The claim `iss` that tokens must have. OAUTHBEARER needs this key.",
    ),
    key(
        "sasl.oauthbearer.expected.audience",
        Kind::List,
        Some(""),
        "The claim `aud` of a token must have one of these values. OAUTHBEARER needs this key.",
    ),
    key(
        "sasl.oauthbearer.sub.claim.name",
        Kind::Text,
        Some("sub"),
        "The claim of a token that has the name of the user.",
    ),
    key(
        "sasl.oauthbearer.clock.skew.seconds",
        COUNT,
        Some("30"),
        "How far the clocks of the broker and the identity provider may differ, in seconds.",
    ),
    key(
        "sasl.oauthbearer.token.endpoint.url",
        Kind::Text,
        None,
        "Where this broker gets its own token, if brokers log in to each other by OAUTHBEARER.",
    ),
    key(
        "sasl.oauthbearer.client.credentials.client.id",
        Kind::Text,
        None,
        "The client id of this broker at that token endpoint.",
    ),
    key(
        "sasl.oauthbearer.client.credentials.client.secret",
        Kind::Password,
        None,
        "The client secret of this broker at that token endpoint.",
    ),
    key(
        "sasl.oauthbearer.scope",
        Kind::Text,
        None,
        "The scope that this broker asks for at that token endpoint.",
    ),
    key(
        "controller.listener.plaintext",
        Kind::Choice(&["refuse", "accept", "use"]),
        Some("refuse"),
        "Moves a running cluster to a controller listener with TLS, or back. With `accept` the \
         listener also serves connections without TLS. With `use` it does so too, and this node \
         connects to the controllers without TLS. docs/security.md has the steps. Kafka has no \
         such key.",
    ),
    key(
        "connections.max.reauth.ms",
        DURATION_MS,
        Some("0"),
        "How long a login is good for, in milliseconds. Clients are told, and log in again on the \
         same connection (KIP-368); the connection of one that does not is closed. `0` stands for \
         ever.",
    ),
    key(
        "connection.failed.authentication.delay.ms",
        COUNT,
        Some("100"),
        "How long a client that could not log in waits for the answer, in milliseconds. It slows down \
         those who try passwords.",
    ),
    key(
        "sasl.server.max.receive.size",
        Kind::Int(1024, i32::MAX),
        Some("524288"),
        "The longest request that a client may send before it has logged in, in bytes.",
    ),
    key(
        "authorizer.class.name",
        Kind::Choice(&[
            "",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ]),
        Some(""),
        "Who decides what clients may do. Empty: everybody may do everything. \
         `org.apache.kafka.metadata.authorizer.StandardAuthorizer`: the access rules in the \
         metadata, which `kafka-acls.sh` changes, are obeyed as Kafka obeys them. Classes of your \
         own cannot run here.",
    ),
    key(
        "super.users",
        Kind::Text,
        None,
        "Principals that may do everything, whatever the rules say: `User:NAME`, separated by \
         semicolons. The brokers of a cluster need to be among them, or need the right to \
         ClusterAction; without TLS they are `User:ANONYMOUS`.",
    ),
    key(
        "allow.everyone.if.no.acl.found",
        Kind::Boolean,
        Some("false"),
        "Whether everybody may do everything with a resource about which there is no rule at all.",
    ),
];
