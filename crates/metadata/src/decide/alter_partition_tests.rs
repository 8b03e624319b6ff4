#![allow(clippy::unwrap_used)]

use odradek_protocol::messages::alter_partition::{BrokerState, TopicRequest};

use super::*;
use crate::decide::sample_cluster::{Cluster, RULES, TOPIC};

/// The request of the leader of partition 0, with all current epochs.
fn wanted(cluster: &Cluster, isr: &[i32]) -> PartitionRequest {
    let partition = cluster.partition(0);
    let new_isr_with_epochs = isr.iter().map(|id| BrokerState {
        broker_id: *id,
        broker_epoch: cluster
            .image
            .brokers
            .get(&BrokerId(*id))
            .map_or(-1, |broker| broker.broker_epoch.cast_signed()),
    });
    PartitionRequest {
        partition_index: 0,
        leader_epoch: partition.leader_epoch.0,
        partition_epoch: partition.partition_epoch.0,
        new_isr_with_epochs: new_isr_with_epochs.collect(),
        ..Default::default()
    }
}

fn request(
    cluster: &Cluster,
    leader: i32,
    partitions: Vec<PartitionRequest>,
) -> AlterPartitionRequest {
    AlterPartitionRequest {
        broker_id: leader,
        broker_epoch: cluster.epoch(leader).cast_signed(),
        topics: vec![TopicRequest {
            topic_id: TOPIC,
            partitions,
        }],
    }
}

/// Sends a request as broker `leader`, applies the records, and returns each partition's response.
fn ask(
    cluster: &mut Cluster,
    leader: i32,
    partitions: Vec<PartitionRequest>,
) -> Vec<PartitionResponse> {
    let request = request(cluster, leader, partitions);
    let (mut response, records) = alter_partition(&cluster.image, &request, cluster.rules);
    cluster.commit(records);
    response.topics.pop().unwrap().partitions
}

/// Partition 0 on brokers 1, 2 and 3. Broker 1 leads and is the only in-sync replica.
fn shrunk() -> Cluster {
    let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
    let alone = wanted(&cluster, &[1]);
    ask(&mut cluster, 1, vec![alone]);
    cluster
}

#[test]
fn a_replica_that_leaves_stays_eligible_while_too_few_are_in_sync() {
    let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
    for (isr, expected) in [
        (vec![1, 3], (Some(1), vec![1, 3], vec![])),
        (vec![1], (Some(1), vec![1], vec![3])),
        (vec![2, 1], (Some(1), vec![1, 2], vec![])),
    ] {
        let wanted = wanted(&cluster, &isr);
        let answer = ask(&mut cluster, 1, vec![wanted]).pop().unwrap();
        assert_eq!(answer.error_code, ErrorCode::None);
        assert_eq!(answer.isr, expected.1);
        assert_eq!(cluster.state(0), expected);
    }
    let partition = cluster.partition(0);
    assert_eq!(
        (partition.leader_epoch.0, partition.partition_epoch.0),
        (0, 3)
    );
}

#[test]
fn a_replica_may_take_itself_out_but_nobody_else() {
    let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
    for (sender, isr, code) in [
        (2, vec![1], ErrorCode::InvalidRequest),
        (2, vec![2, 3], ErrorCode::InvalidRequest),
        (2, vec![1, 3], ErrorCode::None),
        // Broker 2 has already left the ISR.
        (2, vec![1], ErrorCode::InvalidRequest),
        // The leader resigns, and another replica takes over.
        (1, vec![3], ErrorCode::None),
        (3, vec![], ErrorCode::InvalidRequest),
    ] {
        let wanted = wanted(&cluster, &isr);
        let answer = ask(&mut cluster, sender, vec![wanted]).pop().unwrap();
        assert_eq!(answer.error_code, code, "{sender} wants {isr:?}");
    }
    assert_eq!(cluster.state(0), (Some(3), vec![3], vec![1]));
    assert_eq!(cluster.partition(0).leader_epoch.0, 1);
}

/// Broker 1 leads partition 0 and cannot open its log.
#[test]
fn a_replica_that_has_lost_its_log_gives_way_to_one_that_is_complete() {
    let mut cluster = Cluster::new(2, &[&[1, 2]]);
    let lost = |cluster: &Cluster, isr: &[i32]| PartitionRequest {
        leader_recovery_state: RECOVERING,
        ..wanted(cluster, isr)
    };
    cluster.fence(2);
    cluster.unfence(2);
    assert_eq!(cluster.state(0), (Some(1), vec![1], vec![2]));
    let request = lost(&cluster, &[]);
    let answer = ask(&mut cluster, 1, vec![request]).pop().unwrap();
    assert_eq!(answer.error_code, ErrorCode::None);
    assert_eq!(cluster.state(0), (Some(2), vec![2], vec![]));
    assert!(!cluster.partition(0).is_recovering);

    // No other replica is known to have every record.
    let request = lost(&cluster, &[]);
    let answer = ask(&mut cluster, 2, vec![request]).pop().unwrap();
    assert_eq!(answer.error_code, ErrorCode::InvalidRequest);
    assert_eq!(cluster.state(0), (Some(2), vec![2], vec![]));
}

#[test]
fn a_replica_that_has_lost_its_log_is_not_eligible_any_more() {
    let mut cluster = Cluster::new(2, &[&[1, 2]]);
    cluster.fence(2);
    cluster.unfence(2);
    let request = PartitionRequest {
        leader_recovery_state: RECOVERING,
        ..wanted(&cluster, &[1])
    };
    let answer = ask(&mut cluster, 2, vec![request]).pop().unwrap();
    assert_eq!(answer.error_code, ErrorCode::None);
    assert_eq!(cluster.state(0), (Some(1), vec![1], vec![]));
}

#[test]
fn a_lost_log_ends_the_leader_epoch_even_outside_the_in_sync_set() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3]]);
    for (sender, code, epoch) in [
        (3, ErrorCode::None, 1),
        (3, ErrorCode::None, 2),
        (4, ErrorCode::InvalidRequest, 2),
    ] {
        let request = PartitionRequest {
            leader_recovery_state: RECOVERING,
            ..wanted(&cluster, &[1, 2])
        };
        let answer = ask(&mut cluster, sender, vec![request]).pop().unwrap();
        assert_eq!(answer.error_code, code);
        assert_eq!(cluster.state(0), (Some(1), vec![1, 2], vec![]));
        assert_eq!(cluster.partition(0).leader_epoch.0, epoch);
    }
}

#[test]
fn a_late_copy_of_a_refused_proposal_is_refused_too() {
    let mut cluster = shrunk();
    let proposal = wanted(&cluster, &[1, 2]);
    cluster.fence(2);
    let answer = ask(&mut cluster, 1, vec![proposal.clone()]).pop().unwrap();
    assert_eq!(answer.error_code, ErrorCode::IneligibleReplica);
    cluster.unfence(2);
    let answer = ask(&mut cluster, 1, vec![proposal]).pop().unwrap();
    assert_eq!(answer.error_code, ErrorCode::InvalidUpdateVersion);
    assert_eq!(cluster.state(0).1, [1]);
}

#[test]
fn what_is_so_already_changes_nothing() {
    let mut cluster = shrunk();
    let epoch = cluster.partition(0).partition_epoch;
    let again = wanted(&cluster, &[1]);
    let answer = ask(&mut cluster, 1, vec![again]).pop().unwrap();
    assert_eq!(
        (answer.error_code, answer.partition_epoch),
        (ErrorCode::None, epoch.0)
    );
}

#[test]
fn a_partition_named_twice_changes_once() {
    let mut cluster = shrunk();
    let first = wanted(&cluster, &[1, 2]);
    let second = wanted(&cluster, &[1, 3]);
    let answers = ask(&mut cluster, 1, vec![first, second]);
    let codes: Vec<_> = answers.iter().map(|answer| answer.error_code).collect();
    assert_eq!(codes, [ErrorCode::None, ErrorCode::InvalidUpdateVersion]);
    assert_eq!(cluster.state(0).1, [1, 2]);
}

#[test]
fn both_forms_of_the_in_sync_set_may_stand_in_one_request() {
    let mut cluster = shrunk();
    let mut wanted = wanted(&cluster, &[1, 2]);
    wanted.new_isr = vec![1, 2];
    let answer = ask(&mut cluster, 1, vec![wanted]).pop().unwrap();
    assert_eq!(
        (answer.error_code, answer.isr),
        (ErrorCode::None, vec![1, 2])
    );
}

/// Replaces the requested ISR with these brokers, without their epochs.
fn name(wanted: &mut PartitionRequest, isr: &[i32]) {
    wanted.new_isr_with_epochs.clear();
    wanted.new_isr = isr.to_vec();
}

#[test]
fn a_leader_that_is_wrong_about_the_state_is_told_why() {
    type Mistake = fn(&mut PartitionRequest);
    let mistakes: [(Mistake, ErrorCode); 9] = [
        (|wanted| wanted.leader_epoch += 1, ErrorCode::NotController),
        (
            |wanted| wanted.partition_epoch += 1,
            ErrorCode::NotController,
        ),
        (
            |wanted| wanted.leader_epoch -= 1,
            ErrorCode::FencedLeaderEpoch,
        ),
        (
            |wanted| wanted.partition_epoch -= 1,
            ErrorCode::InvalidUpdateVersion,
        ),
        (
            |wanted| wanted.partition_index = 7,
            ErrorCode::UnknownTopicOrPartition,
        ),
        (
            |wanted| wanted.leader_recovery_state = RECOVERING,
            ErrorCode::InvalidRequest,
        ),
        (
            |wanted| wanted.new_isr_with_epochs.clear(),
            ErrorCode::InvalidRequest,
        ),
        (|wanted| name(wanted, &[1, 2, 2]), ErrorCode::InvalidRequest),
        (|wanted| name(wanted, &[1, 4]), ErrorCode::InvalidRequest),
    ];
    for (number, (mistake, expected)) in mistakes.into_iter().enumerate() {
        let mut cluster = shrunk();
        let mut wanted = wanted(&cluster, &[1, 2]);
        mistake(&mut wanted);
        let answer = ask(&mut cluster, 1, vec![wanted]).pop().unwrap();
        assert_eq!(answer.error_code, expected, "mistake {number}");
        assert_eq!(cluster.state(0).1, [1]);
    }
}

#[test]
fn only_the_leader_in_its_present_registration_is_heard() {
    let mut cluster = shrunk();
    let follower = wanted(&cluster, &[1, 2]);
    let answer = ask(&mut cluster, 2, vec![follower]).pop().unwrap();
    assert_eq!(answer.error_code, ErrorCode::InvalidRequest);
    let mut stale = request(&cluster, 1, vec![]);
    stale.broker_epoch -= 1;
    let (response, _) = alter_partition(&cluster.image, &stale, RULES);
    assert_eq!(response.error_code, ErrorCode::StaleBrokerEpoch);
    let mut unknown = request(&cluster, 1, vec![wanted(&cluster, &[1])]);
    unknown.topics[0].topic_id = Uuid::from_u128(9);
    let (response, _) = alter_partition(&cluster.image, &unknown, RULES);
    let code = response.topics[0].partitions[0].error_code;
    assert_eq!(code, ErrorCode::UnknownTopicId);
}

#[test]
fn a_replica_that_is_fenced_stops_or_has_started_again_does_not_join() {
    let changes: [fn(&mut Cluster); 3] = [
        |cluster| cluster.fence(2),
        |cluster| cluster.begin_shutdown(2),
        |cluster| {
            cluster.restart(2);
            cluster.unfence(2);
        },
    ];
    for change in changes {
        let mut cluster = shrunk();
        let caught_up = wanted(&cluster, &[1, 2]).new_isr_with_epochs;
        change(&mut cluster);
        let wanted = PartitionRequest {
            new_isr_with_epochs: caught_up,
            ..wanted(&cluster, &[])
        };
        let answer = ask(&mut cluster, 1, vec![wanted]).pop().unwrap();
        assert_eq!(answer.error_code, ErrorCode::IneligibleReplica);
    }
}

#[test]
fn a_leader_that_may_lack_records_reports_before_others_are_in_sync() {
    let mut cluster = Cluster::new(2, &[&[1, 2]]);
    cluster.fence(2);
    cluster.restart_without_page_cache(2);
    cluster.restart_without_page_cache(1);
    cluster.unfence(1);
    cluster.unfence(2);
    for broker in [1, 2] {
        cluster.report_log(0, broker, crate::decide::sample_cluster::log(&[], 0, 0));
    }
    assert!(cluster.partition(0).is_recovering);
    let mut both = wanted(&cluster, &[1, 2]);
    both.leader_recovery_state = RECOVERING;
    let answer = ask(&mut cluster, 1, vec![both.clone()]).pop().unwrap();
    assert_eq!(answer.error_code, ErrorCode::InvalidRequest);
    both.leader_recovery_state = RECOVERED;
    let answer = ask(&mut cluster, 1, vec![both]).pop().unwrap();
    assert_eq!(
        (answer.error_code, answer.isr),
        (ErrorCode::None, vec![1, 2])
    );
    assert!(!cluster.partition(0).is_recovering);
}
