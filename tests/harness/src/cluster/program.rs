//! The program on the nodes of a cluster: Odradek, or Apache Kafka for comparison.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::Context;

use crate::{
    broker::answers_metadata,
    peer::{BROKER_HEAP, Peer, TOOL_HEAP},
};

/// See the module's documentation.
#[derive(Debug, Clone)]
pub(crate) enum Program {
    Odradek(PathBuf),
    Kafka(Peer),
}

impl Program {
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Odradek(_) => "Odradek",
            Self::Kafka(_) => "Apache Kafka",
        }
    }

    /// Lines of a node's configuration that only this program needs.
    pub(super) fn settings(&self, admin: SocketAddr) -> String {
        match self {
            Self::Odradek(_) => format!("admin.listener={admin}\n"),
            Self::Kafka(_) => "transaction.state.log.min.isr=1\n".to_owned(),
        }
    }

    /// The command that formats a data folder, without its options.
    pub(super) fn format(&self) -> Command {
        let mut command = match self {
            Self::Odradek(program) => Command::new(program),
            Self::Kafka(peer) => peer.java(TOOL_HEAP, "kafka.tools.StorageTool"),
        };
        command.arg("format");
        command
    }

    /// The command that starts a node.
    pub(super) fn start(&self, properties: &Path) -> Command {
        let mut command = match self {
            Self::Odradek(program) => Command::new(program),
            Self::Kafka(peer) => peer.java(BROKER_HEAP, "kafka.Kafka"),
        };
        command.arg(properties);
        command
    }

    /// Whether a node is ready for clients.
    pub(super) fn is_ready(&self, client: SocketAddr, admin: SocketAddr, has_tls: bool) -> bool {
        match self {
            Self::Odradek(_) => says_ready(admin),
            // xtask has no TLS client, so the first requests may have to wait.
            Self::Kafka(_) if has_tls => TcpStream::connect(client).is_ok(),
            // Kafka answers no request before the controller lets it serve.
            Self::Kafka(_) => answers_metadata(client),
        }
    }
}

/// Whether `/readyz` returns 200.
fn says_ready(address: SocketAddr) -> bool {
    request(address, "GET", "/readyz").is_ok_and(|answer| answer.starts_with("HTTP/1.1 200"))
}

/// The number that `/metrics` shows under that name.
pub(super) fn metric(address: SocketAddr, name: &str) -> Option<f64> {
    let answer = request(address, "GET", "/metrics").ok()?;
    let mut samples = answer.lines().filter_map(|line| line.split_once(' '));
    let (_, value) = samples.find(|(found, _)| *found == name)?;
    value.trim().parse().ok()
}

/// The URL of the broker's console, if it has one.
pub(super) fn console(address: SocketAddr) -> Option<String> {
    status(address).ok()?["console"].as_str().map(str::to_owned)
}

/// The document `/v1/broker`.
pub(super) fn status(address: SocketAddr) -> anyhow::Result<serde_json::Value> {
    let answer = request(address, "GET", "/v1/broker")?;
    let (_, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    serde_json::from_str(body).with_context(|| format!("understand \"{answer}\""))
}

/// Sends a request to the admin port, and returns the response with its header.
pub(super) fn request(address: SocketAddr, method: &str, page: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_millis(200))?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    write!(
        stream,
        "{method} {page} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         Connection: close\r\n\r\n"
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}
