//! Record batches, the unit in which records are produced, stored, replicated and fetched.
//!
//! In the order bytes flow:
//! - [`batch`]: the header, the checksum, a view of a batch that copies nothing
//! - [`validate`]: the checks that a leader makes once, before it appends a producer's batch
//! - [`encoding`]: the layout of one record, for the check and for reading
//! - [`compression`]: the codecs, and their limits against decompression bombs
//! - [`record`]: single records and their headers
//! - [`control`]: the records that end a transaction
//! - [`builder`]: making batches: tests, control batches, the broker's own records
//! - [`recompress`]: giving a batch the codec of its topic
//! - [`rewrite`]: rewriting a batch during compaction
//!
//! The broker passes batches through as they came, unless their topic asks for another codec.

pub mod batch;
pub mod builder;
pub mod compression;
pub mod control;
pub mod encoding;
pub mod recompress;
pub mod record;
pub mod rewrite;
pub mod validate;

pub use batch::{
    Attributes, BatchError, BatchHeader, Batches, HEADER_LEN, RecordBatch, TimestampType,
};
pub use builder::BatchBuilder;
pub use compression::Compression;
pub use record::{BatchRecords, Record, find_record};
pub use rewrite::BatchRewriter;
pub use validate::{
    RecordError, RecordRules, RecordStats, validate_records, validate_records_within,
};
