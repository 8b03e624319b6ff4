//! Estimates the local disk space that each partition of a restored topic needs. The remote
//! segments of a tiered topic stay in the bucket, and do not count.
//!
//! The restore of a time range reads several restore points (metadata snapshots in the bucket).
//! Each offset is counted once, with the last restore point that has it.

use odradek_metadata::{MetadataImage, tier_records::Pointer};
use uuid::Uuid;

use crate::tier::{Tier, stored};

/// The restore points of one topic so far.
pub(super) struct Sizes {
    is_untiered: bool,
    last: Option<MetadataImage>,
    partitions: Vec<Counted>,
}

#[derive(Clone, Default)]
struct Counted {
    bytes: u64,
    /// The offsets below this one are counted.
    end: Option<i64>,
    is_untiered: bool,
}

impl Sizes {
    pub(super) const fn new(is_untiered: bool) -> Self {
        Self {
            is_untiered,
            last: None,
            partitions: Vec::new(),
        }
    }

    /// Adds the next restore point, and counts what only the one before it has.
    pub(super) async fn add(&mut self, tier: &Tier, image: MetadataImage, topic_id: Uuid) {
        let count = image
            .topic_by_id(topic_id)
            .map_or(0, |it| it.partitions.len());
        self.partitions.resize(
            count.max(self.partitions.len()),
            Counted {
                is_untiered: self.is_untiered,
                ..Counted::default()
            },
        );
        if let Some(last) = &self.last {
            for (index, counted) in (0..).zip(&mut self.partitions) {
                let pointer = last.tier.pointer_or_new(topic_id, index);
                let start = image.tier.pointer_or_new(topic_id, index).start;
                if counted.end.unwrap_or(0).max(pointer.start) < start {
                    counted.add(tier, last, &pointer).await;
                }
            }
        }
        self.last = Some(image);
    }

    /// The bytes of each partition that do not stay in the bucket, if `image` is the last point.
    pub(super) async fn finish(
        mut self,
        tier: &Tier,
        image: &MetadataImage,
        topic_id: Uuid,
    ) -> Vec<u64> {
        self.add(tier, image.clone(), topic_id).await;
        for (index, counted) in (0..).zip(&mut self.partitions) {
            counted
                .add(tier, image, &image.tier.pointer_or_new(topic_id, index))
                .await;
        }
        self.partitions.iter().map(|it| it.bytes).collect()
    }
}

impl Counted {
    async fn add(&mut self, tier: &Tier, image: &MetadataImage, pointer: &Pointer) {
        let (start, end) = (pointer.start, pointer.backup_end());
        let from = self.end.unwrap_or(start).max(start);
        if end <= from {
            return;
        }
        // Tails are small, and the restore itself reports one that cannot be read.
        let chunks = stored::chunks(tier, image, pointer)
            .await
            .unwrap_or_default();
        let in_tails: i64 = chunks.iter().map(|it| i64::from(it.1.block.len)).sum();
        // After the first tail, a restore copies segment objects through the log too.
        let stays = pointer.is_tiered && !self.is_untiered && self.bytes == 0;
        let bytes = in_tails + if stays { 0 } else { pointer.bytes };
        self.bytes += (bytes as f64 * (end - from) as f64 / (end - start) as f64) as u64;
        self.end = Some(end);
    }
}
