//! The folder `relay` of the object store, with faults that no other folder could bear.
//!
//! Its objects are kept apart from those of the tier, so the checks and the restores of a bucket
//! never see them. The lengths of faults are multiples of `replication.bucket.wait.ms`, as the
//! timers of the brokers are.

use std::{collections::BTreeMap, fmt, ops::Range, sync::Arc};

use bytes::Bytes;
use odradek_protocol::records::Batches;
use odradek_tier::{
    memory::MemoryStore,
    store::{Call, Listing, Store, StoreError, Upload},
};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{faults::RelayEvent, host::EPOCH_MS, store::at_once, trace::Trace};

const FOLDER: &str = "relay";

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

/// See the module's documentation. Clones are the same store.
#[derive(Clone)]
pub(crate) struct RelayStore(Arc<Mutex<State>>);

/// Returns a line for the trace.
type Step = Box<dyn FnOnce(&mut State) -> String + Send>;

struct State {
    objects: MemoryStore,
    random: fastrand::Rng,
    now_ms: u64,
    latency_ms: u64,
    wait_ms: u64,
    /// Of 100 requests, this many have a fault. As many objects are spoiled.
    fault_percent: u32,
    outage: Option<Outage>,
    /// When the last late request arrives.
    late_until_ms: u64,
    /// By time, and then by their order.
    steps: BTreeMap<(u64, u64), Step>,
    steps_added: u64,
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
        Self(Arc::new(Mutex::new(State {
            objects: MemoryStore::default(),
            random,
            now_ms: 0,
            latency_ms,
            wait_ms,
            fault_percent: 0,
            outage: None,
            late_until_ms: 0,
            steps: BTreeMap::new(),
            steps_added: 0,
            events: Vec::new(),
        })))
    }

    /// The way from one machine to the store. Requests for other folders go to `tier`.
    pub(crate) fn access(&self, host: usize, tier: Option<Arc<dyn Store>>) -> Arc<dyn Store> {
        let store = self.clone();
        Arc::new(Access { store, host, tier })
    }

    pub(crate) fn begin_faults(&self) {
        let state = &mut *self.0.lock();
        state.fault_percent = [1, 3, 10][state.random.usize(..3)];
    }

    /// Ends the faults.
    pub(crate) fn calm_down(&self) {
        let state = &mut *self.0.lock();
        state.fault_percent = 0;
        state.outage = None;
    }

    /// Describes an object that exists or may still land, if there is one.
    pub(crate) fn leftover(&self) -> Option<String> {
        let state = self.0.lock();
        if state.now_ms < state.late_until_ms {
            return Some("a late request has not reached the relay's store".to_owned());
        }
        let keys = state.objects.keys();
        let count = keys.len();
        let first = keys.first()?;
        Some(format!("{count} relay objects are left, such as {first}"))
    }

    /// Runs the requests that are due. Returns the events since the last call.
    pub(crate) fn tick(&self, now_ms: u64, hosts: usize, trace: &mut Trace) -> Vec<RelayEvent> {
        let state = &mut *self.0.lock();
        state.now_ms = now_ms;
        state.objects.set_time(EPOCH_MS + now_ms as i64);
        state.outage.take_if(|it| it.until_ms <= now_ms);
        let random = &mut state.random;
        let wait_ms = state.wait_ms;
        if 0 < state.fault_percent && state.outage.is_none() && random.u64(..100 * wait_ms) == 0 {
            let outage = Outage {
                host: random.bool().then(|| random.usize(..hosts)),
                fault: REQUEST_FAULTS[random.usize(..REQUEST_FAULTS.len())],
                until_ms: now_ms + random.u64(wait_ms..15 * wait_ms),
            };
            trace.note(now_ms, || format!("relay store: {outage:?}"));
            state.outage = Some(outage);
            state.events.push(RelayEvent::Outage);
        }
        while let Some(step) = state.next_step() {
            let done = step(state);
            trace.note(now_ms, || format!("relay store: {done}"));
        }
        for event in &state.events {
            trace.note(now_ms, || format!("relay store: event {event:?}"));
        }
        std::mem::take(&mut state.events)
    }
}

impl State {
    fn add(&mut self, after_ms: u64, step: impl FnOnce(&mut Self) -> String + Send + 'static) {
        self.steps_added += 1;
        self.steps
            .insert((self.now_ms + after_ms, self.steps_added), Box::new(step));
    }

    fn next_step(&mut self) -> Option<Step> {
        let now_ms = self.now_ms;
        let due = self.steps.first_entry().filter(|it| it.key().0 <= now_ms)?;
        Some(due.remove())
    }

    fn draw(&mut self, faults: &[RelayEvent]) -> Option<RelayEvent> {
        let has_fault = self.random.u32(..100) < self.fault_percent;
        has_fault.then(|| faults[self.random.usize(..faults.len())])
    }

    /// After how long a request takes effect, and after how long it fails. Both may happen.
    fn draw_fate(&mut self, host: usize) -> (Option<u64>, Option<u64>) {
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
                self.late_until_ms = self.late_until_ms.max(self.now_ms + late_ms);
                (Some(late_ms), Some(usual_ms))
            }
            Some(_) => (None, Some(usual_ms)),
        }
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

    fn create(&mut self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        let stored = self.spoil(bytes);
        stored.map_or(Ok(()), |it| at_once(self.objects.create(key, it)))
    }

    fn read(&mut self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError> {
        let stored = at_once(self.objects.read(key, range))?;
        let len = stored.len();
        match self.spoil(stored) {
            None => Err(StoreError::Missing(key.to_owned())),
            Some(bytes) if bytes.len() < len => Err(StoreError::Damaged(key.to_owned())),
            Some(bytes) => Ok(bytes),
        }
    }
}

#[derive(Debug)]
struct Access {
    store: RelayStore,
    host: usize,
    tier: Option<Arc<dyn Store>>,
}

impl Access {
    /// The store of the tier, unless `key` belongs to the relay.
    fn tier_for(&self, key: &str) -> Option<&Arc<dyn Store>> {
        let is_relayed = key.split('/').next() == Some(FOLDER);
        assert!(
            is_relayed || self.tier.is_some(),
            "a broker without tier.url uses {key}"
        );
        self.tier.as_ref().filter(|_| !is_relayed)
    }

    fn call<T: Send + 'static>(
        &self,
        verb: &str,
        key: &str,
        request: impl FnOnce(&mut State, &str) -> Result<T, StoreError> + Send + 'static,
    ) -> Call<'static, T> {
        let state = &mut *self.store.0.lock();
        let (reply, answer) = oneshot::channel::<Result<T, StoreError>>();
        let mut reply = Some(reply);
        let key = key.to_owned();
        let name = format!("broker {} {verb} {key}", self.host + 1);
        let (effect_ms, failure_ms) = state.draw_fate(self.host);
        if let Some(after_ms) = failure_ms {
            let reply = reply.take();
            let line = format!("{name}: told of a failure");
            state.add(after_ms, move |_| {
                drop(reply);
                line
            });
        }
        if let Some(after_ms) = effect_ms {
            state.add(after_ms, move |state| {
                let result = request(state, &key);
                let line = format!("{name}: {:?}", result.as_ref().map(drop));
                if let Some(reply) = reply {
                    // The sender may have died or given up.
                    let _ = reply.send(result);
                }
                line
            });
        }
        Box::pin(async move {
            answer
                .await
                .unwrap_or_else(|_| Err(StoreError::Failed("503".to_owned())))
        })
    }
}

impl Store for Access {
    fn create<'a>(&'a self, key: &'a str, bytes: Bytes) -> Call<'a, ()> {
        if let Some(tier) = self.tier_for(key) {
            return tier.create(key, bytes);
        }
        self.call("creates", key, move |state, key| state.create(key, bytes))
    }

    fn upload(&self, key: String) -> Box<dyn Upload> {
        let tier = self.tier_for(&key);
        tier.expect("a relay object is written in one request")
            .upload(key)
    }

    fn read<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Call<'a, Bytes> {
        if let Some(tier) = self.tier_for(key) {
            return tier.read(key, range);
        }
        let answer = self.call("reads", key, move |state, key| state.read(key, range));
        Box::pin(async move {
            let read = answer.await;
            if read.is_ok() {
                self.store.0.lock().events.push(RelayEvent::Download);
            }
            read
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> Call<'a, Listing> {
        if let Some(tier) = self.tier_for(folder) {
            return tier.list(folder);
        }
        self.call("lists", folder, |state, folder| {
            at_once(state.objects.list(folder))
        })
    }

    fn delete<'a>(&'a self, key: &'a str) -> Call<'a, ()> {
        if let Some(tier) = self.tier_for(key) {
            return tier.delete(key);
        }
        self.call("deletes", key, |state, key| {
            at_once(state.objects.delete(key))
        })
    }
}

impl fmt::Debug for RelayStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RelayStore")
    }
}
