//! Reads topics as a queue, as a member of a share group (KIP-932).
//!
//! Several members read one partition. The partition's leader locks each record for one member,
//! until that member acknowledges the record or the lock ends.
//!
//! - [`config`], [`record`]: the settings, and the records that a poll returns
//! - `leaders`: runs the sessions with the partitions' leaders
//! - `session`: builds the requests to one leader; pure
//! - `exchange`: sends a request
//! - `acquired`: takes the locked records out of a response; pure
//! - `waiting`: holds these records until a poll; pure
//! - `acknowledgements`: joins acknowledgements into ranges; pure

mod acknowledgements;
mod acquired;
pub mod config;
mod exchange;
mod leaders;
pub mod record;
mod session;
mod waiting;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{Instant, sleep_until, timeout},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use self::{
    config::{AcknowledgementMode, ShareConsumerConfig},
    leaders::Leaders,
    record::{Acknowledgement, Origin, ShareRecord},
};
use crate::{
    TopicPartition,
    cluster::{Cluster, coordinator_link::CoordinatorLink, coordinators::Kind},
    consumer::{
        CLOSE_TIMEOUT, LONGEST_POLL,
        group::{
            events::{Done, Notice},
            link::Link,
            remote::{
                heartbeats::{GroupKind, Heartbeats, Profile},
                member::RemoteMember,
            },
            subscription::Subscription,
        },
        name_in,
    },
    error::Error,
};

/// A member of a share group. It needs a tokio runtime.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
/// use odradek_client::{
///     ClientConfig, ShareConsumer,
///     share::{config::ShareConsumerConfig, record::Acknowledgement},
/// };
///
/// let cluster = ClientConfig::new(vec!["127.0.0.1:9092".parse()?]);
/// let mut consumer = ShareConsumer::new(ShareConsumerConfig::new(cluster, "workers"));
/// consumer.subscribe(&["jobs".to_owned()]);
/// for job in consumer.poll(Duration::from_secs(10)).await? {
///     match &job.record.value {
///         Some(_) => consumer.acknowledge(&job, Acknowledgement::Accept),
///         None => consumer.acknowledge(&job, Acknowledgement::Reject),
///     }
/// }
/// consumer.close().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct ShareConsumer {
    config: Arc<ShareConsumerConfig>,
    leaders: Leaders,
    /// Only in the implicit mode: the records of the last poll without an acknowledgement.
    unanswered: BTreeSet<(i64, Origin, TopicPartition)>,
    link: Arc<Link>,
    /// Wakes the poll when the membership has a notice.
    noticed: Arc<Notify>,
    heartbeats: Arc<Heartbeats>,
    membership: JoinHandle<()>,
    stop: DropGuard,
}

impl ShareConsumer {
    /// A consumer that reads nothing yet.
    pub fn new(mut config: ShareConsumerConfig) -> Self {
        if config.client.client_id.is_empty() {
            config.client.client_id = name_in(&config.group_id);
        }
        let cluster = Cluster::new(config.client.clone());
        let config = Arc::new(config);
        let coordinator =
            CoordinatorLink::new(Arc::clone(&cluster), Kind::Group, config.group_id.clone());
        let profile = Profile {
            kind: GroupKind::Share,
            instance_id: None,
            assignor: None,
            rack: config.rack.clone(),
            max_poll_interval: config.max_poll_interval,
            allow_auto_create_topics: config.allow_auto_create_topics,
            exclude_internal_topics: false,
        };
        let heartbeats = Heartbeats::new(Arc::new(coordinator), profile);
        let link = Arc::default();
        let noticed = Arc::default();
        let stop = CancellationToken::new();
        let member = RemoteMember::new(
            Arc::clone(&heartbeats),
            Arc::clone(&link),
            Arc::clone(&noticed),
        );
        Self {
            leaders: Leaders::new(cluster, Arc::clone(&config), heartbeats.member_id.clone()),
            config,
            unanswered: BTreeSet::new(),
            link,
            noticed,
            heartbeats,
            membership: tokio::spawn(member.run(stop.clone())),
            stop: stop.drop_guard(),
        }
    }

    /// Subscribes to these topics, instead of earlier ones. The consumer joins its group at the
    /// next poll. With an empty list, it leaves the group.
    pub fn subscribe(&mut self, topics: &[String]) {
        if topics.is_empty() {
            self.link.unsubscribe();
            self.leaders.assign(BTreeSet::new());
        } else {
            self.link
                .subscribe(Subscription::Names(topics.iter().cloned().collect()));
        }
    }

    /// The partitions that the consumer reads. Other members may read them too.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.leaders.assignment()
    }

    /// How long a record stays locked after its fetch or renewal. `None` before the first fetch.
    pub const fn lock_duration(&self) -> Option<Duration> {
        self.leaders.lock_duration()
    }

    /// Sends the waiting acknowledgements, and waits for records. Returns an empty list if none
    /// arrive within `timeout`. The consumer stays usable after an error.
    ///
    /// Cancellation safe: a cancelled poll loses no records.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ShareRecord>, Error> {
        let deadline = Instant::now() + timeout.min(LONGEST_POLL);
        self.accept_unanswered();
        loop {
            // A loop of polls without a timeout must let the requests and the heartbeats run.
            tokio::task::coop::consume_budget().await;
            let now = Instant::now();
            self.link.polled(now);
            self.attend_group()?;
            let records = self.leaders.poll(now)?;
            if !records.is_empty() || deadline <= now {
                if self.config.acknowledgement == AcknowledgementMode::Implicit {
                    self.unanswered = records.iter().map(delivery).collect();
                }
                return Ok(records);
            }
            // A long wait counts as polling: wake up before `max.poll.interval.ms` ends.
            let alive_at = now + self.config.max_poll_interval / 2;
            tokio::select! {
                () = self.leaders.changed(now) => {}
                () = self.noticed.notified() => {}
                () = sleep_until(deadline.min(alive_at)) => {}
            }
        }
    }

    /// Notes the answer to a record of this consumer. The next poll, commit or close sends the
    /// answer. Until then, a second answer replaces the first.
    pub fn acknowledge(&mut self, record: &ShareRecord, answer: Acknowledgement) {
        let delivery = delivery(record);
        self.unanswered.remove(&delivery);
        let (offset, origin, place) = delivery;
        self.leaders.acknowledge(origin, place, offset, answer);
    }

    /// Sends the waiting acknowledgements, and returns a result for each partition that had
    /// acknowledgements since the last commit, including those that polls have sent.
    ///
    /// `Ok` means that the broker has confirmed all of them: an accepted record never returns.
    /// After an error, the partition's records may be delivered again. Do not acknowledge them a
    /// second time, because their locks are gone.
    ///
    /// Cancellation safe: the next commit returns the results.
    pub async fn commit(&mut self) -> BTreeMap<TopicPartition, Result<(), Error>> {
        self.accept_unanswered();
        self.leaders.commit().await
    }

    /// Sends the waiting acknowledgements, releases all other records, and leaves the group. It
    /// accepts nothing implicitly. Fails if an acknowledgement since the last commit has failed.
    pub async fn close(mut self) -> Result<(), Error> {
        self.stop.disarm().cancel();
        // Fails only if the task panicked. Then there is nothing to wait for.
        let _ = self.membership.await;
        let closed = async {
            let results = self.leaders.commit().await;
            self.leaders.close().await;
            let left = self.heartbeats.leave().await;
            results.into_values().chain([left]).collect()
        };
        timeout(CLOSE_TIMEOUT, closed)
            .await
            .unwrap_or(Err(Error::Unanswered))
    }

    fn accept_unanswered(&mut self) {
        for (offset, origin, place) in std::mem::take(&mut self.unanswered) {
            self.leaders
                .acknowledge(origin, place, offset, Acknowledgement::Accept);
        }
    }

    /// Handles the notice of the membership task, if there is one.
    fn attend_group(&mut self) -> Result<(), Error> {
        if let Some((number, notice)) = self.link.notice() {
            self.leaders.assign(match notice {
                Notice::Assigned(partitions) => partitions,
                Notice::Prepare { .. } => BTreeSet::new(),
                Notice::Failed { error, .. } => return Err(error),
            });
            self.link.done(number, Done::Taken);
        }
        self.link.take_error().map_or(Ok(()), Err)
    }
}

/// Identifies one delivery of a record.
fn delivery(ShareRecord { record, origin, .. }: &ShareRecord) -> (i64, Origin, TopicPartition) {
    let place = TopicPartition::new(Arc::clone(&record.topic), record.partition);
    (record.offset, *origin, place)
}
