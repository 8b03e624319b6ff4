//! The cookie of a browser, and its form token.
//!
//! The token is a MAC of the cookie, so a visitor without a login costs no memory.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use http::{HeaderMap, header, uri::Authority};
use ring::{hmac, rand};

/// 256 random bits.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Cookie([u8; 32]);

/// Makes and checks form tokens. Each start of the console has another key.
pub(crate) struct FormKey(hmac::Key);

impl Cookie {
    pub(crate) fn random() -> Self {
        Self(random_bytes())
    }

    pub(crate) fn of(headers: &HeaderMap, host: &Authority) -> Option<Self> {
        let prefix = prefix(host);
        let lines = headers.get_all(header::COOKIE).iter();
        let mut pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        let value = pairs.find_map(|pair| pair.trim_ascii().strip_prefix(prefix.as_bytes()))?;
        BASE64.decode(value).ok()?.try_into().ok().map(Self)
    }

    /// The value of the header `Set-Cookie`. Other applications behind the same proxy do not get
    /// the cookie, because they are not below `base`.
    pub(crate) fn header(&self, host: &Authority, base: &str, is_https: bool) -> String {
        let prefix = prefix(host);
        let value = BASE64.encode(self.0);
        let secure = if is_https { "; Secure" } else { "" };
        let path = if base.is_empty() { "/" } else { base };
        format!("{prefix}{value}; Path={path}; HttpOnly; SameSite=Strict{secure}")
    }
}

impl FormKey {
    pub(crate) fn random() -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, &random_bytes::<32>()))
    }

    pub(crate) fn token(&self, cookie: &Cookie) -> String {
        BASE64.encode(hmac::sign(&self.0, &cookie.0))
    }

    pub(crate) fn accepts(&self, cookie: &Cookie, token: &str) -> bool {
        BASE64
            .decode(token)
            .is_ok_and(|tag| hmac::verify(&self.0, &cookie.0, &tag).is_ok())
    }
}

/// The name has the port, because all consoles on one host share the browser's cookies.
fn prefix(host: &Authority) -> String {
    format!("odradek-{}=", host.port_u16().unwrap_or(0))
}

pub(crate) fn random_bytes<const N: usize>() -> [u8; N]
where
    [u8; N]: rand::RandomlyConstructable,
{
    rand::generate(&rand::SystemRandom::new())
        .expect("the kernel has random numbers")
        .expose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_fits_only_its_cookie_and_its_console() {
        let key = FormKey::random();
        let cookie = Cookie::random();
        let token = key.token(&cookie);
        assert!(key.accepts(&cookie, &token));
        assert!(!key.accepts(&cookie, ""));
        assert!(!key.accepts(&Cookie::random(), &token));
        assert!(!FormKey::random().accepts(&cookie, &token));
    }
}
