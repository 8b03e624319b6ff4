//! The `console.*` keys, and the choice of the listener to which the console connects.
//!
//! **Invariant:** a configuration without these keys gets no problem from this module.

use std::collections::BTreeMap;

use odradek_connection::base_url::BaseUrl;
use odradek_connection::schema_registry::RegistrySettings;
use odradek_security::tls::{TlsSettings, server::ClientAuth};

use crate::{
    listeners::{Address, Listeners},
    problem::Problem,
    security::{self, ListenerSecurity},
    settings::Settings,
};

/// The name of the console's port in `listener.name.NAME.` and in metrics.
pub const CONSOLE_LISTENER: &str = "CONSOLE";

const LISTENER: &str = "console.listener";
const PUBLIC_URL: &str = "console.public.url";
const KAFKA_LISTENER: &str = "console.kafka.listener";

/// The settings of a console that is switched on.
#[derive(Debug, Clone)]
pub struct ConsoleConfig {
    /// `console.listener`; `None` for a free port on loopback.
    pub listener: Option<Address>,
    /// `console.kafka.listener`, in capitals.
    kafka_listener: Option<String>,
    /// `console.hosts`, in lower case.
    pub hosts: Vec<String>,
    /// `console.public.url`.
    pub public_url: Option<BaseUrl>,
    /// `console.anonymous`.
    pub allows_anonymous: bool,
    /// `console.read.only`.
    pub is_read_only: bool,
    /// The certificate of the port; `None` without `console.ssl.enable`.
    pub tls: Option<TlsSettings>,
    /// `console.schema.registry.*`.
    pub schema_registry: Option<RegistrySettings>,
}

impl ConsoleConfig {
    /// `None` if the console is switched off.
    pub(super) fn read(settings: &Settings, problems: &mut Vec<Problem>) -> Option<Self> {
        // A broker without an admin port serves no HTTP. On Kubernetes the resource decides.
        let has_admin_port = settings
            .text("admin.listener")
            .is_some_and(|it| !it.is_empty());
        let is_on_by_default = has_admin_port && !settings.boolean("admin.bootstrap");
        let text = settings.text(LISTENER);
        if text.is_none() && (settings.is_written(LISTENER) || !is_on_by_default) {
            return None;
        }
        let listener = text.and_then(Address::parse);
        if let (Some(text), None) = (text, &listener) {
            let remedy = "write it as host:port, or leave the value empty for no console";
            problems.push(settings.problem(
                LISTENER,
                format!("\"{text}\" is not an address"),
                remedy,
            ));
        }
        let hosts: Vec<_> = settings
            .list("console.hosts")
            .map(str::to_lowercase)
            .collect();
        let has_port = |host: &str| host.matches(':').count() == 1 || host.contains("]:");
        if hosts
            .iter()
            .any(|host| has_port(host) || host.contains(['/', '*']))
        {
            let what = "an entry is not a host name".to_owned();
            let remedy = "write whole names, without https:// and without a port";
            problems.push(settings.problem("console.hosts", what, remedy));
        }
        Some(Self {
            listener,
            kafka_listener: settings.text(KAFKA_LISTENER).map(str::to_uppercase),
            hosts,
            public_url: public_url(settings, problems),
            allows_anonymous: settings.boolean("console.anonymous"),
            schema_registry: schema_registry(settings, problems),
            is_read_only: settings.boolean("console.read.only"),
            tls: security::resolve_http(settings, "console.ssl.enable", CONSOLE_LISTENER, problems),
        })
    }

    /// The name of the listener to which the console connects. `None` if no listener fits.
    pub fn choose<'a>(
        &self,
        listeners: &'a Listeners,
        security: &BTreeMap<String, ListenerSecurity>,
    ) -> Option<&'a str> {
        let names = listeners.open.iter().map(|it| it.name.as_str());
        // Anonymous clients of the inter-broker listener are often super users.
        let names =
            names.filter(|name| *name != listeners.inter_broker || listeners.open.len() == 1);
        let wanted = names.filter(|name| self.kafka_listener.as_ref().is_none_or(|it| it == name));
        let usable = wanted.filter_map(|name| {
            let ListenerSecurity { tls, sasl } = security.get(name)?;
            let client_auth = tls.as_ref().map(|tls| tls.client_auth);
            (client_auth != Some(ClientAuth::Required)).then_some((name, sasl.is_none()))
        });
        let chosen = usable.min_by_key(|(_, is_anonymous)| *is_anonymous);
        chosen.map(|(name, _)| name)
    }

    /// Why a console that the configuration asks for cannot work, or would be unsafe.
    pub(super) fn problem(
        &self,
        settings: &Settings,
        listeners: &Listeners,
        security: &BTreeMap<String, ListenerSecurity>,
    ) -> Option<Problem> {
        let problem =
            |key, what: &str, remedy| Some(settings.problem(key, what.to_owned(), remedy));
        if self.listener.is_none() && self.kafka_listener.is_none() && self.public_url.is_none() {
            return None;
        }
        let Some(name) = self.choose(listeners, security) else {
            return problem(
                KAFKA_LISTENER,
                "the console has no listener to connect to",
                "name a listener that demands no client certificate, and is not the one for brokers",
            );
        };
        if let Some(url) = &self.public_url {
            return match security.get(name)?.sasl {
                Some(_) if !url.is_https() => problem(
                    PUBLIC_URL,
                    "passwords would cross the network without TLS",
                    "terminate TLS at the proxy, and begin the URL with https://",
                ),
                None if !self.allows_anonymous => problem(
                    PUBLIC_URL,
                    "everybody who reaches the proxy could use the console without a login",
                    "use a listener with SASL, or set console.anonymous=true",
                ),
                _ => None,
            };
        }
        if self.listener.as_ref().is_none_or(Address::is_loopback) {
            return None;
        }
        match security.get(name)?.sasl {
            Some(_) if self.tls.is_none() => problem(
                LISTENER,
                "passwords would cross the network without TLS",
                "set console.ssl.enable=true, or console.public.url behind a proxy that terminates \
                 TLS, or use a loopback address",
            ),
            None if !self.allows_anonymous => problem(
                LISTENER,
                "everybody in the network could use the console without a login",
                "use a listener with SASL or a loopback address, or set console.anonymous=true",
            ),
            _ => None,
        }
    }
}

fn public_url(settings: &Settings, problems: &mut Vec<Problem>) -> Option<BaseUrl> {
    let remedy = "write it like https://tools.example.com/kafka";
    let url = settings.text(PUBLIC_URL)?.parse::<BaseUrl>();
    url.map_err(|error| problems.push(settings.problem(PUBLIC_URL, error.to_string(), remedy)))
        .ok()
}

fn schema_registry(settings: &Settings, problems: &mut Vec<Problem>) -> Option<RegistrySettings> {
    let name = |key: &str| format!("console.schema.registry.{key}");
    let value = |key: &str| {
        settings
            .find(&name(key))
            .and_then(|_| settings.text(&name(key)))
    };
    RegistrySettings::read(value).unwrap_or_else(|it| {
        problems.push(settings.problem(&name(it.key), it.what, &it.remedy));
        None
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::{Surroundings, load};

    /// The chosen listener, or the problems. Spaces separate the settings.
    fn chosen(settings: &str) -> Result<Option<String>, String> {
        let common = "log.dirs=/data sasl.enabled.mechanisms=SCRAM-SHA-512 \
                      ssl.keystore.location=/key ssl.truststore.location=/trusted";
        let all = common.split(' ').chain(settings.split_whitespace());
        let all: Vec<_> = all.map(str::to_owned).collect();
        let loaded = load(None, &all, &Surroundings::default());
        let config = loaded.map_err(|problems| problems.to_string())?.config;
        let console = config.console.as_ref();
        let name = console.and_then(|it| it.choose(&config.listeners, &config.security));
        Ok(name.map(str::to_owned))
    }

    const TWO: &str = "listeners=PLAINTEXT://a:1,SSL://a:2";
    const THREE: &str = "listeners=PLAINTEXT://a:1,SSL://a:2,SASL_SSL://a:3";

    #[test]
    fn the_console_prefers_a_login_and_avoids_the_listener_of_the_brokers() {
        for (listeners, more, expected) in [
            ("", "", Some("PLAINTEXT")),
            ("", "console.listener=", None),
            ("", "admin.listener=", None),
            (
                "",
                "admin.listener= console.listener=localhost:0",
                Some("PLAINTEXT"),
            ),
            (
                "",
                "console.listener=:1 console.anonymous=true",
                Some("PLAINTEXT"),
            ),
            (
                "",
                "console.public.url=http://a console.anonymous=true",
                Some("PLAINTEXT"),
            ),
            (
                THREE,
                "console.listener=:9 console.public.url=https://a",
                Some("SASL_SSL"),
            ),
            (TWO, "", Some("SSL")),
            (TWO, "ssl.client.auth=required", None),
            (THREE, "", Some("SASL_SSL")),
            (
                THREE,
                "console.listener=:9 console.ssl.enable=true",
                Some("SASL_SSL"),
            ),
            (THREE, "console.kafka.listener=ssl", Some("SSL")),
        ] {
            let found = chosen(&format!("{listeners} {more}")).unwrap();
            assert_eq!(found.as_deref(), expected, "{listeners} {more}");
        }
    }

    #[test]
    fn an_unsafe_or_impossible_console_is_refused_with_its_remedy() {
        for (listeners, more, expected) in [
            ("", "console.public.url=/kafka", "must begin with https://"),
            (
                "",
                "console.public.url=https://localhost",
                "console.anonymous=true",
            ),
            (
                THREE,
                "console.public.url=http://a console.ssl.enable=true",
                "terminate TLS",
            ),
            ("", "console.listener=yes", "host:port"),
            ("", "console.schema.registry.url=a:8081", "http://HOST"),
            (
                "",
                "console.schema.registry.url=http://a:80811",
                "http://HOST",
            ),
            ("", "console.schema.registry.url=http://u:p@a", "user.info"),
            ("", "console.hosts=a.example:443", "without a port"),
            ("", "console.listener=:1", "console.anonymous=true"),
            (TWO, "console.kafka.listener=plaintext", "no listener"),
            ("", "console.kafka.listener=other", "no listener"),
            (
                TWO,
                "ssl.client.auth=required console.listener=localhost:0",
                "no listener",
            ),
            (
                THREE,
                "console.listener=:9 console.anonymous=true",
                "console.ssl.enable=true",
            ),
        ] {
            let problems = chosen(&format!("{listeners} {more}")).unwrap_err();
            assert!(problems.contains(expected), "{problems}");
        }
    }
}
