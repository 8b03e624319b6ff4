//! Finds the missing and corrupt objects of one partition, without downloading its records.
//!
//! It compares a listing of the partition's key prefix with its manifest, the list of its segment
//! objects. The partition's *pointer*, its record in the metadata, names that manifest.

use std::collections::{BTreeMap, BTreeSet};

use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::messages::alter_tier::ObjectId;
use uuid::Uuid;

use crate::{
    bucket::{Bucket, Named, folder_of},
    formats::manifest::Entry,
    names::{self, Kind, TAILS},
    rebuild,
    store::{Listed, StoreError},
};

/// The result of the audit of one partition.
#[derive(Debug, Default)]
pub struct Audit {
    /// The objects that should exist.
    pub named: Named,
    /// The keys of the missing or corrupt manifests and pages.
    pub lost_manifests: BTreeSet<String>,
    /// The segment objects that are missing, or have a wrong size or a corrupt footer.
    lost: BTreeSet<Uuid>,
    listed: Vec<Listed>,
}

impl Audit {
    /// Lists the folder, and reads the manifests. Of the segment objects, it reads only the footer
    /// of the one with the offset `suspect`.
    pub async fn of(
        bucket: &Bucket,
        pointer: &Pointer,
        suspect: Option<i64>,
    ) -> Result<Self, StoreError> {
        let folder = folder_of(pointer);
        let mut audit = Self::default();
        let Some(root) = &pointer.manifest else {
            return Ok(audit);
        };
        match bucket.named(pointer).await {
            Err(StoreError::Missing(key) | StoreError::Damaged(key)) => {
                let all = Entry::hole(pointer.start..pointer.end, pointer.max_timestamp);
                audit.named.objects = vec![all];
                audit.named.rebuilt = vec![key];
            }
            named => audit.named = named?,
        }
        audit.lost_manifests.extend(audit.named.rebuilt.clone());
        for page in &audit.named.pages {
            if is_lost(bucket.check_page(folder, &page.id).await)? {
                audit
                    .lost_manifests
                    .insert(folder.key(&page.id, Kind::Manifest));
            }
        }
        if is_lost(bucket.check_page(folder, root).await)? {
            audit
                .lost_manifests
                .insert(folder.key(root, Kind::Manifest));
        }
        audit.listed = bucket.store().list(&folder.to_string()).await?.objects;
        let sizes = sizes(&audit.listed);
        for object in &audit.named.objects {
            let is_suspect = suspect.is_some_and(|it| object.offsets().contains(&it));
            if sizes.get(&object.id.unique) != Some(&object.state_range().end)
                || (is_suspect && is_lost(bucket.check_footer(folder, object).await)?)
            {
                audit.lost.insert(object.id.unique);
            }
        }
        Ok(audit)
    }

    /// Whether nothing is lost.
    pub fn is_clean(&self) -> bool {
        self.lost.is_empty() && self.lost_manifests.is_empty()
    }

    /// Whether this segment object is lost.
    pub fn is_lost(&self, object: &Entry) -> bool {
        self.lost.contains(&object.id.unique)
    }

    /// The lost segment objects, lowest offset first.
    pub fn lost_objects(&self) -> Vec<&Entry> {
        self.named
            .objects
            .iter()
            .filter(|it| self.is_lost(it))
            .collect()
    }

    /// The intact objects that the manifest does not list, and that can replace lost ones: uploads
    /// of followers, and objects that an operator has put back. `next` is an id for the next
    /// upload.
    pub async fn spares(
        &self,
        bucket: &Bucket,
        pointer: &Pointer,
        next: &ObjectId,
    ) -> Result<Vec<Entry>, StoreError> {
        let objects = &self.named.objects;
        let named: BTreeSet<_> = objects.iter().map(|it| it.id.unique).collect();
        let mut others = rebuild::candidates(folder_of(pointer), &self.listed, next, objects);
        others.retain(|(id, _)| !self.lost.is_empty() && !named.contains(&id.unique));
        let footers = bucket.footers(pointer, &others, next.generation).await?;
        Ok(footers.into_iter().map(|it| it.entry).collect())
    }
}

/// The number and the key of the newest tail of `image` that is missing or has a wrong size.
pub async fn lost_tail(
    bucket: &Bucket,
    image: &MetadataImage,
) -> Result<Option<(i64, String)>, StoreError> {
    let sizes = sizes(&bucket.store().list(TAILS).await?.objects);
    let tails = image.tier.tails_from(0);
    let lost = tails.filter(|(_, it)| sizes.get(&it.id.unique) != Some(&(it.size as u64)));
    Ok(lost
        .last()
        .map(|(number, it)| (number, names::tail(&it.id))))
}

fn sizes(listed: &[Listed]) -> BTreeMap<Uuid, u64> {
    let size = |it: &Listed| Some((names::parse(&it.name)?.unique, it.size));
    listed.iter().filter_map(size).collect()
}

fn is_lost(checked: Result<(), StoreError>) -> Result<bool, StoreError> {
    match checked {
        Err(error) if error.is_loss() => Ok(true),
        checked => checked.map(|()| false),
    }
}

#[cfg(test)]
#[path = "audit_tests.rs"]
mod tests;
