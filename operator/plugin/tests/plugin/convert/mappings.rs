//! The resources that result from each manifest.

use super::{POOLS, ZOOKEEPER, convert, edited, is, resources};

#[test]
fn pools_keep_their_own_settings() {
    let cluster = &resources(&convert(POOLS))[0];
    is(
        &cluster["metadata"],
        "{name: harbor, namespace: streams, labels: {team: cargo}}",
    );
    let spec = &cluster["spec"];
    is(&spec["storage"], "{size: 1Ti, class: nvme}");
    is(&spec["resources"], "{requests: {memory: 8Gi}}");
    is(&spec["deletionPolicy"], "null");
    is(&spec["rebalance"], "{auto: {}}");
    is(&spec["maintenanceTimeWindows"], "['* * 2-3 ? * SUN']");
    is(&spec["pod"]["terminationGracePeriodSeconds"], "90");
    is(
        &spec["pools"][1],
        "{name: pilots, roles: [controller], replicas: 3, storage: {size: 5Gi}, resources: {},
          pod: {priorityClassName: high}}",
    );
}

#[test]
fn an_anti_affinity_still_keeps_the_brokers_apart() {
    let pod = &resources(&convert(POOLS))[0]["spec"]["pod"];
    let terms =
        &pod["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    is(
        &terms[0]["labelSelector"],
        "{matchLabels: {kafka.odradek.io/cluster: harbor},
          matchExpressions: [{key: kafka.odradek.io/pool, operator: NotIn, values: [pilots]}]}",
    );
    is(&terms[1]["labelSelector"], "{matchLabels: {app: database}}");
}

#[test]
fn listeners_keep_their_protection_and_each_broker_its_address() {
    let spec = &resources(&convert(POOLS))[0]["spec"];
    is(
        &spec["authorization"],
        "{enabled: true, superUsers: ['User:CN=master']}",
    );
    is(
        &spec["listeners"],
        "[{name: inside, port: 9093, type: internal, tls: true, authentication: tls,
           networkPolicyPeers: [{podSelector: {}}],
           clientAuthority: {secret: harbor-odradek-clients-ca, trustClusterAuthority: true,
                             allowSuperUsers: true}},
          {name: outside, port: 9094, type: loadBalancer, tls: true, authentication: scram,
           loadBalancerClass: example.com/metal, externalTrafficPolicy: Local,
           sourceRanges: [192.0.2.0/24], certificateSecret: public-odradek-9094,
           serviceAnnotations: {example.com/private: 'yes'}, bootstrap: {loadBalancerIP: 192.0.2.1},
           brokers: [
             {broker: 0, advertisedHost: quay-10.example.com},
             {broker: 1, advertisedHost: quay-11.example.com, loadBalancerIP: 192.0.2.11},
             {broker: 2, advertisedHost: quay-12.example.com},
             {broker: 100, advertisedHost: quay-20.example.com, loadBalancerIP: 192.0.2.20}]}]",
    );
}

#[test]
fn each_type_of_listener_passes_the_checks() {
    let hosts = "{class: edge, bootstrap: {host: a.example}, hostTemplate: 'a{nodeId}.example'}";
    for (type_, options, expected) in [
        ("nodeport", "{}", "type: nodePort"),
        ("cluster-ip", "{ipFamilies: [IPv6]}", "- IPv6"),
        ("ingress", hosts, "a{broker}.example"),
    ] {
        let new = format!("type: {type_}\n        configuration: {options}");
        convert(&edited(ZOOKEEPER, "type: route", &new)).succeeds_with(expected);
    }
}

#[test]
fn topics_and_users_keep_their_names_and_rules() {
    let all = resources(&convert(POOLS));
    is(
        &all[1]["spec"],
        "{cluster: harbor, topicName: 'NO', partitions: 6, replicationFactor: 3,
          config: {cleanup.policy: 'compact,delete', retention.ms: -1}}",
    );
    is(
        &all[2]["spec"],
        "{cluster: harbor, authentication: scram, quotas: {producerByteRate: 1024},
          passwordSecret: {name: login-crane-odradek-password}, secret: {name: login-crane-odradek},
          acls: [
            {resource: topic, name: '*', operations: [Read, Write]},
            {resource: topic, prefix: customs., operations: [All], deny: true, host: 192.0.2.7}]}",
    );
    let all = resources(&convert(ZOOKEEPER));
    is(&all[1]["spec"], "{cluster: mill, deletionPolicy: Retain}");
    is(
        &all[2]["spec"],
        "{cluster: mill, authentication: external, userName: CN=miller,
          acls: [{resource: cluster, operations: [Describe]}]}",
    );
}

#[test]
fn zookeeper_becomes_a_quorum_of_the_same_size_and_kafkas_defaults_stay() {
    is(
        &resources(&convert(ZOOKEEPER))[0]["spec"],
        "{replicas: 4, storage: {size: 20Gi}, deletionPolicy: Delete, networkPolicy: true,
          pools: [{name: quorum, roles: [controller], replicas: 5, storage: {size: 2Gi}}],
          certificates: {authoritySecret: mill-odradek-cluster-ca, validity: 240h,
                         renewAfter: 168h},
          listeners: [{name: sso, port: 9093, type: route, tls: true, authentication: oauth,
                       oauth: {issuer: 'https://id.example.com', audiences: [kafka],
                               jwksUrl: 'https://id.example.com/keys'}}],
          config: {
            auto.create.topics.enable: true,
            offsets.topic.replication.factor: 3,
            listener.name.sso.oauthbearer.connections.max.reauth.ms: 600000,
            listener.name.sso.oauthbearer.sasl.oauthbearer.jwks.endpoint.refresh.ms: 300000}}",
    );
}

#[test]
fn each_dropped_field_is_listed() {
    let run = convert(&edited(POOLS, "priorityClassName: high", "newField: 1"));
    let lines = run.errors.lines();
    let dropped = lines.filter_map(|it| it.strip_prefix("dropped: ")?.split(": ").next());
    assert_eq!(
        dropped.collect::<Vec<_>>(),
        [
            r#"Kafka/harbor metadata.labels["app.kubernetes.io/instance"]"#,
            "Kafka/harbor spec.entityOperator",
            r#"Kafka/harbor spec.kafka.config["super.users"]"#,
            "Kafka/harbor spec.kafka.jvmOptions",
            "Kafka/harbor spec.kafka.version",
            "KafkaNodePool/fast spec.storage.volumes[0].deleteClaim",
            "KafkaNodePool/pilots spec.template.pod.newField",
        ]
    );
    run.succeeds_with("message.max.bytes: 10485760\n");
    assert!(!run.printed.contains("intruder"));
}

#[test]
fn texts_stay_texts_for_kubectl() {
    let odd = r#""a\n---\n\e[2J\u2028 #\"\\ ä""#;
    let run = convert(&edited(POOLS, "customs.", odd));
    is(&resources(&run)[2]["spec"]["acls"][1]["prefix"], odd);
    run.succeeds_with("topicName: \"NO\"\n");
    run.succeeds_with("example.com/private: \"yes\"\n");
}

#[test]
fn several_disks_become_one_volume_of_their_total_size() {
    let old = "{type: persistent-claim, size: 20Gi, deleteClaim: true}";
    for (second, size, policy) in [
        ("size: 1004Gi, deleteClaim: true", "1Ti", "Delete"),
        ("size: 0.5Gi", "20992Mi", "null"),
        ("size: 1G", "22474836480", "null"),
    ] {
        let new = format!("{{type: jbod, volumes: [{old}, {{type: persistent-claim, {second}}}]}}");
        let run = convert(&edited(ZOOKEEPER, old, &new));
        let spec = &resources(&run)[0]["spec"];
        assert_eq!(spec["storage"]["size"], size);
        is(&spec["deletionPolicy"], policy);
        assert!(
            run.errors
                .contains(&format!("2 disks become one volume of {size}"))
        );
    }
}

#[test]
fn resources_without_acls_stay_open_with_a_note() {
    let key = "allow.everyone.if.no.acl.found";
    let run = convert(&edited(
        POOLS,
        "super.users: User:intruder",
        &format!("{key}: TRUE"),
    ));
    is(&resources(&run)[0]["spec"]["config"][key], "true");
    assert!(run.errors.contains("until its ACLs exist"));
}

#[test]
fn an_rsa_cipher_suite_gets_its_ecdsa_form() {
    let [rsa, ecdsa] = ["RSA", "ECDSA"].map(|it| format!("TLS_ECDHE_{it}_WITH_AES_256_GCM_SHA384"));
    let new = format!("ssl.enabled.protocols: TLSv1.2\n      ssl.cipher.suites: {rsa}");
    let run = convert(&edited(POOLS, "super.users: User:intruder", &new));
    let config = &resources(&run)[0]["spec"]["config"];
    assert_eq!(config["ssl.cipher.suites"], format!("{rsa},{ecdsa}"));
    assert!(run.errors.contains(&format!("{ecdsa} is added")));
}
