//! Brokers in memory, with topics but no records: their state, which tests set and read.
//!
//! - `requests`: their answers to the operator

mod requests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use odradek_admin_api::lost_records::LostRecords;
use odradek_client::{
    Error, TopicPartition, Uuid,
    cluster::image::{Partition, Topic},
};
use odradek_operator::{
    brokers::{
        Leaderless, Order, Quorum, RecordDeletions, Voter,
        accounts::{Account, Change},
        topics::Existing,
    },
    credentials::access::Access,
};
use parking_lot::Mutex;
use serde_json::Value;

use super::{
    api_server::ApiServer, memory_backup::Backup, memory_loads::Load,
    memory_mirrors::MemoryMirrors, memory_quorum::Nodes,
};

pub(crate) const RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];

/// One cluster; clones share it.
#[derive(Clone, Default)]
pub(crate) struct MemoryBrokers {
    /// The credentials that the operator shows.
    access: Option<Arc<Access>>,
    /// The Kubernetes that runs the pods. It also decides when the operator is killed.
    server: ApiServer,
    pub(crate) accounts: Arc<Mutex<BTreeMap<String, Account>>>,
    /// The password that each account got last.
    pub(crate) passwords: Arc<Mutex<BTreeMap<String, String>>>,
    /// Whether their image refuses ACLs while it has no authorizer.
    pub(crate) refuse_acls: Arc<Mutex<bool>>,
    /// Every change of an account.
    pub(crate) account_changes: Arc<Mutex<Vec<Change>>>,
    pub(crate) existing: Arc<Mutex<Existing>>,
    pub(crate) sizes: Arc<Mutex<BTreeMap<TopicPartition, u64>>>,
    pub(crate) load: Arc<Mutex<Load>>,
    pub(crate) mirrors: Arc<Mutex<MemoryMirrors>>,
    pub(crate) nodes: Arc<Mutex<Nodes>>,
    pub(crate) backup: Arc<Mutex<Backup>>,
    /// The quorums that new brokers were given.
    pub(crate) told: Arc<Mutex<Vec<Quorum>>>,
    /// Whether new brokers have other disks than the initial voters with their ids.
    pub(crate) have_new_disks: Arc<Mutex<bool>>,
    /// The partitions without a leader.
    pub(crate) leaderless: Arc<Mutex<Vec<Leaderless>>>,
    pub(crate) lost_records: Arc<Mutex<LostRecords>>,
    /// The text of their readiness response.
    pub(crate) readiness: Arc<Mutex<String>>,
    /// Whether their admin ports are out of reach.
    pub(crate) silent: Arc<Mutex<bool>>,
    /// How long an answer takes, in each reconciliation once.
    pub(crate) delay: Arc<Mutex<Duration>>,
    /// One admin port that does not answer questions about restarts.
    pub(crate) silent_address: Arc<Mutex<Option<String>>>,
    /// The active controller.
    pub(crate) controller: Arc<Mutex<Option<usize>>>,
    /// A partition of which only one replica is in sync.
    pub(crate) behind: Arc<Mutex<Option<String>>>,
    /// Whether a voter is ready, but lacks a part of the metadata.
    pub(crate) voter_lags: Arc<Mutex<bool>>,
    /// The cluster of brokers that were told earlier, by their address.
    pub(crate) known: Arc<Mutex<BTreeMap<String, Quorum>>>,
    /// The voters of the metadata quorum.
    pub(crate) voters: Arc<Mutex<Vec<Voter>>>,
    /// Whether broker 1 of a cluster without zones runs with `process.roles=broker`.
    pub(crate) second_is_broker_only: Arc<Mutex<bool>>,
    /// Whether replicas stay on brokers that are ordered to leave.
    pub(crate) moves_hang: Arc<Mutex<bool>>,
    /// The unregistered brokers, each with the UID that its pod had then.
    unregistered: Arc<Mutex<BTreeMap<usize, Value>>>,
    /// The ids that an unregistration has cordoned.
    pub(crate) cordoned: Arc<Mutex<BTreeSet<usize>>>,
    /// The orders that brokers follow.
    pub(crate) orders: Arc<Mutex<BTreeMap<usize, Order>>>,
    /// The in-sync replicas of partitions with `min.insync.replicas=2`, for restart safety.
    pub(crate) in_sync: Arc<Mutex<Vec<Vec<usize>>>>,
    /// `min.insync.replicas`, if restart safety follows from the partitions in `existing`.
    pub(crate) min_in_sync: Arc<Mutex<Option<usize>>>,
    /// Partitions with one replica.
    pub(crate) single: Arc<Mutex<Vec<String>>>,
    /// The throttle, in bytes per second.
    pub(crate) throttle: Arc<Mutex<Option<u64>>>,
    /// The dynamic configuration of all brokers.
    pub(crate) defaults: Arc<Mutex<BTreeMap<String, String>>>,
    /// The dynamic configuration of single brokers, by broker and key.
    pub(crate) own_configs: Arc<Mutex<BTreeMap<(usize, String), String>>>,
    /// Feature levels that are not finalized.
    pub(crate) newer_features: Arc<Mutex<BTreeMap<String, i16>>>,
    /// The number of partitions in each request for elections.
    pub(crate) elections: Arc<Mutex<Vec<usize>>>,
    /// The field `stalls` of a broker's document, if it is not an empty list.
    pub(crate) stalls: Arc<Mutex<BTreeMap<usize, Value>>>,
    /// The field `storage.speed` of a broker's document, if it is not an empty object.
    pub(crate) disks: Arc<Mutex<BTreeMap<usize, Value>>>,
    /// The same for the relay.
    pub(crate) relays: Arc<Mutex<BTreeMap<usize, Value>>>,
    /// The settings of which every broker warns.
    pub(crate) config_warnings: Arc<Mutex<Vec<odradek_admin_api::broker::ConfigWarning>>>,
    /// The field `tier` of each broker's document, by its id, in a cluster without zones.
    pub(crate) tiers: Arc<Mutex<BTreeMap<usize, Value>>>,
    /// By the address of the admin port.
    pub(crate) record_deletions: Arc<Mutex<BTreeMap<String, RecordDeletions>>>,
    /// Everything that was ordered, without repetitions.
    pub(crate) history: Arc<Mutex<Vec<(usize, Order)>>>,
}

impl MemoryBrokers {
    pub(crate) fn new(brokers: i32) -> Self {
        let new = Self::default();
        "ready".clone_into(&mut new.readiness.lock());
        new.existing.lock().brokers = (0..brokers).map(|id| (id, None)).collect();
        new
    }

    /// Independent brokers in the same state, without a backup.
    pub(crate) fn fork(&self) -> Self {
        macro_rules! with_copies {
            ($($field:ident)*) => { Self {
                access: None,
                server: ApiServer::default(),
                backup: Arc::default(),
                $($field: Arc::new(Mutex::new(self.$field.lock().clone()))),*
            }};
        }
        with_copies! {
            accounts account_changes existing load told have_new_disks leaderless lost_records
            readiness silent delay
            silent_address controller behind known voters second_is_broker_only moves_hang
            unregistered cordoned orders in_sync min_in_sync single throttle
            defaults own_configs newer_features elections stalls tiers record_deletions history
            nodes mirrors disks relays config_warnings passwords refuse_acls voter_lags sizes
        }
    }

    /// These brokers in the pods of `server`. An unregistered broker registers again when it has a
    /// new pod that is ready. With pools or added zones, every ready broker registers by itself.
    pub(crate) fn beside(&self, server: &ApiServer) -> Self {
        self.follow_pods(server);
        let nodes = server.configured_nodes();
        let has_pools = nodes.keys().any(|id| 100 <= *id);
        for (id, node) in nodes {
            let mut unregistered = self.unregistered.lock();
            let is_ready = node.pod["status"]["conditions"][0]["status"] == "True";
            let is_new = unregistered
                .get(&id)
                .map_or(has_pools, |it| node.pod["metadata"]["uid"] != *it);
            if is_ready && is_new && node.config["process.roles"] != "controller" {
                unregistered.remove(&id);
                let rack = node.config.get("broker.rack").cloned();
                self.existing.lock().brokers.insert(id as i32, rack);
            }
        }
        Self {
            server: server.clone(),
            ..self.clone()
        }
    }

    /// Every change of the brokers is a point at which the operator may be killed.
    pub(crate) fn count_write(&self) -> Result<(), Error> {
        let is_alive = self.server.count_other_write();
        is_alive.then_some(()).ok_or(Error::NoBroker)
    }

    fn count_admin_write(&self) -> Result<(), kube::Error> {
        self.count_write()
            .map_err(|error| kube::Error::Service(error.into()))
    }

    /// The default of `min.insync.replicas`: the dynamic one, or that of a new cluster.
    fn min_in_sync(&self) -> usize {
        let dynamic = self.defaults.lock().get("min.insync.replicas").cloned();
        let of_new_cluster = self.existing.lock().brokers.len().clamp(2, 3) - 1;
        dynamic.map_or(of_new_cluster, |it| it.parse().expect("a number"))
    }

    fn token(&self) -> Option<&str> {
        Some(self.access.as_ref()?.token.as_ref()?.reveal())
    }

    pub(crate) fn is_unregistered(&self, id: usize) -> bool {
        self.unregistered.lock().contains_key(&id)
    }

    /// Creates the topic `orders` with these replicas.
    pub(crate) fn put_orders(&self, assignments: Vec<Vec<i32>>) {
        let topic = Topic {
            name: Arc::from("orders"),
            id: Uuid::from_u128(1),
            internal: false,
            partitions: partitions(assignments, 0),
        };
        self.existing
            .lock()
            .topics
            .insert("orders".to_owned(), topic);
    }
}

pub(crate) fn partitions(assignments: Vec<Vec<i32>>, first: usize) -> BTreeMap<i32, Partition> {
    let numbers = first as i32..;
    let partition = |(index, replicas): (i32, Vec<i32>)| {
        let partition = Partition {
            index,
            leader: replicas.first().copied(),
            leader_epoch: None,
            isr: replicas.clone(),
            replicas,
            offline: Vec::new(),
        };
        (index, partition)
    };
    numbers.zip(assignments).map(partition).collect()
}
