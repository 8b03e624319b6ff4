//! Input that would give a weaker cluster, or one that does not start.

use serde_json::Value;

use super::{POOLS, ZOOKEEPER, convert, documents, edited};

#[track_caller]
fn refuses(manifest: &str, cases: &[(&str, &str, &str)]) {
    for (old, new, message) in cases {
        let run = convert(&edited(manifest, old, new));
        let refusals = run.errors.split_once("refused: ").unwrap_or_default().1;
        assert!(refusals.contains(message), "{new}: {}", run.errors);
        assert_eq!((run.code, run.printed.as_str()), (1, ""));
    }
}

#[test]
fn authentication_and_acls_are_never_weakened() {
    let key = "super.users: User:intruder";
    refuses(
        POOLS,
        &[
            ("{type: tls}", "{type: custom}", "Java plugins"),
            ("{type: tls}", "{}", "type: this field is required"),
            ("{type: tls}", "tls", "must be a map"),
            ("authentication:", "authentcation:", "authentcation"),
            ("{type: simple,", "{type: opa,", "only the type simple"),
            ("type: deny", "type: Deny", "allow or deny"),
            ("[All]", "[ClusterAction]", "operations[0]"),
            ("[All]", "[]", "either operations"),
            ("192.0.2.7", "192.0.2.0/24", "one IP address"),
            (
                "deny, host: 192.0.2.7",
                "allow, host: '::ffff:192.0.2.7'",
                "write 192.0.2.7",
            ),
            (
                "deny, host: 192.0.2.7",
                "allow, host: '::1'",
                "write 0:0:0:0:0:0:0:1",
            ),
            ("Rate: 1024", "Rate: 0", "at least 1"),
            ("broker: 11", "broker: 1", "next-node-ids"),
            ("    type: simple\n", "", "type: this field is required"),
            (key, "principal.builder.class: a.B", "principals"),
        ],
    );
    refuses(
        ZOOKEEPER,
        &[
            ("checkAccessTokenType: false", "", "checkAccessTokenType"),
            ("checkAudience: true", "", "checkAudience: true"),
            ("clientId:", "customClaimCheck:", "customClaimCheck"),
        ],
    );
}

#[test]
fn durability_is_never_weakened() {
    refuses(
        POOLS,
        &[
            ("min.insync.replicas", "min.insync.replica", "did you mean"),
            ("retention.ms", "retention.sm", "Did you mean"),
            ("retention.ms: -1", "remote.storage.enable: true", "bucket"),
            ("jvmOptions", "tieredStorage", "bucket"),
            ("topology.kubernetes.io/zone", "shelf", "label the nodes"),
            ("volumes: [", "volumes: [{id: 1}, ", "one volume"),
            ("volumes: [", "volumes: [{type: ephemeral}, ", "same type"),
            (
                "volumes: [",
                "volumes: [{type: persistent-claim, size: 1Gi}, ",
                "and class",
            ),
            (
                "volumes: [",
                "volumes: [{type: persistent-claim, size: 1GB, class: nvme}, ",
                "100Gi",
            ),
            ("[broker]", "[broker, controller]", "3 voters instead of 7"),
            ("[controller]", "[broker]", "all its KafkaNodePools"),
        ],
    );
}

#[test]
fn a_spec_that_strimzi_has_not_applied_does_not_take_effect() {
    let paused = "pause-reconciliation: 'true'";
    refuses(
        ZOOKEEPER,
        &[
            ("__consumer_offsets", "grain", "the same topic"),
            ("managed: \"false\"", paused, "end the pause"),
            (
                "managed: \"false\"}",
                "managed: \"false\"}\nspec: {config: {retention.ms: 1}}",
                "ignores the retention",
            ),
        ],
    );
}

#[test]
fn the_operator_and_the_broker_check_the_result() {
    let key = "super.users: User:intruder";
    refuses(
        POOLS,
        &[
            ("podAntiAffinity", "podAnti", "that Kubernetes knows"),
            ("1.048576e+07", "10MB", "message.max.bytes"),
            (key, "ssl.enabled.protocols: TLSv1", "would not start"),
            (key, "create.topic.policy.class.name: a.B", "Java classes"),
            ("quay-{nodeId}", "quay", "quay.example.com"),
        ],
    );
}

#[test]
fn a_new_field_in_any_map_shows_in_the_result_or_the_report() {
    fn maps(value: &Value, pointer: String, found: &mut Vec<String>) {
        for (at, item) in value.as_array().into_iter().flatten().enumerate() {
            maps(item, format!("{pointer}/{at}"), found);
        }
        if let Some(entries) = value.as_object() {
            for (key, entry) in entries {
                maps(entry, format!("{pointer}/{key}"), found);
            }
            found.push(pointer);
        }
    }
    let all = Value::from(documents(POOLS));
    let mut pointers = Vec::new();
    for resource in ["/0", "/2/items/0", "/3", "/4"] {
        maps(
            all.pointer(resource).unwrap(),
            resource.into(),
            &mut pointers,
        );
    }
    // These are listed as a whole.
    pointers.retain(|it| !it.contains("jvmOptions") && !it.contains("entityOperator"));
    assert!(50 < pointers.len());
    for pointer in pointers {
        let mut changed = all.clone();
        changed.pointer_mut(&pointer).unwrap()["novelty"] = "x".into();
        let run = convert(&changed.to_string());
        assert!((run.printed + &run.errors).contains("novelty"), "{pointer}");
    }
}

#[test]
fn a_resource_that_strimzi_ignores_gives_nobody_rights() {
    let user = "metadata: {name: crane,";
    let operator = "userOperator: {secretPrefix: login-}";
    let status = |it| format!("status: {{conditions: [{{type: {it}, status: 'True'}}]}}\n{user}");
    let edit = format!("status: {{observedGeneration: 1}}\n{user} generation: 2,");
    let outside = "outside the namespace streams";
    refuses(
        POOLS,
        &[
            ("name: crane", "name: crane, namespace: team", outside),
            ("name: arrivals", "name: arrivals, namespace: team", outside),
            ("name: slow", "name: slow, namespace: team", outside),
            (
                "secretPrefix: login-",
                "watchedNamespace: team",
                "namespace team",
            ),
            (operator, "", "standalone User Operator"),
            ("topicOperator: {},", "", "standalone Topic Operator"),
            ("authorization: {type: simple,", "#", "all rights"),
            (user, &status("NotReady"), "has not applied"),
            (user, &edit, "has not applied"),
        ],
    );
    let standalone = edited(&edited(POOLS, operator, ""), user, &status("Ready"));
    convert(&standalone).succeeds_with("KafkaUser");
    for kind in ["Kafka", "KafkaTopic"] {
        let mut all = documents(POOLS);
        let resource = all.iter_mut().find(|it| it["kind"] == kind).unwrap();
        resource["status"]["observedGeneration"] = 1.into();
        resource["metadata"]["generation"] = 2.into();
        convert(&Value::from(all).to_string()).fails_with("has not applied");
    }
}

#[test]
fn no_dropped_acl_opens_a_resource() {
    let open = edited(
        POOLS,
        "super.users: User:intruder",
        "allow.everyone.if.no.acl.found: true",
    );
    refuses(&open, &[("[Read, Write]", "[ClusterAction]", "could open")]);
}

#[test]
fn brokers_need_a_cipher_suite_for_an_enabled_protocol() {
    for (protocol, suites) in [
        ("TLSv1.3", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"),
        (
            "TLSv1.2",
            "TLS_AES_256_GCM_SHA384,TLS_RSA_WITH_AES_256_GCM_SHA384",
        ),
    ] {
        let new = format!("ssl.enabled.protocols: {protocol}\n      ssl.cipher.suites: {suites}");
        refuses(
            POOLS,
            &[("super.users: User:intruder", &new, "could not connect")],
        );
    }
}

#[test]
fn the_result_keeps_the_bounds_of_the_crds() {
    let rules = "\n      - {resource: {type: cluster}, operation: Describe}".repeat(255);
    refuses(
        POOLS,
        &[
            ("acls:", &format!("acls:{rules}"), "at most 256 items"),
            ("customs.", "''", "acls[1].prefix of the result needs"),
            ("partitions: 6", "partitions: 10001", "at most 10000"),
            ("crane", &"c".repeat(65), "64 characters"),
        ],
    );
}
