//! Finds out whether a folder lies in a volume that `/etc/fstab` lists, and that is not mounted.
//!
//! With `nofail`, a machine boots without such a volume, and its mount point looks like a new disk.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// A folder that would get its files on another disk than its own.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the log directory is in {0}, which /etc/fstab lists, but which is not mounted")]
pub struct Unmounted(PathBuf);

/// Tells the user how to go on.
pub(super) const REMEDY: &str = "mount the volume, or remove its line from /etc/fstab";

/// Fails only on evidence, so not if one of the tables is missing.
pub(super) fn check(folder: &Path) -> Result<(), Unmounted> {
    let found = || {
        let listed = fs::read("/etc/fstab").ok()?;
        let mounted = fs::read("/proc/self/mounts").ok()?;
        find(&std::path::absolute(folder).ok()?, &listed, &mounted)
    };
    found().map_or(Ok(()), Err)
}

fn find(folder: &Path, listed: &[u8], mounted: &[u8]) -> Option<Unmounted> {
    let mounted = mount_points(mounted);
    let real = resolved(folder);
    // A chroot does not see the mount of its root.
    let is_missing = |it: &PathBuf| it.parent().is_some() && !mounted.contains(it);
    // Other mount points are not resolved, because a dead NFS server would block the start.
    let listed = mount_points(listed).into_iter();
    let around = listed.filter(|it| folder.starts_with(it) || real.starts_with(it));
    let found = around.map(|it| resolved(&it)).find(is_missing);
    found.map(Unmounted)
}

/// The path without symbolic links, as far as it exists.
fn resolved(path: &Path) -> PathBuf {
    let resolve = |it: &Path| Some(it.canonicalize().ok()?.join(path.strip_prefix(it).ok()?));
    let real = path.ancestors().find_map(resolve);
    real.as_deref().unwrap_or(path).components().collect()
}

/// The second column of a table in the format of fstab(5).
fn mount_points(table: &[u8]) -> Vec<PathBuf> {
    let table = String::from_utf8_lossy(table);
    let rows = table.lines().filter(|it| !it.trim_start().starts_with('#'));
    let points = rows.filter_map(|it| it.split_whitespace().nth(1));
    points.map(|it| it.replace("\\040", " ").into()).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const LISTED: &[u8] = b"# /dev/sdd /old ext4 defaults\n\
        UUID=1 / ext4 defaults 0 1\n\n\
        /dev/sda\t/srv/\txfs defaults\n\
        /dev/sdb /srv/kafka\\040data xfs nofail\n\
        /dev/sdc none swap sw\n";

    #[test]
    fn only_a_listed_volume_around_the_folder_must_be_mounted() {
        let mounted = b"/dev/sda /srv xfs rw 0 0\n";
        for (folder, expected) in [
            ("/srv/kafka data", Some("/srv/kafka data")),
            ("/srv/kafka data/logs", Some("/srv/kafka data")),
            ("/srv/kafka data2", None),
            ("/old/logs", None),
            ("/var/lib/odradek", None),
        ] {
            let found = find(Path::new(folder), LISTED, mounted);
            assert_eq!(found, expected.map(|it| Unmounted(it.into())), "{folder}");
        }
    }

    #[test]
    fn a_symbolic_link_leads_to_the_same_volume_in_both_tables() {
        let temporary = tempfile::TempDir::new().unwrap();
        let [link, real] = ["link", "real"].map(|it| resolved(temporary.path()).join(it));
        fs::create_dir(&real).unwrap();
        std::os::unix::fs::symlink(&real, &link).unwrap();
        let table = |point: &Path| format!("/dev/sda {} xfs rw", point.display()).into_bytes();
        for listed in [&link, &real] {
            let found = |mounted: &[u8]| find(&link.join("new"), &table(listed), mounted);
            assert_eq!(found(b""), Some(Unmounted(real.clone())));
            assert_eq!(found(&table(&real)), None);
        }
    }
}
