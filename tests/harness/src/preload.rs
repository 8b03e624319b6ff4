//! Slow and failing calls for unchanged brokers, which preload `slow_calls.c`.
//!
//! The library sees only calls through the C library, such as those of Rust's standard library.

use std::{
    fs,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};

use crate::workspace;

const LIBRARY: &str = "slow_calls.so";

/// The faults that can change while a broker runs. Each is a byte of a file, in this order.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Switch {
    /// A lookup takes 1.2 s.
    SlowDns,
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

pub(crate) struct SlowCalls {
    library: PathBuf,
    switches: fs::File,
}

impl SlowCalls {
    pub(crate) fn build(folder: &Path, fsync_ms: u16) -> anyhow::Result<Self> {
        fs::create_dir_all(folder)?;
        let path = folder.join("switches");
        fs::write(&path, [0; 8])?;
        let built = Self {
            library: folder.join(LIBRARY),
            switches: fs::File::options().write(true).open(&path)?,
        };
        let mut command = Command::new("cc");
        command.arg(workspace::root().join("xtask/src/slow_calls.c"));
        command.args(["-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-ldl"]);
        command.arg(format!("-DSYNC_MS={fsync_ms}"));
        command.arg(format!("-DSWITCHES=\"{}\"", path.display()));
        command.arg("-o").arg(&built.library);
        workspace::output(&mut command).context("build the library that slows calls")?;
        Ok(built)
    }

    /// The words before a command that make it load the library, and then the `next` one.
    pub(crate) fn wrapper(&self, next: Option<&Path>) -> Vec<String> {
        let next = next.map(|it| format!(":{}", it.display()));
        let libraries = format!("{}{}", self.library.display(), next.unwrap_or_default());
        vec!["env".to_owned(), format!("LD_PRELOAD={libraries}")]
    }

    /// Applies to the next call of each process that has loaded this library.
    pub(crate) fn set(&self, switch: Switch, is_on: bool) -> anyhow::Result<()> {
        Ok(self.switches.write_all_at(&[is_on.into()], switch as u64)?)
    }
}

/// A broker without the library would pass without having had the faults.
pub(crate) fn check_loaded(pid: u32) -> anyhow::Result<()> {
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
        let calls = SlowCalls::build(folder.path(), 200)?;
        let duration_ms = |words: &[&str]| {
            let begin = Instant::now();
            let mut command = Command::new("env");
            command.current_dir(&folder).args(calls.wrapper(None));
            workspace::output(command.args(words)).map(|_| begin.elapsed().as_millis())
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
