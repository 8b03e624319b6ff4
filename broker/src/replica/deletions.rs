//! Deleted files, which are removed some time later, so that reads can finish.

use std::{collections::VecDeque, sync::Arc};

use odradek_metadata::{MetadataImage, TopicImage};
use odradek_protocol::LeaderEpoch;
use odradek_storage::retention::PendingDeletion;
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};
use uuid::Uuid;

use super::partition::Partition;
use crate::machine::clock::Clock;

/// The time between two looks at files that a backup still needs.
const HELD_MS: i64 = 200;

/// Files to be removed later. If the broker stops first, the next start removes them.
#[derive(Debug)]
pub(super) struct Deletions {
    clock: Clock,
    /// Their times are on the monotonic clock.
    pending: Mutex<Vec<PendingDeletion>>,
    topics: Mutex<VecDeque<DeletedTopic>>,
    has_topic: Notify,
    /// Each [`DeletedTopic`] has a clone.
    hold: Arc<()>,
    added: Notify,
}

/// A topic whose backup must be finished. Until this is dropped, deleted files are removed only
/// from a full disk.
#[derive(Debug)]
pub(crate) struct DeletedTopic {
    pub(crate) id: Uuid,
    pub(crate) name: Arc<str>,
    /// The last metadata with the topic.
    pub(crate) image: Arc<MetadataImage>,
    /// The closed partitions that this broker has led.
    pub(crate) led: Vec<(Arc<Partition>, LeaderEpoch)>,
    pub(crate) deleted_at: Instant,
    _hold: Arc<()>,
}

impl Deletions {
    pub(super) fn new(clock: Clock) -> Self {
        Self {
            clock,
            pending: Mutex::default(),
            topics: Mutex::default(),
            has_topic: Notify::new(),
            hold: Arc::default(),
            added: Notify::new(),
        }
    }

    /// Adds files to the list. Housekeeping removes them when they are due.
    pub(super) fn add(&self, mut deletion: PendingDeletion) {
        let wait_ms = deletion.due_ms.saturating_sub(self.clock.now_ms());
        deletion.due_ms = self.clock.monotonic_ms().saturating_add(wait_ms);
        self.pending.lock().push(deletion);
        self.added.notify_one();
    }

    /// Resolves when files were added since the last call.
    pub(super) async fn added(&self) {
        self.added.notified().await;
    }

    /// When the first files may be removed, on the monotonic clock.
    pub(super) fn first_due_ms(&self) -> Option<i64> {
        let pending = self.pending.lock();
        pending.iter().map(|deletion| deletion.due_ms).min()
    }

    /// Keeps the files of a topic for its backup. `image` is the last one that has the topic.
    pub(super) fn finish_backup(
        &self,
        image: &Arc<MetadataImage>,
        topic: &TopicImage,
        led: Vec<(Arc<Partition>, LeaderEpoch)>,
    ) {
        self.topics.lock().push_back(DeletedTopic {
            id: topic.id,
            name: Arc::clone(&topic.name),
            image: Arc::clone(image),
            led,
            deleted_at: Instant::now(),
            _hold: Arc::clone(&self.hold),
        });
        self.has_topic.notify_one();
    }

    /// Cancellation safe.
    pub(super) async fn next_topic(&self) -> DeletedTopic {
        loop {
            let next = self.topics.lock().pop_front();
            match next {
                Some(topic) => return topic,
                None => self.has_topic.notified().await,
            }
        }
    }

    /// Takes the files that are due. With `i64::MAX` it takes all, even those that a backup needs.
    pub(super) fn take_due(&self, now_ms: i64) -> Vec<PendingDeletion> {
        let mut pending = self.pending.lock();
        if now_ms < i64::MAX && 1 < Arc::strong_count(&self.hold) {
            for deletion in pending.iter_mut() {
                deletion.due_ms = deletion.due_ms.max(now_ms + HELD_MS);
            }
        }
        pending
            .extract_if(.., |deletion| deletion.due_ms <= now_ms)
            .collect()
    }
}
