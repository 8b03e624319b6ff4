//! The listeners in a broker's configuration and in its pod: keys, ports, and mounted certificates.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ContainerPort, Volume, VolumeMount};

use super::{logins, node_ip, secret};
use crate::{
    cluster::model::{
        endpoint::Endpoint,
        names::{ADMIN_PORT, Names, REPLICATION_PORT},
        network::{Network, TlsStage},
        pools::Roles,
    },
    crd::{
        listener_options::TrustedCertificates,
        security::{Authentication, Listener},
    },
    pki::{
        authority::{BROKERS_SUBJECT, OPERATOR_SUBJECT},
        crl::CRL,
        renewal::BUNDLE,
    },
};

/// The folder with one folder for each mounted certificate.
const CERTIFICATES: &str = "/etc/odradek-tls";

/// The listener for other brokers and for the operator.
const REPLICATION: &str = "replication";
/// The listener of the metadata quorum.
const CONTROLLER: &str = "controller";

/// Keys of `server.properties` with their values.
type Settings = BTreeMap<String, String>;

/// The keys that say where one broker listens, and which addresses it gives to clients.
pub(super) fn addresses(
    names: &Names,
    network: &Network,
    (broker, pod): (usize, &str),
    roles: Roles,
) -> Settings {
    let mut bound = Vec::new();
    let mut advertised = Vec::new();
    let listeners = all(network);
    let mut settings = Settings::new();
    for listener in listeners.iter().filter(|it| match it.name.as_str() {
        CONTROLLER => roles.is_controller(),
        _ => roles.is_broker(),
    }) {
        let name = listener.name.to_uppercase();
        let port = pod_port(network, listener);
        // Without a host, brokers listen on every IPv4 and IPv6 address.
        bound.push(format!("{name}://:{port}"));
        let endpoint = Endpoint::of_broker(listener, broker);
        let dialed = network
            .port(names, endpoint)
            .filter(|_| listener.name != CONTROLLER);
        let port = dialed.map_or(port, i32::from);
        advertised.push(match network.address(names, endpoint) {
            Some(address) => format!("{name}://{address}"),
            None if endpoint.is_at_node_ip() => {
                settings.extend(node_ip::PROVIDER.map(|(key, it)| (key.to_owned(), it.to_owned())));
                format!("{name}://{}:{port}", node_ip::host())
            }
            None => format!("{name}://{}:{port}", names.host(pod)),
        });
    }
    settings.insert("listeners".to_owned(), bound.join(","));
    settings.insert("advertised.listeners".to_owned(), advertised.join(","));
    settings
}

/// The port in the pods of a listener for clients or for brokers.
fn pod_port(network: &Network, listener: &Listener) -> i32 {
    match listener.name.as_str() {
        CONTROLLER => listener.port,
        _ => network.pod_port(listener),
    }
}

/// The keys for encryption, authentication and authorization.
pub(crate) fn protection(network: &Network) -> Settings {
    let (inter_broker, plaintext) = match network.stage {
        TlsStage::Off => return Settings::new(),
        TlsStage::Accepted => ("PLAINTEXT", "use"),
        TlsStage::Used => ("REPLICATION", "accept"),
        TlsStage::Required => ("REPLICATION", "refuse"),
    };
    let listeners = all(network);
    let mut settings: Settings = listeners
        .iter()
        .flat_map(|it| keys_of(it, network))
        .collect();
    let mut set = |key: &str, value: &str| settings.insert(key.to_owned(), value.to_owned());
    let mapping = |it: &Listener| format!("{}:{}", it.name.to_uppercase(), it.security_protocol());
    let protocols: Vec<_> = listeners.iter().map(mapping).collect();
    set("listener.security.protocol.map", &protocols.join(","));
    set("inter.broker.listener.name", inter_broker);
    set("controller.listener.plaintext", plaintext);
    set("admin.ssl.enable", "true");
    set(
        "listener.name.admin.ssl.keystore.location",
        &folder(REPLICATION),
    );
    if network.authorization.enabled {
        let own = [BROKERS_SUBJECT, OPERATOR_SUBJECT].map(|subject| format!("User:{subject}"));
        let super_users = [&own[..], &network.authorization.super_users].concat();
        set("super.users", &super_users.join(";"));
        set(
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        );
    }
    settings
}

/// The keys with the prefix `listener.name.NAME.`. They override general keys in `spec.config`.
fn keys_of(listener: &Listener, network: &Network) -> Settings {
    let name = listener.name.as_str();
    let mut settings = Settings::new();
    let mut set = |key: &str, value: &str| {
        settings.insert(format!("listener.name.{name}.{key}"), value.to_owned());
    };
    if listener.tls {
        let owner = listener
            .certificate_secret
            .as_ref()
            .map_or(REPLICATION, |_| name);
        set("ssl.keystore.location", &folder(owner));
    }
    if let Some(file) = crl_file(listener, network) {
        set("ssl.crl.location", &file);
    }
    match listener.authentication {
        Authentication::None => {}
        Authentication::Scram => set("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
        Authentication::Oauth => {
            set("sasl.enabled.mechanisms", "OAUTHBEARER");
            let authorities = network.provider_authorities.get(name);
            let providers = listener.oauth.iter();
            for (key, value) in providers.flat_map(|it| logins::oauth(it, authorities)) {
                set(&format!("oauthbearer.{key}"), &value);
            }
        }
        Authentication::Tls if listener.client_authority.is_some() => {
            let refused = match &listener.client_authority {
                Some(authority) if authority.allow_super_users => &[],
                _ => network.authorization.super_users.as_slice(),
            };
            let rule = logins::rule_without_super_users(refused);
            set("ssl.principal.mapping.rules", &rule);
            set("ssl.client.auth", "required");
            let trusted = match client_bundle(listener) {
                Some(entry) => format!("{}/{entry}", folder(REPLICATION)),
                None => format!("{}/{BUNDLE}", folder(&of_clients(listener))),
            };
            set("ssl.truststore.location", &trusted);
        }
        Authentication::Tls => {
            // Users have certificates of the same CA. A broker refuses each subject that
            // matches no rule, which keeps users off the ports for brokers.
            let rules = match name {
                REPLICATION | CONTROLLER => {
                    &format!("RULE:^({BROKERS_SUBJECT}|{OPERATOR_SUBJECT})$/$1/")
                }
                _ => "DEFAULT",
            };
            set("ssl.principal.mapping.rules", rules);
            set("ssl.client.auth", "required");
            set(
                "ssl.truststore.location",
                &format!("{}/{BUNDLE}", folder(REPLICATION)),
            );
        }
    }
    settings
}

/// The file with a listener's CRLs. The ports for brokers and the operator have none, so no
/// outdated CRL can stop replication or its own repair.
fn crl_file(listener: &Listener, network: &Network) -> Option<String> {
    if !listener.has_tls_users() {
        return listener
            .foreign_crl()
            .map(|_| format!("{}/{CRL}", folder(&of_crl(listener))));
    }
    let entry = joined_crl(listener).unwrap_or_else(|| CRL.to_owned());
    let is_for_clients = ![REPLICATION, CONTROLLER].contains(&listener.name.as_str());
    let has_crls = network.revocation && is_for_clients && listener.may_revoke();
    has_crls.then(|| format!("{}/{entry}", folder(REPLICATION)))
}

/// The listeners for clients, and then those for brokers.
fn all(network: &Network) -> Vec<Listener> {
    let own = |name: &str, port: u16| Listener {
        name: name.to_owned(),
        port: port.into(),
        ..Listener::default()
    };
    let mutual_tls = |listener| Listener {
        tls: true,
        authentication: Authentication::Tls,
        ..listener
    };
    let mut listeners = network.listeners.clone();
    let controller = own(CONTROLLER, network.controller_port());
    match network.stage {
        TlsStage::Off => listeners.push(controller),
        _ => listeners.extend([own(REPLICATION, REPLICATION_PORT), controller].map(mutual_tls)),
    }
    listeners
}

/// The listeners that have a port in the Services inside Kubernetes.
pub(super) fn in_services(network: &Network) -> impl Iterator<Item = Listener> {
    all(network).into_iter().filter(|it| it.name != CONTROLLER)
}

/// The ports of a broker's container.
pub(super) fn container_ports(network: &Network) -> Vec<ContainerPort> {
    let port = |name, container_port| ContainerPort {
        name: Some(name),
        container_port,
        ..ContainerPort::default()
    };
    let metrics = port("metrics".to_owned(), ADMIN_PORT.into());
    let listeners = all(network).into_iter();
    listeners
        .map(|it| {
            let number = pod_port(network, &it);
            port(Network::name_of_port(&it, number), number)
        })
        .chain([metrics])
        .collect()
}

/// The volumes with certificates, and their mounts. The kubelet updates the files when a Secret
/// changes, also while no operator runs.
pub(crate) fn certificates(names: &Names, network: &Network) -> Vec<(Volume, VolumeMount)> {
    let own = (network.stage != TlsStage::Off).then(|| (REPLICATION, names.certificate()));
    let others = network.listeners.iter();
    let others = others.filter_map(|it| Some((it.name.as_str(), it.certificate_secret.clone()?)));
    let mounted =
        |(listener, name)| secret::mounted(&format!("tls-{listener}"), name, &folder(listener));
    let presented = own.into_iter().chain(others).map(mounted);
    let trusted = network.listeners.iter().filter_map(client_authority);
    let crls = network.listeners.iter().filter_map(foreign_crl);
    presented.chain(trusted).chain(crls).collect()
}

/// The volume with the CAs of a listener's clients.
fn client_authority(listener: &Listener) -> Option<(Volume, VolumeMount)> {
    let authority = listener
        .client_authority
        .as_ref()
        .filter(|it| !it.trust_cluster_authority)?;
    let trusted = &authority.certificates;
    let name = of_clients(listener);
    let volume = format!("tls-{name}");
    Some(secret::mounted_entry(
        &volume,
        trusted,
        &folder(&name),
        BUNDLE,
    ))
}

/// The entry of the brokers' certificate Secret for a listener that trusts both a foreign CA and
/// the cluster CA. A truststore is one file.
pub(crate) fn client_bundle(listener: &Listener) -> Option<String> {
    let trusts_both = listener.client_authority.as_ref()?.trust_cluster_authority;
    trusts_both.then(|| format!("{}.crt", of_clients(listener)))
}

/// The same for its CRLs.
pub(crate) fn joined_crl(listener: &Listener) -> Option<String> {
    let has_both = listener.foreign_crl().is_some() && listener.has_tls_users();
    has_both.then(|| format!("{}.crl", of_clients(listener)))
}

/// The volume with the CRLs of a listener that trusts only foreign CAs.
fn foreign_crl(listener: &Listener) -> Option<(Volume, VolumeMount)> {
    let source = listener
        .foreign_crl()
        .filter(|_| !listener.has_tls_users())?;
    let entry = TrustedCertificates {
        secret: source.secret.clone(),
        key: source.key.clone(),
    };
    let name = of_crl(listener);
    Some(secret::mounted_entry(
        &format!("tls-{name}"),
        &entry,
        &folder(&name),
        CRL,
    ))
}

fn of_crl(listener: &Listener) -> String {
    format!("{}-crl", listener.name)
}

/// The folder for the CAs of a listener's clients. No listener has a hyphen in its name.
fn of_clients(listener: &Listener) -> String {
    format!("{}-clients", listener.name)
}

fn folder(listener: &str) -> String {
    format!("{CERTIFICATES}/{listener}")
}
