//! Finds mistakes in the listeners that the API server's rules cannot find. Pure.

use std::collections::BTreeSet;

use super::{
    names::CONSOLE_PORT,
    network::{Endpoint, Network, TlsStage},
};
use crate::crd::{cluster::KafkaClusterSpec, security::Listener, warnings::Warning};

/// The warnings about the listeners, or a message that says what to change.
pub(super) fn check(spec: &KafkaClusterSpec) -> Result<Vec<Warning>, String> {
    if let Some(key) = key_that_names_a_file(spec) {
        return Err(format!(
            "spec.config must not name a file in {key}: use oauth.authority of the listener"
        ));
    }
    let network = Network::new(spec, TlsStage::Required);
    if spec.console.as_ref().is_some_and(|it| it.enabled) {
        check_console(&network)?;
        check_public_console(spec, &network)?;
    }
    let endpoints = network.endpoints(usize::try_from(spec.replicas).unwrap_or(0));
    let routed = endpoints.filter(|it| it.listener.type_.is_routed());
    let (mut hosts, mut seen) = (routed.filter_map(Endpoint::specified_host), BTreeSet::new());
    if let Some(host) = hosts.find(|host| !seen.insert(host.clone())) {
        return Err(format!(
            "two routes have the host {host}: give each listener its own bootstrapHost and \
             advertisedHost, because the host alone chooses the route"
        ));
    }
    Ok(warnings(spec))
}

fn check_console(network: &Network) -> Result<(), String> {
    if network.console.is_none() {
        let message = "spec.console has no listener to connect to: set spec.console.listener to \
                       a listener whose authentication is scram, oauth or none";
        return Err(message.to_owned());
    }
    if network
        .listeners
        .iter()
        .any(|it| it.port == i32::from(CONSOLE_PORT))
    {
        return Err(format!(
            "spec.console needs the port {CONSOLE_PORT}: give the listener another port"
        ));
    }
    Ok(())
}

fn check_public_console(spec: &KafkaClusterSpec, network: &Network) -> Result<(), &'static str> {
    let is_wanted = spec
        .console
        .as_ref()
        .is_some_and(|it| it.public_url.is_some());
    match network.public_console() {
        None if is_wanted => Err(
            "everybody could use spec.console.publicUrl without a login: set spec.console.listener \
             to a listener with scram or oauth, or set spec.console.anonymous to true",
        ),
        Some(public) if !public.anonymous && !public.url.starts_with("https://") => {
            Err("spec.console.publicUrl must begin with https://, because the console has a login")
        }
        _ => Ok(()),
    }
}

/// The broker opens the `ssl.*.location` files of a JAAS configuration when it checks it, and that
/// check runs in the operator's pod. In quotes, a backslash may stand before any letter.
fn key_that_names_a_file(spec: &KafkaClusterSpec) -> Option<&String> {
    let mut logins = spec.config.iter().filter(|(key, _)| key.contains("jaas"));
    let found = logins.find(|(_, value)| {
        let text = value.to_string().replace('\\', "");
        text.contains("store.location")
    });
    found.map(|(key, _)| key)
}

fn warnings(spec: &KafkaClusterSpec) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for listener in &spec.listeners {
        let mut providers = listener.oauth.iter();
        if providers.any(|it| it.jwks_url.starts_with("http:")) {
            let message = format!(
                "the listener {} fetches its keys without TLS, so whoever can change that traffic \
                 can log in as any user: use an https URL as oauth.jwksUrl",
                listener.name
            );
            warnings.push(Warning::new("KeysWithoutTls", message));
        }
    }
    let mut listeners = spec.listeners.iter();
    if spec.certificates.authority_secret.is_some() && !listeners.any(Listener::is_issued_here) {
        let message = "certificates.authoritySecret signs only for listeners with tls and without \
                       certificateSecret or certificateIssuer: add such a listener";
        warnings.push(Warning::new("AuthorityNotUsed", message));
    }
    warnings
}
