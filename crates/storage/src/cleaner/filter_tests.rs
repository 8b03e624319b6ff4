#![allow(clippy::unwrap_used)]

use odradek_protocol::records::{
    BatchBuilder,
    control::{EndTransactionMarker, TransactionOutcome},
};

use super::*;

const NOW_MS: i64 = 1_000_000;
const RETENTION_MS: u64 = 500;

/// A map that knows these keys and their last offsets.
fn map(last_offsets: &[(&str, i64)]) -> OffsetMap {
    let mut map = OffsetMap::new(100, 1 << 20, 0.9);
    for (key, offset) in last_offsets {
        map.put(key.as_bytes(), *offset);
    }
    map
}

/// No transaction was aborted.
static NONE_ABORTED: Aborted = Aborted(BTreeMap::new());

fn filter(last_offsets: &OffsetMap) -> Filter<'_> {
    Filter {
        last_offsets,
        mapped_to: 100,
        producers: HashMap::new(),
        now_ms: Some(NOW_MS),
        delete_retention_ms: RETENTION_MS,
        decompressed_bytes_max: u64::MAX,
        open_transactions: HashSet::new(),
        aborted: &NONE_ABORTED,
        with_records: HashSet::new(),
        purgeable_below: i64::MAX,
        purged_to: None,
        markers_dropped: Vec::new(),
        leader_epoch: 0,
    }
}

/// Records with these keys, at offsets 10, 11, …; those without a value are tombstones.
fn batch(records: &[(&str, Option<&str>)]) -> BatchBuilder {
    let builder = BatchBuilder::new().base_offset(10);
    records.iter().fold(builder, |builder, (key, value)| {
        builder.record(7, Some(key.as_bytes()), value.map(str::as_bytes))
    })
}

fn offsets(fate: &BatchAction) -> Vec<i64> {
    let BatchAction::Replace(batch) = fate else {
        panic!("{fate:?}");
    };
    let records = BatchRecords::read(batch).unwrap();
    records
        .iter()
        .map(|record| record.unwrap().offset)
        .collect()
}

fn marker(producer: i64) -> RecordBatch {
    let marker = EndTransactionMarker {
        outcome: TransactionOutcome::Commit,
        coordinator_epoch: 3,
    };
    BatchBuilder::end_transaction(producer, 0, marker, 7)
        .base_offset(20)
        .build()
}

#[test]
fn a_batch_of_last_records_stays_byte_by_byte() {
    let map = map(&[("a", 10), ("b", 5)]);
    let batch = batch(&[("a", Some("1")), ("c", Some("2"))]).build();
    assert!(matches!(
        filter(&map).apply(&batch, false).unwrap(),
        BatchAction::Keep
    ));
}

#[test]
fn of_a_batch_the_records_stay_that_no_later_one_hides() {
    let map = map(&[("a", 11), ("b", 50)]);
    let batch = batch(&[("a", Some("1")), ("a", Some("2")), ("b", None)]).build();
    assert_eq!(offsets(&filter(&map).apply(&batch, false).unwrap()), [11]);
}

#[test]
fn what_the_map_does_not_reach_is_not_looked_at() {
    let map = map(&[("a", 50)]);
    let mut filter = filter(&map);
    filter.mapped_to = 10;
    let batch = batch(&[("a", None)]).build();
    assert!(matches!(
        filter.apply(&batch, false).unwrap(),
        BatchAction::Keep
    ));
}

#[test]
fn a_batch_without_records_stays_only_for_its_producer_or_its_segment() {
    let map = map(&[("a", 50)]);
    let batch = batch(&[("a", Some("1"))]).producer(4, 0, 0).build();
    let fate = |filter: &mut Filter<'_>, ends_segment| filter.apply(&batch, ends_segment).unwrap();
    assert!(matches!(fate(&mut filter(&map), false), BatchAction::Drop));
    assert_eq!(offsets(&fate(&mut filter(&map), true)), [0; 0]);
    let mut remembered = filter(&map);
    remembered.producers.insert(4, 10);
    let emptied = fate(&mut remembered, false);
    assert_eq!(offsets(&emptied), [0; 0]);

    // The next pass finds it empty.
    let BatchAction::Replace(empty) = emptied else {
        panic!("{emptied:?}");
    };
    assert!(matches!(
        remembered.apply(&empty, false).unwrap(),
        BatchAction::Keep
    ));
    // It stays until the producer writes another batch, or is forgotten.
    remembered.producers.insert(4, 30);
    assert!(matches!(
        remembered.apply(&empty, false).unwrap(),
        BatchAction::Drop
    ));
}

#[test]
fn a_tombstone_is_stamped_once_and_goes_after_its_horizon() {
    let map = map(&[("a", 10), ("b", 11)]);
    let original = batch(&[("a", None), ("b", Some("1"))]).build();
    let stamped = filter(&map).apply(&original, false).unwrap();
    assert_eq!(offsets(&stamped), [10, 11]);
    let BatchAction::Replace(stamped) = stamped else {
        panic!("{stamped:?}");
    };
    let horizon = NOW_MS + RETENTION_MS as i64;
    assert_eq!(stamped.header().base_timestamp, horizon);
    let mut later = filter(&map);
    later.now_ms = Some(horizon - 1);
    assert!(matches!(
        later.apply(&stamped, false).unwrap(),
        BatchAction::Keep
    ));
    later.now_ms = Some(horizon);
    assert_eq!(offsets(&later.apply(&stamped, false).unwrap()), [11]);
}

#[test]
fn without_a_trusted_time_tombstones_and_markers_neither_expire_nor_get_a_horizon() {
    let map = map(&[("a", 10)]);
    for fresh in [batch(&[("a", None)]).build(), marker(4)] {
        let BatchAction::Replace(stamped) = filter(&map).apply(&fresh, false).unwrap() else {
            panic!("the batch has no horizon");
        };
        let mut filter = filter(&map);
        filter.now_ms = None;
        assert!(matches!(
            filter.apply(&fresh, false).unwrap(),
            BatchAction::Keep
        ));
        assert!(matches!(
            filter.apply(&stamped, false).unwrap(),
            BatchAction::Keep
        ));
    }
}

#[test]
fn a_tombstone_with_an_impossible_timestamp_stays_as_it_is() {
    let map = map(&[("a", 10), ("b", 50)]);
    let far = i64::MIN + 5;
    let alone = BatchBuilder::new()
        .base_offset(10)
        .record(far, Some(b"a"), None);
    let both = alone.clone().record(far, Some(b"b"), Some(b"1"));
    let fate = filter(&map).apply(&alone.build(), false).unwrap();
    assert_eq!(offsets(&fate), [10]);
    assert_eq!(
        offsets(&filter(&map).apply(&both.build(), false).unwrap()),
        [10]
    );
}

#[test]
fn the_end_of_a_transaction_stays_as_long_as_its_data() {
    let map = map(&[("a", 10)]);
    let data = batch(&[("a", Some("1"))]).producer(4, 0, 0).transactional();
    let mut filter = filter(&map);
    assert!(matches!(
        filter.apply(&data.build(), false).unwrap(),
        BatchAction::Keep
    ));
    assert!(matches!(
        filter.apply(&marker(4), false).unwrap(),
        BatchAction::Keep
    ));
    // That producer's next marker ends a transaction without data.
    let BatchAction::Replace(stamped) = filter.apply(&marker(4), false).unwrap() else {
        panic!("a marker without data is stamped");
    };
    assert!(stamped.header().attributes.is_control());
    filter.now_ms = Some(NOW_MS + RETENTION_MS as i64 - 1);
    assert!(matches!(
        filter.apply(&stamped, false).unwrap(),
        BatchAction::Keep
    ));
    filter.now_ms = Some(NOW_MS + RETENTION_MS as i64);
    assert_eq!(filter.markers_dropped, [0; 0]);
    assert!(matches!(
        filter.apply(&stamped, false).unwrap(),
        BatchAction::Drop
    ));
    assert_eq!(filter.markers_dropped, [20]);
    filter.producers.insert(4, 20);
    assert_eq!(offsets(&filter.apply(&stamped, false).unwrap()), [0; 0]);
}

#[test]
fn records_of_an_aborted_transaction_go_and_the_marker_follows_them() {
    let map = map(&[]);
    let aborted = Aborted(BTreeMap::from([(4, vec![2..5, 10..20])]));
    let mut filter = filter(&map);
    filter.aborted = &aborted;
    let data = |producer| {
        let data = batch(&[("a", Some("1"))]).producer(producer, 0, 0);
        data.transactional().build()
    };
    assert!(matches!(
        filter.apply(&data(4), false).unwrap(),
        BatchAction::Drop
    ));
    // No record of the transaction is left, so its marker may be dropped after its horizon.
    assert!(matches!(
        filter.apply(&marker(4), false).unwrap(),
        BatchAction::Replace(_)
    ));
    assert!(matches!(
        filter.apply(&data(5), false).unwrap(),
        BatchAction::Keep
    ));
}

#[test]
fn records_of_aborted_transactions_hide_no_others() {
    let mut last_offsets = map(&[]);
    let aborted = Aborted(BTreeMap::from([(4, vec![2..5, 10..20])]));
    let of = |producer| {
        let batch = batch(&[("c", None)]).producer(producer, 0, 0);
        batch.transactional().build()
    };
    map_keys(&of(4), 0, &aborted, u64::MAX, &mut last_offsets).unwrap();
    assert_eq!(last_offsets.get(b"c"), None);
    map_keys(&of(5), 0, &aborted, u64::MAX, &mut last_offsets).unwrap();
    assert_eq!(last_offsets.get(b"c"), Some(10));
    map_keys(&marker(4), 0, &aborted, u64::MAX, &mut last_offsets).unwrap();
    let plain = batch(&[("a", None), ("b", Some("1")), ("a", Some("2"))]).build();
    map_keys(&plain, 11, &aborted, u64::MAX, &mut last_offsets).unwrap();
    assert_eq!(last_offsets.get(b"a"), Some(12));
    assert_eq!(last_offsets.get(b"b"), Some(11));
}

/// The batch with a delete horizon that has passed.
fn expired(batch: &RecordBatch) -> RecordBatch {
    let mut rewriter = BatchRewriter::with_delete_horizon(batch.header(), 0);
    for record in &BatchRecords::read(batch).unwrap() {
        rewriter.push(&record.unwrap()).unwrap();
    }
    rewriter.build()
}

#[test]
fn a_purge_is_noted_and_stops_below_the_records_that_a_replica_needs() {
    let map = map(&[("hidden", 50)]);
    for fresh in [batch(&[("a", None)]).build(), marker(4)] {
        let batch = expired(&fresh);
        let end = fresh.header().next_offset();
        let mut filter = filter(&map);
        filter.purgeable_below = end - 1;
        assert!(matches!(
            filter.apply(&batch, false).unwrap(),
            BatchAction::Keep
        ));
        assert_eq!(filter.purged_to, None);
        filter.purgeable_below = end;
        assert!(matches!(
            filter.apply(&batch, false).unwrap(),
            BatchAction::Drop
        ));
        assert_eq!(filter.purged_to, Some(end));
    }
    // A replica that lacks this tombstone gets the later record.
    let hidden = expired(&batch(&[("hidden", None)]).build());
    let mut filter = filter(&map);
    assert!(matches!(
        filter.apply(&hidden, false).unwrap(),
        BatchAction::Drop
    ));
    assert_eq!(filter.purged_to, None);
}

#[test]
fn a_copied_marker_is_not_purged_in_the_same_pass_as_its_records() {
    let map = map(&[]);
    let aborted = Aborted(BTreeMap::from([(4, vec![2..5, 10..20])]));
    let mut filter = filter(&map);
    filter.aborted = &aborted;
    let data = batch(&[("a", Some("1"))]).producer(4, 0, 0).transactional();
    let data = data.build();
    let marker = expired(&marker(4));
    assert!(matches!(
        filter.apply(&data, false).unwrap(),
        BatchAction::Drop
    ));
    assert!(matches!(
        filter.apply(&marker, false).unwrap(),
        BatchAction::Keep
    ));
    assert!(matches!(
        filter.apply(&marker, false).unwrap(),
        BatchAction::Drop
    ));
}
