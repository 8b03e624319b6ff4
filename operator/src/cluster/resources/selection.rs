//! Keeps the brokers inside the selectors of their cluster, and other pods outside. Pure.

use serde_json::{Value, json};

use super::{build::RETIRING, write::Write};
use crate::{
    cluster::{
        model::{
            metadata::{Texts, UserMetadata},
            names::{CLUSTER, COMPONENT, CONTROLLER, Names, POD_NAME, SET},
            pod_revision::AUTOSCALER_ANNOTATIONS,
            validate::ValidCluster,
        },
        observe::{members::ForeignPod, objects::Observed, pods::BrokerPod},
    },
    crd::warnings::Warning,
};

/// Gives running pods the labels that select them, and the annotations that need no restart.
pub(super) fn pod_writes(cluster: &ValidCluster, observed: &Observed) -> Vec<Write> {
    let write = |pod: &BrokerPod| {
        let range = cluster
            .roster
            .layout()
            .range_of_pod(&cluster.names, &pod.name);
        let pool = cluster.pool_of(&pod.name);
        let annotations = pool.pod.additions.metadata.annotations.iter();
        let annotations = annotations.filter(|it| AUTOSCALER_ANNOTATIONS.contains(&it.0.as_str()));
        let specified = UserMetadata {
            labels: Texts::new(),
            annotations: annotations
                .map(|(key, it)| (key.clone(), it.to_string()))
                .collect(),
        };
        let mut wanted = specified.listed();
        wanted.labels = cluster.names.pod_labels(&pod.name);
        if range.is_some_and(|it| it.controller_only) {
            wanted
                .labels
                .insert(COMPONENT.to_owned(), CONTROLLER.to_owned());
        }
        let mut patch = wanted.patch(&pod.labels, &pod.annotations)?;
        patch["metadata"]["uid"] = json!(pod.uid);
        let name = pod.name.clone();
        Some(Write::LabelPod { name, patch })
    };
    let staying = observed.pods.iter().filter(|pod| !pod.terminating);
    staying.filter_map(write).collect()
}

/// A target port by name leaves out each pod without that port, whatever its labels. The name
/// changes with a listener's protection, so the number stands in until all brokers have the name.
/// An old port keeps its name, because the restarted brokers no longer listen on it.
pub(super) fn reach_all_brokers(bootstrap: &mut Value, observed: &Observed) {
    let ports = bootstrap["spec"]["ports"].as_array_mut();
    for port in ports.into_iter().flatten().filter(|it| {
        !it["name"]
            .as_str()
            .is_some_and(|it| it.starts_with(RETIRING))
    }) {
        let has_it = |pod: &BrokerPod| pod.port_names.iter().any(|it| port["targetPort"] == *it);
        if !observed
            .pods
            .iter()
            .all(|it| it.is_controller_only() || has_it(it))
        {
            // The name ends with the port of the pods, which may not be that of the Service.
            let name = port["targetPort"].as_str();
            if let Some(number) = name.and_then(|it| it.rsplit('-').next()?.parse::<u16>().ok()) {
                port["targetPort"] = number.into();
            }
        }
    }
}

/// Whether a foreign pod has every label of a broker's pod. No selector can leave it out.
pub(super) fn has_clone(names: &Names, observed: &Observed) -> bool {
    let has = |pod: &ForeignPod, label| pod.labels.contains_key(label);
    lookalikes(names, observed).any(|pod| has(pod, SET) && has(pod, POD_NAME))
}

/// Names a foreign pod that is in the DNS records of the headless Service.
pub(super) fn warning(names: &Names, observed: &Observed) -> Option<Warning> {
    let pod = &lookalikes(names, observed).next()?.name;
    let effect = if has_clone(names, observed) {
        "the NetworkPolicy takes it for one, and the PodDisruptionBudget is closed"
    } else {
        "the headless Service lists it"
    };
    let message = format!(
        "the pod {pod} has the labels of a broker, so {effect}: remove the label {CLUSTER} from \
         the pod and its template"
    );
    Some(Warning::new("ForeignPod", message))
}

fn lookalikes<'a>(names: &Names, observed: &'a Observed) -> impl Iterator<Item = &'a ForeignPod> {
    let mut ours = names.label_texts();
    if observed.pods.iter().any(BrokerPod::is_controller_only) {
        ours.remove(COMPONENT);
    }
    let pods = observed.foreign_pods.iter();
    pods.filter(move |pod| ours.iter().all(|(key, it)| pod.labels.get(key) == Some(it)))
}
