use serde_json::{Value, json};

use crate::fake::{Fake, cluster, crash, pods, start};

const TIME: &str = "2026-03-01T10:00:00Z";

/// The cluster with the controllers 100 and 101. The second one has no pod.
fn with_controllers(change: impl Fn(usize, &mut Value)) -> Fake {
    let fake = Fake::new();
    let mut demo = cluster("Ready", "AllBrokersReady");
    let brokers = [0, 1, 2].map(|id| json!({ "id": id, "leaving": id == 2 }));
    let controllers = [100, 101].map(|id| json!({ "id": id, "controllerOnly": true }));
    demo["spec"]["restartAt"] = TIME.into();
    demo["status"]["pools"] = json!([
        { "name": "broker", "readyReplicas": 3, "nodes": brokers },
        { "name": "q", "readyReplicas": 1, "nodes": controllers },
    ]);
    fake.answer("cluster", &demo);
    fake.answer("patch", &demo);
    let mut pod = pods(|_, pod| start(pod, "Required", Some(TIME)))["items"][0].take();
    pod["metadata"]["name"] = "demo-q".into();
    let files = json!({ "kind": "ConfigMap", "data": {
        "demo-q.properties": "node.id=100\nprocess.roles=controller\n",
        "demo-r.properties": "node.id=101\nprocess.roles=controller\n",
    }});
    let mut objects = pods(change);
    objects["items"]
        .as_array_mut()
        .unwrap()
        .extend([pod, files]);
    fake.answer("pods", &objects);
    fake
}

#[test]
fn the_status_lists_pools_and_controllers_also_without_a_pod() {
    let fake = with_controllers(|_, _| {});
    fake.answer("topics", "");
    fake.answer("metadata-quorum", "LeaderId:    100\n");
    let run = fake.run("status demo");
    run.succeeds_with("Pool broker: 3 of 3 brokers ready, 1 leaving\n");
    run.succeeds_with("Pool q: 1 of 2 controllers ready\n");
    run.succeeds_with("100     demo-q  -     node0  ready   0         -        -         -\n");
    run.succeeds_with("101     demo-r  -     -      no pod");
    run.succeeds_with("Node 100 is the active controller.");
}

#[test]
fn no_tool_runs_in_the_pod_of_a_controller() {
    let fake = with_controllers(|_, pod| crash(pod));
    fake.run("status demo").succeeds_with("no broker runs");
    assert!(fake.calls("exec").is_empty());
}

#[test]
fn a_restart_has_not_ended_while_a_controller_has_no_pod() {
    let fake = with_controllers(|_, pod| start(pod, "Required", Some(TIME)));
    fake.run("restart demo --wait --timeout 0s")
        .fails_with("has not ended in time");
}
