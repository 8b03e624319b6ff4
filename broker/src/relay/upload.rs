//! Writes one object in each `replication.bucket.interval.ms`, and one more whenever enough records
//! wait to fill it. Uploads overlap, as far as their memory allows.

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
    LIFE_WAITS, Transfers,
    object::{self, Object},
    report::{Operation, within},
};
use crate::replica::Partition;

/// A larger object would take longer, and save little.
const OBJECT_BYTES_MAX: usize = 8 << 20;

struct Collector<'a> {
    transfers: &'a Transfers,
    /// The two halves of an object's id.
    process: Option<u64>,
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
        let Transfers {
            relay,
            budget,
            garbage,
            ..
        } = self.transfers;
        let outbox = relay.replicas.outbox();
        let config = &relay.config.relay;
        let bytes_max = OBJECT_BYTES_MAX.min(budget.loan_max());
        outbox.due.has_work().await;
        let _ = timeout_at(self.due, outbox.has(bytes_max as u64)).await;
        let mut loan = budget.lend(bytes_max).await;
        let id = self.next_id();
        let now = Instant::now();
        let due = std::mem::replace(&mut self.due, now + config.interval);
        if outbox.bypass(now).is_none() && garbage.lock().is_full(now) {
            outbox.pause(Bypass::Deletion, now + LIFE_WAITS * config.wait);
        }
        let waiting = outbox.take_count();
        let partitions = self.by_replicas(outbox.due.take());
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
            outbox.count_again(waiting.saturating_sub(object.bytes.len() as u64));
        }
        if object.lacks_large_batch {
            let problem = format!("a batch is larger than a relay object ({bytes_max} bytes)");
            relay.report.explain(Bypass::Upload, &problem);
        }
        loan.shrink_to(object.bytes.len());
        (!object.chunks.is_empty()).then_some((id, object, loan))
    }

    fn next_id(&mut self) -> Uuid {
        let draw = || self.transfers.relay.machine.random.uuid().as_u64_pair().0;
        self.sequence += 1;
        Uuid::from_u64_pair(*self.process.get_or_insert_with(draw), self.sequence)
    }

    /// Makes neighbours of the partitions with the same followers, so that those need few reads.
    fn by_replicas(&self, mut partitions: Vec<Arc<Partition>>) -> Vec<Arc<Partition>> {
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

/// Uploads an object, and tells its partitions the result.
async fn store(
    transfers: &Transfers,
    breaker: &Mutex<Breaker>,
    (id, object, _loan): (Uuid, Object, Loan),
) {
    let Transfers {
        relay,
        store,
        garbage,
        ..
    } = transfers;
    let report = &relay.report;
    let wait = relay.config.relay.wait;
    let began = Instant::now();
    garbage.lock().add(id, began + LIFE_WAITS * wait);
    report.count_objects(garbage.lock().own_count());
    let key = key(id);
    let len = object.bytes.len();
    let write = async {
        match store.create(&key, object.bytes.into()).await {
            // The client has repeated a request whose answer was lost.
            Err(StoreError::Exists(_)) => Ok(()),
            written => written,
        }
    };
    let written = report.counted(Operation::Put, within(wait, write)).await;
    match &written {
        Ok(()) => report.count_uploaded(len),
        Err(error) => report.explain(Bypass::Upload, error),
    }
    let mut breaker = breaker.lock();
    let now = Instant::now();
    breaker.note(written.is_ok(), began..now, relay.config.relay.pause());
    if let Some(until) = breaker.open_until(now) {
        relay.replicas.outbox().pause(Bypass::Upload, until);
    }
    for (partition, chunk) in &object.chunks {
        let result = written
            .as_ref()
            .map(|()| *chunk)
            .map_err(|_| Bypass::Upload);
        partition.update(|it| it.upload_ended(id, result));
    }
    for (partition, _) in &object.chunks {
        partition.relay().wake_followers();
    }
}
