//! A broker's partitions on a file system in memory, for the tests of this module and of the APIs.

use std::{
    path::Path,
    sync::{Arc, atomic::AtomicI64},
    time::Duration,
};

use bytes::Bytes;
use odradek_config::Config;
use odradek_logged_errors::ErrorCheck;
use odradek_metadata::{
    MetadataImage,
    decide::{
        create_partitions::{Growth, create_partitions},
        create_topics::{NewTopic, TopicRules, create_topics},
    },
    log_start::LogStartChange,
    records::{ConfigRecord, PartitionRecord, Record, RegisterBrokerRecord, RemoveTopicRecord},
};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::{
        alter_partition::{AlterPartitionRequest, AlterPartitionResponse},
        fetch::{FetchRequest, FetchResponse, PartitionData},
    },
    records::BatchBuilder,
};
use odradek_replication::state::{
    follow::{Demand, LeaderOffsets},
    permits::{Cut, TruncationPermit},
};
use odradek_storage::{
    append::AppendRequest,
    disk::Disk,
    file_cache::FileCache,
    journal::Journal,
    log::LogContext,
    log_dir::{DirExpectation, LogDir},
    positions::PositionBudget,
    producer_state::ProducerLimits,
};
use prometheus_client::registry::Registry;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tokio_util::sync::{CancellationToken, DropGuard};
use uuid::Uuid;

pub(crate) use super::probed_disk::ProbedDisk;
use super::{
    AppendReply, Asking, ControllerEndpoint, Endpoints, Incarnation, LeaderEndpoint, Logs, Manager,
    Partition, Replicas, RequiredAcks, Route, Unreachable, apply::StoredByPartition,
};
use crate::{
    disk::DiskPool,
    machine::{clock::Clock, random::Random, threads::Threads},
    metadata::publisher::ActedIndex,
    telemetry::metrics::Metrics,
};

pub(crate) const NODE_ID: i32 = 1;
pub(crate) const FILES_MAX: usize = 100;

/// The number of threads in the disk pool.
pub(crate) const DISK_THREADS: usize = 4;

/// Partitions, the metadata that they follow, and the disk below them.
pub(crate) struct TestBroker {
    pub(crate) disk: ProbedDisk,
    pub(crate) manager: Arc<Manager>,
    pub(crate) pool: Arc<DiskPool>,
    pub(crate) now_ms: Arc<AtomicI64>,
    pub(crate) image: Arc<MetadataImage>,
    pub(crate) acted: ActedIndex,
    /// Receives new images. Without it, the applier gets them directly.
    publisher: Option<watch::Sender<Arc<MetadataImage>>>,
    _errors: ErrorCheck,
}

impl TestBroker {
    /// The partitions, as requests find them.
    pub(crate) fn replicas(&self) -> &Arc<Replicas> {
        self.manager.replicas()
    }

    /// A broker without topics on an empty disk.
    pub(crate) async fn new() -> Self {
        Self::with_config("").await
    }

    /// Like `new`, with these configuration lines.
    pub(crate) async fn with_config(config: &str) -> Self {
        Self::start(ProbedDisk::default(), Arc::new(registered()), config).await
    }

    /// Starts a broker on this disk with `image` and these configuration lines. The lines may set a
    /// node id other than 1.
    pub(crate) async fn start(disk: ProbedDisk, image: Arc<MetadataImage>, config: &str) -> Self {
        Self::try_start(disk, image, config).await.unwrap()
    }

    /// Like [`start`](Self::start), but returns an error if the start fails.
    pub(crate) async fn try_start(
        disk: ProbedDisk,
        image: Arc<MetadataImage>,
        config: &str,
    ) -> Result<Self, Box<dyn std::error::Error>> {
        let errors = ErrorCheck::begin();
        let path = Path::new("/data");
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let config = Config::for_test(path, config);
        let node_id = config.node_id;
        let expected = DirExpectation {
            node_id,
            cluster_id: None,
            new_cluster_id: "test".to_owned(),
            new_directory_id: Uuid::new_v4(),
        };
        let dir = Arc::new(LogDir::open(shared, path, &expected)?);
        let files = Arc::clone(dir.disk());
        let health = Arc::clone(dir.health());
        let id = Uuid::new_v4().as_u64_pair().1;
        let context = LogContext {
            journal: Journal::new(files, path, health, config.storage.journal_bytes, id),
            files: FileCache::new(Arc::clone(dir.disk()), FILES_MAX),
            positions: Arc::new(PositionBudget::new(1 << 20)),
            producers: ProducerLimits {
                expiration_ms: 86_400_000,
                producers_max: 1000,
            },
            health: Arc::clone(dir.health()),
        };
        let pool = DiskPool::start(DISK_THREADS.try_into().unwrap(), Threads::System).unwrap();
        pool.start_cleaning(1).unwrap();
        let now_ms = Arc::new(AtomicI64::new(1_000_000));
        let acted = ActedIndex::new();
        let manager = Arc::new(Manager::new(
            Arc::new(config),
            Logs {
                dir,
                context,
                producer_bytes_max: 1 << 20,
                fetchers_max: 64,
                random: Random::System,
            },
            Arc::clone(&pool),
            Clock::Manual(Arc::clone(&now_ms)),
            Arc::new(Metrics::new(&mut Registry::default(), [])),
            acted.clone(),
        ));
        let me = Incarnation {
            node_id,
            id: Uuid::nil(),
        };
        manager.load(&image, me).await?;
        Ok(Self {
            disk,
            manager,
            pool,
            now_ms,
            image,
            acted,
            publisher: None,
            _errors: errors,
        })
    }

    /// Stops cleanly, and starts again on the same disk.
    pub(crate) async fn restart(self) -> Self {
        self.has_ended_running().await;
        self.manager.stop().await;
        self.start_again().await
    }

    /// Starts again on the same disk, as after the death of the process.
    pub(crate) async fn crash(self) -> Self {
        self.has_ended_running().await;
        self.start_again().await
    }

    /// Applies the metadata and does the background work until the returned guard is dropped.
    pub(crate) fn run(&self) -> Running {
        let (images, watch) = watch::channel(Arc::clone(&self.image));
        let stop = CancellationToken::new();
        let endpoints = Endpoints {
            leaders: Arc::new(Alone),
            controller: Arc::new(Alone),
            controller_for_moves: Arc::new(Alone),
        };
        tokio::spawn(Arc::clone(&self.manager).run(watch, endpoints, stop.clone()));
        Running {
            images,
            _stop: stop.drop_guard(),
        }
    }

    /// From now on, the task that [`run`](Self::run) started applies the changes of the metadata.
    pub(crate) fn publish_to(&mut self, running: &Running) {
        self.publisher = Some(running.images.clone());
    }

    /// Waits for the task that [`run`](Self::run) started. The task ends some time after its guard
    /// is dropped, and holds the lock of the directory until then.
    async fn has_ended_running(&self) {
        until(|| Arc::strong_count(&self.manager) == 1).await;
    }

    async fn start_again(self) -> Self {
        let Self {
            disk,
            manager,
            pool,
            image,
            ..
        } = self;
        pool.stop();
        drop(manager);
        Self::start(disk, image, "").await
    }

    /// Creates a topic and waits until its partitions are there.
    pub(crate) async fn create(&mut self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        self.create_in_memory(name, partitions, configs);
        self.settle_logs().await;
    }

    /// Creates a topic whose logs are not there yet.
    pub(crate) fn create_in_memory(
        &mut self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) {
        let topic = NewTopic {
            name: name.to_owned(),
            partitions,
            replication_factor: 1,
            configs: configs
                .iter()
                .map(|(k, v)| ((*k).into(), Some((*v).into())))
                .collect(),
            ..Default::default()
        };
        let rules = TopicRules {
            default_partitions: 1,
            default_replication_factor: 1,
            schema: &odradek_config::schema::Schema,
        };
        let created = create_topics(&self.image, &[topic], rules, Uuid::new_v4).remove(0);
        self.take_over(created.unwrap().records);
    }

    /// Adds partitions to a topic and waits until they exist.
    pub(crate) async fn grow(&mut self, name: &str, partitions: i32) {
        let growth = Growth {
            topic: name.to_owned(),
            partitions,
            assignments: None,
        };
        let records = create_partitions(&self.image, &[growth]).remove(0);
        self.commit(records.unwrap()).await;
    }

    /// Deletes a topic and waits until its partitions are gone.
    pub(crate) async fn delete(&mut self, name: &str) {
        let topic_id = self.image.topic(name).unwrap().id;
        self.commit(vec![RemoveTopicRecord { topic_id }.into()])
            .await;
    }

    /// The state of a partition, to be changed and given to [`take_over`](Self::take_over).
    pub(crate) fn partition_record(&self, topic: &str, index: i32) -> PartitionRecord {
        let topic = self.image.topic(topic).unwrap();
        let partition = topic.partition(index).unwrap().clone();
        PartitionRecord {
            topic_id: topic.id,
            partition: index,
            replicas: BrokerId::list_to_wire(&partition.replicas),
            directories: partition.directories,
            isr: BrokerId::list_to_wire(&partition.isr),
            leader: BrokerId::to_wire(partition.leader),
            leader_epoch: partition.leader_epoch.0,
            partition_epoch: partition.partition_epoch.0,
            ..Default::default()
        }
    }

    /// Makes broker `leader` lead a partition in the next leader epoch, in memory only. Brokers 1
    /// and 2 have its replicas, and `isr` are in sync.
    pub(crate) fn elect(&mut self, topic: &str, index: i32, leader: i32, isr: &[i32]) {
        let mut record = self.partition_record(topic, index);
        record.replicas = vec![1, 2];
        record.directories = Vec::new();
        record.isr = isr.to_vec();
        record.leader = leader;
        record.leader_epoch += 1;
        record.partition_epoch += 1;
        self.take_over(vec![record.into()]);
    }

    /// Applies a change of the metadata in memory only.
    pub(crate) fn take_over(&mut self, records: Vec<Record>) {
        let mut image = MetadataImage::clone(&self.image);
        image.applied_index += 1;
        let index = image.applied_index;
        for record in records {
            image.apply(record, index).unwrap();
        }
        self.image = Arc::new(image);
        match &self.publisher {
            Some(publisher) => publisher.send(Arc::clone(&self.image)).unwrap(),
            None => self.manager.applier.take_over(&self.image),
        }
    }

    /// Sets a topic's configuration and waits until it is in force.
    pub(crate) async fn configure(&mut self, topic: &str, key: &str, value: &str) {
        let record = ConfigRecord {
            resource_type: 2,
            resource_name: topic.to_owned(),
            key: key.to_owned(),
            value: Some(value.to_owned()),
        };
        self.commit(vec![record.into()]).await;
    }

    async fn commit(&mut self, records: Vec<Record>) {
        self.take_over(records);
        self.settle_logs().await;
    }

    /// Creates, deletes and configures logs as the metadata says.
    pub(crate) async fn settle_logs(&self) {
        let applier = &self.manager.applier;
        let _ = applier.settle_logs(&StoredByPartition::new()).await;
    }

    /// Does the regular check of the open logs now.
    pub(crate) async fn look_for_unusable(&self) {
        self.manager.applier.look_for_unusable().await;
    }

    /// Opens the logs for which there was no space.
    pub(crate) async fn has_space_again(&self) {
        self.manager.applier.retry_without_space();
        self.settle_logs().await;
    }

    /// A partition that is served.
    pub(crate) fn partition(&self, topic: &str, index: i32) -> Arc<Partition> {
        self.replicas().partition(topic, index).unwrap()
    }

    /// Names in the log directory, sorted.
    pub(crate) fn directories(&self) -> Vec<String> {
        Self::directories_on(&self.disk)
    }

    /// Names in the log directory on that disk, sorted.
    pub(crate) fn directories_on(disk: &ProbedDisk) -> Vec<String> {
        let entries = disk.list(Path::new("/data")).unwrap();
        let mut names: Vec<_> = entries
            .into_iter()
            .filter(|entry| entry.kind == odradek_storage::disk::EntryKind::Directory)
            .map(|entry| entry.name)
            .collect();
        names.sort();
        names
    }
}

/// The endpoints of a broker that cannot reach any other broker.
#[derive(Debug)]
struct Alone;

impl LeaderEndpoint for Alone {
    fn fetch(&self, _: Route, _: FetchRequest) -> Asking<'_, FetchResponse> {
        Box::pin(async { Err(Unreachable("there is nobody else".to_owned())) })
    }
}

impl ControllerEndpoint for Alone {
    fn raise_log_starts(&self, _: Vec<LogStartChange>) -> Asking<'_, ()> {
        Box::pin(async { Err(Unreachable("there is no quorum".to_owned())) })
    }

    fn alter_partitions(&self, _: AlterPartitionRequest) -> Asking<'_, AlterPartitionResponse> {
        Box::pin(async { Err(Unreachable("there is nobody else".to_owned())) })
    }
}

/// A guard. Dropping it stops the task that [`TestBroker::run`] started.
pub(crate) struct Running {
    images: watch::Sender<Arc<MetadataImage>>,
    _stop: DropGuard,
}

/// Waits for a condition.
#[track_caller]
pub(crate) fn until(mut condition: impl FnMut() -> bool) -> impl Future<Output = ()> {
    let caller = std::panic::Location::caller();
    async move {
        let deadline = Instant::now() + Duration::from_mins(1);
        while !condition() {
            assert!(
                Instant::now() < deadline,
                "the condition at {caller} did not come true in time"
            );
            sleep(Duration::from_millis(1)).await;
        }
    }
}

fn registered() -> MetadataImage {
    let mut image = MetadataImage::default();
    let broker = RegisterBrokerRecord {
        broker_id: NODE_ID,
        ..Default::default()
    };
    image.apply(broker.into(), 1).unwrap();
    image.applied_index = 1;
    image
}

/// A batch with one record for each value.
pub(crate) fn records(values: &[&str]) -> Bytes {
    let batch = values.iter().fold(BatchBuilder::new(), |batch, value| {
        batch.record(1_000_000, None, Some(value.as_bytes()))
    });
    batch.build().to_bytes()
}

/// A batch of one record of an idempotent producer.
pub(crate) fn idempotent_records(producer_id: i64, sequence: i32, value: &str) -> Bytes {
    BatchBuilder::new()
        .producer(producer_id, 0, sequence)
        .record(1_000_000, None, Some(value.as_bytes()))
        .build()
        .to_bytes()
}

/// Enqueues records with `acks=all`.
pub(crate) fn enqueue(partition: &Arc<Partition>, records: Bytes) -> AppendReply {
    partition.enqueue_append(AppendRequest::new(records), RequiredAcks::All)
}

/// Appends one record, and returns its offset.
pub(crate) async fn append(broker: &TestBroker, topic: &str, index: i32, value: &str) -> i64 {
    let reply = enqueue(&broker.partition(topic, index), records(&[value]));
    reply.await.unwrap().unwrap().appended.base_offset
}

/// Appends batches to a follower's log, as if its leader had sent and committed them.
pub(crate) fn copy_as_committed(follower: &Arc<Partition>, batches: Bytes) {
    let told = LeaderOffsets {
        high_watermark: i64::MAX,
        log_start: 0,
    };
    let epoch = follower.leader_epoch();
    follower.append_fetched(epoch, batches, told).unwrap();
    follower.start_syncs();
}

/// Truncates a follower's log, as if it had diverged from that of its leader.
pub(crate) fn cut_from(follower: &Arc<Partition>, offset: i64) {
    follower
        .truncate(permit(follower, Cut::From(offset)), None)
        .unwrap();
}

impl Replicas {
    /// Without it, each log of a test broker syncs its own file.
    pub(crate) fn enable_journal(&self) {
        self.logs.context.journal.enable();
    }
}

impl Partition {
    /// The log is compacted below this offset.
    pub(crate) fn cleaned_to(&self) -> i64 {
        self.cleaning().cleaned_to()
    }
}

/// The permit that a follower gets when its leader demands `cut`.
pub(crate) fn permit(follower: &Partition, cut: Cut) -> TruncationPermit {
    let mut data = PartitionData::default();
    match cut {
        Cut::From(offset) => data.diverging_epoch.end_offset = offset,
        Cut::RestartAt(offset) => {
            data.error_code = ErrorCode::OffsetOutOfRange;
            data.log_start_offset = offset;
        }
    }
    match follower.update(|it| it.leader_answered(it.leader_epoch(), &data, follower.view())) {
        Ok(Demand::Truncate(permit)) => permit,
        other => panic!("no permit: {other:?}"),
    }
}
