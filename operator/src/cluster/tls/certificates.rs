//! Plans the objects with a cluster's private CA and its brokers' certificate. No I/O.
//!
//! All brokers share one certificate, because the pods of a StatefulSet mount the same Secrets. The
//! key of the CA is in another Secret, which no pod mounts.

use std::{collections::BTreeSet, time::Duration};

use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::{findings::Findings, input::TlsInput, revocation, trusted};
use crate::{
    cluster::{
        model::{names::Names, obstacle::Obstacle},
        observe::objects::annotation,
        resources::{build::retained, plan::belongs_elsewhere, write::Write},
    },
    crd::{security::ListenerType, warnings::Warning},
    kubernetes::{
        difference::differs,
        manifest::{Kind, Manifest},
        secret::encode,
    },
    pki::{
        authority::{Authority, Identity, Subject},
        crl::CRL,
        renewal::{BUNDLE, Issued, identity, stored_authority},
        x509::Certificate,
    },
};

/// The certificates that every cluster has.
#[derive(Debug)]
pub(super) struct PrivateCertificates {
    pub(super) authority: Authority,
    pub(super) of_authority: Issued,
    of_brokers: Issued,
    revocation: revocation::Entries,
}

impl PrivateCertificates {
    /// Keeps the certificates that are not due, and replaces the others.
    pub(super) fn renew(input: &TlsInput<'_>, findings: &mut Findings) -> Result<Self, Obstacle> {
        let objects = input.names.certificate_objects();
        let existing = objects.map(|(kind, name)| input.object(kind, &name));
        let mut found = existing.into_iter().flatten();
        if let Some(obstacle) = found.find_map(|it| belongs_elsewhere(input.origin, it)) {
            return Err(obstacle);
        }
        let [authority_secret, _, brokers_secret] = existing;
        let renewal = input.renewal;
        let failed = |error| cannot_issue(input.names, &error);
        let is_corrupt = authority_secret.is_some_and(|it| stored_authority(it).is_none());
        let last = input.remembered.and_then(|it| it.stored_authority.as_ref());
        let repaired = last.filter(|_| is_corrupt).map(Issued::document);
        if repaired.is_some() {
            let note = format!(
                "the Secret {} had no valid cluster CA, so the operator has reverted it. Your own \
                 CA belongs in certificates.authoritySecret",
                input.names.authority()
            );
            findings.events.push(Warning::new("SecretRepaired", note));
        }
        let of_authority = renewal
            .authority(repaired.as_ref().or(authority_secret))
            .map_err(failed)?;
        let authority = Authority(of_authority.identity.clone());
        let subject = Subject::Brokers(hosts(input));
        let of_brokers = renewal.certificate(brokers_secret, &authority, subject);
        Ok(Self {
            of_brokers: of_brokers.map_err(failed)?,
            revocation: revocation::plan(input, &authority, findings).map_err(failed)?,
            authority,
            of_authority,
        })
    }

    /// The writes that store them. The CA comes before the certificate that it has signed.
    /// The ConfigMap gets the `bundle` that clients trust, and these `notes` as annotations.
    pub(super) fn writes(
        &self,
        input: &TlsInput<'_>,
        bundle: &str,
        notes: [(&str, &str); 3],
    ) -> Vec<Write> {
        let mut public = json!({ "data": { BUNDLE: bundle } });
        for (key, note) in notes {
            if !note.is_empty() || !noted(input, key).is_empty() {
                public["metadata"]["annotations"][key] = note.into();
            }
        }
        let mut of_brokers = self.of_brokers.document();
        for (entry, pem) in trusted::client_bundles(input, &self.of_brokers.identity.bundle) {
            of_brokers["data"][entry] = encode(&pem);
        }
        for (entry, pem) in &self.revocation.of_brokers {
            of_brokers["data"][entry] = encode(pem);
        }
        let mut of_authority = self.of_authority.document();
        for (entry, text) in &self.revocation.of_authority {
            of_authority["data"][*entry] = encode(text.reveal());
        }
        let documents = [of_authority, public, of_brokers];
        let objects = input.names.certificate_objects().into_iter().zip(documents);
        let writes = objects.filter_map(|((kind, name), it)| write(input, kind, &name, it));
        writes.collect()
    }

    /// Whether the brokers' certificate names a node that the mounted one lacks.
    pub(super) fn has_new_node(&self, input: &TlsInput<'_>) -> bool {
        let leaf = |it: &Identity| Certificate::read_all(&it.chain)?.into_iter().next();
        let mut nodes = input.transition.allocated.nodes().peekable();
        let old = nodes.peek().and_then(|_| leaf(&mounted(input)?));
        let both = old.and_then(|old| Some((old, leaf(&self.of_brokers.identity)?)));
        both.is_some_and(|(old, new)| nodes.any(|it| new.names(it) && !old.names(it)))
    }

    /// The end of the validity of the brokers' certificate.
    pub(super) fn expires_at(&self) -> Timestamp {
        self.of_brokers.expires_at()
    }

    /// The time until the next renewal.
    pub(super) fn due_in(&self, input: &TlsInput<'_>) -> Duration {
        let of_authority = input.renewal.due_in(&self.of_authority);
        of_authority.min(input.renewal.due_in(&self.of_brokers))
    }
}

/// An annotation of the CA's ConfigMap, or empty text.
pub(super) fn noted<'a>(input: &TlsInput<'a>, key: &str) -> &'a str {
    let public = input.object(Kind::ConfigMap, &input.names.authority());
    public
        .and_then(|it| annotation(it, key))
        .unwrap_or_default()
}

/// The write of an object, unless it is up to date.
pub(super) fn write(input: &TlsInput<'_>, kind: Kind, name: &str, body: Value) -> Option<Write> {
    let manifest = Manifest::new(kind, name, input.origin, body);
    let manifest = retained(manifest, input.origin);
    let existing = input.object(kind, name);
    let is_needed = existing.is_none_or(|existing| differs(&manifest.document, existing));
    is_needed.then_some(Write::Apply(manifest))
}

/// The `ca.crt` that clients have.
pub(super) fn published<'a>(input: &TlsInput<'a>) -> Option<&'a str> {
    input.object(Kind::ConfigMap, &input.names.authority())?["data"][BUNDLE].as_str()
}

/// The certificate that the brokers have.
pub(super) fn mounted(input: &TlsInput<'_>) -> Option<Identity> {
    identity(input.object(Kind::Secret, &input.names.certificate())?)
}

/// Whether brokers can start with the wanted settings, although nothing can be issued.
pub(super) fn is_sufficient(input: &TlsInput<'_>) -> bool {
    let chain = mounted(input).and_then(|it| Certificate::read_all(&it.chain));
    let leaf = chain.as_ref().and_then(|it| it.first());
    let secret = input.object(Kind::Secret, &input.names.certificate());
    let has_crl = secret.is_some_and(|it| it["data"][CRL].is_string());
    input.running.iter().any(|it| {
        it.listeners == input.wanted.listeners
            && (has_crl || it.revocation == input.wanted.revocation)
    }) && leaf.is_some_and(|it| hosts(input).iter().all(|host| it.names(host)))
}

/// The host names in the brokers' certificate. During a roll the certificate serves brokers with
/// old and with new settings.
fn hosts(input: &TlsInput<'_>) -> Vec<String> {
    let names = input.names;
    let mut hosts = BTreeSet::from(names.internal_hosts());
    // Tools in a broker's pod connect to `localhost`.
    hosts.extend(["localhost".to_owned(), names.any_broker()]);
    for network in input.transition.networks() {
        let endpoints = network.endpoints(&input.brokers.all);
        hosts.extend(endpoints.filter_map(|endpoint| network.host(names, endpoint)));
        for listener in &network.listeners {
            hosts.extend(listener.alternative_names().iter().cloned());
            if listener.is_issued_here() && listener.type_ == ListenerType::NodePort {
                hosts.extend(input.transition.allocated.known_nodes().cloned());
            }
        }
    }
    hosts.into_iter().collect()
}

/// The obstacle for a private CA that cannot sign.
pub(super) fn cannot_issue(names: &Names, error: &rcgen::Error) -> Obstacle {
    let message = format!(
        "the CA in the Secret {} cannot sign: {error}. Clients keep working \
         until their certificates or the brokers' expire. Restore the Secret, or delete it to get \
         a new CA, which locks out all TLS clients",
        names.authority()
    );
    Obstacle::permanent("CannotIssueCertificate", message)
}
