//! An object store that delays, fails and loses answers.
//!
//! A request takes effect in [`Cloud::tick`], also if its sender has died or was told of a failure.
//! [`tier`] has the faults of the bucket, and [`relay`] the worse ones of the relay's folder.

pub(crate) mod relay;
pub(crate) mod tier;

use std::{collections::BTreeMap, fmt, ops::Range, sync::Arc};

use bytes::Bytes;
use futures_util::FutureExt;
use odradek_tier::{
    memory::MemoryStore,
    store::{Call, Listing, Store, StoreError, Upload},
};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{faults::Event, host::EPOCH_MS, trace::Trace};

/// Decides what happens to the requests of a [`Cloud`].
pub(crate) trait Faults: Send + 'static {
    /// The only folder of the store, if it does not have all keys.
    const FOLDER: Option<&str>;

    /// Begins and ends outages. Returns the events since the last call.
    fn tick(&mut self, now_ms: u64, hosts: usize, trace: &mut Trace) -> Vec<Event>;

    /// After how long a request takes effect, and after how long it fails. Both may happen.
    fn timing(&mut self, host: usize, now_ms: u64) -> (Option<u64>, Option<u64>);

    /// The object that a request with these bytes creates. `None` if it is lost.
    fn create(&mut self, bytes: Bytes) -> Option<Bytes>;

    /// The answer to a read of these bytes.
    fn read(&mut self, host: usize, key: &str, bytes: Bytes) -> Result<Bytes, StoreError>;

    /// Ends the faults.
    fn calm_down(&mut self);
}

/// The store of all machines. Clones are the same store.
pub(crate) struct Cloud<F>(Arc<Mutex<State<F>>>);

/// Returns a line for the trace.
type StoreStep<F> = Box<dyn FnOnce(&mut State<F>) -> String + Send>;

struct State<F> {
    objects: MemoryStore,
    faults: F,
    now_ms: u64,
    /// By time, and then by their order.
    steps: BTreeMap<(u64, u64), StoreStep<F>>,
    steps_added: u64,
}

/// The way from one machine to the store.
struct Access<F> {
    cloud: Cloud<F>,
    host: usize,
    /// It gets the requests outside of [`Faults::FOLDER`].
    other: Option<Arc<dyn Store>>,
}

struct Uploading<F>(Access<F>, String, Vec<u8>);

/// The result of a call that uses only a [`MemoryStore`].
pub(crate) fn at_once<T>(call: impl Future<Output = T>) -> T {
    call.now_or_never().expect("a store in memory never waits")
}

impl<F: Faults> Cloud<F> {
    fn with(objects: MemoryStore, faults: F) -> Self {
        Self(Arc::new(Mutex::new(State {
            objects,
            faults,
            now_ms: 0,
            steps: BTreeMap::new(),
            steps_added: 0,
        })))
    }

    /// The store as a machine sees it. Requests for other folders go to `other`.
    pub(crate) fn access(&self, host: usize, other: Option<Arc<dyn Store>>) -> Arc<dyn Store> {
        let cloud = self.clone();
        Arc::new(Access { cloud, host, other })
    }

    /// The objects, without faults and delays.
    pub(crate) fn objects(&self) -> MemoryStore {
        self.0.lock().objects.clone()
    }

    pub(crate) fn calm_down(&self) {
        self.0.lock().faults.calm_down();
    }

    /// Runs the requests that are due. Returns the events since the last call.
    pub(crate) fn tick(&self, now_ms: u64, hosts: usize, trace: &mut Trace) -> Vec<Event> {
        let state = &mut *self.0.lock();
        state.now_ms = now_ms;
        state.objects.set_time(EPOCH_MS + now_ms as i64);
        let events = state.faults.tick(now_ms, hosts, trace);
        while let Some(step) = state.steps.first_entry().filter(|it| it.key().0 <= now_ms) {
            let done = step.remove()(state);
            trace.note(now_ms, || format!("store: {done}"));
        }
        events
    }
}

impl<F> State<F> {
    fn add(&mut self, after_ms: u64, step: impl FnOnce(&mut Self) -> String + Send + 'static) {
        self.steps_added += 1;
        let due = (self.now_ms + after_ms, self.steps_added);
        self.steps.insert(due, Box::new(step));
    }
}

impl<F: Faults> Access<F> {
    /// The other store, if it has this key.
    fn other(&self, key: &str) -> Option<&Arc<dyn Store>> {
        let is_here = F::FOLDER.is_none_or(|it| key.split('/').next() == Some(it));
        assert!(is_here || self.other.is_some(), "no store has {key}");
        self.other.as_ref().filter(|_| !is_here)
    }

    fn call<T: Send + 'static>(
        &self,
        verb: &str,
        key: &str,
        request: impl FnOnce(&mut State<F>, &str) -> Result<T, StoreError> + Send + 'static,
    ) -> Call<'static, T> {
        let state = &mut *self.cloud.0.lock();
        let (reply, answer) = oneshot::channel::<Result<T, StoreError>>();
        let mut reply = Some(reply);
        let key = key.to_owned();
        let name = format!("broker {} {verb} {key}", self.host + 1);
        let (effect_ms, failure_ms) = state.faults.timing(self.host, state.now_ms);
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

impl<F: Faults> Store for Access<F> {
    fn create<'a>(&'a self, key: &'a str, bytes: Bytes) -> Call<'a, ()> {
        if let Some(other) = self.other(key) {
            return other.create(key, bytes);
        }
        self.call("creates", key, move |state, key| {
            let stored = state.faults.create(bytes);
            stored.map_or(Ok(()), |it| at_once(state.objects.create(key, it)))
        })
    }

    fn upload(&self, key: String) -> Box<dyn Upload> {
        if let Some(other) = self.other(&key) {
            return other.upload(key);
        }
        assert!(F::FOLDER.is_none(), "{key} needs only one request");
        let access = Self {
            cloud: self.cloud.clone(),
            other: None,
            ..*self
        };
        Box::new(Uploading(access, key, Vec::new()))
    }

    fn read<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Call<'a, Bytes> {
        if let Some(other) = self.other(key) {
            return other.read(key, range);
        }
        let host = self.host;
        self.call("reads", key, move |state, key| {
            let bytes = at_once(state.objects.read(key, range))?;
            state.faults.read(host, key, bytes)
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> Call<'a, Listing> {
        if let Some(other) = self.other(folder) {
            return other.list(folder);
        }
        self.call("lists", folder, |state, it| at_once(state.objects.list(it)))
    }

    fn delete<'a>(&'a self, key: &'a str) -> Call<'a, ()> {
        if let Some(other) = self.other(key) {
            return other.delete(key);
        }
        self.call("deletes", key, |state, it| {
            at_once(state.objects.delete(it))
        })
    }
}

impl<F: Faults> Upload for Uploading<F> {
    fn write(&mut self, bytes: Bytes) -> Call<'_, ()> {
        self.2.extend_from_slice(&bytes);
        Box::pin(std::future::ready(Ok(())))
    }

    fn finish(self: Box<Self>) -> Call<'static, ()> {
        let Self(access, key, bytes) = *self;
        access.call("writes", &key, move |state, key| {
            state.objects.put(key.to_owned(), bytes.into());
            Ok(())
        })
    }
}

impl<F> Clone for Cloud<F> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<F> fmt::Debug for Cloud<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cloud")
    }
}

impl<F> fmt::Debug for Access<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Access of host {}", self.host)
    }
}
