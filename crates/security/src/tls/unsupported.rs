//! Explains the certificates and keys that Java takes and rustls refuses.
//!
//! rustls decides what can be used. This file only finds the cause of a refusal, and its remedy.

use std::io;

use rustls::{
    CertificateError, Error,
    pki_types::{CertificateDer, PrivateKeyDer},
    sign::CertifiedKey,
};
use x509_cert::{
    certificate::{CertificateInner, Raw, Version},
    der::{Decode, asn1::ObjectIdentifier},
};

use super::cryptography;

const NEW_KEY: &str = "make a new key with `openssl req -new -newkey rsa:2048 -nodes -subj \
                       /CN=NAME -keyout new.key -out new.csr`, and let your CA sign new.csr";
const NEW_CERTIFICATE: &str = "sign the request again, with an extension: `openssl x509 -req -in \
                               NAME.csr -CA ca.crt -CAkey ca.key -days 365 -out NAME.crt -extfile \
                               <(echo subjectAltName=DNS:HOST)`";

/// Why a certificate and its key cannot be used. The message continues the name of their file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unusable {
    /// The key has an algorithm or a size that the TLS library lacks.
    #[error(
        "has {0}, and TLS here needs RSA with 2048 to 4096 bits, P-256, P-384 or Ed25519; {NEW_KEY}"
    )]
    Key(&'static str),
    /// The certificate is older than X.509 version 3.
    #[error(
        "has a certificate of X.509 version 1, and TLS here needs version 3; {NEW_CERTIFICATE}"
    )]
    Version,
    /// The key and the first certificate are no pair.
    #[error(
        "has a private key that does not belong to its first certificate; put the key's own \
         certificate first, and its issuers after it"
    )]
    Mismatch,
    /// The certificate is corrupt, or has a critical extension that the TLS library does not know.
    #[error(
        "has a certificate that is corrupt or has an unknown critical extension; {NEW_CERTIFICATE}"
    )]
    Certificate,
}

/// Checks that rustls can present `chain` with `key`.
pub(super) fn check(
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<(), Unusable> {
    let Err(error) = CertifiedKey::from_der(chain.to_vec(), key.clone_key(), &cryptography())
    else {
        return Ok(());
    };
    let own = chain.first().ok_or(Unusable::Certificate)?;
    let own = CertificateInner::<Raw>::from_der(own).map_err(|_| Unusable::Certificate)?;
    Err(match error {
        Error::InconsistentKeys(_) => Unusable::Mismatch,
        Error::InvalidCertificate(_) if own.tbs_certificate().version() == Version::V3 => {
            Unusable::Certificate
        }
        Error::InvalidCertificate(_) => Unusable::Version,
        _ => Unusable::Key(kind_of_key(&own)),
    })
}

fn kind_of_key(certificate: &CertificateInner<Raw>) -> &'static str {
    let key = certificate.tbs_certificate().subject_public_key_info();
    let curve = key.algorithm.parameters.as_ref();
    let curve = curve.and_then(|any| any.decode_as::<ObjectIdentifier>().ok());
    match curve.unwrap_or(key.algorithm.oid).to_string().as_str() {
        "1.3.132.0.35" => "a P-521 key",
        "1.3.132.0.10" => "a secp256k1 key",
        "1.3.101.113" => "an Ed448 key",
        "1.2.840.10040.4.1" => "a DSA key",
        "1.2.840.113549.1.1.10" => "an RSA-PSS key",
        "1.2.840.113549.1.1.1" => "an RSA key of an unsupported size",
        _ => "a corrupt key or a key of an unsupported kind",
    }
}

/// Replaces the error of a handshake with its cause and remedy, if the other side has a certificate
/// that Java would take. Other errors stay as they are.
pub fn explain_handshake(error: io::Error) -> io::Error {
    let refusal = error.get_ref().and_then(|it| it.downcast_ref::<Error>());
    match refusal.and_then(explain_refusal) {
        Some(text) => io::Error::new(error.kind(), text),
        None => error,
    }
}

fn explain_refusal(error: &Error) -> Option<String> {
    let Error::InvalidCertificate(error) = error else {
        return None;
    };
    let (cause, remedy) = match error {
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => (
            "or its CA uses an unsupported algorithm, such as P-521, DSA or SHA-1",
            NEW_KEY,
        ),
        // rustls passes these errors of webpki on, and does not export their type.
        CertificateError::Other(other) => match format!("{:?}", other.0).as_str() {
            "UnsupportedCertVersion" => ("has X.509 version 1, not 3", NEW_CERTIFICATE),
            "CaUsedAsEndEntity" => ("is that of a CA (CA:TRUE)", NEW_CERTIFICATE),
            _ => return None,
        },
        _ => return None,
    };
    Some(format!(
        "the certificate of the other side {cause}; {remedy}"
    ))
}
