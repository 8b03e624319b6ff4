//! The store has every object that the metadata or a checkpoint names, and at last no other.

use std::{collections::BTreeSet, sync::Arc};

use odradek_broker::simulation::MetadataImage;
use odradek_tier::{
    bucket::{Bucket, folder_of},
    memory::MemoryStore,
    names::{self, Kind},
    verify::{Depth, verify},
};

use crate::store::at_once;

/// Checks the objects of the newest metadata, and those of the newest checkpoint.
pub(crate) fn check(objects: &MemoryStore, newest: &MetadataImage) -> Result<(), String> {
    let bucket = Bucket::new(Arc::new(objects.clone()), 0);
    let checkpoints = at_once(bucket.checkpoints()).map_err(|it| it.to_string())?;
    // While no broker serves, `newest` may be older than the checkpoint of the last sweep.
    let known = newest.tier.bucket().map_or(0, |it| it.checkpoint);
    if checkpoints
        .first()
        .is_none_or(|(oldest, _)| oldest.sequence <= known)
    {
        check_image(&bucket, "the metadata", newest)?;
    }
    let Some(&(name, _)) = checkpoints.last() else {
        return Ok(());
    };
    let (_, image) = at_once(bucket.checkpoint(name)).map_err(|it| it.to_string())?;
    check_image(&bucket, &name.key(), &image)
}

/// Checks the objects that one image names.
pub(crate) fn check_image(
    bucket: &Bucket,
    what: &str,
    image: &MetadataImage,
) -> Result<(), String> {
    let verified = at_once(verify(bucket, image, Depth::Indexes)).map_err(|it| it.to_string())?;
    // A reader rebuilds a lost manifest, and so would hide its deletion.
    let manifest = image
        .tier
        .pointers()
        .find_map(|it| at_once(bucket.named_exactly(it)).err());
    let problem = verified
        .problems
        .into_iter()
        .chain(manifest.map(|it| it.to_string()))
        .next();
    problem.map_or(Ok(()), |it| {
        Err(format!("the store lacks a part of {what}: {it}"))
    })
}

/// Keeps those of `keys` that the store still has, although the metadata does not name them.
pub(crate) fn retain_orphans(
    keys: &mut BTreeSet<String>,
    objects: &MemoryStore,
    newest: &MetadataImage,
) {
    let bucket = Bucket::new(Arc::new(objects.clone()), 0);
    let mut unnamed: BTreeSet<_> = objects.keys().into_iter().collect();
    unnamed.remove(&names::owner(1));
    for (_, tail) in newest.tier.tails_from(0) {
        unnamed.remove(&names::tail(&tail.id));
    }
    for pointer in newest.tier.pointers() {
        let named = at_once(bucket.named(pointer)).unwrap_or_default();
        let manifests = named.pages.iter().map(|it| &it.id).chain(&pointer.manifest);
        let segments = named.objects.iter().map(|it| (&it.id, Kind::Segment));
        for (id, kind) in manifests.map(|id| (id, Kind::Manifest)).chain(segments) {
            unnamed.remove(&folder_of(pointer).key(id, kind));
        }
    }
    keys.retain(|key| unnamed.contains(key));
}
