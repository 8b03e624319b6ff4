//! Builds a client's TLS configuration from its settings.

use std::sync::Arc;

pub use rustls::ClientConfig;
use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        Resumption, WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
};

use super::{TlsError, TlsSettings, server::roots};

impl TlsSettings {
    /// Reads the files and builds a client configuration. Without a truststore, the client trusts
    /// the root certificates of the operating system.
    pub fn client(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let provider = Arc::new(self.provider());
        let roots: Arc<RootCertStore> = Arc::new(match &self.truststore {
            Some(truststore) => roots(truststore.trusted()?)?,
            None => roots(rustls_native_certs::load_native_certs().certs)?,
        });
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider));
        let verifier = verifier.build().map_err(|_| TlsError::NoRoots)?;
        let builder =
            ClientConfig::builder_with_provider(provider).with_protocol_versions(&self.versions)?;
        let builder = if self.check_host_name {
            builder.with_webpki_verifier(verifier)
        } else {
            let verifier = Arc::new(AnyHostName(verifier));
            builder
                .dangerous()
                .with_custom_certificate_verifier(verifier)
        };
        let mut config = match &self.keystore {
            None => builder.with_no_client_auth(),
            Some(keystore) => {
                let identity = keystore.identity(self.key_password.as_ref())?;
                builder.with_client_auth_cert(identity.chain, identity.key)?
            }
        };
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }
}

/// The verifier for an empty `ssl.endpoint.identification.algorithm`. The certificate must be
/// valid, but may be for another host.
#[derive(Debug)]
struct AnyHostName(Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for AnyHostName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // The name is checked last, so a name error means that all other checks have passed.
        match self
            .0
            .verify_server_cert(certificate, chain, name, ocsp, now)
        {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
