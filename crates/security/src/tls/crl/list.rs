//! Reads the CRLs of a file, PEM or DER. One broken list makes the whole file unusable.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use rustls::pki_types::CertificateRevocationListDer;
use x509_cert::{
    certificate::Raw,
    crl::CertificateList,
    der::{DateTime, Decode, Encode, Tag, Tagged, asn1::AnyRef},
    name::Name,
};

use super::{
    Expiring, Fault,
    signed::{Certificate, Signed, first_field, printed},
};
use crate::tls::pem;

/// The extensions of RFC 5280, section 5.2.
const NUMBER: &str = "2.5.29.20";
const DISTRIBUTION_POINT: &str = "2.5.29.28";
const AUTHORITY_KEY: &str = "2.5.29.35";

/// A list expires soon in the last fifth of its life, but no earlier than this before its end.
const NOTICE_SECONDS_MAX: u64 = 7 * 24 * 3600;

/// One CRL. Its signature is not checked yet. Times are seconds since 1970.
#[derive(Debug)]
pub(super) struct List {
    pub(super) der: CertificateRevocationListDer<'static>,
    pub(super) issuer: Name,
    pub(super) authority_key: Option<Vec<u8>>,
    /// Tells the parts apart if a CA splits its list.
    pub(super) distribution_point: Option<Vec<u8>>,
    pub(super) expires_at: u64,
    issued_at: u64,
    /// As DER, which sorts like the number because its length comes first.
    number: Option<Vec<u8>>,
    serials: BTreeSet<Vec<u8>>,
    signed: Signed,
}

/// The result is never empty: rustls would check nothing without a list.
pub(super) fn read_all(bytes: &[u8]) -> Result<Vec<Arc<List>>, Fault> {
    let mut lists = Vec::new();
    match odradek_text::decode(bytes) {
        Ok(text) if text.contains(pem::BEGIN) || text.trim().is_empty() => {
            let sections = pem::sections(&text)
                .map_err(|it| Fault::Corrupt(format!("line {}: {}", it.line, it.reason)))?;
            for section in sections.into_iter().filter(|it| it.label == "X509 CRL") {
                if let pem::Content::Der(der) = section.content {
                    lists.push(Arc::new(List::read(der)?));
                }
            }
        }
        _ => {
            let mut rest = bytes;
            while !rest.is_empty() {
                let (list, after) = AnyRef::from_der_partial(rest)?;
                lists.push(Arc::new(List::read(list.to_der()?)?));
                rest = after;
            }
        }
    }
    if lists.is_empty() {
        return Err(Fault::Empty);
    }
    Ok(lists)
}

impl List {
    fn read(der: Vec<u8>) -> Result<Self, Fault> {
        // Version 1 has no version field, and begins with its algorithm.
        if first_field(first_field(AnyRef::from_der(&der)?)?)?.tag() == Tag::Sequence {
            return Err(Fault::Version);
        }
        let whole = CertificateList::<Raw>::from_der(&der)?;
        let signed = Signed::read(&der, &whole.signature_algorithm, &whole.signature)?;
        let fields = whole.tbs_cert_list;
        let extensions = fields.crl_extensions.ok_or(Fault::Version)?;
        let extension = |id: &str| {
            let found = extensions
                .iter()
                .find(|it| it.extn_id.to_string().as_str() == id);
            found.map(|it| it.extn_value.as_bytes().to_vec())
        };
        let Some(next_update) = fields.next_update else {
            return Err(Fault::NoExpiry(printed(&fields.issuer)));
        };
        let revoked = fields.revoked_certificates.into_iter().flatten();
        Ok(Self {
            der: der.into(),
            issuer: fields.issuer,
            authority_key: extension(AUTHORITY_KEY),
            distribution_point: extension(DISTRIBUTION_POINT),
            expires_at: next_update.to_unix_duration().as_secs(),
            issued_at: fields.this_update.to_unix_duration().as_secs(),
            number: extension(NUMBER),
            serials: revoked
                .map(|it| it.serial_number.as_bytes().to_vec())
                .collect(),
            signed,
        })
    }

    /// Whether name and serial number match. The list may still be that of a namesake of the CA.
    pub(super) fn names(&self, certificate: &Certificate) -> bool {
        self.serials.contains(&certificate.serial) && self.issuer == certificate.issuer
    }

    /// Whether the certificate had expired before this list, which then need not name it.
    pub(super) fn outlives(&self, certificate: &Certificate) -> bool {
        certificate.expires_at <= self.issued_at && self.issuer == certificate.issuer
    }

    pub(super) fn is_issued_by(&self, ca: &Certificate) -> bool {
        ca.subject.eq(&self.issuer) && self.signed.is_by(ca)
    }

    /// Whether `ca` has signed it, under a name that only looks like its subject.
    pub(super) fn misspells(&self, ca: &Certificate) -> bool {
        let looks_alike = printed(&ca.subject).eq_ignore_ascii_case(&printed(&self.issuer));
        looks_alike && ca.subject != self.issuer && self.signed.is_by(ca)
    }

    pub(super) fn is_newer_than(&self, other: &Self) -> bool {
        match (&self.number, &other.number) {
            (Some(own), Some(theirs)) if own != theirs => theirs < own,
            _ => other.issued_at < self.issued_at,
        }
    }

    pub(super) fn expiring(&self, now: u64) -> Option<Expiring> {
        let notice = (self.expires_at.saturating_sub(self.issued_at) / 5).min(NOTICE_SECONDS_MAX);
        (self.expires_at - notice <= now).then(|| Expiring {
            issuer: printed(&self.issuer),
            time: date(self.expires_at),
            is_expired: self.expires_at <= now,
        })
    }
}

/// Seconds since 1970 in the form of RFC 3339.
pub(super) fn date(seconds: u64) -> String {
    let date = DateTime::from_unix_duration(Duration::from_secs(seconds));
    date.map_or_else(|_| seconds.to_string(), |it| it.to_string())
}
