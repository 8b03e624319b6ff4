//! Builds a listener's TLS configuration from its settings.

use std::{ops::RangeInclusive, str::FromStr, sync::Arc};

use rustls::{
    RootCertStore, ServerConfig,
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName},
    server::{
        NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier, danger::ClientCertVerifier,
    },
};
use x509_cert::{
    certificate::{CertificateInner, Raw},
    der::{Decode, oid::ObjectIdentifier},
    ext::pkix::ExtendedKeyUsage,
};

use super::{
    TlsError, TlsSettings,
    pins::{PinnedClients, Pins},
};
use crate::distinguished_name;

/// The extended key usage `serverAuth`.
const SERVER_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");

type Verifier = Arc<dyn ClientCertVerifier>;

/// `ssl.client.auth`: whether clients need a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientAuth {
    /// Clients are not asked for a certificate.
    #[default]
    None,
    /// A certificate is requested but optional. An invalid one is still refused.
    Requested,
    /// Clients need a valid certificate to connect.
    Required,
}

/// A listener's TLS configuration, from the time when its files were read.
#[derive(Debug, Clone)]
pub struct ServerTls {
    /// The configuration for each new connection.
    pub config: Arc<ServerConfig>,
    /// The last second at which the certificate chain is valid, in seconds since 1970.
    pub expires_at: u64,
}

impl FromStr for ClientAuth {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text {
            "none" => Ok(Self::None),
            "requested" => Ok(Self::Requested),
            "required" => Ok(Self::Required),
            _ => Err(()),
        }
    }
}

impl TlsSettings {
    /// Reads the files and prepares a listener.
    pub fn server(&self, client_auth: ClientAuth) -> Result<ServerTls, TlsError> {
        self.server_with(client_auth, &|verifier| verifier)
    }

    /// The time in which the certificate chain of the keystore is valid, in seconds since 1970.
    /// `None` if there is no keystore, or it cannot be read.
    pub fn validity(&self) -> Option<RangeInclusive<u64>> {
        let chain = self.identity().ok()??.chain;
        let own = CertificateInner::<Raw>::from_der(chain.first()?).ok()?;
        let from = own.tbs_certificate().validity().not_before;
        Some(from.to_unix_duration().as_secs()..=distinguished_name::expiry_of_chain(&chain).ok()?)
    }

    /// Whether the keystore's certificate is one for a server with this name or IP address.
    pub fn is_for_host(&self, host: &str) -> bool {
        let check = || {
            let chain = self.identity().ok()??.chain;
            let name = ServerName::try_from(host).ok()?;
            verify_server_name(&ParsedCertificate::try_from(chain.first()?).ok()?, &name).ok()?;
            let own = CertificateInner::<Raw>::from_der(chain.first()?).ok()?;
            let usage = own.tbs_certificate().get_extension::<ExtendedKeyUsage>();
            Some(usage.ok()?.is_none_or(|it| it.1.0.contains(&SERVER_AUTH)))
        };
        check() == Some(true)
    }

    /// The subject of the keystore's certificate. `None` if there is no keystore, or it cannot be
    /// read.
    pub fn subject(&self) -> Option<String> {
        distinguished_name::subject(self.identity().ok()??.chain.first()?).ok()
    }

    /// Like `server`. `extend` adds checks to the verifier of client certificates.
    pub(super) fn server_with(
        &self,
        client_auth: ClientAuth,
        extend: &dyn Fn(Verifier) -> Verifier,
    ) -> Result<ServerTls, TlsError> {
        let identity = self.identity()?.ok_or(TlsError::NoKeystore)?;
        let expires_at = distinguished_name::expiry_of_chain(&identity.chain)?;
        let provider = Arc::new(self.provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&self.versions)?;
        let builder = if client_auth == ClientAuth::None {
            builder.with_no_client_auth()
        } else {
            let truststore = self.truststore.as_ref().ok_or(TlsError::NoTruststore)?;
            let trusted = truststore.trusted()?;
            let pins = Pins::of(&trusted, |cas| {
                let roots = Arc::new(roots(cas).ok()?);
                let of_cas = WebPkiClientVerifier::builder_with_provider(roots, provider.clone());
                of_cas.build().ok()
            });
            let roots = Arc::new(roots(trusted)?);
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider);
            let verifier = if client_auth == ClientAuth::Requested {
                verifier.allow_unauthenticated()
            } else {
                verifier
            };
            let of_all = verifier.build().map_err(|_| TlsError::NoRoots)?;
            let verifier = match pins {
                Some(pins) => Arc::new(PinnedClients { of_all, pins }),
                None => of_all,
            };
            builder.with_client_cert_verifier(extend(verifier))
        };
        let mut config = builder.with_single_cert(identity.chain, identity.key)?;
        // A resumed session would let in a client whose certificate has expired or is revoked.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(ServerTls {
            config: Arc::new(config),
            expires_at,
        })
    }
}

/// The trusted root certificates. Certificates that cannot be parsed are skipped, as in Java.
pub(super) fn roots(trusted: Vec<CertificateDer<'static>>) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted);
    if roots.is_empty() {
        return Err(TlsError::NoRoots);
    }
    Ok(roots)
}
