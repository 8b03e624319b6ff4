#![allow(clippy::unwrap_used)]

use super::*;
use crate::{
    decide::{
        elect_leaders::{Election, change_leader},
        sample_cluster::{Cluster, RULES},
    },
    duty::DRAINED,
    image::{ConfigResource, config_record},
};

fn reassignment(partition: i32, replicas: Option<&[i32]>) -> Reassignment {
    Reassignment {
        topic: "t".to_owned(),
        partition,
        replicas: replicas.map(BrokerId::list_from_wire),
    }
}

#[test]
fn old_replicas_go_when_all_new_ones_are_in_sync() {
    let mut cluster = Cluster::new(5, &[&[1, 2, 3]]);
    cluster.reassign(0, Some(&[4, 5, 1])).unwrap();
    let partition = cluster.partition(0);
    assert_eq!(BrokerId::list_to_wire(&partition.replicas), [1, 2, 3, 4, 5]);
    assert_eq!(partition.replication_factor(), 3);
    assert_eq!(cluster.state(0), (Some(1), vec![1, 2, 3], vec![]));

    cluster.join(0, 4);
    assert!(cluster.partition(0).moving.is_some(), "broker 5 is missing");
    cluster.join(0, 5);
    let partition = cluster.partition(0);
    assert_eq!(BrokerId::list_to_wire(&partition.replicas), [4, 5, 1]);
    assert_eq!(partition.moving, None);
    assert_eq!(partition.directories.len(), 3);
    // The leader is kept if possible, so that clients need not look for another one.
    assert_eq!(cluster.state(0), (Some(1), vec![4, 5, 1], vec![]));
    // Fetches of the removed replicas must not count if they are added again.
    assert_eq!(partition.leader_epoch.0, 1);
}

#[test]
fn a_leader_that_leaves_is_followed_by_a_replica_in_sync() {
    let mut cluster = Cluster::new(4, &[&[1, 2]]);
    cluster.reassign(0, Some(&[3, 4])).unwrap();
    cluster.join(0, 4);
    cluster.join(0, 3);
    assert_eq!(cluster.state(0), (Some(3), vec![3, 4], vec![]));
    assert_eq!(cluster.partition(0).leader_epoch.0, 1);
}

#[test]
fn a_drained_broker_does_not_lead_what_has_just_arrived() {
    let mut cluster = Cluster::new(4, &[&[1, 2]]);
    cluster.reassign(0, Some(&[3, 4])).unwrap();
    let drained = ConfigResource::broker(BrokerId(3));
    cluster.commit(vec![config_record(&drained, DRAINED, Some("true")).into()]);
    cluster.join(0, 3);
    cluster.join(0, 4);
    assert_eq!(cluster.state(0), (Some(4), vec![3, 4], vec![]));
}

#[test]
fn a_move_can_be_changed_and_called_off_at_any_time() {
    let mut cluster = Cluster::new(5, &[&[1, 2]]);
    cluster.reassign(0, Some(&[3, 4])).unwrap();
    cluster.join(0, 4);
    cluster.reassign(0, Some(&[1, 5])).unwrap();
    let replicas = |cluster: &Cluster| BrokerId::list_to_wire(&cluster.partition(0).replicas);
    // Broker 3 has nothing yet, broker 4 has everything.
    assert_eq!(replicas(&cluster), [1, 2, 5, 4]);
    cluster.reassign(0, None).unwrap();
    assert_eq!(replicas(&cluster), [1, 2]);
    assert_eq!(cluster.state(0), (Some(1), vec![1, 2], vec![]));
    let again = cluster.reassign(0, None).unwrap_err();
    assert_eq!(again.code, ErrorCode::NoReassignmentInProgress);
}

#[test]
fn a_move_that_is_called_off_leaves_nobody_behind_who_alone_has_the_records() {
    let mut cluster = Cluster::new(3, &[&[1]]);
    cluster.reassign(0, Some(&[2, 3])).unwrap();
    cluster.join(0, 2);
    cluster.fence(1);
    // Broker 2 continues alone, and then is fenced too.
    cluster.fence(2);
    cluster.reassign(0, None).unwrap();
    cluster.unfence(1);
    assert_eq!(cluster.state(0), (None, vec![], vec![2]));
    cluster.unfence(2);
    cluster.join(0, 1);
    assert_eq!(cluster.state(0), (Some(1), vec![1], vec![]));
    assert_eq!(cluster.partition(0).moving, None);
}

#[test]
fn no_move_ends_with_too_few_replicas_in_sync() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3]]);
    cluster.fence(2);
    cluster.reassign(0, Some(&[1, 2])).unwrap();
    assert_eq!(cluster.state(0).1, [1, 3], "broker 3 is needed");
    cluster.unfence(2);
    cluster.join(0, 2);
    assert_eq!(cluster.state(0), (Some(1), vec![1, 2], vec![]));
    assert_eq!(cluster.partition(0).moving, None);
}

#[test]
fn the_number_of_replicas_changes_by_the_same_means() {
    let mut cluster = Cluster::new(3, &[&[1]]);
    cluster.reassign(0, Some(&[1, 2, 3])).unwrap();
    cluster.join(0, 2);
    cluster.join(0, 3);
    assert_eq!(cluster.state(0).1, [1, 2, 3]);
    cluster.reassign(0, Some(&[2, 3])).unwrap();
    assert_eq!(cluster.state(0), (Some(2), vec![2, 3], vec![]));
}

#[test]
fn what_cannot_be_is_refused_and_changes_nothing() {
    let mut cluster = Cluster::new(4, &[&[1, 2]]);
    cluster.fence(4);
    let before = cluster.image.clone();
    for (partition, replicas, code) in [
        (0, Some(&[1, 9][..]), ErrorCode::InvalidReplicaAssignment),
        (0, Some(&[1, 1]), ErrorCode::InvalidReplicaAssignment),
        (0, Some(&[]), ErrorCode::InvalidReplicaAssignment),
        // Broker 4 is not active.
        (0, Some(&[1, 4]), ErrorCode::InvalidReplicaAssignment),
        // `min.insync.replicas` is 2.
        (0, Some(&[1]), ErrorCode::InvalidReplicaAssignment),
        (0, None, ErrorCode::NoReassignmentInProgress),
        (1, Some(&[1]), ErrorCode::UnknownTopicOrPartition),
    ] {
        let refusal = cluster.reassign(partition, replicas).unwrap_err();
        assert_eq!(refusal.code, code, "{partition} to {replicas:?}");
    }
    let wanted = [reassignment(0, Some(&[1, 2, 3]))];
    let refused = reassign_partitions(&cluster.image, &wanted, false, RULES).remove(0);
    assert_eq!(
        refused.unwrap_err().code,
        ErrorCode::InvalidReplicationFactor
    );
    cluster.reassign(0, Some(&[1, 2])).unwrap();
    assert_eq!(cluster.image.topics, before.topics);
}

#[test]
fn a_partition_named_twice_goes_where_the_last_says() {
    let mut cluster = Cluster::new(4, &[&[1, 2]]);
    let wanted = [
        reassignment(0, Some(&[1, 3])),
        reassignment(0, Some(&[1, 4])),
    ];
    let decided = reassign_partitions(&cluster.image, &wanted, true, RULES);
    cluster.commit(decided.into_iter().flat_map(Result::unwrap).collect());
    let moving = cluster.partition(0).moving.clone().unwrap();
    assert_eq!(BrokerId::list_to_wire(&moving.to), [1, 4]);
}

#[test]
fn an_unclean_election_does_not_end_a_move_with_the_little_that_has_arrived() {
    let mut cluster = Cluster::new(2, &[&[1]]);
    cluster.rules.allow_unclean = true;
    cluster.reassign(0, Some(&[2])).unwrap();
    cluster.fence(1);
    assert_eq!(cluster.state(0), (None, vec![], vec![1]));
    cluster.unfence(1);
    assert_eq!(cluster.state(0).0, Some(1));
}

#[test]
fn a_reassignment_chooses_the_winner_of_an_unclean_election() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3, 4]]);
    for id in [1, 2, 3, 4] {
        cluster.fence(id);
    }
    cluster.unfence(1);
    cluster.unfence(2);
    cluster.reassign(0, Some(&[2, 1, 3, 4])).unwrap();
    assert_eq!(cluster.state(0).0, None);
    let elected = change_leader(&cluster.image, "t", 0, Election::Unclean, RULES);
    cluster.commit(vec![elected.unwrap()]);
    assert_eq!(cluster.state(0).0, Some(2));
}

#[test]
fn no_partition_moves_to_a_drained_or_cordoned_broker() {
    for (key, value) in [(DRAINED, "true"), ("cordoned.log.dirs", "*")] {
        let mut cluster = Cluster::new(3, &[&[1, 2]]);
        let third = ConfigResource::broker(BrokerId(3));
        cluster.commit(vec![config_record(&third, key, Some(value)).into()]);
        let wanted = reassignment(0, Some(&[1, 3]));
        let refusal = reassign(&cluster.image, &wanted, true, RULES).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::InvalidReplicaAssignment);
    }
}
