//! Makes the client properties file for another Kafka from the Secrets that a resource names. The
//! brokers or the workers check the values.
//!
//! Invariant: no error shows a part of a value.

use kube::{Api, api::DynamicObject};
use serde_json::{Value, json};

use super::client_properties::{PLAIN_MODULE, SCRAM_MODULE, jaas, property};
use crate::{
    crd::mirror::{Source, SourceSasl, SourceTls},
    kubernetes::secret::entry,
};

/// The files of all mirrors share a Secret, which holds 1 MiB.
const VALUE_BYTES_MAX: usize = 64 << 10;

/// Why there is no file.
pub(crate) enum Unusable {
    /// A Secret is missing or has a mistake.
    Secret(String),
    /// The request for the Secret of this name has failed.
    Request(String, Box<kube::Error>),
}

/// The Secrets of a namespace, and the field of `spec` that names some of them.
type Secrets<'a> = (&'a Api<DynamicObject>, &'static str);

/// The text of the file; `None` if the source needs none. `field` is its place in `spec`.
pub(crate) async fn file(
    secrets: &Api<DynamicObject>,
    source: &Source,
    field: &'static str,
) -> Result<Option<String>, Unusable> {
    let secrets = (secrets, field);
    let protocol = |name| property("security.protocol", name);
    let mut text = match (&source.config_secret, &source.tls, &source.sasl) {
        (Some(config), ..) => {
            let secret = UserSecret::read(secrets, &config.name, "configSecret").await?;
            // The empty line ends a last entry that has a backslash at its end.
            secret.text(&config.key)? + "\n\n"
        }
        (None, None, None) => return Ok(None),
        (None, Some(_), None) => protocol("SSL"),
        (None, None, Some(_)) => protocol("SASL_PLAINTEXT"),
        (None, Some(_), Some(_)) => protocol("SASL_SSL"),
    };
    if let Some(tls) = &source.tls {
        text += &certificates(secrets, tls).await?;
    }
    if let Some(sasl) = &source.sasl {
        text += &login(secrets, sasl).await?;
    }
    Ok(Some(
        text + &property("bootstrap.servers", &source.bootstrap_servers),
    ))
}

async fn certificates(secrets: Secrets<'_>, tls: &SourceTls) -> Result<String, Unusable> {
    let mut text = String::new();
    if let Some(authority) = &tls.authority {
        let secret = UserSecret::read(secrets, &authority.secret, "tls.authority").await?;
        text += &property("ssl.truststore.type", "PEM");
        text += &property("ssl.truststore.certificates", &secret.text(&authority.key)?);
    }
    if let Some(name) = &tls.certificate_secret {
        let secret = UserSecret::read(secrets, name, "tls.certificateSecret").await?;
        let (chain, key) = if secret.text("user.crt").is_ok() {
            ("user.crt", "user.key")
        } else {
            ("tls.crt", "tls.key")
        };
        text += &property("ssl.keystore.type", "PEM");
        text += &property("ssl.keystore.certificate.chain", &secret.text(chain)?);
        text += &property("ssl.keystore.key", &secret.text(key)?);
    }
    Ok(text)
}

async fn login(secrets: Secrets<'_>, sasl: &SourceSasl) -> Result<String, Unusable> {
    let place = &sasl.password_secret;
    let secret = UserSecret::read(secrets, &place.name, "sasl.passwordSecret").await?;
    let password = secret.text(&place.key)?;
    let module = if sasl.mechanism == "PLAIN" {
        PLAIN_MODULE
    } else {
        SCRAM_MODULE
    };
    let config = jaas(
        module,
        &sasl.user_name,
        password.trim_end_matches(['\r', '\n']),
    );
    Ok(property("sasl.mechanism", &sasl.mechanism) + &property("sasl.jaas.config", &config))
}

/// A Secret, with the field that names it.
struct UserSecret<'a> {
    name: &'a str,
    field: String,
    document: Value,
}

impl<'a> UserSecret<'a> {
    async fn read(
        (secrets, parent): Secrets<'_>,
        name: &'a str,
        field: &'static str,
    ) -> Result<Self, Unusable> {
        let field = format!("spec.{parent}.{field}");
        let found = secrets.get_opt(name).await;
        match found.map_err(|it| Unusable::Request(name.to_owned(), Box::new(it)))? {
            Some(secret) => Ok(Self {
                name,
                field,
                document: json!(secret),
            }),
            None => Err(Unusable::Secret(format!(
                "this namespace has no Secret {name}: create it, or correct {field}"
            ))),
        }
    }

    fn text(&self, key: &str) -> Result<String, Unusable> {
        let fault = match entry(&self.document, key) {
            Some(text) if text.len() <= VALUE_BYTES_MAX => {
                return Ok(text.trim_start_matches('\u{feff}').to_owned());
            }
            Some(_) => "has more than 64 KiB",
            None if self.document["data"][key].is_null() => "is missing",
            None => "is empty or not UTF-8",
        };
        Err(Unusable::Secret(format!(
            "the key {key} of the Secret {} {fault}: correct the Secret, or {}",
            self.name, self.field
        )))
    }
}
