//! Finds mistakes in the listeners that the API server's rules cannot find. Pure.

use std::net::IpAddr;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde_json::json;

use super::{
    metadata::{UserMetadata, is_dns_label},
    names::CONSOLE_PORT,
    network::{Network, TlsStage},
};
use crate::{
    crd::{
        cluster::KafkaClusterSpec,
        security::{Listener, ListenerType},
        services::{IpStack, ServiceOverride},
        warnings::Warning,
    },
    kubernetes::strict,
};

/// During a roll a StatefulSet has the listeners twice in its annotations, which hold 256 KiB.
const OVERRIDE_BYTES_MAX: usize = 96 * 1024;

/// The brokers' Secret, of 1 MiB, has a file of CRLs for each listener that trusts two kinds of CA.
const JOINED_CRLS_MAX: usize = 2;

/// The warnings about the listeners, or a message that says what to change.
pub(super) fn check(spec: &KafkaClusterSpec) -> Result<Vec<Warning>, String> {
    if let Some(key) = key_that_names_a_file(spec) {
        return Err(format!(
            "spec.config must not name a file in {key}: use oauth.authority of the listener"
        ));
    }
    check_revocation(spec)?;
    let network = Network::new(spec, TlsStage::Required);
    if spec.console.as_ref().is_some_and(|it| it.enabled) {
        check_console(&network)?;
        check_public_console(spec, &network)?;
    }
    if let Some(services) = &spec.services {
        check_stack("spec.services", &services.stack)?;
    }
    let mut bytes = 0;
    for (at, listener) in spec.listeners.iter().enumerate() {
        let path = format!("spec.listeners[{at}]");
        check_services(&path, listener)?;
        check_peers(&path, listener, spec.network_policy != Some(false))?;
        bytes += json!([listener.bootstrap, listener.brokers])
            .to_string()
            .len();
    }
    if OVERRIDE_BYTES_MAX < bytes {
        return Err(format!(
            "bootstrap and brokers of all listeners have {bytes} bytes, but only \
             {OVERRIDE_BYTES_MAX} fit: move common annotations to serviceAnnotations"
        ));
    }
    Ok(warnings(spec))
}

/// A listener with CRLs refuses the certificates of each CA that has none.
fn check_revocation(spec: &KafkaClusterSpec) -> Result<(), String> {
    if let Some(key) = spec
        .config
        .keys()
        .find(|it| it.ends_with("ssl.crl.location"))
    {
        return Err(format!(
            "spec.config must not set {key}: use certificates.revocation, or clientAuthority.crl \
             of a listener"
        ));
    }
    let listeners = spec.listeners.iter();
    let joined = listeners.filter(|it| it.client_authority.is_some() && it.has_tls_users());
    let mut with_crls = 0;
    for listener in joined {
        let has_crl = listener.foreign_crl().is_some();
        if spec.certificates.revocation == Some(!has_crl) {
            return Err(format!(
                "the listener {} has trustClusterAuthority, and would refuse the clients of the CA \
                 without a CRL: set both clientAuthority.crl and certificates.revocation, or none",
                listener.name
            ));
        }
        with_crls += usize::from(has_crl);
        if JOINED_CRLS_MAX < with_crls {
            return Err(format!(
                "at most {JOINED_CRLS_MAX} listeners may have both clientAuthority.crl and \
                 trustClusterAuthority: remove one of them from the listener {}",
                listener.name
            ));
        }
    }
    Ok(())
}

fn check_services(path: &str, listener: &Listener) -> Result<(), String> {
    UserMetadata::of_labels(&format!("{path}.labels"), &listener.labels)?;
    check_stack(path, &listener.services.stack)?;
    if let Some(bootstrap) = &listener.bootstrap {
        check_override(
            &format!("{path}.bootstrap"),
            &bootstrap.service,
            listener.type_,
        )?;
    }
    for name in listener.alternative_names() {
        check_host(
            &format!("{path}.bootstrap.alternativeNames"),
            name.trim_start_matches("*."),
        )?;
    }
    for (at, broker) in listener.brokers.iter().enumerate() {
        let path = format!("{path}.brokers[{at}]");
        check_override(&path, &broker.service, listener.type_)?;
        if let Some(host) = &broker.advertised_host {
            check_host(&format!("{path}.advertisedHost"), host)?;
        }
    }
    Ok(())
}

fn check_override(
    path: &str,
    service: &ServiceOverride,
    type_: ListenerType,
) -> Result<(), String> {
    UserMetadata::read(path, Some(&service.metadata))?;
    let address = service.load_balancer_ip.as_ref();
    let mistake = if service.node_port.is_some() && type_ != ListenerType::NodePort {
        ".nodePort needs the type nodePort"
    } else if address.is_some() && type_ != ListenerType::LoadBalancer {
        ".loadBalancerIP needs the type loadBalancer"
    } else if address.is_some_and(|it| it.parse::<IpAddr>().is_err()) {
        ".loadBalancerIP must be an IP address: a host name belongs in advertisedHost"
    } else if type_ == ListenerType::Internal && *service != ServiceOverride::default() {
        " has no Service of its own: use spec.services, or the type clusterIP"
    } else {
        return Ok(());
    };
    Err(format!("{path}{mistake}"))
}

fn check_host(path: &str, host: &str) -> Result<(), String> {
    if host.parse::<IpAddr>().is_ok() || host.split('.').all(is_dns_label) {
        return Ok(());
    }
    Err(format!(
        "{path} has \"{host}\": write a host name or an IP address, without a port"
    ))
}

fn check_stack(path: &str, stack: &IpStack) -> Result<(), String> {
    let is_single = stack
        .ip_family_policy
        .as_ref()
        .is_none_or(|it| it == "SingleStack");
    match &stack.ip_families[..] {
        [one, other] if one == other => Err(format!("{path}.ipFamilies has {one} twice")),
        [_, _] if is_single => Err(format!(
            "{path} has two ipFamilies: set ipFamilyPolicy to PreferDualStack or RequireDualStack"
        )),
        _ => Ok(()),
    }
}

/// A mistyped field of a selector would admit more clients, so unknown fields are refused.
fn check_peers(path: &str, listener: &Listener, has_policy: bool) -> Result<(), String> {
    for (at, peer) in listener.network_policy_peers.iter().enumerate() {
        let path = format!("{path}.networkPolicyPeers[{at}]");
        if strict::read::<NetworkPolicyPeer>(&path, &json!(peer))? == NetworkPolicyPeer::default() {
            return Err(format!(
                "{path} needs podSelector, namespaceSelector or ipBlock"
            ));
        }
        if !has_policy {
            return Err(format!(
                "{path} would keep nobody out: set spec.networkPolicy to true"
            ));
        }
    }
    Ok(())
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
        let is_unchecked = listener.has_tls_users() && !listener.may_revoke();
        if is_unchecked && spec.certificates.revocation.is_none() {
            let message = format!(
                "the listener {} accepts the certificates of deleted KafkaUsers, because your CA \
                 has no CRL: set its clientAuthority.crl, or set certificates.revocation to false",
                listener.name
            );
            warnings.push(Warning::new("NoRevocation", message));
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
