//! What is asked of the broker, and what is learned from its answers.
//!
//! A client is a state machine: it is asked for its next request, and told answers in the order of
//! its requests. It does not know how they travel.

pub(crate) mod administrator;
pub(crate) mod attendant;
pub(crate) mod auditor;
pub(crate) mod committer;
pub(crate) mod member;
pub(crate) mod mover;
pub(crate) mod operator;
pub(crate) mod producer;
pub(crate) mod reader;
pub(crate) mod remover;
pub(crate) mod rescuer;
pub(crate) mod transactor;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use odradek_protocol::{
    Decoder, ErrorCode, Message, RequestHeader, ResponseHeader, frame, request::Request,
};

use crate::{
    faults::Event,
    history::{History, Place},
    invariants::{Start, transactions::Ledger},
};

use odradek_broker::simulation::MetadataImage;
use operator::LostDisk;
use remover::Leaving;
use rescuer::Rescue;

/// What clients look at and change.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) now_ms: u64,
    pub(crate) random: fastrand::Rng,
    pub(crate) history: History,
    pub(crate) ledger: Ledger,
    pub(crate) events: BTreeMap<Event, u64>,
    /// Where disks are full, so that failing requests are no surprise.
    pub(crate) full_disks: BTreeSet<usize>,
    /// The process that lives on each machine, if one does.
    pub(crate) processes: Vec<Option<Start>>,
    /// Of new topics.
    pub(crate) replication_factor: i16,
    /// The broker that the client of the moment talks to.
    pub(crate) asked: usize,
    /// Who leads, as far as clients know.
    leaders: BTreeMap<Place, usize>,
    /// Nothing goes wrong any more, and all brokers are to be in service.
    pub(crate) is_healing: bool,
    /// A voter of the metadata quorum that has to be replaced.
    pub(crate) lost_disk: Option<LostDisk>,
    /// A broker that is taken out of the cluster.
    pub(crate) leaving: Option<Leaving>,
    /// A removal was asked for and is not cancelled, so a broker may lose its vote.
    pub(crate) is_removing: bool,
    /// The hosts whose removal was ever asked for.
    once_removed: BTreeSet<usize>,
    /// How many voters the last active controller had.
    pub(crate) voters: usize,
    /// A partition that waits for a person.
    pub(crate) rescue: Option<Rescue>,
    /// The newest metadata.
    pub(crate) metadata: Arc<MetadataImage>,
    /// Where no record was acknowledged since everything was healed.
    pub(crate) unwritten: BTreeSet<Place>,
    /// What is left to be read at the end, when that has come.
    pub(crate) unread: Option<BTreeSet<Place>>,
    /// Groups that have not told their positions at the end.
    pub(crate) unproven: BTreeSet<String>,
}

impl World {
    /// Nothing has happened yet.
    pub(crate) fn new(random: fastrand::Rng, history: History, replication_factor: i16) -> Self {
        Self {
            now_ms: 0,
            random,
            history,
            ledger: Ledger::default(),
            events: BTreeMap::new(),
            full_disks: BTreeSet::new(),
            processes: Vec::new(),
            replication_factor,
            asked: 0,
            leaders: BTreeMap::new(),
            is_healing: false,
            lost_disk: None,
            leaving: None,
            is_removing: false,
            once_removed: BTreeSet::new(),
            voters: 0,
            rescue: None,
            metadata: Arc::default(),
            unwritten: BTreeSet::new(),
            unread: None,
            unproven: BTreeSet::new(),
        }
    }

    /// The process that the client of the moment talks to.
    fn process(&self) -> Option<Start> {
        self.processes.get(self.asked).copied().flatten()
    }

    /// Whether a process may still carry out what it was asked.
    fn lives(&self, process: Start) -> bool {
        self.processes.contains(&Some(process))
    }

    /// Every partition must get a record.
    pub(crate) fn write_everywhere(&mut self) {
        self.unwritten = self.history.places().into_iter().collect();
    }

    /// Everything that is known must be found once more, by readers that finish.
    pub(crate) fn read_everything(&mut self) {
        self.history.look_for_everything();
        self.unread = Some(self.history.places().into_iter().collect());
    }

    /// Whether everything was read once more.
    pub(crate) fn is_read(&self) -> bool {
        self.unread.as_ref().is_some_and(BTreeSet::is_empty) && self.unproven.is_empty()
    }

    /// The host that leads a partition in the newest metadata.
    fn leader_of(&self, topic: &str, partition: i32) -> Option<usize> {
        let leader = self.metadata.topic(topic)?.partition(partition)?.leader?;
        Some(leader.0 as usize - 1)
    }

    /// Some partition that the broker may lead.
    fn any_place(&mut self) -> Option<Place> {
        let mut places = self.history.places();
        // Those who are wrong about the leader ask as well.
        if self.random.u32(..30) > 0 {
            places.retain(|place| self.may_lead(*place));
        }
        self.random.choice(&places).copied()
    }

    /// Whether the broker leads this partition, for all that is known.
    fn may_lead(&self, place: Place) -> bool {
        let leader = self.leaders.get(&place);
        leader.is_none_or(|leader| *leader == self.asked)
    }

    /// The broker has answered for a partition. What that says of who leads it is remembered.
    fn hear_of(&mut self, place: Place, answer: ErrorCode) {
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

    /// A request failed.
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

    /// The answer to the oldest request without one. Fails when a promise was broken.
    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String>;

    /// The connection is gone, and nobody knows what became of the requests without an answer.
    fn lose_connection(&mut self, world: &mut World);

    /// The power failed.
    fn lose_power(&mut self) {}

    /// The broker that the client wants to ask from now on, told once.
    fn destination(&mut self) -> Option<usize> {
        None
    }
}

/// A request's frame.
fn encode<R: Request>(request: &R, api_version: i16) -> Bytes {
    let header = RequestHeader {
        api_key: R::KEY,
        api_version,
        correlation_id: 0,
        client_id: Some("simulated".to_owned()),
    };
    let encoded = frame::encode_request(&header, request).expect("the request is small");
    encoded.bytes.into()
}

/// Reads the answer to a request of this kind.
fn decode<R: Request>(answer: &Bytes, api_version: i16) -> Result<R::Response, String> {
    let mut decoder = Decoder::new(answer);
    let unreadable = |error| format!("an answer to {} cannot be read: {error}", R::KEY);
    ResponseHeader::decode(&mut decoder, R::KEY, api_version).map_err(unreadable)?;
    Message::decode(&mut decoder, api_version).map_err(unreadable)
}
