//! Builds and parses the keys of objects, relative to the cluster's prefix. The *generation*
//! numbers the clusters that have owned the prefix. [`formats`](crate::formats) describes the
//! objects.
//!
//! ```text
//! owners/<generation>
//! checkpoints/<generation>-<sequence>
//! tails/<id>.tail
//! topics/<topic id>/<partition>/<id>.segment
//! topics/<topic id>/<partition>/<id>.manifest
//! topics/<topic id>/end/<id>.manifest
//! <id> = <generation>-<checkpoint>-<leader epoch>-<sequence>-<32 hex digits>
//! ```
//! A name is recognised only if this module would write it in exactly that way. Nothing else is
//! ever deleted.

use std::fmt;

use odradek_protocol::{messages::alter_tier::ObjectId, uuid_text};
use uuid::Uuid;

/// The folder of the owner objects.
pub const OWNERS: &str = "owners";
/// The folder of the checkpoints.
pub const CHECKPOINTS: &str = "checkpoints";
/// The folder of the tails.
pub const TAILS: &str = "tails";
/// The folder with a folder for each topic.
pub const TOPICS: &str = "topics";

/// The kind of an object that has an [`ObjectId`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Batches of one partition.
    Segment,
    /// A list of segment objects.
    Manifest,
    /// The newest batches of many partitions.
    Tail,
}

impl Kind {
    const fn suffix(self) -> &'static str {
        match self {
            Self::Segment => "segment",
            Self::Manifest => "manifest",
            Self::Tail => "tail",
        }
    }
}

/// The key prefix of one partition's objects. It also serves as the id of that partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Folder {
    /// The topic.
    pub topic_id: Uuid,
    /// The partition's number.
    pub partition: i32,
}

impl Folder {
    /// The key of an object in this folder.
    pub fn key(self, id: &ObjectId, kind: Kind) -> String {
        format!("{self}/{}", name(id, kind))
    }
}

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topic = uuid_text::encode(self.topic_id);
        write!(f, "{TOPICS}/{topic}/{}", self.partition)
    }
}

/// The folder with the [endings](crate::formats::ending) of a deleted topic.
pub fn endings(topic_id: Uuid) -> String {
    format!("{TOPICS}/{}/end", uuid_text::encode(topic_id))
}

/// The key of an ending. It has the suffix of a manifest, so that older versions sweep it too.
pub fn ending(topic_id: Uuid, id: &ObjectId) -> String {
    format!("{}/{}", endings(topic_id), name(id, Kind::Manifest))
}

/// The key of a tail.
pub fn tail(id: &ObjectId) -> String {
    format!("{TAILS}/{}", name(id, Kind::Tail))
}

/// The key of an owner object.
pub fn owner(generation: i32) -> String {
    format!("{OWNERS}/{generation:06}")
}

/// The generation in the name of an owner object.
pub fn parse_owner(name: &str) -> Option<i32> {
    let generation = name.parse().ok()?;
    (owner(generation) == format!("{OWNERS}/{name}")).then_some(generation)
}

/// The name of a checkpoint. A higher name is a newer checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckpointName {
    /// The generation that wrote it.
    pub generation: i32,
    /// Grows by one with each checkpoint.
    pub sequence: i64,
}

impl CheckpointName {
    /// Its key.
    pub fn key(self) -> String {
        format!("{CHECKPOINTS}/{:06}-{:012}", self.generation, self.sequence)
    }

    /// Reads the last part of a key.
    pub fn parse(name: &str) -> Option<Self> {
        let (generation, sequence) = name.split_once('-')?;
        let parsed = Self {
            generation: generation.parse().ok()?,
            sequence: sequence.parse().ok()?,
        };
        (parsed.key() == format!("{CHECKPOINTS}/{name}")).then_some(parsed)
    }
}

fn name(id: &ObjectId, kind: Kind) -> String {
    let ObjectId {
        generation,
        checkpoint,
        leader_epoch,
        sequence,
        unique,
    } = id;
    let unique = unique.simple();
    let suffix = kind.suffix();
    format!("{generation}-{checkpoint}-{leader_epoch}-{sequence}-{unique}.{suffix}")
}

/// The id in the name of a segment object, a manifest or a tail.
pub fn parse(text: &str) -> Option<ObjectId> {
    let mut parts = text.split(['-', '.']);
    let id = ObjectId {
        generation: parts.next()?.parse().ok()?,
        checkpoint: parts.next()?.parse().ok()?,
        leader_epoch: parts.next()?.parse().ok()?,
        sequence: parts.next()?.parse().ok()?,
        unique: parts.next()?.parse().ok()?,
    };
    let mut kinds = [Kind::Segment, Kind::Manifest, Kind::Tail].into_iter();
    kinds.any(|kind| name(&id, kind) == text).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_names_are_recognised() {
        let own = "2-31-7-5-000000000000000000000000000000ab.segment";
        let id = parse(own).unwrap();
        assert_eq!(
            (id.generation, id.checkpoint, id.leader_epoch, id.sequence),
            (2, 31, 7, 5)
        );
        assert_eq!(name(&id, Kind::Segment), own);
        for foreign in [
            format!("{own}.bak"),
            format!("0{own}"),
            own.replace("ab", "AB"),
        ] {
            assert_eq!(parse(&foreign), None, "{foreign}");
        }
        assert_eq!((parse_owner("000003"), parse_owner("3")), (Some(3), None));
        let checkpoint = CheckpointName::parse("000002-000000000031").unwrap();
        assert_eq!((checkpoint.generation, checkpoint.sequence), (2, 31));
        assert_eq!(CheckpointName::parse("2-31"), None);
    }
}
