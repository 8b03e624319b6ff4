//! Slow fsyncs and bad DNS for unchanged brokers, which preload `slow_calls.c`.
//!
//! The library sees only calls through the C library, such as those of Rust's standard library.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};

use crate::workspace;

const LIBRARY: &str = "slow_calls.so";

#[derive(Debug, Clone, Copy)]
pub(crate) enum Dns {
    Healthy,
    Slow,
    Failing,
}

pub(crate) struct SlowCalls {
    library: PathBuf,
    dns_file: PathBuf,
}

impl SlowCalls {
    pub(crate) fn build(folder: &Path, fsync_ms: u16) -> anyhow::Result<Self> {
        let built = Self {
            library: folder.join(LIBRARY),
            dns_file: folder.join("dns"),
        };
        let mut command = Command::new("cc");
        command.arg(workspace::root().join("xtask/src/slow_calls.c"));
        command.args([
            "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-ldl", "-o",
        ]);
        command
            .arg(&built.library)
            .arg(format!("-DSYNC_MS={fsync_ms}"));
        workspace::output(&mut command).context("build the library that slows fsyncs")?;
        built.set_dns(Dns::Healthy)?;
        Ok(built)
    }

    /// The words before a command that make it load the library.
    pub(crate) fn wrapper(&self) -> Vec<String> {
        vec![
            "env".to_owned(),
            format!("LD_PRELOAD={}", self.library.display()),
            format!("STRESS_DNS_FILE={}", self.dns_file.display()),
        ]
    }

    /// Applies to the next lookup of every broker.
    pub(crate) fn set_dns(&self, dns: Dns) -> anyhow::Result<()> {
        let state = match dns {
            Dns::Healthy => "healthy",
            Dns::Slow => "slow",
            Dns::Failing => "failing",
        };
        Ok(fs::write(&self.dns_file, state)?)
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
    fn a_wrapped_program_has_slow_fsyncs_and_bad_dns() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let calls = SlowCalls::build(folder.path(), 200)?;
        let duration_ms = |words: &[&str]| {
            let begin = Instant::now();
            let mut command = Command::new("env");
            command.current_dir(&folder).args(calls.wrapper());
            workspace::output(command.args(words)).map(|_| begin.elapsed().as_millis())
        };
        assert!(200 <= duration_ms(&["sync", "dns"])?);
        let lookup = ["getent", "ahosts", "127.0.0.1"];
        calls.set_dns(Dns::Failing)?;
        assert!(duration_ms(&lookup).is_err());
        calls.set_dns(Dns::Slow)?;
        assert!(1200 <= duration_ms(&lookup)?);
        Ok(())
    }
}
