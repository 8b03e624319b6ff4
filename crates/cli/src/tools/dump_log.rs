//! `kafka-dump-log`: prints what is in the files of a partition's directory.
//!
//! - `segment`: `.log` files, batch by batch and record by record
//! - `indexes`: `.index`, `.timeindex` and `.txnindex`, compared with the segment they point into
//! - `producers`: `.snapshot`, the producer state of a log
//! - `decoder`: keys and values of records as text
//! - `group_records`, `membership_records`: the records of `__consumer_offsets`
//! - `share_records`: the records of `__share_group_state`
//! - `json`: the form in which these records are printed
//!
//! The tool reads files and contacts no broker. It reports corruption where it finds it, and still
//! prints everything that it can read. As in Kafka's tool, a torn tail, a wrong checksum and
//! mismatched index entries are findings, not failures. The exit code says only whether the files
//! could be read to their end.
//!
//! Not supported: the transaction log and the metadata log of Apache Kafka.

mod decoder;
mod group_records;
mod indexes;
mod json;
mod membership_records;
mod producers;
#[cfg(test)]
mod records_tests;
mod segment;
mod share_records;

use std::{
    io,
    path::{Path, PathBuf},
};

use decoder::{Decoder, Primitive};
use odradek_protocol::records::BatchError;

use crate::{ToolOutcome, output};

/// Prints what is in the files of a partition: segments, indexes, producer snapshots.
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the command line"
)]
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-dump-log")]
pub(crate) struct Options {
    /// The files, separated by commas.
    #[arg(long, required = true, value_delimiter = ',')]
    files: Vec<PathBuf>,
    /// Print the keys and values of records too; implies --deep-iteration.
    #[arg(long)]
    print_data_log: bool,
    /// Print each record, not only the batches.
    #[arg(long)]
    deep_iteration: bool,
    /// Print only keys and values of records, and not their offsets, times and sizes.
    #[arg(long)]
    skip_record_metadata: bool,
    /// Decode keys and values as records of __consumer_offsets; implies --deep-iteration.
    #[arg(long)]
    offsets_decoder: bool,
    /// Decode keys and values as records of __share_group_state; implies --deep-iteration.
    #[arg(long)]
    share_group_state_decoder: bool,
    /// Decode keys with StringDecoder, IntegerDecoder, LongDecoder or DoubleDecoder.
    #[arg(long, default_value = "StringDecoder")]
    key_decoder_class: Primitive,
    /// Decode values with StringDecoder, IntegerDecoder, LongDecoder or DoubleDecoder.
    #[arg(long, default_value = "StringDecoder")]
    value_decoder_class: Primitive,
    /// Only check indexes the way a broker does when it opens them.
    #[arg(long)]
    index_sanity_check: bool,
    /// Compare indexes with their segment, and do not print their entries.
    #[arg(long)]
    verify_index_only: bool,
    /// The maximum size of a batch that an index entry points to, in bytes.
    #[arg(long, default_value_t = 5 * 1024 * 1024)]
    max_message_size: u32,
    /// How much of a segment to read, in bytes.
    #[arg(long, default_value_t = i32::MAX as u32, hide_default_value = true)]
    max_bytes: u32,
}

/// A key or a value cannot be decoded.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum NotDecoded {
    #[error("the number needs {expected} bytes, but has only {found}")]
    TooShort { expected: usize, found: usize },
    #[error("the record has no key, so it is not a record of a coordinator")]
    NoKey,
    #[error("its key cannot be read: {0}")]
    Key(odradek_protocol::primitives::DecodeError),
}

/// Why a file was not printed to its end.
#[derive(Debug, thiserror::Error)]
enum DumpError {
    #[error("read {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{}: the name of a segment file must begin with its base offset", .0.display())]
    NoBaseOffset(PathBuf),
    #[error("{}: the batch at position {position} is corrupt: {reason}", path.display())]
    Batch {
        path: PathBuf,
        position: u64,
        reason: BatchError,
    },
    #[error("{}: record {ordinal} of the batch at position {position} cannot be read: {reason}",
        path.display())]
    Record {
        path: PathBuf,
        position: u64,
        /// Counted from 1.
        ordinal: usize,
        reason: String,
    },
    #[error("{}: the output is incomplete: {batches} of its batches are corrupt",
        path.display())]
    Incomplete { path: PathBuf, batches: usize },
    #[error("{}: found {bytes} bytes, which is not a multiple of {entry}", path.display())]
    TornIndex {
        path: PathBuf,
        bytes: usize,
        entry: usize,
    },
    #[error("{}: {reason}", path.display())]
    Index { path: PathBuf, reason: String },
}

impl DumpError {
    fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        |source| Self::Unreadable { path, source }
    }
}

#[expect(clippy::unused_async, reason = "as every tool is run")]
pub(crate) async fn run(options: Options) -> ToolOutcome {
    output::only_prints();
    for path in &options.files {
        output::line(&format!("Dumping {}", path.display()));
        if let Err(error) = dump(path, &options) {
            output::flush();
            output::error(&error.to_string());
            return ToolOutcome::Failed;
        }
    }
    ToolOutcome::Done
}

fn dump(path: &Path, options: &Options) -> Result<(), DumpError> {
    let extension = path.extension().and_then(|extension| extension.to_str());
    let indexes = indexes::How {
        only_sanity: options.index_sanity_check,
        print_entries: !options.verify_index_only,
        batch_bytes_max: options.max_message_size,
    };
    match extension {
        Some("log") => segment::dump(path, &how(options)),
        Some("index") => indexes::dump_offsets(path, indexes),
        Some("timeindex") => indexes::dump_times(path, indexes),
        Some("txnindex") => indexes::dump_aborted_transactions(path),
        Some("snapshot") => producers::dump(path),
        _ => {
            output::flush();
            output::error(&format!("Ignoring unknown file {}", path.display()));
            Ok(())
        }
    }
}

fn how(options: &Options) -> segment::How {
    let contents = if options.offsets_decoder {
        Some(Decoder::GroupRecords)
    } else if options.share_group_state_decoder {
        Some(Decoder::ShareRecords)
    } else if options.print_data_log {
        Some(Decoder::Primitives {
            key: options.key_decoder_class,
            value: options.value_decoder_class,
        })
    } else {
        None
    };
    segment::How {
        records: options.deep_iteration || contents.is_some(),
        record_metadata: !options.skip_record_metadata,
        contents,
        bytes_max: u64::from(options.max_bytes),
        tells_trailing: i32::MAX as u32 <= options.max_bytes,
    }
}

/// The base offset in the name of a segment's file.
fn base_offset(path: &Path) -> Result<i64, DumpError> {
    let stem = path.file_stem().and_then(|stem| stem.to_str());
    // Files that are being deleted have more suffixes after the offset.
    let digits = stem.and_then(|stem| stem.split('.').next());
    digits
        .and_then(|digits| digits.parse().ok())
        .ok_or_else(|| DumpError::NoBaseOffset(path.to_owned()))
}

/// The absolute path, for findings: they may be read outside the current directory.
fn absolute(path: &Path) -> String {
    let absolute = std::path::absolute(path);
    absolute.as_deref().unwrap_or(path).display().to_string()
}

/// Formats an optional number as Java does.
fn optional(number: Option<i64>) -> String {
    match number {
        Some(number) => format!("OptionalLong[{number}]"),
        None => "OptionalLong.empty".to_owned(),
    }
}
