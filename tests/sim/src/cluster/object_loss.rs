//! The store loses objects, goes back to an earlier state, or expires old objects.
//!
//! After the faults, a person puts back only the segments that no replica has. The cluster must
//! replace everything else by itself.
//!
//! **Invariant:** no replica evicts records whose object was lost before its broker had read it.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use bytes::Bytes;
use odradek_broker::simulation::{MetadataImage, PartitionOffsets, SimulatedBroker};
use odradek_tier::{
    bucket::{Bucket, folder_of},
    memory::MemoryStore,
    names::{self, CHECKPOINTS, Kind},
    store::Store,
};

use crate::{
    clients::World,
    faults::Event,
    host::Host,
    invariants::{PartitionId, Start},
    store::{at_once, tier::TierStore},
    trace::Trace,
};

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct ObjectLoss {
    kind: Event,
    random: fastrand::Rng,
    /// The accident is at the end of this time, and tells old from new objects by its start.
    time_ms: Range<u64>,
    earlier: MemoryStore,
    lost: BTreeMap<String, Bytes>,
    /// The local offsets of each replica at the last check.
    replicas: BTreeMap<(Start, PartitionId), Range<i64>>,
}

impl ObjectLoss {
    pub(super) fn new(at_ms: u64, mut random: fastrand::Rng) -> Self {
        let kinds = [Event::ObjectLoss, Event::StoreRollback, Event::ObjectExpiry];
        Self {
            kind: kinds[random.usize(..kinds.len())],
            time_ms: at_ms - random.u64(50..2000)..at_ms,
            random,
            earlier: MemoryStore::default(),
            lost: BTreeMap::new(),
            replicas: BTreeMap::new(),
        }
    }

    pub(super) const fn has_happened(&self, now_ms: u64) -> bool {
        self.time_ms.end <= now_ms
    }

    pub(super) fn tick(&mut self, objects: &MemoryStore, world: &mut World, trace: &mut Trace) {
        if world.now_ms == self.time_ms.start {
            self.earlier = objects.copy();
        }
        if world.now_ms != self.time_ms.end {
            return;
        }
        world.count(self.kind);
        for (key, bytes) in content(objects) {
            let is_lost = match self.kind {
                Event::StoreRollback => !has(&self.earlier, &key),
                Event::ObjectExpiry => has(&self.earlier, &key),
                _ => self.random.u32(..3) == 0,
            };
            if is_lost {
                trace.note(world.now_ms, || format!("store: {:?} of {key}", self.kind));
                at_once(objects.delete(&key)).expect("a store in memory never fails");
                self.lost.insert(key, bytes);
            }
        }
        if self.kind == Event::StoreRollback {
            for (key, bytes) in content(&self.earlier).filter(|it| !has(objects, &it.0)) {
                objects.put(key, bytes);
            }
        }
    }

    /// Checks the evictions since the last call.
    pub(super) fn check_evictions(
        &mut self,
        cloud: &TierStore,
        hosts: &[Host],
    ) -> Result<(), String> {
        // A replica that was moved away and back has a new log.
        let last = std::mem::take(&mut self.replicas);
        for (host, machine) in hosts.iter().enumerate() {
            let Some(broker) = machine.broker() else {
                continue;
            };
            let start = Start {
                host,
                number: machine.starts(),
            };
            for now in broker.partitions() {
                let replica = (start, PartitionId::of(&now));
                self.replicas.insert(replica, now.local_start..now.log_end);
                let before = last.get(&replica).cloned();
                // A log that starts above its old end was replaced by its leader.
                let has_evicted =
                    |it: &Range<i64>| (it.start + 1..=it.end).contains(&now.local_start);
                let Some(before) = before.filter(has_evicted) else {
                    continue;
                };
                // Records below the log start are deleted, and need no object.
                let evicted = before.start.max(now.log_start)..now.local_start;
                for (key, offsets) in missing(&cloud.objects(), &broker.metadata(), &now) {
                    let is_evicted =
                        offsets.start.max(evicted.start) < offsets.end.min(evicted.end);
                    if is_evicted && self.lost.contains_key(&key) && !cloud.was_read(host, &key) {
                        let topic = &now.topic;
                        let index = now.partition;
                        return Err(format!("{start} has evicted {topic}-{index} without {key}"));
                    }
                }
            }
        }
        Ok(())
    }

    /// Does the work of the person. Every broker serves.
    pub(super) fn put_back(
        &mut self,
        objects: &MemoryStore,
        hosts: &[Host],
        image: &MetadataImage,
    ) {
        let mut longest = BTreeMap::<_, PartitionOffsets>::new();
        for replica in hosts
            .iter()
            .filter_map(Host::broker)
            .flat_map(SimulatedBroker::partitions)
        {
            let known = longest
                .entry(PartitionId::of(&replica))
                .or_insert_with(|| replica.clone());
            known.local_start = known.local_start.min(replica.local_start);
        }
        let mut wanted = Vec::new();
        for replica in longest.values() {
            let missing = missing(objects, image, replica).into_iter();
            wanted.extend(
                missing
                    .filter(|it| it.1.start < replica.local_start)
                    .map(|it| it.0),
            );
        }
        // Nothing else shows that the prefix is the cluster's own.
        let lacks_claim = !objects.keys().iter().any(|it| it.starts_with(CHECKPOINTS));
        let is_wanted = |key: &String, _: &mut Bytes| {
            key.ends_with(".segment") && wanted.iter().any(|it| key.starts_with(it))
                || lacks_claim && *key == names::owner(1)
        };
        for (key, bytes) in self.lost.extract_if(.., is_wanted) {
            objects.put(key, bytes);
        }
    }
}

/// The offsets of a partition whose segment object is missing, with its key. The folder stands for
/// a key that was lost with the manifest.
fn missing(
    objects: &MemoryStore,
    image: &MetadataImage,
    of: &PartitionOffsets,
) -> Vec<(String, Range<i64>)> {
    let pointer = image.tier.pointer_or_new(of.topic_id, of.partition);
    let bucket = Bucket::new(Arc::new(objects.clone()), 0);
    let folder = folder_of(&pointer);
    let Ok(named) = at_once(bucket.named(&pointer)) else {
        return vec![(format!("{folder}/"), pointer.start..pointer.end)];
    };
    let each = named.objects.iter().map(|it| {
        let key = if it.is_hole() {
            format!("{folder}/")
        } else {
            folder.key(&it.id, Kind::Segment)
        };
        (key, it.start.max(pointer.start)..it.end)
    });
    each.filter(|(key, offsets)| !offsets.is_empty() && !has(objects, key))
        .collect()
}

fn has(objects: &MemoryStore, key: &str) -> bool {
    at_once(objects.read(key, None)).is_ok()
}

fn content(objects: &MemoryStore) -> impl Iterator<Item = (String, Bytes)> {
    let keys = objects.keys().into_iter();
    keys.filter_map(|key| Some((key.clone(), at_once(objects.read(&key, None)).ok()?)))
}
