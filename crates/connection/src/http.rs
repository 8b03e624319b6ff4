//! Sends one HTTP/1.1 request on its own connection, with or without TLS.
//!
//! **Invariant:** the time and the length of a response have limits. Redirects are not followed,
//! so a secret goes only to the server that the caller named.

use std::{io, net::IpAddr, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Response, Uri, request::Builder};
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::{
    client::{
        legacy::connect::{HttpConnector, proxy::Tunnel},
        proxy::matcher::Matcher,
    },
    rt::TokioIo,
};
use odradek_security::tls::client::ClientConfig;
use odradek_security::tls::unsupported::explain_handshake;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::timeout,
};
use tower::Service as _;

use crate::{
    address::Address,
    dial::{dial, encrypt},
    error::ConnectError,
};

/// The time limit for connecting.
const DIAL_TIME_MAX: Duration = Duration::from_secs(3);

/// The longest body of a response. A list of a million partitions fits.
const BODY_BYTES_MAX: usize = 64 << 20;

/// An HTTP server.
#[derive(Debug, Clone)]
pub struct Server {
    /// The server's address.
    pub address: Address,
    /// For HTTPS: the TLS settings, and the host name that the certificate must have.
    pub tls: Option<(Arc<ClientConfig>, String)>,
}

/// Why there is no response.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The server cannot be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The TLS handshake failed.
    #[error("the TLS handshake failed: {0}")]
    Tls(io::Error),
    /// The path or a header has characters that HTTP does not allow.
    #[error("write the request: {0}")]
    Request(http::Error),
    /// The connection broke, or the response is malformed or too long.
    #[error("read the response: {0}")]
    Response(Box<dyn std::error::Error + Send + Sync>),
    /// The response did not come in time.
    #[error("no answer in time")]
    Late,
}

impl Server {
    /// Sends a request, and returns the whole response, whatever its status. The caller sets the
    /// header `Host`. `time_max` is the limit for everything together.
    pub async fn send(
        &self,
        request: Builder,
        body: Bytes,
        time_max: Duration,
    ) -> Result<Response<Bytes>, HttpError> {
        self.send_within(request, body, time_max, BODY_BYTES_MAX)
            .await
    }

    /// Like [`Self::send`], with a limit for the body of the response.
    pub(crate) async fn send_within(
        &self,
        request: Builder,
        body: Bytes,
        time_max: Duration,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        let connecting = async { Ok(dial(&self.address, DIAL_TIME_MAX).await?) };
        self.send_on(connecting, request, body, time_max, bytes_max)
            .await
    }

    /// Like [`Self::send`], for a server in the internet. HTTPS goes through `HTTPS_PROXY`, unless
    /// the host is in `NO_PROXY` or on loopback.
    pub(crate) async fn send_outside(
        &self,
        request: Builder,
        body: Bytes,
        time_max: Duration,
    ) -> Result<Response<Bytes>, HttpError> {
        let host = &self.address.host;
        let is_local = host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
        let uri = format!("https://{}", self.address).parse::<Uri>();
        let uri = uri.map_err(|it| HttpError::Request(it.into()))?;
        let proxy = Matcher::from_env().intercept(&uri);
        let Some(proxy) = proxy.filter(|_| self.tls.is_some() && !is_local) else {
            return self.send(request, body, time_max).await;
        };
        let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
        if let Some(login) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(login.clone());
        }
        let connecting = async {
            let stream = tunnel.call(uri).await.map(TokioIo::into_inner);
            stream.map_err(|it| HttpError::Response(format!("HTTPS_PROXY: {it}").into()))
        };
        self.send_on(connecting, request, body, time_max, BODY_BYTES_MAX)
            .await
    }

    async fn send_on(
        &self,
        connecting: impl Future<Output = Result<TcpStream, HttpError>>,
        request: Builder,
        body: Bytes,
        time_max: Duration,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        let request = request.body(Full::new(body)).map_err(HttpError::Request)?;
        let sending = async {
            let stream = connecting.await?;
            let Some((config, host)) = &self.tls else {
                return exchange(stream, request, bytes_max).await;
            };
            let stream = encrypt(Arc::clone(config), host, stream).await;
            exchange(
                stream.map_err(explain_handshake).map_err(HttpError::Tls)?,
                request,
                bytes_max,
            )
            .await
        };
        // On the heap, so that the futures of all callers stay small.
        let sent = timeout(time_max, Box::pin(sending)).await;
        sent.map_err(|_| HttpError::Late)?
    }
}

impl From<hyper::Error> for HttpError {
    fn from(error: hyper::Error) -> Self {
        Self::Response(error.into())
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: http::Request<Full<Bytes>>,
    bytes_max: usize,
) -> Result<Response<Bytes>, HttpError> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let mut response = pin!(async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, bytes_max).collect().await;
        let body = body.map_err(HttpError::Response)?;
        Ok(Response::from_parts(head, body.to_bytes()))
    });
    tokio::select! {
        response = &mut response => response,
        // An error of the connection reaches the response too, unless that is complete.
        _ = connection => response.await,
    }
}
