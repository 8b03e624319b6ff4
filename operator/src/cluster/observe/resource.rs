//! Reads the KafkaCluster itself, also one that this operator does not understand.
//!
//! The API server may store such a resource after a rollback of the operator, or in a field without
//! a type. It must not break the list of all clusters, and it needs a status.

use kube::{Api, Client};
use serde::Deserialize;
use serde_json::{Value, json};

use super::stored_defaults::{self, Doubt};
use crate::{
    cluster::model::names::Names,
    crd::cluster::{KafkaCluster, KafkaClusterSpec},
    kubernetes::stored::Stored,
};

/// A KafkaCluster, as far as the operator understands it.
#[derive(Debug)]
pub struct Parsed {
    /// The resource. If it has a mistake, it lacks the unreadable fields and is paused.
    pub resource: KafkaCluster,
    /// The first field that cannot be read, and why.
    pub mistake: Option<String>,
    /// The values that may be stored defaults.
    pub doubt: Option<Box<Doubt>>,
}

/// Parses the resource. A status that cannot be read is written anew.
pub fn parse(stored: Stored<KafkaCluster>) -> Parsed {
    let (mut spec, mistake) = match KafkaClusterSpec::deserialize(&stored.spec) {
        Ok(spec) => (spec, None),
        Err(error) => {
            let (spec, mistake) = readable_part(&stored.spec);
            let whole = || format!("spec cannot be read: {error}");
            (spec, Some(mistake.unwrap_or_else(whole)))
        }
    };
    let doubt = stored_defaults::remove(&stored, &mut spec);
    let resource = KafkaCluster {
        metadata: stored.metadata,
        spec,
        status: serde_json::from_value(stored.status).ok(),
    };
    Parsed {
        resource,
        mistake,
        doubt,
    }
}

/// A paused specification with the fields that can be read, and the first field that cannot.
fn readable_part(spec: &Value) -> (KafkaClusterSpec, Option<String>) {
    let mut readable = json!({ "storage": { "size": "1Gi" } });
    let mut mistake = None;
    for (name, value) in spec.as_object().into_iter().flatten() {
        let mut larger = readable.clone();
        larger[name] = value.clone();
        match KafkaClusterSpec::deserialize(&larger) {
            Ok(_) => readable = larger,
            Err(error) => {
                mistake.get_or_insert_with(|| format!("spec.{name} cannot be read: {error}"));
            }
        }
    }
    readable["paused"] = true.into();
    let spec = serde_json::from_value(readable).expect("only storage.size is required");
    (spec, mistake)
}

/// The KafkaClusters in the namespace of a cluster.
pub fn clusters(client: &Client, names: &Names) -> Api<Stored<KafkaCluster>> {
    Api::namespaced(client.clone(), names.namespace())
}

/// Reads the KafkaCluster. `None` if it is deleted.
pub async fn read(client: &Client, names: &Names) -> kube::Result<Option<Parsed>> {
    let stored = clusters(client, names).get_opt(names.cluster()).await?;
    let stored = stored.filter(|it| it.metadata.deletion_timestamp.is_none());
    Ok(stored.map(parse))
}
