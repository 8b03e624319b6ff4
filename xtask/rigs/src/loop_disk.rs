//! A real disk that can be slow or full: ext4 on a loop device.
//!
//! A limit of its bandwidth must also hold for the kernel's own writeback. So it is set in the root
//! of cgroup v1, for this one device, and this program must run there.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};
use rustix::{fs::FallocateFlags, io::Errno};

use crate::workspace;

const LIMITS: &str = "/sys/fs/cgroup/blkio/blkio.throttle";

/// Dropping it removes the disk.
pub(crate) struct LoopDisk {
    pub(crate) folder: PathBuf,
    device: String,
}

impl LoopDisk {
    /// Mounts an empty disk at `folder`. Needs root.
    pub(crate) fn create(folder: &Path, megabytes: u64) -> anyhow::Result<Self> {
        fs::create_dir_all(folder)?;
        // The device keeps the file after its name is gone.
        let file = tempfile::NamedTempFile::new_in(folder)?;
        file.as_file().set_len(megabytes << 20)?;
        let mut attach = Command::new("losetup");
        attach.args(["--find", "--show", "--direct-io=on"]);
        let device = workspace::output(attach.arg(file.path()))?;
        let device = device.trim().to_owned();
        drop(file);
        let mut format = Command::new("mkfs.ext4");
        format.args(["-q", "-m0", "-E", "lazy_itable_init=0", &device]);
        let mounted = workspace::output(&mut format)
            .and_then(|_| workspace::output(Command::new("mount").arg(&device).arg(folder)));
        // The kernel removes the device when its mount ends.
        workspace::run(Command::new("losetup").args(["--detach", &device]))?;
        mounted?;
        let folder = folder.to_owned();
        let disk = Self { folder, device };
        // A run that was killed may have left a limit for this device.
        let _ = (disk.limit(0), disk.limit_iops(0));
        Ok(disk)
    }

    /// Like [`create`](Self::create), with a [`limit`](Self::limit).
    pub(crate) fn throttled(
        folder: &Path,
        megabytes: u64,
        bytes_per_second: u64,
    ) -> anyhow::Result<Self> {
        let disk = Self::create(folder, megabytes)?;
        disk.limit(bytes_per_second)?;
        Ok(disk)
    }

    /// Limits the bandwidth of writes. Zero removes the limit.
    pub(crate) fn limit(&self, bytes_per_second: u64) -> anyhow::Result<()> {
        self.set_limit("write_bps_device", bytes_per_second)
    }

    /// Limits the number of writes a second. Zero removes the limit.
    pub(crate) fn limit_iops(&self, writes_per_second: u64) -> anyhow::Result<()> {
        self.set_limit("write_iops_device", writes_per_second)
    }

    fn set_limit(&self, name: &str, value: u64) -> anyhow::Result<()> {
        let is_in_root = fs::read_to_string("/proc/self/cgroup")?.contains(":blkio:/\n");
        ensure!(is_in_root, "this is not the root cgroup of blkio (v1)");
        let number = fs::metadata(&self.device)?.rdev();
        let major = rustix::fs::major(number);
        let minor = rustix::fs::minor(number);
        let file = format!("{LIMITS}.{name}");
        fs::write(&file, format!("{major}:{minor} {value}")).context(file)
    }

    /// Takes all free space, until the result is dropped.
    pub(crate) fn fill(&self) -> anyhow::Result<fs::File> {
        let ballast = tempfile::tempfile_in(&self.folder)?;
        let space = rustix::fs::statvfs(&self.folder)?;
        let bytes = space.f_blocks * space.f_frsize;
        let taken = rustix::fs::fallocate(&ballast, FallocateFlags::empty(), 0, bytes);
        ensure!(
            taken == Err(Errno::NOSPC),
            "the disk is not full: {taken:?}"
        );
        Ok(ballast)
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        // Without cgroup v1 there is no limit to remove.
        let _ = (self.limit(0), self.limit_iops(0));
        if let Err(error) = workspace::run(Command::new("umount").arg(&self.folder)) {
            eprintln!("cannot remove the disk {}: {error:#}", self.device);
        }
    }
}
