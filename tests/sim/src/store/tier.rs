//! The faults of the bucket that has the backup and the tiered segments.

use std::collections::BTreeSet;

use bytes::Bytes;
use odradek_tier::{memory::MemoryStore, store::StoreError};

use super::{Cloud, Faults};
use crate::{faults::Event, trace::Trace};

/// A request whose sender was told of a failure arrives at most this much later.
const LATE_MS_MAX: u64 = 3000;

pub(crate) type TierStore = Cloud<TierFaults>;

pub(crate) struct TierFaults {
    random: fastrand::Rng,
    /// Of 100 requests, this many have a fault.
    percent: u32,
    /// The host that cannot reach the store, or all hosts, and until when.
    outage: Option<(Option<usize>, u64)>,
    /// The objects that have had their one wrong answer. `None` if no answer is wrong.
    misread: Option<BTreeSet<String>>,
    /// The objects that each host has read.
    read: BTreeSet<(usize, String)>,
    events: Vec<Event>,
}

impl TierStore {
    pub(crate) fn new(objects: MemoryStore, mut random: fastrand::Rng) -> Self {
        let faults = TierFaults {
            percent: [1, 4, 12][random.usize(..3)],
            random,
            outage: None,
            misread: None,
            read: BTreeSet::new(),
            events: Vec::new(),
        };
        Self::with(objects, faults)
    }

    /// Lets a sound object seem missing or corrupt in one read, as behind a faulty proxy.
    pub(crate) fn spoil_reads(&self) {
        self.0.lock().faults.misread = Some(BTreeSet::new());
    }

    /// Whether the broker of `host` may have seen the object's content.
    pub(crate) fn was_read(&self, host: usize, key: &str) -> bool {
        self.0.lock().faults.read.contains(&(host, key.to_owned()))
    }
}

impl Faults for TierFaults {
    const FOLDER: Option<&str> = None;

    fn tick(&mut self, now_ms: u64, hosts: usize, trace: &mut Trace) -> Vec<Event> {
        self.outage.take_if(|(_, until_ms)| *until_ms <= now_ms);
        if 0 < self.percent && self.outage.is_none() && self.random.u32(..5000) == 0 {
            let host = self.random.bool().then(|| self.random.usize(..hosts));
            self.outage = Some((host, now_ms + self.random.u64(200..4000)));
            self.events.push(Event::StoreOutage);
            trace.note(now_ms, || format!("store: outage {:?}", self.outage));
        }
        std::mem::take(&mut self.events)
    }

    fn timing(&mut self, host: usize, _: u64) -> (Option<u64>, Option<u64>) {
        let usual_ms = self.random.u64(1..15);
        let fault = (self.random.u32(..100) < self.percent).then(|| self.random.u32(..4));
        let struck = self.outage.map(|(struck, _)| struck.unwrap_or(host));
        match fault {
            _ if struck == Some(host) => (None, Some(usual_ms)),
            None => (Some(usual_ms), None),
            Some(0) => (None, Some(usual_ms)),
            Some(1) => (Some(usual_ms + self.random.u64(100..1500)), None),
            Some(2) => {
                self.events.push(Event::LostAnswer);
                (Some(usual_ms), Some(usual_ms + 1))
            }
            Some(_) => {
                self.events.push(Event::LateObject);
                let late_ms = usual_ms + self.random.u64(1..LATE_MS_MAX);
                (Some(late_ms), Some(usual_ms))
            }
        }
    }

    fn create(&mut self, bytes: Bytes) -> Option<Bytes> {
        Some(bytes)
    }

    fn read(&mut self, host: usize, key: &str, bytes: Bytes) -> Result<Bytes, StoreError> {
        self.read.insert((host, key.to_owned()));
        let Some(misread) = &mut self.misread else {
            return Ok(bytes);
        };
        if self.percent <= self.random.u32(..100) || !misread.insert(key.to_owned()) {
            return Ok(bytes);
        }
        if self.random.bool() {
            return Err(StoreError::Missing(key.to_owned()));
        }
        let mut changed = bytes.to_vec();
        changed[bytes.len() / 2] ^= 1;
        Ok(changed.into())
    }

    fn calm_down(&mut self) {
        self.percent = 0;
        self.outage = None;
    }
}
