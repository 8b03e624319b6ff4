//! The format of a *segment object*, the remote form of a log segment: unchanged batches of one
//! partition, an index, and the producer state and leader epochs at its end.
//!
//! ```text
//! block | block | … | sealed SegmentIndex | sealed SegmentState
//! ```
//! A block is a run of whole batches, and the unit of a read. Its checksum also covers the offsets
//! and the leader epochs, which the checksum of a batch does not.
//!
//! **Invariant:** an object ends at or below the last stable offset. So its index can list every
//! aborted transaction with a record in it, even if the marker comes later.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use odradek_protocol::{
    message,
    records::{RecordBatch, batch::NO_TIMESTAMP},
};

use super::checksum;

/// Writers end a block when it has this many bytes.
pub const BLOCK_BYTES: usize = 4 << 20;

message! {
    /// The index of a segment object.
    pub struct SegmentIndex {
        /// In the order of their offsets.
        pub blocks: Vec<Block>;
        /// In the order of their markers.
        pub aborted: Vec<Aborted>;
        /// The first offset that the object covers; -1 if only its manifest has this field and the
        /// next two.
        pub start: i64 = -1, tag 0 in 0..;
        /// As in the manifest.
        pub purge_offset: i64, tag 1 in 0..;
        /// As in the manifest.
        pub purge_id: uuid::Uuid, tag 2 in 0..;
    }

    /// A run of batches in an object.
    pub struct Block {
        /// The offset after the last batch.
        pub end: i64;
        /// The leader epoch of the last batch.
        pub last_epoch: i32;
        /// The largest timestamp, or -1.
        pub max_timestamp: i64;
        /// Where the block begins in its object.
        pub position: i64;
        /// Its length in bytes.
        pub len: i32;
        /// The CRC-32C of its bytes.
        pub checksum: i32;
    }

    /// An aborted transaction.
    pub struct Aborted {
        /// Its producer.
        pub producer_id: i64;
        /// The offset of its first record.
        pub first_offset: i64;
        /// The offset of its marker.
        pub last_offset: i64;
    }

    /// The state of the log at the end of a segment object.
    pub struct SegmentState {
        /// The producers and the leader epochs, as the log engine encodes them.
        pub history_state: Bytes;
    }
}

/// Joins batches to a block.
#[derive(Debug)]
pub struct BlockBuilder {
    block: Block,
    bytes: BytesMut,
}

impl BlockBuilder {
    /// An empty block at `position`, with memory for `capacity` bytes.
    pub fn new(position: i64, capacity: usize) -> Self {
        let block = Block {
            position,
            max_timestamp: NO_TIMESTAMP,
            ..Block::default()
        };
        let bytes = BytesMut::with_capacity(capacity);
        Self { block, bytes }
    }

    /// The length so far.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Appends batches.
    pub fn add(&mut self, batches: &[RecordBatch]) {
        for batch in batches {
            let block = &mut self.block;
            let header = batch.header();
            self.bytes.extend_from_slice(&header.encode());
            self.bytes.extend_from_slice(batch.body());
            block.end = header.next_offset();
            block.last_epoch = header.partition_leader_epoch;
            block.max_timestamp = block.max_timestamp.max(header.max_timestamp);
        }
    }

    /// The block and its bytes. `None` if there are no batches.
    pub fn finish(self) -> Option<(Block, Bytes)> {
        let Self { mut block, bytes } = self;
        block.len = bytes.len() as i32;
        block.checksum = checksum(&bytes);
        (!bytes.is_empty()).then(|| (block, bytes.freeze()))
    }
}

impl Block {
    /// Joins batches to a block at `position`. `None` if there are no batches.
    pub fn of(batches: &[RecordBatch], position: i64) -> Option<(Self, Bytes)> {
        let len = batches.iter().map(|it| it.header().total_len()).sum();
        let mut block = BlockBuilder::new(position, len);
        block.add(batches);
        block.finish()
    }

    /// Its bytes in its object.
    pub fn range(&self) -> Range<u64> {
        self.position as u64..self.position as u64 + self.len as u64
    }

    /// Whether these are its bytes.
    pub fn matches(&self, bytes: &[u8]) -> bool {
        bytes.len() == self.len as usize && checksum(bytes) == self.checksum
    }
}

impl SegmentIndex {
    /// The blocks that end above `offset`.
    pub fn blocks_from(&self, offset: i64) -> &[Block] {
        &self.blocks[self.blocks.partition_point(|block| block.end <= offset)..]
    }

    /// The transactions that a consumer of `offsets` must skip. A transaction whose marker is below
    /// `offsets` is left out, because the consumer would wait for that marker.
    pub fn aborted_in(&self, offsets: Range<i64>) -> impl Iterator<Item = &Aborted> {
        let first = self
            .aborted
            .partition_point(|it| it.last_offset < offsets.start);
        let later = self.aborted.iter().skip(first);
        later.filter(move |it| it.first_offset < offsets.end)
    }
}
