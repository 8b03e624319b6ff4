//! Deletes some of the older restore points (checkpoints of the metadata in the bucket), so that
//! the gaps between them grow with age. It keeps the last one before a destructive change, such as
//! a topic deletion or a shorter retention.
//!
//! It deletes only checkpoints. Their objects stay until the [sweep](crate::sweep) passes them, so
//! a read-only restore can go on reading. Age is counted in checkpoints, so no clock matters.

use std::collections::BTreeSet;

use odradek_metadata::{MetadataImage, tier_records::BucketRecord};

use crate::{
    bucket::Bucket,
    names::CheckpointName,
    restore_points::{self, RestorePoint},
    store::{Listed, StoreError},
    sweep::is_owner,
};

/// The distance between two points is at most their age divided by this.
const AGE_PER_STRIDE: i64 = 16;

/// The longest distance. A deleted record can outlive the retention by this many checkpoints.
const STRIDE_MAX: i64 = 256;

/// The configs with these words in their keys delete records.
const DELETING_WORDS: [&str; 4] = ["retention.", "cleanup.policy", "compaction.lag", "remote."];

/// Whether a point stays regardless of its content. Strides are powers of two, so that each selects
/// from the points that the shorter ones have left.
fn is_regular(sequence: i64, newest: i64) -> bool {
    let longest = ((newest - sequence) / AGE_PER_STRIDE).clamp(1, STRIDE_MAX);
    longest.ilog2() <= sequence.trailing_zeros()
}

/// Whether an operator may need `point`, although its two neighbours stay.
fn is_needed(before: &MetadataImage, point: &MetadataImage, after: &MetadataImage) -> bool {
    let loses_topic = point
        .topics
        .iter()
        .any(|it| after.topic_by_id(it.id).is_none());
    let changes_access = point.acls != after.acls || point.scram != after.scram;
    loses_topic
        || changes_access
        || changes_retention(point, after)
        || has_own_records(before, point, after)
}

fn changes_retention(point: &MetadataImage, after: &MetadataImage) -> bool {
    after
        .configs
        .changed_since(&point.configs)
        .iter()
        .any(|resource| {
            let old = point.configs.of(resource);
            let new = after.configs.of(resource);
            let mut keys = old.keys().chain(new.keys());
            keys.any(|key| {
                old.get(key) != new.get(key) && DELETING_WORDS.iter().any(|it| key.contains(it))
            })
        })
}

/// Whether `point` has offsets that both neighbours lack, as before DeleteRecords.
fn has_own_records(before: &MetadataImage, point: &MetadataImage, after: &MetadataImage) -> bool {
    point.tier.pointers().any(|own| {
        let mut covered_to = own.start;
        for neighbour in [before, after] {
            let other = neighbour.tier.pointer(own.topic_id, own.partition);
            if let Some(other) = other.filter(|it| it.start <= covered_to) {
                covered_to = covered_to.max(other.backup_end());
            }
        }
        covered_to < own.backup_end()
    })
}

/// Remembers the points that are needed, so that it reads them only once.
#[derive(Debug, Default)]
pub struct Thinner {
    needed: BTreeSet<CheckpointName>,
}

impl Thinner {
    /// Thins the points of `claim` among `checkpoints`. Returns how many it has deleted.
    pub async fn thin(
        &mut self,
        bucket: &Bucket,
        claim: &BucketRecord,
        checkpoints: &[(CheckpointName, Listed)],
    ) -> Result<u64, StoreError> {
        let names = checkpoints.iter().map(|it| it.0);
        let names: Vec<_> = names
            .filter(|it| it.generation == claim.generation)
            .collect();
        self.needed.retain(|it| names.binary_search(it).is_ok());
        let Some((&(mut kept), later)) = names.split_first() else {
            return Ok(0);
        };
        let mut points = Vec::new();
        let mut deleted = 0;
        for (&name, &next) in later.iter().zip(later.iter().skip(1)) {
            let is_held = claim.holds.iter().any(|it| it.checkpoint == name.sequence);
            if is_held || is_regular(name.sequence, claim.checkpoint) || self.needed.contains(&name)
            {
                kept = name;
                continue;
            }
            load(bucket, &mut points, [kept, name, next]).await?;
            if let [before, point, after] = &points[..]
                && point.checkpoint.defaults == after.checkpoint.defaults
                && !is_needed(&before.image, &point.image, &after.image)
            {
                if deleted == 0 && !is_owner(bucket, claim).await? {
                    break;
                }
                bucket.store().delete(&name.key()).await?;
                deleted += 1;
            } else {
                self.needed.insert(name);
                kept = name;
            }
        }
        Ok(deleted)
    }
}

/// Makes `points` the readable ones of `names`, in order.
async fn load(
    bucket: &Bucket,
    points: &mut Vec<RestorePoint>,
    names: [CheckpointName; 3],
) -> Result<(), StoreError> {
    points.retain(|it| names.contains(&it.name));
    for name in names {
        if points.iter().all(|it| it.name != name) {
            points.extend(restore_points::read(bucket, name).await?);
        }
    }
    points.sort_by_key(|it| it.name);
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_metadata::{EntryId, ResourceKind, records::ConfigRecord, tier_records::Hold};

    use super::*;
    use crate::test_support::Sample;

    /// The points up to 16 that are left after 300, if `change` runs before each.
    async fn left(change: impl Fn(&mut Sample, i64)) -> Vec<i64> {
        let mut sample = Sample::new();
        let bucket = sample.bucket();
        for sequence in 1..=300 {
            change(&mut sample, sequence);
            sample.checkpoint();
            if sequence % 100 == 0 {
                let listed = bucket.checkpoints().await.unwrap();
                Thinner::default()
                    .thin(&bucket, &sample.claim, &listed)
                    .await
                    .unwrap();
            }
        }
        let all = bucket.checkpoints().await.unwrap().into_iter();
        all.map(|it| it.0.sequence).filter(|it| *it <= 16).collect()
    }

    #[test]
    fn a_day_keeps_few_points_and_no_gap_above_a_sixteenth_of_the_age() {
        let kept: Vec<_> = (1..=8640).filter(|it| is_regular(*it, 8640)).collect();
        assert!(kept.len() < 170, "{}", kept.len());
        for pair in kept.windows(2) {
            assert!(pair[1] - pair[0] <= ((8640 - pair[0]) / 16).max(1));
            assert!((pair[0]..8640).all(|newest| is_regular(pair[0], newest)));
        }
    }

    #[tokio::test]
    async fn the_last_point_of_a_short_lived_topic_stays() {
        assert_eq!(left(|_, _| {}).await, [1, 16]);
        assert_eq!(
            left(|it, at| it.has_topic = (5..=7).contains(&at)).await,
            [1, 7, 16]
        );
    }

    #[tokio::test]
    async fn the_last_point_with_deleted_records_stays() {
        let change = |it: &mut Sample, at| {
            (it.pointer.start, it.pointer.end) = (if at < 10 { 0 } else { 9 }, at);
        };
        assert_eq!(left(change).await, [1, 9, 16]);
    }

    #[tokio::test]
    async fn a_held_point_stays_and_a_superseded_cluster_thins_nothing() {
        let hold = Hold {
            generation: 2,
            checkpoint: 3,
            ..Hold::default()
        };
        assert_eq!(
            left(|it, _| it.claim.holds = vec![hold.clone()]).await,
            [1, 3, 16]
        );
        assert_eq!(
            left(|it, _| it.add_owner(3, uuid::Uuid::max())).await.len(),
            16
        );
    }

    #[test]
    fn only_a_config_that_deletes_records_is_destructive() {
        let point = Sample::new().image();
        for (key, expected) in [
            ("retention.ms", true),
            ("cleanup.policy", true),
            ("flush.ms", false),
        ] {
            let record = ConfigRecord {
                resource_type: ResourceKind::Topic.code(),
                resource_name: "t".to_owned(),
                key: key.to_owned(),
                value: Some("1".to_owned()),
            };
            let after = point
                .after_entry(EntryId::default(), vec![record.into()])
                .unwrap();
            assert_eq!(is_needed(&point, &point, &after), expected, "{key}");
        }
    }
}
