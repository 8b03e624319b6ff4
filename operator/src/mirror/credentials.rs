//! Makes the client properties file of a mirror from the Secrets that `spec.source` names. The
//! brokers check the values.
//!
//! Invariant: no error shows a part of a value.

use kube::{Api, api::DynamicObject};
use serde_json::{Value, json};

use super::error::MirrorError;
use crate::{
    crd::mirror::{Source, SourceSasl, SourceTls},
    credentials::client_properties::{PLAIN_MODULE, SCRAM_MODULE, jaas, property},
    kubernetes::secret::entry,
};

/// The files of all mirrors share a Secret, which holds 1 MiB.
const VALUE_BYTES_MAX: usize = 64 << 10;

/// The text of the file; `None` if the source needs none.
pub(super) async fn file(
    secrets: &Api<DynamicObject>,
    source: &Source,
) -> Result<Option<String>, MirrorError> {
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

async fn certificates(
    secrets: &Api<DynamicObject>,
    tls: &SourceTls,
) -> Result<String, MirrorError> {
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

async fn login(secrets: &Api<DynamicObject>, sasl: &SourceSasl) -> Result<String, MirrorError> {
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

/// A Secret, with the field of `spec.source` that names it.
struct UserSecret<'a> {
    name: &'a str,
    field: &'static str,
    document: Value,
}

impl<'a> UserSecret<'a> {
    async fn read(
        secrets: &Api<DynamicObject>,
        name: &'a str,
        field: &'static str,
    ) -> Result<Self, MirrorError> {
        let found = secrets.get_opt(name).await;
        match found.map_err(MirrorError::of_request(format!("read the Secret {name}")))? {
            Some(secret) => Ok(Self {
                name,
                field,
                document: json!(secret),
            }),
            None => Err(MirrorError::Credentials(format!(
                "this namespace has no Secret {name}: create it, or correct spec.source.{field}"
            ))),
        }
    }

    fn text(&self, key: &str) -> Result<String, MirrorError> {
        let fault = match entry(&self.document, key) {
            Some(text) if text.len() <= VALUE_BYTES_MAX => {
                return Ok(text.trim_start_matches('\u{feff}').to_owned());
            }
            Some(_) => "has more than 64 KiB",
            None if self.document["data"][key].is_null() => "is missing",
            None => "is empty or not UTF-8",
        };
        Err(MirrorError::Credentials(format!(
            "the key {key} of the Secret {} {fault}: correct the Secret, or spec.source.{}",
            self.name, self.field
        )))
    }
}
