//! A CA that the user brings, in a Secret.
//!
//! Invariant: it signs only certificates for servers, which the listeners for clients present.
//! Other people get certificates from such a CA too, so brokers and the operator never
//! trust it. And a KafkaUser must not get a certificate that other systems of the company accept.

use std::{sync::Arc, time::Duration};

use k8s_openapi::jiff::Timestamp;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, Issuer, KeyIdMethod};
use rustls::{
    RootCertStore, SignatureScheme,
    client::verify_server_cert_signed_by_trust_anchor,
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, alg_id, pem::PemObject},
    server::ParsedCertificate,
    sign::SigningKey,
};
use serde_json::Value;
use x509_cert::der::{self, Any, Decode, Encode, Tag};

use super::{
    authority::{Identity, leaf_parameters, new_key, own_name},
    renewal::{BUNDLE, CHAIN, KEY},
    x509::{self, Certificate},
};
use crate::kubernetes::secret::entry;

/// A certificate counts as expired this long before its end, because the kubelet needs time to
/// update the files in the pods.
pub(super) const MARGIN: Duration = Duration::from_mins(5);

/// The longest chain. It also ends the search among certificates that sign each other.
const CHAIN_MAX: usize = 7;

/// Why the content of a Secret cannot issue certificates. Each message names the remedy.
#[derive(Debug, thiserror::Error)]
pub enum UnusableAuthority {
    /// An entry has no certificate, or a corrupt one.
    #[error("{0} is missing or corrupt: it must hold certificates in PEM")]
    Unreadable(&'static str),
    /// There is no key, or it has a password.
    #[error(
        "tls.key is missing, corrupt or encrypted: it must hold a private key in PEM, without a \
         password"
    )]
    NoKey,
    /// The key has another algorithm or size.
    #[error(
        "the key in tls.key is not supported: use RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519"
    )]
    UnsupportedKey,
    /// The key is that of another certificate.
    #[error(
        "tls.key is not the key of \"{0}\", the first certificate in tls.crt: put the certificate \
         of this key first"
    )]
    Mismatch(String),
    /// The certificate is that of a server or a client.
    #[error(
        "\"{0}\" may not sign certificates: use a certificate with CA:TRUE and the key usage \
         keyCertSign. For a server's certificate, use certificateSecret of a listener"
    )]
    NoAuthority(String),
    /// The chain does not end with a root.
    #[error(
        "the issuer of \"{0}\" is missing: add the chain up to the root to tls.crt or ca.crt, \
         because clients with OpenSSL trust only roots"
    )]
    NoRoot(String),
    /// A certificate of the chain has expired, or does so in a few minutes.
    #[error("the validity of \"{0}\" ends at {1}: put a renewed certificate into the Secret")]
    Expired(String, Timestamp),
    /// A certificate of the chain is not valid yet.
    #[error("the validity of \"{0}\" begins only at {1}: wait, or use another certificate")]
    Early(String, Timestamp),
    /// The CA's certificates would not be accepted.
    #[error(
        "clients would refuse its certificate for the brokers ({0}): the chain must have valid \
         signatures without SHA-1, and must allow server certificates with the listeners' hosts"
    )]
    Refused(#[from] rustls::Error),
    /// The certificate cannot be made.
    #[error("no certificate can be made ({0}): check the hosts of the listeners")]
    Parameters(#[from] rcgen::Error),
    /// A part of the CA's certificate cannot be copied.
    #[error("its certificate cannot be encoded ({0}): use another certificate")]
    Encoding(#[from] der::Error),
}

/// A usable CA.
#[derive(Debug)]
pub struct OwnAuthority {
    key: Arc<dyn SigningKey>,
    /// The certificate of the key first, and the root last. Both may be the same one.
    path: Vec<Certificate>,
}

impl OwnAuthority {
    /// Reads `tls.key`, `tls.crt` and, if it exists, `ca.crt`.
    pub fn read(secret: &Value, now: Timestamp) -> Result<Self, UnusableAuthority> {
        let read = |name| {
            let text = entry(secret, name).unwrap_or_default();
            Certificate::read_all(&text).ok_or(UnusableAuthority::Unreadable(name))
        };
        let mut known = read(CHAIN)?;
        if entry(secret, BUNDLE).is_some() {
            known.extend(read(BUNDLE)?);
        }
        let key = entry(secret, KEY).unwrap_or_default();
        let key = PrivateKeyDer::from_pem_slice(x509::without_mark(&key).as_bytes());
        let key = key.map_err(|_| UnusableAuthority::NoKey)?;
        let key = cryptography().key_provider.load_private_key(key);
        let key = key.map_err(|_| UnusableAuthority::UnsupportedKey)?;
        let first = known.remove(0);
        let public = first.fields().subject_public_key_info().to_der()?;
        if key.public_key().is_none_or(|it| it.as_ref() != public) {
            return Err(UnusableAuthority::Mismatch(first.subject()));
        }
        if !first.is_authority() {
            return Err(UnusableAuthority::NoAuthority(first.subject()));
        }
        let path = path_to_root(first, &known)?;
        for it in &path {
            if it.expires_at() <= now + MARGIN {
                return Err(UnusableAuthority::Expired(it.subject(), it.expires_at()));
            }
            if now < it.begins_at() {
                return Err(UnusableAuthority::Early(it.subject(), it.begins_at()));
            }
        }
        Ok(Self { key, path })
    }

    /// The time at which the first certificate of its chain expires.
    pub fn expires_at(&self) -> Timestamp {
        let ends = self.path.iter().map(Certificate::expires_at);
        ends.min().expect("a path is never empty")
    }

    /// A new key with a certificate for these hosts. It expires `validity` after `now`, or with the
    /// CA. The bundle of the result is the root.
    pub fn issue(
        &self,
        hosts: &[String],
        now: Timestamp,
        validity: Duration,
    ) -> Result<Identity, UnusableAuthority> {
        let (root, intermediates) = self.path.split_last().expect("a path is never empty");
        let signer = intermediates.first().unwrap_or(root);
        let validity = validity.min(self.expires_at().duration_since(now).unsigned_abs());
        let mut parameters = leaf_parameters(own_name("listeners"), now, validity);
        parameters.subject_alt_names = CertificateParams::new(hosts)?.subject_alt_names;
        parameters.insert_extended_key_usage(ExtendedKeyUsagePurpose::ServerAuth);
        let mut issuer = CertificateParams::default();
        match signer.key_identifier() {
            Some(id) => issuer.key_identifier_method = KeyIdMethod::PreSpecified(id),
            None => parameters.use_authority_key_identifier_extension = false,
        }
        let key = new_key()?;
        let draft = parameters.signed_by(&key, &Issuer::new(issuer, &key))?;
        let leaf = self.sign(draft.der(), signer)?;
        verify(&leaf, intermediates, root, now)?;
        let mut chain = x509::encode(&leaf);
        chain.extend(intermediates.iter().map(Certificate::pem));
        Ok(Identity {
            key: key.serialize_pem().into(),
            chain,
            bundle: root.pem(),
        })
    }

    /// Replaces the issuer and the signature of a certificate. The issuer must be an exact copy of
    /// the CA's subject, and rcgen cannot write a name such as `DC=corp,DC=example`.
    fn sign(
        &self,
        draft: &[u8],
        authority: &Certificate,
    ) -> Result<CertificateDer<'static>, UnusableAuthority> {
        let algorithms = [
            (SignatureScheme::RSA_PKCS1_SHA256, alg_id::RSA_PKCS1_SHA256),
            (SignatureScheme::ECDSA_NISTP256_SHA256, alg_id::ECDSA_SHA256),
            (SignatureScheme::ECDSA_NISTP384_SHA384, alg_id::ECDSA_SHA384),
            (SignatureScheme::ED25519, alg_id::ED25519),
        ];
        let mut algorithms = algorithms.into_iter();
        let (signer, algorithm) = algorithms
            .find_map(|(scheme, id)| Some((self.key.choose_scheme(&[scheme])?, id)))
            .ok_or(UnusableAuthority::UnsupportedKey)?;
        let algorithm = Any::new(Tag::Sequence, algorithm.as_ref())?;
        // RFC 5280 section 4.1: the fields begin with version, serial number, algorithm and issuer.
        let parts = Vec::<Any>::from_der(draft)?;
        let mut fields = Vec::<Any>::from_der(&parts[0].to_der()?)?;
        fields[2] = algorithm.clone();
        fields[3] = Any::from_der(&authority.fields().subject().to_der()?)?;
        let signed = fields.to_der()?;
        // A bit string begins with its number of unused bits.
        let signature = Any::new(Tag::BitString, [vec![0], signer.sign(&signed)?].concat())?;
        let parts = vec![Any::from_der(&signed)?, algorithm, signature];
        Ok(parts.to_der()?.into())
    }
}

/// `first` and its issuers among the `known` certificates.
fn path_to_root(
    first: Certificate,
    known: &[Certificate],
) -> Result<Vec<Certificate>, UnusableAuthority> {
    let mut path = Vec::new();
    let mut last = first;
    while !last.is_root() {
        let issuers = known.iter().filter(|it| last.is_issued_by(it));
        let issuer = issuers.max_by_key(|it| (it.is_root(), it.expires_at()));
        let issuer = issuer.filter(|_| path.len() < CHAIN_MAX);
        let issuer = issuer.ok_or_else(|| UnusableAuthority::NoRoot(last.subject()))?;
        path.push(std::mem::replace(&mut last, issuer.clone()));
    }
    path.push(last);
    Ok(path)
}

/// Checks a certificate as a client does: signatures, path lengths, key usages, name constraints.
fn verify(
    leaf: &CertificateDer<'_>,
    intermediates: &[Certificate],
    root: &Certificate,
    now: Timestamp,
) -> Result<(), rustls::Error> {
    let mut roots = RootCertStore::empty();
    roots.add(root.der.clone())?;
    let intermediates: Vec<_> = intermediates.iter().map(|it| it.der.clone()).collect();
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(leaf)?,
        &roots,
        &intermediates,
        UnixTime::since_unix_epoch(now.as_duration().unsigned_abs()),
        cryptography().signature_verification_algorithms.all,
    )
}

#[expect(
    deprecated,
    reason = "it concerns key exchanges, and this file only signs"
)]
fn cryptography() -> CryptoProvider {
    ring::default_provider()
}
