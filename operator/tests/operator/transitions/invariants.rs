//! The seven invariants of a change, as docs/design/operator.md numbers them.

use std::collections::{BTreeMap, BTreeSet};

use odradek_operator::{kubernetes::secret::entry, pki::authority::Identity};
use serde_json::Value;

use super::{
    edits::Manifests,
    view::{Socket, View, all, core, is_ready, items, kind, text},
};
use crate::{api_server::Objects, brokers::MemoryBrokers, handshakes::Dial, storage::CLUSTER};

/// The time of all edits. The clusters are an hour older.
pub(super) const NOW: &str = "2026-01-01T01:00:00Z";

type Verdict = Result<(), String>;

macro_rules! ensure {
    ($condition:expr, $($message:tt)*) => {
        if !$condition {
            return Err(format!($($message)*));
        }
    };
}

/// Checks the states between two moments at which a cluster is at rest.
pub(super) struct Judge {
    brokers: MemoryBrokers,
    /// The objects before the first edit.
    start: Objects,
    /// The manifests before the first edit and after each one, each with its cluster at rest.
    references: Vec<(Manifests, View)>,
    /// How many evictions the budget allowed at the last check, and how many pods were ready.
    budget: (i64, i64),
    handshakes: Handshakes,
    pub(super) violation: Option<String>,
}

#[derive(Default)]
struct Handshakes {
    /// The inputs of those that have succeeded.
    done: BTreeSet<String>,
    /// Whether the status has said that a certificate lacks a name.
    has_warned: bool,
}

impl Handshakes {
    fn note_warning(&mut self, objects: &Objects) {
        let conditions = objects[CLUSTER]["status"]["conditions"].to_string();
        self.has_warned |= conditions.contains("SAN");
    }
}

impl Judge {
    pub(super) fn new(brokers: MemoryBrokers, manifests: Manifests, start: Objects) -> Self {
        let mut handshakes = Handshakes::default();
        handshakes.note_warning(&start);
        Self {
            brokers,
            references: vec![(manifests, View::new(&start))],
            budget: budget(&start),
            start,
            handshakes,
            violation: None,
        }
    }

    pub(super) fn note_edit(&mut self, manifests: Manifests, fresh: View) {
        self.references.push((manifests, fresh));
    }

    /// Whether `out` has got another name, which may move a node port or a host to another Service.
    pub(super) fn has_renamed(&self) -> bool {
        let mut listeners = self.references.iter().flat_map(|it| it.0.listeners());
        listeners.any(|it| it["name"] == "outer")
    }

    /// Checks the state after an `event`. `has_caught_up` says that the operator has seen it.
    pub(super) fn check(&mut self, event: &str, objects: &Objects, has_caught_up: bool) {
        if self.violation.is_some() || event.contains("/events") {
            return;
        }
        self.handshakes.note_warning(objects);
        let view = View::new(objects);
        let verdicts = [
            self.brokers_are_reachable(&view),
            self.no_new_client_gets_less_protection(&view),
            only_served_listeners_are_named(objects, &view, has_caught_up),
            self.no_grant_is_missing(objects, &view),
            self.other_listeners_are_unaffected(objects, &view),
            self.at_most_one_broker_is_taken(event, objects),
            self.ready_users_log_in(objects, &view, has_caught_up),
        ];
        let mut verdicts = (1..).zip(verdicts);
        self.violation = verdicts.find_map(|(number, it)| {
            Some(format!("invariant {number}: {} (after {event})", it.err()?))
        });
    }

    fn reference_sockets(&self) -> impl Iterator<Item = (usize, &View, &Socket)> {
        let views = self.references.iter().map(|it| &it.1).enumerate();
        views.flat_map(|(at, view)| view.sockets.iter().map(move |it| (at, view, it)))
    }

    /// A node port or a host leads to one port of the pods. So a broker that starts with another
    /// port has until it is ready.
    fn brokers_are_reachable(&self, view: &View) -> Verdict {
        for socket in &view.sockets {
            let is_related = |it: &Socket| it.listener == socket.listener || it.port == socket.port;
            let related = || self.reference_sockets().filter(|it| is_related(it.2));
            if !socket.is_ready && related().any(|it| it.2.port != socket.port) {
                continue;
            }
            let Socket { pod, address, .. } = socket;
            let arriving = view.clients_of(address, socket);
            let arriving = arriving.ok_or_else(|| format!("{address} does not lead to {pod}"))?;
            ensure!(
                !view.clients(socket).is_empty(),
                "nobody may reach {address}"
            );
            // New clients wait for new protection.
            if related().any(|it| it.2.login != socket.login || it.2.has_acls != socket.has_acls) {
                continue;
            }
            let alike = related().filter(|it| kind(&it.2.address) == kind(address));
            let admitted = alike.filter_map(|(_, view, it)| view.clients_of(&it.address, it));
            let admitted = admitted.reduce(|a, b| &a & &b).unwrap_or_default();
            let missing = &admitted - &arriving;
            ensure!(missing.is_empty(), "{missing:?} cannot reach {address}");
        }
        Ok(())
    }

    /// A client that earlier manifests admit may also meet the login of later ones.
    fn no_new_client_gets_less_protection(&self, view: &View) -> Verdict {
        let last = self.references.len() - 1;
        for socket in &view.sockets {
            let mut clients = view.clients(socket);
            for (at, view, allowed) in self.reference_sockets() {
                let has_login = ["none", &socket.login].contains(&allowed.login.as_str())
                    || at < last && socket.login != "none";
                if !clients.is_empty() && has_login && (socket.has_acls || !allowed.has_acls) {
                    clients = &clients - &view.clients(allowed);
                }
            }
            ensure!(clients.is_empty(), "{clients:?} reach {socket:?}");
        }
        Ok(())
    }

    /// A user has a grant once the operator has written a status for it.
    fn no_grant_is_missing(&self, objects: &Objects, view: &View) -> Verdict {
        if !view.sockets.iter().any(|it| it.has_acls) {
            return Ok(());
        }
        let accounts = self.brokers.accounts.lock();
        let stored = || accounts.values().flat_map(|it| &it.acls);
        for user in all(objects, "kafkausers") {
            let principal = text(&user["status"]["principal"]);
            let is_seen = user["status"]["observedGeneration"] == user["metadata"]["generation"];
            let topic = text(&user["spec"]["acls"][0]["name"]);
            let has_it = stored().any(|it| it.principal == principal && it.resource.name == topic);
            ensure!(
                has_it || !is_seen,
                "a broker denies {principal} the topic {topic}"
            );
        }
        Ok(())
    }

    /// Another CA changes the `ca.crt` of every user, so then only the old Secret must still work.
    fn other_listeners_are_unaffected(&mut self, objects: &Objects, view: &View) -> Verdict {
        let manifests = || self.references.iter().map(|it| &it.0);
        let first = &self.references[0].0;
        let is_constant = |part: &dyn Fn(&Manifests) -> Vec<&Value>| {
            manifests().all(|it| part(it) == part(first))
        };
        let keeps_signer = is_constant(&|it| vec![&it.spec["certificates"]["authoritySecret"]]);
        let keeps_roots = is_constant(&|it| {
            let issuers = it.listeners().filter_map(|it| it.get("certificateIssuer"));
            issuers.chain([&it.spec["certificates"]]).collect()
        });
        let is_kept = |old: &&Value| manifests().all(|it| it.listeners().any(|it| it == *old));
        let before = published(&self.start);
        let now = published(objects);
        for name in first
            .listeners()
            .filter(is_kept)
            .map(|it| text(&it["name"]))
        {
            let [old, new] = [&before, &now].map(|it| it.get(name).map(|it| fixed_part(it)));
            ensure!(
                old == new,
                "the address of {name} was {old:?}, and is {new:?}"
            );
            for user in all(&self.start, "kafkausers") {
                let user_name = text(&user["metadata"]["name"]);
                if user["status"]["bootstrapServers"] != before[name]
                    || !is_constant(&|it| vec![&it.users[user_name]])
                {
                    continue;
                }
                let mut users = all(objects, "kafkausers");
                let present = users
                    .find(|it| it["metadata"]["name"] == user_name)
                    .unwrap();
                let servers = text(&present["status"]["bootstrapServers"]);
                ensure!(
                    old == Some(fixed_part(servers)),
                    "{user_name} is sent to {servers}"
                );
                let secret = secret_of(&self.start, user);
                let is_same = fixed_entries(secret) == fixed_entries(secret_of(objects, user));
                ensure!(
                    is_same || !keeps_roots,
                    "the Secret of {user_name} has changed"
                );
                if keeps_signer && (keeps_roots || name == "steady") {
                    let sockets = view.sockets.iter().filter(|it| it.listener == name);
                    for socket in sockets.filter(|it| it.is_ready) {
                        shake(
                            &mut self.handshakes,
                            objects,
                            secret,
                            &socket.address,
                            socket,
                        )?;
                    }
                }
            }
        }
        Ok(())
    }

    fn at_most_one_broker_is_taken(&mut self, event: &str, objects: &Objects) -> Verdict {
        let (allowed, ready) = budget(objects);
        let (was_allowed, was_ready) = std::mem::replace(&mut self.budget, (allowed, ready));
        let is_eviction = event.ends_with("/eviction") && ready < was_ready;
        ensure!(
            !is_eviction || 0 < was_allowed,
            "the budget refuses the operator"
        );
        let wanted = replicas(all(objects, "statefulsets"));
        let down = (wanted - ready).max(0);
        ensure!(
            allowed == 0 || down + allowed <= 1,
            "{down} down, and {allowed} may be evicted"
        );
        Ok(())
    }

    fn ready_users_log_in(&mut self, objects: &Objects, view: &View, is_due: bool) -> Verdict {
        for user in all(objects, "kafkausers").filter(|it| is_due && is_ready(it)) {
            let name = text(&user["metadata"]["name"]);
            let secret = secret_of(objects, user);
            if user["spec"]["authentication"] == "external" {
                continue;
            }
            ensure!(secret.is_object(), "{name} is ready without a Secret");
            let account = text(&user["status"]["principal"]).trim_start_matches("User:");
            let known = self.brokers.passwords.lock().get(account).cloned();
            ensure!(
                entry(secret, "password") == known,
                "the password of {name} is refused"
            );
            let ready = || view.sockets.iter().filter(|it| it.is_ready);
            for address in text(&user["status"]["bootstrapServers"]).split(',') {
                let mut behind = ready().filter(|it| view.clients_of(address, it).is_some());
                let Some(first) = behind.next() else {
                    ensure!(
                        ready().next().is_none(),
                        "{name} finds no broker at {address}"
                    );
                    continue;
                };
                shake(&mut self.handshakes, objects, secret, address, first)?;
                for socket in ready().filter(|it| it.listener == first.listener) {
                    ensure!(accepts(socket, user, secret), "{socket:?} refuses {name}");
                    shake(
                        &mut self.handshakes,
                        objects,
                        secret,
                        &socket.address,
                        socket,
                    )?;
                }
            }
        }
        Ok(())
    }
}

/// With fewer than three brokers, one restart can end a listener before the operator learns of it.
fn only_served_listeners_are_named(objects: &Objects, view: &View, has_caught_up: bool) -> Verdict {
    let wanted = replicas(all(objects, "statefulsets"));
    let ready = || view.sockets.iter().filter(|it| it.is_ready);
    let serving = BTreeSet::from_iter(ready().map(|it| &it.pod)).len() as i64;
    if serving < 2 && serving < wanted || wanted < 3 && !has_caught_up {
        return Ok(());
    }
    let leads_to = |servers: &str, socket: &Socket| {
        !has_caught_up
            || servers
                .split(',')
                .all(|it| view.clients_of(it, socket).is_some())
    };
    for (name, servers) in published(objects) {
        let is_served = ready().any(|it| it.listener == name && leads_to(servers, it));
        ensure!(is_served, "the status names {name} at {servers}");
    }
    for user in all(objects, "kafkausers") {
        let secret = secret_of(objects, user);
        let servers = user["status"]["bootstrapServers"].as_str();
        let is_found = |it: &Socket| servers.is_none_or(|servers| leads_to(servers, it));
        let is_served = ready().any(|it| accepts(it, user, secret) && is_found(it));
        let protocol = protocol(secret);
        let name = &user["metadata"]["name"];
        ensure!(
            is_served || protocol.is_none(),
            "{name} gets {protocol:?} at {servers:?}"
        );
    }
    Ok(())
}

/// The addresses in the status, by the name of their listener.
pub(super) fn published(objects: &Objects) -> BTreeMap<&str, &str> {
    let listeners = items(&objects[CLUSTER]["status"]["listeners"]);
    listeners
        .map(|it| (text(&it["name"]), text(&it["bootstrapServers"])))
        .collect()
}

/// The nodes in an address come and go with their brokers.
fn fixed_part(servers: &str) -> &str {
    let port = servers.rsplit(':').next();
    port.filter(|_| kind(servers) == "node").unwrap_or(servers)
}

fn secret_of<'a>(objects: &'a Objects, user: &Value) -> &'a Value {
    core(
        objects,
        &format!("secrets/{}", text(&user["status"]["secretName"])),
    )
}

fn protocol(secret: &Value) -> Option<String> {
    let properties = entry(secret, "client.properties")?;
    let mut lines = properties.lines();
    lines.find_map(|it| Some(it.strip_prefix("security.protocol=")?.to_owned()))
}

fn accepts(socket: &Socket, user: &Value, secret: &Value) -> bool {
    let has_password = user["spec"]["authentication"] == "scram";
    let login = if has_password {
        "SCRAM-SHA-512"
    } else {
        "mTLS"
    };
    socket.login == login && protocol(secret).as_ref() == Some(&socket.protocol)
}

/// Makes the TLS handshake of a user with a socket. Only the cluster CA can certify any node, so
/// for the certificate of another one a warning suffices.
fn shake(
    handshakes: &mut Handshakes,
    objects: &Objects,
    secret: &Value,
    address: &str,
    socket: &Socket,
) -> Verdict {
    let own = core(objects, "secrets/demo-brokers-certificate");
    let presented = core(objects, &format!("secrets/{}", socket.certificate));
    let host = address.rsplit_once(':').unwrap().0;
    let versions = [secret, own, presented].map(|it| &it["metadata"]["resourceVersion"]);
    let inputs = format!("{host} {versions:?}");
    if socket.certificate.is_empty() || handshakes.done.contains(&inputs) {
        return Ok(());
    }
    let identity = |secret: &Value| {
        Some(Identity {
            key: entry(secret, "tls.key")?.into(),
            chain: entry(secret, "tls.crt")?,
            bundle: entry(own, "ca.crt")?,
        })
    };
    let root = if socket.certificate == "mine" {
        presented
    } else {
        secret
    };
    let dial = Dial {
        server: &identity(presented).unwrap(),
        host,
        trusted: &entry(root, "ca.crt").unwrap(),
        client: None,
        at: NOW,
    };
    let client = identity(secret);
    let result = Dial {
        client: client.as_ref(),
        ..dial
    }
    .run();
    let is_excused = kind(address) == "node" && presented != own && handshakes.has_warned;
    ensure!(
        result.is_ok() || is_excused,
        "TLS with {address} fails: {result:?}"
    );
    handshakes.done.insert(inputs);
    Ok(())
}

fn replicas<'a>(sets: impl Iterator<Item = &'a Value>) -> i64 {
    sets.filter_map(|it| it["spec"]["replicas"].as_i64()).sum()
}

/// How many evictions Kubernetes allows, and how many pods are ready. For `maxUnavailable`, it
/// expects only the pods of StatefulSets that have at least one.
pub(super) fn budget(objects: &Objects) -> (i64, i64) {
    let ready = all(objects, "pods").filter(|it| is_ready(it)).count() as i64;
    let has_pod = |set: &&Value| {
        let mut owners = all(objects, "pods").map(|it| &it["metadata"]["ownerReferences"][0]);
        owners.any(|it| it["uid"] == set["metadata"]["uid"])
    };
    let expected = replicas(all(objects, "statefulsets").filter(has_pod));
    let needed = all(objects, "poddisruptionbudgets").find_map(|it| {
        let most = it["spec"]["maxUnavailable"].as_i64();
        most.map(|it| expected - it)
            .or_else(|| it["spec"]["minAvailable"].as_i64())
    });
    ((ready - needed.unwrap_or(0).max(0)).max(0), ready)
}

/// The entries of a user's Secret, with only the fixed part of its address.
fn fixed_entries(secret: &Value) -> Vec<(&String, String)> {
    let read = |key: &str| entry(secret, key).unwrap_or_default();
    let servers = read("bootstrap.servers");
    let fixed = fixed_part(&servers);
    let keys = secret["data"].as_object().into_iter().flatten();
    keys.map(|(key, _)| (key, read(key).replace(&servers, fixed)))
        .collect()
}
