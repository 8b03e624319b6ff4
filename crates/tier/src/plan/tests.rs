use std::{sync::Arc, time::Duration};

use odradek_metadata::tier_records::{Pointer, TailMark};
use odradek_protocol::LeaderEpoch;
use odradek_storage::{arrivals::Arrivals, config::Retention};

use super::{
    Leadership, Uploads,
    change::{Change, ForgetPermit, StartPermit},
    draft::{Draft, Gap},
    eviction,
    expiry::{self, Limits, Local, Walk},
    upload::{self, Cause, Due, Log, Tiering, Upkeep, UploadState},
};
use crate::formats::manifest::{Entry, Manifest};

/// A backup copy of the offsets 0 to 99.
fn copy() -> Pointer {
    Pointer {
        end: 100,
        bytes: 1000,
        ..Pointer::default()
    }
}

fn tiered() -> Pointer {
    Pointer {
        is_tiered: true,
        tiered_end: 100,
        ..copy()
    }
}

fn led(pointer: Pointer, uploads: Uploads) -> Leadership {
    Leadership {
        epoch: LeaderEpoch(1),
        wants_tiering: pointer.is_tiered,
        pointer: Arc::new(pointer),
        uploads,
        is_catching_up: false,
    }
}

fn upkeep(decided_start: i64) -> Upkeep {
    Upkeep {
        decided_start: StartPermit(decided_start),
        local_start: decided_start,
        is_replicated: true,
        has_store: true,
        has_orphans: false,
    }
}

fn log() -> Log {
    Log {
        closed_end: 120,
        stable: 150,
        committed: 160,
        bytes: 2000,
        ..Log::default()
    }
}

fn upload_state() -> UploadState {
    UploadState {
        fold_after: Duration::from_mins(1),
        ..UploadState::default()
    }
}

/// Ten bytes for each offset, and the end as its timestamp.
fn object(start: i64, end: i64) -> Entry {
    Entry {
        start,
        end,
        bytes: 10 * (end - start),
        max_timestamp: end,
        ..Entry::default()
    }
}

#[test]
fn a_copy_follows_the_decided_start_and_a_history_does_not() {
    let raised = Some(Change::RaiseStart(StartPermit(40), None));
    assert_eq!(
        upload::change(&led(copy(), Uploads::All), upkeep(40)),
        raised
    );
    assert_eq!(upload::change(&led(copy(), Uploads::All), upkeep(0)), None);
    assert_eq!(
        upload::change(&led(tiered(), Uploads::All), upkeep(40)),
        None
    );
}

#[test]
fn a_backup_is_forgotten_only_for_a_config_and_after_the_replicas_have_it() {
    let forgotten = Some(Change::Forget(ForgetPermit(())));
    assert_eq!(
        upload::change(&led(copy(), Uploads::Disabled), upkeep(0)),
        forgotten
    );
    let alone = Upkeep {
        is_replicated: false,
        ..upkeep(0)
    };
    assert_eq!(upload::change(&led(copy(), Uploads::Disabled), alone), None);
    let held = |uploads| Leadership {
        is_catching_up: true,
        ..led(copy(), uploads)
    };
    assert_eq!(upload::change(&held(Uploads::OnlyTiered), upkeep(40)), None);
    assert_eq!(
        upload::change(&held(Uploads::Disabled), upkeep(0)),
        forgotten
    );
    let with_tail = Pointer {
        tails: vec![TailMark {
            end: 110,
            ..TailMark::default()
        }],
        ..copy()
    };
    let failed = Upkeep {
        has_orphans: true,
        ..upkeep(0)
    };
    assert_eq!(upload::change(&led(with_tail, Uploads::All), failed), None);
}

#[test]
fn a_damaged_log_neither_replaces_nor_drops_its_copy() {
    let led = led(copy(), Uploads::All);
    let damaged = Log {
        lacks_start: true,
        purged_to: 120,
        ..log()
    };
    assert_eq!(upload::due(&led, &damaged, &upload_state()), None);
    assert_eq!(upload::drop_unfit_copy(&led, &damaged, 160), None);
    assert_eq!(upload::drop_unfit_copy(&led, &log(), 50), None);
    assert!(upload::drop_unfit_copy(&led, &log(), 160).is_some());
}

#[test]
fn each_upload_has_its_cause() {
    let due = |pointer, log, upload_state| {
        upload::due(&led(pointer, Uploads::All), &log, &upload_state)
            .map(|Due { end, cause }| (end, cause))
    };
    assert_eq!(due(copy(), log(), upload_state()), None);
    let old = UploadState {
        tail_age: Duration::from_mins(1),
        ..upload_state()
    };
    assert_eq!(due(copy(), log(), old), Some((150, Cause::NewRecords)));
    assert_eq!(
        due(
            copy(),
            Log {
                stable: 90,
                ..log()
            },
            old
        ),
        None
    );
    assert_eq!(
        due(
            copy(),
            log(),
            UploadState {
                has_lost_objects: true,
                ..old
            }
        ),
        Some((150, Cause::Loss))
    );
    assert_eq!(
        due(
            copy(),
            Log {
                purged_to: 110,
                ..log()
            },
            upload_state()
        ),
        Some((150, Cause::Rewrite))
    );
    assert_eq!(
        due(
            tiered(),
            Log {
                purged_to: 110,
                ..log()
            },
            upload_state()
        ),
        Some((150, Cause::NewRecords))
    );
}

#[test]
fn an_old_copy_of_a_compacted_log_is_replaced_although_new_keys_hide_the_removals() {
    let pointer = Pointer { bytes: 1, ..copy() };
    let compacted = Log {
        is_compacted: true,
        bytes: 1 << 20,
        ..log()
    };
    let cause = |folds| {
        let state = UploadState {
            since_rewrite: folds * upload_state().fold_after,
            ..upload_state()
        };
        upload::due(&led(pointer.clone(), Uploads::All), &compacted, &state).map(|it| it.cause)
    };
    assert_eq!([cause(23), cause(24)], [None, Some(Cause::Rewrite)]);
}

#[test]
fn a_copy_keeps_compacted_offset_commits_while_a_restore_would_need_them() {
    let pointer = Pointer {
        bytes: 1 << 30,
        ..copy()
    };
    let compacted = Log {
        is_compacted: true,
        ..log()
    };
    let cause = |needs_old_commits| {
        let state = UploadState {
            needs_old_commits,
            ..upload_state()
        };
        upload::due(&led(pointer.clone(), Uploads::All), &compacted, &state).map(|it| it.cause)
    };
    assert_eq!([cause(false), cause(true)], [Some(Cause::Rewrite), None]);
}

#[test]
fn the_local_retention_forces_an_upload_only_after_a_pause_or_on_a_full_disk() {
    for (was_forced, is_disk_full, end) in
        [(false, false, 150), (true, false, 120), (true, true, 150)]
    {
        let tiering = Tiering {
            lagged_end: Some(0),
            expired_end: 150,
            was_forced,
            is_disk_full,
        };
        let due = upload::due(
            &led(tiered(), Uploads::OnlyTiered),
            &log(),
            &UploadState {
                tiering,
                ..upload_state()
            },
        );
        assert_eq!(due.unwrap().end, end);
    }
}

#[test]
fn a_manifest_replaces_objects_only_with_all_their_offsets() {
    let verify = |mut draft: Draft, objects: &[(i64, i64)]| {
        draft.add(objects.iter().map(|it| object(it.0, it.1)));
        draft.verify(100).map(drop)
    };
    let pointer = Pointer {
        start: 10,
        ..copy()
    };
    assert_eq!(
        verify(Draft::rewriting(&pointer), &[(0, 50), (50, 120)]),
        Ok(())
    );
    assert_eq!(
        verify(Draft::rewriting(&pointer), &[(20, 120)]),
        Err(Gap(10))
    );
    assert_eq!(
        verify(Draft::rewriting(&pointer), &[(10, 50), (60, 120)]),
        Err(Gap(50))
    );
    assert_eq!(
        verify(Draft::rewriting(&pointer), &[(10, 90)]),
        Err(Gap(90))
    );
    let named = [object(0, 40), object(60, 100)];
    assert_eq!(
        verify(Draft::repairing(&named, &pointer), &[(10, 40), (60, 100)]),
        Ok(())
    );
    assert_eq!(
        verify(Draft::repairing(&named, &pointer), &[(10, 40), (70, 100)]),
        Err(Gap(60))
    );
}

#[test]
fn retention_counts_each_offset_once_and_keeps_what_is_young() {
    let manifest = Manifest {
        objects: vec![object(0, 50), object(50, 100)],
        ..Manifest::default()
    };
    let local = Local {
        start: 100,
        expired_end: 100,
        bytes: 300,
    };
    for (bytes, ms, now_ms, start) in [
        (Some(800), None, None, Some(50)),
        (Some(801), None, None, None),
        (None, Some(100), Some(151), Some(50)),
        (None, Some(100), Some(201), Some(100)),
        (None, Some(100), None, None),
    ] {
        let limits = Limits {
            retention: Retention {
                ms,
                bytes,
                ..Retention::default()
            },
            now_ms,
            arrivals: Arrivals::default(),
        };
        let mut walk = Walk::new(limits, &tiered(), &manifest, local);
        let _ = walk.pass(&manifest.objects);
        let expected = start.map(|it| Change::RaiseStart(StartPermit(it), Some(1000 - 10 * it)));
        assert_eq!(expiry::change(&tiered(), local, Some(&walk), 160), expected);
    }
    // An eviction has moved the local log start offset, and the store is down.
    assert_eq!(expiry::change(&tiered(), local, None, 160), None);
}

#[test]
fn a_replica_evicts_only_what_it_can_see_in_its_own_bucket() {
    let replica = eviction::Replica {
        local_start: 20,
        committed: 160,
        evictable_end: 120,
    };
    assert_eq!(eviction::due(&tiered(), replica, true), Some(20..100));
    assert!(eviction::due(&tiered(), replica, false).unwrap().is_empty());
    assert_eq!(eviction::due(&copy(), replica, true), None);
}
