//! Small text files that are replaced whole: Kafka's checkpoint formats.
//!
//! - [`write_offsets`], [`read_offsets`]: the four files of [`Checkpoint`], one offset for each
//!   partition of a log directory;
//! - [`write_epochs`], [`read_epochs`]: `leader-epoch-checkpoint`, one per partition;
//! - [`PartitionMetadata`]: `partition.metadata`, one per partition;
//! - [`write_identity`], [`read_identity`]: `meta.properties`, one per log directory.
//!
//! After a crash a file has either its old content or its new one. A malformed file is an error;
//! its content is never guessed. A missing file is not an error.
//!
//! A checkpoint may end with a line `# crc32c 0a1b2c3d`, which covers all bytes before it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use odradek_protocol::{BrokerId, LeaderEpoch, TopicPartition};
use odradek_text::properties;
use thiserror::Error;
use uuid::Uuid;

use crate::disk::{Disk, read_file, replace_file, write_file_atomically};
use crate::uuid_text;

/// A checkpoint file that cannot be read or written.
#[derive(Debug, Error)]
pub enum CheckpointError {
    /// A file operation failed.
    #[error("access {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The content is not in the expected format.
    #[error("{} line {line}: expected {expected}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
        /// The expected content of the line.
        expected: &'static str,
    },
}

/// The files of a log directory that hold one offset for each partition. A partition without an
/// entry has offset 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Checkpoint {
    /// Everything below the offset is synced. Sync the log up to it before writing this file.
    RecoveryPoint,
    /// Everything below the offset is committed.
    HighWatermark,
    /// Everything below the offset was deleted. It differs from the first segment's base offset if
    /// records were deleted up to the middle of a segment.
    LogStart,
    /// Everything below the offset is compacted.
    Cleaned,
}

impl Checkpoint {
    /// Every file, in the order in which they are to be written.
    pub const ALL: [Self; 4] = [
        Self::RecoveryPoint,
        Self::HighWatermark,
        Self::LogStart,
        Self::Cleaned,
    ];

    /// Kafka's name for the file.
    pub const fn file_name(self) -> &'static str {
        match self {
            Self::RecoveryPoint => "recovery-point-offset-checkpoint",
            Self::HighWatermark => "replication-offset-checkpoint",
            Self::LogStart => "log-start-offset-checkpoint",
            Self::Cleaned => "cleaner-offset-checkpoint",
        }
    }
}

const CHECKSUM_PREFIX: &str = "# crc32c ";

/// Offsets by partition.
pub type Offsets = BTreeMap<TopicPartition, i64>;

/// A leader epoch and the first offset written in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEntry {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The first offset of the epoch, at least 0.
    pub start_offset: i64,
}

/// Replaces an offset checkpoint durably.
pub fn write_offsets(
    disk: &dyn Disk,
    path: &Path,
    offsets: &Offsets,
) -> Result<(), CheckpointError> {
    let rows = offsets.iter();
    let rows = rows.map(|(at, offset)| format!("{} {} {offset}", at.topic, at.partition));
    write_table(disk, path, rows)
}

/// Reads an offset checkpoint; a missing file is empty.
pub fn read_offsets(disk: &dyn Disk, path: &Path) -> Result<Offsets, CheckpointError> {
    let rows = read_table(disk, path, "a topic, a partition and an offset", |row| {
        let [topic, partition, offset] = fields(row)?;
        Some((
            TopicPartition::new(topic, natural(partition)?),
            natural(offset)?,
        ))
    })?;
    Ok(rows.into_iter().collect())
}

/// Replaces a leader epoch checkpoint durably.
pub fn write_epochs(
    disk: &dyn Disk,
    path: &Path,
    entries: &[EpochEntry],
) -> Result<(), CheckpointError> {
    let rows = entries.iter();
    write_table(
        disk,
        path,
        rows.map(|entry| format!("{} {}", entry.epoch, entry.start_offset)),
    )
}

/// Reads a leader epoch checkpoint; a missing file is empty.
pub fn read_epochs(disk: &dyn Disk, path: &Path) -> Result<Vec<EpochEntry>, CheckpointError> {
    read_table(disk, path, "an epoch and its start offset", |row| {
        let [epoch, start_offset] = fields(row)?;
        Some(EpochEntry {
            epoch: LeaderEpoch(natural(epoch)?),
            start_offset: natural(start_offset)?,
        })
    })
}

/// `partition.metadata`: which topic a partition directory belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The topic's id (KIP-516).
    pub topic_id: Uuid,
}

impl PartitionMetadata {
    /// The file's name in the partition directory.
    pub const FILE_NAME: &str = "partition.metadata";

    /// Writes the file. It is durable after the log's first flush, which syncs the directory. Until
    /// then, there are no records that could be mistaken for another topic's.
    pub fn write(&self, disk: &dyn Disk, partition_dir: &Path) -> Result<(), CheckpointError> {
        let path = partition_dir.join(Self::FILE_NAME);
        replace_file(disk, &path, self.text().as_bytes()).map_err(io_error(&path))
    }

    fn text(self) -> String {
        format!(
            "version: 0\ntopic_id: {}\n",
            uuid_text::encode(self.topic_id)
        )
    }

    /// Rewrites a file that differs from this one in a single bit, because no other topic has such
    /// an id. With `or_cut`, also a file that has only the beginning of this one. Returns whether
    /// it did.
    pub fn restore(
        &self,
        disk: &dyn Disk,
        partition_dir: &Path,
        or_cut: bool,
    ) -> Result<bool, CheckpointError> {
        let Some(found) = read_bytes(disk, &partition_dir.join(Self::FILE_NAME))? else {
            return Ok(false);
        };
        let right = self.text().into_bytes();
        let bits = found.iter().zip(&right).map(|(a, b)| (a ^ b).count_ones());
        let is_damaged = match bits.sum::<u32>() {
            0 => or_cut && found.len() < right.len(),
            bits => bits == 1 && found.len() == right.len(),
        };
        if is_damaged {
            self.write(disk, partition_dir)?;
        }
        Ok(is_damaged)
    }

    /// Reads the file; `None` if there is none.
    pub fn read(disk: &dyn Disk, partition_dir: &Path) -> Result<Option<Self>, CheckpointError> {
        let path = partition_dir.join(Self::FILE_NAME);
        let Some(text) = read_text(disk, &path)? else {
            return Ok(None);
        };
        let mut lines = Lines::new(&path, &text);
        lines.parse("`version: 0`", |line| (line == "version: 0").then_some(()))?;
        let topic_id = lines.parse("`topic_id: ` and 22 characters of base64", |line| {
            uuid_text::decode(line.strip_prefix("topic_id: ")?)
        })?;
        Ok(Some(Self { topic_id }))
    }
}

/// The content of `meta.properties`: the cluster and broker that own a log directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirIdentity {
    /// The cluster.
    pub cluster_id: String,
    /// The broker.
    pub node_id: BrokerId,
    /// The id of this directory. A wiped disk gets a new one.
    pub directory_id: Uuid,
}

/// Replaces `meta.properties` (version 1) durably.
pub fn write_identity(
    disk: &dyn Disk,
    path: &Path,
    identity: &DirIdentity,
) -> Result<(), CheckpointError> {
    let text = format!(
        "version=1\ncluster.id={}\nnode.id={}\ndirectory.id={}\n",
        identity.cluster_id.replace('\\', "\\\\"),
        identity.node_id,
        uuid_text::encode(identity.directory_id)
    );
    write_text(disk, path, &text)
}

/// Reads `meta.properties`; `None` if there is none. Comments and unknown keys are skipped.
pub fn read_identity(disk: &dyn Disk, path: &Path) -> Result<Option<DirIdentity>, CheckpointError> {
    let Some(bytes) = read_bytes(disk, path)? else {
        return Ok(None);
    };
    let text = odradek_text::decode(&bytes).map_err(|error| malformed(path, error.line, "text"))?;
    let entries =
        properties::parse(&text).map_err(|error| malformed(path, error.line, "properties"))?;
    let value = |key: &str, expected| {
        let found = entries.iter().rfind(|entry| entry.key == key);
        let found = found.map(|entry| (entry.line, entry.value.trim_end()));
        let missing = || malformed(path, text.lines().count() + 1, expected);
        found.ok_or_else(missing)
    };
    let (line, version) = value("version", "`version=1`")?;
    if version != "1" {
        return Err(malformed(path, line, "`version=1`"));
    }
    let (line, node_id) = value("node.id", "`node.id=` and a number")?;
    let node_id = natural(node_id).map(BrokerId);
    let node_id = node_id.ok_or_else(|| malformed(path, line, "`node.id=` and a number"))?;
    let (_, cluster_id) = value("cluster.id", "`cluster.id=` and the cluster's id")?;
    let expected = "`directory.id=` and 22 characters of base64";
    let (line, directory_id) = value("directory.id", expected)?;
    let directory_id =
        uuid_text::decode(directory_id).ok_or_else(|| malformed(path, line, expected))?;
    Ok(Some(DirIdentity {
        cluster_id: cluster_id.to_owned(),
        node_id,
        directory_id,
    }))
}

/// Writes a version line, a line with the number of rows, and the rows.
fn write_table(
    disk: &dyn Disk,
    path: &Path,
    rows: impl ExactSizeIterator<Item = String>,
) -> Result<(), CheckpointError> {
    let mut text = format!("0\n{}\n", rows.len());
    for row in rows {
        writeln!(text, "{row}").expect("writing to a string cannot fail");
    }
    text = format!("{text}{}", checksum_line(&text));
    write_text(disk, path, &text)
}

fn checksum_line(table: &str) -> String {
    format!(
        "{CHECKSUM_PREFIX}{:08x}\n",
        crc32c::crc32c(table.as_bytes())
    )
}

fn read_table<T>(
    disk: &dyn Disk,
    path: &Path,
    expected: &'static str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Vec<T>, CheckpointError> {
    let Some(text) = read_text(disk, path)? else {
        return Ok(Vec::new());
    };
    let (table, checksum) = text.split_at(text.find(CHECKSUM_PREFIX).unwrap_or(text.len()));
    // A file that was cut inside its last number would look complete.
    if !table.ends_with('\n') && !table.is_empty() {
        return Err(malformed(
            path,
            table.lines().count(),
            "the end of the line",
        ));
    }
    if !checksum.is_empty() && checksum != checksum_line(table) {
        let line = table.lines().count() + 1;
        return Err(malformed(path, line, "the checksum of the lines before it"));
    }
    let mut lines = Lines::new(path, table);
    lines.parse("version 0", |line| (line == "0").then_some(()))?;
    let count: usize = lines.parse("the number of rows", natural)?;
    let rows = (0..count)
        .map(|_| lines.parse(expected, &parse))
        .collect::<Result<_, _>>()?;
    lines.end()?;
    Ok(rows)
}

/// The lines of a file, with the path and line number for error messages.
struct Lines<'a> {
    path: &'a Path,
    rest: std::str::Lines<'a>,
    number: usize,
}

impl<'a> Lines<'a> {
    fn new(path: &'a Path, text: &'a str) -> Self {
        Self {
            path,
            rest: text.lines(),
            number: 0,
        }
    }

    fn parse<T>(
        &mut self,
        expected: &'static str,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<T, CheckpointError> {
        self.number += 1;
        self.rest
            .next()
            .and_then(parse)
            .ok_or_else(|| malformed(self.path, self.number, expected))
    }

    fn end(mut self) -> Result<(), CheckpointError> {
        match self.rest.next() {
            None => Ok(()),
            Some(_) => Err(malformed(self.path, self.number + 1, "the end of the file")),
        }
    }
}

fn malformed(path: &Path, line: usize, expected: &'static str) -> CheckpointError {
    CheckpointError::Malformed {
        path: path.to_owned(),
        line,
        expected,
    }
}

fn fields<const N: usize>(row: &str) -> Option<[&str; N]> {
    row.split(' ').collect::<Vec<_>>().try_into().ok()
}

/// Parses a number that consists only of digits, without a sign or spaces.
fn natural<T: FromStr>(text: &str) -> Option<T> {
    text.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then(|| text.parse().ok())
        .flatten()
}

fn write_text(disk: &dyn Disk, path: &Path, text: &str) -> Result<(), CheckpointError> {
    write_file_atomically(disk, path, text.as_bytes()).map_err(io_error(path))
}

fn read_text(disk: &dyn Disk, path: &Path) -> Result<Option<String>, CheckpointError> {
    let text = read_bytes(disk, path)?.map(String::from_utf8).transpose();
    text.map_err(|_| malformed(path, 1, "UTF-8 text"))
}

fn read_bytes(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<u8>>, CheckpointError> {
    match read_file(disk, path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(io_error(path)(source)),
    }
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> CheckpointError {
    let path = path.to_owned();
    move |source| CheckpointError::Io { path, source }
}

#[cfg(test)]
#[path = "checkpoint_tests.rs"]
mod tests;
