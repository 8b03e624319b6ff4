//! The entries of a user's Secret: its password or certificate, and a configuration for clients.
//! No I/O.
//!
//! The entries follow the Service Binding specification, as Spring and Quarkus read it.

use std::time::Duration;

use odradek_client::Secret;
use serde_json::{Value, json};

use super::names::{account_name, owner, user_name};
use crate::{
    crd::{
        security::Listener,
        user::{Credential, KafkaUser},
    },
    credentials::{
        access::Access,
        client_properties::{SCRAM_MODULE, jaas, property},
    },
    kubernetes::secret::{encode, entry},
    pki::{
        authority::Subject,
        register::{Leaf, Register},
        renewal::{BUNDLE, Renewal},
    },
};

const PASSWORD: &str = "password";
const JAAS: &str = "sasl.jaas.config";
const SERVERS: &str = "bootstrap.servers";
pub(crate) const PROPERTIES: &str = "client.properties";

/// The entries that any kind of user has. Other entries of a Secret belong to somebody else.
pub(super) const ENTRIES: [&str; 14] = [
    "username",
    PASSWORD,
    JAAS,
    PROPERTIES,
    BUNDLE,
    "tls.crt",
    "tls.key",
    "type",
    "provider",
    "user",
    "saslMechanism",
    "securityProtocol",
    "bootstrap-servers",
    SERVERS,
];

/// Makes the credentials of the users of one cluster.
pub(super) struct Issuer<'a> {
    pub(super) access: &'a Access,
    pub(super) renewal: Renewal,
    pub(super) listeners: &'a [Listener],
    pub(super) new_password: fn() -> String,
    pub(super) register: Option<&'a Register>,
}

/// The credentials of one user.
pub(super) struct Credentials {
    /// The Secret without its name and owner.
    pub(super) document: Value,
    /// The password of a SCRAM user.
    pub(super) password: Option<Secret>,
    /// The time until the renewal of a TLS user's certificate.
    pub(super) due_in: Option<Duration>,
}

impl Issuer<'_> {
    /// The user's certificate in a Secret, if the cluster has a register.
    pub(super) fn leaf(&self, user: &KafkaUser, secret: &Value) -> Option<Leaf> {
        if self.register.is_none() || user.spec.authentication != Credential::Tls {
            return None;
        }
        Leaf::read(secret, &account_name(user))
    }

    /// A Secret that has outlived its KafkaUser may have a revoked certificate.
    pub(super) fn may_keep(&self, user: &KafkaUser, leaf: &Leaf) -> bool {
        self.register
            .is_none_or(|it| !it.forbids(leaf, &owner(user)))
    }

    /// The credentials in the user's `existing` Secret, or new ones if they are missing or due.
    /// `given` is the password of `spec.passwordSecret`.
    pub(super) fn credentials(
        &self,
        user: &KafkaUser,
        existing: Option<&Value>,
        given: Option<Secret>,
    ) -> Result<Credentials, rcgen::Error> {
        let name = user_name(user);
        let bundle = &self.access.authority.0.bundle;
        let mut lines = Vec::new();
        let mut set = |key: &str, value: &str| lines.push(property(key, value));
        let mut credentials = match user.spec.authentication {
            Credential::Scram => {
                let given = given.map(|it| it.reveal().to_owned());
                // `echo` ends an edited password with a line break.
                let edited = existing.and_then(|it| entry(it, PASSWORD));
                let edited = edited.map(|it| it.trim_end_matches(['\r', '\n']).to_owned());
                let password = given.or(edited);
                let password = password.unwrap_or_else(self.new_password);
                let jaas = jaas(SCRAM_MODULE, &name, &password);
                set("sasl.mechanism", "SCRAM-SHA-512");
                set(JAAS, &jaas);
                Credentials {
                    document: json!({ "data": {
                        "username": encode(&name),
                        "user": encode(&name),
                        "saslMechanism": encode("SCRAM-SHA-512"),
                        PASSWORD: encode(&password),
                        JAAS: encode(&jaas),
                        BUNDLE: encode(bundle),
                    }}),
                    password: Some(password.into()),
                    due_in: None,
                }
            }
            Credential::Tls => {
                let subject = Subject::User(name);
                let issued = self
                    .renewal
                    .certificate(existing, &self.access.authority, subject)?;
                set("ssl.keystore.type", "PEM");
                set("ssl.keystore.key", issued.identity.key.reveal());
                set("ssl.keystore.certificate.chain", &issued.identity.chain);
                Credentials {
                    document: issued.document(),
                    password: None,
                    due_in: Some(self.renewal.due_in(&issued)),
                }
            }
            Credential::External => Credentials {
                document: json!({ "data": { BUNDLE: encode(bundle) } }),
                password: None,
                due_in: None,
            },
        };
        let data = &mut credentials.document["data"];
        if let Some(served) = self.access.served.listener_of(user, self.listeners) {
            let listener = &served.listener;
            data["type"] = encode("kafka");
            data["provider"] = encode("odradek");
            data["securityProtocol"] = encode(listener.security_protocol());
            set("security.protocol", listener.security_protocol());
            if let Some(servers) = &served.bootstrap_servers {
                data["bootstrap-servers"] = encode(servers);
                data[SERVERS] = encode(servers);
                set(SERVERS, servers);
            }
            if self.access.is_in_bundle(listener) {
                set("ssl.truststore.type", "PEM");
                set("ssl.truststore.certificates", bundle);
            }
        }
        if !lines.is_empty() {
            data[PROPERTIES] = encode(&lines.concat());
        }
        Ok(credentials)
    }
}
