//! Chooses the certificate that listeners present in a cluster with an own CA.
//!
//! Invariant: a root is in the clients' `ca.crt` for the whole trust period before listeners
//! present a certificate of it, and stays there after they have stopped. Whenever the own CA
//! cannot or may not issue, and its last certificate ends, the cluster's private CA issues.
//! That one is always in `ca.crt`.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    authority::{Authority, Identity, Subject},
    own_authority::{MARGIN, OwnAuthority, UnusableAuthority},
    renewal::{self, Renewal},
};

/// The shortest time for which a replaced root stays trusted.
const FAREWELL_MIN: Duration = Duration::from_mins(10);

/// The certificate of the listeners, with the roots that come and go.
#[derive(Debug, Clone)]
pub(crate) struct Presented {
    identity: Identity,
    record: Record,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    at: Timestamp,
    until: Timestamp,
    /// The specified validity. `until` is earlier if the CA expires first.
    validity_seconds: u64,
    hosts: Vec<String>,
    /// Whether an own CA has issued the certificate, and not the private one.
    is_own: bool,
    /// The root that waits for the end of its trust period.
    next: Option<Root>,
    /// The root that was replaced.
    previous: Option<Root>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Root {
    pem: String,
    since: Timestamp,
}

/// The input of one decision.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rotation<'a> {
    pub(crate) renewal: Renewal,
    pub(crate) private: &'a Authority,
    /// The hosts that the certificate must name.
    pub(crate) hosts: &'a [String],
    /// Whether a root may begin or continue its trust period.
    pub(crate) admits_root: bool,
}

impl Rotation<'_> {
    /// A new certificate of the own CA. It may not be presented yet.
    pub(crate) fn candidate(&self, own: &OwnAuthority) -> Result<Presented, UnusableAuthority> {
        let identity = own.issue(self.hosts, self.renewal.now, self.renewal.validity)?;
        let mut candidate = self.issued(identity, true);
        candidate.record.until = candidate.record.until.min(own.expires_at());
        Ok(candidate)
    }

    /// The certificate to present now. `is_trusted` says that no client needs time for the root of
    /// the candidate.
    pub(crate) fn choose(
        &self,
        stored: Option<&Presented>,
        candidate: Option<Presented>,
        is_trusted: bool,
    ) -> Result<Presented, rcgen::Error> {
        let now = self.renewal.now;
        let mut next = stored.and_then(|it| it.record.next.clone());
        let mut previous = stored.and_then(|it| it.record.previous.clone());
        let mut allowed = None;
        if let Some(candidate) = candidate {
            let pem = candidate.identity.bundle.clone();
            let is_known = stored.and_then(Presented::root) == Some(&pem)
                || previous.as_ref().is_some_and(|it| it.pem == pem);
            let waiting = next.filter(|it| it.pem == pem);
            let waiting = waiting.unwrap_or(Root { pem, since: now });
            let has_waited = self.admits_root && self.trusted_at(&waiting) <= now;
            (allowed, next) = if is_trusted || is_known || has_waited {
                (Some(candidate), None)
            } else {
                (None, Some(waiting))
            };
        }
        let mut chosen = match (stored, allowed) {
            (Some(stored), Some(candidate)) if self.fits(stored, &candidate) => stored.clone(),
            (_, Some(candidate)) => candidate,
            (Some(stored), None) if stored.record.is_own && now < stored.end() => stored.clone(),
            (_, None) => self.of_private_authority(stored)?,
        };
        let replaced = stored.and_then(Presented::root);
        if let Some(pem) = replaced.filter(|it| Some(*it) != chosen.root()).cloned() {
            previous = Some(Root { pem, since: now });
        }
        chosen.record.previous = previous.filter(|it| match chosen.root() {
            Some(root) => *root != it.pem && now < self.forgotten_at(it),
            None => true,
        });
        chosen.record.next = next.filter(|_| self.admits_root);
        Ok(chosen)
    }

    /// The time at which the root that waits becomes the issuer.
    pub(crate) fn switch_at(&self, presented: &Presented) -> Option<Timestamp> {
        Some(self.trusted_at(presented.record.next.as_ref()?))
    }

    /// The time until the choice may be another one.
    pub(crate) fn due_in(&self, presented: &Presented) -> Duration {
        let record = &presented.record;
        let times = [
            Some(record.at + self.renewal.renew_after),
            Some(presented.end()),
            self.switch_at(presented),
            record.previous.as_ref().map(|it| self.forgotten_at(it)),
        ];
        let now = self.renewal.now;
        let next = times.into_iter().flatten().filter(|it| now < *it).min();
        next.map_or(MARGIN, |it| it.duration_since(now).unsigned_abs())
    }

    fn of_private_authority(&self, stored: Option<&Presented>) -> Result<Presented, rcgen::Error> {
        let subject = Subject::Brokers(self.hosts.to_vec());
        let renewal = self.renewal;
        let identity = self
            .private
            .issue(&subject, renewal.now, renewal.validity)?;
        let new = self.issued(identity, false);
        let kept = stored.filter(|stored| self.fits(stored, &new));
        Ok(kept.cloned().unwrap_or(new))
    }

    /// Whether a stored certificate is as good as a new one.
    fn fits(&self, stored: &Presented, new: &Presented) -> bool {
        let old = &stored.record;
        let now = self.renewal.now;
        stored.issuers() == new.issuers()
            && old.hosts == new.record.hosts
            && old.validity_seconds == new.record.validity_seconds
            && now < old.at + self.renewal.renew_after
            && now < stored.end()
    }

    fn issued(&self, identity: Identity, is_own: bool) -> Presented {
        let Renewal { now, validity, .. } = self.renewal;
        let record = Record {
            at: now,
            until: now + validity,
            validity_seconds: validity.as_secs(),
            hosts: self.hosts.to_vec(),
            is_own,
            next: None,
            previous: None,
        };
        Presented { identity, record }
    }

    fn trusted_at(&self, next: &Root) -> Timestamp {
        next.since + self.renewal.trust_period
    }

    fn forgotten_at(&self, previous: &Root) -> Timestamp {
        previous.since + self.renewal.trust_period.max(FAREWELL_MIN)
    }
}

impl Presented {
    /// The content of a Secret, unless it is corrupt.
    pub(crate) fn read(secret: &Value) -> Option<Self> {
        let (identity, record) = renewal::stored(secret)?;
        Some(Self { identity, record })
    }

    /// The entries and the annotation of its Secret.
    pub(crate) fn document(&self) -> Value {
        renewal::document(&self.identity, &self.record)
    }

    /// The root of the certificate, if an own CA has issued it.
    pub(crate) fn root(&self) -> Option<&String> {
        self.record.is_own.then_some(&self.identity.bundle)
    }

    /// The roots that clients must trust beside the private CA.
    pub(crate) fn roots(&self) -> impl Iterator<Item = &String> {
        let others = self.record.next.iter().chain(&self.record.previous);
        self.root().into_iter().chain(others.map(|it| &it.pem))
    }

    pub(crate) fn hosts(&self) -> &[String] {
        &self.record.hosts
    }

    pub(crate) fn expires_at(&self) -> Timestamp {
        self.record.until
    }

    fn end(&self) -> Timestamp {
        self.record.until - MARGIN
    }

    /// All certificates but its own.
    fn issuers(&self) -> (Option<&str>, &str) {
        let parts = self.identity.chain.split_once("-----END CERTIFICATE-----");
        (parts.map(|(_, rest)| rest), &self.identity.bundle)
    }
}
