//! The machine's limit: the processor time that a minimal program needs for three replicas.
//!
//! Three brokers each append the bytes from a socket to a file, and the leader sends the file to
//! two followers. This module does only these system calls, so a debug build is as good as any.

use std::{
    fs::File,
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    path::Path,
    process::Command,
    thread,
};

use anyhow::{Context, anyhow, ensure};

use super::usage::Usage;
use crate::workspace;

pub(super) const LIMIT: &str = "the machine's limit";
pub(super) const TLS_LIMIT: &str = "the machine's limit with TLS";

/// The size of a large batch.
const CHUNK_BYTES: usize = 1_000_000;

/// Moves so many megabytes through a file in `folder`. Returns processor seconds per GB.
pub(super) fn measure(folder: &Path, megabytes: u64) -> anyhow::Result<f64> {
    let bytes = megabytes * CHUNK_BYTES as u64;
    let file = tempfile::tempfile_in(folder)?;
    let chunk = vec![1; CHUNK_BYTES];
    let append = cpu_seconds(
        |socket| receive(socket, &file),
        |mut socket| (0..megabytes).try_for_each(|_| socket.write_all(&chunk)),
    )?;
    ensure!(file.metadata()?.len() == bytes, "bytes were lost");
    let send = cpu_seconds(
        |socket| send(&file, &socket),
        |socket| receive(socket, io::sink()),
    )?;
    ensure!(0.0 < append, "the time is too short to be measured");
    Ok((3.0 * append + 2.0 * send) * 1e9 / bytes as f64)
}

/// The processor seconds per GB that TLS adds at OpenSSL's speed.
pub(super) fn cipher() -> anyhow::Result<f64> {
    let words = "speed -mr -evp aes-128-gcm -bytes 16384 -seconds 1".split(' ');
    let report = workspace::output(Command::new("openssl").args(words))?;
    cipher_seconds(&report).with_context(|| format!("find OpenSSL's speed in {report:?}"))
}

/// Three brokers decrypt each byte, and the leader encrypts it twice.
fn cipher_seconds(report: &str) -> Option<f64> {
    let line = report.lines().find(|line| line.starts_with("+F:"))?;
    let bytes_per_second: f64 = line.rsplit(':').next()?.parse().ok()?;
    Some(5.0 * 1e9 / bytes_per_second)
}

/// Gives each function one end of a connection. Returns the processor time of `measured`.
fn cpu_seconds(
    measured: impl FnOnce(TcpStream) -> io::Result<()>,
    other: impl FnOnce(TcpStream) -> io::Result<()> + Send,
) -> anyhow::Result<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let far = TcpStream::connect(listener.local_addr()?)?;
    let (near, _) = listener.accept()?;
    let usage = || Usage::of_thread(Path::new("/proc/thread-self")).context("read schedstat");
    thread::scope(|scope| {
        let before = usage()?;
        let other = scope.spawn(|| other(far));
        measured(near)?;
        let seconds = usage()?.cpu_seconds - before.cpu_seconds;
        other.join().map_err(|_| anyhow!("a thread panicked"))??;
        Ok(seconds)
    })
}

/// A broker must see the bytes to check them, so this is not `io::copy`, which may splice.
fn receive(mut socket: TcpStream, mut target: impl Write) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        match socket.read(&mut buffer)? {
            0 => return Ok(()),
            bytes => target.write_all(&buffer[..bytes])?,
        }
    }
}

fn send(file: &File, socket: &TcpStream) -> io::Result<()> {
    let mut position = 0;
    while 0 < rustix::fs::sendfile(socket, file, Some(&mut position), CHUNK_BYTES)? {}
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_adds_five_passes_of_the_cipher() {
        assert_eq!(
            cipher_seconds("+H:16384\n+F:25:AES-128-GCM:2500000000.00\n"),
            Some(2.0)
        );
        assert_eq!(cipher_seconds("+H:16384\n"), None);
    }
}
