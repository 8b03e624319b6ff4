//! Ports on loopback, for servers that may restart on the same port.
//!
//! The ports are below the ephemeral range. A client that polls a closed port in that range can get
//! the same port as its source port, and so connect to itself.
//!
//! All processes of a user take ports in turn, from one counter in a locked file. So the port of a
//! killed server is not given out again before 8 000 others, which is more than all tests need. A
//! lock for each port would need more open files than one test program may have.

use std::{
    env,
    fs::File,
    net::{Ipv4Addr, TcpListener},
    ops::Range,
    os::unix::fs::FileExt,
    path::Path,
    process,
};

use anyhow::Context;

/// The fixed ports of xtask, of CI and of the browser tests are above these, and Kafka's usual
/// ports and the kubelet's are below.
const SHARED: Range<u16> = 11_000..19_000;
const EPHEMERAL_MIN: u16 = 32_768;

/// A port on which nothing listens now. Each call of each process gets a different one.
///
/// # Panics
/// When the temporary directory is not writable, or all ports are taken.
pub fn unused() -> u16 {
    let name = format!("odradek-next-port-{}", rustix::process::getuid().as_raw());
    take(&env::temp_dir().join(name)).expect("a port is free")
}

/// The first of `count` consecutive free ports, for a command that has its own range at `from`.
pub fn first_free(from: u16, count: u16) -> anyhow::Result<u16> {
    let mut firsts = (from..EPHEMERAL_MIN - count).step_by(usize::from(count));
    firsts
        .find(|&first| (first..first + count).all(is_free))
        .with_context(|| format!("find {count} free ports below {EPHEMERAL_MIN}"))
}

fn take(counter: &Path) -> anyhow::Result<u16> {
    let mut options = File::options();
    let file = options
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(counter)?;
    file.lock()?;
    // Users and temporary directories have their own counters, which start far from each other.
    let spread = process::id().wrapping_mul(613) % SHARED.len() as u32;
    let mut next = (SHARED.start + spread as u16).to_be_bytes();
    file.read_at(&mut next, 0)?;
    let next = u16::from_be_bytes(next).clamp(SHARED.start, SHARED.end);
    let mut ports = (next..SHARED.end).chain(SHARED.start..next);
    let port = ports
        .find(|&port| is_free(port))
        .context("all ports are taken")?;
    file.write_all_at(&(port + 1).to_be_bytes(), 0)?;
    // A child that another thread has just forked would keep the lock until its exec.
    file.unlock()?;
    Ok(port)
}

fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, thread};

    use super::*;

    /// Each call opens the file, so threads exclude each other as processes do.
    #[test]
    fn callers_that_run_side_by_side_get_different_ports() {
        let callers = [(); 8].map(|()| thread::spawn(|| [(); 8].map(|()| unused())));
        let ports = callers.into_iter().flat_map(|it| it.join().unwrap());
        assert_eq!(ports.collect::<BTreeSet<_>>().len(), 64);
    }
}
