//! Listeners that are added to a running cluster.

use std::net::TcpStream;

use odradek_harness::{port, wait};
use odradek_protocol::messages::metadata::{MetadataRequest, MetadataResponse};

use super::{Cluster, NODES};
use crate::{
    broker::quotas::configs,
    cli::said,
    raw::{
        self,
        config::{BROKER, SET, describe},
        wire::Wire,
    },
};

/// The spelling of the id in the request makes no difference.
fn check_only_the_named_broker_takes_a_change(cluster: &Cluster) {
    let bad = [("advertised.listeners", SET, Some("PLAINTEXT://elsewhere:1"))];
    for node in NODES {
        for (name, expected) in [
            (format!("0{node}"), "need a restart"),
            ((node % 3 + 1).to_string(), "Send the request to it"),
        ] {
            let change = raw::config::changes(BROKER, &name, &bad);
            let (_, message) = &raw::config::alter(cluster.broker(node), vec![change], false)[0];
            assert!(message.contains(expected), "{name} at {node}: {message}");
        }
    }
}

#[test]
fn every_broker_advertises_a_new_listener_and_keeps_the_one_between_brokers() {
    let cluster = Cluster::start();
    check_only_the_named_broker_takes_a_change(&cluster);
    let ports = NODES.map(|_| port::unused());
    let mut old = Wire::connect(cluster.broker(1));
    for (node, port) in NODES.into_iter().zip(ports) {
        let broker = cluster.broker(node);
        let alter = format!("--alter --broker {node} --add-config");
        let bad = format!("configs {alter} advertised.listeners=PLAINTEXT://elsewhere:1");
        let (_, _, error) = said(broker, &bad, "");
        assert!(error.contains("need a restart"), "{error}");

        let mut described = describe(broker, BROKER, &node.to_string()).into_iter();
        let present = described
            .find(|it| it.name == "listeners")
            .unwrap()
            .value
            .unwrap();
        let good = format!(
            "{alter} listeners=[{present},NEW://127.0.0.1:{port}],\
             advertised.listeners=NEW://outside:{port},listener.security.protocol.map=\
             [PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,NEW:PLAINTEXT]"
        );
        configs(broker, &good);
    }
    let brokers = |wire: &mut Wire| {
        let response: MetadataResponse = wire.call(12, &MetadataRequest::default());
        response.brokers.into_iter()
    };
    for port in ports {
        wait::until("all brokers have the new listener", || {
            let mut wire = Wire::over(TcpStream::connect(("127.0.0.1", port)).ok()?);
            let outside = brokers(&mut wire).filter(|it| it.host == "outside");
            (outside.count() == NODES.len()).then_some(())
        });
    }
    assert!(brokers(&mut old).all(|it| it.host == "127.0.0.1"));
}
