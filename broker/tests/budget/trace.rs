//! Runs the broker's program under strace, and counts its system calls by kind.
//!
//! strace writes each call to its file before the call runs. So when the client has a response, the
//! file has all calls that led to this response.

use std::{
    fs::{self, File},
    io::Read,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use crate::{client::PATIENCE, verdict::Counts};

pub(crate) const SOCKET_READS: &str = "socket-reads";
pub(crate) const SOCKET_WRITES: &str = "socket-writes";
const OTHER: &str = "other-calls";
const SCHEDULING: &str = "scheduling-calls";

/// A broker in a process of its own. It is killed when dropped, and strace ends with it.
pub(crate) struct TracedBroker {
    broker: Child,
    log: PathBuf,
    trace: File,
}

impl TracedBroker {
    /// Returns `None` and prints the reason if this machine cannot trace.
    pub(crate) fn start(directory: &Path, settings: &[String]) -> Option<Self> {
        let trace = directory.join("trace");
        let log = directory.join("log");
        let probe = Command::new("strace").arg("true").output();
        if !probe.as_ref().is_ok_and(|probe| probe.status.success()) {
            crate::skip::skip(&format!(
                "strace is not installed, or may not trace: {probe:?}"
            ));
            return None;
        }
        File::create(&trace).unwrap();
        // With -D the child is the broker itself. -y shows what each file descriptor is.
        let broker = Command::new("strace")
            .args(["-D", "-f", "-y", "-s0", "-o"])
            .arg(&trace)
            .arg(env!("CARGO_BIN_EXE_odradek-broker"))
            .args(settings.iter().flat_map(|setting| ["--override", setting]))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let trace = File::open(trace).unwrap();
        Some(Self { broker, log, trace })
    }

    /// Waits until the broker is ready, and returns the address that its log names.
    pub(crate) fn address(&mut self) -> SocketAddr {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let log = fs::read_to_string(&self.log).unwrap();
            if let Some(port) = port_in(&log) {
                return (Ipv4Addr::LOCALHOST, port).into();
            }
            let is_starting = self.broker.try_wait().unwrap().is_none();
            assert!(is_starting && Instant::now() < deadline, "not ready: {log}");
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// Counts the calls that all threads of the broker begin while `work` runs.
    pub(crate) fn calls_during(&mut self, work: &mut dyn FnMut()) -> Counts {
        self.new_lines();
        work();
        let mut counts = Counts::of(&[SOCKET_READS, SOCKET_WRITES, OTHER, SCHEDULING]);
        for (name, descriptor) in self.new_lines().lines().filter_map(call_in) {
            if let Some(kind) = kind_of(name, descriptor) {
                counts.add(kind, name, 1);
            }
        }
        counts
    }

    fn new_lines(&mut self) -> String {
        let mut lines = String::new();
        self.trace.read_to_string(&mut lines).unwrap();
        lines
    }
}

impl Drop for TracedBroker {
    fn drop(&mut self) {
        let _ = self.broker.kill();
        let _ = self.broker.wait();
    }
}

fn port_in(log: &str) -> Option<u16> {
    let (_, ready) = log.split_once("ready after ")?;
    let (_, address) = ready.split_once(" on 127.0.0.1:")?;
    address.split_once([',', ' '])?.0.parse().ok()
}

/// The name and the first argument of the call that begins in a line such as
/// `4711 recvfrom(9<socket:[815]>, ...`. `None` for signals, and for the end of an earlier call.
fn call_in(line: &str) -> Option<(&str, &str)> {
    let (thread, call) = line.split_once(' ')?;
    let (name, arguments) = call.trim_start().split_once('(')?;
    let is_name = name.chars().all(|it| it.is_alphanumeric() || it == '_');
    let first = arguments.split(',').next()?;
    (thread.parse::<u32>().is_ok() && is_name).then_some((name, first))
}

/// `None` for calls that say more about the machine than about the broker: most machines read the
/// clock without a call, and threads yield while strace holds the owner of a lock.
fn kind_of(name: &str, descriptor: &str) -> Option<&'static str> {
    let is_socket = descriptor.contains("<socket:");
    let is_wait = name == "futex" || name.starts_with("epoll_") && name.contains("wait");
    match name {
        "clock_gettime" | "gettimeofday" | "sched_yield" => None,
        _ if is_wait || descriptor.contains("eventfd") => Some(SCHEDULING),
        "read" | "readv" | "recvfrom" | "recvmsg" if is_socket => Some(SOCKET_READS),
        "write" | "writev" | "sendto" | "sendmsg" | "sendfile" if is_socket => Some(SOCKET_WRITES),
        _ => Some(OTHER),
    }
}
