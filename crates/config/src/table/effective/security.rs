//! The TLS and SASL keys. Most of them can be set for one listener with the prefix
//! `listener.name.NAME.`.

use super::{COUNT, DURATION_MS, PERIOD_MS, key};
use crate::table::{Key, Kind};

/// The keys, in the order in which they are needed to secure a listener.
pub(super) const KEYS: &[Key] = &[
    key(
        "ssl.keystore.location",
        Kind::Text,
        None,
        "The file with the broker's certificate chain and private key, as PEM, PKCS#12 or JKS. \
         The file name does not matter. It may also be a folder with `tls.crt` and `tls.key`, such \
         as a mounted Kubernetes Secret. Changed files are read again, and new connections get the \
         new certificate.",
    ),
    key(
        "ssl.keystore.password",
        Kind::Password,
        None,
        "The password of the keystore file, if it is PKCS#12 or JKS.",
    ),
    key(
        "ssl.keystore.type",
        Kind::Text,
        Some("JKS"),
        "Ignored: the broker detects the format from the content of the file.",
    ),
    key(
        "ssl.key.password",
        Kind::Password,
        None,
        "The password of an encrypted private key in a PEM or JKS file.",
    ),
    key(
        "ssl.keystore.key",
        Kind::Password,
        None,
        "The private key as PEM text, instead of a keystore file.",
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
        "Whether clients need a certificate. With `requested`, a client without a certificate is \
         accepted as `User:ANONYMOUS`. Listeners with SASL use only \
         `listener.name.NAME.ssl.client.auth`.",
    ),
    key(
        "ssl.truststore.location",
        Kind::Text,
        None,
        "The file with the trusted CA certificates for client certificates, as PEM, PKCS#12 or \
         JKS. It is read again when it changes.",
    ),
    key(
        "ssl.truststore.password",
        Kind::Password,
        None,
        "The password of the truststore file, if it is PKCS#12 or JKS.",
    ),
    key(
        "ssl.truststore.type",
        Kind::Text,
        Some("JKS"),
        "Ignored, like `ssl.keystore.type`.",
    ),
    key(
        "ssl.truststore.certificates",
        Kind::Password,
        None,
        "The trusted CA certificates as PEM text, instead of a truststore file.",
    ),
    key(
        "ssl.crl.location",
        Kind::Text,
        None,
        "The file with the certificate revocation lists for client certificates, as PEM or DER. It \
         is read again when it changes, and connections with a revoked certificate are closed. A \
         client is also refused if a CA of its chain has no CRL in the file, or an expired one.",
    ),
    key(
        "ssl.principal.mapping.rules",
        Kind::Text,
        Some("DEFAULT"),
        "The rules that map the subject of a client certificate to a user name: \
         `RULE:pattern/replacement/[LU]` or `DEFAULT`, separated by commas. The first rule that \
         matches the whole subject is used. If no rule matches, the client is refused.",
    ),
    key(
        "ssl.enabled.protocols",
        Kind::List,
        Some("TLSv1.2,TLSv1.3"),
        "The enabled TLS versions. Only `TLSv1.2` and `TLSv1.3` are supported.",
    ),
    key(
        "ssl.cipher.suites",
        Kind::List,
        Some(""),
        "The enabled cipher suites, by their standard names. Empty means all supported suites. \
         Only strong suites are supported.",
    ),
    key(
        "ssl.endpoint.identification.algorithm",
        Kind::Text,
        Some("https"),
        "Whether a broker that connects to another broker checks the host name in that broker's \
         certificate. An empty value disables the check.",
    ),
    key(
        "sasl.enabled.mechanisms",
        Kind::List,
        Some("GSSAPI"),
        "The mechanisms that clients can use on listeners with SASL: `PLAIN`, `SCRAM-SHA-256`, \
         `SCRAM-SHA-512`, `OAUTHBEARER`. You must change the default, which is Kafka's: Kerberos \
         is not supported. PLAIN users are in `listener.name.NAME.plain.sasl.jaas.config`. SCRAM \
         users are in the metadata.",
    ),
    key(
        "sasl.mechanism.inter.broker.protocol",
        Kind::Text,
        Some("GSSAPI"),
        "The mechanism with which brokers log in to each other, if the inter-broker listener uses \
         SASL. The user name and password are in `listener.name.NAME.MECHANISM.sasl.jaas.config`, \
         with MECHANISM in lowercase.",
    ),
    key(
        "sasl.mechanism.controller.protocol",
        Kind::Text,
        Some("GSSAPI"),
        "Like `sasl.mechanism.inter.broker.protocol`, but for the controller listener.",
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
        "How often the broker fetches the public keys for tokens, in milliseconds. A token with an \
         unknown key causes an earlier fetch, at most once in 2 seconds. A `file:` URL is read \
         every 2 seconds.",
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
        "The token claim that contains the user name.",
    ),
    key(
        "sasl.oauthbearer.groups.claim.name",
        Kind::Text,
        None,
        "The token claim that lists the user's groups, for ACLs with the principal `Group:NAME`. \
         Dots lead to a nested claim, as in `realm_access.roles`.",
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
        "The URL from which this broker gets its own token, if brokers log in to each other with \
         OAUTHBEARER.",
    ),
    key(
        "sasl.oauthbearer.client.credentials.client.id",
        Kind::Text,
        None,
        "The client id of this broker at `sasl.oauthbearer.token.endpoint.url`.",
    ),
    key(
        "sasl.oauthbearer.client.credentials.client.secret",
        Kind::Password,
        None,
        "The client secret of this broker at `sasl.oauthbearer.token.endpoint.url`.",
    ),
    key(
        "sasl.oauthbearer.scope",
        Kind::Text,
        None,
        "The scope that this broker asks for at `sasl.oauthbearer.token.endpoint.url`.",
    ),
    key(
        "controller.listener.plaintext",
        Kind::Choice(&["refuse", "accept", "use"]),
        Some("refuse"),
        "Odradek only: moves the controller listener of a running cluster to TLS, or back. With \
         `accept` or `use`, the listener also serves connections without TLS. With `use`, this \
         node also connects to the controllers without TLS. docs/operations/security.md has the \
         steps.",
    ),
    key(
        "connections.max.reauth.ms",
        DURATION_MS,
        Some("0"),
        "How long a login is valid, in milliseconds. The broker reports this time to clients, and \
         they log in again on the same connection (KIP-368). If a client does not, the broker \
         closes its connection. `0` means forever.",
    ),
    key(
        "sasl.changed.password.grace.ms",
        DURATION_MS,
        Some("10000"),
        "Odradek only: how long a connection stays open after the SCRAM or PLAIN password with \
         which it logged in has changed, in milliseconds. A deleted user loses its connections at \
         once.",
    ),
    key(
        "connection.failed.authentication.delay.ms",
        COUNT,
        Some("100"),
        "How long the broker delays the response to a failed login, in milliseconds. This slows \
         down password guessing.",
    ),
    key(
        "sasl.server.max.receive.size",
        Kind::Int(1024, i32::MAX),
        Some("524288"),
        "The longest request that a client may send before it has logged in, in bytes.",
    ),
    key(
        "config.providers",
        Kind::List,
        Some(""),
        "The names of the providers that fill in `${NAME:…}` in other values, once at the start. \
         `config.providers.NAME.class` is Kafka's `EnvVarConfigProvider`, `FileConfigProvider` or \
         `DirectoryConfigProvider`. The results are treated like passwords.",
    ),
    key(
        "authorizer.class.name",
        Kind::Choice(&[
            "",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "kafka.security.authorizer.AclAuthorizer",
            "kafka.security.auth.SimpleAclAuthorizer",
        ]),
        Some(""),
        "The authorizer. If empty, every client may do everything. With \
         `org.apache.kafka.metadata.authorizer.StandardAuthorizer`, the broker enforces the ACLs \
         in the metadata as Kafka does. Change the ACLs with `kafka-acls.sh`. Custom Java classes \
         cannot run here. The two ZooKeeper-era names mean the same, but ACLs in ZooKeeper are not \
         taken over, so these names are refused with `allow.everyone.if.no.acl.found=true`.",
    ),
    key(
        "super.users",
        Kind::Text,
        None,
        "The principals that may do everything, regardless of ACLs: `User:NAME`, separated by \
         semicolons. The brokers of a cluster must be super users, or have the ClusterAction \
         permission. Without TLS, brokers are `User:ANONYMOUS`.",
    ),
    key(
        "allow.everyone.if.no.acl.found",
        Kind::Boolean,
        Some("false"),
        "Whether every client may do everything with a resource that has no ACL.",
    ),
];
