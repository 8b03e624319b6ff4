//! Plans the Secret with the listeners' certificate from `certificates.authoritySecret`. No I/O.
//!
//! Invariant: the user's Secret is only read, and no pod mounts it. A mistake in it changes neither
//! the certificate that the listeners present nor the traffic between brokers.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;

use super::{
    certificates::{cannot_issue, write},
    findings::Findings,
    input::TlsInput,
};
use crate::{
    cluster::{
        model::obstacle::Obstacle,
        resources::{plan::belongs_elsewhere, write::Write},
    },
    crd::{conditions::TIME, security::Listener, warnings::Warning},
    kubernetes::manifest::Kind,
    pki::{
        authority::Authority,
        own_authority::OwnAuthority,
        renewal::BUNDLE,
        rotation::{Presented, Rotation},
    },
};

/// How long before the expiry of an own CA the status warns: 30 days.
const NOTICE: Duration = Duration::from_hours(30 * 24);

/// The certificate of the listeners.
#[derive(Debug)]
pub(super) struct ListenersCertificate {
    pub(super) presented: Presented,
    pub(super) write: Option<Write>,
    /// The end of the trust period of a new CA.
    pub(super) switch_at: Option<Timestamp>,
}

/// Keeps or replaces the certificate. `None` if no listener presents it.
pub(super) fn plan(
    input: &TlsInput<'_>,
    private: &Authority,
    findings: &mut Findings,
) -> Option<ListenersCertificate> {
    let name = input.names.listeners_certificate();
    let hosts = input.hosts(&name);
    let specified = &input.spec.certificates.authority_secret;
    let rotation = Rotation {
        renewal: input.renewal,
        private,
        hosts: &hosts,
        // The Secrets of a paused cluster's users do not get the root.
        admits_root: specified.is_some() && !input.spec.paused,
    };
    let candidate = specified.as_ref().and_then(|secret| {
        candidate(input, &rotation, secret, findings).unwrap_or_else(|cause| {
            let message = format!("the Secret {secret} of certificates.authoritySecret: {cause}");
            findings.holds_brokers |= !input.is_mounted(&name);
            findings.report(Obstacle::permanent("InvalidAuthority", message));
            None
        })
    });
    if hosts.is_empty() || specified.as_ref() == Some(&name) {
        return None;
    }
    let existing = input.object(Kind::Secret, &name);
    if let Some(obstacle) = existing.and_then(|it| belongs_elsewhere(input.origin, it)) {
        findings.block(obstacle);
        return None;
    }
    let (stored, is_trusted) = recall(input, &name, candidate.as_ref());
    let presented = rotation.choose(stored.as_ref(), candidate, is_trusted);
    let presented = presented.map_err(|error| findings.block(cannot_issue(input.names, &error)));
    let presented = presented.ok()?;
    findings.schedule(rotation.due_in(&presented));
    let missing = hosts.iter().find(|it| !presented.hosts().contains(it));
    if let Some(host) = missing.filter(|_| specified.is_some()) {
        let message = format!(
            "the listeners' certificate lacks the host {host} until the new CA issues: \
             wait for status.authoritySwitchAt, or shorten certificates.trustPeriod"
        );
        findings.wait("WaitingForTrust", message);
    }
    Some(ListenersCertificate {
        write: write(input, Kind::Secret, &name, presented.document()),
        switch_at: rotation.switch_at(&presented),
        presented,
    })
}

/// A new certificate of the specified CA, if a listener needs one. The error is the cause
/// with its remedy.
fn candidate(
    input: &TlsInput<'_>,
    rotation: &Rotation<'_>,
    secret: &str,
    findings: &mut Findings,
) -> Result<Option<Presented>, String> {
    let names = input.names;
    let reserved = [
        names.authority(),
        names.brokers(),
        names.certificate(),
        names.listeners_certificate(),
    ];
    if reserved.iter().any(|it| it == secret) {
        return Err("the operator needs this name itself: give your Secret another one".to_owned());
    }
    let Some(object) = input.object(Kind::Secret, secret) else {
        return Err("it does not exist: create it with tls.crt and tls.key".to_owned());
    };
    let now = input.renewal.now();
    let own = OwnAuthority::read(object, now).map_err(|error| error.to_string())?;
    if own.expires_at() <= now + NOTICE {
        let message = format!(
            "the CA in the Secret {secret} expires at {}: replace it at least one \
             certificates.trustPeriod earlier",
            own.expires_at().strftime(TIME)
        );
        findings
            .warnings
            .push(Warning::new("AuthorityExpires", message));
    }
    let candidate = (!rotation.hosts.is_empty()).then(|| rotation.candidate(&own));
    candidate.transpose().map_err(|error| error.to_string())
}

/// The stored certificate, and whether clients need no time to trust the root of the candidate.
fn recall(
    input: &TlsInput<'_>,
    name: &str,
    candidate: Option<&Presented>,
) -> (Option<Presented>, bool) {
    let public = input.object(Kind::ConfigMap, &input.names.authority());
    let published = public.and_then(|it| it["data"][BUNDLE].as_str());
    let is_published = |it: &Presented| {
        it.roots()
            .all(|root| published.is_some_and(|it| it.contains(root)))
    };
    let is_mounted = input.is_mounted(name);
    let stored = input.object(Kind::Secret, name).and_then(Presented::read);
    // The Secret stays when the field is removed, but its roots leave the clients' files.
    let stored = stored.filter(|it| is_mounted || is_published(it));
    let mut listeners = input.running_listeners();
    let has_clients = is_mounted || listeners.any(Listener::is_issued_here);
    let was_deleted = is_mounted && stored.is_none() && candidate.is_some_and(is_published);
    (stored, !has_clients || was_deleted)
}
