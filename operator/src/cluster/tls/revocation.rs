//! Plans the CRLs of the listeners for clients. No I/O.
//!
//! Invariants: the CRLs are in the same Secret as the CAs that brokers trust, so brokers never
//! trust a new CA before they have its CRL. The write that rotates the CA also keeps the old key,
//! which signs CRLs for as long as brokers trust it.

use std::collections::BTreeMap;

use odradek_client::Secret;

use super::{findings::Findings, input::TlsInput, trusted::foreign_authorities};
use crate::{
    cluster::{
        model::obstacle::Obstacle,
        resources::{build::joined_crl, late_revocation::is_specified},
    },
    crd::{conditions::TIME, security::Listener, warnings::Warning},
    kubernetes::{
        manifest::Kind,
        secret::{bytes, entry},
    },
    pki::{
        authority::{Authority, authority_ids},
        crl::{self, CRL, ForeignCrls, Signers},
        register::{REGISTER, Register},
        renewal::KEY,
    },
};

/// The entry of the CA's Secret with the keys of all trusted cluster CAs.
const SIGNERS: &str = "crl.keys";

/// The most PEM text of a foreign CRL that is copied into the brokers' Secret.
const FOREIGN_BYTES_MAX: usize = 128 * 1024;

/// More entries for two Secrets. A cluster that never had revocation gets none.
#[derive(Debug, Default)]
pub(super) struct Entries {
    pub(super) of_authority: BTreeMap<&'static str, Secret>,
    pub(super) of_brokers: BTreeMap<String, String>,
}

/// Keeps the CRLs that are current, and signs the others again.
pub(super) fn plan(
    input: &TlsInput<'_>,
    authority: &Authority,
    findings: &mut Findings,
) -> Result<Entries, rcgen::Error> {
    let names = input.names;
    let renewal = &input.renewal;
    let mut entries = Entries::default();
    let secret = input.object(Kind::Secret, &names.authority());
    let keys = [SIGNERS, KEY].map(|name| entry(secret?, name));
    let is_used = input.networks().any(|it| it.revocation);
    if !is_used && keys[0].is_none() {
        return Ok(entries);
    }
    let mut all = authority.0.key.reveal().to_owned();
    all.extend(keys.into_iter().flatten());
    let signers = Signers::read(&all, &authority_ids(&authority.0.bundle));
    let config_map = input.object(Kind::ConfigMap, &names.register());
    let register = Register::read(config_map, secret, renewal.now());
    entries.of_authority.insert(SIGNERS, signers.pem());
    entries
        .of_authority
        .insert(REGISTER, register.text().into());
    if !is_used {
        return Ok(entries);
    }
    let old = stored(input, CRL).unwrap_or_default();
    let is_same = signers.has_content(&old, &register);
    let own = if is_same && crl::is_fresh(&old, renewal) {
        old.clone()
    } else {
        signers.sign(&register, renewal, &old)?
    };
    if !is_same && !old.is_empty() {
        let note = format!(
            "the CRLs in the Secret {} have changed, and apply when the brokers have loaded them. \
             The ConfigMap {} names the revoked certificates",
            names.certificate(),
            names.register()
        );
        findings.events.push(Warning::new("CrlChanged", note));
    }
    let missing = signers.missing(&authority.0.bundle, renewal);
    findings.lacks_crl_key = missing.is_some();
    let is_enforced = is_specified(input.spec) || input.running.iter().any(|it| it.revocation);
    if let Some(id) = missing.filter(|_| is_enforced) {
        let message = format!(
            "the operator has no key to sign a CRL for the earlier cluster CA {id}, so brokers \
             refuse its certificates: let mTLS clients load their current Secrets"
        );
        findings
            .warnings
            .push(Warning::new("CaWithoutCrl", message));
    }
    findings.schedule(crl::RENEW_AFTER);
    for listener in input.networks().flat_map(|it| &it.listeners) {
        if let Some(name) = joined_crl(listener) {
            // An unusable foreign Secret must not hold up the revocations of KafkaUsers.
            let last = || {
                let joined = stored(input, &name)?;
                let copy = joined.strip_suffix(old.as_str())?.as_bytes();
                ForeignCrls::read(&foreign_authorities(input, listener)?, copy).ok()
            };
            let foreign = read(input, listener).ok().flatten().or_else(last);
            let foreign = foreign.map_or_default(|it| it.pem);
            entries.of_brokers.insert(name, format!("{foreign}{own}"));
        }
    }
    entries.of_brokers.insert(CRL.to_owned(), own);
    Ok(entries)
}

/// Reports each `clientAuthority.crl` with which brokers would refuse clients, or could not start.
pub(super) fn check_foreign(input: &TlsInput<'_>, findings: &mut Findings) {
    for listener in &input.wanted.listeners {
        match read(input, listener) {
            Err(obstacle) => findings.block(obstacle),
            Ok(Some(crls)) if crls.expires_at <= input.renewal.now() => {
                let message = format!(
                    "a CRL in clientAuthority.crl of the listener {} has expired at {}: put a \
                     current one into its Secret",
                    listener.name,
                    crls.expires_at.strftime(TIME)
                );
                findings.block(Obstacle::permanent("InvalidCrl", message));
            }
            Ok(crls) => {
                if let Some(ca) = crls.as_ref().and_then(|it| it.cas_without_crl.first()) {
                    let message = format!(
                        "clientAuthority.crl of the listener {} has no CRL of the CA {ca:?}, so \
                         brokers refuse its certificates: add that CRL",
                        listener.name
                    );
                    findings
                        .warnings
                        .push(Warning::new("CaWithoutCrl", message));
                }
            }
        }
    }
}

/// An entry of the brokers' Secret.
fn stored(input: &TlsInput<'_>, name: &str) -> Option<String> {
    entry(
        input.object(Kind::Secret, &input.names.certificate())?,
        name,
    )
}

/// The content of `clientAuthority.crl`. `None` if the listener lacks that field, or usable CAs.
fn read(input: &TlsInput<'_>, listener: &Listener) -> Result<Option<ForeignCrls>, Obstacle> {
    let Some((source, trusted)) = listener
        .foreign_crl()
        .zip(foreign_authorities(input, listener))
    else {
        return Ok(None);
    };
    let object = input.object(Kind::Secret, &source.secret);
    let content = object.and_then(|it| bytes(it, &source.key));
    let fault = match content.map(|it| ForeignCrls::read(&trusted, &it)) {
        Some(Ok(crls)) if listener.has_tls_users() && FOREIGN_BYTES_MAX < crls.pem.len() => {
            format!(
                "exceeds {FOREIGN_BYTES_MAX} bytes in PEM: give these clients a listener without \
             trustClusterAuthority"
            )
        }
        Some(Ok(crls)) => return Ok(Some(crls)),
        Some(Err(fault)) => format!("in the Secret {} {fault}", source.secret),
        None => format!(
            "needs a Secret {} with CRLs in its entry {}, in PEM or DER: create or correct that \
             Secret",
            source.secret, source.key
        ),
    };
    let message = format!(
        "clientAuthority.crl of the listener {} {fault}",
        listener.name
    );
    Err(Obstacle::permanent("InvalidCrl", message))
}
