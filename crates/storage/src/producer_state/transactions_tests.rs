#![allow(clippy::unwrap_used)]

use super::*;
use crate::producer_state::ProducerLimits;

const PRODUCER: i64 = 7;

fn batch(producer_id: i64, epoch: i16) -> SequencedBatch {
    SequencedBatch {
        producer_id,
        producer_epoch: epoch,
        base_sequence: 0,
        last_offset_delta: 0,
        max_timestamp: 5000,
        transactional: true,
    }
}

fn marker(producer_id: i64, epoch: i16, outcome: TransactionOutcome) -> TransactionMarker {
    TransactionMarker {
        producer_id,
        producer_epoch: epoch,
        outcome,
        coordinator_epoch: 3,
        timestamp: 6000,
    }
}

fn state() -> ProducerState {
    ProducerState::new(ProducerLimits::default())
}

fn check(
    state: &ProducerState,
    batch: &SequencedBatch,
    asked_at: Option<i64>,
) -> Result<(), TransactionError> {
    let confirmation = asked_at.map(Confirmation::at);
    PendingProducers::default().check_transaction(state, batch, confirmation)
}

#[test]
fn a_transaction_begins_only_with_a_confirmation_that_no_marker_has_overtaken() {
    let mut state = state();
    let first = batch(PRODUCER, 0);
    let unconfirmed = Err(TransactionError::Unconfirmed {
        producer_id: PRODUCER,
    });
    assert_eq!(check(&state, &first, None), unconfirmed);
    assert_eq!(check(&state, &first, Some(10)), Ok(()));
    state.replay(&first, 10);
    assert!(state.has_open_transaction(PRODUCER, 0));
    // The following batches need no confirmation.
    assert_eq!(check(&state, &first, None), Ok(()));

    state.replay_marker(&marker(PRODUCER, 0, TransactionOutcome::Abort), 11);
    assert!(!state.has_open_transaction(PRODUCER, 0));
    // The leader asked before the marker was written, so the confirmation is for the ended
    // transaction.
    let outdated = TransactionError::OutdatedConfirmation {
        producer_id: PRODUCER,
    };
    assert_eq!(check(&state, &first, Some(11)), Err(outdated));
    assert_eq!(check(&state, &first, Some(12)), Ok(()));
}

#[test]
fn a_coordinator_confirms_nothing_after_the_marker_of_its_successor() {
    let mut state = state();
    state.replay_marker(&marker(PRODUCER, 0, TransactionOutcome::Abort), 11);
    let is_admitted = |coordinator_epoch| {
        let confirmation = Confirmation {
            asked_at: 12,
            coordinator_epoch,
        };
        let pending = PendingProducers::default();
        let checked = pending.check_transaction(&state, &batch(PRODUCER, 0), Some(confirmation));
        checked.is_ok()
    };
    assert_eq!([2, 3, 4].map(is_admitted), [false, true, true]);
}

#[test]
fn a_batch_that_was_checked_before_a_marker_does_not_join_the_next_transaction() {
    let mut state = state();
    state.replay_marker(&marker(PRODUCER, 0, TransactionOutcome::Abort), 11);
    state.replay(&batch(PRODUCER, 0), 12);
    assert!(check(&state, &batch(PRODUCER, 0), Some(11)).is_err());
    assert_eq!(check(&state, &batch(PRODUCER, 0), Some(13)), Ok(()));
}

#[test]
fn while_a_transaction_is_open_its_producer_writes_nothing_else() {
    let mut state = state();
    state.replay(&batch(PRODUCER, 4), 10);
    let outside = Err(TransactionError::OutsideTransaction {
        producer_id: PRODUCER,
    });
    let plain = SequencedBatch {
        transactional: false,
        ..batch(PRODUCER, 4)
    };
    assert_eq!(check(&state, &plain, None), outside);
    assert_eq!(check(&state, &batch(PRODUCER, 5), Some(20)), outside);
    assert_eq!(check(&state, &batch(8, 0), Some(20)), Ok(()));
}

#[test]
fn markers_are_let_in_by_epoch() {
    let mut state = state();
    state.replay(&batch(PRODUCER, 4), 10);
    let judge = |state: &ProducerState, epoch, coordinator_epoch, raises_epoch| {
        let marker = TransactionMarker {
            coordinator_epoch,
            ..marker(PRODUCER, epoch, TransactionOutcome::Commit)
        };
        PendingProducers::default().check_marker(state, &marker, raises_epoch)
    };
    let stale = |epoch, current| {
        Err(TransactionError::InvalidProducerEpoch {
            producer_id: PRODUCER,
            epoch,
            current,
        })
    };
    // The older protocol ends a transaction in its own epoch, the newer one in the next.
    assert_eq!(judge(&state, 3, 3, false), stale(3, 4));
    assert_eq!(judge(&state, 4, 3, false), Ok(()));
    assert_eq!(judge(&state, 4, 3, true), stale(4, 4));
    assert_eq!(judge(&state, 5, 3, true), Ok(()));

    state.replay_marker(&marker(PRODUCER, 5, TransactionOutcome::Commit), 11);
    // A new coordinator repeats a marker that an earlier one has written (KAFKA-19999).
    assert_eq!(judge(&state, 5, 4, true), Ok(()));
    let fenced = TransactionError::CoordinatorFenced {
        epoch: 2,
        current: 3,
    };
    assert_eq!(judge(&state, 5, 2, true), Err(fenced));
    assert_eq!(judge(&state, 4, 3, false), stale(4, 5));
}

#[test]
fn the_first_unstable_offset_waits_until_the_marker_is_committed() {
    let mut state = state();
    state.replay(&batch(1, 0), 10);
    state.replay(&batch(2, 0), 11);
    assert_eq!(state.first_unstable_offset(12), Some(10));
    let ended = state.replay_marker(&marker(1, 0, TransactionOutcome::Commit), 12);
    let expected = EndedTransaction {
        producer_id: 1,
        first_offset: 10,
        last_offset: 12,
        outcome: TransactionOutcome::Commit,
        last_stable_offset: 11,
    };
    assert_eq!(ended, Some(expected));
    assert_eq!(state.first_unstable_offset(12), Some(10));
    assert_eq!(state.first_unstable_offset(13), Some(11));
    state.replay_marker(&marker(2, 0, TransactionOutcome::Abort), 13);
    assert!(state.has_undecided());
    assert_eq!(state.first_unstable_offset(14), None);
    assert!(!state.has_undecided());
}

#[test]
fn a_marker_without_a_transaction_ends_none() {
    let mut state = state();
    assert_eq!(
        state.replay_marker(&marker(PRODUCER, 2, TransactionOutcome::Abort), 5),
        None
    );
    assert!(!state.has_undecided());
}

#[test]
fn transactions_of_one_group_end_in_the_order_of_their_markers() {
    let mut state = state();
    state.replay(&batch(1, 0), 10);
    let mut pending = PendingProducers::default();
    pending.append(&state, &batch(2, 0), 11);
    pending.end_transaction(&state, &marker(1, 0, TransactionOutcome::Abort), 12);
    // The same producer again, before the group is written.
    pending.append(&state, &batch(1, 0), 13);
    pending.end_transaction(&state, &marker(2, 0, TransactionOutcome::Commit), 14);
    let ended = state.commit(pending);
    let ended: Vec<_> = ended
        .iter()
        .map(|it| (it.producer_id, it.first_offset, it.last_stable_offset))
        .collect();
    assert_eq!(ended, [(1, 10, 11), (2, 11, 13)]);
    assert_eq!(state.first_open_transaction(), Some(13));
}
