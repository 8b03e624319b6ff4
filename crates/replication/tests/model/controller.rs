//! The real decisions of the controller, for one partition on the first brokers. Broker 3 is spare.
//!
//! Many states share one metadata image. So each image gets a number, and each decision is made
//! only once.

use std::collections::HashMap;

use odradek_metadata::{
    MetadataImage, PartitionImage,
    decide::{
        alter_partition::alter_partition,
        elect_leaders::{Election, change_leader},
        election::ElectionRules,
        fencing::{AppliedIndex, fence, unfence},
        reassign_partitions::{Reassignment, reassign_partitions},
        registration::{Predecessor, Registration, register},
    },
    features,
    records::{PartitionRecord, Record, RegisterBrokerRecord, TopicRecord},
    redundancy::MinInSync,
};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::alter_partition::{AlterPartitionRequest, PartitionRequest, TopicRequest},
};
use odradek_replication::{assignment::Assignment, follower::FollowerIdentity};
use uuid::Uuid;

pub(crate) const BROKERS: usize = 4;
pub(crate) const PARTITION: (Uuid, i32) = (Uuid::from_u128(7), 0);

pub(crate) const fn id(broker: usize) -> BrokerId {
    BrokerId(broker as i32)
}

/// The disk with which a broker starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Volume {
    /// Only the process had ended.
    Intact,
    /// The machine has rebooted. Without synced appends, it has only the records of the last flush.
    WithoutPageCache,
    /// The records of the last flush, from a snapshot. It looks like [`Self::Intact`].
    Restored,
    /// The same snapshot on a new mount. It looks like [`Self::WithoutPageCache`].
    Remounted,
    /// A new disk.
    Empty,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Request {
    Fence(usize),
    Unfence(usize),
    Register(usize, Volume),
    Alter(usize, PartitionRequest),
    Reassign(&'static [i32]),
    UncleanElection,
}

pub(crate) struct Metadata {
    pub(crate) image: MetadataImage,
    pub(crate) partition: PartitionImage,
    pub(crate) assignments: [Assignment; BROKERS],
    pub(crate) brokers: [FollowerIdentity; BROKERS],
    decided: Vec<(Request, (usize, ErrorCode))>,
}

pub(crate) struct Controller {
    rules: ElectionRules,
    /// Number 0 is the new cluster.
    pub(crate) versions: Vec<Metadata>,
    numbers: HashMap<String, usize>,
}

impl Controller {
    pub(crate) fn new(replicas: i32, min_insync_replicas: usize) -> Self {
        let rules = ElectionRules {
            min_insync_replicas: MinInSync::Set(min_insync_replicas),
            allow_unclean: false,
        };
        let mut image = MetadataImage::default();
        for broker in 0..BROKERS {
            decide(&mut image, &Request::Register(broker, Volume::Empty), rules);
            decide(&mut image, &Request::Unfence(broker), rules);
        }
        let topic_id = PARTITION.0;
        let replicas = Vec::from_iter(0..replicas);
        let topic = TopicRecord {
            name: "t".to_owned(),
            topic_id,
        };
        let partition = PartitionRecord {
            topic_id,
            isr: replicas.clone(),
            replicas,
            leader: 0,
            leader_epoch: 0,
            partition_epoch: 0,
            ..PartitionRecord::default()
        };
        image.apply(topic.into(), 0).unwrap();
        image.apply(partition.into(), 0).unwrap();
        let mut controller = Self {
            rules,
            versions: Vec::new(),
            numbers: HashMap::new(),
        };
        controller.number(image);
        controller
    }

    /// The metadata after a request, and the answer to an AlterPartition.
    pub(crate) fn ask(&mut self, version: usize, request: Request) -> (usize, ErrorCode) {
        let Metadata { image, decided, .. } = &self.versions[version];
        if let Some((_, answer)) = decided.iter().find(|(known, _)| *known == request) {
            return *answer;
        }
        let mut image = image.clone();
        let code = decide(&mut image, &request, self.rules);
        let answer = (self.number(image), code);
        self.versions[version].decided.push((request, answer));
        answer
    }

    fn number(&mut self, image: MetadataImage) -> usize {
        let partition = image.topic("t").unwrap().partition(0).unwrap().clone();
        let lives: Vec<_> = image
            .brokers
            .values()
            .map(|it| (it.broker_epoch, it.fenced))
            .collect();
        *self
            .numbers
            .entry(format!("{partition:?} {lives:?}"))
            .or_insert_with(|| {
                let brokers = std::array::from_fn(|it| FollowerIdentity {
                    broker: id(it),
                    broker_epoch: Some(lives[it].0),
                });
                let assignments = brokers.map(|me| {
                    Assignment::of(&image, PARTITION, me, self.rules.min_insync_replicas).unwrap()
                });
                self.versions.push(Metadata {
                    image,
                    partition,
                    assignments,
                    brokers,
                    decided: Vec::new(),
                });
                self.versions.len() - 1
            })
    }
}

fn decide(image: &mut MetadataImage, request: &Request, rules: ElectionRules) -> ErrorCode {
    let epoch = |broker| {
        image
            .brokers
            .get(&id(broker))
            .map_or(0, |it| it.broker_epoch)
    };
    let mut index = 0;
    let mut code = ErrorCode::None;
    let records: Vec<Record> = match *request {
        Request::Fence(broker) => fence(image, &[(id(broker), epoch(broker))], rules),
        Request::Unfence(broker) => unfence(
            image,
            id(broker),
            epoch(broker),
            AppliedIndex(u64::MAX),
            rules,
        )
        .unwrap(),
        Request::Register(broker, volume) => {
            // The index becomes the broker epoch. It must not depend on the order of other events.
            index = epoch(broker) + 1;
            register(image, registration(image, broker, volume, index), rules).unwrap()
        }
        Request::Alter(broker, ref wanted) => {
            let request = AlterPartitionRequest {
                broker_id: id(broker).0,
                broker_epoch: epoch(broker).cast_signed(),
                topics: vec![TopicRequest {
                    topic_id: PARTITION.0,
                    partitions: vec![wanted.clone()],
                }],
            };
            let (response, records) = alter_partition(image, &request, rules);
            code = response.topics[0].partitions[0].error_code;
            records
        }
        Request::Reassign(to) => {
            let wanted = Reassignment {
                topic: "t".to_owned(),
                partition: 0,
                replicas: Some(BrokerId::list_from_wire(to)),
            };
            reassign_partitions(image, &[wanted], true, rules)
                .remove(0)
                .unwrap_or_default()
        }
        Request::UncleanElection => change_leader(image, "t", 0, Election::Unclean, rules)
            .into_iter()
            .collect(),
    };
    for record in records {
        image.apply(record, index).unwrap();
    }
    code
}

fn registration(image: &MetadataImage, broker: usize, volume: Volume, epoch: u64) -> Registration {
    let unique = Uuid::from_u64_pair(broker as u64 + 1, epoch);
    Registration {
        cluster_id: "model".to_owned(),
        broker: RegisterBrokerRecord {
            broker_id: id(broker).0,
            incarnation_id: unique,
            directories: match volume {
                Volume::Empty => vec![unique],
                _ => image.brokers[&id(broker)].directories.clone(),
            },
            features: features::of_this_program(),
            ..RegisterBrokerRecord::default()
        },
        previous_broker_epoch: matches!(volume, Volume::Intact | Volume::Restored)
            .then_some(epoch - 1),
        examined: image.brokers.get(&id(broker)).map(|it| it.incarnation_id),
        predecessor: Predecessor::Gone,
    }
}
