//! Garbage collection of the bucket: deletes the objects that no retained checkpoint (snapshot of
//! the cluster metadata) needs. Nothing else deletes an object with records.
//!
//! A *sweep* first chooses a *base*: the newest checkpoint that is older than the deletion delay.
//! An object is *garbage* if the base does not reference it, and no later checkpoint can. Its key
//! proves the second part, by the rules with which the controller accepts uploads. Listings only
//! find candidates.
//!
//! The sweep checks the [ownership](crate::owners) of the prefix after it has deleted the
//! checkpoints before the base. A restored cluster that it does not see starts from the base or a
//! later checkpoint, so it needs no garbage either. This relies on no clock and no lease: a wrong
//! time only shortens the delay.
//!
//! So every checkpoint from the base on can be restored. During the *hold*, a period after a
//! restore, the base does not pass the restored checkpoint.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use odradek_metadata::{
    MetadataImage,
    decide::tier::pointers::TAIL_CHECKPOINTS_MAX,
    tier_records::{BucketRecord, Pointer},
};
use odradek_protocol::{messages::alter_tier::ObjectId, uuid_text};
use uuid::Uuid;

use crate::{
    bucket::Bucket,
    names::{self, CheckpointName, Folder, OWNERS, TAILS, TOPICS},
    owners::{self, Standing},
    store::{Listed, StoreError},
};

/// Most sweeps skip the partitions whose state is unchanged. Each sweep with a multiple of this
/// number lists all, and so finds objects that arrived long after their upload had failed.
const FULL_SWEEP_EVERY: u64 = 8;

/// The most deletions in flight.
const DELETIONS_MAX: usize = 8;

/// The result of a sweep.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Swept {
    /// The number of deleted objects.
    pub deleted: u64,
    /// The base or its manifests that are lost. The objects that they may name have stayed.
    pub losses: Vec<StoreError>,
}

/// Remembers the partitions that need no listing.
#[derive(Debug, Default)]
pub struct Sweeper {
    /// The sequence, the start and the leader epoch with which each partition was last swept.
    done: BTreeMap<Folder, (i64, i64, i32)>,
    /// Deleted topics without objects. Azure with a hierarchical namespace keeps their folders.
    emptied: BTreeSet<Uuid>,
    sweeps: u64,
}

/// The oldest checkpoint that stays. It decides which objects are garbage.
struct Base {
    image: MetadataImage,
    generation: i32,
    /// The newest checkpoint that was written when the image was taken.
    previous: i64,
}

impl Base {
    /// Whether an object that the base does not reference is garbage. `own_is_dead` decides for
    /// objects of this generation. An earlier generation's object can only be inherited, and a
    /// later one's is never ours to delete.
    fn is_garbage(&self, id: &ObjectId, own_is_dead: bool) -> bool {
        id.generation < self.generation || (id.generation == self.generation && own_is_dead)
    }

    /// The writer of an object knew the topic. If the base is newer than the writer's metadata and
    /// lacks the topic, the topic was deleted.
    fn is_garbage_of_unknown_topic(&self, id: &ObjectId) -> bool {
        self.is_garbage(id, id.checkpoint < self.previous)
    }

    fn is_garbage_tail(&self, id: &ObjectId) -> bool {
        let is_refused = id.checkpoint.saturating_add(TAIL_CHECKPOINTS_MAX) < self.previous;
        self.is_garbage(id, is_refused)
    }
}

/// Whether the listing has a checkpoint of a clone of this cluster, or of a cluster that was
/// restored from it. `claim` must not be older than the listing.
pub fn is_overtaken(checkpoints: &[(CheckpointName, Listed)], claim: &BucketRecord) -> bool {
    let next = (claim.generation, claim.checkpoint + 1);
    checkpoints
        .last()
        .is_some_and(|(it, _)| next < (it.generation, it.sequence))
}

/// The oldest checkpoint to keep; `None` to keep everything. It is at least `delay_ms` older than
/// the newest, by the store's clock, and not newer than that of any hold.
pub fn choose_base(
    checkpoints: &[(CheckpointName, Listed)],
    claim: &BucketRecord,
    delay_ms: i64,
) -> Option<CheckpointName> {
    // A later checkpoint may be the work of a clone.
    let is_own = |name: &CheckpointName| {
        name.generation == claim.generation && name.sequence <= claim.checkpoint
    };
    let mut own = checkpoints.iter().rev().filter(|(name, _)| is_own(name));
    let until_ms = own.clone().next()?.1.modified_ms - delay_ms;
    let passes_hold = |sequence| claim.holds.iter().any(|it| it.is_below(claim, sequence));
    let base = own.find(|(name, it)| it.modified_ms <= until_ms && !passes_hold(name.sequence));
    base.map(|it| it.0)
}

pub(crate) async fn is_owner(bucket: &Bucket, claim: &BucketRecord) -> Result<bool, StoreError> {
    let standing = owners::standing(&**bucket.store(), claim.generation, claim.claim).await?;
    Ok(standing == Standing::Owner)
}

impl Sweeper {
    /// Sweeps the bucket of the cluster with `claim`. `name` is the base among `checkpoints`. May
    /// be cancelled.
    pub async fn sweep(
        &mut self,
        bucket: &Bucket,
        claim: &BucketRecord,
        checkpoints: &[(CheckpointName, Listed)],
        name: CheckpointName,
        current: &MetadataImage,
    ) -> Result<Swept, StoreError> {
        let store = &**bucket.store();
        let generation = claim.generation;
        let mut swept = Swept::default();
        let (_, image) = match bucket.checkpoint(name).await {
            Err(error) if error.is_loss() => {
                swept.losses.push(error);
                return Ok(swept);
            }
            read => read?,
        };
        let is_own = image
            .tier
            .bucket()
            .is_some_and(|it| it.claim == claim.claim);
        if !is_own || !is_owner(bucket, claim).await? {
            return Ok(swept);
        }
        let base = Base {
            image,
            generation,
            previous: name.sequence - 1,
        };
        // In order: a clone that finds its next name free must find the name before it free too.
        for (older, _) in checkpoints.iter().filter(|(it, _)| *it < name) {
            swept.delete(bucket, vec![older.key()]).await?;
        }
        if !is_owner(bucket, claim).await? {
            return Ok(swept);
        }
        if self.sweeps.is_multiple_of(FULL_SWEEP_EVERY) {
            let listed = checkpoints.iter().find(|it| it.0 == name);
            let until_ms = listed.map_or(i64::MIN, |it| it.1.modified_ms);
            self.done.clear();
            self.emptied.clear();
            let tests = store.list(OWNERS).await?.objects.into_iter();
            let tests =
                tests.filter(|it| owners::is_test_name(&it.name) && it.modified_ms <= until_ms);
            swept
                .delete(
                    bucket,
                    tests.map(|it| format!("{OWNERS}/{}", it.name)).collect(),
                )
                .await?;
        }
        let tails = base.image.tier.tails_from(0);
        let named = tails.map(|(_, tail)| tail.id.unique).collect();
        swept
            .clear(bucket, TAILS, &named, |id| base.is_garbage_tail(id))
            .await?;
        for topic in store.list(TOPICS).await?.folders {
            if let Some(topic_id) =
                uuid_text::decode(&topic).filter(|it| !self.emptied.contains(it))
            {
                self.sweep_topic(bucket, &base, current, topic_id, &mut swept)
                    .await?;
            }
        }
        self.sweeps += 1;
        Ok(swept)
    }

    async fn sweep_topic(
        &mut self,
        bucket: &Bucket,
        base: &Base,
        current: &MetadataImage,
        topic_id: Uuid,
        swept: &mut Swept,
    ) -> Result<(), StoreError> {
        let Some(topic) = base.image.topic_by_id(topic_id) else {
            let folder = format!("{TOPICS}/{}", uuid_text::encode(topic_id));
            let mut was_empty = true;
            for partition in bucket.store().list(&folder).await?.folders {
                let folder = format!("{folder}/{partition}");
                let nothing = BTreeSet::new();
                let is_garbage = |id: &ObjectId| base.is_garbage_of_unknown_topic(id);
                was_empty &= swept.clear(bucket, &folder, &nothing, is_garbage).await?;
            }
            self.emptied.extend(was_empty.then_some(topic_id));
            return Ok(());
        };
        for (partition, state) in (0..).zip(&topic.partitions) {
            let folder = Folder {
                topic_id,
                partition,
            };
            let pointer = base.image.tier.pointer_or_new(topic_id, partition);
            let sequence = pointer.sequence;
            let epoch = state.leader_epoch.0;
            if self.done.get(&folder) == Some(&(sequence, pointer.start, epoch)) {
                continue;
            }
            let now = current.tier.pointer_or_new(topic_id, partition);
            let named = match named_by(bucket, &pointer, &now).await {
                Err(error) if error.is_loss() => {
                    swept.losses.push(error);
                    continue;
                }
                named => named?,
            };
            // The controller accepts only the next sequence, from the current leader.
            let is_dead = |id: &ObjectId| id.sequence <= sequence || id.leader_epoch < epoch;
            let is_garbage = |id: &ObjectId| base.is_garbage(id, is_dead(id));
            swept
                .clear(bucket, &folder.to_string(), &named, is_garbage)
                .await?;
            self.done.insert(folder, (sequence, pointer.start, epoch));
        }
        Ok(())
    }
}

/// The objects of a partition in the base and now. A rebuilt manifest may name an object again.
async fn named_by(
    bucket: &Bucket,
    base: &Pointer,
    now: &Pointer,
) -> Result<BTreeSet<Uuid>, StoreError> {
    let mut all = BTreeSet::new();
    for pointer in [Some(base), (now.manifest != base.manifest).then_some(now)]
        .into_iter()
        .flatten()
    {
        let named = bucket.named_exactly(pointer).await?;
        let ids = named.pages.iter().chain(&named.objects).map(|it| &it.id);
        all.extend(ids.chain(&pointer.manifest).map(|id| id.unique));
    }
    Ok(all)
}

impl Swept {
    /// Deletes the garbage in a folder. The objects in `named` stay. Returns whether it was empty.
    async fn clear(
        &mut self,
        bucket: &Bucket,
        folder: &str,
        named: &BTreeSet<Uuid>,
        is_garbage: impl Fn(&ObjectId) -> bool,
    ) -> Result<bool, StoreError> {
        let mut listed = bucket.store().list(folder).await?.objects;
        let was_empty = listed.is_empty();
        listed.retain(|object| {
            let id = names::parse(&object.name);
            id.is_some_and(|id| !named.contains(&id.unique) && is_garbage(&id))
        });
        let keys = listed.iter().map(|it| format!("{folder}/{}", it.name));
        self.delete(bucket, keys.collect()).await?;
        Ok(was_empty)
    }

    async fn delete(&mut self, bucket: &Bucket, keys: Vec<String>) -> Result<(), StoreError> {
        let count = keys.len() as u64;
        let each = stream::iter(keys).map(|key| async move { bucket.store().delete(&key).await });
        each.buffered(DELETIONS_MAX).try_collect::<()>().await?;
        self.deleted += count;
        Ok(())
    }
}

#[cfg(test)]
#[path = "sweep_tests.rs"]
mod tests;
