//! The folder in which `kafka-server-start` keeps the log and the process ids of its brokers.
//!
//! **Invariant:** a process id in a file is believed only while the kernel shows one of our
//! programs under it. The id may belong to another program by now.

use std::{env, fs, io, path::PathBuf};

use crate::broker_program;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct StartedBrokers {
    pub(crate) folder: PathBuf,
}

impl StartedBrokers {
    /// `LOG_DIR`, as for Kafka; or else `odradek` in the user's folder for state.
    pub(crate) fn of_environment() -> Self {
        let variable = |name| {
            let value = env::var_os(name).filter(|value| !value.is_empty());
            value.map(PathBuf::from)
        };
        let folder = variable("LOG_DIR")
            .or_else(|| Some(variable("XDG_STATE_HOME")?.join("odradek")))
            .or_else(|| Some(variable("HOME")?.join(".local/state/odradek")));
        Self {
            folder: folder.unwrap_or_else(|| "logs".into()),
        }
    }

    /// Notes a process that is a broker, or is about to become one.
    pub(crate) fn add(&self, pid: u32) -> io::Result<()> {
        fs::create_dir_all(&self.folder)?;
        self.forget_ended();
        fs::write(self.file(pid), format!("{pid}\n"))
    }

    /// The process ids of the brokers that run.
    pub(crate) fn running(&self) -> Vec<u32> {
        self.noted().filter(|pid| is_broker(*pid)).collect()
    }

    /// Removes the files of processes that have ended.
    pub(crate) fn forget_ended(&self) {
        // A start in the foreground notes its process before it becomes the broker.
        let is_ours =
            |name: String| name.starts_with("odradek") || name.starts_with("kafka-server");
        for pid in self.noted() {
            if !living_program(pid).is_some_and(is_ours) {
                // A file that stays does no harm.
                let _ = fs::remove_file(self.file(pid));
            }
        }
    }

    fn noted(&self) -> impl Iterator<Item = u32> {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        entries.filter_map(|entry| {
            let name = entry.file_name();
            let pid = name.to_str()?.strip_prefix("broker-")?;
            pid.strip_suffix(".pid")?.parse().ok()
        })
    }

    fn file(&self, pid: u32) -> PathBuf {
        self.folder.join(format!("broker-{pid}.pid"))
    }
}

/// Whether the process is a broker that has not ended.
pub(crate) fn is_broker(pid: u32) -> bool {
    living_program(pid).is_some_and(|name| name == broker_program::NAME)
}

/// The name of the program of a process. A zombie has none.
fn living_program(pid: u32) -> Option<String> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (name, state) = stat.split_once('(')?.1.rsplit_once(") ")?;
    (!state.starts_with('Z')).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_process_id_that_belongs_to_no_broker_is_not_running() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().join("logs");
        let started = StartedBrokers { folder };
        let this_test = std::process::id();
        let nobody = u32::MAX;
        assert!(living_program(this_test).is_some());
        started.add(this_test).unwrap();
        started.add(nobody).unwrap();
        assert!(started.running().is_empty());
        assert!(started.file(nobody).exists());
        started.forget_ended();
        assert!(!started.file(nobody).exists());
    }
}
