//! Three brokers in one process that replicate from each other. They use no sockets, and the
//! controller is a hand-written fake. Everything else is the real broker code.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::BytesMut;
use odradek_metadata::{
    MetadataImage, PartitionImage,
    log_start::LogStartChange,
    records::{ConfigRecord, PartitionRecord, Record, RegisterBrokerRecord, TopicRecord},
};
use odradek_protocol::{
    BrokerId, ErrorCode, Records,
    messages::{
        alter_partition::{
            AlterPartitionRequest, AlterPartitionResponse, PartitionRequest, PartitionResponse,
            RECOVERING, TopicResponse,
        },
        fetch::{FetchRequest, FetchResponse},
    },
};
use odradek_storage::read::{Located, LogSlice, ReadRequest};
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::{CancellationToken, DropGuard};
use uuid::Uuid;

use crate::{
    api::records::fetch::{FetchParts, answer},
    disk::DiskPool,
    fetch::{SessionCache, nearest::Nearest, reading::Reader},
    machine::random::Random,
    replica::{
        Asking, ControllerEndpoint, Endpoints, FetcherKind, FollowerIdentity, LeaderEndpoint,
        Partition, Replicas, Route, Unreachable,
        test_support::{ProbedDisk, TestBroker, until},
    },
};

/// The broker ids.
pub(super) const ALL: [i32; 3] = [1, 2, 3];

/// How long the logs may take to become equal after the last write.
const AGREEMENT_TIME_MAX: Duration = Duration::from_secs(40);

/// See the module's documentation.
pub(super) struct Cluster {
    brokers: BTreeMap<i32, TestBroker>,
    pub(super) network: Arc<Network>,
    _stop: DropGuard,
}

/// The fake network between the brokers, and the fake controller.
#[derive(Debug)]
pub(super) struct Network {
    /// The committed metadata. Code that sends on this channel acts as the controller.
    images: watch::Sender<Arc<MetadataImage>>,
    listening: Mutex<BTreeMap<BrokerId, Arc<Listening>>>,
    /// Brokers that are cut off from the network in both directions.
    isolated: Mutex<BTreeSet<i32>>,
    /// If set, every second response of the controller is lost after the request was executed.
    loses_answers: AtomicBool,
    proposals: AtomicUsize,
    /// The connections for replicas that are behind hang while this is `true`.
    pub(super) holds_catch_up: watch::Sender<bool>,
    /// The next fetch on such a connection fails, as if its watchdog had closed it.
    pub(super) drops_catch_up: AtomicBool,
    /// The fetches of a broker hang from this offset on.
    copy_limits: watch::Sender<BTreeMap<BrokerId, i64>>,
}

#[derive(Debug)]
struct Listening {
    replicas: Arc<Replicas>,
    sessions: SessionCache,
    disk: Arc<DiskPool>,
}

/// The connections of one broker to the others. Each connection handles one request at a time.
#[derive(Debug)]
struct Dialler {
    me: BrokerId,
    network: Arc<Network>,
    connections: Mutex<BTreeMap<Route, Connection>>,
}

/// Locked while a request is in flight.
type Connection = Arc<tokio::sync::Mutex<()>>;

impl Cluster {
    /// Three brokers with these lines in their configuration, and no topics. The tests shrink the
    /// ISR to its leader, so `min.insync.replicas` is 1 unless they set it.
    pub(super) async fn start(config: &str) -> Self {
        let mut image = MetadataImage::default();
        for (index, broker_id) in (1..).zip(ALL) {
            let broker = RegisterBrokerRecord {
                broker_id,
                ..Default::default()
            };
            image.apply(broker.into(), index).unwrap();
            image.applied_index = index;
        }
        let image = Arc::new(image);
        let network = Arc::new(Network {
            images: watch::Sender::new(Arc::clone(&image)),
            listening: Mutex::default(),
            isolated: Mutex::default(),
            loses_answers: AtomicBool::new(false),
            proposals: AtomicUsize::new(0),
            holds_catch_up: watch::Sender::new(false),
            drops_catch_up: AtomicBool::new(false),
            copy_limits: watch::Sender::default(),
        });
        let stop = CancellationToken::new();
        let mut brokers = BTreeMap::new();
        for id in ALL {
            let config = format!("node.id={id}\nmin.insync.replicas=1\n{config}");
            let broker = TestBroker::start(ProbedDisk::default(), Arc::clone(&image), &config);
            let broker = broker.await;
            let listening = Listening {
                replicas: Arc::clone(broker.replicas()),
                sessions: SessionCache::new(0, Random::System),
                disk: Arc::clone(&broker.pool),
            };
            let listening = Arc::new(listening);
            network.listening.lock().insert(BrokerId(id), listening);
            let dialler = Arc::new(Dialler {
                me: BrokerId(id),
                network: Arc::clone(&network),
                connections: Mutex::default(),
            });
            let endpoints = Endpoints {
                leaders: Arc::clone(&dialler) as _,
                controller: Arc::clone(&dialler) as _,
                controller_for_moves: dialler,
            };
            let manager = Arc::clone(&broker.manager);
            let (learned, images) = watch::channel(Arc::clone(&image));
            tokio::spawn(Arc::clone(&network).inform(id, learned));
            tokio::spawn(manager.run(images, endpoints, stop.clone()));
            brokers.insert(id, broker);
        }
        Self {
            brokers,
            network,
            _stop: stop.drop_guard(),
        }
    }

    /// Creates a topic with one partition on these brokers, and waits for its logs. The first
    /// broker is the leader.
    pub(super) async fn create(&self, name: &str, replicas: &[i32], configs: &[(&str, &str)]) {
        let topic_id = Uuid::new_v4();
        let topic = TopicRecord {
            topic_id,
            name: name.to_owned(),
        };
        let partition = PartitionRecord {
            topic_id,
            partition: 0,
            replicas: replicas.to_vec(),
            isr: replicas.to_vec(),
            leader: replicas[0],
            ..Default::default()
        };
        let configs = configs.iter().map(|(key, value)| {
            let record = ConfigRecord {
                resource_type: 2,
                resource_name: name.to_owned(),
                key: (*key).to_owned(),
                value: Some((*value).to_owned()),
            };
            record.into()
        });
        let records = [topic.into(), partition.into()].into_iter().chain(configs);
        self.network.commit(records.collect());
        let has_log = |id: &i32| self.open(*id, name).is_some();
        until(|| replicas.iter().all(has_log)).await;
    }

    /// The metadata of partition 0.
    pub(super) fn partition(&self, topic: &str) -> PartitionImage {
        let image = self.network.images.borrow();
        image.topic(topic).unwrap().partition(0).unwrap().clone()
    }

    /// Applies `change` to the metadata of partition 0.
    pub(super) fn change(&self, topic: &str, change: impl FnOnce(&mut PartitionRecord)) {
        self.change_with(topic, Vec::new(), change);
    }

    /// Like [`change`](Self::change), with more `records` in the same entry.
    pub(super) fn change_with(
        &self,
        topic: &str,
        mut records: Vec<Record>,
        change: impl FnOnce(&mut PartitionRecord),
    ) {
        self.network.images.send_modify(|image| {
            let topic = image.topic(topic).unwrap();
            let mut record = record(topic.id, topic.partition(0).unwrap());
            change(&mut record);
            record.partition_epoch += 1;
            records.push(record.into());
            commit(image, records);
        });
    }

    /// Makes a broker lead in the next leader epoch.
    pub(super) fn elect(&self, topic: &str, leader: i32) {
        self.change(topic, |partition| {
            partition.leader = leader;
            partition.leader_epoch += 1;
        });
    }

    /// Fences a silent broker as the controller does. Another in-sync replica takes over its
    /// leadership. The broker leaves the in-sync set, unless it is the last member.
    pub(super) fn fence(&self, broker: i32) {
        self.change("t", |partition| {
            let others = partition.isr.iter().copied().filter(|id| *id != broker);
            let others: Vec<_> = others.collect();
            let Some(next) = others.first().copied() else {
                return;
            };
            partition.isr = others;
            if partition.leader == broker {
                partition.leader = next;
                partition.leader_epoch += 1;
            }
        });
    }

    /// Changes whether the metadata lists a broker as alive. Its partitions stay as they are.
    pub(super) fn register(&self, broker_id: i32, is_alive: bool) {
        let broker = RegisterBrokerRecord {
            broker_id,
            broker_epoch: broker_id.into(),
            fenced: !is_alive,
            ..Default::default()
        };
        self.network.commit(vec![broker.into()]);
    }

    /// The replica of partition 0 on a broker, leader or follower. `None` while it has no log.
    pub(super) fn open(&self, broker: i32, topic: &str) -> Option<Arc<Partition>> {
        let online = self.brokers[&broker].replicas().online();
        online
            .into_iter()
            .find(|partition| &**partition.topic() == topic)
    }

    /// The replica of partition 0 on a broker.
    pub(super) fn replica(&self, broker: i32, topic: &str) -> Arc<Partition> {
        self.open(broker, topic).unwrap()
    }

    /// The disk of a broker.
    pub(super) fn disk(&self, broker: i32) -> &ProbedDisk {
        &self.brokers[&broker].disk
    }

    /// Deletes the folder of partition 0 on a broker, and lets the broker notice that.
    pub(super) async fn delete_folder(&self, broker: i32, topic: &str) {
        let folder = std::path::PathBuf::from(format!("/data/{topic}-0"));
        odradek_disk::remove_dir_all(&self.disk(broker).memory, &folder).unwrap();
        self.brokers[&broker].look_for_unusable().await;
    }

    /// The partitions of a broker.
    pub(super) fn replicas(&self, broker: i32) -> &Arc<Replicas> {
        self.brokers[&broker].replicas()
    }

    /// Waits until the logs on these brokers end at the same offset and are fully committed. Then
    /// compares them byte by byte, and returns the bytes.
    pub(super) async fn agree(&self, topic: &str, brokers: &[i32]) -> Vec<u8> {
        let replicas: Vec<_> = brokers.iter().map(|id| self.replica(*id, topic)).collect();
        let ends = |replica: &Arc<Partition>| {
            let view = replica.view();
            let start = view.log_start_offset();
            (start, replica.high_watermark(), view.log_end_offset())
        };
        let agreement = until(|| {
            let first = ends(&replicas[0]);
            first.1 == first.2 && replicas.iter().all(|replica| ends(replica) == first)
        });
        if timeout(AGREEMENT_TIME_MAX, agreement).await.is_err() {
            let state = |replica: &Arc<Partition>| {
                let following = replica.following();
                (ends(replica), following, replica.replica_counts())
            };
            let states: Vec<_> = replicas.iter().map(state).collect();
            panic!(
                "the logs do not agree: {states:?}, {:?}",
                self.partition(topic)
            );
        }
        let logs: Vec<_> = replicas.iter().map(|replica| bytes_of(replica)).collect();
        for (id, log) in brokers.iter().zip(&logs) {
            assert!(
                *log == logs[0],
                "the logs of {} and {id} differ",
                brokers[0]
            );
        }
        logs.into_iter().next().unwrap()
    }
}

impl Network {
    /// Cuts a broker off from the network in both directions, or reconnects it.
    pub(super) fn isolate(&self, broker: i32, isolated: bool) {
        let mut all = self.isolated.lock();
        if isolated {
            all.insert(broker);
        } else {
            all.remove(&broker);
        }
    }

    /// Lets the fetches of a broker hang from `offset` on, until the next call.
    pub(super) fn limit_copy(&self, broker: i32, offset: i64) {
        self.copy_limits.send_modify(|limits| {
            limits.insert(BrokerId(broker), offset);
        });
    }

    /// Turns the loss of every second controller response on or off.
    pub(super) fn lose_answers(&self, lost: bool) {
        self.loses_answers.store(lost, Ordering::Relaxed);
    }

    /// Passes new metadata to a broker while it is not isolated.
    async fn inform(self: Arc<Self>, broker: i32, learned: watch::Sender<Arc<MetadataImage>>) {
        let mut images = self.images.subscribe();
        images.mark_changed();
        while images.changed().await.is_ok() {
            // The image is read before the check. Otherwise it could be from after an isolation.
            let mut image = Arc::clone(&images.borrow_and_update());
            while self.isolated.lock().contains(&broker) {
                sleep(Duration::from_millis(1)).await;
                image = Arc::clone(&images.borrow_and_update());
            }
            if learned.send(image).is_err() {
                return;
            }
        }
    }

    fn check(&self, one: BrokerId, other: BrokerId) -> Result<(), Unreachable> {
        let isolated = self.isolated.lock();
        if isolated.contains(&one.0) || isolated.contains(&other.0) {
            return Err(Unreachable("as the test wants".to_owned()));
        }
        Ok(())
    }

    fn commit(&self, records: Vec<Record>) {
        self.images.send_modify(|image| commit(image, records));
    }

    /// Accepts or refuses one AlterPartition proposal, as the controller does.
    fn decide(&self, topic_id: Uuid, asked: &PartitionRequest) -> PartitionResponse {
        let mut response = PartitionResponse {
            partition_index: asked.partition_index,
            error_code: ErrorCode::InvalidUpdateVersion,
            ..Default::default()
        };
        self.images.send_if_modified(|image| {
            let topic = image.topic_by_id(topic_id).unwrap();
            let current = topic.partition(asked.partition_index).unwrap();
            if (current.leader_epoch.0, current.partition_epoch.0)
                != (asked.leader_epoch, asked.partition_epoch)
            {
                return false;
            }
            let mut record = record(topic_id, current);
            record.isr.clone_from(&asked.new_isr);
            if !record.isr.contains(&record.leader) {
                record.leader = record.isr[0];
                record.leader_epoch += 1;
            } else if asked.leader_recovery_state == RECOVERING {
                record.leader_epoch += 1;
            }
            record.partition_epoch += 1;
            commit(image, vec![record.into()]);
            response.error_code = ErrorCode::None;
            true
        });
        response
    }
}

fn record(topic_id: Uuid, partition: &PartitionImage) -> PartitionRecord {
    PartitionRecord {
        topic_id,
        partition: 0,
        replicas: BrokerId::list_to_wire(&partition.replicas),
        directories: Vec::new(),
        isr: BrokerId::list_to_wire(&partition.isr),
        leader: BrokerId::to_wire(partition.leader),
        leader_epoch: partition.leader_epoch.0,
        partition_epoch: partition.partition_epoch.0,
        ..PartitionRecord::default()
    }
}

fn commit(image: &mut Arc<MetadataImage>, records: Vec<Record>) {
    let mut next = MetadataImage::clone(image);
    next.applied_index += 1;
    let index = next.applied_index;
    for record in records {
        next.apply(record, index).unwrap();
    }
    *image = Arc::new(next);
}

impl LeaderEndpoint for Dialler {
    fn fetch(&self, route: Route, request: FetchRequest) -> Asking<'_, FetchResponse> {
        let connection = Arc::clone(self.connections.lock().entry(route).or_default());
        let Route { leader, kind, .. } = route;
        Box::pin(async move {
            let _one_after_the_other = connection.lock().await;
            if kind == FetcherKind::CatchUp {
                if self.network.drops_catch_up.swap(false, Ordering::Relaxed) {
                    return Err(Unreachable("the connection was dropped".to_owned()));
                }
                let mut held = self.network.holds_catch_up.subscribe();
                held.wait_for(|is_held| !is_held).await.unwrap();
            }
            let asked = request.topics.iter().flat_map(|topic| &topic.partitions);
            let offset = asked.map(|it| it.fetch_offset).max().unwrap_or(0);
            let mut limits = self.network.copy_limits.subscribe();
            let allowed =
                limits.wait_for(|it| it.get(&self.me).is_none_or(|limit| offset < *limit));
            allowed.await.unwrap();
            self.network.check(self.me, leader)?;
            let listening = Arc::clone(&self.network.listening.lock()[&leader]);
            let mut nearest = Nearest::default();
            nearest.reads_followers = kind == FetcherKind::Scrub;
            let parts = FetchParts {
                count: &|_, _, _| {},
                end_poll: &tokio::sync::Notify::new(),
                replicas: &listening.replicas,
                sessions: &listening.sessions,
                disk: &listening.disk,
                now_ms: 0,
                response_bytes_max: i32::MAX,
                nearest: &nearest,
                is_rack_aware: false,
                may_read: &|_| Ok(()),
            };
            let reader = Reader::Follower(FollowerIdentity {
                broker: BrokerId(request.replica_state.replica_id),
                broker_epoch: u64::try_from(request.replica_state.replica_epoch).ok(),
            });
            let reader = if nearest.reads_followers {
                Reader::Scrub
            } else {
                reader
            };
            let (mut response, slices, _) = answer(parts, true, Ok(reader), request).await;
            fill(&mut response, slices)?;
            self.network.check(self.me, leader)?;
            Ok(response)
        })
    }
}

impl ControllerEndpoint for Dialler {
    fn raise_log_starts(&self, _: Vec<LogStartChange>) -> Asking<'_, ()> {
        Box::pin(async { Err(Unreachable("there is no quorum".to_owned())) })
    }

    fn alter_partitions(
        &self,
        request: AlterPartitionRequest,
    ) -> Asking<'_, AlterPartitionResponse> {
        Box::pin(async move {
            self.network.check(self.me, self.me)?;
            let topics = request.topics.iter().map(|topic| {
                let decide = |asked| self.network.decide(topic.topic_id, asked);
                TopicResponse {
                    topic_id: topic.topic_id,
                    partitions: topic.partitions.iter().map(decide).collect(),
                }
            });
            let response = AlterPartitionResponse {
                topics: topics.collect(),
                ..Default::default()
            };
            let number = self.network.proposals.fetch_add(1, Ordering::Relaxed);
            if self.network.loses_answers.load(Ordering::Relaxed) && number.is_multiple_of(2) {
                return Err(Unreachable("as the test wants".to_owned()));
            }
            Ok(response)
        })
    }
}

/// Copies the records into the gaps of the response, as the socket layer does.
fn fill(response: &mut FetchResponse, slices: Vec<LogSlice>) -> Result<(), Unreachable> {
    let topics = response.responses.iter_mut();
    let partitions = topics.flat_map(|topic| &mut topic.partitions);
    let gaps = partitions.filter(|partition| !partition.records.is_empty());
    for (partition, slice) in gaps.zip(slices) {
        // A read from a log that is being truncated closes the connection.
        let bytes = read(&slice).map_err(|error| Unreachable(error.to_string()))?;
        partition.records = Records::Inline(bytes.into());
    }
    Ok(())
}

fn read(slice: &LogSlice) -> std::io::Result<Vec<u8>> {
    let mut bytes = vec![0; slice.len as usize];
    slice.file.read_exact_at(&mut bytes, slice.position)?;
    Ok(bytes)
}

/// Every batch of a log.
pub(super) fn bytes_of(partition: &Partition) -> Vec<u8> {
    let view = partition.view();
    let mut bytes = BytesMut::new();
    let mut offset = view.log_start_offset();
    while offset < view.log_end_offset() {
        let request = ReadRequest {
            offset,
            upper_offset: i64::MAX,
            max_bytes: u32::MAX,
            at_least_one: true,
        };
        let Located::Slice(slice) = view.locate_on_disk(&request).unwrap() else {
            panic!("no batch at {offset}");
        };
        let batches = read(&slice).unwrap();
        let all = odradek_protocol::records::Batches::new(batches.clone().into());
        offset = all
            .map(|batch| batch.unwrap().header().next_offset())
            .last()
            .unwrap();
        bytes.extend_from_slice(&batches);
    }
    bytes.into()
}
