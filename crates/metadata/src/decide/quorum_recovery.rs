//! The metadata with which the survivor of a lost quorum begins again.
//!
//! The survivor may have missed any number of changes. So no number that they could have used is
//! used again, and no replica counts as complete: each election compares all logs, and reports
//! that records may be lost.

use odradek_protocol::{BrokerId, LeaderEpoch, PartitionEpoch};

use super::producer_ids::SKIPPED_BY_RESTORE;
use crate::{
    epoch_skip::EPOCHS_SKIPPED,
    image::{MetadataImage, PartitionImage, Recovery, partition_record, registration_record},
    loss::{self, Cause, Loss},
    records::{ControllerRecord, ProducerIdsRecord, Record, RegisterBrokerRecord},
};

/// The records that make `image` safe to continue from. All nodes are fenced, and no partition has
/// a leader.
pub fn recover_quorum(image: &MetadataImage) -> Vec<Record> {
    let next = image.next_producer_id.saturating_add(SKIPPED_BY_RESTORE);
    let mut records = vec![ProducerIdsRecord { next }.into()];
    for broker in image.brokers.values() {
        let fenced = RegisterBrokerRecord {
            fenced: true,
            in_controlled_shutdown: false,
            ..registration_record(broker)
        };
        records.push(fenced.into());
    }
    for controller in image.controllers.values() {
        let fenced = ControllerRecord {
            fenced: true,
            ..ControllerRecord::clone(controller)
        };
        records.push(fenced.into());
    }
    for topic in image.topics.iter() {
        for (index, partition) in (0..).zip(&topic.partitions) {
            let next = without_leader(partition);
            records.push(partition_record(topic.id, index, &next).into());
        }
    }
    records
}

/// The replicas that had all committed records, as far as the survivor knows.
pub fn last_complete(partition: &PartitionImage) -> Vec<BrokerId> {
    let lists = [
        &partition.isr,
        &partition.elr,
        &partition.recovery().last_known_elr,
    ];
    let was_complete = |id: &BrokerId| {
        lists.iter().any(|it| it.contains(id)) || partition.last_known_leader == Some(*id)
    };
    let replicas = partition.replicas.iter().copied();
    replicas.filter(was_complete).collect()
}

fn without_leader(partition: &PartitionImage) -> PartitionImage {
    let mut next = PartitionImage {
        leader: None,
        last_known_leader: partition.leader.or(partition.last_known_leader),
        isr: Vec::new(),
        elr: [&partition.isr[..], &partition.elr].concat(),
        leader_epoch: LeaderEpoch(partition.leader_epoch.0.saturating_add(EPOCHS_SKIPPED)),
        partition_epoch: PartitionEpoch(partition.partition_epoch.0.saturating_add(EPOCHS_SKIPPED)),
        ..partition.clone()
    };
    // Without a comparison, the last eligible replicas are the best that there is.
    let is_compared = 1 < partition.replicas.len();
    if is_compared {
        next.elr.clear();
        // An overruled replica may have rejoined since, so every log counts.
        next.recovery = Recovery {
            last_known_elr: last_complete(partition),
            ..Recovery::default()
        }
        .boxed();
    }
    // Not even a synced replica proves anything: it may have left the ISR or the partition since.
    next.losses.push(Loss {
        cause: if is_compared {
            Cause::PowerLoss
        } else {
            Cause::UncleanElection
        },
        leader_epoch: next.leader_epoch.next().0,
        ..Loss::default()
    });
    loss::keep_few(&mut next.losses);
    next
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        decide::{
            create_partitions::{Growth, create_partitions},
            sample_cluster::{Cluster, log},
        },
        epoch_skip::may_have_forgotten,
    };

    #[test]
    fn no_number_is_used_twice_and_the_most_complete_of_all_logs_leads() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3], &[1]]);
        let before = cluster.image.clone();
        cluster.commit(recover_quorum(&before));
        assert!(before.next_producer_id + (1 << 30) < cluster.image.next_producer_id);
        assert!(cluster.image.brokers.values().all(|it| it.fenced));
        // The survivor has missed that broker 3 was elected, and committed more.
        let logs = [
            log(&[(0, 0)], 50, 50),
            log(&[], 0, 0),
            log(&[(0, 0), (7, 50)], 90, 80),
        ];
        for (broker, log) in (1..).zip(logs) {
            assert_eq!(cluster.partition(0).leader, None, "before broker {broker}");
            if broker == 2 {
                cluster.restart_without_disk(broker);
            } else {
                cluster.restart(broker);
            }
            cluster.unfence(broker);
            cluster.report_log(0, broker, log);
        }
        assert_eq!(cluster.state(0).0, Some(3));
        assert!(EPOCHS_SKIPPED < cluster.partition(0).leader_epoch.0);
        assert!(!cluster.partition(0).losses.is_empty());
        assert_eq!(cluster.state(1).0, Some(1));
        // The only replica may have moved to another broker, which then has the records.
        assert_eq!(cluster.partition(1).losses[0].cause, Cause::UncleanElection);
    }

    #[test]
    fn the_old_isr_neither_ends_the_wait_nor_outranks_a_later_leader() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        cluster.report(0, &[1, 2]);
        cluster.commit(recover_quorum(&cluster.image));
        // The survivor has missed that broker 3 rejoined, was elected, and replaced the last
        // records of the others. A power loss has taken its high watermark back.
        let old = || log(&[(0, 0)], 60, 40);
        let logs = [old(), old(), log(&[(0, 0), (7, 50)], 90, 40)];
        for (broker, log) in (1..).zip(logs) {
            assert_eq!(cluster.partition(0).leader, None, "before broker {broker}");
            cluster.restart(broker);
            cluster.unfence(broker);
            cluster.report_synced_log(0, broker, log, true);
        }
        assert_eq!(cluster.state(0).0, Some(3));
    }

    #[test]
    fn no_replica_stays_overruled() {
        let cluster = Cluster::new(3, &[&[1, 2, 3]]);
        let mut partition = cluster.partition(0).clone();
        partition.recovery = Recovery {
            overruled: vec![BrokerId(2), BrokerId(3)],
            ..Recovery::default()
        }
        .boxed();
        assert_eq!(without_leader(&partition).recovery().overruled, []);
    }

    #[test]
    fn a_partition_that_is_added_again_does_not_continue_the_forgotten_one() {
        let mut cluster = Cluster::new(1, &[&[1]]);
        let first_epoch = |cluster: &Cluster| {
            let growth = Growth {
                topic: cluster.image.topics.iter().next().unwrap().name.to_string(),
                partitions: 2,
                assignments: None,
            };
            match &create_partitions(&cluster.image, &[growth])
                .remove(0)
                .unwrap()[..]
            {
                [Record::Partition(added)] => {
                    let takes_offsets_back = added.losses.iter().any(|it| it.first_offset == 0);
                    assert_eq!(takes_offsets_back, 0 < added.leader_epoch);
                    LeaderEpoch(added.leader_epoch)
                }
                records => panic!("{records:?}"),
            }
        };
        let forgotten = first_epoch(&cluster);
        assert_eq!(forgotten, LeaderEpoch(0));
        cluster.commit(recover_quorum(&cluster.image));
        cluster.restart(1);
        cluster.unfence(1);
        assert!(may_have_forgotten(first_epoch(&cluster), forgotten));
        let current = cluster.partition(0).leader_epoch;
        assert!(may_have_forgotten(current, LeaderEpoch(100)));
        assert!(!may_have_forgotten(current.next(), current));
    }
}
