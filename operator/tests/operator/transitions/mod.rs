//! The checker for changes of a running cluster. It drives the real reconcilers through pairs of
//! edits, checks the invariants after each write, and compares the end with a fresh cluster.
//!
//! - `edits`: the clusters to begin with, and the edits
//! - `trial`: one cluster with the controllers around it
//! - `view`, `invariants`: what clients find, and what must hold for them
//! - `convergence`: the comparison at the end
//!
//! `TRANSITIONS` chooses the sequences: `all`, a number of random ones, or a part of their names.
//! `TRANSITIONS_SEED` chooses other random ones.
#![allow(clippy::unwrap_used, clippy::print_stderr)]

mod connect;
mod convergence;
mod edits;
mod invariants;
mod trial;
mod view;

use std::{
    env, fmt,
    hash::{DefaultHasher, Hash, Hasher},
    thread,
    time::Duration,
};

use odradek_operator::{kubernetes::secret::encode, run::Scope};
use parking_lot::Mutex;
use serde_json::json;
use tokio::{runtime::Builder, time::sleep};

use self::{
    edits::{Edit, Manifests, TABLE},
    invariants::published,
    trial::{Hazard, Trial, apply, fresh, objects, run_kubernetes},
    view::View,
};
use crate::{users::SECRETS, world::World};

/// The number of random sequences in a run without `TRANSITIONS`.
const SAMPLE: usize = 4;

/// Sequences in which the phases of a change conflict. Each run has them.
const CONFLICTS: [&str; 8] = [
    "open: nodePort, scram, Reverted, Killed",
    "open: port, add, Reverted, CanaryDeleted",
    "balanced: ranges, remove, InSequence, CanaryDeleted",
    "balanced: scram, public-services, Reverted, CanaryDeleted",
    "balanced: ingress, acls, Reverted, CanaryDeleted",
    "routed: add, reverse, InSequence, CanaryDeleted",
    "routed: port, hosts, Reverted, CanaryDeleted",
    "single: acls, grow, Together, CanaryDeleted",
];

/// How the two edits follow each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    /// Both at once. They are reverted when the cluster is at rest.
    Together,
    /// Both at once. They are reverted half way.
    Reverted,
    /// The second when the cluster is at rest.
    InSequence,
    /// The second half way.
    Overtaken,
}

#[derive(Clone, Copy)]
struct Sequence {
    base: &'static str,
    /// Twice the same edit stands for that edit alone.
    edits: [&'static Edit; 2],
    order: Order,
    hazard: Hazard,
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [first, second] = self.edits.map(|it| &it.name);
        write!(
            f,
            "{}: {first}, {second}, {:?}, {:?}",
            self.base, self.order, self.hazard
        )
    }
}

impl Sequence {
    /// All sequences, including those whose edits do not fit.
    fn all() -> Vec<Self> {
        let mut all = Vec::new();
        let edits = || TABLE.edits.iter().enumerate();
        let pairs = edits().flat_map(|first| edits().map(move |second| (first, second)));
        for ((one, first), (other, second)) in pairs {
            let orders = [
                (Order::Together, one <= other),
                (Order::Reverted, one <= other),
                (Order::InSequence, one != other),
                (Order::Overtaken, one != other),
            ];
            for (order, _) in orders.into_iter().filter(|it| it.1) {
                for base in TABLE.bases.keys() {
                    all.extend([Hazard::Killed, Hazard::CanaryDeleted].map(|hazard| Self {
                        base,
                        edits: [first, second],
                        order,
                        hazard,
                    }));
                }
            }
        }
        all
    }

    /// The manifests at the begin, and after each edit. `None` if an edit does not fit.
    fn manifests(self) -> Option<[Manifests; 3]> {
        let [first, second] = self.edits;
        let base = Manifests::base(self.base);
        let one = base.with(first)?;
        let both = if first.name == second.name {
            one.clone()
        } else {
            one.with(second)?
        };
        Some([base, one, both])
    }

    async fn run(self) -> Result<(), String> {
        let [base, one, both] = &self.manifests().unwrap();
        let (first, last) = match self.order {
            Order::Together | Order::Reverted => (both, base),
            Order::InSequence | Order::Overtaken => (one, both),
        };
        let mut trial = Trial::new(&fresh(base).await, base, self.hazard);
        trial.edit(first).await;
        match self.order {
            Order::Together | Order::InSequence => trial.run_to_rest().await?,
            Order::Reverted | Order::Overtaken => trial.run_half_way().await?,
        }
        trial.edit(last).await;
        trial.run_to_rest().await
    }
}

/// The sequences that the environment asks for, in the order of the seed.
fn chosen() -> Vec<Sequence> {
    let seed = env::var("TRANSITIONS_SEED").unwrap_or_default();
    let mut all = Sequence::all();
    all.sort_by_cached_key(|it| {
        let mut hasher = DefaultHasher::new();
        (&seed, it.to_string()).hash(&mut hasher);
        hasher.finish()
    });
    let fits = |it: &Sequence| it.manifests().is_some();
    let random = |count| all.iter().copied().filter(fits).take(count);
    let named = |part: &str| {
        let found = all
            .iter()
            .copied()
            .filter(|it| it.to_string().contains(part));
        let found: Vec<_> = found.filter(fits).collect();
        assert!(!found.is_empty(), "no sequence has the name {part}");
        found
    };
    match env::var("TRANSITIONS").as_deref() {
        Err(_) => CONFLICTS
            .into_iter()
            .flat_map(named)
            .chain(random(SAMPLE))
            .collect(),
        Ok("all") => random(usize::MAX).collect(),
        Ok(text) => match text.parse() {
            Ok(count) => random(count).collect(),
            Err(_) => text.split(';').flat_map(named).collect(),
        },
    }
}

#[test]
fn pairs_of_edits_keep_the_invariants_and_converge() {
    let sequences = chosen();
    eprintln!("{} sequences", sequences.len());
    let waiting = Mutex::new(sequences.into_iter());
    let next = || waiting.lock().next();
    let failed = Mutex::new(Vec::new());
    let work = || {
        let mut runtime = Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        while let Some(sequence) = next() {
            let result = runtime.block_on(Box::pin(sequence.run()));
            eprintln!(
                "TRANSITIONS='{sequence}': {}",
                result.as_ref().err().map_or("ok", |it| it)
            );
            failed
                .lock()
                .extend(result.err().map(|_| sequence.to_string()));
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    assert_eq!(failed.into_inner(), [""; 0]);
}

/// The whole operator runs here, because it must notice the accident by itself.
#[tokio::test(start_paused = true)]
async fn a_ready_user_logs_in_soon_after_its_secret_is_edited_or_deleted() {
    let base = Manifests::base("routed");
    let path = format!("{SECRETS}/alice");
    for is_deleted in [false, true] {
        let trial = Trial::new(&fresh(&base).await, &base, Hazard::CanaryDeleted);
        let server = &trial.world.server;
        server.show_writes(|_, _| ());
        let accident = async {
            sleep(Duration::from_secs(15)).await;
            if is_deleted {
                server.delete(&path);
            } else {
                server.patch(&path, json!({ "data": { "password": encode("mine") } }));
            }
        };
        let scope = Scope::Namespace("default".to_owned());
        tokio::join!(trial.world.run_operator_in(&scope, 30), accident);
        assert_eq!(trial.world.user_reason("alice", "Ready"), "UserReady");
        let trial = Trial::new(&trial.world, &base, Hazard::CanaryDeleted);
        trial.check("the accident", true).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_is_applied_again_keeps_its_node_ports_unless_they_are_taken() {
    let base = Manifests::base("single");
    let advertised = |world: &World| world.server.inspect(View::new).sockets.remove(0).address;
    for is_taken in [false, true] {
        let world = fresh(&base).await;
        let before = (objects(&world), advertised(&world));
        let spec = world.service("demo-kafka-out")["spec"].take();
        world.server.delete_cluster();
        if is_taken {
            let rival = json!({ "metadata": { "name": "rival" }, "spec": spec });
            world.server.put("/api/v1/namespaces/other/services", rival);
        }
        apply(&world, &base);
        for _ in 0..5 {
            world.reconcile().await;
            run_kubernetes(&world);
        }
        world.assert_progress("Ready AllBrokersReady", "");
        assert_eq!(advertised(&world), before.1);
        assert_eq!(
            published(&objects(&world)) != published(&before.0),
            is_taken
        );
    }
}
