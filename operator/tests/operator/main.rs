//! The operator against an API server and brokers in memory, with the requests that it really
//! makes.
//!
//! - `api_server`: keeps objects, counts writes, and fails on demand
//! - `brokers`, `memory_topics`, `memory_backup`, `memory_loads`, `accounts`: brokers in memory
//! - `real_brokers`: three processes of the real broker
//! - `topic_world`: a cluster with KafkaTopics, for `topics` and these:
//!   - `topic_mistakes`: a bad topic harms no other, in memory and on real brokers
//!   - `topic_namespaces`: no namespace gets the topic of another one
//!   - `topic_restores`: topics from the backup
//! - `clusters`, `topics`: single reconciliations, and the resulting status
//! - `creation`: an operator that is killed while it creates a cluster
//! - `failures`, `waits`: errors and dead ends reach the status; `reasons`: the manual has them all
//! - `additions`: labels, sidecars, and the ids that a namespace assigns
//! - `accidents`: each object against each accident; `labels`: applications with a cluster's labels
//! - `rolls`: brokers that are restarted for changed settings
//! - `preflight`, `canary`: a bad change reaches no broker, or only one
//! - `revisions`: defaults that come from what runs, and `kubectl rollout restart`
//! - `upgrades`: features, dynamic configuration, and rolls that meet other trouble
//! - `placement`, `many_nodes`: the zones of a new cluster, and the memory for reading nodes
//! - `repairs`: dead nodes, lost volumes, failed disks
//! - `volumes`: volumes that grow, are in the wrong place, or only seem to be lost
//! - `volume_accidents`: deleted PVCs, PVs and their owners; `storage`: PVs in memory, for these
//! - `pool_accidents`: deleted PVCs of the few nodes that have the last copies
//! - `replacements`: new zones and new storage classes
//! - `replication`: a cluster that knows which volumes have the records
//! - `safety`: no step endangers a partition or the quorum, from random states
//! - `world`: a running cluster, for several of these
//! - `rebalancing`, `growth`, `maintenance`: work that nobody has to ask for, and its windows
//! - `controllers`, `memory_quorum`: controller pools, and moves of the quorum
//! - `ephemeral`: brokers without PVCs
//! - `scaling`: brokers that come and go; `pools`: pools and zones that do
//! - `listeners`, `certificates`, `users`: access to the cluster, and credentials
//! - `transitions`: pairs of edits, with the invariants checked after each write
//! - `own_authority`, `cert_manager`, `logins`, `routes`: listeners that depend on other systems
//! - `identity`, `copies`: accidents with generated Secrets, and restores into another namespace
//! - `secret_backups`: generated Secrets last as long as the PVs
//! - `revocation`: the CRLs, and the certificates of deleted users
//! - `firewall`: who may connect; `older_clusters`: new defaults harm no running cluster
//! - `policies`: the audit log and the topic policy
//! - `handshakes`: TLS in memory, for these
//! - `user_secrets`, `user_namespaces`: the Secrets of users, and users of other namespaces
//! - `topic_accidents`, `user_accidents`, `definitions`: deleted CRDs, prunes and old backups
//! - `buckets`, `restores`: the bucket and the backup of a cluster, and a cluster from a backup
//! - `mirrors`, `memory_mirrors`: KafkaMirrors, and the KafkaTopics that wait for them
//! - `connects`, `connectors`, `connect_world`, `memory_workers`: Kafka Connect
//! - `budgets`: the limits of namespaces, and the Secrets of their users
//! - `permissions`, `least_privilege`: the chart's roles; `confined`: Roles in listed namespaces
//! - `running`: the whole operator with its watches, in virtual time

mod accidents;
mod accounts;
mod additions;
mod api_server;
mod brokers;
mod buckets;
mod budgets;
mod canary;
mod cert_manager;
mod certificates;
mod clusters;
mod confined;
mod connect_world;
mod connectors;
mod connects;
mod controllers;
mod copies;
mod creation;
mod definitions;
mod deletion_policy;
mod election;
mod ephemeral;
mod failures;
mod firewall;
mod growth;
mod handshakes;
mod identity;
mod labels;
mod least_privilege;
mod listener_changes;
mod listeners;
mod logins;
mod maintenance;
mod many_nodes;
mod memory_backup;
mod memory_loads;
mod memory_mirrors;
mod memory_quorum;
mod memory_topics;
mod memory_workers;
mod mirrors;
mod older_clusters;
mod openshift_routes;
mod own_authority;
mod permissions;
mod placement;
mod plugin_policies;
mod policies;
mod pool_accidents;
mod pools;
mod ports;
mod preflight;
mod real_brokers;
mod reasons;
mod rebalancing;
mod relay;
mod repairs;
mod replacements;
mod replication;
mod restores;
mod revisions;
mod revocation;
mod rolls;
mod routes;
mod running;
mod safety;
mod scaling;
mod secret_backups;
mod services;
mod stalls;
mod storage;
mod topic_accidents;
mod topic_defaults;
mod topic_mistakes;
mod topic_namespaces;
mod topic_restores;
mod topic_world;
mod topic_zones;
mod topics;
mod transitions;
mod upgrades;
mod user_accidents;
mod user_namespaces;
mod user_secrets;
mod users;
mod volume_accidents;
mod volumes;
mod waits;
mod world;

use std::sync::Arc;

use kube::{Client, runtime::events::Recorder};
use odradek_operator::{
    cluster::{Context, Lifetimes, model::validate::OperatorEnvironment},
    connect::rest::Transport,
    credentials::access::Keyring,
    run::{Scope, reconcile_all, telemetry::Metrics},
};

use self::{api_server::ApiServer, brokers::MemoryBrokers};

/// Runs the whole operator, for a test without Kafka Connect.
async fn run(scope: &Scope, context: Arc<Context<MemoryBrokers>>) {
    let workers: Transport = Arc::new(|call| panic!("there is no worker {}", call.host));
    reconcile_all(scope, context, Metrics::default(), workers).await;
}

/// A newly started operator, with no state in memory.
fn operator(server: &ApiServer, brokers: &MemoryBrokers) -> Context<MemoryBrokers> {
    let client = Client::new(server.service(), "default");
    Context {
        recorder: Recorder::new(client.clone(), "odradek-operator".into()),
        client,
        environment: OperatorEnvironment {
            image: "odradek:1".to_owned(),
            operator_namespace: "odradek-system".to_owned(),
        },
        backs_up_secrets: true,
        brokers: brokers.beside(server),
        keyring: Keyring::default(),
        lifetimes: Lifetimes::default(),
        new_token: || "a token".to_owned(),
        new_cluster_id: || "a-cluster".to_owned(),
        now: || "2026-01-01T00:00:00Z".parse().expect("a time"),
    }
}
