//! Authorizes changes through the admin port.
//!
//! With `admin.token.file`, the request must contain the secret. Without it, only programs on the
//! same machine may change something, and only if the port listens on loopback. Requests from a web
//! page in a browser on this machine are refused: they name another host or an origin, or are not
//! JSON.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use axum::{
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use odradek_security::secret::Secret;
use parking_lot::Mutex;

/// The size limit of `admin.token.file`.
const TOKEN_FILE_BYTES_MAX: u64 = 1 << 20;

/// The rule for one admin port.
#[derive(Debug, Clone)]
pub(crate) enum Permission {
    /// The secret is needed.
    Token(TokenFile),
    /// Programs on this machine may change something.
    Local,
    /// Nobody may change anything.
    Nobody,
}

impl Permission {
    /// Chooses the rule from `admin.token.file`, and from whether the port listens only on
    /// loopback.
    pub(crate) fn new(token_file: Option<&PathBuf>, is_loopback: bool) -> io::Result<Self> {
        let Some(file) = token_file else {
            return Ok(if is_loopback {
                Self::Local
            } else {
                Self::Nobody
            });
        };
        Ok(Self::Token(TokenFile::new(file, read_token(file)?)))
    }

    /// Checks a request. The error is the response that refuses it.
    pub(crate) fn check(&self, headers: &HeaderMap) -> Result<(), Box<Response>> {
        let (status, reason) = match self {
            Self::Token(file) if has_token(headers, file) => return Ok(()),
            Self::Token(_) => (
                StatusCode::UNAUTHORIZED,
                "send the secret of admin.token.file in the header Authorization: Bearer SECRET\n",
            ),
            Self::Local
                if !host_name(headers).is_some_and(is_loopback)
                    || headers.contains_key(header::ORIGIN) =>
            {
                (
                    StatusCode::FORBIDDEN,
                    "without admin.token.file, changes are accepted only from this machine\n",
                )
            }
            Self::Local if !is_json(headers) => (
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "a change needs the header Content-Type: application/json\n",
            ),
            Self::Local => return Ok(()),
            Self::Nobody => (
                StatusCode::FORBIDDEN,
                "this port accepts no changes: it is not on a loopback address, and \
                 admin.token.file is not set\n",
            ),
        };
        Err(Box::new((status, reason).into_response()))
    }
}

/// `admin.token.file`, which may change while the broker runs.
#[derive(Debug, Clone)]
pub(crate) struct TokenFile {
    path: PathBuf,
    /// Stays valid while the file is missing or empty.
    last: Arc<Mutex<Secret>>,
}

impl TokenFile {
    pub(crate) fn new(path: impl Into<PathBuf>, token: Secret) -> Self {
        Self {
            path: path.into(),
            last: Arc::new(Mutex::new(token)),
        }
    }

    fn holds(&self, given: &str) -> bool {
        let mut last = self.last.lock();
        // A pipe can be read only once.
        if self.path.is_file()
            && let Ok(token) = read_token(&self.path)
        {
            *last = token;
        }
        last.is(given)
    }
}

/// Fails if a start could not read the token. A pipe can be read only once. Blocks.
pub(crate) fn check_token_file(path: &Path) -> io::Result<()> {
    if path.is_file() || !path.exists() {
        read_token(path)?;
    }
    Ok(())
}

fn read_token(file: &Path) -> io::Result<Secret> {
    let text = odradek_text::read(file, TOKEN_FILE_BYTES_MAX).map_err(io::Error::other)?;
    // Remove the trailing newline. An empty secret would let everybody in.
    match text.trim_end() {
        "" => Err(io::Error::other(format!(
            "{}: the file is empty",
            file.display()
        ))),
        token => Ok(token.into()),
    }
}

fn has_token(headers: &HeaderMap, file: &TokenFile) -> bool {
    let given = headers.get(header::AUTHORIZATION);
    let given = given.and_then(|given| str::from_utf8(given.as_bytes()).ok());
    given
        .and_then(|given| given.strip_prefix("Bearer "))
        .is_some_and(|given| file.holds(given))
}

/// The name in the header `Host`, without its port.
pub(super) fn host_name(headers: &HeaderMap) -> Option<&str> {
    let host = headers.get(header::HOST)?.to_str().unwrap_or_default();
    Some(host.rsplit_once(':').map_or(host, |(name, port)| {
        let is_port = port.bytes().all(|digit| digit.is_ascii_digit());
        if is_port { name } else { host }
    }))
}

/// Whether a name always means this machine. A web page can make any other name point to this
/// machine (DNS rebinding).
pub(super) fn is_loopback(name: &str) -> bool {
    let address = name.trim_start_matches('[').trim_end_matches(']').parse();
    name.eq_ignore_ascii_case("localhost")
        || address.is_ok_and(|address: std::net::IpAddr| address.is_loopback())
}

fn is_json(headers: &HeaderMap) -> bool {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    let kind = kind.and_then(|kind| kind.split(';').next());
    kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn check(permission: &Permission, headers: &[(&'static str, &str)]) -> u16 {
        let headers = headers.iter().map(|(name, value)| {
            let name = header::HeaderName::from_static(name);
            (name, value.parse().unwrap())
        });
        let checked = permission.check(&headers.collect());
        checked.map_or_else(|answer| answer.status().as_u16(), |()| 200)
    }

    #[test]
    fn a_token_is_enough_and_needed() {
        let permission = Permission::Token(TokenFile::new("", "secret".into()));
        for (given, status) in [
            ("Bearer secret", 200),
            ("Bearer secreT", 401),
            ("Bearer secret1", 401),
            ("secret", 401),
        ] {
            assert_eq!(
                check(&permission, &[("authorization", given)]),
                status,
                "{given}"
            );
        }
        let local = [("host", "localhost"), ("content-type", "application/json")];
        assert_eq!(check(&permission, &local), 401);
    }

    #[test]
    fn without_a_token_only_programs_of_this_machine_change_anything() {
        let json = ("content-type", "application/json; charset=utf-8");
        for (host, status) in [
            ("localhost:9644", 200),
            ("LOCALHOST", 200),
            ("127.0.0.2:9644", 200),
            ("[::1]:9644", 200),
            ("[::1]", 200),
            ("evil.example:9644", 403),
            ("localhost.evil.example", 403),
            ("10.0.0.1", 403),
        ] {
            assert_eq!(
                check(&Permission::Local, &[("host", host), json]),
                status,
                "{host}"
            );
        }
        let host = ("host", "localhost");
        let origin = ("origin", "http://localhost");
        assert_eq!(check(&Permission::Local, &[host, json, origin]), 403);
        assert_eq!(check(&Permission::Local, &[json]), 403);
        assert_eq!(check(&Permission::Local, &[host]), 415);
        assert_eq!(
            check(&Permission::Local, &[host, ("content-type", "text/plain")]),
            415
        );
        assert_eq!(check(&Permission::Nobody, &[host, json]), 403);
    }

    #[test]
    fn the_token_follows_its_file_and_is_never_empty() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_owned();
        assert!(Permission::new(Some(&path), true).is_err());
        std::fs::write(&path, "secret\n").unwrap();
        let found = Permission::new(Some(&path), true).unwrap();
        let statuses = || {
            ["Bearer secret", "Bearer next", "Bearer "]
                .map(|it| check(&found, &[("authorization", it)]))
        };
        assert_eq!(statuses(), [200, 401, 401]);
        for text in ["next", ""] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(statuses(), [401, 200, 401]);
        }
        assert!(matches!(Permission::new(None, true), Ok(Permission::Local)));
        assert!(matches!(
            Permission::new(None, false),
            Ok(Permission::Nobody)
        ));
    }
}
