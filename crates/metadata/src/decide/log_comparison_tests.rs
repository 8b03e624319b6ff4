#![allow(clippy::unwrap_used)]

use super::*;
use crate::decide::{
    elect_leaders::{Election, change_leader},
    sample_cluster::{Cluster, log},
};

/// Three replicas whose brokers went down together. Broker 1 was the leader.
fn all_down() -> Cluster {
    let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
    cluster.fence_all(&[1, 2, 3]);
    cluster
}

fn reboot(cluster: &mut Cluster, broker: i32, log: LogSummary) {
    cluster.restart_without_page_cache(broker);
    cluster.unfence(broker);
    cluster.report_log(0, broker, log);
}

fn obstacle(cluster: &Cluster) -> Obstacle {
    assert_eq!(cluster.partition(0).leader, None);
    let comparison = LogComparison::of(&cluster.image, cluster.partition(0));
    comparison.safe_choice().unwrap_err()
}

fn waits_for(brokers: &[i32]) -> Obstacle {
    Obstacle::WaitsFor(BrokerId::list_from_wire(brokers))
}

fn elect_uncleanly(cluster: &mut Cluster) {
    let elected = change_leader(&cluster.image, "t", 0, Election::Unclean, cluster.rules);
    cluster.commit(vec![elected.unwrap()]);
}

/// The unverified and the overruled replicas.
fn doubts(cluster: &Cluster) -> (Vec<i32>, Vec<i32>) {
    let recovery = cluster.partition(0).recovery();
    let wire = BrokerId::list_to_wire;
    (wire(&recovery.unverified), wire(&recovery.overruled))
}

#[test]
fn after_a_power_loss_the_longest_log_leads_when_all_have_reported() {
    let mut cluster = all_down();
    reboot(&mut cluster, 1, log(&[(0, 0)], 100, 0));
    assert_eq!(obstacle(&cluster), waits_for(&[2, 3]));
    reboot(&mut cluster, 2, log(&[(0, 0)], 990, 0));
    assert_eq!(obstacle(&cluster), waits_for(&[3]));
    reboot(&mut cluster, 3, log(&[(0, 0)], 1000, 0));
    assert_eq!(cluster.state(0), (Some(3), vec![3], vec![]));
    assert_eq!(doubts(&cluster), (vec![], vec![]));
    cluster.report(0, &[1, 2, 3]);
    assert_eq!(cluster.partition(0).recovery, None);
}

#[test]
fn a_higher_epoch_wins_over_a_longer_log_that_was_not_committed() {
    let mut cluster = all_down();
    reboot(&mut cluster, 1, log(&[(0, 0)], 100, 50));
    reboot(&mut cluster, 2, log(&[(0, 0), (1, 60)], 70, 50));
    reboot(&mut cluster, 3, log(&[(0, 0)], 60, 50));
    assert_eq!(cluster.state(0).0, Some(2));
}

#[test]
fn a_higher_epoch_of_an_outdated_replica_does_not_replace_committed_records() {
    for has_page_cache in [true, false] {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        cluster.fence(2);
        cluster.fence_all(&[1, 3]);
        // Offset 10 of epoch 1 is committed, but no checkpoint has that high watermark.
        let committed = || log(&[(0, 0), (1, 10)], 11, 10);
        reboot(&mut cluster, 2, log(&[(0, 0), (2, 10)], 11, 10));
        reboot(&mut cluster, 3, committed());
        if has_page_cache {
            cluster.restart(1);
            cluster.unfence(1);
            cluster.report_log(0, 1, committed());
        } else {
            reboot(&mut cluster, 1, committed());
        }
        assert_eq!(cluster.state(0).0, Some(1));
    }
}

#[test]
fn a_later_epoch_gives_way_without_the_third_replica_only_to_a_high_watermark() {
    for (high_watermark, leader) in [(10, None), (11, Some(1))] {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        cluster.fence(2);
        cluster.fence_all(&[1, 3]);
        reboot(&mut cluster, 2, log(&[(0, 0), (1, 10)], 11, 10));
        cluster.restart(1);
        cluster.unfence(1);
        cluster.report_synced_log(0, 1, log(&[(0, 0)], 11, high_watermark), true);
        assert_eq!(cluster.state(0).0, leader);
        assert!(leader.is_some() || obstacle(&cluster) == waits_for(&[3]));
    }
}

#[test]
fn a_snapshot_with_an_uncommitted_higher_epoch_loses_against_the_other_replicas() {
    let mut cluster = all_down();
    reboot(&mut cluster, 1, log(&[(0, 0)], 8, 7));
    reboot(&mut cluster, 2, log(&[(0, 0)], 8, 7));
    reboot(&mut cluster, 3, log(&[(0, 0), (1, 7)], 8, 7));
    assert_eq!(cluster.state(0).0, Some(1));
}

#[test]
fn two_committed_histories_differ_although_retention_has_deleted_their_common_part() {
    let mut cluster = with_restored_leader();
    cluster.report_log(0, 2, log(&[(5, 500)], 1000, 1000));
    cluster.report_log(0, 1, log(&[(1, 0), (7, 100)], 120, 120));
    cluster.unfence(3);
    cluster.report_log(0, 3, log(&[(1, 0), (7, 100)], 120, 120));
    assert_eq!(obstacle(&cluster), Obstacle::Diverged);
}

#[test]
fn a_move_that_was_cancelled_or_drops_a_replica_chooses_no_leader() {
    for moves in [&[Some(&[1, 2][..])][..], &[Some(&[1, 2, 4]), None]] {
        let mut cluster = Cluster::new(4, &[&[1, 2, 3]]);
        cluster.fence_all(&[1, 2, 3]);
        reboot(&mut cluster, 1, log(&[(0, 0)], 100, 100));
        reboot(&mut cluster, 2, log(&[(0, 0)], 1000, 1000));
        for target in moves {
            cluster.reassign(0, *target).unwrap();
        }
        elect_uncleanly(&mut cluster);
        assert_eq!(cluster.state(0).0, Some(2));
    }
}

#[test]
fn a_log_that_retention_has_emptied_wins_over_old_records() {
    let mut cluster = all_down();
    reboot(&mut cluster, 1, log(&[(0, 0)], 500, 500));
    reboot(&mut cluster, 2, log(&[], 1000, 1000));
    reboot(&mut cluster, 3, log(&[], 0, 0));
    assert_eq!(cluster.state(0).0, Some(2));
}

#[test]
fn a_lost_disk_and_a_power_loss_of_the_others_need_no_person() {
    let mut cluster = all_down();
    cluster.restart_without_disk(1);
    cluster.unfence(1);
    cluster.report_log(0, 1, log(&[], 0, 0));
    reboot(&mut cluster, 2, log(&[(0, 0)], 90, 80));
    reboot(&mut cluster, 3, log(&[(0, 0)], 100, 80));
    assert_eq!(cluster.state(0).0, Some(3));
}

#[test]
fn an_unreadable_log_is_irreplaceable_once_the_election_has_found_no_other() {
    let irreplaceable = |cluster: &Cluster| {
        [1, 2].map(|id| {
            crate::decide::leaderless::is_irreplaceable(
                &cluster.image,
                cluster.partition(0),
                BrokerId(id),
            )
        })
    };
    let mut cluster = Cluster::new(2, &[&[1, 2]]);
    cluster.rules.min_insync_replicas = crate::redundancy::MinInSync::Set(1);
    assert_eq!(irreplaceable(&cluster), [false, false]);
    cluster.fence(2);
    assert_eq!(irreplaceable(&cluster), [true, false]);
    cluster.fence(1);
    reboot(&mut cluster, 1, log(&[], -1, 0));
    assert_eq!(irreplaceable(&cluster), [false, false]);
    reboot(&mut cluster, 2, log(&[(0, 0)], 10, 10));
    assert_eq!(irreplaceable(&cluster), [true, false]);
}

#[test]
fn an_outdated_replica_does_not_replace_a_lost_disk_by_itself() {
    let mut cluster = Cluster::new(2, &[&[1, 2]]);
    cluster.rules.min_insync_replicas = crate::redundancy::MinInSync::Set(1);
    cluster.fence(2);
    cluster.restart_without_disk(1);
    cluster.unfence(1);
    cluster.report_log(0, 1, log(&[], 0, 0));
    reboot(&mut cluster, 2, log(&[(0, 0)], 10, 10));
    assert_eq!(obstacle(&cluster), Obstacle::LogsLost);
    elect_uncleanly(&mut cluster);
    assert_eq!(cluster.state(0).0, Some(2));
}

#[test]
fn a_report_ends_with_the_registration_of_its_broker() {
    let mut cluster = all_down();
    reboot(&mut cluster, 1, log(&[(0, 0)], 100, 0));
    cluster.restart_without_page_cache(1);
    cluster.unfence(1);
    reboot(&mut cluster, 2, log(&[(0, 0)], 90, 0));
    reboot(&mut cluster, 3, log(&[(0, 0)], 80, 0));
    assert_eq!(obstacle(&cluster), waits_for(&[1]));
    cluster.report_log(0, 1, log(&[(0, 0)], 10, 0));
    assert_eq!(cluster.state(0).0, Some(2));
}

#[test]
fn an_eligible_replica_ends_the_wait_for_the_others() {
    let mut cluster = all_down();
    reboot(&mut cluster, 1, log(&[(0, 0)], 100, 100));
    cluster.restart(2);
    cluster.unfence(2);
    cluster.report_log(0, 2, log(&[(0, 0)], 1000, 990));
    assert_eq!(cluster.state(0), (Some(2), vec![2], vec![3]));
    assert_eq!(doubts(&cluster), (vec![3], vec![]));
}

#[test]
fn no_loss_is_reported_if_the_leader_has_all_records_of_a_fenced_eligible_replica() {
    let mut cluster = all_down();
    reboot(&mut cluster, 2, log(&[(0, 0)], 100, 90));
    reboot(&mut cluster, 3, log(&[(0, 0)], 90, 90));
    cluster.restart(1);
    cluster.report_log(0, 1, log(&[(0, 0)], 100, 100));
    assert_eq!(cluster.state(0), (Some(2), vec![2], vec![1]));
    assert_eq!(cluster.partition(0).losses, []);
    assert!(!cluster.partition(0).is_recovering);
}

#[test]
fn the_high_watermark_of_an_unreadable_log_counts() {
    let mut cluster = all_down();
    reboot(&mut cluster, 1, log(&[(0, 0)], 100, 100));
    reboot(&mut cluster, 2, log(&[], -1, 200));
    reboot(&mut cluster, 3, log(&[(0, 0)], 150, 100));
    assert_eq!(obstacle(&cluster), Obstacle::Diverged);
    cluster.report_log(0, 2, log(&[], -1, 150));
    assert_eq!(cluster.state(0).0, Some(3));
}

/// Broker 1 seems complete, and leads with the log of a snapshot.
fn with_restored_leader() -> Cluster {
    let mut cluster = all_down();
    for broker in [1, 2] {
        cluster.restart(broker);
        cluster.unfence(broker);
    }
    assert_eq!(cluster.state(0), (Some(1), vec![1], vec![2, 3]));
    assert_eq!(doubts(&cluster), (vec![2, 3], vec![]));
    cluster
}

#[test]
fn a_leader_that_lacks_committed_records_loses_the_partition() {
    let mut cluster = with_restored_leader();
    cluster.report_log(0, 2, log(&[(0, 0)], 1000, 1000));
    assert_eq!(obstacle(&cluster), waits_for(&[1]));
    cluster.report_log(0, 1, log(&[(0, 0), (2, 100)], 2000, 100));
    assert_eq!(cluster.state(0), (Some(2), vec![2], vec![3]));
    assert_eq!(doubts(&cluster), (vec![3], vec![]));
}

#[test]
fn a_leader_with_all_committed_records_wins_a_dispute_for_good() {
    let mut cluster = with_restored_leader();
    cluster.report_log(0, 2, log(&[(0, 0)], 110, 100));
    cluster.report_log(0, 1, log(&[(0, 0), (2, 100)], 105, 100));
    assert_eq!(cluster.state(0), (Some(1), vec![1], vec![2, 3]));
    assert_eq!(doubts(&cluster), (vec![3], vec![]));
}

#[test]
fn a_leader_that_reports_its_own_log_is_compared_with_all_active_replicas() {
    for (longest, leader) in [(100, 1), (120, 3)] {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        cluster.report_log(0, 1, log(&[(0, 0)], 100, 100));
        assert_eq!(obstacle(&cluster), waits_for(&[2, 3]));
        cluster.report_log(0, 2, log(&[(0, 0)], 100, 100));
        assert_eq!(obstacle(&cluster), waits_for(&[3]));
        cluster.report_log(0, 3, log(&[(0, 0)], longest, longest));
        assert_eq!(cluster.state(0).0, Some(leader));
        assert_eq!(cluster.partition(0).losses, []);
    }
}

#[test]
fn a_leader_that_wins_its_own_dispute_at_once_gets_a_new_epoch() {
    let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
    cluster.fence_all(&[2, 3]);
    for _ in 0..2 {
        let epoch = cluster.partition(0).leader_epoch;
        cluster.report_log(0, 1, log(&[(0, 0)], 100, 100));
        assert_eq!(cluster.state(0).0, Some(1));
        assert_eq!(cluster.partition(0).leader_epoch, epoch.next());
        assert_eq!(doubts(&cluster), (vec![2, 3], vec![]));
    }
}

#[test]
fn a_person_chooses_between_two_committed_histories_and_sees_the_price() {
    let mut cluster = with_restored_leader();
    cluster.report_log(0, 2, log(&[(0, 0)], 1000, 990));
    cluster.report_log(0, 1, log(&[(0, 0), (2, 100)], 2000, 2000));
    cluster.unfence(3);
    cluster.report_log(0, 3, log(&[(0, 0)], 100, 100));
    assert_eq!(obstacle(&cluster), Obstacle::Diverged);
    let choices = LogComparison::of(&cluster.image, cluster.partition(0)).choices();
    let losses = |choice: &Choice| {
        let each = choice.losses.iter();
        let each = each.map(|it| (it.broker.0, it.offsets.clone(), it.high_watermark));
        (choice.broker.0, each.collect::<Vec<_>>())
    };
    assert_eq!(losses(&choices[0]), (1, vec![(2, 100..1000, 990)]));
    assert_eq!(losses(&choices[1]), (2, vec![(1, 100..2000, 2000)]));

    cluster.reassign(0, Some(&[2, 1, 3])).unwrap();
    elect_uncleanly(&mut cluster);
    assert_eq!(cluster.state(0), (Some(2), vec![2], vec![]));
    assert_eq!(doubts(&cluster), (vec![], vec![1, 3]));
}

#[test]
fn the_setting_for_unclean_elections_takes_the_best_active_replica() {
    let mut cluster = all_down();
    cluster.rules.allow_unclean = true;
    for broker in [1, 2] {
        cluster.restart_without_page_cache(broker);
        cluster.unfence(broker);
    }
    cluster.report_log(0, 1, log(&[(0, 0)], 100, 100));
    assert_eq!(cluster.state(0).0, None, "broker 2 will report in a moment");
    cluster.report_log(0, 2, log(&[(0, 0)], 900, 900));
    assert_eq!(cluster.state(0), (Some(2), vec![2], vec![]));
    assert_eq!(doubts(&cluster), (vec![], vec![1, 3]));
}

#[test]
fn records_that_were_given_up_do_not_block_the_next_election() {
    let mut cluster = all_down();
    reboot(&mut cluster, 2, log(&[(0, 0)], 100, 100));
    elect_uncleanly(&mut cluster);
    cluster.restart_without_page_cache(2);
    reboot(&mut cluster, 1, log(&[(0, 0)], 900, 900));
    reboot(&mut cluster, 2, log(&[(0, 0)], 100, 100));
    assert_eq!(cluster.state(0).0, Some(2));
    assert_eq!(doubts(&cluster), (vec![], vec![1, 3]));
}
