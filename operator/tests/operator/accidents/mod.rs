//! Walks the table of `docs/internals/e2e-tests.md`: each accident happens under a running
//! operator, in virtual time, and must end as its cell says.
#![allow(clippy::unwrap_used)]

mod objects;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    sync::Arc,
    time::Duration,
};

use kube::Api;
use odradek_operator::{kubernetes::lease::Election, run::Scope};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::objects::Objects;
use super::{
    api_server::ApiServer,
    brokers::MemoryBrokers,
    copies, operator,
    permissions::ROLES,
    storage::{CLUSTER, PODS},
    topic_world,
    world::World,
};

const PAGE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../docs/internals/e2e-tests.md"
);

/// Longer than the operator waits after an event.
const STEP: Duration = Duration::from_millis(300);
/// Longer than the operator waits before it deletes a topic or a user.
const QUIET: Duration = Duration::from_secs(8);
/// The page promises this.
const HEALED_WITHIN: Duration = Duration::from_mins(10);

/// The columns of the table for accidents to a single object.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Accident {
    Deleted = 1,
    Terminating,
    Edited,
    Restored,
}

/// The rows of the page.
fn table() -> Vec<Vec<String>> {
    let page = fs::read_to_string(PAGE).unwrap().replace('`', "");
    let rows = page.lines().filter_map(|it| it.strip_prefix("| ")).skip(1);
    let rows = rows.map(|row| row.split('|').map(|it| it.trim().to_owned()).collect());
    rows.collect()
}

fn election(server: &ApiServer, identity: &str) -> Election {
    let client = operator(server, &MemoryBrokers::default()).client;
    Election::new(
        Api::default_namespaced(client),
        "odradek-operator",
        identity.into(),
    )
}

/// Runs an operator until `story` ends.
async fn operated<T>(world: &World, story: impl Future<Output = T>) -> T {
    let mut context = operator(&world.server, &world.brokers);
    context.new_token = || "another token".to_owned();
    let context = Arc::new(context);
    let scope = Scope::Cluster;
    let election = election(&world.server, "one");
    let lead = async {
        loop {
            election.win().await;
            election.keep().await;
        }
    };
    tokio::select! {
        biased;
        () = lead => unreachable!(),
        () = Box::pin(crate::run(&scope, context)) => panic!("it ended"),
        end = Box::pin(story) => end,
    }
}

/// Does what a person and then Kubernetes' garbage collector do.
fn strike(world: &World, accident: Accident, path: &str, edit: &Value, mut old: Value) {
    let server = &world.server;
    match accident {
        Accident::Deleted | Accident::Terminating if path.contains("/customresourcedef") => {
            server.terminate_crd("kafkatopics");
            server.delete(&topic_world::path("orders"));
            if accident == Accident::Deleted {
                server.delete(&topic_world::path("later"));
            }
        }
        Accident::Deleted if path == CLUSTER => server.delete_cluster(),
        Accident::Deleted if path.ends_with("/namespaces/default") => {
            world.mark_deleted(path);
            server.delete(&topic_world::path("orders"));
            world
                .all_claims()
                .for_each(|(it, _)| world.mark_deleted(&it));
            server.delete_cluster();
        }
        // Kubernetes keeps a volume until its pod is gone.
        Accident::Deleted if path.contains("/persistentvolume") => {
            world.mark_deleted(path);
            let claim = old
                .pointer("/spec/claimRef")
                .unwrap_or_else(|| &old["metadata"]);
            server.delete(&claim["name"].as_str().unwrap().replace("data-", PODS));
        }
        Accident::Deleted => server.delete(path),
        Accident::Terminating => world.mark_deleted(path),
        Accident::Edited => server.patch(path, edit.clone()),
        Accident::Restored => {
            old.as_object_mut().unwrap().remove("status");
            old["metadata"]
                .as_object_mut()
                .unwrap()
                .remove("ownerReferences");
            objects::put(server, path, old);
        }
    }
}

/// The parts of an object that have an effect.
fn content(object: Option<&Value>) -> Option<[&Value; 3]> {
    let object = object?;
    let spec = object["spec"]
        .get("holderIdentity")
        .unwrap_or_else(|| &object["spec"]);
    Some([spec, &object["data"], &object["metadata"]["labels"]])
}

/// The reasons of all conditions of the custom resources.
fn reasons(objects: &Objects) -> BTreeSet<&str> {
    let conditions = objects
        .values()
        .filter_map(|it| it["status"]["conditions"].as_array());
    conditions
        .flatten()
        .filter_map(|it| it["reason"].as_str())
        .collect()
}

/// One accident of one object.
struct Cell<'a> {
    world: &'a World,
    path: &'a str,
    before: &'a Objects,
    damaged: Option<Value>,
    began: Instant,
}

impl Cell<'_> {
    /// All words that the page could truthfully use now.
    fn outcomes(&self) -> BTreeSet<String> {
        let before = self.before;
        let now = objects::all(&self.world.server);
        let kept = |kind: &str| {
            let mut all = before
                .iter()
                .filter(|(it, _)| it.contains(kind) && *it != self.path);
            all.all(|(path, old)| {
                now.get(path)
                    .is_some_and(|it| it["metadata"]["uid"] == old["metadata"]["uid"])
            })
        };
        let topics = self.world.brokers.existing.lock().topics.len();
        if topics != 3 || !kept("/persistentvolumes/") {
            return ["records are lost".to_owned()].into();
        }

        let mut words = &reasons(&now) - &reasons(before);
        let is_calm = words.is_empty() && kept("/pods/");
        let is_late = QUIET <= self.began.elapsed();
        let [old, damaged, new] = [
            before.get(self.path),
            self.damaged.as_ref(),
            now.get(self.path),
        ]
        .map(content);
        let is_same = |(path, it): (&String, _)| {
            // The certificates follow the hosts of a restored pod for a moment.
            path == self.path
                || path.ends_with("-certificate")
                || content(now.get(path)) == content(Some(it))
        };
        let all_same =
            before.iter().all(is_same) && self.world.brokers.account_changes.lock().is_empty();
        let object = now.get(self.path).unwrap_or(&Value::Null);
        let seen = object["status"].get("observedGeneration");
        let is_seen = seen.is_none_or(|it| *it == object["metadata"]["generation"]);
        let holding = [
            ("heals", is_calm && new == old && all_same),
            ("reissued", is_calm && new.is_some() && new != damaged),
            ("no effect", is_calm && is_late && all_same),
            (
                "applied",
                words.is_empty() && is_late && is_seen && !all_same,
            ),
            ("PVs stay", is_late),
        ];
        words.extend(holding.iter().filter(|it| it.1).map(|it| it.0));
        let events = self.world.server.events();
        let events = events
            .iter()
            .filter_map(|it| Some(format!("Event {}", it["reason"].as_str()?)));
        words.into_iter().map(str::to_owned).chain(events).collect()
    }

    /// Lets time pass until the page is right. The error has the last outcomes.
    async fn ends_as(&self, expected: &str) -> Result<(), BTreeSet<String>> {
        let mut pause = STEP;
        loop {
            sleep(pause).await;
            self.world.run_storage();
            self.world.brokers.follow_pods(&self.world.server);
            self.world.run_gateway();
            let outcomes = self.outcomes();
            if outcomes.contains(expected) {
                return Ok(());
            }
            let requests = self.world.server.take_requests();
            let is_busy = requests
                .iter()
                .any(|it| !it.starts_with("GET") && !it.contains("/leases"));
            // An operator that polls so often waits for something that the page does not name.
            if HEALED_WITHIN < self.began.elapsed() || 500 < requests.len() {
                return Err(outcomes);
            }
            pause = if is_busy && self.began.elapsed() < 2 * QUIET {
                STEP
            } else {
                (3 * pause).min(8 * QUIET)
            };
        }
    }
}

async fn walk(accident: Accident) {
    let wrong = wrong_cells(accident, &objects::cluster().await, &objects::rows()).await;
    assert!(wrong.is_empty(), "{accident:?}\n{}", wrong.join("\n"));
}

async fn walk_with_pool(role: &str, replicas: usize) {
    use Accident::{Deleted, Edited, Restored, Terminating};
    let pools = json!([{ "name": "p", "roles": [role], "replicas": replicas }]);
    let cluster = objects::cluster_with(&pools).await;
    let rows = objects::rows_of_pool("p");
    let mut wrong = Vec::new();
    for accident in [Deleted, Terminating, Edited, Restored] {
        let cells = wrong_cells(accident, &cluster, &rows).await;
        wrong.extend(cells.iter().map(|it| format!("{accident:?} {it}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

async fn wrong_cells(
    accident: Accident,
    (base, backup): &(World, Objects),
    rows: &BTreeMap<String, (String, Value)>,
) -> Vec<String> {
    let mut left = table();
    let mut wrong = Vec::new();
    left.retain(|row| rows.contains_key(&row[0]));
    while !left.is_empty() {
        let world = &objects::fork(base);
        let story = async {
            // By then the operator has seen the topics and the users.
            sleep(10 * STEP).await;
            while let Some(row) = left.pop() {
                let (object, edit) = &rows[&row[0]];
                let expected = &row[accident as usize];
                let is_provoked = objects::provoke(world, object);
                if is_provoked {
                    sleep(QUIET).await;
                }
                let before = &objects::all(&world.server);
                let Some(path) = before.keys().find(|it| it.contains(&format!("/{object}"))) else {
                    return wrong.push(format!("there is no {object}"));
                };
                let old = backup.get(path).unwrap_or_else(|| &before[path]);
                world.server.take_requests();
                world.take_changes();
                strike(world, accident, path, edit, old.clone());
                // This brings the periodic reconciliation forward.
                if world.server.get(CLUSTER).is_some() {
                    world.server.patch(CLUSTER, json!({}));
                }
                let damaged = world.server.get(path);
                let began = Instant::now();
                let cell = Cell {
                    world,
                    path,
                    before,
                    damaged,
                    began,
                };
                if let Err(seen) = cell.ends_as(expected).await {
                    return wrong.push(format!("{}: not {expected}, but {seen:?}", row[0]));
                }
                // A healed cluster is as good as a new one.
                if is_provoked || expected != "heals" {
                    return;
                }
            }
        };
        operated(world, story).await;
    }
    wrong
}

#[tokio::test(start_paused = true)]
async fn each_accident_hits_a_pool_of_controllers() {
    walk_with_pool("controller", 3).await;
}

#[tokio::test(start_paused = true)]
async fn each_accident_hits_a_pool_of_brokers() {
    walk_with_pool("broker", 2).await;
}

#[tokio::test(start_paused = true)]
async fn each_object_is_deleted() {
    walk(Accident::Deleted).await;
}

#[tokio::test(start_paused = true)]
async fn each_object_is_terminating() {
    walk(Accident::Terminating).await;
}

#[tokio::test(start_paused = true)]
async fn each_object_is_edited() {
    walk(Accident::Edited).await;
}

#[tokio::test(start_paused = true)]
async fn each_object_is_restored() {
    walk(Accident::Restored).await;
}

#[tokio::test(start_paused = true)]
async fn each_object_is_copied() {
    let (world, _) = objects::cluster().await;
    let copy = copies::restore(&world, "production");
    let before = objects::all(&copy.server);
    operated(&copy, sleep(QUIET)).await;
    let now = objects::all(&copy.server);
    for (path, object) in &before {
        assert_eq!(content(Some(object)), content(now.get(path)), "{path}");
    }
    assert!(copy.brokers.existing.lock().topics.is_empty() && copy.account_names().is_empty());
    for row in table().iter().filter(|row| row[5] != "–") {
        copy.assert_says("Stalled", &row[5], "production");
    }
}

#[tokio::test(start_paused = true)]
async fn every_kind_and_object_of_the_operator_has_a_row() {
    let rows = objects::rows();
    let on_page: BTreeSet<_> = table().iter().map(|row| row[0].clone()).collect();
    assert_eq!(on_page, rows.keys().cloned().collect());
    let has_row = |begin: &str| rows.values().any(|(object, _)| object.starts_with(begin));

    // The API server of the tests refuses each request that these roles do not allow.
    // `plugin_policies` has the accidents of policies, which need a cluster without its own.
    let lists = ROLES
        .split("{{- define ")
        .filter(|it| !it.starts_with("\"operator.rules.policies\""))
        .flat_map(str::lines)
        .filter_map(|it| it.trim().strip_prefix("resources: ["));
    for resource in lists.flat_map(|it| it.split(", ")) {
        let kind = resource.split(['/', ']']).next().unwrap();
        assert!(has_row(&format!("{kind}/")), "{kind} has no row");
    }
    let (world, _) = objects::cluster().await;
    for path in world.server.contents().keys() {
        let object = path.rsplit("/default/").next().unwrap();
        if object.starts_with("secrets/demo") || object.starts_with("configmaps/") {
            assert!(has_row(object), "{object} has no row");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_lease_makes_no_second_leader() {
    let server = ApiServer::default();
    let [leader, standby] = ["one", "other"].map(|it| election(&server, it));
    leader.win().await;
    let story = async {
        sleep(STEP).await;
        server.delete("/apis/coordination.k8s.io/v1/namespaces/default/leases/odradek-operator");
        sleep(Duration::from_mins(1)).await;
    };
    tokio::select! {
        error = leader.keep() => panic!("{error}"),
        () = standby.win() => panic!("two operators lead"),
        () = story => {}
    }
}
