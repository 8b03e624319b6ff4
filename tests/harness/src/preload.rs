//! Slow and failing calls and a wrong clock for unchanged brokers, which preload `preload.c`.
//!
//! The library sees only calls through the C library, such as those of Rust's standard library.

use std::{
    fs,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};

use crate::process;

const LIBRARY: &str = "preload.so";

/// The faults that can change while a broker runs. Each is a byte of a file, in this order.
#[derive(Debug, Clone, Copy)]
pub enum Switch {
    /// A lookup takes 1.2 s.
    SlowDns,
    /// A lookup fails.
    FailingDns,
    /// One file call in eight is late by up to 8 ms, a few by up to 120 ms, and a few reads by
    /// up to a second.
    Jitter,
    /// The syncs of all files outside of the metadata log fail with EIO.
    FailingSyncs,
    /// A write to the log or to standard output waits, as for a full pipe.
    StuckLog,
    /// All syncs wait.
    HungDisk,
    /// Each sync takes 2 s.
    SickDisk,
}

/// One copy of the library, with its own switches.
#[derive(Debug)]
pub struct Preload {
    library: PathBuf,
    switches: fs::File,
}

impl Preload {
    /// Compiles the library in `folder`. Each sync takes at least `fsync_ms`, and appends the
    /// inode, the size and the path of its file to `notes`.
    pub fn build(folder: &Path, fsync_ms: u16, notes: Option<&Path>) -> anyhow::Result<Self> {
        fs::create_dir_all(folder)?;
        let [switches, source] = ["switches", "preload.c"].map(|it| folder.join(it));
        fs::write(&switches, [0; 16])?;
        fs::write(&source, include_str!("preload.c"))?;
        let built = Self {
            library: folder.join(LIBRARY),
            switches: fs::File::options().write(true).open(&switches)?,
        };
        let notes = notes.unwrap_or_else(|| Path::new(""));
        let mut command = Command::new("cc");
        command.arg(source);
        command.args(["-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-ldl"]);
        command.arg(format!("-DSYNC_MS={fsync_ms}"));
        command.arg(format!("-DSWITCHES=\"{}\"", switches.display()));
        command.arg(format!("-DNOTES=\"{}\"", notes.display()));
        command.arg("-o").arg(&built.library);
        process::output(&mut command).context("build the preloaded library")?;
        Ok(built)
    }

    /// The file for `LD_PRELOAD`.
    pub fn library(&self) -> &Path {
        &self.library
    }

    /// The words before a command that make it load the library.
    pub fn wrapper(&self) -> Vec<String> {
        let variable = format!("LD_PRELOAD={}", self.library.display());
        vec!["env".to_owned(), variable]
    }

    /// Puts the time of day ahead by this many seconds.
    pub fn set_clock_error(&self, seconds: i64) -> anyhow::Result<()> {
        Ok(self.switches.write_all_at(&seconds.to_ne_bytes(), 8)?)
    }

    /// Applies to the next call of each process that has loaded this library.
    pub fn set(&self, switch: Switch, is_on: bool) -> anyhow::Result<()> {
        Ok(self.switches.write_all_at(&[is_on.into()], switch as u64)?)
    }
}

/// A broker without the library would pass without having had the faults.
pub fn check_loaded(pid: u32) -> anyhow::Result<()> {
    ensure!(
        fs::read_to_string(format!("/proc/{pid}/maps"))?.contains(LIBRARY),
        "the broker has not loaded {LIBRARY}: LD_PRELOAD needs a dynamically linked program, \
         and a path without spaces"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_wrapped_program_has_bad_fsyncs_and_bad_dns() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let calls = Preload::build(folder.path(), 200, None)?;
        let duration_ms = |words: &[&str]| {
            let begin = Instant::now();
            let mut command = Command::new("env");
            command.current_dir(&folder).args(calls.wrapper());
            process::output(command.args(words)).map(|_| begin.elapsed().as_millis())
        };
        assert!(200 <= duration_ms(&["sync", "switches"])?);
        calls.set(Switch::FailingSyncs, true)?;
        assert!(duration_ms(&["sync", "switches"]).is_err());
        let lookup = ["getent", "ahosts", "127.0.0.1"];
        calls.set(Switch::FailingDns, true)?;
        assert!(duration_ms(&lookup).is_err());
        calls.set(Switch::FailingDns, false)?;
        calls.set(Switch::SlowDns, true)?;
        assert!(1200 <= duration_ms(&lookup)?);
        Ok(())
    }
}
