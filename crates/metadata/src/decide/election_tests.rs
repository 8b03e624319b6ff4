#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};

use odradek_protocol::{LeaderEpoch, PartitionEpoch};
use proptest::prelude::*;

use super::*;
use crate::{
    decide::{
        elect_leaders::{Election, Restored::All, change_leader, restore_preferred_leaders},
        election_configs::review_partitions,
        sample_cluster::{Cluster, RULES, log},
    },
    image::config_record,
};

const BROKERS: i32 = 4;

const PARTITIONS: [&[i32]; 5] = [&[1, 2, 3], &[2, 3, 4], &[3, 1], &[4], &[4, 3, 2, 1]];

/// An event in the cluster. An event that is not possible in the current state does nothing.
#[derive(Debug, Clone, Copy)]
enum ClusterEvent {
    Fence(i32),
    Unfence(i32),
    BeginShutdown(i32),
    Restart(i32),
    RestartWithoutPageCache(i32),
    RestartWithoutDisk(i32),
    /// A follower catches up.
    Join(i32, i32),
    /// A follower falls behind.
    Leave(i32, i32),
    /// A replica reports its log. If there is a leader, the replica disputes it.
    ReportLog(i32, i32),
    RestorePreferredLeaders,
    ElectUncleanly(i32),
    /// Moves a partition to consecutive brokers: the partition, the first broker and the count.
    Reassign(i32, i32, i32),
    CallOffMove(i32),
    SetMinInsyncReplicas(u8),
    AllowUnclean(bool),
}

fn step() -> impl Strategy<Value = ClusterEvent> {
    let broker = || 1..=BROKERS;
    let partition = || 0..PARTITIONS.len() as i32;
    prop_oneof![
        4 => broker().prop_map(ClusterEvent::Fence),
        8 => broker().prop_map(ClusterEvent::Unfence),
        1 => broker().prop_map(ClusterEvent::BeginShutdown),
        2 => broker().prop_map(ClusterEvent::Restart),
        1 => broker().prop_map(ClusterEvent::RestartWithoutPageCache),
        1 => broker().prop_map(ClusterEvent::RestartWithoutDisk),
        8 => (partition(), broker()).prop_map(|(it, replica)| ClusterEvent::Join(it, replica)),
        4 => (partition(), broker()).prop_map(|(it, replica)| ClusterEvent::Leave(it, replica)),
        8 => (partition(), broker()).prop_map(|(it, replica)| ClusterEvent::ReportLog(it, replica)),
        1 => Just(ClusterEvent::RestorePreferredLeaders),
        1 => partition().prop_map(ClusterEvent::ElectUncleanly),
        2 => (partition(), broker(), 1..=BROKERS)
            .prop_map(|(it, first, count)| ClusterEvent::Reassign(it, first, count)),
        1 => partition().prop_map(ClusterEvent::CallOffMove),
        1 => (1..4_u8).prop_map(ClusterEvent::SetMinInsyncReplicas),
        1 => any::<bool>().prop_map(ClusterEvent::AllowUnclean),
    ]
}

fn configure(cluster: &mut Cluster, key: &str, value: &str) {
    let resource = ConfigResource::topic("t");
    let mut records = vec![config_record(&resource, key, Some(value)).into()];
    records.extend(review_partitions(&cluster.image, &records, cluster.rules));
    cluster.commit(records);
}

fn take(cluster: &mut Cluster, step: ClusterEvent, observers: &[Observer]) {
    match step {
        ClusterEvent::Fence(broker) => cluster.fence(broker),
        ClusterEvent::Unfence(broker) => cluster.unfence(broker),
        ClusterEvent::BeginShutdown(broker) => cluster.begin_shutdown(broker),
        ClusterEvent::Restart(broker) => cluster.restart(broker),
        ClusterEvent::RestartWithoutPageCache(broker) => cluster.restart_without_page_cache(broker),
        ClusterEvent::RestartWithoutDisk(broker) => cluster.restart_without_disk(broker),
        ClusterEvent::Join(partition, replica) => {
            let present = cluster.partition(partition);
            let follower = BrokerId(replica);
            let may_join = present.leader.is_some()
                && present.replicas.contains(&follower)
                && !present.isr.contains(&follower)
                && cluster.image.is_active(follower);
            if may_join {
                cluster.join(partition, replica);
            }
        }
        ClusterEvent::Leave(partition, replica) => {
            let (leader, mut isr, _) = cluster.state(partition);
            if leader.is_some_and(|leader| leader != replica) && isr.contains(&replica) {
                isr.retain(|id| *id != replica);
                cluster.report(partition, &isr);
            }
        }
        ClusterEvent::ReportLog(partition, replica) => {
            let present = cluster.partition(partition);
            let id = BrokerId(replica);
            let may_report = present.replicas.contains(&id)
                && leaderless::compares_logs(present)
                && (present.leader.is_none()
                    || cluster.image.is_active(id) && present.recovery().unverified.contains(&id));
            if may_report {
                let is_complete = observers[partition as usize].complete.contains(&id);
                let end = if is_complete { 100 } else { 50 };
                cluster.report_log(partition, replica, log(&[(0, 0)], end, 0));
            }
        }
        ClusterEvent::RestorePreferredLeaders => {
            let all: Vec<_> = cluster.image.brokers.keys().copied().collect();
            let records = restore_preferred_leaders(&cluster.image, &all, All, 2, cluster.rules);
            cluster.commit(records);
        }
        ClusterEvent::ElectUncleanly(partition) => {
            let image = &cluster.image;
            let election = Election::Unclean;
            if let Ok(record) = change_leader(image, "t", partition, election, cluster.rules) {
                cluster.commit(vec![record]);
            }
        }
        ClusterEvent::Reassign(partition, first, count) => {
            let replicas = (0..count).map(|next| (first + next - 1) % BROKERS + 1);
            let replicas: Vec<_> = replicas.collect();
            let had_enough = has_enough(cluster, partition);
            // Refused if one of the new brokers is not active.
            let _ = cluster.reassign(partition, Some(&replicas));
            assert!(!had_enough || has_enough(cluster, partition));
        }
        ClusterEvent::CallOffMove(partition) => {
            let had_enough = has_enough(cluster, partition);
            let _ = cluster.reassign(partition, None);
            assert!(!had_enough || has_enough(cluster, partition));
        }
        ClusterEvent::SetMinInsyncReplicas(count) => {
            configure(cluster, MIN_INSYNC_REPLICAS, &count.to_string());
        }
        ClusterEvent::AllowUnclean(allow) => {
            configure(cluster, UNCLEAN_LEADER_ELECTION, &allow.to_string());
        }
    }
}

/// Whether enough replicas are in sync for a produce request.
fn has_enough(cluster: &Cluster, index: i32) -> bool {
    let partition = cluster.partition(index);
    let min_isr = RULES
        .of_topic(&cluster.image, "t")
        .min_insync_replicas
        .with_replicas(3);
    min_isr.min(partition.replication_factor()) <= partition.isr.len()
}

/// A model of one partition. It sees every state and every record.
#[derive(Debug, Default)]
struct Observer {
    /// The replicas that have every committed record.
    complete: BTreeSet<BrokerId>,
    /// The leader of each leader epoch, with its broker epoch.
    leaders: BTreeMap<LeaderEpoch, (BrokerId, u64)>,
    last: Option<PartitionImage>,
}

impl Observer {
    /// Compares the new state with the previous one, and commits a record if possible.
    fn observe(&mut self, partition: &PartitionImage, step: ClusterEvent, image: &MetadataImage) {
        let min_isr = RULES
            .of_topic(image, "t")
            .min_insync_replicas
            .with_replicas(3);
        self.lose_records(step);
        if let ClusterEvent::Join(_, replica) = step
            && partition.isr.contains(&BrokerId(replica))
        {
            // The leader added the replica because it had caught up. This may have ended a
            // reassignment.
            self.complete.insert(BrokerId(replica));
        }
        self.check_epochs(partition);

        let PartitionImage {
            replicas, isr, elr, ..
        } = partition;
        assert!(
            isr.iter()
                .all(|id| replicas.contains(id) && image.is_active(*id))
        );
        assert!(
            elr.iter()
                .all(|id| replicas.contains(id) && !isr.contains(id))
        );
        assert!(
            elr.iter().all(|id| self.complete.contains(id)),
            "an eligible replica lacks records"
        );
        let Some(leader) = partition.leader else {
            assert!(isr.is_empty(), "replicas in sync with nobody");
            let safe = elr.iter().find(|id| image.is_active(**id));
            let is_comparing = !partition.recovery().logs.is_empty();
            assert!(
                safe.is_none() || is_comparing,
                "a safe replica does not lead"
            );
            return;
        };
        assert!(isr.contains(&leader), "the leader is not in sync");
        let registration = (leader, image.brokers[&leader].broker_epoch);
        let first = self
            .leaders
            .entry(partition.leader_epoch)
            .or_insert(registration);
        assert_eq!(*first, registration, "two leaders in one epoch");

        if !self.complete.contains(&leader) {
            assert!(
                partition.is_recovering,
                "a leader lacks records, and nobody says so"
            );
            // From now on, the new leader's log defines the committed records.
            self.complete = BTreeSet::from([leader]);
        }
        // In-sync replicas have caught up. All others lack the record that is committed now.
        self.complete.extend(isr);
        if min_isr.min(partition.replication_factor()) <= isr.len() {
            self.complete = isr.iter().copied().collect();
        }
    }

    fn lose_records(&mut self, step: ClusterEvent) {
        if let ClusterEvent::RestartWithoutPageCache(broker)
        | ClusterEvent::RestartWithoutDisk(broker) = step
        {
            self.complete.remove(&BrokerId(broker));
        }
    }

    fn check_epochs(&mut self, partition: &PartitionImage) {
        let last = self.last.replace(partition.clone());
        let Some(last) = last.filter(|last| last != partition) else {
            return;
        };
        assert_eq!(partition.partition_epoch, last.partition_epoch.next());
        let has_new_leader = partition.leader != last.leader;
        let is_removed = |id| !partition.replicas.contains(id);
        let needs_epoch = has_new_leader || last.replicas.iter().any(is_removed);
        assert_eq!(needs_epoch, last.leader_epoch < partition.leader_epoch);
        assert!(last.leader_epoch <= partition.leader_epoch);
        assert!(PartitionEpoch(0) < partition.partition_epoch);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn whatever_happens_a_safe_replica_leads_and_no_two_in_one_epoch(
        steps in proptest::collection::vec(step(), 1..80),
    ) {
        let mut cluster = Cluster::new(BROKERS, &PARTITIONS);
        let mut observers: Vec<_> = PARTITIONS.iter().map(|_| Observer::default()).collect();
        for (observer, replicas) in observers.iter_mut().zip(PARTITIONS) {
            observer.complete = replicas.iter().copied().map(BrokerId).collect();
        }
        for step in steps {
            take(&mut cluster, step, &observers);
            for (index, observer) in (0..).zip(&mut observers) {
                observer.observe(cluster.partition(index), step, &cluster.image);
            }
        }
        let mut from_snapshot = MetadataImage {
            applied_index: cluster.image.applied_index,
            ..Default::default()
        };
        for record in cluster.image.to_records() {
            from_snapshot.apply(record, 0).unwrap();
        }
        prop_assert_eq!(from_snapshot, cluster.image);
    }
}
