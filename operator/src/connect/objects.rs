//! The StatefulSet, the Service and the PodDisruptionBudget of the workers. Pure.

use k8s_openapi::{DeepMerge, api::core::v1::PodTemplateSpec};
use serde_json::{Map, Value, json};

use super::{
    config::HOST_VARIABLE,
    error::Hindrance,
    names::{CONFIG_FOLDER, CONNECT, ConnectNames, PLUGINS_FOLDER, REST_PORT, SECRETS_FOLDER},
};
use crate::{
    cluster::model::{additions::add_quotes, pod_revision::Ids},
    crd::connect::{KafkaConnect, KafkaConnectSpec, Plugin},
    kubernetes::strict,
};

/// The container of a worker.
pub const CONTAINER: &str = "worker";

pub(super) const PROPERTIES_FILE: &str = "worker.properties";
pub(super) const LOGGING_FILE: &str = "log4j2.properties";

/// The annotation of pods with a digest of the files that a worker reads at its start.
const CONFIG_DIGEST: &str = "kafka.odradek.io/config";

/// The user of `apache/kafka`.
const IMAGE_IDS: Ids = Ids {
    user: 1000,
    group: 1000,
};

/// Workers call each other by name, also while they start.
pub(super) fn service(names: &ConnectNames) -> Value {
    json!({ "spec": {
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": names.selector(),
        "ports": [{ "name": "rest", "port": REST_PORT }],
    }})
}

pub(super) fn disruption_budget(names: &ConnectNames) -> Value {
    json!({ "spec": {
        "maxUnavailable": 1,
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
        "selector": { "matchLabels": names.selector() },
    }})
}

/// `spec.podTemplate`, if it has no mistake.
pub(super) fn additions(spec: &KafkaConnectSpec) -> Result<PodTemplateSpec, Hindrance> {
    let mut template = spec
        .pod_template
        .as_ref()
        .map_or_else(|| json!({}), |it| json!(it));
    add_quotes(&mut template, false);
    strict::read("spec.podTemplate", &template).map_err(Hindrance::invalid)
}

/// The operator replaces the pods itself, because only the workers know when the tasks are back.
pub(super) fn stateful_set(
    connect: &KafkaConnect,
    config_digest: &str,
    ids: Option<Ids>,
) -> Result<Value, Hindrance> {
    let names = ConnectNames::of(connect);
    let own = json!({
        "metadata": { "labels": names.labels(), "annotations": { CONFIG_DIGEST: config_digest } },
        "spec": pod(&connect.spec, &names, ids.unwrap_or(IMAGE_IDS)),
    });
    let mut template: PodTemplateSpec = strict::read("spec", &own).map_err(Hindrance::invalid)?;
    template.merge_from(additions(&connect.spec)?);
    let mut template = json!(template);
    template["metadata"]["labels"][CONNECT] = names.name.as_str().into();
    Ok(json!({ "spec": {
        "replicas": connect.spec.replicas,
        "serviceName": names.workers(),
        "podManagementPolicy": "Parallel",
        "updateStrategy": { "type": "OnDelete" },
        "selector": { "matchLabels": names.selector() },
        "template": template,
    }}))
}

fn pod(spec: &KafkaConnectSpec, names: &ConnectNames, ids: Ids) -> Value {
    let spread = ["topology.kubernetes.io/zone", "kubernetes.io/hostname"].map(|key| {
        json!({
            "topologyKey": key,
            "maxSkew": 1,
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": { "matchLabels": names.selector() },
        })
    });
    let secret = |name: String| json!({ "secretName": name, "defaultMode": 0o440 });
    json!({
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": 60,
        "topologySpreadConstraints": spread,
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": ids.user,
            "runAsGroup": ids.group,
            "fsGroup": ids.group,
            "seccompProfile": { "type": "RuntimeDefault" },
        },
        "initContainers": Value::from_iter(spec.plugins.iter().map(|it| copier(spec, it))),
        "containers": [worker(spec, names)],
        "volumes": [
            { "name": "odradek-config", "secret": secret(names.config()) },
            { "name": "odradek-secrets", "secret": secret(names.copies()) },
            { "name": "odradek-plugins", "emptyDir": {} },
            { "name": "odradek-tmp", "emptyDir": {} },
        ],
    })
}

fn copier(spec: &KafkaConnectSpec, plugin: &Plugin) -> Value {
    let Plugin { name, image, path } = plugin;
    json!({
        "name": format!("plugin-{name}"),
        "image": image,
        "command": ["cp", "-RLf", format!("{path}/."), format!("{PLUGINS_FOLDER}/{name}")],
        "volumeMounts": [{ "name": "odradek-plugins", "mountPath": PLUGINS_FOLDER }],
        "resources": resources(spec),
        "securityContext": restricted(),
    })
}

/// The kubelet has no certificate, so its probe only sees that the JVM has opened the port.
fn worker(spec: &KafkaConnectSpec, names: &ConnectNames) -> Value {
    let resources = resources(spec);
    let heap = match resources["limits"]["memory"] {
        Value::Null => "-Xmx768m",
        _ => "-XX:MaxRAMPercentage=70",
    };
    let logging = format!("-Dlog4j2.configurationFile={CONFIG_FOLDER}/{LOGGING_FILE}");
    let file = format!("{CONFIG_FOLDER}/{PROPERTIES_FILE}");
    let mut command = vec![
        "java",
        heap,
        "-XX:+ExitOnOutOfMemoryError",
        // A restarted worker has its old name and a new address.
        "-Dsun.net.inetaddr.ttl=5",
        "-Dsun.net.inetaddr.negative.ttl=1",
        // A connector's own Kafka clients could otherwise read any file (CVE-2024-31141).
        "-Dorg.apache.kafka.automatic.config.providers=none",
        &logging,
    ];
    command.extend(spec.jvm_options.iter().map(String::as_str));
    let main = "org.apache.kafka.connect.cli.ConnectDistributed";
    command.extend(["-cp", &spec.class_path, main, &file]);
    json!({
        "name": CONTAINER,
        "image": spec.image,
        "command": command,
        "env": [
            { "name": "POD_NAME", "valueFrom": { "fieldRef": { "fieldPath": "metadata.name" } } },
            { "name": HOST_VARIABLE, "value": names.host("$(POD_NAME)") },
        ],
        "ports": [{ "name": "rest", "containerPort": REST_PORT }],
        "readinessProbe": { "tcpSocket": { "port": "rest" }, "periodSeconds": 2 },
        "resources": resources,
        "securityContext": restricted(),
        "volumeMounts": [
            { "name": "odradek-config", "mountPath": CONFIG_FOLDER, "readOnly": true },
            { "name": "odradek-secrets", "mountPath": SECRETS_FOLDER, "readOnly": true },
            { "name": "odradek-plugins", "mountPath": PLUGINS_FOLDER, "readOnly": true },
            { "name": "odradek-tmp", "mountPath": "/tmp" },
        ],
    })
}

fn resources(spec: &KafkaConnectSpec) -> Value {
    let Some(specified) = &spec.resources else {
        return json!({ "requests": { "cpu": "250m", "memory": "1Gi" } });
    };
    let [requests, limits] = [&specified.requests, &specified.limits].map(|amounts| {
        let texts = amounts
            .iter()
            .map(|(key, it)| (key.clone(), it.to_string().into()));
        texts.collect::<Map<_, _>>()
    });
    json!({ "requests": requests, "limits": limits })
}

fn restricted() -> Value {
    json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "capabilities": { "drop": ["ALL"] },
    })
}
