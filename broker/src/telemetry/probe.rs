//! Asks a running broker whether it is ready, for the health check of a container.

use std::{io, net::IpAddr, time::Duration};

use bytes::Bytes;
use odradek_config::{Config, listeners::Address};
use odradek_connection::http::{HttpError, Server};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// Why the broker does not count as ready.
#[derive(Debug, thiserror::Error)]
pub enum NotReady {
    /// The configuration does not tell where the admin port is.
    #[error("admin.listener has no fixed port, so the broker cannot be asked")]
    NoPort,
    /// The broker does not run, or has not opened its admin port yet.
    #[error("the admin port {0} does not answer")]
    Silent(Address, #[source] HttpError),
    /// The probe itself has failed.
    #[error(transparent)]
    Runtime(#[from] io::Error),
    /// The broker says so, with this reason.
    #[error("the broker is not ready: {0}")]
    Refused(String),
}

/// Gets `/readyz` of the broker with this configuration. That path needs no TLS and no token.
pub fn ask(config: &Config) -> Result<(), NotReady> {
    let address = config.admin_listener.clone().filter(|it| it.port != 0);
    let address = address.ok_or(NotReady::NoPort)?;
    let host = &address.host;
    let is_any = host.is_empty() || host.parse().is_ok_and(|it: IpAddr| it.is_unspecified());
    let server = Server {
        address: odradek_connection::Address {
            host: if is_any { "localhost" } else { host }.into(),
            port: address.port,
        },
        tls: None,
    };
    let request = axum::http::Request::get("/readyz").header("host", "localhost");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let answer = runtime.block_on(server.send(request, Bytes::new(), ANSWER_TIME_MAX));
    let answer = answer.map_err(|error| NotReady::Silent(address, error))?;
    if answer.status().is_success() {
        return Ok(());
    }
    let reason = String::from_utf8_lossy(answer.body());
    Err(NotReady::Refused(reason.trim().to_owned()))
}
