//! The file `metadata-position`: how far a broker without a vote has read the metadata log.
//!
//! Its partitions may depend on all these entries. So after a restart it reads from no controller
//! that lacks them, as a controller does that was restored from a snapshot.
//!
//! ```text
//! <log.dirs>/metadata-position
//!     INDEX CRC32C
//! ```
//! The CRC also covers the cluster id, so the index of another cluster does not count.
//!
//! **Invariant:** the index is never too high. It may be some seconds old.

use std::{path::PathBuf, sync::Arc, time::Duration};

use odradek_disk::{Disk, read_file, write_file_atomically};
use odradek_storage::log_dir::LogDir;
use tokio::time::sleep;

use crate::{disk::DiskPool, peer::known_quorum::KnownQuorum};

const FILE_NAME: &str = "metadata-position";

/// The shortest time between two writes.
const WRITE_PAUSE: Duration = Duration::from_secs(10);

/// See the module's documentation.
#[derive(Debug, Clone)]
pub(crate) struct ReadPosition {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    cluster_id: String,
    /// The index of the first entry that has not been read; durable.
    pub(super) end: u64,
}

impl ReadPosition {
    /// Blocks. A file that is missing or corrupt proves nothing, and counts as index 0.
    pub(crate) fn read(dir: &LogDir) -> Self {
        let disk = Arc::clone(dir.disk());
        let path = dir.path().join(FILE_NAME);
        let cluster_id = dir.identity().cluster_id.clone();
        let file = read_file(&*disk, &path).unwrap_or_default();
        let end = parse(&cluster_id, &file).unwrap_or(0);
        Self {
            disk,
            path,
            cluster_id,
            end,
        }
    }

    /// Writes the file when this broker has read more. May be cancelled.
    pub(crate) async fn keep(mut self, quorum: KnownQuorum, pool: Arc<DiskPool>) {
        while let Some(status) = quorum.wait_for(|it| self.end < it.applied_end).await {
            let text = text(&self.cluster_id, status.applied_end);
            let disk = Arc::clone(&self.disk);
            let path = self.path.clone();
            let writing = pool.run(move || write_file_atomically(&*disk, &path, text.as_bytes()));
            match writing.await {
                Ok(Ok(())) => self.end = status.applied_end,
                Ok(Err(error)) => tracing::debug!(%error, "cannot write {FILE_NAME}"),
                Err(_) => return,
            }
            sleep(WRITE_PAUSE).await;
        }
    }
}

fn text(cluster_id: &str, end: u64) -> String {
    let covered = [cluster_id.as_bytes(), &end.to_be_bytes()].concat();
    format!("{end} {:08x}\n", crc32c::crc32c(&covered))
}

fn parse(cluster_id: &str, bytes: &[u8]) -> Option<u64> {
    let stored = str::from_utf8(bytes).ok()?;
    let end = stored.split_once(' ')?.0.parse().ok()?;
    (stored == text(cluster_id, end)).then_some(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_wrong_bit_and_no_other_cluster_gives_another_index() {
        let file = text("ours", 4711).into_bytes();
        assert_eq!(parse("ours", &file), Some(4711));
        assert_eq!(parse("other", &file), None);
        for bit in 0..file.len() * 8 {
            let mut corrupt = file.clone();
            corrupt[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(parse("ours", &corrupt), None, "bit {bit}");
        }
    }
}
