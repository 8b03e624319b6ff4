//! One pass over the dead-letter topic. A preview and an execution select the same dead letters;
//! only the execution has a sender.

use std::{
    collections::HashSet,
    fmt::Display,
    hash::{BuildHasher, Hash, Hasher},
    ops::Range,
};

use odradek_protocol::records::{BatchError, BatchRecords, Batches, Record, RecordBatch};

use super::{
    Recreated, Redrive, RedriveError, Report, SkipReason, Skipped,
    letter::Letter,
    requests,
    sender::{Selected, Sender},
};
use crate::{Admin, Error, cluster::image::Topic};

/// The most dead letters between two commits, and so the most that a killed run repeats.
const LETTERS_MAX: usize = 500;

/// Headers can name any number of topics.
const OTHER_TOPICS_MAX: usize = 100;

pub(super) struct Scan<'a> {
    pub(super) admin: &'a Admin,
    pub(super) options: &'a Redrive,
    pub(super) dead_letters: &'a Topic,
    pub(super) source: &'a Topic,
    pub(super) must_stop: &'a (dyn Fn() -> bool + Sync),
    pub(super) report: &'a mut Report,
    /// The source partition, offset and content hash of each selected dead letter. The offset alone
    /// is ambiguous after a truncation, and in a re-created topic.
    pub(super) seen: HashSet<(i32, i64, u64)>,
}

/// The unread part of a partition of the dead-letter topic.
pub(super) struct Cursor<'a> {
    pub(super) partition: i32,
    pub(super) unread: Range<i64>,
    pub(super) sender: Option<Sender<'a>>,
}

impl Scan<'_> {
    pub(super) async fn read(&mut self, at: &mut Cursor<'_>) -> Result<(), RedriveError> {
        while self.continues(at) {
            let start = at.unread.start;
            let bytes = requests::fetch(self.admin, self.dead_letters, at.partition, start).await?;
            for batch in Batches::new(bytes) {
                match batch {
                    _ if !self.continues(at) => break,
                    Ok(batch) => self.read_batch(&batch, at).await?,
                    Err(BatchError::Incomplete { .. }) if start < at.unread.start => break,
                    Err(error) => return Err(self.unreadable(at, error)),
                }
                tokio::task::yield_now().await;
            }
            if let Some(sender) = &mut at.sender {
                sender.commit(at.unread.start).await?;
            }
        }
        Ok(())
    }

    fn continues(&mut self, at: &Cursor<'_>) -> bool {
        if at.unread.is_empty() {
            return false;
        }
        let count = self.seen.len() + self.report.skipped.len();
        self.report.has_more |= self.options.letters_max <= count || (self.must_stop)();
        !self.report.has_more
    }

    async fn read_batch(
        &mut self,
        batch: &RecordBatch,
        at: &mut Cursor<'_>,
    ) -> Result<(), RedriveError> {
        batch.verify_crc().map_err(|it| self.unreadable(at, it))?;
        let records = BatchRecords::read_within(batch, self.options.batch_bytes_max);
        let records = records.map_err(|it| self.unreadable(at, it))?;
        let header = batch.header();
        let mut selected = Vec::new();
        for record in records.iter().filter(|_| !header.attributes.is_control()) {
            let record = record.map_err(|it| self.unreadable(at, it))?;
            if record.offset < at.unread.start {
                continue;
            }
            at.unread.start = record.offset.min(at.unread.end);
            if !self.continues(at) {
                return self.send(&selected, at).await;
            }
            // Brokers write no transactional dead letters, and such a record may be aborted.
            let letter = Letter::read(&record).filter(|_| !header.attributes.is_transactional());
            selected.extend(self.select(at.partition, &record, letter)?);
            if LETTERS_MAX <= selected.len() {
                self.send(&std::mem::take(&mut selected), at).await?;
            }
        }
        at.unread.start = header.next_offset().clamp(at.unread.start, at.unread.end);
        self.send(&selected, at).await
    }

    async fn send(
        &mut self,
        letters: &[Selected<'_>],
        at: &mut Cursor<'_>,
    ) -> Result<(), RedriveError> {
        match &mut at.sender {
            Some(sender) => sender.send(letters, &mut self.report.sent).await?,
            None => self.report.sent += letters.len(),
        }
        Ok(())
    }

    /// Returns the dead letter if it goes back. Otherwise notes it in the report.
    fn select<'r>(
        &mut self,
        partition: i32,
        record: &Record<'r>,
        letter: Option<Letter<'r>>,
    ) -> Result<Option<Selected<'r>>, RedriveError> {
        let offset = record.offset;
        let source = letter.as_ref().map(|it| (it.partition, it.offset));
        let mut skip = |reason| {
            self.report.skipped.push(Skipped {
                partition,
                offset,
                source,
                reason,
            });
            Ok(None)
        };
        let Some(letter) = letter else {
            return skip(SkipReason::NotALetter);
        };
        if letter.topic != &*self.source.name {
            let others = &mut self.report.other_topics;
            if others.len() < OTHER_TOPICS_MAX || others.contains_key(letter.topic) {
                *others.entry(letter.topic.to_owned()).or_default() += 1;
            }
            return Ok(None);
        }
        let Some(payload) = letter.copy else {
            return skip(SkipReason::NoCopy);
        };
        if letter.topic_id.is_some_and(|it| it != self.source.id) {
            match self.options.recreated {
                Recreated::Refuse => return Err(RedriveError::Recreated(letter.topic.to_owned())),
                Recreated::Skip => return skip(SkipReason::Recreated),
                Recreated::Send => {}
            }
        }
        let mut content = self.seen.hasher().build_hasher();
        (letter.topic_id, payload.key, payload.value).hash(&mut content);
        payload.headers().for_each(|it| it.hash(&mut content));
        if !self
            .seen
            .insert((letter.partition, letter.offset, content.finish()))
        {
            return skip(SkipReason::Duplicate);
        }
        let partition = letter.partition % self.source.partitions.len().max(1) as i32;
        Ok(Some(Selected {
            offset,
            partition,
            payload,
        }))
    }

    fn unreadable(&self, at: &Cursor<'_>, reason: impl Display) -> RedriveError {
        RedriveError::Client(Error::Unreadable {
            topic: self.dead_letters.name.clone(),
            partition: at.partition,
            offset: at.unread.start,
            reason: reason.to_string(),
        })
    }
}
