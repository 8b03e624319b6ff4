use serde_json::json;

use crate::fake::{Fake, pods};

const PLAN: &str =
    r#"{"plan": "Node 1 becomes the only voter.\nOther brokers: 1.\n", "advice": "Stop it."}"#;

/// A cluster in which only the second broker has kept its volume.
fn lost_quorum() -> Fake {
    let fake = Fake::new();
    let arguments = ["/etc/$(ODRADEK_NAMESPACE)/$(POD_NAME).properties.7"];
    let with_arguments = pods(|_, pod| {
        pod["metadata"]["namespace"] = "streams".into();
        pod["spec"]["containers"] = json!([{ "name": "broker", "args": arguments }]);
    });
    fake.answer("pods", &with_arguments);
    fake.answer("recover.1", "fail: /data is not formatted\n");
    fake.answer("recover", PLAN);
    fake.answer("delete", "");
    fake
}

#[test]
fn the_plan_comes_from_the_survivor_and_changes_nothing() {
    let fake = lost_quorum();
    let run = fake.run("recover-quorum demo");
    run.succeeds_with("The survivor is demo-y.\nNode 1 becomes the only voter.");
    run.succeeds_with("Other brokers: 1.\nNothing has changed.");
    assert_eq!(
        fake.calls("--config=/etc/streams/demo-y.properties.7")
            .len(),
        1
    );
    assert!(fake.calls("--at-next-start").is_empty() && fake.calls("delete").is_empty());
}

#[test]
fn the_survivor_gets_the_request_and_then_restarts() {
    let fake = lost_quorum();
    let run = fake.run("recover-quorum demo --execute");
    run.succeeds_with("demo-y is ready");
    let calls = fake.calls("demo-y");
    assert!(calls[1].ends_with("--at-next-start"), "{calls:?}");
    assert_eq!(calls[2], "delete pod demo-y");
}

#[test]
fn a_quorum_that_has_a_leader_is_left_alone() {
    let fake = lost_quorum();
    fake.answer("recover", "fail: the quorum has a leader, node 2\n");
    let run = fake.run("recover-quorum demo --execute");
    run.fails_with("demo-y: the quorum has a leader");
    assert!(fake.calls("--at-next-start").is_empty() && fake.calls("delete").is_empty());
}

#[test]
fn a_failed_restart_says_that_the_request_still_counts() {
    let fake = lost_quorum();
    fake.answer("delete", "fail: forbidden\n");
    let run = fake.run("recover-quorum demo --execute");
    run.fails_with("it still recovers the quorum");
}
