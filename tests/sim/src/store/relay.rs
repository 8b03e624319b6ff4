//! The folder `relay` of the object store, with faults that no other folder could bear.
//!
//! Its objects are kept apart from those of the tier, so the checks and the restores of a bucket
//! never see them. The lengths of faults are multiples of `replication.bucket.wait.ms`, as the
//! timers of the brokers are.

use bytes::Bytes;
use odradek_protocol::records::Batches;
use odradek_tier::{memory::MemoryStore, store::StoreError};

use super::{Cloud, Faults};
use crate::{
    faults::{Event, RelayEvent},
    trace::Trace,
};

/// A request that hangs fails after this many waits, which exceeds `replica.lag.time.max.ms`.
pub(crate) const HANG_WAITS: u64 = 40;

/// A late object may land after its writer has deleted the key, which it does after ten waits.
const LATE_WAITS_MAX: u64 = 20;

/// The last bytes of two fields that a batch's CRC does not cover.
const BASE_OFFSET_AT: usize = 7;
const LEADER_EPOCH_AT: usize = 15;

const REQUEST_FAULTS: &[RelayEvent] = &[
    RelayEvent::Slow,
    RelayEvent::Hang,
    RelayEvent::Failure,
    RelayEvent::LostAnswer,
    RelayEvent::Late,
];

const OBJECT_FAULTS: &[RelayEvent] = &[
    RelayEvent::Loss,
    RelayEvent::CutShort,
    RelayEvent::ChangedBit,
    RelayEvent::ChangedOffset,
    RelayEvent::ChangedEpoch,
];

pub(crate) type RelayStore = Cloud<RelayFaults>;

pub(crate) struct RelayFaults {
    random: fastrand::Rng,
    latency_ms: u64,
    wait_ms: u64,
    /// Of 100 requests, this many have a fault. As many objects are spoiled.
    percent: u32,
    outage: Option<Outage>,
    /// When the last late request arrives.
    late_until_ms: u64,
    events: Vec<RelayEvent>,
}

/// All requests of one host, or of all hosts, have the same fault.
#[derive(Debug, Clone, Copy)]
struct Outage {
    host: Option<usize>,
    fault: RelayEvent,
    until_ms: u64,
}

impl RelayStore {
    /// A store without faults, in which a request takes a little more than `latency_ms`.
    pub(crate) fn new(random: fastrand::Rng, latency_ms: u64, wait_ms: u64) -> Self {
        let faults = RelayFaults {
            random,
            latency_ms,
            wait_ms,
            percent: 0,
            outage: None,
            late_until_ms: 0,
            events: Vec::new(),
        };
        Self::with(MemoryStore::default(), faults)
    }

    pub(crate) fn begin_faults(&self) {
        let faults = &mut self.0.lock().faults;
        faults.percent = [1, 3, 10][faults.random.usize(..3)];
    }

    /// Describes an object that exists or may still land, if there is one.
    pub(crate) fn leftover(&self) -> Option<String> {
        let state = self.0.lock();
        if state.now_ms < state.faults.late_until_ms {
            return Some("a late request has not reached the relay's store".to_owned());
        }
        let keys = state.objects.keys();
        let count = keys.len();
        let first = keys.first()?;
        Some(format!("{count} relay objects are left, such as {first}"))
    }
}

impl RelayFaults {
    fn draw(&mut self, faults: &[RelayEvent]) -> Option<RelayEvent> {
        let has_fault = self.random.u32(..100) < self.percent;
        has_fault.then(|| faults[self.random.usize(..faults.len())])
    }

    /// Batches on their way into or out of the store: mostly the same, and `None` if they are lost.
    fn spoil(&mut self, bytes: Bytes) -> Option<Bytes> {
        let Some(fault) = self.draw(OBJECT_FAULTS).filter(|_| !bytes.is_empty()) else {
            return Some(bytes);
        };
        self.events.push(fault);
        let mut starts = Vec::new();
        let mut end = 0_usize;
        for batch in Batches::new(bytes.clone()).map_while(Result::ok) {
            starts.push(end);
            end += batch.header().total_len();
        }
        let start = self.random.choice(starts);
        let anywhere = self.random.usize(..bytes.len());
        let at = match (fault, start) {
            (RelayEvent::Loss, _) => return None,
            (RelayEvent::CutShort, _) => return Some(bytes.slice(..anywhere)),
            (RelayEvent::ChangedOffset, Some(start)) => start + BASE_OFFSET_AT,
            (RelayEvent::ChangedEpoch, Some(start)) => start + LEADER_EPOCH_AT,
            _ => anywhere,
        };
        let mut changed = bytes.to_vec();
        // A small change gives a plausible offset or epoch.
        changed[at] ^= 1_u8 << self.random.u32(..2);
        Some(Bytes::from(changed))
    }
}

impl Faults for RelayFaults {
    const FOLDER: Option<&str> = Some("relay");

    fn tick(&mut self, now_ms: u64, hosts: usize, trace: &mut Trace) -> Vec<Event> {
        self.outage.take_if(|it| it.until_ms <= now_ms);
        let random = &mut self.random;
        let wait_ms = self.wait_ms;
        if 0 < self.percent && self.outage.is_none() && random.u64(..100 * wait_ms) == 0 {
            let outage = Outage {
                host: random.bool().then(|| random.usize(..hosts)),
                fault: REQUEST_FAULTS[random.usize(..REQUEST_FAULTS.len())],
                until_ms: now_ms + random.u64(wait_ms..15 * wait_ms),
            };
            trace.note(now_ms, || format!("relay store: {outage:?}"));
            self.outage = Some(outage);
            self.events.push(RelayEvent::Outage);
        }
        for event in &self.events {
            trace.note(now_ms, || format!("relay store: event {event:?}"));
        }
        self.events.drain(..).map(Event::Relay).collect()
    }

    fn timing(&mut self, host: usize, now_ms: u64) -> (Option<u64>, Option<u64>) {
        let outage = self
            .outage
            .filter(|it| it.host.is_none_or(|struck| struck == host));
        let fault = outage
            .map(|it| it.fault)
            .or_else(|| self.draw(REQUEST_FAULTS));
        self.events.extend(fault);
        let usual_ms = self.latency_ms + self.random.u64(1..15);
        let wait_ms = self.wait_ms;
        match fault {
            None => (Some(usual_ms), None),
            Some(RelayEvent::Slow) => (Some(usual_ms + self.random.u64(..2 * wait_ms)), None),
            Some(RelayEvent::Hang) => (
                self.random.bool().then_some(usual_ms),
                Some(HANG_WAITS * wait_ms),
            ),
            Some(RelayEvent::LostAnswer) => (Some(usual_ms), Some(usual_ms + 1)),
            Some(RelayEvent::Late) => {
                let late_ms = usual_ms + self.random.u64(1..LATE_WAITS_MAX * wait_ms);
                self.late_until_ms = self.late_until_ms.max(now_ms + late_ms);
                (Some(late_ms), Some(usual_ms))
            }
            Some(_) => (None, Some(usual_ms)),
        }
    }

    fn create(&mut self, bytes: Bytes) -> Option<Bytes> {
        self.spoil(bytes)
    }

    fn read(&mut self, _: usize, key: &str, stored: Bytes) -> Result<Bytes, StoreError> {
        let len = stored.len();
        match self.spoil(stored) {
            None => Err(StoreError::Missing(key.to_owned())),
            Some(bytes) if bytes.len() < len => Err(StoreError::Damaged(key.to_owned())),
            Some(bytes) => {
                self.events.push(RelayEvent::Download);
                Ok(bytes)
            }
        }
    }

    fn calm_down(&mut self) {
        self.percent = 0;
        self.outage = None;
    }
}
