//! How the nodes of a cluster listen and start. By default: plaintext, by IP address, directly.

use std::{collections::BTreeMap, net::SocketAddr, process::Command};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Launch {
    /// Whether both listeners use TLS. The cluster's settings must name the certificates.
    pub(crate) has_tls: bool,
    /// A name of 127.0.0.1 that the nodes advertise, so that they need DNS.
    pub(crate) host: Option<&'static str>,
    /// By node id: a command such as `env A=1`, which replaces itself with the broker.
    pub(crate) wrappers: BTreeMap<i32, Vec<String>>,
}

impl Launch {
    pub(super) fn advertised(&self, address: SocketAddr) -> String {
        match self.host {
            Some(host) => format!("{host}:{}", address.port()),
            None => address.to_string(),
        }
    }

    /// The lines of a node's configuration that describe its listeners.
    pub(super) fn listeners(&self, client: SocketAddr, controller: Option<SocketAddr>) -> String {
        let name = if self.has_tls { "SSL" } else { "PLAINTEXT" };
        let list = |show: &dyn Fn(SocketAddr) -> String| {
            let second = controller.map(|it| format!(",CONTROLLER://{}", show(it)));
            format!("{name}://{}{}", show(client), second.unwrap_or_default())
        };
        let mut lines = vec![format!("listeners={}", list(&|it| it.to_string()))];
        if self.host.is_some() {
            let advertised = list(&|it| self.advertised(it));
            lines.push(format!("advertised.listeners={advertised}"));
        }
        if self.has_tls {
            lines.push("listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL".to_owned());
            lines.push("inter.broker.listener.name=SSL".to_owned());
        }
        lines.join("\n")
    }

    /// Puts the node's wrapper before the program and the arguments of `broker`.
    pub(super) fn wrap(&self, id: i32, broker: Command) -> Command {
        let Some([program, arguments @ ..]) = self.wrappers.get(&id).map(Vec::as_slice) else {
            return broker;
        };
        let mut command = Command::new(program);
        command.args(arguments);
        command.arg(broker.get_program()).args(broker.get_args());
        command
    }
}
