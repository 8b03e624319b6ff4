//! An object store that delays, fails and loses answers.
//!
//! A request takes effect in [`Cloud::tick`], also if its sender has died or was told of a failure.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Range,
    sync::Arc,
};

use bytes::Bytes;
use futures_util::FutureExt;
use odradek_tier::{
    memory::MemoryStore,
    store::{Call, Listing, Store, StoreError, Upload},
};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{faults::Event, host::EPOCH_MS, trace::Trace};

/// A request whose sender was told of a failure arrives at most this much later.
const LATE_MS_MAX: u64 = 3000;

/// The store of all machines.
#[derive(Clone)]
pub(crate) struct Cloud(Arc<Mutex<State>>);

type Step = Box<dyn FnOnce(&MemoryStore) -> Option<String> + Send>;

#[derive(Clone, Copy)]
enum WrongAnswer {
    Missing,
    Changed,
}

struct State {
    objects: MemoryStore,
    random: fastrand::Rng,
    now_ms: u64,
    /// Of 100 requests, this many have a fault.
    fault_percent: u32,
    /// The host that cannot reach the store, or all hosts, and until when.
    outage: Option<(Option<usize>, u64)>,
    /// The objects that have had their one wrong answer. `None` if no answer is wrong.
    misread: Option<BTreeSet<String>>,
    /// The objects that each host has asked for while they existed.
    read: BTreeSet<(usize, String)>,
    /// By time, and then by their order.
    steps: BTreeMap<(u64, u64), Step>,
    steps_added: u64,
    events: Vec<Event>,
}

impl Cloud {
    pub(crate) fn new(objects: MemoryStore, mut random: fastrand::Rng) -> Self {
        Self(Arc::new(Mutex::new(State {
            objects,
            fault_percent: [1, 4, 12][random.usize(..3)],
            random,
            now_ms: 0,
            outage: None,
            misread: None,
            read: BTreeSet::new(),
            steps: BTreeMap::new(),
            steps_added: 0,
            events: Vec::new(),
        })))
    }

    /// The way from one machine to the store.
    pub(crate) fn access(&self, host: usize) -> Arc<dyn Store> {
        Arc::new(Access(self.clone(), host))
    }

    /// The objects, without faults and delays.
    pub(crate) fn objects(&self) -> MemoryStore {
        self.0.lock().objects.clone()
    }

    /// Lets a sound object seem missing or damaged in one read, as behind a faulty proxy.
    pub(crate) fn spoil_reads(&self) {
        self.0.lock().misread = Some(BTreeSet::new());
    }

    /// Whether the broker of `host` may have seen the object's content.
    pub(crate) fn was_read(&self, host: usize, key: &str) -> bool {
        self.0.lock().read.contains(&(host, key.to_owned()))
    }

    /// Ends the faults.
    pub(crate) fn calm_down(&self) {
        let state = &mut *self.0.lock();
        state.fault_percent = 0;
        state.outage = None;
    }

    /// Runs the requests that are due. Returns the faults since the last call.
    pub(crate) fn tick(&self, now_ms: u64, hosts: usize, trace: &mut Trace) -> Vec<Event> {
        let state = &mut *self.0.lock();
        state.now_ms = now_ms;
        state.objects.set_time(EPOCH_MS + now_ms as i64);
        state.outage.take_if(|(_, until_ms)| *until_ms <= now_ms);
        if 0 < state.fault_percent && state.outage.is_none() && state.random.u32(..5000) == 0 {
            let host = state.random.bool().then(|| state.random.usize(..hosts));
            state.outage = Some((host, now_ms + state.random.u64(200..4000)));
            state.events.push(Event::StoreOutage);
            trace.note(now_ms, || format!("store: outage {:?}", state.outage));
        }
        while let Some(step) = state.steps.first_entry().filter(|it| it.key().0 <= now_ms) {
            if let Some(done) = step.remove()(&state.objects) {
                trace.note(now_ms, || format!("store: {done}"));
            }
        }
        std::mem::take(&mut state.events)
    }
}

impl State {
    /// The wrong answer for this read of `key`, if it gets one.
    fn wrong_answer(&mut self, key: &str) -> Option<WrongAnswer> {
        let misread = self.misread.as_mut()?;
        let is_wrong = self.random.u32(..100) < self.fault_percent && misread.insert(key.into());
        is_wrong.then(|| [WrongAnswer::Missing, WrongAnswer::Changed][self.random.usize(..2)])
    }

    fn note_read(&mut self, host: usize, key: &str) {
        if at_once(self.objects.read(key, None)).is_ok() {
            self.read.insert((host, key.to_owned()));
        }
    }

    fn add(&mut self, after_ms: u64, step: Step) {
        self.steps_added += 1;
        self.steps
            .insert((self.now_ms + after_ms, self.steps_added), step);
    }
}

#[derive(Clone)]
struct Access(Cloud, usize);

impl Access {
    #[allow(clippy::needless_pass_by_value)]
    fn call<T: Send + 'static>(
        &self,
        name: String,
        request: impl FnOnce(&MemoryStore) -> Result<T, StoreError> + Send + 'static,
    ) -> Call<'static, T> {
        let state = &mut *self.0.0.lock();
        let (reply, answer) = oneshot::channel();
        let name = format!("broker {} {name}", self.1 + 1);
        let mut delay_ms = state.random.u64(1..15);
        let is_cut_off = state
            .outage
            .is_some_and(|(host, _)| host.is_none_or(|it| it == self.1));
        let fault = (state.random.u32(..100) < state.fault_percent).then(|| state.random.u32(..4));
        let mut reply = Some(reply);
        // A dropped reply is a failure.
        let failure = |reply: &mut Option<_>| -> Step {
            let reply = reply.take();
            Box::new(move |_| {
                drop(reply);
                None
            })
        };
        let mut arrives = true;
        match fault {
            _ if is_cut_off => arrives = false,
            Some(0) => arrives = false,
            Some(1) => delay_ms += state.random.u64(100..1500),
            Some(2) => {
                state.add(delay_ms + 1, failure(&mut reply));
                state.events.push(Event::LostAnswer);
            }
            Some(_) => {
                state.add(delay_ms, failure(&mut reply));
                delay_ms += state.random.u64(1..LATE_MS_MAX);
                state.events.push(Event::LateObject);
            }
            None => {}
        }
        let step: Step = if arrives {
            Box::new(move |objects| {
                let result = request(objects);
                let done = format!("{name}: {:?}", result.as_ref().map(drop));
                let _ = reply.map(|it: oneshot::Sender<_>| it.send(result));
                Some(done)
            })
        } else {
            failure(&mut reply)
        };
        state.add(delay_ms, step);
        Box::pin(async {
            answer
                .await
                .unwrap_or_else(|_| Err(StoreError::Failed("503".to_owned())))
        })
    }
}

/// The result of a call that uses only a [`MemoryStore`].
pub(crate) fn at_once<T>(call: impl Future<Output = T>) -> T {
    call.now_or_never().expect("a store in memory never waits")
}

impl Store for Access {
    fn create<'a>(&'a self, key: &'a str, bytes: Bytes) -> Call<'a, ()> {
        let key = key.to_owned();
        self.call(format!("creates {key}"), move |it| {
            at_once(it.create(&key, bytes))
        })
    }

    fn upload(&self, key: String) -> Box<dyn Upload> {
        Box::new(Uploading(self.clone(), key, Vec::new()))
    }

    fn read<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Call<'a, Bytes> {
        self.0.0.lock().note_read(self.1, key);
        let wrong = self.0.0.lock().wrong_answer(key);
        let key = key.to_owned();
        self.call(format!("reads {key}"), move |it| {
            let bytes = at_once(it.read(&key, range))?;
            match wrong {
                None => Ok(bytes),
                Some(WrongAnswer::Missing) => Err(StoreError::Missing(key)),
                Some(WrongAnswer::Changed) => {
                    let mut changed = bytes.to_vec();
                    changed[bytes.len() / 2] ^= 1;
                    Ok(changed.into())
                }
            }
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> Call<'a, Listing> {
        let folder = folder.to_owned();
        self.call(format!("lists {folder}"), move |it| {
            at_once(it.list(&folder))
        })
    }

    fn delete<'a>(&'a self, key: &'a str) -> Call<'a, ()> {
        let key = key.to_owned();
        self.call(format!("deletes {key}"), move |it| at_once(it.delete(&key)))
    }
}

struct Uploading(Access, String, Vec<u8>);

impl Upload for Uploading {
    fn write(&mut self, bytes: Bytes) -> Call<'_, ()> {
        self.2.extend_from_slice(&bytes);
        Box::pin(std::future::ready(Ok(())))
    }

    fn finish(self: Box<Self>) -> Call<'static, ()> {
        let Self(access, key, bytes) = *self;
        access.call(format!("writes {key}"), move |objects| {
            objects.put(key, bytes.into());
            Ok(())
        })
    }
}

impl fmt::Debug for Cloud {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cloud")
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Access of host {}", self.1)
    }
}
