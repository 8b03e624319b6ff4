//! The real broker on a simulated machine. It runs all code except the sockets. The caller provides
//! the file system, the network, the clock and the random numbers.
//!
//! A [`SimulatedBroker`] runs in the tokio runtime that started it, and has no threads. Dropping
//! that runtime simulates a crash. With a paused clock, a seeded runtime and a seeded machine, the
//! same requests always cause the same behaviour.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    pin::pin,
    sync::{Arc, Weak, atomic::AtomicI64},
    task::{Context, Poll, Waker},
};

use bytes::{Bytes, BytesMut};
use odradek_config::{Config, listeners::Listener};
use odradek_connection::Network;
use odradek_disk::Disk;
pub use odradek_metadata::MetadataImage;
use odradek_metadata::{EntryId, records};
use odradek_protocol::records::Batches;
pub use odradek_quorum::simulation::Delays;
use odradek_quorum::{Committed, EntryKind, simulation::seeded};
use odradek_storage::read::{Located, LogView, ReadRequest};
use odradek_tier::store::Store;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use tokio::{io::DuplexStream, runtime::Handle, sync::mpsc};
use uuid::Uuid;

use crate::{
    api::context::{ConnectionInfo, Services},
    audit::AuditLog,
    machine::{Machine, clock::Clock, random::Random, tasks::Tasks, threads::Threads},
    metadata::voters::InitialVoters,
    network::{self, in_memory},
    node::{
        Node,
        format::{self, FormatError, FormatOptions},
        start_error::StartError,
    },
    peer::security::PeerSecurity,
    replica::Replicas,
    status::ListenerAddress,
};

/// The most files that the broker keeps open. With the low limit, files get reopened and synced
/// early. With the high one, more records are unsynced at a crash.
const FILES_MAX: [usize; 2] = [16, 256];

/// The simulated machine on which a broker runs.
#[derive(Debug, Clone)]
pub struct SimulatedMachine {
    /// The files.
    pub disk: Arc<dyn Disk>,
    /// The delays of blocking work on partition logs.
    pub log_delays: Delays,
    /// The same for writeback and background flushes, which wait for the device.
    pub flush_delays: Delays,
    /// The delays of blocking work on the metadata log.
    pub metadata_delays: Delays,
    /// The seed for ids and for the random choices of the metadata quorum.
    pub seed: u64,
    /// The time of day, in milliseconds since 1970.
    pub now_ms: i64,
    /// Added to the time of day. Store another value to make the clock jump. Simulated brokers
    /// tolerate jumps and differences of up to two hours.
    pub clock_offset_ms: Arc<AtomicI64>,
    /// The network to other brokers.
    pub network: Network,
    /// The bucket, if the configuration has `tier.url`.
    pub store: Option<Arc<dyn Store>>,
    /// The most files that the broker keeps open, if the seed does not choose.
    pub files_max: Option<usize>,
    /// The memory of the replica fetchers, if it differs from the broker's own choice.
    pub fetched_bytes_max: Option<usize>,
}

/// The ports of a machine: queues of incoming connections that the broker has not accepted yet.
#[derive(Debug)]
pub struct Ports {
    /// From clients and from other brokers.
    pub clients: mpsc::Receiver<DuplexStream>,
    /// From other controllers.
    pub controllers: mpsc::Receiver<DuplexStream>,
}

/// A running broker. See the module's documentation.
#[derive(Debug)]
pub struct SimulatedBroker {
    node: Node,
    clients: Tasks,
    /// Connections from controllers. Elections need them also while this broker starts and stops.
    controllers: Tasks,
    /// Outside of this runtime, `Instant::now` is the real time.
    runtime: tokio::runtime::Handle,
}

/// The logs of a broker. It keeps none of them open.
#[derive(Debug)]
pub struct Logs(Weak<Replicas>);

impl Logs {
    /// The offsets of every partition whose log is open.
    pub fn partitions(&self) -> Vec<PartitionOffsets> {
        let online = self.0.upgrade().into_iter().flat_map(|it| it.online());
        let offsets = online.map(|partition| PartitionOffsets {
            topic: Arc::clone(partition.topic()),
            topic_id: partition.identity().topic_id,
            partition: partition.index(),
            leader_epoch: partition.leader_epoch().0,
            is_leader: partition.is_leader(),
            log_start: partition.log_start(),
            local_start: partition.local_start().0,
            last_stable: partition.last_stable(),
            high_watermark: partition.high_watermark(),
            log_end: partition.view().log_end_offset(),
        });
        offsets.collect()
    }
}

/// One broker's view of one partition, read while no other task runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionOffsets {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The topic's id, which no other topic ever has.
    pub topic_id: Uuid,
    /// The partition's number.
    pub partition: i32,
    /// The leader epoch that the broker knows.
    pub leader_epoch: i32,
    /// Whether the broker leads the partition in that epoch.
    pub is_leader: bool,
    /// The first offset that may be read.
    pub log_start: i64,
    /// The first offset on the broker's disk.
    pub local_start: i64,
    /// The last stable offset: no transaction is open below it.
    pub last_stable: i64,
    /// All records below this offset are committed.
    pub high_watermark: i64,
    /// The offset of the next record.
    pub log_end: i64,
}

impl SimulatedMachine {
    /// Formats the log directory of `config`, with `voters` as the first voters of the metadata
    /// quorum. If `voters` is empty, the node waits until it is added to a quorum. Call it in a
    /// runtime.
    pub fn format(
        self,
        config: &Config,
        cluster_id: String,
        voters: InitialVoters,
    ) -> Result<String, FormatError> {
        let options = FormatOptions::of_quorum(cluster_id, voters);
        format::format_on(&self.into(), config, options)
    }

    /// Asks the next start on this machine to recover the quorum.
    pub fn request_quorum_recovery(self, config: &Config) -> io::Result<()> {
        let machine = Machine::from(self);
        let folder = &config.storage.directory;
        crate::node::recover_quorum::request::write(&*machine.disk, folder, machine.clock.now_ms())
    }
}

impl From<SimulatedMachine> for Machine {
    fn from(machine: SimulatedMachine) -> Self {
        let random = fastrand::Rng::with_seed(machine.seed);
        Self {
            disk: machine.disk,
            clock: Clock::simulated(machine.now_ms, machine.clock_offset_ms),
            random: Random::Seeded(Arc::new(Mutex::new(random))),
            threads: Threads::Tasks {
                logs: machine.log_delays,
                flushes: machine.flush_delays,
                metadata: machine.metadata_delays,
            },
            network: machine.network,
            relay_store: machine.store.clone(),
            store: machine.store,
        }
    }
}

impl SimulatedBroker {
    /// Starts a broker, which serves clients when this returns.
    pub async fn start(
        config: Config,
        machine: SimulatedMachine,
        ports: Ports,
    ) -> Result<Self, StartError> {
        let seed = machine.seed;
        let starting = Self::start_seeded(Arc::new(config), machine, ports);
        Box::pin(seeded(seed, starting)).await
    }

    async fn start_seeded(
        config: Arc<Config>,
        machine: SimulatedMachine,
        ports: Ports,
    ) -> Result<Self, StartError> {
        let files_max = FILES_MAX[usize::from(machine.seed.is_multiple_of(2))];
        let files_max = machine.files_max.unwrap_or(files_max);
        let fetched_bytes_max = machine.fetched_bytes_max;
        let machine = Machine::from(machine);
        let advertised = |listener: &Listener| listener.advertised_on(listener.bind.port);
        let controller = config.listeners.controller.as_ref();
        let own = controller.map_or_else(String::new, |it| advertised(it).to_string());
        let mut metrics = Registry::default();
        let mut node = Node::open(
            &config,
            &machine,
            own.clone(),
            PeerSecurity::default(),
            files_max,
            &mut metrics,
            AuditLog::default(),
        )
        .await?;
        node.fetched_bytes_max = fetched_bytes_max.unwrap_or(node.fetched_bytes_max);
        let clients = Tasks::default();
        let controllers = Tasks::default();
        let name = controller.map_or("", |listener| &listener.name);
        accept(&node.services, &controllers, name, ports.controllers);
        let address = |listener: &Listener| ListenerAddress {
            name: listener.name.clone(),
            bound: SocketAddr::from((Ipv4Addr::LOCALHOST, listener.bind.port)),
            advertised: advertised(listener),
        };
        let addresses: Vec<_> = config.listeners.open.iter().map(address).collect();
        let steps = async {
            if config.is_controller_only() {
                node.watch_over_others(&Handle::current());
                node.follow_quorum(&own, &Handle::current()).await;
                return node.join_as_controller(|_| {}).await;
            }
            if node.waits_for_admission() {
                node.wait_until_admitted().await;
            }
            node.watch_over_others(&Handle::current());
            node.join(&addresses, &Handle::current()).await?;
            node.live(&Handle::current());
            node.may_serve().await?;
            node.services.tier.wait_until_open(|_| ()).await;
            Ok(())
        };
        node.unless_disk_fails(steps).await?;
        let name = config.listeners.open.first();
        let name = name.map_or("", |listener| &listener.name);
        accept(&node.services, &clients, name, ports.clients);
        Ok(Self {
            node,
            clients,
            controllers,
            runtime: tokio::runtime::Handle::current(),
        })
    }

    /// Whether the broker reports that producers keep waiting for its disk.
    pub fn is_disk_slow(&self) -> bool {
        let _clock = self.runtime.enter();
        let speed = self.node.services.replicas.disk_speed();
        speed.slow_for_ms.is_some()
    }

    /// The offsets of every partition whose log is open.
    pub fn partitions(&self) -> Vec<PartitionOffsets> {
        self.logs().partitions()
    }

    /// A view of the logs that still works while the broker stops.
    pub fn logs(&self) -> Logs {
        Logs(Arc::downgrade(&self.node.services.replicas))
    }

    /// Reads the batches at `offsets` from this broker's disk. Fails if the log does not contain
    /// the whole range.
    pub fn batches(&self, topic: &str, partition: i32, offsets: Range<i64>) -> io::Result<Bytes> {
        let view = self.view(topic, partition).ok_or(io::ErrorKind::NotFound)?;
        let mut offset = offsets.start;
        let mut bytes = BytesMut::new();
        while offset < offsets.end {
            let request = ReadRequest {
                offset,
                upper_offset: offsets.end,
                max_bytes: u32::MAX,
                at_least_one: true,
            };
            let located = view.locate_on_disk(&request).map_err(io::Error::other)?;
            let Located::Slice(slice) = located else {
                return Err(io::ErrorKind::UnexpectedEof.into());
            };
            let before = bytes.len();
            bytes.resize(before + slice.len as usize, 0);
            slice
                .file
                .read_exact_at(&mut bytes[before..], slice.position)?;
            let read = Batches::new(Bytes::copy_from_slice(&bytes[before..]));
            let last = read.last().ok_or(io::ErrorKind::UnexpectedEof)?;
            offset = last.map_err(io::Error::other)?.header().next_offset();
        }
        Ok(bytes.freeze())
    }

    /// The producer id and the first offset of each aborted transaction that a fetch of `offsets`
    /// would list.
    pub fn aborted_transactions(
        &self,
        topic: &str,
        partition: i32,
        offsets: Range<i64>,
    ) -> Vec<(i64, i64)> {
        let view = self.view(topic, partition);
        let aborted = view.iter().flat_map(|it| it.aborted_transactions(&offsets));
        aborted
            .map(|it| (it.producer_id, it.first_offset))
            .collect()
    }

    fn view(&self, topic: &str, partition: i32) -> Option<LogView> {
        let mut online = self.node.services.replicas.online().into_iter();
        let found = online.find(|it| &**it.topic() == topic && it.index() == partition)?;
        Some(found.view().clone())
    }

    /// The cluster's metadata, as far as this broker has it.
    pub fn metadata(&self) -> Arc<MetadataImage> {
        self.node.services.metadata.image()
    }

    /// The image after each committed entry that follows `before`. No entry is skipped. `None` if
    /// this broker has these entries only in a snapshot.
    pub fn metadata_after(&self, before: &Arc<MetadataImage>) -> Option<Vec<Arc<MetadataImage>>> {
        let voter = self.node.services.metadata.voter()?;
        let committed = voter.committed();
        let read = pin!(committed.read(before.applied_index + 1, usize::MAX));
        let entries = match read.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(Committed::Entries { entries, .. })) => entries,
            Poll::Ready(Ok(Committed::Snapshot(_))) => return None,
            Poll::Ready(Err(_)) | Poll::Pending => Vec::new(),
        };
        let mut image = Arc::clone(before);
        let normal = entries
            .into_iter()
            .filter(|it| it.kind == EntryKind::Normal);
        let images = normal.map(|entry| {
            let records =
                records::decode_batch(&entry.payload).expect("committed entries are read");
            let index = entry.id.index;
            let epoch = entry.id.epoch;
            let next = image.after_entry(EntryId { index, epoch }, records);
            image = Arc::new(next.expect("committed entries fit each other"));
            Arc::clone(&image)
        });
        Some(images.collect())
    }

    /// The node ids of the voters, if this broker is the active controller. During a change there
    /// are two sets: the old voters, then the new ones.
    pub fn voter_sets(&self) -> Option<Vec<Vec<i32>>> {
        // The controller's lease is measured in virtual time.
        let _virtual_time = self.runtime.enter();
        let view = self.node.services.metadata.voter()?.view();
        view.active_epoch()?;
        let sets = view.voter_sets().into_iter();
        Some(
            sets.map(|set| set.iter().map(|key| key.node_id).collect())
                .collect(),
        )
    }

    /// Bytes that this start cut off the ends of logs, because a crash had left them unfinished.
    pub fn bytes_truncated(&self) -> u64 {
        let report = self.node.services.replicas.start_report();
        report.map_or(0, |report| report.recovery.bytes_truncated)
    }

    /// The disk failure, if there is one. Only a restart can end it.
    pub fn disk_failure(&self) -> Option<String> {
        let quorum = self.node.services.metadata.health();
        let offline = self.node.dir.health().offline();
        offline.or_else(|| quorum.failure()).map(str::to_owned)
    }

    /// Whether the quorum was recovered without this node, which must therefore restart.
    pub fn is_superseded(&self) -> bool {
        let superseded = pin!(self.node.services.metadata.health().superseded());
        let mut context = Context::from_waker(Waker::noop());
        superseded.poll(&mut context).is_ready()
    }

    /// The age of the backup as `/v1/broker` reports it.
    pub fn backup_age_ms(&self) -> Option<u64> {
        let _virtual_time = self.runtime.enter();
        self.node.services.tier.status()?.backup_age_ms
    }

    /// Shuts down gracefully, as after SIGTERM.
    pub async fn stop(self) {
        self.node.leave_to_stop().await;
        self.clients.stop().await;
        let voter = self.node.services.metadata.voter().cloned();
        self.node.stop().await;
        if let Some(voter) = voter {
            // This index never exists, so the read waits until the metadata log is closed.
            let _ = voter.committed().read(u64::MAX, 0).await;
        }
        self.controllers.stop().await;
    }
}

/// Accepts and serves connections on `port` until `connections` is stopped.
fn accept(
    services: &Arc<Services>,
    connections: &Tasks,
    listener: &str,
    mut port: mpsc::Receiver<DuplexStream>,
) {
    let Tasks { tracker, stop } = connections;
    let listener = Arc::from(listener);
    let network = network::Network::new(services, usize::MAX, None, stop.clone());
    let each = tracker.clone();
    let stop = stop.clone();
    tracker.spawn(async move {
        let mut id = 0;
        while let Some(Some(stream)) = stop.run_until_cancelled(port.recv()).await {
            id += 1;
            let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
            let info = ConnectionInfo::new(id, peer, Arc::clone(&listener), None, None);
            let network = Arc::clone(&network);
            let stop = stop.clone();
            // Requests to the metadata quorum may need random numbers.
            each.spawn(seeded(id, async move {
                let serving = in_memory::serve(network, info, stream);
                stop.run_until_cancelled(serving).await;
            }));
        }
    });
}
