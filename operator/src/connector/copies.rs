//! Brings the values of Secrets to the workers, as files of one Secret that all of them mount.
//!
//! A config names a file, and a file never changes. So a new value is a new config: the workers
//! validate it, and restart the connector's tasks for it, but no worker restarts.
//!
//! Invariants:
//! - Only Secrets that the KafkaConnect allows now have files. The name of a file begins with a
//!   digest of its Secret's name, so a config shows its Secrets even after the files are gone.
//! - A file of an allowed Secret stays while a config on the workers names it.
//! - A task whose file is missing fails. Kafka's FileConfigProvider ensures that, whereas its
//!   DirectoryConfigProvider would give the task the reference as its value.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::{StreamExt, stream};
use odradek_text::properties;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::config::{Config, Piece, check_resolved, mistake, pieces};
use crate::{
    connect::{
        config::SECRETS_PROVIDER,
        error::Hindrance,
        names::{CONNECT, ConnectNames, SECRETS_FOLDER},
        rest::{Connector, Connectors},
        store::{Store, fingerprint},
    },
    crd::{connect::KafkaConnect, mirror::Source},
    kubernetes::secret::{encode, entry},
};

/// The file with a digest of the names of all others. The kubelet replaces all files at once.
const VERSION: &str = "version";

/// The only key of each file.
const KEY: &str = "value";
/// A file outlasts its last config by this time, because tasks get a new config later.
const LINGER: Duration = Duration::from_mins(10);

const VALUE_BYTES_MAX: usize = 64 << 10;
/// A Secret holds 1 MiB.
const BYTES_MAX: usize = 1_000_000;

const CONCURRENCY: usize = 8;

/// The Secrets that configs refer to, by name.
pub(super) struct Sources(BTreeMap<String, Result<Value, Hindrance>>);

impl Sources {
    pub(super) async fn read(
        store: &Store<'_>,
        connect: &KafkaConnect,
        configs: Vec<&Config>,
    ) -> Self {
        let values = configs.into_iter().flat_map(Config::values);
        let all = values.flat_map(|it| pieces(it, &store.names.namespace).unwrap_or_default());
        let names = all.filter_map(|piece| match piece {
            Piece::Secret { name, .. } => Some(name.to_owned()),
            Piece::Text(_) => None,
        });
        let reads = stream::iter(BTreeSet::from_iter(names)).map(|name| async move {
            let secret = read_source(store, connect, &name).await;
            (name, secret)
        });
        Self(reads.buffer_unordered(CONCURRENCY).collect().await)
    }
}

async fn read_source(
    store: &Store<'_>,
    connect: &KafkaConnect,
    name: &str,
) -> Result<Value, Hindrance> {
    let refused = |message| Err(Hindrance::permanent("SecretNotAllowed", message));
    let forbidden = || format!("the Secret {name} has credentials of workers: use another one");
    let ConnectNames { name: own, .. } = &store.names;
    if has_credentials(connect, name) {
        return refused(forbidden());
    }
    if !connect.spec.secrets.iter().any(|it| it == name) {
        return refused(format!(
            "add {name} to spec.secrets of the KafkaConnect {own}, which lists the Secrets that \
             connectors may read"
        ));
    }
    match store.secret(name).await? {
        Some(secret) if secret["metadata"]["labels"][CONNECT].is_null() => Ok(secret),
        Some(_) => refused(forbidden()),
        None => Err(Hindrance::missing(
            "NoSecret",
            format!("this namespace has no Secret {name}: create it, or correct spec.config"),
        )),
    }
}

fn has_credentials(connect: &KafkaConnect, secret: &str) -> bool {
    let external = connect.spec.external_kafka.iter();
    secret == ConnectNames::of(connect).workers()
        || external.flat_map(Source::secrets).any(|it| it == secret)
}

/// The beginning of the names of a Secret's files.
fn prefix(secret: &str) -> String {
    format!("{}-", fingerprint(secret))
}

/// The files that a connector's config on the workers names.
fn named_files(connector: &Connector) -> impl Iterator<Item = &str> {
    let values = connector.info.config.values().flatten();
    let paths = values.flat_map(|it| it.split(SECRETS_FOLDER).skip(1));
    paths.filter_map(|it| Some(it.strip_prefix('/')?.split_once(':')?.0))
}

/// The Secrets that a KafkaConnect allows now, as the prefixes of their files.
pub(super) struct Allowed(Vec<String>);

impl Allowed {
    pub(super) fn of(connect: &KafkaConnect) -> Self {
        let listed = connect.spec.secrets.iter();
        let allowed = listed.filter(|it| !has_credentials(connect, it));
        Self(allowed.map(|it| prefix(it)).collect())
    }

    fn has(&self, file: &str) -> bool {
        self.0.iter().any(|it| file.starts_with(it))
    }

    /// Whether a connector's config on the workers refers only to these Secrets.
    pub(super) fn covers(&self, connector: &Connector) -> bool {
        named_files(connector).all(|it| self.has(it))
    }
}

/// When a config last named each file.
pub(super) type LastNamed = BTreeMap<String, Instant>;

/// The values in the files, by name.
pub(super) struct Copies {
    files: BTreeMap<String, String>,
    /// The files that the configs of this reconciliation name.
    wanted: BTreeSet<String>,
}

impl Copies {
    pub(super) fn read(secret: Option<&Value>) -> Self {
        let keys = secret.and_then(|it| it["data"].as_object()).into_iter();
        let names = keys.flat_map(|it| it.keys()).filter(|it| *it != VERSION);
        let files = names.filter_map(|it| {
            let only = properties::parse(&entry(secret?, it)?).ok()?.pop()?;
            Some((it.clone(), only.value))
        });
        Self {
            files: files.collect(),
            wanted: BTreeSet::new(),
        }
    }

    /// Drops the files of all other Secrets. Returns whether there were any.
    pub(super) fn restrict(&mut self, allowed: &Allowed) -> bool {
        let count = self.files.len();
        self.files.retain(|name, _| allowed.has(name));
        self.files.len() < count
    }

    /// The config for the workers: each reference names a file with the present value.
    pub(super) fn bind(
        &mut self,
        mut config: Config,
        sources: &Sources,
        namespace: &str,
    ) -> Result<Config, Hindrance> {
        for (key, value) in &mut config {
            let (mut bound, mut resolved) = (String::new(), String::new());
            for piece in pieces(value, namespace).map_err(|cause| mistake(key, &cause))? {
                match piece {
                    Piece::Text(text) => {
                        bound += text;
                        resolved += text;
                    }
                    Piece::Secret { name, key } => {
                        let secret = sources.0[name].as_ref().map_err(Clone::clone)?;
                        let text = text(secret, name, key)?;
                        bound += &reference(&self.file(&prefix(name), secret, key, &text)?);
                        resolved += &text;
                    }
                }
            }
            check_resolved(key, &resolved)?;
            *value = bound;
        }
        Ok(config)
    }

    /// The name of a file follows from the version of its source, and says nothing about its text.
    fn file(
        &mut self,
        prefix: &str,
        secret: &Value,
        key: &str,
        text: &str,
    ) -> Result<String, Hindrance> {
        let found = (self.files.iter()).find(|(name, it)| name.starts_with(prefix) && *it == text);
        let metadata = &secret["metadata"];
        let source = json!([metadata["uid"], metadata["resourceVersion"], key]);
        let new = || format!("{prefix}{}", fingerprint(&source.to_string()));
        let name = found.map_or_else(new, |it| it.0.clone());
        let others = self.files.iter().filter(|(other, _)| **other != name);
        let bytes: usize = others
            .map(|(name, it)| name.len() + content(it).len())
            .sum();
        if BYTES_MAX < bytes + content(text).len() {
            let message = "the values of all connectors' Secrets together would exceed 1 MB: use \
                           another KafkaConnect";
            return Err(Hindrance::permanent("NoSecret", message));
        }
        self.files.insert(name.clone(), text.to_owned());
        self.wanted.insert(name.clone());
        Ok(name)
    }

    /// Whether [`Self::redact`] knows all values that a connector has got.
    pub(super) fn can_redact(&self, connector: &Connector) -> bool {
        named_files(connector).all(|it| self.files.contains_key(it))
    }

    /// Removes the values of Secrets from the words of a worker.
    pub(super) fn redact(&self, text: &str) -> String {
        // A message may quote a value in part, such as one line of a key.
        let lines = self.files.values().flat_map(|it| it.lines()).map(str::trim);
        let mut lines: Vec<_> = lines.filter(|it| !it.is_empty()).collect();
        lines.sort_by_key(|it| usize::MAX - it.len());
        let hide = |text: String, line: &&str| text.replace(line, "[hidden]");
        lines.iter().fold(text.to_owned(), hide)
    }

    /// The Secret with the files that are wanted or `running` on the workers, or lately were, and
    /// its version.
    pub(super) fn document(&self, running: &Connectors, last: &mut LastNamed) -> (Value, String) {
        let values = running.values().flat_map(|it| it.info.config.values());
        let referring: Vec<_> = values.flatten().filter(|it| refers(it)).collect();
        last.retain(|it, _| self.files.contains_key(it));
        for name in self.files.keys() {
            let is_named =
                self.wanted.contains(name) || referring.iter().any(|it| it.contains(name));
            if is_named || !last.contains_key(name) {
                last.insert(name.clone(), Instant::now());
            }
        }
        self.document_of(|name| last[name].elapsed() < LINGER)
    }

    /// The Secret with the chosen files, and its version.
    pub(super) fn document_of(&self, is_kept: impl Fn(&str) -> bool) -> (Value, String) {
        let kept = self.files.iter().filter(|it| is_kept(it.0));
        let names: Vec<_> = kept.clone().map(|(name, _)| name).collect();
        let version = fingerprint(&json!(names).to_string());
        let files = kept.map(|(name, text)| (name.as_str(), text));
        let files = files.chain([(VERSION, &version)]);
        let data = Value::from_iter(files.map(|(name, it)| (name, encode(&content(it)))));
        (json!({ "data": data }), version)
    }
}

fn text(secret: &Value, name: &str, key: &str) -> Result<String, Hindrance> {
    // `echo` and editors end a file with a line break.
    let text = entry(secret, key).map(|it| {
        let text = it.trim_start_matches('\u{feff}');
        text.trim_end_matches(['\r', '\n']).to_owned()
    });
    let fault = match text {
        Some(text) if (1..=VALUE_BYTES_MAX).contains(&text.len()) => return Ok(text),
        Some(text) if !text.is_empty() => "has more than 64 KiB",
        None if secret["data"][key].is_null() => "is missing",
        _ => "is empty or not UTF-8",
    };
    let message = format!("the key {key:?} of the Secret {name} {fault}");
    Err(Hindrance::permanent("NoSecret", message))
}

/// A properties file in UTF-8 that keeps every character of the value.
fn content(value: &str) -> String {
    let escaped = value
        .replace('\\', "\\\\")
        .replace('\n', "\\n")
        .replace('\r', "\\r");
    let guard = if value.starts_with([' ', '\t', '\x0c']) {
        "\\"
    } else {
        ""
    };
    format!("{KEY}={guard}{escaped}")
}

fn reference(file: &str) -> String {
    format!("${{{SECRETS_PROVIDER}:{SECRETS_FOLDER}/{file}:{KEY}}}")
}

/// The reference that a worker resolves to the version of its files.
pub(super) fn version_reference() -> String {
    reference(VERSION)
}

/// Whether a value names a file.
pub(super) fn refers(value: &str) -> bool {
    value.contains(SECRETS_FOLDER)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_file_keeps_every_character_of_its_value(value in "[ \t\x0c\r\n\\\\#=:uné]{1,6}") {
            let secret = json!({ "data": { "a": encode(&content(&value)) } });
            prop_assert_eq!(&Copies::read(Some(&secret)).files["a"], &value);
        }
    }
}
