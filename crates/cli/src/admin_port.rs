//! HTTP requests to the admin ports of a cluster, for everything that Kafka's protocol does not
//! have.
//!
//! The addresses are in the configuration of the brokers. Every broker can answer these requests,
//! so if one does not answer, the next one is asked.

use std::{net::IpAddr, path::PathBuf, time::Duration};

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use odradek_admin_api::CLUSTER_ID_HEADER;
use odradek_client::{
    Address, Admin, ClientConfig, Error, Properties,
    admin::configs::{ConfigDetail, ConfigResource},
    properties::ConfigError,
};
use odradek_connection::http::{HttpError, Server};
use serde::de::DeserializeOwned;

use crate::connection::ConnectionOptions;

/// The broker config key with the address of the admin port.
const LISTENER: &str = "admin.listener";

/// The size limit of `--token-file`.
const TOKEN_FILE_BYTES_MAX: u64 = 1 << 20;

/// The timeout of a change, which may have to wait for a new controller.
const CHANGE_TIME_MAX: Duration = Duration::from_secs(30);

/// The timeout of other requests. A broker that needs longer may hang.
const READ_TIME_MAX: Duration = Duration::from_secs(10);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct AdminPorts {
    cluster_id: String,
    token: Option<String>,
    /// The port that answered last comes first.
    ports: Vec<Port>,
}

#[derive(Debug)]
struct Port {
    broker: i32,
    server: Server,
    /// Whether the port has reported the id of this cluster.
    is_ours: bool,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    #[error(transparent)]
    Client(#[from] Error),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(
        "no broker has an admin port, or this user lacks the DescribeConfigs permission: see \
         admin.listener"
    )]
    NoPort,
    #[error("{0}")]
    Unreachable(String),
    /// The request was refused, with this reason.
    #[error("{0}")]
    Refused(String),
}

/// Why one port has not answered.
#[derive(Debug, thiserror::Error)]
enum Unanswered {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("another program answers at this address")]
    Foreign,
}

/// The options of the tools that use admin ports.
#[derive(Debug, clap::Args)]
pub(crate) struct AdminOptions {
    #[command(flatten)]
    connection: ConnectionOptions,
    /// The file with the secret of the admin port, if the brokers have an admin.token.file.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl AdminOptions {
    /// Finds the admin ports, as a client with this id.
    pub(crate) async fn ports(&self, client_id: &str) -> Result<AdminPorts, Problem> {
        let token = self.token_file.as_ref().map(|file| {
            let text = odradek_text::read(file, TOKEN_FILE_BYTES_MAX);
            let token = text.map(|text| text.trim_end().to_owned());
            token.map_err(|error| Problem::Refused(error.to_string()))
        });
        AdminPorts::find(self.connection.properties(client_id), token.transpose()?).await
    }
}

impl AdminPorts {
    /// Asks the brokers for their admin ports. `properties` configure the client; their `ssl.*`
    /// keys also apply to ports with TLS. `token` is the secret of `admin.token.file`.
    async fn find(properties: Properties, token: Option<String>) -> Result<Self, Problem> {
        let admin = Admin::new(ClientConfig::from_properties(properties.clone())?);
        let with_tls = properties.with("security.protocol", "SSL");
        let cluster = admin.describe_cluster().await?;
        let mut asked: Vec<_> = cluster.brokers.keys().copied().collect();
        let reachable = admin.reachable_brokers(&asked).await;
        if !reachable.is_empty() {
            asked.retain(|id| reachable.contains(id));
        }
        let resources: Vec<_> = asked.into_iter().map(ConfigResource::Broker).collect();
        let described = admin
            .describe_configs(&resources, ConfigDetail::default())
            .await;
        let mut ports = Vec::new();
        for (id, broker) in cluster.brokers {
            let Some(Ok(values)) = described.get(&ConfigResource::Broker(id)) else {
                continue;
            };
            let value = |key: &str| values.iter().find(|it| it.name == key)?.value.as_deref();
            let Some(address) = value(LISTENER).and_then(|it| reached_at(it, &broker.address))
            else {
                continue;
            };
            let tls = if value("admin.ssl.enable").is_some_and(|it| it.eq_ignore_ascii_case("true"))
            {
                let tls = ClientConfig::from_properties(with_tls.clone())?
                    .security
                    .tls;
                tls.map(|tls| (tls, broker.address.host.clone()))
            } else {
                None
            };
            ports.push(Port {
                broker: id,
                server: Server { address, tls },
                is_ours: false,
            });
        }
        if ports.is_empty() {
            return Err(Problem::NoPort);
        }
        Ok(Self {
            cluster_id: cluster.cluster_id.unwrap_or_default(),
            token,
            ports,
        })
    }

    /// Reads a document; `None` if there is none.
    pub(crate) async fn get<T: DeserializeOwned>(
        &mut self,
        path: &str,
    ) -> Result<Option<T>, Problem> {
        self.ask(&Method::GET, path).await
    }

    /// Reads a document from each broker that answers. Fails if none does.
    pub(crate) async fn get_from_each<T: DeserializeOwned>(
        self,
        path: &str,
    ) -> Result<Vec<T>, Problem> {
        let asking = self.ports.into_iter().map(|port| {
            let mut one = Self {
                cluster_id: self.cluster_id.clone(),
                token: self.token.clone(),
                ports: vec![port],
            };
            async move { one.get(path).await }
        });
        let mut documents = Vec::new();
        let mut reasons = Vec::new();
        for answer in futures_util::future::join_all(asking).await {
            match answer {
                Ok(document) => documents.extend(document),
                Err(Problem::Unreachable(reason)) => reasons.push(reason),
                Err(problem) => return Err(problem),
            }
        }
        if documents.is_empty() && !reasons.is_empty() {
            return Err(Problem::Unreachable(reasons.join("\n")));
        }
        Ok(documents)
    }

    /// Requests a change and returns the document in the response; `None` if the path is not found.
    pub(crate) async fn post<T: DeserializeOwned>(
        &mut self,
        path: &str,
    ) -> Result<Option<T>, Problem> {
        match self.ask(&Method::POST, path).await {
            Err(Problem::Unreachable(reasons)) => Err(Problem::Unreachable(format!(
                "{reasons}\nThe outcome is unknown. The change may have taken effect, or may do so \
                 when the brokers are back."
            ))),
            answered => answered,
        }
    }

    async fn ask<T: DeserializeOwned>(
        &mut self,
        method: &Method,
        path: &str,
    ) -> Result<Option<T>, Problem> {
        let mut reasons = Vec::new();
        for at in 0..self.ports.len() {
            let (status, body) = match self.ask_one(at, method, path).await {
                Ok((StatusCode::SERVICE_UNAVAILABLE, body)) => {
                    reasons.push(text(&body));
                    continue;
                }
                Ok(answer) => answer,
                Err(error) => {
                    reasons.push(self.ports[at].without_answer(&error));
                    continue;
                }
            };
            self.ports[..=at].rotate_right(1);
            return match status {
                StatusCode::OK => {
                    let document = serde_json::from_slice(&body);
                    let unreadable =
                        |error| format!("the answer to {path} cannot be read: {error}");
                    document.map_err(|error| Problem::Refused(unreadable(error)))
                }
                StatusCode::NOT_FOUND => Ok(None),
                _ => Err(Problem::Refused(text(&body))),
            };
        }
        Err(Problem::Unreachable(reasons.join("\n")))
    }

    async fn ask_one(
        &mut self,
        at: usize,
        method: &Method,
        path: &str,
    ) -> Result<(StatusCode, Bytes), Unanswered> {
        let port = &mut self.ports[at];
        if !port.is_ours {
            // A loopback address on another machine belongs to another program, which must not get
            // the token.
            let mut response = port.send(&Method::GET, "/livez", None).await?;
            if !response.headers().contains_key(CLUSTER_ID_HEADER) {
                response = port.send(&Method::GET, "/v1/broker", None).await?;
            }
            if response.status() == StatusCode::FORBIDDEN {
                return Ok((response.status(), response.into_body()));
            }
            if cluster_id_in(&response).is_none_or(|found| found != self.cluster_id) {
                return Err(Unanswered::Foreign);
            }
            port.is_ours = true;
        }
        let response = port.send(method, path, self.token.as_deref()).await?;
        Ok((response.status(), response.into_body()))
    }
}

impl Port {
    async fn send(
        &self,
        method: &Method,
        path: &str,
        token: Option<&str>,
    ) -> Result<Response<Bytes>, HttpError> {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, self.server.address.to_string())
            .header(header::CONTENT_TYPE, "application/json");
        if let Some(token) = token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        let time_max = if method == Method::GET {
            READ_TIME_MAX
        } else {
            CHANGE_TIME_MAX
        };
        self.server.send(request, Bytes::new(), time_max).await
    }

    fn without_answer(&self, error: &Unanswered) -> String {
        let broker = self.broker;
        let address = &self.server.address;
        let host: Option<IpAddr> = address.host.parse().ok();
        let has_answered = matches!(error, Unanswered::Http(HttpError::Tls(_)));
        let hint = if !has_answered && host.is_some_and(|host| host.is_loopback()) {
            ": this port accepts only local connections, so run this command on the broker's \
             machine"
        } else {
            ""
        };
        format!("ask broker {broker} at its admin port {address}: {error}{hint}")
    }
}

/// The address of the admin port. If the broker listens on all addresses, this is the host that its
/// clients use.
fn reached_at(listener: &str, broker: &Address) -> Option<Address> {
    if let Some(port) = listener.strip_prefix(':') {
        return Some(Address::new(broker.host.clone(), port.parse().ok()?));
    }
    let address: Address = listener.parse().ok()?;
    let host: Option<IpAddr> = address.host.parse().ok();
    if host.is_some_and(|host| host.is_unspecified()) {
        return Some(Address::new(broker.host.clone(), address.port));
    }
    Some(address)
}

/// The cluster id in a response. A port that wants the token names it as the realm.
fn cluster_id_in(response: &Response<Bytes>) -> Option<String> {
    let value = |name: &str| response.headers().get(name)?.to_str().ok();
    let realm = || value("www-authenticate")?.strip_prefix("Bearer realm=");
    let id = value(CLUSTER_ID_HEADER).or_else(realm)?;
    Some(id.trim_matches('"').to_owned())
}

fn text(body: &Bytes) -> String {
    String::from_utf8_lossy(body).trim().to_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_port_that_is_open_everywhere_is_where_the_broker_is() {
        let broker: Address = "kafka-1:9092".parse().unwrap();
        for (listener, expected) in [
            ("0.0.0.0:9644", Some("kafka-1:9644")),
            ("[::]:9644", Some("kafka-1:9644")),
            ("127.0.0.1:9644", Some("127.0.0.1:9644")),
            (":9644", Some("kafka-1:9644")),
            ("", None),
        ] {
            let found = reached_at(listener, &broker).map(|address| address.to_string());
            assert_eq!(found.as_deref(), expected, "{listener}");
        }
    }
}
