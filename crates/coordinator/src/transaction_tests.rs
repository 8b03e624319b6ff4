#![allow(clippy::unwrap_used)]

use TransactionStatus::{CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort};
use TransactionVersion::{Newer, Older};

use super::*;

const FRESH: Option<i64> = Some(900);

fn producer(id: i64, epoch: i16) -> ProducerIdentity {
    ProducerIdentity { id, epoch }
}

fn partition(index: i32) -> TopicPartition {
    TopicPartition::new("t", index)
}

/// Unwraps a `Decision::Write` into the new state and the answer.
fn written<T>(decided: Result<Decision<T>, Refusal>) -> (Transaction, T) {
    match decided {
        Ok(Decision::Write(next, answer)) => (next, answer),
        Ok(Decision::Answer(_)) => panic!("nothing was written"),
        Err(refusal) => panic!("{refusal}"),
    }
}

fn at_epoch(epoch: i16) -> Transaction {
    let mut transaction = Transaction::new(7, 1000, 0);
    transaction.producer.epoch = epoch;
    transaction
}

fn ongoing(epoch: i16, version: TransactionVersion) -> Transaction {
    let begun = at_epoch(epoch).add(producer(7, epoch), &[partition(0)], version, 10);
    written(begun).0
}

/// A transaction that has ended, at epoch 5.
fn ended(outcome: TransactionOutcome, version: TransactionVersion) -> Transaction {
    let epoch = if version == Newer { 4 } else { 5 };
    let open = ongoing(epoch, version);
    let decided = open.end(producer(7, epoch), outcome, version, None, 20);
    let ended = written(decided).0.complete(30).unwrap();
    assert_eq!(ended.producer, producer(7, 5));
    ended
}

#[test]
fn partitions_begin_a_transaction_and_known_ones_are_not_written_again() {
    let open = ongoing(0, Older);
    assert_eq!((open.status, open.started_ms), (Ongoing, Some(10)));
    let again = open.add(producer(7, 0), &[partition(0)], Older, 11);
    assert_eq!(again, Ok(Decision::Answer(())));
    let (more, ()) = written(open.add(producer(7, 0), &[partition(1)], Older, 12));
    assert_eq!((more.partitions.len(), more.started_ms), (2, Some(10)));
    assert_eq!(more.has(producer(7, 0), &partition(1)), Ok(true));
    assert_eq!(more.has(producer(7, 0), &partition(2)), Ok(false));
    let other_id = more.add(producer(8, 0), &[partition(1)], Older, 13);
    assert_eq!(other_id, Err(Refusal::UnknownProducer));
    assert_eq!(
        more.has(producer(7, 1), &partition(1)),
        Err(Refusal::Fenced)
    );
}

#[test]
fn in_the_older_protocol_a_transaction_ends_in_its_own_epoch() {
    let (decided, next) =
        written(ongoing(5, Older).end(producer(7, 5), TransactionOutcome::Commit, Older, None, 20));
    assert_eq!((decided.producer, next), (producer(7, 5), producer(7, 5)));
    assert_eq!(decided.decision(), Some(TransactionOutcome::Commit));
    // Other requests are refused until every partition has the marker.
    let refused = Err(Refusal::Concurrent);
    let again = decided.end(producer(7, 5), TransactionOutcome::Commit, Older, None, 21);
    assert_eq!(again, refused);
    assert_eq!(
        decided.add(producer(7, 5), &[partition(0)], Older, 21),
        Err(Refusal::Concurrent)
    );
    assert_eq!(decided.renew(None, 1, None, 21), Err(Refusal::Concurrent));
    let ended = decided.complete(22).unwrap();
    assert_eq!((ended.status, ended.partitions.len()), (CompleteCommit, 0));
    // A retry gets the same response. The opposite outcome is refused.
    let end = |outcome| ended.end(producer(7, 5), outcome, Older, None, 23);
    assert_eq!(
        end(TransactionOutcome::Commit),
        Ok(Decision::Answer(producer(7, 5)))
    );
    assert_eq!(end(TransactionOutcome::Abort), Err(Refusal::InvalidState));
}

#[test]
fn in_the_newer_protocol_each_transaction_has_an_epoch_of_its_own() {
    let open = ongoing(5, Newer);
    let (decided, next) =
        written(open.end(producer(7, 5), TransactionOutcome::Abort, Newer, None, 20));
    assert_eq!((decided.producer, next), (producer(7, 6), producer(7, 6)));
    let ended = decided.complete(21).unwrap();
    // A late request, from a leader or the client, does not affect the next transaction.
    let late = ended.add(producer(7, 5), &[partition(0)], Newer, 22);
    assert_eq!(late, Err(Refusal::Fenced));
    let (begun, ()) = written(ended.add(next, &[partition(0)], Newer, 22));
    let late = begun.end(producer(7, 5), TransactionOutcome::Commit, Newer, None, 23);
    assert_eq!(late, Err(Refusal::Fenced));
}

/// The table of KIP-890.
#[test]
fn without_an_open_transaction_an_end_is_a_retry_a_precaution_or_a_mistake() {
    let mut empty = at_epoch(5);
    empty.status = Empty;
    let committed = ended(TransactionOutcome::Commit, Newer);
    let aborted = ended(TransactionOutcome::Abort, Newer);
    let fenced = Err(Refusal::Fenced);
    let invalid = Err(Refusal::InvalidState);
    let unchanged = Ok(Some(producer(7, 5)));
    let raised = Ok(None);
    for (state, outcome, retried, current) in [
        (&empty, TransactionOutcome::Abort, fenced, raised),
        (&empty, TransactionOutcome::Commit, fenced, invalid),
        (&aborted, TransactionOutcome::Abort, unchanged, raised),
        (&aborted, TransactionOutcome::Commit, fenced, invalid),
        (&committed, TransactionOutcome::Abort, invalid, raised),
        (&committed, TransactionOutcome::Commit, unchanged, invalid),
    ] {
        for (epoch, expected) in [(4, retried), (5, current)] {
            let found = state.end(producer(7, epoch), outcome, Newer, None, 40);
            let found = found.map(|decision| match decision {
                Decision::Answer(answer) => Some(answer),
                Decision::Write(next, answer) => {
                    assert_eq!((next.status, answer), (CompleteAbort, producer(7, 6)));
                    assert_eq!(next.producer, answer);
                    None
                }
            });
            assert_eq!(found, expected, "{:?} {outcome:?} {epoch}", state.status);
        }
    }
}

/// KAFKA-19367: the epoch rises once for the abort, and once for the new producer.
#[test]
fn a_producer_that_begins_anew_has_the_open_transaction_aborted_first() {
    for version in [Older, Newer] {
        let (aborting, answer) = written(ongoing(5, version).renew(None, 2000, None, 20));
        assert_eq!((aborting.producer, answer), (producer(7, 6), None));
        assert_eq!(aborting.status, PrepareAbort);
        let aborted = aborting.complete(21).unwrap();
        let (renewed, answer) = written(aborted.renew(None, 2000, None, 22));
        assert_eq!(answer, Some(producer(7, 7)));
        assert_eq!((renewed.status, renewed.timeout_ms), (Empty, 2000));
        let zombie = renewed.end(
            producer(7, 5),
            TransactionOutcome::Commit,
            version,
            None,
            23,
        );
        assert_eq!(zombie, Err(Refusal::Fenced));
    }
}

#[test]
fn a_producer_that_goes_on_is_let_in_once_and_its_retry_changes_nothing() {
    let known = at_epoch(5);
    let (renewed, answer) = written(known.renew(Some(producer(7, 5)), 1000, None, 20));
    assert_eq!(answer, Some(producer(7, 6)));
    let retry = renewed.renew(Some(producer(7, 5)), 1000, None, 21);
    assert_eq!(retry, Ok(Decision::Answer(answer)));
    // A new producer initializes, and fences the earlier epochs.
    let (taken, _) = written(renewed.renew(None, 1000, None, 22));
    for stale in [5, 6] {
        let refused = taken.renew(Some(producer(7, stale)), 1000, None, 23);
        assert_eq!(refused, Err(Refusal::Fenced), "{stale}");
    }
}

/// KAFKA-20090, KAFKA-18660.
#[test]
fn a_producer_whose_epochs_are_used_up_gets_another_id() {
    let last = i16::MAX - 1;
    assert_eq!(
        at_epoch(last).renew(None, 1000, None, 20),
        Err(Refusal::ProducerIdNeeded)
    );
    let (renewed, answer) = written(at_epoch(last).renew(None, 1000, FRESH, 20));
    assert_eq!(answer, Some(producer(900, 0)));
    assert_eq!(renewed.previous_id, Some(7));

    // The transaction times out. Then the client aborts, unaware of the timeout.
    let open = ongoing(last, Newer);
    assert_eq!(open.abandon(None, 20), Err(Refusal::ProducerIdNeeded));
    let aborting = open.abandon(FRESH, 20).unwrap();
    assert_eq!(aborting.producer, producer(7, i16::MAX));
    let aborted = aborting.complete(21).unwrap();
    assert_eq!(aborted.producer, producer(900, 0));
    let late = aborted.end(
        producer(7, last),
        TransactionOutcome::Abort,
        Newer,
        None,
        22,
    );
    assert_eq!(late, Ok(Decision::Answer(producer(900, 0))));

    let (committing, next) = written(open.end(
        producer(7, last),
        TransactionOutcome::Commit,
        Newer,
        FRESH,
        20,
    ));
    assert_eq!(next, producer(900, 0));
    // The client is faster than the markers.
    let early = committing.add(next, &[partition(0)], Newer, 21);
    assert_eq!(early, Err(Refusal::Concurrent));
    let restored = Transaction::from_value(committing.to_value()).unwrap();
    assert_eq!(restored.complete(22).unwrap().producer, next);
}

#[test]
fn a_transaction_is_overdue_whether_or_not_it_has_data() {
    let mut open = ongoing(0, Older);
    // The timeout counts from the first call, whatever the wall clock has shown.
    open.start_timeout(5000);
    open.start_timeout(5500);
    assert!(!open.is_overdue(5999) && open.is_overdue(6000));
    assert!(!open.has_expired(Duration::from_millis(0), i64::MAX));
    let ended = ended(TransactionOutcome::Abort, Older);
    assert!(!ended.is_overdue(i64::MAX));
    assert!(
        !ended.has_expired(Duration::from_millis(100), 129)
            && ended.has_expired(Duration::from_millis(100), 130)
    );
}

#[test]
fn every_state_is_restored_from_its_record() {
    let open = ongoing(5, Newer);
    let (decided, _) =
        written(open.end(producer(7, 5), TransactionOutcome::Commit, Newer, None, 20));
    let states = [
        at_epoch(3),
        open,
        decided,
        ended(TransactionOutcome::Commit, Older),
        ended(TransactionOutcome::Abort, Newer),
    ];
    for state in states {
        assert_eq!(Transaction::from_value(state.to_value()), Some(state));
    }
    let nonsense = TransactionValue {
        transaction_status: 9,
        ..TransactionValue::default()
    };
    assert_eq!(Transaction::from_value(nonsense), None);
}

#[test]
fn a_repeated_completion_does_not_complete_the_next_transaction() {
    let me = producer(7, 5);
    let (first, _) =
        written(ongoing(5, Older).end(me, TransactionOutcome::Commit, Older, None, 20));
    let ended = first.markers_written(&first, 21).unwrap();
    let (open, ()) = written(ended.add(me, &[partition(0)], Older, 6000));
    let (second, _) = written(open.end(me, TransactionOutcome::Commit, Older, None, 6001));
    assert_eq!(
        second.markers_written(&first, 6002),
        Err(Refusal::InvalidState)
    );
}

#[test]
fn a_producer_may_go_on_after_a_time_out_but_not_after_a_commit_that_it_missed() {
    let timed_out = ongoing(4, Newer)
        .abandon(None, 20)
        .unwrap()
        .complete(21)
        .unwrap();
    let renew = |state: &Transaction| state.renew(Some(producer(7, 4)), 1000, None, 40);
    assert_eq!(
        renew(&timed_out),
        Ok(Decision::Answer(Some(producer(7, 5))))
    );
    assert_eq!(
        renew(&ended(TransactionOutcome::Commit, Newer)),
        Err(Refusal::Fenced)
    );
}

/// KAFKA-20090.
#[test]
fn a_time_out_a_new_producer_and_a_late_abort_in_the_last_epoch_leave_nothing_stuck() {
    for version in [Older, Newer] {
        let open = ongoing(EPOCH_MAX, version);
        let late_abort = |state: &Transaction| {
            state.end(open.producer, TransactionOutcome::Abort, version, None, 21)
        };
        let by_time_out = open.abandon(FRESH, 20).unwrap();
        let (by_new_producer, _) = written(open.renew(None, 1000, FRESH, 20));
        for aborting in [by_time_out, by_new_producer] {
            assert_eq!(aborting.producer, producer(7, i16::MAX));
            assert_eq!(aborting.abandon(FRESH, 21), Err(Refusal::InvalidState));
            assert_eq!(aborting.renew(None, 1, FRESH, 21), Err(Refusal::Concurrent));
            assert_eq!(late_abort(&aborting), Err(Refusal::Concurrent));
            let aborted = aborting.complete(22).unwrap();
            let (renewed, answer) = written(aborted.renew(None, 1000, None, 23));
            assert_eq!(answer, Some(producer(900, 1)));
            assert_eq!(late_abort(&renewed), Err(Refusal::UnknownProducer));
        }
    }
}
