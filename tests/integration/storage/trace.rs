//! Traces the system calls of a broker with strace.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::{Child, Command, Stdio},
};

use odradek_harness::{broker::Broker, wait};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// strace attached to all threads of a broker. It prints the path of each file descriptor.
pub(crate) struct Trace {
    strace: Child,
    directory: TempDir,
}

impl Trace {
    /// Traces these system calls. Returns `None` and prints the reason if tracing is not permitted.
    pub(crate) fn begin(broker: &Broker, calls: &str) -> Option<Self> {
        Self::attach(broker, &format!("trace={calls}"), None)
    }

    /// Makes these system calls fail with EIO from now on. Returns `None` like
    /// [`begin`](Self::begin).
    pub(crate) fn fail(broker: &Broker, calls: &str) -> Option<Self> {
        Self::attach(broker, &format!("inject={calls}:error=EIO"), None)
    }

    /// Makes the syncs of one file fail with EIO. Returns `None` like [`begin`](Self::begin).
    pub(crate) fn fail_syncs_of(broker: &Broker, file: &Path) -> Option<Self> {
        Self::attach(broker, "inject=fdatasync:error=EIO", Some(file))
    }

    /// Makes each sync take two seconds longer. Returns `None` like [`begin`](Self::begin).
    pub(crate) fn delay_syncs(broker: &Broker) -> Option<Self> {
        Self::attach(broker, "inject=fdatasync,fsync:delay_enter=2000000", None)
    }

    fn attach(broker: &Broker, expression: &str, file: Option<&Path>) -> Option<Self> {
        let directory = TempDir::new().unwrap();
        let spawned = Command::new("strace")
            .args(["-f", "-y", "-e", expression])
            .args(["-p", &broker.pid().to_string()])
            .args(file.into_iter().flat_map(|file| [Path::new("-P"), file]))
            .arg("-o")
            .arg(directory.path().join("trace"))
            .stdin(Stdio::null())
            .stderr(fs::File::create(directory.path().join("errors")).unwrap())
            .spawn();
        let Ok(mut strace) = spawned else {
            odradek_harness::skip("strace is not installed");
            return None;
        };
        let tasks = format!("/proc/{}/task", broker.pid());
        let all_traced = || {
            fs::read_dir(&tasks).unwrap().all(|task| {
                let status = task
                    .ok()
                    .map(|task| fs::read_to_string(task.path().join("status")));
                status.is_none_or(|status| {
                    // A thread that has ended meanwhile need not be traced.
                    status.map_or(true, |status| !status.contains("TracerPid:\t0\n"))
                })
            })
        };
        let attached = wait::until("strace is attached", || {
            if strace.try_wait().unwrap().is_some() {
                return Some(false);
            }
            all_traced().then_some(true)
        });
        if !attached {
            let errors = fs::read_to_string(directory.path().join("errors")).unwrap();
            odradek_harness::skip(&format!("strace may not attach: {errors}"));
            return None;
        }
        Some(Self { strace, directory })
    }

    /// Stops strace and returns the lines of the trace.
    pub(crate) fn end(mut self) -> Vec<String> {
        kill_process(Pid::from_child(&self.strace), Signal::INT).unwrap();
        self.strace.wait().unwrap();
        let lines = fs::read_to_string(self.directory.path().join("trace")).unwrap();
        // A call that another thread interrupts has two lines, which begin with its thread.
        let mut whole = Vec::<String>::new();
        let mut begun = BTreeMap::new();
        for line in lines.lines() {
            let thread = line.split(' ').next().unwrap_or_default();
            if let Some((_, end)) = line.split_once(" resumed>")
                && let Some(at) = begun.remove(thread)
            {
                let call: &mut String = &mut whole[at];
                call.push_str(end);
            } else if let Some(start) = line.strip_suffix(" <unfinished ...>") {
                begun.insert(thread, whole.len());
                whole.push(start.to_owned());
            } else {
                whole.push(line.to_owned());
            }
        }
        whole
    }
}

impl Drop for Trace {
    fn drop(&mut self) {
        // strace has ended already, unless the test failed.
        let _ = self.strace.kill();
        let _ = self.strace.wait();
    }
}
