//! Consumers that read from a replica in their own rack (KIP-392).

use odradek_client::{
    Address, ClientConfig, Consumer, TopicPartition,
    consumer::config::{ConsumerConfig, OffsetReset},
};
use odradek_harness::{broker::Broker, wait};
use rdkafka::{Message, Offset, TopicPartitionList, consumer::Consumer as _};

use super::{Cluster, NODES};
use crate::{
    broker::traffic::{BYTES_OUT, series},
    librdkafka::{
        client::{self, send_all, values},
        closable::Closable,
    },
};

/// Bytes of records that a broker has sent to consumers.
fn sent(broker: &Broker) -> f64 {
    series(broker, BYTES_OUT)[""] as f64
}

/// The brokers that have sent something to consumers since `before`.
fn senders(cluster: &Cluster, before: &[f64]) -> Vec<i32> {
    let each = NODES.into_iter().zip(before);
    let sending = each.filter(|(node, before)| **before < sent(cluster.broker(*node)));
    sending.map(|(node, _)| node).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_read_from_the_replica_in_their_rack_and_from_the_leader_when_it_is_gone() {
    let mut cluster = Cluster::start();
    cluster.create_topic("near").await;
    let leader = cluster.leader("near").await;
    let near = NODES.into_iter().find(|node| *node != leader).unwrap();
    let rack = format!("rack-{near}");
    send_all(&cluster.producer(), "near", None, &values("v", 20)).await;

    let now = |cluster: &Cluster| NODES.map(|node| sent(cluster.broker(node)));
    let before = now(&cluster);
    let settings = [
        ("bootstrap.servers", cluster.bootstrap()),
        ("client.rack", rack.clone()),
        ("group.id", "unused".to_owned()),
    ];
    let mut config = client::config(cluster.broker(1), &[]);
    for (key, value) in &settings {
        config.set(*key, value);
    }
    let librdkafka = Closable::consumer(&config);
    let mut all = TopicPartitionList::new();
    all.add_partition_offset("near", 0, Offset::Beginning)
        .unwrap();
    librdkafka.assign(&all).unwrap();
    for expected in 0..20 {
        let record = wait::until("librdkafka reads", || {
            librdkafka.poll(std::time::Duration::from_millis(100))
        });
        assert_eq!(record.unwrap().offset(), expected);
    }
    assert_eq!(senders(&cluster, &before), [near]);

    let before = now(&cluster);
    let servers = Address::parse_list(&cluster.bootstrap()).unwrap();
    let mut own = Consumer::new(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        rack,
        ..ConsumerConfig::new(ClientConfig::new(servers))
    });
    own.assign(&[TopicPartition::new("near", 0)]).unwrap();
    read(&mut own, 20).await;
    assert_eq!(senders(&cluster, &before), [near]);

    cluster.broker_mut(near).kill();
    send_all(&cluster.producer(), "near", None, &values("w", 5)).await;
    read(&mut own, 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_without_the_selector_serves_the_consumers_that_its_leader_sends() {
    let cluster = Cluster::start_with(&[(2, "replica.selector.class", "")]);
    super::operating::create(&cluster, "near", &[1, 2]).await;
    send_all(&cluster.producer(), "near", None, &values("v", 20)).await;
    let servers = Address::parse_list(&cluster.bootstrap()).unwrap();
    let mut own = Consumer::new(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        rack: "rack-2".to_owned(),
        ..ConsumerConfig::new(ClientConfig::new(servers))
    });
    own.assign(&[TopicPartition::new("near", 0)]).unwrap();
    read(&mut own, 20).await;
}

async fn read(consumer: &mut Consumer, count: usize) {
    let mut read = 0;
    let all = async {
        while read < count {
            read += consumer.poll(wait::PATIENCE).await.unwrap().len();
        }
    };
    let in_time = tokio::time::timeout(wait::PATIENCE, all).await;
    in_time.unwrap_or_else(|_| panic!("{read} of {count} records have come"));
}
