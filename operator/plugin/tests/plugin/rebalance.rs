use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::fake::{Fake, cluster, crash, pods};

const PLAN: &str = "PARTITION NOW THEN COPIED\norders-0  0   1    1.0 kB\n\n1 partition changes.\n";

fn uneven() -> Fake {
    let fake = Fake::new();
    let preview = format!("{PLAN}Nothing was changed. Add --execute to run this plan.\n");
    fake.answer("rebalance", &preview);
    fake.answer(
        "plan",
        &json!({"moves": 1, "moving": 0, "summary": "1 partition changes."}),
    );
    fake.answer("execute", &format!("{PLAN}All partitions are in place.\n"));
    fake
}

fn with_new_broker() -> Value {
    let now = Timestamp::now().to_string();
    pods(|id, pod| {
        if id == 2 {
            pod["status"]["conditions"][0]["lastTransitionTime"] = now.as_str().into();
        }
    })
}

#[test]
fn a_preview_moves_nothing_and_uses_the_throttle_of_the_cluster() {
    let fake = uneven();
    fake.run("rebalance demo").succeeds_with("Add --execute");
    let calls = fake.calls("exec");
    assert_eq!(calls.len(), 1);
    assert!(calls[0].ends_with(" --throttle=52428800"), "{calls:?}");
}

#[test]
fn execute_shows_the_sum_first_and_then_the_moves_that_were_made() {
    let fake = uneven();
    let run = fake.run("rebalance demo --execute --topic=--cancel --throttle-mibps 1");
    let expected = format!(
        "1 partition changes.\n\
         The reassignments begin. They continue after Ctrl-C; --cancel ends them.\n\
         {PLAN}All partitions are in place.\n"
    );
    assert_eq!((run.code, run.printed), (0, expected));
    let expected = " --throttle=1048576 --topic=--cancel --execute ";
    assert_eq!(fake.calls(expected).len(), 1);
    fake.answer("execute", "fail: orders-0 was not moved\n");
    let run = fake.run("rebalance demo --execute");
    run.fails_with("orders-0 was not moved");
}

#[test]
fn the_preview_and_the_moves_have_the_same_goal() {
    let fake = uneven();
    let run = fake.run("rebalance demo --execute --by traffic --tolerance 5 --leaders-only");
    run.succeeds_with("All partitions are in place.");
    assert_eq!(
        fake.calls(" --by=traffic --tolerance=5 --leaders-only")
            .len(),
        2
    );
}

#[test]
fn an_even_cluster_is_left_alone() {
    let fake = Fake::new();
    fake.answer(
        "plan",
        &json!({"moves": 0, "moving": 0, "summary": "Nothing has to move."}),
    );
    let run = fake.run("rebalance demo --execute");
    run.succeeds_with("Nothing has to move.");
    assert!(fake.calls("--execute").is_empty());
}

#[test]
fn nothing_moves_while_the_cluster_changes_or_a_broker_is_down() {
    let crash_last = |id, pod: &mut Value| {
        if id == 2 {
            crash(pod);
        }
    };
    for (subject, answer, message) in [
        ("cluster", cluster("Reconciling", "Rolling"), "wait until"),
        ("cluster", cluster("Stalled", "X"), "repair the cluster"),
        ("pods", pods(crash_last), "demo-x is not ready"),
    ] {
        let fake = uneven();
        fake.answer(subject, &answer);
        fake.run("rebalance demo").succeeds_with(message);
        fake.run("rebalance demo --execute").fails_with(message);
        assert!(fake.calls("--execute").is_empty());
    }
}

#[test]
fn no_leader_moves_to_a_broker_that_has_just_started() {
    let fake = uneven();
    fake.answer("pods", &with_new_broker());
    let began = Instant::now();
    let run = fake.run("rebalance demo --execute --settle 1s");
    run.succeeds_with("demo-x has started recently. Waiting 1s");
    assert!(Duration::from_secs(1) <= began.elapsed());

    let fake = uneven();
    fake.answer("pods.2", &with_new_broker());
    let run = fake.run("rebalance demo --execute");
    run.fails_with("nothing was moved: demo-x has just started");
    assert!(fake.calls("--execute").is_empty());
}

#[test]
fn only_moves_that_are_not_the_operators_are_cancelled() {
    let fake = Fake::new();
    let mut scaling = cluster("Reconciling", "MovingPartitions");
    fake.answer("rebalance", "orders-0: the move was cancelled\n");
    let run = fake.run("rebalance demo --cancel");
    run.succeeds_with("was cancelled");
    scaling["status"]["moves"] = json!({ "done": 1, "total": 9, "bytesLeft": 5000 });
    fake.answer("cluster", &scaling);
    let run = fake.run("rebalance demo --cancel");
    run.fails_with("the operator moves these partitions");
    assert_eq!(fake.calls("--cancel").len(), 1);
}
