//! A cluster of three processes of the real broker, on loopback and in a temporary folder.
#![allow(clippy::unwrap_used)]

use std::{path::Path, sync::Arc};

use odradek_harness::{
    broker::{self, Broker, Setup},
    cluster::Plan,
    port,
};
use odradek_operator::{
    brokers::{Brokers, kafka::KafkaBrokers},
    credentials::access::Access,
};
use tempfile::TempDir;

use super::{api_server::ApiServer, brokers::MemoryBrokers, operator};

/// The host of all brokers.
pub(crate) const HOST: &str = "127.0.0.1";

/// The processes. They end, and their folders are removed, when this is dropped.
pub(crate) struct RealBrokers {
    nodes: [Broker; 3],
    _folder: TempDir,
}

impl RealBrokers {
    /// Starts the brokers with the defaults that the operator gives a cluster of three, and waits
    /// until all serve. Returns them with the operator's client.
    pub(crate) async fn start() -> (Self, KafkaBrokers) {
        Self::start_with(|_| String::new()).await
    }

    /// Like [`Self::start`], with more properties, which may name the temporary folder.
    pub(crate) async fn start_with(more: fn(&Path) -> String) -> (Self, KafkaBrokers) {
        Self::start_in(&[], more).await
    }

    /// Like [`Self::start_with`], with the racks of the first brokers.
    pub(crate) async fn start_in(
        racks: &[&str],
        more: fn(&Path) -> String,
    ) -> (Self, KafkaBrokers) {
        let folder = TempDir::new().unwrap();
        let mut setup = Setup::default()
            .set("auto.create.topics.enable", "false")
            .set("default.replication.factor", "3")
            .set("min.insync.replicas", "2");
        for line in more(folder.path()).lines() {
            setup = setup.flags(&["--override", line]);
        }
        let plan = Plan::of([0, 1, 2].map(|id| (id, port::unused())));
        let mut racks = racks.iter();
        let mut nodes = [0, 1, 2].map(|id| match racks.next() {
            Some(rack) => plan.launch_static(id, setup.clone().set("broker.rack", rack)),
            None => plan.launch_static(id, setup.clone()),
        });
        let brokers = KafkaBrokers::new(broker::binary().to_owned());
        let brokers = brokers.with_access(Some(Arc::new(access(nodes[0].port()).await)));
        for node in &mut nodes {
            node.wait_until_ready();
            let address = format!("{HOST}:{}", node.admin_port());
            assert_eq!(
                brokers.readiness(&address).await.ok().as_deref(),
                Some("ready")
            );
        }
        (
            Self {
                nodes,
                _folder: folder,
            },
            brokers,
        )
    }

    /// The log of all brokers.
    pub(crate) fn printed(&self) -> String {
        self.nodes.iter().map(Broker::printed).collect()
    }
}

/// The credentials that the operator makes for a cluster, for a port without TLS.
pub(crate) async fn access(port: u16) -> Access {
    let server = ApiServer::default();
    server.put_cluster(serde_json::json!({ "replicas": 3 }));
    let context = operator(&server, &MemoryBrokers::new(3));
    let reconciled = odradek_operator::cluster::reconcile("demo", "default", &context);
    Box::pin(reconciled).await.unwrap();
    let cluster = serde_json::from_value(server.cluster()).unwrap();
    let access = context.keyring.get(&cluster).unwrap();
    drop(context);
    Access {
        requires_tls: false,
        port,
        ..Arc::into_inner(access).unwrap()
    }
}
