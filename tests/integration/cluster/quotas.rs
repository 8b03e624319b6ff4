//! Quotas in a cluster.

use odradek_harness::wait;
use odradek_protocol::ErrorCode;

use super::{Cluster, NODES};
use crate::{
    broker::quotas::{configs, create, is_muted},
    librdkafka::client::topic_id,
    raw::{
        produce::{batch_of, produce},
        wire::Wire,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn followers_have_no_quota_and_the_mutation_quota_holds_on_every_broker() {
    let cluster = Cluster::start();
    cluster.create_topic("t").await;
    let quotas = "consumer_byte_rate=1,controller_mutation_rate=0.001";
    for node in NODES {
        let alter = format!("--alter --user-defaults --add-config {quotas}");
        configs(cluster.broker(node), &alter);
    }
    for _ in 0..3 {
        wait::until("a follower has copied the batch", || {
            NODES.into_iter().find_map(|node| {
                let mut wire = Wire::connect(cluster.broker(node));
                let topic = topic_id(&mut wire, "t");
                produce(&mut wire, topic, 0, batch_of(1, 1000)).ok()
            })
        });
    }
    for node in NODES {
        let mut wire = Wire::connect(cluster.broker(node));
        // Two topics, so that one is refused even by a new controller.
        let names = [format!("a{node}"), format!("b{node}")];
        let (codes, wait_ms) = create(&mut wire, 7, &[(&names[0], 1), (&names[1], 1)]);
        assert_eq!(codes[1], ErrorCode::ThrottlingQuotaExceeded);
        assert!(0 < wait_ms && is_muted(wire));
    }
}
