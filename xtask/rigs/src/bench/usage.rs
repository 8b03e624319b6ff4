//! Counts the processor time, the context switches and the system calls of brokers.
//!
//! The time of a process comes in ticks of 10 ms, which is too coarse for an idle broker. So the
//! counters are read for each thread, where the time is in nanoseconds. A thread that ends takes
//! its counters with it: the ticks then correct the time, but its switches are missing.

use std::{collections::BTreeMap, fs, path::Path, process::Command, time::Instant};

use anyhow::Context;
use odradek_harness::{cluster::Cluster, process::Running};

use crate::{bench::machine::machine_busy_seconds, workspace};

/// The greatest rounding error of the user and system ticks of three processes.
const TICK_ERROR_SECONDS: f64 = 0.06;

/// The counters of one thread, or a sum of them.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Usage {
    /// Without the time of Java's compiler, which a broker stops paying when it has run for long.
    pub(super) cpu_seconds: f64,
    pub(super) compiler_seconds: f64,
    /// Voluntary context switches: a thread sleeps once for each wake-up.
    pub(super) wake_ups: f64,
    /// Voluntary and forced context switches.
    pub(super) switches: f64,
}

/// The counters of a cluster at the beginning of a measurement.
pub(super) struct Meter {
    threads: BTreeMap<String, Usage>,
    tick_seconds: f64,
    machine_seconds: f64,
    time: Instant,
}

/// The result of a measurement.
pub(super) struct Reading {
    pub(super) brokers: Usage,
    /// The processor time of all other processes, which includes the client.
    pub(super) rest_seconds: f64,
    pub(super) seconds: f64,
}

impl Reading {
    /// How busy all cores of the machine were, with any process.
    pub(super) fn busy_percent(&self) -> f64 {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let busy = self.rest_seconds + self.brokers.cpu_seconds + self.brokers.compiler_seconds;
        100.0 * busy / self.seconds / cores as f64
    }
}

impl Meter {
    pub(super) fn begin(cluster: &Cluster) -> anyhow::Result<Self> {
        Self::begin_with(cluster, None)
    }

    /// Counts one more process as if it were a broker.
    pub(super) fn begin_with(cluster: &Cluster, other: Option<&Running>) -> anyhow::Result<Self> {
        let other_cpu = other.map(Running::cpu).transpose()?.unwrap_or_default();
        let mut threads = BTreeMap::new();
        for pid in cluster.pids().chain(other.map(Running::pid)) {
            for entry in fs::read_dir(format!("/proc/{pid}/task"))? {
                let path = entry?.path();
                // The thread may have ended since the listing.
                if let Some(usage) = Usage::of_thread(&path) {
                    threads.insert(path.display().to_string(), usage);
                }
            }
        }
        anyhow::ensure!(!threads.is_empty(), "/proc has no schedstat of the brokers");
        Ok(Self {
            threads,
            tick_seconds: cluster.cpu()?.total() + other_cpu.total(),
            machine_seconds: machine_busy_seconds()?,
            time: Instant::now(),
        })
    }

    pub(super) fn end(&self, cluster: &Cluster) -> anyhow::Result<Reading> {
        Ok(Self::begin(cluster)?.since(self))
    }

    pub(super) fn since(&self, earlier: &Self) -> Reading {
        let mut sum = Usage::default();
        for (thread, now) in &self.threads {
            let before = earlier.threads.get(thread).copied().unwrap_or_default();
            sum.cpu_seconds += now.cpu_seconds - before.cpu_seconds;
            sum.compiler_seconds += now.compiler_seconds - before.compiler_seconds;
            sum.wake_ups += now.wake_ups - before.wake_ups;
            sum.switches += now.switches - before.switches;
        }
        let by_ticks = self.tick_seconds - earlier.tick_seconds - sum.compiler_seconds;
        if sum.cpu_seconds + TICK_ERROR_SECONDS < by_ticks {
            sum.cpu_seconds = by_ticks;
        }
        let machine_seconds = self.machine_seconds - earlier.machine_seconds;
        Reading {
            brokers: sum,
            rest_seconds: machine_seconds - sum.cpu_seconds - sum.compiler_seconds,
            seconds: self.time.duration_since(earlier.time).as_secs_f64(),
        }
    }
}

impl Usage {
    /// Reads the folder of a thread in `/proc`.
    pub(super) fn of_thread(folder: &Path) -> Option<Self> {
        let read = |name| fs::read_to_string(folder.join(name)).ok();
        Self::parse(&read("schedstat")?, &read("status")?)
    }

    fn parse(schedstat: &str, status: &str) -> Option<Self> {
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
        let count = |name| field(name)?.trim().parse::<f64>().ok();
        let seconds = schedstat.split(' ').next()?.parse::<f64>().ok()? / 1e9;
        // The kernel cuts the names of Java's threads to 15 bytes.
        let is_compiler = field("Name:")?.ends_with(" CompilerThre");
        let wake_ups = count("voluntary_ctxt_switches:")?;
        Some(Self {
            cpu_seconds: if is_compiler { 0.0 } else { seconds },
            compiler_seconds: if is_compiler { seconds } else { 0.0 },
            wake_ups,
            switches: wake_ups + count("nonvoluntary_ctxt_switches:")?,
        })
    }
}

/// Counts the system calls of all brokers for two seconds. It needs `perf`, and usually root.
pub(super) fn system_calls_per_second(cluster: &Cluster) -> anyhow::Result<f64> {
    let pids: Vec<_> = cluster.pids().map(|pid| pid.to_string()).collect();
    let mut perf = Command::new("perf");
    perf.args([
        "stat",
        "-x,",
        "--log-fd=1",
        "--event=raw_syscalls:sys_enter",
    ]);
    let text = workspace::output(perf.args(["--pid", &pids.join(","), "--", "sleep", "2"]))?;
    let count = |line: &str| line.split(',').next()?.parse::<f64>().ok();
    let calls = text.lines().find_map(count);
    Ok(calls.with_context(|| format!("find the count in {text:?}"))? / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each thread has a name and its whole seconds. It sleeps once for each second.
    fn meter(threads: &[(&str, u32)], tick_seconds: f64) -> Meter {
        let threads = threads.iter().filter_map(|&(name, seconds)| {
            let status = format!(
                "Name:\t{name}\nvoluntary_ctxt_switches:\t{seconds}\n\
                 nonvoluntary_ctxt_switches:\t1\n"
            );
            let usage = Usage::parse(&format!("{seconds}000000000 7 7\n"), &status)?;
            Some((name.to_owned(), usage))
        });
        Meter {
            threads: threads.collect(),
            tick_seconds,
            machine_seconds: 0.0,
            time: Instant::now(),
        }
    }

    #[test]
    fn new_threads_count_and_the_compiler_has_its_own_time() {
        let before = meter(&[("disk", 1), ("C2 CompilerThre", 1)], 2.0);
        let after = meter(&[("disk", 3), ("C2 CompilerThre", 5), ("new", 1)], 9.02);
        let expected = Usage {
            cpu_seconds: 3.0,
            compiler_seconds: 4.0,
            wake_ups: 7.0,
            switches: 8.0,
        };
        assert_eq!(after.since(&before).brokers, expected);
    }

    #[test]
    fn the_time_of_an_ended_thread_still_counts() {
        let before = meter(&[("disk", 1), ("ended", 5)], 6.0);
        let reading = meter(&[("disk", 2)], 9.0).since(&before);
        assert!((reading.brokers.cpu_seconds - 3.0).abs() < 1e-9);
    }
}
