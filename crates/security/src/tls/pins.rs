//! Truststore entries that are no CAs, such as the self-signed certificate of one client.
//!
//! rustls lets every entry issue certificates, so the owner of such an entry could give itself any
//! name. As in Java, it stands only for its own subject and key.

use std::sync::Arc;

use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    pki_types::{CertificateDer, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use x509_cert::{
    certificate::{CertificateInner, Raw, Version},
    der::{Decode, Encode},
    ext::pkix::BasicConstraints,
};

/// The subject and the public key of a certificate.
type Identity = (Vec<u8>, Vec<u8>);

/// A verifier `V` that trusts only the CAs of a truststore, and the entries that need no CA.
#[derive(Debug)]
pub(super) struct Pins<V: ?Sized> {
    identities: Vec<Identity>,
    entries: Vec<CertificateDer<'static>>,
    /// `None` if the truststore has no CA.
    of_cas: Option<Arc<V>>,
}

impl<V: ?Sized> Pins<V> {
    /// `None` if all entries are CAs. `build` makes the verifier for some of them.
    pub(super) fn of(
        trusted: &[CertificateDer<'static>],
        build: impl FnOnce(Vec<CertificateDer<'static>>) -> Option<Arc<V>>,
    ) -> Option<Self> {
        let (cas, others): (Vec<_>, Vec<_>) = trusted.iter().cloned().partition(|it| may_issue(it));
        (!others.is_empty()).then(|| Self {
            identities: others.iter().filter_map(|it| identity(it)).collect(),
            entries: others,
            of_cas: build(cas),
        })
    }

    /// Whether `error` only says that the CA of a pinned certificate is not trusted. rustls checks
    /// the dates and the key usage before it searches for an issuer.
    pub(super) fn excuses(&self, certificate: &[u8], error: &Error) -> bool {
        *error == CertificateError::UnknownIssuer.into()
            && self.entries.iter().any(|it| **it == *certificate)
    }

    /// The verifier that must also accept `certificate`; `None` if it is pinned.
    pub(super) fn verifier_for(&self, certificate: &[u8]) -> Result<Option<&V>, Error> {
        if identity(certificate).is_some_and(|it| self.identities.contains(&it)) {
            return Ok(None);
        }
        let of_cas = self.of_cas.as_deref();
        Ok(Some(of_cas.ok_or(CertificateError::UnknownIssuer)?))
    }
}

/// Version 1 has no extensions, and old roots have that version.
fn may_issue(der: &[u8]) -> bool {
    let Ok(certificate) = CertificateInner::<Raw>::from_der(der) else {
        // rustls decides whether it can use it.
        return true;
    };
    let content = certificate.tbs_certificate();
    let constraints = content.get_extension::<BasicConstraints>().ok().flatten();
    content.version() == Version::V1 || constraints.is_some_and(|(_, it)| it.ca)
}

fn identity(der: &[u8]) -> Option<Identity> {
    let certificate = CertificateInner::<Raw>::from_der(der).ok()?;
    let content = certificate.tbs_certificate();
    let key = content.subject_public_key_info().to_der().ok()?;
    Some((content.subject().to_der().ok()?, key))
}

/// A verifier of clients for a truststore with pins.
#[derive(Debug)]
pub(super) struct PinnedClients {
    pub(super) of_all: Arc<dyn ClientCertVerifier>,
    pub(super) pins: Pins<dyn ClientCertVerifier>,
}

impl ClientCertVerifier for PinnedClients {
    fn client_auth_mandatory(&self) -> bool {
        self.of_all.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.of_all.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = match self.of_all.verify_client_cert(der, intermediates, now) {
            Err(error) if self.pins.excuses(der, &error) => ClientCertVerified::assertion(),
            verified => verified?,
        };
        match self.pins.verifier_for(der)? {
            Some(of_cas) => of_cas.verify_client_cert(der, intermediates, now),
            None => Ok(verified),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.of_all
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.of_all
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.of_all.supported_verify_schemes()
    }
}
