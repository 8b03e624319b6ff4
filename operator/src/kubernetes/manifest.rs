//! An object that the operator wants, as a JSON document like a manifest for `kubectl apply`.
//!
//! Objects are built with the types of `k8s-openapi`, and kept as documents, because all kinds are
//! compared with existing objects in the same way.

use kube::core::{ApiResource, GroupVersionKind};
use serde::Serialize;
use serde_json::{Value, json};

/// The kinds of objects that the operator writes, in the order of writing. StatefulSets create
/// pods, so the objects that pods need come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// The identity of the pods.
    ServiceAccount,
    /// Configuration files.
    ConfigMap,
    /// Secrets of a cluster.
    Secret,
    /// How many pods may be evicted at once. A refused Service must not keep it from closing.
    PodDisruptionBudget,
    /// Host names and addresses.
    Service,
    /// The allowed sources of connections.
    NetworkPolicy,
    /// Pods with their volumes.
    StatefulSet,
    /// Metrics for Prometheus. Last, because this kind exists only if the Prometheus operator is
    /// installed.
    PodMonitor,
    /// A request to cert-manager.
    Certificate,
    /// A host of an ingress controller.
    Ingress,
    /// A host of a Gateway.
    TlsRoute,
    /// The same in the Gateway API before 1.5.
    TlsRouteAlpha,
    /// A host of OpenShift's router.
    Route,
}

impl Kind {
    /// The kinds that do not depend on listeners, in the order of writing.
    pub const ALL: [Self; 8] = [
        Self::ServiceAccount,
        Self::ConfigMap,
        Self::Secret,
        Self::PodDisruptionBudget,
        Self::Service,
        Self::NetworkPolicy,
        Self::StatefulSet,
        Self::PodMonitor,
    ];

    /// Group, version, kind and plural, as the API server knows them.
    fn names(self) -> (&'static str, &'static str, &'static str, &'static str) {
        match self {
            Self::ServiceAccount => ("", "v1", "ServiceAccount", "serviceaccounts"),
            Self::ConfigMap => ("", "v1", "ConfigMap", "configmaps"),
            Self::Secret => ("", "v1", "Secret", "secrets"),
            Self::Service => ("", "v1", "Service", "services"),
            Self::PodDisruptionBudget => (
                "policy",
                "v1",
                "PodDisruptionBudget",
                "poddisruptionbudgets",
            ),
            Self::NetworkPolicy => (
                "networking.k8s.io",
                "v1",
                "NetworkPolicy",
                "networkpolicies",
            ),
            Self::PodMonitor => ("monitoring.coreos.com", "v1", "PodMonitor", "podmonitors"),
            Self::Certificate => ("cert-manager.io", "v1", "Certificate", "certificates"),
            Self::Ingress => ("networking.k8s.io", "v1", "Ingress", "ingresses"),
            Self::TlsRoute => ("gateway.networking.k8s.io", "v1", "TLSRoute", "tlsroutes"),
            Self::TlsRouteAlpha => (
                "gateway.networking.k8s.io",
                "v1alpha2",
                "TLSRoute",
                "tlsroutes",
            ),
            Self::Route => ("route.openshift.io", "v1", "Route", "routes"),
            Self::StatefulSet => ("apps", "v1", "StatefulSet", "statefulsets"),
        }
    }

    /// The resource under which the API server serves this kind.
    pub fn resource(self) -> ApiResource {
        let (group, version, kind, plural) = self.names();
        let kind = GroupVersionKind::gvk(group, version, kind);
        ApiResource::from_gvk_with_plural(&kind, plural)
    }

    /// The kind by its name in manifests.
    pub fn text(self) -> &'static str {
        self.names().2
    }
}

/// A wanted object.
#[derive(Debug, Clone, PartialEq)]
pub struct Manifest {
    /// Its kind.
    pub kind: Kind,
    /// Its name, unique among its kind and namespace.
    pub name: String,
    /// The whole document, without the fields that only Kubernetes sets.
    pub document: Value,
}

impl Manifest {
    /// Adds name, namespace, labels and owner to an object of this kind.
    pub fn of(kind: Kind, name: &str, origin: &Origin, object: &impl Serialize) -> Self {
        Self::new(kind, name, origin, json!(object))
    }

    /// Adds kind, name, namespace, labels and owner to a document.
    pub fn new(kind: Kind, name: &str, origin: &Origin, mut document: Value) -> Self {
        let resource = kind.resource();
        document["apiVersion"] = resource.api_version.into();
        document["kind"] = resource.kind.into();
        let metadata = &mut document["metadata"];
        metadata["name"] = name.into();
        metadata["namespace"] = origin.namespace.clone().into();
        for (key, value) in origin.labels.as_object().into_iter().flatten() {
            metadata["labels"][key] = value.clone();
        }
        metadata["ownerReferences"] = Value::from(vec![origin.owner.clone()]);
        Self {
            kind,
            name: name.to_owned(),
            document,
        }
    }
}

/// The common metadata of all objects of one owner.
#[derive(Debug, Clone, PartialEq)]
pub struct Origin {
    /// The namespace of the objects.
    pub namespace: String,
    /// The labels of the objects.
    pub labels: Value,
    /// The owner reference: Kubernetes deletes them with their owner.
    pub owner: Value,
}
