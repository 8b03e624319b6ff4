//! Turns edits of single partitions into records, where one partition may be edited twice.

use uuid::Uuid;

use crate::{
    image::{MetadataImage, PartitionImage, partition_record},
    records::Record,
};

/// The records so far, and the image after them.
pub(super) struct PartitionEdits {
    image: MetadataImage,
    pub(super) records: Vec<Record>,
}

impl PartitionEdits {
    pub(super) fn of(image: &MetadataImage) -> Self {
        Self {
            image: image.clone(),
            records: Vec::new(),
        }
    }

    /// Adds a record with the next partition epoch, if the partition exists and `edit` changes it.
    pub(super) fn edit(
        &mut self,
        topic_id: Uuid,
        index: i32,
        edit: impl FnOnce(&mut PartitionImage),
    ) {
        let topic = self.image.topic_by_id(topic_id);
        let Some(present) = topic.and_then(|it| it.partition(index)) else {
            return;
        };
        let mut next = present.clone();
        edit(&mut next);
        if next == *present {
            return;
        }
        next.partition_epoch = present.partition_epoch.next();
        let record = Record::from(partition_record(topic_id, index, &next));
        let applied = self.image.apply(record.clone(), self.image.applied_index);
        applied.expect("the partition is in the image");
        self.records.push(record);
    }
}
