//! Files with certificates and keys: PEM, or PKCS#12 as `keytool` and `openssl` write it.
//!
//! The format is detected from the content, not from the file name or `ssl.keystore.type`. That key
//! defaults to JKS, although `keytool` has written PKCS#12 since Java 9.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use p12_keystore::{KeyStore, Pkcs12Archive, Pkcs12ImportPolicy};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, pem::PemObject};

use crate::secret::Secret;

/// A certificate store has a few kilobytes. A file above this size is not a store.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The first bytes of a JKS file. Such files are refused.
const JKS_MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

/// Where certificates and keys are.
#[derive(Debug, Clone)]
pub enum Store {
    /// In a file.
    File {
        /// The file, or a folder with `tls.key` and `tls.crt`.
        path: PathBuf,
        /// The password of a PKCS#12 file.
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
    #[error("read {path}")]
    Read {
        /// The file.
        path: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file has Java's old format.
    #[error(
        "{path} is a JKS keystore, which only Java reads; convert it: keytool -importkeystore \
             -srckeystore {path} -destkeystore {path}.p12 -deststoretype PKCS12"
    )]
    Jks {
        /// The file.
        path: String,
    },
    /// The file is neither PEM nor PKCS#12, or the password is wrong.
    #[error("{path} cannot be opened as PKCS#12, or its password is wrong: {reason}")]
    Pkcs12 {
        /// The file.
        path: String,
        /// The library's error message.
        reason: String,
    },
    /// The text begins like PEM but is not valid PEM.
    #[error("{path} is not valid PEM: {reason}")]
    Pem {
        /// The file.
        path: String,
        /// The library's error message.
        reason: String,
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

/// The bytes of a store, and its name for error messages.
struct Content {
    bytes: Vec<u8>,
    path: String,
    password: Option<Secret>,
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

    /// Reads a certificate and its key.
    pub fn identity(&self, key_password: Option<&Secret>) -> Result<Identity, StoreError> {
        let content = self.read()?;
        if content.is_pem() {
            content.identity_from_pem(key_password)
        } else {
            content.identity_from_pkcs12()
        }
    }

    /// Reads the trusted certificates.
    pub fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        let content = self.read()?;
        let trusted = if content.is_pem() {
            content.certificates_from_pem()?
        } else {
            content.trusted_from_pkcs12()?
        };
        if trusted.is_empty() {
            return Err(StoreError::NoCertificate { path: content.path });
        }
        Ok(trusted)
    }

    fn read(&self) -> Result<Content, StoreError> {
        let (path, password) = match self {
            Self::File { path, password } => (path, password.clone()),
            Self::Text(text) => {
                return Ok(Content {
                    bytes: with_lines(text.reveal()).into_bytes(),
                    path: "the configuration".to_owned(),
                    password: None,
                });
            }
        };
        let name = path.display().to_string();
        let files: Result<Vec<_>, _> = self.files().iter().map(|file| read_file(file)).collect();
        let bytes = files?.join(&b'\n');
        if bytes.starts_with(&JKS_MAGIC) {
            return Err(StoreError::Jks { path: name });
        }
        Ok(Content {
            bytes,
            path: name,
            password,
        })
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, StoreError> {
    let bytes = fs::metadata(path).and_then(|metadata| {
        if FILE_BYTES_MAX < metadata.len() {
            return Err(io::Error::other("the file is too long for a store"));
        }
        fs::read(path)
    });
    bytes.map_err(|source| StoreError::Read {
        path: path.display().to_string(),
        source,
    })
}

impl Content {
    /// PEM may have any text before its first section.
    fn is_pem(&self) -> bool {
        let mark = b"-----BEGIN ";
        self.bytes.windows(mark.len()).any(|window| window == mark)
    }

    fn pem_error(&self, reason: &impl ToString) -> StoreError {
        StoreError::Pem {
            path: self.path.clone(),
            reason: reason.to_string(),
        }
    }

    fn certificates_from_pem(&self) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        CertificateDer::pem_slice_iter(&self.bytes)
            .collect::<Result<_, _>>()
            .map_err(|error| self.pem_error(&error))
    }

    fn identity_from_pem(&self, password: Option<&Secret>) -> Result<Identity, StoreError> {
        let chain = self.certificates_from_pem()?;
        if chain.is_empty() {
            let path = self.path.clone();
            return Err(StoreError::NoCertificate { path });
        }
        let key = match self.encrypted_key() {
            Some(section) => self.decrypt(section, password)?,
            None => match PrivateKeyDer::from_pem_slice(&self.bytes) {
                Ok(key) => key,
                Err(rustls::pki_types::pem::Error::NoItemsFound) => {
                    let path = self.path.clone();
                    return Err(StoreError::NoKey { path });
                }
                Err(error) => return Err(self.pem_error(&error)),
            },
        };
        Ok(Identity { chain, key })
    }

    /// The section with a key that needs a password.
    fn encrypted_key(&self) -> Option<&str> {
        const END: &str = "-----END ENCRYPTED PRIVATE KEY-----";
        let text = std::str::from_utf8(&self.bytes).ok()?;
        let section = &text[text.find("-----BEGIN ENCRYPTED PRIVATE KEY-----")?..];
        Some(&section[..section.find(END)? + END.len()])
    }

    fn decrypt(
        &self,
        section: &str,
        password: Option<&Secret>,
    ) -> Result<PrivateKeyDer<'static>, StoreError> {
        let wrong = || StoreError::KeyPassword {
            path: self.path.clone(),
        };
        let password = password.ok_or_else(wrong)?;
        let (_, encrypted) =
            pkcs8::SecretDocument::from_pem(section).map_err(|error| self.pem_error(&error))?;
        let encrypted = EncryptedPrivateKeyInfoRef::try_from(encrypted.as_bytes())
            .map_err(|error| self.pem_error(&error))?;
        let key = encrypted.decrypt(password.reveal()).map_err(|_| wrong())?;
        Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
    }

    fn pkcs12_error(&self, reason: &impl ToString) -> StoreError {
        StoreError::Pkcs12 {
            path: self.path.clone(),
            reason: reason.to_string(),
        }
    }

    fn password(&self) -> &str {
        self.password.as_ref().map_or("", Secret::reveal)
    }

    fn identity_from_pkcs12(&self) -> Result<Identity, StoreError> {
        let policy = Pkcs12ImportPolicy::Strict;
        let store = KeyStore::from_pkcs12(&self.bytes, self.password(), policy)
            .map_err(|error| self.pkcs12_error(&error))?;
        let (_, found) = store.private_key_chain().ok_or_else(|| StoreError::NoKey {
            path: self.path.clone(),
        })?;
        if found.certs().is_empty() {
            let path = self.path.clone();
            return Err(StoreError::NoCertificate { path });
        }
        let chain = found.certs().iter();
        let key = PrivatePkcs8KeyDer::from(found.key().as_der().to_vec());
        Ok(Identity {
            chain: chain
                .map(|certificate| certificate.as_der().to_vec().into())
                .collect(),
            key: key.into(),
        })
    }

    /// The certificates that are trusted entries of their own. Of a chain that belongs to a key,
    /// only the first certificate is trusted, as in Java.
    fn trusted_from_pkcs12(&self) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        let archive = Pkcs12Archive::from_pkcs12(&self.bytes, self.password())
            .map_err(|error| self.pkcs12_error(&error))?;
        let has_keys = !archive.keys.is_empty();
        let certificates = archive.certs.iter();
        let trusted =
            certificates.filter(|bag| bag.trusted || !has_keys || bag.local_key_id.is_some());
        Ok(trusted
            .map(|bag| bag.cert.as_der().to_vec().into())
            .collect())
    }
}

/// Restores the line breaks that PEM text loses as a configuration value.
fn with_lines(text: &str) -> String {
    let mut whole = String::with_capacity(text.len() + 64);
    for (number, part) in text.split("-----").enumerate() {
        if number % 2 == 1 {
            whole.extend(["-----", part, "-----\n"]);
        } else {
            for word in part.split_whitespace() {
                whole.extend([word, "\n"]);
            }
        }
    }
    whole
}
