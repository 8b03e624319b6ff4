//! Brings the values of Secrets to the workers, as files of one Secret that all of them mount.
//!
//! A config names a file, and a file never changes. So a new value is a new config: the workers
//! validate it, and restart the connector's tasks for it, but no worker restarts.
//!
//! Invariant: a file stays while a config on the workers names it.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use serde_json::{Value, json};

use super::config::{Config, Piece, check_resolved, mistake, pieces};
use crate::{
    connect::{
        config::SECRETS_PROVIDER,
        error::Hindrance,
        names::{CONNECT, ConnectNames, SECRETS_FOLDER},
        rest::Connectors,
        store::{Store, fingerprint},
    },
    crd::{connect::KafkaConnect, mirror::Source},
    kubernetes::secret::{encode, entry},
};

/// The file with a digest of the names of all others. The kubelet replaces all files at once.
const VERSION: &str = "version";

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
    let external = connect.spec.external_kafka.iter();
    if name == store.names.workers() || external.flat_map(Source::secrets).any(|it| it == name) {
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

/// The files, by name.
pub(super) struct Copies {
    files: BTreeMap<String, String>,
    /// Those that the configs of this reconciliation name.
    wanted: BTreeSet<String>,
}

impl Copies {
    pub(super) fn read(secret: Option<&Value>) -> Self {
        let keys = secret.and_then(|it| it["data"].as_object()).into_iter();
        let names = keys.flat_map(|it| it.keys()).filter(|it| *it != VERSION);
        let files = names.filter_map(|it| Some((it.clone(), entry(secret?, it)?)));
        Self {
            files: files.collect(),
            wanted: BTreeSet::new(),
        }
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
                        bound += &reference(&self.file(secret, key, &text)?);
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
    fn file(&mut self, secret: &Value, key: &str, text: &str) -> Result<String, Hindrance> {
        let found = self.files.iter().find(|(_, it)| *it == text);
        let metadata = &secret["metadata"];
        let source = json!([metadata["uid"], metadata["resourceVersion"], key]);
        let name = found.map_or_else(|| fingerprint(&source.to_string()), |it| it.0.clone());
        let others = self.files.iter().filter(|(other, _)| **other != name);
        let bytes: usize = others.map(|(name, it)| name.len() + it.len()).sum();
        if BYTES_MAX < bytes + text.len() {
            let message = "the values of all connectors' Secrets together would exceed 1 MB: use \
                           another KafkaConnect";
            return Err(Hindrance::permanent("NoSecret", message));
        }
        self.files.insert(name.clone(), text.to_owned());
        self.wanted.insert(name.clone());
        Ok(name)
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

    /// The Secret with the files that are wanted, `sent` to the workers or `running` there, and its
    /// version.
    pub(super) fn document(&self, running: &Connectors, sent: &[&Config]) -> (Value, String) {
        let running = running.values().flat_map(|it| it.info.config.values());
        let values = running
            .flatten()
            .chain(sent.iter().flat_map(|it| it.values()));
        let referring: Vec<_> = values.filter(|it| refers(it)).collect();
        let is_named = |name: &str| referring.iter().any(|it| it.contains(name));
        let kept = (self.files.iter()).filter(|it| self.wanted.contains(it.0) || is_named(it.0));
        let names: Vec<_> = kept.clone().map(|(name, _)| name).collect();
        let version = fingerprint(&json!(names).to_string());
        let files = kept.map(|(name, text)| (name.as_str(), encode(text)));
        let data = Value::from_iter(files.chain([(VERSION, encode(&version))]));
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

fn reference(file: &str) -> String {
    format!("${{{SECRETS_PROVIDER}:{SECRETS_FOLDER}:{file}}}")
}

/// The reference that a worker resolves to the version of its files.
pub(super) fn version_reference() -> String {
    reference(VERSION)
}

/// Whether a value names a file.
pub(super) fn refers(value: &str) -> bool {
    value.contains(SECRETS_FOLDER)
}
