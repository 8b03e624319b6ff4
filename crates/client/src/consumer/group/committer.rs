//! Sends commits one after the other, so that an older one never overwrites a newer one.
//!
//! **Invariants:**
//! - One commit is in flight at a time, and commits are sent in the order of the calls.
//! - A commit is not sent in a later generation if partitions were given up since its call. It
//!   would overwrite the offsets of their next owner.
//! - A position is not committed into a topic that was re-created since it was read. Commits name
//!   topics without their ids, and a consumer with a backlog fetches nothing, so this task asks.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use odradek_protocol::ErrorCode;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout},
};

use super::{events::NO_GENERATION, link::Link, offsets};
use crate::{
    TopicPartition,
    admin::group_offsets::CommittedOffset,
    cluster::{coordinator_link::CoordinatorLink, image::Wanted},
    consumer::{assignment::TopicIds, shared::Shared},
    error::Error,
};

/// The most commits that may wait in the queue. A further background commit fails.
const WAITING_MAX: usize = 32;

/// A commit asks for the ids of its topics at most this often, and waits as long for the answer.
const TOPIC_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A position for each partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The sending side of the commit queue. Clones share the queue, and so the order.
#[derive(Debug, Clone)]
pub(crate) struct Commits {
    queue: mpsc::Sender<Job>,
    link: Arc<Link>,
    shared: Arc<Shared>,
    /// How often the consumer has given up partitions.
    revocations: Arc<AtomicU64>,
}

#[derive(Debug)]
struct Job {
    offsets: Offsets,
    topic_ids: TopicIds,
    /// The generation and the revocations at the call.
    called_in: (i32, u64),
    outcome: oneshot::Sender<Result<(), Error>>,
}

/// A commit in progress. It continues even if nobody waits for it.
#[derive(Debug)]
pub struct PendingCommit {
    outcome: CommitOutcome,
}

#[derive(Debug)]
enum CommitOutcome {
    Known(Result<(), Error>),
    Awaited(oneshot::Receiver<Result<(), Error>>),
}

impl PendingCommit {
    /// Waits for the result of the commit. Cancellation safe.
    pub async fn wait(&mut self) -> Result<(), Error> {
        if let CommitOutcome::Awaited(outcome) = &mut self.outcome {
            let outcome = outcome.await.unwrap_or(Err(Error::Closed));
            self.outcome = CommitOutcome::Known(outcome);
        }
        match &self.outcome {
            CommitOutcome::Known(outcome) => outcome.clone(),
            CommitOutcome::Awaited(_) => Err(Error::Unanswered),
        }
    }

    /// The result, if it is known already.
    pub(crate) fn outcome(&mut self) -> Option<&Result<(), Error>> {
        if let CommitOutcome::Awaited(outcome) = &mut self.outcome {
            let outcome = match outcome.try_recv() {
                Ok(outcome) => outcome,
                Err(oneshot::error::TryRecvError::Empty) => return None,
                Err(oneshot::error::TryRecvError::Closed) => Err(Error::Closed),
            };
            self.outcome = CommitOutcome::Known(outcome);
        }
        match &self.outcome {
            CommitOutcome::Known(outcome) => Some(outcome),
            CommitOutcome::Awaited(_) => None,
        }
    }

    pub(crate) const fn known(outcome: Result<(), Error>) -> Self {
        Self {
            outcome: CommitOutcome::Known(outcome),
        }
    }
}

impl Commits {
    /// Notes that the consumer has given up partitions.
    pub(crate) fn note_revocation(&self) {
        self.revocations.fetch_add(1, Relaxed);
    }

    fn job(&self, offsets: Offsets, outcome: oneshot::Sender<Result<(), Error>>) -> Job {
        let each = offsets.iter().map(|(place, it)| (place, it.offset));
        let topic_ids = self.shared.assignment.lock().topic_ids(each);
        Job {
            offsets,
            topic_ids,
            called_in: (
                self.link.identity().generation,
                self.revocations.load(Relaxed),
            ),
            outcome,
        }
    }

    /// Queues a commit after the earlier ones, and waits for its result.
    pub(crate) async fn commit(&self, offsets: Offsets) -> Result<(), Error> {
        if offsets.is_empty() {
            return Ok(());
        }
        let (outcome, awaited) = oneshot::channel();
        let job = self.job(offsets, outcome);
        self.queue.send(job).await.map_err(|_| Error::Closed)?;
        awaited.await.unwrap_or(Err(Error::Closed))
    }

    /// Queues a commit without waiting. The commit fails if the queue is full.
    pub(crate) fn begin(&self, offsets: Offsets) -> PendingCommit {
        if offsets.is_empty() {
            return PendingCommit::known(Ok(()));
        }
        let (outcome, awaited) = oneshot::channel();
        match self.queue.try_send(self.job(offsets, outcome)) {
            Ok(()) => PendingCommit {
                outcome: CommitOutcome::Awaited(awaited),
            },
            Err(mpsc::error::TrySendError::Full(_)) => {
                PendingCommit::known(Err(Error::CommitsWaiting(WAITING_MAX)))
            }
            Err(mpsc::error::TrySendError::Closed(_)) => PendingCommit::known(Err(Error::Closed)),
        }
    }
}

/// The task that sends the commits.
#[derive(Debug)]
pub(crate) struct Committer {
    coordinator: Arc<CoordinatorLink>,
    link: Arc<Link>,
    revocations: Arc<AtomicU64>,
    instance_id: Option<String>,
    shared: Arc<Shared>,
    check_topics_at: Instant,
    queue: mpsc::Receiver<Job>,
}

impl Committer {
    pub(crate) fn new(
        coordinator: Arc<CoordinatorLink>,
        link: Arc<Link>,
        instance_id: Option<String>,
        shared: &Arc<Shared>,
    ) -> (Commits, Self) {
        let (sender, queue) = mpsc::channel(WAITING_MAX);
        let commits = Commits {
            queue: sender,
            link: Arc::clone(&link),
            shared: Arc::clone(shared),
            revocations: Arc::default(),
        };
        let committer = Self {
            coordinator,
            link,
            revocations: Arc::clone(&commits.revocations),
            instance_id,
            shared: Arc::clone(shared),
            check_topics_at: Instant::now(),
            queue,
        };
        (commits, committer)
    }

    /// Sends commits until all senders are dropped.
    pub(crate) async fn run(mut self) {
        while let Some(mut job) = self.queue.recv().await {
            let checked = self.drop_recreated(&mut job).await;
            let outcome = self.commit(&job).await.and(checked);
            if let Err(error) = &outcome {
                tracing::debug!(group = self.coordinator.name(), %error, "commit failed");
            }
            // The receiver may be gone.
            let _ = job.outcome.send(outcome);
        }
    }

    /// Takes the re-created topics out of a commit, and fails if there were any.
    async fn drop_recreated(&mut self, job: &mut Job) -> Result<(), Error> {
        let cluster = self.coordinator.cluster();
        if self.check_topics_at <= Instant::now() {
            let topics = job.offsets.keys().map(|it| Arc::clone(&it.topic));
            let wanted = Wanted::Named(topics.collect());
            // Without an answer, the last known ids count.
            let _ = timeout(TOPIC_CHECK_INTERVAL, cluster.refresh(&wanted)).await;
            self.check_topics_at = Instant::now() + TOPIC_CHECK_INTERVAL;
            self.shared.wanted.notify_one();
        }
        let image = cluster.image();
        let is_stale = |at: &TopicPartition, _: &mut _| job.topic_ids.is_recreated(at, &image);
        match job.offsets.extract_if(.., is_stale).last() {
            Some((at, _)) => Error::check(
                format!("commit {at}"),
                ErrorCode::UnknownTopicOrPartition,
                Some("the topic was deleted and created again".to_owned()),
            ),
            None => Ok(()),
        }
    }

    async fn commit(&self, job: &Job) -> Result<(), Error> {
        if job.offsets.is_empty() {
            return Ok(());
        }
        let cluster = self.coordinator.cluster();
        let timeout = cluster.config().api_timeout;
        // A final result is wrapped in `Ok`, so that it is not retried.
        let attempt = async || match self.attempt_in_current_epoch(job).await {
            Err(error) if offsets::may_succeed_later(&error) => Err(error),
            outcome => Ok(outcome),
        };
        cluster.retrying("commit", timeout, attempt).await?
    }

    /// Repeats a commit whose member epoch was outdated, until a heartbeat has brought the new one.
    async fn attempt_in_current_epoch(&self, job: &Job) -> Result<(), Error> {
        let mut failures = 0;
        loop {
            match self.attempt(job).await {
                Err(error) if error.code() == Some(ErrorCode::StaleMemberEpoch) => failures += 1,
                outcome => return outcome,
            }
            sleep(self.coordinator.cluster().retry_pause(failures)).await;
        }
    }

    async fn attempt(&self, job: &Job) -> Result<(), Error> {
        let identity = self.link.identity();
        let is_member = self.link.is_subscribed();
        if is_member && identity.generation == NO_GENERATION {
            let group = self.coordinator.name().to_owned();
            return Err(Error::NotAMember { group });
        }
        if job.called_in.0 != identity.generation
            && job.called_in.1 != self.revocations.load(Relaxed)
        {
            let group = self.coordinator.name().to_owned();
            return Err(Error::Rebalancing { group });
        }
        let offsets = &job.offsets;
        let instance_id = self.instance_id.as_deref().filter(|_| is_member);
        let outcome = offsets::commit(&self.coordinator, &identity, instance_id, offsets).await;
        if is_member && outcome.as_ref().is_err_and(|error| !error.retriable()) {
            self.link.doubt();
        }
        outcome
    }
}
