//! Process metrics from the operating system, under Prometheus' usual `process_` names.
//!
//! Each scrape reads them from `/proc`. If a file cannot be read, its metrics are left out.

use std::{fmt, fs};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::counter::ConstCounter,
    registry::Unit,
};

use super::metrics::encode_gauge;

/// The collector. It holds nothing.
#[derive(Debug)]
pub(crate) struct Process;

/// Fields of `/proc/self/stat`, in the units of that file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stat {
    user_ticks: u64,
    system_ticks: u64,
    threads: u64,
    resident_pages: u64,
}

impl Stat {
    /// The command name in parentheses may contain any character, so fields are counted after it.
    fn parse(text: &str) -> Option<Self> {
        let (_, rest) = text.rsplit_once(')')?;
        let fields: Vec<_> = rest.split_ascii_whitespace().collect();
        let field = |number: usize| fields.get(number - 3)?.parse().ok();
        Some(Self {
            user_ticks: field(14)?,
            system_ticks: field(15)?,
            threads: field(20)?,
            resident_pages: field(24)?,
        })
    }
}

impl Collector for Process {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let dropped = ConstCounter::new(odradek_log_queue::dropped());
        let help = "Log lines that were dropped, because the reader of standard error was too slow";
        let family = encoder.encode_descriptor(
            "odradek_log_lines_dropped",
            help,
            None,
            dropped.metric_type(),
        )?;
        dropped.encode(family)?;
        if let Some(stat) = fs::read_to_string("/proc/self/stat")
            .ok()
            .and_then(|t| Stat::parse(&t))
        {
            encode_stat(&mut encoder, stat)?;
        }
        if let Ok(entries) = fs::read_dir("/proc/self/fd") {
            let help = "Open file descriptors";
            // Listing the directory uses one descriptor itself.
            let open = entries.count().saturating_sub(1) as u64;
            encode_gauge(&mut encoder, "process_open_fds", help, open)?;
        }
        let limits = rustix::process::getrlimit(rustix::process::Resource::Nofile);
        let help = "Maximum number of file descriptors that this process may open";
        encode_gauge(
            &mut encoder,
            "process_max_fds",
            help,
            limits.current.unwrap_or(u64::MAX),
        )
    }
}

fn encode_stat(encoder: &mut DescriptorEncoder<'_>, stat: Stat) -> fmt::Result {
    let ticks_per_second = rustix::param::clock_ticks_per_second() as f64;
    let seconds = (stat.user_ticks + stat.system_ticks) as f64 / ticks_per_second;
    let cpu = ConstCounter::new(seconds);
    let help = "Processor time, user and system";
    let unit = Some(&Unit::Seconds);
    let metric = encoder.encode_descriptor("process_cpu", help, unit, cpu.metric_type())?;
    cpu.encode(metric)?;

    let resident = stat.resident_pages * rustix::param::page_size() as u64;
    encode_gauge(
        encoder,
        "process_resident_memory_bytes",
        "Memory in use",
        resident,
    )?;
    encode_gauge(encoder, "process_threads", "Threads", stat.threads)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use prometheus_client::{encoding::text::encode, registry::Registry};

    use super::*;

    #[test]
    fn a_command_name_with_spaces_and_parentheses_does_not_shift_the_fields() {
        let text = "7 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 111 222 13 14 15 16 17 18 19 20 333 22";
        let stat = Stat::parse(text).unwrap();
        assert_eq!((stat.user_ticks, stat.system_ticks), (111, 222));
        assert_eq!((stat.threads, stat.resident_pages), (17, 333));
        assert_eq!(Stat::parse("7 (a) S 1"), None);
    }

    #[test]
    fn this_process_has_memory_threads_and_descriptors() {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(Process));
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        for name in [
            "process_cpu_seconds_total ",
            "process_resident_memory_bytes ",
            "process_threads ",
            "process_open_fds ",
            "process_max_fds ",
        ] {
            let line = text.lines().find(|line| line.starts_with(name));
            assert!(
                line.is_some_and(|line| !line.ends_with(" 0") || name.contains("cpu")),
                "{text}"
            );
        }
    }
}
