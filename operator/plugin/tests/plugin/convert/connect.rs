//! KafkaConnects and KafkaConnectors.

use super::{convert, edited, is, resources};

const CONNECT: &str = r#"
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnect
metadata: {name: pipes, namespace: shop, annotations: {strimzi.io/use-connector-resources: "true"}}
spec:
  replicas: 2
  bootstrapServers: old-kafka-bootstrap:9093
  tls: {trustedCertificates: [{secretName: ca, certificate: ca.crt}]}
  authentication:
    type: scram-sha-512
    username: worker
    passwordSecret: {secretName: worker, password: password}
  build: {output: {type: docker, image: 'pipes:1'}, plugins: []}
  jvmOptions: {-Xmx: 2g, -XX: {UseG1GC: true}}
  config: {group.id: pipes, offset.storage.topic: progress, config.providers: 'secrets,vault'}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnector
metadata: {name: archive, namespace: shop, labels: {strimzi.io/cluster: pipes}}
spec:
  class: Sink
  tasksMax: 2
  config: {topics: orders, delimiter: ' ', password: '${secrets:shop/bucket:key}'}
"#;

const USER: &str = "---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaUser
metadata: {name: worker, namespace: shop, labels: {strimzi.io/cluster: old}}
spec:
  authentication: {type: scram-sha-512}
  authorization: {type: simple, acls: [{resource: {type: topic, name: orders}, operations: [Read]}]}
";

#[test]
fn workers_and_connectors_keep_their_offsets_and_rights_and_begin_stopped() {
    let all = resources(&convert(&format!("{CONNECT}{USER}")));
    is(
        &all[0]["spec"],
        "
        cluster: old
        replicas: 2
        image: 'pipes:1'
        offsetsTopic: progress
        secrets: [bucket]
        jvmOptions: [-Xmx2g, '-XX:+UseG1GC']
        config: {plugin.path: /opt/kafka/plugins, exactly.once.source.support: disabled}
        acls:
        - {resource: topic, name: orders, operations: [Read]}
        - {resource: group, name: connect-archive, operations: [Read, Delete]}",
    );
    is(
        &all[2]["spec"],
        "
        connect: pipes
        class: Sink
        tasksMax: 2
        state: stopped
        config:
          topics: orders
          delimiter: ' '
          password: '${secrets:shop/bucket:key}'
          consumer.override.group.id: connect-archive",
    );
}

#[test]
fn a_connector_that_names_the_old_cluster_gets_a_note() {
    let manifest = edited(
        CONNECT,
        "delimiter: ' '",
        "history: 'old-kafka-bootstrap:9093'",
    );
    let run = convert(&format!("{manifest}{USER}"));
    assert!(run.errors.contains("it names Strimzi's cluster"));
}

#[test]
fn workers_of_another_kafka_keep_it() {
    is(
        &resources(&convert(CONNECT))[0]["spec"]["externalKafka"],
        "
        bootstrapServers: 'old-kafka-bootstrap:9093'
        tls: {authority: {secret: ca, key: ca.crt}}
        sasl:
          mechanism: SCRAM-SHA-512
          userName: worker
          passwordSecret: {name: worker, key: password}",
    );
}

#[test]
fn what_would_not_work_is_refused() {
    for (old, new, remedy) in [
        ("${secrets:shop/", "${vault:shop/", "provider vault"),
        ("${secrets:shop/", "${file:/opt/", "provider file"),
        ("${secrets:shop/", "${secrets:other/", "namespace"),
        (
            "resources: \"true\"",
            "resources: \"false\"",
            "use-connector-resources",
        ),
        (
            "delimiter",
            "producer.override.bootstrap.servers",
            "own credentials",
        ),
        ("replicas: 2", "version: 3.9.0", "Kafka 4.0"),
        ("replicas: 2", "plugins: []", "spec.plugins"),
        ("type: scram-sha-512", "type: oauth", "authentication.type"),
    ] {
        convert(&edited(CONNECT, old, new)).fails_with(remedy);
    }
}
