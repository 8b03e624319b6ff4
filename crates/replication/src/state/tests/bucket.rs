//! The replicas of a partition that has records in the bucket.

use super::*;

#[test]
fn only_a_leader_that_lacks_records_of_the_bucket_may_drop_its_own() {
    for (leader, end, restores) in [(1, 121, true), (1, 0, false), (2, 121, false)] {
        let mut assignment = led_by(leader);
        assignment.in_bucket.pointer = Some(Arc::new(Pointer {
            end,
            ..Pointer::default()
        }));
        let mut state = replica(&assignment);
        assert_eq!(
            state.serves(Purpose::NearestFetch(0)) == Err(Unserved::Restoring),
            restores
        );
        assert_eq!(
            state.permit_restore(EPOCH, Cut::From(100), &Log).is_some(),
            restores
        );
        assert!(!state.restored(EPOCH, &Log));
    }
}

#[test]
fn offsets_that_the_bucket_has_lost_are_given_up_only_after_a_comparison_of_the_logs() {
    let mut assignment = led_by(1);
    assignment.in_bucket.pointer = Some(Arc::new(Pointer {
        end: 121,
        ..Pointer::default()
    }));
    let mut state = replica(&assignment);
    assert!(!state.may_give_up(EPOCH, 120));
    assert_eq!(
        (state.disputes(), state.following().is_some()),
        (Some(EPOCH), false)
    );
    assignment.leader_epoch = EPOCH.next();
    state.assign(&assignment, &Log, Instant::now());
    assert!(!state.may_give_up(EPOCH, 120));
    assert!(state.may_give_up(EPOCH.next(), 120));
}

#[test]
fn an_eviction_is_no_reason_for_a_higher_start_in_the_bucket() {
    let mut assignment = led_by(1);
    let pointer = Pointer {
        start: -5,
        tiered_end: 0,
        ..Pointer::default()
    };
    assignment.in_bucket.pointer = Some(Arc::new(pointer));
    assert_eq!(replica(&assignment).permit_decided_start(&Log).offset(), -5);
}

#[test]
fn a_tiered_follower_evicts_only_what_it_has_seen_in_the_bucket() {
    let mut assignment = led_by(2);
    let pointer = Pointer {
        is_tiered: true,
        start: 10,
        tiered_end: 90,
        end: 90,
        ..Pointer::default()
    };
    assignment.in_bucket.pointer = Some(Arc::new(pointer));
    let mut state = replica(&assignment);
    let told = LeaderOffsets {
        high_watermark: 100,
        log_start: 90,
    };
    assert_eq!(state.copied(EPOCH, told, 120).offset(), 10);
    let mut config = LogConfig::default();
    config.tiering.is_enabled = true;
    for (seen_end, end) in [(0, 0), (50, 50), (120, 90)] {
        let permit = state.permit_retention(
            &config,
            Eviction {
                seen_end,
                is_disk_full: true,
            },
        );
        assert_eq!((permit.log_start().offset(), permit.expired().1), (10, end));
    }
}

#[test]
fn a_returning_follower_keeps_its_tiered_records_until_their_objects_are_seen() {
    use tiered_copy::Objects::{Seen, Unreachable};
    let pointer = Pointer {
        is_tiered: true,
        tiered_end: 500,
        end: 500,
        ..Pointer::default()
    };
    let moved = PartitionData {
        error_code: ErrorCode::OffsetMovedToTieredStorage,
        log_start_offset: 500,
        ..diverging(-1, -1)
    };
    for (in_sync, objects, restarts) in [
        (2, Seen, true),
        (2, Unreachable, false),
        (1, Unreachable, false),
    ] {
        let mut assignment = Assignment {
            in_sync,
            ..led_by(2)
        };
        assignment.in_bucket.pointer = Some(Arc::new(pointer.clone()));
        let mut state = replica(&assignment);
        assert_eq!(
            state.leader_answered(EPOCH, &moved, &Log).unwrap_err(),
            Unusable::MayHaveLastCopy
        );
        for (epoch, committed) in [(1, 100), (0, 120)] {
            state.found_uploaded(500, LeaderEpoch(epoch), &Log);
            assert_eq!(state.high_watermark, committed);
        }
        state.checked_objects(objects);
        assert_eq!(state.leader_answered(EPOCH, &moved, &Log).is_ok(), restarts);
        assert_eq!(state.is_in_the_way(), in_sync == 1);
    }
}
