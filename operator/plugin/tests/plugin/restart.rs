use serde_json::{Value, json};

use crate::fake::{Fake, cluster, pods, start};

const TIME: &str = "2026-03-01T10:00:00Z";

fn restarting(holding: &str, reason: &str) -> Value {
    let mut cluster = cluster(holding, reason);
    cluster["spec"]["restartAt"] = TIME.into();
    cluster
}

/// A cluster that accepts the patch, and is then in this state.
fn patched(then: &Value) -> Fake {
    let fake = Fake::new();
    fake.answer("cluster.1", &cluster("Ready", "AllBrokersReady"));
    fake.answer("patch", &restarting("Ready", "AllBrokersReady"));
    fake.answer("cluster", then);
    fake
}

#[test]
fn a_restart_is_one_patch_that_flux_does_not_undo() {
    let fake = patched(&Value::Null);
    fake.run("restart demo").succeeds_with("one at a time");
    let calls = fake.calls("");
    let expected = "patch kafkaclusters.kafka.odradek.io demo --type=merge \
                    --field-manager=odradek-plugin --patch={\"spec\":{\"restartAt\":\"2";
    assert_eq!(calls.len(), 2);
    assert!(calls[1].starts_with(expected), "{calls:?}");
}

#[test]
fn a_paused_cluster_gets_no_restart_that_would_begin_much_later() {
    for (spec, field) in [
        (json!({ "paused": true }), "spec.paused"),
        (json!({ "rollout": { "paused": true } }), "rollout.paused"),
    ] {
        let fake = Fake::new();
        let mut paused = cluster("Ready", "Paused");
        paused["spec"] = spec;
        fake.answer("cluster", &paused);
        fake.run("restart demo").fails_with(field);
        assert!(fake.calls("patch").is_empty());
    }
}

#[test]
fn waiting_outlasts_a_failed_request_and_ends_when_the_operator_is_done() {
    let fake = patched(&restarting("Ready", "AllBrokersReady"));
    fake.answer("cluster.2", "fail: connection refused\n");
    fake.answer("cluster.3", &restarting("Reconciling", "Rolling"));
    fake.answer("pods", &pods(|_, pod| start(pod, "Required", Some(TIME))));
    let run = fake.run("restart demo --wait");
    run.succeeds_with("the message (Rolling)\nAll brokers of demo have restarted.\n");
}

#[test]
fn a_ready_status_with_old_pods_is_not_the_end() {
    let fake = patched(&restarting("Ready", "AllBrokersReady"));
    let restart_two = |id, pod: &mut Value| start(pod, "Required", (id < 2).then_some(TIME));
    fake.answer("pods", &pods(restart_two));
    let run = fake.run("restart demo --wait --timeout 0s");
    run.fails_with("has not ended in time, and continues");
}

#[test]
fn waiting_ends_when_it_is_of_no_use() {
    let mut paused = restarting("Reconciling", "Rolling");
    paused["spec"]["rollout"]["paused"] = true.into();
    for (then, message) in [
        (restarting("Stalled", "X"), "0 of 3 brokers have restarted"),
        (cluster("Ready", "AllBrokersReady"), "has removed spec"),
        (paused, "set spec.rollout.paused to false"),
    ] {
        let run = patched(&then).run("restart demo --wait");
        run.fails_with(message);
    }
}
