//! The purge point of a log: up to where compaction has removed tombstones and transaction markers
//! because of their age (docs/design/log-storage.md#the-purge-point).
//!
//! A replica that has an old value or an open transaction needs the tombstone or the marker that
//! follows it. So a copy that ends below the purge point of its leader may continue only if it was
//! made from a log with the same purge point. That log had nothing that needs a purged record.
//!
//! **Invariant:** the file is durable before the log lacks a purged record, whether this replica
//! purges the record, or copies a log that lacks it.

use std::{io, path::Path};

use uuid::Uuid;

use crate::{
    disk::{Disk, read_file, write_file_atomically},
    error::IoError,
    uuid_text,
};

/// The file's name in the partition directory. A log without the file has purged nothing.
const FILE_NAME: &str = "purge-point-checkpoint";

/// See the module's documentation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PurgePoint {
    /// No tombstone or marker at or above this offset was purged.
    pub offset: i64,
    /// New at each purge, also if `offset` stays. A copy of the log gets the same id.
    pub id: Uuid,
}

impl PurgePoint {
    /// The purge point of a log that ends at `end`, when it appends records of a log with the purge
    /// point `source`. `None` if the log may have missed a purged record.
    pub(crate) fn for_copy(self, source: Self, end: i64, is_empty: bool) -> Option<Self> {
        if self == source || self.offset.max(source.offset) <= end {
            Some(self)
        } else if is_empty {
            Some(source)
        } else if end < source.offset {
            None
        } else {
            Some(self.at_most(end))
        }
    }

    /// The purge point of a log that has all records from `end` on.
    pub(crate) fn at_most(self, end: i64) -> Self {
        let offset = self.offset.min(end);
        Self { offset, ..self }
    }

    /// Reads the file of a log that ends at `end`. If the file is corrupt, every record of the log
    /// may have been purged.
    pub(crate) fn load(disk: &dyn Disk, dir: &Path, end: i64) -> Result<Self, IoError> {
        let path = dir.join(FILE_NAME);
        let content = match read_file(disk, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            read => read.map_err(IoError::on("read", &path))?,
        };
        Ok(Self::decode(&content).unwrap_or_else(|| {
            tracing::warn!(
                path = %path.display(),
                "the file is corrupt: replicas that are behind this log will be copied again"
            );
            let offset = end;
            let id = Uuid::max();
            Self { offset, id }
        }))
    }

    /// Replaces the file durably.
    pub(crate) fn save(self, disk: &dyn Disk, dir: &Path) -> Result<(), IoError> {
        let path = dir.join(FILE_NAME);
        write_file_atomically(disk, &path, self.encode().as_bytes())
            .map_err(IoError::on("write", &path))
    }

    fn encode(self) -> String {
        let text = format!("0\n{} {}\n", self.offset, uuid_text::encode(self.id));
        format!("{text}{:08x}\n", crc32c::crc32c(text.as_bytes()))
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let text = str::from_utf8(content).ok()?;
        let (offset, id) = text.lines().nth(1)?.split_once(' ')?;
        let offset = offset.parse().ok()?;
        let id = uuid_text::decode(id)?;
        Some(Self { offset, id }).filter(|point| point.encode() == text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(offset: i64, id: u128) -> PurgePoint {
        let id = Uuid::from_u128(id);
        PurgePoint { offset, id }
    }

    #[test]
    fn a_log_that_has_passed_the_purge_point_continues() {
        let own = point(20, 1);
        assert_eq!(own.for_copy(point(50, 2), 50, false), Some(own));
        assert_eq!(own.for_copy(point(50, 2), 49, false), None);
    }

    #[test]
    fn a_first_copy_continues_until_its_source_purges_again() {
        let source = point(50, 2);
        assert_eq!(point(0, 0).for_copy(source, 0, true), Some(source));
        assert_eq!(source.for_copy(source, 10, false), Some(source));
        // A marker below the purge point was purged after the records of its transaction.
        assert_eq!(source.for_copy(point(50, 3), 10, false), None);
    }

    #[test]
    fn a_first_copy_that_got_records_of_another_log_cannot_return_to_its_source() {
        let source = point(50, 2);
        let mixed = source.for_copy(point(0, 0), 10, false);
        assert_eq!(mixed, Some(point(10, 2)));
        assert_eq!(point(10, 2).for_copy(source, 20, false), None);
    }

    #[test]
    fn the_file_has_its_golden_content_and_every_flipped_bit_is_noticed() {
        let golden = b"0\n1200 AAAAAAAAAAAAAAAAAAAABw\n42b13954\n";
        assert_eq!(PurgePoint::decode(golden), Some(point(1200, 7)));
        for bit in 0..golden.len() * 8 {
            let mut damaged = *golden;
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(PurgePoint::decode(&damaged), None, "{bit}");
        }
    }
}
