//! The answers of the brokers in memory. They refuse the config `no.such.key`, and do not delete
//! topics whose names begin with `protected`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use odradek_admin_api::{
    bucket::TierStatus,
    cluster::{BrokerState, PartitionCounts},
    duty::{BrokerDuty, BrokerRecovery, DutyName},
    lost_records::LostRecords,
    restart_safety::RestartSafety,
};
use odradek_client::{Address, Error, ErrorCode, TopicPartition, Uuid};
use odradek_operator::{
    brokers::{
        Brokers, Holdups, Leaderless, Membership, Order, Quorum, RecordDeletions, Voter,
        topics::{Existing, TopicStep},
    },
    credentials::access::Access,
};
use parking_lot::Mutex;
use serde_json::Value;

use super::{MemoryBrokers, RATES};
use crate::{memory_topics, replication::safety, world::World};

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
