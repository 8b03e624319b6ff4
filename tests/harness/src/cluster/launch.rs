//! How the nodes of a cluster listen and start. By default: plaintext, by IP address, directly.

use std::{collections::BTreeMap, path::PathBuf};

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Launch {
    /// Whether both listeners use TLS. The cluster's settings must name the certificates.
    pub has_tls: bool,
    /// Whether each node has its own rack: `rack-1`, `rack-2` and so on.
    pub has_racks: bool,
    /// A name of 127.0.0.1 that the nodes advertise, so that they need DNS.
    pub host: Option<&'static str>,
    /// By node id: a command such as `env A=1`, which replaces itself with the broker.
    pub wrappers: BTreeMap<i32, Vec<String>>,
    /// By node id: the folder that takes the place of the cluster's, for a node on another disk.
    pub folders: BTreeMap<i32, PathBuf>,
}

impl Launch {
    pub(super) fn host(&self) -> &'static str {
        self.host.unwrap_or("127.0.0.1")
    }

    /// The lines of a node's configuration that describe its listeners on these ports.
    pub(super) fn listeners(&self, client: u16, controller: Option<u16>) -> String {
        let name = if self.has_tls { "SSL" } else { "PLAINTEXT" };
        let list = |host: &str| {
            let second = controller.map(|port| format!(",CONTROLLER://{host}:{port}"));
            format!("{name}://{host}:{client}{}", second.unwrap_or_default())
        };
        let mut lines = vec![format!("listeners={}", list("127.0.0.1"))];
        lines.extend(
            self.host
                .map(|host| format!("advertised.listeners={}", list(host))),
        );
        if self.has_tls {
            lines.push("listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL".to_owned());
            lines.push("inter.broker.listener.name=SSL".to_owned());
        }
        lines.join("\n")
    }
}
