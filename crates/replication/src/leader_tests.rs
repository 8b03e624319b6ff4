//! Tests the leader's rules for the high watermark and the in-sync set.
#![allow(clippy::unwrap_used)]

use super::*;

const LAG_MAX: Duration = Duration::from_secs(30);

fn others(in_sync: &[(i32, bool)]) -> Vec<OtherReplica> {
    let each = in_sync.iter().map(|(broker, in_sync)| OtherReplica {
        broker: BrokerId(*broker),
        is_arriving: false,
        is_given_up: false,
        has_slow_disk: false,
        is_electable: false,
        is_unverified: false,
        in_sync: *in_sync,
        live_epoch: Some(1),
    });
    each.collect()
}

fn to(end: i64) -> FollowerLog {
    FollowerLog { start: 0, end }
}

/// A leader whose log ends at 9.
struct Case {
    leader: Leader,
    /// The leader's high watermark: 3, unless the test says otherwise.
    committed: i64,
    now: Instant,
}

impl Case {
    fn new(in_sync: &[(i32, bool)], min_in_sync: usize) -> Self {
        let now = Instant::now();
        let mut leader = Leader::new(&others(in_sync), min_in_sync, now);
        leader.epoch_begins_at(4);
        Self {
            leader,
            committed: 3,
            now,
        }
    }

    fn fetches(&mut self, broker: i32, offset: i64) -> bool {
        let follower = FollowerIdentity {
            broker: BrokerId(broker),
            broker_epoch: Some(1),
        };
        let fetched = self
            .leader
            .follower_fetched(follower, to(offset), 3..9, self.now);
        fetched.unwrap()
    }

    fn high_watermark(&self) -> i64 {
        self.leader.high_watermark(3..9)
    }

    /// The followers that the leader proposes as in sync after `seconds`.
    fn proposes(&mut self, seconds: u64) -> Option<Vec<i32>> {
        let now = self.now + Duration::from_secs(seconds);
        let wanted = self.leader.propose(self.committed..9, now, LAG_MAX)?;
        Some(wanted.iter().map(|follower| follower.broker.0).collect())
    }
}

#[test]
fn a_single_replica_commits_every_append_even_if_the_minimum_is_two() {
    let case = Case::new(&[], 2);
    assert_eq!(case.high_watermark(), 9);
    assert_eq!(case.leader.check(RequiredAcks::All), Ok(()));
}

#[test]
fn the_slowest_in_sync_follower_holds_the_high_watermark() {
    let mut case = Case::new(&[(2, true), (3, true), (4, false)], 2);
    assert_eq!(case.high_watermark(), 3, "nobody has told anything");
    case.fetches(2, 7);
    case.fetches(3, 5);
    case.fetches(4, 1);
    assert_eq!(case.high_watermark(), 5);
}

#[test]
fn a_follower_behind_the_watermark_does_not_take_it_back() {
    let mut case = Case::new(&[(2, true)], 2);
    case.fetches(2, 2);
    assert_eq!(case.high_watermark(), 3);
}

#[test]
fn below_the_minimum_nothing_is_committed_and_only_acks_all_is_refused() {
    let case = Case::new(&[(2, false)], 2);
    assert_eq!(case.high_watermark(), 3);
    let refused = NotEnoughReplicas {
        in_sync: 1,
        required: 2,
    };
    assert_eq!(case.leader.check(RequiredAcks::All), Err(refused));
    assert_eq!(case.leader.check(RequiredAcks::Leader), Ok(()));
    assert_eq!(case.leader.check(RequiredAcks::None), Ok(()));
}

#[test]
fn progress_belongs_to_a_broker_and_outlives_a_change_of_the_others() {
    let mut case = Case::new(&[(2, true), (3, true)], 1);
    case.fetches(2, 7);
    case.fetches(3, 5);
    let now = case.now;
    case.leader
        .update(&others(&[(3, false), (2, true)]), 1, now);
    assert_eq!(case.high_watermark(), 7);
    case.leader.update(&others(&[(4, true), (2, true)]), 1, now);
    assert_eq!(case.high_watermark(), 3, "4 has told nothing yet");
}

#[test]
fn a_planned_election_drops_the_shortest_logs_but_keeps_a_successor_and_the_minimum() {
    for (min_in_sync, end, proposed) in [
        (1, 5, None),
        (1, 6, Some(vec![2])),
        (1, 9, Some(vec![2])),
        (3, 9, None),
    ] {
        let mut case = Case::new(&[(2, true), (3, true)], min_in_sync);
        case.fetches(2, 7);
        case.fetches(3, 5);
        case.leader.drop_followers_below(end, 3);
        assert_eq!(case.proposes(1), proposed, "{min_in_sync} {end}");
    }
}

#[test]
fn a_slow_follower_is_to_leave_and_counts_until_the_metadata_says_so() {
    let mut case = Case::new(&[(2, true), (3, true)], 1);
    case.fetches(2, 9);
    case.fetches(3, 5);
    assert_eq!(case.proposes(30), None, "it has the time that it may take");
    assert_eq!(case.proposes(31), Some(vec![2]));
    assert_eq!(case.high_watermark(), 5);
    assert_eq!(case.proposes(31), Some(vec![2]), "until there is an answer");
    case.leader.answered(IsrAnswer::Accepted);
    assert_eq!(
        case.high_watermark(),
        5,
        "the metadata does not have it yet"
    );
    assert_eq!(case.proposes(31), None);
    // `min.insync.replicas` was raised just before: two in-sync replicas are not enough.
    let now = case.now;
    case.leader
        .update(&others(&[(2, true), (3, false)]), 3, now);
    case.leader.forget_proposal();
    assert_eq!(case.high_watermark(), 3);
    case.leader
        .update(&others(&[(2, true), (3, false)]), 2, now);
    assert_eq!(case.high_watermark(), 9);
}

#[test]
fn a_proposal_names_the_incarnation_that_had_caught_up_until_there_is_an_answer() {
    let mut case = Case::new(&[(2, false)], 1);
    assert!(case.fetches(2, 9));
    let now = case.now;
    let proposed = case.leader.propose(3..9, now, LAG_MAX);
    let caught_up = FollowerIdentity {
        broker: BrokerId(2),
        broker_epoch: Some(1),
    };
    assert_eq!(proposed, Some(vec![caught_up]));
    // The follower's disk lost the end of the log, and the follower has not fetched since.
    let restarted = OtherReplica {
        live_epoch: Some(2),
        ..others(&[(2, false)])[0]
    };
    case.leader.update(&[restarted], 1, now);
    let again = case.leader.propose(3..9, now, LAG_MAX);
    assert_eq!(again, proposed, "the controller refuses this one");
}

#[test]
fn a_joining_follower_counts_from_the_proposal_on_unless_it_is_clearly_refused() {
    let mut case = Case::new(&[(2, true), (3, false)], 1);
    case.fetches(2, 9);
    assert!(!case.fetches(3, 3), "the epoch begins at 4");
    assert_eq!(case.proposes(0), None);
    assert!(case.fetches(3, 4));
    assert_eq!(case.proposes(0), Some(vec![2, 3]));
    assert!(!case.fetches(3, 5), "it is taken care of");
    assert_eq!(case.high_watermark(), 5);
    // The response to an earlier attempt may have been lost, so broker 3 may be in sync.
    case.leader.answered(IsrAnswer::Outdated);
    assert_eq!(case.high_watermark(), 5);
    assert_eq!(case.proposes(0), None);
    case.leader.forget_proposal();
    assert_eq!(case.high_watermark(), 9);
}

#[test]
fn a_refused_follower_holds_up_nobody_and_is_proposed_again_only_by_the_clock() {
    let mut case = Case::new(&[(2, false)], 1);
    case.fetches(2, 9);
    assert_eq!(case.leader.high_watermark(3..12), 9);
    assert_eq!(case.proposes(0), Some(vec![2]));
    case.leader.answered(IsrAnswer::Refused);
    assert!(!case.fetches(2, 9));
    assert_eq!(case.leader.high_watermark(3..12), 12);
    assert_eq!(case.proposes(15), Some(vec![2]));
}

#[test]
fn only_a_follower_that_cannot_be_elected_is_sent_back_and_it_does_not_join_meanwhile() {
    let mut case = Case::new(&[(2, false), (3, true)], 1);
    assert!(!case.leader.send_back(BrokerId(3)), "in sync");
    let mut replicas = others(&[(2, false), (3, true)]);
    replicas[0].is_electable = true;
    case.leader.update(&replicas, 1, case.now);
    assert!(case.fetches(2, 9));
    assert!(!case.leader.send_back(BrokerId(2)), "eligible");
    replicas[0].is_electable = false;
    case.leader.update(&replicas, 1, case.now);
    assert!(case.leader.send_back(BrokerId(2)));
    assert_eq!(case.proposes(0), None);
    case.fetches(2, 9);
    assert_eq!(case.proposes(0), Some(vec![2, 3]));
    assert!(!case.leader.send_back(BrokerId(2)), "proposed");
}

#[test]
fn the_watermark_waits_for_a_follower_that_keeps_up_so_that_it_can_join_under_load() {
    let mut case = Case::new(&[(2, false)], 1);
    case.fetches(2, 9);
    assert_eq!(case.leader.high_watermark(3..12), 9);
    let fenced = OtherReplica {
        live_epoch: None,
        ..others(&[(2, false)])[0]
    };
    case.leader.update(&[fenced], 1, case.now);
    assert_eq!(case.leader.high_watermark(3..12), 12, "it cannot join");
}

#[test]
fn a_follower_that_stalls_just_before_it_can_join_delays_commits_only_briefly() {
    let mut case = Case::new(&[(2, false)], 1);
    case.fetches(2, 9);
    for (seconds, high_watermark) in [(1, 10), (3, 12), (20, 12)] {
        let now = case.now + Duration::from_secs(seconds);
        assert_eq!(case.leader.propose(10..12, now, LAG_MAX), None);
        assert_eq!(case.leader.high_watermark(10..12), high_watermark);
        assert_eq!(case.leader.waits_for_join(), high_watermark == 10);
    }
}

#[test]
fn a_hand_over_waits_for_a_follower_that_is_only_proposed() {
    let mut case = Case::new(&[(2, true), (3, false)], 1);
    case.fetches(2, 9);
    case.fetches(3, 9);
    assert!(case.leader.propose(9..9, case.now, LAG_MAX).is_some());
    let follower = FollowerIdentity {
        broker: BrokerId(2),
        broker_epoch: None,
    };
    let fetched = case
        .leader
        .follower_fetched(follower, to(12), 9..12, case.now);
    assert!(fetched.is_ok());
    assert!(case.leader.isr_has_reached(9) && !case.leader.isr_has_reached(12));
}

#[test]
fn fetches_of_strangers_and_of_earlier_incarnations_prove_nothing() {
    let mut case = Case::new(&[(2, true)], 1);
    let mut fetched = |broker, broker_epoch| {
        let follower = FollowerIdentity {
            broker: BrokerId(broker),
            broker_epoch,
        };
        case.leader
            .follower_fetched(follower, to(9), 3..9, case.now)
    };
    assert_eq!(fetched(3, Some(1)), Err(FollowerRefused::NoReplica));
    assert_eq!(fetched(2, Some(0)), Err(FollowerRefused::OldIncarnation));
    assert_eq!(case.high_watermark(), 3);
}

#[test]
fn a_leader_beside_an_unverified_replica_is_unconfirmed_until_it_can_commit() {
    let is_unconfirmed = |second_in_sync, third_is_unverified, min_in_sync| {
        let mut others = others(&[(2, second_in_sync), (3, false)]);
        others[1].is_unverified = third_is_unverified;
        Leader::new(&others, min_in_sync, Instant::now()).is_unconfirmed()
    };
    assert!(is_unconfirmed(false, true, 2));
    assert!(!is_unconfirmed(true, true, 2));
    assert!(!is_unconfirmed(false, true, 1));
    assert!(
        !is_unconfirmed(false, false, 2),
        "the last in-sync replica has every record"
    );
}

#[test]
fn a_new_leader_has_caught_up_once_the_records_of_its_predecessors_are_committed() {
    let case = Case::new(&[(2, true)], 1);
    assert!(!case.leader.has_caught_up(3..9));
    assert!(case.leader.has_caught_up(4..9));
    let fresh = Leader::new(&others(&[(2, true)]), 1, case.now);
    assert!(
        !fresh.has_caught_up(8..9),
        "the log has not noted the epoch yet"
    );
    assert!(fresh.has_caught_up(9..9));
}

#[test]
fn records_are_gone_when_every_live_replica_has_dropped_them() {
    let mut case = Case::new(&[(2, true), (3, false)], 1);
    let drops = |case: &mut Case, broker, start| {
        let follower = FollowerIdentity {
            broker: BrokerId(broker),
            broker_epoch: Some(1),
        };
        let log = FollowerLog { start, end: 9 };
        let fetched = case.leader.follower_fetched(follower, log, 3..9, case.now);
        fetched.unwrap();
    };
    drops(&mut case, 2, 5);
    assert_eq!(case.leader.low_watermark(5), 0, "3 has told nothing");
    drops(&mut case, 3, 2);
    assert_eq!(case.leader.low_watermark(5), 2);
    let mut others = others(&[(2, true), (3, false)]);
    others[1].live_epoch = None;
    case.leader.update(&others, 1, case.now);
    assert_eq!(case.leader.low_watermark(5), 5);
}

#[test]
fn no_commit_waits_for_an_idle_follower_that_has_resigned_and_fetches_no_more() {
    let broker = BrokerId(2);
    let now = Instant::now();
    let replica = |in_sync| OtherReplica {
        broker,
        in_sync,
        is_arriving: false,
        is_given_up: false,
        has_slow_disk: false,
        is_electable: false,
        is_unverified: false,
        live_epoch: Some(1),
    };
    let mut leader = Leader::new(&[replica(true)], 1, now);
    let identity = FollowerIdentity {
        broker,
        broker_epoch: Some(1),
    };
    let log = FollowerLog { start: 0, end: 5 };
    assert_eq!(leader.follower_fetched(identity, log, 5..5, now), Ok(false));
    leader.update(&[replica(false)], 1, now);
    assert_eq!(leader.propose(5..5, now, Duration::from_secs(30)), None);
    assert_eq!(leader.high_watermark(5..6), 6);
}

#[test]
fn a_slow_disk_is_in_sync_only_while_the_minimum_needs_it() {
    let with_slow = |in_sync: &[(i32, bool)], min_in_sync| {
        let mut case = Case::new(in_sync, min_in_sync);
        let mut replicas = others(in_sync);
        replicas[0].has_slow_disk = true;
        case.leader.update(&replicas, min_in_sync, case.now);
        case.fetches(2, 9);
        case
    };
    let [both, other_only, slow_only, none] =
        [(true, true), (false, true), (true, false), (false, false)]
            .map(|(slow, other)| [(2, slow), (3, other)]);
    assert_eq!(with_slow(&both, 2).proposes(0), Some(vec![3]));
    assert_eq!(with_slow(&both, 3).proposes(0), None);
    assert_eq!(with_slow(&slow_only, 2).proposes(0), None);
    assert_eq!(with_slow(&none, 2).proposes(0), Some(vec![2]));
    let mut spared = with_slow(&other_only, 2);
    assert_eq!(spared.proposes(0), None);
    assert!(!spared.leader.waits_for(BrokerId(2)));
}
