//! The HTTP client for `object_store`. It gives each request a timeout that grows with its size,
//! and trusts the CAs in `tier.ca.file`.

use std::time::Duration;

use futures_util::future::BoxFuture;
use object_store::{
    ClientConfigKey, ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
        HttpService, ReqwestConnector,
    },
};
use rustls::ClientConfig;

/// A request has at most about 16 MiB, so this time allows 140 KiB/s.
pub(super) const REQUEST_TIME_MAX: Duration = Duration::from_mins(2);
pub(super) const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);

/// The time limit of a request without a body, and the rate at which a body may move.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(20);
const BYTES_PER_SECOND_MIN: u64 = 128 << 10;

/// Limits a transfer by its size, so that one dead connection does not make the backup late.
pub(super) async fn with_timeout<T>(
    bytes: u64,
    transfer: impl Future<Output = T>,
) -> Result<T, String> {
    let limit = ANSWER_TIME_MAX + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN);
    let answer = tokio::time::timeout(limit, transfer).await;
    answer.map_err(|_| format!("no answer within {} s", limit.as_secs()))
}

/// Makes the clients for the store and for its credentials.
#[derive(Debug)]
pub(super) struct Connector {
    /// `None` without `tier.ca.file`.
    pub(super) tls: Option<ClientConfig>,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let Some(tls) = &self.tls else {
            let usual = ReqwestConnector::default().connect(options)?;
            return Ok(HttpClient::new(TimeoutClient(usual)));
        };
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        let built = reqwest::Client::builder()
            .tls_backend_preconfigured(tls.clone())
            .https_only(allows_http.as_deref() != Some("true"))
            .http1_only()
            .user_agent("odradek")
            .timeout(REQUEST_TIME_MAX)
            .connect_timeout(CONNECT_TIME_MAX)
            .build();
        let client = built.map_err(|error| object_store::Error::Generic {
            store: "HTTP",
            source: error.into(),
        })?;
        Ok(HttpClient::new(TimeoutClient(HttpClient::new(client))))
    }
}

/// Limits the wait for the headers of each response. That includes each page of a listing, each
/// part of an upload and each token request, whose number the caller does not know.
#[derive(Debug)]
struct TimeoutClient(HttpClient);

impl HttpService for TimeoutClient {
    fn call<'a, 'call>(
        &'a self,
        request: HttpRequest,
    ) -> BoxFuture<'call, Result<HttpResponse, HttpError>>
    where
        'a: 'call,
        Self: 'call,
    {
        Box::pin(async move {
            let bytes = request.body().content_length() as u64;
            let answer = with_timeout(bytes, self.0.execute(request)).await;
            answer.map_err(|it| HttpError::new_boxed(HttpErrorKind::Timeout, it.into()))?
        })
    }
}
