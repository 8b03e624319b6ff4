//! The private CA of one cluster.
//!
//! Invariant: peers on both sides of a renewal of the CA accept each other. The old
//! CA signs the new one (a cross-certificate, RFC 5280 section 3.2), each new certificate
//! carries that signature, and the new bundle contains the old CA. So Secrets may reach
//! brokers and clients in any order.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use odradek_client::Secret;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, Error, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SerialNumber, date_time_ymd,
};
use serde::{Deserialize, Serialize};

use super::x509::Certificate;

/// How long a CA is valid: ten years.
pub const AUTHORITY_VALIDITY: Duration = Duration::from_hours(10 * 365 * 24);

/// The subject of [`Subject::Brokers`], as the brokers print it.
pub const BROKERS_SUBJECT: &str = "CN=broker,O=odradek";
/// The subject of [`Subject::Operator`], as the brokers print it.
pub const OPERATOR_SUBJECT: &str = "CN=operator,O=odradek";

/// Certificates are valid this long before they are issued, because clocks differ.
pub(super) const CLOCK_SKEW: Duration = Duration::from_hours(1);

/// How many earlier CAs stay trusted. Each one makes every handshake longer.
const PREDECESSORS_MAX: usize = 2;

/// A private key with its certificates, all in PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The private key, in PKCS#8.
    pub key: Secret,
    /// The certificate of the key, and then the cross-certificates of the CA.
    pub chain: String,
    /// The trusted CAs, the newest first.
    pub bundle: String,
}

impl Identity {
    /// Whether all parts can be read, and the key is that of the certificate.
    pub(super) fn is_intact(&self) -> bool {
        let both = KeyPair::from_pem(self.key.reveal())
            .ok()
            .zip(first(&self.chain));
        first(&self.bundle).is_some()
            && both.is_some_and(|(key, certificate)| {
                let public = &certificate
                    .fields()
                    .subject_public_key_info()
                    .subject_public_key;
                public.raw_bytes() == key.public_key_raw()
            })
    }
}

/// The holder of a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Subject {
    /// The brokers of a cluster, with their host names and IP addresses.
    Brokers(Vec<String>),
    /// The operator.
    Operator,
    /// A KafkaUser. Its subject has no organization, so no name makes it a broker.
    User(String),
}

/// A CA. Its methods fail if its key is corrupt, or a host name is not ASCII.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authority(pub Identity);

impl Authority {
    /// A new CA that nobody trusts yet.
    pub fn new(now: Timestamp) -> Result<Self, Error> {
        Self::with_key(&new_key()?, now)
    }

    /// Like [`Self::new`], with a given key.
    pub fn with_key(key: &KeyPair, now: Timestamp) -> Result<Self, Error> {
        let certificate = authority_parameters(key, now).self_signed(key)?.pem();
        Ok(Self(Identity {
            key: key.serialize_pem().into(),
            chain: certificate.clone(),
            bundle: certificate,
        }))
    }

    /// A new CA that is signed by this one.
    pub fn successor(&self, now: Timestamp) -> Result<Self, Error> {
        let Self(mut next) = Self::new(now)?;
        let key = KeyPair::from_pem(next.key.reveal())?;
        let cross = authority_parameters(&key, now).signed_by(&key, &self.issuer(now)?)?;
        next.chain.push_str(&cross.pem());
        let older = self.cross_certificates().take(PREDECESSORS_MAX - 1);
        next.chain.extend(older);
        let trusted = certificates(&self.0.bundle).take(PREDECESSORS_MAX);
        next.bundle.extend(trusted);
        Ok(Self(next))
    }

    /// A new key with a certificate that expires `validity` after `now`.
    pub fn issue(
        &self,
        subject: &Subject,
        now: Timestamp,
        validity: Duration,
    ) -> Result<Identity, Error> {
        let mut parameters = match subject {
            Subject::Brokers(hosts) => {
                let mut parameters = leaf_parameters(own_name("broker"), now, validity);
                parameters.subject_alt_names =
                    CertificateParams::new(&hosts[..])?.subject_alt_names;
                parameters.insert_extended_key_usage(ExtendedKeyUsagePurpose::ServerAuth);
                parameters
            }
            Subject::Operator => leaf_parameters(own_name("operator"), now, validity),
            Subject::User(user) => {
                let mut name = DistinguishedName::new();
                name.push(DnType::CommonName, user.as_str());
                leaf_parameters(name, now, validity)
            }
        };
        parameters.insert_extended_key_usage(ExtendedKeyUsagePurpose::ClientAuth);
        let key = new_key()?;
        let mut chain = parameters.signed_by(&key, &self.issuer(now)?)?.pem();
        chain.extend(self.cross_certificates());
        Ok(Identity {
            key: key.serialize_pem().into(),
            chain,
            bundle: self.0.bundle.clone(),
        })
    }

    /// Whether an operator has made it, and its own bundle trusts it.
    pub(super) fn is_intact(&self) -> bool {
        let trusted = authority_ids(&self.0.bundle);
        self.0.is_intact() && trusted.contains(&self.id())
    }

    /// Its name in messages.
    pub(crate) fn id(&self) -> String {
        authority_ids(&self.0.chain)
            .into_iter()
            .next()
            .unwrap_or_default()
    }

    pub(super) fn has_issued(&self, identity: &Identity) -> bool {
        let both = first(&identity.chain).zip(first(&self.0.chain));
        both.is_some_and(|(leaf, own)| leaf.is_issued_by(&own))
    }

    fn cross_certificates(&self) -> impl Iterator<Item = &str> {
        certificates(&self.0.chain).skip(1)
    }

    fn issuer(&self, now: Timestamp) -> Result<Issuer<'static, KeyPair>, Error> {
        let key = KeyPair::from_pem(self.0.key.reveal())?;
        Ok(Issuer::new(authority_parameters(&key, now), key))
    }
}

/// A key for ECDSA P-256. The default of rcgen, P-384, is much slower in ring, and each handshake
/// of a broker and each reconciliation would pay for that.
pub(super) fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

/// The ids of the cluster CAs in PEM text, in their order. Other certificates are left out.
pub(crate) fn authority_ids(pem: &str) -> Vec<String> {
    Certificate::read_all(pem)
        .into_iter()
        .flatten()
        .filter_map(|it| id_in_name(&it.subject()))
        .collect()
}

/// The id of the cluster CA with this distinguished name.
pub(super) fn id_in_name(name: &str) -> Option<String> {
    let id = name
        .strip_prefix("CN=authority ")?
        .strip_suffix(",O=odradek")?;
    Some(id.replace(|it: char| !it.is_ascii_hexdigit(), ""))
}

/// The id of the cluster CA with this key.
pub(super) fn authority_id(key: &KeyPair) -> String {
    fingerprint(key).replace(':', "")
}

fn fingerprint(key: &KeyPair) -> String {
    let identifier = CertificateParams::default().key_identifier(key);
    SerialNumber::from_slice(&identifier[..8]).to_string()
}

fn first(pem: &str) -> Option<Certificate> {
    Certificate::read_all(pem)?.into_iter().next()
}

/// The name of a CA follows from its key. So no two CAs have the same name, and
/// signing needs no parser for certificates.
pub(super) fn authority_parameters(key: &KeyPair, now: Timestamp) -> CertificateParams {
    let name = format!("authority {}", fingerprint(key));
    let mut parameters = parameters(own_name(&name), now, AUTHORITY_VALIDITY);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    parameters
}

/// The parameters of a certificate that signs no others.
pub(super) fn leaf_parameters(
    name: DistinguishedName,
    now: Timestamp,
    validity: Duration,
) -> CertificateParams {
    let mut parameters = parameters(name, now, validity);
    parameters.is_ca = IsCa::ExplicitNoCa;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters
}

pub(super) fn own_name(common_name: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::OrganizationName, "odradek");
    name.push(DnType::CommonName, common_name);
    name
}

fn parameters(name: DistinguishedName, now: Timestamp, validity: Duration) -> CertificateParams {
    let now = date_time_ymd(1970, 1, 1) + now.as_duration().unsigned_abs();
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = name;
    parameters.not_before = now - CLOCK_SKEW;
    parameters.not_after = now + validity;
    parameters.use_authority_key_identifier_extension = true;
    parameters
}

fn certificates(pem: &str) -> impl Iterator<Item = &str> {
    pem.split_inclusive("-----END CERTIFICATE-----\n")
}
