//! Checks the Secrets that listeners name: the certificates that they present, and the CAs
//! that they trust. No I/O.

use std::collections::BTreeMap;

use odradek_security::tls::{TlsSettings, server::ClientAuth};

use super::{findings::Findings, input::TlsInput};
use crate::{
    cluster::{
        model::{endpoint::Endpoint, network::Network, obstacle::Obstacle},
        resources::build::client_bundle,
    },
    crd::{
        listener_options::TrustedCertificates,
        security::{Listener, ListenerType},
        warnings::Warning,
    },
    kubernetes::{manifest::Kind, secret::entry},
    pki::{
        renewal::{CHAIN, KEY, has_certificate},
        x509::{Certificate, only_certificates},
    },
};

/// The most text for the CAs of all identity providers. The ConfigMap of the brokers has a
/// copy for each broker, and holds 1 MiB.
const PROVIDER_BYTES_MAX: usize = 8 * 1024;

/// The names of all Secrets that the listeners need.
pub(super) fn secrets(network: &Network) -> impl Iterator<Item = &String> {
    network.listeners.iter().flat_map(|it| {
        let trusted = it
            .client_authority
            .iter()
            .map(|it| &it.certificates)
            .chain(of_provider(it));
        let crl = it.foreign_crl().map(|it| &it.secret);
        trusted
            .map(|it| &it.secret)
            .chain(&it.certificate_secret)
            .chain(crl)
    })
}

/// Waits for each `certificateSecret`, and refuses a `clientAuthority` without certificates. A
/// broker could not start with them.
pub(super) fn check_mounts(input: &TlsInput<'_>, findings: &mut Findings) {
    for listener in &input.wanted.listeners {
        if let Some(authority) = &listener.client_authority
            && let Err(obstacle) = read(input, listener, "clientAuthority", &authority.certificates)
        {
            findings.block(obstacle);
        }
        let mut specified = input.spec.listeners.iter();
        let specified = specified.find(|it| it.name == listener.name);
        if let Some(name) = specified.and_then(|it| it.certificate_secret.as_ref()) {
            check_certificate(input, name, findings);
            check_expiry(input, name, findings);
            findings.warnings.extend(refusal(input, listener, name));
        }
        findings.warnings.extend(uncertified_node(input, listener));
    }
}

/// Loads a `certificateSecret` with the code of the brokers.
fn check_certificate(input: &TlsInput<'_>, name: &str, findings: &mut Findings) {
    let secret = input.object(Kind::Secret, name);
    let Some(secret) = secret.filter(|it| has_certificate(it)) else {
        let message = format!("there is no Secret {name} with tls.crt and tls.key yet");
        return findings.wait("WaitingForCertificate", message);
    };
    let [key, chain] = [KEY, CHAIN].map(|it| entry(secret, it).unwrap_or_default());
    // An encrypted key needs a password from `spec.config`.
    if key.contains("ENCRYPTED") {
        return;
    }
    let settings = TlsSettings::read(|it| match it {
        "ssl.keystore.key" => Some(key.as_str()),
        "ssl.keystore.certificate.chain" => Some(chain.as_str()),
        _ => None,
    });
    let fault = match settings.map(|it| it.server(ClientAuth::None)) {
        Ok(Ok(_)) => return,
        Ok(Err(error)) => format!("{:#}", anyhow::Error::new(error)),
        Err(_) => "an entry is empty".to_owned(),
    };
    let message = format!("brokers cannot use the certificateSecret {name}: {fault}");
    findings.block(Obstacle::permanent("InvalidCertificate", message));
}

/// Keeps running brokers from switching to a certificate that is not valid now. One that expires
/// while they present it holds nothing up, because a restart then makes nothing worse.
fn check_expiry(input: &TlsInput<'_>, name: &str, findings: &mut Findings) {
    let is_switch = !input.running.is_empty() && !input.is_mounted(name);
    let Some(leaf) = leaf(input, name).filter(|_| is_switch) else {
        return;
    };
    let now = input.renewal.now();
    if leaf.expires_at() <= now {
        let message = format!("the certificate in the Secret {name} has expired: renew it");
        findings.block(Obstacle::permanent("InvalidCertificate", message));
    } else if now < leaf.begins_at() {
        let begin = leaf.begins_at();
        let message = format!("the certificate in the Secret {name} is not valid before {begin}");
        findings.wait("WaitingForCertificate", message);
    }
}

fn leaf(input: &TlsInput<'_>, name: &str) -> Option<Certificate> {
    let chain = Certificate::read_all(&entry(input.object(Kind::Secret, name)?, CHAIN)?)?;
    chain.into_iter().next()
}

/// Why clients refuse the `certificateSecret` of a listener. It is no obstacle, because they may
/// have turned the verification off.
fn refusal(input: &TlsInput<'_>, listener: &Listener, name: &str) -> Option<Warning> {
    let leaf = leaf(input, name)?;
    let brokers = &input.brokers.specified;
    let mut of_brokers = brokers.iter().filter_map(|id| {
        let host = input
            .wanted
            .host(input.names, Endpoint::of_broker(listener, *id));
        let is_internal = listener.type_ == ListenerType::Internal;
        host.or_else(|| is_internal.then(|| input.names.host("*")))
    });
    let fault = if leaf.expires_at() <= input.renewal.now() {
        "has expired: renew it".to_owned()
    } else {
        let host = of_brokers.find(|it| !leaf.names(it))?;
        format!("does not cover {host}, which brokers advertise: add that SAN")
    };
    let message = format!("the certificate in the Secret {name} {fault}");
    Some(Warning::new("CertificateRefusedByClients", message))
}

/// Only the cluster CA certifies each node that a broker moves to. Another CA may refuse that.
fn uncertified_node(input: &TlsInput<'_>, listener: &Listener) -> Option<Warning> {
    let name = listener.certificate_secret.as_ref()?;
    let mut endpoints = input.wanted.endpoints(&input.brokers.specified);
    endpoints.find(|it| it.listener.name == listener.name && it.is_at_node_ip())?;
    let leaf = leaf(input, name)?;
    let node = input
        .transition
        .allocated
        .nodes()
        .find(|it| !leaf.names(it))?;
    let message = format!(
        "the certificate in the Secret {name} has no SAN for the node {node}, which clients of the \
         listener {} dial: set its advertisedHost, or add the nodes to the certificate with \
         bootstrap.alternativeNames",
        listener.name
    );
    Some(Warning::new("CertificateRefusedByClients", message))
}

/// The CAs of a listener's `clientAuthority` as brokers get them, in PEM.
pub(super) fn foreign_authorities(input: &TlsInput<'_>, listener: &Listener) -> Option<String> {
    let authority = listener.client_authority.as_ref()?;
    let found = read(input, listener, "clientAuthority", &authority.certificates);
    found.ok().or_else(|| {
        let stored = input.object(Kind::Secret, &input.names.certificate())?;
        entry(stored, &client_bundle(listener)?)
    })
}

/// The entries of the brokers' Secret for listeners that trust a foreign CA and the cluster's
/// `own`. An entry keeps its content while the foreign Secret is unusable.
pub(super) fn client_bundles(input: &TlsInput<'_>, own: &str) -> BTreeMap<String, String> {
    let stored = input.object(Kind::Secret, &input.names.certificate());
    let bundle = |listener: &Listener| {
        let name = client_bundle(listener)?;
        let authority = listener.client_authority.as_ref()?;
        let pem = match read(input, listener, "clientAuthority", &authority.certificates) {
            Ok(foreign) => format!("{}\n{own}", foreign.trim_end()),
            Err(_) => entry(stored?, &name)?,
        };
        Some((name, pem))
    };
    input
        .networks()
        .flat_map(|it| &it.listeners)
        .filter_map(bundle)
        .collect()
}

/// The CAs of the identity providers, by the name of their listener.
pub(super) fn providers(input: &TlsInput<'_>, findings: &mut Findings) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    let mut bytes = 0;
    for listener in &input.wanted.listeners {
        let Some(authority) = of_provider(listener) else {
            continue;
        };
        let pem = read(input, listener, "oauth.authority", authority).and_then(|pem| {
            bytes += pem.len();
            if bytes <= PROVIDER_BYTES_MAX {
                return Ok(pem);
            }
            let message = format!(
                "the certificates of oauth.authority exceed {PROVIDER_BYTES_MAX} bytes: keep only \
                 the provider's root in the Secret {}",
                authority.secret
            );
            Err(Obstacle::permanent("InvalidAuthority", message))
        });
        // A Secret that has gone must not make the running brokers look outdated.
        let pem = pem.map_err(|it| findings.block(it)).ok().or_else(|| {
            let mut running = input.running.iter();
            running.find_map(|it| it.provider_authorities.get(&listener.name).cloned())
        });
        found.extend(pem.map(|pem| (listener.name.clone(), pem)));
    }
    found
}

fn of_provider(listener: &Listener) -> Option<&TrustedCertificates> {
    listener.oauth.as_ref()?.authority.as_ref()
}

/// The certificates in an entry of a Secret. Nothing else of the entry leaves the Secret.
fn read(
    input: &TlsInput<'_>,
    listener: &Listener,
    field: &str,
    TrustedCertificates { secret, key }: &TrustedCertificates,
) -> Result<String, Obstacle> {
    let object = input.object(Kind::Secret, secret);
    let pem = object.and_then(|it| only_certificates(&entry(it, key)?));
    pem.ok_or_else(|| {
        let message = format!(
            "{field} of the listener {} needs a Secret {secret} with certificates in PEM in its \
             entry {key}: create or correct that Secret",
            listener.name
        );
        Obstacle::permanent("InvalidAuthority", message)
    })
}
