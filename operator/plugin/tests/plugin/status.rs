use serde_json::{Value, json};

use crate::fake::{Fake, cluster, crash, pods};

/// The output of `kafka-topics.sh --describe`, from the leader, replicas and ISR of each partition.
fn topic(partitions: &[(&str, &str, &str)]) -> String {
    let head = "Topic: orders\tTopicId: a\tPartitionCount: 4\tReplicationFactor: 3\t\
                Configs: cleanup.policy=compact,delete,min.insync.replicas=2\n";
    let each = partitions.iter().enumerate();
    let lines = each.map(|(index, (leader, replicas, isr))| {
        format!(
            "\tTopic: orders\tPartition: {index}\tLeader: {leader}\tReplicas: {replicas}\t\
             Isr: {isr}\tElr: \tLastKnownElr: \n"
        )
    });
    head.to_owned() + &lines.collect::<Vec<_>>().concat()
}

const GROUPS: [&str; 9] = [
    "GROUP           TOPIC           PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG             CONSUMER-ID     HOST            CLIENT-ID",
    "billing         orders          0          10              15              5               c-1             /10.0.0.1       c",
    "billing         orders          1          -               15              -               c-1             /10.0.0.1       c",
    "billing         orders          2          16              15              -1              c-1             /10.0.0.1       c",
    "billing         orders          3          10              40              30              c-1             /10.0.0.1       c",
    "",
    "GROUP                  TOPIC           PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG             CONSUMER-ID     HOST            CLIENT-ID",
    "nächtliche Kopie \x1b[2J  orders          0          0               900             900             -               -               -",
    "nächtliche Kopie \x1b[2J  orders          1          7               -               -               -               -               -",
];

#[test]
fn a_healthy_cluster_is_described_with_its_leaders_and_the_lag_of_its_groups() {
    let fake = Fake::new();
    let all = "0,1,2";
    let partitions = [("0", all, all), ("0", all, all), ("2", "2,0", "0,2")];
    fake.answer("topics", &topic(&partitions));
    fake.answer("metadata-quorum", "ClusterId:   a\nLeaderId:    1\n");
    fake.answer("consumer-groups", &GROUPS.join("\n"));
    let expected = "\
KafkaCluster streams/demo is ready: the message (AllBrokersReady)

BROKER  POD     ZONE  NODE   STATE  RESTARTS  LEADERS  REPLICAS  LAG
0       demo-z  z0    node0  ready  0         2        3         in sync
1       demo-y  z1    node1  ready  0         0        2         in sync
2       demo-x  z2    node2  ready  0         1        3         in sync

Broker 1 is the active controller.
3 partitions, all in sync and with the preferred leader.

GROUP                  ACTIVE  LAG                         MOST LAG IN
nächtliche Kopie \u{fffd}[2J  no      ≥ 900, without 1 partition  orders-0 (900)
billing                yes     35                          orders-3 (30)
";
    assert_eq!(fake.run("status demo").printed, expected);
}

#[test]
fn each_kind_of_trouble_has_a_sentence_and_replicas_show_their_lag() {
    let fake = Fake::new();
    let crash_first = |id, pod: &mut Value| {
        if id == 0 {
            crash(pod);
        }
    };
    fake.answer("pods", &pods(crash_first));
    let partitions = [
        ("none", "0", ""),
        ("1", "0,1,2", "1"),
        ("1", "0,1,2", "1,2"),
        ("1", "2,1", "1,2"),
    ];
    fake.answer("topics", &topic(&partitions));
    let broker = |id: i32, size: u64| {
        let partitions = json!([{ "partition": "orders-1", "size": size }]);
        json!({ "broker": id, "logDirs": [{ "partitions": partitions }] })
    };
    let sizes = json!({ "brokers": [broker(1, 3_000_000), broker(2, 500_000)] });
    fake.answer("log-dirs", &format!("fail: lacks 0\nQuerying\n{sizes}\n"));
    fake.answer("consumer-groups", "fail: no coordinator\n");
    let run = fake.run("status demo");
    for text in [
        "CrashLoopBackOff  5         0        3         3 replicas behind\n",
        "1 replica behind by 2.5 MB\n",
        "No active controller answers",
        "Without a leader: 1 of 4 partitions (orders-0)\n",
        "so acks=all fails, and by default acks=1: 1 of 4 partitions (orders-1)\n",
        "that is not in sync: 1 of 4 partitions (orders-2)\n",
        "not with the preferred leader: 1 of 4 partitions (orders-3)\n",
        "The lag of consumer groups is unknown: no coordinator\n",
    ] {
        run.succeeds_with(text);
    }
    assert!(fake.calls("demo-z").is_empty());
}

#[test]
fn a_cluster_without_a_running_broker_says_what_it_waits_for() {
    let fake = Fake::new();
    let mut stalled = cluster("Stalled", "BrokersCannotStart");
    let conditions = stalled["status"]["conditions"].as_array_mut().unwrap();
    conditions.extend([
        json!({ "type": "Spread", "status": "False", "reason": "Shared", "message": "one node" }),
        json!({ "type": "Finalized", "status": "True", "reason": "Fine", "message": "hidden" }),
        json!({ "type": "Warning", "status": "True", "reason": "Small", "message": "10 bytes" }),
    ]);
    fake.answer("cluster", &stalled);
    let unschedulable = json!({ "conditions": [{ "type": "PodScheduled", "reason": "NoNode" }] });
    let break_all = |id, pod: &mut Value| match id {
        0 => crash(pod),
        1 => (pod["status"], pod["spec"]) = (unschedulable.clone(), json!({})),
        _ => *pod = Value::Null,
    };
    fake.answer("pods", &pods(break_all));
    let member = |name: &str, spec: Value| {
        let mut topic = cluster("Stalled", "Conflict");
        topic["kind"] = "KafkaTopic".into();
        topic["spec"] = spec;
        topic["metadata"]["name"] = name.into();
        topic
    };
    let members = [
        member("orders", json!({ "cluster": "demo" })),
        member("a", json!({ "cluster": "other" })),
        member("b", json!({ "cluster": "demo", "clusterNamespace": "far" })),
    ];
    fake.answer("members", &json!({ "items": members }));
    let expected = "\
KafkaCluster streams/demo needs a person: the message (BrokersCannotStart)
Note: one node (Shared)
Note: 10 bytes (Small)

BROKER  POD     ZONE  NODE   STATE             RESTARTS  LEADERS  REPLICAS  LAG
0       demo-z  z0    node0  CrashLoopBackOff  5         -        -         -
1       demo-y  z1    -      NoNode            0         -        -         -
2       demo-x  z2    -      no pod            -         -        -         -

Leaders and lag are unknown: no broker runs

KafkaTopic orders needs a person: the message (Conflict)
";
    assert_eq!(fake.run("status demo").printed, expected);
}

#[test]
fn another_pod_is_asked_if_one_hangs_or_fails() {
    let fake = Fake::new();
    fake.answer("topics.1", "hang\n");
    fake.answer("topics", "fail: exec is forbidden\n");
    let run = fake.run("status demo --timeout 2s");
    run.succeeds_with("  demo-z: no answer within 2s\n  demo-y: exec is forbidden\n");
    fake.answer("topics.5", &topic(&[("0", "0", "0")]));
    let run = fake.run("status demo");
    run.succeeds_with("The present state of 1 partition is unknown.");
    assert!(fake.calls("consumer-groups")[0].contains(" demo-y "));
}

#[test]
fn an_old_status_is_not_taken_for_the_truth() {
    let fake = Fake::new();
    let mut changed = cluster("Ready", "AllBrokersReady");
    changed["metadata"]["generation"] = 5.into();
    fake.answer("cluster", &changed);
    let run = fake.run("status demo");
    run.succeeds_with("streams/demo waits for the operator");
    changed.as_object_mut().unwrap().remove("status");
    fake.answer("cluster", &changed);
    fake.answer("pods", &json!({ "items": [] }));
    fake.run("status demo").succeeds_with("has no brokers yet");
}

#[test]
fn mirrors_show_their_lag_and_a_missing_crd_is_no_error() {
    let fake = Fake::new();
    let mut mirror = cluster("Reconciling", "Copying");
    mirror["spec"] = json!({ "cluster": "demo" });
    mirror["status"]["lag"] = json!(42);
    mirror["status"]["checkedAt"] = json!("noon");
    fake.answer("mirrors", &json!({ "items": [mirror] }));
    fake.run("status demo")
        .succeeds_with("KafkaMirror demo: the message (Copying); lag 42 at noon");
    fake.answer("mirrors", "fail: forbidden\n");
    fake.run("status demo")
        .succeeds_with("Mirrors are unknown: forbidden");
    fake.answer(
        "mirrors",
        "fail: error: the server doesn't have a resource type\n",
    );
    assert!(!fake.run("status demo").printed.contains("Mirror"));
}
