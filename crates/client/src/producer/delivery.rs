//! The result of sending a batch, shared by all of its records.
//!
//! **Invariant:** every batch gets a result: if a `Promise` is dropped without one, the batch has
//! failed.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::record::RecordMetadata;
use crate::error::Error;

/// The broker's acknowledgement of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Delivered {
    /// The offset of its first record, if it is known.
    pub(crate) base_offset: Option<i64>,
    /// The log append time, if the topic uses `LogAppendTime`.
    pub(crate) append_time_ms: Option<i64>,
}

#[derive(Debug, Default)]
struct DeliveryOutcome {
    known: OnceLock<BatchResult>,
    told: Notify,
}

/// The final state of a batch.
#[derive(Debug)]
enum BatchResult {
    Settled(Result<Delivered, Error>),
    /// The batch was split in two. Each record gets the outcome of its part.
    Split {
        /// The first record of the second part.
        at: i32,
        parts: [Arc<DeliveryOutcome>; 2],
    },
}

impl DeliveryOutcome {
    async fn fate(&self) -> &BatchResult {
        loop {
            let mut told = std::pin::pin!(self.told.notified());
            // Register before the check, so that no notification is missed.
            told.as_mut().enable();
            if let Some(fate) = self.known.get() {
                return fate;
            }
            told.await;
        }
    }
}

/// The batches of a producer that have no outcome yet.
#[derive(Debug, Default)]
pub(crate) struct Promises {
    open: Mutex<Open>,
    /// The error of the first batch that failed.
    failure: OnceLock<Error>,
}

#[derive(Debug, Default)]
struct Open {
    next: u64,
    outcomes: HashMap<u64, Arc<DeliveryOutcome>>,
}

impl Promises {
    /// Registers a new batch.
    pub(crate) fn make(self: &Arc<Self>) -> Promise {
        let outcome = Arc::<DeliveryOutcome>::default();
        let mut open = self.open.lock();
        let number = open.next;
        open.next += 1;
        open.outcomes.insert(number, Arc::clone(&outcome));
        Promise {
            promises: Arc::clone(self),
            number,
            outcome,
        }
    }

    /// The error of the first batch that failed, if any.
    pub(crate) fn failure(&self) -> Option<&Error> {
        self.failure.get()
    }

    /// Notes a failure. Only the first is kept.
    pub(crate) fn fail(&self, error: &Error) {
        let _ = self.failure.set(error.clone());
    }

    fn note(&self, outcome: &Result<Delivered, Error>) {
        if let Err(error) = outcome {
            self.fail(error);
        }
    }

    /// Waits until all batches that were begun before this call have succeeded or failed.
    pub(crate) async fn settled(&self) {
        let mut outcomes: Vec<_> = self.open.lock().outcomes.values().cloned().collect();
        while let Some(outcome) = outcomes.pop() {
            match outcome.fate().await {
                // The callers that sent the records get the result.
                BatchResult::Settled(_) => {}
                BatchResult::Split { parts, .. } => outcomes.extend(parts.iter().cloned()),
            }
        }
    }
}

/// The handle that sets the outcome of one batch.
#[derive(Debug)]
pub(crate) struct Promise {
    promises: Arc<Promises>,
    number: u64,
    outcome: Arc<DeliveryOutcome>,
}

impl Promise {
    /// Sets the outcome, and wakes all waiters.
    pub(crate) fn keep(self, outcome: Result<Delivered, Error>) {
        self.promises.note(&outcome);
        // The outcome cannot be set already, because setting it consumes `self`.
        let _ = self.outcome.known.set(BatchResult::Settled(outcome));
    }

    /// Two promises in place of this one: for the records before `at`, and for the others.
    pub(crate) fn split(self, at: i32) -> [Self; 2] {
        let promises = [self.promises.make(), self.promises.make()];
        let parts = promises.each_ref().map(|part| Arc::clone(&part.outcome));
        // As in `keep`.
        let _ = self.outcome.known.set(BatchResult::Split { at, parts });
        promises
    }

    /// Makes the `Delivery` for one record of the batch.
    pub(crate) fn delivery(
        &self,
        topic: &Arc<str>,
        partition: i32,
        index: i32,
        timestamp_ms: i64,
    ) -> Delivery {
        Delivery {
            outcome: Arc::clone(&self.outcome),
            topic: Arc::clone(topic),
            partition,
            index,
            timestamp_ms,
        }
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        self.outcome.known.get_or_init(|| {
            let closed = Err(Error::Closed);
            self.promises.note(&closed);
            BatchResult::Settled(closed)
        });
        self.promises.open.lock().outcomes.remove(&self.number);
        self.outcome.told.notify_waiters();
    }
}

/// A record that is being sent. Dropping this does not cancel the send.
#[derive(Debug)]
#[must_use = "a send may fail: wait for it, or say that it does not matter"]
pub struct Delivery {
    outcome: Arc<DeliveryOutcome>,
    topic: Arc<str>,
    partition: i32,
    /// The index of the record in its batch.
    index: i32,
    timestamp_ms: i64,
}

impl Delivery {
    /// The partition that was chosen for the record.
    pub fn partition(&self) -> i32 {
        self.partition
    }

    /// Waits until the record is acknowledged as `acks` requires, or has failed permanently.
    pub async fn wait(self) -> Result<RecordMetadata, Error> {
        let mut outcome = self.outcome;
        let mut index = self.index;
        let delivered = loop {
            let part = match outcome.fate().await {
                BatchResult::Settled(outcome) => break outcome.clone()?,
                BatchResult::Split {
                    at,
                    parts: [_, second],
                } if *at <= index => {
                    index -= at;
                    Arc::clone(second)
                }
                BatchResult::Split {
                    parts: [first, _], ..
                } => Arc::clone(first),
            };
            outcome = part;
        };
        Ok(RecordMetadata {
            offset: delivered.base_offset.map(|base| base + i64::from(index)),
            timestamp_ms: delivered.append_time_ms.unwrap_or(self.timestamp_ms),
            topic: self.topic,
            partition: self.partition,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn every_record_of_a_batch_learns_its_own_offset() {
        let promises = Arc::<Promises>::default();
        let promise = promises.make();
        let topic = Arc::from("t");
        let first = promise.delivery(&topic, 1, 0, 5);
        let third = promise.delivery(&topic, 1, 2, 6);
        promise.keep(Ok(Delivered {
            base_offset: Some(100),
            append_time_ms: None,
        }));
        assert_eq!(first.wait().await.unwrap().offset, Some(100));
        let third = third.wait().await.unwrap();
        assert_eq!((third.offset, third.timestamp_ms), (Some(102), 6));
    }

    #[tokio::test]
    async fn the_records_of_a_batch_that_was_cut_have_the_outcomes_of_its_parts() {
        let promises = Arc::<Promises>::default();
        let promise = promises.make();
        let topic = Arc::from("t");
        let [second, third, last] = [1, 2, 4].map(|index| promise.delivery(&topic, 0, index, 0));
        let [first_part, rest] = promise.split(2);
        let [middle, last_part] = rest.split(2);
        let delivered = |base_offset| {
            Ok(Delivered {
                base_offset: Some(base_offset),
                append_time_ms: None,
            })
        };
        let settled = promises.settled();
        let told = async {
            first_part.keep(delivered(10));
            middle.keep(delivered(20));
            last_part.keep(Err(Error::Unanswered));
        };
        tokio::join!(settled, told);
        assert_eq!(second.wait().await.unwrap().offset, Some(11));
        assert_eq!(third.wait().await.unwrap().offset, Some(20));
        assert!(matches!(last.wait().await, Err(Error::Unanswered)));
    }

    #[tokio::test]
    async fn a_promise_that_is_dropped_fails_its_records_and_settles() {
        let promises = Arc::<Promises>::default();
        let promise = promises.make();
        let delivery = promise.delivery(&Arc::from("t"), 0, 0, 0);
        let settled = promises.settled();
        let dropped = async { drop(promise) };
        tokio::join!(settled, dropped);
        assert!(matches!(delivery.wait().await, Err(Error::Closed)));
    }
}
