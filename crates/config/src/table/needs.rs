//! The keys that have an effect only together with another key, a listener or a feature level.

use std::fmt;

use odradek_metadata::features::{GROUP_VERSION, SHARE_VERSION};

use super::{Key, Status};

/// A condition for the effect of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// This key has a value.
    Key(&'static str),
    /// This key has this value.
    Value(&'static str, &'static str),
    /// The audit log goes to a file.
    AuditFile,
    /// `tier.url` or `tier.relay.url` begins with this text.
    Store(&'static str),
    /// The web console runs.
    Console,
    /// A listener, the admin port or the console uses TLS.
    Tls,
    /// A listener obeys `ssl.client.auth`.
    ClientAuth,
    /// A listener asks for client certificates.
    Mtls,
    /// A listener uses SASL.
    Sasl,
    /// A listener accepts tokens, or the brokers log in with one.
    OAuth,
    /// A feature has at least this level.
    Level(&'static str, i16),
}

const AUTHORIZER: Need = Need::Key("authorizer.class.name");
const BUCKET: Need = Need::Key("tier.url");
const ANY_BUCKET: Need = Need::Store("");
const RACK: Need = Need::Key("broker.rack");
const RELAY: &[Need] = &[ANY_BUCKET, RACK];

/// The first row that matches a key applies. A name that ends with a dot is a prefix.
#[rustfmt::skip]
const ROWS: &[(&[&str], &[Need])] = &[
    (&["audit.output", "console.listener", "console.schema.registry.url"], &[]),
    (&["ssl.keystore.type", "ssl.truststore.type"], &[]),
    (&["admin.ssl.enable"], &[Need::Key("admin.listener")]),
    (&["ssl.client.auth"], &[Need::ClientAuth]),
    (&["ssl.crl.location", "ssl.principal.mapping.rules"], &[Need::Mtls]),
    (&["ssl."], &[Need::Tls]),
    (&["sasl.oauthbearer.groups.claim.name"], &[Need::OAuth, AUTHORIZER]),
    (&["sasl.oauthbearer."], &[Need::OAuth]),
    (&["sasl.", "connections.max.reauth.ms", "connection.failed.authentication.delay.ms"],
        &[Need::Sasl]),
    (&["super.users", "allow.everyone.if.no.acl.found"], &[AUTHORIZER]),
    (&["console.schema.registry."], &[Need::Key("console.schema.registry.url")]),
    (&["console."], &[Need::Console]),
    (&["audit.file."], &[Need::AuditFile]),
    (&["audit."], &[Need::Key("audit.output")]),
    (&["client.rack.subnets", "replica.selector.class"], &[RACK]),
    (&["log.cleaner.enable"], &[]),
    (&["log.cleaner."], &[Need::Value("log.cleaner.enable", "true")]),
    (&["tier.url"], &[]),
    (&["tier.relay.url"], &[RACK]),
    (&["default.replication.path", "replication.bucket."], RELAY),
    (&["tier.s3.", "tier.region"], &[Need::Store("s3://")]),
    (&["tier.account"], &[Need::Store("az://")]),
    (&["tier.endpoint", "tier.ca.file", "tier.credentials"], &[ANY_BUCKET]),
    (&["tier.credentials.path"], &[Need::Value("tier.credentials", "file")]),
    (&["tier.restore.force", "tier.restore.brokers"], &[Need::Key("tier.restore.cluster.id")]),
    (&["tier.delete.delay.ms"], &[BUCKET, Need::Value("tier.backup.retention.ms", "-2")]),
    (&["tier.", "log.local.retention.", "log.remote.copy.lag."], &[BUCKET]),
    (&["group.consumer."], &[Need::Level(GROUP_VERSION, 1)]),
    (&["group.share."], &[Need::Level(SHARE_VERSION, 1)]),
    (&["errors.deadletterqueue."], &[Need::Level(SHARE_VERSION, 2)]),
];

impl Key {
    /// The conditions without which the key has no effect.
    pub fn needs(&self) -> &'static [Need] {
        let mut rows = ROWS.iter().filter(|_| self.status == Status::Effective);
        let row = rows.find(|(names, _)| names.iter().any(|it| is_named(self.name, it)));
        row.map_or(&[], |(_, needs)| needs)
    }
}

fn is_named(key: &str, name: &str) -> bool {
    key == name || name.ends_with('.') && key.starts_with(name)
}

impl fmt::Display for Need {
    /// The end of the sentence "it needs …".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(key) => f.write_str(key),
            Self::Value(key, value) => write!(f, "{key}={value}"),
            Self::AuditFile => f.write_str("a file in audit.output"),
            Self::Store("") => f.write_str("tier.url or tier.relay.url"),
            Self::Store(scheme) => write!(f, "a bucket whose URL begins with {scheme}"),
            Self::Console => f.write_str("the web console"),
            Self::Tls => f.write_str("a listener with TLS"),
            Self::ClientAuth => f.write_str("a listener with the protocol SSL"),
            Self::Mtls => f.write_str("a listener that asks for client certificates"),
            Self::Sasl => f.write_str("a listener with SASL"),
            Self::OAuth => f.write_str("a listener with OAUTHBEARER"),
            Self::Level(feature, level) => write!(f, "{feature} {level}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_names_keys_of_the_table() {
        for (names, needs) in ROWS {
            for name in *names {
                assert!(Key::all().any(|it| is_named(it.name, name)), "{name}");
            }
            for need in *needs {
                if let Need::Key(key) | Need::Value(key, _) = need {
                    assert!(Key::find(key).is_some(), "{key}");
                }
            }
        }
    }
}
