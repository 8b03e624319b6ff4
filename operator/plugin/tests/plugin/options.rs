use serde_json::json;

use crate::fake::{Fake, cluster, pods, start};

#[test]
fn every_call_of_kubectl_gets_the_options_of_the_user() {
    let fake = Fake::new();
    fake.answer("topics", "");
    let options = "--context prod --kubeconfig=/k --as ann --as-group a --as-group b";
    fake.run(&format!("-n streams status demo {options}"))
        .succeeds_with("There are no topics.");
    let expected =
        "--namespace=streams --context=prod --kubeconfig=/k --as=ann --as-group=a --as-group=b ";
    let calls = fake.calls("");
    assert_eq!(calls.len(), 7, "{calls:#?}");
    assert!(calls.iter().all(|it| it.starts_with(expected)), "{calls:?}");
    assert!(fake.calls("secret").is_empty());
}

#[test]
fn only_the_only_cluster_needs_no_name() {
    let fake = Fake::new();
    let demo = cluster("Ready", "AllBrokersReady");
    fake.answer("clusters", &json!({ "items": [] }));
    fake.run("restart").fails_with("has no KafkaCluster");
    let mut other = demo.clone();
    other["metadata"]["name"] = "other".into();
    fake.answer("clusters", &json!({ "items": [demo, other] }));
    fake.run("restart").fails_with("the clusters: demo, other");
    assert!(fake.calls("patch").is_empty());
    fake.answer("clusters", &json!({ "items": [demo] }));
    fake.run("status").succeeds_with("streams/demo is ready");
}

#[test]
fn wrong_arguments_never_reach_kubectl() {
    let fake = Fake::new();
    for (arguments, message) in [
        ("restart -- --all", "write only the name"),
        ("status kfc/demo", "write only the name"),
        ("restart demo --wait --timeout 5", "such as 90s"),
        ("status demo --timeout=-5s", "such as 90s"),
        ("restart demo --timeout 5m", "--wait"),
        ("rebalance demo --cancel --execute", "cannot be used"),
        ("rebalance demo --throttle-mibps 0", "invalid value"),
    ] {
        fake.run(arguments).fails_with(message);
    }
    assert!(fake.calls("").is_empty());
}

#[test]
fn failures_of_kubectl_reach_the_user() {
    let fake = Fake::new();
    fake.run_with("/no/kubectl", "status demo")
        .fails_with("put kubectl on the PATH");
    fake.answer("cluster", "fail: Unauthorized\n");
    fake.run("status demo").fails_with("Unauthorized");
    fake.answer("cluster", "<html>");
    fake.run("status demo").fails_with("cannot read the answer");
}

#[test]
fn the_tools_use_tls_when_their_broker_does() {
    for (stage, uses_tls) in [
        ("Off", false),
        ("Accepted", false),
        ("Used", true),
        ("Required", true),
    ] {
        let fake = Fake::new();
        fake.answer("pods", &pods(|_, pod| start(pod, stage, None)));
        fake.run("status demo");
        let port = if uses_tls { ":9091 " } else { ":9092 " };
        assert!(fake.calls("odradek topics")[0].contains(port), "{stage}");
        assert_eq!(fake.read("topics.input").contains("=SSL\n"), uses_tls);
    }
}
