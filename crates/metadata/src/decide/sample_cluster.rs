//! A small cluster for the tests of decisions. Every change is made by the real decision function.

use odradek_placement::LeaderRacks;
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::alter_partition::{
        AlterPartitionRequest, EpochStart, LogSummary, PartitionRequest, RECOVERED, SYNCED,
        TopicRequest,
    },
};
use uuid::Uuid;

use super::{
    Refusal,
    alter_partition::alter_partition,
    controlled_shutdown::begin_shutdown,
    election::ElectionRules,
    fencing::{AppliedIndex, fence, unfence},
    placement::first_state,
    reassign_partitions::{Reassignment, reassign_partitions},
    registration::{Predecessor, Registration, register},
};
use crate::{
    features,
    image::{MetadataImage, PartitionImage},
    records::{Record, RegisterBrokerRecord, TopicRecord},
};

/// Two replicas must be in sync, and no leader may lack records.
pub(crate) const RULES: ElectionRules = ElectionRules {
    min_insync_replicas: crate::redundancy::MinInSync::Set(2),
    allow_unclean: false,
};

/// The id of the only topic, `t`.
pub(crate) const TOPIC: Uuid = Uuid::from_u128(0x70);

/// A log with these epochs, each with its first offset.
pub(crate) fn log(epochs: &[(i32, i64)], log_end: i64, high_watermark: i64) -> LogSummary {
    let epochs = epochs.iter().map(|&(epoch, start_offset)| EpochStart {
        epoch,
        start_offset,
    });
    LogSummary {
        log_end,
        high_watermark,
        epochs: epochs.collect(),
    }
}

pub(crate) struct Cluster {
    pub(crate) image: MetadataImage,
    pub(crate) rules: ElectionRules,
}

impl Cluster {
    /// Active brokers with ids from 1, and a topic with partitions on these replicas.
    pub(crate) fn new(brokers: i32, partitions: &[&[i32]]) -> Self {
        let mut cluster = Self {
            image: MetadataImage::default(),
            rules: RULES,
        };
        for broker in 1..=brokers {
            cluster.restart(broker);
            cluster.unfence(broker);
        }
        let topic = TopicRecord {
            name: "t".to_owned(),
            topic_id: TOPIC,
        };
        let mut records = vec![Record::from(topic)];
        for (index, replicas) in (0..).zip(partitions) {
            let replicas = BrokerId::list_from_wire(replicas);
            records.push(
                first_state(
                    &cluster.image,
                    TOPIC,
                    index,
                    &replicas,
                    LeaderRacks::default(),
                )
                .into(),
            );
        }
        cluster.commit(records);
        cluster
    }

    /// Applies records as the next entry of the metadata log.
    pub(crate) fn commit(&mut self, records: Vec<Record>) {
        let index = self.image.applied_index + 1;
        for record in records {
            self.image
                .apply(record, index)
                .expect("decisions fit the image they were made on");
        }
        self.image.applied_index = index;
    }

    pub(crate) fn epoch(&self, broker: i32) -> u64 {
        self.image.brokers[&BrokerId(broker)].broker_epoch
    }

    pub(crate) fn partition(&self, index: i32) -> &PartitionImage {
        let topic = self.image.topic("t").expect("it is there from the start");
        topic.partition(index).expect("tests know the partitions")
    }

    /// Leader, in-sync replicas and eligible leader replicas.
    pub(crate) fn state(&self, index: i32) -> (Option<i32>, Vec<i32>, Vec<i32>) {
        let partition = self.partition(index);
        (
            partition.leader.map(|leader| leader.0),
            BrokerId::list_to_wire(&partition.isr),
            BrokerId::list_to_wire(&partition.elr),
        )
    }

    pub(crate) fn fence(&mut self, broker: i32) {
        self.fence_all(&[broker]);
    }

    /// Fences brokers in one entry.
    pub(crate) fn fence_all(&mut self, brokers: &[i32]) {
        let known = brokers.iter().map(|id| (BrokerId(*id), self.epoch(*id)));
        let known: Vec<_> = known.collect();
        self.commit(fence(&self.image, &known, self.rules));
    }

    pub(crate) fn unfence(&mut self, broker: i32) {
        let epoch = self.epoch(broker);
        let applied = self.image.applied_index;
        let records = unfence(
            &self.image,
            BrokerId(broker),
            epoch,
            AppliedIndex(applied),
            self.rules,
        );
        self.commit(records.expect("the broker is registered"));
    }

    pub(crate) fn begin_shutdown(&mut self, broker: i32) {
        let epoch = self.epoch(broker);
        let records = begin_shutdown(&self.image, BrokerId(broker), epoch, self.rules);
        self.commit(records.expect("the broker is registered"));
    }

    /// Reassigns a partition to these brokers. `None` cancels its reassignment.
    pub(crate) fn reassign(
        &mut self,
        partition: i32,
        replicas: Option<&[i32]>,
    ) -> Result<(), Refusal> {
        let wanted = Reassignment {
            topic: "t".to_owned(),
            partition,
            replicas: replicas.map(BrokerId::list_from_wire),
        };
        let decided = reassign_partitions(&self.image, &[wanted], true, self.rules);
        for records in decided {
            self.commit(records?);
        }
        Ok(())
    }

    /// A replica has caught up with its leader.
    pub(crate) fn join(&mut self, partition: i32, replica: i32) {
        let mut isr = self.state(partition).1;
        isr.push(replica);
        self.report(partition, &isr);
    }

    /// The leader reports this in-sync set.
    pub(crate) fn report(&mut self, partition: i32, isr: &[i32]) {
        let leader = self.partition(partition).leader;
        let wanted = PartitionRequest {
            new_isr: isr.to_vec(),
            ..Default::default()
        };
        self.alter(partition, leader.expect("only a leader reports").0, wanted);
    }

    /// A replica reports its log.
    pub(crate) fn report_log(&mut self, partition: i32, broker: i32, log: LogSummary) {
        self.report_synced_log(partition, broker, log, false);
    }

    /// The same, and whether it synced each record.
    pub(crate) fn report_synced_log(
        &mut self,
        partition: i32,
        broker: i32,
        log: LogSummary,
        is_synced: bool,
    ) {
        let wanted = PartitionRequest {
            log,
            leader_recovery_state: if is_synced { SYNCED } else { RECOVERED },
            ..Default::default()
        };
        self.alter(partition, broker, wanted);
    }

    fn alter(&mut self, partition: i32, sender: i32, wanted: PartitionRequest) {
        let present = self.partition(partition);
        let request = AlterPartitionRequest {
            broker_id: sender,
            broker_epoch: self.epoch(sender).cast_signed(),
            topics: vec![TopicRequest {
                topic_id: TOPIC,
                partitions: vec![PartitionRequest {
                    partition_index: partition,
                    leader_epoch: present.leader_epoch.0,
                    partition_epoch: present.partition_epoch.0,
                    ..wanted
                }],
            }],
        };
        let (response, records) = alter_partition(&self.image, &request, self.rules);
        let code = response.topics[0].partitions[0].error_code;
        assert_eq!(code, ErrorCode::None, "{request:?}");
        self.commit(records);
    }

    /// The registration of a broker that has lost no records. Its directory id equals its broker
    /// id.
    pub(crate) fn registration(&self, broker: i32) -> Registration {
        let known = self.image.brokers.get(&BrokerId(broker));
        Registration {
            cluster_id: "cluster".to_owned(),
            broker: RegisterBrokerRecord {
                broker_id: broker,
                incarnation_id: Uuid::from_u128(u128::from(self.image.applied_index) + 1),
                directories: vec![Uuid::from_u128(broker.unsigned_abs().into())],
                features: features::of_this_program(),
                ..Default::default()
            },
            previous_broker_epoch: known.map(|known| known.broker_epoch),
            examined: known.map(|known| known.incarnation_id),
            predecessor: Predecessor::Gone,
        }
    }

    pub(crate) fn register(&mut self, registration: Registration) {
        let records = register(&self.image, registration, self.rules);
        self.commit(records.expect("the predecessor is gone"));
    }

    /// The broker was killed and starts again; it is fenced.
    pub(crate) fn restart(&mut self, broker: i32) {
        self.register(self.registration(broker));
    }

    /// The machine lost its power, and the broker starts again; it is fenced.
    pub(crate) fn restart_without_page_cache(&mut self, broker: i32) {
        self.register(Registration {
            previous_broker_epoch: None,
            ..self.registration(broker)
        });
    }

    /// The broker starts with an empty disk; it is fenced.
    pub(crate) fn restart_without_disk(&mut self, broker: i32) {
        let mut registration = self.registration(broker);
        let new = u128::from(self.image.applied_index) + 1000;
        registration.broker.directories = vec![Uuid::from_u128(new)];
        registration.previous_broker_epoch = None;
        self.register(registration);
    }
}
