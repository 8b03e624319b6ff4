//! Sends the dead letters of one partition to the source topic, and commits the progress.
//!
//! **Invariant:** an offset is committed only after the source topic has all selected dead letters
//! below it. Each commit carries the id of its run, so an older run notices a newer one and stops.

use odradek_protocol::{
    ErrorCode,
    dead_letter::{self, REDRIVE_PREFIX},
    records::{BatchBuilder, recompress::recompress},
};

use super::{RedriveError, letter::Payload, requests};
use crate::{
    Admin, Error, TopicPartition, admin::group_offsets::CommittedOffset, clock,
    cluster::image::Topic,
};

/// A larger batch is compressed at the first attempt, because it could exceed the request limit.
const PLAIN_BYTES_MAX: usize = 1 << 20;

/// A dead letter that goes back.
pub(super) struct Selected<'a> {
    /// In the dead-letter topic.
    pub(super) offset: i64,
    /// In the source topic.
    pub(super) partition: i32,
    pub(super) payload: Payload<'a>,
}

pub(super) struct Sender<'a> {
    admin: &'a Admin,
    group: &'a str,
    from: TopicPartition,
    to: &'a Topic,
    /// The last commit of this run.
    pub(super) committed: CommittedOffset,
}

impl<'a> Sender<'a> {
    /// Commits before anything is sent, which also proves the permission to do so.
    pub(super) async fn claim(
        admin: &'a Admin,
        group: &'a str,
        from: TopicPartition,
        to: &'a Topic,
        start: i64,
    ) -> Result<Self, RedriveError> {
        let committed = CommittedOffset {
            offset: start,
            leader_epoch: None,
            metadata: format!("{REDRIVE_PREFIX}{} {:016x}", to.name, fastrand::u64(..)),
        };
        let mut sender = Self {
            admin,
            group,
            from,
            to,
            committed,
        };
        let offset = sender
            .stored()
            .await?
            .map_or(start, |it| it.offset.max(start));
        sender.store(offset).await?;
        Ok(sender)
    }

    /// Sends the dead letters in order, and counts them in `sent`.
    pub(super) async fn send(
        &mut self,
        letters: &[Selected<'_>],
        sent: &mut usize,
    ) -> Result<(), RedriveError> {
        let mut batches: Vec<_> = letters
            .chunk_by(|a, b| a.partition == b.partition)
            .rev()
            .collect();
        while let Some(batch) = batches.pop() {
            let (first, last) = (&batch[0], &batch[batch.len() - 1]);
            self.check_claim().await?;
            match self.produce(first.partition, batch).await {
                Ok(()) => {
                    *sent += batch.len();
                    self.commit(last.offset + 1).await?;
                }
                Err(error) if 1 < batch.len() && is_about_records(&error) => {
                    let (head, tail) = batch.split_at(batch.len() / 2);
                    batches.extend([tail, head]);
                }
                Err(error) => {
                    return Err(RedriveError::NotSent(
                        self.from.clone(),
                        first.offset,
                        error,
                    ));
                }
            }
        }
        Ok(())
    }

    /// The caller may lack the right to read the topic's size limit, so this tries it out.
    async fn produce(&self, partition: i32, letters: &[Selected<'_>]) -> Result<(), Error> {
        let mut batch = BatchBuilder::new();
        let now_ms = clock::now_ms();
        for letter in letters {
            letter.payload.add_to(&mut batch, now_ms);
        }
        let is_large = PLAIN_BYTES_MAX < batch.total_len();
        let plain = batch.build();
        let mut compressed = dead_letter::CODECS
            .into_iter()
            .filter_map(|it| recompress(&plain, it, u32::MAX).ok());
        let mut attempt = if is_large { compressed.next() } else { None };
        loop {
            let bytes = attempt.as_ref().unwrap_or(&plain).to_bytes();
            match requests::produce(self.admin, self.to, partition, bytes).await {
                Err(error) if letters.len() == 1 && is_about_records(&error) => {
                    attempt = Some(compressed.next().ok_or(error)?);
                }
                result => return result,
            }
        }
    }

    pub(super) async fn commit(&mut self, offset: i64) -> Result<(), RedriveError> {
        if self.committed.offset < offset {
            self.check_claim().await?;
            self.store(offset).await?;
        }
        Ok(())
    }

    async fn check_claim(&self) -> Result<(), RedriveError> {
        match self.stored().await? {
            Some(stored) if stored == self.committed => Ok(()),
            _ => Err(RedriveError::Overtaken(self.group.to_owned())),
        }
    }

    async fn stored(&self) -> Result<Option<CommittedOffset>, RedriveError> {
        let offsets = Box::pin(self.admin.group_offsets(self.group)).await;
        Ok(offsets.map_err(|it| self.failed(it))?.remove(&self.from))
    }

    async fn store(&mut self, offset: i64) -> Result<(), RedriveError> {
        self.committed.offset = offset;
        let offsets = [(self.from.clone(), self.committed.clone())].into();
        let stored = Box::pin(self.admin.alter_group_offsets(self.group, &offsets)).await;
        stored
            .and_then(|it| requests::only(self.group, it))
            .map_err(|it| self.failed(it))
    }

    fn failed(&self, error: Error) -> RedriveError {
        RedriveError::Progress(self.group.to_owned(), error)
    }
}

/// The source topic in the metadata of a commit, if a redrive made it.
pub(super) fn source_in(metadata: &str) -> Option<&str> {
    metadata.strip_prefix(REDRIVE_PREFIX)?.split(' ').next()
}

/// Whether a smaller batch may succeed.
fn is_about_records(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidRecord)
    )
}
