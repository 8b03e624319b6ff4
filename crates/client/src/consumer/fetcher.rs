//! Fetches records of the assigned partitions, with one request to each broker at a time.
//!
//! One task, the only writer of the sessions.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use odradek_protocol::{
    ErrorCode, Records,
    messages::fetch::{FetchRequest, FetchResponse, PartitionData},
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;

use super::{
    assignment::{Assigned, Start, Whereabouts},
    chunk::Chunk,
    config::{ConsumerConfig, IsolationLevel},
    positions::Positions,
    session::{FetchSession, Wanted},
    shared::Shared,
};
use crate::{
    TopicPartition,
    cluster::{
        Cluster, OVERDUE_AFTER,
        coordinator_link::CoordinatorLink,
        image::{self, ClusterImage},
        staleness::Staleness,
    },
    error::Error,
};

/// The capacity of the fetcher's event queue. Senders wait when it is full.
const EVENTS_MAX: usize = 64;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Fetcher {
    cluster: Arc<Cluster>,
    config: Arc<ConsumerConfig>,
    shared: Arc<Shared>,
    positions: Positions,
    brokers: HashMap<i32, Broker>,
    events: (mpsc::Sender<Event>, mpsc::Receiver<Event>),
    staleness: Staleness,
    stop: CancellationToken,
}

#[derive(Debug, Default)]
struct Broker {
    session: FetchSession,
    busy: bool,
    failures: u32,
    not_before: Option<Instant>,
    /// `fetch.max.wait.ms` after the last request: the earliest time for a request without a wait.
    idle_fetch_at: Option<Instant>,
}

impl Broker {
    /// Notes the start of a request if one is due, and returns how long the broker may hold it.
    fn start(&mut self, would_block: bool, wait_max: Duration, now: Instant) -> Option<Duration> {
        let is_ahead = |at: Option<Instant>| at.is_some_and(|at| now < at);
        if self.busy || is_ahead(self.not_before) || (would_block && is_ahead(self.idle_fetch_at)) {
            return None;
        }
        self.busy = true;
        self.idle_fetch_at = Some(now + wait_max);
        Some(if would_block {
            Duration::ZERO
        } else {
            wait_max
        })
    }
}

/// The partitions of a request, each with its turn at the time of the request.
type Asked = BTreeMap<TopicPartition, (Wanted, u64)>;

#[derive(Debug)]
enum Event {
    Fetched {
        broker: i32,
        asked: Asked,
        answer: Result<FetchResponse, Error>,
    },
    /// This broker is late with its response.
    Overdue(i32),
    Refreshed(Result<(), Error>),
}

impl Fetcher {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        config: Arc<ConsumerConfig>,
        shared: Arc<Shared>,
        coordinator: Option<Arc<CoordinatorLink>>,
        stop: CancellationToken,
    ) -> Self {
        let now = Instant::now();
        Self {
            staleness: Staleness::new(&config.client, now),
            positions: Positions::new(
                Arc::clone(&cluster),
                Arc::clone(&config),
                Arc::clone(&shared),
                coordinator,
            ),
            cluster,
            config,
            shared,
            brokers: HashMap::new(),
            events: mpsc::channel(EVENTS_MAX),
            stop,
        }
    }

    /// Fetches until `stop`.
    pub(crate) async fn run(mut self) {
        loop {
            let now = Instant::now();
            let image = self.cluster.image();
            self.positions.ask(&image, now);
            self.fetch(&image, now);
            self.refresh(now);
            let wake_at = self.wake_at(now);
            tokio::select! {
                () = self.stop.cancelled() => return,
                Some(event) = self.events.1.recv() => self.handle(event),
                Some(answer) = self.positions.answered() => self.positions.take(answer),
                () = self.shared.wanted.notified() => {}
                () = sleep_until(wake_at) => {}
            }
        }
    }

    /// The next time that a backoff ends or the metadata needs a refresh.
    fn wake_at(&self, now: Instant) -> Instant {
        let assignment = self.shared.assignment.lock();
        let of_partitions = assignment.iter().filter_map(|(_, it)| it.not_before);
        let of_brokers = self
            .brokers
            .values()
            .flat_map(|it| [it.not_before, it.idle_fetch_at])
            .flatten();
        let of_metadata = self.staleness.wake_at();
        of_partitions
            .chain(of_brokers)
            .filter(|pause| now < *pause)
            .fold(of_metadata, Instant::min)
    }

    /// Sends a request to every idle broker that has a partition to fetch.
    ///
    /// A request leaves out the partitions whose records wait for a poll. If all other partitions
    /// are at their end, the broker would hold the request for `fetch.max.wait.ms`, and the
    /// partitions that were left out would wait as long. Such a request asks for an answer at
    /// once, and is sent at most once per `fetch.max.wait.ms`.
    fn fetch(&mut self, image: &ClusterImage, now: Instant) {
        let mut by_broker: HashMap<i32, Asked> = HashMap::new();
        let mut buffered = HashSet::new();
        let mut with_more = HashSet::new();
        for (place, assigned) in self.shared.assignment.lock().iter() {
            if assigned.chunk.is_some() && !assigned.paused {
                let partition = image.partition(&place.topic, place.partition);
                buffered.extend(partition.and_then(|it| Some(assigned.broker(it.leader?, now))));
            }
            let Some(position) = assigned.wants(now) else {
                continue;
            };
            let topic = &place.topic;
            let partition = image.partition(topic, place.partition);
            let Some((partition, leader)) =
                partition.and_then(|partition| Some((partition, partition.leader?)))
            else {
                self.staleness.mark(topic);
                continue;
            };
            let wanted = Wanted {
                topic_id: image.topics.get(topic).map_or_default(|it| it.id),
                offset: position.offset,
                leader_epoch: partition.leader_epoch,
                bytes_max: self.config.partition_max_bytes,
            };
            let broker = assigned.broker(leader, now);
            if position.offset < assigned.end_offset {
                with_more.insert(broker);
            }
            let asked = by_broker.entry(broker).or_default();
            asked.insert(place.clone(), (wanted, assigned.turn));
        }
        for (id, asked) in by_broker {
            let broker = self.brokers.entry(id).or_default();
            let would_block = buffered.contains(&id) && !with_more.contains(&id);
            if let Some(wait) = broker.start(would_block, self.config.fetch_max_wait, now) {
                self.send(id, asked, wait);
            }
        }
    }

    fn send(&mut self, id: i32, asked: Asked, wait: Duration) {
        let config = &self.config;
        let mut request = FetchRequest {
            max_wait_ms: wait.as_millis().try_into().unwrap_or(i32::MAX),
            min_bytes: config.fetch_min_bytes,
            max_bytes: config.fetch_max_bytes,
            isolation_level: config.isolation.code(),
            rack_id: config.rack.clone(),
            ..Default::default()
        };
        let wanted = asked
            .iter()
            .map(|(place, (wanted, _))| (place.clone(), *wanted));
        let broker = self.brokers.entry(id).or_default();
        broker.session.ask(&wanted.collect(), &mut request);
        let timeout = config.client.request_timeout + config.fetch_max_wait;
        let cluster = Arc::clone(&self.cluster);
        let events = self.events.0.clone();
        tokio::spawn(async move {
            let answer = async {
                let connection = cluster.connect_to_fetch(id).await?;
                Ok(connection.call_within(&request, timeout).await?)
            };
            let remind = async {
                sleep(wait).await;
                loop {
                    sleep(OVERDUE_AFTER).await;
                    let _ = events.send(Event::Overdue(id)).await;
                }
            };
            let answer = tokio::select! {
                answer = answer => answer,
                never = remind => never,
            };
            let event = Event::Fetched {
                broker: id,
                asked,
                answer,
            };
            let _ = events.send(event).await;
        });
    }

    fn refresh(&mut self, now: Instant) {
        let image = self.cluster.image();
        let Some(topics) = self.staleness.take_due(now, image.topics.keys()) else {
            return;
        };
        let cluster = Arc::clone(&self.cluster);
        let events = self.events.0.clone();
        tokio::spawn(async move {
            let refreshed = cluster.refresh(&image::Wanted::Named(topics)).await;
            let _ = events.send(Event::Refreshed(refreshed.map(|_| ()))).await;
        });
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Fetched {
                broker,
                asked,
                answer,
            } => self.fetched(broker, &asked, answer),
            Event::Overdue(broker) => self.doubt_brokers(&self.read_from(broker)),
            Event::Refreshed(refreshed) => {
                self.staleness.answered(Instant::now());
                if let Err(error) = refreshed {
                    tracing::debug!(%error, "could not refresh the metadata");
                    self.report(&error, |_| true);
                }
                for (topic, code) in &self.cluster.image().failed_topics {
                    if let Err(error) = Error::check(format!("read {topic}"), *code, None) {
                        self.report(&error, |it| it.topic == *topic);
                    }
                }
            }
        }
    }

    /// The partitions that fetch from a broker, also those that its current request leaves out.
    fn read_from(&self, broker: i32) -> Vec<TopicPartition> {
        let image = self.cluster.image();
        let now = Instant::now();
        let assignment = self.shared.assignment.lock();
        let there = assignment.iter().filter(|(place, assigned)| {
            let partition = image.partition(&place.topic, place.partition);
            let leader = partition.and_then(|it| it.leader);
            leader.is_some_and(|it| assigned.broker(it, now) == broker)
        });
        there.map(|it| it.0.clone()).collect()
    }

    /// Looks the leaders up again, and goes back to them. They can name other read replicas.
    fn doubt_brokers<'a>(&mut self, partitions: impl IntoIterator<Item = &'a TopicPartition>) {
        let mut assignment = self.shared.assignment.lock();
        for partition in partitions {
            self.staleness.mark(&partition.topic);
            if let Some(assigned) = assignment.get_mut(partition) {
                assigned.nearer = None;
            }
        }
    }

    /// Lets the next poll return a refusal that no retry ends, such as that of a wrong password.
    fn report(&self, error: &Error, concerns: impl Fn(&TopicPartition) -> bool) {
        if error.retriable() || !matches!(error, Error::Connect(_) | Error::Refused { .. }) {
            return;
        }
        let mut assignment = self.shared.assignment.lock();
        if let Some((_, assigned)) = assignment.iter_mut().find(|it| concerns(it.0)) {
            assigned.error = Some(error.clone());
            self.shared.arrived.notify_one();
        }
    }

    fn fetched(&mut self, id: i32, asked: &Asked, answer: Result<FetchResponse, Error>) {
        let broker = self.brokers.entry(id).or_default();
        broker.busy = false;
        let answer = answer.and_then(|answer| {
            Error::check("fetch", answer.error_code, None)?;
            Ok(answer)
        });
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                broker.session.lost();
                // A broker may evict a session at any time. That is not a broker failure.
                if !is_about_the_session(error.code()) {
                    broker.failures += 1;
                    let pause = self.cluster.retry_pause(broker.failures);
                    broker.not_before = Some(Instant::now() + pause);
                    self.doubt_brokers(asked.keys());
                }
                tracing::debug!(broker = id, %error, "fetch failed");
                if !is_about_the_session(error.code()) {
                    self.report(&error, |it| asked.contains_key(it));
                }
                return;
            }
        };
        broker.failures = 0;
        broker.not_before = None;
        broker.session.answered(answer.session_id);
        for topic in answer.responses {
            let by_id = broker_topic(&self.brokers, id, topic.topic_id);
            let name = by_id.unwrap_or_else(|| Arc::from(topic.topic));
            for partition in topic.partitions {
                let place = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                let hint =
                    image::LeaderHint::read(&partition.current_leader, &answer.node_endpoints);
                if let Some(hint) = hint {
                    self.cluster.believe(&place.topic, place.partition, &hint);
                }
                if let Some((wanted, turn)) = asked.get(&place) {
                    self.take(place, *wanted, *turn, partition);
                }
            }
        }
        self.shared.arrived.notify_one();
    }

    /// Handles the data of one partition in a response.
    fn take(&mut self, place: TopicPartition, wanted: Wanted, turn: u64, data: PartitionData) {
        let mut assignment = self.shared.assignment.lock();
        // After a change of leader, the new one may have answered the same question already.
        let is_awaited = |it: &&mut Assigned| it.turn == turn && it.awaits(wanted.offset);
        let Some(assigned) = assignment.get_mut(&place).filter(is_awaited) else {
            return;
        };
        if data.error_code.is_error() && assigned.nearer.take().is_some() {
            // After an error from a read replica, fetch from the leader. Only its errors count.
            return;
        }
        match data.error_code {
            ErrorCode::None if 0 <= data.preferred_read_replica => {
                let until = Instant::now() + self.config.client.metadata_max_age;
                assigned.nearer = Some((data.preferred_read_replica, until));
            }
            ErrorCode::None => {
                assigned.end_offset = match self.config.isolation {
                    IsolationLevel::ReadCommitted => data.last_stable_offset,
                    IsolationLevel::ReadUncommitted => data.high_watermark,
                };
                let Records::Inline(records) = data.records else {
                    return;
                };
                let aborted = match self.config.isolation {
                    IsolationLevel::ReadCommitted => data.aborted_transactions,
                    IsolationLevel::ReadUncommitted => None,
                };
                if !records.is_empty() {
                    assigned.chunk = Some(Chunk::new(
                        place,
                        wanted.offset,
                        records,
                        aborted.unwrap_or_default(),
                        self.config.check_crcs,
                    ));
                }
            }
            ErrorCode::OffsetOutOfRange => {
                tracing::info!(
                    topic = %place.topic, partition = place.partition, offset = wanted.offset,
                    "the position is outside of the log"
                );
                assigned.whereabouts = Whereabouts::Unknown(Start::Reset);
            }
            code if code.retriable() || code == ErrorCode::UnknownTopicId => {
                assigned.not_before = Some(Instant::now() + self.config.client.retry_backoff);
                self.staleness.mark(&place.topic);
            }
            code => {
                let what = format!("read {place}");
                assigned.not_before = Some(Instant::now() + self.config.client.retry_backoff);
                assigned.error = Error::check(what, code, None).err();
            }
        }
    }
}

fn broker_topic(
    brokers: &HashMap<i32, Broker>,
    id: i32,
    topic_id: odradek_protocol::Uuid,
) -> Option<Arc<str>> {
    if topic_id.is_nil() {
        return None;
    }
    let session = &brokers.get(&id)?.session;
    session
        .topic(topic_id)
        .map(|partition| Arc::clone(&partition.topic))
}

const fn is_about_the_session(code: Option<ErrorCode>) -> bool {
    matches!(
        code,
        Some(
            ErrorCode::FetchSessionIdNotFound
                | ErrorCode::InvalidFetchSessionEpoch
                | ErrorCode::FetchSessionTopicIdError
        )
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_partitions_beside_buffered_ones_are_fetched_without_a_wait_once_per_period() {
        let mut broker = Broker::default();
        let start = Instant::now();
        let ms = Duration::from_millis;
        for (at, would_block, expected) in [
            (0, false, Some(500)),
            (1, true, None),
            (500, true, Some(0)),
            (999, true, None),
            (1000, true, Some(0)),
            (1001, false, Some(500)),
        ] {
            let wait = broker.start(would_block, ms(500), start + ms(at));
            assert_eq!(wait, expected.map(ms), "at {at} ms");
            broker.busy = false;
        }
    }
}
