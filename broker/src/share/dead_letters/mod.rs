//! Writes the records that a group has given up to its dead letter topic (KIP-1191).
//!
//! - [`target`]: checks the topic, and appends to it.
//! - [`letters`]: builds the batch.
//!
//! **Invariant:** a record is finished only after every in-sync replica has its dead letter, or
//! after the group has no such topic any more. A retry or a new leader may write a dead letter
//! twice.

mod letters;
mod target;

use std::{convert::Infallible, sync::Arc, time::Duration};

use odradek_config::group::{
    GroupConfig, QueueConfig,
    dead_letters::{Denied, TargetError},
};
use odradek_metadata::MetadataImage;
use odradek_protocol::ErrorCode;
use tokio::time::sleep;

use super::{error::ShareError, queue::Queue};
use crate::{diagnostics::error_chain::ErrorChain, replica::AppendError};
use letters::Letters;
use target::Target;
pub(crate) use target::create_dead_letter_topic;

/// The most dead letters in one batch.
const LETTERS_MAX: usize = 1000;

/// The most batches that a broker builds at once. Each may decompress a batch of 256 MiB.
pub(super) const BUILDS_MAX: usize = 2;

/// The pause after a failure.
const PAUSE: Duration = Duration::from_millis(500);

/// Why no dead letter was written.
#[derive(Debug, thiserror::Error)]
enum LetterError {
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error("the DLQ has no owner whose ACLs apply: set errors.deadletterqueue.topic.name again")]
    NoOwner,
    #[error("the topic cannot be created: {0}")]
    NotCreated(String),
    #[error("the topic's partition has no leader that answers")]
    NoLeader,
    #[error("the topic's leader refused the dead letters: {0}")]
    Refused(ErrorCode),
    #[error(transparent)]
    Append(#[from] AppendError),
    #[error("the records cannot be read")]
    Unreadable,
    #[error("the records are on their way from the bucket")]
    Tiered,
}

/// Runs until the share partition ends.
pub(super) async fn run(queue: &Queue) -> Result<Infallible, ShareError> {
    let parts = &queue.parts;
    let group = &*queue.key.group;
    loop {
        queue.has_dead_letters.notified().await;
        let (mut due, number) = {
            let mut inner = queue.inner.lock();
            let due: Vec<_> = inner.records.dead_letters().take(LETTERS_MAX).collect();
            if due.is_empty() {
                continue;
            }
            (due, queue.need_write(&mut inner))
        };
        // After this write, no later leader delivers these records.
        queue.written(number).await?;
        // One image gives the settings and their owner.
        let image = parts.metadata.image();
        let settings = GroupConfig::of(&parts.config(), &image, group).queue;
        // A record of the dead-letter topic itself is already where it belongs.
        let topic = settings.dead_letter_topic.as_deref();
        if let Some(topic) = topic.filter(|it| **it != **queue.partition.topic()) {
            match Box::pin(write(queue, &image, topic, &settings, due.clone())).await {
                Ok(count) => due.truncate(count),
                // The status of the bucket shows a download that fails.
                Err(LetterError::Tiered) => {
                    due.clear();
                    sleep(PAUSE / 10).await;
                }
                Err(error) => {
                    due.clear();
                    parts.metrics.share_dead_letter_failures.inc();
                    if let Some(left_out) = parts.warnings.permit(group) {
                        let error = ErrorChain(&error);
                        tracing::warn!(group, topic, %error, "dead letters must wait{left_out}");
                    }
                    sleep(PAUSE).await;
                }
            }
        }
        queue.change(|inner, _| {
            for (offset, _) in due {
                inner.records.archive(offset);
            }
        });
        queue.offer();
    }
}

/// Writes one batch. Returns the number of its dead letters.
async fn write(
    queue: &Queue,
    image: &MetadataImage,
    topic: &str,
    settings: &QueueConfig,
    due: Vec<(i64, i16)>,
) -> Result<usize, LetterError> {
    let parts = &queue.parts;
    let target = Target::find(queue, image, topic, settings.dead_letter_copies_record).await?;
    let letters = Letters {
        group: Arc::clone(&queue.key.group),
        source: Arc::clone(&queue.partition),
        due,
        deliveries_max: settings.delivery_count_limit,
        has_copies: settings.dead_letter_copies_record,
        source_id: queue.key.id.topic_id,
        format: target.format,
        now_ms: parts.now().wall_ms,
    };
    let permit = parts.letter_builds.acquire().await;
    let built = parts.disk.run(move || letters.build()).await;
    drop(permit);
    let (batch, without_copy) = built.map_err(|_| LetterError::Unreadable)??;
    let count = batch.header().record_count as usize;
    target.append(parts, batch.to_bytes()).await?;
    parts.metrics.share_dead_letters.inc_by(count as u64);
    parts
        .metrics
        .share_dead_letters_without_copy
        .inc_by(without_copy);
    let group = &*queue.key.group;
    if 0 < without_copy
        && let Some(left_out) = parts.warnings.permit((group, topic))
    {
        tracing::warn!(
            group,
            topic,
            count = without_copy,
            "dead letters have no copy; their header __dlq.errors.message says why{left_out}"
        );
    }
    Ok(count)
}
