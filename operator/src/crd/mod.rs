//! The custom resources: their specifications, their statuses, and their definitions for the API
//! server.
//!
//! - [`cluster`]: the resource `KafkaCluster`
//! - [`pool`], `node`: its node pools, and the settings of each
//! - [`security`]: its listeners, authorization and certificates
//! - [`listener_options`]: the parts of a listener that refer to other systems
//! - [`services`]: the settings of its Services, and the addresses of single brokers
//! - [`console`], [`metrics`]: its web console, and how it is scraped
//! - [`audit`], [`topic_policy`]: its audit log, and its rules for topics
//! - [`bucket`]: its bucket, and the restore of a backup
//! - [`upkeep`], [`auto_rebalance`]: its upgrades, repairs, volume growth and rebalancing
//! - `topic_numbers`: its defaults for topics, from `topicDefaults` and `config`
//! - [`topic_deletion`]: its safeguards against deleted KafkaTopics
//! - [`topic`], [`topic_restore`]: the resource `KafkaTopic`
//! - [`user`]: the resource `KafkaUser`
//! - [`mirror`]: the resource `KafkaMirror`
//! - [`connect`], [`connector`]: the resources `KafkaConnect` and `KafkaConnector`
//! - [`namespaces`], [`namespace_pattern`]: the namespaces that a cluster allows
//! - [`admission`]: decides whether a topic or a user may use its cluster
//! - [`grants`]: the names and ACLs that users of these namespaces may have
//! - [`budget`]: how much each of these namespaces may use
//! - [`pod`]: additions to a cluster's pods, claims and Services
//! - `quantity`: the schemas of sizes, CPU and memory
//! - [`scalar`]: values that YAML may read as numbers or as text
//! - [`conditions`]: the part of every status that tools read
//! - [`warnings`]: the condition for likely mistakes
//!
//! Invariant: every list, map and text has a length limit, because the API server refuses rules
//! whose cost it cannot estimate. Rules find as many mistakes as possible when a resource is
//! applied, with a message that names the field. The operator makes only the checks that no rule
//! can make.

pub mod admission;
pub mod audit;
pub mod auto_rebalance;
pub mod bucket;
pub mod budget;
pub mod cluster;
pub mod conditions;
pub mod connect;
pub mod connector;
pub mod console;
pub mod grants;
pub mod listener_options;
pub mod metrics;
pub mod mirror;
pub mod namespace_pattern;
pub mod namespaces;
mod node;
pub mod pod;
pub mod pool;
mod quantity;
pub mod scalar;
pub mod security;
pub mod services;
pub mod topic;
pub mod topic_deletion;
pub(crate) mod topic_numbers;
pub mod topic_policy;
pub mod topic_restore;
pub mod upkeep;
pub mod user;
pub mod warnings;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use serde_json::{Value, json};

use self::{
    cluster::KafkaCluster, connect::KafkaConnect, connector::KafkaConnector, mirror::KafkaMirror,
    topic::KafkaTopic, user::KafkaUser,
};

/// A manifest that cannot be written as YAML.
#[derive(Debug, thiserror::Error)]
#[error("write the manifest of {name}")]
pub struct ManifestError {
    name: String,
    source: serde_yaml::Error,
}

/// The file names and contents of the custom resource definitions.
pub fn manifests() -> Result<Vec<(String, String)>, ManifestError> {
    let definitions = [
        KafkaCluster::crd(),
        KafkaTopic::crd(),
        KafkaUser::crd(),
        KafkaMirror::crd(),
        KafkaConnect::crd(),
        KafkaConnector::crd(),
    ];
    definitions.iter().map(manifest).collect()
}

fn manifest(definition: &CustomResourceDefinition) -> Result<(String, String), ManifestError> {
    let name = definition.spec.names.plural.clone();
    let mut document = json!(definition);
    document["metadata"]["annotations"] = json!({
        // Without the definition, Kubernetes deletes every resource of its kind.
        "helm.sh/resource-policy": "keep",
    });
    // Flux and other users of kstatus take a resource without any status for ready.
    let schema = &mut document["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    schema["properties"]["status"]["default"] = json!({ "observedGeneration": 0 });
    simplify(&mut document);
    match serde_yaml::to_string(&document) {
        Ok(text) => Ok((format!("{name}.yaml"), text)),
        Err(source) => Err(ManifestError { name, source }),
    }
}

/// Removes fields that the API server does not know. It would drop them, and tools that compare the
/// manifest with the cluster would always report a difference.
///
/// A `null` in place of an optional value then counts as absent, for the rules too.
fn simplify(document: &mut Value) {
    match document {
        Value::Object(members) => {
            members.retain(|name, value| match name.as_str() {
                "nullable" => !value.is_boolean(),
                "additionalProperties" => *value != json!(true),
                "shortNames" | "categories" | "selectableFields" => *value != json!([]),
                _ => !value.is_null(),
            });
            members.values_mut().for_each(simplify);
        }
        Value::Array(items) => items.iter_mut().for_each(simplify),
        _ => {}
    }
}

#[cfg(test)]
#[path = "crd_tests.rs"]
mod tests;
