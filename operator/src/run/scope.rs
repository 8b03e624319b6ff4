//! The namespaces that the operator watches.

use std::collections::BTreeSet;

use k8s_openapi::NamespaceResourceScope;
use kube::{Api, Client, Resource, core::PartialObjectMeta};

/// The namespaces that the operator manages.
#[derive(Debug, Clone)]
pub enum Scope {
    /// All namespaces.
    Cluster,
    /// Only this one.
    Namespace(String),
    /// Only these.
    Namespaces {
        /// The namespaces with resources of all kinds.
        managed: BTreeSet<String>,
        /// The namespaces with only KafkaTopics and KafkaUsers.
        applications: BTreeSet<String>,
    },
}

impl Scope {
    /// Where KafkaClusters, their objects, KafkaMirrors and Kafka Connect are watched.
    pub(super) fn managed(&self) -> BTreeSet<WatchScope> {
        match self {
            Self::Cluster => [WatchScope::All].into(),
            Self::Namespace(name) => [WatchScope::Namespace(name.clone())].into(),
            Self::Namespaces { managed, .. } => {
                managed.iter().cloned().map(WatchScope::Namespace).collect()
            }
        }
    }

    /// Where KafkaTopics and KafkaUsers are watched.
    pub(super) fn served(&self) -> BTreeSet<WatchScope> {
        let mut all = self.managed();
        if let Self::Namespaces { applications, .. } = self {
            all.extend(applications.iter().cloned().map(WatchScope::Namespace));
        }
        all
    }
}

/// The scope of one watch. Kubernetes has no watch for a list of namespaces.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum WatchScope {
    All,
    Namespace(String),
}

impl WatchScope {
    pub(super) fn covers(&self, namespace: &str) -> bool {
        match self {
            Self::All => true,
            Self::Namespace(name) => name == namespace,
        }
    }

    pub(super) fn metadata<K>(&self, client: &Client) -> Api<PartialObjectMeta<K>>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        self.api(client)
    }

    pub(super) fn api<K>(&self, client: &Client) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        match self {
            Self::All => Api::all(client.clone()),
            Self::Namespace(name) => Api::namespaced(client.clone(), name),
        }
    }
}
