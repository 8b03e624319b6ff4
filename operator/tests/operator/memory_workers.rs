//! The workers of the KafkaConnect `pipes` in memory, with the kubelet that starts them. The
//! scenario `connect` of `tests/e2e` checks the same behaviour on real workers.
#![allow(clippy::unwrap_used)]

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use k8s_openapi::jiff::Timestamp;
use odradek_operator::{
    connect::rest::{Call, Transport},
    kubernetes::secret::entry,
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::api_server::ApiServer;

pub(crate) const COPIES: &str = "/api/v1/namespaces/default/secrets/pipes-workers-secrets";
const START: Duration = Duration::from_secs(4);
/// The tasks of a worker that has left stay unassigned this long.
pub(crate) const DELAY: Duration = Duration::from_secs(30);

pub(crate) fn pod_path(pod: &str) -> String {
    format!("/api/v1/namespaces/default/pods/{pod}")
}

/// Whether the Secret [`COPIES`] has a file with this value.
pub(crate) fn has_copy(copies: &Value, value: &str) -> bool {
    let mut files = copies["data"].as_object().into_iter().flatten();
    files.any(|(name, _)| entry(copies, name).unwrap().contains(value))
}

/// A clock that follows the virtual time of this thread's test.
pub(crate) fn now() -> Timestamp {
    thread_local!(static BEGIN: Instant = Instant::now());
    "2026-01-01T00:00:00Z".parse::<Timestamp>().unwrap() + BEGIN.with(Instant::elapsed)
}

#[derive(Debug, Clone)]
pub(crate) struct Connector {
    pub(crate) config: Value,
    /// `RUNNING`, `PAUSED` or `STOPPED`.
    pub(crate) target: String,
    /// The trace of its failed task.
    pub(crate) failure: Option<String>,
    pub(crate) has_failed_itself: bool,
    pub(crate) worker: String,
}

impl Connector {
    pub(crate) fn new(config: Value, target: &str) -> Self {
        Self {
            config,
            target: target.to_owned(),
            failure: None,
            has_failed_itself: false,
            worker: "pipes-worker-1".to_owned(),
        }
    }
}

struct Process {
    uid: Value,
    started: Instant,
    /// `broken` never serves, and `bare` has no plugin.
    image: Value,
    /// The mounted Secret, and the pod's annotations when the kubelet last read it.
    files: (Value, Value),
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) connectors: BTreeMap<String, Connector>,
    /// All changes, as method and path.
    pub(crate) changes: Vec<String>,
    /// The number of changes that get the status 409.
    pub(crate) rebalances: usize,
    /// When each worker last left, and whether it could write the states of its tasks.
    pub(crate) left: BTreeMap<String, (Instant, bool)>,
    processes: BTreeMap<String, Process>,
}

#[derive(Clone, Default)]
pub(crate) struct MemoryWorkers(pub(crate) Arc<Mutex<State>>);

impl MemoryWorkers {
    pub(crate) fn transport(&self) -> Transport {
        let state = Arc::clone(&self.0);
        Arc::new(move |call| {
            let state = Arc::clone(&state);
            Box::pin(async move {
                if call.body.to_string().contains("slow") {
                    sleep(Duration::from_secs(90)).await;
                }
                let (status, body) = state.lock().answer(&call)?;
                Ok((status, body.to_string().into()))
            })
        })
    }

    /// Starts the workers of new pods, and gives changed pods the present Secret.
    pub(crate) fn run_kubelet(&self, server: &ApiServer) {
        server.run_pods();
        let pods = server.select(|it| it.contains("/pods/pipes-worker-"));
        let mut state = self.0.lock();
        let uids: Vec<_> = pods.values().map(|it| &it["metadata"]["uid"]).collect();
        let ended = (state.processes).extract_if(.., |_, it| !uids.contains(&&it.uid));
        let ended: Vec<_> = ended
            .map(|(pod, _)| (pod, (Instant::now(), true)))
            .collect();
        state.left.extend(ended);
        for (path, pod) in &pods {
            let metadata = &pod["metadata"];
            let name = metadata["name"].as_str().unwrap().to_owned();
            let restarts = i32::from(state.left.get(&name).is_some_and(|it| !it.1));
            let process = state.processes.entry(name).or_insert_with(|| {
                let running = json!({ "running": { "startedAt": format!("{:.0}", now()) } });
                let containers =
                    json!([{ "name": "worker", "state": running, "restartCount": restarts }]);
                server.patch(
                    path,
                    json!({ "status": { "containerStatuses": containers } }),
                );
                Process {
                    uid: metadata["uid"].clone(),
                    started: Instant::now(),
                    image: pod["spec"]["containers"][0]["image"].clone(),
                    files: Default::default(),
                }
            });
            if process.files.1 != metadata["annotations"] {
                let files = server.get(COPIES).unwrap_or_default();
                process.files = (files, metadata["annotations"].clone());
            }
        }
    }

    /// Kills a worker. The status topic keeps the states of its tasks.
    pub(crate) fn kill(&self, pod: &str) {
        let mut state = self.0.lock();
        state.processes.remove(pod);
        state.left.insert(pod.to_owned(), (Instant::now(), false));
    }

    pub(crate) fn take_changes(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().changes)
    }

    pub(crate) fn connector(&self, name: &str) -> Option<Connector> {
        self.0.lock().connectors.get(name).cloned()
    }

    pub(crate) fn edit(&self, name: &str, edit: impl FnOnce(&mut Connector)) {
        if let Some(connector) = self.0.lock().connectors.get_mut(name) {
            edit(connector);
        }
    }

    /// Whether the pod of any worker has a file with this value.
    pub(crate) fn holds(&self, value: &str) -> bool {
        let state = self.0.lock();
        state
            .processes
            .values()
            .any(|it| has_copy(&it.files.0, value))
    }

    /// A value of a connector's config, as its task gets it.
    pub(crate) fn resolved(&self, name: &str, key: &str) -> Option<String> {
        let state = self.0.lock();
        let connector = state.connectors.get(name)?;
        let process = state.processes.values().next()?;
        Some(process.resolve(connector.config[key].as_str()?))
    }
}

impl Process {
    fn serves(&self) -> bool {
        self.image != "broken" && START <= self.started.elapsed()
    }

    /// A reference to a missing file stays as it is, and fails a task.
    fn resolve(&self, text: &str) -> String {
        let files = self.files.0["data"].as_object().into_iter().flatten();
        files.fold(text.to_owned(), |text, (name, _)| {
            let reference = format!("${{odradek-secrets:/odradek.private/secrets/{name}:value}}");
            let content = entry(&self.files.0, name).unwrap();
            text.replace(&reference, content.strip_prefix("value=").unwrap())
        })
    }
}

impl State {
    pub(crate) fn serving(&self) -> BTreeSet<&str> {
        let serving = self.processes.iter().filter(|(_, it)| it.serves());
        serving.map(|(pod, _)| pod.as_str()).collect()
    }

    fn answer(&mut self, call: &Call) -> Result<(u16, Value), String> {
        let pod = call.host.split('.').next().unwrap();
        let process = self.processes.get(pod).filter(|it| it.serves());
        let process = process.ok_or("connection refused")?;
        let refusal = |status, message: String| Ok((status, json!({ "message": message })));
        let parts: Vec<_> = call.path.split(['/', '?']).skip(1).collect();
        let line = format!("{} {}", call.method, call.path);
        match (call.method.as_str(), &parts[..]) {
            ("GET", ["health"]) => return Ok((200, Value::Null)),
            ("GET", ["connectors", _]) => return Ok((200, self.list())),
            ("GET", ["connector-plugins", _]) => {
                let plugin =
                    (process.image != "bare").then(|| json!({ "class": "a.SourceConnector" }));
                return Ok((200, Value::from_iter(plugin)));
            }
            ("PUT", ["connector-plugins", ..]) => {
                return refusal(
                    500,
                    format!("no class {}", process.resolve(&call.body.to_string())),
                );
            }
            _ => {}
        }
        if let Some(fewer) = self.rebalances.checked_sub(1) {
            self.rebalances = fewer;
            return refusal(409, "a rebalance is expected".to_owned());
        }
        let config = call.body.get("config").unwrap_or(&call.body).clone();
        for process in self.processes.values().filter(|it| it.serves()) {
            let resolved = process.resolve(&config.to_string());
            assert!(
                !resolved.contains("${odradek"),
                "a worker lacks a file of {resolved}"
            );
        }
        if let Some(value) = config["invalid"].as_str() {
            return refusal(400, format!("Invalid value {}", process.resolve(value)));
        }
        self.changes.push(line);
        let ["connectors", name, rest @ ..] = &parts[..] else {
            let name = call.body["name"].as_str().unwrap().to_owned();
            if self.connectors.contains_key(&name) {
                return refusal(409, "it exists".to_owned());
            }
            let target = call.body["initial_state"].as_str().unwrap();
            self.connectors.insert(name, Connector::new(config, target));
            return Ok((201, Value::Null));
        };
        let Some(connector) = self.connectors.get_mut(*name) else {
            return refusal(404, "no such connector".to_owned());
        };
        match rest {
            [] => drop(self.connectors.remove(*name)),
            ["config"] => *connector = Connector::new(config, &connector.target),
            ["restart", _] if connector.config["fails"].is_string() => {}
            ["restart", _] => (connector.failure, connector.has_failed_itself) = (None, false),
            ["resume"] => "RUNNING".clone_into(&mut connector.target),
            ["pause"] => "PAUSED".clone_into(&mut connector.target),
            ["stop"] => (connector.target, connector.failure) = ("STOPPED".to_owned(), None),
            _ => panic!("Connect has no {}", call.path),
        }
        Ok((200, Value::Null))
    }

    fn list(&mut self) -> Value {
        let serving: Vec<_> = self.serving().into_iter().map(str::to_owned).collect();
        let mut all = json!({});
        for (name, it) in &mut self.connectors {
            let left = self
                .left
                .get(&it.worker)
                .filter(|it| it.0.elapsed() < DELAY);
            if left.is_none() && !serving.contains(&it.worker) {
                it.worker.clone_from(&serving[0]);
            }
            let process = self.processes.get(&it.worker).filter(|it| it.serves());
            let process = process.filter(|_| it.target != "STOPPED");
            if process.is_some_and(|own| own.resolve(&it.config.to_string()).contains("${odradek"))
            {
                it.failure = Some("ConfigException: Could not read properties".to_owned());
            }
            let instance = |failure: Option<&str>| {
                let state = match (left, failure) {
                    (Some((_, true)), _) => "UNASSIGNED",
                    (_, Some(_)) => "FAILED",
                    _ => &it.target,
                };
                let worker = format!("{}.pipes-workers.default.svc:8443", it.worker);
                json!({ "id": 0, "state": state, "worker_id": worker, "trace": failure })
            };
            let task = (it.target != "STOPPED").then(|| instance(it.failure.as_deref()));
            let tasks = Value::from_iter(task);
            let own = instance(it.has_failed_itself.then_some("java.lang.Error"));
            all[name] = json!({
                "info": { "config": it.config, "tasks": tasks },
                "status": { "connector": own, "tasks": tasks },
            });
        }
        all
    }
}
