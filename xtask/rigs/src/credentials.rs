//! Makes certificates and a signed token with `openssl`, for brokers and clients on 127.0.0.1.
//!
//! All keys are RSA with 2048 bits, which every client supports.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::UNIX_EPOCH,
};

use anyhow::Context;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use serde_json::json;

use crate::workspace;

/// The claims `iss` and `aud` of the token.
pub(crate) const TOKEN_PARTY: &str = "xtask";

/// A folder with `ca.pem`, and with a key and a certificate in `broker.pem` and in `client.pem`.
#[derive(Debug)]
pub(crate) struct Credentials {
    folder: PathBuf,
}

impl Credentials {
    /// Makes a new CA and its two certificates, valid for two days.
    pub(crate) fn make(folder: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(folder)?;
        let made = Self {
            folder: folder.to_owned(),
        };
        let new = "req -x509 -newkey rsa:2048 -nodes -days 2";
        made.openssl(&format!(
            "{new} -subj /CN=ca -addext keyUsage=keyCertSign -keyout ca.key -out ca.pem"
        ))?;
        for name in ["broker", "client"] {
            let pem = made.openssl(&format!(
                "{new} -subj /CN={name} -CA ca.pem -CAkey ca.key -keyout - \
                 -addext basicConstraints=CA:FALSE \
                 -addext subjectAltName=IP:127.0.0.1,DNS:localhost"
            ))?;
            fs::write(made.path(&format!("{name}.pem")), pem)?;
        }
        Ok(made)
    }

    /// The path of a file in the folder.
    pub(crate) fn path(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    /// Kafka's keys for the certificate of `broker` or `client`.
    pub(crate) fn settings(&self, name: &str) -> Vec<String> {
        vec![
            "ssl.truststore.type=PEM".to_owned(),
            format!("ssl.truststore.location={}", self.path("ca.pem")),
            "ssl.keystore.type=PEM".to_owned(),
            format!("ssl.keystore.location={}.pem", self.path(name)),
        ]
    }

    /// Signs a token that is valid for a day. Writes it to `token`, and its key to `jwks.json`.
    pub(crate) fn sign_token(&self, user: &str) -> anyhow::Result<String> {
        let modulus = self.openssl("rsa -in ca.key -noout -modulus")?;
        let (_, digits) = modulus.trim().split_once('=').context("read the modulus")?;
        let modulus = hex::decode(digits);
        let key = json!({"kty": "RSA", "kid": "1", "e": "AQAB", "n": BASE64.encode(modulus?)});
        fs::write(self.path("jwks.json"), json!({"keys": [key]}).to_string())?;

        let now = UNIX_EPOCH.elapsed()?.as_secs();
        let claims = json!({
            "iss": TOKEN_PARTY, "aud": TOKEN_PARTY, "sub": user, "iat": now, "exp": now + 86_400,
        });
        let parts = [json!({"alg": "RS256", "kid": "1"}), claims];
        let signed = parts.map(|part| BASE64.encode(part.to_string())).join(".");
        fs::write(self.path("signed"), &signed)?;
        self.openssl("dgst -sha256 -sign ca.key -out signature signed")?;
        let token = format!(
            "{signed}.{}",
            BASE64.encode(fs::read(self.path("signature"))?)
        );
        fs::write(self.path("token"), &token)?;
        Ok(token)
    }

    fn openssl(&self, words: &str) -> anyhow::Result<String> {
        let mut command = Command::new("openssl");
        workspace::output(command.current_dir(&self.folder).args(words.split(' ')))
    }
}
