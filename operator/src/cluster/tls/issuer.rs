//! Plans the Certificates of listeners with `certificateIssuer`, and waits for their Secrets.
//! No I/O.
//!
//! Invariant: no broker starts with a listener before the Secret names all hosts of that listener.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{findings::Findings, input::TlsInput};
use crate::{
    cluster::{
        model::{network::Network, obstacle::Obstacle},
        observe::objects::annotation,
        resources::{
            build,
            optional::{OptionalApi, OptionalObjects},
            write::Write,
        },
    },
    crd::{listener_options::IssuerReference, security::Listener, warnings::Warning},
    kubernetes::{manifest::Kind, secret::entry},
    pki::{
        renewal::{BUNDLE, CHAIN},
        x509::{Certificate, only_certificates},
    },
};

/// The annotation with which cert-manager marks the Secret of a Certificate.
const CERTIFICATE_NAME: &str = "cert-manager.io/certificate-name";

/// The listeners with an issuer, each with the name of its Certificate and of its Secret.
pub(super) fn listeners(
    network: &Network,
) -> impl Iterator<Item = (&Listener, &IssuerReference, &String)> {
    let listeners = network.listeners.iter();
    listeners.filter_map(|it| {
        let issuer = it.certificate_issuer.as_ref()?;
        Some((it, issuer, it.certificate_secret.as_ref()?))
    })
}

/// The writes of the Certificates that are not up to date.
pub(super) fn plan(
    input: &TlsInput<'_>,
    existing: &OptionalObjects,
    findings: &mut Findings,
) -> Vec<Write> {
    let mut writes = Vec::new();
    if existing.kind(OptionalApi::Certificate).is_none() {
        return writes;
    }
    for (listener, issuer, name) in listeners(input.wanted) {
        let certificate = existing.get(Kind::Certificate, name);
        let secret = input.object(Kind::Secret, name);
        if certificate.is_none() && secret.is_some_and(|it| !is_issued(it, name)) {
            let message = format!(
                "there is a Secret {name} that cert-manager would overwrite: give the listener \
                 another name, or delete the Secret if nobody needs it"
            );
            findings.block(Obstacle::permanent("NameTaken", message));
            continue;
        }
        // Issuers limit their requests, so one request has the addresses of all load balancers.
        let mut awaited = input
            .wanted
            .without_address(input.names, &input.brokers.specified);
        if awaited.any(|it| it.listener.name == listener.name) {
            continue;
        }
        let hosts = input.hosts(name);
        let manifest = build::certificate(name, input.origin, issuer, &hosts);
        match existing.apply(input.origin, manifest, false) {
            Ok(write) => {
                // The status of a Certificate that changes is about its old specification.
                let current = certificate.filter(|_| write.is_none());
                judge(input, name, &hosts, current, findings);
                writes.extend(write);
            }
            Err(obstacle) => findings.block(obstacle),
        }
    }
    writes
}

/// Reports what the Secret lacks, and what cert-manager says about it.
fn judge(
    input: &TlsInput<'_>,
    name: &str,
    hosts: &[String],
    certificate: Option<&Value>,
    findings: &mut Findings,
) {
    let failure = certificate.and_then(failure);
    let failed = |cause| {
        format!(
            "cert-manager cannot issue the Certificate {name}: {cause}. Correct the issuer, or the \
             hosts of the listener"
        )
    };
    match (shortcoming(input, name, hosts), failure) {
        (None, None) => {}
        (None, Some(cause)) => {
            let warning = Warning::new("CertificateNotRenewed", failed(cause));
            findings.warnings.push(warning);
        }
        (Some(_), Some(cause)) => {
            findings.block(Obstacle::permanent("CertificateNotIssued", failed(cause)));
        }
        (Some(lack), None) => {
            let message = format!(
                "the Secret {name} {lack}: waiting for cert-manager (kubectl describe \
                 certificate {name})"
            );
            findings.wait("WaitingForCertificate", message);
        }
    }
}

/// Why brokers cannot present the certificate in a Secret.
fn shortcoming(input: &TlsInput<'_>, name: &str, hosts: &[String]) -> Option<String> {
    let secret = input.object(Kind::Secret, name);
    let chain = secret.and_then(|it| Certificate::read_all(&entry(it, CHAIN)?));
    let Some(leaf) = chain.as_ref().and_then(|it| it.first()) else {
        return Some("has no certificate yet".to_owned());
    };
    if leaf.expires_at() <= input.renewal.now() {
        return Some("has an expired certificate".to_owned());
    }
    let host = hosts.iter().find(|host| !leaf.names(host))?;
    Some(format!("has no certificate for {host} yet"))
}

/// Why the last issuance failed. With cert-manager's gate `ServerSideApply`, a success also leaves
/// `Issuing` false.
fn failure(certificate: &Value) -> Option<&str> {
    let mut conditions = certificate["status"]["conditions"].as_array()?.iter();
    let issuing = conditions.find(|it| it["type"] == "Issuing")?;
    let has_failed = issuing["status"] == "False" && issuing["reason"] != "Issued";
    issuing["message"].as_str().filter(|_| has_failed)
}

/// The CAs of the issued certificates, by the name of their listener. Public issuers give
/// none.
pub(super) fn authorities(input: &TlsInput<'_>) -> BTreeMap<String, String> {
    let all = input.networks().flat_map(listeners);
    let found = all.filter_map(|(listener, _, name)| {
        let secret = input.object(Kind::Secret, name);
        let text = entry(secret.filter(|it| is_issued(it, name))?, BUNDLE)?;
        Some((listener.name.clone(), only_certificates(&text)?))
    });
    found.collect()
}

fn is_issued(secret: &Value, certificate: &str) -> bool {
    annotation(secret, CERTIFICATE_NAME) == Some(certificate)
}
