//! Reads certificates that others have issued.

use k8s_openapi::jiff::Timestamp;
use rustls::{
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
    server::ParsedCertificate,
};
use x509_cert::{
    certificate::{CertificateInner, Raw, TbsCertificateInner},
    der::{Decode, pem},
    ext::pkix::{AuthorityKeyIdentifier, BasicConstraints, KeyUsage, SubjectKeyIdentifier},
    time::Time,
};

/// A certificate whose signature is not verified.
#[derive(Debug, Clone)]
pub(crate) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    parsed: CertificateInner<Raw>,
}

impl Certificate {
    /// The certificates in PEM text; `None` if there is none, or one is corrupt. Keys and other
    /// text are ignored.
    pub(crate) fn read_all(text: &str) -> Option<Vec<Self>> {
        let sections = CertificateDer::pem_slice_iter(without_mark(text).as_bytes());
        let all = sections.map(|der| {
            let der = der.ok()?;
            let parsed = CertificateInner::from_der(&der).ok()?;
            Some(Self { der, parsed })
        });
        all.collect::<Option<Vec<_>>>().filter(|it| !it.is_empty())
    }

    /// Whether a client accepts the certificate for a host, which may be a wildcard.
    pub(crate) fn names(&self, host: &str) -> bool {
        let parsed = ParsedCertificate::try_from(&self.der).ok();
        let both = parsed.zip(server_name(host));
        both.is_some_and(|(parsed, name)| verify_server_name(&parsed, &name).is_ok())
    }

    /// The end of its validity.
    pub(crate) fn expires_at(&self) -> Timestamp {
        timestamp(self.fields().validity().not_after)
    }

    /// The start of its validity.
    pub(crate) fn begins_at(&self) -> Timestamp {
        timestamp(self.fields().validity().not_before)
    }

    pub(super) fn fields(&self) -> &TbsCertificateInner<Raw> {
        self.parsed.tbs_certificate()
    }

    pub(super) fn subject(&self) -> String {
        self.fields().subject().to_string()
    }

    pub(super) fn pem(&self) -> String {
        encode(&self.der)
    }

    /// Whether its key may sign certificates.
    pub(super) fn is_authority(&self) -> bool {
        let constraints = self.fields().get_extension::<BasicConstraints>();
        let usage = self.fields().get_extension::<KeyUsage>();
        constraints.is_ok_and(|it| it.is_some_and(|(_, it)| it.ca))
            && usage.is_ok_and(|it| it.is_none_or(|(_, it)| it.key_cert_sign()))
    }

    pub(super) fn key_identifier(&self) -> Option<Vec<u8>> {
        let extension = self.fields().get_extension::<SubjectKeyIdentifier>();
        Some(extension.ok()??.1.0.as_bytes().to_vec())
    }

    /// Whether it names `other` as its issuer. Successive CAs often have the same name.
    pub(super) fn is_issued_by(&self, other: &Self) -> bool {
        let extension = self.fields().get_extension::<AuthorityKeyIdentifier>();
        let named = extension.ok().flatten();
        let named = named.and_then(|(_, it)| it.key_identifier);
        let both = named.zip(other.key_identifier());
        self.fields().issuer() == other.fields().subject()
            && both.is_none_or(|(named, actual)| named.as_bytes() == actual)
    }

    pub(super) fn is_root(&self) -> bool {
        self.is_issued_by(self)
    }
}

/// Only the certificates of PEM text, in one form; `None` if there is none, or one is corrupt.
pub(crate) fn only_certificates(text: &str) -> Option<String> {
    let all = Certificate::read_all(text)?;
    Some(all.iter().map(Certificate::pem).collect())
}

/// When the first certificate of PEM text expires; `None` if there is none, or one is corrupt.
pub(crate) fn first_expiry(text: &str) -> Option<Timestamp> {
    Certificate::read_all(text)?
        .iter()
        .map(Certificate::expires_at)
        .min()
}

/// Text without the byte order mark that editors on Windows write.
pub(super) fn without_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// A certificate as PEM.
pub(super) fn encode(der: &[u8]) -> String {
    pem::encode_string("CERTIFICATE", pem::LineEnding::LF, der).expect("the label is valid")
}

/// A name that a client may dial for this host.
pub(super) fn server_name(host: &str) -> Option<ServerName<'static>> {
    ServerName::try_from(host.replace('*', "any")).ok()
}

/// The last day of the year 9999 means "no expiry", and is beyond the range of timestamps.
pub(super) fn timestamp(time: Time) -> Timestamp {
    let second = time.to_unix_duration().as_secs().cast_signed();
    Timestamp::from_second(second).unwrap_or(Timestamp::MAX)
}
