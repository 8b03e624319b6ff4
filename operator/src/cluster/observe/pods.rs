//! The state of a broker's pod: whether it serves, and if it cannot, why.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use kube::{ResourceExt, api::DynamicObject};
use serde::Deserialize;

use crate::{
    cluster::model::{
        names::{COMPONENT, CONTROLLER},
        pod_revision::{RESTARTED_AT, STARTUP, Startup},
        scheduling::ZONE,
        task::GATE,
    },
    crd::upkeep::Failover,
};

/// A broker's pod.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct BrokerPod {
    /// Its name. The next pod of this broker has the same name.
    pub name: String,
    /// Its uid. No other pod ever has it.
    pub uid: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its annotations.
    pub annotations: BTreeMap<String, String>,
    /// The names of its containers' ports.
    pub port_names: Vec<String>,
    /// When it was created.
    pub created: Option<Timestamp>,
    /// The zone that it is pinned to, if any.
    pub zone: Option<String>,
    /// The node that it runs on, once it has one.
    pub node: Option<String>,
    /// The IP address of that node.
    pub node_address: Option<String>,
    /// Since when the operator's [`GATE`] keeps it from starting.
    pub held_since: Option<Timestamp>,
    /// Its IP address, once it has one.
    pub address: Option<String>,
    /// The start time of its process, if it runs.
    pub running_since: Option<Timestamp>,
    /// Whether clients can use it. False while it is terminating, although Kubernetes reports it as
    /// ready until its process ends.
    pub ready: bool,
    /// When it last became ready, if it is ready.
    pub ready_since: Option<Timestamp>,
    /// The finalizers that keep it after its termination.
    pub finalizers: Vec<String>,
    /// Whether it is terminating.
    pub terminating: bool,
    /// The deadline of its termination.
    pub gone_by: Option<Timestamp>,
    /// The revision of the StatefulSet's template that it was made from.
    pub revision: Option<String>,
    /// The settings with which its broker was started, if its annotation has them.
    pub startup: Option<Startup>,
    /// The last `kubectl rollout restart` before it was made.
    pub restarted_at: Option<String>,
    /// The reason why it does not run, if a person must act.
    pub stuck: Option<Stuck>,
    /// Kubernetes' message about why it has no node yet, such as a scheduling gate.
    pub scheduling_message: Option<String>,
    /// The last crash of its broker, or the failure of its node.
    pub failover: Option<Failover>,
}

/// Why a pod does not run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stuck {
    /// Kubernetes' word for it, such as `ImagePullBackOff`.
    pub reason: String,
    /// Kubernetes' message about it.
    pub message: String,
}

/// Reasons of waiting containers that do not resolve by themselves.
const STUCK: [&str; 8] = [
    "CrashLoopBackOff",
    "CreateContainerConfigError",
    "CreateContainerError",
    "ErrImageNeverPull",
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
    "RunContainerError",
];

/// The reason of a pod for which there is no node.
pub const UNSCHEDULABLE: &str = "Unschedulable";

/// The container of the broker. A pod may have others.
const BROKER: &str = "broker";

const NODE_NOT_READY: &str = "NodeNotReady";

/// The reason of a restart whose cause is lost. The kubelet's garbage collection can remove a dead
/// container before the pod's status has described it.
pub const RESTARTED: &str = "Restarted";

/// The fields of a pod that the operator reads.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Fields {
    spec: Spec,
    status: Status,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Spec {
    node_name: Option<String>,
    node_selector: BTreeMap<String, String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Status {
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    #[serde(rename = "hostIP")]
    host_ip: Option<String>,
    conditions: Vec<Condition>,
    init_container_statuses: Vec<Container>,
    container_statuses: Vec<Container>,
}

impl Status {
    fn broker(&self) -> Option<&Container> {
        let containers = self.container_statuses.iter();
        containers.min_by_key(|container| container.name != BROKER)
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Condition {
    last_transition_time: Option<String>,
    #[serde(rename = "type")]
    type_: String,
    status: String,
    reason: String,
    message: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Container {
    name: String,
    ready: bool,
    restart_count: u32,
    state: State,
    last_state: State,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct State {
    waiting: Option<Details>,
    running: Option<Running>,
    terminated: Option<Details>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Running {
    started_at: Option<Timestamp>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Details {
    exit_code: i32,
    finished_at: Option<String>,
    reason: String,
    message: String,
}

/// Whether so many brokers serve, and no pod is on its way. Brokers that have left the cluster may
/// run for another moment, so the number alone proves nothing.
pub fn all_serve(pods: &[BrokerPod], replicas: usize) -> bool {
    let ready = pods.iter().filter(|pod| pod.ready).count();
    (1..=ready).contains(&replicas) && pods.iter().all(|pod| pod.ready || pod.terminating)
}

impl BrokerPod {
    /// Whether its node lacks the role `broker`.
    pub fn is_controller_only(&self) -> bool {
        self.labels
            .get(COMPONENT)
            .is_some_and(|it| it == CONTROLLER)
    }

    /// Whether the scheduler has found no node for it.
    pub fn is_unschedulable(&self) -> bool {
        self.stuck
            .as_ref()
            .is_some_and(|it| it.reason == UNSCHEDULABLE)
    }

    /// Whether it is a broker that clients can use.
    pub fn serves_clients(&self) -> bool {
        self.ready && !self.is_controller_only()
    }

    /// Whether its kubelet has stopped reporting. A request to its broker would only time out.
    pub fn is_on_silent_node(&self) -> bool {
        self.failover
            .as_ref()
            .is_some_and(|it| it.reason == NODE_NOT_READY)
    }

    /// Whether its process began less than a minute ago and is not ready yet.
    pub fn is_starting(&self, now: Timestamp) -> bool {
        let is_recent = |since| now.duration_since(since).as_mins() < 1;
        !self.ready && self.running_since.is_some_and(is_recent)
    }

    /// Reads a pod.
    pub fn new(pod: DynamicObject) -> Result<Self, serde_json::Error> {
        let name = pod.name_any();
        let uid = pod.uid().unwrap_or_default();
        let gone_by = pod.metadata.deletion_timestamp.as_ref().map(|time| time.0);
        let terminating = gone_by.is_some();
        let revision = pod.labels().get("controller-revision-hash").cloned();
        let restarted_at = pod.annotations().get(RESTARTED_AT).cloned();
        let startup = pod.annotations().get(STARTUP);
        let startup = startup.and_then(|text| serde_json::from_str(text).ok());
        let created = pod.creation_timestamp().map(|time| time.0);
        let finalizers = pod.finalizers().to_vec();
        let gates = pod.data["spec"]["schedulingGates"].as_array();
        let is_held = gates.into_iter().flatten().any(|gate| gate["name"] == GATE);
        let port_names = port_names(&pod);
        let Fields { mut spec, status } = serde_json::from_value(pod.data)?;
        let is_ready = |it: &&Condition| it.type_ == "Ready" && it.status == "True";
        let ready = status
            .conditions
            .iter()
            .find(is_ready)
            .filter(|_| !terminating);
        let ready_since = ready.and_then(|it| it.last_transition_time.as_ref()?.parse().ok());
        let ready = ready.is_some();
        let running = status.broker().and_then(|it| it.state.running.as_ref());
        let running_since = running.and_then(|running| running.started_at);
        let failover = failover(&name, &status).filter(|_| !terminating);
        let mut conditions = status.conditions.into_iter();
        let scheduling = conditions.find(|it| it.type_ == "PodScheduled" && it.status != "True");
        let scheduling_message = scheduling.as_ref().map(|it| it.message.clone());
        let unscheduled = scheduling
            .filter(|it| it.reason == UNSCHEDULABLE)
            .map(|it| Stuck {
                reason: it.reason,
                message: it.message,
            });
        let first = status.init_container_statuses.into_iter();
        let stuck = first.chain(status.container_statuses).find_map(stuck);
        Ok(Self {
            name,
            uid,
            labels: pod.metadata.labels.unwrap_or_default(),
            annotations: pod.metadata.annotations.unwrap_or_default(),
            port_names,
            created,
            zone: spec.node_selector.remove(ZONE),
            node: spec.node_name,
            held_since: created.filter(|_| is_held),
            address: status.pod_ip,
            node_address: status.host_ip,
            running_since,
            ready,
            ready_since,
            finalizers,
            terminating,
            gone_by,
            revision,
            startup,
            restarted_at,
            stuck: unscheduled.or(stuck),
            scheduling_message,
            failover,
        })
    }
}

fn port_names(pod: &DynamicObject) -> Vec<String> {
    let containers = pod.data["spec"]["containers"]
        .as_array()
        .into_iter()
        .flatten();
    let ports = containers.filter_map(|it| it["ports"].as_array()).flatten();
    let names = ports.filter_map(|port| port["name"].as_str());
    names.map(str::to_owned).collect()
}

fn failover(pod: &str, status: &Status) -> Option<Failover> {
    let container = status.broker()?;
    let ready = status.conditions.iter().find(|it| it.type_ == "Ready")?;
    // The node controller changes only the condition. A kubelet would also change the container.
    let mut all = status.container_statuses.iter();
    let is_unexplained = all.all(|it| it.ready) && ready.status != "True";
    // Readiness gates, and sidecars among the init containers, also keep a pod from being ready.
    let is_held = ["ReadinessGatesNotReady", "ContainersNotReady"].contains(&&*ready.reason);
    let (time, reason) = if is_unexplained && !is_held {
        (ready.last_transition_time.clone(), NODE_NOT_READY)
    } else if let (1.., None, Some(running)) = (
        container.restart_count,
        &container.last_state.terminated,
        &container.state.running,
    ) {
        (running.started_at.map(|it| it.to_string()), RESTARTED)
    } else {
        let mut ends = container
            .state
            .terminated
            .iter()
            .chain(&container.last_state.terminated);
        let crash = ends.find(|end| end.exit_code != 0)?;
        (crash.finished_at.clone(), crash.reason.as_str())
    };
    Some(Failover {
        pod: pod.to_owned(),
        time: time?,
        reason: reason.to_owned(),
    })
}

fn stuck(container: Container) -> Option<Stuck> {
    let Details {
        reason, message, ..
    } = container.state.waiting?;
    // The last message of an ended container says more than the message about its restart.
    let last_words = container.last_state.terminated.map(|end| end.message);
    let message = last_words.filter(|it| !it.is_empty()).unwrap_or(message);
    let message = match &*container.name {
        "" | BROKER => message,
        other => format!("container {other}: {message}"),
    };
    let is_stuck = STUCK.contains(&reason.as_str());
    is_stuck.then_some(Stuck { reason, message })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(status: &Value) -> BrokerPod {
        let pod = json!({
            "metadata": { "name": "demo-broker-0", "uid": "1" },
            "spec": { "nodeName": "node1", "containers": [] },
            "status": status,
        });
        BrokerPod::new(serde_json::from_value(pod).unwrap()).unwrap()
    }

    #[test]
    fn a_pod_that_crashes_again_and_again_tells_its_last_words() {
        let stuck = pod(&json!({ "containerStatuses": [{
            "state": { "waiting": { "reason": "CrashLoopBackOff", "message": "back-off 10s" } },
            "lastState": { "terminated": { "exitCode": 1, "message": "the port is taken" } },
        }]}));
        let stuck = stuck.stuck.unwrap();
        assert_eq!(
            (&*stuck.reason, &*stuck.message),
            ("CrashLoopBackOff", "the port is taken")
        );
        let creating = json!([{ "state": { "waiting": { "reason": "ContainerCreating" } } }]);
        assert_eq!(pod(&json!({ "containerStatuses": creating })).stuck, None);
    }

    #[test]
    fn other_containers_are_not_taken_for_the_broker_but_can_hold_up_its_pod() {
        let running = json!({ "running": { "startedAt": "2026-01-01T00:00:00Z" } });
        let no_image = json!({ "waiting": { "reason": "ErrImagePull", "message": "not found" } });
        let starting = pod(&json!({
            "conditions": [{
                "type": "Ready", "status": "False", "lastTransitionTime": "2026-01-01T00:00:00Z",
            }],
            "initContainerStatuses": [{ "name": "setup", "state": no_image }],
            "containerStatuses": [
                { "name": "agent", "ready": true, "state": running },
                { "name": "broker" },
            ],
        }));
        assert_eq!((starting.running_since, starting.failover), (None, None));
        assert_eq!(
            starting.stuck.unwrap().message,
            "container setup: not found"
        );
    }

    #[test]
    fn a_pod_that_is_about_to_go_is_not_ready() {
        let ready = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
        assert!(pod(&ready).ready);
        let leaving = json!({
            "metadata": { "name": "demo-broker-0", "deletionTimestamp": "2026-01-01T00:00:00Z" },
            "status": ready,
        });
        let leaving = BrokerPod::new(serde_json::from_value(leaving).unwrap()).unwrap();
        assert!(!leaving.ready);
    }

    #[test]
    fn readiness_and_missing_nodes_are_conditions() {
        let conditions = |type_: &str, status: &str, reason: &str| {
            let condition = json!({
                "type": type_, "status": status, "reason": reason, "message": "m"
            });
            pod(&json!({ "conditions": [condition] }))
        };
        assert!(conditions("Ready", "True", "").ready);
        assert!(!conditions("Ready", "False", "").ready);
        let unscheduled = conditions("PodScheduled", "False", "Unschedulable");
        assert_eq!(unscheduled.stuck.unwrap().reason, UNSCHEDULABLE);
    }
}
