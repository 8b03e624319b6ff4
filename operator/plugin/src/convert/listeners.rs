//! Maps one listener.

use serde_json::{Value, json};

use super::{
    addresses,
    pools::Broker,
    secrets::Copies,
    security,
    source::{Field, copy, put},
};

const TYPES: [(&str, &str); 6] = [
    ("internal", "internal"),
    ("cluster-ip", "clusterIP"),
    ("nodeport", "nodePort"),
    ("loadbalancer", "loadBalancer"),
    ("ingress", "ingress"),
    ("route", "route"),
];

const RESERVED_NAMES: [&str; 4] = ["admin", "controller", "metrics", "replication"];

/// Fields of `configuration`, and why they are dropped.
const DROPPED: [(&str, &str); 7] = [
    (
        "createBootstrapService",
        "each listener has a bootstrap Service",
    ),
    ("finalizers", "the operator sets no finalizers"),
    (
        "maxConnectionCreationRate",
        "set max.connection.creation.rate for all listeners",
    ),
    ("maxConnections", "set max.connections for all listeners"),
    ("preferredNodePortAddressType", "set advertisedHost instead"),
    (
        "publishNotReadyAddresses",
        "the operator decides this for each Service",
    ),
    (
        "useServiceDnsDomain",
        "host names end with .svc, unless you set advertisedHost",
    ),
];

/// One entry of `spec.listeners`. `template` is that of the Kafka.
pub(super) fn convert(
    from: &Field<'_>,
    template: &Field<'_>,
    brokers: &[Broker<'_>],
    config: &mut Value,
    copies: &mut Copies,
) -> Value {
    let port = from.get("port").required().count().unwrap_or_default();
    let mut name = from.get("name").required().text().unwrap_or_default();
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit();
    if !(1..=11).contains(&name.len()) || !name.chars().all(is_allowed) {
        from.get("name")
            .refuse("write up to 11 lower case letters and digits");
    } else if RESERVED_NAMES.contains(&name.as_str()) || name.starts_with(char::is_numeric) {
        name = format!("port{port}");
        from.get("name").note(&format!(
            "this name is not allowed, so the listener is {name}"
        ));
    }
    let type_ = from
        .get("type")
        .required()
        .choice(&TYPES)
        .unwrap_or("internal");
    let tls = from.get("tls").required().flag();
    let mut listener = json!({ "name": name, "port": port, "type": type_, "tls": tls });
    security::authentication(&from.get("authentication"), &mut listener, config);
    copy(&mut listener, from, &["networkPolicyPeers"]);
    let options = from.get("configuration");
    for (key, reason) in DROPPED {
        options.get(key).discard(reason);
    }
    put(
        &mut listener,
        "certificateSecret",
        certificate(&options.get("brokerCertChainAndKey"), port, copies),
    );
    let needs_tls = listener["authentication"] == "tls" || ["ingress", "route"].contains(&type_);
    if needs_tls && tls == Some(false) {
        from.get("tls")
            .refuse("mTLS, Ingresses and Routes need tls: true");
    }
    service_options(&options, type_, &mut listener);
    addresses::convert(&options, template, brokers, &mut listener);
    listener
}

fn service_options(options: &Field<'_>, type_: &str, listener: &mut Value) {
    match type_ {
        "internal" => return,
        "loadBalancer" => {
            copy(listener, options, &["externalTrafficPolicy"]);
            let node_ports = "allocateLoadBalancerNodePorts";
            put(listener, node_ports, options.get(node_ports).flag());
            put(listener, "loadBalancerClass", options.get("class").text());
            put(
                listener,
                "sourceRanges",
                options.get("loadBalancerSourceRanges").texts(),
            );
        }
        "nodePort" => {
            copy(listener, options, &["externalTrafficPolicy"]);
            options.note("a broker without advertisedHost advertises the internal IP of its node");
        }
        "ingress" => put(listener, "ingressClass", options.get("class").text()),
        _ => {}
    }
    copy(listener, options, &["ipFamilyPolicy", "ipFamilies"]);
}

/// The name of a Secret with `tls.crt` and `tls.key`.
fn certificate(from: &Field<'_>, port: usize, copies: &mut Copies) -> Option<String> {
    if !from.is_set() {
        return None;
    }
    let [secret, chain, key] =
        ["secretName", "certificate", "key"].map(|it| from.get(it).required().text());
    let secret = secret?;
    let chain = chain?;
    let key = key?;
    from.note("the certificate must cover the hosts of the new cluster");
    if chain == "tls.crt" && key == "tls.key" {
        return Some(secret);
    }
    let name = format!("{secret}-odradek-{port}");
    copies.add(
        from,
        &name,
        &[("tls.crt", &secret, &chain), ("tls.key", &secret, &key)],
    );
    from.note(&format!(
        "brokers read the copy {name}: put renewed certificates there"
    ));
    Some(name)
}
