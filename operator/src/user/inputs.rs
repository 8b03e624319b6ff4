//! Notices changes of the objects that users depend on, such as a Secret with a password.
//!
//! The operator asks for the version of each object. A watch would need the right to list the
//! Secrets of every namespace with a user.

use std::collections::{BTreeMap, VecDeque};

use futures_util::{StreamExt, stream};
use kube::{Api, Client, api::DynamicObject};
use serde_json::Value;

use super::CONCURRENCY;
use crate::kubernetes::manifest::Kind;

/// One check asks for this many Secrets of users, so that thousands of them cause no high load.
const OUTPUTS_PER_CHECK: usize = 100;

/// The kind, the namespace and the name of an object.
type Key = (Kind, String, String);

/// The `resourceVersion` of objects; `None` for a missing one.
#[derive(Debug, Default)]
pub struct Inputs {
    /// The objects that are read.
    sources: BTreeMap<Key, Option<String>>,
    /// The Secrets that the operator has written, in the order of their next checks.
    outputs: VecDeque<(Key, Option<String>)>,
}

impl Inputs {
    /// Notes an object as it was read.
    pub(super) fn add(&mut self, kind: Kind, namespace: &str, name: &str, object: Option<&Value>) {
        let version = object.and_then(|it| it["metadata"]["resourceVersion"].as_str());
        let key = (kind, namespace.to_owned(), name.to_owned());
        self.sources.insert(key, version.map(str::to_owned));
    }

    /// Notes the Secret of a user. A person may edit or delete it to get another password.
    pub(super) fn add_output(&mut self, namespace: &str, name: &str, version: Option<String>) {
        let key = (Kind::Secret, namespace.to_owned(), name.to_owned());
        self.outputs.push_back((key, version));
    }

    /// Adds the sources of another user. Two versions of one object count as a change.
    pub(super) fn merge(&mut self, other: Self) {
        for (key, version) in other.sources {
            let known = self.sources.entry(key).or_insert_with(|| version.clone());
            if *known != version {
                *known = Some(String::new());
            }
        }
    }

    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        self.sources.is_empty() && self.outputs.is_empty()
    }

    /// Whether a source or one of the next outputs has changed, or cannot be read.
    pub async fn have_changed(&mut self, client: &Client) -> bool {
        let count = self.outputs.len().min(OUTPUTS_PER_CHECK);
        let mut due = Vec::from_iter(self.sources.clone());
        due.extend(self.outputs.iter().take(count).cloned());
        self.outputs.rotate_left(count);
        let checks = due
            .into_iter()
            .map(async |((kind, namespace, name), known)| {
                let api: Api<DynamicObject> =
                    Api::namespaced_with(client.clone(), &namespace, &kind.resource());
                match api.get_metadata_opt(&name).await {
                    Ok(object) => object.and_then(|it| it.metadata.resource_version) != known,
                    Err(_) => true,
                }
            });
        let checks = stream::iter(checks).buffer_unordered(CONCURRENCY);
        checks.any(std::future::ready).await
    }
}
