//! Answers the operator's HTTP requests.

use std::{convert::Infallible, time::Duration};

use axum::body::Body as Answer;
use futures_util::stream;
use http::{Method, Request, Response, StatusCode};
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};
use tower::{BoxError, service_fn, util::BoxCloneService};

use super::{ApiServer, State, split_namespace};

impl ApiServer {
    /// The HTTP service for a client.
    pub(crate) fn service(&self) -> BoxCloneService<Request<Body>, Response<Answer>, BoxError> {
        let server = self.clone();
        BoxCloneService::new(service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move {
                let line = format!("{} {}", request.method(), request.uri().path());
                let version = server.version();
                let answer = server.answer(request).await;
                let state = server.state.lock();
                if let Some(witness) = state.witness.as_ref().filter(|_| version < state.version) {
                    witness(&line, &state.objects);
                }
                answer
            }
        }))
    }

    async fn answer(&self, request: Request<Body>) -> Result<Response<Answer>, BoxError> {
        let (parts, body) = request.into_parts();
        let body = body.collect_bytes().await?;
        let mut state = self.state.lock();
        let path = parts.uri.path().to_owned();
        let line = format!("{} {path}", parts.method);
        state.requests.push(line.clone());
        if let Some((_, status)) = state.refused.iter().find(|(part, _)| line.contains(part)) {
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
        crate::permissions::check(&parts, is_watch, state.objects.contains_key(&path));
        if is_watch {
            return Ok(Response::new(self.watch(&path, query, &state)));
        }
        if let Some(pod) = path.strip_suffix("/log") {
            assert_eq!(parameter(query, "timestamps"), Some("true"));
            let log = state.logs.get(pod).cloned().unwrap_or_default();
            return Ok(Response::new(log.into()));
        }
        if parts.method == Method::POST
            && path.ends_with("/pods")
            && let Some((status, answer)) = crate::preflight::admit(&state.objects, query, &body)
        {
            return Ok(respond(status, &answer));
        }
        let answer = match parts.method {
            Method::GET => state.read(&path, query),
            Method::PATCH | Method::POST | Method::PUT => {
                let mut document: Value = serde_json::from_slice(&body)?;
                let ports = document["spec"]["ports"].as_array().into_iter().flatten();
                let mut node_ports = ports.filter_map(|it| it["nodePort"].as_i64());
                if node_ports.any(|it| it < 30_000) {
                    return Ok(failure(StatusCode::UNPROCESSABLE_ENTITY));
                }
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
                if let Err(field) = state.allocate(&path, &mut document) {
                    let causes = json!([{ "reason": "FieldValueInvalid", "field": field }]);
                    return Ok(failure_with(StatusCode::UNPROCESSABLE_ENTITY, &causes));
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
        let prefix = format!("{path}/");
        let news = state.news.subscribe();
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
        let seen = state.changes.partition_point(|it| it.version <= since);
        let mut changes = state.changes[seen..].iter();
        let next = changes.find(|it| is_below(&it.path, prefix))?;
        let line = format!(r#"{{"type":"{}","object":{}}}"#, next.type_, next.object);
        Some((next.version, line + "\n"))
    }
}

/// Whether an object is in a collection, which may be that of all namespaces.
fn is_below(path: &str, collection: &str) -> bool {
    path.starts_with(collection)
        || split_namespace(path).is_some_and(|(_, path)| path.starts_with(collection))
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
    "baselineadminnetworkpolicies",
    "certificates",
    "ciliumclusterwidenetworkpolicies",
    "ciliumnetworkpolicies",
    "clusternetworkpolicies",
    "configmaps",
    "events",
    "globalnetworkpolicies",
    "ingresses",
    "kafkaclusters",
    "kafkaconnectors",
    "kafkaconnects",
    "kafkamirrors",
    "kafkatopics",
    "kafkausers",
    "networkpolicies",
    "nodes",
    "persistentvolumeclaims",
    "persistentvolumes",
    "poddisruptionbudgets",
    "pods",
    "resourcequotas",
    "routes",
    "serviceaccounts",
    "secrets",
    "services",
    "statefulsets",
    "storageclasses",
    "tiers",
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
        let is_namespaced = path.contains("/namespaces/");
        let items = self.objects.iter().filter(|(path, object)| {
            let is_ours = || object["metadata"]["labels"]["kafka.odradek.io/cluster"] == "demo";
            let is_member = if is_namespaced {
                path.starts_with(&prefix)
            } else {
                is_below(path, &prefix)
            };
            is_member && (selector.is_none() || is_ours())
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
        let metadata = json!({ "resourceVersion": self.version.to_string() });
        Some(Value::from_iter([
            ("metadata", metadata),
            ("items", items.collect()),
        ]))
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
    failure_with(status, &json!([]))
}

fn failure_with(status: StatusCode, causes: &Value) -> Response<Answer> {
    let document = json!({
        "kind": "Status",
        "apiVersion": "v1",
        "status": "Failure",
        "message": format!("refused with {status}"),
        "reason": if status == StatusCode::NOT_FOUND { "NotFound" } else { "Forbidden" },
        "details": { "causes": causes },
        "code": status.as_u16(),
    });
    respond(status, &document)
}
