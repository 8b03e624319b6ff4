//! A cluster as its clients find it. It is read from config files, pods, Services, routes and the
//! NetworkPolicy, with none of the operator's own reasoning.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::{api_server::Objects, firewall::POLICIES, handshakes::CORE};

/// Pods by their namespace. `app` is a pod of `default` with the label `app: a`.
const PODS: [&str; 4] = ["default", "app", "shop", "stranger"];
/// The networks of clients outside Kubernetes.
const NETWORKS: [&str; 3] = ["10.0.0.0/8", "192.168.0.0/16", "the internet"];

/// Kinds of clients, such as the pods of a namespace, or those behind one Gateway.
pub(super) type Clients = BTreeSet<String>;

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The objects of one kind, such as `services`.
pub(super) fn all<'a>(
    objects: &'a Objects,
    kind: &str,
) -> impl Iterator<Item = &'a Value> + use<'a> {
    let part = format!("/default/{kind}/");
    let found = objects.iter().filter(move |it| it.0.contains(&part));
    found.map(|it| it.1)
}

/// An object of the core API, such as `secrets/alice`, or else null.
pub(super) fn core<'a>(objects: &'a Objects, path: &str) -> &'a Value {
    objects
        .get(&format!("{CORE}/{path}"))
        .unwrap_or(&Value::Null)
}

pub(super) fn is_ready(object: &Value) -> bool {
    items(&object["status"]["conditions"]).any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// The config file that a pod reads.
pub(super) fn config<'a>(objects: &'a Objects, pod: &Value) -> &'a str {
    let mut arguments = items(&pod["spec"]["containers"][0]["args"]);
    let suffix = arguments.find_map(|it| text(it).split_once("$(POD_NAME)"));
    let file = format!("{}{}", text(&pod["metadata"]["name"]), suffix.unwrap().1);
    text(&core(objects, "configmaps/demo-brokers")["data"][file])
}

/// One listener of one broker.
#[derive(Debug, Clone)]
pub(super) struct Socket {
    pub(super) pod: String,
    pub(super) is_ready: bool,
    pub(super) listener: String,
    pub(super) port: u64,
    /// The address that the broker advertises.
    pub(super) address: String,
    pub(super) protocol: String,
    /// The SASL mechanism, `mTLS` or `none`.
    pub(super) login: String,
    pub(super) has_acls: bool,
    /// The Secret with the certificate that it presents.
    pub(super) certificate: String,
}

/// One way to a port of a pod.
#[derive(Debug, Clone)]
struct Path {
    /// `HOST:PORT`, with the host `node` for any node. A proxy has no port.
    address: String,
    pod: String,
    port: u64,
    clients: Clients,
}

#[derive(Debug, Clone)]
pub(super) struct View {
    pub(super) sockets: Vec<Socket>,
    paths: Vec<Path>,
}

impl View {
    pub(super) fn new(objects: &Objects) -> Self {
        let sockets = all(objects, "pods").flat_map(|it| sockets(objects, it));
        let sockets: Vec<_> = sockets.collect();
        let direct = sockets.iter().map(|it| Path {
            address: format!("{}.demo-brokers.default.svc:{}", it.pod, it.port),
            pod: it.pod.clone(),
            port: it.port,
            clients: PODS.map(str::to_owned).into(),
        });
        let mut paths: Vec<_> = direct.collect();
        for service in all(objects, "services") {
            add_paths(objects, service, &mut paths);
        }
        if let Some(policy) = objects.get(&format!("{POLICIES}/demo-brokers")) {
            for path in &mut paths {
                path.clients.retain(|it| admits(policy, it, path.port));
            }
        }
        Self { sockets, paths }
    }

    /// The clients that arrive at a socket by any way.
    pub(super) fn clients(&self, socket: &Socket) -> Clients {
        let paths = self.paths_to(socket);
        paths.flat_map(|it| it.clients.clone()).collect()
    }

    /// The clients that arrive at a socket if they dial this address. `None` if it leads elsewhere.
    pub(super) fn clients_of(&self, address: &str, socket: &Socket) -> Option<Clients> {
        let (host, port) = address.rsplit_once(':')?;
        let dialed = match kind(address) {
            "node" => format!("node:{port}"),
            "proxy" => host.to_owned(),
            _ => address.to_owned(),
        };
        let paths = self.paths_to(socket).filter(|it| it.address == dialed);
        paths.map(|it| it.clients.clone()).reduce(|a, b| &a | &b)
    }

    fn paths_to(&self, socket: &Socket) -> impl Iterator<Item = &Path> {
        let paths = self.paths.iter();
        paths.filter(|it| it.pod == socket.pod && it.port == socket.port)
    }
}

/// The kind of object that answers at an address.
pub(super) fn kind(address: &str) -> &'static str {
    let marks = [
        ("192.0.2.", "node"),
        (".example.net", "node"),
        (".example.com", "proxy"),
        (".example.org", "balancer"),
        (".demo-brokers.", "pod"),
    ];
    let found = marks.into_iter().find(|it| address.contains(it.0));
    found.map_or("service", |it| it.1)
}

/// Whether a scale-down removes this broker. Its file goes in the reconciliation that ends its pod.
fn is_leaving(objects: &Objects, pod: &Value) -> bool {
    let mut claims = all(objects, "persistentvolumeclaims").map(|it| &it["metadata"]);
    let claim = claims.find(|it| text(&it["name"]).ends_with(text(&pod["metadata"]["name"])));
    let task = claim.map(|it| text(&it["annotations"]["kafka.odradek.io/task"]));
    matches!(task, Some("Leave" | "Left"))
}

fn sockets(objects: &Objects, pod: &Value) -> Vec<Socket> {
    let lines = config(objects, pod).lines();
    let config: BTreeMap<_, _> = lines.filter_map(|it| it.split_once('=')).collect();
    let entry = |key: &str, name: &str| {
        let mut entries = config.get(key)?.split(',');
        entries.find_map(|it| it.strip_prefix(name)?.strip_prefix(':'))
    };
    let socket = |(name, port): (&str, &str)| {
        let listener = name.to_lowercase();
        let own = |key: &str| config.get(&*format!("listener.name.{listener}.{key}"));
        let mutual = own("ssl.client.auth").map(|_| &"mTLS");
        let login = own("sasl.enabled.mechanisms").or(mutual);
        let folder = own("ssl.keystore.location").and_then(|it| it.rsplit('/').next());
        let volume = format!("tls-{}", folder.unwrap_or_default());
        let volume = items(&pod["spec"]["volumes"]).find(|it| it["name"] == volume);
        let address = entry("advertised.listeners", name).unwrap();
        let protocol = entry("listener.security.protocol.map", name);
        let node = text(&pod["status"]["hostIP"]);
        Socket {
            pod: text(&pod["metadata"]["name"]).to_owned(),
            is_ready: is_ready(pod),
            port: port.parse().unwrap(),
            address: address[2..].replace("[${node:ODRADEK_NODE_IP}]", node),
            protocol: protocol.unwrap_or("PLAINTEXT").to_owned(),
            login: (*login.unwrap_or(&"none")).to_owned(),
            has_acls: config.contains_key("authorizer.class.name"),
            certificate: volume.map_or_default(|it| text(&it["secret"]["secretName"]).to_owned()),
            listener,
        }
    };
    let Some(bound) = config.get("listeners") else {
        assert!(is_leaving(objects, pod), "a pod lacks its file");
        return Vec::new();
    };
    let bound = bound.split(',').filter_map(|it| it.split_once("://:"));
    let for_clients = bound.filter(|it| !["REPLICATION", "CONTROLLER"].contains(&it.0));
    for_clients.map(socket).collect()
}

/// Adds the ways through a Service, with its load balancer and its routes.
fn add_paths(objects: &Objects, service: &Value, paths: &mut Vec<Path>) {
    let spec = &service["spec"];
    let name = text(&service["metadata"]["name"]);
    let only = &spec["selector"]["statefulset.kubernetes.io/pod-name"];
    let pods = all(objects, "pods").filter(|it| only.is_null() || it["metadata"]["name"] == *only);
    let pods: Vec<_> = pods.collect();
    for port in items(&spec["ports"]) {
        let number = &port["port"];
        let inside = PODS.map(str::to_owned).into();
        let mut ways = vec![(format!("{name}.default.svc:{number}"), inside)];
        if let Some(node_port) = port["nodePort"].as_u64() {
            ways.push((format!("node:{node_port}"), ["a node".to_owned()].into()));
        }
        if let Some(host) = service["status"]["loadBalancer"]["ingress"][0]["hostname"].as_str() {
            ways.push((format!("{host}:{number}"), balanced_clients(service)));
        }
        let routes = routes(objects, name, number).into_iter();
        ways.extend(routes.map(|(host, proxy)| (host, [proxy].into())));
        for pod in &pods {
            let mut declared = items(&pod["spec"]["containers"][0]["ports"]);
            let named = declared.find(|it| it["name"] == port["targetPort"]);
            let target = named.map_or(&port["targetPort"], |it| &it["containerPort"]);
            let Some(target) = target.as_u64() else {
                continue;
            };
            paths.extend(ways.iter().cloned().map(|(address, clients)| Path {
                address,
                pod: text(&pod["metadata"]["name"]).to_owned(),
                port: target,
                clients,
            }));
        }
    }
}

fn balanced_clients(service: &Value) -> Clients {
    let scheme = service["metadata"]["annotations"]["scheme"].as_str();
    let ranges = &service["spec"]["loadBalancerSourceRanges"];
    let is_admitted = |network: &&str| ranges[0].is_null() || items(ranges).any(|it| it == network);
    let admitted = NETWORKS.into_iter().filter(is_admitted);
    let client = |it| format!("{it} through a {} balancer", scheme.unwrap_or("private"));
    admitted.map(client).collect()
}

/// The hosts that lead to a port of a Service, each with its proxy.
fn routes(objects: &Objects, service: &str, port: &Value) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut add = |host: &Value, proxy: String| found.push((text(host).to_owned(), proxy));
    for spec in all(objects, "ingresses").map(|it| &it["spec"]) {
        for rule in items(&spec["rules"]) {
            let backend = &rule["http"]["paths"][0]["backend"]["service"];
            if backend["name"] == service && backend["port"]["number"] == *port {
                add(
                    &rule["host"],
                    format!("the class {}", spec["ingressClassName"]),
                );
            }
        }
    }
    for spec in all(objects, "tlsroutes").map(|it| &it["spec"]) {
        let backend = &spec["rules"][0]["backendRefs"][0];
        if backend["name"] == service && backend["port"] == *port {
            let section = &spec["parentRefs"][0]["sectionName"];
            items(&spec["hostnames"]).for_each(|it| add(it, format!("the Gateway {section}")));
        }
    }
    for route in all(objects, "routes").filter(|it| it["spec"]["to"]["name"] == service) {
        let scheme = &route["metadata"]["labels"]["scheme"];
        add(&route["spec"]["host"], format!("the router {scheme}"));
    }
    found
}

/// Only a rule without sources admits clients from outside Kubernetes.
fn admits(policy: &Value, client: &str, port: u64) -> bool {
    let is_source = |peer: &Value| {
        let namespace = &peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"];
        match peer.get("podSelector") {
            Some(pods) => client == "app" && pods["matchLabels"]["app"] == "a",
            None => namespace == client || namespace == "default" && client == "app",
        }
    };
    items(&policy["spec"]["ingress"]).any(|rule| {
        (rule["from"].is_null() || items(&rule["from"]).any(is_source))
            && (rule["ports"].is_null() || items(&rule["ports"]).any(|it| it["port"] == port))
    })
}
