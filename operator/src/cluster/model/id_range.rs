//! The arithmetic between node ids and pod names. Pure.
//!
//! StatefulSets that are created together share a range of 100 ids, and take them round-robin.
//!
//! Invariant: only the zones of a range ever change, and their number does not. So the range can be
//! in the immutable template of the PVCs, and no volume exists without its id.

use std::ops::Range;

use serde_json::json;

use super::{metadata::Texts, names::Names};
use crate::crd::pool::{IdRange, MAIN};

/// The annotation with the zones of a range. On a StatefulSet these are the zones in which the
/// nodes should be. On a PVC, the entry of its node is the zone of the volume.
pub const ZONES: &str = "kafka.odradek.io/zones";

/// The annotation with the rest of a range. The main pool's range from id 0 needs none.
pub const ID_RANGE: &str = "kafka.odradek.io/id-range";

/// The size of a range. A pool has at most 99 nodes.
pub(super) const IDS: usize = 100;

/// The suffixes of a pool's StatefulSets, one for each zone that it may have.
const LETTERS: [char; 9] = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i'];

impl IdRange {
    /// The first range of the main pool.
    pub fn main(zones: Vec<String>) -> Self {
        Self {
            pool: MAIN.to_owned(),
            first_id: 0,
            first_set: 0,
            zones,
            controller_only: false,
        }
    }

    /// Reads the values of [`ZONES`] and [`ID_RANGE`]; `None` if one is corrupt.
    pub fn parse(zones: &str, rest: Option<&str>) -> Option<Self> {
        let zones = serde_json::from_str(zones).ok()?;
        let Some(rest) = rest else {
            return Some(Self::main(zones));
        };
        let rest = serde_json::from_str(rest).ok()?;
        Some(Self { zones, ..rest }).filter(Self::is_valid)
    }

    /// The annotations that [`Self::parse`] reads.
    pub fn annotations(&self) -> Texts {
        let mut rest = self.clone();
        let zones = std::mem::take(&mut rest.zones);
        let mut annotations = Texts::from([(ZONES.to_owned(), json!(zones).to_string())]);
        if self.first_id != 0 {
            annotations.insert(ID_RANGE.to_owned(), json!(rest).to_string());
        }
        annotations
    }

    /// Whether the operator can have written it.
    pub(super) fn is_valid(&self) -> bool {
        self.first_id.is_multiple_of(IDS)
            && u16::try_from(self.first_id).is_ok()
            && self.first_set.saturating_add(self.zones.len()) <= LETTERS.len()
    }

    /// Whether both claim the same ids or the same StatefulSet.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        let begin = |it: &Self| (it.zones.is_empty(), it.first_set);
        self.first_id == other.first_id || self.pool == other.pool && begin(self) == begin(other)
    }

    /// All its ids.
    pub const fn ids(&self) -> Range<usize> {
        self.first_id..self.first_id + IDS
    }

    /// The id of the first pod of each StatefulSet.
    pub fn first_ids(&self) -> Range<usize> {
        self.first_id..self.first_id + self.zones.len().max(1)
    }

    /// The index of an id's StatefulSet in this range, and the ordinal of its pod.
    pub(super) fn place(&self, id: usize) -> (usize, usize) {
        let offset = id % IDS;
        let sets = self.first_ids().len();
        (offset % sets, offset / sets)
    }

    /// The zone of an id's StatefulSet.
    pub fn zone(&self, id: usize) -> Option<&str> {
        self.zones.get(self.place(id).0).map(String::as_str)
    }

    /// The name of an id's StatefulSet.
    pub fn set(&self, names: &Names, id: usize) -> String {
        let pool = names.pool(&self.pool);
        match LETTERS.get(self.first_set + self.place(id).0) {
            Some(letter) if !self.zones.is_empty() => format!("{pool}-{letter}"),
            _ => pool,
        }
    }

    /// The name of an id's pod.
    pub fn pod(&self, names: &Names, id: usize) -> String {
        format!("{}-{}", self.set(names, id), self.place(id).1)
    }

    /// The id of a pod, if it is in this range.
    pub fn id_of(&self, names: &Names, pod: &str) -> Option<usize> {
        let (set, ordinal) = pod.rsplit_once('-')?;
        let first = self.first_ids().find(|id| self.set(names, *id) == set)?;
        let id = first + usize::from(ordinal.parse::<u8>().ok()?) * self.first_ids().len();
        self.ids().contains(&id).then_some(id)
    }
}
