//! TLS as Kafka's `ssl.*` keys describe it, for brokers and for clients: both read the same keys.
//!
//! - [`stores`]: the files with certificates and keys
//! - [`unsupported`]: causes and remedies for certificates that only Java takes
//! - `pins`: trusted certificates that may not issue others
//! - [`server`]: the TLS configuration of a listener
//! - [`crl`]: revocation lists for the clients of a listener
//! - [`client`]: the TLS configuration of a client

pub mod client;
pub mod crl;
mod encrypted_key;
mod java_keystore;
mod pem;
mod pins;
pub mod server;
pub mod stores;
pub mod unsupported;

use std::{path::PathBuf, sync::Arc};

use rustls::{
    CipherSuite, SupportedCipherSuite, SupportedProtocolVersion,
    crypto::{CryptoProvider, ring},
    version::{TLS12, TLS13},
};

use crate::secret::Secret;
use stores::{Identity, Store, StoreError};

/// The keys that [`TlsSettings::read`] looks at.
pub const KEYS: &[&str] = &[
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
];

/// The values of the `ssl.*` keys. No file is opened yet.
#[derive(Debug, Clone)]
pub struct TlsSettings {
    /// This side's own certificate and private key.
    keystore: Option<Store>,
    /// The content of the keystore, after [`Self::with_keystore_loaded`].
    loaded: Option<Arc<Identity>>,
    /// The certificates that this side trusts.
    truststore: Option<Store>,
    key_password: Option<Secret>,
    versions: Vec<&'static SupportedProtocolVersion>,
    cipher_suites: Vec<SupportedCipherSuite>,
    check_host_name: bool,
}

/// A key with a value that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyProblem {
    /// The key.
    pub key: &'static str,
    /// The problem with the key's value.
    pub what: String,
    /// How to fix it.
    pub remedy: String,
}

/// Why TLS cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A keystore or truststore cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// No keystore is configured.
    #[error("there is no certificate: set ssl.keystore.location")]
    NoKeystore,
    /// No truststore is configured.
    #[error(
        "client authentication is on, but there is no truststore to verify client certificates: \
         set ssl.truststore.location"
    )]
    NoTruststore,
    /// The store has no certificate that can be trusted.
    #[error("no trusted certificate can be used")]
    NoRoots,
    /// rustls refuses the combination of certificate, key and protocol.
    #[error("the certificate, its key or the protocol cannot be used: {0}")]
    Refused(#[from] rustls::Error),
    /// The certificate cannot be read.
    #[error(transparent)]
    Certificate(#[from] crate::distinguished_name::UnreadableCertificate),
}

impl TlsSettings {
    /// Reads the keys. `value` gives the text of a key, or `None` where it is not set.
    pub fn read<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Result<Self, Vec<KeyProblem>> {
        let mut problems = Vec::new();
        // The host name is checked if the key is unset. An empty value disables the check.
        let host_name = value("ssl.endpoint.identification.algorithm");
        let value = |key: &str| value(key).filter(|text| !text.trim().is_empty());
        let secret = |key: &str| value(key).map(Secret::from);
        let keystore = match (
            value("ssl.keystore.key"),
            value("ssl.keystore.certificate.chain"),
        ) {
            (Some(key), Some(chain)) => Some(Store::Text(format!("{key}\n{chain}").into())),
            (None, None) => None,
            _ => {
                problems.push(KeyProblem {
                    key: "ssl.keystore.key",
                    what: "the key and its certificate chain must be set together".to_owned(),
                    remedy: "set it and ssl.keystore.certificate.chain, or neither".to_owned(),
                });
                None
            }
        };
        let file = |location: &str, password: &str| {
            Some(Store::File {
                path: value(location)?.into(),
                password: secret(password),
            })
        };
        let pasted = value("ssl.truststore.certificates");
        let settings = Self {
            keystore: keystore.or_else(|| file("ssl.keystore.location", "ssl.keystore.password")),
            loaded: None,
            truststore: pasted
                .map(|text| Store::Text(text.into()))
                .or_else(|| file("ssl.truststore.location", "ssl.truststore.password")),
            key_password: secret("ssl.key.password"),
            versions: versions(value("ssl.enabled.protocols"), &mut problems),
            cipher_suites: cipher_suites(value("ssl.cipher.suites"), &mut problems),
            check_host_name: host_name.is_none_or(|algorithm| !algorithm.trim().is_empty()),
        };
        if problems.is_empty() {
            Ok(settings)
        } else {
            Err(problems)
        }
    }

    /// The files of both stores. When one of them changes, the TLS configuration is out of date.
    pub fn files(&self) -> impl Iterator<Item = PathBuf> {
        let stores = [&self.keystore, &self.truststore].into_iter().flatten();
        stores.flat_map(Store::files)
    }

    /// Reads the keystore. The result keeps using that content, whatever happens to the file.
    pub fn with_keystore_loaded(&self) -> Result<Self, TlsError> {
        Ok(Self {
            loaded: self.identity()?.map(Arc::new),
            ..self.clone()
        })
    }

    /// `None` without a keystore.
    fn identity(&self) -> Result<Option<Identity>, StoreError> {
        if let Some(loaded) = &self.loaded {
            return Ok(Some(Identity {
                chain: loaded.chain.clone(),
                key: loaded.key.clone_key(),
            }));
        }
        let read = |keystore: &Store| keystore.identity(self.key_password.as_ref());
        self.keystore.as_ref().map(read).transpose()
    }

    fn provider(&self) -> CryptoProvider {
        CryptoProvider {
            cipher_suites: self.cipher_suites.clone(),
            ..cryptography()
        }
    }
}

#[expect(
    deprecated,
    reason = "it has no key exchange that withstands quantum computers; the library that has one \
              would be a second one beside the one of everything else"
)]
fn cryptography() -> CryptoProvider {
    ring::default_provider()
}

fn versions(
    text: Option<&str>,
    problems: &mut Vec<KeyProblem>,
) -> Vec<&'static SupportedProtocolVersion> {
    let mut versions = Vec::new();
    for name in words(text.unwrap_or("TLSv1.2,TLSv1.3")) {
        match name {
            "TLSv1.2" => versions.push(&TLS12),
            "TLSv1.3" => versions.push(&TLS13),
            _ => problems.push(KeyProblem {
                key: "ssl.enabled.protocols",
                what: format!("\"{name}\" is not supported"),
                remedy: "use TLSv1.3, TLSv1.2 or both: older versions are insecure".to_owned(),
            }),
        }
    }
    versions
}

/// The supported suites among those named. Unknown names are ignored, because a list written for
/// Java also names weak suites.
fn cipher_suites(text: Option<&str>, problems: &mut Vec<KeyProblem>) -> Vec<SupportedCipherSuite> {
    let mut known = cryptography().cipher_suites;
    let Some(text) = text else {
        // The client's order decides, and AES-128 needs less CPU than AES-256.
        known.sort_by_key(|it| it.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
        return known;
    };
    let named: Vec<_> = words(text).collect();
    let is_named = |suite: &SupportedCipherSuite| {
        let name = format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
        named.contains(&name.as_str())
    };
    let suites: Vec<_> = known.into_iter().filter(is_named).collect();
    if suites.is_empty() {
        problems.push(KeyProblem {
            key: "ssl.cipher.suites",
            what: "none of these suites is supported".to_owned(),
            remedy: "name one with AES-GCM or ChaCha20, such as TLS_AES_256_GCM_SHA384, or remove \
                     the line"
                .to_owned(),
        });
    }
    suites
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(',')
        .map(str::trim)
        .filter(|word| !word.is_empty())
}

#[cfg(test)]
#[path = "tls_tests.rs"]
mod tests;
