//! Brokers in memory, with topics but no records. They refuse the setting `no.such.key`, and do not
//! delete topics whose names begin with `protected`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};

use odradek_admin_api::bucket::TierStatus;
use odradek_admin_api::cluster::BrokerState;
use odradek_admin_api::cluster::PartitionCounts;
use odradek_admin_api::duty::BrokerDuty;
use odradek_admin_api::duty::BrokerRecovery;
use odradek_admin_api::duty::DutyName;
use odradek_admin_api::lost_records::LostRecords;
use odradek_admin_api::restart_safety::RestartSafety;
use odradek_client::{
    Address, Error, ErrorCode, TopicPartition, Uuid,
    cluster::image::{Partition, Topic},
};
use odradek_operator::{
    brokers::{
        Brokers, Holdups, Leaderless, Membership, Order, Quorum, RecordDeletions, Voter,
        accounts::{Account, Change},
        topics::{Existing, TopicStep},
    },
    credentials::access::Access,
};
use parking_lot::Mutex;
use serde_json::Value;

use super::{
    api_server::ApiServer, memory_backup::Backup, memory_loads::Load,
    memory_mirrors::MemoryMirrors, memory_quorum::Nodes, memory_topics, replication::safety,
    world::World,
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

fn is_at(id: usize, address: &str) -> bool {
    address == World::admin_address(id)
}

impl Brokers for MemoryBrokers {
    fn with_access(&self, access: Option<Arc<Access>>) -> Self {
        Self {
            access,
            ..self.clone()
        }
    }

    async fn check(&self, properties: &str) -> io::Result<Result<(), String>> {
        Ok(if properties.contains("no.such.key") {
            Err("no.such.key is unknown".to_owned())
        } else {
            Ok(())
        })
    }

    async fn membership(&self, address: &str) -> Result<Membership, kube::Error> {
        if *self.silent.lock() {
            return Err(kube::Error::Service("connection refused".into()));
        }
        Ok(self.membership_at(address))
    }

    async fn readiness(&self, _: &str) -> Result<String, kube::Error> {
        Ok(self.readiness.lock().clone())
    }

    async fn controller(&self, _: &str) -> Result<Option<usize>, kube::Error> {
        Ok(*self.controller.lock())
    }

    async fn is_voter(&self, _: &str, node: usize) -> Result<bool, kube::Error> {
        Ok(self.voters.lock().iter().any(|it| it.id == node as i32))
    }

    async fn trouble(&self, _: &str) -> Result<PartitionCounts, kube::Error> {
        Ok(PartitionCounts::default())
    }

    async fn leaderless(&self, _: &str) -> Result<Vec<Leaderless>, kube::Error> {
        Ok(self.leaderless.lock().clone())
    }

    async fn lost_records(&self, _: &str) -> Result<LostRecords, kube::Error> {
        let delay = *self.delay.lock();
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        Ok(self.lost_records.lock().clone())
    }

    async fn holdups(&self, address: &str) -> Result<Holdups, kube::Error> {
        if *self.silent.lock() {
            return Err(kube::Error::Service("connection refused".into()));
        }
        let field = |values: &Mutex<BTreeMap<usize, Value>>, usual: Value| {
            let values = values.lock();
            let found = values.iter().find(|it| is_at(*it.0, address));
            found.map_or(usual, |it| it.1.clone())
        };
        let stalls = field(&self.stalls, serde_json::json!([]));
        let disk = field(&self.disks, serde_json::json!({}));
        Ok(Holdups {
            stalls: serde_json::from_value(stalls).map_err(kube::Error::SerdeError)?,
            relay: serde_json::from_value(field(&self.relays, Value::Null))
                .map_err(kube::Error::SerdeError)?,
            config_warnings: self.config_warnings.lock().clone(),
            disk: serde_json::from_value(disk).map_err(kube::Error::SerdeError)?,
        })
    }

    async fn record_deletions(&self, address: &str) -> Result<RecordDeletions, kube::Error> {
        if *self.silent.lock() {
            return Err(kube::Error::Service("connection refused".into()));
        }
        let reports = self.record_deletions.lock();
        Ok(reports.get(address).cloned().unwrap_or_default())
    }

    async fn tier(&self, address: &str) -> Result<Option<TierStatus>, kube::Error> {
        if *self.silent.lock() {
            return Err(kube::Error::Service("connection refused".into()));
        }
        let tiers = self.tiers.lock();
        let tier = tiers.iter().find(|(id, _)| is_at(**id, address));
        let tier = tier.map_or_default(|(_, it)| it.clone());
        serde_json::from_value(tier).map_err(kube::Error::SerdeError)
    }

    async fn restart_safety(
        &self,
        address: &str,
        leaving: usize,
    ) -> Result<RestartSafety, kube::Error> {
        if *self.silent.lock() || self.silent_address.lock().as_deref() == Some(address) {
            return Err(kube::Error::Service("connection refused".into()));
        }
        if let Some(min_in_sync) = *self.min_in_sync.lock() {
            return Ok(safety(&self.existing.lock(), leaving as i32, min_in_sync));
        }
        let offline = Vec::from_iter(self.behind.lock().clone());
        let needs_it = |isr: &Vec<usize>| isr.contains(&leaving) && isr.len() <= 2;
        let is_needed = self.in_sync.lock().iter().any(needs_it);
        let single = self.single.lock().clone();
        Ok(RestartSafety {
            is_safe: offline.is_empty() && !is_needed && !*self.voter_lags.lock(),
            under_min_isr: Vec::from_iter(is_needed.then(|| "orders-0".to_owned())),
            never_safe: single.clone(),
            single_replica: single,

            offline,
            ..RestartSafety::default()
        })
    }

    async fn order(
        &self,
        address: &str,
        to: usize,
        order: Order,
    ) -> Result<Option<BrokerDuty>, kube::Error> {
        assert_eq!(self.token(), Some("a token"));
        if self.is_unregistered(to) {
            return Ok(None);
        }
        if self.orders.lock().get(&to) != Some(&order) {
            self.count_admin_write()?;
        }
        if order == Order::Undrain {
            self.cordoned.lock().remove(&to);
        }
        let earlier = self.orders.lock().insert(to, order);
        if earlier != Some(order) {
            self.history.lock().push((to, order));
        }
        if order == Order::Remove && !*self.moves_hang.lock() {
            let orders = self.orders.lock();
            let leaving = orders.iter().filter(|(_, order)| **order == Order::Remove);
            let leaving: Vec<i32> = leaving.map(|(id, _)| *id as i32).collect();
            self.take_vote(to);
            memory_topics::take_replicas(&mut self.existing.lock(), &leaving);
        }
        self.duty(address, to).await
    }

    async fn duty(&self, _: &str, of: usize) -> Result<Option<BrokerDuty>, kube::Error> {
        if *self.silent.lock() {
            return Err(kube::Error::Service("connection refused".into()));
        }
        if self.is_unregistered(of) {
            return Ok(None);
        }
        let is_cordoned = self.cordoned.lock().contains(&of);
        let id = of as i32;
        let existing = self.existing.lock();
        let partitions = existing
            .topics
            .values()
            .flat_map(|it| it.partitions.values());
        let replicas = partitions.filter(|it| it.replicas.contains(&id)).count();
        let is_fenced = !existing.brokers.contains_key(&id);
        Ok(Some(BrokerDuty {
            state: if is_fenced {
                BrokerState::Fenced
            } else {
                BrokerState::Serving
            },
            duty: if is_cordoned {
                DutyName::Cordoned
            } else {
                DutyName::Full
            },
            is_done: true,
            replicas,
            ..BrokerDuty::default()
        }))
    }

    async fn recovery(&self, _: &str, _: usize) -> Result<Option<BrokerRecovery>, kube::Error> {
        Ok(Some(BrokerRecovery {
            is_done: self.behind.lock().is_none(),
            ..BrokerRecovery::default()
        }))
    }

    async fn bootstrap(&self, address: &str, quorum: &Quorum) -> Result<(), kube::Error> {
        assert_eq!(self.token(), Some("a token"));
        if *self.have_new_disks.lock() && !quorum.voters.is_empty() {
            let refusal = kube::core::Status::failure("another directory id", "Conflict");
            return Err(kube::Error::Api(refusal.with_code(409).boxed()));
        }
        self.count_admin_write()?;
        self.format(address, quorum);
        Ok(())
    }

    async fn read(&self, _: &str, topics: &[String]) -> Result<Existing, Error> {
        let inherited = self.min_in_sync();
        Ok(memory_topics::read(
            &self.existing.lock(),
            topics,
            inherited,
        ))
    }

    async fn carry_out(
        &self,
        _: &str,
        steps: BTreeMap<String, TopicStep>,
    ) -> Result<BTreeMap<String, Error>, Error> {
        self.count_write()?;
        let inherited = self.min_in_sync();
        let mut existing = self.existing.lock();
        let failed = steps.into_iter().filter_map(|(name, step)| {
            let error = memory_topics::carry_out(&mut existing, &name, step, inherited).err()?;
            Some((name, error))
        });
        Ok(failed.collect())
    }

    async fn delete(&self, _: &str, topics: Vec<Uuid>) -> Result<BTreeMap<Uuid, String>, Error> {
        let mut existing = self.existing.lock();
        let mut refused = BTreeMap::new();
        existing.topics.retain(|name, topic| {
            let is_kept = !topics.contains(&topic.id) || name.starts_with("protected");
            if is_kept && topics.contains(&topic.id) {
                refused.insert(topic.id, "it is protected".to_owned());
            }
            is_kept
        });
        Ok(refused)
    }

    async fn sizes(&self, _: &str) -> Result<BTreeMap<TopicPartition, u64>, Error> {
        Ok(self.sizes.lock().clone())
    }

    async fn move_partitions(
        &self,
        _: &str,
        targets: BTreeMap<TopicPartition, Vec<i32>>,
    ) -> Result<BTreeMap<TopicPartition, String>, Error> {
        let is_throttled = self.throttle.lock().is_some();
        self.count_write()?;
        let mut existing = self.existing.lock();
        for (at, brokers) in targets {
            let least = memory_topics::min_in_sync(&existing, &at.topic, 1);
            let topic = existing.topics.get_mut(&*at.topic).expect("it exists");
            let partition = topic.partitions.get_mut(&at.partition).expect("it exists");
            assert!(least.min(partition.replicas.len()) <= brokers.len());
            let copies = brokers.iter().any(|id| !partition.replicas.contains(id));
            assert!(is_throttled || !copies, "a move without a throttle");
            let origin = std::mem::replace(&mut partition.replicas, brokers);
            if copies && self.load.lock().copies_slowly {
                self.load.lock().origins.insert(at.clone(), origin);
                existing.moving.insert(at);
            }
        }
        Ok(BTreeMap::new())
    }

    async fn throttle(&self, _: &str, rate: Option<u64>) -> Result<(), Error> {
        let text = rate.map(|rate| rate.to_string());
        if self.defaults.lock().get(RATES[0]) == text.as_ref() {
            return Ok(());
        }
        let changes = RATES.map(|key| (key.to_owned(), text.clone()));
        self.set_defaults("", changes.into()).await?;
        *self.throttle.lock() = rate;
        Ok(())
    }

    async fn elect(&self, _: &str, partitions: BTreeSet<TopicPartition>) -> Result<(), Error> {
        self.count_write()?;
        self.elections.lock().push(partitions.len());
        let mut existing = self.existing.lock();
        for at in partitions {
            let topic = existing.topics.get_mut(&*at.topic).expect("it exists");
            let partition = topic.partitions.get_mut(&at.partition).expect("it exists");
            partition.leader = partition.replicas.first().copied();
        }
        Ok(())
    }

    async fn elect_unclean(
        &self,
        _: &str,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<(), Error> {
        self.elect("", partitions).await
    }

    async fn defaults(&self, _: &str) -> Result<BTreeMap<String, String>, Error> {
        Ok(self.defaults.lock().clone())
    }

    async fn set_defaults(
        &self,
        _: &str,
        changes: BTreeMap<String, Option<String>>,
    ) -> Result<(), Error> {
        self.count_write()?;
        if changes.values().flatten().any(|value| value == "refused") {
            return Err(Error::Refused {
                what: "set defaults".to_owned(),
                code: ErrorCode::InvalidConfig,
                message: None,
            });
        }
        for (key, value) in changes {
            match value {
                Some(value) => self.defaults.lock().insert(key, value),
                None => self.defaults.lock().remove(&key),
            };
        }
        Ok(())
    }

    async fn own_config(
        &self,
        _: &str,
        broker: usize,
    ) -> Result<BTreeMap<String, Option<String>>, Error> {
        let configs = self.own_configs.lock();
        let own = configs.iter().filter(|((id, _), _)| *id == broker);
        let shown = own.map(|((_, key), value)| {
            let value = (!key.ends_with("password")).then(|| value.clone());
            (key.clone(), value)
        });
        Ok(shown.collect())
    }

    async fn set_own_config(
        &self,
        _: &str,
        broker: usize,
        changes: BTreeMap<String, Option<String>>,
    ) -> Result<(), Error> {
        self.count_write()?;
        for (key, value) in changes {
            match value {
                Some(value) => self.own_configs.lock().insert((broker, key), value),
                None => self.own_configs.lock().remove(&(broker, key)),
            };
        }
        Ok(())
    }

    async fn newer_features(&self, _: &str) -> Result<BTreeMap<String, i16>, Error> {
        Ok(self.newer_features.lock().clone())
    }

    async fn replication_factor(&self, _: &str, topic: &str) -> Result<Option<usize>, Error> {
        let existing = self.existing.lock();
        let partitions = existing.partitions().filter(|(at, _)| *at.topic == *topic);
        Ok(partitions.map(|(_, it)| it.replicas.len()).min())
    }

    async fn finalize(&self, _: &str, levels: &BTreeMap<String, i16>) -> Result<(), Error> {
        self.count_write()?;
        self.newer_features
            .lock()
            .retain(|name, _| !levels.contains_key(name));
        Ok(())
    }

    async fn unregister(&self, _: &str, broker: usize) -> Result<(), Error> {
        let refused = |code| Error::Refused {
            what: "unregister a broker".to_owned(),
            code,
            message: None,
        };
        let duty = self.duty("", broker).await.map_err(|_| Error::NoBroker)?;
        let duty = duty.ok_or_else(|| refused(ErrorCode::BrokerIdNotRegistered))?;
        assert!(duty.has_nothing(), "broker {broker} still has replicas");
        self.count_write()?;
        assert_eq!(self.orders.lock().remove(&broker), Some(Order::Remove));
        let node = self.server.configured_nodes().remove(&broker);
        let pod = node
            .map(|it| it.pod)
            .or_else(|| self.server.get(&World::pod(broker)));
        let pod = pod.unwrap_or_default();
        let uid = pod["metadata"]["uid"].clone();
        self.unregistered.lock().insert(broker, uid);
        self.existing.lock().brokers.remove(&(broker as i32));
        self.cordoned.lock().insert(broker);
        Ok(())
    }

    async fn voters(&self, _: &str) -> Result<Vec<Voter>, Error> {
        Ok(self.voters.lock().clone())
    }

    async fn add_voter(&self, _: &str, voter: Voter, _: Address) -> Result<(), Error> {
        self.count_write()?;
        self.voters.lock().push(voter);
        Ok(())
    }

    async fn remove_voter(&self, _: &str, voter: Voter) -> Result<(), Error> {
        self.count_write()?;
        self.voters.lock().retain(|it| *it != voter);
        Ok(())
    }
}
