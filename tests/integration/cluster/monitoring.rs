//! Stalled requests and log levels in a cluster.

use odradek_harness::{http, wait};
use rustix::process::Signal;

use super::{Cluster, MIN_ISR_OF_TWO, NODES, operating::create};
use crate::{
    broker::{
        admin_port::status,
        traffic::{BYTES_OUT, series},
    },
    raw::{
        self,
        config::{LOGGERS, SET, TOPIC, accepted, alter, changes, set, value},
        produce::{batch_of, produce},
        wire::Wire,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_writes_hang_says_so_and_stays_alive() {
    let of_leader = [
        (1, "request.stall.timeout.ms", "500"),
        (1, "console.listener", "127.0.0.1:0"),
    ];
    // With this minimum, the stall outlasts the session of the frozen follower.
    let cluster = Cluster::start_with(&[&of_leader[..], &MIN_ISR_OF_TWO[..]].concat());
    create(&cluster, "pair", &[1, 2]).await;
    let id = cluster.topic("pair").await.id;
    let leader = cluster.broker(1);
    let mut wire = Wire::connect(leader);
    wait::until("a commit", || {
        produce(&mut wire, id, 0, batch_of(1, 10)).ok()
    });
    assert_eq!(series(leader, BYTES_OUT)["topic=pair"], 0, "a follower");

    cluster.broker(2).signal(Signal::STOP);
    let mut request = raw::produce::request(id, 0, batch_of(1, 10));
    request.timeout_ms = i32::MAX;
    wire.send(raw::produce::VERSION, &request);
    let stalled = || series(leader, "odradek_requests_stalled")["reason=ProduceStalled"];
    wait::until("the stall", || (stalled() == 1).then_some(()));
    leader.wait_for_line("requests are stalled: produce requests wait");
    assert!(status(leader)["stalls"].to_string().contains("followers"));
    assert_eq!(http::get(leader.admin_port(), "/livez").unwrap().0, 200);
    let url = leader.console_url();
    let port = url.trim_end_matches('/').rsplit(':').next().unwrap();
    wait::until("the console shows the stall", || {
        let (_, page) = http::get(port.parse().unwrap(), "/brokers").ok()?;
        page.contains("Broker 1 has been stalled for").then_some(())
    });

    cluster.broker(2).signal(Signal::CONT);
    wait::until("the end of the stall", || (stalled() == 0).then_some(()));
    leader.wait_for_line("the stall of requests has ended");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_broker_changes_its_own_loggers_even_without_a_controller() {
    const LOGGER: &str = "odradek_storage";
    let mut cluster = Cluster::start();
    cluster.create_topic("t").await;
    for node in NODES {
        let broker = cluster.broker(node);
        let name = node.to_string();
        assert_eq!(value(broker, LOGGERS, &name, LOGGER).0, "INFO");
        let mixed = vec![
            changes(LOGGERS, &name, &[(LOGGER, SET, Some("WARN"))]),
            changes(TOPIC, "t", &[("retention.ms", SET, Some(&name))]),
        ];
        assert_eq!(alter(broker, mixed, false), [accepted(), accepted()]);
        assert_eq!(value(broker, LOGGERS, &name, LOGGER).0, "WARN");
        assert_eq!(value(broker, TOPIC, "t", "retention.ms").0, name);
    }
    cluster.broker_mut(2).kill();
    cluster.broker_mut(3).kill();
    set(cluster.broker(1), LOGGERS, "1", LOGGER, "DEBUG");
}
