//! Repairs a log, whoever has found its corruption. One task for each log tries these remedies in
//! turn:
//!
//! 1. Corrupt batches are overwritten in place with those of any other replica.
//! 2. A hole that all replicas have is written off. So are corrupt batches of internal topics.
//! 3. If the leader has the records intact from the corruption on, this replica leaves the ISR,
//!    drops them, and replicates them again. A leader first hands over to a follower that has them.
//! 4. Otherwise the log keeps all records, and stays in the ISR or returns to it. The broker
//!    fetches the corrupt records from the bucket, and nothing is written off that it has.

use std::{
    collections::BTreeMap,
    ops::{ControlFlow, Range},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use odradek_metadata::topic_name::is_internal;
use odradek_protocol::PartitionEpoch;
use odradek_replication::{
    ReplicaState,
    state::{
        permits::WriteOffPermit,
        repair::{Remedy, Surveyed},
    },
};
use odradek_storage::{
    error::{LogError, ReadError},
    scrub::{CorruptRange, Finding},
};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use super::Scrub;
use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::partition::{Partition, examination::Unrepaired},
};

/// The most logs that are repaired at a time. Each holds one response.
const ATTEMPTS_MAX: usize = 8;

/// The pause between two attempts grows with the age of the corruption.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Failed attempts read at most this much from other replicas, on average.
const RETRY_BYTES_PER_SECOND: u64 = 8 << 20;

/// Corruption that lasts longer than an election needs a person.
const REPORT_AFTER: Duration = Duration::from_secs(3);

/// Why another replica has sent no copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NoCopy {
    /// Retention or a request has deleted its records below this offset.
    Deleted(i64),
    /// Its records are missing or corrupt up to this offset.
    Lost(i64),
    /// Its log ends earlier. A leader of an older version says the same of deleted records.
    OutOfRange,
    Damaged,
    /// It answers only as the leader: it runs an older version, or has evicted the records.
    NotLeader,
    NoAnswer,
}

/// The task of one log.
pub(super) struct Repair<'a> {
    pub(super) scrub: &'a Scrub<'a>,
    pub(super) partition: Arc<Partition>,
    /// In this attempt.
    pub(super) fetched_bytes: u64,
    began: Instant,
    /// The problem in the last log line.
    reported: String,
    /// Whether the log waits for its truncation.
    is_replaced: bool,
}

impl Scrub<'_> {
    pub(super) async fn repair_logs(&self) {
        let list = &self.replicas.services.to_repair;
        let turns = Semaphore::new(ATTEMPTS_MAX);
        let start = |partition| {
            let repair = Repair {
                scrub: self,
                partition,
                fetched_bytes: 0,
                began: Instant::now(),
                reported: String::new(),
                is_replaced: false,
            };
            repair.run(&turns)
        };
        let mut tasks = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased; // The simulation must be repeatable.
                () = list.has_work() => tasks.extend(list.take().into_iter().map(start)),
                Some(()) = tasks.next() => {}
            }
        }
    }
}

impl Repair<'_> {
    async fn run(mut self, turns: &Semaphore) {
        let disk = self.scrub.replicas.logs.dir.health();
        while !self.partition.is_deleted() && disk.offline().is_none() {
            let turn = turns.acquire().await;
            let seen = self.circumstances();
            self.attempt().await;
            self.verify_leader().await;
            drop(turn);
            if self.finish() {
                return;
            }
            let cost = std::mem::take(&mut self.fetched_bytes) / RETRY_BYTES_PER_SECOND;
            let pause = (self.began.elapsed() / 8).min(PAUSE_MAX) + Duration::from_secs(cost);
            let due = Instant::now() + pause;
            sleep(PAUSE_MIN).await;
            while Instant::now() < due && seen == self.circumstances() {
                sleep(PAUSE_MIN).await;
            }
        }
    }

    /// A change of these is worth another attempt at once.
    fn circumstances(&self) -> (Option<PartitionEpoch>, Option<i64>, i64) {
        (
            self.metadata(|it| it.partition_epoch),
            self.corrupt_from(),
            self.partition.local_start().0,
        )
    }

    /// Where the replica has resigned because of corruption.
    fn corrupt_from(&self) -> Option<i64> {
        self.partition.state(|it| it.health().corrupt_from())
    }

    /// Ends the task if no work is left.
    fn finish(&self) -> bool {
        let mut unrepaired = self.partition.unrepaired.lock();
        let is_done = unrepaired.offsets.is_empty()
            && self.corrupt_from().is_none()
            && self
                .partition
                .state(ReplicaState::leader_to_verify)
                .is_none();
        if is_done {
            *unrepaired = Unrepaired::default();
            self.partition.update(ReplicaState::repair_ended);
            self.scrub
                .replicas
                .services
                .metrics
                .scrub_repairs
                .inc_by(self.is_replaced.into());
        }
        is_done
    }

    async fn attempt(&mut self) {
        let partition = Arc::clone(&self.partition);
        let marked = self.corrupt_from();
        let missing = self.settle_start().await;
        let mut offsets = partition.unrepaired.lock().offsets.clone();
        offsets.extend(marked);
        // By the first offset that another replica must have.
        let mut problems = BTreeMap::new();
        for offset in offsets {
            let Ok(left) = self.mend(offset).await else {
                return;
            };
            let start = partition.local_start().0;
            let is_marked = marked == Some(offset);
            let left = match (&missing, left) {
                (Some(missing), _) if offset <= start => Some((
                    missing.start,
                    format!("the first segment files, below offset {start}, are missing"),
                )),
                (_, Some(it)) if is_marked => {
                    Some((it.offset().min(offset).max(start), it.to_string()))
                }
                // Nobody needs these records any more.
                (_, Some(Finding::Unreadable(first))) if first < start => None,
                (_, it) => it.map(|it| (it.offset().max(start), it.to_string())),
            };
            if is_marked && left.is_none() {
                self.keep_records(offset);
            }
            let noted = &mut partition.unrepaired.lock().offsets;
            noted.remove(&offset);
            noted.extend(left.as_ref().map(|it| it.0.max(start)));
            problems.extend(left);
        }
        // Later corruption may have a remedy although earlier corruption has none.
        for (first, problem) in &problems {
            let is_moot = self
                .corrupt_from()
                .is_some_and(|it| it.max(partition.local_start().0) < *first);
            if is_moot || self.survey(*first, problem).await != Remedy::Keep {
                return;
            }
        }
        let is_in_bucket = |first: &i64| partition.update(|it| it.ask_bucket(*first));
        if !problems.keys().any(is_in_bucket)
            && let Some((_, problem)) = problems.pop_first()
        {
            self.report(problem, missing.is_some());
        }
    }

    /// Reads the leader's records, before a log that has missed a purge is copied again.
    async fn verify_leader(&mut self) {
        let Some(following) = self.partition.state(ReplicaState::leader_to_verify) else {
            return;
        };
        let start = self.partition.local_start().0;
        if self.verify(following.leader, start).await.is_ok() {
            self.fetched_bytes = 0;
            self.partition
                .update(|it| it.leader_verified(following.epoch));
        }
    }

    fn report(&mut self, problem: String, may_be_deleted: bool) {
        const REMEDY: &str = "no reachable replica can repair that: start or remove the other \
                              replicas' brokers, or give the records up with DeleteRecords, \
                              which needs `delete` in cleanup.policy";
        let is_news = self.reported != problem && self.corrupt_from().is_none();
        if !is_news || self.began.elapsed() < REPORT_AFTER || self.partition.is_deleted() {
            return;
        }
        let partition = self.partition.identity();
        if may_be_deleted {
            tracing::warn!(%partition, "scrub: {problem}: {REMEDY}");
        } else {
            tracing::error!(%partition, "scrub: {problem}: {REMEDY}");
        }
        self.reported = problem;
    }

    fn keep_records(&mut self, offset: i64) {
        self.is_replaced &= self.corrupt_from().is_none();
        self.partition.update(|it| it.keep_records(offset));
    }

    /// Repairs a segment in place from `offset` on. Returns the corruption that remains.
    async fn mend(&mut self, mut offset: i64) -> Result<Option<Finding>, ()> {
        let mut tried = None;
        loop {
            let diagnose = move |partition: &Partition| match partition.view().diagnose(offset) {
                Err(ReadError::Io(it)) if it.is_bad_block() => {
                    Ok(Some(Finding::Unreadable(offset)))
                }
                found => Ok(found?),
            };
            let finding = match self.on_disk(diagnose).await.ok_or(())? {
                Some(finding) if tried < Some(finding.offset()) => finding,
                left => return Ok(left),
            };
            let problem = finding.to_string();
            offset = finding.offset();
            tried = Some(offset);
            match finding {
                Finding::Corrupt(range) => self.patch(range, &problem).await,
                Finding::Hole(hole) => self.write_off(hole).await,
                Finding::Unreadable(_) => self.on_disk(|it| it.scrub().leave_lost_file()).await,
            };
        }
    }

    async fn patch(&mut self, mut range: CorruptRange, problem: &str) -> Option<()> {
        for from in self.peers() {
            let mut fits = true;
            while fits && let Ok(copies) = self.fetch(from, range.offsets().start).await {
                let patch = move |it: &Partition| {
                    Ok((it.scrub().patch(&mut range, &copies.batches)?, range))
                };
                (fits, range) = self.on_disk(patch).await?;
                if range.is_repaired() {
                    let partition = self.partition.identity();
                    tracing::warn!(
                        %partition,
                        %from,
                        "scrub: {problem}: repaired from another replica"
                    );
                    self.scrub.replicas.services.metrics.scrub_repairs.inc();
                    return Some(());
                }
            }
        }
        // Nobody can delete records of an internal topic, and its coordinator waits for them.
        let offsets = range.offsets();
        if is_internal(self.partition.topic()) && !self.peers().is_empty() {
            let permit = self
                .permit_write_off(offsets.clone())
                .await
                .filter(|it| *it.offsets() == offsets)?;
            self.on_disk(move |it| it.scrub().write_off_batches(&permit))
                .await?;
        }
        None
    }

    /// For the first part of `offsets` that all other replicas lack too.
    async fn permit_write_off(&mut self, offsets: Range<i64>) -> Option<WriteOffPermit> {
        let mut next_held = Vec::new();
        for peer in self.peers() {
            next_held.push(self.next_held(peer, offsets.start).await);
        }
        self.partition
            .state(|it| it.permit_hole_write_off(offsets, &next_held))
    }

    async fn write_off(&mut self, mut hole: Range<i64>) -> Option<()> {
        // A follower that ends in the hole must pass the rest, before it can take over.
        let ends = self
            .peers()
            .into_iter()
            .filter_map(|it| self.log_end_of(it));
        hole.start = ends.filter(|it| *it < hole.end).fold(hole.start, i64::max);
        let permit = self.permit_write_off(hole).await?;
        let problem = Finding::Hole(permit.offsets().clone());
        if self
            .on_disk(move |it| it.scrub().write_off_hole(&permit))
            .await?
        {
            tracing::error!(
                partition = %self.partition.identity(),
                "scrub: {problem}: no replica has them, so consumers skip them from now on. \
                 Restore the topic from a backup, and look for hanging transactions"
            );
        }
        Some(())
    }

    /// Reads the other members of the ISR, until the replica has chosen a remedy for the corruption
    /// at `first`.
    async fn survey(&mut self, first: i64, problem: &str) -> Remedy {
        let partition = Arc::clone(&self.partition);
        let view = partition.view();
        let mut survey = partition.state(|it| it.begin_survey(first));
        let mut peers = self.peers();
        peers.retain(|id| self.metadata(|it| it.isr.contains(id)) == Some(true));
        for broker in peers {
            let copy = match self.verify(broker, first).await {
                Ok(end) => Surveyed::Intact(end),
                Err(NoCopy::Damaged | NoCopy::Lost(_)) => Surveyed::Damaged,
                Err(NoCopy::NotLeader) => Surveyed::NotLeader,
                Err(_) => Surveyed::Unknown,
            };
            let step = partition.update(|it| it.surveyed(&mut survey, (broker, copy), view));
            let ControlFlow::Break(remedy) = step else {
                continue;
            };
            if remedy == Remedy::Replace {
                self.fetched_bytes = 0;
                if !std::mem::replace(&mut self.is_replaced, true) {
                    let partition = partition.identity();
                    tracing::warn!(
                        %partition,
                        %broker,
                        "scrub: {problem}: another replica is intact"
                    );
                }
            }
            return remedy;
        }
        let marked = self.corrupt_from();
        let remedy = partition.update(|it| it.end_survey(&survey, view));
        self.is_replaced &= marked.is_none() || self.corrupt_from().is_some();
        remedy
    }

    /// Runs `job` on the disk pool; `None` after an error.
    async fn on_disk<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Option<T> {
        let target = Arc::clone(&self.partition);
        let pool = &self.scrub.replicas.services.pool;
        let done = pool.upkeep(move || job(&target)).await.ok()?;
        if let Err(error) = &done
            && !self.partition.is_deleted()
        {
            let partition = self.partition.identity();
            let error = ErrorChain(error);
            tracing::warn!(%partition, %error, "cannot repair the log");
        }
        done.ok()
    }
}
