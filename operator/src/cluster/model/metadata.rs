//! The labels and annotations that users give to pods, PVCs and Services. Pure.
//!
//! Invariant: a [`UserMetadata`] has only keys and values that Kubernetes accepts, and none that
//! the operator or Kubernetes' controllers depend on.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{endpoint::Endpoint, pod_revision::RESTARTED_AT};
use crate::{
    crd::{pod::Metadata, scalar::Scalar},
    kubernetes::difference::SPECIFIED_KEYS,
};

/// Labels or annotations.
pub type Texts = BTreeMap<String, String>;

/// The annotation that names the container for `kubectl exec` and `kubectl logs`.
pub(crate) const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The options that keep Argo CD from a PVC. It may take a PVC for a part of an application,
/// because a PVC has the label `app.kubernetes.io/instance` and no owner.
const ARGO_CD_OPTIONS: [(&str, &[&str]); 2] = [
    (
        "argocd.argoproj.io/sync-options",
        &["Prune=false", "Delete=false"],
    ),
    ("argocd.argoproj.io/compare-options", &["IgnoreExtraneous"]),
];

const RESERVED_KEYS: [&str; 7] = [
    "app.kubernetes.io/name",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/component",
    "app.kubernetes.io/managed-by",
    "controller-revision-hash",
    DEFAULT_CONTAINER,
    RESTARTED_AT,
];

const RESERVED_PREFIXES: [&str; 6] = [
    "kafka.odradek.io/",
    "apps.kubernetes.io/",
    "statefulset.kubernetes.io/",
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
    "volume.beta.kubernetes.io/",
];

/// Labels and annotations without mistakes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserMetadata {
    /// The labels.
    pub labels: Texts,
    /// The annotations.
    pub annotations: Texts,
}

/// The value of [`SPECIFIED_KEYS`].
#[derive(Default, Serialize, Deserialize)]
struct Keys {
    labels: Vec<String>,
    annotations: Vec<String>,
}

impl UserMetadata {
    /// Checks the field at `path`.
    pub(super) fn read(path: &str, specified: Option<&Metadata>) -> Result<Self, String> {
        let Some(specified) = specified else {
            return Ok(Self::default());
        };
        Ok(Self {
            annotations: texts(&format!("{path}.annotations"), &specified.annotations)?,
            ..Self::of_labels(&format!("{path}.labels"), &specified.labels)?
        })
    }

    /// Checks a field that has only labels.
    pub(super) fn of_labels(
        path: &str,
        specified: &BTreeMap<String, Scalar>,
    ) -> Result<Self, String> {
        let labels = texts(path, specified)?;
        if let Some((key, value)) = labels.iter().find(|(_, it)| !it.is_empty() && !is_word(it)) {
            return Err(format!(
                "{path}.{key} is \"{value}\", but the value of a label {WORD}"
            ));
        }
        Ok(Self {
            labels,
            annotations: Texts::new(),
        })
    }

    /// The labels of an endpoint's listener.
    pub(crate) fn of_listener(endpoint: Endpoint<'_>) -> Self {
        Self {
            labels: endpoint.fill(&endpoint.listener.labels),
            annotations: Texts::new(),
        }
    }

    /// The labels of an endpoint's listener, with its own labels and annotations.
    pub(crate) fn of_endpoint(endpoint: Endpoint<'_>) -> Self {
        let mut all = Self::of_listener(endpoint);
        if let Some(own) = endpoint.service_override() {
            all.labels.extend(endpoint.fill(&own.metadata.labels));
            all.annotations = endpoint.fill(&own.metadata.annotations);
        }
        all
    }

    /// The same, with the list of keys by which the operator later notices a removed one.
    #[must_use]
    pub(crate) fn listed(&self) -> Self {
        let mut listed = self.clone();
        if *self != Self::default() {
            let keys = Keys {
                labels: self.labels.keys().cloned().collect(),
                annotations: self.annotations.keys().cloned().collect(),
            };
            listed
                .annotations
                .insert(SPECIFIED_KEYS.to_owned(), json!(keys).to_string());
        }
        listed
    }

    /// The metadata of a PVC that has the annotations `present`. Options for Argo CD that a
    /// person has added stay, unless they contradict the operator's.
    #[must_use]
    pub(crate) fn for_claim(&self, present: &Texts) -> Self {
        let mut wanted = self.listed();
        let removed = listed_keys(present).annotations;
        for (key, ours) in ARGO_CD_OPTIONS {
            let by_hand = present
                .get(key)
                .filter(|_| !removed.iter().any(|it| it == key));
            let others = self
                .annotations
                .get(key)
                .or(by_hand)
                .map_or("", String::as_str);
            let is_other = |option: &&str| {
                let name = option.split('=').next();
                !option.is_empty() && ours.iter().all(|it| it.split('=').next() != name)
            };
            let others = others.split(',').map(str::trim).filter(is_other);
            let options: Vec<&str> = ours.iter().copied().chain(others).collect();
            wanted.annotations.insert(key.to_owned(), options.join(","));
        }
        wanted
    }

    /// The merge patch that gives this metadata to an object, unless it has it. It removes only
    /// keys that were specified earlier.
    pub(crate) fn patch(&self, labels: &Texts, annotations: &Texts) -> Option<Value> {
        let mut earlier = listed_keys(annotations);
        earlier.annotations.push(SPECIFIED_KEYS.to_owned());
        let labels = changes(&self.labels, labels, earlier.labels);
        let annotations = changes(&self.annotations, annotations, earlier.annotations);
        let is_current = labels.is_empty() && annotations.is_empty();
        (!is_current)
            .then(|| json!({ "metadata": { "labels": labels, "annotations": annotations } }))
    }
}

fn listed_keys(annotations: &Texts) -> Keys {
    let text = annotations.get(SPECIFIED_KEYS);
    let mut keys: Keys = text
        .and_then(|it| serde_json::from_str(it).ok())
        .unwrap_or_default();
    keys.labels.retain(|key| !is_reserved(key));
    keys.annotations.retain(|key| !is_reserved(key));
    keys
}

fn changes(wanted: &Texts, present: &Texts, earlier: Vec<String>) -> Map<String, Value> {
    let keys = earlier.into_iter().chain(wanted.keys().cloned());
    let changed = keys.filter(|key| wanted.get(key) != present.get(key));
    changed
        .map(|key| (key.clone(), json!(wanted.get(&key))))
        .collect()
}

fn texts(path: &str, specified: &BTreeMap<String, Scalar>) -> Result<Texts, String> {
    if let Some(key) = specified.keys().find(|key| is_reserved(key)) {
        return Err(format!(
            "{path} must not set {key}, which belongs to the operator or to Kubernetes: remove it"
        ));
    }
    if let Some(key) = specified.keys().find(|key| !is_key(key)) {
        return Err(format!(
            "{path} has the key \"{key}\", but after an optional domain and a slash, a key {WORD}"
        ));
    }
    Ok(specified
        .iter()
        .map(|(key, it)| (key.clone(), it.to_string()))
        .collect())
}

fn is_reserved(key: &str) -> bool {
    RESERVED_KEYS.contains(&key) || RESERVED_PREFIXES.iter().any(|it| key.starts_with(it))
}

const WORD: &str =
    "has at most 63 letters, digits, '-', '_' and '.', with a letter or digit at each end";

fn is_word(text: &str) -> bool {
    let is_end = |it: char| it.is_ascii_alphanumeric();
    let is_inner = |it: char| is_end(it) || "-_.".contains(it);
    text.len() <= 63
        && text.starts_with(is_end)
        && text.ends_with(is_end)
        && text.chars().all(is_inner)
}

/// Whether this can name a container or a volume, or be a part of a domain.
pub(crate) fn is_dns_label(text: &str) -> bool {
    is_word(text) && !text.contains(|it: char| it.is_ascii_uppercase() || "_.".contains(it))
}

fn is_key(key: &str) -> bool {
    match key.split_once('/') {
        Some((domain, name)) => {
            domain.len() <= 253 && domain.split('.').all(is_dns_label) && is_word(name)
        }
        None => is_word(key),
    }
}
