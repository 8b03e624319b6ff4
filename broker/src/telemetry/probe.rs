//! Asks a running broker whether it is ready, for the health check of a container.

use std::{
    io::{self, Read, Write},
    net::{IpAddr, TcpStream},
    time::Duration,
};

use odradek_config::{Config, listeners::Address};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);
const ANSWER_BYTES_MAX: u64 = 4096;

/// Why the broker does not count as ready.
#[derive(Debug, thiserror::Error)]
pub enum NotReady {
    /// The configuration does not tell where the admin port is.
    #[error("admin.listener has no fixed port, so the broker cannot be asked")]
    NoPort,
    /// The broker does not run, or has not opened its admin port yet.
    #[error("the admin port {0} does not answer")]
    Silent(Address, #[source] io::Error),
    /// The broker says so, with this reason.
    #[error("the broker is not ready: {0}")]
    Refused(String),
}

/// Gets `/readyz` of the broker with this configuration. That path needs no TLS and no token.
pub fn ask(config: &Config) -> Result<(), NotReady> {
    let address = config.admin_listener.clone().filter(|it| it.port != 0);
    let address = address.ok_or(NotReady::NoPort)?;
    let answer = get(&address).map_err(|error| NotReady::Silent(address, error))?;
    if answer.split(' ').nth(1) == Some("200") {
        return Ok(());
    }
    let (_, reason) = answer.split_once("\r\n\r\n").unwrap_or_default();
    Err(NotReady::Refused(reason.trim().to_owned()))
}

fn get(address: &Address) -> io::Result<String> {
    let is_any = address
        .host
        .parse::<IpAddr>()
        .is_ok_and(|ip| ip.is_unspecified());
    let host = if is_any || address.host.is_empty() {
        "localhost"
    } else {
        &address.host
    };
    let mut stream = TcpStream::connect((host, address.port))?;
    stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer)?;
    Ok(answer)
}
