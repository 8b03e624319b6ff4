//! Group members that use this project's own client, for the tests of groups.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use odradek_client::{
    Consumer, Properties, TopicPartition,
    consumer::{
        config::ConsumerConfig,
        group::listener::{Call, RebalanceListener},
        record::ConsumerRecord,
    },
};
use odradek_harness::{broker::Broker, wait::PATIENCE};
use tokio::{sync::Mutex, time::Instant};

/// The timeout of one poll when several members are polled in turn.
const TURN: Duration = Duration::from_millis(10);

/// A broker with a short initial rebalance delay, which also allows short session timeouts.
pub(crate) fn broker() -> Broker {
    Broker::start_with(&[
        ("group.initial.rebalance.delay.ms", "100"),
        ("group.min.session.timeout.ms", "100"),
    ])
}

/// A broker whose consumer groups and share groups settle quickly.
pub(crate) fn broker_with_quick_heartbeats() -> Broker {
    Broker::start_with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.consumer.min.heartbeat.interval.ms", "100"),
        ("group.consumer.heartbeat.interval.ms", "100"),
        ("group.share.min.heartbeat.interval.ms", "100"),
        ("group.share.heartbeat.interval.ms", "100"),
        ("offsets.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
    ])
}

/// A member of the group `readers`, with additional settings.
pub(crate) fn member(broker: &Broker, settings: &[(&str, &str)]) -> Consumer {
    let properties = Properties::default()
        .with("bootstrap.servers", broker.bootstrap())
        .with("group.id", "readers")
        .with("auto.offset.reset", "earliest")
        // No session expires by accident, even on a busy machine.
        .with("session.timeout.ms", "60000")
        .with("heartbeat.interval.ms", "100");
    let properties = settings
        .iter()
        .fold(properties, |properties, (key, value)| {
            properties.with(*key, *value)
        });
    Consumer::new(ConsumerConfig::from_properties(properties).unwrap())
}

/// Like [`member`], but subscribed to a topic.
pub(crate) fn reader(broker: &Broker, topic: &str, settings: &[(&str, &str)]) -> Consumer {
    let member = member(broker, settings);
    member.subscribe(&[topic.to_owned()]).unwrap();
    member
}

/// Polls the members in turn until the condition holds. Returns the records that they read.
pub(crate) async fn poll_until(
    what: &str,
    members: &mut [Consumer],
    mut condition: impl FnMut(&[Consumer], &[ConsumerRecord]) -> bool,
) -> Vec<ConsumerRecord> {
    let deadline = Instant::now() + PATIENCE;
    let mut records = Vec::new();
    while !condition(members, &records) {
        assert!(
            Instant::now() < deadline,
            "waited in vain for: {what}; {members:?}"
        );
        for member in members.iter_mut() {
            records.extend(member.poll(TURN).await.unwrap());
        }
    }
    records
}

/// Whether each partition of a topic is assigned to exactly one member, and the members have shares
/// as equal as possible.
pub(crate) fn is_shared(members: &[Consumer], topic: &str, partitions: i32) -> bool {
    let fair = partitions as usize / members.len();
    let mut owners: BTreeMap<i32, usize> = BTreeMap::new();
    for member in members {
        let share = share(member, topic);
        if !(fair..=fair + 1).contains(&share.len()) {
            return false;
        }
        for partition in share {
            *owners.entry(partition).or_default() += 1;
        }
    }
    owners.len() == partitions as usize && owners.values().all(|owners| *owners == 1)
}

/// The partitions of a topic that a member reads.
pub(crate) fn share(member: &Consumer, topic: &str) -> BTreeSet<i32> {
    let assignment = member.assignment().into_iter();
    let of_topic = assignment.filter(|it| &*it.topic == topic);
    of_topic.map(|it| it.partition).collect()
}

/// How often each value was read.
pub(crate) fn times_read(records: &[ConsumerRecord]) -> BTreeMap<String, usize> {
    let mut times = BTreeMap::new();
    for record in records {
        let value = record.value.clone().unwrap_or_default();
        let value = String::from_utf8(value.to_vec()).unwrap();
        *times.entry(value).or_default() += 1;
    }
    times
}

/// A rebalance listener that records each callback, and whether a commit inside it succeeds.
#[derive(Debug, Default, Clone)]
pub(crate) struct Diary {
    pub(crate) lines: Arc<Mutex<Vec<String>>>,
}

impl Diary {
    pub(crate) async fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.lines.lock().await)
    }

    fn write<'a>(
        &self,
        who: &'static str,
        consumer: &'a Consumer,
        partitions: &'a [TopicPartition],
    ) -> Call<'a> {
        let lines = Arc::clone(&self.lines);
        Box::pin(async move {
            let partitions = partitions.iter().map(|it| it.partition.to_string());
            let partitions = partitions.collect::<Vec<_>>().join(" ");
            let committed = if consumer.commit().await.is_ok() {
                ""
            } else {
                " (no commit)"
            };
            lines
                .lock()
                .await
                .push(format!("{who} {partitions}{committed}"));
        })
    }
}

impl RebalanceListener for Diary {
    fn assigned<'a>(&'a mut self, it: &'a Consumer, partitions: &'a [TopicPartition]) -> Call<'a> {
        self.write("assigned", it, partitions)
    }

    fn revoked<'a>(&'a mut self, it: &'a Consumer, partitions: &'a [TopicPartition]) -> Call<'a> {
        self.write("revoked", it, partitions)
    }

    fn lost<'a>(&'a mut self, it: &'a Consumer, partitions: &'a [TopicPartition]) -> Call<'a> {
        self.write("lost", it, partitions)
    }
}
