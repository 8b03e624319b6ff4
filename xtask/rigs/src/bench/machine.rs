//! The CPU time and the memory of the whole machine.

use std::{fs, path::Path};

use anyhow::Context;

/// Busy seconds of the whole machine so far, over all cores.
pub(super) fn machine_busy_seconds() -> anyhow::Result<f64> {
    let text = fs::read_to_string("/proc/stat")?;
    let line = text.lines().next().context("read /proc/stat")?;
    let ticks = line
        .split_whitespace()
        .skip(1)
        .take(8)
        .map(|t| t.parse().unwrap_or(0.0));
    // Fields 3 and 4 are idle and waiting for the disk.
    let busy: f64 = ticks
        .enumerate()
        .filter(|(i, _)| !matches!(i, 3 | 4))
        .map(|(_, t)| t)
        .sum();
    Ok(busy / rustix::param::clock_ticks_per_second() as f64)
}

/// Takes memory from the host and gives it back to the kernel.
///
/// A virtual machine's host may have taken freed pages back, and the next program to use them pays
/// for their return with system time. Doing this before every run makes runs comparable.
pub(super) fn warm_memory(bytes: u64) -> anyhow::Result<()> {
    const CHUNK: usize = 1 << 20;
    let path = Path::new("/dev/shm").join(format!("odradek-warm-{}", std::process::id()));
    let result = (|| {
        use std::io::Write;
        let mut file = fs::File::create(&path)?;
        let chunk = vec![0; CHUNK];
        (0..bytes / CHUNK as u64).try_for_each(|_| file.write_all(&chunk))
    })();
    fs::remove_file(&path)?;
    result.context("fill memory through /dev/shm")
}

/// Memory that could be used without swapping, in bytes.
pub(super) fn memory_available() -> anyhow::Result<u64> {
    let text = fs::read_to_string("/proc/meminfo")?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemAvailable:"));
    let kib = line.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
    Ok(kib.context("find MemAvailable")? * 1024)
}
