//! Tells the pods of brokers from other pods with the cluster's label.
//!
//! Invariant: the name decides, because labels can be copied and edited.

use kube::{
    Api, ResourceExt,
    api::{DynamicObject, ListParams},
};
use serde_json::Value;

use crate::cluster::model::{metadata::Texts, names::Names};

/// A pod with the cluster's label that is no broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForeignPod {
    /// Its name.
    pub name: String,
    /// Its labels.
    pub labels: Texts,
}

/// The brokers' pods, and the foreign ones. A pod of these StatefulSets is found without its label.
pub(super) async fn read(
    api: &Api<DynamicObject>,
    names: &Names,
    sets: Vec<&Value>,
) -> kube::Result<(Vec<DynamicObject>, Vec<ForeignPod>)> {
    let labelled = ListParams::default().labels(&names.selector_text());
    let mut brokers = Vec::new();
    let mut foreign = Vec::new();
    for pod in api.list(&labelled).await? {
        let name = pod.name_any();
        if names.is_pod(&name) && (!names.is_of_pool(&name) || mounts_config(&pod, names)) {
            brokers.push(pod);
        } else {
            let labels = pod.labels().clone();
            foreign.push(ForeignPod { name, labels });
        }
    }
    for set in sets {
        let prefix = set["metadata"]["name"].as_str().unwrap_or_default();
        for ordinal in 0..set["spec"]["replicas"].as_u64().unwrap_or(0) {
            let name = format!("{prefix}-{ordinal}");
            if brokers.iter().all(|pod| pod.name_any() != name) {
                let pod = api.get_opt(&name).await?;
                brokers.extend(pod.filter(|pod| mounts_config(pod, names)));
            }
        }
    }
    Ok((brokers, foreign))
}

/// The volumes of a pod cannot be edited.
fn mounts_config(pod: &DynamicObject, names: &Names) -> bool {
    let mut volumes = pod.data["spec"]["volumes"].as_array().into_iter().flatten();
    volumes.any(|volume| volume["configMap"]["name"] == names.brokers())
}
