//! Sends dead letters (KIP-1191) back to their source topic, at least once.
//!
//! - `scan`: selects the dead letters; `letter`: reads one
//! - `sender`: produces them, and commits the progress for a consumer group
//! - `requests`, `report`: the calls to brokers, and the result
//!
//! **Invariant:** records go only to the topic that the caller names. Headers select dead letters,
//! and never choose a topic. Nothing is deleted, and no topic is created.

mod letter;
mod report;
mod requests;
mod scan;
mod sender;

use std::collections::HashSet;

pub use self::report::{Extent, RedriveError, Report, SkipReason, Skipped};
use self::{
    scan::{Cursor, Scan},
    sender::Sender,
};
use crate::{Admin, admin::offsets::OffsetSpec};

/// A redrive of the dead letters of one source topic.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Redrive {
    /// The dead-letter topic. The caller needs Read on it.
    pub topic: String,
    /// The caller needs Write on it.
    pub source_topic: String,
    /// The consumer group that keeps the progress of this pair of topics. The caller needs Read.
    pub group: String,
    /// Applies to dead letters of a deleted topic that had the name of the source topic.
    pub recreated: Recreated,
    /// The most dead letters that one run sends or skips.
    pub letters_max: usize,
    /// The limit for a decompressed batch of dead letters.
    pub batch_bytes_max: u64,
}

/// The treatment of dead letters whose source topic has another id now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Recreated {
    /// The preview fails.
    Refuse,
    /// They go to the new topic.
    Send,
    /// They are skipped and listed.
    Skip,
}

impl Redrive {
    /// A redrive without limits, whose group is `SOURCE.redrive`.
    pub fn new(topic: &str, source_topic: &str) -> Self {
        Self {
            topic: topic.to_owned(),
            source_topic: source_topic.to_owned(),
            group: format!("{source_topic}.redrive"),
            recreated: Recreated::Refuse,
            letters_max: usize::MAX,
            batch_bytes_max: u64::MAX,
        }
    }

    /// Examines the dead letters after the group's offsets, until `must_stop`. Changes nothing.
    pub async fn preview(
        &self,
        admin: &Admin,
        must_stop: impl Fn() -> bool + Sync,
    ) -> Result<Report, RedriveError> {
        let mut report = Report::default();
        Box::pin(self.run(admin, None, &must_stop, &mut report)).await?;
        Ok(report)
    }

    /// Sends the dead letters of a preview that no run has sent yet. The report is valid after an
    /// error too.
    ///
    /// After `must_stop`, the next run repeats nothing. After a cancellation it may repeat a batch.
    pub async fn execute(
        &self,
        admin: &Admin,
        previewed: &Extent,
        must_stop: impl Fn() -> bool + Sync,
    ) -> (Report, Result<(), RedriveError>) {
        let mut report = Report::default();
        let result = Box::pin(self.run(admin, Some(previewed), &must_stop, &mut report)).await;
        (report, result)
    }

    async fn run(
        &self,
        admin: &Admin,
        previewed: Option<&Extent>,
        must_stop: &(dyn Fn() -> bool + Sync),
        report: &mut Report,
    ) -> Result<(), RedriveError> {
        let dead_letters = &requests::topic(admin, &self.topic).await?;
        let source = &requests::topic(admin, &self.source_topic).await?;
        if source.internal || source.name == dead_letters.name {
            return Err(RedriveError::InvalidSource);
        }
        report.extent.topic_ids = [dead_letters.id, source.id];
        if previewed.is_some_and(|it| it.topic_ids != report.extent.topic_ids) {
            return Err(RedriveError::Outdated);
        }
        let committed = admin.group_offsets(&self.group).await;
        let committed = committed.map_err(|it| RedriveError::Progress(self.group.clone(), it))?;
        let is_foreign =
            |metadata| sender::source_in(metadata).is_some_and(|it| it != &*source.name);
        if committed
            .iter()
            .any(|(at, it)| at.topic == dead_letters.name && is_foreign(&it.metadata))
        {
            return Err(RedriveError::GroupInUse(self.group.clone()));
        }
        let starts = requests::offsets(admin, dead_letters, OffsetSpec::Earliest).await?;
        let ends = requests::offsets(admin, dead_letters, OffsetSpec::Latest).await?;
        let options = self;
        let seen = HashSet::new();
        let mut scan = Scan {
            admin,
            options,
            dead_letters,
            source,
            must_stop,
            report,
            seen,
        };
        for ((partition, start), mut end) in (0..).zip(starts).zip(ends) {
            let from = requests::partition_of(dead_letters, partition);
            let start = committed
                .get(&from)
                .map_or(start, |it| it.offset.max(start));
            if end < start {
                return Err(RedriveError::BeyondEnd(self.group.clone(), from));
            }
            if let Some(extent) = previewed {
                end = end.min(extent.ends.get(&partition).copied().unwrap_or(0));
            }
            if end <= start || scan.report.has_more {
                continue;
            }
            let mut at = Cursor {
                partition,
                unread: start..end,
                sender: None,
            };
            if previewed.is_some() {
                let sender = Sender::claim(admin, &self.group, from, source, start).await?;
                at.unread.start = sender.committed.offset;
                at.sender = Some(sender);
            }
            scan.read(&mut at).await?;
            scan.report.extent.ends.insert(partition, at.unread.start);
        }
        Ok(())
    }
}
