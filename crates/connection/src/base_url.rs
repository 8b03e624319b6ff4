//! The URL under which browsers reach a server behind a reverse proxy. Pure.
//!
//! **Invariant:** no part has a character that needs escaping in a header, a cookie or HTML.

use std::{fmt, net::Ipv6Addr, str::FromStr};

/// A URL without a user, a query or a fragment, normalized as browsers do it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BaseUrl {
    origin: String,
    host: String,
    path: String,
}

/// Why a text is not a [`BaseUrl`]. No variant repeats the text, which may contain a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidUrl {
    /// The scheme is missing or unknown.
    #[error("the URL must begin with https:// or http://")]
    Scheme,
    /// A part that a base URL cannot have.
    #[error("the URL must not have a user, a query or a fragment")]
    ExtraPart,
    /// The host is missing or invalid.
    #[error("the host must be an ASCII host name or an IP address")]
    Host,
    /// The port is invalid.
    #[error("the port must be a number from 1 to 65535")]
    Port,
    /// A browser or a proxy would rewrite the path.
    #[error("each segment of the path must be a name of ASCII letters, digits and -._~")]
    Path,
}

impl BaseUrl {
    /// The value of a browser's `Origin` header: in lower case, and without a default port.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// The host without its port. An IPv6 address is in brackets.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The path without a trailing slash, so it is empty for the root.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Whether browsers use TLS.
    pub fn is_https(&self) -> bool {
        self.origin.starts_with("https:")
    }
}

impl FromStr for BaseUrl {
    type Err = InvalidUrl;

    fn from_str(text: &str) -> Result<Self, InvalidUrl> {
        let (scheme, rest) = text.trim().split_once("://").ok_or(InvalidUrl::Scheme)?;
        let scheme = scheme.to_ascii_lowercase();
        let default_port = match scheme.as_str() {
            "https" => 443,
            "http" => 80,
            _ => return Err(InvalidUrl::Scheme),
        };
        if rest.contains(['@', '?', '#']) {
            return Err(InvalidUrl::ExtraPart);
        }
        let rest = rest.trim_end_matches('/');
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, port.parse::<u16>()),
            _ => (authority, Ok(default_port)),
        };
        let host = normalized(host).ok_or(InvalidUrl::Host)?;
        let origin = match port {
            Ok(0) | Err(_) => return Err(InvalidUrl::Port),
            Ok(port) if port == default_port => format!("{scheme}://{host}"),
            Ok(port) => format!("{scheme}://{host}:{port}"),
        };
        if !path.split('/').skip(1).all(is_name) {
            return Err(InvalidUrl::Path);
        }
        let path = path.to_owned();
        Ok(Self { origin, host, path })
    }
}

impl fmt::Display for BaseUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}/", self.origin, self.path)
    }
}

fn normalized(host: &str) -> Option<String> {
    let Some(address) = host.strip_prefix('[') else {
        return is_name(host).then(|| host.to_ascii_lowercase());
    };
    let address: Ipv6Addr = address.strip_suffix(']')?.parse().ok()?;
    Some(format!("[{address}]"))
}

fn is_name(text: &str) -> bool {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    !matches!(text, "" | "." | "..") && text.bytes().all(is_unreserved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_normalized_or_refused_with_its_cause() {
        for (text, expected) in [
            ("HTTPS://A.test:443/K/b/ ", Ok("https://a.test/K/b/")),
            ("http://a.test:443", Ok("http://a.test:443/")),
            ("http://[FD00:0::1]/", Ok("http://[fd00::1]/")),
            ("https://[::1]:8443/k", Ok("https://[::1]:8443/k/")),
            ("a.test/k", Err(InvalidUrl::Scheme)),
            ("ftp://a.test", Err(InvalidUrl::Scheme)),
            ("https://me:secret@a.test", Err(InvalidUrl::ExtraPart)),
            ("https://a.test/k?b", Err(InvalidUrl::ExtraPart)),
            ("https:///k", Err(InvalidUrl::Host)),
            ("https://*.test", Err(InvalidUrl::Host)),
            ("https://a.test:65536", Err(InvalidUrl::Port)),
            ("https://a.test//b.test", Err(InvalidUrl::Path)),
            ("https://a.test/k/..", Err(InvalidUrl::Path)),
            ("https://a.test/k;b", Err(InvalidUrl::Path)),
        ] {
            let parsed = text.parse::<BaseUrl>().map(|url| url.to_string());
            assert_eq!(parsed, expected.map(str::to_owned), "{text}");
        }
    }
}
