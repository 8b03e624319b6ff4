//! Child processes: always stopped, watched for an early death, measured through `/proc`.

use std::{
    fs,
    process::{Child, Command, ExitStatus},
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, bail};
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid,
};

use crate::wait;

/// A child that is killed when this value is dropped, so that no failure leaves a broker behind.
#[derive(Debug)]
pub struct Running {
    name: String,
    child: Child,
}

/// Processor time of a process so far, in seconds.
#[derive(Debug, Clone, Copy, Default)]
pub struct Cpu {
    /// In user space.
    pub user: f64,
    /// In the kernel.
    pub system: f64,
}

impl Cpu {
    /// The sum of both times.
    pub fn total(self) -> f64 {
        self.user + self.system
    }
}

impl Running {
    /// Starts the command. Error messages call it `name`.
    pub fn start(name: &str, command: &mut Command) -> anyhow::Result<Self> {
        let child = command
            .spawn()
            .with_context(|| format!("start {name}: {command:?}"))?;
        Ok(Self {
            name: name.to_owned(),
            child,
        })
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// How the child has ended, or `None` while it runs.
    pub fn exit_status(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Fails when the child has ended although it should run.
    pub fn check_alive(&mut self) -> anyhow::Result<()> {
        match self.child.try_wait()? {
            Some(status) => bail!("{} ended early: {status}", self.name),
            None => Ok(()),
        }
    }

    /// Whether the child has ended. Fails if it has failed.
    pub fn has_succeeded(&mut self) -> anyhow::Result<bool> {
        match self.child.try_wait()? {
            Some(status) if !status.success() => bail!("{} failed: {status}", self.name),
            ended => Ok(ended.is_some()),
        }
    }

    /// Sends SIGKILL, and waits for the end.
    pub fn kill_now(&mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Sends a signal. After SIGSTOP it waits until all threads have stopped, because the kernel
    /// stops them later, and they can still answer requests until then.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal)?;
        if signal == Signal::STOP {
            // With NOWAIT, a child that is stopped already reports that again.
            let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
            wait::try_until("the process has stopped", wait::PATIENCE, || {
                Ok(waitid(WaitId::Pid(pid), options)?.is_some())
            })?;
        }
        Ok(())
    }

    /// SIGTERM, and waits for the end.
    pub fn terminate(mut self, limit: Duration) -> anyhow::Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        let what = format!("{} ends after SIGTERM", self.name);
        wait::try_until(&what, limit, || Ok(self.exit_status()?.is_some()))?;
        Ok(self.child.wait()?)
    }

    /// The processor time so far.
    pub fn cpu(&self) -> anyhow::Result<Cpu> {
        let text = fs::read_to_string(format!("/proc/{}/stat", self.pid()))?;
        let (_, fields) = text.rsplit_once(')').context("read /proc/PID/stat")?;
        let ticks: Vec<f64> = fields
            .split_whitespace()
            .skip(11)
            .take(2)
            .filter_map(|t| t.parse().ok())
            .collect();
        let [user, system] = ticks[..] else {
            bail!("read /proc/PID/stat")
        };
        let hertz = rustix::param::clock_ticks_per_second() as f64;
        Ok(Cpu {
            user: user / hertz,
            system: system / hertz,
        })
    }

    /// Waits up to a second until the threads of this name have no work.
    pub fn wait_until_asleep(&self, name: &str) {
        let busy = [format!("({name}) R"), format!("({name}) D")];
        let is_busy = || {
            let threads = fs::read_dir(format!("/proc/{}/task", self.pid()));
            let threads = threads.into_iter().flatten().flatten();
            let mut states =
                threads.filter_map(|it| fs::read_to_string(it.path().join("stat")).ok());
            states.any(|state| busy.iter().any(|it| state.contains(it)))
        };
        let began = Instant::now();
        while is_busy() && began.elapsed() < Duration::from_secs(1) {
            sleep(Duration::from_millis(1));
        }
    }

    /// The number of open file descriptors, including sockets.
    pub fn open_files(&self) -> anyhow::Result<usize> {
        Ok(fs::read_dir(format!("/proc/{}/fd", self.pid()))?.count())
    }

    /// A figure of `/proc/PID/status` in MB (10^6 bytes), such as `VmRSS`.
    pub fn memory_mb(&self, field: &str) -> anyhow::Result<f64> {
        let text = fs::read_to_string(format!("/proc/{}/status", self.pid()))?;
        let line = text
            .lines()
            .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        let kib = line.and_then(|rest| rest.split_whitespace().next()?.parse::<f64>().ok());
        Ok(kib.with_context(|| format!("find {field}"))? * 1024.0 / 1e6)
    }
}

/// Waits for a child that leads its process group, and then kills the rest of the group. Returns
/// `None` if the child did not end within `limit`.
pub fn wait_at_most(mut child: Child, limit: Duration) -> anyhow::Result<Option<ExitStatus>> {
    let group = Pid::from_child(&child);
    let deadline = Instant::now() + limit;
    let status = loop {
        match child.try_wait()? {
            Some(status) => break Some(status),
            None if deadline < Instant::now() => break None,
            None => sleep(Duration::from_millis(20)),
        }
    };
    // Usually the group is empty already, which is no error.
    let _ = kill_process_group(group, Signal::KILL);
    child.wait()?;
    Ok(status)
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs a command to its end and returns what it printed.
pub fn output(command: &mut Command) -> anyhow::Result<String> {
    let output = command
        .output()
        .with_context(|| format!("start {command:?}"))?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        bail!("{command:?} failed: {}\n{errors}", output.status);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Whether a program can be started at all.
pub fn is_installed(program: &str, version_flag: &str) -> bool {
    Command::new(program)
        .arg(version_flag)
        .output()
        .is_ok_and(|output| output.status.success())
}
