//! Checks that the chart's dashboard and alerts use only metrics and labels that exist.
//!
//! The reference of the metrics is the authority. Other tests compare it with the source of the
//! programs, and with a running broker.

#![allow(clippy::unwrap_used)]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    sync::{Arc, Mutex},
};

use regex::Regex;
use serde_json::Value;

/// The labels that the Prometheus operator gives to each target of a PodMonitor.
const TARGET_LABELS: [&str; 5] = ["namespace", "pod", "container", "job", "instance"];

/// The label of the brokers' pods that their PodMonitor copies, as Prometheus spells it.
const CLUSTER_LABEL: &str = "kafka_odradek_io_cluster";

/// The words of PromQL that have no parenthesis after them.
const KEYWORDS: [&str; 4] = ["and", "or", "unless", "bool"];

type Labels = BTreeSet<String>;

fn read(path: &str) -> String {
    fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Compiles each pattern only once, because that is slow in a debug build.
fn compiled(pattern: &'static str) -> Arc<Regex> {
    static ALL: Mutex<BTreeMap<&str, Arc<Regex>>> = Mutex::new(BTreeMap::new());
    let compile = || Arc::new(Regex::new(pattern).unwrap());
    Arc::clone(ALL.lock().unwrap().entry(pattern).or_insert_with(compile))
}

/// The first group of each match.
fn find_all(pattern: &'static str, text: &str) -> Vec<String> {
    let pattern = compiled(pattern);
    let matches = pattern.captures_iter(text);
    matches.map(|it| it[1].to_owned()).collect()
}

fn remove_all(pattern: &'static str, text: &str) -> String {
    let pattern = compiled(pattern);
    pattern.replace_all(text, " ").into_owned()
}

/// The series that Prometheus stores, with their labels.
struct Series(BTreeMap<String, Labels>);

impl Series {
    fn read() -> Self {
        let targets = Labels::from(TARGET_LABELS.map(str::to_owned));
        let of_brokers = &targets | &Labels::from([CLUSTER_LABEL.to_owned()]);
        let mut all = BTreeMap::from([("up".to_owned(), of_brokers)]);
        let page = read("docs/reference/metrics.md");
        for row in page.lines().filter(|line| line.starts_with("| `")) {
            let cells: Vec<_> = row.split('|').map(str::trim).collect();
            let name = cells[1].trim_matches('`');
            let mut labels = targets.clone();
            labels.extend(find_all(r"`(\w+)`", cells[3]));
            labels.extend((!name.starts_with("odradek_operator_")).then(|| CLUSTER_LABEL.into()));
            if cells[2] == "histogram" {
                all.insert(format!("{name}_sum"), labels.clone());
                all.insert(format!("{name}_count"), labels.clone());
                labels.insert("le".to_owned());
                all.insert(format!("{name}_bucket"), labels);
            } else {
                all.insert(name.to_owned(), labels);
            }
        }
        Self(all)
    }

    /// Checks the names in a query, and the labels of its result that a text shows.
    fn check(&self, query: &str, shown: &[String]) -> Result<(), String> {
        let grouping = r"\b(?:by|on|without|ignoring)\s*\(([^)]*)\)";
        let bare = remove_all(r#""[^"]*"|\[[^\]]*\]"#, query);
        // A series that only excludes others needs no more labels than those of its own join.
        let exclusion = r"unless (on \([^)]*\) odradek_\w+(?:\{[^}]*\})?)";
        for join in find_all(exclusion, &bare) {
            self.check(&join, &[])?;
        }
        let bare = remove_all(exclusion, &bare);
        let lists = find_all(grouping, &bare);
        let grouped = find_all(r"(\w+)", &lists.join(" "));
        // Only selectors are left when groupings, functions and aggregations are gone.
        let by = compiled(grouping);
        let selectors = remove_all(r"\w+\s*\(", &by.replace_all(&bare, ""));
        let mut selectors = find_all(r"\b([a-z_]\w*(?:\{[^}]*\})?)", &selectors);
        selectors.retain(|word| !KEYWORDS.contains(&word.as_str()));
        if selectors.is_empty() {
            return Err("no metric".to_owned());
        }
        for selector in &selectors {
            let (name, matchers) = selector.split_once('{').unwrap_or((selector, ""));
            let labels = self
                .0
                .get(name)
                .ok_or_else(|| format!("no metric {name}"))?;
            let matched = find_all(r"(\w+)", matchers);
            let is_traffic = name.contains("brokertopicmetrics") || name.contains("_rack_bytes");
            let has_total = is_traffic && labels.contains("topic");
            if has_total && !matched.iter().any(|it| it == "topic") {
                return Err("the total and the topics are counted together".to_owned());
            }
            let mut used = matched.iter().chain(&grouped).chain(shown);
            let is_added =
                |label: &str| query.contains(&format!("label_replace({name}, {label:?}"));
            if let Some(label) = used.find(|it| !labels.contains(*it) && !is_added(it)) {
                return Err(format!("{name} has no label {label}"));
            }
        }
        let aggregates = !find_all(r"\b(sum|max|min|avg|count)\b", &bare).is_empty();
        match shown.iter().find(|it| aggregates && !grouped.contains(it)) {
            Some(label) => Err(format!("the result has no label {label}")),
            None => Ok(()),
        }
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn dashboard() -> Value {
    serde_json::from_str(&read("charts/odradek-operator/dashboard.json")).unwrap()
}

#[test]
fn the_alerts_use_only_metrics_and_labels_that_exist() {
    let alerts: Value = serde_yaml::from_str(&read("charts/odradek-operator/alerts.yaml")).unwrap();
    let rules = items(&alerts["groups"]).flat_map(|group| items(&group["rules"]));
    let series = Series::read();
    let rules: Vec<_> = rules.collect();
    assert!(!rules.is_empty());
    for rule in rules {
        let shown = find_all(r"\$labels\.(\w+)", &rule["annotations"].to_string());
        let query = rule["expr"].as_str().unwrap();
        assert_eq!(series.check(query, &shown), Ok(()), "{query}");
    }
}

#[test]
fn each_panel_shows_metrics_and_labels_that_exist_for_the_chosen_cluster() {
    let series = Series::read();
    let dashboard = dashboard();
    let panels: Vec<_> = items(&dashboard["panels"]).collect();
    assert!(!panels.is_empty());
    for panel in panels.into_iter().filter(|it| it["type"] != "row") {
        assert!(items(&panel["targets"]).next().is_some(), "{panel}");
        for target in items(&panel["targets"]) {
            let shown = find_all(r"\{\{(\w+)\}\}", target["legendFormat"].as_str().unwrap());
            let query = target["expr"].as_str().unwrap();
            assert_eq!(series.check(query, &shown), Ok(()), "{query}");
            assert!(query.contains("=\"$namespace\"") && query.contains("=\"$cluster\""));
        }
    }
}

#[test]
fn the_variables_of_the_dashboard_come_from_labels_that_exist() {
    let series = Series::read();
    let dashboard = dashboard();
    let variables = items(&dashboard["templating"]["list"]).filter(|it| it["type"] == "query");
    let mut names = Vec::new();
    for variable in variables {
        let query = variable["query"].as_str().unwrap();
        let arguments = find_all(r"^label_values\((.*)\)$", query).concat();
        let (selector, label) = arguments.rsplit_once(", ").unwrap();
        assert_eq!(series.check(selector, &[label.into()]), Ok(()), "{query}");
        names.push(variable["name"].as_str().unwrap());
    }
    assert_eq!(names, ["namespace", "cluster"]);
}

#[test]
fn the_pod_monitor_of_the_brokers_gives_their_metrics_the_name_of_the_cluster() {
    let objects = read("operator/golden/three-zones.yaml");
    let monitor = objects
        .split("\n---\n")
        .find(|it| it.contains("kind: PodMonitor\n"));
    let monitor: Value = serde_yaml::from_str(monitor.unwrap()).unwrap();
    let mut copied = items(&monitor["spec"]["podTargetLabels"]).filter_map(Value::as_str);
    assert!(copied.any(|label| label.replace(['.', '/'], "_") == CLUSTER_LABEL));
}

#[test]
fn a_mistake_in_a_query_is_found() {
    let series = Series::read();
    for (query, error) in [
        ("sum(odradek_groups) + upp", "no metric upp"),
        ("rate(upp{job=\"a\"}[5m])", "no metric upp"),
        ("up{pod=\"a\", zone!~\"b\"}", "up has no label zone"),
        ("sum by (pod, le) (up)", "up has no label le"),
        (
            "sum by (pod) (kafka_server_brokertopicmetrics_bytesin_total)",
            "the total and the topics are counted together",
        ),
        (
            "up unless on (le) odradek_groups",
            "odradek_groups has no label le",
        ),
        ("sum by (job) (up)", "the result has no label pod"),
    ] {
        let found = series.check(query, &["pod".to_owned()]);
        assert_eq!(found, Err(error.to_owned()), "{query}");
    }
}

#[test]
fn no_panel_counts_unhealthy_partitions_without_an_active_controller() {
    let queries = find_all(
        r#""expr": (.*(?:offlinepartitions|underminisr|underreplicated).*)"#,
        &read("charts/odradek-operator/dashboard.json"),
    );
    assert!(!queries.is_empty());
    let guard = compiled(r" and sum\(\w+_activecontrollercount\{[^}]*\}\) > 0");
    for query in queries {
        assert!(guard.is_match(&query), "{query}");
    }
}

#[test]
fn the_scrape_config_of_the_manual_sets_the_labels_that_the_alerts_select() {
    let blocks = find_all(r"```yaml\n([^`]*)", &read("docs/operations/monitoring.md"));
    let config: Value = serde_yaml::from_str(&blocks[0]).unwrap();
    let job = &config["scrape_configs"][0];
    let labels = &job["static_configs"][0]["labels"];
    assert!(labels["namespace"].is_string() && labels[CLUSTER_LABEL].is_string());
    assert_eq!(job["relabel_configs"][0]["target_label"], "pod");
    let alerts = read("charts/odradek-operator/alerts.yaml");
    assert!(alerts.contains(&format!("job={}", job["job_name"])));
    for container in find_all(r#"container="(\w+)""#, &alerts) {
        assert_eq!(labels["container"], container);
    }
}
