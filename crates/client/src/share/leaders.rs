//! Runs the sessions with the leaders of the assigned partitions.
//!
//! Requests start only within calls of the consumer. Nothing is fetched ahead, because the locks of
//! fetched records run out while the records wait.
//!
//! **Invariants:**
//! - At most one response of each broker waits for a poll.
//! - A partition's result is `Ok` only if the broker has confirmed all its acknowledgements.
//! - After an error, a partition pauses before its next fetch.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use odradek_protocol::ErrorCode;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    acquired::Acquired,
    config::ShareConsumerConfig,
    exchange::{Answer, PartitionAnswer, exchange},
    record::{Acknowledgement, Origin, ShareRecord},
    session::{Named, Request, Session},
    waiting::Waiting,
};
use crate::{
    TopicPartition,
    clock::sleep_until_some,
    cluster::{Cluster, OVERDUE_AFTER, image::Wanted, staleness::Staleness},
    error::Error,
};

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Leaders {
    cluster: Arc<Cluster>,
    config: Arc<ShareConsumerConfig>,
    member_id: String,
    /// The assigned partitions, each with the earliest time of its next fetch.
    assigned: BTreeMap<TopicPartition, Instant>,
    sessions: BTreeMap<i32, Session>,
    /// The consecutive failed requests of each broker.
    failures: BTreeMap<i32, u32>,
    requests: JoinSet<(i32, Result<Answer, Error>)>,
    staleness: Staleness,
    refresh: JoinSet<()>,
    /// Acquired records that no poll has returned yet.
    ready: Waiting<ShareRecord>,
    /// An error for the next poll.
    error: Option<Error>,
    /// The results of the acknowledgements since the last commit.
    results: BTreeMap<TopicPartition, Result<(), Error>>,
    lock_duration: Option<Duration>,
}

impl Leaders {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        config: Arc<ShareConsumerConfig>,
        member_id: String,
    ) -> Self {
        Self {
            staleness: Staleness::new(&config.client, Instant::now()),
            cluster,
            config,
            member_id,
            assigned: BTreeMap::new(),
            sessions: BTreeMap::new(),
            failures: BTreeMap::new(),
            requests: JoinSet::new(),
            refresh: JoinSet::new(),
            ready: Waiting::new(),
            error: None,
            results: BTreeMap::new(),
            lock_duration: None,
        }
    }

    /// Fetches only these partitions. The records that are locked already stay with the consumer.
    pub(super) fn assign(&mut self, partitions: BTreeSet<TopicPartition>) {
        let now = Instant::now();
        self.assigned = partitions.into_iter().map(|it| (it, now)).collect();
    }

    pub(super) fn assignment(&self) -> Vec<TopicPartition> {
        self.assigned.keys().cloned().collect()
    }

    pub(super) const fn lock_duration(&self) -> Option<Duration> {
        self.lock_duration
    }

    pub(super) fn acknowledge(
        &mut self,
        origin: Origin,
        place: TopicPartition,
        offset: i64,
        answer: Acknowledgement,
    ) {
        match self.sessions.get_mut(&origin.broker) {
            Some(session) if session.number() == origin.session => {
                session.acknowledge(origin.topic_id, &place, offset..=offset, answer as i8);
            }
            _ => self.note_code(place, ErrorCode::ShareSessionNotFound, None),
        }
    }

    /// Returns the waiting records, or fetches if there are none. Sends waiting acknowledgements.
    pub(super) fn poll(&mut self, now: Instant) -> Result<Vec<ShareRecord>, Error> {
        while let Some(Ok((broker, answer))) = self.requests.try_join_next() {
            self.take(broker, answer);
        }
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        let records = self.ready.take(self.config.max_poll_records, now);
        let mut wanted = if records.is_empty() {
            self.wanted(now)
        } else {
            BTreeMap::new()
        };
        self.send(|broker, session| session.next(wanted.remove(&broker).unwrap_or_default()));
        self.refresh_if_due(now);
        Ok(records)
    }

    /// Waits until a poll can do more than the poll at `polled_at` did. Cancellation safe.
    pub(super) async fn changed(&mut self, polled_at: Instant) {
        let pauses = self
            .assigned
            .values()
            .copied()
            .filter(|end| polled_at < *end);
        let refresh_at = self.refresh.is_empty().then(|| self.staleness.wake_at());
        let wake_at = pauses.chain(refresh_at).min();
        tokio::select! {
            Some(Ok((broker, answer))) = self.requests.join_next() => self.take(broker, answer),
            Some(_) = self.refresh.join_next() => self.staleness.answered(Instant::now()),
            () = sleep_until_some(wake_at) => {}
        }
    }

    /// Waits until each acknowledgement has a result. Cancellation safe.
    pub(super) async fn commit(&mut self) -> BTreeMap<TopicPartition, Result<(), Error>> {
        while self.sessions.values().any(Session::is_acknowledging) {
            self.send(|_, session| session.next(Named::new()));
            if !self.take_next().await {
                // The runtime has dropped the requests.
                let brokers: Vec<i32> = self.sessions.keys().copied().collect();
                for broker in brokers {
                    self.lose(broker, &Error::Closed);
                }
            }
        }
        std::mem::take(&mut self.results)
    }

    /// Ends all sessions.
    pub(super) async fn close(&mut self) {
        loop {
            self.send(|_, session| session.close());
            if !self.take_next().await {
                return;
            }
        }
    }

    /// The partitions to fetch from each broker.
    fn wanted(&mut self, now: Instant) -> BTreeMap<i32, Named> {
        let image = self.cluster.image();
        let mut wanted: BTreeMap<i32, Named> = BTreeMap::new();
        for (place, _) in self.assigned.iter().filter(|(_, at)| **at <= now) {
            let leader = image
                .partition(&place.topic, place.partition)
                .and_then(|it| it.leader);
            let Some((leader, topic)) = leader.zip(image.topics.get(&place.topic)) else {
                self.staleness.mark(&place.topic);
                continue;
            };
            let new = || Session::new(Arc::clone(&self.config), self.member_id.clone());
            self.sessions.entry(leader).or_insert_with(new);
            let key = (topic.id, place.partition);
            wanted.entry(leader).or_default().insert(key, place.clone());
        }
        wanted
    }

    fn send(&mut self, mut next: impl FnMut(i32, &mut Session) -> Option<Request>) {
        let timeout = self.config.client.request_timeout + self.config.fetch_max_wait;
        for (&broker, session) in &mut self.sessions {
            if let Some(request) = next(broker, session) {
                let cluster = Arc::clone(&self.cluster);
                let partitions: Vec<_> = session.partitions().values().cloned().collect();
                let wait = self.config.fetch_max_wait;
                self.requests.spawn(async move {
                    let answer = tokio::select! {
                        biased; // The answer first.
                        answer = exchange(&cluster, broker, request, timeout) => answer,
                        error = replaced(&cluster, broker, &partitions, wait) => Err(error),
                    };
                    (broker, answer)
                });
            }
        }
    }

    fn refresh_if_due(&mut self, now: Instant) {
        if self.refresh.try_join_next().is_some() {
            self.staleness.answered(now);
        }
        let all = self.assigned.keys().map(|place| &place.topic);
        if let Some(topics) = self.staleness.take_due(now, all) {
            let cluster = Arc::clone(&self.cluster);
            self.refresh.spawn(async move {
                if let Err(error) = cluster.refresh(&Wanted::Named(topics)).await {
                    tracing::debug!(%error, "could not refresh the metadata");
                }
            });
        }
    }

    /// Waits for a response and handles it. Returns false if no request is in flight.
    async fn take_next(&mut self) -> bool {
        let Some(Ok((broker, answer))) = self.requests.join_next().await else {
            return false;
        };
        self.take(broker, answer);
        true
    }

    fn take(&mut self, broker: i32, answer: Result<Answer, Error>) {
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => return self.lose(broker, &error),
        };
        self.failures.remove(&broker);
        if let Ok(ms @ 1..) = u64::try_from(answer.lock_duration_ms) {
            self.lock_duration = Some(Duration::from_millis(ms));
        }
        let session = self.sessions.get_mut(&broker);
        let mut unconfirmed = session.map_or_default(Session::answered);
        for mut partition in answer.partitions {
            if let Some(place) = unconfirmed.remove(&partition.key) {
                let (code, message) = &mut partition.acknowledged;
                self.note_code(place, *code, message.take());
            }
            self.take_records(broker, partition, answer.arrived_at);
        }
        for place in unconfirmed.into_values() {
            let missing = Error::Incomplete(place.to_string());
            self.note(place, Err(missing));
        }
    }

    fn take_records(&mut self, broker: i32, answer: PartitionAnswer, arrived_at: Instant) {
        let Some(session) = self.sessions.get_mut(&broker) else {
            return;
        };
        let Some(place) = session.partitions().get(&answer.key).cloned() else {
            return;
        };
        let (code, message) = answer.fetched;
        if let Err(error) = Error::check(format!("read {place}"), code, message) {
            if let Some(hint) = &answer.leader {
                self.cluster.believe(&place.topic, place.partition, hint);
            }
            return self.pause(&place, self.config.client.retry_backoff, &error);
        }
        let origin = Origin {
            broker,
            session: session.number(),
            topic_id: answer.key.0,
        };
        let read = Acquired::read(
            &place,
            answer.batches,
            answer.acquired,
            self.config.check_crcs,
        );
        for (offsets, kind) in read.others {
            session.acknowledge(origin.topic_id, &place, offsets, kind);
        }
        let record = |(record, delivery_count)| ShareRecord {
            record,
            delivery_count,
            origin,
        };
        let records = read.records.into_iter().map(record).collect();
        let locked_until = self.lock_duration.map(|lock| arrived_at + lock);
        self.ready.add(broker, locked_until, records);
        self.error = self.error.take().or(read.error);
    }

    /// Gives up a session. Its records will be delivered again, so no poll returns them now.
    fn lose(&mut self, broker: i32, error: &Error) {
        tracing::debug!(broker, %error, "the share session is lost");
        let Some(session) = self.sessions.get_mut(&broker) else {
            return;
        };
        let fetched = session.partitions().clone();
        for place in session.lost() {
            self.note(place, Err(error.clone()));
        }
        self.ready.forget(broker);
        let failures = self.failures.entry(broker).or_default();
        *failures = failures.saturating_add(1);
        let pause = self.cluster.retry_pause(*failures);
        for place in fetched.values() {
            self.pause(place, pause, error);
        }
    }

    fn pause(&mut self, place: &TopicPartition, pause: Duration, error: &Error) {
        self.staleness.mark(&place.topic);
        if let Some(not_before) = self.assigned.get_mut(place) {
            *not_before = Instant::now() + pause;
        }
        // A leader with a fenced state epoch loads the state again.
        if !error.retriable() && error.code() != Some(ErrorCode::FencedStateEpoch) {
            self.error = Some(error.clone());
        }
    }

    fn note_code(&mut self, place: TopicPartition, code: ErrorCode, message: Option<String>) {
        let result = Error::check(format!("acknowledge {place}"), code, message);
        self.note(place, result);
    }

    /// Keeps the first failure of each partition.
    fn note(&mut self, place: TopicPartition, result: Result<(), Error>) {
        let kept = self.results.entry(place).or_insert(Ok(()));
        if kept.is_ok() {
            *kept = result;
        }
    }
}

/// Resolves when a response that should come after `wait` is overdue, and `broker` leads none of
/// the `partitions` any more.
async fn replaced(
    cluster: &Cluster,
    broker: i32,
    partitions: &[TopicPartition],
    wait: Duration,
) -> Error {
    let topics = Wanted::Named(partitions.iter().map(|it| Arc::clone(&it.topic)).collect());
    sleep(wait).await;
    loop {
        sleep(OVERDUE_AFTER).await;
        let Ok(image) = cluster.refresh(&topics).await else {
            continue;
        };
        let leader = |it: &TopicPartition| image.partition(&it.topic, it.partition)?.leader;
        if !partitions.is_empty() && partitions.iter().all(|it| leader(it) != Some(broker)) {
            return Error::Incomplete(format!("the fetch from broker {broker}"));
        }
    }
}
