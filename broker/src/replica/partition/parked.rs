//! The drains whose appends wait for their [turn](crate::replica::flow) at the disk.
//!
//! A parked drain holds no thread. Its queue grows until the memory limit for requests slows down
//! the clients. They get only a part of that memory, so that other topics need not wait for it.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::Notify, time::timeout};
use uuid::Uuid;

use super::{
    Partition,
    append_queue::GROUP_BYTES_MAX,
    writer::{Class, Drains},
};
use crate::replica::flow::{Flow, Turn, WriterKind};

/// The drains of one topic, in the order of their turns.
type TopicDrains = VecDeque<(Turn, Weak<Partition>)>;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct ParkedDrains {
    by_topic: Mutex<BTreeMap<Uuid, TopicDrains>>,
    /// Whether `by_topic` has an entry. On a fast disk, no producer then needs the lock.
    has_any: AtomicBool,
    topic_added: Notify,
}

impl ParkedDrains {
    /// Schedules each drain when its turn has come. Runs until it is dropped.
    pub(crate) async fn run(&self, flow: &Flow) {
        loop {
            let added = self.topic_added.notified();
            match self.schedule_due(flow) {
                Some(pause) => _ = timeout(pause, added).await,
                None => added.await,
            }
        }
    }

    /// Returns the shortest pause of the drains that stay parked.
    fn schedule_due(&self, flow: &Flow) -> Option<Duration> {
        let mut due = Drains::default();
        let mut shortest = None;
        let mut by_topic = self.by_topic.lock();
        by_topic.retain(|_, drains| {
            while let Some((turn, partition)) = drains.front() {
                if let Some(pause) = flow.pause(*turn) {
                    shortest = Some(pause.min(shortest.unwrap_or(pause)));
                    return true;
                }
                if let Some(partition) = partition.upgrade() {
                    due.add(&partition, Class::Client);
                }
                drains.pop_front();
            }
            false
        });
        self.has_any.store(shortest.is_some(), Ordering::Relaxed);
        drop(by_topic);
        shortest
    }

    /// The number of parked drains.
    #[cfg(test)]
    pub(crate) fn count(&self) -> usize {
        self.by_topic.lock().values().map(VecDeque::len).sum()
    }
}

impl Partition {
    /// Whether appends to this partition's topic are waiting for their turn.
    pub(crate) fn topic_waits_for_disk(&self) -> bool {
        let parked = &self.services.parked;
        parked.has_any.load(Ordering::Relaxed)
            && parked.by_topic.lock().contains_key(&self.identity.topic_id)
    }

    /// The bytes that the drain of clients may append now. With `None` the drain is parked, and
    /// must end until it is scheduled again.
    pub(super) fn take_turn(&self) -> Option<usize> {
        let reserved = self.reserved_bytes.swap(0, Ordering::AcqRel);
        if 0 < reserved {
            self.queue.drop_abandoned();
            return Some(reserved);
        }
        let flow = &self.services.flow;
        let Some(bytes_max) = flow.write_bytes_max() else {
            return Some(GROUP_BYTES_MAX);
        };
        let bytes_max = GROUP_BYTES_MAX.min(bytes_max as usize);
        let bytes = self.queue.group_bytes(bytes_max).max(1);
        let parked = &self.services.parked;
        // The lock keeps the drains of a topic in the order of their turns.
        let mut by_topic = parked.by_topic.lock();
        let turn = flow.reserve(self.writer(WriterKind::Producers), bytes as u64);
        if flow.pause(turn).is_none() {
            return Some(bytes);
        }
        self.reserved_bytes.store(bytes, Ordering::Release);
        let drains = by_topic.entry(self.identity.topic_id).or_default();
        if drains.is_empty() {
            parked.has_any.store(true, Ordering::Relaxed);
            parked.topic_added.notify_one();
        }
        drains.push_back((turn, Weak::clone(&self.this)));
        None
    }
}
