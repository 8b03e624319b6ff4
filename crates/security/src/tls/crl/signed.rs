//! Finds out which CA has signed a certificate or a CRL. A name does not tell, because the old and
//! the new CA of a rotation may share it.
//!
//! This is no validation of a chain: only rustls admits a certificate.

use x509_cert::{
    certificate::{CertificateInner, Raw},
    der::{
        self, Decode, Encode,
        asn1::{AnyRef, BitString},
    },
    name::Name,
    spki::AlgorithmIdentifierOwned,
};

use super::{Reason, Refused};
use crate::{distinguished_name, tls::cryptography};

/// A signature with the bytes that it covers.
#[derive(Debug)]
pub(super) struct Signed {
    message: Vec<u8>,
    algorithm: Vec<u8>,
    signature: Vec<u8>,
}

/// The parts of a certificate that revocation needs.
#[derive(Debug)]
pub(super) struct Certificate {
    /// Its notAfter, in seconds since 1970.
    pub(super) expires_at: u64,
    pub(super) subject: Name,
    pub(super) issuer: Name,
    pub(super) serial: Vec<u8>,
    pub(super) key: Vec<u8>,
    key_algorithm: Vec<u8>,
    signed: Signed,
}

impl Signed {
    /// `whole` is the certificate or the CRL.
    pub(super) fn read(
        whole: &[u8],
        algorithm: &AlgorithmIdentifierOwned,
        signature: &BitString,
    ) -> der::Result<Self> {
        Ok(Self {
            message: first_field(AnyRef::from_der(whole)?)?.to_der()?,
            algorithm: identifier(algorithm)?,
            signature: signature.raw_bytes().to_vec(),
        })
    }

    pub(super) fn is_by(&self, ca: &Certificate) -> bool {
        let algorithms = cryptography().signature_verification_algorithms.all;
        algorithms.iter().any(|it| {
            *it.signature_alg_id() == *self.algorithm
                && *it.public_key_alg_id() == *ca.key_algorithm
                && it
                    .verify_signature(&ca.key, &self.message, &self.signature)
                    .is_ok()
        })
    }
}

impl Certificate {
    pub(super) fn read(bytes: &[u8]) -> der::Result<Self> {
        let whole = CertificateInner::<Raw>::from_der(bytes)?;
        let fields = whole.tbs_certificate();
        let key = fields.subject_public_key_info();
        Ok(Self {
            expires_at: fields.validity().not_after.to_unix_duration().as_secs(),
            subject: fields.subject().clone(),
            issuer: fields.issuer().clone(),
            serial: fields.serial_number().as_bytes().to_vec(),
            key: key.subject_public_key.raw_bytes().to_vec(),
            key_algorithm: identifier(&key.algorithm)?,
            signed: Signed::read(bytes, whole.signature_algorithm(), whole.signature())?,
        })
    }

    pub(super) fn is_issued_by(&self, ca: &Self) -> bool {
        ca.subject.eq(&self.issuer) && self.signed.is_by(ca)
    }

    pub(super) fn refused(&self, reason: Reason) -> Refused {
        let digits = match self.serial.as_slice() {
            // This zero only keeps the number positive.
            [0, rest @ ..] if !rest.is_empty() => rest,
            all => all,
        };
        Refused {
            subject: printed(&self.subject),
            serial: hex::encode_upper(digits),
            issuer: printed(&self.issuer),
            reason,
        }
    }
}

/// A name in the form of principals.
pub(super) fn printed(name: &Name) -> String {
    distinguished_name::print(name).unwrap_or_default()
}

pub(super) fn first_field(sequence: AnyRef<'_>) -> der::Result<AnyRef<'_>> {
    Ok(AnyRef::from_der_partial(sequence.value())?.0)
}

/// rustls names an algorithm by the content of this sequence, without its header.
fn identifier(algorithm: &AlgorithmIdentifierOwned) -> der::Result<Vec<u8>> {
    let sequence = algorithm.to_der()?;
    Ok(AnyRef::from_der(&sequence)?.value().to_vec())
}
