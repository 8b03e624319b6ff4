//! Applies records to the image, and turns the image back into records. A snapshot is the shortest
//! list of records that makes the same image.

use std::sync::Arc;

use odradek_protocol::{BrokerId, LeaderEpoch, PartitionEpoch};
use thiserror::Error;
use uuid::Uuid;

use super::{
    AccessRule, BrokerImage, ConfigResource, Endpoint, MetadataImage, Move, PartitionImage,
    Recovery, ResourceKind, ResourcePattern, ScramCredential, TopicImage,
};
use crate::records::{
    AccessRuleRecord, BrokerEndpoint, ClusterIdRecord, ConfigRecord, FeatureLevelRecord,
    PartitionRecord, ProducerIdsRecord, Record, RecordError, RegisterBrokerRecord,
    RemoveTopicRecord, ScramCredentialRecord, ScramDecoyKeyRecord, TopicRecord,
};

/// A record that does not fit the image. This is a bug, or the log is corrupt.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ApplyError {
    /// The batch cannot be read.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// A partition or a removal names a topic that is not there.
    #[error("topic {0} is unknown")]
    UnknownTopic(Uuid),
    /// A record skips a partition number. Partitions must be added in order.
    #[error(
        "topic {topic_id} has {partitions} partitions, but a record is for partition {partition}"
    )]
    PartitionOutOfOrder {
        /// The topic.
        topic_id: Uuid,
        /// The topic's number of partitions.
        partitions: usize,
        /// The partition number in the record.
        partition: i32,
    },
    /// A topic with this name or this id already exists.
    #[error("topic {name} exists already")]
    TopicExists {
        /// Its name.
        name: String,
    },
}

/// The position of an entry in the metadata log.
#[derive(Debug, Clone, Copy, Default)]
pub struct EntryId {
    /// Grows by one with each entry.
    pub index: u64,
    /// The epoch of the controller that wrote the entry.
    pub epoch: u64,
}

impl MetadataImage {
    /// The image after the next entry of the metadata log, which holds these records.
    pub fn after_entry(&self, id: EntryId, records: Vec<Record>) -> Result<Self, ApplyError> {
        let EntryId { index, epoch } = id;
        let mut image = self.clone();
        for record in records {
            image.apply(record, index)?;
        }
        image.applied_index = index;
        image.applied_epoch = epoch;
        Ok(image)
    }

    /// Applies one record of the entry with that index.
    pub fn apply(&mut self, record: Record, index: u64) -> Result<(), ApplyError> {
        self.tier.count_change();
        match record {
            Record::ClusterId(record) => {
                self.cluster_id = Some(record.cluster_id.into());
                self.history_id = record.history_id;
            }
            Record::FeatureLevel(FeatureLevelRecord { name, level: 0 }) => {
                self.features.remove(name.as_str());
            }
            Record::FeatureLevel(record) => {
                self.features.insert(record.name.into(), record.level);
            }
            Record::RegisterBroker(record) => self.register(record, index),
            Record::Topic(record) => return self.add_topic(record),
            Record::Partition(record) => return self.set_partition(record),
            Record::RemoveTopic(record) => return self.remove_topic(record.topic_id),
            Record::Config(record) => return self.set_config(record),
            Record::ProducerIds(record) => self.next_producer_id = record.next,
            Record::UnregisterBroker(record) => {
                self.brokers.remove(&BrokerId(record.broker_id));
            }
            Record::ScramCredential(record) => {
                let credential = ScramCredential {
                    salt: record.salt,
                    stored_key: record.stored_key,
                    server_key: record.server_key,
                    iterations: record.iterations.cast_unsigned(),
                };
                self.scram.set(&record.user, record.mechanism, credential);
            }
            Record::RemoveScramCredential(record) => {
                self.scram.remove(&record.user, record.mechanism);
            }
            Record::ScramDecoyKey(record) => self.scram.set_decoy_key(record.key),
            Record::AccessRule(record) => self.set_access_rule(&record),
            Record::ClientQuota(record) => self.quotas.apply(record)?,
            Record::Bucket(record) => self.tier.set_bucket(record),
            Record::Pointer(record) => self.tier.set_pointer(record),
            Record::Tail(record) => self.tier.add_tail(record),
            Record::Mirror(record) => self.mirrors.set_mirror(record),
            Record::MirrorTopic(record) => self.mirrors.set_topic(record),
            Record::MirrorPartition(record) => self.mirrors.set_partition(record),
            Record::MirrorLedger(record) => self.mirrors.set_in_ledger(record),
            Record::Controller(record) if record.is_removed => {
                self.controllers.remove(&BrokerId(record.node_id));
            }
            Record::Controller(record) => {
                self.controllers
                    .insert(BrokerId(record.node_id), Arc::new(record));
            }
        }
        Ok(())
    }

    /// Records that lead from the empty image to this one.
    pub fn to_records(&self) -> Vec<Record> {
        let cluster_id = self.cluster_id.iter().map(|id| {
            ClusterIdRecord {
                cluster_id: id.to_string(),
                history_id: self.history_id,
            }
            .into()
        });
        let features = self.features.iter().map(|(name, level)| {
            FeatureLevelRecord {
                name: name.to_string(),
                level: *level,
            }
            .into()
        });
        let brokers = self
            .brokers
            .values()
            .map(|broker| registration_record(broker).into());
        let topics = self.topics.iter().flat_map(|topic| records_of(topic));
        let configs = self.configs.iter().flat_map(|(resource, configs)| {
            configs
                .iter()
                .map(|(key, value)| config_record(resource, key, Some(value)).into())
        });
        let next = self.next_producer_id;
        let producer_ids = (next != 0).then(|| ProducerIdsRecord { next }.into());
        let key = self.scram.decoy_key();
        let decoy_key = (!key.is_empty()).then(|| ScramDecoyKeyRecord { key: key.clone() }.into());
        let credentials = self.scram.iter().map(|(user, mechanism, credential)| {
            ScramCredentialRecord {
                user: user.to_owned(),
                mechanism,
                salt: credential.salt.clone(),
                stored_key: credential.stored_key.clone(),
                server_key: credential.server_key.clone(),
                iterations: credential.iterations.cast_signed(),
            }
            .into()
        });
        let rules = self.acls.iter();
        let rules = rules.map(|(pattern, rule)| access_rule_record(pattern, rule).into());
        cluster_id
            .chain(features)
            .chain(brokers)
            .chain(self.controllers.values().map(|it| (**it).clone().into()))
            .chain(self.topics.deleted().flat_map(records_of_deleted))
            .chain(topics)
            .chain(configs)
            .chain(producer_ids)
            .chain(self.mirrors.records())
            .chain(decoy_key)
            .chain(credentials)
            .chain(rules)
            .chain(self.quotas.records().map(Record::from))
            .chain(self.tier.records())
            .collect()
    }

    fn register(&mut self, record: RegisterBrokerRecord, index: u64) {
        let endpoints = record.endpoints.into_iter().map(|endpoint| Endpoint {
            listener: endpoint.listener.into(),
            host: endpoint.host.into(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
        });
        let broker = BrokerImage {
            id: BrokerId(record.broker_id),
            incarnation_id: record.incarnation_id,
            broker_epoch: u64::try_from(record.broker_epoch).unwrap_or(index),
            endpoints: endpoints.collect(),
            directories: record.directories,
            rack: record.rack.map(Arc::from),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            features: record.features,
        };
        self.brokers.insert(broker.id, Arc::new(broker));
    }

    fn add_topic(&mut self, record: TopicRecord) -> Result<(), ApplyError> {
        let TopicRecord { name, topic_id: id } = record;
        if self.topic(&name).is_some() || self.topic_by_id(id).is_some() {
            return Err(ApplyError::TopicExists { name });
        }
        self.topics.insert(name.into(), id);
        Ok(())
    }

    fn set_partition(&mut self, record: PartitionRecord) -> Result<(), ApplyError> {
        let PartitionRecord {
            topic_id,
            partition,
            ..
        } = record;
        let topic = self
            .topics
            .by_id(topic_id)
            .ok_or(ApplyError::UnknownTopic(topic_id))?;
        let partitions = topic.partitions.len();
        let moving = (!record.moving_to.is_empty()).then(|| {
            Box::new(Move {
                from: BrokerId::list_from_wire(&record.moving_from),
                to: BrokerId::list_from_wire(&record.moving_to),
            })
        });
        let image = PartitionImage {
            moving,
            recovery: Recovery::of(&record).boxed(),
            replicas: BrokerId::list_from_wire(&record.replicas),
            directories: record.directories,
            isr: BrokerId::list_from_wire(&record.isr),
            losses: record.losses,
            log_start: record.log_start,
            elr: BrokerId::list_from_wire(&record.elr),
            leader: BrokerId::from_wire(record.leader),
            last_known_leader: BrokerId::from_wire(record.last_known_leader),
            is_recovering: record.is_recovering,
            leader_epoch: LeaderEpoch(record.leader_epoch),
            partition_epoch: PartitionEpoch(record.partition_epoch),
        };
        match usize::try_from(partition) {
            Ok(index) if index <= partitions => self.topics.set_partition(topic_id, index, image),
            _ => {
                return Err(ApplyError::PartitionOutOfOrder {
                    topic_id,
                    partitions,
                    partition,
                });
            }
        }
        Ok(())
    }

    fn remove_topic(&mut self, id: Uuid) -> Result<(), ApplyError> {
        let topic = self.topics.remove(id).ok_or(ApplyError::UnknownTopic(id))?;
        self.configs
            .remove(&ConfigResource::topic(Arc::clone(&topic.name)));
        self.mirrors
            .remove_topic(&topic, self.remembers_deleted_copies());
        self.tier.remove_topic(id, topic.partitions.len());
        Ok(())
    }

    fn set_access_rule(&mut self, record: &AccessRuleRecord) {
        let (pattern, rule) = access_rule_of(record);
        if record.is_removed {
            self.acls.remove(&pattern, &rule);
        } else {
            self.acls.add(pattern, rule);
        }
    }

    fn set_config(&mut self, record: ConfigRecord) -> Result<(), ApplyError> {
        let kind = ResourceKind::from_code(record.resource_type)
            .ok_or(RecordError::UnknownResource(record.resource_type))?;
        let resource = ConfigResource {
            kind,
            name: record.resource_name.into(),
        };
        self.configs
            .set(&resource, record.key.into(), record.value.map(Arc::from));
        Ok(())
    }
}

/// The rule that `record` adds or removes.
fn access_rule_of(record: &AccessRuleRecord) -> (ResourcePattern, AccessRule) {
    let pattern = ResourcePattern {
        resource_type: record.resource_type,
        pattern_type: record.pattern_type,
        name: record.resource_name.as_str().into(),
    };
    let rule = AccessRule {
        principal: record.principal.as_str().into(),
        host: record.host.as_str().into(),
        operation: record.operation,
        permission: record.permission,
    };
    (pattern, rule)
}

/// The record that adds this rule.
pub(crate) fn access_rule_record(pattern: &ResourcePattern, rule: &AccessRule) -> AccessRuleRecord {
    AccessRuleRecord {
        resource_type: pattern.resource_type,
        resource_name: pattern.name.to_string(),
        pattern_type: pattern.pattern_type,
        principal: rule.principal.to_string(),
        host: rule.host.to_string(),
        operation: rule.operation,
        permission: rule.permission,
        is_removed: false,
    }
}

/// The record that sets or removes one config.
pub(crate) fn config_record(
    resource: &ConfigResource,
    key: &str,
    value: Option<&str>,
) -> ConfigRecord {
    ConfigRecord {
        resource_type: resource.kind.code(),
        resource_name: resource.name.to_string(),
        key: key.to_owned(),
        value: value.map(str::to_owned),
    }
}

/// The record that leads to this state of a broker.
pub(crate) fn registration_record(broker: &BrokerImage) -> RegisterBrokerRecord {
    let endpoints = broker.endpoints.iter().map(|endpoint| BrokerEndpoint {
        listener: endpoint.listener.to_string(),
        host: endpoint.host.to_string(),
        port: endpoint.port,
        security_protocol: endpoint.security_protocol,
    });
    RegisterBrokerRecord {
        broker_id: broker.id.0,
        incarnation_id: broker.incarnation_id,
        endpoints: endpoints.collect(),
        directories: broker.directories.clone(),
        rack: broker.rack.as_deref().map(str::to_owned),
        fenced: broker.fenced,
        broker_epoch: broker.broker_epoch as i64,
        in_controlled_shutdown: broker.in_controlled_shutdown,
        features: broker.features.clone(),
    }
}

/// A snapshot has a deleted topic as a creation and a removal, which every version can read. The
/// name is empty, so it differs from the name of every topic.
fn records_of_deleted(topic_id: Uuid) -> [Record; 2] {
    let name = String::new();
    let creation = TopicRecord { name, topic_id };
    [creation.into(), RemoveTopicRecord { topic_id }.into()]
}

fn records_of(topic: &TopicImage) -> Vec<Record> {
    let topic_id = topic.id;
    let head = TopicRecord {
        name: topic.name.to_string(),
        topic_id,
    };
    let partitions = (0..)
        .zip(&topic.partitions)
        .map(|(index, partition)| partition_record(topic_id, index, partition).into());
    [head.into()].into_iter().chain(partitions).collect()
}

/// The record that leads to this state of a partition.
pub(crate) fn partition_record(
    topic_id: Uuid,
    partition: i32,
    image: &PartitionImage,
) -> PartitionRecord {
    let moving = image.moving.as_deref();
    let of_move = |side: fn(&Move) -> &Vec<BrokerId>| {
        moving.map_or_else(Vec::new, |moving| BrokerId::list_to_wire(side(moving)))
    };
    let recovery = image.recovery();
    PartitionRecord {
        last_known_elr: BrokerId::list_to_wire(&recovery.last_known_elr),
        unverified: BrokerId::list_to_wire(&recovery.unverified),
        overruled: BrokerId::list_to_wire(&recovery.overruled),
        logs: recovery.logs.clone(),
        losses: image.losses.clone(),
        log_start: image.log_start.clone(),
        moving_from: of_move(|moving| &moving.from),
        moving_to: of_move(|moving| &moving.to),
        topic_id,
        partition,
        replicas: BrokerId::list_to_wire(&image.replicas),
        directories: image.directories.clone(),
        isr: BrokerId::list_to_wire(&image.isr),
        leader: BrokerId::to_wire(image.leader),
        leader_epoch: image.leader_epoch.0,
        partition_epoch: image.partition_epoch.0,
        elr: BrokerId::list_to_wire(&image.elr),
        last_known_leader: BrokerId::to_wire(image.last_known_leader),
        is_recovering: image.is_recovering,
    }
}

#[cfg(test)]
#[path = "apply_tests.rs"]
mod tests;
