//! The operator's CRDs and their API discovery, for the API server in memory.

use http::StatusCode;
use serde_json::{Value, json};

use super::api_server::ApiServer;

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const GROUP: &str = "/apis/kafka.odradek.io";

/// A time between the installation of the CRDs and [`ApiServer::reinstall_crd`].
pub(crate) const CREATED: &str = "2025-06-01T00:00:00Z";

/// The answer for a CRD or for discovery, until a test changes it.
pub(crate) fn installed(path: &str) -> Option<Value> {
    if path == "/apis" {
        return Some(groups(&["kafka.odradek.io"]));
    }
    if path.strip_prefix(GROUP) == Some("/v1alpha1") {
        return Some(discovery(""));
    }
    let plural = path
        .strip_prefix(CRDS)?
        .strip_prefix('/')?
        .strip_suffix(".kafka.odradek.io")?;
    Some(crd(plural, "creationTimestamp", "2000-01-01T00:00:00Z"))
}

fn crd(plural: &str, field: &str, time: &str) -> Value {
    json!({ "metadata": { "name": format!("{plural}.kafka.odradek.io"), field: time } })
}

fn groups(names: &[&str]) -> Value {
    let groups: Value = names
        .iter()
        .map(|it| json!({ "name": it, "versions": [] }))
        .collect();
    json!({ "metadata": { "name": "apis" }, "groups": groups })
}

fn discovery(terminating: &str) -> Value {
    let resources = ["kafkaclusters", "kafkatopics", "kafkausers"].map(|name| {
        let verb = if name == terminating {
            "delete"
        } else {
            "create"
        };
        json!({ "name": name, "verbs": ["list", verb] })
    });
    json!({ "metadata": { "name": "v1alpha1" }, "resources": resources })
}

impl ApiServer {
    /// Begins the deletion of a CRD. The caller deletes its resources.
    pub(crate) fn terminate_crd(&self, plural: &str) {
        self.put(
            CRDS,
            crd(plural, "deletionTimestamp", "2026-01-01T00:00:00Z"),
        );
        self.put(GROUP, discovery(plural));
    }

    pub(crate) fn reinstall_crd(&self, plural: &str) {
        self.put(
            CRDS,
            crd(plural, "creationTimestamp", "2026-01-01T00:00:00Z"),
        );
        self.put(GROUP, discovery(""));
    }

    pub(crate) fn install_strimzi(&self) {
        self.put("", groups(&["kafka.odradek.io", "kafka.strimzi.io"]));
    }

    pub(crate) fn install_cilium(&self) {
        self.install_groups(&["cilium.io"]);
    }

    pub(crate) fn install_groups(&self, names: &[&str]) {
        self.put("", groups(&[&["kafka.odradek.io"], names].concat()));
    }

    pub(crate) fn remove_strimzi(&self) {
        self.delete("/apis");
    }

    /// Treats the operator as one without cluster-wide rights.
    pub(crate) fn hide_crds(&self) {
        self.refuse(CRDS, StatusCode::FORBIDDEN);
    }
}
