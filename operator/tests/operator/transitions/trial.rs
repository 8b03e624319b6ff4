//! One cluster under the checker: the real reconcilers, and the controllers around them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};

use odradek_client::{Uuid, cluster::image::Topic};
use odradek_operator::{
    cluster::{self, Context},
    kubernetes::secret::encode,
    user::{self, Departures, Users},
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    convergence,
    edits::Manifests,
    invariants::{Judge, NOW, budget},
    view::{View, all, core, is_ready, items, text},
};
use crate::{
    api_server::{ApiServer, Objects},
    brokers::{MemoryBrokers, partitions},
    handshakes::{CORE, Company, secret},
    operator,
    users::USERS,
    world::World,
};

/// Three rolls of four brokers need less than half of these rounds.
const ROUNDS_MAX: usize = 150;

const TRANSACTIONS: &str = "__transaction_state";

static COMPANY: LazyLock<Company> = LazyLock::new(Company::new);

/// An accident during the edits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hazard {
    /// The operator is killed after each write.
    Killed,
    /// The pod of the first broker that has restarted is deleted.
    CanaryDeleted,
}

pub(super) struct Trial {
    pub(super) world: World,
    manifests: Manifests,
    pub(super) judge: Arc<Mutex<Judge>>,
    hazard: Hazard,
}

impl Trial {
    /// Begins with a cluster at rest that has these manifests.
    pub(super) fn new(world: &World, manifests: &Manifests, hazard: Hazard) -> Self {
        let world = world.fork();
        let judge = Judge::new(world.brokers.clone(), manifests.clone(), objects(&world));
        let judge = Arc::new(Mutex::new(judge));
        let witness = Arc::clone(&judge);
        let check = move |write: &str, it: &Objects| witness.lock().check(write, it, false);
        world.server.show_writes(check);
        Self {
            world,
            manifests: manifests.clone(),
            judge,
            hazard,
        }
    }

    pub(super) async fn edit(&mut self, manifests: &Manifests) {
        let view = fresh(manifests).await.server.inspect(View::new);
        self.judge.lock().note_edit(manifests.clone(), view);
        self.manifests = manifests.clone();
        apply(&self.world, manifests);
    }

    /// Runs until the roll is half way: at its canary, or after it if the operator is killed.
    pub(super) async fn run_half_way(&self) -> Result<(), String> {
        self.run(if self.hazard == Hazard::Killed { 2 } else { 1 })
            .await
    }

    /// Runs until nothing changes, and compares the cluster with a fresh one.
    pub(super) async fn run_to_rest(&self) -> Result<(), String> {
        self.run(usize::MAX).await?;
        let progress = self.world.progress();
        if self.is_refused() {
            return Ok(());
        }
        let present = objects(&self.world);
        if !progress.starts_with("Ready AllBrokersReady") || budget(&present).0 != 1 {
            return Err(format!("convergence: the cluster stays at {progress}"));
        }
        convergence::compare(&present, &objects(&fresh(&self.manifests).await))?;
        let brokers = self.world.brokers.clone();
        *self.judge.lock() = Judge::new(brokers, self.manifests.clone(), present);
        Ok(())
    }

    /// Whether the operator has refused to move an address to another Service.
    pub(super) fn is_refused(&self) -> bool {
        self.world.reason("Stalled") == "UnsafeListenerChange" && self.judge.lock().has_renamed()
    }

    pub(super) fn check(&self, event: &str, has_caught_up: bool) -> Result<(), String> {
        let check = |it: &Objects| self.judge.lock().check(event, it, has_caught_up);
        self.world.server.inspect(check);
        self.judge.lock().violation.clone().map_or(Ok(()), Err)
    }

    /// Runs until this many brokers serve with a new pod, or nothing changes.
    async fn run(&self, restarts: usize) -> Result<(), String> {
        let world = &self.world;
        let before = ready_pods(world);
        let mut spares_canary = self.hazard != Hazard::CanaryDeleted;
        for _ in 0..ROUNDS_MAX {
            let version = world.server.version();
            reconcile_fully(world, self.hazard == Hazard::Killed).await?;
            self.check("a reconciliation", true)?;
            let mut restarted = ready_pods(world);
            restarted.retain(|name, uid| before.get(name).is_some_and(|it| it != uid));
            run_kubernetes(world);
            self.check("a step of Kubernetes", false)?;
            if restarts <= restarted.len() || version == world.server.version() {
                return Ok(());
            }
            if let Some(canary) = restarted.keys().next().filter(|_| !spares_canary) {
                spares_canary = true;
                world.server.delete(&format!("{CORE}/pods/{canary}"));
                self.check("the deletion of the canary", false)?;
                run_kubernetes(world);
                self.check("the return of the canary", false)?;
            }
        }
        Err(format!("convergence: no end of {}", world.progress()))
    }
}

/// A cluster at rest that was created with these manifests.
pub(super) async fn fresh(manifests: &Manifests) -> World {
    static CREATED: Mutex<BTreeMap<String, World>> = Mutex::new(BTreeMap::new());
    let key = format!("{}{}", manifests.spec, manifests.users);
    if let Some(world) = CREATED.lock().get(&key) {
        return world.fork();
    }
    let world = World {
        server: ApiServer::default(),
        brokers: MemoryBrokers::new(0),
    };
    world.server.allocate_addresses();
    furnish(&world);
    apply(&world, manifests);
    for _ in 0..ROUNDS_MAX {
        let version = world.server.version();
        let context = operator(&world.server, &world.brokers);
        reconcile(&world, &context).await.unwrap();
        run_kubernetes(&world);
        if version == world.server.version() {
            break;
        }
    }
    world.assert_progress("Ready AllBrokersReady", "");
    let mut created = CREATED.lock();
    // All pairs together would need gigabytes.
    if 200 < created.len() {
        created.clear();
    }
    created.entry(key).or_insert(world).fork()
}

pub(super) fn objects(world: &World) -> Objects {
    world.server.select(|it| !it.contains("/events/"))
}

/// Creates the objects that edits name, and the topic of a transactional producer.
fn furnish(world: &World) {
    let mut company = secret("company", &COMPANY.authority());
    company["data"]["ca.crl"] = encode(&COMPANY.crl());
    company["data"]["password"] = encode("a password");
    world.put_certificate(company);
    let domains = ["example.com", "example.org", "example.net", "default.svc"];
    let domains = domains.into_iter().chain(["demo-brokers.default.svc"]);
    let hosts: Vec<_> = domains.map(|it| format!("*.{it}")).collect();
    let hosts: Vec<_> = hosts.iter().map(String::as_str).collect();
    world.put_certificate(secret("mine", &COMPANY.issue(None, "kafka", &hosts)));
    let account = json!({ "metadata": { "name": "kafka" } });
    world
        .server
        .put(&format!("{CORE}/serviceaccounts"), account);
    let topic = Topic {
        name: TRANSACTIONS.into(),
        id: Uuid::from_u128(1),
        internal: true,
        partitions: partitions(vec![Vec::new()], 0),
    };
    let mut existing = world.brokers.existing.lock();
    existing.topics.insert(TRANSACTIONS.to_owned(), topic);
}

pub(super) fn apply(world: &World, manifests: &Manifests) {
    world.server.put_cluster(manifests.spec.clone());
    let users = manifests.users.as_object().unwrap();
    for path in world.server.select(|it| it.starts_with(USERS)).keys() {
        if !users.contains_key(path.rsplit('/').next().unwrap()) {
            world.server.delete(path);
            world.server.collect_garbage();
        }
    }
    for (name, spec) in users {
        let mut spec = spec.clone();
        spec["cluster"] = "demo".into();
        world.put_user(name, &spec);
    }
}

/// The uid of each ready pod, by its name.
fn ready_pods(world: &World) -> BTreeMap<String, String> {
    world.server.inspect(|objects| {
        let pods = all(objects, "pods").filter(|it| is_ready(it));
        let field = |pod: &Value, name: &str| text(&pod["metadata"][name]).to_owned();
        pods.map(|it| (field(it, "name"), field(it, "uid")))
            .collect()
    })
}

/// Starts operators until one has reconciled the cluster and its users. An operator that only
/// repeats the writes of an earlier one gives its successor one more write. A new certificate needs
/// two in a row: its serial number is recorded before its Secret is written.
async fn reconcile_fully(world: &World, is_killed: bool) -> Result<(), String> {
    let mut writes = 1;
    let mut attempts = BTreeSet::new();
    for _ in 0..ROUNDS_MAX {
        world.server.take_writes();
        world.server.take_requests();
        world.server.die_after(is_killed.then_some(writes));
        let context = Context {
            now: || NOW.parse().unwrap(),
            ..operator(&world.server, &world.brokers)
        };
        let result = reconcile(world, &context).await;
        if world.server.count_other_write() {
            world.server.die_after(None);
            return result;
        }
        let mut written = world.server.take_writes();
        written.retain(|it| !it.contains("/events"));
        let is_new = !written.is_empty() && attempts.insert(written);
        writes = if is_new { 1 } else { writes + 1 };
    }
    Err(format!("convergence: no end of {attempts:?}"))
}

async fn reconcile(world: &World, context: &Context<MemoryBrokers>) -> Result<(), String> {
    let reconciled = Box::pin(cluster::reconcile("demo", "default", context)).await;
    reconciled.map_err(|error| format!("convergence: {error}"))?;
    let cluster = serde_json::from_value(world.server.cluster()).unwrap();
    let access = context.keyring.get(&cluster);
    let Some(access) = access.filter(|_| !ready_pods(world).is_empty()) else {
        return Ok(());
    };
    let stored = world
        .server
        .select(|it| it.starts_with(USERS))
        .into_values();
    let admitted: Vec<_> = stored
        .map(|it| Arc::new(serde_json::from_value(it).unwrap()))
        .collect();
    let users = Users {
        admitted: &admitted,
        is_hidden: &|_| false,
        departures: &Departures::default(),
        observed: Instant::now(),
    };
    let context = context.for_cluster(&cluster);
    let reconciled = Box::pin(user::reconcile(&context, &cluster, &access, &users)).await;
    reconciled
        .map(drop)
        .map_err(|error| format!("convergence: {error}"))
}

/// Plays the StatefulSet controller, the kubelets, the proxies and cert-manager.
pub(super) fn run_kubernetes(world: &World) {
    let server = &world.server;
    server.run_pods();
    world.run_gateway();
    for (id, node) in server.configured_nodes() {
        let name = text(&node.pod["metadata"]["name"]);
        if node.pod.is_object() && node.pod["status"]["hostIP"].is_null() {
            let status = json!({ "status": { "hostIP": format!("192.0.2.{}", id + 1) } });
            server.patch(&format!("{CORE}/pods/{name}"), status);
        }
        if is_ready(&node.pod) && !world.brokers.is_unregistered(id) {
            register(world, id as i32, node.config.get("broker.rack").cloned());
        }
    }
    for certificate in server.select(|it| it.contains("/certificates/")).values() {
        let spec = &certificate["spec"];
        let name = text(&spec["secretName"]);
        let annotations =
            json!({ "cert-manager.io/certificate-name": name, "for": spec.to_string() });
        let path = format!("secrets/{name}");
        if server.inspect(|it| core(it, &path)["metadata"]["annotations"] != annotations) {
            let hosts = items(&spec["dnsNames"]).chain(items(&spec["ipAddresses"]));
            let identity = COMPANY.issue(None, "kafka", &Vec::from_iter(hosts.map(text)));
            let mut secret = secret(name, &identity);
            secret["metadata"]["annotations"] = annotations;
            world.put_certificate(secret);
        }
    }
}

/// A new broker gets a replica of the internal topic until that has three, as with real brokers.
fn register(world: &World, id: i32, rack: Option<String>) {
    let mut existing = world.brokers.existing.lock();
    if existing.brokers.insert(id, rack).is_some() {
        return;
    }
    let topic = existing.topics.get_mut(TRANSACTIONS).unwrap();
    let partition = topic.partitions.get_mut(&0).unwrap();
    if partition.replicas.len() < 3 {
        partition.replicas.push(id);
        partition.isr.push(id);
        partition.leader = partition.replicas.first().copied();
        let least = if partition.replicas.len() == 2 { 1 } else { 2 };
        let config = [("min.insync.replicas".to_owned(), least.to_string())];
        existing
            .configs
            .insert(TRANSACTIONS.to_owned(), config.into());
    }
}
