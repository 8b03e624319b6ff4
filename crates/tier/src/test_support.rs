//! A cluster's objects and metadata, made by hand.

use std::sync::Arc;

use odradek_metadata::{
    EntryId, MetadataImage, Phase,
    records::{PartitionRecord, Record, TopicRecord},
    tier_records::{BucketRecord, Pointer},
};
use odradek_protocol::{messages::alter_tier::ObjectId, records::BatchBuilder};
use uuid::Uuid;

use crate::{
    bucket::Bucket,
    formats::{
        checkpoint::Checkpoint,
        manifest::{Entry, Manifest},
        seal,
        segment::{Block, SegmentIndex, SegmentState},
    },
    memory::MemoryStore,
    names::{self, CheckpointName, Folder, Kind},
    owners::Owner,
};

pub(crate) const FOLDER: Folder = Folder {
    topic_id: Uuid::from_u128(0x70),
    partition: 0,
};

/// The leader epoch of the partition.
pub(crate) const EPOCH: i32 = 5;

/// Generation 2 of a cluster with one partition.
pub(crate) struct Sample {
    pub(crate) store: MemoryStore,
    pub(crate) claim: BucketRecord,
    pub(crate) pointer: Pointer,
    pub(crate) has_topic: bool,
    manifest: Manifest,
    ids: u128,
}

impl Sample {
    pub(crate) fn new() -> Self {
        let sample = Self {
            store: MemoryStore::default(),
            claim: BucketRecord {
                claim: Uuid::from_u128(0xc1),
                phase: Phase::Owner as i8,
                generation: 2,
                ..Default::default()
            },
            pointer: Pointer {
                topic_id: FOLDER.topic_id,
                ..Default::default()
            },
            has_topic: true,
            manifest: Manifest::default(),
            ids: 0,
        };
        sample.add_owner(2, sample.claim.claim);
        sample
    }

    pub(crate) fn add_owner(&self, generation: i32, claim: Uuid) {
        let cluster_id = String::new();
        self.store
            .put(names::owner(generation), seal(&Owner { claim, cluster_id }));
    }

    pub(crate) fn bucket(&self) -> Bucket {
        Bucket::new(Arc::new(self.store.clone()), 0)
    }

    /// The name that the leader would give its next object.
    pub(crate) fn new_id(&mut self) -> ObjectId {
        self.ids += 1;
        ObjectId {
            generation: self.claim.generation,
            checkpoint: self.claim.checkpoint,
            leader_epoch: EPOCH,
            sequence: self.pointer.sequence + 1,
            unique: Uuid::from_u128(self.ids),
        }
    }

    /// Uploads and commits the next record, whose timestamp is its offset. Returns its key.
    pub(crate) fn upload(&mut self) -> String {
        let id = self.new_id();
        let start = self.pointer.end;
        let batch = BatchBuilder::new()
            .record(start, None, Some(b"value"))
            .base_offset(start);
        let (block, bytes) = Block::of(&[batch.build()], 0).unwrap();
        let blocks = vec![block];
        let aborted = Vec::new();
        let index = seal(&SegmentIndex {
            blocks,
            aborted,
            ..SegmentIndex::default()
        });
        let state = seal(&SegmentState::default());
        let key = FOLDER.key(&id, Kind::Segment);
        self.store
            .put(key.clone(), [&bytes[..], &index, &state].concat().into());
        self.manifest.objects.push(Entry {
            id,
            start,
            end: start + 1,
            max_timestamp: start,
            bytes: bytes.len() as i64,
            index_len: index.len() as i32,
            state_len: state.len() as i32,
            ..Entry::default()
        });
        let id = self.new_id();
        if let Some(page) = self.manifest.take_page(&id) {
            self.store.put(FOLDER.key(&id, Kind::Manifest), seal(&page));
        }
        let id = self.new_id();
        self.store
            .put(FOLDER.key(&id, Kind::Manifest), seal(&self.manifest));
        self.pointer.manifest = Some(id);
        self.pointer.end = start + 1;
        self.pointer.sequence += 1;
        key
    }

    pub(crate) fn image(&self) -> MetadataImage {
        let name = "t".to_owned();
        let topic_id = FOLDER.topic_id;
        let partition = PartitionRecord {
            topic_id,
            leader_epoch: EPOCH,
            replicas: vec![1],
            ..Default::default()
        };
        let topic = [
            TopicRecord { name, topic_id }.into(),
            partition.into(),
            self.pointer.clone().into(),
        ];
        let records = topic.into_iter().filter(|_| self.has_topic);
        let records: Vec<Record> = records.chain([self.claim.clone().into()]).collect();
        MetadataImage::default()
            .after_entry(EntryId::default(), records)
            .unwrap()
    }

    /// Writes and confirms a checkpoint. Its time is its sequence.
    pub(crate) fn checkpoint(&mut self) {
        let generation = self.claim.generation;
        let sequence = self.claim.checkpoint + 1;
        self.store.set_time(sequence);
        self.store.put(
            CheckpointName {
                generation,
                sequence,
            }
            .key(),
            seal(&Checkpoint {
                created_ms: sequence,
                ..Checkpoint::of(&self.image())
            }),
        );
        self.claim.checkpoint = sequence;
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.store.keys().iter().any(|it| it == key)
    }
}
