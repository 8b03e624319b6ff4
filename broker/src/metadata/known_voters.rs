//! The file `known-voters`, with which a broker without a vote finds a quorum that has left all
//! configured addresses.
//!
//! ```text
//! <log.dirs>/known-voters
//!     version=1
//!     configured=old-a:9093,old-b:9093
//!     voters=new-a:9093,new-b:9093,new-c:9093
//! ```
//! **Invariant:** the file counts only while the configuration has the same addresses. So a copy of
//! the folder that is pointed at other controllers never joins the original cluster.

use std::{path::PathBuf, sync::Arc, time::Duration};

use odradek_connection::Address;
use odradek_disk::{Disk, read_file, write_file_atomically};
use odradek_storage::log_dir::LogDir;
use tokio::time::sleep;

use crate::{
    disk::DiskPool,
    peer::{directory, known_quorum::KnownQuorum},
};

const FILE_NAME: &str = "known-voters";

/// The pause after a failed write, for example on a full disk.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// See the module's documentation.
#[derive(Debug, Clone)]
pub(crate) struct KnownVoters {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Never empty.
    pub(super) configured: Vec<Address>,
    pub(super) stored: Vec<Address>,
}

impl KnownVoters {
    /// Blocks. A file that cannot be read counts as missing.
    pub(crate) fn read(dir: &LogDir, configured: Vec<Address>) -> Self {
        let disk = Arc::clone(dir.disk());
        let path = dir.path().join(FILE_NAME);
        let bytes = read_file(&*disk, &path).unwrap_or_default();
        let stored = parse(&bytes, &configured).unwrap_or_default();
        Self {
            disk,
            path,
            configured,
            stored,
        }
    }

    /// Writes the file whenever a voter has a new address. May be cancelled.
    pub(crate) async fn keep(mut self, quorum: KnownQuorum, pool: Arc<DiskPool>) {
        while let Some(status) = quorum
            .wait_for(|it| self.lacks_any(&directory::voters(it)))
            .await
        {
            let voters = directory::voters(&status);
            let text = format!("{}{}\n", head(&self.configured), joined(&voters));
            let disk = Arc::clone(&self.disk);
            let path = self.path.clone();
            match pool
                .run(move || write_file_atomically(&*disk, &path, text.as_bytes()))
                .await
            {
                Ok(Ok(())) => self.stored = voters,
                Ok(Err(error)) => {
                    tracing::warn!(%error, "cannot write {FILE_NAME} in the log directory");
                    sleep(RETRY_AFTER).await;
                }
                Err(_) => return,
            }
        }
    }

    fn lacks_any(&self, voters: &[Address]) -> bool {
        let known = if self.stored.is_empty() {
            &self.configured
        } else {
            &self.stored
        };
        !voters.iter().all(|it| known.contains(it))
    }
}

fn head(configured: &[Address]) -> String {
    format!("version=1\nconfigured={}\nvoters=", joined(configured))
}

fn joined(addresses: &[Address]) -> String {
    let each: Vec<_> = addresses.iter().map(Address::to_string).collect();
    each.join(",")
}

fn parse(bytes: &[u8], configured: &[Address]) -> Option<Vec<Address>> {
    let voters = str::from_utf8(bytes)
        .ok()?
        .strip_prefix(&head(configured))?;
    Address::parse_list(voters.trim_end()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_counts_only_with_the_configuration_that_led_to_it() {
        let file = b"version=1\nconfigured=old:1\nvoters=a:2,[::1]:3\n";
        let voters = vec![Address::new("a", 2), Address::new("::1", 3)];
        assert_eq!(parse(file, &[Address::new("old", 1)]), Some(voters));
        assert_eq!(parse(file, &[Address::new("staging", 1)]), None);
    }
}
