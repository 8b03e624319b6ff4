//! The log engine: one directory of segment files for each partition, in Kafka's own formats.
//! Synchronous: every call may block, except those of [`read::LogView`] that say otherwise.
//!
//! In the order bytes flow:
//! - [`append`], `group`: validation of appends; one write for a group of requests
//! - `retry`: whether a batch with known sequence numbers has the known records
//! - [`log`]: one partition's writer, with `truncate` and [`retention`]
//! - [`arrivals`], `late_batches`: when records with old timestamps were produced, for retention
//! - `expired`: deletes the segments that retention has passed, beside the writer
//! - [`history`]: a log whose oldest records are in an object store
//! - [`promoted`]: a log whose oldest records were produced to another cluster
//! - `context`, `open_options`: the inputs for opening a log
//! - `pending_deletion`, `swap`: files that were taken out of a log, or replaced by compaction
//! - `segments`, `segment`, `segment_writer`, `preallocation`, `index`: the files of a log
//! - `aborted`: the transactions whose records consumers skip
//! - `state`: the state that writer, readers and flusher share
//! - `durable`, `sync_offsets`: which records are on the disk, and which must get there
//! - [`flush`]: from the page cache to the disk; `synced`: whether each append went there
//! - [`writeback`]: leaves a flush little to do; [`journal`]: one sync for the appends of many logs
//! - `journaling`: a log's entries there, and their replay; `stray`: those of a log set aside
//! - [`read`], [`timestamps`]: offsets and times to ranges of files
//! - [`consumable`]: the part of such a range that a consumer gets
//! - [`origin`]: whether such a range still has its batches
//! - [`positions`]: batch positions in memory, so that reading fresh records reads no file
//! - [`cleaner`]: compaction, which keeps the last record of each key
//! - [`purge_point`], `copy`: whether a follower can continue to copy a compacted log
//! - [`recovery`], `scan`, `replay`: opening a log after a clean stop or a crash
//! - `verify`, [`damage`]: finding and repairing batches that the disk has changed
//! - [`index_audit`]: compares the indexes with the batches, and rebuilds them
//! - [`scrub`]: finds corrupt batches and lost files, and overwrites batches with sound copies
//! - [`leader_epoch`], [`producer_state`]: a log's leader epochs and producer state
//! - `deleted_batches`: the producers of batches that are no longer in the log
//! - `eviction`, `evicted`: idle producers in files; `append_times`: when producers expire
//! - [`checkpoint`], [`log_dir`]: small files, and the directory that holds all logs
//! - [`file_cache`]: open files; all access to the file system goes through [`disk`]
//! - [`config`], [`error`]
//!
//! **Invariant:** `log start offset <= last stable offset <= high watermark <= log end offset`.
//! This crate owns the start and end offsets. The broker owns the other two and must keep the
//! order.

pub mod append;
pub mod arrivals;
pub mod checkpoint;
pub mod cleaner;
pub mod config;
pub mod consumable;
pub mod damage;
pub mod error;
pub mod file_cache;
pub mod flush;
pub mod history;
pub mod index;
pub mod index_audit;
pub mod journal;
pub mod leader_epoch;
pub mod log;
pub mod log_dir;
pub mod origin;
pub mod positions;
pub mod producer_state;
pub mod promoted;
pub mod purge_point;
pub mod read;
pub mod recovery;
pub mod restored;
pub mod retention;
pub mod scrub;
pub mod timestamps;
pub mod writeback;

mod aborted;
mod append_times;
mod context;
mod copy;
mod deleted_batches;
mod durable;
mod evicted;
mod eviction;
mod expired;
mod group;
mod holes;
mod journaling;
mod late_batches;
mod open_options;
mod pending_deletion;
mod preallocation;
mod replay;
mod retry;
mod scan;
mod segment;
mod segment_writer;
mod segments;
mod state;
mod stray;
mod swap;
mod sync_offsets;
mod synced;
mod truncate;
mod verify;

/// The file system that every function here takes.
pub use odradek_disk as disk;
pub use odradek_protocol::uuid_text;

#[cfg(test)]
mod race_tests;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod test_support;
