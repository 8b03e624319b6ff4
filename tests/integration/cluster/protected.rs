//! Three brokers with mutual TLS and an authorizer between them.

use odradek_client::{
    Address, Admin, ClientConfig, Consumer, ErrorCode, Properties, TopicPartition,
    admin::topics::NewTopic,
    consumer::config::{ConsumerConfig, IsolationLevel, OffsetReset},
    producer::{
        config::ProducerConfig,
        record::ProducerRecord,
        transactional::{TransactionalProducer, config::TransactionalConfig},
    },
};
use odradek_connection::{Connection, ConnectionOptions};
use odradek_harness::{
    certificates::Authority,
    http,
    wait::{self, PATIENCE},
};
use odradek_protocol::messages::{
    allocate_producer_ids::AllocateProducerIdsRequest,
    peer_hello::{self, PeerHelloRequest},
};

use super::{Cluster, NODES};

/// Each listener has its own CA, so a connection with the keys of the other one fails. The
/// listener for clients keeps its name PLAINTEXT, and speaks SSL.
fn start(of_brokers: &Authority, of_controllers: &Authority) -> Cluster {
    let settings: [(_, &str); _] = [
        (
            "listener.security.protocol.map",
            "PLAINTEXT:SSL,CONTROLLER:SSL",
        ),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("ssl.client.auth", "required"),
        ("ssl.keystore.location", of_brokers.issue("broker").leak()),
        ("ssl.truststore.location", of_brokers.trusted().leak()),
        (
            "listener.name.controller.ssl.keystore.location",
            of_controllers.issue("broker").leak(),
        ),
        (
            "listener.name.controller.ssl.truststore.location",
            of_controllers.trusted().leak(),
        ),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("admin.token.file", of_brokers.write("token", "t").leak()),
        ("offsets.topic.num.partitions", "3"),
        ("share.coordinator.state.topic.num.partitions", "3"),
        ("super.users", "User:CN=broker;User:CN=admin"),
    ];
    let of_node = |node| settings.map(|(key, value)| (node, key, value));
    Cluster::start_with(NODES.map(of_node).as_flattened())
}

fn client(servers: &str, authority: &Authority, user: &str) -> ClientConfig {
    let properties = Properties::default()
        .with("bootstrap.servers", servers)
        .with("security.protocol", "SSL")
        .with("ssl.truststore.location", authority.trusted())
        .with("ssl.keystore.location", authority.issue(user));
    ClientConfig::from_properties(properties).unwrap()
}

async fn create_topic(client: &ClientConfig, name: &str) -> Option<ErrorCode> {
    let topics = vec![NewTopic::new(name).partitions(3)];
    let created = Admin::new(client.clone()).create_topics(topics).await;
    let (_, created) = created.unwrap().into_iter().next().unwrap();
    created.err().map(|error| error.code().unwrap())
}

/// Claims to be a broker at that port. Returns the answer, and whether a request for controllers is
/// served afterwards.
async fn pose_as_broker(cluster: &Cluster, port: u16, client: ClientConfig) -> (ErrorCode, bool) {
    let options = ConnectionOptions {
        between_brokers: true,
        security: client.security,
        connect_timeout: PATIENCE,
        ..ConnectionOptions::default()
    };
    let address = Address::new("127.0.0.1", port);
    let connection = Connection::open(&address, &options).await.unwrap();
    let hello = PeerHelloRequest {
        cluster_id: cluster.plan.cluster_id.clone(),
        node_id: 9,
        purpose: peer_hello::CONTROLLER,
        ..Default::default()
    };
    let answer = connection.call(&hello).await.unwrap();
    let served = connection
        .call(&AllocateProducerIdsRequest::default())
        .await;
    (answer.error_code, served.is_ok())
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_work_together_over_mutual_tls_and_nobody_else_is_a_broker() {
    let of_brokers = Authority::new();
    let of_controllers = Authority::new();
    let mut cluster = start(&of_brokers, &of_controllers);
    let servers = cluster.bootstrap();
    let admin = client(&servers, &of_brokers, "admin");
    assert_eq!(create_topic(&admin, "orders").await, None);
    let denied = create_topic(&client(&servers, &of_brokers, "alice"), "other").await;
    assert_eq!(denied, Some(ErrorCode::TopicAuthorizationFailed));

    let port = cluster.broker(1).port();
    let (_, controller_port, _) = cluster.plan.voters[0];
    let refused = (ErrorCode::ClusterAuthorizationFailed, false);
    for (port, authority, user, expected) in [
        (port, &of_brokers, "alice", refused),
        (controller_port, &of_controllers, "alice", refused),
        (
            controller_port,
            &of_controllers,
            "admin",
            (ErrorCode::None, true),
        ),
    ] {
        let found = pose_as_broker(&cluster, port, client(&servers, authority, user)).await;
        assert_eq!(found, expected, "{user} at port {port}");
    }

    // A transaction over three leaders needs every kind of connection between brokers.
    let config = TransactionalConfig::new("t", ProducerConfig::new(admin.clone()));
    let mut producer = TransactionalProducer::new(config).await.unwrap();
    let mut transaction = producer.begin().await.unwrap();
    for partition in 0..3 {
        let mut record = ProducerRecord::new("orders", "value".to_owned());
        record.partition = Some(partition);
        let delivery = transaction.send(record).await.unwrap();
        delivery.wait().await.unwrap();
    }
    transaction.commit().await.unwrap();

    cluster.broker_mut(1).kill();
    let mut consumer = Consumer::new(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        isolation: IsolationLevel::ReadCommitted,
        ..ConsumerConfig::new(admin)
    });
    consumer
        .assign(&[0, 1, 2].map(|it| TopicPartition::new("orders", it)))
        .unwrap();
    let reading = async {
        let mut count = 0;
        while count < 3 {
            count += consumer.poll(PATIENCE).await.unwrap().len();
        }
    };
    tokio::time::timeout(PATIENCE, reading).await.unwrap();
    cluster.broker_mut(1).start_again();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_state_of_a_share_group_travels_with_the_keys_of_the_listener_for_brokers() {
    let of_brokers = Authority::new();
    let of_controllers = Authority::new();
    let cluster = start(&of_brokers, &of_controllers);
    let config = client(&cluster.bootstrap(), &of_brokers, "admin");
    assert_eq!(create_topic(&config, "jobs").await, None);
    // Neighbouring partitions have different share coordinators.
    let offsets = [0, 1, 2]
        .map(|it| (TopicPartition::new("jobs", it), 0))
        .into();
    let admin = Admin::new(config);
    let results = admin
        .alter_share_group_offsets("workers", &offsets)
        .await
        .unwrap();
    assert_eq!(results.values().flatten().count(), 3, "{results:?}");
}

#[test]
fn no_restart_is_safe_after_a_renewal_that_the_other_brokers_refuse() {
    let of_brokers = Authority::new();
    let of_controllers = Authority::new();
    let cluster = start(&of_brokers, &of_controllers);
    let is_safe = |wanted: bool| {
        wait::until("the answer about a restart", || {
            let path = "/v1/restart-safety?broker=1";
            let (_, text) = http::get_with_token(cluster.broker(1).admin_port(), path, "t").ok()?;
            let safety: serde_json::Value = serde_json::from_str(&text).ok()?;
            (safety["is_safe"] == wanted && safety["lockout"].is_null() == wanted).then_some(())
        });
    };
    is_safe(true);
    let keystore = cluster
        .plan
        .settings
        .iter()
        .find(|it| it.1 == "ssl.keystore.location");
    let keystore = keystore.unwrap().2;
    let good = std::fs::read(keystore).unwrap();
    for (content, is_usable) in [(&[][..], false), (&good, true)] {
        std::fs::write(keystore, content).unwrap();
        is_safe(is_usable);
    }
    std::fs::rename(of_brokers.issue("alice"), keystore).unwrap();
    is_safe(false);
}
