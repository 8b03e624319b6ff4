//! The admin port: `/livez`, `/readyz`, `/metrics`, `/v1/broker`, `/v1/cluster`,
//! `/v1/restart-safety` and `/v1/groups/{id}` over HTTP. Other modules add `/v1/brokers` and
//! `/v1/bootstrap`.
//!
//! It has its own thread and its own small runtime, so that it answers even if the runtimes for
//! clients are stuck.
//!
//! Everything here is read-only. [`admin_port`](super::admin_port) decides who may read it.

use std::{fmt, io, sync::Arc, thread::JoinHandle};

use axum::{
    Json, Router,
    extract::{Path, RawQuery, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use odradek_admin_api::broker::BrokerStatus;
use odradek_admin_api::broker::Stall;
use odradek_admin_api::cluster::ClusterStatus;
use odradek_admin_api::restart_safety::RestartSafety;
use prometheus_client::{
    encoding::text::{encode, encode_registry},
    registry::Registry,
};
use tokio::runtime::Builder;
use tokio_util::sync::CancellationToken;

use super::{
    admin_port::{AdminPort, Site},
    broker_routes::Soon,
    exposition::Format,
    health::{Readiness, Stage},
};

/// The data sources for the responses.
pub(crate) struct Admin {
    /// For `/livez`: why the broker needs a restart; must not block.
    pub(crate) fatal_stall: Box<dyn Fn() -> Option<Stall> + Send + Sync>,
    /// For `/readyz`.
    pub(crate) readiness: Arc<Readiness>,
    /// For `/readyz`: why the broker is not ready, other than an unfinished start.
    pub(crate) failure: Box<dyn Fn() -> Option<String> + Send + Sync>,
    /// For `/metrics`.
    pub(crate) registry: Registry,
    /// For `/metrics`: the lag of groups, which needs answers from other brokers; must not block.
    pub(crate) lags: Box<dyn Fn() -> Soon<Registry> + Send + Sync>,
    /// For `/v1/broker`; must not block.
    pub(crate) status: Box<dyn Fn() -> Soon<BrokerStatus> + Send + Sync>,
    /// For `/v1/cluster`; must not block.
    pub(crate) cluster: Box<dyn Fn() -> ClusterStatus + Send + Sync>,
    /// For `/v1/restart-safety`; must not block.
    pub(crate) restart_safety: Box<dyn Fn(Vec<i32>) -> Soon<RestartSafety> + Send + Sync>,
    /// For `/v1/groups/{id}`; must not block.
    pub(crate) group: Box<dyn Fn(String) -> Soon<GroupDocument> + Send + Sync>,
    /// The routes that other modules add.
    pub(crate) others: Router,
}

/// The result for a group id.
pub(crate) enum GroupDocument {
    /// The group exists.
    Known(serde_json::Value),
    /// The group may exist, but the groups are still being loaded.
    Loading,
    /// This broker coordinates no such group.
    Unknown,
}

impl fmt::Debug for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admin").finish_non_exhaustive()
    }
}

/// The running admin port. Dropping it stops it.
#[derive(Debug)]
pub(crate) struct AdminServer {
    #[cfg(test)]
    address: std::net::SocketAddr,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl AdminServer {
    /// Starts on a listener that is bound already, so that a used port is reported together with
    /// the other problems of a start.
    pub(crate) fn start(port: Arc<AdminPort>, site: Site) -> io::Result<Self> {
        #[cfg(test)]
        let address = port.socket.local_addr()?;
        let runtime = Builder::new_current_thread()
            .enable_io()
            .enable_time()
            .build()?;
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let thread = std::thread::Builder::new()
            .name("admin".to_owned())
            .spawn(move || {
                // Open connections end with the runtime. There is no need to wait for them.
                runtime.block_on(async {
                    tokio::select! {
                        () = stopped.cancelled() => {}
                        result = port.serve(site, stopped.clone()) => {
                            if let Err(error) = result {
                                tracing::error!(%error, "admin port failed");
                            }
                        }
                    }
                });
            })?;
        Ok(Self {
            #[cfg(test)]
            address,
            stop,
            thread: Some(thread),
        })
    }

    /// The address that the server listens on.
    #[cfg(test)]
    fn address(&self) -> std::net::SocketAddr {
        self.address
    }
}

impl Drop for AdminServer {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take() {
            // The panic hook has reported a panic of the thread.
            let _ = thread.join();
        }
    }
}

/// All paths of a running broker.
pub(crate) fn routes(mut admin: Admin) -> Router {
    let others = std::mem::take(&mut admin.others);
    Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .route("/v1/broker", get(broker))
        .route("/v1/cluster", get(cluster))
        .route("/v1/restart-safety", get(restart_safety))
        .route("/v1/groups/{id}", get(group))
        .with_state(Arc::new(admin))
        .merge(others)
}

async fn livez(State(admin): State<Arc<Admin>>) -> Response {
    let Some(stall) = (admin.fatal_stall)() else {
        return "ok\n".into_response();
    };
    let reason = format!("{}\n", stall.message);
    (StatusCode::SERVICE_UNAVAILABLE, reason).into_response()
}

async fn readyz(State(admin): State<Arc<Admin>>) -> Response {
    let stage = admin.readiness.stage();
    let (code, answer) = match (admin.failure)() {
        Some(failure) if stage != Stage::Stopping => (StatusCode::SERVICE_UNAVAILABLE, failure),
        None if stage == Stage::Ready => (StatusCode::OK, stage.to_string()),
        _ => (StatusCode::SERVICE_UNAVAILABLE, stage.to_string()),
    };
    (code, format!("{answer}\n")).into_response()
}

async fn metrics(State(admin): State<Arc<Admin>>, headers: HeaderMap) -> Response {
    let accept = headers.get_all(header::ACCEPT).iter();
    let accept: Vec<_> = accept.filter_map(|value| value.to_str().ok()).collect();
    let format = Format::accepted(&accept.join(","));
    let content_type = [(header::CONTENT_TYPE, format.content_type())];
    let lags = (admin.lags)().await;
    let mut text = String::new();
    match encode_registry(&mut text, &admin.registry).and_then(|()| encode(&mut text, &lags)) {
        Ok(()) => (content_type, format.render(text)).into_response(),
        Err(fmt::Error) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

async fn broker(State(admin): State<Arc<Admin>>) -> Json<BrokerStatus> {
    Json((admin.status)().await)
}

async fn cluster(State(admin): State<Arc<Admin>>) -> Json<ClusterStatus> {
    Json((admin.cluster)())
}

async fn restart_safety(State(admin): State<Arc<Admin>>, RawQuery(query): RawQuery) -> Response {
    let Some(brokers) = brokers_in(&query.unwrap_or_default()) else {
        let reason = "specify brokers by their ids: ?broker=1,2\n";
        return (StatusCode::BAD_REQUEST, reason).into_response();
    };
    Json((admin.restart_safety)(brokers).await).into_response()
}

async fn group(State(admin): State<Arc<Admin>>, Path(id): Path<String>) -> Response {
    match (admin.group)(id).await {
        GroupDocument::Known(document) => Json(document).into_response(),
        GroupDocument::Loading => {
            let reason = "the groups are still being loaded\n";
            (StatusCode::SERVICE_UNAVAILABLE, reason).into_response()
        }
        GroupDocument::Unknown => {
            (StatusCode::NOT_FOUND, "this broker has no such group\n").into_response()
        }
    }
}

/// The brokers that a query names, such as `broker=1,2`; `None` if it does not name any.
fn brokers_in(query: &str) -> Option<Vec<i32>> {
    let named = query.split('&').find_map(|it| it.strip_prefix("broker="))?;
    let named = named.replace("%2C", ",");
    named.split(',').map(|id| id.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::{
        io::{Read, Write},
        net::TcpStream as StdStream,
    };

    use odradek_admin_api::broker::StorageStatus;

    use super::*;
    use crate::telemetry::permission::Permission;

    fn start(readiness: &Arc<Readiness>) -> AdminServer {
        start_with(readiness, || None)
    }

    fn start_with(readiness: &Arc<Readiness>, failure: fn() -> Option<String>) -> AdminServer {
        let status = || BrokerStatus {
            version: "9.9.9".to_owned(),
            node_id: 7,
            cluster_id: "c".to_owned(),
            directory_id: "d".to_owned(),
            directory: "/d".to_owned(),
            stage: "ready".to_owned(),
            uptime_ms: 5,
            listeners: Vec::new(),
            console: None,
            relay: None,
            config_warnings: Vec::new(),
            partitions: 3,
            offline_partitions: Vec::new(),
            uncleanable_partitions: Vec::new(),
            held_back_partitions: Vec::new(),
            recovery: None,
            storage: StorageStatus {
                free_bytes: 1,
                reserve_bytes: 2,
                produces_refused: true,
                failure: None,
                speed: None,
            },
            metadata_log_failure: None,
            deletion_by_age_suspended: None,
            tier: None,
            stalls: Some(Vec::new()),
        };
        let admin = Admin {
            fatal_stall: Box::new(|| None),
            readiness: Arc::clone(readiness),
            failure: Box::new(failure),
            registry: Registry::default(),
            lags: Box::new(|| Box::pin(async { Registry::default() })),
            status: Box::new(move || Box::pin(std::future::ready(status()))),
            cluster: Box::new(ClusterStatus::default),
            restart_safety: Box::new(|brokers| {
                Box::pin(std::future::ready(RestartSafety {
                    brokers,
                    ..Default::default()
                }))
            }),
            group: Box::new(|id| {
                Box::pin(async move {
                    match &*id {
                        "a/b" => GroupDocument::Known(serde_json::json!({ "id": id })),
                        "late" => GroupDocument::Loading,
                        _ => GroupDocument::Unknown,
                    }
                })
            }),
            others: Router::new(),
        };
        let site = Site {
            routes: routes(admin),
            ..Site::default()
        };
        AdminServer::start(AdminPort::on_loopback(Permission::Local), site).unwrap()
    }

    fn ask(server: &AdminServer, method: &str, path: &str) -> String {
        ask_with(server, method, path, "")
    }

    /// `headers` are whole lines.
    fn ask_with(server: &AdminServer, method: &str, path: &str, headers: &str) -> String {
        let mut stream = StdStream::connect(server.address()).unwrap();
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nhost: a\r\n{headers}connection: close\r\n\r\n"
        )
        .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }

    #[test]
    fn alive_and_ready_are_different_questions() {
        let readiness = Arc::new(Readiness::default());
        let server = start(&readiness);
        readiness.starting("opened 1 of 2 partitions");
        assert!(ask(&server, "GET", "/livez").starts_with("HTTP/1.1 200 "));
        let answer = ask(&server, "GET", "/readyz");
        assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
        assert!(
            answer.ends_with("starting: opened 1 of 2 partitions\n"),
            "{answer}"
        );
        readiness.ready();
        assert!(ask(&server, "GET", "/readyz").starts_with("HTTP/1.1 200 "));
        readiness.stopping();
        assert!(ask(&server, "GET", "/readyz").starts_with("HTTP/1.1 503 "));
        assert!(ask(&server, "GET", "/livez").starts_with("HTTP/1.1 200 "));
    }

    #[test]
    fn a_broker_that_has_failed_is_alive_but_not_ready_and_says_why() {
        let readiness = Arc::new(Readiness::default());
        let failure = || Some("the log directory has failed: sync /d/t-0".to_owned());
        let server = start_with(&readiness, failure);
        for _during_and_after_the_start in 0..2 {
            let answer = ask(&server, "GET", "/readyz");
            assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
            assert!(answer.ends_with("sync /d/t-0\n"), "{answer}");
            readiness.ready();
        }
        assert!(ask(&server, "GET", "/livez").starts_with("HTTP/1.1 200 "));
    }

    #[test]
    fn a_web_page_that_points_its_name_at_this_machine_reads_only_the_probes() {
        let server = start(&Arc::default());
        let status = |path: &str, host: &str| {
            let mut stream = StdStream::connect(server.address()).unwrap();
            write!(stream, "GET {path} HTTP/1.0\r\n{host}\r\n").unwrap();
            let mut answer = String::new();
            stream.read_to_string(&mut answer).unwrap();
            answer.split(' ').nth(1).unwrap().to_owned()
        };
        for path in ["/metrics", "/v1/broker", "/v1/groups/a%2Fb"] {
            assert_eq!(status(path, "host: evil.example:9644\r\n"), "421", "{path}");
            assert_eq!(status(path, "host: localhost:9644\r\n"), "200", "{path}");
            assert_eq!(status(path, ""), "200", "{path}");
        }
        assert_eq!(status("/livez", "host: evil.example\r\n"), "200");
    }

    #[test]
    fn the_broker_document_is_json() {
        let server = start(&Arc::default());
        let answer = ask(&server, "GET", "/v1/broker");
        let (_, body) = answer.split_once("\r\n\r\n").unwrap();
        let document: serde_json::Value = serde_json::from_str(body).unwrap();
        assert_eq!(
            (&document["node_id"], &document["partitions"]),
            (&7.into(), &3.into())
        );
    }

    #[test]
    fn the_cluster_document_is_json() {
        let server = start(&Arc::default());
        let answer = ask(&server, "GET", "/v1/cluster");
        assert!(answer.contains("\"under_replicated\":0"), "{answer}");
    }

    #[test]
    fn brokers_are_asked_about_by_their_numbers() {
        let server = start(&Arc::default());
        let answer = ask(&server, "GET", "/v1/restart-safety?broker=1,3");
        assert!(answer.contains("\"brokers\":[1,3]"), "{answer}");
        for question in ["", "?broker=one", "?broker="] {
            let answer = ask(&server, "GET", &format!("/v1/restart-safety{question}"));
            assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
        }
    }

    #[test]
    fn metrics_come_in_the_format_that_is_accepted() {
        let server = start(&Arc::default());
        let answer = ask(&server, "GET", "/metrics");
        let content_type = "content-type: text/plain; version=0.0.4";
        assert!(answer.contains(content_type), "{answer}");
        let accept = "accept: application/openmetrics-text\r\naccept: */*;q=0.1\r\n";
        let answer = ask_with(&server, "GET", "/metrics", accept);
        let content_type = "content-type: application/openmetrics-text; version=1.0.0";
        assert!(answer.contains(content_type), "{answer}");
        assert!(answer.ends_with("# EOF\n"), "{answer}");
    }

    #[test]
    fn a_group_of_any_name_has_a_document_and_one_that_does_not_exist_has_none() {
        let server = start(&Arc::default());
        let answer = ask(&server, "GET", "/v1/groups/a%2Fb");
        assert!(answer.ends_with("{\"id\":\"a/b\"}"), "{answer}");
        let answer = ask(&server, "GET", "/v1/groups/other");
        assert!(answer.starts_with("HTTP/1.1 404 "), "{answer}");
        let answer = ask(&server, "GET", "/v1/groups/late");
        assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
    }

    #[test]
    fn nothing_can_be_changed_and_nothing_else_is_there() {
        let server = start(&Arc::default());
        for method in ["POST", "PUT", "DELETE", "PATCH"] {
            let answer = ask(&server, method, "/v1/broker");
            assert!(answer.starts_with("HTTP/1.1 405 "), "{answer}");
        }
        assert!(ask(&server, "GET", "/").starts_with("HTTP/1.1 404 "));
    }

    #[test]
    fn a_stopped_port_is_free_again() {
        let server = start(&Arc::default());
        let address = server.address();
        drop(server);
        assert!(StdStream::connect(address).is_err());
    }
}
