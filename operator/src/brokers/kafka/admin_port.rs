//! Sends HTTP requests to the admin port of a broker, with the cluster's token and over TLS.

use std::time::Duration;

use http::{HeaderValue, Request, StatusCode, Uri, header::AUTHORIZATION};
use kube::{Client, Config, Error};
use rustls::pki_types::{CertificateDer, pem::PemObject};

use crate::credentials::access::Access;

/// The time limit for connecting, and again for the answer.
const ANSWER_MAX: Duration = Duration::from_secs(4);

/// Sends a request, and returns the body of the answer. An HTTP error is [`Error::Api`].
///
/// While a cluster moves to TLS or back, only some brokers offer it. Then the request goes out in
/// plaintext first, and again over TLS if the broker demands that.
pub(crate) async fn send(
    access: Option<&Access>,
    address: &str,
    request: http::Result<Request<Vec<u8>>>,
) -> Result<String, Error> {
    let mut request = request.map_err(Error::HttpError)?;
    if let Some(token) = access.and_then(|access| access.token.as_ref()) {
        let header = HeaderValue::try_from(format!("Bearer {}", token.reveal().trim()));
        let mut header = header.map_err(|error| Error::HttpError(error.into()))?;
        header.set_sensitive(true);
        request.headers_mut().insert(AUTHORIZATION, header);
    }
    if !access.is_some_and(|access| access.requires_tls) {
        match client(address, None)?.request_text(request.clone()).await {
            Err(Error::Api(status)) if status.code == StatusCode::UPGRADE_REQUIRED.as_u16() => {}
            answer => return answer,
        }
    }
    client(address, access)?.request_text(request).await
}

/// The client for the API server can talk to any HTTP server.
fn client(address: &str, tls: Option<&Access>) -> Result<Client, Error> {
    let scheme = if tls.is_some() { "https" } else { "http" };
    let uri = format!("{scheme}://{address}").parse::<Uri>();
    let mut config = Config::new(uri.map_err(|error| Error::HttpError(error.into()))?);
    config.connect_timeout = Some(ANSWER_MAX);
    config.read_timeout = Some(ANSWER_MAX);
    config.default_retry = false;
    // Set for plaintext too: the image has no system certificates, which would be an error.
    let bundle = tls.map_or("", |access| &access.identity.bundle);
    let authorities = CertificateDer::pem_slice_iter(bundle.as_bytes()).flatten();
    config.root_cert = Some(authorities.map(|it| it.to_vec()).collect());
    config.tls_server_name = tls.map(|access| access.server_name.clone());
    Client::try_from(config)
}
