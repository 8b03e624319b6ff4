//! Certificate revocation lists for the client certificates of a listener: `ssl.crl.location`.
//!
//! - `signed`: finds out which CA has signed a certificate or a CRL
//! - `list`: reads CRLs
//! - `revocations`: the CRLs in force, and their verdict on a certificate
//! - `file`: reloads the file, and gives each handshake the newest CRLs
//!
//! Nothing is downloaded: neither distribution points nor OCSP responders are asked.

mod file;
mod list;
mod revocations;
mod signed;

use std::{io, path::PathBuf};

use odradek_text::ReadError;
use rustls::{CertificateError, Error};

use super::TlsError;
pub use file::CrlFile;
pub use revocations::Revocations;

/// The key with the file. Clients do not read it.
pub const KEY: &str = "ssl.crl.location";

/// Why the TLS of a listener cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The keystore or the truststore cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The CRL file cannot be read.
    #[error("read the CRL file {0}")]
    Read(ReadError),
    /// The content of the CRL file cannot be used.
    #[error("the CRL file {} {fault}", path.display())]
    Crl {
        /// The file.
        path: PathBuf,
        /// The cause and its remedy.
        fault: Fault,
    },
}

/// The fault of a CRL file. The message continues the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The file is empty, or has only other PEM sections.
    #[error("has no CRL; a CA that has revoked nothing must issue an empty list")]
    Empty,
    /// The PEM or DER encoding is broken.
    #[error("is incomplete or corrupt, or is neither PEM nor DER: {0}")]
    Corrupt(String),
    /// rustls reads only version 2, with at least one extension.
    #[error(
        "has a CRL of version 1 or without extensions; for `openssl ca -gencrl`, run `echo 01 > \
         crlnumber`, and add `crlnumber = crlnumber` to the CA's section of its config"
    )]
    Version,
    /// The list of this CA would be valid forever.
    #[error("has a CRL of {0:?} without nextUpdate; issue it with an expiry time")]
    NoExpiry(String),
    /// No list with the name of this trusted CA has its signature.
    #[error(
        "has a CRL of {0:?} that the trusted CA of that name has not signed, or has signed with \
         an unsupported algorithm such as SHA-1"
    )]
    Signature(String),
    /// rustls compares names byte for byte.
    #[error(
        "has a CRL of {0:?} whose issuer differs from the subject of that CA in its string type \
         or letter case; issue it with the CA's subject, byte for byte"
    )]
    Issuer(String),
    /// rustls refuses a list.
    #[error("has an unsupported CRL ({0}); use complete CRLs that each CA signs itself")]
    Unsupported(String),
    /// The CAs that should have signed the lists cannot be read.
    #[error("cannot be checked: {0}")]
    Truststore(String),
    /// Too many CAs share their names.
    #[error("has CRLs of too many CAs with equal subjects; remove those of retired CAs")]
    Namesakes,
    /// The list of this CA was replaced by an earlier one.
    #[error("has an older CRL of {0:?} than before; issue one with a higher CRL number")]
    Older(String),
}

impl From<x509_cert::der::Error> for Fault {
    fn from(error: x509_cert::der::Error) -> Self {
        Self::Corrupt(error.to_string())
    }
}

/// Why the CRLs refuse a certificate that a trusted CA has issued.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the client certificate {subject:?} (serial {serial}, issuer {issuer:?}) {reason}")]
pub struct Refused {
    /// The subject of the client's certificate.
    pub subject: String,
    /// Its serial number, as `openssl x509 -serial` prints it.
    pub serial: String,
    /// The subject of its CA.
    pub issuer: String,
    /// The verdict.
    pub reason: Reason,
}

impl Refused {
    /// The refusal in the error of a handshake, if the CRLs were the cause.
    pub fn of_handshake(error: &io::Error) -> Option<&Self> {
        match error.get_ref()?.downcast_ref::<Error>()? {
            Error::InvalidCertificate(CertificateError::Other(other)) => other.0.downcast_ref(),
            _ => None,
        }
    }
}

/// The verdict on a refused certificate. The message continues the name of the certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// A list names the certificate.
    #[error("is revoked")]
    Revoked,
    /// A list names this CA of the chain.
    #[error("depends on the CA {0:?}, which is revoked")]
    CaRevoked(String),
    /// The certificate of an open connection had expired when its CA issued a list.
    #[error("has expired, so the newest CRL of its CA does not cover it")]
    Outlived,
    /// A list for the chain expired at this time.
    #[error("cannot be checked: a CRL for its chain expired at {0}; renew it in {KEY}")]
    Expired(String),
    /// A CA of the chain has no list.
    #[error("cannot be checked: {KEY} needs a CRL that is signed by each CA of its chain")]
    NoList,
    /// Any other obstacle.
    #[error("cannot be checked against {KEY}: {0}")]
    Unchecked(String),
}

/// A list that has expired, or will soon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expiring {
    /// The subject of its CA.
    pub issuer: String,
    /// Its nextUpdate, in the form of RFC 3339.
    pub time: String,
    /// Whether that time has come.
    pub is_expired: bool,
}

#[cfg(test)]
#[path = "crl_tests.rs"]
mod tests;
