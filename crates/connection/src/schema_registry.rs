//! The addresses and credentials of a schema registry, and GET requests to it.
//!
//! **Invariant:** a request goes only to a configured URL, and no message contains a secret.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use http::{Request, Response, Uri, header};
use odradek_security::{
    secret::Secret,
    tls::{KeyProblem, TlsError, TlsSettings, client::ClientConfig},
};

use crate::{
    address::Address,
    http::{HttpError, Server},
    oauth::read_document,
};

const USER_INFO: &str = "basic.auth.user.info";
const TOKEN: &str = "bearer.auth.token";
const FOLDER: &str = "credentials.path";

/// The keys that [`RegistrySettings::read`] looks at, besides `ssl.*`.
pub const KEYS: [&str; 4] = ["url", USER_INFO, TOKEN, FOLDER];

const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

/// The values of the `schema.registry.*` keys. No file is opened yet.
#[derive(Debug, Clone)]
pub struct RegistrySettings {
    /// Never empty.
    urls: Vec<Url>,
    login: Login,
    tls: TlsSettings,
}

#[derive(Debug, Clone)]
struct Url {
    uri: Uri,
    host: String,
    port: u16,
    has_tls: bool,
}

#[derive(Debug, Clone)]
enum Login {
    None,
    /// The value of the header `Authorization`.
    Header(Secret),
    Folder(PathBuf),
}

/// Why the files of the settings cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The keystore or the truststore.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The folder of `credentials.path`.
    #[error("its credentials need the files username and password, or token: {0}")]
    Credentials(io::Error),
}

/// Sends requests with the certificates and credentials of one moment.
#[derive(Debug)]
pub struct RegistryClient {
    urls: Vec<Url>,
    authorization: Option<Secret>,
    tls: Option<Arc<ClientConfig>>,
}

impl RegistrySettings {
    /// `value` gives the text of a key, named without `schema.registry.`. `None` without a URL.
    pub fn read<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Result<Option<Self>, KeyProblem> {
        let problem = |key, what: &str, remedy: &str| KeyProblem {
            key,
            what: what.to_owned(),
            remedy: remedy.to_owned(),
        };
        let given = |key| value(key).map(str::trim).filter(|it| !it.is_empty());
        let Some(urls) = given("url") else {
            return Ok(None);
        };
        if urls.contains('@') {
            let remedy = "move them to the key that ends in basic.auth.user.info";
            return Err(problem("url", "the URL contains credentials", remedy));
        }
        let Some(urls) = urls.split_terminator(',').map(Url::parse).collect() else {
            let remedy = "write http://HOST:PORT or https://HOST:PORT, with a path if it has one";
            return Err(problem("url", "the value is not a URL", remedy));
        };
        let login = match (given(USER_INFO), given(TOKEN), given(FOLDER)) {
            (None, None, None) => Login::None,
            (Some(info), None, None) if info.contains(':') => Login::Header(basic(info)),
            (Some(_), None, None) => {
                return Err(problem(
                    USER_INFO,
                    "the value has no colon",
                    "write USER:PASSWORD",
                ));
            }
            (None, Some(token), None) => Login::Header(bearer(token)),
            (None, None, Some(folder)) => Login::Folder(folder.into()),
            _ => {
                let remedy = format!("set only one of {USER_INFO}, {TOKEN} and {FOLDER}");
                return Err(problem("url", "the registry has several logins", &remedy));
            }
        };
        let tls = TlsSettings::read(&value).map_err(|mut problems| problems.remove(0))?;
        Ok(Some(Self { urls, login, tls }))
    }

    /// Reads the certificates and the credentials. Blocks.
    pub fn open(&self) -> Result<RegistryClient, OpenError> {
        let has_tls = self.urls.iter().any(|it| it.has_tls);
        Ok(RegistryClient {
            urls: self.urls.clone(),
            authorization: match &self.login {
                Login::None => None,
                Login::Header(value) => Some(value.clone()),
                Login::Folder(folder) => Some(read_login(folder).map_err(OpenError::Credentials)?),
            },
            tls: has_tls.then(|| self.tls.client()).transpose()?,
        })
    }
}

impl Url {
    fn parse(text: &str) -> Option<Self> {
        let uri: Uri = text.trim().parse().ok()?;
        let (has_tls, default_port) = match uri.scheme_str()? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let has_port = uri.authority()?.as_str() != uri.host()?;
        let port = if has_port {
            uri.port_u16()?
        } else {
            default_port
        };
        let host = uri.host()?.trim_matches(['[', ']']).to_owned();
        (uri.query().is_none() && !host.is_empty()).then_some(Self {
            uri,
            host,
            port,
            has_tls,
        })
    }
}

fn basic(user_info: &str) -> Secret {
    format!("Basic {}", BASE64.encode(user_info)).into()
}

fn bearer(token: &str) -> Secret {
    format!("Bearer {token}").into()
}

fn read_login(folder: &Path) -> io::Result<Secret> {
    let read = |name| {
        let bytes = read_document(&folder.join(name))?;
        io::Result::Ok(
            String::from_utf8_lossy(&bytes)
                .trim_end_matches(['\r', '\n'])
                .to_owned(),
        )
    };
    if folder.join("token").exists() {
        return Ok(bearer(&read("token")?));
    }
    Ok(basic(&format!(
        "{}:{}",
        read("username")?,
        read("password")?
    )))
}

impl RegistryClient {
    /// Tries the URLs in turn, until one answers without a server error.
    pub async fn get(
        &mut self,
        path: &str,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        for _ in 1..self.urls.len() {
            match self.get_first(path, bytes_max).await {
                Ok(response) if !response.status().is_server_error() => return Ok(response),
                _ => self.urls.rotate_left(1),
            }
        }
        self.get_first(path, bytes_max).await
    }

    async fn get_first(&self, path: &str, bytes_max: usize) -> Result<Response<Bytes>, HttpError> {
        let Url {
            uri,
            host,
            port,
            has_tls,
        } = &self.urls[0];
        let mut request = Request::get(format!("{}{path}", uri.path().trim_end_matches('/')))
            .header(header::HOST, uri.authority().map_or("", |it| it.as_str()))
            .header(
                header::ACCEPT,
                "application/vnd.schemaregistry.v1+json, application/json",
            )
            .header(header::USER_AGENT, "odradek");
        if let Some(value) = &self.authorization {
            request = request.header(header::AUTHORIZATION, value.reveal());
        }
        let server = Server {
            address: Address::new(host.as_str(), *port),
            tls: self
                .tls
                .clone()
                .filter(|_| *has_tls)
                .map(|it| (it, host.clone())),
        };
        server
            .send_within(request, Bytes::new(), REQUEST_TIME_MAX, bytes_max)
            .await
    }
}
