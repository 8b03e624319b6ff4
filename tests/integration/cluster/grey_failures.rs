//! Brokers that are alive, on a network that works only in part.

use std::{net::TcpStream, time::Duration};

use odradek_client::admin::topics::NewTopic;
use odradek_harness::proxy::{BUSY_BYTES, Proxy};
use odradek_harness::{port, wait};
use odradek_protocol::messages::metadata::{MetadataRequest, MetadataResponse};

use super::{
    Cluster, Plan, address,
    followers::{admin_of, create_on},
    place,
};
use crate::{
    broker::admin_port::metric,
    raw::{self, produce::batch_of, wire::Wire},
};

/// No test may pass because a slow follower has left the ISR.
const SETTINGS: [(&str, &str); 5] = [
    ("replica.lag.time.max.ms", "3600000"),
    ("leader.imbalance.check.interval.seconds", "1"),
    ("num.replica.fetchers", "3"),
    ("inter.broker.listener.name", "PEER"),
    (
        "listener.security.protocol.map",
        "PLAINTEXT:PLAINTEXT,PEER:PLAINTEXT,CONTROLLER:PLAINTEXT",
    ),
];

/// A cluster with a proxy before each inter-broker listener and each controller listener.
struct Proxied {
    cluster: Cluster,
    peers: Vec<Proxy>,
    controllers: Vec<Proxy>,
}

impl Proxied {
    fn start() -> Self {
        let mut plan = Plan::new();
        let mut ports = Vec::new();
        let mut peers = Vec::new();
        let mut controllers = Vec::new();
        let mut brokers = Vec::new();
        for (_, port, _) in &mut plan.voters {
            let proxy = Proxy::to(*port, Duration::ZERO).unwrap();
            ports.push(std::mem::replace(port, proxy.port()));
            controllers.push(proxy);
        }
        let options = [
            "--initial-controllers",
            &plan.initial_controllers("127.0.0.1"),
        ];
        for (&(node, advertised, _), bound) in plan.voters.iter().zip(ports) {
            let peer = port::unused();
            let proxy = Proxy::to(peer, Duration::ZERO).unwrap();
            let controller = format!(",CONTROLLER://{}", address(advertised));
            let listeners = format!(
                "PLAINTEXT://127.0.0.1:0,PEER://{}{controller}",
                address(proxy.port())
            );
            let setup = SETTINGS
                .iter()
                .fold(plan.setup(node), |it, (key, value)| it.set(key, value));
            let setup = setup
                .set("advertised.listeners", &listeners)
                .listener("PEER", peer)
                .controller_port(bound);
            brokers
                .push(setup.launch_on(|folder| plan.format(node, &controller, folder, &options)));
            peers.push(proxy);
        }
        for broker in &mut brokers {
            broker.wait_until_ready();
        }
        Self {
            cluster: Cluster { plan, brokers },
            peers,
            controllers,
        }
    }

    /// Waits until one of `nodes` is the active controller.
    fn controller_among(&self, nodes: &[i32]) -> i32 {
        let name = "kafka_controller_kafkacontroller_activecontrollercount";
        wait::until("a controller is active", || {
            nodes
                .iter()
                .copied()
                .find(|node| 0.0 < metric(self.cluster.broker(*node), name))
        })
    }

    /// Waits until `leader` commits a record in a partition of the topic `t`.
    async fn commit(&self, leader: i32, partition: i32, bytes: usize) {
        let id = self.cluster.topic_on(leader, "t").await.id;
        let mut wire = Wire::connect(self.cluster.broker(leader));
        wait::until("a record is committed", || {
            raw::produce::produce(&mut wire, id, partition, batch_of(1, bytes)).ok()
        });
    }

    async fn create(&self, replicas: &[i32], partitions: usize) {
        let topic = NewTopic {
            assignments: vec![replicas.to_vec(); partitions],
            ..NewTopic::new("t")
        };
        let admin = admin_of(self.cluster.broker(replicas[0]));
        admin
            .create_topics(vec![topic])
            .await
            .unwrap()
            .remove(0)
            .1
            .unwrap();
        self.commit(replicas[0], 0, 10).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_that_nobody_can_call_resigns() {
    let proxied = Proxied::start();
    let blocked = proxied.controller_among(&[1, 2, 3]);
    let others = [blocked % 3 + 1, (blocked + 1) % 3 + 1];
    proxied.create(&others, 1).await;
    proxied.controllers[place(blocked)].block(true);
    proxied.controller_among(&others);
    proxied.commit(others[0], 0, 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_no_follower_reaches_is_replaced_until_the_fault_ends() {
    let proxied = Proxied::start();
    proxied.create(&[1, 2, 3], 1).await;
    proxied.peers[0].block(true);
    proxied.commit(2, 0, 10).await;
    proxied.peers[0].block(false);
    proxied.commit(1, 0, 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_connections_are_replaced_before_their_timeouts() {
    let proxied = Proxied::start();
    proxied.create(&[1, 2, 3], 1).await;
    for proxy in proxied.peers.iter().chain(&proxied.controllers) {
        proxy.drop_flows();
    }
    proxied.commit(1, 0, 10).await;
    for (number, broker) in proxied.cluster.brokers.iter().enumerate() {
        create_on(broker, &format!("after-{number}"), &[1]).await;
        assert!(!broker.printed().contains("no answer to Fetch"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_catches_up_although_one_response_takes_many_seconds() {
    let mut proxied = Proxied::start();
    proxied.create(&[1, 2, 3], 1).await;
    proxied.cluster.broker_mut(3).stop();
    // The first response has only the first record, and shows that the follower is behind.
    proxied.commit(1, 0, 100_000).await;
    proxied.commit(1, 0, 990_000).await;
    proxied.peers[0].limit(160_000);
    proxied.cluster.broker_mut(3).start_again();
    proxied.cluster.wait_for("t", |it| it.isr.len() == 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_fetcher_copies_a_part_of_the_partitions() {
    let proxied = Proxied::start();
    proxied.create(&[1, 2], 8).await;
    for partition in 0..8 {
        proxied.commit(1, partition, BUSY_BYTES).await;
    }
    assert!(3 <= proxied.peers[0].busy_connections());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_misses_its_own_fencing_sends_its_clients_away() {
    let proxied = Proxied::start();
    let blocked = proxied.controller_among(&[1, 2, 3]);
    let broker = proxied.cluster.broker(blocked);
    let mut wire = Wire::connect(broker);
    proxied.controllers[place(blocked)].block(true);
    broker.wait_for_line("its metadata is stale");
    assert!(Wire::try_connect(broker).is_err());
    wire.send(12, &MetadataRequest::default());
    assert!(wire.is_closed());
    proxied.controllers[place(blocked)].block(false);
    let mut wire = wait::until("it listens again", || Wire::try_connect(broker).ok());
    let metadata: MetadataResponse = wire.call(12, &MetadataRequest::default());
    assert!(!metadata.brokers.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn no_produce_waits_for_its_timeout_at_a_broker_that_misses_its_own_fencing() {
    let proxied = Proxied::start();
    let blocked = proxied.controller_among(&[1, 2, 3]);
    proxied.create(&[blocked, blocked % 3 + 1], 1).await;
    let topic = proxied.cluster.topic_on(blocked, "t").await;
    let broker = proxied.cluster.broker(blocked);
    let mut wire = Wire::connect(broker);
    proxied.peers[place(blocked)].block(true);
    let mut request = raw::produce::request(topic.id, 0, batch_of(1, 10));
    request.timeout_ms = i32::MAX;
    wire.send(raw::produce::VERSION, &request);
    proxied.controllers[place(blocked)].block(true);
    broker.wait_for_line("its metadata is stale");
    assert!(wire.is_closed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_does_not_wait_for_a_broker_whose_start_takes_long() {
    let mut cluster = Cluster::start();
    let port = cluster.broker(1).port();
    for broker in &mut cluster.brokers {
        broker.kill();
    }
    // Without a quorum, the start cannot end.
    cluster.broker_mut(1).launch_again();
    let broker = cluster.broker(1);
    wait::until("the ports are bound", || {
        TcpStream::connect(address(broker.admin_port())).ok()
    });
    wait::until("it refuses clients", || {
        TcpStream::connect(address(port)).err()
    });
    cluster.broker_mut(2).start_again();
    cluster.broker_mut(1).wait_until_ready();
    create_on(cluster.broker(1), "t", &[1]).await;
}
