//! The identity of a new cluster: its id and its voters, which all nodes share before they start.
//!
//! A test starts each node from the plan, as a [`Broker`]. So it can change the plan in between, to
//! make a node that disagrees with the others.

use std::path::Path;

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use uuid::Uuid;

use crate::{
    broker::{self, Broker, Setup},
    port,
};

const HOST: &str = "127.0.0.1";

/// See the module's documentation.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The cluster id.
    pub cluster_id: String,
    /// Node id, port for controllers and directory id of each voter.
    pub voters: Vec<(i32, u16, Uuid)>,
    /// Additional settings of single nodes, for [`setup`](Self::setup).
    pub settings: Vec<(i32, &'static str, &'static str)>,
    /// The base of each node's [`setup`](Self::setup).
    pub base: Setup,
}

impl Plan {
    /// The voters 1, 2 and 3, on unused ports.
    #[expect(clippy::new_without_default, reason = "each plan is different")]
    pub fn new() -> Self {
        Self::of((1..=3).map(|node| (node, port::unused())))
    }

    /// These voters, each with its port for controllers.
    pub fn of(voters: impl IntoIterator<Item = (i32, u16)>) -> Self {
        let voters = voters
            .into_iter()
            .map(|(node, port)| (node, port, random_id()));
        Self {
            cluster_id: encode(random_id()),
            voters: voters.collect(),
            settings: Vec::new(),
            base: Setup::default(),
        }
    }

    /// The value of `controller.quorum.bootstrap.servers`, with all voters on `host`.
    pub fn controllers(&self, host: &str) -> String {
        self.list(|_, port, _| format!("{host}:{port}"))
    }

    /// The value of `controller.quorum.voters`.
    pub fn static_voters(&self, host: &str) -> String {
        self.list(|node, port, _| format!("{node}@{host}:{port}"))
    }

    /// The value of `--initial-controllers`.
    pub fn initial_controllers(&self, host: &str) -> String {
        self.list(|node, port, directory| format!("{node}@{host}:{port}:{}", encode(directory)))
    }

    fn list(&self, show: impl Fn(i32, u16, Uuid) -> String) -> String {
        let each = self
            .voters
            .iter()
            .map(|&(node, port, id)| show(node, port, id));
        each.collect::<Vec<_>>().join(",")
    }

    fn port(&self, node: i32) -> u16 {
        let voter = self.voters.iter().find(|voter| voter.0 == node);
        voter.expect("the node is one of the voters").1
    }

    /// Formats the log directory of a node as an initial voter, and starts its broker without
    /// waiting for it.
    pub fn launch(&self, node: i32) -> Broker {
        self.launch_as(
            node,
            &["--initial-controllers", &self.initial_controllers(HOST)],
        )
    }

    /// The same with other options for the `format` command.
    pub fn launch_as(&self, node: i32, options: &[&str]) -> Broker {
        let port = self.port(node);
        let listener = format!(",CONTROLLER://{HOST}:{port}");
        let setup = self.setup(node).controller_port(port);
        setup.launch_on(|log_dir| self.format(node, &listener, log_dir, options))
    }

    /// The same for a broker that does not vote.
    pub fn launch_follower(&self, node: i32) -> Broker {
        let follower = self.setup(node).set("process.roles", "broker");
        follower.launch_on(|log_dir| self.format(node, "", log_dir, &[]))
    }

    /// The same for a voter of a static quorum, which gets its other settings from `setup`.
    pub fn launch_static(&self, node: i32, setup: Setup) -> Broker {
        let voters = self.static_voters(HOST);
        let port = self.port(node);
        let properties = format!(
            "node.id={node}\ncontroller.quorum.voters={voters}\n\
             listeners=PLAINTEXT://{HOST}:9092,CONTROLLER://{HOST}:{port}\n"
        );
        let setup = setup
            .set("node.id", &node.to_string())
            .controller_port(port);
        let setup = setup.set("controller.quorum.voters", &voters);
        setup.launch_on(|log_dir| broker::format(log_dir, &properties, &self.cluster_id, &[]))
    }

    /// The settings of a node: few internal partitions, and a rack for each node.
    pub fn setup(&self, node: i32) -> Setup {
        let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        let common = self
            .base
            .clone()
            .set("node.id", &node.to_string())
            .set(
                "controller.quorum.bootstrap.servers",
                &self.controllers(HOST),
            )
            .set("offsets.topic.num.partitions", "3")
            .set("transaction.state.log.num.partitions", "3")
            .set("group.initial.rebalance.delay.ms", "0")
            .set("broker.rack", &format!("rack-{node}"))
            .set("replica.selector.class", selector);
        let of_node = self.settings.iter().filter(|(of, ..)| *of == node);
        of_node.fold(common, |setup, (_, key, value)| setup.set(key, value))
    }

    /// Formats the log directory of a node. `controller` is the controller's entry in `listeners`,
    /// with its comma. It is empty for a broker that does not vote.
    pub fn format(&self, node: i32, controller: &str, log_dir: &Path, options: &[&str]) {
        // Nobody listens yet, so any port will do for clients.
        let mut properties =
            format!("node.id={node}\nlisteners=PLAINTEXT://{HOST}:9092{controller}\n");
        if controller.is_empty() {
            properties += "process.roles=broker\ncontroller.quorum.bootstrap.servers=";
            properties += &self.controllers(HOST);
        }
        broker::format(log_dir, &properties, &self.cluster_id, options);
    }
}

/// An id whose text has only letters and digits, because older programs take a leading dash for a
/// flag.
fn random_id() -> Uuid {
    loop {
        let id = Uuid::new_v4();
        if !encode(id).contains(['-', '_']) {
            return id;
        }
    }
}

fn encode(id: Uuid) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(id)
}
