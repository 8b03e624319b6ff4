//! Released interfaces neither disappear nor change: each line of the lists in `tests/released` is
//! still true. The README there describes the lists.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use odradek_harness::{
    broker::{self, Broker},
    http, program, wait,
};
use serde_json::Value;

use super::data::run;
use crate::bucket::{Bucket, wait_for_backup};

/// With this variable the tests add the interfaces of today to the lists.
const RELEASE: &str = "ODRADEK_RELEASE";

pub(crate) type Facts = BTreeSet<String>;

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

pub(crate) fn read(path: &str) -> String {
    fs::read_to_string(in_repository(path)).unwrap()
}

pub(crate) fn released(list: &str) -> Facts {
    let text = read(&format!("tests/released/{list}"));
    let facts: Facts = text.lines().skip(1).map(str::to_owned).collect();
    assert!(!facts.is_empty(), "{list}");
    facts
}

pub(crate) fn assert_kept(list: &str, today: &Facts) {
    let mut facts = released(list);
    let lost: Vec<_> = facts.difference(today).collect();
    assert!(
        lost.is_empty(),
        "these lines of tests/released/{list} are no longer true. Keep the released interface \
         beside the new one: {lost:#?}"
    );
    if env::var_os(RELEASE).is_some() {
        facts.extend(today.iter().cloned());
        let path = format!("tests/released/{list}");
        let text = read(&path);
        let title = text.lines().take(1);
        let lines: Vec<_> = title.chain(facts.iter().map(String::as_str)).collect();
        fs::write(in_repository(&path), lines.join("\n") + "\n").unwrap();
    }
}

/// Asks the parser, because the help does not show aliases and deprecated flags. `--help` keeps the
/// program from starting. It comes twice, because a few flags take it as their value.
fn flag_today(program: &Path, command: &str) -> Option<String> {
    let output = Command::new(program)
        .args(command.split(' ').skip(1))
        .args(["--help", "--help"])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let complaint = String::from_utf8_lossy(&output.stderr);
    let says = |phrases: [&str; 2]| phrases.iter().any(|it| complaint.contains(it));
    if says(["value is required", "values required"]) {
        return Some(format!("{command} VALUE"));
    }
    let is_known = if command.contains(" -") {
        !says(["not a recognized option", "unexpected argument"])
    } else {
        output.status.success()
    };
    is_known.then(|| command.to_owned())
}

#[test]
fn released_commands_and_flags_are_known() {
    let operator = program::operator();
    let plugin = program::plugin();
    let ask = |line: &str| {
        let program = match line.split(' ').next() {
            Some("odradek-broker") => broker::binary(),
            Some("odradek-operator") => operator.as_path(),
            Some("kubectl-odradek") => plugin.as_path(),
            _ => program::cli(),
        };
        flag_today(program, line.trim_end_matches(" VALUE"))
    };
    for name in ["odradek topics", "odradek-broker", "odradek-operator run"] {
        assert_eq!(ask(&format!("{name} --no-such-flag")), None, "{name}");
    }
    let lines = released("flags.txt");
    assert_kept(
        "flags.txt",
        &lines.iter().filter_map(|it| ask(it)).collect(),
    );
}

/// The cells of the table rows that begin with a name. Other tests keep the generated pages equal
/// to the code.
fn rows(page: &str) -> impl Iterator<Item = Vec<&str>> {
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `"));
    rows.map(|row| row.split(" | ").collect())
}

fn in_backticks(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

#[test]
fn released_keys_keep_their_effect_type_and_default() {
    let mut today = Facts::new();
    for section in read("docs/reference/configuration.md").split("\n## ") {
        if section.starts_with("Keys that are refused") {
            continue;
        }
        if section.starts_with("Keys without effect") {
            let lists = section.lines().filter(|line| line.starts_with('`'));
            today.extend(lists.flat_map(in_backticks).map(str::to_owned));
        }
        for row in rows(section) {
            let name = row[0].trim_end_matches('`');
            if section.starts_with("Topic configuration") {
                today.insert(format!("{name} topic"));
            } else if let [_, kind, default, _, ..] = row[..] {
                let kind = kind.split(',').next().unwrap();
                let running = default.strip_suffix("; *dynamic*");
                today.insert(name.to_owned());
                today.insert(format!("{name} type {kind}"));
                today.insert(format!("{name} default {}", running.unwrap_or(default)));
                today.extend(running.map(|_| format!("{name} running")));
            }
        }
    }
    assert_kept("keys.txt", &today);
}

/// One line for each metric: its type, its labels in the reference, and each set of labels in the
/// scrape. The reference alone does not show whether a total has other series beside it.
fn describe_metrics(reference: &str, scrape: &str) -> Facts {
    let mut sets = BTreeMap::<_, Facts>::new();
    let mut metric = "";
    for line in scrape.lines() {
        if let Some(declared) = line.strip_prefix("# TYPE ") {
            metric = declared.split(' ').next().unwrap();
        } else if !line.starts_with('#') {
            let pairs = line.split(['{', ',']).filter_map(|it| it.split_once("=\""));
            let labels = pairs.map(|(label, _)| label).filter(|it| *it != "le");
            let set = format!(" {{{}}}", sorted(labels));
            sets.entry(metric).or_default().insert(set);
        }
    }
    let describe = |row: Vec<&str>| {
        let name = row[0].trim_end_matches('`');
        let labels = sorted(in_backticks(row[2]));
        let series = String::from_iter(sets.remove(name).unwrap_or_default());
        format!("{name} {} [{labels}]{series}", row[1])
    };
    let facts = rows(reference).map(describe).collect();
    assert!(sets.is_empty(), "the reference lacks {sets:?}");
    facts
}

fn sorted<'a>(labels: impl Iterator<Item = &'a str>) -> String {
    Vec::from_iter(labels.collect::<BTreeSet<_>>()).join(",")
}

#[test]
fn a_new_set_of_labels_changes_the_line_of_a_metric_even_if_the_reference_hides_it() {
    let plain = "| `in` | counter |  | .";
    let labelled = "| `in` | counter | `topic` | .";
    let total = "in 1\n";
    let topic = "in{topic=\"a\"} 1\n";
    for (reference, series, line) in [
        (plain, [total, ""], "in counter [] {}"),
        (plain, [total, topic], "in counter [] {topic} {}"),
        (labelled, [total, ""], "in counter [topic] {}"),
        (labelled, [total, topic], "in counter [topic] {topic} {}"),
        (labelled, [topic, topic], "in counter [topic] {topic}"),
    ] {
        let scrape = format!("# TYPE in counter\n{}", series.concat());
        let facts = describe_metrics(reference, &scrape);
        assert_eq!(facts, Facts::from([line.to_owned()]));
    }
}

/// A broker with a bucket, a topic and a group.
fn broker_in_use(bucket: &Bucket) -> Broker {
    let broker = Broker::start_with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("offsets.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("metrics.partitions.max", "2"),
        ("tier.url", &bucket.url()),
        ("tier.backup.interval.ms", "100"),
    ]);
    for command in [
        "topics --create --topic plain",
        "console-producer --topic plain",
        "console-consumer --topic plain --group readers --from-beginning --max-messages 1",
    ] {
        run(&broker, command, "one\n");
    }
    wait_for_backup(&broker);
    broker
}

#[test]
fn released_metrics_keep_their_type_and_exactly_their_sets_of_labels() {
    let bucket = Bucket::new();
    let source = Broker::start();
    let broker = broker_in_use(&bucket);
    run(&source, "topics --create --topic copied", "");
    let mirror = format!("--mirror old --source {}", source.bootstrap());
    // These commands give series to the metrics of errors, large topics, share groups and mirrors.
    for command in [
        "topics --create --topic plain --if-not-exists",
        "topics --create --topic beyond-the-limit --partitions 3",
        "configs --alter --group workers --add-config share.auto.offset.reset=earliest",
        "console-share-consumer --topic plain --group workers --max-messages 1",
        &format!("mirror create {mirror} --topics copied"),
    ] {
        run(&broker, command, "");
    }
    // The broker finds these values in the background.
    let late = [
        "odradek_consumer_group_lag{",
        "odradek_share_group_lag{",
        "odradek_mirror_lag_records{",
    ];
    let scrape = wait::until("the lags are known", || {
        let (_, scrape) = http::get(broker.admin_port(), "/metrics").unwrap();
        late.iter().all(|it| scrape.contains(it)).then_some(scrape)
    });
    let today = describe_metrics(&read("docs/reference/metrics.md"), &scrape);
    assert_kept("metrics.txt", &today);
}

/// A field that is null may have any type.
fn describe_json(path: &str, value: &Value, facts: &mut Facts) {
    facts.insert(path.to_owned());
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(elements) => {
            for element in elements {
                describe_json(&format!("{path}[]"), element, facts);
            }
            "array"
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                describe_json(&format!("{path}.{name}"), field, facts);
            }
            "object"
        }
    };
    facts.insert(format!("{path} {kind}"));
}

#[test]
fn released_routes_answer_with_their_fields() {
    let bucket = Bucket::new();
    let broker = broker_in_use(&bucket);
    let deletion = r#"{"partitions": [{"topic": "plain", "partition": 0, "offset": 1}]}"#;
    run(
        &broker,
        "delete-records --offset-json-file /dev/stdin",
        deletion,
    );
    let lines = released("routes.txt");
    let requests = lines.iter().map(|line| line.split(' ').take(2).collect());
    let mut today = Facts::new();
    for request in requests.collect::<BTreeSet<Vec<_>>>() {
        let answer = match request[0] {
            "GET" => http::get(broker.admin_port(), request[1]),
            _ => http::post(broker.admin_port(), request[1]),
        };
        let request = request.join(" ");
        let (status, body) = answer.unwrap();
        today.insert(format!("{request} {status}"));
        if let Ok(json) = serde_json::from_str::<Value>(&body) {
            describe_json(&format!("{request} $"), &json, &mut today);
        }
    }
    assert_kept("routes.txt", &today);
}

#[test]
fn released_pages_of_the_console_keep_their_paths() {
    let routes = odradek_console::routes::ROUTES.iter();
    assert_kept(
        "console.txt",
        &routes.map(|it| it.path.to_owned()).collect(),
    );
}
