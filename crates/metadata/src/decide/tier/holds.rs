//! Holds: after a restore, its checkpoint stays in the bucket, and retention skips what came back.
//!
//! Only the controller reads a clock, to end a hold. For all other brokers a hold exists or not.
//!
//! **Invariant:** no hold has a checkpoint that a sweep has passed. A sweep commits its base before
//! it deletes, so of a new hold and a sweep, the later one is refused.

use odradek_protocol::ErrorCode;
use uuid::Uuid;

use crate::{
    decide::Refusal,
    image::{MetadataImage, Phase},
    records::Record,
    tier_records::{BucketRecord, Hold},
};

/// The record that adds `hold`. It sets the revision, so it must be the first of its entry.
pub fn add(image: &MetadataImage, hold: Hold) -> Result<Record, Refusal> {
    add_all(image, [hold])
}

/// Like [`add`], for the holds of one restore.
pub fn add_all(
    image: &MetadataImage,
    holds: impl IntoIterator<Item = Hold>,
) -> Result<Record, Refusal> {
    let mut bucket = image.tier.bucket_record();
    for hold in holds {
        let is_kept = |it: &&mut BucketRecord| it.swept_to == 0 || !hold.is_below(it, it.swept_to);
        let Some(bucket) = bucket.as_mut().filter(is_kept) else {
            let message = format!("The restore point {} has expired.", hold.checkpoint);
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        };
        bucket.holds.push(hold);
    }
    let missing = || Refusal::new(ErrorCode::InvalidConfig, "The cluster has no bucket.");
    bucket.map(Record::from).ok_or_else(missing)
}

/// Whether the restore of `hold` still needs its checkpoint. The time of a hold begins afterwards.
pub fn is_running(image: &MetadataImage, hold: &Hold) -> bool {
    let mut copying = image.tier.pointers().filter(|it| it.is_copying());
    image.tier.phase() == Some(Phase::Restoring)
        || copying.any(|it| hold.is_of_cluster() || it.topic_id == hold.topic_id)
}

/// The holds at `now_ms`, if each lasts for `hold_ms` after its restore.
pub fn at(image: &MetadataImage, now_ms: i64, hold_ms: i64) -> Vec<Hold> {
    let mut holds = of(image).to_vec();
    holds.retain_mut(|hold| {
        if is_running(image, hold) {
            return true;
        }
        // The clock of an earlier controller may have been ahead.
        if hold.since_ms == 0 || now_ms < hold.since_ms {
            hold.since_ms = now_ms;
        }
        now_ms.saturating_sub(hold.since_ms) < hold_ms
    });
    holds
}

/// The committed holds.
pub fn of(image: &MetadataImage) -> &[Hold] {
    image.tier.bucket().map_or(&[], |it| &it.holds)
}

/// Whether retention and compaction must skip a partition. Compaction of an internal topic removes
/// no state, and goes on.
pub fn covers_partition(image: &MetadataImage, topic_id: Uuid, index: i32) -> bool {
    let has_restored_records = || {
        let pointer = image.tier.pointer(topic_id, index);
        pointer.is_some_and(|it| it.restored_ends.last().is_some_and(|to| it.start < to.end))
            && image
                .topic_by_id(topic_id)
                .is_some_and(|it| !it.is_internal())
    };
    let mut holds = of(image).iter();
    holds.any(|it| it.topic_id == topic_id || (it.is_of_cluster() && has_restored_records()))
}

/// Whether the offsets of groups in this topic must not expire.
pub fn covers_offsets(image: &MetadataImage, topic: &str) -> bool {
    let is_topic = |id| image.topic(topic).is_some_and(|it| it.id == id);
    let mut holds = of(image).iter();
    holds.any(|it| it.is_of_cluster() || is_topic(it.topic_id))
}

impl Hold {
    /// Whether the whole cluster was restored.
    pub const fn is_of_cluster(&self) -> bool {
        self.topic_id.is_nil()
    }

    /// Whether its checkpoint is older than the one that `claim` wrote with this sequence.
    pub fn is_below(&self, claim: &BucketRecord, sequence: i64) -> bool {
        (self.generation, self.checkpoint) < (claim.generation, sequence)
    }
}
