//! A broker whose disk stops answering is fenced, and returns with the disk.

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{
    broker::Broker,
    http,
    preload::{Preload, Switch},
    wait,
};
use tempfile::TempDir;

use super::{
    Cluster, NODES,
    followers::{FOLLOWER, admin_of, create_on},
    operating::create,
    place,
};
use crate::{
    broker::admin_port::metric,
    librdkafka::client::{send_all, values},
};

fn make_hangable(broker: &mut Broker, folder: &TempDir) -> Preload {
    broker.allow_error("the disk has not answered");
    broker.restart_preloaded(folder.path(), 0)
}

fn wait_for_readiness(broker: &Broker, code: u16) {
    wait::until("/readyz changes", || {
        let answer = http::get(broker.admin_port(), "/readyz").ok()?;
        (answer.0 == code).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn an_active_controller_resigns_and_is_fenced() {
    let folder = TempDir::new().unwrap();
    let mut cluster = Cluster::start();
    let switches = NODES.map(|node| make_hangable(cluster.broker_mut(node), &folder));
    let is_active = |node: &i32| {
        let name = "kafka_controller_kafkacontroller_activecontrollercount";
        0.0 < metric(cluster.broker(*node), name)
    };
    let hung = wait::until("a controller is active", || {
        NODES.into_iter().find(is_active)
    });
    let others: Vec<_> = NODES.into_iter().filter(|it| *it != hung).collect();
    let switch = &switches[place(hung)];
    switch.set(Switch::HungDisk, true).unwrap();

    let topic = NewTopic {
        assignments: vec![vec![hung, others[0], others[1]]],
        ..NewTopic::new("t")
    };
    let admin = admin_of(cluster.broker(others[0]));
    // The answer may wait for the hung broker.
    let creating = tokio::spawn(async move { admin.create_topics(vec![topic]).await });
    wait::until("another controller is active", || {
        others.iter().copied().find(is_active)
    });
    wait_for_readiness(cluster.broker(hung), 503);
    send_all(&cluster.producer(), "t", Some(0), &values("v", 10)).await;

    switch.set(Switch::HungDisk, false).unwrap();
    creating.abort();
    wait_for_readiness(cluster.broker(hung), 200);
    cluster.wait_for("t", |it| it.isr.len() == 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_broker_without_a_vote_is_fenced_when_it_cannot_create_a_log() {
    let folder = TempDir::new().unwrap();
    let cluster = Cluster::start();
    let mut hung = cluster.plan.launch_follower(FOLLOWER);
    hung.wait_until_ready();
    hung.set("replica.lag.time.max.ms", "2000");
    let switch = make_hangable(&mut hung, &folder);
    create(&cluster, "alone", &[FOLLOWER]).await;
    send_all(&cluster.producer(), "alone", Some(0), &values("v", 1)).await;
    switch.set(Switch::HungDisk, true).unwrap();

    // The full ISR lasts only until the fencing, so the test cannot wait for it.
    create_on(cluster.broker(1), "t", &[FOLLOWER, 1, 2]).await;
    wait_for_readiness(&hung, 503);
    let topic = cluster.wait_for("t", |it| it.leader == Some(1)).await;
    let epoch = topic.partitions[&0].leader_epoch.unwrap();
    assert_ne!(epoch.0, 0, "the hung broker was the first leader");
    send_all(&cluster.producer(), "t", Some(0), &values("v", 10)).await;
    cluster.wait_for("alone", |it| it.leader.is_none()).await;

    switch.set(Switch::HungDisk, false).unwrap();
    wait_for_readiness(&hung, 200);
    send_all(&cluster.producer(), "alone", Some(0), &values("v", 1)).await;
    cluster.wait_for("t", |it| it.isr.len() == 3).await;
}
