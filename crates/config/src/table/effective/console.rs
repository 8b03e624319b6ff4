//! The keys of the web console.

use super::{Key, Kind, key};

/// See the module's documentation.
pub(super) const KEYS: &[Key] = &[
    key(
        "console.listener",
        Kind::Text,
        None,
        "Odradek only: `host:port` of the web console. Port `0` takes any free port. An empty \
         value disables the console. Without this key the console takes `127.0.0.1:9580` or \
         another free port, unless `admin.listener` is empty or `admin.bootstrap` is set.",
    ),
    key(
        "console.kafka.listener",
        Kind::Text,
        None,
        "Odradek only: the name of the listener to which the console connects, with the \
         credentials of each person. The default is the first listener with SASL, or else the \
         first one. It cannot be a listener that demands a client certificate, or the inter-broker \
         listener unless there is no other listener.",
    ),
    key(
        "console.hosts",
        Kind::List,
        None,
        "Odradek only: the host names or addresses, without a port, by which browsers reach the \
         console. Loopback needs no entry. The console refuses all other names.",
    ),
    key(
        "console.public.url",
        Kind::Text,
        None,
        "Odradek only: the URL of the console behind a reverse proxy or an Ingress, such as \
         `https://tools.example.com/kafka`. Its host needs no entry in `console.hosts`. A console \
         with a login needs `https` here, and one without a login needs `console.anonymous`.",
    ),
    key(
        "console.anonymous",
        Kind::Boolean,
        Some("false"),
        "Odradek only: allows a console without a login off loopback, or with a public URL. \
         Everybody who reaches it acts as `User:ANONYMOUS`.",
    ),
    key(
        "console.read.only",
        Kind::Boolean,
        Some("false"),
        "Odradek only: whether the console refuses all changes.",
    ),
    key(
        "console.ssl.enable",
        Kind::Boolean,
        Some("false"),
        "Odradek only: whether the console uses HTTPS. It uses the `ssl.*` keys, with or without \
         the prefix `listener.name.console.`. A console with a login needs HTTPS, except on \
         loopback or behind a proxy that terminates TLS (`console.public.url`).",
    ),
];
