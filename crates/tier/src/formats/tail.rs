//! The format of a *tail*: a backup object with the newest committed batches of many partitions.
//! The batches of one partition are a *chunk*.
//!
//! ```text
//! block | block | … | sealed TailIndex
//! ```
//! One write backs up all low-traffic partitions of a broker. Fetches never read tails.

use bytes::Bytes;
use odradek_protocol::{message, records::RecordBatch};
use uuid::Uuid;

use super::segment::Block;
use crate::names::Folder;

message! {
    /// The index of a tail object.
    pub struct TailIndex {
        /// In the order of their positions. A partition occurs at most once.
        pub chunks: Vec<Chunk>;
    }

    /// The batches of one partition.
    pub struct Chunk {
        /// The topic.
        pub topic_id: Uuid;
        /// The partition's number.
        pub partition: i32;
        /// The leader epoch of the writer.
        pub leader_epoch: i32;
        /// The first offset that the chunk covers.
        pub start: i64;
        /// The batches.
        pub block: Block;
        /// The [arrivals](odradek_storage::arrivals) of the log, if it has any.
        pub arrivals: Bytes, tag 0 in 0..;
    }
}

impl Chunk {
    /// The partition that it belongs to.
    pub const fn folder(&self) -> Folder {
        Folder {
            topic_id: self.topic_id,
            partition: self.partition,
        }
    }
}

/// The blocks of a tail object that is not written yet.
#[derive(Debug, Default)]
pub struct TailBuilder {
    /// The index so far.
    pub index: TailIndex,
    /// The bytes of each chunk.
    pub blocks: Vec<Bytes>,
}

impl TailBuilder {
    /// The bytes of all chunks.
    pub fn bytes(&self) -> u64 {
        let last = self.index.chunks.last();
        last.map_or(0, |chunk| chunk.block.range().end)
    }

    /// Adds `chunk` with these batches as its block. Returns whether there were any.
    pub fn add(&mut self, mut chunk: Chunk, batches: &[RecordBatch]) -> bool {
        let Some((block, bytes)) = Block::of(batches, self.bytes() as i64) else {
            return false;
        };
        chunk.block = block;
        self.index.chunks.push(chunk);
        self.blocks.push(bytes);
        true
    }
}
