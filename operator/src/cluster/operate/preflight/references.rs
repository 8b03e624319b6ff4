//! Checks that the Secrets, ConfigMaps and PVCs of a pod exist, with the keys that it needs.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Pods, PreflightFailure, items};

/// The keys that a pod needs, by the resource and name of their object.
type References<'a> = BTreeMap<(&'static str, &'a str), BTreeSet<&'a str>>;

const CLAIMS: &str = "persistentvolumeclaims";

pub(super) async fn check(pods: &Pods<'_>) -> Result<(), PreflightFailure> {
    let mut references = References::new();
    collect(&pods.new["spec"], &mut references);
    for ((resource, name), keys) in references {
        let path = pods.path(resource);
        let object = if resource == CLAIMS {
            let mut all = pods.list(&path, "").await?.into_iter();
            let claim = all.find(|it| it["metadata"]["name"] == name);
            claim.filter(|it| it["metadata"]["deletionTimestamp"].is_null())
        } else {
            pods.get(&path, name).await?
        };
        let Some(object) = object else {
            return Err(PreflightFailure::Refused(format!(
                "{resource}/{name} is missing. Create it, or correct its name in the KafkaCluster"
            )));
        };
        let lacks =
            |key: &&str| object["data"][key].is_null() && object["binaryData"][key].is_null();
        if let Some(key) = keys.into_iter().find(lacks) {
            return Err(PreflightFailure::Refused(format!(
                "{resource}/{name} has no key {key}. Add it, or correct the key in the KafkaCluster"
            )));
        }
    }
    Ok(())
}

/// Volumes, projections, `env` and `envFrom` use the same few field names.
fn collect<'a>(value: &'a Value, found: &mut References<'a>) {
    for item in items(value) {
        collect(item, found);
    }
    for (field, source) in value.as_object().into_iter().flatten() {
        let resource = match field.as_str() {
            "secret" | "secretRef" | "secretKeyRef" | "nodePublishSecretRef" => "secrets",
            "configMap" | "configMapRef" | "configMapKeyRef" => "configmaps",
            // The StatefulSet creates the broker's own PVC.
            "persistentVolumeClaim" if value["name"] != "data" => CLAIMS,
            _ => {
                collect(source, found);
                continue;
            }
        };
        let name = ["name", "secretName", "claimName"]
            .iter()
            .find_map(|it| source[it].as_str());
        if let Some(name) = name.filter(|_| source["optional"] != true) {
            let keys = items(&source["items"])
                .chain([source])
                .filter_map(|it| it["key"].as_str());
            found.entry((resource, name)).or_default().extend(keys);
        }
    }
}
