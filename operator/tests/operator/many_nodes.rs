//! The operator on a Kubernetes of the largest supported size.

use std::{
    convert::Infallible,
    fs,
    future::ready,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use http::{Request, Response};
use k8s_openapi::jiff::Timestamp;
use kube::{Client, client::Body};
use odradek_operator::{
    cluster::{
        model::{scheduling::Demands, storage_class::StorageClass, zone_choice::Survey},
        observe::nodes::{ZoneNodes, choose_zones, zone_nodes},
    },
    crd::cluster::PodSettings,
};
use serde_json::{Map, Value, json};
use tower::service_fn;

const NODES: usize = 5000;
const MIB: usize = 1 << 20;
/// The memory of an idle operator.
const IDLE_MAX: usize = 40 * MIB;
/// The most clusters that are reconciled at the same time.
const CONCURRENCY: usize = 4;

/// A node as a cloud has it, with the 50 images that a kubelet reports at most.
fn node() -> String {
    let image = |at: usize| {
        let name = format!("123456789012.dkr.ecr.eu-west-1.amazonaws.com/team/service-{at}");
        let names = [format!("{name}@sha256:{at:064}"), format!("{name}:1.2.3")];
        json!({ "names": names, "sizeBytes": 123_456_789 })
    };
    let condition = json!({
        "type": "Ready", "status": "True", "reason": "KubeletReady",
        "message": "kubelet is posting ready status",
        "lastHeartbeatTime": "2026-01-01T00:00:00Z", "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    let entries = |count: usize, value: &Value| -> Map<String, Value> {
        let entry = |at| (format!("node.example.com/property-{at}"), value.clone());
        (0..count).map(entry).collect()
    };
    let mut labels = entries(40, &json!("a-value-of-usual-length"));
    labels.insert("topology.kubernetes.io/zone".to_owned(), "ZONE".into());
    let fields = json!({ "manager": "kubelet", "fieldsV1": entries(150, &json!({})) });
    let node = json!({
        "metadata": { "name": "ip-10-0-0-1", "labels": labels, "managedFields": [fields] },
        "spec": { "providerID": "aws:///eu-west-1a/i-0123456789abcdef0" },
        "status": {
            "conditions": vec![condition; 8],
            "images": (0..50).map(image).collect::<Value>(),
        },
    });
    node.to_string()
}

/// An API server that makes each page when it is asked for, and counts the bytes that it sends.
/// Only the last node is in the zone `last`.
fn client(nodes: usize, sent: &Arc<AtomicUsize>) -> Client {
    let node = node();
    let sent = Arc::clone(sent);
    let service = service_fn(move |request: Request<Body>| {
        let query = request.uri().query().unwrap_or_default();
        let number = |name: &str| {
            let value = query.split('&').find_map(|it| it.strip_prefix(name));
            value.map(|it| it.parse::<usize>().expect("a number"))
        };
        let first = number("continue=").unwrap_or(0);
        let end = nodes.min(first + number("limit=").unwrap_or(nodes));
        let next = if end < nodes { &end.to_string() } else { "" };
        let (head, tail) = node.split_once("ZONE").expect("the node has a zone");
        let mut page = format!(r#"{{"metadata":{{"continue":"{next}"}},"items":["#);
        for at in first..end {
            let zone = if at + 1 == nodes { 2 } else { at % 2 };
            page.extend([head, ["one", "other", "last"][zone], tail, ","]);
        }
        page.pop();
        page.push_str("]}");
        sent.fetch_add(page.len(), Relaxed);
        let body = Body::from(page.into_bytes());
        ready(Ok::<_, Infallible>(Response::new(body)))
    });
    Client::new(service, "default")
}

async fn zones(client: &Client) -> Vec<String> {
    let pod = PodSettings::default();
    let class = StorageClass::default();
    let survey = Survey::new(Demands::new(&pod), &class, Timestamp::UNIX_EPOCH);
    choose_zones(client, survey)
        .await
        .expect("the server answers")
        .zones
}

/// The most memory that this process has ever used.
fn peak_bytes() -> usize {
    let status = fs::read_to_string("/proc/self/status").expect("Linux has this file");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = peak
        .expect("Linux has this line")
        .trim_end_matches("kB")
        .trim();
    kib.parse::<usize>().expect("a number") * 1024
}

fn memory_limit_of_chart() -> usize {
    let values = include_str!("../../../charts/odradek-operator/values.yaml");
    let values: Value = serde_yaml::from_str(values).expect("the values are YAML");
    let limit = values["resources"]["limits"]["memory"]
        .as_str()
        .expect("the chart has a limit");
    limit
        .trim_end_matches("Mi")
        .parse::<usize>()
        .expect("a number")
        * MIB
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
async fn five_thousand_nodes_fit_into_the_memory_limit_of_the_chart() {
    const ALONE: &str = "ODRADEK_TEST_RUNS_ALONE";
    // Other tests use memory too, so this test runs again in a process of its own.
    if std::env::var_os(ALONE).is_none() {
        let mut alone = Command::new(std::env::current_exe().unwrap());
        let arguments = ["many_nodes::five_thousand_nodes", "--nocapture"];
        let output = alone.args(arguments).env(ALONE, "1").output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("ok. 1 passed"), "{output:?}");
        return;
    }
    // The first run loads the code, which an idle operator has loaded too.
    zones(&client(3, &Arc::default())).await;
    let before = peak_bytes();
    let sent = Arc::default();
    assert_eq!(zones(&client(NODES, &sent)).await, ["last", "one", "other"]);
    let grown = peak_bytes().saturating_sub(before);
    let sent = sent.load(Relaxed);
    assert!(NODES * 20_000 < sent, "{sent}");
    let needed = IDLE_MAX + CONCURRENCY * grown;
    assert!(needed < memory_limit_of_chart(), "{grown}");
}

#[tokio::test]
async fn the_search_for_a_node_of_a_zone_ends_at_the_first_one() {
    let pod = PodSettings::default();
    let sent = Arc::default();
    let client = client(250, &sent);
    assert_eq!(zone_nodes(&client, &pod, "one").await, ZoneNodes::Usable);
    assert!(sent.load(Relaxed) < 125 * node().len());
    assert_eq!(zone_nodes(&client, &pod, "last").await, ZoneNodes::Usable);
    assert_eq!(zone_nodes(&client, &pod, "none").await, ZoneNodes::None);
}
