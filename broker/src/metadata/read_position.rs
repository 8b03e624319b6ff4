//! The file `metadata-position`: how far a broker without a vote has read the metadata log.
//!
//! Its partitions may depend on all these entries. So after a restart it reads from no controller
//! that lacks them or has other ones, as a controller does that was restored from a snapshot, or
//! that has created a new cluster with the same cluster id on an empty disk.
//!
//! ```text
//! <log.dirs>/metadata-position
//!     INDEX EPOCH [HISTORY_ID] CRC32C
//! ```
//! The CRC also covers the cluster id, so the index of another cluster does not count.
//!
//! **Invariant:** the index is never too high. It may be some seconds old.

use std::{path::PathBuf, sync::Arc, time::Duration};

use odradek_disk::{Disk, read_file, write_file_atomically};
use odradek_metadata::MetadataImage;
use odradek_protocol::messages::metadata_log::ANY_HISTORY;
use odradek_quorum::LogId;
use odradek_storage::log_dir::LogDir;
use tokio::time::sleep;
use uuid::Uuid;

use super::Images;
use crate::disk::DiskPool;

const FILE_NAME: &str = "metadata-position";

/// The shortest time between two writes.
const WRITE_PAUSE: Duration = Duration::from_secs(10);

/// An entry of the metadata log, and the history to which that log belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SeenEntry {
    pub(super) id: LogId,
    /// [`ANY_HISTORY`] if the file names none.
    pub(super) history_id: Uuid,
}

/// See the module's documentation.
#[derive(Debug, Clone)]
pub(crate) struct ReadPosition {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    cluster_id: String,
    /// The last entry that has changed the metadata; durable.
    pub(super) last: Option<SeenEntry>,
}

impl ReadPosition {
    /// Blocks. A file that is missing or corrupt proves nothing.
    pub(crate) fn read(dir: &LogDir) -> Self {
        let disk = Arc::clone(dir.disk());
        let path = dir.path().join(FILE_NAME);
        let cluster_id = dir.identity().cluster_id.clone();
        let file = read_file(&*disk, &path).unwrap_or_default();
        let last = parse(&cluster_id, &file);
        Self {
            disk,
            path,
            cluster_id,
            last,
        }
    }

    /// Writes the file when this broker has read more. May be cancelled.
    pub(crate) async fn keep(mut self, mut images: Images, pool: Arc<DiskPool>) {
        loop {
            let newer = images.wait_for(|it| self.last != latest(self.last, it));
            let Some(last) = newer.await.ok().and_then(|it| last_applied(&it)) else {
                return;
            };
            let text = text(&self.cluster_id, last);
            let disk = Arc::clone(&self.disk);
            let path = self.path.clone();
            let writing = pool.run(move || write_file_atomically(&*disk, &path, text.as_bytes()));
            match writing.await {
                Ok(Ok(())) => self.last = Some(last),
                Ok(Err(error)) => tracing::debug!(%error, "cannot write {FILE_NAME}"),
                Err(_) => return,
            }
            sleep(WRITE_PAUSE).await;
        }
    }
}

/// The last entry in an image. `None` while it is empty.
fn last_applied(image: &MetadataImage) -> Option<SeenEntry> {
    image.cluster_id.as_ref().map(|_| SeenEntry {
        id: LogId {
            epoch: image.applied_epoch,
            index: image.applied_index,
        },
        history_id: image.history_id,
    })
}

/// The last entry in `image`, unless `before` is a later one.
pub(super) fn latest(before: Option<SeenEntry>, image: &MetadataImage) -> Option<SeenEntry> {
    before
        .into_iter()
        .chain(last_applied(image))
        .max_by_key(|it| it.id)
}

fn text(cluster_id: &str, SeenEntry { id, history_id }: SeenEntry) -> String {
    let numbers = match history_id {
        ANY_HISTORY => format!("{} {}", id.index, id.epoch),
        _ => format!("{} {} {history_id}", id.index, id.epoch),
    };
    let crc = crc32c::crc32c(format!("{cluster_id} {numbers}").as_bytes());
    format!("{numbers} {crc:08x}\n")
}

fn parse(cluster_id: &str, bytes: &[u8]) -> Option<SeenEntry> {
    let stored = str::from_utf8(bytes).ok()?;
    let mut words = stored.split(' ');
    let last = SeenEntry {
        id: LogId {
            index: words.next()?.parse().ok()?,
            epoch: words.next()?.parse().ok()?,
        },
        history_id: words.next()?.parse().unwrap_or(ANY_HISTORY),
    };
    (stored == text(cluster_id, last)).then_some(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_wrong_bit_and_no_other_cluster_gives_another_index() {
        for history_id in [ANY_HISTORY, Uuid::nil(), Uuid::from_u128(0xabc)] {
            let id = LogId {
                epoch: 3,
                index: 4711,
            };
            let last = SeenEntry { id, history_id };
            let file = text("ours", last).into_bytes();
            assert_eq!(parse("ours", &file), Some(last));
            assert_eq!(parse("other", &file), None);
            for bit in 0..file.len() * 8 {
                let mut corrupt = file.clone();
                corrupt[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(parse("ours", &corrupt), None, "bit {bit}");
            }
        }
    }
}
