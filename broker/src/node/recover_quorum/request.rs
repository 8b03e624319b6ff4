//! The file `recover-quorum`, which asks the next start to recover the quorum. A container has no
//! moment in which its broker is stopped and a command can run.
//!
//! **Invariant:** a request is used at most once, and only soon after it was made. Otherwise a
//! restart in a later outage could give up metadata that nobody has agreed to lose.

use std::{io, path::Path, time::Duration};

use odradek_disk::{Disk, read_file, write_file_atomically};

const FILE_NAME: &str = "recover-quorum";

/// How long a request is valid.
pub(super) const LIFETIME: Duration = Duration::from_mins(10);

/// A request that a start has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    Valid,
    Expired,
}

pub(crate) fn write(disk: &dyn Disk, folder: &Path, now_ms: i64) -> io::Result<()> {
    let text = format!("{now_ms}\n");
    write_file_atomically(disk, &folder.join(FILE_NAME), text.as_bytes())
}

pub(super) fn read(disk: &dyn Disk, folder: &Path, now_ms: i64) -> io::Result<Option<Request>> {
    let bytes = match read_file(disk, &folder.join(FILE_NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    let made_ms = String::from_utf8_lossy(&bytes).trim().parse::<i64>();
    let age = made_ms.map(|it| Duration::from_millis(now_ms.abs_diff(it)));
    Ok(Some(match age {
        Ok(age) if age <= LIFETIME => Request::Valid,
        _ => Request::Expired,
    }))
}

pub(super) fn remove(disk: &dyn Disk, folder: &Path) -> io::Result<()> {
    disk.remove_file(&folder.join(FILE_NAME))?;
    disk.sync_dir(folder)
}

#[cfg(test)]
mod tests {
    use odradek_disk::memory::MemoryDisk;

    use super::*;

    #[test]
    fn a_request_is_valid_for_ten_minutes() {
        let disk = MemoryDisk::new();
        let folder = Path::new("/data");
        disk.create_dir(folder).unwrap();
        let found = |now_ms| read(&disk, folder, now_ms).unwrap();
        assert_eq!(found(0), None);
        write(&disk, folder, 1000).unwrap();
        assert_eq!(found(601_000), Some(Request::Valid));
        assert_eq!(found(601_001), Some(Request::Expired));
        remove(&disk, folder).unwrap();
        assert_eq!(found(1000), None);
    }
}
