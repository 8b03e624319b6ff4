//! Builds a client's TLS configuration from its settings.

use std::sync::Arc;

pub use rustls::ClientConfig;
use rustls::{
    CertificateError, ConfigBuilder, DigitallySignedStruct, Error, SignatureScheme,
    client::{
        Resumption, WantsClientCert, WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
};

use super::{Store, TlsError, TlsSettings, cryptography, pins::Pins, server::roots};

impl TlsSettings {
    /// Reads the files and builds a client configuration. Without a truststore, the client trusts
    /// the root certificates of the operating system.
    pub fn client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let builder = self.verifying(self.trusted()?, None)?;
        let mut config = match self.identity()? {
            None => builder.with_no_client_auth(),
            Some(identity) => builder.with_client_auth_cert(identity.chain, identity.key)?,
        };
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }

    /// Builds a client for servers that have these settings themselves. It shows no certificate.
    ///
    /// A server needs no truststore. So this client also trusts the keystore: its certificate, the
    /// authorities of its chain, and the file `ca.crt` if the keystore is a folder.
    pub fn client_without_identity(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let mut trusted = self.trusted()?;
        let mut own = None;
        if let Some(identity) = self.identity()? {
            own = identity.chain.first().cloned();
            trusted.extend(identity.chain);
        }
        if let Some(Store::File { path, .. }) = &self.keystore {
            let path = path.join("ca.crt");
            let password = None;
            trusted.extend(Store::File { path, password }.trusted().unwrap_or_default());
        }
        let mut config = self.verifying(trusted, own)?.with_no_client_auth();
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }

    fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        Ok(match &self.truststore {
            Some(truststore) => truststore.trusted()?,
            None => rustls_native_certs::load_native_certs().certs,
        })
    }

    fn verifying(
        &self,
        trusted: Vec<CertificateDer<'static>>,
        pinned: Option<CertificateDer<'static>>,
    ) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, TlsError> {
        let provider = Arc::new(self.provider());
        let pins = Pins::of(&trusted, |cas| {
            let roots = Arc::new(roots(cas).ok()?);
            let of_cas = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider));
            of_cas.build().ok()
        });
        let roots = Arc::new(roots(trusted)?);
        let usual = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider));
        let usual = usual.build().map_err(|_| TlsError::NoRoots)?;
        let builder =
            ClientConfig::builder_with_provider(provider).with_protocol_versions(&self.versions)?;
        if self.check_host_name && pinned.is_none() && pins.is_none() {
            return Ok(builder.with_webpki_verifier(usual));
        }
        let verifier = Arc::new(WithExceptions {
            usual,
            accepts_any_host: !self.check_host_name,
            pinned,
            pins,
            self_signed: Vec::new(),
        });
        Ok(builder
            .dangerous()
            .with_custom_certificate_verifier(verifier))
    }
}

/// A client that trusts `certificates` besides the CAs of the system. As with OpenSSL, a server may
/// show one of them as its own even if it says `CA:TRUE`, as those of `openssl req -x509` do.
pub fn also_trusting(certificates: Vec<CertificateDer<'static>>) -> Result<ClientConfig, TlsError> {
    let mut trusted = rustls_native_certs::load_native_certs().certs;
    trusted.extend_from_slice(&certificates);
    let provider = Arc::new(cryptography());
    let roots = Arc::new(roots(trusted)?);
    let usual = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider));
    let verifier = Arc::new(WithExceptions {
        usual: usual.build().map_err(|_| TlsError::NoRoots)?,
        accepts_any_host: false,
        pinned: None,
        pins: None,
        self_signed: certificates,
    });
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions()?.dangerous();
    Ok(builder
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth())
}

/// Accepts more certificates than the usual verifier. The server must still prove that it has the
/// private key.
#[derive(Debug)]
struct WithExceptions {
    usual: Arc<WebPkiServerVerifier>,
    /// For an empty `ssl.endpoint.identification.algorithm`: a valid certificate may be for another
    /// host.
    accepts_any_host: bool,
    /// This certificate needs no issuer and no host name.
    pinned: Option<CertificateDer<'static>>,
    /// The trusted certificates that may not issue others.
    pins: Option<Pins<WebPkiServerVerifier>>,
    /// These certificates may say `CA:TRUE`.
    self_signed: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for WithExceptions {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.pinned.as_deref() == Some(&**certificate) {
            return Ok(ServerCertVerified::assertion());
        }
        // The name is checked last, so a name error means that all other checks have passed.
        let pins = self.pins.as_ref();
        let of_cas = pins.map_or(Ok(None), |it| it.verifier_for(certificate))?;
        let verifier = of_cas.unwrap_or(&self.usual);
        let verified = match verifier.verify_server_cert(certificate, chain, name, ocsp, now) {
            Err(error) if pins.is_some_and(|it| it.excuses(certificate, &error)) => {
                let named = rustls::client::verify_server_name(&certificate.try_into()?, name);
                named.map(|()| ServerCertVerified::assertion())
            }
            verified => verified,
        };
        match verified {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.accepts_any_host => Ok(ServerCertVerified::assertion()),
            // The dates are checked before this flag. rustls does not export the error's type.
            Err(Error::InvalidCertificate(CertificateError::Other(other)))
                if format!("{:?}", other.0) == "CaUsedAsEndEntity"
                    && self.self_signed.iter().any(|it| **it == **certificate) =>
            {
                rustls::client::verify_server_name(&certificate.try_into()?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
