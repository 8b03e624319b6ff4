//! The leader's side of the [relay](super): uploads new records to object storage, from which
//! followers in other racks download them.
//!
//! One object with the records of all partitions is written per `replication.bucket.interval.ms`,
//! and another one whenever enough records wait to fill it. The broker's *outbox* lists the
//! partitions with such records. Uploads run concurrently, as far as the memory budget allows.
//!
//! If an upload fails, its records *bypass* the relay: they go directly in fetch responses. After
//! repeated failures, a circuit breaker pauses the uploads.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use odradek_connection::budget::Loan;
use odradek_replication::relay::Bypass;
use odradek_tier::{
    relay::{breaker::Breaker, key},
    store::StoreError,
};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::{
    OBJECT_LIFETIME_WAITS, Transfers,
    object::{self, Object},
    report::{Operation, with_timeout},
};
use crate::replica::Partition;

/// A larger object would take longer to transfer, and save few requests.
const OBJECT_BYTES_MAX: usize = 8 << 20;

/// Decides when the next object is due, and builds it.
struct Collector<'a> {
    transfers: &'a Transfers,
    /// The first half of each object id: a random number for this process.
    process: Option<u64>,
    /// The second half: counts the objects.
    sequence: u64,
    /// When the next object is written, even if it is not full.
    due: Instant,
}

/// Runs until it is dropped.
pub(super) async fn run(transfers: &Transfers) {
    let collector = Collector {
        transfers,
        process: None,
        sequence: 0,
        due: Instant::now(),
    };
    let objects = stream::unfold(collector, |mut collector| async move {
        loop {
            if let Some(next) = collector.collect().await {
                return Some((next, collector));
            }
        }
    });
    let breaker = Mutex::default();
    objects
        .for_each_concurrent(None, |it| store(transfers, &breaker, it))
        .await;
}

impl Collector<'_> {
    /// Waits until an object is due, and reads it. `None` if no record needs one.
    async fn collect(&mut self) -> Option<(Uuid, Object, Loan)> {
        let Transfers { relay, budget, .. } = self.transfers;
        let outbox = relay.replicas.outbox();
        let config = &relay.config.relay;
        let bytes_max = OBJECT_BYTES_MAX.min(budget.loan_max());
        outbox.due.has_work().await;
        let _ = timeout_at(self.due, outbox.wait_for_bytes(bytes_max as u64)).await;
        let mut loan = budget.lend(bytes_max).await;
        let id = self.next_id();
        let now = Instant::now();
        let due = std::mem::replace(&mut self.due, now + config.interval);
        if outbox.bypass(now).is_none() && self.transfers.garbage.lock().is_full(now) {
            outbox.pause(Bypass::Deletion, now + OBJECT_LIFETIME_WAITS * config.wait);
        }
        let waiting = outbox.take_waiting_bytes();
        let partitions = self.sorted_by_replicas(outbox.due.take());
        if let Some(reason) = outbox.bypass(now) {
            for partition in partitions {
                if partition.update(|it| it.claim_upload(id)).is_some() {
                    object::bypass(&partition, id, reason);
                }
            }
            return None;
        }
        let read = move || Object::read(id, partitions, bytes_max as u32);
        let object = relay.disk.submit(read).await.ok()?;
        if object.is_full {
            self.due = due;
            outbox.add_waiting_bytes(waiting.saturating_sub(object.bytes.len() as u64));
        }
        if object.has_oversized_batch {
            let problem = format!("a batch is larger than a relay object ({bytes_max} bytes)");
            relay.report.note_error(Bypass::Upload, &problem);
        }
        loan.shrink_to(object.bytes.len());
        (!object.chunks.is_empty()).then_some((id, object, loan))
    }

    fn next_id(&mut self) -> Uuid {
        let draw = || self.transfers.relay.machine.random.uuid().as_u64_pair().0;
        self.sequence += 1;
        Uuid::from_u64_pair(*self.process.get_or_insert_with(draw), self.sequence)
    }

    /// Puts partitions with the same replicas side by side, so that a follower needs few range
    /// reads.
    fn sorted_by_replicas(&self, mut partitions: Vec<Arc<Partition>>) -> Vec<Arc<Partition>> {
        let image = self.transfers.relay.metadata.image();
        partitions.sort_by_cached_key(|it| {
            let topic = image.topic_by_id(it.identity().topic_id)?;
            let mut replicas = topic.partition(it.index())?.replicas.clone();
            replicas.sort_unstable();
            Some(replicas)
        });
        partitions
    }
}

/// Uploads an object, reports the result to its partitions, and wakes their followers' fetches.
async fn store(
    transfers: &Transfers,
    breaker: &Mutex<Breaker>,
    (id, object, _loan): (Uuid, Object, Loan),
) {
    let Transfers { relay, garbage, .. } = transfers;
    let report = &relay.report;
    let wait = relay.config.relay.wait;
    let began = Instant::now();
    garbage.lock().add(id, began + OBJECT_LIFETIME_WAITS * wait);
    report.count_objects(garbage.lock().own_count());
    let key = key(id);
    let len = object.bytes.len();
    let write = async {
        match transfers.store.create(&key, object.bytes.into()).await {
            // The store's client has retried a PUT whose response was lost.
            Err(StoreError::Exists(_)) => Ok(()),
            written => written,
        }
    };
    let write = with_timeout(wait, write);
    let written = report.counted(Operation::Put, write).await;
    match &written {
        Ok(()) => report.count_uploaded(len),
        Err(error) => report.note_error(Bypass::Upload, error),
    }
    let mut breaker = breaker.lock();
    let now = Instant::now();
    breaker.note(written.is_ok(), began..now, relay.config.relay.pause());
    if let Some(until) = breaker.open_until(now) {
        relay.replicas.outbox().pause(Bypass::Upload, until);
    }
    for (partition, chunk) in &object.chunks {
        let result = written.is_ok().then_some(*chunk).ok_or(Bypass::Upload);
        partition.update(|it| it.upload_ended(id, result));
    }
    for (partition, _) in &object.chunks {
        partition.relay().wake_followers();
    }
}
