//! Quotas. Most limits here are so low that throttling lasts minutes on any machine.

use std::time::{Duration, Instant};

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse},
        delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse},
        fetch::FetchResponse,
        metadata::{MetadataRequest, MetadataResponse},
        produce::ProduceResponse,
    },
};

use super::admin_port::metric;
use crate::{
    cli::said,
    librdkafka::client::{self, topic_id},
    raw::{self, produce::batch_of, wire::Wire},
};

/// Runs `kafka-configs`, and returns what it printed.
pub(crate) fn configs(broker: &Broker, arguments: &str) -> String {
    let (code, out, error) = said(broker, &format!("configs {arguments}"), "");
    assert_eq!(code, 0, "{arguments}: {error}");
    out
}

/// Creates topics with these numbers of partitions. Returns their errors and the throttle time.
pub(crate) fn create(
    wire: &mut Wire,
    version: i16,
    topics: &[(&str, i32)],
) -> (Vec<ErrorCode>, i32) {
    let topics = topics.iter().map(|&(name, num_partitions)| CreatableTopic {
        name: name.to_owned(),
        num_partitions,
        replication_factor: 1,
        ..Default::default()
    });
    let request = CreateTopicsRequest {
        topics: topics.collect(),
        timeout_ms: 60_000,
        ..Default::default()
    };
    let response: CreateTopicsResponse = wire.call(version, &request);
    let codes = response.topics.iter().map(|topic| topic.error_code);
    (codes.collect(), response.throttle_time_ms)
}

/// Whether the broker leaves a request unanswered for a moment.
pub(crate) fn is_muted(mut wire: Wire) -> bool {
    let moment = Some(Duration::from_millis(200));
    wire.stream.set_read_timeout(moment).unwrap();
    wire.send(0, &ApiVersionsRequest::default());
    let answer = wire.receive_frame();
    answer.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
}

/// A broker with the topic `t` and a quota for each client id. The burst is one second.
fn broker_with(quota: &str) -> (Broker, Wire, Uuid) {
    let broker = Broker::start_with(&[("quota.window.num", "1")]);
    let mut wire = Wire::connect(&broker);
    create(&mut wire, 7, &[("t", 1)]);
    let topic = topic_id(&mut wire, "t");
    configs(
        &broker,
        &format!("--alter --client-defaults --add-config {quota}"),
    );
    (broker, wire, topic)
}

/// Produces one record, and returns the throttle time.
fn produce(wire: &mut Wire, topic: Uuid, bytes: usize) -> i32 {
    let request = raw::produce::request(topic, 0, batch_of(1, bytes));
    let response: ProduceResponse = wire.call(raw::produce::VERSION, &request);
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, ErrorCode::None);
    response.throttle_time_ms
}

#[test]
fn a_produce_over_the_quota_is_answered_at_once_and_mutes_its_connection() {
    let (broker, mut wire, topic) = broker_with("producer_byte_rate=1000");
    assert_eq!(produce(&mut wire, topic, 10), 0);
    let wait_ms = produce(&mut wire, topic, 300_000);
    assert!((200_000..300_000).contains(&wait_ms), "{wait_ms}");
    assert!(is_muted(wire));
    assert!(
        0 < produce(&mut Wire::connect(&broker), topic, 10),
        "same client id"
    );
    assert_eq!(
        said(&broker, "console-producer --topic t", "other id\n").0,
        0
    );
    assert_eq!(metric(&broker, "odradek_quota_throttled_total") as u64, 2);
    assert!(
        broker
            .printed()
            .contains(r#"throttled user "ANONYMOUS", client id "wire""#)
    );

    configs(
        &broker,
        "--alter --client-defaults --delete-config producer_byte_rate",
    );
    assert_eq!(produce(&mut Wire::connect(&broker), topic, 300_000), 0);
}

#[test]
fn a_producer_without_acks_is_slowed_down_and_loses_nothing_when_it_closes() {
    let (broker, mut wire, topic) = broker_with("producer_byte_rate=100000");
    let mut request = raw::produce::request(topic, 0, batch_of(1, 10_000));
    request.acks = 0;
    let began = Instant::now();
    for _ in 0..21 {
        wire.send(raw::produce::VERSION, &request);
    }
    drop(wire);
    let mut reader = Wire::connect(&broker);
    wait::until("all records are appended", || {
        (raw::fetch::fetch(&mut reader, topic, 0, 0).high_watermark == 21).then_some(())
    });
    assert!(Duration::from_secs(1) <= began.elapsed());
}

#[test]
fn a_batch_above_the_fetch_quota_passes_once_and_a_new_connection_gets_nothing() {
    let (broker, mut wire, topic) = broker_with("consumer_byte_rate=1000");
    for _ in 0..2 {
        assert_eq!(produce(&mut wire, topic, 300_000), 0);
    }
    let request = raw::fetch::request(topic, vec![raw::fetch::asked(0, 0)]);
    let first: FetchResponse = wire.call(raw::fetch::VERSION, &request);
    assert_eq!(
        raw::fetch::batches(raw::fetch::only_partition(&first)).len(),
        1
    );
    assert!((200_000..300_000).contains(&first.throttle_time_ms));
    assert!(is_muted(wire));
    let second: FetchResponse = Wire::connect(&broker).call(raw::fetch::VERSION, &request);
    assert!(second.responses.is_empty());
    assert!((1..300_000).contains(&second.throttle_time_ms));
}

#[test]
fn more_connections_fetch_nothing_while_the_debt_is_above_the_longest_wait() {
    let (broker, mut wire, topic) = broker_with("consumer_byte_rate=1000");
    let mut spare = Wire::connect(&broker);
    produce(&mut wire, topic, 10);
    raw::fetch::fetch(&mut spare, topic, 0, 0);
    produce(&mut wire, topic, 900_000);
    let request = raw::fetch::request(topic, vec![raw::fetch::asked(0, 1)]);
    let first: FetchResponse = wire.call(raw::fetch::VERSION, &request);
    assert!(!first.responses.is_empty());
    let second: FetchResponse = spare.call(raw::fetch::VERSION, &request);
    assert!(second.responses.is_empty());
}

#[test]
fn connections_above_the_rate_of_the_broker_wait_and_are_served() {
    let broker = Broker::start_with(&[("quota.window.num", "1")]);
    configs(
        &broker,
        "--alter --broker 1 --add-config max.connection.creation.rate=10",
    );
    let began = Instant::now();
    for _ in 0..21 {
        let _: ApiVersionsResponse = Wire::connect(&broker).call(0, &ApiVersionsRequest::default());
    }
    assert!(Duration::from_secs(1) <= began.elapsed());
}

#[test]
fn real_consumers_read_everything_at_their_rate() {
    let (broker, mut wire, topic) = broker_with("consumer_byte_rate=100000");
    for _ in 0..5 {
        produce(&mut wire, topic, 45_000);
    }
    // The last record arrives only after the throttle time of the first four.
    let least = Duration::from_millis(800);
    let began = Instant::now();
    assert_eq!(client::read_to_end(&broker, "t", 0, &[]).len(), 5);
    assert!(least <= began.elapsed());
    let began = Instant::now();
    let consume = "console-consumer --topic t --partition 0 --offset 0 --max-messages 5";
    assert_eq!(said(&broker, consume, "").1.lines().count(), 5);
    assert!(least <= began.elapsed());
}

#[test]
fn request_time_costs_one_window_at_most() {
    let (_broker, mut wire, _) = broker_with("request_percentage=0.0000001");
    let mut ask = || wire.call::<_, MetadataResponse>(12, &MetadataRequest::default());
    let began = Instant::now();
    let wait_ms = wait::until("a throttle time", || {
        Some(ask().throttle_time_ms).filter(|ms| 0 < *ms)
    });
    assert!(wait_ms <= 1000, "{wait_ms}");
    ask();
    assert!(Duration::from_secs(1) <= began.elapsed());
}

#[test]
fn mutations_over_the_quota_fail_in_new_versions_and_wait_in_old_ones() {
    use ErrorCode::{InvalidTopicException, ThrottlingQuotaExceeded, TopicAlreadyExists};
    let (broker, mut wire, _) = broker_with("controller_mutation_rate=0.01");
    let invalid = create(&mut wire, 6, &[("?", 1000)]);
    assert_eq!(invalid, (vec![InvalidTopicException], 0));
    let (codes, wait_ms) = create(&mut wire, 6, &[("a", 3), ("b", 1), ("t", 1)]);
    assert_eq!(
        codes,
        [ErrorCode::None, ThrottlingQuotaExceeded, TopicAlreadyExists]
    );
    assert!((200_000..300_000).contains(&wait_ms), "{wait_ms}");

    let delete = DeleteTopicsRequest {
        topic_names: vec!["a".to_owned()],
        ..Default::default()
    };
    for (version, code) in [(5, ThrottlingQuotaExceeded), (4, ErrorCode::None)] {
        let response: DeleteTopicsResponse = Wire::connect(&broker).call(version, &delete);
        assert_eq!(response.responses[0].error_code, code);
        assert!(0 < response.throttle_time_ms);
    }
}

#[test]
fn an_address_that_connects_too_often_loses_new_connections_only() {
    let broker = Broker::start_with(&[("quota.window.num", "1")]);
    let is_served = |wire: &mut Wire| {
        wire.try_send(0, &ApiVersionsRequest::default()).is_ok()
            && wire.try_receive::<ApiVersionsResponse>(0).is_ok()
    };
    let mut old = Wire::connect(&broker);
    assert!(is_served(&mut old));
    configs(
        &broker,
        "--alter --ip 127.0.0.1 --add-config connection_creation_rate=1",
    );
    let mut new: Vec<_> = (0..40).map(|_| Wire::connect(&broker)).collect();
    let served = new.iter_mut().map(is_served).filter(|it| *it).count();
    assert!((1..40).contains(&served), "{served}");
    let refused = metric(&broker, "odradek_connections_refused_total") as usize;
    assert_eq!(served + refused, 40);
    assert!(is_served(&mut old));
}

#[test]
fn the_tool_pairs_names_with_types_and_quotas_survive_a_restart() {
    let mut broker = Broker::start();
    let both = "--entity-type users --entity-type clients";
    for names in [
        "--entity-default --entity-name app",
        "--entity-name alice --entity-default",
    ] {
        let quotas = "producer_byte_rate=10485760,consumer_byte_rate=1024";
        configs(
            &broker,
            &format!("--alter {both} {names} --add-config {quotas}"),
        );
    }
    broker.kill();
    broker.start_again();
    let quotas = "consumer_byte_rate=1024.0, producer_byte_rate=1.048576E7";
    assert_eq!(
        configs(&broker, &format!("--describe {both}")),
        format!(
            "Quota configs for the default user-principal, client-id 'app' are {quotas}\n\
             Quota configs for user-principal 'alice', the default client-id are {quotas}\n"
        )
    );
    assert_eq!(configs(&broker, "--describe --user alice"), "");
    for (arguments, complaint) in [
        ("--user a --add-config speed=1", "speed is not a quota"),
        ("--user a --add-config producer_byte_rate=x", "Cannot parse"),
        ("--user a --add-config producer_byte_rate=-1", "above 0"),
        (
            "--user a --delete-config producer_byte_rate",
            "Invalid config",
        ),
        (
            "--entity-type ips --delete-config x",
            "entity-name or default",
        ),
    ] {
        let (code, _, error) = said(&broker, &format!("configs --alter {arguments}"), "");
        assert!(
            code == 1 && error.contains(complaint),
            "{arguments}: {error}"
        );
    }
}
