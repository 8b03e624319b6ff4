//! Plans the repair of a running cluster's admin token. No I/O.
//!
//! A deleted token returns from the operator's memory, because tools have it.

use odradek_client::Secret;
use serde_json::json;

use super::{certificates::write, findings::Findings, input::TlsInput};
use crate::{
    cluster::resources::{
        build::{ADMIN_TOKEN, CLUSTER_ID},
        plan::belongs_elsewhere,
        write::Write,
    },
    crd::warnings::Warning,
    kubernetes::{
        manifest::Kind,
        secret::{encode, entry},
    },
};

/// The token, and its write if the Secret lacks it. The plan creates the Secret of a new cluster.
pub(super) fn plan(
    input: &TlsInput<'_>,
    new_token: fn() -> String,
    findings: &mut Findings,
) -> (Option<Secret>, Option<Write>) {
    let name = input.names.brokers();
    let existing = input.object(Kind::Secret, &name);
    let stored = existing.and_then(|it| entry(it, ADMIN_TOKEN));
    let stored = stored.filter(|it| fits_header(it)).map(Secret::from);
    let is_foreign = |it| belongs_elsewhere(input.origin, it).is_some();
    if existing.map_or(input.running.is_empty(), is_foreign) {
        return (stored, None);
    }
    let last = input.remembered.and_then(|it| it.token.as_ref());
    let token = stored.as_ref().or(last).cloned();
    let token = token.unwrap_or_else(|| new_token().into());
    let is_in_use = !input.observed.pods.is_empty();
    if is_in_use && last.or(stored.as_ref()) != Some(&token) {
        let note = format!(
            "the Secret {name} has a new admin token, and tools with the old one are locked out"
        );
        findings
            .events
            .push(Warning::new("AdminTokenReplaced", note));
    }
    let mut body = json!({ "data": { ADMIN_TOKEN: encode(token.reveal()) } });
    if let Some(quorum) = input.observed.quorum() {
        body["data"][CLUSTER_ID] = encode(&quorum.cluster_id);
    }
    let repair = write(input, Kind::Secret, &name, body).filter(|_| stored.is_none());
    (Some(token), repair)
}

fn fits_header(token: &str) -> bool {
    token.starts_with(|it: char| !it.is_whitespace())
        && !token.trim_end().contains(char::is_control)
}
