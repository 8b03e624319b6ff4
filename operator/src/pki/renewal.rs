//! Keeps certificates in Secrets, and replaces them when they are due.
//!
//! An annotation of the Secret says when and for whom its certificate was issued. A certificate
//! without this annotation is replaced.

use std::time::Duration;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use rcgen::Error;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{
    authority::{AUTHORITY_VALIDITY, Authority, Identity, Subject},
    x509::{only_certificates, without_mark},
};
use crate::{crd::security::Certificates, kubernetes::secret};

/// The entry of Secrets and ConfigMaps with the trusted CAs.
pub const BUNDLE: &str = "ca.crt";
pub(crate) const CHAIN: &str = "tls.crt";
pub(crate) const KEY: &str = "tls.key";

/// The default of `certificates.trustPeriod`.
const TRUST_PERIOD: Duration = Duration::from_hours(24);

/// The annotation with the [`Record`].
const ISSUED: &str = "kafka.odradek.io/issued";

/// The rules of one cluster for its certificates, at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Renewal {
    pub(super) now: Timestamp,
    pub(super) validity: Duration,
    pub(super) renew_after: Duration,
    pub(super) trust_period: Duration,
    renew_authority_at: Option<Timestamp>,
}

/// A certificate that is not due yet.
#[derive(Debug, Clone)]
pub struct Issued {
    /// The key and its certificates.
    pub identity: Identity,
    record: Record,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Record {
    at: Timestamp,
    until: Timestamp,
    /// `None` for a CA.
    to: Option<Subject>,
}

impl Renewal {
    /// The rules of a specification that the API server has accepted.
    pub fn new(spec: &Certificates, now: Timestamp) -> Self {
        let duration = |text: &str| text.parse().ok().map(SignedDuration::unsigned_abs);
        let validity = duration(&spec.validity).unwrap_or(AUTHORITY_VALIDITY / 10);
        let renew_after = spec.renew_after.as_deref().and_then(duration);
        let renew_authority_at = spec.renew_authority_at.as_deref();
        let trust_period = spec.trust_period.as_deref().and_then(duration);
        Self {
            now,
            trust_period: trust_period.unwrap_or(TRUST_PERIOD),
            validity,
            renew_after: renew_after.unwrap_or(validity / 2),
            renew_authority_at: renew_authority_at.and_then(|time| time.parse().ok()),
        }
    }

    /// The moment of these rules.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// The CA in a Secret, its successor if it is due, or a new one if there is no Secret.
    /// A corrupt Secret is an error, because clients would not trust a new CA.
    pub fn authority(&self, secret: Option<&Value>) -> Result<Issued, Error> {
        let old = secret.map(|it| stored_authority(it).ok_or(Error::CouldNotParseKeyPair));
        let Authority(identity) = match (old.transpose()?, self.not_due(secret)) {
            (None, _) => Authority::new(self.now)?,
            (Some(_), Some(kept)) => return Ok(kept),
            (Some(old), None) => old.successor(self.now)?,
        };
        Ok(self.issued(identity, None, AUTHORITY_VALIDITY))
    }

    /// The certificate in a Secret. Issues a new one if the stored one is missing or due, or has
    /// another CA, subject or validity.
    pub fn certificate(
        &self,
        secret: Option<&Value>,
        authority: &Authority,
        subject: Subject,
    ) -> Result<Issued, Error> {
        let fits = |Issued { identity, record }: &Issued| {
            identity.bundle == authority.0.bundle
                && authority.has_issued(identity)
                && record.to.as_ref() == Some(&subject)
                && record.until.duration_since(record.at).unsigned_abs() == self.validity
        };
        if let Some(kept) = self.not_due(secret).filter(fits) {
            return Ok(kept);
        }
        let identity = authority.issue(&subject, self.now, self.validity)?;
        Ok(self.issued(identity, Some(subject), self.validity))
    }

    /// The time until a certificate or a CA is replaced; zero if it is due.
    pub fn due_in(&self, issued: &Issued) -> Duration {
        let Record { at, to, .. } = &issued.record;
        let since_issue = |time: Timestamp| Duration::try_from(time.duration_since(*at)).ok();
        let due_age = if to.is_some() {
            self.renew_after
        } else {
            let requested = self.renew_authority_at.filter(|time| at < time);
            let requested = requested.and_then(since_issue).unwrap_or(Duration::MAX);
            requested.min(AUTHORITY_VALIDITY / 2)
        };
        due_age.saturating_sub(since_issue(self.now).unwrap_or_default())
    }

    fn not_due(&self, secret: Option<&Value>) -> Option<Issued> {
        let (identity, record) = stored(secret?)?;
        let issued = Issued { identity, record };
        (!self.due_in(&issued).is_zero()).then_some(issued)
    }

    fn issued(&self, identity: Identity, to: Option<Subject>, validity: Duration) -> Issued {
        let at = self.now;
        let until = self.now + validity;
        let record = Record { at, until, to };
        Issued { identity, record }
    }
}

impl Issued {
    /// The end of the certificate's validity.
    pub fn expires_at(&self) -> Timestamp {
        self.record.until
    }

    /// The entries and the annotation of a Secret with this certificate.
    pub fn document(&self) -> Value {
        document(&self.identity, &self.record)
    }
}

/// The entries of a Secret with a certificate, and the annotation with its record.
pub(super) fn document(identity: &Identity, record: &impl Serialize) -> Value {
    json!({
        "metadata": { "annotations": { ISSUED: json!(record).to_string() } },
        "data": {
            KEY: secret::encode(identity.key.reveal()),
            CHAIN: secret::encode(&identity.chain),
            BUNDLE: secret::encode(&identity.bundle),
        },
    })
}

/// Reads what [`document`] has written.
pub(super) fn stored<R: DeserializeOwned>(secret: &Value) -> Option<(Identity, R)> {
    let record = secret["metadata"]["annotations"][ISSUED].as_str()?;
    Some((identity(secret)?, serde_json::from_str(record).ok()?))
}

/// Whether a Secret has a key and a certificate.
pub fn has_certificate(secret: &Value) -> bool {
    secret::entry(secret, KEY).is_some() && secret::entry(secret, CHAIN).is_some()
}

/// The cluster CA in a Secret, unless it is corrupt.
pub(crate) fn stored_authority(secret: &Value) -> Option<Authority> {
    identity(secret).map(Authority).filter(Authority::is_intact)
}

/// The key and the certificates in a Secret, unless they are corrupt.
pub(crate) fn identity(secret: &Value) -> Option<Identity> {
    let certificates = |entry| only_certificates(&secret::entry(secret, entry)?);
    let identity = Identity {
        key: without_mark(&secret::entry(secret, KEY)?).into(),
        chain: certificates(CHAIN)?,
        bundle: certificates(BUNDLE)?,
    };
    identity.is_intact().then_some(identity)
}
