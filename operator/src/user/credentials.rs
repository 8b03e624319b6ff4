//! The Secret of a KafkaUser: its password or certificate, and a configuration for clients. No I/O.

use std::time::Duration;

use kube::ResourceExt;
use odradek_client::Secret;
use serde_json::{Value, json};

use crate::{
    crd::{
        security::{Authentication, Listener},
        user::{Credential, KafkaUser},
    },
    kubernetes::secret::{encode, entry},
    pki::{
        authority::{Authority, Subject},
        renewal::{BUNDLE, Renewal},
    },
};

const PASSWORD: &str = "password";
const JAAS: &str = "sasl.jaas.config";

/// Makes the credentials of the users of one cluster.
pub(super) struct Issuer<'a> {
    pub(super) authority: &'a Authority,
    pub(super) renewal: Renewal,
    pub(super) listeners: &'a [Listener],
    pub(super) new_password: fn() -> String,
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
    /// The credentials in the user's `existing` Secret, or new ones if they are missing or due.
    pub(super) fn credentials(
        &self,
        user: &KafkaUser,
        existing: Option<&Value>,
    ) -> Result<Credentials, rcgen::Error> {
        let (name, bundle) = (user.name_any(), &self.authority.0.bundle);
        let mut lines = Vec::new();
        let mut set = |key: &str, value: &str| {
            // Line breaks must stay: of several certificates on one line, Java reads only the last.
            let value = value
                .trim()
                .replace('\\', "\\\\")
                .replace('\n', "\\n\\\n  ");
            lines.push(format!("{key}={value}\n"));
        };
        let mut credentials = match user.spec.authentication {
            Credential::Scram => {
                let password = existing.and_then(|secret| entry(secret, PASSWORD));
                let password = password.unwrap_or_else(self.new_password);
                let jaas = jaas(&name, &password);
                set("sasl.mechanism", "SCRAM-SHA-512");
                set(JAAS, &jaas);
                Credentials {
                    document: json!({ "data": {
                        "username": encode(&name),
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
                    .certificate(existing, self.authority, subject)?;
                set("ssl.keystore.type", "PEM");
                set("ssl.keystore.key", issued.identity.key.reveal());
                set("ssl.keystore.certificate.chain", &issued.identity.chain);
                Credentials {
                    document: issued.document(),
                    password: None,
                    due_in: Some(self.renewal.due_in(&issued)),
                }
            }
        };
        if let Some(listener) = listener_of(user, self.listeners) {
            set("security.protocol", listener.security_protocol());
            if listener.tls && listener.certificate_secret.is_none() {
                set("ssl.truststore.type", "PEM");
                set("ssl.truststore.certificates", bundle);
            }
        }
        credentials.document["data"]["client.properties"] = encode(&lines.concat());
        Ok(credentials)
    }
}

/// The first listener that accepts the user's kind of credential.
pub(super) fn listener_of<'a>(user: &KafkaUser, listeners: &'a [Listener]) -> Option<&'a Listener> {
    let wanted = match user.spec.authentication {
        Credential::Scram => Authentication::Scram,
        Credential::Tls => Authentication::Tls,
    };
    listeners.iter().find(|it| it.authentication == wanted)
}

fn jaas(name: &str, password: &str) -> String {
    // People may put a password of their own into the Secret.
    let password = password.replace('\\', "\\\\").replace('"', "\\\"");
    format!(
        "org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{name}\" password=\"{password}\";"
    )
}
