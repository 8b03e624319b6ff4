//! Applies committed records to the image, and publishes it on a watch channel. Also tracks how far
//! this broker has applied the image to its partitions.
//!
//! There are two positions. `applied_index` is the last entry of the metadata log in the image.
//! [`ActedIndex`] is the last entry for which the replica manager has created, deleted and
//! configured logs. `acted <= applied` always.

use std::sync::Arc;

use bytes::Bytes;
use odradek_metadata::{EntryId, MetadataImage, records};
use odradek_quorum::{LogId, StateMachine, StateMachineError, recovery::Survivor};
use tokio::sync::watch;

use super::Images;

/// The state machine of the metadata log. Lives on the quorum's thread.
#[derive(Debug)]
pub(super) struct Publisher {
    image: Arc<MetadataImage>,
    images: watch::Sender<Arc<MetadataImage>>,
}

impl Publisher {
    /// Begins with the empty image.
    pub(super) fn new() -> (Self, Images) {
        let image = Arc::new(MetadataImage::default());
        let (images, receiver) = watch::channel(Arc::clone(&image));
        (Self { image, images }, receiver)
    }

    /// Applies the entry `id` to `before`, and publishes the result. Publishes nothing on an error.
    fn publish(
        &mut self,
        before: &MetadataImage,
        id: LogId,
        payload: &Bytes,
    ) -> Result<(), StateMachineError> {
        let records = records::decode_batch(payload)?;
        let index = id.index;
        let epoch = id.epoch;
        self.image = Arc::new(before.after_entry(EntryId { index, epoch }, records)?);
        self.images.send_replace(Arc::clone(&self.image));
        Ok(())
    }
}

/// The metadata in the whole log of a survivor.
pub(crate) fn replay(survivor: &Survivor) -> Result<Arc<MetadataImage>, StateMachineError> {
    let (mut publisher, _images) = Publisher::new();
    survivor.replay(&mut publisher)?;
    Ok(publisher.image)
}

impl StateMachine for Publisher {
    fn apply(&mut self, id: LogId, payload: &Bytes) -> Result<(), StateMachineError> {
        let before = Arc::clone(&self.image);
        self.publish(&before, id, payload)
    }

    fn snapshot(&self) -> Bytes {
        records::encode_batch(&self.image.to_records())
    }

    fn restore(&mut self, last: LogId, data: &Bytes) -> Result<(), StateMachineError> {
        self.publish(&MetadataImage::default(), last, data)
    }
}

/// The last entry of the metadata log that this broker has applied to its partitions.
///
/// The replica manager advances it. CreateTopics waits for it, so that a client can use a new topic
/// at once.
#[derive(Debug, Clone)]
pub(crate) struct ActedIndex {
    sender: watch::Sender<u64>,
}

impl ActedIndex {
    /// Starts at 0: no entry is applied yet.
    pub(crate) fn new() -> Self {
        Self {
            sender: watch::Sender::new(0),
        }
    }

    /// Notes that the replica manager has applied the image with this `applied_index`. Never goes
    /// back.
    pub(crate) fn advance(&self, index: u64) {
        self.sender.send_if_modified(|acted| {
            let moved = *acted < index;
            *acted = index.max(*acted);
            moved
        });
    }

    /// The index as a watch channel.
    pub(crate) fn watch(&self) -> watch::Receiver<u64> {
        self.sender.subscribe()
    }

    /// Waits until the replica manager has applied `index`. Cancellation safe.
    pub(crate) async fn reached(&self, index: u64) {
        let mut receiver = self.sender.subscribe();
        receiver
            .wait_for(|acted| index <= *acted)
            .await
            .expect("self keeps the sender alive");
    }
}
