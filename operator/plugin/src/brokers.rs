//! The brokers of a cluster, as Kubernetes knows them.
//!
//! Ids and zones come from the brokers' configuration files, not from the names of pods. So a
//! broker without a pod is listed too.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    kubectl::{Kubectl, List},
    resource::Cluster,
};

/// The container of a pod that runs the broker.
pub(crate) const CONTAINER: &str = "broker";

/// The annotation with the settings with which a pod was started.
const STARTUP: &str = "kafka.odradek.io/startup";

/// One broker, or a controller-only node.
#[derive(Debug, Default)]
pub(crate) struct Broker {
    /// `None` if the pod has no configuration file.
    pub(crate) id: Option<i32>,
    pub(crate) zone: Option<String>,
    pub(crate) is_controller_only: bool,
    /// The name of its pod.
    pub(crate) name: String,
    pub(crate) pod: Option<Pod>,
}

/// The pod of a broker.
#[derive(Debug)]
pub(crate) struct Pod {
    pub(crate) node: Option<String>,
    /// `ready`, or the reason why it is not.
    pub(crate) state: String,
    /// Whether a program can be started in the broker's container.
    pub(crate) is_running: bool,
    /// `None` if the broker does not serve.
    pub(crate) ready_since: Option<Timestamp>,
    pub(crate) restarts: u64,
    /// Whether this broker reaches the others with mutual TLS.
    pub(crate) uses_tls: bool,
    /// The value that `spec.restartAt` had when the pod was created.
    pub(crate) restart_at: Option<String>,
    /// The path of the broker's config in its container.
    pub(crate) config_file: Option<String>,
}

impl Broker {
    pub(crate) fn ready_since(&self) -> Option<Timestamp> {
        self.pod.as_ref()?.ready_since
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.ready_since().is_some()
    }
}

/// The brokers in the order of their ids.
pub(crate) fn read(kubectl: &Kubectl, cluster: &Cluster) -> anyhow::Result<Vec<Broker>> {
    let selector = format!("--selector=kafka.odradek.io/cluster={}", cluster.name());
    let objects: List<Value> = kubectl.json(&["get", "pods,configmaps", &selector])?;
    let mut by_name = BTreeMap::<&str, Broker>::new();
    for object in &objects.items {
        if object["kind"] == "Pod" {
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            by_name.entry(name).or_default().pod = Some(Pod::new(object));
        }
        for (file, text) in object["data"].as_object().into_iter().flatten() {
            let setting = |key| {
                let mut lines = text.as_str()?.lines();
                lines.find_map(|line| line.strip_prefix(key))
            };
            if let (Some(name), Some(id)) = (file.strip_suffix(".properties"), setting("node.id="))
            {
                let broker = by_name.entry(name).or_default();
                broker.id = id.parse().ok();
                broker.is_controller_only = setting("process.roles=") == Some("controller");
                broker.zone = setting("broker.rack=").map(str::to_owned);
            }
        }
    }
    let named = by_name.into_iter().map(|(name, broker)| Broker {
        name: name.to_owned(),
        ..broker
    });
    // The file of a removed broker may outlive its pod.
    let is_wanted = |id| match cluster.status.pools.as_slice() {
        [] => (id as usize) < cluster.spec.replicas,
        pools => pools
            .iter()
            .flat_map(|it| &it.nodes)
            .any(|it| it.id == id && !it.leaving),
    };
    let exists = |it: &Broker| match it.id {
        Some(id) => it.pod.is_some() || is_wanted(id),
        None => is_broker_name(cluster.name(), &it.name),
    };
    let mut brokers: Vec<_> = named.filter(exists).collect();
    brokers.sort_by_key(|it| it.id);
    Ok(brokers)
}

/// The pods of applications may have the cluster's label, too.
fn is_broker_name(cluster: &str, pod: &str) -> bool {
    let rest = pod.strip_prefix(&format!("{cluster}-broker"));
    let parts = rest.and_then(|it| it.rsplit_once('-'));
    parts.is_some_and(|(zone, ordinal)| {
        matches!(zone.as_bytes(), [] | [b'-', b'a'..=b'z']) && ordinal.parse::<u8>().is_ok()
    })
}

impl Pod {
    fn new(pod: &Value) -> Self {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let status = &pod["status"];
        let container = find(&status["containerStatuses"], "name", CONTAINER);
        let ready = find(&status["conditions"], "type", "Ready");
        let is_terminating = pod["metadata"]["deletionTimestamp"].is_string();
        let is_running = container["state"]["running"].is_object();
        let ready_since = (ready["status"] == "True" && !is_terminating)
            .then(|| ready["lastTransitionTime"].as_str()?.parse().ok())
            .flatten();
        let reasons = [
            &container["state"]["waiting"]["reason"],
            &container["state"]["terminated"]["reason"],
            &find(&status["conditions"], "type", "PodScheduled")["reason"],
            &status["phase"],
        ];
        let state = match ready_since {
            Some(_) => Some("ready"),
            None if is_terminating => Some("terminating"),
            None if is_running => Some("not ready"),
            None => reasons.into_iter().find_map(Value::as_str),
        };
        let startup = pod["metadata"]["annotations"][STARTUP].as_str();
        let startup: Value = serde_json::from_str(startup.unwrap_or_default()).unwrap_or_default();
        let stage = startup["specified"]["network"]["stage"].as_str();
        Self {
            node: text(&pod["spec"]["nodeName"]),
            state: state.unwrap_or("unknown").to_owned(),
            is_running,
            ready_since,
            restarts: container["restartCount"].as_u64().unwrap_or(0),
            // At the stage `Accepted`, other brokers may have no port with TLS yet.
            uses_tls: matches!(stage, Some("Used" | "Required")),
            restart_at: text(&startup["specified"]["restartAt"]),
            config_file: config_file(pod),
        }
    }
}

/// The broker's first argument, with the values of its variables.
fn config_file(pod: &Value) -> Option<String> {
    let argument = find(&pod["spec"]["containers"], "name", CONTAINER)["args"][0].as_str()?;
    let metadata = &pod["metadata"];
    let with_name = argument.replace("$(POD_NAME)", metadata["name"].as_str()?);
    Some(with_name.replace("$(ODRADEK_NAMESPACE)", metadata["namespace"].as_str()?))
}

/// The item of a list whose field has this value, or null.
fn find<'a>(list: &'a Value, field: &str, value: &str) -> &'a Value {
    let mut items = list.as_array().into_iter().flatten();
    let found = items.find(|item| item[field] == value);
    found.unwrap_or(&Value::Null)
}
