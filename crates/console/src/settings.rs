//! The settings of a console, and the rules that refuse unsafe ones.

use odradek_client::{Address, Mechanism};
use odradek_connection::base_url::BaseUrl;

/// The settings of a console. They do not change while it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The broker that runs this console.
    pub node_id: i32,
    /// The addresses of the Kafka listener. Command lines show the first one.
    pub bootstrap_servers: Vec<Address>,
    /// The SASL mechanisms of that listener. Without any, everybody is `User:ANONYMOUS`.
    pub mechanisms: Vec<Mechanism>,
    /// `console.hosts`: the names, without a port, that browsers may use besides loopback.
    pub hosts: Vec<String>,
    /// `console.public.url`: the address of the console at a reverse proxy.
    pub public_url: Option<BaseUrl>,
    /// `console.anonymous`: allows a console without a login on other addresses than loopback.
    pub allows_anonymous: bool,
    /// `console.read.only`: refuses all changes.
    pub is_read_only: bool,
    /// Whether the broker has `tier.url`. Only then the menu has the page of the bucket.
    pub has_bucket: bool,
}

/// Why a console would be unsafe on an address other than loopback.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnsafeSettings {
    /// Passwords would cross the network as plain text.
    #[error("a console with a login needs https, unless it is on loopback without a public URL")]
    LoginWithoutTls,
    /// Everybody in the network could use the console.
    #[error(
        "a console without a login needs console.anonymous=true, unless it is on loopback \
         without a public URL"
    )]
    Anonymous,
}

impl Settings {
    /// Checks the settings for a port with these properties.
    pub fn check(&self, is_loopback: bool, has_tls: bool) -> Result<(), UnsafeSettings> {
        match self.has_login() {
            _ if is_loopback && self.public_url.is_none() => Ok(()),
            true if !self.is_https(has_tls) => Err(UnsafeSettings::LoginWithoutTls),
            false if !self.allows_anonymous => Err(UnsafeSettings::Anonymous),
            _ => Ok(()),
        }
    }

    /// Whether browsers use TLS. Behind a proxy, the TLS of the port says nothing about that.
    pub(crate) fn is_https(&self, has_tls: bool) -> bool {
        self.public_url.as_ref().map_or(has_tls, BaseUrl::is_https)
    }

    /// The prefix of each URL that a browser gets: empty, or a path such as `/kafka`.
    pub(crate) fn base_path(&self) -> &str {
        self.public_url.as_ref().map_or("", BaseUrl::path)
    }

    pub(crate) fn has_login(&self) -> bool {
        !self.mechanisms.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn off_loopback_a_login_needs_tls_and_no_login_needs_consent() {
        let mut settings = Settings {
            node_id: 1,
            bootstrap_servers: Vec::new(),
            mechanisms: Vec::new(),
            hosts: Vec::new(),
            public_url: None,
            allows_anonymous: false,
            is_read_only: false,
            has_bucket: false,
        };
        assert_eq!(settings.check(true, false), Ok(()));
        assert_eq!(settings.check(false, true), Err(UnsafeSettings::Anonymous));
        settings.allows_anonymous = true;
        assert_eq!(settings.check(false, false), Ok(()));
        settings.mechanisms.push(Mechanism::Plain);
        assert_eq!(
            settings.check(false, false),
            Err(UnsafeSettings::LoginWithoutTls)
        );
        assert_eq!(settings.check(false, true), Ok(()));
        assert_eq!(settings.check(true, false), Ok(()));

        settings.public_url = "http://a.test".parse().ok();
        assert_eq!(
            settings.check(true, true),
            Err(UnsafeSettings::LoginWithoutTls)
        );
        settings.public_url = "https://a.test".parse().ok();
        assert_eq!(settings.check(false, false), Ok(()));
        settings.mechanisms.clear();
        settings.allows_anonymous = false;
        assert_eq!(settings.check(true, true), Err(UnsafeSettings::Anonymous));
    }
}
