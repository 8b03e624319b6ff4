//! An API server in memory: enough of it for server-side apply, lists by label, watches, status
//! and deletion.
//!
//! On request it also simulates Kubernetes' controllers: it creates pods and volumes for
//! StatefulSets, and deletes objects that have lost their owner. An evicted pod is gone at once: no
//! disruption budget keeps an operator from evicting too many.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

use axum::body::Body as Answer;
use futures_util::stream;
use http::{Method, Request, Response, StatusCode};
use kube::client::Body;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};
use tower::{BoxError, service_fn, util::BoxCloneService};

/// An API server; clones share its state.
#[derive(Clone, Default)]
pub(crate) struct ApiServer {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// Objects by their path.
    objects: BTreeMap<String, Value>,
    /// The number of deletions at each path.
    deletions: BTreeMap<String, u32>,
    version: u64,
    /// The events for watches, in the order of versions.
    changes: Vec<Change>,
    /// The last version, for watches that wait.
    news: watch::Sender<u64>,
    /// All requests, as method and path.
    requests: Vec<String>,
    writes: Vec<String>,
    /// After this total number of writes, no request is answered any more.
    dies_after: Option<usize>,
    /// Paths whose requests get this status.
    refused: Vec<(String, StatusCode)>,
    /// A merge patch that somebody else writes to this path, right before the operator does.
    rival: Option<(String, Value)>,
}

/// One event line for the watches of its object.
struct Change {
    version: u64,
    path: String,
    line: String,
}

const CORE: &str = "/api/v1/namespaces/default";
const CLUSTERS: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters";

impl ApiServer {
    /// The HTTP service for a client.
    pub(crate) fn service(&self) -> BoxCloneService<Request<Body>, Response<Answer>, BoxError> {
        let server = self.clone();
        BoxCloneService::new(service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move { server.answer(request).await }
        }))
    }

    /// An independent server with the same objects, but without the operator's Events.
    pub(crate) fn fork(&self) -> Self {
        let old = self.state.lock();
        let mut state = State {
            objects: old.objects.clone(),
            deletions: old.deletions.clone(),
            version: old.version,
            ..State::default()
        };
        state.objects.retain(|it, _| !it.contains("events.k8s.io"));
        let state = Arc::new(Mutex::new(state));
        Self { state }
    }

    /// Creates or replaces an object, as `kubectl apply` would.
    pub(crate) fn put(&self, collection: &str, mut object: Value) {
        let mut state = self.state.lock();
        let name = object["metadata"]["name"]
            .as_str()
            .expect("a name")
            .to_owned();
        let namespace = split_namespace(collection).map_or("default", |(it, _)| it);
        object["metadata"]["namespace"] = namespace.into();
        state.store(&format!("{collection}/{name}"), object);
    }

    /// Creates or changes the KafkaCluster `demo`.
    pub(crate) fn put_cluster(&self, spec: Value) {
        self.put_cluster_of_size(spec, "1Gi");
    }

    /// The same with volumes of this size.
    pub(crate) fn put_cluster_of_size(&self, mut spec: Value, size: &str) {
        spec["storage"] = json!({ "size": size });
        self.put(
            CLUSTERS,
            json!({
                "apiVersion": "kafka.odradek.io/v1alpha1",
                "kind": "KafkaCluster",
                "metadata": { "name": "demo" },
                "spec": spec,
            }),
        );
    }

    /// The object at a path, if there is one.
    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        self.state.lock().objects.get(path).cloned()
    }

    /// The KafkaCluster `demo`.
    pub(crate) fn cluster(&self) -> Value {
        self.get(&format!("{CLUSTERS}/demo"))
            .expect("the cluster was created")
    }

    /// The replicas of the StatefulSet of a cluster without zones.
    pub(crate) fn wanted_pods(&self) -> u64 {
        let set = self.get("/apis/apps/v1/namespaces/default/statefulsets/demo-broker");
        let set = set.expect("the cluster was created");
        set["spec"]["replicas"].as_u64().expect("a number")
    }

    /// Changes an object by a merge patch.
    pub(crate) fn patch(&self, path: &str, patch: Value) {
        let mut state = self.state.lock();
        let object = state.patched(path, patch).expect("the object exists");
        state.store(path, object);
    }

    /// Deletes an object, as `kubectl delete` would.
    pub(crate) fn delete(&self, path: &str) {
        let deleted = self.state.lock().delete(path);
        assert!(deleted.is_some(), "there is no {path}");
    }

    /// The requests since the last call.
    pub(crate) fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().requests)
    }

    /// All events.
    pub(crate) fn events(&self) -> Vec<Value> {
        let state = self.state.lock();
        let events = state.objects.iter();
        let events = events.filter(|(path, _)| path.contains("/events/"));
        events.map(|(_, event)| event.clone()).collect()
    }

    /// The writes since the last call.
    pub(crate) fn take_writes(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().writes)
    }

    /// Answers nothing after `writes` more writes, as if the operator had been killed.
    pub(crate) fn die_after(&self, writes: Option<usize>) {
        let mut state = self.state.lock();
        state.dies_after = writes.map(|writes| writes + state.writes.len());
    }

    /// Counts a write to the brokers for [`Self::die_after`]. `false` if the operator is dead.
    pub(crate) fn count_other_write(&self) -> bool {
        let mut state = self.state.lock();
        let is_alive = state.dies_after.is_none_or(|it| state.writes.len() < it);
        state.dies_after = state.dies_after.map(|it| it - usize::from(is_alive));
        is_alive
    }

    /// Refuses requests to paths that contain this text.
    pub(crate) fn refuse(&self, path: &str, status: StatusCode) {
        self.state.lock().refused.push((path.to_owned(), status));
    }

    /// Lets somebody else write this merge patch right before the operator next writes to the path.
    pub(crate) fn overtake(&self, path: &str, patch: Value) {
        self.state.lock().rival = Some((path.to_owned(), patch));
    }

    /// All objects, without the fields that differ between two equal runs.
    pub(crate) fn contents(&self) -> BTreeMap<String, Value> {
        let state = self.state.lock();
        let mut contents = state.objects.clone();
        contents.retain(|path, _| !path.contains("/events/"));
        for object in contents.values_mut() {
            // Keys are random.
            if object["data"].get("ca.crt").is_some() {
                object["data"].take();
            }
            let metadata = object["metadata"]
                .as_object_mut()
                .expect("every object has some");
            metadata.retain(|name, _| !matches!(name.as_str(), "resourceVersion" | "generation"));
        }
        contents
    }

    /// Simulates the StatefulSet controller: creates pods with their volume claims, and makes
    /// existing pods ready. Returns whether that changed anything.
    pub(crate) fn run_pods(&self) -> bool {
        let mut state = self.state.lock();
        let sets: Vec<Value> = state.objects.values().cloned().collect();
        let before = state.version;
        for set in sets.iter().filter(|object| object["kind"] == "StatefulSet") {
            state.observe_set(set);
            let replicas = set["spec"]["replicas"].as_u64().expect("replicas");
            for ordinal in 0..replicas {
                state.run_pod(set, ordinal);
            }
            state.end_pods(set, replicas);
        }
        state.version != before
    }

    /// Deletes the KafkaCluster `demo` and everything that it owns.
    pub(crate) fn delete_cluster(&self) {
        let mut state = self.state.lock();
        state.delete(&format!("{CLUSTERS}/demo"));
        loop {
            let objects = state.objects.values();
            let uids: Vec<Value> = objects.map(|it| it["metadata"]["uid"].clone()).collect();
            let has_lost_its_owner = |object: &Value| {
                let owner = &object["metadata"]["ownerReferences"][0]["uid"];
                !owner.is_null() && !uids.contains(owner)
            };
            let mut objects = state.objects.iter();
            let Some((path, _)) = objects.find(|(_, object)| has_lost_its_owner(object)) else {
                return;
            };
            let path = path.clone();
            state.delete(&path);
        }
    }

    /// Deletes the KafkaCluster `demo` with `--cascade=orphan`.
    pub(crate) fn orphan_cluster(&self) {
        let mut state = self.state.lock();
        let cluster = state.delete(&format!("{CLUSTERS}/demo"));
        let uid = cluster.expect("the cluster was created")["metadata"]["uid"].clone();
        for (path, mut object) in state.objects.clone() {
            if object["metadata"]["ownerReferences"][0]["uid"] == uid {
                let metadata = object["metadata"].as_object_mut().expect("a map");
                metadata.remove("ownerReferences");
                state.store(&path, object);
            }
        }
    }

    async fn answer(&self, request: Request<Body>) -> Result<Response<Answer>, BoxError> {
        let (parts, body) = request.into_parts();
        let body = body.collect_bytes().await?;
        let mut state = self.state.lock();
        let path = parts.uri.path().to_owned();
        state.requests.push(format!("{} {path}", parts.method));
        if let Some((_, status)) = state.refused.iter().find(|(part, _)| path.contains(part)) {
            return Ok(failure(*status));
        }
        if state
            .dies_after
            .is_some_and(|writes| writes <= state.writes.len())
        {
            return Err("the operator was killed".into());
        }
        let query = parts.uri.query().unwrap_or_default();
        let is_watch = parameter(query, "watch") == Some("true");
        super::permissions::check(&parts, is_watch);
        if is_watch {
            return Ok(Response::new(self.watch(&path, query, &state)));
        }
        if parts.method == Method::POST
            && path.ends_with("/pods")
            && let Some((status, answer)) = super::preflight::admit(&state.objects, query, &body)
        {
            return Ok(respond(status, &answer));
        }
        let answer = match parts.method {
            Method::GET => state.read(&path, query),
            Method::PATCH | Method::POST | Method::PUT => {
                let mut document = serde_json::from_slice(&body)?;
                state.writes.push(format!("{} {path}", parts.method));
                if let Some((_, patch)) = state.rival.take_if(|(rival, _)| *rival == path) {
                    let object = state.patched(&path, patch).expect("the object exists");
                    state.store(&path, object);
                }
                let owner = path.strip_suffix("/status");
                if owner.is_some_and(|owner| !state.objects.contains_key(owner)) {
                    return Ok(failure(StatusCode::NOT_FOUND));
                }
                if let Some(pod) = path.strip_suffix("/eviction") {
                    return Ok(match state.evict(pod, &document) {
                        Ok(status) => respond(StatusCode::CREATED, &status),
                        Err(status) => failure(status),
                    });
                }
                let content = parts.headers.get("content-type");
                if content.is_some_and(|it| it == "application/merge-patch+json") {
                    document = match state.patched(&path, document) {
                        Ok(object) => object,
                        Err(status) => return Ok(failure(status)),
                    };
                }
                Some(state.write(&path, &parts.method, document))
            }
            Method::DELETE => match state.answer_delete(&path, &body) {
                Ok(object) => object,
                Err(status) => return Ok(failure(status)),
            },
            _ => None,
        };
        Ok(answer.map_or_else(
            || failure(StatusCode::NOT_FOUND),
            |answer| respond(StatusCode::OK, &answer),
        ))
    }

    /// Streams changes until the client's timeout.
    fn watch(&self, path: &str, query: &str, state: &State) -> Answer {
        let number = |name| parameter(query, name).and_then(|it| it.parse().ok());
        let since: u64 = number("resourceVersion").unwrap_or(0);
        let end = Instant::now() + Duration::from_secs(number("timeoutSeconds").unwrap_or(290));
        let (prefix, news) = (format!("{path}/"), state.news.subscribe());
        let begin = (self.clone(), since, news);
        let lines = stream::unfold(begin, move |(server, since, mut news)| {
            let prefix = prefix.clone();
            async move {
                loop {
                    news.mark_unchanged();
                    if let Some((version, line)) = server.next_change(&prefix, since) {
                        return Some((Ok::<_, Infallible>(line), (server, version, news)));
                    }
                    timeout_at(end, news.changed()).await.ok()?.ok()?;
                }
            }
        });
        Answer::from_stream(lines)
    }

    fn next_change(&self, prefix: &str, since: u64) -> Option<(u64, String)> {
        let state = self.state.lock();
        let mut changes = state.changes.iter();
        let next = changes.find(|it| since < it.version && is_below(&it.path, prefix))?;
        Some((next.version, next.line.clone()))
    }
}

/// The namespace in a path, and the path without it.
fn split_namespace(path: &str) -> Option<(&str, String)> {
    let (group, rest) = path.split_once("/namespaces/")?;
    let (namespace, rest) = rest.split_once('/')?;
    Some((namespace, format!("{group}/{rest}")))
}

/// Whether an object is in a collection, which may be that of all namespaces.
fn is_below(path: &str, collection: &str) -> bool {
    path.starts_with(collection)
        || split_namespace(path).is_some_and(|(_, path)| path.starts_with(collection))
}

/// Server-side apply of a list whose items are identified by their `type`.
fn apply_conditions(present: &mut Value, applied: &[Value]) {
    let mut conditions = present.as_array().cloned().unwrap_or_default();
    conditions.retain(|old| applied.iter().all(|new| new["type"] != old["type"]));
    conditions.extend_from_slice(applied);
    *present = conditions.into();
}

/// Applies a merge patch (RFC 7396).
fn merge(object: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        *object = patch;
        return;
    };
    if !object.is_object() {
        *object = json!({});
    }
    for (name, value) in patch {
        match value {
            Value::Null => {
                object.as_object_mut().expect("an object").remove(&name);
            }
            value => merge(&mut object[&name], value),
        }
    }
}

/// A parameter of a query, if its value has no special characters.
fn parameter<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    let mut parameters = query.split('&').filter_map(|it| it.split_once('='));
    parameters
        .find(|(key, _)| *key == name)
        .map(|(_, value)| value)
}

/// The lists that the operator asks for, by the last segment of their path.
const LISTS: &[&str] = &[
    "certificates",
    "configmaps",
    "events",
    "ingresses",
    "kafkaclusters",
    "kafkatopics",
    "kafkausers",
    "networkpolicies",
    "nodes",
    "persistentvolumeclaims",
    "persistentvolumes",
    "poddisruptionbudgets",
    "pods",
    "resourcequotas",
    "serviceaccounts",
    "secrets",
    "services",
    "statefulsets",
    "storageclasses",
    "tlsroutes",
];

impl State {
    /// Deletes an object, unless the options ask for a dry run or a precondition fails.
    fn answer_delete(&mut self, path: &str, options: &[u8]) -> Result<Option<Value>, StatusCode> {
        let options: Value = serde_json::from_slice(options).unwrap_or_default();
        if !options["dryRun"].is_null() {
            return Ok(self.objects.get(path).cloned());
        }
        if options["preconditions"].is_object() {
            self.patched(path, json!({ "metadata": options["preconditions"] }))?;
        }
        self.writes.push(format!("DELETE {path}"));
        Ok(self.delete(path))
    }

    fn read(&self, path: &str, query: &str) -> Option<Value> {
        let is_list = path.rsplit('/').next().map(|last| LISTS.contains(&last));
        if is_list != Some(true) {
            let stored = self.objects.get(path).cloned();
            return stored.or_else(|| crate::definitions::installed(path));
        }
        // Only one cluster is ever asked for, by its label. The operator checks the labels of nodes
        // and PVs itself.
        let selector = parameter(query, "labelSelector")
            .filter(|_| !path.ends_with("/nodes") && !path.ends_with("/persistentvolumes"));
        let prefix = format!("{path}/");
        let items = self.objects.iter().filter(|(path, object)| {
            let ours = &object["metadata"]["labels"]["kafka.odradek.io/cluster"];
            is_below(path, &prefix) && (selector.is_none() || *ours == "demo")
        });
        let items = items.map(|(_, object)| {
            let mut item = object.clone();
            // As in a real API server, only the items of custom resources have `kind` and
            // `apiVersion`.
            if !path.contains("/kafka.odradek.io/") {
                let members = item.as_object_mut().expect("objects are objects");
                members.retain(|name, _| name != "kind" && name != "apiVersion");
            }
            item
        });
        let items: Vec<_> = items.collect();
        let metadata = json!({ "resourceVersion": self.version.to_string() });
        Some(json!({ "metadata": metadata, "items": items }))
    }

    /// Records that the StatefulSet controller makes pods from the current template.
    fn observe_set(&mut self, set: &Value) {
        let generation = &set["metadata"]["generation"];
        if set["status"]["observedGeneration"] == *generation {
            return;
        }
        let mut observed = set.clone();
        observed["status"]["observedGeneration"] = generation.clone();
        let name = set["metadata"]["name"].as_str().expect("a name");
        let path = format!("/apis/apps/v1/namespaces/default/statefulsets/{name}");
        self.store(&path, observed);
    }

    fn evict(&mut self, pod: &str, eviction: &Value) -> Result<Value, StatusCode> {
        let existing = self.objects.get(pod).ok_or(StatusCode::NOT_FOUND)?;
        let uid = &eviction["deleteOptions"]["preconditions"]["uid"];
        if *uid != existing["metadata"]["uid"] {
            return Err(StatusCode::CONFLICT);
        }
        self.delete(pod);
        Ok(json!({ "kind": "Status", "apiVersion": "v1", "status": "Success", "code": 201 }))
    }

    /// Ends the pods of a set from this ordinal on.
    fn end_pods(&mut self, set: &Value, first: u64) {
        let name = set["metadata"]["name"].as_str().expect("a name");
        let pod = |ordinal| format!("{CORE}/pods/{name}-{ordinal}");
        let gone = (first..)
            .map(pod)
            .take_while(|pod| self.objects.contains_key(pod));
        for pod in gone.collect::<Vec<_>>() {
            self.delete(&pod);
        }
    }

    fn run_pod(&mut self, set: &Value, ordinal: u64) {
        let name = set["metadata"]["name"].as_str().expect("a name");
        let template = &set["spec"]["template"];
        let pod = format!("{name}-{ordinal}");
        let claim = format!("{CORE}/persistentvolumeclaims/data-{pod}");
        if !self.objects.contains_key(&claim) {
            let mut document = set["spec"]["volumeClaimTemplates"][0].clone();
            document["metadata"]["name"] = format!("data-{pod}").into();
            document["spec"]["volumeName"] = format!("volume-{pod}").into();
            self.store(&claim, document);
        }
        let path = format!("{CORE}/pods/{pod}");
        if let Some(mut pod) = self.objects.get(&path).cloned() {
            if !pod["status"]["conditions"].is_array() && pod["spec"]["nodeName"].is_string() {
                let ready = json!({ "type": "Ready", "status": "True" });
                pod["status"]["conditions"] = json!([ready]);
                self.store(&path, pod);
            }
            return;
        }
        let mut metadata = template["metadata"].clone();
        metadata["name"] = pod.clone().into();
        metadata["ownerReferences"] = json!([{ "uid": set["metadata"]["uid"] }]);
        let mut spec = template["spec"].clone();
        if spec["schedulingGates"].is_array() {
            metadata["creationTimestamp"] = "2026-01-01T00:00:00Z".into();
            let held = json!({ "kind": "Pod", "metadata": metadata, "spec": spec });
            self.store(&path, held);
            return;
        }
        spec["nodeName"] = format!("node-{pod}").into();
        let node = json!({ "metadata": { "name": spec["nodeName"] } });
        self.store(&format!("/api/v1/nodes/node-{pod}"), node);
        let zone = name.bytes().last().unwrap_or_default();
        let document = json!({
            "kind": "Pod",
            "metadata": metadata,
            "spec": spec,
            "status": {
                "podIP": format!("10.0.{zone}.{ordinal}"),
                "containerStatuses": [{
                    "state": { "running": { "startedAt": "2026-01-01T00:00:00Z" } },
                }],
            },
        });
        self.store(&path, document);
    }

    /// An object after a merge patch, which may name the version that it is for.
    fn patched(&self, path: &str, patch: Value) -> Result<Value, StatusCode> {
        let object = self.objects.get(path);
        let mut object = object.cloned().ok_or(StatusCode::NOT_FOUND)?;
        for precondition in ["resourceVersion", "uid"] {
            let expected = &patch["metadata"][precondition];
            if !expected.is_null() && *expected != object["metadata"][precondition] {
                return Err(StatusCode::CONFLICT);
            }
        }
        merge(&mut object, patch);
        Ok(object)
    }

    fn write(&mut self, path: &str, method: &Method, document: Value) -> Value {
        if let Some(path) = path.strip_suffix("/status") {
            let mut object = self.objects.get(path).cloned().unwrap_or_default();
            let applied = &document["status"];
            let members = applied.as_object().map_or(0, serde_json::Map::len);
            match applied["conditions"].as_array() {
                // This field manager owns only conditions.
                Some(conditions) if members == 1 => {
                    apply_conditions(&mut object["status"]["conditions"], conditions);
                }
                _ => object["status"] = applied.clone(),
            }
            return self.store(path, object);
        }
        if *method == Method::POST {
            let name = document["metadata"]["name"].as_str().unwrap_or_default();
            return self.store(&format!("{path}/{name}"), document);
        }
        self.store(path, document)
    }

    /// Stores an object, and adds the fields that only the server sets.
    fn store(&mut self, path: &str, mut object: Value) -> Value {
        let earlier = self.objects.get(path).cloned().unwrap_or_default();
        if object.get("status").is_none() && earlier.get("status").is_some() {
            object["status"] = earlier["status"].clone();
        }
        self.version += 1;
        let metadata = &mut object["metadata"];
        metadata["resourceVersion"] = self.version.to_string().into();
        // An object has the same uid in every run of a test, and its successor has another one.
        let deletions = self.deletions.get(path).copied().unwrap_or(0);
        metadata["uid"] = format!("uid {deletions} of {path}").into();
        let changed = earlier["spec"] != object["spec"];
        let generation = earlier["metadata"]["generation"].as_u64().unwrap_or(0);
        object["metadata"]["generation"] = (generation + u64::from(changed)).into();
        let is_new = self
            .objects
            .insert(path.to_owned(), object.clone())
            .is_none();
        self.tell(if is_new { "ADDED" } else { "MODIFIED" }, path, &object);
        object
    }

    fn delete(&mut self, path: &str) -> Option<Value> {
        let mut object = self.objects.remove(path)?;
        *self.deletions.entry(path.to_owned()).or_default() += 1;
        self.version += 1;
        object["metadata"]["resourceVersion"] = self.version.to_string().into();
        self.tell("DELETED", path, &object);
        Some(object)
    }

    fn tell(&mut self, type_: &str, path: &str, object: &Value) {
        let line = json!({ "type": type_, "object": object });
        self.changes.push(Change {
            version: self.version,
            path: path.to_owned(),
            line: format!("{line}\n"),
        });
        self.news.send_replace(self.version);
    }
}

fn respond(status: StatusCode, body: &Value) -> Response<Answer> {
    let body = Answer::from(body.to_string());
    let response = Response::builder().status(status);
    response
        .header("content-type", "application/json")
        .body(body)
        .expect("a valid response")
}

fn failure(status: StatusCode) -> Response<Answer> {
    let document = json!({
        "kind": "Status",
        "apiVersion": "v1",
        "status": "Failure",
        "message": format!("refused with {status}"),
        "reason": if status == StatusCode::NOT_FOUND { "NotFound" } else { "Forbidden" },
        "code": status.as_u16(),
    });
    respond(status, &document)
}
