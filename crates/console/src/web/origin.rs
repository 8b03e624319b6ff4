//! Checks that a request was meant for this console, and that a POST comes from its own pages.
//!
//! Only the configuration describes a proxy. Any client can send `X-Forwarded-*`, so nothing reads
//! these headers.

use std::net::IpAddr;

use http::{HeaderMap, header, uri::Authority};
use odradek_connection::base_url::BaseUrl;

/// The Host of a request, if it is loopback or one of `hosts`. A web page can make any other name
/// point to this machine (DNS rebinding).
pub(crate) fn known_host(headers: &HeaderMap, hosts: &[String]) -> Option<Authority> {
    let mut values = headers.get_all(header::HOST).iter();
    let (Some(value), None) = (values.next(), values.next()) else {
        return None;
    };
    let host = Authority::try_from(value.as_bytes()).ok()?;
    let name = host.host().trim_matches(['[', ']']);
    let is_known = is_loopback(&host)
        || hosts
            .iter()
            .any(|it| it.trim_matches(['[', ']']).eq_ignore_ascii_case(name));
    (is_known && !host.as_str().contains('@')).then_some(host)
}

fn is_loopback(host: &Authority) -> bool {
    let name = host.host().trim_matches(['[', ']']);
    name.eq_ignore_ascii_case("localhost") || name.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

/// Whether the Origin has exactly the scheme, name and port of our own port or of the public URL.
/// `SameSite` alone is not enough, because all ports of localhost are one site.
pub(crate) fn is_own_origin(
    headers: &HeaderMap,
    host: &Authority,
    has_tls: bool,
    public_url: Option<&BaseUrl>,
) -> bool {
    let direct = format!("{}://{host}", if has_tls { "https" } else { "http" });
    let bypasses_tls = public_url.is_some_and(BaseUrl::is_https) && !has_tls && !is_loopback(host);
    headers.get(header::ORIGIN).is_some_and(|origin| {
        public_url.is_some_and(|url| origin == url.origin()) || (*origin == direct && !bypasses_tls)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: header::HeaderName, value: &str) -> HeaderMap {
        HeaderMap::from_iter([(name, value.parse().unwrap())])
    }

    #[test]
    fn only_loopback_and_listed_names_are_known() {
        let is_known =
            |host| known_host(&headers(header::HOST, host), &["a.test".into()]).is_some();
        assert_eq!(
            ["LOCALHOST", "127.0.0.2:1", "[::1]:1", "A.test:1"].map(is_known),
            [true; 4]
        );
        let foreign = ["localhost.b.test", "b.a.test", "b@localhost", "0.0.0.0", ""];
        assert_eq!(foreign.map(is_known), [false; 5]);
    }

    #[test]
    fn another_port_or_scheme_is_another_origin() {
        let host = Authority::from_static("localhost:1");
        let is_own = |origin| is_own_origin(&headers(header::ORIGIN, origin), &host, false, None);
        let origins = [
            "http://localhost:1",
            "http://localhost:12",
            "https://localhost:1",
            "null",
        ];
        assert_eq!(origins.map(is_own), [true, false, false, false]);
        assert!(!is_own_origin(&HeaderMap::new(), &host, false, None));
    }
}
