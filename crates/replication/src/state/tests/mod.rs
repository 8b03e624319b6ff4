//! Single rules of the state. `tests/model` tries them together.

mod bucket;

use std::sync::Arc;

use odradek_metadata::tier_records::Pointer;
use odradek_protocol::{ErrorCode, messages::fetch::PartitionData};
use odradek_storage::{
    config::LogConfig, leader_epoch::EpochEnd, producer_state::ProducerSummary,
    purge_point::PurgePoint,
};

use super::{
    follow::{Demand, LeaderOffsets, Unusable},
    permits::{Cut, Eviction},
    *,
};
use crate::{
    Purpose, Unserved,
    assignment::CommittedStart,
    follower::{FollowerIdentity, FollowerLog, OtherReplica},
};

const ME: BrokerId = BrokerId(1);
const EPOCH: LeaderEpoch = LeaderEpoch(5);

/// A log with 120 records of epoch 0.
struct Log;

impl LogFacts for Log {
    fn start(&self) -> i64 {
        0
    }
    fn local_start(&self) -> i64 {
        0
    }
    fn end(&self) -> i64 {
        120
    }
    fn epoch_at(&self, _: i64) -> Option<LeaderEpoch> {
        Some(LeaderEpoch(0))
    }
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        (epoch.0 == 0).then_some(EpochEnd {
            epoch,
            end_offset: 120,
        })
    }
    fn may_have_missed(&self, source: PurgePoint) -> bool {
        120 < source.offset
    }
    fn open_transactions(&self) -> Vec<ProducerSummary> {
        Vec::new()
    }
}

/// The partition after an election from outside the ISR. Broker 3 is a new replica.
fn led_by(leader: i32) -> Assignment {
    let other = |broker| OtherReplica {
        broker: BrokerId(broker),
        in_sync: false,
        is_electable: false,
        is_unverified: broker == 2,
        is_arriving: broker == 3,
        is_given_up: false,
        has_slow_disk: false,
        live_epoch: Some(1),
    };
    Assignment {
        leader: Some(BrokerId(leader)),
        leader_epoch: EPOCH,
        partition_epoch: PartitionEpoch(0),
        is_electable: leader == 1,
        in_sync: 1,
        is_arriving: false,
        is_leaving: false,
        has_unsettled_loss: false,
        committed_start: CommittedStart::default(),
        trust: Trust::Unverified,
        others: [other(2), other(3)].into(),
        min_in_sync: 2,
        in_bucket: InBucket::default(),
        access: Access::Writable,
        promotion: None,
    }
}

/// A replica with the high watermark 100.
fn replica(assignment: &Assignment) -> ReplicaState {
    ReplicaState::new(ME, assignment, &Log, 100, Instant::now())
}

fn fetch_all(leader: &mut ReplicaState, broker: i32) -> Effects {
    let follower = FollowerIdentity {
        broker: BrokerId(broker),
        broker_epoch: Some(1),
    };
    let copy = FollowerLog { start: 0, end: 120 };
    leader
        .follower_fetched(EPOCH, follower, copy, Instant::now())
        .unwrap();
    leader.take_effects()
}

fn diverging(offset: i64, high_watermark: i64) -> PartitionData {
    let mut data = PartitionData {
        high_watermark,
        ..PartitionData::default()
    };
    data.diverging_epoch.end_offset = offset;
    data
}

fn disputes(data: &PartitionData) -> bool {
    let demand = replica(&led_by(2)).leader_answered(EPOCH, data, &Log);
    demand.is_err_and(|it| it == Unusable::Disputed)
}

#[test]
fn uncommitted_records_that_the_leader_cannot_compare_leave_no_state() {
    for (committed, log_start_offset, restarts) in
        [(100, 120, true), (120, 120, false), (100, 119, false)]
    {
        let mut state = ReplicaState::new(ME, &led_by(2), &Log, committed, Instant::now());
        let data = PartitionData {
            log_start_offset,
            ..diverging(-1, 120)
        };
        let demand = state.leader_answered(EPOCH, &data, &Log).unwrap();
        let is_restart = matches!(demand, Demand::Truncate(it) if it.cut() == Cut::RestartAt(120));
        assert_eq!(is_restart, restarts);
    }
}

#[test]
fn committed_records_never_give_way_to_other_records() {
    assert!(disputes(&diverging(99, 0)));
    assert!(disputes(&diverging(99, 5000)));
}

#[test]
fn records_above_the_high_watermark_give_way_only_to_committed_ones() {
    assert!(disputes(&diverging(100, 100)));
    assert!(!disputes(&diverging(100, 101)));
}

#[test]
fn committed_records_are_copied_again_only_from_a_leader_that_has_them() {
    let mut data = PartitionData {
        high_watermark: 99,
        log_start_offset: 10,
        ..PartitionData::default()
    };
    data.compacted.purge_offset = 200;
    assert!(disputes(&data));
    data.high_watermark = 100;
    assert!(!disputes(&data));
    data.error_code = ErrorCode::OffsetOutOfRange;
    data.high_watermark = -1;
    data.log_start_offset = 200;
    assert!(!disputes(&data));
}

#[test]
fn a_permit_expires_with_its_epoch() {
    let mut state = replica(&led_by(2));
    let Ok(Demand::Truncate(permit)) = state.leader_answered(EPOCH, &diverging(110, 115), &Log)
    else {
        panic!("no permit");
    };
    state.announce_truncation(&permit, 110);
    assert_eq!(state.checkpoint_limit(), 110);
    let next = Assignment {
        leader_epoch: EPOCH.next(),
        ..led_by(2)
    };
    state.assign(&next, &Log, Instant::now());
    assert!(state.begin_truncation(permit, &Log).is_none());
    assert_eq!(state.checkpoint_limit(), i64::MAX);
}

#[test]
fn a_leader_serves_more_in_each_phase() {
    use Purpose::{Coordinator, EpochEnd, Fetch, LatestOffset, Replication, ShareGroup, Upload};
    let all = [
        Fetch(120),
        EpochEnd(99),
        Replication,
        Upload,
        Fetch(121),
        EpochEnd(120),
        Coordinator,
        ShareGroup,
        LatestOffset,
    ];
    let served = |state: &ReplicaState| -> Vec<_> {
        all.into_iter()
            .filter(|it| state.serves(*it).is_ok())
            .collect()
    };
    let mut assignment = led_by(1);
    let mut state = replica(&assignment);
    assert_eq!(served(&state), all[..2]);
    state.epoch_began(EPOCH, 120);
    assert_eq!(served(&state), all[..4]);
    assignment.others[0].in_sync = true;
    state.assign(&assignment, &Log, Instant::now());
    assert_eq!(served(&state), all[..8]);
    fetch_all(&mut state, 2);
    assert_eq!(served(&state), all);
    state.assign(&led_by(1), &Log, Instant::now());
    assert_eq!(served(&state), all, "a confirmed log stays confirmed");
    assert!(state.permit_deletion().is_none());
    state.close();
    assert_eq!(served(&state), []);
}

#[test]
fn a_new_replica_joins_an_unconfirmed_leader_only_if_a_person_gives_the_old_ones_up() {
    let mut assignment = led_by(1);
    let mut state = replica(&assignment);
    state.epoch_began(EPOCH, 120);
    fetch_all(&mut state, 3);
    let proposal = state.propose_isr(Instant::now(), std::time::Duration::MAX);
    assert!(proposal.is_none());
    assignment.others[0].is_given_up = true;
    state.assign(&assignment, &Log, Instant::now());
    assert!(state.take_effects().contains(&Effect::CheckIsr));
    assert!(fetch_all(&mut state, 3).contains(&Effect::CheckIsr));
}

#[test]
fn a_leader_checks_a_follower_for_which_it_waits_again_after_a_slow_disk() {
    let mut assignment = led_by(1);
    assignment.min_in_sync = 1;
    assignment.others[0].is_unverified = false;
    assignment.others[0].has_slow_disk = true;
    let mut state = replica(&assignment);
    state.epoch_began(EPOCH, 120);
    fetch_all(&mut state, 2);
    assert!(!state.leading().unwrap().waits_for_join());
    assignment.others[0].has_slow_disk = false;
    state.assign(&assignment, &Log, Instant::now());
    assert!(state.leading().unwrap().waits_for_join());
    assert!(state.take_effects().contains(&Effect::CheckIsr));
}

#[test]
fn a_deposed_leader_yields_to_a_process_that_was_in_sync_but_not_to_a_restarted_one() {
    for (live_epoch, yields) in [(1, true), (2, false)] {
        let mut assignment = Assignment {
            in_sync: 2,
            ..led_by(1)
        };
        assignment.others[0].in_sync = true;
        let mut state = replica(&assignment);
        state.assign(&assignment, &Log, Instant::now());
        assignment.leader = Some(BrokerId(2));
        assignment.leader_epoch = EPOCH.next();
        assignment.in_sync = 1;
        assignment.others[0].live_epoch = Some(live_epoch);
        state.assign(&assignment, &Log, Instant::now());
        assert_eq!(
            state
                .leader_answered(EPOCH.next(), &diverging(110, 100), &Log)
                .is_ok(),
            yields
        );
    }
}

/// A follower that is corrupt from offset 50 on, and out of the ISR since then.
fn corrupt_follower() -> ReplicaState {
    let mut state = replica(&Assignment {
        leader_epoch: LeaderEpoch(4),
        ..led_by(2)
    });
    state.found_damage(50, &Log);
    state.assign(&led_by(2), &Log, Instant::now());
    state
}

#[test]
fn a_corrupt_log_drops_only_what_is_intact_on_its_leader() {
    for (broker, offsets, may_drop) in [
        (3, 50..120, false),
        (2, 51..120, false),
        (2, 50..119, false),
        (2, 50..120, true),
    ] {
        let mut state = corrupt_follower();
        state.found_intact(BrokerId(broker), offsets);
        let refusal = state
            .leader_answered(EPOCH, &diverging(-1, 130), &Log)
            .err();
        assert_eq!(refusal, (!may_drop).then_some(Unusable::Unverified));
    }
}

#[test]
fn a_response_for_the_damaged_offset_confirms_no_later_record() {
    let mut state = corrupt_follower();
    state.keep_records(50);
    let mut answer = || state.leader_answered(EPOCH, &diverging(-1, 130), &Log);
    assert!(matches!(answer(), Err(Unusable::Stale)));
    assert!(matches!(answer(), Ok(Demand::Append(_))));
}

#[test]
fn a_hole_is_written_off_only_as_far_as_all_replicas_lack_it() {
    let state = replica(&led_by(1));
    let end = |held: &[i64]| {
        state
            .permit_hole_write_off(10..20, held)
            .map(|it| it.offsets().end)
    };
    assert_eq!(
        [end(&[]), end(&[99, 15]), end(&[99, 10])],
        [Some(20), Some(15), None]
    );
}

#[test]
fn an_unconfirmed_leader_deletes_no_records() {
    let mut leader = replica(&led_by(1));
    leader.epoch_began(EPOCH, 120);
    assert!(leader.permit_delete_records(50).is_none());
    let alone = Assignment {
        others: SmallVec::new(),
        min_in_sync: 1,
        ..led_by(1)
    };
    let mut leader = replica(&alone);
    assert!(leader.permit_delete_records(50).is_none());
    leader.epoch_began(EPOCH, 120);
    assert!(leader.permit_delete_records(50).is_some());
}

#[test]
fn a_corrupt_follower_gives_its_records_up_only_for_an_intact_leader() {
    use std::ops::ControlFlow::{Break, Continue};

    use super::repair::{Remedy, Surveyed};

    for (copy, remedy, keeps_records) in [
        (Surveyed::Intact(120), Remedy::Replace, false),
        (Surveyed::Unknown, Remedy::Keep, false),
        (Surveyed::Damaged, Remedy::Keep, true),
    ] {
        let mut state = replica(&led_by(2));
        state.reader_found_damage(50, &Log);
        let mut survey = state.begin_survey(50);
        let found = match state.surveyed(&mut survey, (BrokerId(2), copy), &Log) {
            Break(remedy) => remedy,
            Continue(()) => state.end_survey(&survey, &Log),
        };
        assert_eq!(found, remedy);
        assert_eq!(
            state.intact_end(BrokerId(2), 50).is_some(),
            remedy == Remedy::Replace
        );
        drop(state.take_effects());
        state.reader_found_damage(50, &Log);
        assert_eq!(
            state.take_effects().contains(&Effect::Resign),
            !keeps_records
        );
    }
}

#[test]
fn a_high_watermark_above_the_log_end_is_evidence_of_a_loss() {
    use odradek_metadata::loss::{Loss, LossStep};

    let alone = |leader| Assignment {
        leader,
        others: SmallVec::new(),
        ..led_by(1)
    };
    let pending = Loss {
        leader_epoch: EPOCH.0,
        ..Loss::default()
    };
    for (checkpoint, has_rebooted, step, records) in [
        (150, true, LossStep::Settle, 30),
        (120, true, LossStep::Withdraw, 0),
        (120, false, LossStep::Settle, 0),
    ] {
        let open = |leader| ReplicaState::new(ME, &alone(leader), &Log, checkpoint, Instant::now());
        assert_eq!(
            open(None).log_summary(EPOCH, &Log).unwrap().high_watermark,
            checkpoint
        );
        let mut state = open(Some(ME));
        state.found_synced();
        assert_eq!(state.settle_loss(&pending, has_rebooted, &Log), None);
        state.epoch_began(EPOCH, 120);
        let (found, loss) = state.settle_loss(&pending, has_rebooted, &Log).unwrap();
        assert_eq!((found, loss.records()), (step, records));
    }
}

#[test]
fn a_relayed_follower_that_never_reaches_the_log_end_stays_in_sync_until_it_stops() {
    let mut assignment = led_by(1);
    assignment.others.truncate(1);
    assignment.others[0].in_sync = true;
    let mut leader = replica(&assignment);
    let began = Instant::now();
    leader.set_path(Path::Bucket);
    let second = std::time::Duration::from_secs(1);
    let deadlines = crate::relay::Deadlines {
        upload: 5 * second,
        offer: 5 * second,
    };
    let follower = FollowerIdentity {
        broker: BrokerId(2),
        broker_epoch: Some(1),
    };
    let shrinks_at = (0..200).find(|&step: &u32| {
        let now = began + step * second;
        leader.appended(121 + i64::from(step), now);
        // It is three uploads behind, and stops after 100 s.
        let end = 120 + i64::from(step.min(100).saturating_sub(3));
        leader
            .follower_fetched(EPOCH, follower, FollowerLog { start: 0, end }, now)
            .unwrap();
        leader.offer((follower.broker, EPOCH, end), None, deadlines, now);
        leader.claim_upload(uuid::Uuid::from_u128(step.into()));
        let is_examined = leader.take_effects().contains(&Effect::Examine(end));
        assert!(!is_examined || 100 < step);
        leader.propose_isr(now, 30 * second).is_some()
    });
    assert_eq!(shrinks_at, Some(128));
}

#[test]
fn an_unverified_replica_can_dispute_a_leader_until_its_first_commit() {
    let mut state = replica(&led_by(1));
    state.epoch_began(EPOCH, 120);
    let leader = state.leading().unwrap();
    for high_watermark in [120, 121] {
        assert_eq!(
            leader.may_be_disputed(high_watermark),
            high_watermark == 120
        );
    }
}

#[test]
fn a_log_that_missed_a_purge_stays_until_the_records_of_its_leader_were_read_intact() {
    let mut data = PartitionData {
        high_watermark: 300,
        ..PartitionData::default()
    };
    data.compacted.purge_offset = 200;
    let mut state = replica(&led_by(2));
    for verified_in in [LeaderEpoch(EPOCH.0 - 1), EPOCH] {
        let refused = state.leader_answered(EPOCH, &data, &Log).unwrap_err();
        assert_eq!(refused, Unusable::MissedPurge);
        assert!(state.take_effects().contains(&Effect::Repair(0)));
        assert_eq!(state.leader_to_verify().unwrap().leader, BrokerId(2));
        state.leader_verified(verified_in);
    }
    let demand = state.leader_answered(EPOCH, &data, &Log);
    assert!(matches!(demand, Ok(Demand::CopyAgain(_))));
}

#[test]
fn no_replica_serves_records_below_the_committed_start() {
    let with_start = |leader, offset| {
        replica(&Assignment {
            committed_start: CommittedStart {
                offset,
                leader_epoch: 0,
            },
            is_electable: true,
            ..led_by(leader)
        })
    };
    let follower = with_start(2, 60);
    let served = [59, 60].map(|it| follower.serves(Purpose::NearestFetch(it)).is_ok());
    assert_eq!(served, [false, true]);
    // The last leader has lost its end in the second case.
    for (offset, inherited) in [(110, 110), (150, 120)] {
        let mut leader = with_start(1, offset);
        for purpose in [Purpose::Fetch(109), Purpose::EarliestOffset] {
            assert_eq!(leader.serves(purpose), Err(Unserved::Starting));
        }
        assert_eq!(leader.inherit_start(&Log).offset(), inherited);
        assert_eq!(leader.high_watermark(), inherited);
    }
}

#[test]
fn a_follower_outside_of_the_isr_sends_a_consumer_at_its_end_away() {
    for is_electable in [true, false] {
        let follower = replica(&Assignment {
            is_electable,
            ..led_by(2)
        });
        let end = follower.high_watermark();
        let served = [end - 1, end].map(|it| follower.serves(Purpose::NearestFetch(it)).is_ok());
        assert_eq!(served, [true, is_electable]);
    }
}

#[test]
fn a_replica_on_a_new_disk_flushes_until_it_has_been_in_sync() {
    struct Empty;
    impl LogFacts for Empty {
        fn start(&self) -> i64 {
            0
        }
        fn local_start(&self) -> i64 {
            0
        }
        fn end(&self) -> i64 {
            0
        }
        fn epoch_at(&self, _: i64) -> Option<LeaderEpoch> {
            None
        }
        fn end_of_epoch(&self, _: LeaderEpoch) -> Option<EpochEnd> {
            None
        }
        fn may_have_missed(&self, _: PurgePoint) -> bool {
            false
        }
        fn open_transactions(&self) -> Vec<ProducerSummary> {
            Vec::new()
        }
    }
    assert!(!replica(&led_by(2)).flushes_to_join());
    let mut state = ReplicaState::new(ME, &led_by(2), &Empty, 0, Instant::now());
    let mut flushed = state.clone();
    flushed.flushed_to_join();
    assert!(!flushed.flushes_to_join(), "one flush is enough");
    for (epoch, is_electable, flushes) in [(1, false, true), (2, true, false), (3, false, false)] {
        let assignment = Assignment {
            partition_epoch: PartitionEpoch(epoch),
            is_electable,
            ..led_by(2)
        };
        state.assign(&assignment, &Log, Instant::now());
        assert_eq!(state.flushes_to_join(), flushes);
    }
}
