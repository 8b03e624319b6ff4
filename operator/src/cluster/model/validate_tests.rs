use super::*;

/// Validates a cluster with these fields of the specification, in YAML.
fn check(fields: &str) -> Result<ValidCluster, Obstacle> {
    let mut spec: Value = serde_yaml::from_str(&format!("{{{fields}}}")).unwrap();
    if spec.get("storage").is_none() {
        spec["storage"] = json!({ "size": "1Gi" });
    }
    let cluster = KafkaCluster::new("demo", serde_json::from_value(spec).unwrap());
    let environment = OperatorEnvironment {
        image: "odradek:1".to_owned(),
        operator_namespace: "odradek-system".to_owned(),
    };
    validate(&cluster, &environment)
}

#[track_caller]
fn assert_refused(fields: &str, expected: &str) {
    let mistake = check(fields).expect_err(fields);
    assert!(mistake.message.contains(expected), "{}", mistake.message);
}

#[test]
fn values_are_valid_as_people_paste_them() {
    for fields in [
        "config: {auto.create.topics.enable: false, log.cleaner.min.cleanable.ratio: 0.5}",
        "config: {config.providers: ''}",
        "resources: {requests: {cpu: 0.5, memory: 1e9}, limits: {cpu: 500m, memory: 1Gi}}",
        "resources: {requests: {memory: 0, a.io/b: 1}, limits: {hugepages-2Mi: 1Gi, a.io/b: '1'}}",
        "storage: {size: 0.5Ti}",
        "storage: {size: 10000000000}",
    ] {
        assert_eq!(check(fields).expect(fields).warnings, [], "{fields}");
    }
}

#[test]
fn a_wrong_quantity_is_refused_with_its_field_and_the_right_spelling() {
    for (resources, expected) in [
        (
            "limits: {memory: 2GB}",
            "spec.resources.limits.memory is \"2GB\"",
        ),
        ("limits: {memory: 2GB}", "write 2Gi"),
        ("limits: {memory: 512 MiB}", "write 512Mi"),
        ("limits: {memory: much}", "such as 2Gi"),
        ("limits: {memory: -1}", "not a quantity"),
        ("requests: {cpu: 2cores}", "write cores as 2, 0.5 or 500m"),
        ("requests: {cpu: true}", "spec.resources.requests.cpu"),
        ("limits: {a.io/b: [1]}", "not a quantity"),
        ("limits: {memroy: 1Gi}", "limits.memroy is not a resource"),
        ("requests: {cpu: 2}, limits: {cpu: 1500m}", "is above"),
        ("requests: {memory: 1Gi}, limits: {memory: 1G}", "is above"),
        ("requests: {a.io/b: 1}", "limits.a.io/b must be 1"),
    ] {
        assert_refused(&format!("resources: {{{resources}}}"), expected);
    }
    assert_refused("storage: {size: 10GB}", "write 10Gi");
}

#[test]
fn a_forgotten_unit_gets_a_warning() {
    for (fields, expected) in [
        (
            "storage: {size: '10'}",
            "spec.storage.size is 10, which is 10 bytes",
        ),
        ("storage: {size: 10}", "such as 2Gi"),
        ("resources: {limits: {memory: 512m}}", "you may mean 512Mi"),
        ("resources: {requests: {cpu: 500}}", "500 cores"),
    ] {
        let warnings = check(fields).unwrap().warnings;
        assert!(warnings[0].message.contains(expected), "{warnings:?}");
    }
}

#[test]
fn reserved_keys_are_refused_with_the_field_to_use() {
    for (config, expected) in [
        (
            "node.id: 1, log.dirs: /x",
            "must not set node.id, log.dirs: remove",
        ),
        ("listeners: 'PLAINTEXT://:1'", "use spec.listeners"),
        ("admin.ssl.enable: false", "use spec.interBrokerTls"),
        ("console.read.only: false", "use spec.console"),
        ("super.users: ''", "use spec.authorization"),
        ("node.id: 1, tier.url: x", "use spec.bucket"),
        ("config.providers: env", "write the values themselves"),
    ] {
        assert_refused(&format!("config: {{{config}}}"), expected);
    }
}

#[test]
fn labels_and_annotations_cannot_replace_those_of_the_operator() {
    let names = Names::new("demo", "default");
    for key in names.labels().as_object().unwrap().keys() {
        for field in ["pod", "volumeClaims", "services"] {
            let expected = format!("spec.{field}.labels must not set {key}");
            assert_refused(&format!("{field}: {{labels: {{{key}: a}}}}"), &expected);
        }
        assert_refused(&format!("podMonitorLabels: {{{key}: a}}"), key);
    }
    for (fields, expected) in [
        (
            "pod: {annotations: {kafka.odradek.io/startup: a}}",
            "must not set",
        ),
        (
            "volumeClaims: {annotations: {kafka.odradek.io/quorum: a}}",
            "must not set",
        ),
        (
            "pod: {labels: {statefulset.kubernetes.io/pod-name: a}}",
            "must not set",
        ),
        (
            "pod: {labels: {team: two words}}",
            "spec.pod.labels.team is \"two words\"",
        ),
        (
            "services: {annotations: {a/b/c: d}}",
            "has the key \"a/b/c\"",
        ),
    ] {
        assert_refused(fields, expected);
    }
}

#[test]
fn additions_to_a_pod_are_checked_before_a_broker_stops() {
    for (pod, expected) in [
        (
            "env: [{name: KAFKA_NODE_ID, value: 1}]",
            "belong in spec.config",
        ),
        (
            "env: [{name: POD_NAME, value: other}]",
            "the operator sets it",
        ),
        ("env: [{name: A}, {name: A}]", "twice"),
        (
            "securityContext: {runAsUsr: 1}",
            "spec.pod.securityContext.runAsUsr is not a field",
        ),
        (
            "containers: [{name: broker, image: a}]",
            "containers[0].name is broker, which is taken",
        ),
        (
            "containers: [{name: a, image: a}], initContainers: [{name: a}]",
            "is taken",
        ),
        ("containers: [{image: a}]", "needs a name"),
        ("containers: [{name: a}]", "needs an image"),
        (
            "containers: [{name: a, image: 1}]",
            "containers[0] cannot be read",
        ),
        (
            "containers: [{name: a, image: a, ports: [{containerPort: 9092}]}]",
            "port 9092",
        ),
        (
            "containers: [{name: a, image: a, resources: {limits: {memory: 1GB}}}]",
            "write 1Gi",
        ),
        ("volumes: [{name: configuration}]", "is taken"),
        ("volumes: [{name: tls-replication}]", "is taken"),
        (
            "volumeMounts: [{name: a, mountPath: /mnt}]",
            "add it to spec.pod.volumes",
        ),
        (
            "topologySpreadConstraints: [{topologyKey: rack}]",
            "maxSkew",
        ),
    ] {
        assert_refused(&format!("pod: {{{pod}}}"), expected);
    }
}

#[test]
fn a_mount_cannot_hide_the_files_of_the_broker() {
    let mount = |path| {
        format!("pod: {{volumes: [{{name: a}}], volumeMounts: [{{name: a, mountPath: {path}}}]}}")
    };
    for path in [
        "/",
        "/etc",
        "//etc/./odradek/demo-broker-0.properties",
        "/etc/odradek-secrets",
        "/mnt/../bin",
        "/var/lib/odradek/data",
        "etc/odradek",
    ] {
        assert_refused(&mount(path), "could hide");
    }
    for path in ["/etc/ssl/certs", "/tmp", "/binaries"] {
        check(&mount(path)).expect(path);
    }
}

#[test]
fn the_console_gets_a_listener_at_which_people_can_log_in() {
    let with = |console: &str| {
        format!(
            "console: {{enabled: true, {console}}}, listeners: [
               {{name: mutual, port: 9094, tls: true, authentication: tls}},
               {{name: far, port: 9095, type: loadBalancer, tls: true, authentication: scram}},
               {{name: open, port: 9096}},
               {{name: apps, port: 9097, authentication: scram}}]"
        )
    };
    for (console, expected) in [("readOnly: true", "apps"), ("listener: far", "far")] {
        let cluster = check(&with(console)).unwrap();
        let console = cluster.startup.network().console.as_ref().unwrap();
        assert_eq!(console.listener, expected);
    }
    for console in ["listener: mutual", "listener: missing"] {
        assert_refused(&with(console), "spec.console has no listener");
    }
    let same_port = "console: {enabled: true}, listeners: [{name: a, port: 9580}]";
    assert_refused(same_port, "needs the port 9580");
}

#[test]
fn a_public_console_needs_https_for_a_login_and_consent_without_one() {
    use crate::cluster::model::network::{Network, TlsStage};
    let open = "console: {enabled: true, publicUrl: 'https://a.test'}";
    assert_refused(open, "spec.console.anonymous");
    let login = format!("{open}, listeners: [{{name: apps, port: 9097, authentication: scram}}]");
    assert_refused(&login.replace("https", "http"), "must begin with https://");
    let cluster = check(&login).unwrap();
    assert!(
        !cluster
            .startup
            .network()
            .public_console()
            .unwrap()
            .anonymous
    );
    let spec = serde_yaml::from_str(&format!("{{storage: {{size: 1Gi}}, replicas: 1, {login}}}"));
    let migrating = Network::new(&spec.unwrap(), TlsStage::Used);
    assert_eq!(migrating.public_console(), None);
}

#[test]
fn the_keys_of_the_bucket_and_the_restore_have_fields_and_the_others_stay_free() {
    assert_refused("config: {tier.url: 's3://a'}", "tier.url: use spec.bucket");
    assert_refused(
        "config: {tier.restore.brokers: 3}",
        "tier.restore.brokers: use spec.restore",
    );
    check("config: {tier.backup.enable: false, tier.abandon.claim: old}").unwrap();
}

#[test]
fn the_volume_name_bucket_is_taken_only_by_the_keys_of_a_bucket() {
    let volume = "pod: {volumes: [{name: bucket, emptyDir: {}}]}";
    let with =
        |credentials| format!("{volume}, bucket: {{url: 'gs://a', credentials: {credentials}}}");
    check(volume).unwrap();
    check(&with("{identity: instance}")).unwrap();
    assert_refused(&with("{secret: keys}"), "bucket, which is taken");
}

#[test]
fn a_relay_bucket_needs_a_login_that_the_brokers_can_use() {
    let bucket = "bucket: {url: 's3://a', credentials: {secret: k}}";
    for (relay, expected) in [
        ("url: 'gs://b', credentials: {secret: k}", "the scheme"),
        ("url: 's3://b', credentials: {secret: l}", "in credentials"),
    ] {
        assert_refused(&format!("{bucket}, relayBucket: {{{relay}}}"), expected);
    }
    let relay = "relayBucket: {url: 's3://b', credentials: {identity: awsWebIdentity}}";
    assert_refused(relay, "spec.pod.serviceAccountName");
    check(&format!("{relay}, pod: {{serviceAccountName: a}}")).unwrap();
    assert_refused("config: {tier.relay.url: x}", "use spec.relayBucket");
}

#[test]
fn cipher_suites_must_fit_the_keys_of_the_brokers() {
    const RSA: &str = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
    let config = |more: &str, protocols: &str| {
        format!(
            "config: {{ssl.cipher.suites: '{RSA}{more}', ssl.enabled.protocols: '{protocols}'}}"
        )
    };
    let of_newest = ", TLS_AES_256_GCM_SHA384";
    assert_refused(&config("", ""), "ECDSA");
    assert_refused(&config(of_newest, "TLSv1.2"), "ECDSA");
    check(&config(of_newest, "")).unwrap();
    check(&config(
        &format!(",{}", RSA.replace("RSA", "ECDSA")),
        "TLSv1.2",
    ))
    .unwrap();
    check(&format!(
        "config: {{listener.name.out.ssl.cipher.suites: {RSA}}}"
    ))
    .unwrap();
}
