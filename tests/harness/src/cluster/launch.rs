//! How the nodes of a cluster listen and start. By default: plaintext, by IP address, directly.

use std::{collections::BTreeMap, path::PathBuf};

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Launch {
    /// Whether both listeners use TLS. The cluster's settings must name the certificates.
    pub has_tls: bool,
    /// Each node has one more listener for clients, at this distance from its first port. That
    /// listener has TLS if the others do not, and the other way round.
    pub second_listener: Option<u16>,
    /// Whether each node has its own rack: `rack-1`, `rack-2` and so on.
    pub has_racks: bool,
    /// The secret of the admin ports. With an authorizer, their status pages need one.
    pub admin_token: Option<&'static str>,
    /// A name of 127.0.0.1 that the nodes advertise, so that they need DNS.
    pub host: Option<&'static str>,
    /// By node id: a command such as `env A=1`, which replaces itself with the broker.
    pub wrappers: BTreeMap<i32, Vec<String>>,
    /// By node id: the parent of its log directory, for a node on another disk.
    pub folders: BTreeMap<i32, PathBuf>,
}

impl Launch {
    pub(super) fn host(&self) -> &'static str {
        self.host.unwrap_or("127.0.0.1")
    }

    /// The port for clients with or without TLS. A node with only one kind has that one.
    pub(super) fn client_port(&self, first: u16, wants_tls: bool) -> u16 {
        let distance = self.second_listener.filter(|_| wants_tls != self.has_tls);
        first + distance.unwrap_or(0)
    }

    /// The lines of a node's configuration that describe its listeners on these ports.
    pub(super) fn listeners(&self, client: u16, controller: Option<u16>) -> String {
        let [name, other] = if self.has_tls {
            ["SSL", "PLAINTEXT"]
        } else {
            ["PLAINTEXT", "SSL"]
        };
        let list = |host: &str| {
            let second = self
                .second_listener
                .map(|distance| (other, client + distance));
            let controller = controller.map(|port| ("CONTROLLER", port));
            let all = [Some((name, client)), second, controller].into_iter();
            let all = all
                .flatten()
                .map(|(name, port)| format!("{name}://{host}:{port}"));
            all.collect::<Vec<_>>().join(",")
        };
        let mut lines = vec![format!("listeners={}", list("127.0.0.1"))];
        lines.extend(
            self.host
                .map(|host| format!("advertised.listeners={}", list(host))),
        );
        if self.has_tls || self.second_listener.is_some() {
            let protocols = format!("PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:{name}");
            lines.push(format!("listener.security.protocol.map={protocols}"));
            lines.push(format!("inter.broker.listener.name={name}"));
        }
        lines.join("\n")
    }
}
