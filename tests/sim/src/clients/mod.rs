//! The simulated clients: their requests, and the facts that they learn from the responses.
//!
//! A client is a state machine. The simulation asks it for its next request, and gives it the
//! responses in the order of its requests. The client knows nothing about the network.

pub(crate) mod administrator;
pub(crate) mod archivist;
pub(crate) mod attendant;
pub(crate) mod auditor;
pub(crate) mod committer;
pub(crate) mod consumer;
pub(crate) mod errand;
pub(crate) mod flooder;
pub(crate) mod gambler;
pub(crate) mod member;
pub(crate) mod mover;
pub(crate) mod operator;
pub(crate) mod producer;
pub(crate) mod reader;
pub(crate) mod remover;
pub(crate) mod share_member;
pub(crate) mod surveyor;
pub(crate) mod switcher;
pub(crate) mod transactor;
pub(crate) mod updater;
pub(crate) mod worker;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use odradek_protocol::{
    Decoder, ErrorCode, Message, RequestHeader, ResponseHeader, frame, request::Request,
};

use crate::{
    damage::Damage,
    faults::Event,
    history::{History, PartitionIncarnation},
    invariants::{
        Start,
        consumer_group::ConsumerGroup,
        positions::Positions,
        queue::Queue,
        reported_losses::{Losable, Reports},
        transactions::Ledger,
        unclean_elections::UncleanElections,
    },
};

use odradek_broker::simulation::MetadataImage;
use operator::LostDisk;
use remover::Leaving;

/// The shared state that clients read and change.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools)]
pub(crate) struct World {
    pub(crate) now_ms: u64,
    pub(crate) random: fastrand::Rng,
    pub(crate) history: History,
    pub(crate) ledger: Ledger,
    pub(crate) positions: Positions,
    pub(crate) group: ConsumerGroup,
    pub(crate) queue: Queue,
    pub(crate) unclean: UncleanElections,
    pub(crate) events: BTreeMap<Event, u64>,
    /// The size of the values that were acknowledged to a [`producer::Producer`].
    pub(crate) produced_bytes: usize,
    /// The last request of such a producer that was refused, or got no response.
    pub(crate) failed_produce: Option<(PartitionIncarnation, ErrorCode)>,
    /// The hosts with a full disk. Requests to them are expected to fail.
    pub(crate) full_disks: BTreeSet<usize>,
    /// The running process of each machine, if any.
    pub(crate) processes: Vec<Option<Start>>,
    /// The present name of each machine in the network.
    pub(crate) host_names: Vec<String>,
    pub(crate) damage: Damage,
    /// The replication factor of new topics.
    pub(crate) replication_factor: i16,
    /// Whether some topics are tiered.
    pub(crate) has_bucket: bool,
    pub(crate) losable: Losable,
    /// Whether the topic of the transactions has `write.caching=false`.
    pub(crate) syncs_ledger: bool,
    /// The broker that the current client talks to.
    pub(crate) asked: usize,
    /// The leader of each partition, as far as clients know.
    leaders: BTreeMap<PartitionIncarnation, usize>,
    /// Whether the faults have ended, and all brokers should return to service.
    pub(crate) is_healing: bool,
    /// A voter of the metadata quorum that has to be replaced.
    pub(crate) lost_disk: Option<LostDisk>,
    /// A broker that is being removed from the cluster.
    pub(crate) leaving: Option<Leaving>,
    /// A removal was requested and is not cancelled, so a broker may lose its vote.
    pub(crate) is_removing: bool,
    /// The hosts whose removal was ever requested.
    pub(crate) once_removed: BTreeSet<usize>,
    /// How many voters the last active controller had.
    pub(crate) voters: usize,
    /// Earlier hosts do not have the controller role.
    pub(crate) first_voter: usize,
    /// The newest metadata.
    pub(crate) metadata: Arc<MetadataImage>,
    /// The partitions without an acknowledged record since the faults ended.
    pub(crate) unwritten: BTreeSet<PartitionIncarnation>,
    /// The partitions that the final read has not finished. `None` before the final read.
    pub(crate) unread: Option<BTreeSet<PartitionIncarnation>>,
    /// The groups whose committed offsets are not yet verified at the end.
    pub(crate) unproven: BTreeSet<String>,
}

impl World {
    /// The state at the start of a run.
    pub(crate) fn new(random: fastrand::Rng, history: History, replication_factor: i16) -> Self {
        Self {
            now_ms: 0,
            random,
            history,
            ledger: Ledger::default(),
            positions: Positions::default(),
            group: ConsumerGroup::default(),
            queue: Queue::default(),
            unclean: UncleanElections::default(),
            events: BTreeMap::new(),
            produced_bytes: 0,
            failed_produce: None,
            full_disks: BTreeSet::new(),
            processes: Vec::new(),
            host_names: Vec::new(),
            damage: Damage::default(),
            replication_factor,
            has_bucket: false,
            losable: Losable::Nothing,
            syncs_ledger: false,
            asked: 0,
            leaders: BTreeMap::new(),
            is_healing: false,
            lost_disk: None,
            leaving: None,
            is_removing: false,
            once_removed: BTreeSet::new(),
            voters: 0,
            first_voter: 0,
            metadata: Arc::default(),
            unwritten: BTreeSet::new(),
            unread: None,
            unproven: BTreeSet::new(),
        }
    }

    /// The number of hosts with the broker role. They come first.
    pub(crate) const fn brokers(&self) -> usize {
        if self.first_voter == 0 {
            self.host_names.len()
        } else {
            self.first_voter
        }
    }

    /// A broker without a vote needs no person to come back.
    pub(crate) fn note_start(&mut self, host: usize) {
        let disk = self
            .lost_disk
            .take_if(|it| it.host == host && host < self.first_voter);
        if disk.is_some_and(|it| !it.lost.is_nil()) {
            self.count(Event::LostDisk);
        }
    }

    /// See [`Ledger::check_end`].
    pub(crate) fn check_ledger(&self) -> Result<usize, String> {
        self.ledger.check_end(self.reports())
    }

    /// The losses that the newest metadata reports.
    pub(crate) fn reports(&self) -> Reports<'_> {
        let image = &*self.metadata;
        let losable = self.losable;
        Reports { image, losable }
    }

    /// The keys of a topic that is tiered if there is a bucket.
    fn tiered_keys(&self) -> &'static [(&'static str, &'static str)] {
        if self.has_bucket {
            &archivist::TIERED
        } else {
            &[]
        }
    }

    /// The process that the current client talks to.
    fn process(&self) -> Option<Start> {
        self.processes.get(self.asked).copied().flatten()
    }

    /// Whether a process is alive, so that it may still execute its requests.
    fn lives(&self, process: Start) -> bool {
        self.processes.contains(&Some(process))
    }

    /// Every partition must get a record.
    pub(crate) fn write_everywhere(&mut self) {
        self.unwritten = self.history.places().into_iter().collect();
    }

    /// The clients learn the leaders from the newest metadata.
    pub(crate) fn refresh_leaders(&mut self) {
        let leader = |it: PartitionIncarnation| {
            Some((it, self.leader_of(self.history.name(it), it.partition)?))
        };
        self.leaders = self
            .history
            .places()
            .into_iter()
            .filter_map(leader)
            .collect();
    }

    /// Starts the final read, which must find every known record again.
    pub(crate) fn read_everything(&mut self) {
        self.history.look_for_everything();
        self.unread = Some(self.history.places().into_iter().collect());
    }

    /// Whether the final read and the checks of all groups are finished.
    pub(crate) fn is_read(&self) -> bool {
        self.unread.as_ref().is_some_and(BTreeSet::is_empty) && self.unproven.is_empty()
    }

    /// The host that leads a partition in the newest metadata.
    pub(crate) fn leader_of(&self, topic: &str, partition: i32) -> Option<usize> {
        let leader = self.metadata.topic(topic)?.partition(partition)?.leader?;
        Some(leader.0 as usize - 1)
    }

    /// The leader epoch in the newest metadata, if the current broker leads the partition there.
    fn led_epoch(&self, topic: &str, partition: i32) -> Option<i32> {
        let epoch = self
            .metadata
            .topic(topic)?
            .partition(partition)?
            .leader_epoch;
        (self.leader_of(topic, partition)? == self.asked).then_some(epoch.0)
    }

    /// The host of a group's coordinator in the newest metadata, and its leader epoch.
    fn coordinator_of(&self, group: &str) -> Option<(usize, i32)> {
        let topic = self.metadata.topic("__consumer_offsets")?;
        // Java's `String.hashCode`.
        let add = |hash: i32, byte: u8| hash.wrapping_mul(31).wrapping_add(byte.into());
        let hash = group.bytes().fold(0, add);
        let partition = topic.partition((hash % topic.partitions.len() as i32).abs())?;
        Some((partition.leader?.0 as usize - 1, partition.leader_epoch.0))
    }

    /// A random partition, usually one that the current broker may lead.
    fn any_place(&mut self) -> Option<PartitionIncarnation> {
        let mut places = self.history.places();
        // Sometimes a client sends its request to the wrong leader.
        if self.random.u32(..30) > 0 {
            places.retain(|place| self.may_lead(*place));
        }
        self.random.choice(&places).copied()
    }

    /// Whether the current broker may lead this partition, as far as clients know.
    fn may_lead(&self, place: PartitionIncarnation) -> bool {
        let leader = self.leaders.get(&place);
        leader.is_none_or(|leader| *leader == self.asked)
    }

    /// Updates the known leader of a partition from the error code of a response.
    fn hear_of(&mut self, place: PartitionIncarnation, answer: ErrorCode) {
        match answer {
            ErrorCode::None => {
                self.leaders.insert(place, self.asked);
            }
            ErrorCode::NotLeaderOrFollower if self.may_lead(place) => {
                self.leaders.remove(&place);
            }
            _ => {}
        }
    }

    pub(crate) fn count(&mut self, event: Event) {
        *self.events.entry(event).or_insert(0) += 1;
    }

    /// Notes a failed request. It counts as an event if the broker's disk is full.
    pub(crate) fn refused(&mut self) {
        if self.full_disks.contains(&self.asked) {
            self.count(Event::FullDisk);
        }
    }
}

/// See the module's documentation.
pub(crate) trait Client: std::fmt::Debug {
    /// The next request, if there is one now.
    fn next_request(&mut self, world: &mut World) -> Option<Bytes>;

    /// Handles the response to the oldest unanswered request. Fails if an invariant is violated.
    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String>;

    /// The connection is lost. The outcome of the unanswered requests is unknown.
    fn lose_connection(&mut self, world: &mut World);

    /// Whether the client waits for records of a topic whose deletion was requested.
    fn reads_deleted_topic(&self, _world: &mut World) -> bool {
        false
    }

    /// Whether a new coordinator may close the connection, because its requests could be late.
    fn uses_older_transactions(&self) -> bool {
        false
    }

    /// The power failed.
    fn lose_power(&mut self) {}

    /// The broker that the client wants to use from now on. Each change is returned only once.
    fn destination(&mut self) -> Option<usize> {
        None
    }
}

/// A request's frame.
pub(crate) fn encode<R: Request>(request: &R, api_version: i16) -> Bytes {
    let header = RequestHeader {
        api_key: R::KEY,
        api_version,
        correlation_id: 0,
        client_id: Some("simulated".to_owned()),
    };
    let encoded = frame::encode_request(&header, request).expect("the request is small");
    encoded.bytes.into()
}

/// Decodes the response to a request of type `R`.
pub(crate) fn decode<R: Request>(answer: &Bytes, api_version: i16) -> Result<R::Response, String> {
    let mut decoder = Decoder::new(answer);
    let unreadable = |error| format!("an answer to {} cannot be read: {error}", R::KEY);
    ResponseHeader::decode(&mut decoder, R::KEY, api_version).map_err(unreadable)?;
    Message::decode(&mut decoder, api_version).map_err(unreadable)
}
