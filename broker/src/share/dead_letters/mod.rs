//! Writes the records that a group has given up to its dead letter topic (KIP-1191).
//!
//! - [`target`]: checks the topic, and appends to it.
//! - [`letters`]: builds the batch.
//!
//! **Invariant:** a record is finished only after every in-sync replica has its letter, or after
//! the group has no such topic any more. A retry or a new leader may write a letter twice.

mod letters;
mod target;

use std::{convert::Infallible, sync::Arc, time::Duration};

use odradek_config::group::QueueConfig;
use odradek_protocol::ErrorCode;
use tokio::time::sleep;

use super::{error::ShareError, queue::Queue};
use crate::{diagnostics::error_chain::ErrorChain, replica::AppendError};
use letters::Letters;
use target::Target;

/// The most letters in one batch.
const LETTERS_MAX: usize = 1000;

/// The pause after a failure.
const PAUSE: Duration = Duration::from_millis(500);

/// Why no letter was written.
#[derive(Debug, thiserror::Error)]
enum LetterError {
    #[error("the topic is internal, or is the source of the records")]
    Forbidden,
    #[error("the name does not begin with errors.deadletterqueue.topic.name.prefix")]
    Prefix,
    #[error("the topic does not exist")]
    Missing,
    #[error("the topic cannot be created: {0}")]
    NotCreated(String),
    #[error("the topic does not have errors.deadletterqueue.group.enable=true")]
    NotEnabled,
    #[error("the topic's partition has no leader that answers")]
    NoLeader,
    #[error("the topic's leader refused the letters: {0}")]
    Refused(ErrorCode),
    #[error(transparent)]
    Append(#[from] AppendError),
    #[error("the records cannot be read")]
    Unreadable,
    #[error("the records are on their way from the bucket")]
    Tiered,
}

/// Runs until the queue ends.
pub(super) async fn run(queue: &Queue) -> Result<Infallible, ShareError> {
    let (parts, group) = (&queue.parts, &*queue.key.group);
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
        let settings = parts.settings(group);
        if let Some(topic) = settings.dead_letter_topic.as_deref() {
            match Box::pin(write(queue, topic, &settings, due.clone())).await {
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

/// Writes one batch. Returns the number of its letters.
async fn write(
    queue: &Queue,
    topic: &str,
    settings: &QueueConfig,
    due: Vec<(i64, i16)>,
) -> Result<usize, LetterError> {
    let parts = &queue.parts;
    let target = Target::find(parts, topic, queue.key.id).await?;
    let letters = Letters {
        group: Arc::clone(&queue.key.group),
        source: Arc::clone(&queue.partition),
        due,
        deliveries_max: settings.delivery_count_limit,
        has_copies: settings.dead_letter_copies_record,
        is_compacted: target.is_compacted,
        now_ms: parts.now().wall_ms,
    };
    let bytes_max = target.batch_bytes_max;
    let built = parts.disk.run(move || letters.build(bytes_max)).await;
    let batch = built.map_err(|_| LetterError::Unreadable)??;
    let count = batch.record_count() as usize;
    target.append(parts, batch.build().to_bytes()).await?;
    parts.metrics.share_dead_letters.inc_by(count as u64);
    Ok(count)
}
