//! Typed access to a cluster's objects on top of a [`Store`]: reads and verifies manifests,
//! indexes, blocks of batches and checkpoints, and finds the segment object with an offset.
//!
//! Most calls start from a partition's [`Pointer`], the metadata record that names its manifest.
//! [`formats`](crate::formats) describes the objects.
//!
//! Manifests and indexes are immutable, so a small LRU cache keeps them by their ids. A lost
//! manifest is [rebuilt](crate::rebuild) for each call, from a new listing and cached footers.

use std::{any::Any, collections::BTreeSet, ops::Range, sync::Arc};

use bytes::Bytes;
use lru::LruCache;
use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::{
    Wire,
    messages::alter_tier::{ObjectId, TailObject},
};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::{
    formats::{
        checkpoint::Checkpoint,
        ending::Ending,
        manifest::{Entry, Manifest},
        segment::{Block, SegmentIndex, SegmentState},
        tail::TailIndex,
        unseal,
    },
    names::{self, CHECKPOINTS, CheckpointName, Folder, Kind},
    rebuild::{self, Footer},
    store::{Listed, Store, StoreError},
};

/// The cache counts this many bytes for an entry, besides its encoded length.
const ENTRY_OVERHEAD_BYTES: usize = 256;

/// The objects of one cluster, and of the clusters from which it was restored.
#[derive(Debug)]
pub struct Bucket {
    store: Arc<dyn Store>,
    cache: Mutex<Cache>,
}

/// An object's id. For a footer also its size and time, which change if an operator replaces it.
type CacheKey = (Uuid, Option<(u64, i64)>);

#[derive(Debug)]
struct Cache {
    entries: LruCache<CacheKey, (Arc<dyn Any + Send + Sync>, usize)>,
    bytes: usize,
    bytes_max: usize,
}

impl Cache {
    fn get<T: Send + Sync + 'static>(&mut self, key: CacheKey) -> Option<Arc<T>> {
        Arc::clone(&self.entries.get(&key)?.0).downcast().ok()
    }

    fn put<T: Send + Sync + 'static>(&mut self, key: CacheKey, value: T, len: usize) -> Arc<T> {
        let value = Arc::new(value);
        let size = len + ENTRY_OVERHEAD_BYTES;
        let replaced = self.entries.put(key, (Arc::clone(&value) as _, size));
        self.bytes = self.bytes + size - replaced.map_or(0, |(_, size)| size);
        while self.bytes_max < self.bytes
            && let Some((_, (_, size))) = self.entries.pop_lru()
        {
            self.bytes -= size;
        }
        value
    }
}

/// The objects that a partition's manifest lists, from the log start offset on.
#[derive(Debug, Clone, Default)]
pub struct Named {
    /// The pages of the manifest.
    pub pages: Vec<Entry>,
    /// The segment objects, in the order of their offsets.
    pub objects: Vec<Entry>,
    /// The keys of the lost manifests and pages that were rebuilt.
    pub rebuilt: Vec<String>,
    /// Objects of a rebuilt manifest that the lost one may not have named. The sweeper may delete
    /// them, so a new manifest needs copies of them.
    pub unconfirmed: BTreeSet<Uuid>,
}

/// The folder with the objects of `pointer`.
pub const fn folder_of(pointer: &Pointer) -> Folder {
    Folder {
        topic_id: pointer.topic_id,
        partition: pointer.partition,
    }
}

impl Bucket {
    /// A bucket that keeps about `cache_bytes` of manifests and indexes in memory.
    pub fn new(store: Arc<dyn Store>, cache_bytes: usize) -> Self {
        let cache = Mutex::new(Cache {
            entries: LruCache::unbounded(),
            bytes: 0,
            bytes_max: cache_bytes,
        });
        Self { store, cache }
    }

    /// The store.
    pub const fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    /// Writes an object from its parts, under a new key.
    pub async fn write(&self, key: String, parts: Vec<Bytes>) -> Result<(), StoreError> {
        let mut upload = self.store.upload(key);
        for part in parts {
            upload.write(part).await?;
        }
        upload.finish().await
    }

    async fn cached<T: Wire + Send + Sync + 'static>(
        &self,
        id: &ObjectId,
        key: &str,
        range: Option<Range<u64>>,
    ) -> Result<Arc<T>, StoreError> {
        if let Some(known) = self.cache.lock().get((id.unique, None)) {
            return Ok(known);
        }
        let bytes = self.store.read(key, range).await?;
        let value = unseal::<T>(&bytes, key)?;
        Ok(self.cache.lock().put((id.unique, None), value, bytes.len()))
    }

    /// The manifest of a pointer, rebuilt if it is lost; empty if the pointer has none.
    pub async fn manifest(&self, pointer: &Pointer) -> Result<Arc<Manifest>, StoreError> {
        self.read_or_rebuild(pointer, None, &mut Named::default())
            .await
    }

    /// A page of the pointer's manifest, rebuilt if it is lost.
    pub async fn objects_in(
        &self,
        pointer: &Pointer,
        page: &Entry,
    ) -> Result<Arc<Manifest>, StoreError> {
        self.read_or_rebuild(pointer, Some(page), &mut Named::default())
            .await
    }

    /// A page, or else the manifest. A loss is noted in `named`. It is an error only if the folder
    /// is empty, as under a wrong prefix.
    async fn read_or_rebuild(
        &self,
        pointer: &Pointer,
        page: Option<&Entry>,
        named: &mut Named,
    ) -> Result<Arc<Manifest>, StoreError> {
        let (id, offsets) = match (page, &pointer.manifest) {
            (Some(page), _) => (&page.id, page.start.max(pointer.start)..page.end),
            (None, Some(id)) => (id, pointer.start..pointer.end),
            (None, None) => return Ok(Arc::default()),
        };
        let folder = folder_of(pointer);
        let listed = match self.page(folder, id).await {
            Err(error) if error.is_loss() => self.store.list(&folder.to_string()).await?.objects,
            read => return read,
        };
        // One response can be corrupt, so a loss needs a second read.
        match self.page(folder, id).await {
            Err(error) if error.is_loss() && !listed.is_empty() => {}
            read => return read,
        }
        let candidates = rebuild::candidates(folder, &listed, id, &[]);
        let footers = Box::pin(self.footers(pointer, &candidates, id.generation)).await?;
        let (manifest, mut unconfirmed) = rebuild::manifest(pointer, offsets, footers);
        named.rebuilt.push(folder.key(id, Kind::Manifest));
        named.unconfirmed.append(&mut unconfirmed);
        Ok(Arc::new(manifest))
    }

    /// See [`rebuild::usable`].
    pub(crate) async fn footers(
        &self,
        pointer: &Pointer,
        candidates: &[(ObjectId, &Listed)],
        generation: i32,
    ) -> Result<Vec<Footer>, StoreError> {
        let each = candidates.iter();
        let reads = each
            .map(|it| self.footer(folder_of(pointer), &it.0, it.1))
            .collect();
        rebuild::usable(reads, pointer, generation).await
    }

    async fn footer(
        &self,
        folder: Folder,
        id: &ObjectId,
        listed: &Listed,
    ) -> Result<Arc<Option<Footer>>, StoreError> {
        let version = (id.unique, Some((listed.size, listed.modified_ms)));
        if let Some(known) = self.cache.lock().get(version) {
            return Ok(known);
        }
        let key = folder.key(id, Kind::Segment);
        let read = || rebuild::read_footer(&*self.store, &key, id, listed);
        let footer = match read().await {
            Err(error) if error.is_loss() => read().await,
            footer => footer,
        };
        match footer {
            Err(error) if error.is_loss() => Ok(Arc::default()),
            footer => Ok(self.cache.lock().put(version, footer?, 0)),
        }
    }

    /// Fails unless the store has this manifest or page now. The cache does not count.
    pub async fn check_page(&self, folder: Folder, id: &ObjectId) -> Result<(), StoreError> {
        let key = folder.key(id, Kind::Manifest);
        unseal::<Manifest>(&self.store.read(&key, None).await?, &key).map(drop)
    }

    /// Fails unless the store has the index and the state at the end of this segment object now.
    pub async fn check_footer(&self, folder: Folder, of: &Entry) -> Result<(), StoreError> {
        let key = folder.key(&of.id, Kind::Segment);
        let footer = of.index_range().start..of.state_range().end;
        let mut state = self.store.read(&key, Some(footer)).await?;
        let index = state.split_to(state.len().min(of.index_len as usize));
        unseal::<SegmentIndex>(&index, &key)?;
        unseal::<SegmentState>(&state, &key).map(drop)
    }

    /// A manifest or a page, by its name. It is never rebuilt.
    pub async fn page(&self, folder: Folder, id: &ObjectId) -> Result<Arc<Manifest>, StoreError> {
        self.cached(id, &folder.key(id, Kind::Manifest), None).await
    }

    /// The first object that ends above `offset`, and has a timestamp of at least `timestamp`.
    pub async fn find(
        &self,
        pointer: &Pointer,
        offset: i64,
        timestamp: i64,
    ) -> Result<Option<Entry>, StoreError> {
        let offset = offset.max(pointer.start);
        let is_wanted = |entry: &Entry| offset < entry.end && timestamp <= entry.max_timestamp;
        let manifest = self.manifest(pointer).await?;
        for page in &manifest.pages {
            if is_wanted(page) {
                let page = self.objects_in(pointer, page).await?;
                if let Some(found) = page.objects.iter().find(|it| is_wanted(it)) {
                    return Ok(Some(found.clone()));
                }
            }
        }
        Ok(manifest.objects.iter().find(|it| is_wanted(it)).cloned())
    }

    /// All pages and segment objects of a pointer.
    pub async fn named(&self, pointer: &Pointer) -> Result<Named, StoreError> {
        let mut named = Named::default();
        let manifest = self.read_or_rebuild(pointer, None, &mut named).await?;
        let mut manifest = Arc::unwrap_or_clone(manifest);
        manifest.trim(pointer.start);
        for page in &manifest.pages {
            let page = self
                .read_or_rebuild(pointer, Some(page), &mut named)
                .await?;
            let objects = page.objects.iter().filter(|it| pointer.start < it.end);
            named.objects.extend(objects.cloned());
        }
        named.objects.append(&mut manifest.objects);
        named.pages = manifest.pages;
        Ok(named)
    }

    /// Like [`named`](Self::named), but proves that the pointer needs no other object. A lost
    /// manifest is an error. So is a [hole](Entry::hole), whose objects an operator may put back.
    pub async fn named_exactly(&self, pointer: &Pointer) -> Result<Named, StoreError> {
        let mut named = self.named(pointer).await?;
        let hole = named.objects.iter().find(|it| it.is_hole());
        let hole = hole.map(|it| format!("with offset {} in {}", it.start, folder_of(pointer)));
        let lost = named.rebuilt.pop().or(hole);
        lost.map_or(Ok(named), |it| Err(StoreError::Missing(it)))
    }

    /// The index of a segment object.
    pub async fn index(&self, folder: Folder, of: &Entry) -> Result<Arc<SegmentIndex>, StoreError> {
        let key = folder.key(&of.id, Kind::Segment);
        self.cached(&of.id, &key, Some(of.index_range())).await
    }

    /// The producer state and the leader epochs at the end of a segment object.
    pub async fn state(&self, folder: Folder, of: &Entry) -> Result<SegmentState, StoreError> {
        let key = folder.key(&of.id, Kind::Segment);
        unseal(&self.store.read(&key, Some(of.state_range())).await?, &key)
    }

    /// The batches of a block in the object `key`.
    pub async fn block(&self, key: &str, block: &Block) -> Result<Bytes, StoreError> {
        let bytes = self.store.read(key, Some(block.range())).await?;
        if !block.matches(&bytes) {
            return Err(StoreError::Damaged(key.to_owned()));
        }
        Ok(bytes)
    }

    /// The index of a tail.
    pub async fn tail_index(&self, tail: &TailObject) -> Result<Arc<TailIndex>, StoreError> {
        let range = tail.index_position as u64..tail.size as u64;
        self.cached(&tail.id, &names::tail(&tail.id), Some(range))
            .await
    }

    /// The topics that have a folder.
    pub async fn topic_ids(&self) -> Result<BTreeSet<Uuid>, StoreError> {
        let folders = self.store.list(names::TOPICS).await?.folders;
        Ok(folders
            .iter()
            .filter_map(|it| odradek_protocol::uuid_text::decode(it))
            .collect())
    }

    /// The intact endings of a deleted topic that can continue a restore point of `generation`, in
    /// the order of their names. A cluster restore can undo a deletion, so only the last counts.
    pub async fn endings(
        &self,
        topic_id: Uuid,
        generation: i32,
    ) -> Result<Vec<Ending>, StoreError> {
        let listed = self.store.list(&names::endings(topic_id)).await?.objects;
        let ids = listed.iter().filter_map(|it| names::parse(&it.name));
        let last = ids
            .clone()
            .map(|it| it.generation)
            .fold(generation, i32::max);
        let ids = ids.filter(|it| it.generation == last);
        let keys: BTreeSet<_> = ids.map(|it| names::ending(topic_id, &it)).collect();
        let mut endings = Vec::new();
        for key in keys {
            match self
                .store
                .read(&key, None)
                .await
                .and_then(|it| unseal(&it, &key))
            {
                Err(error) if error.is_loss() => {}
                read => endings.push(read?),
            }
        }
        Ok(endings)
    }

    /// The checkpoints, oldest first.
    pub async fn checkpoints(&self) -> Result<Vec<(CheckpointName, Listed)>, StoreError> {
        let listed = self.store.list(CHECKPOINTS).await?.objects.into_iter();
        let named = listed.filter_map(|it| Some((CheckpointName::parse(&it.name)?, it)));
        let mut named: Vec<_> = named.collect();
        named.sort_by_key(|(name, _)| *name);
        Ok(named)
    }

    /// A checkpoint, and its metadata.
    pub async fn checkpoint(
        &self,
        name: CheckpointName,
    ) -> Result<(Checkpoint, MetadataImage), StoreError> {
        let key = name.key();
        let checkpoint: Checkpoint = unseal(&self.store.read(&key, None).await?, &key)?;
        let image = checkpoint.image(&key)?;
        Ok((checkpoint, image))
    }
}
