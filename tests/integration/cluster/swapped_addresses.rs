//! Another voter answers at the address of a voter that is down, as after a swap of IP addresses.

use std::net::Ipv4Addr;

use odradek_harness::wait;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};

use super::{Cluster, NODES, place};
use crate::broker::admin_port::metric;

/// More than a leader opens if it keeps one connection for each kind of message.
const CONNECTIONS: usize = 12;

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_rejoins_after_another_one_has_answered_at_its_address() {
    let mut cluster = Cluster::start();
    let active = "kafka_controller_kafkacontroller_activecontrollercount";
    let leader = wait::until("an active controller", || {
        NODES
            .into_iter()
            .find(|it| 0.0 < metric(cluster.broker(*it), active))
    });
    let absent = leader % 3 + 1;
    let other = (leader + 1) % 3 + 1;
    let [from, to] =
        [absent, other].map(|it| (Ipv4Addr::LOCALHOST, cluster.plan.voters[place(it)].1));
    cluster.broker_mut(absent).stop();

    let listener = TcpListener::bind(from).await.unwrap();
    let mut links = JoinSet::new();
    while links.len() < CONNECTIONS {
        let accepted = timeout(wait::PATIENCE, listener.accept()).await;
        let (mut client, _) = accepted.expect("the leader connects again").unwrap();
        let mut server = TcpStream::connect(to).await.unwrap();
        links.spawn(async move { copy_bidirectional(&mut client, &mut server).await });
    }
    // The connections stay open, because the wrong voter goes on running.
    drop(listener);
    cluster.broker_mut(absent).start_again();
    cluster.create_topic("on-all-three").await;
}
