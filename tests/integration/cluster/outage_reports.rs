//! Each page of the console and each tool that describes something, during three kinds of outage.
//! None may show what it does not know as fine.

use std::thread;

use odradek_harness::wait;
use rustix::process::Signal;

use super::Cluster;
use crate::{cli::said, console::visitor::Visitor};

const PAGES: [&str; 15] = [
    "/",
    "/brokers",
    "/brokers/configs?broker=1",
    "/brokers/balance",
    "/bucket",
    "/zones",
    "/mirrors",
    "/topics?figures=1",
    "/topic?topic=orders",
    "/topic?topic=orders&tab=readers",
    "/records?topic=orders",
    "/groups?figures=1",
    "/group?group=billing",
    "/access/users",
    "/access/quotas",
];

const TOOLS: [&str; 16] = [
    "topics --describe",
    "configs --describe --entity-type topics",
    "consumer-groups --list",
    "consumer-groups --describe --group billing",
    "share-groups --list",
    "groups --list",
    "get-offsets --topic orders",
    "transactions -- list",
    "log-dirs --describe",
    "features -- describe",
    "cluster list-endpoints",
    "broker status",
    "leaderless",
    "lost-records",
    "mirror describe",
    "reassign-partitions --list",
];

const NO_QUORUM: &str = "reaches no metadata quorum";

/// The group `billing` lags by three records in `orders`, and reads `single` on broker 3 too.
fn start() -> Cluster {
    let cluster = Cluster::start_with(&[(1, "console.listener", "127.0.0.1:0")]);
    for (arguments, input) in [
        (
            "topics --create --topic orders --replica-assignment 1:2:3",
            "",
        ),
        ("topics --create --topic single --replica-assignment 3", ""),
        ("console-producer --topic orders", "a\nb\nc\n"),
        (
            "consumer-groups --group billing --topic orders --topic single --reset-offsets \
             --to-earliest --execute",
            "",
        ),
    ] {
        let (code, output, error) = said(cluster.broker(1), arguments, input);
        assert_eq!(code, 0, "{arguments}: {output}{error}");
    }
    cluster
}

fn page(cluster: &Cluster, path: &str) -> String {
    Visitor::new(cluster.broker(1)).get(path).body
}

/// Each tool with its exit code and its two outputs. They run at once, because some wait long.
fn run_tools(cluster: &Cluster) -> Vec<(&'static str, (i32, String, String))> {
    let folder = tempfile::TempDir::new().unwrap();
    let broker = cluster.broker(1);
    let config = folder.path().join("client.properties");
    let limits = "default.api.timeout.ms=4000\nrequest.timeout.ms=2000\n";
    std::fs::write(&config, limits).unwrap();
    let option = format!("--command-config {}", config.display());
    let run = |tool: &str| {
        let (before, after) = tool.split_once(" -- ").unwrap_or((tool, ""));
        let told = said(broker, &format!("{before} {option} -- {after}"), "");
        assert!(!told.2.contains("Usage:"), "{tool}: {}", told.2);
        told
    };
    thread::scope(|scope| {
        let running = TOOLS.map(|it| scope.spawn(move || (it, run(it))));
        running.map(|it| it.join().unwrap()).into()
    })
}

fn check_without_broker_3(cluster: &Cluster) {
    let mut visitor = Visitor::new(cluster.broker(1));
    wait::until("the lag is a lower bound", || {
        (visitor.get("/groups?figures=1").column("Lag") == ["≥ 3"]).then_some(())
    });
    wait::until("broker 3 is down", || {
        page(cluster, "/").find("Broker 3 is down")
    });
    let topics = visitor.get("/topics?figures=1");
    assert_eq!(topics.column("State")[..2], ["Under-replicated", "Offline"]);
    assert_eq!(topics.column("Records")[..2], ["3", "–"]);
    assert_eq!(topics.column("Retention")[0], "7 d");
    let brokers = visitor.get("/brokers");
    assert_eq!(brokers.column("Recovery")[2], "–");
    assert_eq!(brokers.column("Restart now")[2], "Start it");
    let balance = visitor.get("/brokers/balance?by=count");
    assert_eq!(balance.column("Leaders")[2], "0");
    assert!(balance.body.contains("Broker 3 is down"));
    assert!(page(cluster, "/bucket").contains("The figures lack broker 3"));
    let strict = "configs --alter --topic orders --add-config min.insync.replicas=3";
    assert_eq!(said(cluster.broker(1), strict, "").0, 0);
    wait::until("the topic refuses writes", || {
        (visitor.get("/topics").column("State")[0] == "Refuses writes").then_some(())
    });
    let lag = wait::until("a sample of the lag", || {
        let overview = page(cluster, "/");
        let (_, rest) = overview.split_once("<dt>Records</dt><dd>")?;
        Some(rest.split_once('<')?.0.to_owned()).filter(|it| it.ends_with('3'))
    });
    assert_eq!(lag, "≥ 3");
    for path in PAGES {
        let page = page(cluster, path);
        assert!(
            !page.contains(NO_QUORUM) && !page.contains("is healthy"),
            "{path}"
        );
    }
    for (tool, (code, output, error)) in run_tools(cluster) {
        assert!(
            code == 0 || !error.is_empty() || output.contains("rror"),
            "{tool}"
        );
        assert!(!error.contains(NO_QUORUM), "{tool}: {error}");
        assert!(!output.contains("Every partition has a leader"), "{tool}");
    }
}

#[test]
fn with_a_broker_down_figures_are_lower_bounds() {
    let mut cluster = start();
    cluster.broker_mut(3).kill();
    check_without_broker_3(&cluster);
}

#[test]
fn with_a_broker_that_hangs_figures_are_lower_bounds() {
    let cluster = start();
    cluster.broker(3).signal(Signal::STOP);
    check_without_broker_3(&cluster);
}

#[test]
fn without_a_quorum_each_page_and_each_tool_says_so() {
    let mut cluster = start();
    cluster.broker_mut(2).kill();
    cluster.broker_mut(3).kill();
    wait::until("the quorum is missed", || {
        page(&cluster, "/topics").find(NO_QUORUM)
    });
    thread::scope(|scope| {
        for path in PAGES {
            let cluster = &cluster;
            scope.spawn(move || {
                let page = page(cluster, path);
                let first = page.split("<h2>").nth(1).unwrap_or_default();
                assert!(first.contains(NO_QUORUM), "{path}: {first}");
                assert!(!page.contains("badge good"), "{path}");
                assert!(!page.contains("Start a consumer"), "{path}");
            });
        }
    });
    for (tool, (code, output, error)) in run_tools(&cluster) {
        assert!(error.contains(NO_QUORUM), "{tool}: {error}");
        assert!(tool != "leaderless" || code == 1, "{output}");
    }
}

#[test]
fn no_tool_takes_the_groups_of_live_coordinators_for_all_groups() {
    let keys = [
        "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "transaction.state.log.min.isr",
    ];
    let factors = [1, 2, 3].map(|node| keys.map(|key| (node, key, "1")));
    let mut cluster = Cluster::start_with(factors.as_flattened());
    // The search for its coordinator creates `__transaction_state`.
    said(
        cluster.broker(1),
        "transactions -- describe --transactional-id none",
        "",
    );
    for arguments in [
        "topics --create --topic orders --replica-assignment 1",
        "consumer-groups --group billing --topic orders --reset-offsets --to-earliest --execute",
        "consumer-groups --describe --all-groups",
    ] {
        let (code, output, error) = said(cluster.broker(1), arguments, "");
        assert_eq!(code, 0, "{arguments}: {output}{error}");
    }
    cluster.broker_mut(3).kill();
    wait::until("the partitions of broker 3 are offline", || {
        let (_, output, _) = said(cluster.broker(1), "leaderless", "");
        output.find("__consumer_offsets")
    });
    for arguments in [
        "consumer-groups --describe --all-groups",
        "consumer-groups --reset-offsets --all-groups --all-topics --to-latest --execute",
        "share-groups --describe --all-groups",
        "share-groups --delete --group unseen",
        "consumer-groups --list",
        "share-groups --list",
        "groups --list",
        "configs --describe --entity-type groups",
        "transactions -- list",
    ] {
        let (code, output, error) = said(cluster.broker(1), arguments, "");
        assert_eq!(code, 1, "{arguments}: {output}{error}");
        let said = output + &error;
        let names_gap = said.contains("the partitions [") && said.contains("are offline");
        assert!(names_gap, "{arguments}: {said}");
    }
}
