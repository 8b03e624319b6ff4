//! Reads and writes the ConfigMap with the [`Owners`] of a cluster's topics.
//!
//! Invariant: a write fails if a person has changed the ConfigMap since it was read. A cluster that
//! has never allowed other namespaces has no such ConfigMap.

use kube::{
    Api, Client, ResourceExt,
    api::{DynamicObject, Patch, PatchParams, PostParams},
};
use odradek_client::admin::restores::BackupTopic;
use serde_json::{Value, json};

use super::owners::Owners;
use crate::{
    brokers::topics::Existing,
    cluster::{
        model::{names::Names, validate::origin},
        observe::objects::api,
    },
    crd::cluster::KafkaCluster,
    kubernetes::manifest::{Kind, Manifest},
};

/// The ConfigMap of one cluster.
pub(super) struct Record {
    /// The owners, with the changes that are not saved yet.
    pub(super) owners: Owners,
    saved: Owners,
    api: Api<DynamicObject>,
    /// The wanted object, without data.
    manifest: Manifest,
    /// The metadata of the existing object.
    metadata: Option<Value>,
    is_shared: bool,
    /// The namespace of the cluster.
    home: String,
}

/// Whether a cluster allows KafkaTopics in other namespaces.
fn is_shared(cluster: &KafkaCluster) -> bool {
    let allowed = cluster.spec.allowed_namespaces.as_ref();
    allowed.is_some_and(|it| !it.topics.is_empty())
}

impl Record {
    /// Asks nothing for a cluster that is not shared, and has no KafkaTopic or deletion.
    pub(super) async fn read(
        client: &Client,
        cluster: &KafkaCluster,
        is_unused: bool,
    ) -> kube::Result<Self> {
        let namespace = cluster.namespace().unwrap_or_default();
        let names = Names::new(&cluster.name_any(), &namespace);
        let name = names.topic_owners();
        let api = api(client, &names, Kind::ConfigMap);
        let mut stored = if is_unused && !is_shared(cluster) {
            None
        } else {
            api.get_opt(&name).await?.map(|object| json!(object))
        };
        // Argo CD would take an object without an owner for its own, and prune it.
        let document = json!({ "metadata": { "annotations": {
            "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
            "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        }}});
        let origin = origin(cluster, &names);
        let mut manifest = Manifest::new(Kind::ConfigMap, &name, &origin, document);
        // The topics are on the brokers' volumes, so their owners are retained if the volumes are.
        manifest.document["metadata"]["ownerReferences"] = json!([]);
        let owners = Owners::read(stored.as_ref());
        Ok(Self {
            saved: owners.clone(),
            owners,
            api,
            manifest,
            metadata: stored.as_mut().map(|it| it["metadata"].take()),
            is_shared: is_shared(cluster),
            home: namespace,
        })
    }

    /// Takes the owners from memory if the ConfigMap is needed and was deleted.
    pub(super) fn recover(&mut self, remembered: &Owners) {
        if self.is_shared && self.metadata.is_none() {
            self.owners = remembered.clone();
        }
    }

    /// The owners to remember.
    pub(super) fn into_saved(self) -> Owners {
        if self.metadata.is_some() {
            self.saved
        } else {
            self.owners
        }
    }

    /// Whether the cluster has a ConfigMap, or needs one.
    pub(super) fn is_kept(&self) -> bool {
        self.is_shared || self.metadata.is_some()
    }

    /// Whether a namespace is known to own a topic of the backup, or to have been its last owner.
    pub(super) fn has_owned(
        &self,
        namespace: &str,
        source: &BackupTopic,
        existing: &Existing,
    ) -> bool {
        let live = existing
            .topics
            .get(&source.name)
            .filter(|it| it.id == source.id);
        !self.is_kept() && namespace == self.home
            || live.is_some_and(|it| self.owners.of_topic(it, &self.home) == namespace)
            || self.owners.has_owned(namespace, &source.name, source.id)
    }

    /// Writes the changes, if there are any.
    pub(super) async fn save(&mut self) -> kube::Result<()> {
        let changes = self.owners.changes_since(&self.saved);
        let mut document = self.manifest.document.clone();
        let owner = |metadata: &Value| metadata["ownerReferences"][0]["uid"].clone();
        let has_its_owner = |present| owner(present) == owner(&document["metadata"]);
        let is_current = self.metadata.as_ref().is_some_and(has_its_owner);
        if !self.is_kept() || is_current && changes.is_empty() {
            return Ok(());
        }
        document["data"] = changes.into();
        let written = if let Some(present) = &self.metadata {
            document["metadata"]["resourceVersion"] = present["resourceVersion"].clone();
            let name = &self.manifest.name;
            let patch = Patch::Merge(&document);
            self.api
                .patch(name, &PatchParams::default(), &patch)
                .await?
        } else {
            let object = serde_json::from_value(document).map_err(kube::Error::SerdeError)?;
            self.api.create(&PostParams::default(), &object).await?
        };
        self.metadata = Some(json!(written.metadata));
        self.saved = self.owners.clone();
        Ok(())
    }
}
