//! Resolves a host name, connects to it, and does the TLS handshake.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, lookup_host},
    time::{Instant, timeout_at},
};
use tokio_rustls::{TlsConnector, client::TlsStream, rustls::pki_types::ServerName};

use crate::{address::Address, error::ConnectError};

/// Resolves the name and connects to the first IP address that accepts the connection, all within
/// `timeout`. Each address gets an equal share of the remaining time, so that an address that drops
/// packets does not block the next.
pub(crate) async fn dial(address: &Address, timeout: Duration) -> Result<TcpStream, ConnectError> {
    let deadline = Instant::now() + timeout;
    let timed_out = || ConnectError::TimedOut {
        address: address.clone(),
        after: timeout,
    };
    let resolve_error = |source| ConnectError::Resolve {
        address: address.clone(),
        source,
    };
    let found: Vec<SocketAddr> =
        timeout_at(deadline, lookup_host((address.host.as_str(), address.port)))
            .await
            .map_err(|_| timed_out())?
            .map_err(resolve_error)?
            .collect();
    let left = deadline.saturating_duration_since(Instant::now());
    connect(address, &found, left)
        .await
        .map_err(|error| match error {
            ConnectError::TimedOut { .. } => timed_out(),
            error => error,
        })
}

/// Like [`dial`], for a name that is resolved already.
pub(crate) async fn connect(
    address: &Address,
    found: &[SocketAddr],
    timeout: Duration,
) -> Result<TcpStream, ConnectError> {
    let deadline = Instant::now() + timeout;
    let mut last = None;
    for (index, candidate) in found.iter().enumerate() {
        let left = deadline.saturating_duration_since(Instant::now());
        let share = left / u32::try_from(found.len() - index).unwrap_or(u32::MAX);
        match timeout_at(Instant::now() + share, TcpStream::connect(candidate)).await {
            Ok(Ok(stream)) => {
                // Requests are written whole, so Nagle's algorithm would only add delay.
                stream
                    .set_nodelay(true)
                    .map_err(|source| ConnectError::Dial {
                        address: address.clone(),
                        source,
                    })?;
                return Ok(stream);
            }
            Ok(Err(source)) => {
                last = Some(ConnectError::Dial {
                    address: address.clone(),
                    source,
                });
            }
            Err(_) => {
                last = Some(ConnectError::TimedOut {
                    address: address.clone(),
                    after: timeout,
                });
            }
        }
    }
    Err(last.unwrap_or_else(|| ConnectError::Resolve {
        address: address.clone(),
        source: io::Error::new(io::ErrorKind::NotFound, "the name has no address"),
    }))
}

/// Does the TLS handshake. The server's certificate must be for `host`.
pub(crate) async fn encrypt<S: AsyncRead + AsyncWrite + Unpin>(
    config: Arc<tokio_rustls::rustls::ClientConfig>,
    host: &str,
    stream: S,
) -> io::Result<TlsStream<S>> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    TlsConnector::from(config).connect(name, stream).await
}
