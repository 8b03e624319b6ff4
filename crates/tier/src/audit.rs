//! Compares the listing of a folder with the objects that the metadata names there. Pure.

use std::{collections::BTreeMap, ops::Range};

use odradek_metadata::{MetadataImage, tier_records::Pointer};
use odradek_protocol::messages::alter_tier::ObjectId;
use uuid::Uuid;

use crate::{
    bucket::{Named, folder_of},
    names::{self, Kind},
    store::Listing,
};

/// An object that is missing, or has the wrong size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// The object.
    pub key: String,
    /// The records that may depend on it.
    pub offsets: Range<i64>,
}

/// The sizes of the objects in one folder.
#[derive(Debug, Default)]
pub struct Present(BTreeMap<Uuid, u64>);

impl From<Listing> for Present {
    fn from(listing: Listing) -> Self {
        let objects = listing.objects.iter();
        Self(
            objects
                .filter_map(|it| Some((names::parse(&it.name)?.unique, it.size)))
                .collect(),
        )
    }
}

impl Present {
    fn size(&self, id: &ObjectId) -> Option<u64> {
        self.0.get(&id.unique).copied()
    }

    /// The losses in the folder of `pointer`, lowest offset first. `named` may be from a cache.
    pub fn lost_objects(&self, pointer: &Pointer, named: &Named) -> Vec<Loss> {
        let folder = folder_of(pointer);
        let manifests = pointer
            .manifest
            .iter()
            .chain(named.pages.iter().map(|it| &it.id));
        let manifests = manifests
            .filter(|id| self.size(id).is_none())
            .map(|id| Loss {
                key: folder.key(id, Kind::Manifest),
                offsets: pointer.start..pointer.end,
            });
        let objects = named
            .objects
            .iter()
            .filter(|it| self.size(&it.id) != Some(it.state_range().end));
        let objects = objects.map(|it| Loss {
            key: folder.key(&it.id, Kind::Segment),
            offsets: it.start.max(pointer.start)..it.end,
        });
        manifests.chain(objects).collect()
    }

    /// The newest lost tail, with its number. The listing must be newer than `image`.
    pub fn lost_tail(&self, image: &MetadataImage) -> Option<(i64, String)> {
        let lost = image
            .tier
            .tails_from(0)
            .filter(|(_, it)| self.size(&it.id) != Some(it.size as u64));
        lost.max_by_key(|(number, _)| *number)
            .map(|(number, it)| (number, names::tail(&it.id)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::manifest::Entry;

    #[test]
    fn a_missing_or_short_object_is_a_loss_and_a_manifest_stands_for_all() {
        let id = |number| ObjectId {
            unique: Uuid::from_u128(number),
            ..ObjectId::default()
        };
        let entry = |number, start| Entry {
            id: id(number),
            start,
            end: start + 10,
            bytes: 99,
            ..Entry::default()
        };
        let pointer = Pointer {
            start: 5,
            end: 20,
            manifest: Some(id(0)),
            ..Pointer::default()
        };
        let named = Named {
            pages: Vec::new(),
            objects: vec![entry(1, 0), entry(2, 10)],
        };
        let lost = |sizes: &[(u128, u64)]| -> Vec<_> {
            let present = Present(sizes.iter().map(|it| (id(it.0).unique, it.1)).collect());
            let losses = present.lost_objects(&pointer, &named).into_iter();
            losses
                .map(|it| (it.offsets.start, it.offsets.end))
                .collect()
        };
        assert_eq!(lost(&[(0, 1), (1, 99), (2, 99), (3, 7)]), []);
        assert_eq!(lost(&[(0, 1), (2, 98)]), [(5, 10), (10, 20)]);
        assert_eq!(lost(&[(1, 99), (2, 99)]), [(5, 20)]);
    }
}
