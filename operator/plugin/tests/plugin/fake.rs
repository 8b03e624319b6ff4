//! The answers of the fake `kubectl`, and the objects of a cluster `demo` with three brokers.

use std::{fs, process::Command};

use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) struct Fake(TempDir);

/// One run of the plugin.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) printed: String,
    pub(crate) errors: String,
}

impl Fake {
    /// A cluster that has been ready for years.
    pub(crate) fn new() -> Self {
        let fake = Self(tempfile::tempdir().unwrap());
        fake.answer("cluster", &cluster("Ready", "AllBrokersReady"));
        fake.answer("pods", &pods(|_, _| {}));
        for list in ["mirrors", "members", "kafkaconnects", "kafkaconnectors"] {
            fake.answer(list, &json!({ "items": [] }));
        }
        fake
    }

    pub(crate) fn answer(&self, subject: &str, answer: &(impl ToString + ?Sized)) {
        fs::write(self.0.path().join(subject), answer.to_string()).unwrap();
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap_or_default()
    }

    /// The calls of `kubectl` that contain a text.
    pub(crate) fn calls(&self, text: &str) -> Vec<String> {
        let calls = self.read("calls");
        let calls = calls.lines().filter(|call| call.contains(text));
        calls.map(str::to_owned).collect()
    }

    pub(crate) fn run(&self, arguments: &str) -> Run {
        let kubectl = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/plugin/kubectl");
        self.run_with(kubectl, arguments)
    }

    pub(crate) fn run_with(&self, kubectl: &str, arguments: &str) -> Run {
        let mut plugin = Command::new(env!("CARGO_BIN_EXE_kubectl-odradek"));
        plugin.args(arguments.split(' '));
        plugin.env("KUBECTL_PATH", kubectl);
        self.finish(plugin)
    }

    /// Runs shell commands that call `kubectl`.
    pub(crate) fn shell(&self, script: &str) -> Run {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/plugin:/usr/bin:/bin");
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).env("PATH", path);
        self.finish(shell)
    }

    fn finish(&self, mut command: Command) -> Run {
        command.current_dir(self.0.path());
        let output = command.env("FAKE", self.0.path()).output().unwrap();
        Run {
            code: output.status.code().unwrap(),
            printed: String::from_utf8(output.stdout).unwrap(),
            errors: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

impl Run {
    #[track_caller]
    pub(crate) fn succeeds_with(&self, text: &str) {
        assert!(self.code == 0 && self.printed.contains(text), "{self:#?}");
    }

    #[track_caller]
    pub(crate) fn fails_with(&self, text: &str) {
        assert!(self.code != 0 && self.errors.contains(text), "{self:#?}");
    }
}

/// The cluster, of whose three main conditions only `holding` is true.
pub(crate) fn cluster(holding: &str, reason: &str) -> Value {
    let condition = |type_| {
        let status = if type_ == holding { "True" } else { "False" };
        json!({ "type": type_, "status": status, "reason": reason, "message": "the message" })
    };
    let conditions = ["Ready", "Reconciling", "Stalled"].map(condition);
    json!({
        "kind": "KafkaCluster",
        "metadata": { "name": "demo", "namespace": "streams", "generation": 4 },
        "spec": { "replicas": 3, "rebalance": { "throttleMiBps": 50 } },
        "status": { "observedGeneration": 4, "conditions": conditions },
    })
}

/// The ConfigMap and the pods. `change` gets each pod with its broker's id, and removes it by
/// making it null. The order of the names is not that of the ids.
pub(crate) fn pods(change: impl Fn(usize, &mut Value)) -> Value {
    let mut items = Vec::new();
    let mut files = json!({});
    for (id, name) in ["demo-z", "demo-y", "demo-x"].into_iter().enumerate() {
        files[format!("{name}.properties")] = format!("broker.rack=z{id}\nnode.id={id}\n").into();
        let since = "2020-01-01T00:00:00Z";
        let mut pod = json!({
            "kind": "Pod",
            "metadata": { "name": name },
            "spec": { "nodeName": format!("node{id}") },
            "status": {
                "conditions": [{ "type": "Ready", "status": "True", "lastTransitionTime": since }],
                "containerStatuses": [
                    { "name": "agent", "restartCount": 9, "state": { "running": {} } },
                    { "name": "broker", "restartCount": 0, "state": { "running": {} } },
                ],
            },
        });
        start(&mut pod, "Required", None);
        change(id, &mut pod);
        items.extend((!pod.is_null()).then_some(pod));
    }
    // No command may take the pod of an application for a broker.
    items.push(json!({ "kind": "Pod", "metadata": { "name": "demo-broker-ui-0" } }));
    files["demo-removed.properties"] = "node.id=3\n".into();
    items.push(json!({ "kind": "ConfigMap", "data": files }));
    json!({ "items": items })
}

/// Notes in a pod with which stage of TLS and which `spec.restartAt` it was started.
pub(crate) fn start(pod: &mut Value, stage: &str, restart_at: Option<&str>) {
    let startup = json!({ "specified": { "network": { "stage": stage }, "restartAt": restart_at }});
    pod["metadata"]["annotations"]["kafka.odradek.io/startup"] = startup.to_string().into();
}

pub(crate) fn crash(pod: &mut Value) {
    pod["status"]["conditions"][0]["status"] = "False".into();
    let state = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
    pod["status"]["containerStatuses"][1] =
        json!({ "name": "broker", "restartCount": 5, "state": state });
}
