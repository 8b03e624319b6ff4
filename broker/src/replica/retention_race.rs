//! Lets tests read an aborted transaction while its segment is deleted. The batches stay readable
//! through the open file, but the log forgets that they were aborted.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use odradek_protocol::records::{
    BatchBuilder,
    control::{EndTransactionMarker, TransactionOutcome},
};
use odradek_storage::{
    append::{Admission, AppendRequest},
    producer_state::Confirmation,
};

use super::{DeleteBelow, Partition, RequiredAcks, test_support::TestBroker};

/// The end of the first segment, which has one aborted record and its marker.
pub(crate) const END: i64 = 2;

const PRODUCER_ID: i64 = 7;
const TIME_MS: i64 = 1_000_000;

/// A broker with these config lines, whose partition `t-0` has that segment and a second one.
pub(crate) async fn start(config: &str) -> TestBroker {
    let mut broker = TestBroker::with_config(config).await;
    broker.create("t", 1, &[("segment.ms", "1000")]).await;
    let record = |time_ms| BatchBuilder::new().record(time_ms, None, Some(b"x"));
    let marker = EndTransactionMarker {
        outcome: TransactionOutcome::Abort,
        coordinator_epoch: 0,
    };
    let aborted = record(TIME_MS).producer(PRODUCER_ID, 0, 0).transactional();
    let marker = BatchBuilder::end_transaction(PRODUCER_ID, 0, marker, TIME_MS);
    let raises_epoch = false;
    let partition = broker.partition("t", 0);
    for (batch, admission) in [
        (aborted, Admission::Transaction(Confirmation::at(0))),
        (marker, Admission::Marker { raises_epoch }),
        (record(TIME_MS + 2000), Admission::AsItSays),
    ] {
        let request = AppendRequest {
            admission,
            ..AppendRequest::new(batch.build().to_bytes())
        };
        let reply = partition.enqueue_append(request, RequiredAcks::All);
        reply.await.unwrap().unwrap();
    }
    assert!(knows_abort(&partition));
    broker
}

pub(crate) fn delete_first_segment(partition: &Partition) {
    partition.delete_records(DeleteBelow::Offset(END)).unwrap();
    drop(partition.clean_up(0, END).unwrap());
    assert!(!knows_abort(partition));
}

fn knows_abort(partition: &Partition) -> bool {
    !partition.view().aborted_transactions(&(0..END)).is_empty()
}

/// Calls `read` on new brokers: with the deletion before its first read of the file, before its
/// second one, and so on. `read` checks its result, and returns whether it has got the batches.
pub(crate) async fn sweep(config: &str, read: impl AsyncFn(&TestBroker) -> bool) {
    for reads_before in 0..100 {
        let broker = start(config).await;
        let partition = broker.partition("t", 0);
        let weak = Arc::downgrade(&partition);
        let delete = move || delete_first_segment(&weak.upgrade().unwrap());
        broker.disk.before_read(reads_before, delete);
        let has_batches = read(&broker).await;
        if knows_abort(&partition) {
            assert!(has_batches && 0 < reads_before, "the sweep proves nothing");
            return;
        }
    }
    panic!("the reads do not end");
}
