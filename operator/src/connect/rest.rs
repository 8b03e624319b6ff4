//! The REST API of one worker. It passes changes on to the leader of its group.
//!
//! Its answers can have the values of Secrets, so callers must redact them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::BoxFuture;
use http::{
    Method, Request,
    header::{CONTENT_TYPE, HOST},
};
use odradek_client::{Address, ClientConfig, Properties};
use odradek_connection::http::Server;
use serde::Deserialize;
use serde_json::{Value, json};

use super::names::REST_PORT;
use crate::{crd::connector::RunState, pki::renewal};

/// The time limit of a read. A worker answers it from memory, but may be short of CPU, and
/// `/health` waits for the thread that also rebalances and starts tasks.
const READ_MAX: Duration = Duration::from_secs(5);
/// A worker gives up after 90 seconds, and its message says what it waited for.
const CHANGE_MAX: Duration = Duration::from_secs(100);

/// One request to a worker.
#[derive(Debug, Clone)]
pub struct Call {
    /// The worker.
    pub server: Server,
    /// Its host name.
    pub host: String,
    /// The method.
    pub method: Method,
    /// The path, with its query.
    pub path: String,
    /// The body, or `null`.
    pub body: Value,
    /// The time limit.
    pub time_max: Duration,
}

/// Sends a call, and returns the status and the body of the response.
pub type Transport =
    Arc<dyn Fn(Call) -> BoxFuture<'static, Result<(u16, Vec<u8>), String>> + Send + Sync>;

/// The transport for real workers.
pub fn https() -> Transport {
    Arc::new(|call| {
        Box::pin(async move {
            let request = Request::builder()
                .method(call.method)
                .uri(call.path)
                .header(HOST, format!("{}:{REST_PORT}", call.host))
                .header(CONTENT_TYPE, "application/json");
            let body = match call.body {
                Value::Null => String::new(),
                body => body.to_string(),
            };
            let response = call.server.send(request, body.into(), call.time_max).await;
            let response = response.map_err(|error| error.to_string())?;
            Ok((response.status().as_u16(), response.into_body().into()))
        })
    })
}

/// Why a request has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RestError {
    /// The HTTP status. Without one, a change may still have taken effect.
    pub status: Option<u16>,
    /// The words of the worker, or the failure of the connection.
    pub message: String,
}

/// The certificate for the workers of one KafkaConnect.
#[derive(Debug, Clone)]
pub struct Credentials(Arc<rustls::ClientConfig>);

impl Credentials {
    /// Reads the workers' Secret. `None` if its certificate is corrupt.
    pub fn read(secret: &Value) -> Option<Self> {
        let identity = renewal::identity(secret)?;
        let properties = Properties::default()
            .with("bootstrap.servers", "localhost:9092")
            .with("security.protocol", "SSL")
            .with("ssl.keystore.key", identity.key.reveal())
            .with("ssl.keystore.certificate.chain", &identity.chain)
            .with("ssl.truststore.certificates", &identity.bundle);
        let config = ClientConfig::from_properties(properties).ok()?;
        config.security.tls.map(Self)
    }
}

/// A client of one worker.
#[derive(Clone)]
pub struct Rest {
    transport: Transport,
    server: Server,
    host: String,
}

impl Rest {
    /// The worker with the name `host`, which is reached at `address`.
    pub fn new(transport: Transport, tls: Credentials, address: Address, host: String) -> Self {
        let tls = Some((tls.0, host.clone()));
        Self {
            transport,
            server: Server { address, tls },
            host,
        }
    }

    /// The same for a real worker behind this port of the loopback address.
    pub fn forwarded(tls: Credentials, port: u16, host: String) -> Self {
        Self::new(https(), tls, Address::new("127.0.0.1", port), host)
    }

    /// Succeeds if the worker has joined its group and handles requests (KIP-1017).
    pub async fn health(&self) -> Result<(), RestError> {
        let answer = self.call(Method::GET, "/health", Value::Null, READ_MAX);
        answer.await.map(drop)
    }

    /// All connectors, as this worker knows them. One without a status is missing.
    pub async fn connectors(&self) -> Result<Connectors, RestError> {
        let path = "/connectors?expand=info&expand=status";
        let answer = self.call(Method::GET, path, Value::Null, READ_MAX).await?;
        serde_json::from_value(answer).map_err(|_| RestError {
            status: None,
            message: "the list of connectors has an unknown form".to_owned(),
        })
    }

    /// The classes of all its plugins.
    pub(super) async fn plugins(&self) -> Result<BTreeSet<String>, RestError> {
        let path = "/connector-plugins?connectorsOnly=false";
        let answer = self.call(Method::GET, path, Value::Null, READ_MAX).await?;
        let all = answer.as_array().into_iter().flatten();
        Ok(all
            .filter_map(|it| Some(it["class"].as_str()?.to_owned()))
            .collect())
    }

    /// Whether the worker resolves a reference of a config provider to `expected`, which must be
    /// no secret. A validation resolves the class, and its refusal quotes the result.
    pub async fn resolves(&self, reference: &str, expected: &str) -> bool {
        let body = json!({ "connector.class": format!("{reference}Probe") });
        let path = "/connector-plugins/Probe/config/validate";
        match self.call(Method::PUT, path, body, READ_MAX).await {
            Ok(answer) => answer.to_string().contains(expected),
            Err(error) => error.message.contains(expected),
        }
    }

    /// Sends any other request, and returns the body of a successful response.
    pub async fn send(&self, method: Method, path: &str, body: Value) -> Result<Value, RestError> {
        self.call(method, path, body, CHANGE_MAX).await
    }

    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Value,
        time_max: Duration,
    ) -> Result<Value, RestError> {
        let call = Call {
            server: self.server.clone(),
            host: self.host.clone(),
            method,
            path: path.to_owned(),
            body,
            time_max,
        };
        let (status, body) = (self.transport)(call).await.map_err(|message| RestError {
            status: None,
            message,
        })?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        if (200..300).contains(&status) {
            return Ok(body);
        }
        let said = body["message"].as_str();
        Err(RestError {
            status: Some(status),
            message: said.map_or_else(|| format!("HTTP status {status}"), str::to_owned),
        })
    }
}

/// Connectors by name.
pub type Connectors = BTreeMap<String, Connector>;

/// A connector, as a worker describes it.
#[derive(Debug, Clone, Deserialize)]
pub struct Connector {
    pub(crate) info: Info,
    pub(crate) status: Status,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Info {
    /// The references of config providers are not resolved.
    pub(crate) config: BTreeMap<String, Option<String>>,
    /// One entry for each task that the connector has asked for.
    pub(crate) tasks: Vec<serde::de::IgnoredAny>,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Status {
    pub(crate) connector: Instance,
    pub(crate) tasks: Vec<Instance>,
}

/// The last state that a connector or a task has written into the status topic.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Instance {
    #[serde(default)]
    pub(crate) id: i32,
    state: String,
    worker_id: Option<String>,
    pub(crate) trace: Option<String>,
}

impl Instance {
    pub(crate) fn state(&self) -> RunState {
        match self.state.as_str() {
            "RUNNING" => RunState::Running,
            "PAUSED" => RunState::Paused,
            "STOPPED" => RunState::Stopped,
            "FAILED" => RunState::Failed,
            "RESTARTING" => RunState::Restarting,
            "UNASSIGNED" => RunState::Unassigned,
            _ => RunState::Unknown,
        }
    }

    /// The pod of its worker.
    pub(crate) fn pod(&self) -> Option<&str> {
        let first = self.worker_id.as_ref()?.split(['.', ':']).next();
        first.filter(|it| it.len() <= 63)
    }
}

impl Connector {
    /// The connector itself, and then its tasks.
    pub(crate) fn instances(&self) -> impl Iterator<Item = &Instance> {
        std::iter::once(&self.status.connector).chain(&self.status.tasks)
    }
}
