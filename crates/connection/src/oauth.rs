//! Requests to an identity provider (KIP-768): tokens for clients, and keys for brokers.
//!
//! A token comes from a file, or by the client credentials grant (RFC 6749, section 4.4). There is
//! no background task: the first login after 80 % of a token's lifetime gets a new token.

use std::{
    fmt, io,
    path::{Path, PathBuf},
    pin::Pin,
    sync::Arc,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, Uri, header, request::Builder};
use odradek_security::{
    jaas::JaasConfig,
    oauth::Login,
    secret::Secret,
    tls::{TlsError, TlsSettings},
};
use odradek_text::ReadError;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;
use url::Url;

use crate::{
    address::Address,
    error::LoginError,
    http::{HttpError, Server},
};

/// The time limit for a request to the provider.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(5);

/// The most redirects that a GET follows.
const REDIRECTS_MAX: usize = 5;

/// The share of a token's lifetime after which it is replaced. Connections are replaced later, so
/// they get the new token.
const REFRESH_SHARE: f64 = 0.8;

/// A URL of an identity provider: `https:`, `http:` or `file:`.
#[derive(Debug, Clone)]
pub struct Endpoint {
    url: String,
    target: Target,
}

#[derive(Debug, Clone)]
enum Target {
    File(PathBuf),
    /// With the settings from which the server's TLS configuration is made.
    Http(Server, Uri, Option<Box<TlsSettings>>),
    /// A token that the application already has.
    Fixed(Secret),
    Signer(Arc<dyn Signer>),
}

/// The result of a [`Signer`]: a token, or the reason why there is none.
pub type Signing<'a> = Pin<Box<dyn Future<Output = Result<Secret, String>> + Send + 'a>>;

/// Makes a new token for each login.
pub trait Signer: fmt::Debug + Send + Sync {
    /// The token.
    fn sign(&self) -> Signing<'_>;
}

/// Why a URL cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    /// The URL is malformed, has another scheme, or contains a password.
    #[error("write the URL as https://HOST/PATH, http://HOST/PATH or file:/PATH")]
    Malformed,
    /// An `ssl.*` option of `sasl.jaas.config` is wrong.
    #[error("the option {0} in sasl.jaas.config cannot be used")]
    Option(&'static str),
    /// The trusted certificates cannot be read.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Why an endpoint gave no document.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The file cannot be read.
    #[error(transparent)]
    File(#[from] io::Error),
    /// The provider did not answer.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The provider refused the request: the status and the beginning of the body.
    #[error("the provider answers {0}: {1}")]
    Status(StatusCode, String),
    /// The response of a token endpoint has no token.
    #[error("the response has no access_token")]
    NoToken,
}

/// The account of an application at the provider.
#[derive(Debug)]
pub(crate) struct ClientCredentials {
    pub(crate) id: Secret,
    pub(crate) secret: Secret,
    pub(crate) scope: Option<Secret>,
    /// Whether id and secret are URL-encoded in the header (KIP-1025).
    pub(crate) url_encode: bool,
}

/// Gets the tokens for all connections of one client.
#[derive(Debug)]
pub struct TokenSource {
    endpoint: Endpoint,
    /// `None` for a file.
    credentials: Option<ClientCredentials>,
    extensions: Vec<(String, String)>,
    last: Mutex<Option<Grant>>,
}

#[derive(Debug, Clone)]
struct Grant {
    token: Secret,
    asked_at: Instant,
    lifetime: Duration,
}

/// Reads a file with a token or with public keys, in any encoding, up to 1 MiB. Blocks.
pub fn read_document(path: &Path) -> io::Result<Bytes> {
    match odradek_text::read(path, 1 << 20) {
        Ok(text) => Ok(text.into()),
        Err(ReadError::Io { error, .. }) => Err(error),
        Err(error) => Err(io::Error::other(error)),
    }
}

impl Endpoint {
    /// Parses a URL. For HTTPS it reads the trusted certificates, and so blocks. As in Kafka, the
    /// `ssl.*` options of `jaas` name these certificates. The default is the operating system's.
    pub fn new(url: &str, jaas: Option<&JaasConfig>) -> Result<Self, UrlError> {
        let target = match url.strip_prefix("file:") {
            Some(path) => Target::File(path.strip_prefix("//").unwrap_or(path).into()),
            None => Target::http(url, jaas)?,
        };
        let url = url.to_owned();
        Ok(Self { url, target })
    }

    /// The path of a `file:` URL.
    pub fn file(&self) -> Option<&Path> {
        match &self.target {
            Target::File(path) => Some(path),
            Target::Http(..) | Target::Fixed(_) | Target::Signer(_) => None,
        }
    }

    /// Gets the document, and follows redirects that keep the scheme. A file is read on the calling
    /// thread.
    pub async fn get(&self) -> Result<Bytes, FetchError> {
        // Kubernetes' own issuer serves its keys only with the media type of RFC 7517.
        let accept = "application/json, application/jwk-set+json";
        let request = || Request::builder().header(header::ACCEPT, accept);
        self.send(request, Bytes::new(), REDIRECTS_MAX).await
    }

    async fn send(
        &self,
        request: impl Fn() -> Builder,
        body: Bytes,
        mut redirects: usize,
    ) -> Result<Bytes, FetchError> {
        let (mut server, mut uri) = match &self.target {
            Target::File(path) => {
                let path = path.clone();
                #[expect(clippy::disallowed_methods, reason = "a client has no disk pool")]
                let read = tokio::task::spawn_blocking(move || read_document(&path));
                return Ok(read.await.map_err(io::Error::other)??);
            }
            Target::Fixed(token) => return Ok(token.reveal().to_owned().into()),
            Target::Signer(signer) => {
                let token = signer.sign().await.map_err(io::Error::other)?;
                return Ok(token.reveal().to_owned().into());
            }
            Target::Http(server, uri, tls) => (reloaded(server, tls.as_deref()).await, uri.clone()),
        };
        let response = loop {
            let request = request()
                .uri(uri.path_and_query().map_or("/", |path| path.as_str()))
                .header(header::HOST, uri.authority().map_or("", |it| it.as_str()))
                .header(header::USER_AGENT, "odradek");
            let response = server
                .send_outside(request, body.clone(), REQUEST_TIME_MAX)
                .await?;
            let Some(next) = redirected(&server, &uri, &response).filter(|_| 0 < redirects) else {
                break response;
            };
            redirects -= 1;
            (server, uri) = next;
        };
        if !response.status().is_success() {
            let body = format!("{:.200}", String::from_utf8_lossy(response.body()));
            return Err(FetchError::Status(
                response.status(),
                body.replace(char::is_control, " "),
            ));
        }
        Ok(response.into_body())
    }
}

/// The place to which a response leads. Another scheme could turn TLS off.
fn redirected(server: &Server, from: &Uri, response: &Response<Bytes>) -> Option<(Server, Uri)> {
    let location = response.headers().get(header::LOCATION);
    let location = location.filter(|_| response.status().is_redirection())?;
    let from = Url::parse(&from.to_string()).ok()?;
    let to = from.join(location.to_str().ok()?).ok()?;
    let host = to.host_str()?.trim_matches(['[', ']']);
    let server = Server {
        address: Address::new(host, to.port_or_known_default()?),
        tls: server
            .tls
            .clone()
            .map(|(config, _)| (config, host.to_owned())),
    };
    (to.scheme() == from.scheme()).then_some((server, to.as_str().parse().ok()?))
}

/// The server with the present content of the TLS files, if they are usable: the provider may have
/// moved to another CA.
async fn reloaded(server: &Server, settings: Option<&TlsSettings>) -> Server {
    let mut server = server.clone();
    if let (Some((config, _)), Some(settings)) = (&mut server.tls, settings.cloned()) {
        #[expect(clippy::disallowed_methods, reason = "a client has no disk pool")]
        let reading = tokio::task::spawn_blocking(move || settings.client());
        if let Ok(Ok(new)) = reading.await {
            *config = new;
        }
    }
    server
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

impl Target {
    fn http(url: &str, jaas: Option<&JaasConfig>) -> Result<Self, UrlError> {
        let uri: Uri = url.parse().map_err(|_| UrlError::Malformed)?;
        let authority = uri.authority().filter(|it| !it.as_str().contains('@'));
        let host = authority.ok_or(UrlError::Malformed)?.host();
        let host = host.trim_matches(['[', ']']);
        let (port, tls, settings) = match uri.scheme_str() {
            Some("http") => (80, None, None),
            Some("https") => {
                let settings = TlsSettings::read(|key| jaas?.option(key).map(Secret::reveal));
                let settings = settings.map_err(|problems| {
                    UrlError::Option(problems.first().map_or("", |problem| problem.key))
                })?;
                let tls = (settings.client()?, host.to_owned());
                (443, Some(tls), Some(Box::new(settings)))
            }
            _ => return Err(UrlError::Malformed),
        };
        let address = Address::new(host, uri.port_u16().unwrap_or(port));
        Ok(Self::Http(Server { address, tls }, uri, settings))
    }
}

impl FetchError {
    fn retriable(&self) -> bool {
        match self {
            // `InvalidData` is a refusal by TLS, such as a certificate that is not trusted.
            Self::Http(HttpError::Tls(error)) => error.kind() != io::ErrorKind::InvalidData,
            Self::Http(_) => true,
            Self::Status(status, _) => {
                status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS
            }
            Self::File(_) | Self::NoToken => false,
        }
    }
}

impl TokenSource {
    pub(crate) fn new(
        endpoint: Endpoint,
        credentials: Option<ClientCredentials>,
        extensions: Vec<(String, String)>,
    ) -> Self {
        let last = Mutex::default();
        Self {
            endpoint,
            credentials,
            extensions,
            last,
        }
    }

    /// A source that always gives this token. Logins fail after the token has expired.
    pub fn fixed(token: Secret) -> Self {
        let url = "the application".to_owned();
        let target = Target::Fixed(token);
        Self::new(Endpoint { url, target }, None, Vec::new())
    }

    /// A source that asks `signer` for each login. `name` stands for it in errors.
    pub fn signed(name: &str, signer: Arc<dyn Signer>) -> Self {
        let url = name.to_owned();
        let target = Target::Signer(signer);
        Self::new(Endpoint { url, target }, None, Vec::new())
    }

    /// The SASL message with a valid token.
    pub(crate) async fn message(&self) -> Result<Vec<u8>, LoginError> {
        let token = self.token().await.map_err(|error| LoginError::NoToken {
            url: self.endpoint.to_string(),
            reason: error.to_string(),
            retriable: error.retriable(),
        })?;
        Ok(Login::encode(&token, &self.extensions))
    }

    /// Forgets the last token, because a broker has refused it.
    pub(crate) fn forget(&self) {
        *self.last.lock() = None;
    }

    async fn token(&self) -> Result<Secret, FetchError> {
        let Some(credentials) = &self.credentials else {
            // Read for each login, because another program renews the file.
            let file = self.endpoint.get().await?;
            return Ok(String::from_utf8_lossy(&file).trim().into());
        };
        if let Some(token) = self.last_token(REFRESH_SHARE) {
            return Ok(token);
        }
        match credentials.ask(&self.endpoint).await {
            Ok(grant) => Ok(self.last.lock().insert(grant).token.clone()),
            Err(error) => self.last_token(1.0).ok_or(error),
        }
    }

    /// The last token, unless this share of its lifetime is over.
    fn last_token(&self, share: f64) -> Option<Secret> {
        let grant = self.last.lock().clone()?;
        (grant.asked_at.elapsed() < grant.lifetime.mul_f64(share)).then_some(grant.token)
    }
}

impl ClientCredentials {
    async fn ask(&self, endpoint: &Endpoint) -> Result<Grant, FetchError> {
        let account = [&self.id, &self.secret].map(|part| {
            if self.url_encode {
                url_encoded(part)
            } else {
                part.reveal().to_owned()
            }
        });
        let account = BASE64.encode(account.join(":"));
        let request = || {
            Request::builder()
                .method(Method::POST)
                .header(header::ACCEPT, "application/json")
                .header(header::AUTHORIZATION, format!("Basic {account}"))
                .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        };
        let mut form = "grant_type=client_credentials".to_owned();
        if let Some(scope) = &self.scope {
            form.extend(["&scope=", &url_encoded(scope)]);
        }
        let asked_at = Instant::now();
        // The secret goes only to the configured server.
        let response = endpoint.send(request, form.into(), 0).await?;
        let response: Value = serde_json::from_slice(&response).unwrap_or_default();
        let token = response["access_token"].as_str();
        // Some providers send the number as a string. Without it the token is used only once.
        let seconds = response["expires_in"].to_string();
        let seconds: u32 = seconds.trim_matches('"').parse().unwrap_or(0);
        Ok(Grant {
            token: token.ok_or(FetchError::NoToken)?.into(),
            asked_at,
            lifetime: Duration::from_secs(seconds.into()),
        })
    }
}

fn url_encoded(text: &Secret) -> String {
    form_urlencoded::byte_serialize(text.reveal().as_bytes()).collect()
}
