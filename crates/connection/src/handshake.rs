//! Opens a connection: connects, encrypts, asks for the API versions, and logs in.

use std::{net::SocketAddr, sync::Arc};

use odradek_protocol::ErrorCode;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::{Instant, timeout},
};

use crate::{
    address::Address,
    budget::ResponseBudget,
    connection::{Connection, ConnectionOptions},
    dial::{connect, dial, encrypt},
    error::{ConnectError, Lost},
    frames::FrameReader,
    network::Network,
    security::log_in,
    versions::{ServedVersions, negotiate},
};

/// rustls reads at most one TLS record with each system call. Connections with a budget carry
/// large responses, so they read this much at once.
const READ_AHEAD_BYTES: usize = 128 * 1024;

impl Connection {
    /// Connects to a broker and asks for its API versions.
    pub async fn open(
        address: &Address,
        options: &ConnectionOptions,
    ) -> Result<Self, ConnectError> {
        Self::open_with(address, None, options, None).await
    }

    /// Like [`Self::open`]. `resolved` replaces the lookup of the host name, and `budget` limits
    /// the memory of the responses.
    pub async fn open_with(
        address: &Address,
        resolved: Option<&[SocketAddr]>,
        options: &ConnectionOptions,
        budget: Option<&Arc<ResponseBudget>>,
    ) -> Result<Self, ConnectError> {
        match &options.network {
            Network::System => {
                let stream = match resolved {
                    Some(found) => connect(address, found, options.connect_timeout).await?,
                    None => dial(address, options.connect_timeout).await?,
                };
                if options.between_brokers {
                    // After a normal close the kernel goes on sending. A transaction marker could
                    // then arrive long after its retry, and end the producer's next transaction.
                    let reset_at_close = stream.set_zero_linger();
                    reset_at_close.map_err(|source| ConnectError::Dial {
                        address: address.clone(),
                        source,
                    })?;
                }
                let Some(tls) = &options.security.tls else {
                    return Self::introduce(
                        stream,
                        TcpStream::into_split,
                        address,
                        options,
                        budget,
                    )
                    .await;
                };
                // Reads that are larger than the buffer bypass it.
                let read_ahead = budget.map_or(1, |_| READ_AHEAD_BYTES);
                let stream = tokio::io::BufReader::with_capacity(read_ahead, stream);
                let encrypting = encrypt(Arc::clone(tls), &address.host, stream);
                let encrypted = match timeout(options.connect_timeout, encrypting).await {
                    Ok(encrypted) => encrypted
                        .map_err(|error| ConnectError::of_handshake(address, error.into()))?,
                    Err(_) => {
                        return Err(ConnectError::TimedOut {
                            address: address.clone(),
                            after: options.connect_timeout,
                        });
                    }
                };
                Self::introduce(encrypted, tokio::io::split, address, options, budget).await
            }
            #[cfg(feature = "simulation")]
            Network::Simulated(network) => {
                let dialled = crate::network::dial(&**network, address, options.connect_timeout);
                Self::introduce(dialled.await?, tokio::io::split, address, options, budget).await
            }
        }
    }

    /// Asks the broker for its API versions, and logs in. `split` splits the stream into a reader
    /// and a writer.
    pub(crate) async fn introduce<S, R, W>(
        stream: S,
        split: impl FnOnce(S) -> (R, W),
        address: &Address,
        options: &ConnectionOptions,
        budget: Option<&Arc<ResponseBudget>>,
    ) -> Result<Self, ConnectError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
        R: AsyncRead + Send + Unpin + 'static,
        W: AsyncWrite + Send + Unpin + 'static,
    {
        let mut reader = FrameReader::new(stream, options.answer_bytes_max);
        let handshake = timeout(
            options.connect_timeout,
            negotiate(&mut reader, &options.client_id, options.expected.as_ref()),
        );
        let versions = match handshake.await {
            Ok(Err(Lost::Refused(ErrorCode::RebootstrapRequired))) => {
                return Err(ConnectError::Misrouted {
                    address: address.clone(),
                });
            }
            Ok(negotiated) => {
                negotiated.map_err(|reason| ConnectError::of_handshake(address, reason))?
            }
            Err(_) => {
                return Err(ConnectError::TimedOut {
                    address: address.clone(),
                    after: options.connect_timeout,
                });
            }
        };
        let usable_until = Self::log_in(&mut reader, address, options, &versions).await?;
        let versions = if options.between_brokers {
            versions.with_those_between_brokers()
        } else {
            versions
        };
        let halves = reader.map_stream(split);
        Ok(Self::start(
            address,
            options,
            (versions, usable_until),
            halves,
            budget,
        ))
    }

    /// Logs in, if the options have a login. Returns the time at which the login must be renewed.
    async fn log_in<S: AsyncRead + AsyncWrite + Unpin>(
        reader: &mut FrameReader<S>,
        address: &Address,
        options: &ConnectionOptions,
        versions: &ServedVersions,
    ) -> Result<Option<Instant>, ConnectError> {
        let Some(login) = &options.security.login else {
            return Ok(None);
        };
        let logging_in = log_in(login, reader, &options.client_id, versions);
        match timeout(options.connect_timeout, logging_in).await {
            Ok(logged_in) => logged_in.map_err(|source| ConnectError::Login {
                address: address.clone(),
                source,
            }),
            Err(_) => Err(ConnectError::TimedOut {
                address: address.clone(),
                after: options.connect_timeout,
            }),
        }
    }
}
