//! The log of a mirror topic: its offsets, its leader epochs, and its producers.

use odradek_client::admin::{mirrors::Promotion, records::DeleteBefore};
use odradek_harness::{
    broker::Broker,
    wait::{self, PATIENCE},
};
use odradek_protocol::{
    ErrorCode, TopicPartition,
    messages::{
        fetch::FetchResponse,
        list_offsets::{LATEST_TIMESTAMP, ListOffsetsPartition},
        produce::PartitionProduceResponse,
    },
    records::BatchBuilder,
};
use rdkafka::producer::{FutureProducer, Producer};

use super::{Pair, admin, log, produce_to, setup};
use crate::{
    bucket::{Bucket, TIERED, append, cluster_id, numbers, wait_for_backup, wait_until_tiered},
    librdkafka::{
        client::{create_topic, producer, read_to_end, send_all, topic_id, values, watermarks},
        closable::Closable,
    },
    raw::{self, produce::now_ms, wire::Wire},
    records::list_offsets::look_up,
    storage::retention::{arrivals, replay, wait_for_checks},
};

/// Sends three records of the producer with id 0 to the topic `t`.
fn send(broker: &Broker, sequence: i32) -> Result<i64, PartitionProduceResponse> {
    let batch = BatchBuilder::new().producer(0, 0, sequence);
    let batch = (0..3).fold(batch, |it, _| it.record(now_ms(), None, Some(b"x")));
    produce_to(broker, "t", &batch.build().to_bytes())
}

async fn delete_below(broker: &Broker, offset: i64) -> bool {
    let below = [(TopicPartition::new("t", 0), DeleteBefore::Offset(offset))].into();
    let deleted = Box::pin(admin(broker).delete_records(&below)).await;
    deleted.values().all(Result::is_ok)
}

fn wait_for_offsets(broker: &Broker, start: i64, end: i64) {
    wait::until("the offsets of the source", || {
        (watermarks(broker, "t", 0) == (start, end)).then_some(())
    });
}

async fn open_transaction(broker: &Broker, prefix: &str) -> Closable<FutureProducer> {
    let producer = producer(broker, &[("transactional.id", prefix)]);
    producer.init_transactions(PATIENCE).unwrap();
    producer.begin_transaction().unwrap();
    send_all(&producer, "t", Some(0), &values(prefix, 1)).await;
    producer
}

#[tokio::test]
async fn a_mirror_topic_has_the_offsets_and_epochs_of_its_source_and_refuses_writers() {
    let mut pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    for sequence in [0, 3, 6] {
        send(&pair.source, sequence).unwrap();
    }
    assert!(delete_below(&pair.source, 4).await);
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    wait_for_offsets(&pair.target, 4, 9);
    pair.target.kill();
    pair.target.start_again();
    wait_for_offsets(&pair.target, 4, 9);
    pair.assert_same_log("t", 0);

    let refusal = send(&pair.target, 9).unwrap_err();
    assert_eq!(refusal.error_code, ErrorCode::PolicyViolation);
    assert!(
        refusal
            .error_message
            .unwrap()
            .contains("odradek mirror promote")
    );
    assert!(!delete_below(&pair.target, 7).await);

    let mut wire = Wire::connect(&pair.target);
    let latest = ListOffsetsPartition {
        timestamp: LATEST_TIMESTAMP,
        ..Default::default()
    };
    let epoch = log(&pair.source, "t", 0)[1].header().partition_leader_epoch;
    assert_eq!(look_up(&mut wire, "t", latest).leader_epoch, epoch);
    // A consumer that comes from the source must not reset its position.
    let id = topic_id(&mut wire, "t");
    assert!(
        raw::fetch::fetch(&mut wire, id, 0, 10)
            .error_code
            .retriable()
    );

    for (is_mirror, witness) in [(false, -1), (true, epoch)] {
        let mut request = raw::fetch::request(id, vec![raw::fetch::asked(0, 6)]);
        request.is_mirror = is_mirror;
        let response: FetchResponse = wire.call(raw::fetch::VERSION, &request);
        assert_eq!(
            raw::fetch::only_partition(&response).first_batch_epoch,
            witness
        );
    }
    assert!(delete_below(&pair.source, 7).await);
    wait_for_offsets(&pair.target, 7, 9);
}

#[tokio::test]
async fn our_retention_begins_with_the_promotion() {
    let key = "log.retention.check.interval.ms";
    let pair = Pair::start_with(setup().set(key, "3600000"), setup().set(key, "20"));
    create_topic(&pair.source, "t", 1, &[("retention.ms", "1")]).await;
    append(&pair.source, "t", 0..3);
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    create_topic(&pair.target, "own", 1, &[("retention.ms", "1")]).await;
    append(&pair.target, "own", 0..1);
    wait::until("retention has run", || {
        (watermarks(&pair.target, "own", 0).0 == 1).then_some(())
    });
    assert_eq!(watermarks(&pair.target, "t", 0), (0, 3));
    pair.promote(&["t"]).await;
    wait_for_offsets(&pair.target, 3, 3);
}

#[tokio::test]
async fn a_batch_is_a_retry_only_in_the_cluster_that_stored_it() {
    let mut pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    assert_eq!(send(&pair.source, 0), Ok(0));
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    pair.promote_as(&["t"], Promotion::Fenced).await;
    assert_eq!(send(&pair.source, 0), Ok(0));
    assert_eq!(
        send(&pair.source, 3).unwrap_err().error_code,
        ErrorCode::PolicyViolation
    );
    // The first batch is new, and the second one is its retry.
    for _ in 0..2 {
        pair.target.kill();
        pair.target.start_again();
        assert_eq!(send(&pair.target, 0), Ok(3));
    }
}

#[tokio::test]
async fn a_restored_standby_aborts_a_transaction_only_at_a_forced_promotion() {
    let bucket = Bucket::new();
    let mut pair = Pair::start_with(setup(), bucket.add_to(setup()));
    create_topic(&pair.source, "t", 1, &[]).await;
    let first = open_transaction(&pair.source, "first").await;
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    wait_for_backup(&pair.target);
    let restoring = bucket
        .add_to(setup())
        .set("tier.restore.cluster.id", &cluster_id(&pair.target));
    pair.target.stop();
    pair.target = restoring.start();

    first.commit_transaction(PATIENCE).unwrap();
    wait_for_offsets(&pair.source, 0, 2);
    let _second = open_transaction(&pair.source, "second").await;
    Box::pin(admin(&pair.target).resume_mirror(super::NAME))
        .await
        .unwrap();
    pair.wait_in_sync("t").await;
    pair.assert_same_log("t", 0);
    pair.force(&["t"]).await;
    let third = open_transaction(&pair.target, "third").await;
    third.commit_transaction(PATIENCE).unwrap();
    wait_for_offsets(&pair.target, 0, 6);
    let committed = read_to_end(
        &pair.target,
        "t",
        0,
        &[("isolation.level", "read_committed")],
    );
    assert_eq!(committed, ["first-0", "third-0"]);
}

#[tokio::test]
async fn the_history_of_a_tiered_source_is_tiered_here_and_follows_its_start() {
    let buckets = [Bucket::new(), Bucket::new()];
    let pair = Pair::start_with(buckets[0].add_to(setup()), buckets[1].add_to(setup()));
    create_topic(&pair.source, "t", 1, TIERED).await;
    append(&pair.source, "t", 0..20);
    wait_until_tiered(&pair.source, "t", 20);
    assert!(delete_below(&pair.source, 5).await);
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    wait_until_tiered(&pair.target, "t", 20);
    assert_eq!(read_to_end(&pair.target, "t", 0, &[]), numbers(5..20));
    assert!(delete_below(&pair.source, 12).await);
    append(&pair.source, "t", 20..22);
    wait_for_offsets(&pair.target, 12, 22);
    assert_eq!(read_to_end(&pair.target, "t", 0, &[]), numbers(12..22));
}

#[tokio::test]
async fn a_promotion_neither_deletes_replayed_records_nor_renews_their_age() {
    let pair = Pair::start_with(
        setup(),
        setup().set("log.retention.check.interval.ms", "20"),
    );
    create_topic(&pair.source, "t", 1, &[]).await;
    replay(&pair.source, "t");
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    pair.promote(&["t"]).await;
    wait_for_checks(&pair.target, "own").await;
    assert_eq!(watermarks(&pair.target, "t", 0), (0, 1));
    assert_eq!(arrivals(&pair.target, "t"), arrivals(&pair.source, "t"));
}
