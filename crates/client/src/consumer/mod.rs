//! Reads records of assigned partitions, or as a member of a group.
//!
//! A record passes these modules in this order:
//! - `assignment`: the partitions, and the position in each
//! - `positions`: finds the first position
//! - `validation`: checks the position after a change of leader; pure
//! - `fetcher`: fetches records
//! - `session`: makes requests that name only changes
//! - `chunk`: takes the records out of a response
//! - `shared`: passes the records from the fetcher to the poll
//! - [`record`]: the records that a poll returns
//! - [`stream`]: returns records one by one
//!
//! For groups:
//! - [`protocol`]: chooses the group protocol
//! - `assignor`: the values of `partition.assignment.strategy`
//! - [`group`]: membership in a group
//! - `rebalance`: gives up and takes partitions, within a poll
//! - `commits`: commits offsets

mod assignment;
mod assignor;
pub(crate) mod chunk;
mod commits;
pub mod config;
mod fetcher;
pub mod group;
mod positions;
pub mod protocol;
mod rebalance;
pub mod record;
mod session;
mod shared;
pub mod stream;
mod validation;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use odradek_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::{
    task::JoinHandle,
    time::{Instant, timeout, timeout_at},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use self::{
    assignment::{Start, Whereabouts},
    chunk::Position,
    commits::AutoCommit,
    config::ConsumerConfig,
    fetcher::Fetcher,
    group::{
        Group, GroupMembership, Requests,
        committer::Committer,
        link::Link,
        listener::RebalanceListener,
        member::Member,
        office::Office,
        remote::{
            heartbeats::{GroupKind, Heartbeats, Profile},
            member::RemoteMember,
        },
        subscription::Subscription,
    },
    protocol::GroupProtocol,
    rebalance::{LastCommit, SharedListener},
    record::ConsumerRecord,
    shared::Shared,
};
use crate::{
    TopicPartition,
    admin::offsets::{self, FoundOffset, OffsetSpec},
    cluster::{Cluster, coordinator_link::CoordinatorLink, coordinators::Kind},
    error::Error,
    properties::{ConfigError, Properties},
};

/// The timeout in `close` for the last commit, and again for leaving the group.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Replaces a poll timeout that is too large to add to the current time.
pub(crate) const LONGEST_POLL: Duration = Duration::from_hours(24 * 365);

/// A consumer. It needs a tokio runtime, and fetches records in the background.
///
/// With a group, it shares topics with other members and continues at the committed offsets:
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
/// use odradek_client::{ClientConfig, Consumer, consumer::config::ConsumerConfig};
///
/// let cluster = ClientConfig::new(vec!["127.0.0.1:9092".parse()?]);
/// let mut consumer = Consumer::new(ConsumerConfig::new(cluster).in_group("billing"));
/// consumer.subscribe(&["orders".to_owned()])?;
/// for _ in 0..100 {
///     for record in consumer.poll(Duration::from_secs(1)).await? {
///         println!("{}-{}: {:?}", record.topic, record.partition, record.value);
///     }
/// }
/// // Commits, and leaves the group.
/// consumer.close().await?;
/// # Ok(())
/// # }
/// ```
///
/// Without a group, it reads assigned partitions:
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
/// use odradek_client::{
///     ClientConfig, Consumer, TopicPartition, admin::offsets::OffsetSpec,
///     consumer::config::ConsumerConfig,
/// };
///
/// let cluster = ClientConfig::new(vec!["127.0.0.1:9092".parse()?]);
/// let mut consumer = Consumer::new(ConsumerConfig::new(cluster));
/// consumer.assign(&[TopicPartition::new("orders", 0)])?;
/// consumer.seek_to("orders", 0, OffsetSpec::Earliest)?;
/// for record in consumer.poll(Duration::from_secs(1)).await? {
///     println!("{}: {:?}", record.offset, record.value);
/// }
/// # Ok(())
/// # }
/// ```
///
/// With auto commit, all records of a poll count as processed when the next poll begins. If this is
/// not true for your application, set `auto_commit` to false and call [`commit`](Self::commit).
pub struct Consumer {
    cluster: Arc<Cluster>,
    config: Arc<ConsumerConfig>,
    shared: Arc<Shared>,
    /// `None` without `group.id`.
    group: Option<Arc<Group>>,
    membership: Option<JoinHandle<()>>,
    mode: Mutex<Mode>,
    listener: Mutex<Option<SharedListener>>,
    /// The partitions that the rebalance listener knows as assigned.
    told: BTreeSet<TopicPartition>,
    last_commit: Option<LastCommit>,
    auto_commit: AutoCommit,
    stop: DropGuard,
}

/// How the partitions are chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Nobody,
    /// By the caller, with [`Consumer::assign`].
    Caller,
    /// By the group.
    Group,
}

impl Consumer {
    /// A consumer that reads nothing yet. In a group, it uses the classic protocol.
    pub fn new(config: ConsumerConfig) -> Self {
        Self::with_protocol(config, GroupProtocol::Classic)
    }

    /// A consumer that is configured by Kafka's keys, including `group.protocol`.
    pub fn from_properties(mut properties: Properties) -> Result<Self, ConfigError> {
        let protocol = GroupProtocol::take(&mut properties);
        let config = ConsumerConfig::from_properties(properties)?;
        Ok(Self::with_protocol(config, protocol))
    }

    /// Like [`new`](Self::new), with that group protocol. The consumer protocol does not use the
    /// `assignors`, `session_timeout` and `heartbeat_interval` of `config`.
    pub fn with_protocol(mut config: ConsumerConfig, protocol: GroupProtocol) -> Self {
        if config.client.client_id.is_empty()
            && let Some(group_id) = &config.group_id
        {
            config.client.client_id = name_in(group_id);
        }
        let config = Arc::new(config);
        let cluster = Cluster::new(config.client.clone());
        let shared = Arc::<Shared>::default();
        let stop = CancellationToken::new();
        let (group, membership) = match config.group_id.clone() {
            None => (None, None),
            Some(group_id) => {
                let coordinator = CoordinatorLink::new(Arc::clone(&cluster), Kind::Group, group_id);
                let (group, membership) = join(coordinator, protocol, &config, &shared, &stop);
                (Some(group), Some(membership))
            }
        };
        let fetcher = Fetcher::new(
            Arc::clone(&cluster),
            Arc::clone(&config),
            Arc::clone(&shared),
            group.as_ref().map(|group| Arc::clone(&group.coordinator)),
            stop.clone(),
        );
        tokio::spawn(fetcher.run());
        Self {
            auto_commit: AutoCommit::new(Instant::now() + config.auto_commit_interval),
            cluster,
            config,
            shared,
            group,
            membership,
            mode: Mutex::new(Mode::Nobody),
            listener: Mutex::default(),
            told: BTreeSet::new(),
            last_commit: None,
            stop: stop.drop_guard(),
        }
    }

    /// Reads exactly these partitions. Partitions that were read before continue at their position.
    /// New ones begin at the committed offset, or as `auto.offset.reset` says, unless you seek.
    ///
    /// Fails if the consumer subscribes to topics.
    pub fn assign(&self, partitions: &[TopicPartition]) -> Result<(), Error> {
        self.set_mode(Mode::Caller, Mode::Group)?;
        let start = Whereabouts::Unknown(Start::Committed);
        let each = partitions.iter().cloned();
        let each = each.map(|partition| (partition, start));
        self.shared.assignment.lock().assign(each);
        self.shared.wanted.notify_one();
        Ok(())
    }

    /// Subscribes to these topics, instead of earlier ones, from the next [`poll`](Self::poll) on.
    /// The members of the group share the partitions. A topic that does not exist yet is read as
    /// soon as it exists.
    ///
    /// Fails without a `group.id`, and if partitions are assigned.
    pub fn subscribe(&self, topics: &[String]) -> Result<(), Error> {
        self.subscribe_to(Subscription::Names(topics.iter().cloned().collect()))
    }

    /// Subscribes to every topic whose whole name matches a regular expression. New topics are
    /// found when the metadata is refreshed, at the latest after `metadata.max.age.ms`.
    pub fn subscribe_pattern(&self, pattern: &str) -> Result<(), Error> {
        self.subscribe_to(Subscription::by_pattern(pattern)?)
    }

    /// Subscribes by a regular expression (RE2) that the coordinator matches against whole names,
    /// including those of internal topics. A poll fails if the coordinator refuses the pattern.
    ///
    /// In the classic protocol, this is the same as [`subscribe_pattern`](Self::subscribe_pattern).
    pub fn subscribe_remote_pattern(&self, pattern: &str) -> Result<(), Error> {
        match self.group()?.requests {
            Requests::Classic(_) => self.subscribe_pattern(pattern),
            Requests::Consumer(_) => {
                self.subscribe_to(Subscription::RemotePattern(pattern.to_owned()))
            }
        }
    }

    fn subscribe_to(&self, subscription: Subscription) -> Result<(), Error> {
        let group = self.group()?;
        self.set_mode(Mode::Group, Mode::Caller)?;
        group.link.subscribe(subscription);
        Ok(())
    }

    fn set_mode(&self, wanted: Mode, excluded: Mode) -> Result<(), Error> {
        let mut mode = self.mode.lock();
        if *mode == excluded {
            return Err(Error::AssignedAndSubscribed);
        }
        *mode = wanted;
        Ok(())
    }

    /// Sets the rebalance listener, and replaces an earlier one.
    pub fn set_rebalance_listener(&self, listener: Box<dyn RebalanceListener>) {
        *self.listener.lock() = Some(Arc::new(tokio::sync::Mutex::new(listener)));
    }

    /// Stops reading, commits if auto commit is on, and leaves the group.
    pub async fn unsubscribe(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + self.config.client.api_timeout;
        let committed = self.give_up_all(deadline).await;
        if let Some(group) = &self.group {
            group.link.unsubscribe();
        }
        *self.mode.lock() = Mode::Nobody;
        committed
    }

    /// Closes the consumer: commits if auto commit is on, and leaves the group, so that other
    /// members get its partitions at once. A static member does not leave, because it may restart.
    ///
    /// It fails if the commit does, unless a rebalance has taken the partitions away. If a consumer
    /// is dropped without this, its group notices it only after `session.timeout.ms`.
    pub async fn close(mut self) -> Result<(), Error> {
        let committed = self.give_up_all(Instant::now() + CLOSE_TIMEOUT).await;
        committed.and(self.leave().await)
    }

    async fn leave(mut self) -> Result<(), Error> {
        let Some(group) = self.group.take() else {
            return Ok(());
        };
        let was_member = group.link.is_subscribed();
        // Stop the membership task first, so that it cannot join again after the leave request.
        self.stop.disarm().cancel();
        if let Some(membership) = self.membership.take() {
            // Fails only if the task panicked. Then there is nothing to wait for.
            let _ = membership.await;
        }
        let office = match &group.requests {
            Requests::Classic(office) => office,
            Requests::Consumer(heartbeats) => {
                let left = timeout(CLOSE_TIMEOUT, heartbeats.leave()).await;
                return left.unwrap_or(Err(Error::Unanswered));
            }
        };
        let identity = group.link.identity();
        let is_known = was_member && !identity.member_id.is_empty();
        if !is_known || self.config.group_instance_id.is_some() {
            return Ok(());
        }
        let left = office.leave(&identity, "the consumer is closed");
        match timeout(CLOSE_TIMEOUT, left).await {
            Ok(Err(error)) if error.code() == Some(ErrorCode::UnknownMemberId) => Ok(()),
            outcome => outcome.unwrap_or(Err(Error::Unanswered)),
        }
    }

    /// The consumer's identity in its group. `None` without a subscription.
    pub fn group_membership(&self) -> Option<GroupMembership> {
        let group = self.group.as_ref()?;
        let identity = group.link.identity();
        group.link.is_subscribed().then(|| GroupMembership {
            group_id: group.coordinator.name().to_owned(),
            instance_id: self.config.group_instance_id.clone(),
            member_id: identity.member_id,
            generation: identity.generation,
        })
    }

    /// The assigned partitions.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        let assignment = self.shared.assignment.lock();
        let partitions = assignment.iter().map(|(partition, _)| partition);
        partitions.cloned().collect()
    }

    /// Waits for records. Returns an empty list if none arrive within `timeout`.
    ///
    /// Partitions change, listeners are called and auto commits happen only within polls. A
    /// listener can make a poll last longer than `timeout`. A consumer that does not poll for
    /// `max.poll.interval.ms` leaves its group.
    ///
    /// Cancellation safe: a cancelled poll loses no records.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        self.poll_up_to(self.config.max_poll_records, timeout).await
    }

    pub(crate) async fn poll_up_to(
        &mut self,
        records_max: usize,
        timeout: Duration,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        let now = Instant::now();
        let deadline = now.checked_add(timeout).unwrap_or(now + LONGEST_POLL);
        loop {
            let commit_at = self.auto_commit(Instant::now());
            if let Some(group) = &self.group {
                group.link.polled(Instant::now());
            }
            if !self.attend_group(deadline).await? {
                return Ok(Vec::new());
            }
            let records = self.shared.assignment.lock().poll(records_max)?;
            // A partition's buffer may now be empty, so the fetcher can fetch more.
            self.shared.wanted.notify_one();
            if !records.is_empty() {
                return Ok(records);
            }
            // A long wait counts as polling: wake up before `max.poll.interval.ms` ends.
            let alive_at = Instant::now() + self.config.max_poll_interval / 2;
            let wake_at = deadline.min(alive_at).min(commit_at.unwrap_or(deadline));
            let arrived = timeout_at(wake_at, self.shared.arrived.notified()).await;
            if arrived.is_err() && wake_at == deadline {
                return Ok(Vec::new());
            }
        }
    }

    /// The offset of the next record of a partition, once it is known.
    pub fn position(&self, topic: &str, partition: i32) -> Option<i64> {
        let assignment = self.shared.assignment.lock();
        let position = assignment.position(&TopicPartition::new(topic, partition));
        position.map(|position| position.offset)
    }

    /// Continues at this offset of a partition.
    pub fn seek(&self, topic: &str, partition: i32, offset: i64) -> Result<(), Error> {
        let position = Position {
            offset,
            leader_epoch: None,
        };
        self.move_to(topic, partition, Whereabouts::At(position))
    }

    /// Continues at the beginning or the end of a partition, or at a time.
    pub fn seek_to(&self, topic: &str, partition: i32, spec: OffsetSpec) -> Result<(), Error> {
        self.move_to(topic, partition, Whereabouts::Unknown(Start::Spec(spec)))
    }

    fn move_to(&self, topic: &str, partition: i32, to: Whereabouts) -> Result<(), Error> {
        let place = TopicPartition::new(topic, partition);
        let is_read = self.shared.assignment.lock().seek(&place, to);
        self.shared.wanted.notify_one();
        is_read.then_some(()).ok_or(Error::NotAssigned {
            topic: place.topic,
            partition,
        })
    }

    /// Pauses a partition: polls return none of its records until it is resumed.
    pub fn pause(&self, topic: &str, partition: i32) -> Result<(), Error> {
        self.set_paused(topic, partition, true)
    }

    /// Undoes a pause.
    pub fn resume(&self, topic: &str, partition: i32) -> Result<(), Error> {
        self.set_paused(topic, partition, false)
    }

    fn set_paused(&self, topic: &str, partition: i32, paused: bool) -> Result<(), Error> {
        let place = TopicPartition::new(topic, partition);
        let mut assignment = self.shared.assignment.lock();
        let assigned = assignment
            .get_mut(&place)
            .ok_or_else(|| Error::NotAssigned {
                topic: Arc::clone(&place.topic),
                partition,
            })?;
        assigned.paused = paused;
        drop(assignment);
        self.shared.wanted.notify_one();
        self.shared.arrived.notify_one();
        Ok(())
    }

    /// Finds offsets of partitions, assigned or not. With `read_committed`, the latest offset is
    /// the last stable one.
    pub async fn offsets(
        &self,
        wanted: &BTreeMap<TopicPartition, OffsetSpec>,
    ) -> BTreeMap<TopicPartition, Result<FoundOffset, Error>> {
        offsets::list_offsets(&self.cluster, wanted, self.config.isolation.code()).await
    }
}

impl std::fmt::Debug for Consumer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Consumer")
            .field("config", &self.config)
            .field("assignment", &self.assignment())
            .field("membership", &self.group_membership())
            .finish_non_exhaustive()
    }
}

/// The default `client.id` of a group member. It is unique within this process.
pub(crate) fn name_in(group_id: &str) -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed) + 1;
    format!("consumer-{group_id}-{number}")
}

/// Starts the tasks of a group.
fn join(
    coordinator: CoordinatorLink,
    protocol: GroupProtocol,
    config: &Arc<ConsumerConfig>,
    shared: &Arc<Shared>,
    stop: &CancellationToken,
) -> (Arc<Group>, JoinHandle<()>) {
    let coordinator = Arc::new(coordinator);
    let link = Arc::<Link>::default();
    let (commits, committer) = Committer::new(
        Arc::clone(&coordinator),
        Arc::clone(&link),
        config.group_instance_id.clone(),
        shared,
    );
    // The task ends when all handles that can request a commit are dropped.
    tokio::spawn(committer.run());
    let for_poll = Arc::clone(&shared.arrived);
    let stop = stop.clone();
    let (requests, membership) = match protocol {
        GroupProtocol::Classic => {
            let office = Arc::new(Office {
                coordinator: Arc::clone(&coordinator),
                config: Arc::clone(config),
            });
            let member = Member::new(Arc::clone(&office), Arc::clone(&link), for_poll, stop);
            (Requests::Classic(office), tokio::spawn(member.run()))
        }
        GroupProtocol::Consumer { remote_assignor } => {
            let profile = Profile {
                kind: GroupKind::Consumer,
                instance_id: config.group_instance_id.clone(),
                assignor: remote_assignor,
                rack: config.rack.clone(),
                max_poll_interval: config.max_poll_interval,
                allow_auto_create_topics: config.allow_auto_create_topics,
                exclude_internal_topics: config.exclude_internal_topics,
            };
            let heartbeats = Heartbeats::new(Arc::clone(&coordinator), profile);
            let member = RemoteMember::new(Arc::clone(&heartbeats), Arc::clone(&link), for_poll);
            (
                Requests::Consumer(heartbeats),
                tokio::spawn(member.run(stop)),
            )
        }
    };
    let group = Group {
        coordinator,
        link,
        commits,
        requests,
    };
    (Arc::new(group), membership)
}
