//! The CRL file of a listener: reloads it, and gives each handshake the newest lists.
//!
//! **Invariant:** the lists are reloaded apart from the certificates. So a broken keystore delays
//! no revocation, and a broken CRL file delays no new certificate.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    pki_types::{CertificateDer, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};

use super::{
    Fault, Refused, SetupError, list,
    revocations::{Revocations, Trusted},
    signed::Certificate,
};
use crate::tls::{
    TlsError, TlsSettings,
    server::{ClientAuth, ServerTls},
};

/// rustls hashes a CA's whole list in each handshake, on a network thread.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// A CRL file with its last good content.
#[derive(Debug)]
pub struct CrlFile {
    path: PathBuf,
    settings: TlsSettings,
    now: Mutex<Arc<Revocations>>,
}

impl CrlFile {
    /// Reads the file and the truststore. The lists of `before`, the listener's previous file, stay
    /// in force where they are newer. Blocks.
    pub fn open(
        path: &Path,
        settings: &TlsSettings,
        before: Option<&Self>,
    ) -> Result<Arc<Self>, SetupError> {
        let before = before.map(Self::now);
        let now = read(path, read_trusted(settings)?, before.as_deref())?;
        Ok(Arc::new(Self {
            path: path.to_owned(),
            settings: settings.clone(),
            now: Mutex::new(Arc::new(now)),
        }))
    }

    /// The lists in force.
    pub fn now(&self) -> Arc<Revocations> {
        let now = self.now.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&now)
    }

    /// Why the lists in force would refuse the listener's own certificate, as a client's. Brokers
    /// usually have theirs from one CA. Blocks.
    pub fn refusal_of_own_certificate(&self) -> Option<Refused> {
        let keystore = self.settings.keystore.as_ref()?;
        let identity = keystore
            .identity(self.settings.key_password.as_ref())
            .ok()?;
        self.now().refusal(&identity.chain, UnixTime::now())
    }

    /// Whether the lists revoke the listener's own certificate, or one of its CAs. Blocks.
    pub fn is_own_certificate_revoked(&self) -> bool {
        let password = self.settings.key_password.as_ref();
        let keystore = self.settings.keystore.as_ref();
        let identity = keystore.and_then(|it| it.identity(password).ok());
        identity.is_some_and(|it| self.now().revoked(&it.chain).is_some())
    }

    /// The files after whose change [`reload`](Self::reload) is due. Blocks.
    pub fn files(&self) -> Vec<PathBuf> {
        self.settings.files().chain([self.path.clone()]).collect()
    }

    /// Reads the file and the truststore again. Also after an error, all that is usable and new is
    /// in force, beside the last good state of the rest. Blocks.
    pub fn reload(&self) -> Result<(), SetupError> {
        let old = self.now();
        let new_trusted = read_trusted(&self.settings);
        let trusted = Arc::clone(new_trusted.as_ref().unwrap_or(&old.trusted));
        let new = read(&self.path, Arc::clone(&trusted), Some(&*old)).inspect_err(|_| {
            if let Ok(kept) = Revocations::new(trusted, old.of_file.clone(), Some(&*old)) {
                self.store(kept);
            }
        })?;
        let outdated = new.outdated.clone();
        self.store(new);
        new_trusted?;
        match outdated {
            Some(ca) => Err(unusable(&self.path, Fault::Older(ca))),
            None => Ok(()),
        }
    }

    /// Like [`TlsSettings::server`], but each handshake checks the lists that are in force then.
    pub fn server(
        self: &Arc<Self>,
        settings: &TlsSettings,
        client_auth: ClientAuth,
    ) -> Result<ServerTls, TlsError> {
        settings.server_with(client_auth, &|chains| -> Arc<dyn ClientCertVerifier> {
            let file = Arc::clone(self);
            Arc::new(Verifier { chains, file })
        })
    }

    fn store(&self, new: Revocations) {
        *self.now.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(new);
    }
}

fn read_trusted(settings: &TlsSettings) -> Result<Arc<Trusted>, TlsError> {
    let truststore = settings.truststore.as_ref().ok_or(TlsError::NoTruststore)?;
    Trusted::new(truststore.trusted()?).map(Arc::new)
}

fn read(
    path: &Path,
    trusted: Arc<Trusted>,
    before: Option<&Revocations>,
) -> Result<Revocations, SetupError> {
    let bytes = odradek_text::read_bytes(path, FILE_BYTES_MAX).map_err(SetupError::Read)?;
    list::read_all(&bytes)
        .and_then(|lists| Revocations::new(trusted, lists, before))
        .map_err(|fault| unusable(path, fault))
}

fn unusable(path: &Path, fault: Fault) -> SetupError {
    let path = path.to_owned();
    SetupError::Crl { path, fault }
}

#[derive(Debug)]
struct Verifier {
    /// Checks all but revocation. It goes first, so that only names from a CA reach the log.
    chains: Arc<dyn ClientCertVerifier>,
    file: Arc<CrlFile>,
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.chains.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chains.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.chains.verify_client_cert(der, intermediates, now)?;
        let own = Certificate::read(der).map_err(|_| CertificateError::BadEncoding)?;
        // Only `Other` can carry the name of the certificate out of the handshake.
        let refuse = |reason| CertificateError::Other(OtherError(Arc::new(own.refused(reason))));
        self.file
            .now()
            .check(&own, der, intermediates, now)
            .map_err(refuse)?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
