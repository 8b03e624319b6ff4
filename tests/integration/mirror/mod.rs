//! Mirrors between two clusters of one broker each. `tests/sim` has larger clusters and faults.

mod acls;
mod disguise;
mod drills;
pub(crate) mod fetch;
mod groups;
mod imitation;
mod lived_in;
mod managed;
mod promotion;
mod replica;
mod restrictions;
mod sync;
mod tool;

use std::time::{Duration, Instant};

use bytes::Bytes;
use odradek_client::{
    Address, Admin, ClientConfig,
    admin::mirrors::{MirrorSpec, MirrorState, MirrorStatus, MirrorTopic, Promotion},
};
use odradek_harness::{
    broker::{Broker, Setup},
    wait::{self, PATIENCE},
};
use odradek_protocol::{
    ErrorCode, messages::produce::PartitionProduceResponse, records::RecordBatch,
};

use crate::{
    librdkafka::client::{topic_id, watermarks},
    raw::{
        fetch::{batches, fetch},
        produce::produce,
        wire::Wire,
    },
};

/// The mirror that [`Pair::mirror`] creates.
pub(crate) const NAME: &str = "move";

/// A broker that does the periodic work of its mirrors without delay.
pub(crate) fn setup() -> Setup {
    Setup::default()
        .set("mirror.sync.interval.ms", "100")
        .set("group.initial.rebalance.delay.ms", "0")
        .set("offsets.topic.num.partitions", "2")
        .set("transaction.state.log.num.partitions", "1")
}

pub(crate) fn admin(broker: &Broker) -> Admin {
    let addresses = Address::parse_list(&broker.bootstrap()).unwrap();
    Admin::new(ClientConfig::new(addresses))
}

#[derive(Debug)]
pub(crate) struct Pair {
    pub(crate) source: Broker,
    pub(crate) target: Broker,
}

impl Pair {
    pub(crate) fn start() -> Self {
        Self::start_with(setup(), setup())
    }

    pub(crate) fn start_with(source: Setup, target: Setup) -> Self {
        let [mut source, mut target] = [source, target].map(|it| it.launch_on(|_| {}));
        source.wait_until_ready();
        target.wait_until_ready();
        Self { source, target }
    }

    /// Creates the mirror [`NAME`] for these topics and for all groups.
    pub(crate) async fn mirror(&self, patterns: &[&str]) {
        let spec = MirrorSpec::new(self.source.bootstrap(), patterns.iter().copied());
        let admin = admin(&self.target);
        Box::pin(admin.create_mirror(NAME, &spec)).await.unwrap();
    }

    pub(crate) async fn status(&self) -> MirrorStatus {
        self.status_when("a status", |_| true).await
    }

    pub(crate) async fn status_when(
        &self,
        what: &str,
        is_wanted: impl Fn(&MirrorStatus) -> bool,
    ) -> MirrorStatus {
        status_when(&self.target, NAME, what, is_wanted).await
    }

    /// Waits until the copy has all records that the source has now.
    pub(crate) async fn wait_in_sync(&self, topic: &str) -> MirrorStatus {
        self.wait_for_state(&[topic], MirrorState::InSync).await
    }

    /// A planned promotion without a fence. Waits until it is done.
    pub(crate) async fn promote(&self, topics: &[&str]) -> MirrorStatus {
        self.promote_as(topics, Promotion::Confirmed).await
    }

    pub(crate) async fn force(&self, topics: &[&str]) -> MirrorStatus {
        self.promote_as(topics, Promotion::Forced).await
    }

    pub(crate) async fn promote_as(&self, topics: &[&str], promotion: Promotion) -> MirrorStatus {
        let names: Vec<_> = topics.iter().map(|&it| it.to_owned()).collect();
        let admin = admin(&self.target);
        let asked = Box::pin(admin.promote_mirror_topics(NAME, &names, promotion));
        asked.await.unwrap();
        wait_until_writable(&self.target, topics).await
    }

    pub(crate) async fn wait_for_state(&self, topics: &[&str], state: MirrorState) -> MirrorStatus {
        let is_wanted = |status: &MirrorStatus| {
            let mut found = topics.iter().map(|it| status.topic(it));
            found.all(|it| it.is_some_and(|it| it.state == state))
        };
        self.status_when(state.name(), is_wanted).await
    }

    /// Compares the batches of both brokers byte by byte.
    #[track_caller]
    pub(crate) fn assert_same_log(&self, topic: &str, partition: i32) {
        let [original, copy] = [&self.source, &self.target].map(|broker| {
            let log = log(broker, topic, partition);
            log.iter().map(RecordBatch::to_bytes).collect::<Vec<_>>()
        });
        assert_eq!(original, copy, "{topic}-{partition}");
    }
}

/// Waits until these topics are promoted, and their leaders have applied that. A partition shows
/// its end only if its leader reports in the leader epoch that the metadata has.
async fn wait_until_writable(broker: &Broker, topics: &[&str]) -> MirrorStatus {
    let is_writable = |topic: &MirrorTopic| {
        let mut partitions = topic.partitions.iter();
        topic.state == MirrorState::Promoted
            && partitions.all(|it| it.promoted_offset.is_none() || it.end_offset.is_some())
    };
    let is_wanted = |status: &MirrorStatus| {
        let mut found = topics.iter().map(|it| status.topic(it));
        found.all(|it| it.is_some_and(is_writable))
    };
    status_when(broker, NAME, "the promotion", is_wanted).await
}

/// Waits until the status of a mirror is as wanted. A failure shows the last status.
pub(crate) async fn status_when(
    broker: &Broker,
    name: &str,
    what: &str,
    is_wanted: impl Fn(&MirrorStatus) -> bool,
) -> MirrorStatus {
    let admin = admin(broker);
    let began = Instant::now();
    loop {
        match Box::pin(admin.describe_mirror(name)).await {
            Ok(status) if is_wanted(&status) => return status,
            last => assert!(
                began.elapsed() < PATIENCE,
                "waited in vain for {what}: {last:#?}"
            ),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Produces to the first partition of a topic. A mirror raises leader epochs in the background,
/// which refuses the appends in progress. Like any client, this sends such a batch again.
fn produce_to(
    broker: &Broker,
    topic: &str,
    batch: &Bytes,
) -> Result<i64, PartitionProduceResponse> {
    let mut wire = Wire::connect(broker);
    let id = topic_id(&mut wire, topic);
    wait::until("an answer of the leader", || {
        match produce(&mut wire, id, 0, batch.clone()) {
            Err(it) if it.error_code == ErrorCode::NotLeaderOrFollower => None,
            answer => Some(answer),
        }
    })
}

/// The batches of a partition from its log start to its high watermark.
pub(crate) fn log(broker: &Broker, topic: &str, partition: i32) -> Vec<RecordBatch> {
    let (mut offset, end) = watermarks(broker, topic, partition);
    let mut wire = Wire::connect(broker);
    let id = topic_id(&mut wire, topic);
    let mut log: Vec<RecordBatch> = Vec::new();
    wait::until("the end of the log", || {
        let fetched = fetch(&mut wire, id, partition, offset);
        log.extend(batches(&fetched));
        offset = log.last().map_or(offset, |it| it.header().next_offset());
        (fetched.error_code == ErrorCode::None && end <= offset).then_some(())
    });
    log
}
