//! The file with the first voters of the metadata quorum, which formatting creates in the log
//! directory.
//!
//! ```text
//! <log.dirs>/initial-voters
//!     version=1
//!     voters=1@host-a:9093:<directory id>,2@host-b:9093:<directory id>,3@…
//! ```
//! A voter has the form of Kafka's `--initial-controllers` (KIP-853). The broker passes the list to
//! the quorum at every start. A voter that knows its quorum already ignores it. The list is empty
//! if the node waits until it is added to a quorum. A third line, `static=true`, follows the empty
//! list if the node takes its voters from `controller.quorum.voters`.

use std::{collections::BTreeMap, fmt, io, path::Path, str::FromStr};

use bytes::Bytes;
use odradek_connection::Address;
use odradek_quorum::ReplicaKey;
use odradek_storage::{
    disk::{Disk, OpenMode, read_file},
    uuid_text,
};

/// The file's name.
const FILE_NAME: &str = "initial-voters";

const VERSION_LINE: &str = "version=1";
const STATIC_LINE: &str = "static=true";

/// One voter, and the address of its controller listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialVoter {
    /// Its identity.
    pub key: ReplicaKey,
    /// Its address for other voters.
    pub address: Address,
}

/// The first voters of a quorum. Each node id occurs once. Empty: the quorum exists already, and
/// this node will be added to it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InitialVoters {
    voters: Vec<InitialVoter>,
    is_static: bool,
}

/// A list of voters that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InitialVotersError {
    /// An entry has another form.
    #[error("\"{0}\" is not a voter: write it as id@host:port:directory-id")]
    Malformed(String),
    /// Two entries have the same node id.
    #[error("node {0} is listed twice")]
    Twice(i32),
}

/// The file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum VotersFileError {
    /// The file system returned an error.
    #[error("{action} {FILE_NAME} in the log directory")]
    Io {
        /// The action that failed.
        action: &'static str,
        /// The error from the file system.
        source: io::Error,
    },
    /// The file is corrupt, or a later version has written it.
    #[error("{FILE_NAME} in the log directory is corrupt, or a later version has written it")]
    Unknown,
    /// Its list cannot be read.
    #[error("read {FILE_NAME} in the log directory")]
    Voters(#[from] InitialVotersError),
}

impl InitialVoters {
    /// The voters are those of `controller.quorum.voters`, whose directory ids are not known yet.
    pub(crate) const STATIC: Self = Self {
        voters: Vec::new(),
        is_static: true,
    };

    /// Whether this is [`Self::STATIC`].
    pub(crate) const fn is_static(&self) -> bool {
        self.is_static
    }

    /// The voter with that node id.
    pub fn find(&self, node_id: i32) -> Option<&InitialVoter> {
        self.voters
            .iter()
            .find(|voter| voter.key.node_id == node_id)
    }

    /// Whether the node waits until it is added to a quorum.
    pub(crate) const fn is_empty(&self) -> bool {
        self.voters.is_empty()
    }

    /// The voters in the form that the quorum needs.
    pub(crate) fn described(&self) -> BTreeMap<ReplicaKey, Bytes> {
        let described = self.voters.iter().map(|voter| {
            let address = Bytes::from(voter.address.to_string());
            (voter.key, address)
        });
        described.collect()
    }

    /// Reads the file; `None` if the folder was not formatted for a quorum.
    pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Self>, VotersFileError> {
        let text = match read_file(disk, &directory.join(FILE_NAME)) {
            Ok(text) => String::from_utf8(text).map_err(|_| VotersFileError::Unknown)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => {
                return Err(VotersFileError::Io {
                    action: "read",
                    source,
                });
            }
        };
        let mut lines = text.lines();
        if lines.next() != Some(VERSION_LINE) {
            return Err(VotersFileError::Unknown);
        }
        let voters = lines.next().and_then(|line| line.strip_prefix("voters="));
        Ok(Some(match voters.ok_or(VotersFileError::Unknown)? {
            "" if lines.next() == Some(STATIC_LINE) => Self::STATIC,
            "" => Self::default(),
            voters => voters.parse()?,
        }))
    }

    /// Removes the file of an earlier attempt to format the folder.
    pub(crate) fn forget(disk: &dyn Disk, directory: &Path) -> Result<(), VotersFileError> {
        match disk.remove_file(&directory.join(FILE_NAME)) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(VotersFileError::Io {
                action: "remove",
                source,
            }),
            _ => Ok(()),
        }
    }

    /// Writes and syncs the file.
    pub(crate) fn write(&self, disk: &dyn Disk, directory: &Path) -> Result<(), VotersFileError> {
        let mut text = format!("{VERSION_LINE}\nvoters={self}\n");
        if self.is_static {
            text.extend([STATIC_LINE, "\n"]);
        }
        write_durably(disk, directory, FILE_NAME, &text).map_err(|source| VotersFileError::Io {
            action: "write",
            source,
        })
    }
}

/// Writes and syncs a file of the log directory. After a crash in the middle its content is
/// undefined.
pub(crate) fn write_durably(
    disk: &dyn Disk,
    directory: &Path,
    name: &str,
    text: &str,
) -> io::Result<()> {
    let file = disk.open(&directory.join(name), OpenMode::CreateEmpty)?;
    file.write_all_at(&mut [io::IoSlice::new(text.as_bytes())], 0)?;
    file.sync_data()?;
    disk.sync_dir(directory)
}

impl fmt::Display for InitialVoters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, InitialVoter { key, address }) in self.voters.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            let directory = uuid_text::encode(key.directory_id);
            write!(f, "{comma}{}@{address}:{directory}", key.node_id)?;
        }
        Ok(())
    }
}

impl FromStr for InitialVoters {
    type Err = InitialVotersError;

    fn from_str(text: &str) -> Result<Self, InitialVotersError> {
        let mut voters = Self::default();
        for entry in text.split(',').map(str::trim) {
            let voter = parse_voter(entry)
                .ok_or_else(|| InitialVotersError::Malformed(entry.to_owned()))?;
            let node_id = voter.key.node_id;
            if voters.find(node_id).is_some() {
                return Err(InitialVotersError::Twice(node_id));
            }
            voters.voters.push(voter);
        }
        Ok(voters)
    }
}

fn parse_voter(entry: &str) -> Option<InitialVoter> {
    let (node_id, rest) = entry.split_once('@')?;
    let (address, directory_id) = rest.rsplit_once(':')?;
    let node_id = node_id.parse().ok().filter(|id| 0 <= *id)?;
    Some(InitialVoter {
        key: ReplicaKey {
            node_id,
            directory_id: uuid_text::decode(directory_id)?,
        },
        address: address.parse().ok()?,
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_storage::disk::RealDisk;

    use super::*;

    const TWO: &str = "1@a:9093:AAAAAAAAAAAAAAAAAAAAAQ,2@[::1]:9093:AAAAAAAAAAAAAAAAAAAAAg";

    #[test]
    fn voters_are_read_as_they_are_written() {
        let two: InitialVoters = TWO.parse().unwrap();
        assert_eq!(two.to_string(), TWO);
        let directory = tempfile::tempdir().unwrap();
        let read = || InitialVoters::read(&RealDisk, directory.path()).unwrap();
        assert_eq!(read(), None);
        for voters in [two, InitialVoters::default(), InitialVoters::STATIC] {
            voters.write(&RealDisk, directory.path()).unwrap();
            assert_eq!(read(), Some(voters));
        }
    }

    #[test]
    fn a_list_that_names_no_voter_or_one_twice_is_refused() {
        for (text, error) in [
            ("", "not a voter"),
            ("1@a:9093", "not a voter"),
            ("-1@a:9093:AAAAAAAAAAAAAAAAAAAAAQ", "not a voter"),
            (&TWO.replace("2@", "1@"), "node 1 is listed twice"),
        ] {
            let refused = text.parse::<InitialVoters>().unwrap_err().to_string();
            assert!(refused.contains(error), "{text}: {refused}");
        }
    }
}
