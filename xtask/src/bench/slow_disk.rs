//! A disk of limited bandwidth: ext4 on a loop device, whose writes the kernel throttles.
//!
//! The limit must also hold for the kernel's own writeback. So it is set in the root of cgroup v1,
//! for this one device, and this program must run there.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};

use crate::workspace;

const LIMITS: &str = "/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device";

/// Dropping it removes the disk.
pub(super) struct SlowDisk {
    pub(super) folder: PathBuf,
    device: String,
}

impl SlowDisk {
    /// Mounts an empty disk at `folder`. Needs root.
    pub(super) fn create(
        folder: &Path,
        megabytes: u64,
        bytes_per_second: u64,
    ) -> anyhow::Result<Self> {
        let is_in_root = fs::read_to_string("/proc/self/cgroup")?.contains(":blkio:/\n");
        ensure!(is_in_root, "this is not the root cgroup of blkio (v1)");
        fs::create_dir_all(folder)?;
        // The device keeps the file after its name is gone.
        let file = tempfile::NamedTempFile::new_in(folder)?;
        file.as_file().set_len(megabytes << 20)?;
        let mut attach = Command::new("losetup");
        attach.args(["--find", "--show", "--direct-io=on"]);
        let disk = Self {
            device: workspace::output(attach.arg(file.path()))?
                .trim()
                .to_owned(),
            folder: folder.to_owned(),
        };
        drop(file);
        let mut format = Command::new("mkfs.ext4");
        workspace::output(format.args(["-q", "-E", "lazy_itable_init=0", &disk.device]))?;
        workspace::output(Command::new("mount").arg(&disk.device).arg(folder))?;
        disk.limit(bytes_per_second)?;
        Ok(disk)
    }

    /// Zero removes the limit.
    fn limit(&self, bytes_per_second: u64) -> anyhow::Result<()> {
        let number = fs::metadata(&self.device)?.rdev();
        let major = rustix::fs::major(number);
        let minor = rustix::fs::minor(number);
        fs::write(LIMITS, format!("{major}:{minor} {bytes_per_second}")).context(LIMITS)
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        let steps = [
            self.limit(0),
            workspace::run(Command::new("umount").arg(&self.folder)),
            workspace::run(Command::new("losetup").args(["--detach", &self.device])),
        ];
        for error in steps.into_iter().filter_map(Result::err) {
            eprintln!("cannot remove the slow disk {}: {error:#}", self.device);
        }
    }
}
