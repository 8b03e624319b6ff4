//! A store in memory, for tests and for the simulation. It never fails and never waits.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    ops::Range,
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::store::{Call, Listed, Listing, Store, StoreError, Upload};

/// See the module's documentation. Clones are the same store.
#[derive(Debug, Clone, Default)]
pub struct MemoryStore(Arc<Mutex<Content>>);

#[derive(Debug, Clone, Default)]
struct Content {
    now_ms: i64,
    /// Each object with the time of its write.
    objects: BTreeMap<String, (Bytes, i64)>,
}

impl MemoryStore {
    /// Sets the time that new objects get.
    pub fn set_time(&self, now_ms: i64) {
        self.0.lock().now_ms = now_ms;
    }

    /// Another store with the same objects.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self(Arc::new(Mutex::new(self.0.lock().clone())))
    }

    /// The keys of all objects, sorted.
    pub fn keys(&self) -> Vec<String> {
        self.0.lock().objects.keys().cloned().collect()
    }

    /// Writes or replaces an object.
    pub fn put(&self, key: String, bytes: Bytes) {
        let content = &mut *self.0.lock();
        content.objects.insert(key, (bytes, content.now_ms));
    }
}

impl Store for MemoryStore {
    fn create<'a>(&'a self, key: &'a str, bytes: Bytes) -> Call<'a, ()> {
        let content = &mut *self.0.lock();
        if content.objects.contains_key(key) {
            return Box::pin(ready(Err(StoreError::Exists(key.to_owned()))));
        }
        content
            .objects
            .insert(key.to_owned(), (bytes, content.now_ms));
        Box::pin(ready(Ok(())))
    }

    fn upload(&self, key: String) -> Box<dyn Upload> {
        Box::new(MemoryUpload(self.clone(), key, Vec::new()))
    }

    fn read<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Call<'a, Bytes> {
        let read = match (self.0.lock().objects.get(key), range) {
            (None, _) => Err(StoreError::Missing(key.to_owned())),
            (Some((bytes, _)), None) => Ok(bytes.clone()),
            (Some((bytes, _)), Some(range)) if range.end <= bytes.len() as u64 => {
                Ok(bytes.slice(range.start as usize..range.end as usize))
            }
            (Some(_), Some(_)) => Err(StoreError::Damaged(key.to_owned())),
        };
        Box::pin(ready(read))
    }

    fn list<'a>(&'a self, folder: &'a str) -> Call<'a, Listing> {
        let content = self.0.lock();
        let prefix = format!("{folder}/");
        let mut folders = BTreeSet::new();
        let mut objects = Vec::new();
        for (key, (bytes, modified_ms)) in content.objects.range(prefix.clone()..) {
            let Some(name) = key.strip_prefix(&prefix) else {
                break;
            };
            match name.split_once('/') {
                Some((folder, _)) => drop(folders.insert(folder.to_owned())),
                None => objects.push(Listed {
                    name: name.to_owned(),
                    size: bytes.len() as u64,
                    modified_ms: *modified_ms,
                }),
            }
        }
        let folders = folders.into_iter().collect();
        Box::pin(ready(Ok(Listing { folders, objects })))
    }

    fn delete<'a>(&'a self, key: &'a str) -> Call<'a, ()> {
        self.0.lock().objects.remove(key);
        Box::pin(ready(Ok(())))
    }
}

struct MemoryUpload(MemoryStore, String, Vec<u8>);

impl Upload for MemoryUpload {
    fn write(&mut self, bytes: Bytes) -> Call<'_, ()> {
        self.2.extend_from_slice(&bytes);
        Box::pin(ready(Ok(())))
    }

    fn finish(self: Box<Self>) -> Call<'static, ()> {
        let Self(store, key, bytes) = *self;
        store.put(key, bytes.into());
        Box::pin(ready(Ok(())))
    }
}
