//! A mirror's fetch loop for one broker of the source cluster, like Kafka's replica fetcher thread.
//! It fetches the partitions that this source broker leads in one fetch session, and appends their
//! batches unchanged. An ambiguous response goes to [`follow_up`] for more requests.
//!
//! **Invariant:** a partition that must wait leaves the session, so it delays no other.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt as _, future::join_all, stream};
use odradek_protocol::messages::fetch::{FetchRequest, PartitionData};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

use super::{
    attempt::{Attempt, AttemptStep, Write},
    context::Context,
    follow_up::{self, PendingFollowUp},
    overlap::{self, Comparison},
    problem::Problem,
    reader::{BY_NAME_VERSION, Reader, version_max},
    routing::Leaders,
    rules::FollowUp,
    session::FetchSession,
    throttle::Window,
};
use crate::mirror::source::FetchLink;

/// The fetch's `max_wait_ms`. A new partition joins the session after at most this time.
const WAIT_MAX: Duration = Duration::from_millis(250);

/// The minimum interval between fetches while responses are small. No producer waits for a mirror,
/// and the CPU cost of a fetch in both clusters hardly depends on its size.
const LINGER: Duration = Duration::from_millis(25);

/// After a larger response, the next fetch follows at once.
const LINGER_BYTES: usize = 512 << 10;

/// The first version of Fetch that reports a divergence.
const DIVERGENCE_VERSION: i16 = 12;

/// The writes of a response are divided among at most this many disk jobs.
const DISK_JOBS_MAX: usize = 4;

/// The most batches that are fetched for a comparison at the same time.
const COMPARISONS_MAX: usize = 32;

struct Fetcher<'a> {
    context: &'a Arc<Context>,
    broker: i32,
    link: Option<FetchLink>,
    session: FetchSession,
    window: Window,
    follow_ups: mpsc::Sender<PendingFollowUp>,
}

/// Copies the partitions that `broker` leads at the source. Runs until it is dropped.
pub(super) async fn run(context: Arc<Context>, broker: i32) {
    let (follow_ups, queue) = mpsc::channel(follow_up::QUEUED_MAX);
    let fetcher = Fetcher {
        context: &context,
        broker,
        link: None,
        session: FetchSession::default(),
        window: Window::default(),
        follow_ups,
    };
    tokio::join!(fetcher.run(), follow_up::run(&context, broker, queue));
}

impl Fetcher<'_> {
    async fn run(mut self) {
        loop {
            let max_bytes = self
                .context
                .wait_for_throttle()
                .await
                .min(self.window.bytes());
            let began = Instant::now();
            let (attempts, wait) = self.attempts(began);
            if attempts.is_empty() {
                sleep(wait).await;
                continue;
            }
            match self.copy(&attempts, max_bytes, wait).await {
                Ok(bytes) if LINGER_BYTES.min(max_bytes as usize / 2) < bytes => {}
                Ok(_) => sleep_until(began + LINGER).await,
                Err(problem) => {
                    self.session.restart();
                    self.window = Window::default();
                    for attempt in &attempts {
                        attempt.copy.state.lock().is_compared = false;
                        self.context.record_error(&attempt.copy, problem.clone());
                    }
                    // The partitions then try again together, with one connection.
                    sleep(LINGER).await;
                }
            }
        }
    }

    /// The partitions that can be fetched now, and the time until there may be more.
    fn attempts(&self, now: Instant) -> (Vec<Attempt>, Duration) {
        let mut attempts = Vec::new();
        let mut wait = WAIT_MAX;
        for copy in self.context.copies.read().values() {
            let leader = *copy.leader.lock();
            if let Some((_, epoch)) = leader.filter(|(broker, _)| *broker == self.broker) {
                match Attempt::begin(self.context, copy, epoch, now) {
                    Ok(attempt) if self.may_continue(&attempt) => attempts.push(attempt),
                    Ok(_) => wait = wait.min(LINGER),
                    Err(pause) => wait = wait.min(pause),
                }
            }
        }
        (attempts, wait)
    }

    /// Whether our last batch was compared with the source's since the last interruption. If not,
    /// this queues the comparison.
    fn may_continue(&self, attempt: &Attempt) -> bool {
        let mut state = attempt.copy.state.lock();
        state.is_compared |= attempt.position.end <= attempt.position.start;
        if !state.is_compared
            && let Some(pending) = PendingFollowUp::new(attempt, FollowUp::CompareLastBatch)
        {
            _ = self.follow_ups.try_send(pending);
        }
        state.is_compared
    }

    /// Fetches once and applies the response. Returns the bytes of its records.
    async fn copy(
        &mut self,
        attempts: &[Attempt],
        max_bytes: i32,
        wait: Duration,
    ) -> Result<usize, Problem> {
        let link = self
            .context
            .reconnect(self.broker, self.link.take())
            .await?;
        let connection = &self.link.insert(link).connection;
        let served = connection
            .version_of::<FetchRequest>()
            .map_err(Problem::of_source)?;
        let version = attempts
            .iter()
            .map(|it| version_max(&it.copy.name))
            .fold(served, i16::min);
        let request = FetchRequest {
            max_wait_ms: wait.as_millis() as i32,
            min_bytes: 1,
            max_bytes,
            is_mirror: true,
            ..self
                .session
                .request(attempts.iter().map(|it| (&it.copy.name, it.request())))
        };
        let asked_at = Instant::now();
        let response = connection.call_up_to(version, &request).await;
        let results = self.session.answered(response.map_err(Problem::of_source)?);
        let results = results.map_err(Problem::Refused)?;
        let bytes = results.iter().map(|(_, data)| data.records.len()).sum();
        self.context.throttle.lock().spend(bytes, asked_at);
        self.window.adapt(bytes, asked_at.elapsed());
        let mut writes = Vec::new();
        let is_full = max_bytes as usize / 2 < bytes;
        let mut to_compare = Vec::new();
        for (index, data) in results {
            let attempt = &attempts[index];
            let write = self.decide(attempt, &data, version, is_full);
            let mut state = attempt.copy.state.lock();
            let must_compare = attempt.copy.name.topic_id.is_nil()
                && state.needs_comparison(write.is_some(), Instant::now())
                && attempt.position.start < attempt.position.end;
            match write {
                Some(write) if must_compare => to_compare.push((attempt.clone(), write)),
                Some(write) => writes.push((attempt.clone(), write)),
                None => state.is_compared &= !must_compare,
            }
        }
        writes.extend(self.filter_by_last_batch(to_compare).await?);
        if version <= BY_NAME_VERSION && !writes.is_empty() {
            self.check_topic_ids(&mut writes).await?;
        }
        self.write(writes).await?;
        Ok(bytes)
    }

    fn decide(
        &self,
        attempt: &Attempt,
        data: &PartitionData,
        version: i16,
        is_full: bool,
    ) -> Option<Write> {
        let Attempt {
            copy, requested, ..
        } = attempt;
        let may_have_diverged = version < DIVERGENCE_VERSION
            && 0 <= requested.last_epoch
            && copy.state.lock().validated_in != Some(requested.source_epoch);
        let step = if may_have_diverged {
            Ok(AttemptStep::FollowUp(FollowUp::ValidateEpoch))
        } else {
            attempt.answered(self.context, data, is_full)
        };
        match step {
            Ok(AttemptStep::Write(write)) => return Some(write),
            Ok(AttemptStep::FollowUp(kind)) => {
                _ = self
                    .follow_ups
                    .try_send(PendingFollowUp::new(attempt, kind)?);
            }
            Ok(AttemptStep::Idle) => {}
            Err(error) => self.context.record_error(copy, error),
        }
        None
    }

    /// Drops the writes of partitions whose last batch differs from the source's, or cannot be
    /// fetched. Without topic ids, nothing else reveals a re-created topic.
    async fn filter_by_last_batch(
        &self,
        writes: Vec<(Attempt, Write)>,
    ) -> Result<Vec<(Attempt, Write)>, Problem> {
        if writes.is_empty() {
            return Ok(writes);
        }
        let connection = &self
            .context
            .source
            .broker(self.broker)
            .await
            .map_err(Problem::of_source)?;
        let context = &**self.context;
        let each = writes.into_iter().map(|(attempt, write)| async move {
            let name = &attempt.copy.name;
            let epoch = attempt.requested.source_epoch;
            let reader = Reader {
                context,
                connection,
                name,
                epoch,
            };
            let found = overlap::compare(&attempt, &reader, attempt.position.end - 1).await;
            let may_continue = matches!(found, Ok(Comparison::Equal | Comparison::Unknown));
            attempt.copy.state.lock().is_compared &= may_continue;
            may_continue.then_some((attempt, write))
        });
        let all: Vec<_> = stream::iter(each.collect::<Vec<_>>())
            .buffered(COMPARISONS_MAX)
            .collect()
            .await;
        Ok(all.into_iter().flatten().collect())
    }

    /// A fetch by name silently continues in a re-created topic, so the ids are read after it.
    async fn check_topic_ids(&self, writes: &mut Vec<(Attempt, Write)>) -> Result<(), Problem> {
        // On the connection for fetches, the response could wait for the memory of `writes`.
        let connection = self.context.source.broker(self.broker).await;
        let names: Vec<_> = writes.iter().map(|(it, _)| &it.copy.name).collect();
        let leaders = Leaders::ask(&connection.map_err(Problem::of_source)?, &names).await?;
        writes.retain(|(Attempt { copy, .. }, _)| {
            let leader = leaders.of(&copy.name);
            leader
                .map_err(|error| self.context.record_error(copy, error))
                .is_ok()
        });
        Ok(())
    }

    async fn write(&self, mut writes: Vec<(Attempt, Write)>) -> Result<(), Problem> {
        let size = writes.len().div_ceil(DISK_JOBS_MAX);
        let mut jobs = Vec::new();
        while !writes.is_empty() {
            let part = writes.split_off(writes.len().saturating_sub(size));
            let context = Arc::clone(self.context);
            jobs.push(self.context.local.disk.run(move || {
                for (attempt, write) in part {
                    attempt.write(&context, write);
                }
            }));
        }
        let done: Result<(), _> = join_all(jobs).await.into_iter().collect();
        done.map_err(|lost| Problem::Local(lost.to_string()))
    }
}
