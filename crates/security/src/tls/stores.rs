//! Files with certificates and keys: PEM, PKCS#12 and JKS, as `keytool` and `openssl` write them.
//!
//! The format is detected from the content, not from the file name or `ssl.keystore.type`. That key
//! defaults to JKS, although `keytool` has written PKCS#12 since Java 9.

use std::path::PathBuf;

use odradek_text::ReadError;
use p12_keystore::{KeyStore, Pkcs12Archive, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{
    encrypted_key::{self, Locked},
    java_keystore::{self, JavaKeystore},
    pem::{self, Section},
    unsupported::{self, Unusable},
};
use crate::secret::Secret;

/// A certificate store has a few kilobytes. A file above this size is not a store.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The first bytes of a JCEKS file. Such files are refused.
const JCEKS_MAGIC: [u8; 4] = [0xce; 4];

/// Where certificates and keys are.
#[derive(Debug, Clone)]
pub enum Store {
    /// In a file.
    File {
        /// The file, or a folder with `tls.key` and `tls.crt`.
        path: PathBuf,
        /// The password of a PKCS#12 or JKS file.
        password: Option<Secret>,
    },
    /// In the configuration itself, as PEM.
    Text(Secret),
}

/// A certificate with the key that belongs to it.
#[derive(Debug)]
pub struct Identity {
    /// The certificate first, then its issuers. Never empty.
    pub chain: Vec<CertificateDer<'static>>,
    /// Its private key.
    pub key: PrivateKeyDer<'static>,
}

/// Why a store cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The file cannot be read.
    #[error("read {0}")]
    Read(ReadError),
    /// The file has Java's format for secret keys.
    #[error(
        "{path} is a JCEKS keystore, which only Java reads; convert it: keytool -importkeystore \
         -srckeystore {path} -srcstoretype JCEKS -destkeystore {path}.p12 -deststoretype PKCS12"
    )]
    Jceks {
        /// The file.
        path: String,
    },
    /// The checksum of a JKS file does not fit.
    #[error("the password of the JKS file {path} is wrong, or the file is corrupt")]
    Jks {
        /// The file.
        path: String,
    },
    /// The file has none of the known formats, or the password is wrong.
    #[error("{path} cannot be opened as PKCS#12, or its password is wrong: {reason}")]
    Pkcs12 {
        /// The file.
        path: String,
        /// The library's error message.
        reason: String,
    },
    /// The text begins like PEM but is not valid PEM.
    #[error("{path}:{line}: this is not valid PEM: {reason}")]
    Pem {
        /// The file.
        path: String,
        /// The first line of the broken section.
        line: usize,
        /// The fault.
        reason: &'static str,
    },
    /// The key is encrypted with an unsupported scheme.
    #[error(
        "the private key in {path} has an unsupported encryption; replace it with the result of \
         `openssl pkcs8 -topk8 -v2 aes256 -in {path}` (for DES or RC2, OpenSSL 3 also needs \
         `-provider legacy -provider default`)"
    )]
    KeyEncryption {
        /// The file.
        path: String,
    },
    /// The TLS library cannot use the certificate or its key.
    #[error("{path} {cause}")]
    Unusable {
        /// The file.
        path: String,
        /// The cause and its remedy.
        cause: Unusable,
    },
    /// The key cannot be decrypted.
    #[error("the private key in {path} cannot be decrypted: set ssl.key.password to its password")]
    KeyPassword {
        /// The file.
        path: String,
    },
    /// There is no private key.
    #[error("{path} has no private key")]
    NoKey {
        /// The file.
        path: String,
    },
    /// There is no certificate.
    #[error("{path} has no certificate")]
    NoCertificate {
        /// The file.
        path: String,
    },
}

/// The content of a store, by its format.
enum Content {
    Pem(Vec<Section>),
    Jks(JavaKeystore),
    Pkcs12(Vec<u8>),
}

impl Store {
    /// The files of this store. A folder stands for the two files of a Kubernetes Secret of the
    /// type `kubernetes.io/tls`. Blocks.
    pub fn files(&self) -> Vec<PathBuf> {
        match self {
            Self::File { path, .. } if path.is_dir() => {
                vec![path.join("tls.key"), path.join("tls.crt")]
            }
            Self::File { path, .. } => vec![path.clone()],
            Self::Text(_) => Vec::new(),
        }
    }

    /// Reads a certificate and its key, and checks that TLS can use them.
    pub fn identity(&self, key_password: Option<&Secret>) -> Result<Identity, StoreError> {
        let key_password = key_password.map(Secret::reveal);
        let Identity { chain, key } = match self.read()? {
            Content::Pem(sections) => Identity {
                chain: self.at_least_one(certificates(&sections))?,
                key: self.key_from_pem(&sections, key_password)?,
            },
            Content::Jks(store) => self.identity_from_jks(&store, key_password)?,
            Content::Pkcs12(bytes) => self.identity_from_pkcs12(&bytes)?,
        };
        unsupported::check(&chain, &key).map_err(|cause| StoreError::Unusable {
            path: self.name(),
            cause,
        })?;
        Ok(Identity { chain, key })
    }

    /// Reads the trusted certificates.
    pub fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        match self.read()? {
            Content::Pem(sections) => self.at_least_one(certificates(&sections)),
            Content::Jks(store) => self.at_least_one(store.trusted()),
            Content::Pkcs12(bytes) => self.trusted_from_pkcs12(&bytes),
        }
    }

    /// The name for error messages.
    fn name(&self) -> String {
        match self {
            Self::File { path, .. } => path.display().to_string(),
            Self::Text(_) => "the configuration".to_owned(),
        }
    }

    fn password(&self) -> Option<&str> {
        match self {
            Self::File { password, .. } => password.as_ref().map(Secret::reveal),
            Self::Text(_) => None,
        }
    }

    fn read(&self) -> Result<Content, StoreError> {
        if let Self::Text(text) = self {
            return sections(text.reveal(), self.name()).map(Content::Pem);
        }
        let mut found = Vec::new();
        for file in self.files() {
            let bytes =
                odradek_text::read_bytes(&file, FILE_BYTES_MAX).map_err(StoreError::Read)?;
            let path = file.display().to_string();
            match odradek_text::decode(&bytes) {
                Ok(text) if text.contains(pem::BEGIN) => found.extend(sections(&text, path)?),
                _ if bytes.starts_with(&JCEKS_MAGIC) => return Err(StoreError::Jceks { path }),
                _ if bytes.starts_with(&java_keystore::MAGIC) => {
                    let store = JavaKeystore::open(&bytes, self.password());
                    return store.map(Content::Jks).ok_or(StoreError::Jks { path });
                }
                // The Secret of a truststore may have an empty `tls.key`.
                _ if bytes.is_empty() => {}
                _ => return Ok(Content::Pkcs12(bytes)),
            }
        }
        Ok(Content::Pem(found))
    }

    fn at_least_one(
        &self,
        certificates: impl Iterator<Item = Vec<u8>>,
    ) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        let certificates: Vec<_> = certificates.map(CertificateDer::from).collect();
        if certificates.is_empty() {
            return Err(StoreError::NoCertificate { path: self.name() });
        }
        Ok(certificates)
    }

    fn no_key(&self) -> StoreError {
        StoreError::NoKey { path: self.name() }
    }

    fn locked(&self, cause: Locked) -> StoreError {
        let path = self.name();
        match cause {
            Locked::Password => StoreError::KeyPassword { path },
            Locked::Scheme => StoreError::KeyEncryption { path },
        }
    }

    fn key_from_pem(
        &self,
        sections: &[Section],
        password: Option<&str>,
    ) -> Result<PrivateKeyDer<'static>, StoreError> {
        let key = sections.iter().find(|it| it.label.ends_with("PRIVATE KEY"));
        let Section { label, content } = key.ok_or_else(|| self.no_key())?;
        let pem::Content::Der(der) = content else {
            return Err(self.locked(Locked::Scheme));
        };
        Ok(match label.as_str() {
            "RSA PRIVATE KEY" => PrivateKeyDer::Pkcs1(der.clone().into()),
            "EC PRIVATE KEY" => PrivateKeyDer::Sec1(der.clone().into()),
            "ENCRYPTED PRIVATE KEY" => {
                let password = password.ok_or(Locked::Password);
                let key = password.and_then(|password| encrypted_key::decrypt(der, password));
                PrivateKeyDer::Pkcs8(key.map_err(|cause| self.locked(cause))?.into())
            }
            _ => PrivateKeyDer::Pkcs8(der.clone().into()),
        })
    }

    /// Without a password of its own, the key has the password of the store, as in Kafka.
    fn identity_from_jks(
        &self,
        store: &JavaKeystore,
        key_password: Option<&str>,
    ) -> Result<Identity, StoreError> {
        let entry = store.key().ok_or_else(|| self.no_key())?;
        let password = key_password.or_else(|| self.password());
        let key = password.and_then(|password| entry.decrypt(password));
        let key = key.ok_or_else(|| self.locked(Locked::Password))?;
        Ok(Identity {
            chain: self.at_least_one(entry.chain())?,
            key: PrivateKeyDer::Pkcs8(key.into()),
        })
    }

    fn pkcs12_error(&self, reason: &impl ToString) -> StoreError {
        StoreError::Pkcs12 {
            path: self.name(),
            reason: reason.to_string(),
        }
    }

    fn identity_from_pkcs12(&self, bytes: &[u8]) -> Result<Identity, StoreError> {
        let password = self.password().unwrap_or_default();
        let store = KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Strict)
            .map_err(|error| self.pkcs12_error(&error))?;
        let (_, found) = store.private_key_chain().ok_or_else(|| self.no_key())?;
        let chain = found.certs().iter().map(|it| it.as_der().to_vec());
        Ok(Identity {
            chain: self.at_least_one(chain)?,
            key: PrivateKeyDer::Pkcs8(found.key().as_der().to_vec().into()),
        })
    }

    /// The certificates that are trusted entries of their own. Of a chain that belongs to a key,
    /// only the first certificate is trusted, as in Java.
    fn trusted_from_pkcs12(
        &self,
        bytes: &[u8],
    ) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        let archive = Pkcs12Archive::from_pkcs12(bytes, self.password().unwrap_or_default())
            .map_err(|error| self.pkcs12_error(&error))?;
        let has_keys = !archive.keys.is_empty();
        let certificates = archive.certs.iter();
        let trusted =
            certificates.filter(|bag| bag.trusted || !has_keys || bag.local_key_id.is_some());
        self.at_least_one(trusted.map(|bag| bag.cert.as_der().to_vec()))
    }
}

fn sections(text: &str, path: String) -> Result<Vec<Section>, StoreError> {
    pem::sections(text).map_err(|pem::Malformed { line, reason }| StoreError::Pem {
        path,
        line,
        reason,
    })
}

fn certificates(sections: &[Section]) -> impl Iterator<Item = Vec<u8>> {
    sections
        .iter()
        .filter_map(|section| match &section.content {
            pem::Content::Der(der) if section.label == "CERTIFICATE" => Some(der.clone()),
            _ => None,
        })
}
