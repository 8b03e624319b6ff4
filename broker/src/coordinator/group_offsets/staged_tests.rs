use uuid::Uuid;

use super::*;

fn at(offset: i64) -> CommittedOffset {
    CommittedOffset {
        offset,
        leader_epoch: None,
        metadata: "".into(),
        commit_timestamp_ms: 0,
        expire_timestamp_ms: None,
        topic_id: Uuid::nil(),
        origin: crate::coordinator::group_offsets::Origin::Client,
        loss_epoch: 0,
    }
}

fn offset(offsets: &GroupOffsets) -> Option<i64> {
    offsets.get("t", 0).map(|committed| committed.offset)
}

fn staged(producers: &[(i64, i64)]) -> (GroupOffsets, Arc<str>) {
    let mut offsets = GroupOffsets::default();
    let topic = Arc::from("t");
    for (producer, offset) in producers {
        offsets.stage(*producer, &topic, 0, at(*offset));
        offsets.staged_in_log(*producer, 1);
    }
    (offsets, topic)
}

#[test]
fn a_position_counts_when_its_transaction_is_committed() {
    let (mut offsets, _) = staged(&[(1, 5)]);
    assert!(offsets.is_staged("t", 0) && !offsets.is_staged("t", 1));
    assert_eq!(offset(&offsets), None);
    assert!(!offsets.is_empty());
    offsets.end_transaction(2, TransactionOutcome::Commit);
    assert!(offsets.is_staged("t", 0));
    offsets.end_transaction(1, TransactionOutcome::Commit);
    assert_eq!(offset(&offsets), Some(5));
    assert!(!offsets.is_staged("t", 0) && !offsets.is_in_flight("t", 0));
}

#[test]
fn nothing_is_left_of_an_aborted_transaction() {
    let (mut offsets, _) = staged(&[(1, 5), (1, 6)]);
    offsets.end_transaction(1, TransactionOutcome::Abort);
    assert_eq!(offsets, GroupOffsets::default());
}

#[test]
fn the_later_record_counts_whichever_transaction_ends_first() {
    for order in [[1, 2], [2, 1]] {
        let (mut offsets, _) = staged(&[(1, 5), (2, 7)]);
        for producer in order {
            offsets.end_transaction(producer, TransactionOutcome::Commit);
        }
        assert_eq!(offset(&offsets), Some(7), "{order:?}");
    }
    let (mut offsets, _) = staged(&[(1, 5), (2, 7)]);
    offsets.end_transaction(2, TransactionOutcome::Abort);
    offsets.end_transaction(1, TransactionOutcome::Commit);
    assert_eq!(offset(&offsets), Some(5));
}

#[test]
fn a_plain_commit_replaces_what_was_staged_before_it_and_not_what_comes_later() {
    let (mut offsets, topic) = staged(&[(1, 5)]);
    offsets.begin_commit(&topic, 0);
    offsets.stage(2, &topic, 0, at(9));
    offsets.end_commit(&topic, 0, Some(at(7)));
    offsets.staged_in_log(2, 1);
    offsets.end_transaction(1, TransactionOutcome::Commit);
    assert_eq!(offset(&offsets), Some(7));
    offsets.end_transaction(2, TransactionOutcome::Commit);
    assert_eq!(offset(&offsets), Some(9));
    assert!(!offsets.is_in_flight("t", 0));
}

#[test]
fn a_position_that_is_deleted_does_not_come_back() {
    let (mut offsets, _) = staged(&[(1, 5)]);
    offsets.remove("t", 0);
    offsets.end_transaction(1, TransactionOutcome::Commit);
    assert_eq!(offsets, GroupOffsets::default());
}

#[test]
fn what_the_log_refused_was_never_staged() {
    let (mut offsets, topic) = staged(&[(1, 5)]);
    offsets.stage(1, &topic, 0, at(6));
    offsets.staged_refused(1, 1);
    offsets.end_transaction(1, TransactionOutcome::Commit);
    assert_eq!(offset(&offsets), Some(5));
}

#[test]
fn a_marker_does_not_apply_to_a_position_behind_it() {
    let (mut offsets, topic) = staged(&[(1, 5)]);
    offsets.stage(1, &topic, 0, at(6));
    offsets.end_transaction(1, TransactionOutcome::Commit);
    assert_eq!(offset(&offsets), Some(5));
    offsets.staged_in_log(1, 1);
    offsets.end_transaction(1, TransactionOutcome::Commit);
    assert_eq!(offset(&offsets), Some(6));
}
